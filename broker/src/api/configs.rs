//! Settings of topics and of the broker: DescribeConfigs, AlterConfigs, IncrementalAlterConfigs, ListConfigResources.

#![forbid(unsafe_code)]

use super::altering::{Altered, Altering, Wanted, check_all};
use super::{Api, Request, Unreadable};
use crate::broker::Broker;
use crate::configs::{self, Change, Defaults, Dynamic, Remembered, Setting, Source, Values};
use crate::endpoint;
use crate::error::{Refused, described};
use crate::net::Responder;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use loglane_protocol::messages::list_config_resources_response::ConfigResource;
use loglane_protocol::messages::{
    AlterConfigsRequest, ApiKey, DescribeConfigsRequest, DescribeConfigsResponse,
    IncrementalAlterConfigsRequest, ListConfigResourcesRequest, ListConfigResourcesResponse,
    TopicName,
};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<DescribeConfigsRequest>(ApiKey::DescribeConfigs, |broker, request, answer| {
        describe(broker, request.access(broker), request.read_asking()?, answer, settings_of);
        Ok(())
    }),
    Api::new::<AlterConfigsRequest>(ApiKey::AlterConfigs, alter::<AlterConfigsRequest>),
    Api::new::<IncrementalAlterConfigsRequest>(
        ApiKey::IncrementalAlterConfigs,
        alter::<IncrementalAlterConfigsRequest>,
    ),
    Api::new::<ListConfigResourcesRequest>(
        ApiKey::ListConfigResources,
        |broker, request, answer| {
            let response = match request.access(broker).cluster(Operation::DescribeConfigs) {
                Ok(()) => {
                    let own = Named {
                        topics: broker
                            .topics
                            .all()
                            .iter()
                            .map(|topic| topic.name.clone())
                            .collect(),
                        brokers: vec![broker.options.node_id],
                        client_metrics: Vec::new(),
                    };
                    list(broker, &request.read()?, answer.version(), own)
                }
                Err(code) => ListConfigResourcesResponse::default().with_error_code(code.code()),
            };
            answer.send(&response);
            Ok(())
        },
    ),
];

/// What has settings, with Kafka's numbers.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// The largest number of groups whose settings one request gets. Any name has the defaults, so what the broker has is no limit for these.
const GROUPS_MAX: usize = 1_000;

/// Answers with the settings that `settings_of` finds.
pub(super) fn describe(
    broker: &Arc<Broker>,
    access: Access,
    request: DescribeConfigsRequest,
    answer: Responder,
    settings_of: impl Fn(&Broker, &DescribeConfigsResource) -> Result<Vec<Setting>, Refused>
    + Send
    + 'static,
) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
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
                _ => settings_of(&broker, resource),
            });
            match settings {
                Ok(settings) => {
                    let asked = resource.configuration_keys.as_ref();
                    let is_asked = |setting: &Setting| {
                        asked.is_none_or(|keys| keys.iter().any(|key| key.as_str() == setting.name))
                    };
                    let shown = settings.into_iter().filter(is_asked);
                    result.with_configs(shown.map(|setting| shown_as(setting, &request)).collect())
                }
                Err((code, message)) => result
                    .with_error_code(code.code())
                    .with_error_message(message.map(StrBytes::from_string)),
            }
        });
        answer.send(&DescribeConfigsResponse::default().with_results(results.collect()));
    });
}

pub(super) fn settings_of(
    broker: &Broker,
    resource: &DescribeConfigsResource,
) -> Result<Vec<Setting>, Refused> {
    let name = resource.resource_name.as_str();
    match resource.resource_type {
        TOPIC => {
            super::topics::check_name(name)?;
            match broker.topics.by_name(name) {
                Some(_) => configs::of_topic(
                    &broker.engine,
                    &broker.local().map_err(described)?.defaults(),
                    name,
                )
                .map_err(described),
                None => Err((Code::UnknownTopicOrPartition, None)),
            }
        }
        BROKER => {
            let remembered = Remembered::read(&broker.options.dir).map_err(not_stored)?;
            of_brokers(broker, name, remembered.changed())
        }
        GROUP if name.is_empty() => refuse("Group name must not be empty".into()),
        GROUP => Ok(broker.group_settings.describe(&broker.options, name)),
        LOGGER | CLIENT_METRICS => Ok(Vec::new()),
        other => refuse(format!("Unsupported resource type: {other}")),
    }
}

/// The settings of this broker, or with an empty name those that were changed for all brokers.
pub(super) fn of_brokers(
    broker: &Broker,
    name: &str,
    changed: [(Source, &Values); 2],
) -> Result<Vec<Setting>, Refused> {
    let mut all = Vec::new();
    if !name.is_empty() {
        check_broker(broker, name)?;
        let [listening, advertised] = endpoint::listeners(&broker.endpoints);
        all = configs::of_broker(&broker.options, listening, advertised);
    }
    for (source, values) in changed.into_iter().rev() {
        if source == Source::ChangedForAll || !name.is_empty() {
            configs::add_changed(&mut all, source, values);
        }
    }
    Ok(all)
}

/// Whether the client may do this with the settings of a resource.
fn check_access(
    access: &Access,
    operation: Operation,
    kind: i8,
    name: &str,
) -> Result<(), Refused> {
    let allowed = match kind {
        TOPIC => access.topic(operation, name),
        GROUP => access.group(operation, name),
        _ => access.cluster(operation),
    };
    allowed.map_err(|code| (code, None))
}

pub(super) fn check_broker(broker: &Broker, name: &str) -> Result<(), Refused> {
    let id = broker.options.node_id;
    match name.parse::<i32>() {
        Ok(asked) if asked == id => Ok(()),
        Ok(asked) => refuse(format!("Unexpected broker id, expected {id}, but received {asked}")),
        Err(_) => refuse(format!("Node id must be an integer, but it is: {name}")),
    }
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

/// Makes all changes, one resource after the other.
fn alter<R: Altering>(
    broker: &Arc<Broker>,
    request: Request,
    answer: Responder,
) -> Result<(), Unreadable> {
    let (access, asked) = (request.access(broker), request.read::<R>()?);
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
        let results = check_all(&asked.wanted(), |wanted| {
            check_access(&access, Operation::AlterConfigs, wanted.kind, wanted.name)?;
            alter_one(&broker, wanted, R::IS_WHOLE, asked.only_validates())
        });
        answer.send(&asked.answered(results));
    });
    Ok(())
}

fn alter_one(broker: &Broker, wanted: &Wanted<'_>, is_whole: bool, validate_only: bool) -> Altered {
    match wanted.kind {
        TOPIC if wanted.name.is_empty() => {
            refuse("Default topic resources are not allowed.".into())
        }
        TOPIC => alter_topic(broker, wanted, is_whole, validate_only),
        BROKER => alter_broker(broker, wanted, is_whole, validate_only),
        GROUP if wanted.name.is_empty() => {
            refuse("Default group resources are not allowed.".into())
        }
        GROUP => {
            let (options, group) = (&broker.options, wanted.name.as_str());
            broker.group_settings.change(
                options,
                group,
                &wanted.changes()?,
                is_whole,
                validate_only,
            )
        }
        CLIENT_METRICS => refuse("This broker does not collect the metrics of clients.".into()),
        _ => wanted.refuse_kind(),
    }
}

fn alter_topic(
    broker: &Broker,
    wanted: &Wanted<'_>,
    is_whole: bool,
    validate_only: bool,
) -> Altered {
    let (engine, topic) = (&broker.engine, wanted.name.as_str());
    super::topics::check_name(topic)?;
    if broker.topics.by_name(topic).is_none() {
        let message = format!("The topic '{topic}' does not exist.");
        return Err((Code::UnknownTopicOrPartition, Some(message)));
    }
    let stored = configs::held(engine, topic).map_err(described)?;
    let mut changes = wanted.changes()?;
    let names: BTreeSet<&str> = changes.iter().map(|(name, _)| *name).collect();
    if is_whole {
        let others = stored.keys().filter(|name| !names.contains(*name));
        changes.extend(others.map(|name| (*name, Change::Delete)));
    }
    let (change, _) =
        configs::change(&broker.local().map_err(described)?.defaults(), &stored, changes)?;
    if validate_only {
        return Ok(());
    }
    let change = configs::resume(engine, topic, change, |name| names.contains(name));
    change.and_then(|change| broker.local()?.configure(topic, &change)).map_err(described)
}

/// Defaults of topics change at once. Other dynamic settings come from Kafka, and can only be deleted, which holds from the next start on.
fn alter_broker(
    broker: &Broker,
    wanted: &Wanted<'_>,
    is_whole: bool,
    validate_only: bool,
) -> Altered {
    let (options, level, changes) = (&broker.options, wanted.level(broker)?, wanted.changes()?);
    let fixed =
        changes.iter().filter(|(name, change)| *change != Change::Delete && !Defaults::has(name));
    let fixed: Vec<&str> = fixed.map(|(name, _)| *name).collect();
    if !fixed.is_empty() {
        return refuse(format!("Cannot update these configs dynamically: [{}]", fixed.join(", ")));
    }
    let mut remembered = Remembered::read(&options.dir).map_err(not_stored)?;
    let values =
        Dynamic { options, changed: remembered.changed() }.change(level, &changes, is_whole)?;
    for (name, _) in &changes {
        let set = values.get(*name).and_then(|value| Defaults::default().set(name, value));
        set.transpose().or_else(refuse)?;
    }
    if validate_only {
        return Ok(());
    }
    match level {
        Source::Changed => remembered.of_broker = values,
        _ => remembered.of_all_brokers = values,
    }
    remembered.write(&options.dir).map_err(not_stored)?;
    broker.local().map_err(described)?.change_defaults(remembered.changed()).map_err(described)
}

fn not_stored(error: std::io::Error) -> Refused {
    tracing::error!(%error, "cannot read or store the dynamic settings of the broker");
    (Code::KafkaStorageError, Some(error.to_string()))
}

/// What may have settings, beside groups.
pub(super) struct Named {
    pub(super) topics: Vec<TopicName>,
    pub(super) brokers: Vec<i32>,
    /// Which metrics of clients are wanted. A single broker has none.
    pub(super) client_metrics: Vec<StrBytes>,
}

/// What has settings. Version 0 knows those of clients' metrics alone.
pub(super) fn list(
    broker: &Broker,
    request: &ListConfigResourcesRequest,
    version: i16,
    named: Named,
) -> ListConfigResourcesResponse {
    let known: &[i8] = match version {
        0 => &[CLIENT_METRICS],
        _ => &[TOPIC, BROKER, LOGGER, CLIENT_METRICS, GROUP],
    };
    let response = ListConfigResourcesResponse::default();
    if request.resource_types.iter().any(|kind| !known.contains(kind)) {
        return response.with_error_code(Code::UnsupportedVersion.code());
    }
    let asked = if request.resource_types.is_empty() { known } else { &request.resource_types };
    let resource = |kind, name: StrBytes| {
        ConfigResource::default().with_resource_type(kind).with_resource_name(name)
    };
    let mut found = Vec::new();
    for kind in [LOGGER, BROKER].into_iter().filter(|kind| asked.contains(kind)) {
        let brokers = named.brokers.iter();
        found.extend(brokers.map(|id| resource(kind, StrBytes::from_string(id.to_string()))));
    }
    if asked.contains(&TOPIC) {
        found.extend(named.topics.into_iter().map(|topic| resource(TOPIC, topic.0)));
    }
    if asked.contains(&CLIENT_METRICS) {
        found.extend(named.client_metrics.into_iter().map(|name| resource(CLIENT_METRICS, name)));
    }
    if asked.contains(&GROUP) {
        let groups = broker.group_settings.all().into_keys();
        found.extend(groups.map(|group| resource(GROUP, StrBytes::from_string(group))));
    }
    response.with_config_resources(found)
}

pub(super) fn refuse<T>(message: String) -> Result<T, Refused> {
    Err((Code::InvalidRequest, Some(message)))
}
