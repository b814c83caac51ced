//! WriteTxnMarkers: the coordinator of a transaction asks the leaders of its partitions to end it there (Kafka:
//! `TransactionMarkerChannelManager`).

#![forbid(unsafe_code)]

use super::sender::{BrokerClient, Lane, QueuedRequest};
use super::txn_verification::{Callback, answers_of, by_topic};
use crate::collections::HashMap;
use loglane::{TransactionMarker, TransactionOutcome};
use loglane_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use loglane_protocol::messages::{ProducerId, TopicName, WriteTxnMarkersRequest};
use std::collections::BTreeMap;

/// The end of a transaction, for the partitions that one broker leads.
pub(crate) struct TxnMarkerRequest {
    pub(crate) marker: TransactionMarker,
    pub(crate) partitions: Vec<(TopicName, i32)>,
    pub(crate) then: Callback,
}

impl QueuedRequest for TxnMarkerRequest {
    const LANE: Lane = Lane::Leader;
    type Key = i64;

    fn key(&self) -> i64 {
        self.marker.producer_id
    }

    fn send_batch(
        to: &mut BrokerClient,
        all: BTreeMap<i64, TxnMarkerRequest>,
    ) -> Vec<TxnMarkerRequest> {
        let request = WriteTxnMarkersRequest::default()
            .with_markers(all.values().map(TxnMarkerRequest::written).collect());
        let results = to.call(&request).map(|response| response.markers).unwrap_or_default();
        let results: HashMap<i64, _> =
            results.into_iter().map(|result| (result.producer_id.0, result.topics)).collect();
        for (producer_id, TxnMarkerRequest { partitions, then, .. }) in all {
            let codes = results.get(&producer_id).into_iter().flatten().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|one| ((&topic.name, one.partition_index), one.error_code))
            });
            then(answers_of(&partitions, &codes.collect()));
        }
        Vec::new()
    }
}

impl TxnMarkerRequest {
    fn written(&self) -> WritableTxnMarker {
        let topics = by_topic(&self.partitions).map(|(name, numbers)| {
            WritableTxnMarkerTopic::default().with_name(name).with_partition_indexes(numbers)
        });
        WritableTxnMarker::default()
            .with_producer_id(ProducerId(self.marker.producer_id))
            .with_producer_epoch(self.marker.producer_epoch)
            .with_coordinator_epoch(self.marker.coordinator_epoch)
            .with_transaction_result(self.marker.outcome == TransactionOutcome::Commit)
            .with_transaction_version(
                i8::try_from(self.marker.transaction_version).unwrap_or_default(),
            )
            .with_topics(topics.collect())
    }
}
