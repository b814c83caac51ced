//! The lag of the groups that this broker coordinates. The leaders of their partitions may be other brokers, which are asked with ListOffsets.

#![forbid(unsafe_code)]

use crate::broker::Broker;
use crate::groups::GroupOffset;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{BrokerId, ListOffsetsRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// Most offsets of groups that are looked at, for each partition of `__consumer_offsets`.
const OFFSETS_MAX: usize = 5_000;
/// How long the groups may take: they are read from the disk when they are first asked for.
const GROUPS_WAIT: Duration = Duration::from_secs(5);
/// The partitions of a leader that has not answered by then are left out.
const LEADERS_WAIT: Duration = Duration::from_secs(2);
/// The timestamps by which ListOffsets asks for the start of a log, and for its high watermark.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

/// Offsets by topic, partition and one of these timestamps.
type Offsets = BTreeMap<(StrBytes, i32, i64), i64>;

/// How many records each group has not read yet, by group and topic.
pub(super) fn of_groups(broker: &Broker) -> BTreeMap<(String, String), u64> {
    let (sender, receiver) = channel();
    broker.groups.progress(OFFSETS_MAX, move |progress| drop(sender.send(progress)));
    let committed: Vec<GroupOffset> = receiver.recv_timeout(GROUPS_WAIT).unwrap_or_default();
    let offsets = offsets_of(broker, &committed);
    let mut lags: BTreeMap<(String, String), u64> = BTreeMap::new();
    for GroupOffset { group, topic, partition, offset } in &committed {
        let [start, end] =
            [EARLIEST, LATEST].map(|time| offsets.get(&(topic.clone(), *partition, time)));
        if let Some((start, end)) = start.zip(end) {
            // Records that were deleted are not to be read any more.
            let lag = u64::try_from(end - offset.max(start)).unwrap_or_default();
            *lags.entry((group.to_string(), topic.to_string())).or_default() += lag;
        }
    }
    lags
}

fn offsets_of(broker: &Broker, committed: &[GroupOffset]) -> Offsets {
    let (image, mut offsets) = (broker.image(), Offsets::new());
    let mut elsewhere: BTreeMap<BrokerId, BTreeMap<&StrBytes, BTreeSet<i32>>> = BTreeMap::new();
    for GroupOffset { topic: name, partition, .. } in committed {
        let Some(topic) = image.topics.by_name(name) else { continue };
        if let Some(leader) =
            image.leader_of(topic, *partition).filter(|id| id.0 != broker.options.node_id)
        {
            elsewhere.entry(leader).or_default().entry(name).or_default().insert(*partition);
        } else if let Ok(replica) = broker.replicas.find(topic, *partition) {
            offsets.insert((name.clone(), *partition, EARLIEST), replica.log.log_start_offset().0);
            offsets.insert((name.clone(), *partition, LATEST), replica.log.high_watermark().0);
        }
    }
    let Some(member) = &broker.member else { return offsets };
    let (sender, receiver) = channel();
    for (leader, topics) in elsewhere {
        for time in [EARLIEST, LATEST] {
            let sender = sender.clone();
            member.ask_broker(leader, request(&topics, time), move |response| {
                drop(sender.send((time, response)))
            });
        }
    }
    drop(sender);
    let until = Instant::now() + LEADERS_WAIT;
    while let Ok((time, response)) =
        receiver.recv_timeout(until.saturating_duration_since(Instant::now()))
    {
        for topic in response.into_iter().flat_map(|response| response.topics) {
            let found = topic.partitions.iter().filter(|one| one.error_code == 0);
            offsets.extend(
                found.map(|one| ((topic.name.0.clone(), one.partition_index, time), one.offset)),
            );
        }
    }
    offsets
}

fn request(topics: &BTreeMap<&StrBytes, BTreeSet<i32>>, time: i64) -> ListOffsetsRequest {
    let topics = topics.iter().map(|(name, numbers)| {
        let partition = |number: &i32| {
            ListOffsetsPartition::default().with_partition_index(*number).with_timestamp(time)
        };
        ListOffsetsTopic::default()
            .with_name((*name).clone().into())
            .with_partitions(numbers.iter().map(partition).collect())
    });
    ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics.collect())
}
