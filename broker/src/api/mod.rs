//! Kafka's APIs: which versions are served, and by whom (Kafka: `KafkaApis`). Each has one handler, for a single broker and for a member of
//! a cluster alike: it reads the metadata image, gets partitions from `Replicas`, and leaves changes to the `Controller`.

#![forbid(unsafe_code)]

mod acls;
mod admin;
mod configs;
mod consumer_groups;
mod dedup;
mod delete_records;
mod describe_cluster;
mod describe_producers;
mod describe_topic_partitions;
mod fetch;
mod find_coordinator;
mod groups;
mod list_offsets;
mod log_dirs;
mod metadata;
mod offset_for_leader_epoch;
mod offsets;
mod operations;
mod produce;
mod protocols;
mod quotas;
mod sasl;
mod shares;
mod streams_groups;
mod transactions;
mod unsupported;
mod users;
mod versions;
mod write_txn_markers;

use crate::broker::Broker;
use crate::controller::Requester;
use crate::error::Unreadable;
use crate::net::{Handler, Responder};
use crate::runtime;
use crate::security::{Access, Direction, Form};
use crate::shares::Session;
use crate::sync::Mutex;
use bytes::{Buf, Bytes};

use dedup::Asking;
use loglane_protocol::messages::{ApiKey, RequestHeader};
use loglane_protocol::{Message, StrBytes, VersionRange};
use std::sync::Arc;

/// Who sends requests on a connection.
type Client = crate::net::Client<Sessions>;

/// What a connection keeps from one request to the next.
#[derive(Default)]
pub(crate) struct Sessions {
    fetches: fetch::Sessions,
    /// They end with the connection.
    shares: Mutex<Vec<Arc<Session>>>,
}

/// A request whose header was read.
pub(crate) struct Request {
    key: ApiKey,
    pub(crate) version: i16,
    /// What the client calls itself.
    pub(crate) client_id: Option<StrBytes>,
    pub(crate) client: Arc<Client>,
    body: Bytes,
    /// With its header, as it came.
    whole: Bytes,
}

impl Request {
    /// Counts bytes for the quotas of the client. It waits before its next requests if there are too many, and is told how
    /// many milliseconds.
    fn charge(&self, broker: &Broker, answer: &Responder) -> i32 {
        let client_id = self.client_id.as_ref().map_or("", |id| id.as_str());
        charge(broker, &self.client, client_id, Direction::Produce, self.body.len() as u64, answer)
    }

    /// What the client may do.
    fn access(&self, broker: &Broker) -> Access {
        let authorizer = broker.security.authorizer.as_ref();
        Access::new(authorizer, self.client.login.user(), &self.client.host)
    }

    /// Who the client is, for a controller. `None` before its login.
    fn requester(&self) -> Option<Requester> {
        let (user, host) = (Arc::clone(self.client.login.user()?), Arc::clone(&self.client.host));
        Some(Requester { user, host })
    }

    /// The message, whose byte strings share the request's memory.
    fn read<M: Message>(&self) -> Result<M, Unreadable> {
        let message = M::decode(&mut self.body.clone(), self.version);
        message.map_err(|error| Unreadable(error.to_string()))
    }

    /// Reads a request for descriptions, without the repeats in its list.
    fn read_asking<M: Asking>(&self) -> Result<M, Unreadable> {
        let mut message: M = self.read()?;
        message.drop_repeats();
        Ok(message)
    }
}

fn charge(
    broker: &Broker,
    client: &Client,
    client_id: &str,
    direction: Direction,
    bytes: u64,
    answer: &Responder,
) -> i32 {
    let Some(user) = client.login.user() else { return 0 };
    let quotas = &broker.security.quotas;
    let time = quotas.charge(direction, user, client_id, bytes, runtime::now());
    answer.pause(time);
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}

/// One API.
struct Api {
    key: ApiKey,
    versions: VersionRange,
    /// Whether clients that ask for all APIs are told of it.
    is_told: bool,
    /// The controller answers it, and may take fewer versions.
    is_of_controller: bool,
    handle: fn(&Arc<Broker>, Request, Responder) -> Result<(), Unreadable>,
}

impl Api {
    const fn new<M: Message>(
        key: ApiKey,
        handle: fn(&Arc<Broker>, Request, Responder) -> Result<(), Unreadable>,
    ) -> Api {
        Api { key, versions: M::VERSIONS, is_told: true, is_of_controller: false, handle }
    }

    /// Serves no later version, since what is new in them is not here.
    const fn up_to(self, max: i16) -> Api {
        Api { versions: VersionRange { min: self.versions.min, max }, ..self }
    }

    const fn untold(self) -> Api {
        Api { is_told: false, ..self }
    }
}

/// Every API that is served, by the file that serves it.
const APIS: &[&[Api]] = &[
    unsupported::APIS,
    acls::APIS,
    admin::APIS,
    configs::APIS,
    consumer_groups::APIS,
    delete_records::APIS,
    describe_cluster::APIS,
    describe_producers::APIS,
    describe_topic_partitions::APIS,
    fetch::APIS,
    find_coordinator::APIS,
    groups::APIS,
    list_offsets::APIS,
    log_dirs::APIS,
    metadata::APIS,
    offset_for_leader_epoch::APIS,
    offsets::APIS,
    produce::APIS,
    quotas::APIS,
    sasl::APIS,
    shares::APIS,
    streams_groups::APIS,
    transactions::APIS,
    users::APIS,
    versions::APIS,
    write_txn_markers::APIS,
];

fn find(key: i16) -> Option<&'static Api> {
    APIS.iter().copied().flatten().find(|api| api.key as i16 == key)
}

/// Requests whose answers grow with what the broker has. Those of fetches do not: their records stay in files.
const ANSWERS_MUCH: [ApiKey; 19] = [
    ApiKey::StreamsGroupDescribe,
    ApiKey::ShareGroupDescribe,
    ApiKey::DescribeShareGroupOffsets,
    ApiKey::Metadata,
    ApiKey::OffsetFetch,
    ApiKey::DescribeGroups,
    ApiKey::ListGroups,
    ApiKey::DescribeAcls,
    ApiKey::DescribeConfigs,
    ApiKey::DescribeLogDirs,
    ApiKey::DescribeClientQuotas,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::DescribeProducers,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
    ApiKey::ListPartitionReassignments,
    ApiKey::ConsumerGroupDescribe,
    ApiKey::ListConfigResources,
    ApiKey::DescribeTopicPartitions,
];

/// Requests that wait for records or for other clients.
const WAITS_LONG: [ApiKey; 4] =
    [ApiKey::Fetch, ApiKey::ShareFetch, ApiKey::JoinGroup, ApiKey::SyncGroup];

fn is_one_of(keys: &[ApiKey], request: &[u8]) -> bool {
    keys.iter().any(|key| request.starts_with(&(*key as i16).to_be_bytes()))
}

impl Handler for Broker {
    type Sessions = Sessions;

    fn is_append(request: &[u8]) -> bool {
        is_one_of(&[ApiKey::Produce], request)
    }

    fn answers_much(request: &[u8]) -> bool {
        is_one_of(&ANSWERS_MUCH, request)
    }

    fn waits_long(request: &[u8]) -> bool {
        is_one_of(&WAITS_LONG, request)
    }

    fn handle(self: &Arc<Broker>, client: &Arc<Client>, request: Bytes, answer: Responder) {
        handle(self, client, request, answer);
    }
}

fn handle(broker: &Arc<Broker>, client: &Arc<Client>, request: Bytes, answer: Responder) {
    if client.login.form() == Some(Form::Bare) {
        return sasl::authenticate_bare(broker, client, request, answer);
    }
    let mut head = &*request;
    // Key, version and correlation id: every header begins so.
    if head.len() < 8 {
        tracing::warn!(client = %client.host, "a request is too short for Kafka's protocol");
        return;
    }
    let (key, version, correlation_id) = (head.get_i16(), head.get_i16(), head.get_i32());
    if client.login.user().is_none() && !sasl::comes_first(key) {
        tracing::warn!(client = %client.host, key, "a client that has to log in asked for something else");
        return;
    }
    if client.login.is_over_time() && !sasl::comes_first(key) {
        tracing::info!(client = %client.host, key, "a client did not log in again in time");
        return;
    }
    let answer = answer.to(key, correlation_id, version);
    answer.outbox().traffic.request(key, request.len() + 4);
    let Some(api) =
        find(key).filter(|api| (api.versions.min..=api.versions.max).contains(&version))
    else {
        return versions::refuse(broker, key, version, client, answer);
    };
    let (mut body, whole) = (request.clone(), request);
    let header = RequestHeader::decode(&mut body, api.key.request_header_version(version));
    let done = header.map_err(|error| Unreadable(error.to_string())).and_then(|header| {
        let (client, client_id) = (Arc::clone(client), header.client_id);
        (api.handle)(
            broker,
            Request { key: api.key, version, client_id, client, body, whole },
            answer,
        )
    });
    if let Err(Unreadable(reason)) = done {
        tracing::warn!(client = %client.host, api = ?api.key, version, reason, "cannot read a request");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_api_has_one_place() {
        let keys = APIS.iter().copied().flatten().map(|api| api.key as i16);
        let mut keys: Vec<i16> = keys.collect();
        keys.sort_unstable();
        let all = keys.len();
        keys.dedup();
        assert_eq!(keys.len(), all, "two files serve an API: {keys:?}");
    }
}
