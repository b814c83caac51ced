//! Records of transactions for partitions that a member of a cluster leads. The coordinator may be another broker. It has to know of each partition before it
//! has the first record.

#![forbid(unsafe_code)]

use super::replicas::{Batch, append};
use super::transactional::{ADDS_FROM, code_for, producer_of};
use super::{Counting, UnderWay};
use crate::broker::Broker;
use crate::cluster::{Entrant, Member, Question, Replica};
use crate::coordinator::coordinator_of;
use crate::internal::TRANSACTIONS;
use crate::runtime;
use loglane::format::BatchHeader;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::TransactionalId;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Appends them when the coordinator has let their producer in.
pub(super) fn append_all(
    broker: &Arc<Broker>,
    member: &Member,
    under_way: &Arc<UnderWay>,
    version: i16,
    id: Option<&TransactionalId>,
    batches: Vec<Batch>,
) {
    let refuse = |code: Code| {
        batches.iter().for_each(|batch| {
            under_way.set(batch.place, |response| response.error_code = code.code());
        });
    };
    let Some(id) = id else {
        return refuse(Code::TransactionalIdAuthorizationFailed);
    };
    let Some(producer) = producer_of(batches.iter().map(|batch| &batch.data)) else {
        return refuse(Code::InvalidProducerIdMapping);
    };
    let adds = version >= ADDS_FROM;
    let counting = if adds { Counting::BeginsAnew } else { Counting::GoesOn };
    let mut entrants = Vec::new();
    for batch in batches {
        let header = batch.data.records.as_ref().and_then(|all| BatchHeader::read(all).ok());
        let entrant = Entrant {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            leader_epoch: batch.epoch.0,
            sequence: header.map_or(0, |header| header.base_sequence),
            counts_on: !adds,
        };
        under_way.left.fetch_add(1, Ordering::Relaxed);
        let (on, under_way, replica) =
            (Arc::clone(broker), Arc::clone(under_way), Arc::clone(&batch.replica));
        let then = move |entered: Result<(), Code>| {
            match entered {
                Ok(()) => append(&on, &under_way, batch, counting),
                Err(code) => under_way.set(batch.place, |response| {
                    response.error_code = code_for(code, version).code();
                }),
            }
            under_way.one_less();
        };
        entrants.push((replica, entrant, Box::new(then) as Admitted));
    }
    admit(member, id, entrants);
}

/// Gets the coordinator's answer. The records that it hands to the log are before the marker of the transaction.
type Admitted = Box<dyn FnOnce(Result<(), Code>) + Send>;

/// Lets one producer into partitions. The coordinator is asked for those where it has not written in this transaction.
pub(in crate::api) fn admit(
    member: &Member,
    id: &TransactionalId,
    entrants: Vec<(Arc<Replica>, Entrant, Admitted)>,
) {
    let asked = entrants.into_iter().filter_map(|(replica, entrant, then)| {
        replica.enter(&entrant, then).map(|number| (replica, entrant, number))
    });
    let asked: Vec<_> = asked.collect();
    let Some(&(_, Entrant { producer_id, producer_epoch, counts_on, .. }, _)) = asked.first()
    else {
        return;
    };
    let partitions = asked.iter().map(|(replica, ..)| (replica.topic.clone(), replica.number));
    let partitions = partitions.collect();
    let then = move |answers: Vec<Result<(), Code>>| {
        for ((replica, entrant, number), answer) in asked.into_iter().zip(answers) {
            replica.entered(&entrant, number, answer);
        }
    };
    let (adds, then, since) = (!counts_on, Box::new(then), runtime::now());
    let question =
        Question { id: id.clone(), producer_id, producer_epoch, adds, partitions, then, since };
    match coordinator_of(&member.image(), TRANSACTIONS, id) {
        Some(coordinator) => member.sender.send(coordinator, question),
        None => question.unanswered(),
    }
}
