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
use loglane_protocol::messages::{self as kafka, ApiKey, RequestHeader};
use loglane_protocol::{Message, ResponseError as Code, StrBytes, VersionRange};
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

/// A request with its sender, and the right to answer it (Kafka: `RequestChannel.Request`). Its body is bytes until it is read.
struct Request<M = Bytes> {
    body: M,
    /// With its header, as it came.
    whole: Bytes,
    /// What the client may do.
    access: Access,
    /// What the client calls itself.
    client_id: StrBytes,
    client: Arc<Client>,
    answer: Responder,
}

impl Request {
    /// The byte strings of the message share the request's memory.
    fn read<M: Message>(self) -> Result<Request<M>, Unreadable> {
        let Request { mut body, whole, access, client_id, client, answer } = self;
        let body = M::decode(&mut body, answer.version())?;
        Ok(Request { body, whole, access, client_id, client, answer })
    }
}

/// Answers a request that changes nothing on the jobs thread, unless its client has left by then. Clients that time out and ask again would
/// otherwise make the queue grow without end.
fn query<M: Send + 'static>(
    broker: &Arc<Broker>,
    from: Request<M>,
    respond: fn(&Broker, Request<M>),
) {
    let on = Arc::clone(broker);
    broker.jobs.run(move || {
        if !from.client.is_gone() {
            respond(&on, from);
        }
    });
}

/// Who a client is, for a controller. `None` before its login.
fn requester(client: &Client) -> Option<Requester> {
    Some(Requester { user: Arc::clone(client.login.user()?), host: Arc::clone(&client.host) })
}

/// Counts bytes for the quotas of a client. It waits before its next requests if there are too many, and is told how many milliseconds.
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
    handle: Handle,
}

type Handle = fn(&Arc<Broker>, Request) -> Result<(), Unreadable>;

impl Api {
    const fn new(key: ApiKey, handle: Handle) -> Api {
        Api { key, versions: key.versions(), is_told: true, is_of_controller: false, handle }
    }

    /// Does not compile unless the handler takes the requests of this API.
    const fn of<M: loglane_protocol::Request>(
        key: ApiKey,
        _: fn(&Arc<Broker>, Request<M>),
        handle: Handle,
    ) -> Api {
        assert!(key as i16 == M::KEY);
        Api::new(key, handle)
    }

    /// Serves no later version, since what is new in them is not here.
    const fn up_to(self, max: i16) -> Api {
        Api { versions: VersionRange { min: self.versions.min, max }, ..self }
    }

    const fn untold(self) -> Api {
        Api { is_told: false, ..self }
    }
}

/// An API whose handler gets its requests when they are read, and after an optional step.
macro_rules! api {
    ($key:ident, $handle:path $(, $step:ident)?) => {
        Api::of(ApiKey::$key, $handle, |broker, request| {
            request.read()$(.map(dedup::$step))?.map(|request| $handle(broker, request))
        })
    };
}

/// An API for something that this broker does not have: each request gets an error.
macro_rules! unsupported {
    ($key:ident, $response:ident, $code:ident) => {
        Api::new(ApiKey::$key, |_, request| {
            request.answer.send(&kafka::$response::default().with_error_code(Code::$code.code()));
            Ok(())
        })
    };
}

/// Every API that is served, with its handler.
#[rustfmt::skip]
const APIS: &[Api] = &[
    // From version 5 on a client may say which broker it expects here.
    Api::new(ApiKey::ApiVersions, versions::handle).up_to(4),
    api!(Produce, produce::handle),
    api!(Fetch, fetch::handle),
    api!(ListOffsets, list_offsets::handle),
    api!(OffsetForLeaderEpoch, offset_for_leader_epoch::handle),
    api!(DeleteRecords, delete_records::handle),
    api!(DescribeProducers, describe_producers::handle, drop_repeats),
    api!(Metadata, metadata::handle, drop_repeats),
    api!(DescribeTopicPartitions, describe_topic_partitions::handle),
    api!(DescribeCluster, describe_cluster::handle),
    api!(FindCoordinator, find_coordinator::handle),
    api!(DescribeConfigs, configs::describe, drop_repeats),
    api!(ListConfigResources, configs::list),
    api!(DescribeLogDirs, log_dirs::describe),
    api!(AlterReplicaLogDirs, log_dirs::alter),
    api!(SaslHandshake, sasl::choose),
    api!(SaslAuthenticate, sasl::authenticate),
    api!(DescribeAcls, acls::describe),
    api!(DescribeClientQuotas, quotas::describe),
    api!(DescribeUserScramCredentials, users::describe),
    api!(JoinGroup, groups::join),
    api!(SyncGroup, groups::sync),
    api!(Heartbeat, groups::heartbeat),
    api!(LeaveGroup, groups::leave),
    api!(DescribeGroups, groups::describe, drop_repeats),
    api!(ListGroups, groups::list),
    api!(DeleteGroups, groups::delete),
    api!(ConsumerGroupHeartbeat, consumer_groups::heartbeat),
    api!(ConsumerGroupDescribe, consumer_groups::describe, drop_repeats),
    api!(StreamsGroupHeartbeat, streams_groups::heartbeat),
    api!(StreamsGroupDescribe, streams_groups::describe, drop_repeats),
    api!(OffsetCommit, offsets::commit::handle),
    api!(OffsetFetch, offsets::fetch::handle, drop_repeats),
    api!(OffsetDelete, offsets::delete::handle),
    // Version 6 has ids of topics.
    api!(TxnOffsetCommit, offsets::transactional::handle).up_to(5),
    api!(InitProducerId, transactions::init_producer_id),
    api!(AddPartitionsToTxn, transactions::add::add_partitions),
    api!(AddOffsetsToTxn, transactions::add_offsets),
    api!(EndTxn, transactions::end),
    api!(DescribeTransactions, transactions::describe::describe, drop_repeats),
    api!(ListTransactions, transactions::describe::list),
    api!(WriteTxnMarkers, write_txn_markers::handle),
    api!(ShareGroupHeartbeat, shares::heartbeat),
    api!(ShareGroupDescribe, shares::describe, drop_repeats),
    api!(ShareFetch, shares::fetch::handle),
    api!(ShareAcknowledge, shares::acknowledge::handle),
    api!(DescribeShareGroupOffsets, shares::offsets::describe, drop_repeats),
    api!(AlterShareGroupOffsets, shares::offsets::alter),
    api!(DeleteShareGroupOffsets, shares::offsets::delete),
    api!(InitializeShareGroupState, shares::persist::<kafka::InitializeShareGroupStateRequest>),
    api!(ReadShareGroupState, shares::persist::<kafka::ReadShareGroupStateRequest>),
    api!(WriteShareGroupState, shares::persist::<kafka::WriteShareGroupStateRequest>),
    api!(DeleteShareGroupState, shares::persist::<kafka::DeleteShareGroupStateRequest>),
    api!(ReadShareGroupStateSummary, shares::persist::<kafka::ReadShareGroupStateSummaryRequest>),
    admin::api::<kafka::AddRaftVoterRequest>(ApiKey::AddRaftVoter),
    admin::api::<kafka::AlterClientQuotasRequest>(ApiKey::AlterClientQuotas),
    admin::api::<kafka::AlterConfigsRequest>(ApiKey::AlterConfigs),
    admin::api::<kafka::AlterPartitionReassignmentsRequest>(ApiKey::AlterPartitionReassignments),
    admin::api::<kafka::AlterUserScramCredentialsRequest>(ApiKey::AlterUserScramCredentials),
    admin::api::<kafka::CreateAclsRequest>(ApiKey::CreateAcls),
    admin::api::<kafka::CreatePartitionsRequest>(ApiKey::CreatePartitions),
    admin::api::<kafka::CreateTopicsRequest>(ApiKey::CreateTopics),
    admin::api::<kafka::DeleteAclsRequest>(ApiKey::DeleteAcls),
    admin::api::<kafka::DeleteTopicsRequest>(ApiKey::DeleteTopics),
    admin::api::<kafka::DescribeQuorumRequest>(ApiKey::DescribeQuorum),
    admin::api::<kafka::ElectLeadersRequest>(ApiKey::ElectLeaders),
    admin::api::<kafka::IncrementalAlterConfigsRequest>(ApiKey::IncrementalAlterConfigs),
    admin::api::<kafka::ListPartitionReassignmentsRequest>(ApiKey::ListPartitionReassignments),
    admin::api::<kafka::RemoveRaftVoterRequest>(ApiKey::RemoveRaftVoter),
    admin::api::<kafka::UnregisterBrokerRequest>(ApiKey::UnregisterBroker),
    admin::api::<kafka::UpdateFeaturesRequest>(ApiKey::UpdateFeatures),
    // These are the answers of a Kafka in which the feature is switched off.
    unsupported!(CreateDelegationToken, CreateDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    unsupported!(RenewDelegationToken, RenewDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    unsupported!(ExpireDelegationToken, ExpireDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    unsupported!(DescribeDelegationToken, DescribeDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    unsupported!(GetTelemetrySubscriptions, GetTelemetrySubscriptionsResponse, UnsupportedVersion).untold(),
    unsupported!(PushTelemetry, PushTelemetryResponse, UnsupportedVersion).untold(),
];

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
    let Some(api) = APIS.iter().find(|api| api.key as i16 == key && api.versions.contains(version))
    else {
        return versions::refuse(broker, key, version, client, answer);
    };
    let (mut body, whole) = (request.clone(), request);
    let header = RequestHeader::decode(&mut body, api.key.request_header_version(version));
    let done = header.map_err(Unreadable::from).and_then(|header| {
        let access =
            Access::new(broker.security.authorizer.as_ref(), client.login.user(), &client.host);
        let (client, client_id) = (Arc::clone(client), header.client_id.unwrap_or_default());
        (api.handle)(broker, Request { body, whole, access, client_id, client, answer })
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
        let keys = APIS.iter().map(|api| api.key as i16);
        let mut keys: Vec<i16> = keys.collect();
        keys.sort_unstable();
        let all = keys.len();
        keys.dedup();
        assert_eq!(keys.len(), all, "an API has two handlers: {keys:?}");
    }
}
