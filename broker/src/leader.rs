//! A replica in the epoch in which this broker leads it (Kafka: `Partition.appendRecordsToLeader`). Only when appended records are committed do clients get an
//! acknowledgement, and consumers see them.
//!
//! | broker | a record is committed when |
//! |---|---|
//! | a single one | it is on the broker's disk |
//! | a member of a cluster | it is on the broker's disk, the whole ISR has it, and the broker still leads the partition |

#![forbid(unsafe_code)]

use crate::cluster::Replica;
use crate::error::code_of;
use crate::runtime;
use loglane::{
    AppendInfo, AppendOptions, Durability, Error, LeaderEpoch, Offset, Partition, Pending,
    TransactionMarker,
};
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The broker's own records wait this long for other replicas, as Kafka's do (`offsets.commit.timeout.ms`).
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A partition to which this broker appends.
#[derive(Clone)]
pub(crate) struct Leader {
    pub(crate) replica: Arc<Replica>,
    epoch: LeaderEpoch,
}

/// Why an append is not committed.
#[derive(Debug)]
pub(crate) enum Uncommitted {
    /// The log has refused the records.
    Log(Error),
    /// Too few replicas have the records, or another broker leads. If they are in the log, they may be committed later.
    Cluster(Code),
}

impl Uncommitted {
    pub(crate) fn code(&self) -> Code {
        match self {
            Uncommitted::Log(Error::EpochFenced { .. }) => Code::NotLeaderOrFollower,
            Uncommitted::Log(error) => code_of(error),
            Uncommitted::Cluster(code) => *code,
        }
    }
}

impl Leader {
    /// The replica in its present epoch, if this broker leads it.
    pub(crate) fn of(replica: Arc<Replica>) -> Result<Leader, Code> {
        Leader::for_append(replica, false)
    }

    /// The same as [`Leader::of`], for a producer. If it wants the whole ISR to have its records, the ISR has to be large enough.
    pub(crate) fn for_append(replica: Arc<Replica>, wants_all: bool) -> Result<Leader, Code> {
        Ok(Leader { epoch: replica.may_append(wants_all)?, replica })
    }

    pub(crate) fn log(&self) -> &Partition {
        &self.replica.log
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch.0
    }

    /// False after the next election, also if it has elected this broker again.
    pub(crate) fn is_current(&self) -> bool {
        self.replica.leads(self.epoch.0).is_ok()
    }

    /// How records are appended. The log refuses them after the next election. A sole replica has none, and leaves the epoch to its log.
    pub(crate) fn options(&self) -> AppendOptions {
        let leader_epoch = (!self.replica.is_sole()).then_some(self.epoch);
        AppendOptions { durability: Durability::Durable, leader_epoch }
    }

    /// Calls `then` when the records below `end` are committed, or at the time `until`. They have to be on this broker's disk. Without a time,
    /// `then` does not wait for other replicas.
    pub(crate) fn commit_until(
        &self,
        end: Offset,
        until: Option<Instant>,
        then: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        self.replica.when_committed(self.epoch, end.0, until, then);
    }

    /// Does the same as [`Leader::commit_until`], for records of the broker itself.
    pub(crate) fn commit(&self, end: Offset, then: impl FnOnce(Result<(), Code>) + Send + 'static) {
        self.commit_until(end, Some(runtime::now() + COMMIT_TIMEOUT), then);
    }

    /// Hands records of the broker itself to the log by `start`. `then` gets the offset behind them when they are on this broker's disk.
    pub(crate) fn write(
        &self,
        start: impl FnOnce(&Partition, AppendOptions) -> loglane::Result<Pending<AppendInfo>>,
        then: impl FnOnce(Result<Offset, Uncommitted>) + Send + 'static,
    ) {
        if let Err(code) = self.replica.may_append(true) {
            return then(Err(Uncommitted::Cluster(code)));
        }
        let then = |written: loglane::Result<AppendInfo>| {
            then(written.map(|info| Offset(info.last_offset.0 + 1)).map_err(Uncommitted::Log));
        };
        match start(self.log(), self.options()) {
            Ok(pending) => pending.on_ready(then),
            Err(error) => then(Err(error)),
        }
    }

    /// Does the same as [`Leader::write`], but `then` runs when the records are committed.
    pub(crate) fn append(
        &self,
        start: impl FnOnce(&Partition, AppendOptions) -> loglane::Result<Pending<AppendInfo>>,
        then: impl FnOnce(Result<Offset, Uncommitted>) + Send + 'static,
    ) {
        let this = self.clone();
        self.write(start, move |written| match written {
            Ok(end) => {
                this.commit(end, move |done| then(done.map(|()| end).map_err(Uncommitted::Cluster)))
            }
            Err(why) => then(Err(why)),
        });
    }

    /// Ends a transaction in this partition. `then` runs when the marker is committed.
    pub(crate) fn append_marker(
        &self,
        marker: &TransactionMarker,
        then: impl FnOnce(Result<Offset, Uncommitted>) + Send + 'static,
    ) {
        let start = |log: &Partition, options| {
            let append = || log.start_append_marker(marker, options);
            self.replica.guards.end_transaction(marker.producer_id, append)
        };
        self.append(start, then);
    }
}
