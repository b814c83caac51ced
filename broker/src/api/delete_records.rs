//! DeleteRecords: moves the start of a log. The answer waits until the followers have deleted the records too, or the next leader could serve
//! them again (Kafka: `DelayedDeleteRecords`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::error::code_of;
use crate::error::error_code;
use crate::gather::gather;
use crate::internal::is_internal;
use crate::net::Responder;
use crate::runtime;
use crate::security::{Access, Operation};
use loglane::{CleanupPolicy, Offset, Partition};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use loglane_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use std::sync::Arc;
use std::time::Duration;

pub(super) fn handle(broker: &Arc<Broker>, from: Request<DeleteRecordsRequest>) {
    let on = Arc::clone(broker);
    broker.disk.run(move || delete(&on, &from.access, from.body, from.answer));
}

fn delete(broker: &Broker, access: &Access, request: DeleteRecordsRequest, answer: Responder) {
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let until = runtime::now() + timeout;
    let mut deleted = Vec::new();
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let number = asked.partition_index;
            let replica = broker.replica_for(access, Operation::Delete, &topic.name, number);
            let result = replica.and_then(|replica| {
                replica.leads(-1)?;
                Ok((delete_before(&topic.name, &replica.log, asked.offset)?, replica))
            });
            let start = result.as_ref().map_or(-1, |(start, _)| start.0);
            deleted.push(result);
            DeleteRecordsPartitionResult::default()
                .with_partition_index(number)
                .with_low_watermark(start)
        });
        let partitions = partitions.collect();
        DeleteRecordsTopicResult::default().with_name(topic.name).with_partitions(partitions)
    });
    let mut response = DeleteRecordsResponse::default().with_topics(topics.collect());
    let done = move |results: Vec<Result<(), Code>>| {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for (partition, result) in partitions.zip(results) {
            partition.error_code = error_code(result);
        }
        answer.send(&response);
    };
    for (result, slot) in gather(deleted, done) {
        let then = move |result| slot.set(result);
        match result {
            Ok((start, replica)) => replica.when_deleted(start.0, until, Box::new(then)),
            Err(code) => then(Err(code)),
        }
    }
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
