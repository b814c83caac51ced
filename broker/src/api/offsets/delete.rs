//! OffsetDelete (Kafka: `KafkaApis.handleOffsetDeleteRequest`).

#![forbid(unsafe_code)]

use super::{Arc, Broker, Request, Responder, with_partition};
use crate::security::Operation;
use crate::topics::TopicKey;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use loglane_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

pub(in crate::api) fn handle(broker: &Arc<Broker>, from: Request<OffsetDeleteRequest>) {
    let Request { body: request, access, answer, .. } = from;
    if request.group_id.is_empty() {
        return respond(answer, Vec::new(), Err(Code::InvalidGroupId));
    }
    if let Err(code) = access.group(Operation::Delete, &request.group_id) {
        return respond(answer, Vec::new(), Err(code));
    }
    let mut offsets = Vec::new();
    let topics = request.topics.iter().map(|topic| {
        let found =
            broker.topics.find_allowed(&access, Operation::Read, TopicKey::Name(&topic.name));
        let partitions = topic.partitions.iter().map(|partition| {
            let number = partition.partition_index;
            let response = OffsetDeleteResponsePartition::default().with_partition_index(number);
            match with_partition(&found, number) {
                Ok(found) => {
                    offsets.push((found.name.0.clone(), number));
                    response
                }
                Err(code) => response.with_error_code(code.code()),
            }
        });
        let partitions = partitions.collect();
        OffsetDeleteResponseTopic::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions)
    });
    let topics = topics.collect();
    broker.groups.run(&request.group_id.clone(), move |shard| {
        let done = move |needed| respond(answer, topics, needed);
        match shard {
            Ok(shard) => shard.delete_offsets(&request.group_id, offsets, done),
            Err(code) => done(Err(code)),
        }
    });
}

/// `needed` are topics that members have subscribed to.
fn respond(
    answer: Responder,
    mut topics: Vec<OffsetDeleteResponseTopic>,
    needed: Result<Vec<StrBytes>, Code>,
) {
    let response = OffsetDeleteResponse::default();
    let needed = match needed {
        Ok(needed) => needed,
        Err(code) => return answer.send(&response.with_error_code(code.code())),
    };
    for topic in topics.iter_mut().filter(|topic| needed.contains(&topic.name.0)) {
        for partition in topic.partitions.iter_mut().filter(|found| found.error_code == 0) {
            partition.error_code = Code::GroupSubscribedToTopic.code();
        }
    }
    answer.send(&response.with_topics(topics));
}
