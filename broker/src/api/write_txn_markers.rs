//! WriteTxnMarkers: ends transactions in partitions that this broker leads. Coordinators send it, and clients to end a transaction that hangs.

#![forbid(unsafe_code)]

use super::Api;
use super::Responder;
use crate::broker::Broker;
use crate::cluster::TxnMarkerRequest;
use crate::gather::gather;
use crate::security::{Access, Operation};
use crate::transactions::{MarkerOrigin, write_marker};
use loglane::{TransactionMarker, TransactionOutcome};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use loglane_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use loglane_protocol::messages::{ApiKey, WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use std::sync::Arc;

pub(super) const APIS: &[Api] =
    &[Api::new::<WriteTxnMarkersRequest>(ApiKey::WriteTxnMarkers, |broker, request, answer| {
        let access = request.access(broker);
        let (broker, request) = (Arc::clone(broker), request.read::<WriteTxnMarkersRequest>()?);
        write_markers(&broker, may_mark(&access), request, answer);
        Ok(())
    })];

/// The response, for which `written` tells what became of each marker in each partition, in the order of the request.
fn respond(
    request: WriteTxnMarkersRequest,
    mut written: impl FnMut() -> Result<(), Code>,
) -> WriteTxnMarkersResponse {
    let markers = request.markers.iter().map(|marker| {
        let topics = marker.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|number| {
                let written = written();
                WritableTxnMarkerPartitionResult::default()
                    .with_partition_index(*number)
                    .with_error_code(written.map_or_else(|code| code.code(), |()| 0))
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

fn may_mark(access: &Access) -> Result<(), Code> {
    access.cluster(Operation::Alter).or_else(|_| access.cluster(Operation::ClusterAction))
}

/// Writes markers into partitions that are led here, and answers when they are committed.
fn write_markers(
    broker: &Arc<Broker>,
    allowed: Result<(), Code>,
    request: WriteTxnMarkersRequest,
    answer: Responder,
) {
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
