//! ElectLeaders and AlterPartitionReassignments of a single broker, which leads all partitions and keeps them (Kafka: `ReplicationControlManager.electLeaders`).

#![forbid(unsafe_code)]

use super::LocalController;
use super::topics::check_replicas;
use crate::error::Refused;
use crate::error::refused;
use crate::topics::TopicKey;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use loglane_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use loglane_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use loglane_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ElectLeadersRequest,
    ElectLeadersResponse,
};

/// Every partition has its leader.
pub(super) fn elect(
    controller: &LocalController,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let topics = request.topic_partitions.into_iter().flatten().map(|topic| {
        let name = topic.topic.as_str();
        let partitions = topic.partitions.iter().map(|number| {
            let (code, message) = match check_partition(controller, name, *number) {
                Ok(()) => (Code::ElectionNotNeeded, None),
                Err(refused) => refused,
            };
            PartitionResult::default()
                .with_partition_id(*number)
                .with_error_code(code.code())
                .with_error_message(message.map(StrBytes::from_string))
        });
        let partitions = partitions.collect();
        ReplicaElectionResult::default()
            .with_topic(topic.topic.clone())
            .with_partition_result(partitions)
    });
    ElectLeadersResponse::default().with_replica_election_results(topics.collect())
}

/// A partition may be moved to where it is.
pub(super) fn reassign(
    controller: &LocalController,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let one = |topic: &str, partition: &ReassignablePartition| {
        check_partition(controller, topic, partition.partition_index)?;
        match &partition.replicas {
            Some(replicas) => check_replicas(controller, replicas),
            None => Err((Code::NoReassignmentInProgress, None)),
        }
    };
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let response = ReassignablePartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_error_message(None);
            match one(&topic.name, partition) {
                Ok(()) => response,
                Err(why) => refused!(response, why),
            }
        });
        let partitions = partitions.collect();
        ReassignableTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions)
    });
    AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(request.allow_replication_factor_change)
        .with_error_message(None)
        .with_responses(topics.collect())
}

fn check_partition(controller: &LocalController, topic: &str, number: i32) -> Result<(), Refused> {
    let missing = |what| Err((Code::UnknownTopicOrPartition, Some(format!("No such {what}"))));
    match controller.topics.find(TopicKey::Name(topic)) {
        Err(_) => missing(format!("topic as {topic}")),
        Ok(found) if !found.has(number) => missing(format!("partition as {topic}-{number}")),
        Ok(_) => Ok(()),
    }
}
