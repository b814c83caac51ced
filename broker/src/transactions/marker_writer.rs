//! Writes the marker of a transaction to partitions that this broker leads (Kafka: `KafkaApis.handleWriteTxnMarkersRequest`).

#![forbid(unsafe_code)]

use crate::cluster::TxnMarkerRequest;
use crate::context::Context;
use crate::gather::gather;
use crate::groups::Groups;
use crate::internal::OFFSETS;
use crate::leader::{Leader, Uncommitted};
use loglane::{Error, ProducerFault, TransactionMarker, TransactionOutcome};
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;

/// Who asks for a marker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MarkerOrigin {
    /// WriteTxnMarkers. It is refused if a later coordinator has written to the partition.
    Request,
    /// The only coordinator that there is. If the log has a later coordinator epoch, that is from an Apache Kafka that had the directory before.
    SoleCoordinator,
}

/// Writes a marker. The answers come when it is committed, and when groups know of it.
pub(crate) fn write_marker(
    context: &Context,
    groups: &Arc<Groups>,
    marking: TxnMarkerRequest,
    origin: MarkerOrigin,
) {
    let TxnMarkerRequest { marker, partitions, then } = marking;
    for ((name, partition), slot) in gather(partitions, then) {
        let Some(topic) = context.topics.by_name(&name) else {
            slot.set(Err(Code::UnknownTopicOrPartition));
            continue;
        };
        let groups = (name.as_str() == OFFSETS).then(|| Arc::clone(groups));
        let done = move |written: Result<(), Code>| {
            if let Some(groups) = groups.filter(|_| written.is_ok()) {
                let is_committed = marker.outcome == TransactionOutcome::Commit;
                groups.transaction_ended(partition, marker.producer_id, is_committed);
            }
            slot.set(written);
        };
        context.with_leader(&topic, partition, move |leader| match leader {
            Ok(leader) => append(&leader, marker, origin, Box::new(done)),
            Err(code) => done(Err(code)),
        });
    }
}

type Callback = Box<dyn FnOnce(Result<(), Code>) + Send>;

fn append(leader: &Leader, marker: TransactionMarker, origin: MarkerOrigin, done: Callback) {
    let again = leader.clone();
    leader.append_marker(&marker, move |appended| match appended {
        Err(Uncommitted::Log(Error::Producer {
            fault: ProducerFault::CoordinatorEpoch { current, .. },
            ..
        })) if origin == MarkerOrigin::SoleCoordinator && current > marker.coordinator_epoch => {
            append(
                &again,
                TransactionMarker { coordinator_epoch: current, ..marker },
                origin,
                done,
            );
        }
        // A newer producer has written there, and no retry would change that.
        Err(Uncommitted::Log(Error::Producer { fault, .. }))
            if origin == MarkerOrigin::SoleCoordinator =>
        {
            let (partition, producer_id) = (again.log().name(), marker.producer_id);
            tracing::warn!(%partition, producer_id, %fault, "skipping a transaction marker: its producer is fenced");
            done(Err(Code::InvalidProducerEpoch));
        }
        appended => done(appended.map(drop).map_err(|why| why.code())),
    });
}
