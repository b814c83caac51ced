//! A leader asks the coordinator of a transaction before it appends the first batch of a producer to a partition (Kafka:
//! `AddPartitionsToTxnManager`). Otherwise nobody would end the transaction there.

#![forbid(unsafe_code)]

use super::{EPOCH_FOR_EACH, Partitions, Producer, Transactions};
use crate::cluster::{Replica, TxnProducer, VerifyRequest};
use crate::coordinator::coordinator_of;
use crate::internal::TRANSACTIONS;
use crate::runtime;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::TransactionalId;
use std::sync::Arc;

/// Gets the coordinator's answer. The records that it hands to the log are before the marker of the transaction.
pub(crate) type Admitted = Box<dyn FnOnce(Result<(), Code>) + Send>;

impl Transactions {
    /// Lets one producer into partitions. The coordinator is asked for those where it has not written in this transaction.
    pub(crate) fn admit(
        self: &Arc<Transactions>,
        id: &TransactionalId,
        entrants: Vec<(Arc<Replica>, TxnProducer, Admitted)>,
    ) {
        let asked = entrants.into_iter().filter_map(|(replica, entrant, then)| {
            replica.guards.enter(&entrant, then).map(|number| (replica, entrant, number))
        });
        let asked: Vec<_> = asked.collect();
        let Some(&(_, TxnProducer { producer_id, producer_epoch, counts_on, .. }, _)) =
            asked.first()
        else {
            return;
        };
        let partitions = asked.iter().map(|(replica, ..)| (replica.topic.clone(), replica.number));
        let partitions = partitions.collect();
        let then = move |answers: Vec<Result<(), Code>>| {
            for ((replica, entrant, number), answer) in asked.into_iter().zip(answers) {
                replica.guards.entered(&entrant, number, answer);
            }
        };
        let (adds, then, since) = (!counts_on, Box::new(then), runtime::now());
        let question = VerifyRequest {
            id: id.clone(),
            producer_id,
            producer_epoch,
            adds,
            partitions,
            then,
            since,
        };
        let Some(member) = &self.context.member else { return self.verify_here(question) };
        match coordinator_of(&self.context.image(), TRANSACTIONS, id) {
            Some(coordinator) => member.sender.send(coordinator, question),
            None => question.unanswered(),
        }
    }

    /// Answers as AddPartitionsToTxn would. A single broker has no connection to itself.
    fn verify_here(self: &Arc<Transactions>, question: VerifyRequest) {
        let VerifyRequest {
            id, producer_id, producer_epoch, adds, partitions: asked, then, ..
        } = question;
        let mut partitions = Partitions::new();
        for (topic, number) in &asked {
            partitions.entry(topic.to_string()).or_default().insert(*number);
        }
        let producer = Producer { id: producer_id, epoch: producer_epoch };
        self.enter(&id, producer, partitions, adds.then_some(EPOCH_FOR_EACH), move |entered| {
            let answers = asked.iter().map(|(topic, number)| {
                entered?.has(topic, *number).then_some(()).ok_or(Code::TransactionAbortable)
            });
            then(answers.collect());
        });
    }
}
