//! CreateTopics and DeleteTopics of a single broker (Kafka: `ReplicationControlManager`).

#![forbid(unsafe_code)]

use super::LocalController;
use crate::configs::{self, Change, Stored};
use crate::error::refused;
use crate::error::{Refused, code_of, described};
use crate::internal;
use crate::security::{Access, Operation};
use crate::topics::{TopicKey, check_name};
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic,
};
use loglane_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult,
};
use loglane_protocol::messages::delete_topics_request::DeleteTopicState;
use loglane_protocol::messages::delete_topics_response::DeletableTopicResult;
use loglane_protocol::messages::{
    BrokerId, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
};
use std::collections::BTreeSet;

/// Most partitions that one request makes, as with Kafka.
pub(super) const PARTITIONS_MAX: usize = 10_000;

pub(super) fn create(
    controller: &LocalController,
    access: &Access,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let counts = request.topics.iter().map(|topic| match topic.assignments.len() {
        0 => usize::try_from(topic.num_partitions).unwrap_or_default(),
        count => count,
    });
    let is_too_large = counts.fold(0, usize::saturating_add) > PARTITIONS_MAX;
    let (mut names, mut twice) = (BTreeSet::new(), BTreeSet::new());
    for topic in &request.topics {
        if !names.insert(topic.name.as_str()) {
            twice.insert(topic.name.as_str());
        }
    }
    let topics = request.topics.iter().map(|topic| {
        let made = if twice.contains(topic.name.as_str()) {
            refuse(Code::InvalidRequest, "Duplicate topic name.")
        } else if let Err(code) = access.create_topic(&topic.name) {
            refuse(code, "Authorization failed.")
        } else if is_too_large {
            let message = "Excessively large number of partitions per request.";
            refuse(Code::PolicyViolation, message)
        } else {
            create_one(controller, topic, request.validate_only)
        };
        let result = CreatableTopicResult::default().with_name(topic.name.clone());
        match made {
            Ok(CreatedTopic { id, count, settings }) => result
                .with_error_message(None)
                .with_topic_id(id)
                .with_num_partitions(count)
                .with_replication_factor(1)
                .with_configs(Some(shown(controller, &settings))),
            Err(why) => refused!(result, why),
        }
    });
    CreateTopicsResponse::default().with_topics(topics.collect())
}

/// A topic that was made, or would have been.
pub(super) struct CreatedTopic {
    id: Uuid,
    count: i32,
    settings: Stored,
}

pub(super) fn create_one(
    controller: &LocalController,
    topic: &CreatableTopic,
    validate_only: bool,
) -> Result<CreatedTopic, Refused> {
    let name = topic.name.as_str();
    check_name(name)?;
    if controller.topics.by_name(name).is_some() {
        return refuse(Code::TopicAlreadyExists, &format!("Topic '{name}' already exists."));
    }
    if let Some(other) = controller.store.colliding(name) {
        let message = format!("Topic '{name}' collides with existing topic: {other}");
        return refuse(Code::InvalidTopicException, &message);
    }
    let without: Vec<&str> = topic
        .configs
        .iter()
        .filter(|config| config.value.is_none())
        .map(|config| config.name.as_str())
        .collect();
    if !without.is_empty() {
        let message = format!("Null value not supported for topic configs: {}", without.join(","));
        return refuse(Code::InvalidConfig, &message);
    }
    let needed =
        internal::settings_of(name).iter().map(|(name, value)| (*name, Change::Set(value)));
    let asked = needed.chain(topic.configs.iter().map(|config| {
        (config.name.as_str(), Change::Set(config.value.as_deref().unwrap_or_default()))
    }));
    let (change, settings) = configs::change(&controller.store.defaults(), &Stored::new(), asked)?;
    let count = count_of(controller, topic)?;
    let shown = i32::try_from(count).unwrap_or(i32::MAX);
    if validate_only {
        return Ok(CreatedTopic { id: Uuid::nil(), count: shown, settings });
    }
    let id = controller.store.create(name, count, &change).map_err(described)?;
    Ok(CreatedTopic { id, count: shown, settings })
}

/// How many partitions it gets. There is one broker to put them on.
fn count_of(controller: &LocalController, topic: &CreatableTopic) -> Result<u32, Refused> {
    if !topic.assignments.is_empty() {
        return assigned(controller, topic);
    }
    match topic.replication_factor {
        -1 | 1 => {}
        ..=0 => {
            let message =
                "Replication factor must be larger than 0, or -1 to use the default value.";
            return refuse(Code::InvalidReplicationFactor, message);
        }
        factor => {
            let message = format!(
                "Unable to replicate the partition {factor} time(s): The target replication factor of \
                 {factor} cannot be reached because only 1 broker(s) are registered or some brokers have all their log \
                 directories cordoned."
            );
            return refuse(Code::InvalidReplicationFactor, &message);
        }
    }
    match topic.num_partitions {
        -1 => Ok(internal::partitions_of(&topic.name, &controller.options)),
        count => match u32::try_from(count) {
            Ok(count) if count > 0 => Ok(count),
            _ => {
                let message = "Number of partitions was set to an invalid non-positive value.";
                refuse(Code::InvalidPartitions, message)
            }
        },
    }
}

fn assigned(controller: &LocalController, topic: &CreatableTopic) -> Result<u32, Refused> {
    for (is_set, what) in [
        (topic.replication_factor != -1, "replication factor"),
        (topic.num_partitions != -1, "numPartitions"),
    ] {
        if is_set {
            let message = format!(
                "A manual partition assignment was specified, but {what} was not set to -1."
            );
            return refuse(Code::InvalidRequest, &message);
        }
    }
    let mut numbers = BTreeSet::new();
    for CreatableReplicaAssignment { partition_index, broker_ids, .. } in &topic.assignments {
        if !numbers.insert(*partition_index) {
            let message = format!(
                "Found multiple manual partition assignments for partition {partition_index}"
            );
            return refuse(Code::InvalidReplicaAssignment, &message);
        }
        check_replicas(controller, broker_ids)?;
    }
    let count = u32::try_from(numbers.len()).unwrap_or(u32::MAX);
    if numbers.first() != Some(&0)
        || numbers.last().map(|last| last.unsigned_abs() + 1) != Some(count)
    {
        let message = "partitions should be a consecutive 0-based integer sequence";
        return refuse(Code::InvalidReplicaAssignment, message);
    }
    Ok(count)
}

/// Whether a partition can be on these brokers.
pub(super) fn check_replicas(
    controller: &LocalController,
    ids: &[BrokerId],
) -> Result<(), Refused> {
    let this = controller.options.node_id;
    let why = match (ids.first(), ids.iter().find(|id| id.0 != this)) {
        (None, _) => "an empty replica list.".to_owned(),
        (_, Some(other)) => format!("broker {}, but no such broker is registered.", other.0),
        _ if ids.len() > 1 => format!("the broker {this} more than once."),
        _ => return Ok(()),
    };
    refuse(
        Code::InvalidReplicaAssignment,
        &format!("The manual partition assignment includes {why}"),
    )
}

fn shown(controller: &LocalController, settings: &Stored) -> Vec<CreatableTopicConfigs> {
    let settings = configs::of_new_topic(&controller.store.defaults(), settings);
    let settings = settings.into_iter().map(|setting| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_static_str(setting.name))
            .with_value(setting.value.map(StrBytes::from_string))
            .with_config_source(setting.source as i8)
    });
    settings.collect()
}

fn refuse<T>(code: Code, message: &str) -> Result<T, Refused> {
    Err((code, Some(message.to_owned())))
}

pub(super) fn delete(
    controller: &LocalController,
    access: &Access,
    request: DeleteTopicsRequest,
    version: i16,
) -> DeleteTopicsResponse {
    let disabled = if version < 3 { Code::InvalidRequest } else { Code::TopicDeletionDisabled };
    let by_name = request.topic_names.into_iter();
    let by_name = by_name.map(|name| DeleteTopicState::default().with_name(Some(name)));
    let responses = request.topics.into_iter().chain(by_name).map(|topic| {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        let key = TopicKey::of(name, topic.topic_id);
        let found = controller.topics.find_allowed(access, Operation::Delete, key);
        let found = if controller.options.delete_topics { found } else { Err(disabled) };
        let result = DeletableTopicResult::default().with_topic_id(topic.topic_id);
        match found {
            Ok(found) => {
                let result = result.with_name(Some(found.name.clone())).with_topic_id(found.id);
                match controller.store.delete(&found) {
                    Ok(()) => {
                        controller.topic_deleted(&found.name);
                        result
                    }
                    Err(error) => result.with_error_code(code_of(&error).code()),
                }
            }
            Err(code) => result.with_name(topic.name).with_error_code(code.code()),
        }
    });
    DeleteTopicsResponse::default().with_responses(responses.collect())
}
