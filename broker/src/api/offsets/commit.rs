//! OffsetCommit (Kafka: `KafkaApis.handleOffsetCommitRequest`).

#![forbid(unsafe_code)]

use super::{Arc, Broker, Request, Responder, WITH_IDS, check_partitions, may_commit};
use crate::groups::{Committer, NewOffset, Stale};
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use loglane_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};

/// From this version on a group that does not exist has its own error.
const MISSING_HAS_A_CODE: i16 = 9;
/// The first version for members of the consumer protocol.
const KNOWS_EPOCHS: i16 = 9;

pub(in crate::api) fn handle(broker: &Arc<Broker>, from: Request<OffsetCommitRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let (mut topics, mut offsets) = check(broker, &access, &request, answer.version());
    if offsets.is_empty() {
        return answer.send(&OffsetCommitResponse::default().with_topics(topics));
    }
    broker.groups.run(&request.group_id.clone(), move |shard| {
        let version = answer.version();
        let checked = shard.and_then(|shard| {
            let by = Committer {
                member_id: &request.member_id,
                instance: request.group_instance_id.as_ref(),
                generation: request.generation_id_or_member_epoch,
                is_transactional: false,
                knows_epochs: version >= KNOWS_EPOCHS,
            };
            let missing = match version >= MISSING_HAS_A_CODE {
                true => Code::GroupIdNotFound,
                false => Code::IllegalGeneration,
            };
            let stale = may_commit(shard, &request.group_id, &by, &mut offsets, missing)?;
            Ok((shard, stale))
        });
        match checked {
            Ok((shard, stale)) => {
                mark(&mut topics, &stale);
                let done = move |result| respond(answer, topics, result);
                shard.commit(&request.group_id, offsets, done);
            }
            Err(code) => respond(answer, topics, Err(code)),
        }
    });
}

fn mark(topics: &mut [OffsetCommitResponseTopic], stale: &Stale) {
    for topic in topics {
        for partition in &mut topic.partitions {
            let number = partition.partition_index;
            if let Some(code) = stale.code_of(&topic.name, &topic.topic_id, number) {
                partition.error_code = code.code();
            }
        }
    }
}

/// The response if all is stored that can be, and what is to be stored.
fn check(
    broker: &Broker,
    access: &Access,
    request: &OffsetCommitRequest,
    version: i16,
) -> (Vec<OffsetCommitResponseTopic>, Vec<NewOffset>) {
    let committed_ms = broker.now_ms();
    let expires_ms = Some(request.retention_time_ms).filter(|retention| *retention >= 0);
    let expires_ms = expires_ms.map(|retention| committed_ms.saturating_add(retention));
    let mut offsets: Vec<NewOffset> = Vec::new();
    let may_commit = access.group(Operation::Read, &request.group_id);
    let topics = request.topics.iter().map(|topic| {
        let key = TopicKey::of(&topic.name, topic.topic_id);
        let found =
            may_commit.and_then(|()| broker.topics.find_allowed(access, Operation::Read, key));
        let partitions =
            check_partitions!(broker, topic, found, offsets, OffsetCommitResponsePartition);
        let response = OffsetCommitResponseTopic::default().with_partitions(partitions);
        match version {
            WITH_IDS => response.with_topic_id(topic.topic_id),
            _ => response.with_name(topic.name.clone()),
        }
    });
    let topics = topics.collect();
    for (_, _, offset) in &mut offsets {
        (offset.committed_ms, offset.expires_ms) = (committed_ms, expires_ms);
    }
    (topics, offsets)
}

fn respond(
    answer: Responder,
    mut topics: Vec<OffsetCommitResponseTopic>,
    result: Result<(), Code>,
) {
    if let Err(code) = result {
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.filter(|partition| partition.error_code == 0).for_each(|partition| {
            partition.error_code = code.code();
        });
    }
    answer.send(&OffsetCommitResponse::default().with_topics(topics));
}
