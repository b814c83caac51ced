//! Records of transactions: the coordinator knows of each partition before it has the first record of one (Kafka: `AddPartitionsToTxnManager`). Else nobody would
//! end the transaction there.

#![forbid(unsafe_code)]

use super::{Batch, PendingProduce, SequenceMode, append};
use crate::broker::Broker;
use crate::cluster::TxnProducer;
use crate::transactions::{Admitted, Producer};
use loglane::format::BatchHeader;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::TransactionalId;
use loglane_protocol::messages::produce_request::PartitionProduceData;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The version of Produce from which on it adds partitions to the transaction by itself.
const ADDS_FROM: i16 = 12;
/// The version from which on clients know the code for a transaction that they have to abort.
const ABORTABLE_FROM: i16 = 11;

/// Whether this batch is part of a transaction. A request has one batch for each partition.
pub(super) fn is_transactional(data: &PartitionProduceData) -> bool {
    let header = data.records.as_ref().and_then(|records| BatchHeader::read(records).ok());
    header.is_some_and(|header| header.attributes.is_transactional())
}

/// Appends them when the coordinator has let their producer in.
pub(super) fn append_all(
    broker: &Arc<Broker>,
    pending_produce: &Arc<PendingProduce>,
    version: i16,
    id: Option<&TransactionalId>,
    batches: Vec<Batch>,
) {
    let refuse = |code: Code| {
        batches.iter().for_each(|batch| {
            pending_produce.set(batch.place, |response| response.error_code = code.code());
        });
    };
    let Some(id) = id else {
        return refuse(Code::TransactionalIdAuthorizationFailed);
    };
    let Some(producer) = producer_of(batches.iter().map(|batch| &batch.data)) else {
        return refuse(Code::InvalidProducerIdMapping);
    };
    let adds = version >= ADDS_FROM;
    let sequence_mode =
        if adds { SequenceMode::RestartsPerTransaction } else { SequenceMode::Continues };
    let mut entrants = Vec::new();
    for batch in batches {
        let header = batch.data.records.as_ref().and_then(|all| BatchHeader::read(all).ok());
        let entrant = TxnProducer {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            leader_epoch: batch.leader.epoch(),
            sequence: header.map_or(0, |header| header.base_sequence),
            counts_on: !adds,
        };
        pending_produce.left.fetch_add(1, Ordering::Relaxed);
        let (on, pending_produce, replica) =
            (Arc::clone(broker), Arc::clone(pending_produce), Arc::clone(&batch.leader.replica));
        let then = move |entered: Result<(), Code>| {
            match entered {
                Ok(()) => append(&on, &pending_produce, batch, sequence_mode),
                Err(code) => pending_produce.set(batch.place, |response| {
                    response.error_code = code_for(code, version).code();
                }),
            }
            pending_produce.one_less();
        };
        entrants.push((replica, entrant, Box::new(then) as Admitted));
    }
    broker.transactions.admit(id, entrants);
}

/// The one producer of all batches.
fn producer_of<'d>(batches: impl Iterator<Item = &'d PartitionProduceData>) -> Option<Producer> {
    let mut producers = batches.map(|data| {
        let header = BatchHeader::read(data.records.as_ref()?).ok()?;
        Some(Producer { id: header.producer_id, epoch: header.producer_epoch })
    });
    let first = producers.next()??;
    producers.all(|producer| producer == Some(first)).then_some(first)
}

/// What producers know to handle.
fn code_for(code: Code, version: i16) -> Code {
    match code {
        Code::ProducerFenced => Code::InvalidProducerEpoch,
        Code::TransactionAbortable if version < ABORTABLE_FROM => Code::InvalidTxnState,
        Code::ConcurrentTransactions if version >= ADDS_FROM => code,
        // They try again after this one, and do not look for another leader.
        Code::ConcurrentTransactions
        | Code::CoordinatorLoadInProgress
        | Code::CoordinatorNotAvailable
        | Code::NotCoordinator => Code::NotEnoughReplicas,
        code => code,
    }
}
