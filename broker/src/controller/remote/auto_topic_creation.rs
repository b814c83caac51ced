//! Has the controllers create the topics that clients need (Kafka: `DefaultAutoTopicCreationManager`). Clients ask again until a topic is there.

#![forbid(unsafe_code)]

use crate::Options;
use crate::cluster::ClusterBroker;
use crate::configs::Membership;
use crate::controller::Requester;
use crate::internal::{self, OFFSETS, TRANSACTIONS};
use crate::sync::Mutex;
use loglane_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use loglane_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName};
use loglane_protocol::{Message as _, Request as _, ResponseError as Code};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The controllers have this long.
const TIMEOUT_MS: i32 = 30_000;

/// The topics that a controller is asked for at this moment. Further clients need not ask it again.
#[derive(Default)]
pub(super) struct InFlight(Arc<Mutex<BTreeSet<TopicName>>>);

impl InFlight {
    /// Asks for those of the topics that nobody has asked for yet.
    pub(super) fn create(
        &self,
        member: &ClusterBroker,
        mut topics: Vec<CreatableTopic>,
        by: Option<&Requester>,
    ) {
        let mut in_flight = self.0.lock();
        topics.retain(|topic| in_flight.insert(topic.name.clone()));
        drop(in_flight);
        if topics.is_empty() {
            return;
        }
        let names: Vec<TopicName> = topics.iter().map(|topic| topic.name.clone()).collect();
        let request =
            CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(TIMEOUT_MS);
        let in_flight = Arc::clone(&self.0);
        let then = move |made| {
            names.iter().for_each(|name| drop(in_flight.lock().take(name)));
            log_creation(made);
        };
        let Some(Requester { user, host }) = by else {
            return member.forwarder.ask_as_broker(request, then);
        };
        let latest = member.controller().apis.get(&CreateTopicsRequest::KEY).map(|all| all.max);
        let version = latest.unwrap_or_default().min(CreateTopicsRequest::VERSIONS.max);
        member.forwarder.ask(&request, version, user, host, then);
    }
}

/// A topic with the defaults of this broker. −1 stands for the cluster's default number of partitions or replicas.
pub(super) fn with_defaults(
    options: &Options,
    membership: &Membership,
    name: TopicName,
) -> CreatableTopic {
    if !internal::is_internal(&name) {
        let topic = CreatableTopic::default().with_name(name);
        return topic
            .with_num_partitions(membership.partitions)
            .with_replication_factor(membership.replicas);
    }
    let mut settings: Vec<_> = internal::settings_of(&name)
        .iter()
        .map(|(name, value)| (*name, (*value).to_owned()))
        .collect();
    let (replicas, in_sync) = match name.as_str() {
        OFFSETS => (membership.offsets_replicas, None),
        TRANSACTIONS => {
            // A coordinator that lost a decision could commit a transaction in some partitions, and abort it in others.
            settings.push(("unclean.leader.election.enable", "false".to_owned()));
            (membership.transactions_replicas, Some(membership.transactions_in_sync))
        }
        _ => (membership.shares_replicas, Some(membership.shares_in_sync)),
    };
    settings.extend(in_sync.map(|count| ("min.insync.replicas", count.to_string())));
    let configs = settings
        .into_iter()
        .map(|(name, value)| CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
    CreatableTopic::default()
        .with_num_partitions(internal::partitions_of(&name, options).cast_signed())
        .with_name(name)
        .with_replication_factor(replicas)
        .with_configs(configs.collect())
}

/// Writes the controller's answer to the log. Clients only see that the topic does not come.
fn log_creation(made: Result<CreateTopicsResponse, Code>) {
    let topics = match made {
        Ok(response) => response.topics,
        Err(code) => {
            return tracing::warn!(
                ?code,
                "automatic topic creation failed: no controller answered"
            );
        }
    };
    for topic in topics {
        let (name, why) = (topic.name.as_str(), topic.error_message.as_deref());
        match Code::try_from_code(topic.error_code) {
            None => {
                tracing::info!(name, "created a topic automatically");
            }
            // Another broker was asked for it too.
            Some(Code::TopicAlreadyExists) => {}
            Some(code) => tracing::warn!(name, ?code, why, "automatic topic creation failed"),
        }
    }
}
