//! Requests that a controller answers: what changes the cluster, and what only controllers know.
//!
//! They go out as they came, with the name of the client: the controller looks what it may do. If no controller answers, the client gets an
//! error for each thing that it has asked for.

#![forbid(unsafe_code)]

use super::member;
use crate::api::{Api, Request, Unreadable};
use crate::broker::Broker;
use crate::net::Responder;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_client_quotas_response as quotas;
use loglane_protocol::messages::alter_configs_response as configs;
use loglane_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use loglane_protocol::messages::create_acls_response::AclCreationResult;
use loglane_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use loglane_protocol::messages::create_topics_response::CreatableTopicResult;
use loglane_protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use loglane_protocol::messages::delete_topics_response::DeletableTopicResult;
use loglane_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use loglane_protocol::messages::incremental_alter_configs_response as some_configs;
use loglane_protocol::messages::{
    AddRaftVoterRequest, AlterClientQuotasRequest, AlterClientQuotasResponse, AlterConfigsRequest,
    AlterConfigsResponse, AlterPartitionReassignmentsRequest, AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse, ApiKey, CreateAclsRequest, CreateAclsResponse,
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteAclsRequest, DeleteAclsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    DescribeQuorumRequest, ElectLeadersRequest, ElectLeadersResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    ListPartitionReassignmentsRequest, RemoveRaftVoterRequest, UnregisterBrokerRequest,
    UpdateFeaturesRequest,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A request that a controller answers.
pub(super) trait Forwarded: loglane_protocol::Request {
    /// The response with an error for each thing that was asked for.
    fn refused(self, code: i16) -> Self::Response;
}

const fn forwarded<R: Forwarded>(key: ApiKey) -> Api {
    Api::new::<R>(key, forward::<R>)
}

pub(super) fn forward<R: Forwarded>(
    broker: &Arc<Broker>,
    request: Request,
    answer: Responder,
) -> Result<(), Unreadable> {
    // Who has no name yet does not come so far.
    let Some(user) = request.client.login.user().cloned() else { return Ok(()) };
    let (host, whole) = (Arc::clone(&request.client.host), request.whole.clone());
    member(broker)?.forwarder.forward(whole, &user, &host, answer, move |answer, code| {
        // A request that cannot be read gets no response. Its connection ends.
        if let Ok(asked) = request.read::<R>() {
            answer.send(&asked.refused(code.code()));
        }
    });
    Ok(())
}

#[rustfmt::skip]
pub(super) const APIS: &[Api] = &[
    forwarded::<AddRaftVoterRequest>(ApiKey::AddRaftVoter),
    forwarded::<AlterClientQuotasRequest>(ApiKey::AlterClientQuotas),
    forwarded::<AlterPartitionReassignmentsRequest>(ApiKey::AlterPartitionReassignments),
    forwarded::<AlterUserScramCredentialsRequest>(ApiKey::AlterUserScramCredentials),
    forwarded::<CreateAclsRequest>(ApiKey::CreateAcls),
    forwarded::<CreatePartitionsRequest>(ApiKey::CreatePartitions),
    forwarded::<CreateTopicsRequest>(ApiKey::CreateTopics),
    forwarded::<DeleteAclsRequest>(ApiKey::DeleteAcls),
    forwarded::<DeleteTopicsRequest>(ApiKey::DeleteTopics),
    forwarded::<DescribeQuorumRequest>(ApiKey::DescribeQuorum),
    forwarded::<ElectLeadersRequest>(ApiKey::ElectLeaders),
    forwarded::<ListPartitionReassignmentsRequest>(ApiKey::ListPartitionReassignments),
    forwarded::<RemoveRaftVoterRequest>(ApiKey::RemoveRaftVoter),
    forwarded::<UnregisterBrokerRequest>(ApiKey::UnregisterBroker),
    forwarded::<UpdateFeaturesRequest>(ApiKey::UpdateFeatures),
];

pub(super) fn is_forwarded(key: ApiKey) -> bool {
    APIS.iter().chain(super::altering::APIS).any(|api| api.key == key)
}

/// Requests whose response has one error for all of it.
macro_rules! refused_as_a_whole {
    ($($request:ty),* $(,)?) => {$(
        impl Forwarded for $request {
            fn refused(self, code: i16) -> Self::Response {
                Self::Response::default().with_error_code(code).with_error_message(None)
            }
        }
    )*};
}

refused_as_a_whole!(
    AddRaftVoterRequest,
    AlterPartitionReassignmentsRequest,
    DescribeQuorumRequest,
    ListPartitionReassignmentsRequest,
    RemoveRaftVoterRequest,
    UnregisterBrokerRequest,
    UpdateFeaturesRequest,
);

impl Forwarded for AlterClientQuotasRequest {
    fn refused(self, code: i16) -> AlterClientQuotasResponse {
        let entries = self.entries.into_iter().map(|entry| {
            let entity = entry.entity.into_iter().map(|part| {
                let entity = quotas::EntityData::default().with_entity_type(part.entity_type);
                entity.with_entity_name(part.entity_name)
            });
            let entry = quotas::EntryData::default().with_entity(entity.collect());
            entry.with_error_code(code).with_error_message(None)
        });
        AlterClientQuotasResponse::default().with_entries(entries.collect())
    }
}

impl Forwarded for AlterConfigsRequest {
    fn refused(self, code: i16) -> AlterConfigsResponse {
        let responses = self.resources.into_iter().map(|resource| {
            configs::AlterConfigsResourceResponse::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
                .with_error_code(code)
                .with_error_message(None)
        });
        AlterConfigsResponse::default().with_responses(responses.collect())
    }
}

impl Forwarded for IncrementalAlterConfigsRequest {
    fn refused(self, code: i16) -> IncrementalAlterConfigsResponse {
        let responses = self.resources.into_iter().map(|resource| {
            some_configs::AlterConfigsResourceResponse::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
                .with_error_code(code)
                .with_error_message(None)
        });
        IncrementalAlterConfigsResponse::default().with_responses(responses.collect())
    }
}

impl Forwarded for AlterUserScramCredentialsRequest {
    fn refused(self, code: i16) -> AlterUserScramCredentialsResponse {
        let deleted = self.deletions.into_iter().map(|deletion| deletion.name);
        let users: BTreeSet<StrBytes> =
            deleted.chain(self.upsertions.into_iter().map(|upsertion| upsertion.name)).collect();
        let results = users.into_iter().map(|user| {
            let result = AlterUserScramCredentialsResult::default().with_user(user);
            result.with_error_code(code).with_error_message(None)
        });
        AlterUserScramCredentialsResponse::default().with_results(results.collect())
    }
}

impl Forwarded for CreateAclsRequest {
    fn refused(self, code: i16) -> CreateAclsResponse {
        let result = AclCreationResult::default().with_error_code(code).with_error_message(None);
        CreateAclsResponse::default().with_results(vec![result; self.creations.len()])
    }
}

impl Forwarded for DeleteAclsRequest {
    fn refused(self, code: i16) -> DeleteAclsResponse {
        let result = DeleteAclsFilterResult::default().with_error_code(code);
        let results = vec![result.with_error_message(None); self.filters.len()];
        DeleteAclsResponse::default().with_filter_results(results)
    }
}

impl Forwarded for CreatePartitionsRequest {
    fn refused(self, code: i16) -> CreatePartitionsResponse {
        let results = self.topics.into_iter().map(|topic| {
            CreatePartitionsTopicResult::default().with_name(topic.name).with_error_code(code)
        });
        CreatePartitionsResponse::default().with_results(results.collect())
    }
}

impl Forwarded for CreateTopicsRequest {
    fn refused(self, code: i16) -> CreateTopicsResponse {
        let topics = self.topics.into_iter().map(|topic| {
            let result = CreatableTopicResult::default().with_name(topic.name);
            result.with_error_code(code).with_error_message(None)
        });
        CreateTopicsResponse::default().with_topics(topics.collect())
    }
}

impl Forwarded for DeleteTopicsRequest {
    fn refused(self, code: i16) -> DeleteTopicsResponse {
        let by_name = self.topic_names.into_iter().map(|name| (Some(name), Default::default()));
        let all = self.topics.into_iter().map(|topic| (topic.name, topic.topic_id));
        let responses = all.chain(by_name).map(|(name, id)| {
            let result = DeletableTopicResult::default().with_name(name).with_topic_id(id);
            result.with_error_code(code)
        });
        DeleteTopicsResponse::default().with_responses(responses.collect())
    }
}

impl Forwarded for ElectLeadersRequest {
    fn refused(self, code: i16) -> ElectLeadersResponse {
        // Version 0 has no error for all of it.
        let results = self.topic_partitions.into_iter().flatten().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|number| {
                let result = PartitionResult::default().with_partition_id(number);
                result.with_error_code(code).with_error_message(None)
            });
            let partitions = partitions.collect();
            ReplicaElectionResult::default()
                .with_topic(topic.topic)
                .with_partition_result(partitions)
        });
        ElectLeadersResponse::default().with_replica_election_results(results.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BytesMut;
    use loglane_protocol::Message;
    use loglane_protocol::messages::create_topics_request::CreatableTopic;
    use loglane_protocol::messages::delete_topics_request::DeleteTopicState;

    /// Whether clients of every version can read that a request was refused.
    fn check<R: Forwarded>(request: R) {
        let refused = request.refused(7);
        for version in R::VERSIONS.min..=R::VERSIONS.max {
            let mut bytes = BytesMut::new();
            let written = refused.encode(&mut bytes, version);
            assert!(written.is_ok(), "{} {version}: {written:?}", R::KEY);
        }
    }

    #[test]
    fn a_refusal_can_be_written_for_every_version() {
        check(AddRaftVoterRequest::default());
        check(AlterClientQuotasRequest::default().with_entries(vec![Default::default()]));
        check(AlterConfigsRequest::default().with_resources(vec![Default::default()]));
        check(AlterPartitionReassignmentsRequest::default());
        check(AlterUserScramCredentialsRequest::default().with_deletions(vec![Default::default()]));
        check(CreateAclsRequest::default().with_creations(vec![Default::default()]));
        check(CreatePartitionsRequest::default().with_topics(vec![Default::default()]));
        check(CreateTopicsRequest::default().with_topics(vec![CreatableTopic::default()]));
        check(DeleteAclsRequest::default().with_filters(vec![Default::default()]));
        check(DeleteTopicsRequest::default().with_topics(vec![DeleteTopicState::default()]));
        check(DescribeQuorumRequest::default());
        let topics = Some(vec![Default::default()]);
        check(ElectLeadersRequest::default().with_topic_partitions(topics));
        check(IncrementalAlterConfigsRequest::default().with_resources(vec![Default::default()]));
        check(ListPartitionReassignmentsRequest::default());
        check(RemoveRaftVoterRequest::default());
        check(UnregisterBrokerRequest::default());
        check(UpdateFeaturesRequest::default());
    }
}
