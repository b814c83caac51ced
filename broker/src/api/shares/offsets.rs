//! Tools show, reset and delete the offsets of share groups (Kafka: `GroupCoordinatorService.describeShareGroupOffsets`).

#![forbid(unsafe_code)]

use super::may;
use crate::api::Request;
use crate::broker::Broker;
use crate::error::{error_code, refused};
use crate::gather::gather;
use crate::groups::{Refusal, ShardContext};
use crate::security::{Access, Operation};
use crate::shares::{PersisterApi, SharePartitionKey, ShareState};
use crate::topics::{Topic, TopicKey};
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as Altered,
    AlterShareGroupOffsetsResponseTopic as AlteredTopic,
};
use loglane_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as DeletedTopic;
use loglane_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as AskedGroup;
use loglane_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as DescribedGroup,
    DescribeShareGroupOffsetsResponsePartition as Described,
    DescribeShareGroupOffsetsResponseTopic as DescribedTopic,
};
use loglane_protocol::messages::{self as kafka, TopicName};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type TopicLookup = Result<Arc<Topic>, Code>;

fn id_of(found: &TopicLookup) -> Uuid {
    found.as_ref().map(|topic| topic.id).unwrap_or_default()
}

pub(in crate::api) fn describe(
    broker: &Arc<Broker>,
    from: Request<kafka::DescribeShareGroupOffsetsRequest>,
) {
    let Request { body: request, access, answer, .. } = from;
    let done =
        |all| answer.send(&kafka::DescribeShareGroupOffsetsResponse::default().with_groups(all));
    for (asked, slot) in gather(request.groups, done) {
        let (on, access, id) = (Arc::clone(broker), access.clone(), asked.group_id.clone());
        broker.groups.run(&id.clone(), move |shard| {
            let group = DescribedGroup::default().with_group_id(id.clone());
            let wanted = match may(&on, &access, Operation::Describe, &id)
                .and_then(|()| Ok(wanted(shard?, &access, asked)))
            {
                Ok(wanted) => wanted,
                Err(refusal) => return slot.set(refused!(group, refusal)),
            };
            for ((topic_name, numbers), slot) in
                gather(wanted, |all| slot.set(group.with_topics(all)))
            {
                let key = TopicKey::Name(&topic_name);
                let found = on.topics.find_allowed(&access, Operation::Describe, key);
                let topic_id = id_of(&found);
                let done =
                    move |partitions| slot.set(DescribedTopic { topic_name, topic_id, partitions });
                for (number, slot) in gather(numbers, done) {
                    describe_one(&on, &id, found.clone(), number, move |one| slot.set(one));
                }
            }
        });
    }
}

/// The partitions that a request names, or else all of the group that the client may know of.
fn wanted(
    shard: &mut ShardContext<'_>,
    access: &Access,
    asked: AskedGroup,
) -> Vec<(TopicName, Vec<i32>)> {
    if let Some(topics) = asked.topics {
        return topics.into_iter().map(|topic| (topic.topic_name, topic.partitions)).collect();
    }
    let all = shard.share_partitions(&asked.group_id).into_iter().filter_map(|(id, numbers)| {
        let topic = shard
            .context
            .topics
            .find_allowed(access, Operation::Describe, TopicKey::Id(id))
            .ok()?;
        Some((topic.name.clone(), numbers.into_iter().collect()))
    });
    all.collect()
}

fn describe_one(
    broker: &Arc<Broker>,
    group: &StrBytes,
    found: TopicLookup,
    number: i32,
    then: impl FnOnce(Described) + Send + 'static,
) {
    let none = Described::default().with_partition_index(number).with_start_offset(-1);
    let topic = match found {
        Ok(topic) => topic,
        Err(Code::UnknownTopicOrPartition) => return then(none),
        Err(code) => return then(none.with_error_code(code.code())),
    };
    let (key, on) = (
        SharePartitionKey { group: group.clone(), topic: topic.id, partition: number },
        Arc::clone(broker),
    );
    broker.shares.persister.ask(key, PersisterApi::Summary, ShareState::default(), move |told| {
        match told {
            Ok(ShareState { start, complete, leader_epoch, .. }) => {
                on.high_watermark(&topic, number, move |end| {
                    let lag = end
                        .filter(|_| start >= 0 && complete >= 0)
                        .map_or(-1, |end| (end - start).saturating_sub(complete.into()).max(0));
                    then(
                        none.with_start_offset(start).with_leader_epoch(leader_epoch).with_lag(lag),
                    );
                })
            }
            Err(code) => then(none.with_error_code(code.code())),
        }
    });
}

pub(in crate::api) fn alter(
    broker: &Arc<Broker>,
    from: Request<kafka::AlterShareGroupOffsetsRequest>,
) {
    let Request { body, access, answer, .. } = from;
    let (group_id, topics) = (body.group_id, body.topics);
    let find = |name: &TopicName| {
        broker.topics.find_allowed(&access, Operation::Read, TopicKey::Name(name))
    };
    let topics: Vec<_> = topics.into_iter().map(|asked| (find(&asked.topic_name), asked)).collect();
    let mut starts = Vec::new();
    for (topic, asked) in
        topics.iter().filter_map(|(found, asked)| Some((found.as_ref().ok()?, asked)))
    {
        let known = asked.partitions.iter().filter(|one| topic.has(one.partition_index));
        starts.extend(known.map(|one| (Arc::clone(topic), one.partition_index, one.start_offset)));
    }
    let respond = move |reset: Result<Vec<(SharePartitionKey, _)>, Refusal>| {
        let response = kafka::AlterShareGroupOffsetsResponse::default();
        let codes: BTreeMap<_, _> = match reset {
            Ok(all) => all
                .into_iter()
                .map(|(key, told)| ((key.topic, key.partition), error_code(told)))
                .collect(),
            Err(refusal) => return answer.send(&refused!(response, refusal)),
        };
        let topics = topics.into_iter().map(|(found, asked)| {
            let (topic_id, otherwise) =
                (id_of(&found), found.err().unwrap_or(Code::UnknownTopicOrPartition).code());
            let partitions = asked.partitions.iter().map(|one| {
                let code = codes.get(&(topic_id, one.partition_index)).unwrap_or(&otherwise);
                Altered::default().with_partition_index(one.partition_index).with_error_code(*code)
            });
            AlteredTopic {
                topic_name: asked.topic_name,
                topic_id,
                partitions: partitions.collect(),
            }
        });
        answer.send(&response.with_responses(topics.collect()));
    };
    let (allowed, states) =
        (may(broker, &access, Operation::Read, &group_id), Arc::clone(&broker.shares.persister));
    broker.groups.run(&group_id.clone(), move |shard| {
        match allowed.and(shard.map_err(Refusal::from)) {
            Ok(shard) => shard.reset_share(&states, &group_id, &starts, respond),
            Err(refusal) => respond(Err(refusal)),
        }
    });
}

pub(in crate::api) fn delete(
    broker: &Arc<Broker>,
    from: Request<kafka::DeleteShareGroupOffsetsRequest>,
) {
    let Request { body, access, answer, .. } = from;
    let (group_id, topics) = (body.group_id, body.topics);
    let find = |name: &TopicName| {
        broker.topics.find_allowed(&access, Operation::Read, TopicKey::Name(name))
    };
    let topics: Vec<_> =
        topics.into_iter().map(|asked| (find(&asked.topic_name), asked.topic_name)).collect();
    let ids: BTreeSet<Uuid> = topics.iter().map(|(found, _)| id_of(found)).collect();
    let respond = move |deleted: Result<BTreeMap<Uuid, Result<(), Code>>, Refusal>| {
        let response = kafka::DeleteShareGroupOffsetsResponse::default();
        let results = match deleted {
            Ok(results) => results,
            Err(refusal) => return answer.send(&refused!(response, refusal)),
        };
        let topics = topics.into_iter().map(|(found, topic_name)| {
            let topic_id = id_of(&found);
            let result = found
                .and(results.get(&topic_id).copied().unwrap_or(Err(Code::UnknownTopicOrPartition)));
            DeletedTopic {
                topic_name,
                topic_id,
                error_code: error_code(result),
                error_message: None,
            }
        });
        answer.send(&response.with_responses(topics.collect()));
    };
    let (allowed, states) =
        (may(broker, &access, Operation::Delete, &group_id), Arc::clone(&broker.shares.persister));
    broker.groups.run(&group_id.clone(), move |shard| {
        match allowed.and(shard.map_err(Refusal::from)) {
            Ok(shard) => {
                shard.delete_share_offsets(&states, &group_id, |id, _| ids.contains(id), respond)
            }
            Err(refusal) => respond(Err(refusal)),
        }
    });
}
