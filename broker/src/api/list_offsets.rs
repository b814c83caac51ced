//! ListOffsets: where a log begins and ends, and offsets by time (Kafka: `ReplicaManager.fetchOffset`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::cluster::Replica;
use crate::error::code_of;
use crate::planted::{Bug, planted};
use crate::security::Operation;
use loglane::{Isolation, ListedOffset, OffsetQuery};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::list_offsets_request::ListOffsetsPartition;
use loglane_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use loglane_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use std::sync::Arc;

/// The version from which on offsets come with the epochs of their leaders. Earlier ones cannot be written with them.
const HAS_EPOCHS: i16 = 4;
/// What ListOffsets has in place of a time for the end of a log.
const LATEST: i64 = -1;
/// Earlier versions of ListOffsets do not know that an offset is not there yet.
const KNOWS_LATER: i16 = 5;

pub(super) fn handle(broker: &Arc<Broker>, from: Request<ListOffsetsRequest>) {
    let closed = broker.replicas.closed(from.body.topics.iter().map(|topic| {
        (topic.name.as_str(), topic.partitions.iter().map(|asked| asked.partition_index))
    }));
    let on = Arc::clone(broker);
    broker.replicas.when_open(closed, move || match reads(&from.body) {
        true => Arc::clone(&on).disk.run(move || send(&on, from)),
        false => send(&on, from),
    });
}

/// Whether indexes and records have to be read: for offsets by time.
fn reads(request: &ListOffsetsRequest) -> bool {
    let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
    asked.any(|asked| {
        let query = OffsetQuery::from_kafka(asked.timestamp);
        matches!(query, Some(OffsetQuery::At(_) | OffsetQuery::MaxTimestamp))
    })
}

fn send(broker: &Broker, from: Request<ListOffsetsRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let isolation = match request.isolation_level {
        0 => Isolation::HighWatermark,
        _ => Isolation::ReadCommitted,
    };
    let (version, is_follower) = (answer.version(), request.replica_id.0 >= 0);
    let find = |topic: &str, asked: &ListOffsetsPartition| {
        let replica =
            broker.replica_for(&access, Operation::Describe, topic, asked.partition_index)?;
        replica.leads(asked.current_leader_epoch)?;
        if is_follower && asked.timestamp == LATEST && !replica.is_sole() {
            return Ok(Some(end_of(&replica)));
        }
        find_committed(&replica, asked, isolation).map_err(|code| match code {
            Code::OffsetNotAvailable if version < KNOWS_LATER => Code::LeaderNotAvailable,
            code => code,
        })
    };
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let mut response = response(asked, find(&topic.name, asked));
            if version < HAS_EPOCHS {
                response.leader_epoch = -1;
            }
            response
        });
        let partitions = partitions.collect();
        ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    answer.send(&ListOffsetsResponse::default().with_topics(topics.collect()));
}

/// The end of the log, with records that are not committed.
fn end_of(replica: &Replica) -> ListedOffset {
    let (offset, leader_epoch) = (replica.log.log_end_offset(), replica.log.leader_epoch());
    ListedOffset { offset, timestamp: None, leader_epoch }
}

/// Answers a consumer. A new leader does not know at once which records of its predecessor are committed: until it does, it must not name an
/// end that lies before what consumers have read already.
fn find_committed(
    replica: &Replica,
    asked: &ListOffsetsPartition,
    isolation: Isolation,
) -> Result<Option<ListedOffset>, Code> {
    let log = &replica.log;
    let is_behind =
        log.leader_epochs().last().is_some_and(|(_, start)| *start > log.high_watermark());
    if is_behind && asked.timestamp == LATEST && !planted(Bug::EndOffsetGoesBack) {
        return Err(Code::OffsetNotAvailable);
    }
    let query = OffsetQuery::from_kafka(asked.timestamp).ok_or(Code::UnsupportedVersion)?;
    match log.list_offset(query, isolation).map_err(|error| code_of(&error))? {
        None if is_behind => Err(Code::OffsetNotAvailable),
        found => Ok(found),
    }
}

fn response(
    asked: &ListOffsetsPartition,
    listed: Result<Option<ListedOffset>, Code>,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default()
        .with_partition_index(asked.partition_index)
        .with_offset(-1)
        .with_timestamp(-1)
        .with_leader_epoch(-1);
    match listed {
        Ok(None) => response,
        Ok(Some(listed)) => response
            .with_offset(listed.offset.0)
            .with_timestamp(listed.timestamp.unwrap_or(-1))
            .with_leader_epoch(listed.leader_epoch.map_or(-1, |epoch| epoch.0)),
        Err(code) => response.with_error_code(code.code()),
    }
}
