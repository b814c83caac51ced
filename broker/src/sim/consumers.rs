//! Consumers with `read_committed`, a client that asks for the end offset, and a member of a consumer group that commits offsets.

#![forbid(unsafe_code)]

use super::checker::{Record, batches, decode};
use super::clients::{Client, EXPIRING, OF_GROUP, PLAIN, Phase, any_broker, backoff, think};
use super::producers::Outcome;
use super::{text, world};
use crate::internal::OFFSETS;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::fetch_response::PartitionData;
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use loglane_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use loglane_protocol::messages::{
    ConsumerGroupHeartbeatRequest, FetchRequest, ListOffsetsRequest, OffsetCommitRequest,
    OffsetFetchRequest,
};
use std::collections::BTreeSet;

const GROUP: &str = "group";

/// Reads a partition to its end, from its leader and from followers.
pub(super) fn consume(topic: &str, index: i32) {
    let (world, mut client) = (world(), Client::default());
    let (mut route, mut position) = (None, 0);
    while world.phase.get() < Phase::Draining
        || position < world.history(topic, index, |it| it.records.len() as i64)
    {
        let Some(leader) = client.leader(&mut route, topic, index) else { continue };
        let partition = FetchPartition::default()
            .with_partition(index)
            .with_current_leader_epoch(leader.leader_epoch)
            .with_fetch_offset(position)
            .with_partition_max_bytes(1 << 20);
        let request = FetchRequest::default()
            .with_max_wait_ms(1_000)
            .with_min_bytes(1)
            .with_isolation_level(1)
            .with_topics(vec![
                FetchTopic::default()
                    .with_topic(text(topic).into())
                    .with_partitions(vec![partition]),
            ]);
        let node = if world.one_in(5) { any_broker() } else { leader.node };
        let data =
            client.call(node, &request, 12).and_then(|mut it| it.responses.pop()?.partitions.pop());
        match data {
            Some(data) if data.error_code == 0 => {
                match read(topic, index, position, leader.leader_epoch, &data) {
                    Ok(next) => position = next,
                    Err(what) => {
                        return world.violate(format!(
                            "a consumer of {topic}-{index} at broker {node}: {what}"
                        ));
                    }
                }
            }
            Some(data) if data.error_code == Code::OffsetOutOfRange.code() => {
                let start = world.log(node, topic, index).map_or(0, |log| log.log_start_offset().0);
                if topic != EXPIRING
                    && world.epoch_if_led_by(node, topic, index) == Some(leader.leader_epoch)
                {
                    return world.violate(format!(
                        "offset {position} of {topic}-{index} is out of range at its leader {node}"
                    ));
                }
                (position, route) = (position.max(start), None);
            }
            _ => route = None,
        }
    }
}

/// Checks the records of a response, and returns the next position.
fn read(
    topic: &str,
    index: i32,
    mut position: i64,
    epoch: i32,
    data: &PartitionData,
) -> Result<i64, String> {
    let (world, bytes) = (world(), data.records.as_deref().unwrap_or_default());
    let mut aborted = data.aborted_transactions.clone().unwrap_or_default();
    let mut aborting = BTreeSet::new();
    for (offset, record) in decode(bytes).ok_or("a checksum is wrong")? {
        aborting.extend(
            aborted.extract_if(.., |one| one.first_offset <= offset).map(|one| one.producer_id.0),
        );
        if record.marker.is_some() {
            aborting.remove(&record.producer_id);
        }
        if offset < position {
            continue;
        }
        world.history(topic, index, |history| match history.records.get(offset as usize) {
            known if known != Some(&record) => {
                Err(format!("offset {offset} has {record:?}, but {known:?} is committed"))
            }
            _ if !history.may_skip(topic, position, offset) => {
                Err(format!("offset {position} is left out"))
            }
            _ if record.leader_epoch > epoch => {
                Err(format!("a fetch in epoch {epoch} is served after an election: {record:?}"))
            }
            _ => Ok(()),
        })?;
        if record.is_transactional
            && record.marker.is_none()
            && !aborting.contains(&record.producer_id)
        {
            deliver(&record)?;
        }
        position = offset + 1;
    }
    // Compaction leaves batches whose last records are gone.
    Ok(batches(bytes).map(|(header, _)| header.next_offset()).fold(position, i64::max))
}

/// The application gets a record of a transaction.
fn deliver(record: &Record) -> Result<(), String> {
    let (world, value) = (world(), record.value.clone().unwrap());
    let number: usize = value.split(' ').next().unwrap().parse().unwrap();
    if world.transactions.borrow()[number].outcome == Outcome::Aborted {
        return Err(format!("the aborted record {value:?} is read"));
    }
    world.delivered.borrow_mut().insert(value);
    Ok(())
}

/// When the consumers are done, they have got each transaction whole or not at all, and each one that was committed.
pub(super) fn check_transactions() -> Result<(), String> {
    let world = world();
    for (number, transaction) in world.transactions.borrow().iter().enumerate() {
        let (values, outcome) = (&transaction.values, transaction.outcome);
        let read = values.iter().filter(|value| world.delivered.borrow().contains(*value)).count();
        if read < values.len() && (read > 0 || outcome == Outcome::Committed) {
            return Err(format!(
                "{read} records of transaction {number} are read: {outcome:?}, {values:?}"
            ));
        }
        world.seen.borrow_mut().transactions += u64::from(outcome == Outcome::Committed);
    }
    Ok(())
}

/// Asks for the end offset again and again. A leader names none below what its predecessors have committed.
pub(super) fn list_offsets() {
    let (world, mut client, mut route) = (world(), Client::default(), None);
    while world.phase.get() < Phase::Draining {
        let Some(leader) = client.leader(&mut route, PLAIN, 0) else { continue };
        let earlier = |record: &Record| record.leader_epoch < leader.leader_epoch;
        let committed =
            world.history(PLAIN, 0, |history| history.records.partition_point(earlier) as i64);
        // A later leader may commit old records that a deposed one lacks.
        let leads = world.epoch_if_led_by(leader.node, PLAIN, 0) == Some(leader.leader_epoch);
        let partition = ListOffsetsPartition::default()
            .with_current_leader_epoch(leader.leader_epoch)
            .with_timestamp(-1);
        let topic = ListOffsetsTopic::default()
            .with_name(text(PLAIN).into())
            .with_partitions(vec![partition]);
        let request =
            ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        match client
            .call(leader.node, &request, 7)
            .and_then(|mut it| it.topics.pop()?.partitions.pop())
        {
            Some(listed) if leads && listed.error_code == 0 && listed.offset < committed => {
                let (node, end) = (leader.node, listed.offset);
                return world.violate(format!(
                    "the end offset has gone back from {committed} to {end} at broker {node}"
                ));
            }
            Some(listed) if listed.error_code == 0 => think(),
            _ => route = None,
        }
    }
}

/// A member of a consumer group. It commits rising offsets, and never gets one back that is below an acknowledged one.
pub(super) fn commit_offsets() {
    let (world, mut client) = (world(), Client::default());
    // Else a commit that it has given up could overwrite a later one, with Kafka too.
    client.aborts = true;
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text(GROUP).into())
        .with_member_id(text("member"))
        .with_rebalance_timeout_ms(5_000)
        .with_subscribed_topic_names(Some(vec![text(PLAIN).into()]))
        .with_topic_partitions(Some(Vec::new()));
    let (mut coordinator, mut member_epoch, mut acknowledged) = (None, 0, -1);
    for offset in 0.. {
        let is_last = world.phase.get() > Phase::Faults;
        let Some(node) = client.coordinator(&mut coordinator, OF_GROUP, GROUP) else { continue };
        let epoch = world.epoch_if_led_by(node, OFFSETS, 0);
        match fetch_offset(&mut client, node) {
            Some(stored)
                if stored < acknowledged
                    && epoch.is_some()
                    && epoch == world.epoch_if_led_by(node, OFFSETS, 0) =>
            {
                return world.violate(format!("the committed offset has gone back from {acknowledged} to {stored} at broker {node}"));
            }
            Some(_) => {}
            None => {
                coordinator = None;
                continue;
            }
        }
        if member_epoch == 0 {
            let joined = client.call(node, &join, 1).filter(|it| it.error_code == 0);
            member_epoch = joined.map_or(0, |joined| joined.member_epoch);
        }
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default()
            .with_name(text(PLAIN).into())
            .with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default()
            .with_group_id(text(GROUP).into())
            .with_member_id(text("member"))
            .with_generation_id_or_member_epoch(member_epoch)
            .with_topics(vec![topic]);
        if client
            .call(node, &commit, 9)
            .is_some_and(|it| it.topics[0].partitions[0].error_code == 0)
        {
            acknowledged = offset;
            world.seen.borrow_mut().commits += 1;
            if is_last {
                return;
            }
            think();
        } else {
            (coordinator, member_epoch) = (None, 0);
            backoff();
        }
    }
}

fn fetch_offset(client: &mut Client, node: usize) -> Option<i64> {
    let topic = OffsetFetchRequestTopic::default()
        .with_name(text(PLAIN).into())
        .with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default()
        .with_group_id(text(GROUP).into())
        .with_topics(Some(vec![topic]));
    let mut response = client.call(node, &request, 7).filter(|it| it.error_code == 0)?;
    let partition = response.topics.pop()?.partitions.pop()?;
    (partition.error_code == 0).then_some(partition.committed_offset)
}
