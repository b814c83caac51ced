//! Metadata: the brokers of the cluster, and which of them have a partition (Kafka: `KafkaApis.handleTopicMetadataRequest`).
//!
//! A client is told the addresses of the listener that it came in by, which all brokers have by the same name.

#![forbid(unsafe_code)]

use super::requester;
use super::{Request, operations};
use crate::broker::Broker;
use crate::cluster::Image;
use crate::cluster::image::{Node, Partition};
use crate::internal::is_internal;
use crate::security::{Access, Operation};
use crate::topics::{Topic, check_name};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use loglane_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// From this version on clients learn that a leader does not have their listener.
const HAS_LISTENERS: i16 = 6;

/// Has the topics created that are missing, if they may be, and then answers.
pub(super) fn handle(broker: &Arc<Broker>, from: Request<MetadataRequest>) {
    let (image, request) = (broker.image(), &from.body);
    let may_create = broker.options.auto_create_topics && request.allow_auto_topic_creation;
    let is_missing = |asked: &&MetadataRequestTopic| {
        may_create && matches!(find(&image, &from.access, asked, true), Err(Missing::ToBeMade))
    };
    let missing = request.topics.iter().flatten().filter(is_missing);
    let missing: Vec<TopicName> = missing.filter_map(|asked| asked.name.clone()).collect();
    if missing.is_empty() {
        return respond(broker, &image, from, &BTreeMap::new());
    }
    let on = Arc::clone(broker);
    broker.jobs.run(move || {
        let refused = on.controller.create_missing(missing, requester(&from.client).as_ref());
        respond(&on, &on.image(), from, &refused.into_iter().collect());
    });
}

/// `refused` are the topics that could not be created.
fn respond(
    broker: &Broker,
    image: &Image,
    from: Request<MetadataRequest>,
    refused: &BTreeMap<TopicName, Code>,
) {
    let Request { body: request, access, client, answer, .. } = from;
    let listener = &*client.endpoint.name;
    let may_create = broker.options.auto_create_topics && request.allow_auto_topic_creation;
    let version = answer.version();
    // Version 0 has no null: an empty list means all.
    let asked = request.topics.filter(|topics| version > 0 || !topics.is_empty());
    let mut topics: Vec<MetadataResponseTopic> = match asked {
        None => {
            let known = image.topics.all();
            let known =
                known.filter(|topic| access.topic(Operation::Describe, &topic.name).is_ok());
            known.map(|topic| found(image, topic, listener, version)).collect()
        }
        Some(asked) => {
            let topics = asked.into_iter().map(|asked| {
                let code = match find(image, &access, &asked, may_create) {
                    Ok(topic) => return found(image, topic, listener, version),
                    Err(Missing::Refused(code)) => code,
                    Err(Missing::ToBeMade) => {
                        let refused = asked.name.as_ref().and_then(|name| refused.get(name));
                        // The client asks again until the topic is there.
                        refused.copied().unwrap_or(Code::UnknownTopicOrPartition)
                    }
                };
                MetadataResponseTopic::default()
                    .with_error_code(code.code())
                    .with_is_internal(asked.name.as_ref().is_some_and(|name| is_internal(name)))
                    .with_name(asked.name)
                    .with_topic_id(asked.topic_id)
            });
            topics.collect()
        }
    };
    if request.include_topic_authorized_operations {
        for topic in &mut topics {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            topic.topic_authorized_operations = operations::of_topic(&access, name);
        }
    }
    let brokers = reachable(image, listener).map(|(id, node, (host, port))| {
        MetadataResponseBroker::default()
            .with_node_id(id)
            .with_host(host)
            .with_port(port)
            .with_rack(node.rack.clone())
    });
    let operations = operations::of_cluster(&access, request.include_cluster_authorized_operations);
    let response = MetadataResponse::default()
        .with_brokers(brokers.collect())
        .with_cluster_id(Some(StrBytes::from_string(broker.cluster_id.clone())))
        .with_controller_id(for_controller(broker, image, listener))
        .with_cluster_authorized_operations(operations)
        .with_topics(topics);
    answer.send(&response);
}

/// Why a topic is not described.
enum Missing {
    Refused(Code),
    /// The client may create it.
    ToBeMade,
}

fn find<'i>(
    image: &'i Image,
    access: &Access,
    asked: &MetadataRequestTopic,
    may_create: bool,
) -> Result<&'i Topic, Missing> {
    let refused = Missing::Refused;
    if !asked.topic_id.is_nil() {
        let topic = image.topics.by_id(&asked.topic_id).ok_or(refused(Code::UnknownTopicId))?;
        access.topic(Operation::Describe, &topic.name).map_err(refused)?;
        return Ok(topic);
    }
    let name = asked.name.as_ref().map_or("", |name| name.as_str());
    access.topic(Operation::Describe, name).map_err(refused)?;
    if let Some(topic) = image.topics.by_name(name) {
        return Ok(topic);
    }
    // No topic will ever have this name, so nobody need wait for it.
    check_name(name).map_err(|(code, _)| refused(code))?;
    if !may_create {
        return Err(refused(Code::UnknownTopicOrPartition));
    }
    access.create_topic(name).map_err(refused)?;
    Err(Missing::ToBeMade)
}

fn found(image: &Image, topic: &Topic, listener: &str, version: i16) -> MetadataResponseTopic {
    let describe = |partition: &Partition| {
        let leader = partition.reachable_leader(&image.nodes, listener);
        let code = match leader {
            Some(_) => 0,
            None if version >= HAS_LISTENERS && image.nodes.contains_key(&partition.leader) => {
                Code::ListenerNotFound.code()
            }
            None => Code::LeaderNotAvailable.code(),
        };
        MetadataResponsePartition::default()
            .with_error_code(code)
            .with_leader_id(leader.unwrap_or(BrokerId(-1)))
            .with_leader_epoch(partition.leader_epoch)
            .with_replica_nodes(partition.replicas.clone())
            .with_isr_nodes(partition.isr.clone())
            .with_offline_replicas(partition.offline(&image.nodes, listener))
    };
    let mut last: Option<(&Arc<Partition>, MetadataResponsePartition)> = None;
    let partitions = topic.partitions.iter().map(|(number, partition)| {
        // The partitions of a single broker share one value.
        let same = last.take().filter(|(last, _)| Arc::ptr_eq(last, partition));
        let (_, described) = last.insert(same.unwrap_or_else(|| (partition, describe(partition))));
        described.clone().with_partition_index(*number)
    });
    MetadataResponseTopic::default()
        .with_name(Some(topic.name.clone()))
        .with_topic_id(topic.id)
        .with_is_internal(is_internal(&topic.name))
        .with_partitions(partitions.collect())
}

/// Brokers at work that clients of a listener can reach, with their addresses.
pub(super) fn reachable<'i>(
    image: &'i Image,
    listener: &'i str,
) -> impl Iterator<Item = (BrokerId, &'i Node, (StrBytes, i32))> {
    let alive = image.nodes.iter().filter(|(_, node)| !node.is_fenced);
    alive.filter_map(|(id, node)| Some((*id, node, node.endpoint(listener)?)))
}

/// The broker that clients are to ask for what a controller does. Each broker forwards it: this one does so if clients can reach it already.
pub(super) fn for_controller(broker: &Broker, image: &Image, listener: &str) -> BrokerId {
    let this = BrokerId(broker.options.node_id);
    let mut all = reachable(image, listener).map(|(id, ..)| id).peekable();
    let first = all.peek().copied();
    all.find(|id| *id == this).or(first).unwrap_or(BrokerId(-1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::image::tests::{fence, image_of, node, partition, topic};
    use loglane::Uuid;

    #[test]
    fn a_partition_is_told_with_its_leader_or_why_there_is_none() {
        let nodes = [node(1, &["IN", "OUT"]), node(2, &["IN"])];
        let topics =
            [topic("t", 7), partition(7, 0, &[1, 2]), partition(7, 1, &[2]), partition(7, 2, &[3])];
        let at_work = [1, 2].map(|id| fence(id, -1).into());
        let image = image_of(nodes.into_iter().chain(topics).chain(at_work));
        let told = |listener: &str, version| {
            let told = found(&image, image.topics.by_name("t").unwrap(), listener, version);
            let partitions = told.partitions.into_iter();
            partitions.map(|p| (p.error_code, p.leader_id.0)).collect::<Vec<_>>()
        };
        let (no_leader, no_listener) =
            (Code::LeaderNotAvailable.code(), Code::ListenerNotFound.code());
        assert_eq!(told("IN", 12), [(0, 1), (0, 2), (no_leader, -1)]);
        assert_eq!(told("OUT", 12), [(0, 1), (no_listener, -1), (no_leader, -1)]);
        assert_eq!(told("OUT", 5), [(0, 1), (no_leader, -1), (no_leader, -1)]);
        let brokers = reachable(&image, "OUT").map(|(id, _, (host, _))| (id.0, host.to_string()));
        assert_eq!(brokers.collect::<Vec<_>>(), [(1, "out1".to_owned())]);
    }

    #[test]
    fn a_topic_that_is_missing_is_made_if_it_may_be() {
        let image = image_of([topic("t", 7)]);
        let access = Access::new(None, None, &Arc::from("127.0.0.1"));
        let look = |name: &'static str, id: u128, may_create| {
            let asked = MetadataRequestTopic::default().with_name(Some(TopicName(name.into())));
            let asked = asked.with_topic_id(Uuid::from_u128(id));
            match find(&image, &access, &asked, may_create) {
                Ok(topic) => topic.name.to_string(),
                Err(Missing::ToBeMade) => "made".to_owned(),
                Err(Missing::Refused(code)) => format!("{code:?}"),
            }
        };
        assert_eq!((look("t", 0, true), look("", 7, true)), ("t".to_owned(), "t".to_owned()));
        assert_eq!(
            (&*look("new", 0, true), &*look("new", 0, false)),
            ("made", "UnknownTopicOrPartition")
        );
        assert_eq!(
            (&*look("a b", 0, true), &*look("", 8, true)),
            ("InvalidTopicException", "UnknownTopicId")
        );
    }
}
