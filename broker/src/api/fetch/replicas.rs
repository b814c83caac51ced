//! Fetches from the replicas of a member of a cluster, by consumers and by followers. They have no sessions.
//!
//! A follower reads the leader's log to its end. The offset that it fetches from tells what it has, and so what is committed. A consumer reads
//! up to the high watermark. A leader may send it to a follower in its rack (KIP-392), so followers serve consumers too.

#![forbid(unsafe_code)]

use super::{Fetch, Found, Session, Wanted};
use crate::api::member::{may, member};
use crate::api::{Api, Request, Unreadable};
use crate::broker::Broker;
use crate::cluster::{AtDamage, LogEnd, Member, Replica};
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use loglane::{Isolation, Partition};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use loglane_protocol::messages::{ApiKey, BrokerId, FetchRequest, FetchResponse};
use std::sync::Arc;

pub(in crate::api) const OF_MEMBERS: &[Api] =
    &[Api::new::<FetchRequest>(ApiKey::Fetch, |broker, request, answer| {
        handle(broker, &request, request.read()?, answer)
    })];

/// Consumers of earlier versions read only at the leader.
const KNOWS_RACKS: i16 = 11;

/// A replica as it was when the fetch came.
pub(super) struct Source {
    replica: Arc<Replica>,
    epoch: i32,
    /// The logs of both sides part here: the last epoch that they share, and its end.
    parted: Option<(i32, i64)>,
    /// Administrators have limited how fast it is copied.
    is_slowed: bool,
    /// The consumer is to read at this follower instead.
    nearer: Option<BrokerId>,
}

impl Source {
    pub(super) fn is_slowed(&self) -> bool {
        self.is_slowed
    }
}

/// The sender of a fetch.
#[derive(Clone, Copy)]
enum Reader<'r> {
    /// A broker that copies partitions, with the epoch of its registration.
    Follower { id: BrokerId, epoch: i64 },
    /// `rack` is empty unless the consumer is to be sent to a follower there.
    Consumer { may_read_followers: bool, rack: &'r str },
}

impl<'r> Reader<'r> {
    fn of(broker: &Broker, request: &'r FetchRequest, version: i16) -> Reader<'r> {
        // Older versions have only the id.
        let state = &request.replica_state;
        let id = state.replica_id.max(request.replica_id);
        if id.0 >= 0 {
            return Reader::Follower { id, epoch: state.replica_epoch };
        }
        let by_rack =
            broker.options.membership.as_ref().is_some_and(|member| member.selects_by_rack);
        let rack = if by_rack { request.rack_id.as_str() } else { "" };
        Reader::Consumer { may_read_followers: version >= KNOWS_RACKS, rack }
    }
}

fn handle(
    broker: &Arc<Broker>,
    from: &Request,
    request: FetchRequest,
    answer: Responder,
) -> Result<(), Unreadable> {
    let (member, access) = (Arc::clone(member(broker)?), from.access(broker));
    let reader = Reader::of(broker, &request, from.version);
    let (mut fetch, bytes_min, wait) = Fetch::new(broker, from, &request, answer);
    let refused = match reader {
        _ if request.session_epoch > 0 => Some(Code::FetchSessionIdNotFound),
        Reader::Follower { .. } => access.cluster(Operation::ClusterAction).err(),
        Reader::Consumer { .. } => None,
    };
    if let Some(code) = refused {
        fetch.answer.send(&FetchResponse::default().with_error_code(code.code()));
        return Ok(());
    }
    if let Reader::Follower { .. } = reader {
        (fetch.isolation, fetch.is_follower) = (Isolation::LogEnd, true);
    }
    let mut wanted = Vec::new();
    for topic in &request.topics {
        let asked = topic.partitions.iter();
        wanted.extend(asked.map(|asked| want(&member, &access, reader, topic, asked)));
    }
    fetch.session = Session::of(wanted);
    fetch.answer_or_wait(bytes_min, wait);
    Ok(())
}

fn want(
    member: &Member,
    access: &Access,
    reader: Reader<'_>,
    topic: &FetchTopic,
    asked: &FetchPartition,
) -> Wanted {
    match find(member, access, reader, topic, asked) {
        Ok(source) => {
            let partition = Ok(source.replica.log.clone());
            let wanted = Wanted::new(&topic.topic, topic.topic_id, asked, partition);
            Wanted { source: Some(source), ..wanted }
        }
        Err(code) => Wanted::new(&topic.topic, topic.topic_id, asked, Err(code)),
    }
}

fn find(
    member: &Member,
    access: &Access,
    reader: Reader<'_>,
    topic: &FetchTopic,
    asked: &FetchPartition,
) -> Result<Source, Code> {
    let key = TopicKey::of(&topic.topic, topic.topic_id);
    if let Reader::Consumer { .. } = reader {
        may(member, access, Operation::Read, key)?;
    }
    let replica = member.replicas.find(key, asked.partition)?;
    if let Reader::Follower { id, .. } = reader {
        let end = LogEnd { epoch: asked.last_fetched_epoch, offset: asked.fetch_offset };
        replica.note_log_end(id, asked.current_leader_epoch, end);
    }
    let epoch = match reader {
        Reader::Consumer { may_read_followers: true, .. } => {
            replica.leads_or_follows(asked.current_leader_epoch)
        }
        _ => replica.leads(asked.current_leader_epoch),
    }?;
    let parted = replica.diverges(asked.fetch_offset, asked.last_fetched_epoch)?;
    let (mut is_slowed, mut nearer) = (false, None);
    match reader {
        Reader::Follower { id, epoch } => {
            // What it has beyond the place where the logs part does not count.
            if parted.is_none() {
                replica.fetched(id, epoch, asked.log_start_offset, asked.fetch_offset)?;
            }
            is_slowed = !replica.is_in_sync(id) && member.replicas.is_slowed(&replica);
        }
        Reader::Consumer { rack: "", .. } => {}
        Reader::Consumer { rack, .. } => nearer = replica.follower_in(rack, asked.fetch_offset),
    }
    Ok(Source { replica, epoch, parted, is_slowed, nearer })
}

impl Fetch {
    /// As [`Fetch::find`], for a partition of a cluster.
    pub(super) fn find_at(
        &self,
        wanted: &Wanted,
        source: &Source,
        partition: &Partition,
        left: u64,
        has_some: bool,
    ) -> Option<Found> {
        if let Some(data) = self.without_records(wanted, source, partition) {
            return Some(Found { data, lease: None });
        }
        let mut from = wanted.from;
        let mut found = self.find(wanted, from, partition, left, has_some)?;
        while found.data.error_code == Code::CorruptMessage.code() {
            match source.replica.at_damage(from) {
                (AtDamage::Retry, _) => return Some(wanted.failed(Code::NotLeaderOrFollower)),
                // A consumer must not get past the high watermark.
                (AtDamage::Skip, behind)
                    if self.is_follower || behind <= partition.high_watermark() =>
                {
                    from = behind;
                }
                (AtDamage::Skip | AtDamage::Refuse, _) => break,
            }
            found = self.find(wanted, from, partition, left, has_some)?;
        }
        // The next leader may have cut off what was just read.
        let is_stale = source.replica.leads_or_follows(source.epoch).is_err();
        // A follower may lack records that the leader has, and the consumer would reset its offset.
        let is_for_leader = found.data.error_code == Code::OffsetOutOfRange.code()
            && source.replica.leads(source.epoch).is_err();
        if is_stale || is_for_leader {
            return Some(wanted.failed(Code::NotLeaderOrFollower));
        }
        if source.is_slowed
            && let Some(member) = &self.broker.member
            && !member.replicas.may_send(found.bytes())
        {
            found.lease = None;
        }
        Some(found)
    }

    /// The answer for a reader that gets no records here now.
    fn without_records(
        &self,
        wanted: &Wanted,
        source: &Source,
        log: &Partition,
    ) -> Option<PartitionData> {
        // A consumer may have read further at another replica. It would reset its offset if it heard that the log has no such record.
        let is_ahead = || wanted.from > log.high_watermark() && wanted.from <= log.log_end_offset();
        let data = match (source.parted, source.nearer) {
            (Some((epoch, end)), _) => {
                let parted = EpochEndOffset::default().with_epoch(epoch).with_end_offset(end);
                wanted.data().with_diverging_epoch(parted)
            }
            (None, Some(nearer)) => wanted.data().with_preferred_read_replica(nearer),
            (None, None) if !self.is_follower && is_ahead() => wanted.data(),
            (None, None) => return None,
        };
        let data = data
            .with_high_watermark(log.high_watermark().0)
            .with_last_stable_offset(log.last_stable_offset().0)
            .with_log_start_offset(log.log_start_offset().0);
        Some(data)
    }
}
