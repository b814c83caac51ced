//! Metadata: the one broker, and the topics that a client asks for.

#![forbid(unsafe_code)]

use super::topics::check_name;
use super::{Api, operations};
use crate::broker::Broker;
use crate::endpoint::Endpoint;
use crate::internal::is_internal;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::topics::{Topic, TopicKey};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use loglane_protocol::messages::{ApiKey, BrokerId, MetadataRequest, MetadataResponse};
use std::sync::Arc;

pub(super) const APIS: &[Api] =
    &[Api::new::<MetadataRequest>(ApiKey::Metadata, |broker, request, answer| {
        let endpoint = Arc::clone(&request.client.endpoint);
        handle(broker, request.access(broker), endpoint, request.read_asking()?, answer);
        Ok(())
    })];

fn handle(
    broker: &Arc<Broker>,
    access: Access,
    endpoint: Arc<Endpoint>,
    request: MetadataRequest,
    answer: Responder,
) {
    let may_create = broker.options.auto_create_topics && request.allow_auto_topic_creation;
    let is_missing = |topic: &MetadataRequestTopic| {
        topic.topic_id.is_nil()
            && topic.name.as_ref().is_some_and(|name| broker.topics.by_name(name).is_none())
    };
    let told = Told {
        topics: request.include_topic_authorized_operations,
        cluster: operations::of_cluster(&access, request.include_cluster_authorized_operations),
        endpoint,
    };
    // Version 0 has no null: an empty list means all.
    let asked = request.topics.filter(|topics| answer.version() > 0 || !topics.is_empty());
    if may_create && asked.iter().flatten().any(is_missing) {
        let broker = Arc::clone(broker);
        return Arc::clone(&broker).jobs.run(move || {
            let topics =
                asked.iter().flatten().map(|topic| asked_for(&broker, &access, topic, true));
            let response = response(&broker, &access, &told, topics.collect());
            answer.send(&response);
        });
    }
    let topics = match &asked {
        Some(asked) => asked.iter().map(|topic| asked_for(broker, &access, topic, false)).collect(),
        None => {
            let mut topics = broker.topics.all();
            topics.retain(|topic| access.topic(Operation::Describe, &topic.name).is_ok());
            topics.iter().map(|topic| found(broker, topic)).collect()
        }
    };
    answer.send(&response(broker, &access, &told, topics));
}

/// What a client is told beside topics.
struct Told {
    /// Whether it is told for each topic what it may do.
    topics: bool,
    /// What it may do with the cluster, as it is told.
    cluster: i32,
    /// Where it came in.
    endpoint: Arc<Endpoint>,
}

fn response(
    broker: &Broker,
    access: &Access,
    told: &Told,
    mut topics: Vec<MetadataResponseTopic>,
) -> MetadataResponse {
    for topic in topics.iter_mut().filter(|_| told.topics) {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        topic.topic_authorized_operations = operations::of_topic(access, name);
    }
    let (host, port) = told.endpoint.told();
    let id = BrokerId(broker.options.node_id);
    let this = MetadataResponseBroker::default().with_node_id(id).with_host(host).with_port(port);
    MetadataResponse::default()
        .with_brokers(vec![this])
        .with_cluster_id(Some(StrBytes::from_string(broker.cluster_id.clone())))
        .with_controller_id(id)
        .with_cluster_authorized_operations(told.cluster)
        .with_topics(topics)
}

fn asked_for(
    broker: &Broker,
    access: &Access,
    asked: &MetadataRequestTopic,
    may_create: bool,
) -> MetadataResponseTopic {
    let name = asked.name.as_ref().map_or("", |name| name.as_str());
    let topic = match broker.topics.find_allowed(
        access,
        Operation::Describe,
        TopicKey::of(name, asked.topic_id),
    ) {
        // No topic will ever have this name, so nobody need wait for it.
        Err(Code::UnknownTopicOrPartition) if check_name(name).is_err() => {
            Err(Code::InvalidTopicException)
        }
        Err(Code::UnknownTopicOrPartition) if may_create => {
            access.create_topic(name).and_then(|()| broker.make_topic(name))
        }
        found => found,
    };
    match topic {
        Ok(topic) => found(broker, &topic),
        Err(code) => MetadataResponseTopic::default()
            .with_error_code(code.code())
            .with_is_internal(is_internal(name))
            .with_name(asked.name.clone())
            .with_topic_id(asked.topic_id),
    }
}

fn found(broker: &Broker, topic: &Topic) -> MetadataResponseTopic {
    let id = BrokerId(broker.options.node_id);
    // No leader epoch: there is one leader, and what it has acknowledged it never cuts.
    let partitions = (0..topic.count()).map(|number| {
        MetadataResponsePartition::default()
            .with_partition_index(number)
            .with_leader_id(id)
            .with_leader_epoch(-1)
            .with_replica_nodes(vec![id])
            .with_isr_nodes(vec![id])
    });
    MetadataResponseTopic::default()
        .with_name(Some(topic.name.clone()))
        .with_topic_id(topic.id)
        .with_is_internal(topic.is_internal())
        .with_partitions(partitions.collect())
}
