//! The one place that decides when appended records are committed: only then clients get an acknowledgement, and consumers see them.
//!
//! | broker | a record is committed when |
//! |---|---|
//! | a single one | it is on the broker's disk |
//! | a member of a cluster | it is on the broker's disk, all replicas in sync have it, and the broker still leads the partition |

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
const PATIENCE: Duration = Duration::from_secs(5);

/// A partition to which this broker appends.
#[derive(Clone)]
pub(crate) enum Leader {
    /// The partition has no other replica.
    Alone(Partition),
    /// The controllers have elected this broker, for this epoch.
    Elected(Arc<Replica>, LeaderEpoch),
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
        let epoch = LeaderEpoch(replica.leads(-1)?);
        Ok(Leader::Elected(replica, epoch))
    }

    pub(crate) fn log(&self) -> &Partition {
        match self {
            Leader::Alone(log) => log,
            Leader::Elected(replica, _) => &replica.log,
        }
    }

    pub(crate) fn epoch(&self) -> i32 {
        match self {
            Leader::Alone(log) => log.leader_epoch().map_or(0, |epoch| epoch.0),
            Leader::Elected(_, epoch) => epoch.0,
        }
    }

    /// False after the next election, also if it has elected this broker again.
    pub(crate) fn is_current(&self) -> bool {
        match self {
            Leader::Alone(_) => true,
            Leader::Elected(replica, epoch) => replica.leads(epoch.0).is_ok(),
        }
    }

    /// How records are appended. The log refuses them after the next election.
    pub(crate) fn options(&self) -> AppendOptions {
        let leader_epoch = match self {
            Leader::Alone(_) => None,
            Leader::Elected(_, epoch) => Some(*epoch),
        };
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
        match self {
            Leader::Alone(log) => {
                log.set_high_watermark(end);
                then(Ok(()));
            }
            Leader::Elected(replica, epoch) => {
                replica.when_committed(*epoch, end.0, until, Box::new(then));
            }
        }
    }

    /// Does the same as [`Leader::commit_until`], for records of the broker itself.
    pub(crate) fn commit(&self, end: Offset, then: impl FnOnce(Result<(), Code>) + Send + 'static) {
        self.commit_until(end, Some(runtime::now() + PATIENCE), then);
    }

    /// Hands records of the broker itself to the log by `start`. `then` gets the offset behind them when they are on this broker's disk.
    pub(crate) fn write(
        &self,
        start: impl FnOnce(&Partition, AppendOptions) -> loglane::Result<Pending<AppendInfo>>,
        then: impl FnOnce(Result<Offset, Uncommitted>) + Send + 'static,
    ) {
        if let Leader::Elected(replica, _) = self
            && let Err(code) = replica.may_append(true)
        {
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
        let start = |log: &Partition, options| match self {
            Leader::Alone(_) => log.start_append_marker(marker, options),
            Leader::Elected(replica, _) => replica.end_transaction(marker.producer_id, |log| {
                log.start_append_marker(marker, options)
            }),
        };
        self.append(start, then);
    }
}
