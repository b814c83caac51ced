//! DescribeProducers: what partitions know of their producers (Kafka: `ReplicaManager.activeProducerState`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::error::code_of;
use crate::security::{Access, Operation};
use loglane::Partition;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use loglane_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use std::sync::Arc;

pub(super) fn handle(broker: &Arc<Broker>, from: Request<DescribeProducersRequest>) {
    let on = Arc::clone(broker);
    broker.disk.run(move || from.answer.send(&describe(&on, &from.access, from.body)));
}

fn describe(
    broker: &Broker,
    access: &Access,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|number| {
            let response = PartitionResponse::default().with_partition_index(*number);
            // Followers know their producers, too.
            let replica = broker.replica_for(access, Operation::Read, &topic.name, *number);
            match replica.and_then(|replica| producers(&replica.log)) {
                Ok(producers) => response.with_active_producers(producers),
                Err(code) => response.with_error_code(code.code()),
            }
        });
        let partitions = partitions.collect();
        TopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    DescribeProducersResponse::default().with_topics(topics.collect())
}

fn producers(partition: &Partition) -> Result<Vec<ProducerState>, Code> {
    let producers = partition.producers().map_err(|error| code_of(&error))?;
    let states = producers.iter().map(|producer| {
        ProducerState::default()
            .with_producer_id(producer.producer_id.into())
            .with_producer_epoch(producer.producer_epoch.into())
            .with_last_sequence(producer.last_sequence)
            .with_last_timestamp(producer.timestamp)
            .with_coordinator_epoch(producer.coordinator_epoch)
            .with_current_txn_start_offset(producer.transaction_first_offset)
    });
    Ok(states.collect())
}
