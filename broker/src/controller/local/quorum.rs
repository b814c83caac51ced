//! DescribeQuorum: who decides about the cluster, as tools show it (Kafka: `KafkaRaftClient.handleDescribeQuorumRequest`). A single broker does, alone.

#![forbid(unsafe_code)]

use super::LocalController;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_quorum_response::{
    Node, PartitionData, ReplicaState, TopicData,
};
use loglane_protocol::messages::{
    BrokerId, DescribeQuorumRequest, DescribeQuorumResponse, TopicName,
};

/// Where Kafka's controllers keep what they decide. There is no such topic here, and so it has no records.
const METADATA: &str = "__cluster_metadata";

pub(super) fn describe(
    controller: &LocalController,
    request: DescribeQuorumRequest,
    version: i16,
) -> DescribeQuorumResponse {
    let is_known = matches!(&*request.topics, [topic]
        if topic.topic_name.as_str() == METADATA
            && matches!(&*topic.partitions, [partition] if partition.partition_index == 0));
    if !is_known {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                PartitionData::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(Code::UnknownTopicOrPartition.code())
            });
            let partitions = partitions.collect();
            TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions)
        });
        return DescribeQuorumResponse::default().with_topics(topics.collect());
    }
    let id = BrokerId(controller.options.node_id);
    let voter = ReplicaState::default()
        .with_replica_id(id)
        .with_last_caught_up_timestamp(controller.clock.now_ms());
    let partition = PartitionData::default()
        .with_error_message(None)
        .with_leader_id(id)
        .with_current_voters(vec![voter]);
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str(METADATA)))
        .with_partitions(vec![partition]);
    // Older versions have no place for them.
    let nodes = if version < 2 { vec![] } else { vec![Node::default().with_node_id(id)] };
    DescribeQuorumResponse::default()
        .with_error_message(None)
        .with_topics(vec![topic])
        .with_nodes(nodes)
}
