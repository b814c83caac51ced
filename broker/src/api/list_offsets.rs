//! ListOffsets: where a log begins and ends, and offsets by time.

#![forbid(unsafe_code)]

use super::Api;
use crate::broker::Broker;
use crate::error::code_of;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use loglane::{Isolation, ListedOffset, OffsetQuery, Partition};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::list_offsets_request::ListOffsetsPartition;
use loglane_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use loglane_protocol::messages::{ApiKey, ListOffsetsRequest, ListOffsetsResponse, TopicName};
use std::sync::Arc;

/// The version from which on offsets come with the epochs of their leaders. Earlier ones cannot be written with them.
const HAS_EPOCHS: i16 = 4;

pub(super) const APIS: &[Api] =
    &[Api::new::<ListOffsetsRequest>(ApiKey::ListOffsets, |broker, request, answer| {
        let access = request.access(broker);
        let request = request.read::<ListOffsetsRequest>()?;
        let mut closed = Vec::new();
        for topic in &request.topics {
            let numbers = topic.partitions.iter().map(|asked| asked.partition_index);
            broker.topics.add_closed(&topic.name, numbers, &mut closed);
        }
        let (on, reads) = (Arc::clone(broker), reads(&request));
        broker.topics.when_open(closed, move || match reads {
            true => {
                Arc::clone(&on).disk.run(move || send(&on, &access, request, answer));
            }
            false => send(&on, &access, request, answer),
        });
        Ok(())
    })];

/// Whether indexes and records have to be read: for offsets by time.
pub(super) fn reads(request: &ListOffsetsRequest) -> bool {
    let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
    asked.any(|asked| {
        let query = OffsetQuery::from_kafka(asked.timestamp);
        matches!(query, Some(OffsetQuery::At(_) | OffsetQuery::MaxTimestamp))
    })
}

fn send(broker: &Broker, access: &Access, request: ListOffsetsRequest, answer: Responder) {
    let isolation = isolation(&request);
    let response = list(request, answer.version(), |topic| {
        let found = broker.topics.find_allowed(access, Operation::Describe, TopicKey::Name(topic));
        move |asked| {
            let topic = found.as_ref().map_err(|code| *code)?;
            look(&broker.topics.partition(topic, asked.partition_index)?, asked, isolation)
        }
    });
    answer.send(&response);
}

pub(super) fn isolation(request: &ListOffsetsRequest) -> Isolation {
    match request.isolation_level {
        0 => Isolation::HighWatermark,
        _ => Isolation::ReadCommitted,
    }
}

pub(super) fn look(
    partition: &Partition,
    asked: &ListOffsetsPartition,
    isolation: Isolation,
) -> Result<Option<ListedOffset>, Code> {
    let query = OffsetQuery::from_kafka(asked.timestamp).ok_or(Code::UnsupportedVersion)?;
    partition.list_offset(query, isolation).map_err(|error| code_of(&error))
}

/// The response, for which `of` finds a topic and looks into its partitions.
pub(super) fn list<F>(
    request: ListOffsetsRequest,
    version: i16,
    of: impl Fn(&TopicName) -> F,
) -> ListOffsetsResponse
where
    F: Fn(&ListOffsetsPartition) -> Result<Option<ListedOffset>, Code>,
{
    let topics = request.topics.into_iter().map(|topic| {
        let look = of(&topic.name);
        let partitions = topic.partitions.iter().map(|asked| {
            let mut response = response(asked, look(asked));
            if version < HAS_EPOCHS {
                response.leader_epoch = -1;
            }
            response
        });
        let partitions = partitions.collect();
        ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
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
