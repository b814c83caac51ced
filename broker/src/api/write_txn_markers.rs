//! WriteTxnMarkers: ends transactions in partitions that this broker leads (Kafka: `KafkaApis.handleWriteTxnMarkersRequest`). Coordinators send it, and
//! clients to end a transaction that hangs.

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::cluster::TxnMarkerRequest;
use crate::error::error_code;
use crate::gather::gather;
use crate::security::Operation;
use crate::transactions::{MarkerOrigin, write_marker};
use loglane::{TransactionMarker, TransactionOutcome};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use loglane_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use loglane_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use std::sync::Arc;

/// The response, for which `written` tells what became of each marker in each partition, in the order of the request.
fn respond(
    request: WriteTxnMarkersRequest,
    mut written: impl FnMut() -> Result<(), Code>,
) -> WriteTxnMarkersResponse {
    let markers = request.markers.iter().map(|marker| {
        let topics = marker.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|number| {
                WritableTxnMarkerPartitionResult::default()
                    .with_partition_index(*number)
                    .with_error_code(error_code(written()))
            });
            WritableTxnMarkerTopicResult::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        WritableTxnMarkerResult::default()
            .with_producer_id(marker.producer_id)
            .with_topics(topics.collect())
    });
    WriteTxnMarkersResponse::default().with_markers(markers.collect())
}

/// Writes markers into partitions that are led here, and answers when they are committed.
pub(super) fn handle(broker: &Arc<Broker>, from: Request<WriteTxnMarkersRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let allowed =
        access.cluster(Operation::Alter).or_else(|_| access.cluster(Operation::ClusterAction));
    if allowed.is_err() {
        return answer.send(&respond(request, || allowed));
    }
    let markers = request.markers.iter().map(|marker| {
        let partitions = marker.topics.iter().flat_map(|topic| {
            topic.partition_indexes.iter().map(|number| (topic.name.clone(), *number))
        });
        (as_stored(marker, broker.now_ms()), partitions.collect())
    });
    let markers: Vec<_> = markers.collect();
    let done = move |results: Vec<Vec<Result<(), Code>>>| {
        let mut results = results.into_iter().flatten();
        answer.send(&respond(request, || results.next().unwrap_or(Err(Code::UnknownServerError))));
    };
    for ((marker, partitions), slot) in gather(markers, done) {
        let marking = TxnMarkerRequest { marker, partitions, then: Box::new(|all| slot.set(all)) };
        write_marker(broker, &broker.groups, marking, MarkerOrigin::Request);
    }
}

/// A marker as logs have it.
fn as_stored(marker: &WritableTxnMarker, timestamp: i64) -> TransactionMarker {
    TransactionMarker {
        producer_id: marker.producer_id.0,
        producer_epoch: marker.producer_epoch,
        coordinator_epoch: marker.coordinator_epoch,
        outcome: match marker.transaction_result {
            true => TransactionOutcome::Commit,
            false => TransactionOutcome::Abort,
        },
        transaction_version: marker.transaction_version.into(),
        timestamp,
    }
}
