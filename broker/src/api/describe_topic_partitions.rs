//! DescribeTopicPartitions: the leaders and replicas of partitions, page by page (Kafka: `DescribeTopicPartitionsRequestHandler`).

#![forbid(unsafe_code)]

use super::Request;
use super::operations;
use crate::broker::Broker;
use crate::cluster::Image;
use crate::internal::is_internal;
use crate::security::{Access, Operation};
use crate::topics::{Topic, check_name};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use loglane_protocol::messages::{
    BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Most partitions in a response (`max.request.partition.size.limit`).
const PARTITIONS_MAX: i32 = 2_000;

pub(super) fn handle(broker: &Arc<Broker>, from: Request<DescribeTopicPartitionsRequest>) {
    let listener = &from.client.endpoint.name;
    from.answer.send(&describe(&broker.image(), &from.access, listener, from.body));
}

/// Partitions of topics, in the order of their names, from the cursor on and as many as the client takes.
fn describe(
    image: &Image,
    access: &Access,
    listener: &str,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let cursor = request.cursor.unwrap_or_default();
    let (from, first) = (cursor.topic_name, cursor.partition_index.max(0));
    let is_all = request.topics.is_empty();
    let names: BTreeSet<TopicName> = match is_all {
        true => image.topics.all().map(|topic| topic.name.clone()).collect(),
        false => request.topics.into_iter().map(|topic| topic.name).collect(),
    };
    let mut left = request.response_partition_limit.clamp(1, PARTITIONS_MAX);
    let (mut topics, mut next) = (Vec::new(), None);
    let cursor_at = |name: &TopicName, partition| {
        Some(Cursor::default().with_topic_name(name.clone()).with_partition_index(partition))
    };
    for name in names.range(from.clone()..) {
        if left == 0 {
            next = cursor_at(name, 0);
            break;
        }
        let topic = DescribeTopicPartitionsResponseTopic::default().with_name(Some(name.clone()));
        let found = access
            .topic(Operation::Describe, name)
            .and_then(|()| image.topics.by_name(name).ok_or(Code::UnknownTopicOrPartition));
        let refused = found.as_ref().err().copied().unwrap_or(Code::UnknownTopicOrPartition);
        let Ok(found) = found else {
            let code = check_name(name).err().map_or(refused, |(code, _)| code);
            if !is_all {
                topics.push(topic.with_error_code(code.code()));
            }
            continue;
        };
        let first = if *name == from { first } else { 0 };
        let end = found.count().min(first.saturating_add(left));
        let partitions: Vec<_> =
            (first..end).map(|number| described(image, found, listener, number)).collect();
        left -= (end - first).max(0);
        topics.push(
            topic
                .with_topic_id(found.id)
                .with_is_internal(is_internal(name))
                .with_partitions(partitions)
                .with_topic_authorized_operations(operations::of_topic(access, name)),
        );
        if end < found.count() {
            next = cursor_at(name, end);
            break;
        }
    }
    DescribeTopicPartitionsResponse::default().with_topics(topics).with_next_cursor(next)
}

fn described(
    image: &Image,
    topic: &Topic,
    listener: &str,
    number: i32,
) -> DescribeTopicPartitionsResponsePartition {
    let response = DescribeTopicPartitionsResponsePartition::default().with_partition_index(number);
    let Some(partition) = topic.partitions.get(&number) else {
        return response.with_error_code(Code::UnknownTopicOrPartition.code());
    };
    let leader = partition.reachable_leader(&image.nodes, listener);
    response
        .with_leader_id(leader.unwrap_or(BrokerId(-1)))
        .with_leader_epoch(partition.leader_epoch)
        .with_replica_nodes(partition.replicas.clone())
        .with_isr_nodes(partition.isr.clone())
        .with_eligible_leader_replicas(Some(partition.eligible.clone()))
        .with_last_known_elr(Some(partition.last_known_eligible.clone()))
        .with_offline_replicas(partition.offline(&image.nodes, listener))
}
