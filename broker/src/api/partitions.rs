//! Partitions of topics that are there: CreatePartitions, DeleteRecords, OffsetForLeaderEpoch.

#![forbid(unsafe_code)]

use super::Api;
use super::topics::{PARTITIONS_MAX, check_replicas};
use crate::broker::Broker;
use crate::error::{Refused, code_of, described};
use crate::internal::is_internal;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use loglane::{CleanupPolicy, LeaderEpoch, Offset, Partition};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use loglane_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use loglane_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use loglane_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use loglane_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use loglane_protocol::messages::{
    ApiKey, CreatePartitionsRequest, CreatePartitionsResponse, DeleteRecordsRequest,
    DeleteRecordsResponse, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, TopicName,
};
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<CreatePartitionsRequest>(ApiKey::CreatePartitions, |broker, request, answer| {
        create(broker, request.access(broker), request.read()?, answer);
        Ok(())
    }),
    Api::new::<DeleteRecordsRequest>(ApiKey::DeleteRecords, |broker, request, answer| {
        delete_records(broker, request.access(broker), request.read()?, answer);
        Ok(())
    }),
    Api::new::<OffsetForLeaderEpochRequest>(
        ApiKey::OffsetForLeaderEpoch,
        |broker, request, answer| {
            let (on, access) = (Arc::clone(broker), request.access(broker));
            let request = request.read::<OffsetForLeaderEpochRequest>()?;
            let mut closed = Vec::new();
            for topic in &request.topics {
                let numbers = topic.partitions.iter().map(|asked| asked.partition);
                broker.topics.add_closed(&topic.topic, numbers, &mut closed);
            }
            broker.topics.when_open(closed, move || {
                let of = |topic: &TopicName| {
                    let key = TopicKey::Name(topic);
                    let found = on.topics.find_allowed(&access, Operation::Describe, key);
                    let on = &on;
                    move |asked: &OffsetForLeaderPartition| {
                        let topic = found.as_ref().map_err(|code| *code)?;
                        on.topics.partition(topic, asked.partition)
                    }
                };
                answer.send(&ends_of_epochs(request, of));
            });
            Ok(())
        },
    ),
];

fn create(
    broker: &Arc<Broker>,
    access: Access,
    request: CreatePartitionsRequest,
    answer: Responder,
) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).admin.run(move || {
        let results = request.topics.iter().map(|topic| {
            let result = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
            match create_some(&broker, &access, topic, request.validate_only) {
                Ok(()) => result,
                Err((code, message)) => result
                    .with_error_code(code.code())
                    .with_error_message(message.map(StrBytes::from_string)),
            }
        });
        answer.send(&CreatePartitionsResponse::default().with_results(results.collect()));
    });
}

fn create_some(
    broker: &Broker,
    access: &Access,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<(), Refused> {
    let refuse = |code, message: String| Err((code, Some(message)));
    let found = broker.topics.find_allowed(access, Operation::Alter, TopicKey::Name(&topic.name));
    let found = found.map_err(|code| (code, None))?;
    let (now, wanted) = (found.count(), topic.count);
    if wanted == now {
        return refuse(Code::InvalidPartitions, format!("Topic already has {now} partition(s)."));
    }
    if wanted < now {
        let message = format!(
            "The topic {} currently has {now} partition(s); {wanted} would not be an increase.",
            topic.name.as_str()
        );
        return refuse(Code::InvalidPartitions, message);
    }
    if found.is_internal() {
        let message = "Groups and transactions are looked for by this number of partitions: with another one \
                       they would not be found any more.";
        return refuse(Code::InvalidPartitions, message.to_owned());
    }
    let more = usize::try_from(wanted - now).unwrap_or(usize::MAX);
    if let Some(assignments) = &topic.assignments {
        if assignments.len() != more {
            let message = format!(
                "Attempted to add {more} additional partition(s), but only {} assignment(s) were specified.",
                assignments.len()
            );
            return refuse(Code::InvalidReplicaAssignment, message);
        }
        assignments.iter().try_for_each(|one| check_replicas(broker, &one.broker_ids))?;
    }
    if more > PARTITIONS_MAX {
        let message = "Excessively large number of partitions per request.".to_owned();
        return refuse(Code::PolicyViolation, message);
    }
    match validate_only {
        true => Ok(()),
        false => broker.topics.grow(&found, wanted.unsigned_abs()).map_err(described),
    }
}

fn delete_records(
    broker: &Arc<Broker>,
    access: Access,
    request: DeleteRecordsRequest,
    answer: Responder,
) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).disk.run(move || {
        answer.send(&deleted(&access, request, |topic, number| {
            let topic = broker.topics.find(TopicKey::Name(topic))?;
            broker.topics.partition(&topic, number)
        }));
    });
}

/// Deletes records of partitions that `find` gives.
pub(super) fn deleted(
    access: &Access,
    request: DeleteRecordsRequest,
    find: impl Fn(&TopicName, i32) -> Result<Partition, Code>,
) -> DeleteRecordsResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let number = asked.partition_index;
            let result = DeleteRecordsPartitionResult::default().with_partition_index(number);
            let deleted = access
                .topic(Operation::Delete, &topic.name)
                .and_then(|()| find(&topic.name, number))
                .and_then(|partition| delete_before(&topic.name, &partition, asked.offset));
            match deleted {
                Ok(start) => result.with_low_watermark(start.0),
                Err(code) => result.with_low_watermark(-1).with_error_code(code.code()),
            }
        });
        let partitions = partitions.collect();
        DeleteRecordsTopicResult::default().with_name(topic.name).with_partitions(partitions)
    });
    DeleteRecordsResponse::default().with_topics(topics.collect())
}

/// Deletes what comes before an offset; −1 for all that consumers can see. Gives the new start of the log.
fn delete_before(topic: &str, partition: &Partition, offset: i64) -> Result<Offset, Code> {
    if is_internal(topic) {
        return Err(Code::InvalidTopicException);
    }
    // Of what is compacted alone the oldest record may be the newest of its key.
    if partition.config().cleanup_policy == CleanupPolicy::Compact {
        return Err(Code::PolicyViolation);
    }
    let before = match offset {
        -1 => partition.high_watermark(),
        offset if offset < 0 => return Err(Code::OffsetOutOfRange),
        offset => Offset(offset),
    };
    partition.delete_records_durable(before).map_err(|error| code_of(&error))
}

/// Where the records of an epoch end, for consumers that ask whether theirs were cut away. `of` finds a topic, and then its partitions.
pub(super) fn ends_of_epochs<F>(
    request: OffsetForLeaderEpochRequest,
    of: impl Fn(&TopicName) -> F,
) -> OffsetForLeaderEpochResponse
where
    F: Fn(&OffsetForLeaderPartition) -> Result<Partition, Code>,
{
    let topics = request.topics.into_iter().map(|topic| {
        let find = of(&topic.topic);
        let partitions = topic.partitions.iter().map(|asked| {
            let result = EpochEndOffset::default()
                .with_partition(asked.partition)
                .with_leader_epoch(-1)
                .with_end_offset(-1);
            match find(asked) {
                Err(code) => result.with_error_code(code.code()),
                Ok(partition) => match partition
                    .end_offset_for_epoch(LeaderEpoch(asked.leader_epoch))
                {
                    Some((epoch, end)) => result.with_leader_epoch(epoch.0).with_end_offset(end.0),
                    None => result,
                },
            }
        });
        let partitions = partitions.collect();
        OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(partitions)
    });
    OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
}
