//! DescribeConfigs and ListConfigResources: the settings of topics, brokers and groups (Kafka: `ConfigHelper`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::configs::resource::{
    BROKER, CLIENT_METRICS, GROUP, LOGGER, TOPIC, check_access, check_broker, refuse,
};
use crate::configs::{self, Setting, Source};
use crate::endpoint;
use crate::error::Refused;
use crate::error::refused;
use crate::security::Operation;
use crate::topics::check_name;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use loglane_protocol::messages::list_config_resources_response::ConfigResource;
use loglane_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, ListConfigResourcesRequest,
    ListConfigResourcesResponse,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The largest number of groups whose settings one request gets. Any name has the defaults, so what the broker has is no limit for these.
const GROUPS_MAX: usize = 1_000;

/// Settings for the metrics of clients, by Kafka's names.
const OF_CLIENT_METRICS: [&str; 3] = ["interval.ms", "match", "metrics"];

pub(super) fn describe(broker: &Arc<Broker>, from: Request<DescribeConfigsRequest>) {
    super::query(broker, from, |broker, Request { body: request, access, answer, .. }| {
        let mut groups = 0;
        let results = request.resources.iter().map(|resource| {
            let result = DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone());
            let (kind, name) = (resource.resource_type, &resource.resource_name);
            let may_know = check_access(&access, Operation::DescribeConfigs, kind, name);
            groups += usize::from(kind == GROUP);
            let settings = may_know.and_then(|()| match kind {
                GROUP if groups > GROUPS_MAX => refuse(format!(
                    "Ask for the settings of at most {GROUPS_MAX} groups at a time."
                )),
                _ => settings_of(broker, resource),
            });
            match settings {
                Ok(settings) => {
                    let asked = resource.configuration_keys.as_ref();
                    let is_asked = |name: &str| {
                        asked.is_none_or(|keys| keys.iter().any(|key| key.as_str() == name))
                    };
                    let shown = settings.into_iter().filter(|setting| is_asked(setting.name));
                    let shown = shown.map(|setting| shown_as(setting, &request));
                    let more =
                        (kind == BROKER).then(|| of_listeners(broker, name)).into_iter().flatten();
                    let more = more.filter(|(name, _)| is_asked(name));
                    let more = more
                        .map(|(name, setting)| shown_as(setting, &request).with_name(name.into()));
                    result.with_configs(shown.chain(more).collect())
                }
                Err(why) => refused!(result, why),
            }
        });
        answer.send(&DescribeConfigsResponse::default().with_results(results.collect()));
    });
}

fn settings_of(
    broker: &Broker,
    resource: &DescribeConfigsResource,
) -> Result<Vec<Setting>, Refused> {
    let name = resource.resource_name.as_str();
    match resource.resource_type {
        TOPIC => {
            check_name(name)?;
            let topic = broker.topics.by_name(name).ok_or((Code::UnknownTopicOrPartition, None))?;
            broker.controller.topic_settings(&topic)
        }
        BROKER => of_brokers(broker, name),
        CLIENT_METRICS => {
            let image = broker.image();
            let values = image.policies.settings.get(&(CLIENT_METRICS, name.to_owned()));
            let known = OF_CLIENT_METRICS.iter().filter_map(|known| {
                let value = values?.get(*known)?.clone();
                Some(configs::changed_setting(known, Source::ClientMetrics, Some(value)))
            });
            Ok(known.collect())
        }
        GROUP if name.is_empty() => refuse("Group name must not be empty".into()),
        GROUP => Ok(broker.group_settings.describe(&broker.options, name)),
        LOGGER => Ok(configs::loggers::describe(&broker.options)),
        other => refuse(format!("Unsupported resource type: {other}")),
    }
}

/// The settings of this broker, or with an empty name those that were changed for all brokers.
fn of_brokers(broker: &Broker, name: &str) -> Result<Vec<Setting>, Refused> {
    let [own, of_all] = broker.controller.broker_settings()?;
    let mut all = Vec::new();
    if !name.is_empty() {
        check_broker(broker.options.node_id, name)?;
        let [listening, advertised] = endpoint::listeners(&broker.endpoints);
        all = configs::of_broker(&broker.options, listening, advertised);
    }
    // What was changed for one broker wins over what was changed for all.
    for (source, values) in [(Source::ChangedForAll, &of_all), (Source::Changed, &own)] {
        if source == Source::ChangedForAll || !name.is_empty() {
            configs::add_changed(&mut all, source, values);
        }
    }
    Ok(all)
}

/// The dynamic settings of single listeners, by their whole names. Tools delete only what they find here.
fn of_listeners(broker: &Broker, name: &str) -> BTreeMap<String, Setting> {
    let [own, of_all] = broker.controller.broker_settings().unwrap_or_default();
    let mut all = configs::changed_of_listeners(Source::ChangedForAll, &of_all);
    if !name.is_empty() {
        all.extend(configs::changed_of_listeners(Source::Changed, &own));
    }
    all
}

fn shown_as(setting: Setting, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let is_secret = setting.value.is_none();
    let documentation = Some(setting.documentation)
        .filter(|text| request.include_documentation && !text.is_empty())
        .map(StrBytes::from_static_str);
    let synonyms = setting.synonyms.into_iter().filter(|_| request.include_synonyms);
    let synonyms = synonyms.map(|(source, name, value)| {
        DescribeConfigsSynonym::default()
            .with_name(StrBytes::from_static_str(name))
            .with_value(Some(StrBytes::from_string(value)))
            .with_source(source as i8)
    });
    DescribeConfigsResourceResult::default()
        .with_name(StrBytes::from_static_str(setting.name))
        .with_value(setting.value.map(StrBytes::from_string))
        .with_read_only(setting.is_read_only)
        .with_is_sensitive(is_secret)
        .with_config_source(setting.source as i8)
        .with_config_type(setting.type_id)
        .with_synonyms(synonyms.collect())
        .with_documentation(documentation)
}

/// What has settings. Version 0 knows those of clients' metrics alone.
pub(super) fn list(broker: &Arc<Broker>, from: Request<ListConfigResourcesRequest>) {
    let Request { body: request, access, client, answer, .. } = from;
    let known: &[i8] = match answer.version() {
        0 => &[CLIENT_METRICS],
        _ => &[TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP],
    };
    let response = ListConfigResourcesResponse::default();
    let is_known = request.resource_types.iter().all(|kind| known.contains(kind));
    let is_known = is_known.then_some(()).ok_or(Code::UnsupportedVersion);
    if let Err(code) = access.cluster(Operation::DescribeConfigs).and(is_known) {
        return answer.send(&response.with_error_code(code.code()));
    }
    let asked = if request.resource_types.is_empty() { known } else { &request.resource_types };
    let resource = |kind, name: StrBytes| {
        ConfigResource::default().with_resource_type(kind).with_resource_name(name)
    };
    let (image, mut found) = (broker.image(), Vec::new());
    for kind in [LOGGER, BROKER].into_iter().filter(|kind| asked.contains(kind)) {
        let brokers =
            super::metadata::reachable(&image, &client.endpoint.name).map(|(id, ..)| id.0);
        found.extend(brokers.map(|id| resource(kind, StrBytes::from_string(id.to_string()))));
    }
    if asked.contains(&TOPIC) {
        found.extend(image.topics.all().map(|topic| resource(TOPIC, topic.name.0.clone())));
    }
    if asked.contains(&CLIENT_METRICS) {
        let names = image.policies.settings_of(CLIENT_METRICS).map(|(name, _)| name.to_owned());
        found.extend(names.map(|name| resource(CLIENT_METRICS, name.into())));
    }
    if asked.contains(&GROUP) {
        let groups = broker.group_settings.all().into_keys();
        found.extend(groups.map(|group| resource(GROUP, StrBytes::from_string(group))));
    }
    answer.send(&response.with_config_resources(found));
}
