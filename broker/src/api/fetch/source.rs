//! What a replica gives to the sender of a fetch, who is a consumer or a follower (Kafka: `Partition.fetchRecords`).
//!
//! A follower reads the leader's log to its end. The offset that it fetches from tells what it has, and so what is committed. A consumer reads
//! up to the high watermark. A leader may send it to a follower in its rack (KIP-392), so followers serve consumers too.

#![forbid(unsafe_code)]

use super::{CachedPartition, Fetch, PartitionResult, closed};
use crate::broker::Broker;
use crate::cluster::{AtDamage, LogEnd, Replica};
use crate::error::code_of;
use crate::planted::{Bug, planted};
use crate::security::{Access, Operation};
use crate::topics::{Topic, TopicKey};
use loglane::Partition;
use loglane_protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use loglane_protocol::messages::{BrokerId, FetchRequest};
use loglane_protocol::{ResponseError as Code, StrBytes};
use std::sync::Arc;

/// Consumers of earlier versions read only at the leader.
const KNOWS_RACKS: i16 = 11;

/// The state of a replica when the fetch came.
#[derive(Clone, Copy)]
pub(super) struct Source {
    epoch: i32,
    /// The logs of both sides diverge here: the last epoch that they share, and its end.
    diverging_epoch: Option<(i32, i64)>,
    /// Administrators have limited how fast it is copied.
    pub(super) is_throttled: bool,
    /// The consumer is to read at this follower instead.
    preferred_replica: Option<BrokerId>,
    /// The reader has nothing to learn until the log or the metadata changes. A follower outside the ISR is never idle.
    pub(super) may_idle: bool,
}

/// The sender of a fetch.
pub(super) enum Reader {
    /// A broker that copies partitions, with the epoch of its registration.
    Follower { id: BrokerId, epoch: i64 },
    /// `rack` is empty unless the consumer is to be sent to a follower there.
    Consumer { may_read_followers: bool, rack: StrBytes },
}

impl Reader {
    pub(super) fn of(broker: &Broker, request: &FetchRequest, version: i16) -> Reader {
        // Older versions have only the id.
        let state = &request.replica_state;
        let id = state.replica_id.max(request.replica_id);
        if id.0 >= 0 {
            return Reader::Follower { id, epoch: state.replica_epoch };
        }
        let by_rack = broker.options.selects_by_rack();
        let rack = if by_rack { request.rack_id.clone() } else { StrBytes::default() };
        Reader::Consumer { may_read_followers: version >= KNOWS_RACKS, rack }
    }

    pub(super) fn is_follower(&self) -> bool {
        matches!(self, Reader::Follower { .. })
    }

    /// Finds a topic that the reader may read. A follower has shown that it may read all.
    pub(super) fn topic(
        &self,
        broker: &Broker,
        access: &Access,
        key: TopicKey<'_>,
    ) -> Result<Arc<Topic>, Code> {
        match self {
            Reader::Follower { .. } => broker.topics.find(key),
            Reader::Consumer { .. } => broker.topics.find_allowed(access, Operation::Read, key),
        }
    }

    /// Checks the reader's position against a replica, and notes how far a follower has got. A session does this also for the partitions
    /// that a request does not name, since a follower names only those in which it has moved.
    pub(super) fn arrive(&self, broker: &Broker, wanted: &CachedPartition) -> Result<Source, Code> {
        let replica = wanted.replica.as_ref().map_err(|code| *code)?;
        let (replica, from) = (replica.as_ref().ok_or(closed::NOT_OPEN)?, wanted.from.0);
        if let Reader::Follower { id, .. } = self {
            let end = LogEnd { epoch: wanted.last_fetched_epoch, offset: from };
            replica.note_log_end(*id, wanted.leader_epoch, end);
        }
        let epoch = match self {
            Reader::Consumer { may_read_followers: true, .. } => {
                replica.leads_or_follows(wanted.leader_epoch)
            }
            _ => replica.leads(wanted.leader_epoch),
        }?;
        let diverging_epoch = replica.diverges(from, wanted.last_fetched_epoch)?;
        let (mut is_outside_isr, mut preferred_replica) = (false, None);
        match self {
            Reader::Follower { id, epoch } => {
                // What it has beyond the place where the logs diverge does not count.
                if diverging_epoch.is_none() || planted(Bug::DivergingFetchCounts) {
                    replica.fetched(*id, *epoch, wanted.log_start, from)?;
                }
                is_outside_isr = !replica.is_in_isr(*id);
            }
            Reader::Consumer { rack, .. } if rack.is_empty() => {}
            Reader::Consumer { rack, .. } => preferred_replica = replica.follower_in(rack, from),
        }
        let is_throttled = is_outside_isr && broker.replicas.is_throttled(replica);
        let may_idle = !is_outside_isr && diverging_epoch.is_none() && preferred_replica.is_none();
        Ok(Source { epoch, diverging_epoch, is_throttled, preferred_replica, may_idle })
    }
}

impl Fetch {
    /// As [`Fetch::find`], with the rules of replication.
    pub(super) fn find_at(
        &self,
        wanted: &CachedPartition,
        source: &Source,
        replica: &Replica,
        left: u64,
        has_some: bool,
    ) -> Option<PartitionResult> {
        let (partition, mut source) = (&replica.log, *source);
        if let Reader::Follower { id, .. } = self.reader
            && source.diverging_epoch.is_none()
            && replica.may_diverge_in_gap(id, wanted.last_fetched_epoch)
        {
            // This reads the log.
            self.may_wait.then_some(())?;
            match replica.diverges_in_gap(wanted.from.0, wanted.last_fetched_epoch) {
                Ok(diverging_epoch) => source.diverging_epoch = diverging_epoch,
                // The fetch of the records decides what damage means.
                Err(loglane::Error::Damaged { .. }) => {}
                Err(error) => return Some(wanted.failed(code_of(&error))),
            }
        }
        if let Some(data) = self.without_records(wanted, &source, partition) {
            return Some(PartitionResult { data, lease: None });
        }
        let mut from = wanted.from;
        let mut found = self.find(wanted, from, partition, left, has_some)?;
        while found.data.error_code == Code::CorruptMessage.code() {
            match replica.at_damage(from) {
                (AtDamage::Retry, _) => return Some(wanted.failed(Code::NotLeaderOrFollower)),
                // A consumer must not get past the high watermark.
                (AtDamage::Skip, behind)
                    if self.reader.is_follower() || behind <= partition.high_watermark() =>
                {
                    from = behind;
                }
                (AtDamage::Skip | AtDamage::Refuse, _) => break,
            }
            found = self.find(wanted, from, partition, left, has_some)?;
        }
        // The next leader may have truncated what was just read.
        let is_stale =
            replica.leads_or_follows(source.epoch).is_err() && !planted(Bug::DeposedLeaderServes);
        // A follower may lack records that the leader has, and the consumer would reset its offset.
        let is_for_leader = found.data.error_code == Code::OffsetOutOfRange.code()
            && replica.leads(source.epoch).is_err();
        if is_stale || is_for_leader {
            return Some(wanted.failed(Code::NotLeaderOrFollower));
        }
        if source.is_throttled && !self.broker.replicas.may_send(found.bytes()) {
            found.lease = None;
        }
        Some(found)
    }

    /// The answer for a reader that gets no records here now.
    fn without_records(
        &self,
        wanted: &CachedPartition,
        source: &Source,
        log: &Partition,
    ) -> Option<PartitionData> {
        // A consumer may have read further at another replica. It would reset its offset if it heard that the log has no such record.
        let is_ahead = || wanted.from > log.high_watermark() && wanted.from <= log.log_end_offset();
        let data = match (source.diverging_epoch, source.preferred_replica) {
            (Some(_), _) if planted(Bug::NoDivergingEpoch) => wanted.data(),
            (Some((epoch, end)), _) => {
                let diverging_epoch =
                    EpochEndOffset::default().with_epoch(epoch).with_end_offset(end);
                wanted.data().with_diverging_epoch(diverging_epoch)
            }
            (None, Some(preferred_replica)) => {
                wanted.data().with_preferred_read_replica(preferred_replica)
            }
            (None, None) if !self.reader.is_follower() && is_ahead() => wanted.data(),
            (None, None) => return None,
        };
        let data = data
            .with_high_watermark(log.high_watermark().0)
            .with_last_stable_offset(log.last_stable_offset().0)
            .with_log_start_offset(log.log_start_offset().0);
        Some(data)
    }
}
