//! OffsetFetch (Kafka: `KafkaApis.handleOffsetFetchRequest`).

#![forbid(unsafe_code)]

use super::{Arc, Broker, Request, Responder, WITH_IDS};
use crate::gather::gather;
use crate::groups::{OffsetLookup, ShardContext};
use crate::security::{Access, Operation};
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use loglane_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use loglane_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse, TopicName};

/// From this version on a request is about many groups.
const MANY_GROUPS: i16 = 8;

pub(in crate::api) fn handle(broker: &Arc<Broker>, from: Request<OffsetFetchRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let (is_stable, version) = (request.require_stable, answer.version());
    for (group, slot) in gather(groups_of(request, version), move |all| respond(answer, all)) {
        let (broker_, access) = (Arc::clone(broker), access.clone());
        broker.groups.run(&group.group_id.clone(), move |shard| {
            let may_know = access.group(Operation::Describe, &group.group_id);
            let topics = may_know.and(shard).and_then(|shard| {
                may_fetch(shard, &group)?;
                Ok(match &group.topics {
                    Some(topics) => {
                        let one = |topic| one(&broker_, &access, shard, &group, topic, is_stable);
                        topics.iter().map(one).collect()
                    }
                    None => all(&broker_, &access, shard, &group, is_stable),
                })
            });
            let response =
                OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone());
            slot.set(match topics {
                Ok(topics) => response.with_topics(topics),
                Err(code) => failed(response, group, code, version),
            });
        });
    }
}

/// Members of groups of the consumer protocol say who they are. Others need not.
fn may_fetch(shard: &mut ShardContext<'_>, group: &OffsetFetchRequestGroup) -> Result<(), Code> {
    match &group.member_id {
        None if group.member_epoch < 0 => Ok(()),
        member => {
            let member = member.clone().unwrap_or_default();
            shard.check_fetch(&group.group_id, &member, group.member_epoch)
        }
    }
}

/// A request in its newest form. The names or the ids of topics are empty, as the version has it.
fn groups_of(request: OffsetFetchRequest, version: i16) -> Vec<OffsetFetchRequestGroup> {
    if version >= MANY_GROUPS {
        return request.groups;
    }
    let topics = request.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| {
            let asked = OffsetFetchRequestTopics::default().with_name(topic.name);
            asked.with_partition_indexes(topic.partition_indexes)
        });
        topics.collect()
    });
    let group = OffsetFetchRequestGroup::default().with_group_id(request.group_id);
    vec![group.with_topics(topics)]
}

fn one(
    broker: &Broker,
    access: &Access,
    shard: &ShardContext<'_>,
    group: &OffsetFetchRequestGroup,
    topic: &OffsetFetchRequestTopics,
    is_stable: bool,
) -> OffsetFetchResponseTopics {
    let by_id = !topic.topic_id.is_nil();
    let found = if by_id { broker.topics.by_id(&topic.topic_id) } else { None };
    let name = found.map_or_else(|| topic.name.clone(), |found| found.name.clone());
    let may_know = access.topic(Operation::Describe, &name);
    let partitions = topic.partition_indexes.iter().map(|number| {
        // What was committed for an earlier topic of this name is none of this one's.
        let is_of_another = |found: &OffsetLookup<'_>| match found {
            OffsetLookup::Offset(offset) => {
                by_id && !offset.topic_id.is_nil() && offset.topic_id != topic.topic_id
            }
            _ => false,
        };
        match shard.offset(&group.group_id, &name, *number, is_stable) {
            _ if name.is_empty() => partition(*number, Err(Code::UnknownTopicId)),
            _ if let Err(code) = may_know => partition(*number, Err(code)),
            found if is_of_another(&found) => partition(*number, Ok(OffsetLookup::Nothing)),
            found => partition(*number, Ok(found)),
        }
    });
    OffsetFetchResponseTopics::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}

/// All that a group has committed.
fn all(
    broker: &Broker,
    access: &Access,
    shard: &ShardContext<'_>,
    group: &OffsetFetchRequestGroup,
    is_stable: bool,
) -> Vec<OffsetFetchResponseTopics> {
    let offsets = shard.all_offsets(&group.group_id, is_stable).into_iter();
    let may_know = |name: &str| access.topic(Operation::Describe, name).is_ok();
    let offsets = offsets.filter(|(name, found)| !found.is_empty() && may_know(name));
    let topics = offsets.map(|(name, found)| {
        let found = found.into_iter().map(|(number, found)| partition(number, Ok(found)));
        let id = broker.topics.by_name(name).map_or(Uuid::nil(), |topic| topic.id);
        OffsetFetchResponseTopics::default()
            .with_name(TopicName(name.clone()))
            .with_topic_id(id)
            .with_partitions(found.collect())
    });
    topics.collect()
}

fn partition(number: i32, found: Result<OffsetLookup<'_>, Code>) -> OffsetFetchResponsePartitions {
    let response = OffsetFetchResponsePartitions::default()
        .with_partition_index(number)
        .with_committed_offset(-1)
        .with_committed_leader_epoch(-1)
        .with_metadata(Some(StrBytes::new()));
    match found {
        Ok(OffsetLookup::Nothing) => response,
        Ok(OffsetLookup::Offset(offset)) => response
            .with_committed_offset(offset.offset)
            .with_committed_leader_epoch(offset.leader_epoch)
            .with_metadata(Some(offset.metadata.clone())),
        Ok(OffsetLookup::Unstable) => response.with_error_code(Code::UnstableOffsetCommit.code()),
        Err(code) => response.with_error_code(code.code()),
    }
}

fn failed(
    response: OffsetFetchResponseGroup,
    group: OffsetFetchRequestGroup,
    code: Code,
    version: i16,
) -> OffsetFetchResponseGroup {
    if version >= 2 {
        return response.with_error_code(code.code());
    }
    // The first version has a place for errors only in partitions.
    let topics = group.topics.into_iter().flatten().map(|topic| {
        let numbers = topic.partition_indexes.iter();
        let partitions = numbers.map(|number| partition(*number, Err(code))).collect();
        OffsetFetchResponseTopics::default().with_name(topic.name).with_partitions(partitions)
    });
    response.with_topics(topics.collect())
}

fn respond(answer: Responder, mut groups: Vec<OffsetFetchResponseGroup>) {
    let (response, version) = (OffsetFetchResponse::default(), answer.version());
    if version < MANY_GROUPS {
        let group = groups.pop().unwrap_or_default();
        let topics = group.topics.into_iter().map(|topic| old_topic(topic, version));
        let response = response.with_error_code(group.error_code);
        return answer.send(&response.with_topics(topics.collect()));
    }
    for group in &mut groups {
        if version == WITH_IDS {
            group.topics.retain(|topic| !topic.topic_id.is_nil());
            // Kafka names unknown topics last.
            let unknown = Code::UnknownTopicId.code();
            group.topics.sort_by_key(|topic| {
                topic.partitions.first().is_some_and(|one| one.error_code == unknown)
            });
            group.topics.iter_mut().for_each(|topic| topic.name = TopicName::default());
        } else {
            group.topics.iter_mut().for_each(|topic| topic.topic_id = Uuid::nil());
        }
    }
    answer.send(&response.with_groups(groups));
}

fn old_topic(topic: OffsetFetchResponseTopics, version: i16) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        let epoch = if version < 5 { -1 } else { partition.committed_leader_epoch };
        OffsetFetchResponsePartition::default()
            .with_partition_index(partition.partition_index)
            .with_committed_offset(partition.committed_offset)
            .with_committed_leader_epoch(epoch)
            .with_metadata(partition.metadata)
            .with_error_code(partition.error_code)
    });
    OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
}
