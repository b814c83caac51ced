//! Requests that the controller answers: what changes the cluster, and what only a controller knows (Kafka: `ForwardingManager`). If none answers, the client
//! gets an error for each thing that it has asked for.

#![forbid(unsafe_code)]

use super::{Api, requester};
use super::{Request, Unreadable};
use crate::broker::Broker;
use crate::controller::Envelope;
use crate::net::Responder;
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
use loglane_protocol::{ResponseError as Code, StrBytes};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A request that the controller answers.
pub(super) trait AdminRequest: loglane_protocol::Request {
    /// The response with an error for each thing that was asked for.
    fn refused(self, code: i16) -> Self::Response;
}

pub(super) const fn api<R: AdminRequest>(key: ApiKey) -> Api {
    assert!(key as i16 == R::KEY);
    Api { is_of_controller: true, ..Api::new(key, submit::<R>) }
}

fn submit<R: AdminRequest>(broker: &Arc<Broker>, request: Request) -> Result<(), Unreadable> {
    let Request { body, whole, access, client, answer, .. } = request;
    // A client that has not logged in does not come so far.
    let (Some(from), Ok(key)) = (requester(&client), ApiKey::try_from(R::KEY)) else {
        return Ok(());
    };
    let refuse = |request: &Envelope, code: Code, answer: Responder| {
        // A request that cannot be read gets no response. Its connection ends.
        if let Ok(asked) = request.read::<R>() {
            answer.send(&asked.refused(code.code()));
        }
    };
    let envelope = Envelope { key, version: answer.version(), body, whole, from, access, refuse };
    Arc::clone(&broker.controller).submit(envelope, answer)
}

/// Requests whose response has one error for all of it.
macro_rules! refused_as_a_whole {
    ($($request:ty),* $(,)?) => {$(
        impl AdminRequest for $request {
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

impl AdminRequest for AlterClientQuotasRequest {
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

impl AdminRequest for AlterConfigsRequest {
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

impl AdminRequest for IncrementalAlterConfigsRequest {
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

impl AdminRequest for AlterUserScramCredentialsRequest {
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

impl AdminRequest for CreateAclsRequest {
    fn refused(self, code: i16) -> CreateAclsResponse {
        let result = AclCreationResult::default().with_error_code(code).with_error_message(None);
        CreateAclsResponse::default().with_results(vec![result; self.creations.len()])
    }
}

impl AdminRequest for DeleteAclsRequest {
    fn refused(self, code: i16) -> DeleteAclsResponse {
        let result = DeleteAclsFilterResult::default().with_error_code(code);
        let results = vec![result.with_error_message(None); self.filters.len()];
        DeleteAclsResponse::default().with_filter_results(results)
    }
}

impl AdminRequest for CreatePartitionsRequest {
    fn refused(self, code: i16) -> CreatePartitionsResponse {
        let results = self.topics.into_iter().map(|topic| {
            CreatePartitionsTopicResult::default().with_name(topic.name).with_error_code(code)
        });
        CreatePartitionsResponse::default().with_results(results.collect())
    }
}

impl AdminRequest for CreateTopicsRequest {
    fn refused(self, code: i16) -> CreateTopicsResponse {
        let topics = self.topics.into_iter().map(|topic| {
            let result = CreatableTopicResult::default().with_name(topic.name);
            result.with_error_code(code).with_error_message(None)
        });
        CreateTopicsResponse::default().with_topics(topics.collect())
    }
}

impl AdminRequest for DeleteTopicsRequest {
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

impl AdminRequest for ElectLeadersRequest {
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
    fn check<R: AdminRequest>(request: R) {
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
