//! DescribeConfigs and ListConfigResources: settings as the cluster's metadata has them.

#![forbid(unsafe_code)]

use super::member;
use crate::api::configs::{
    BROKER, CLIENT_METRICS, Named, TOPIC, describe, list, of_brokers, settings_of,
};
use crate::api::topics::check_name;
use crate::api::{Api, Request};
use crate::broker::Broker;
use crate::cluster::Image;
use crate::configs::{self, Setting, Source, Values};
use crate::error::Refused;
use crate::security::Operation;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::{
    ApiKey, DescribeConfigsRequest, ListConfigResourcesRequest, ListConfigResourcesResponse,
};

pub(super) const APIS: &[Api] = &[
    Api::new::<DescribeConfigsRequest>(ApiKey::DescribeConfigs, |broker, request, answer| {
        let (image, access) = (member(broker)?.image(), request.access(broker));
        let of_cluster = move |broker: &Broker, asked: &DescribeConfigsResource| {
            settings_in(&image, broker, asked)
        };
        describe(broker, access, request.read_asking()?, answer, of_cluster);
        Ok(())
    }),
    Api::new::<ListConfigResourcesRequest>(
        ApiKey::ListConfigResources,
        |broker, request, answer| {
            let image = member(broker)?.image();
            let response = match request.access(broker).cluster(Operation::DescribeConfigs) {
                Ok(()) => list(broker, &request.read()?, answer.version(), named(&image, &request)),
                Err(code) => ListConfigResourcesResponse::default().with_error_code(code.code()),
            };
            answer.send(&response);
            Ok(())
        },
    ),
];

/// Settings for the metrics of clients, by Kafka's names.
const OF_CLIENT_METRICS: [&str; 3] = ["interval.ms", "match", "metrics"];

fn named(image: &Image, request: &Request) -> Named {
    let listener = &request.client.endpoint.name;
    let reachable = image.nodes.iter().filter(|(_, node)| node.endpoint(listener).is_some());
    let client_metrics = image.policies.settings_of(CLIENT_METRICS);
    Named {
        topics: image.topics.all().map(|topic| topic.name.clone()).collect(),
        brokers: reachable.filter(|(_, node)| !node.is_fenced).map(|(id, _)| id.0).collect(),
        client_metrics: client_metrics
            .map(|(name, _)| StrBytes::from_string(name.to_owned()))
            .collect(),
    }
}

fn settings_in(
    image: &Image,
    broker: &Broker,
    resource: &DescribeConfigsResource,
) -> Result<Vec<Setting>, Refused> {
    let (none, policies, name) = (Values::new(), &image.policies, resource.resource_name.as_str());
    let set = |kind, name: &str| policies.settings.get(&(kind, name.to_owned())).unwrap_or(&none);
    // What was changed for one broker wins over what was changed for all.
    let id = broker.options.node_id.to_string();
    let changed = [(Source::Changed, set(BROKER, &id)), (Source::ChangedForAll, set(BROKER, ""))];
    match resource.resource_type {
        TOPIC => {
            check_name(name)?;
            let topic = image.topics.by_name(name).ok_or((Code::UnknownTopicOrPartition, None))?;
            let defaults = broker.options.topic_defaults.changed(changed);
            Ok(configs::of_clusters_topic(&defaults, name, Some(topic.id), set(TOPIC, name)))
        }
        BROKER => of_brokers(broker, name, changed),
        CLIENT_METRICS => {
            let values = set(CLIENT_METRICS, name);
            let known = OF_CLIENT_METRICS.iter().filter_map(|known| {
                Some(configs::changed_setting(
                    known,
                    Source::ClientMetrics,
                    Some(values.get(*known)?.clone()),
                ))
            });
            Ok(known.collect())
        }
        _ => settings_of(broker, resource),
    }
}
