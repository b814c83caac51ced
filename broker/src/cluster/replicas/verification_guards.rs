//! Which producers may append records of a transaction to a partition that is led here (Kafka: `VerificationGuard`).
//!
//! The coordinator of a transaction ends it in the partitions that it knows of. In any other one the records would stay open for ever. So a
//! leader asks the coordinator before it appends the first batch of a producer. The answer holds until the marker comes that ends the
//! transaction: a batch that comes later asks again, and is refused.
//!
//! ```text
//!             ┌─ unreachable ─▶ Missed ─┐
//! ─ enter ─▶ Asked ◀────── enter ───────┘
//!             └─ let in ─▶ Admitted ─ marker ─▶
//! ```

#![forbid(unsafe_code)]

use super::purgatory::Callback;
use crate::sync::Mutex;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeMap;

/// Who sends a batch of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TxnProducer {
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    /// The epoch of this broker as the leader when the batch came.
    pub(crate) leader_epoch: i32,
    /// Of the first record.
    pub(crate) sequence: i32,
    /// The producer counts its records on from one transaction to the next.
    pub(crate) counts_on: bool,
}

/// Producer, its epoch, and that of the leader. An answer that an earlier leader got does not count, since it has not seen later markers.
type Key = (i64, i16, i32);

impl TxnProducer {
    fn key(&self) -> Key {
        (self.producer_id, self.producer_epoch, self.leader_epoch)
    }
}

enum Admission<T> {
    /// The coordinator was asked by the question with this number. These batches wait for the answer.
    Asked { number: u64, waiting: Vec<T> },
    /// The coordinator knows of the partition.
    Admitted,
    /// The coordinator could not tell. This is the first sequence number that came then: later ones have to wait for it.
    Missed { sequence: i32 },
}

/// What is to be done with a batch.
#[derive(PartialEq, Eq, Debug)]
enum Entry<T> {
    /// It gets this answer now.
    Now(T, Result<(), Code>),
    /// The coordinator has to be asked. Its answer comes with this number.
    Ask(u64),
    /// The coordinator was asked already.
    Wait,
}

/// The admissions of a replica. Their lock is held while records or the marker of a transaction are handed to the log, which keeps their order.
#[derive(Default)]
pub(crate) struct VerificationGuards(Mutex<GuardTable<Callback>>);

impl VerificationGuards {
    /// Has `then` append a batch of a transaction when the coordinator has let its producer in. Records that `then` hands to the log are before the
    /// marker that ends the transaction. It must not wait. If a number is returned, the coordinator has to be asked, and its answer goes with
    /// this number to [`VerificationGuards::entered`].
    pub(crate) fn enter(&self, entrant: &TxnProducer, then: Callback) -> Option<u64> {
        let mut admissions = self.0.lock();
        match admissions.enter(entrant, then) {
            Entry::Now(then, answer) => then(answer),
            Entry::Ask(number) => return Some(number),
            Entry::Wait => {}
        }
        None
    }

    /// The coordinator has answered whether a producer may write records of its transaction here.
    pub(crate) fn entered(&self, entrant: &TxnProducer, number: u64, answer: Result<(), Code>) {
        let mut admissions = self.0.lock();
        let waiting = admissions.answered(entrant, number, answer);
        waiting.into_iter().for_each(|then| then(answer));
    }

    /// Ends the transaction of a producer by a marker, which `append` hands to the log. Later batches have to ask the coordinator again.
    pub(crate) fn end_transaction<T>(&self, producer_id: i64, append: impl FnOnce() -> T) -> T {
        let mut admissions = self.0.lock();
        let late = admissions.end(producer_id);
        let appended = append();
        drop(admissions);
        late.into_iter().for_each(|then| then(Err(Code::CoordinatorNotAvailable)));
        appended
    }

    /// The leader has changed. What the coordinators have told counts no more, since the next leader writes the markers.
    pub(super) fn clear(&self) {
        let waiting = self.0.lock().clear();
        waiting.into_iter().for_each(|then| then(Err(Code::NotLeaderOrFollower)));
    }
}

/// The producers of transactions in one partition. Batches are of the type `T`.
struct GuardTable<T> {
    producers: BTreeMap<Key, Admission<T>>,
    /// The number of the next question.
    next: u64,
}

impl<T> Default for GuardTable<T> {
    fn default() -> GuardTable<T> {
        GuardTable { producers: BTreeMap::new(), next: 0 }
    }
}

impl<T> GuardTable<T> {
    fn enter(&mut self, entrant: &TxnProducer, batch: T) -> Entry<T> {
        match self.producers.get_mut(&entrant.key()) {
            Some(Admission::Admitted) => return Entry::Now(batch, Ok(())),
            Some(Admission::Asked { waiting, .. }) => {
                waiting.push(batch);
                return Entry::Wait;
            }
            // A log that does not know the producer would take this one for its first.
            Some(Admission::Missed { sequence }) if entrant.sequence > *sequence => {
                return Entry::Now(batch, Err(Code::OutOfOrderSequenceNumber));
            }
            Some(Admission::Missed { .. }) | None => {}
        }
        let number = self.next;
        self.next += 1;
        let asked = Admission::Asked { number, waiting: vec![batch] };
        self.producers.insert(entrant.key(), asked);
        Entry::Ask(number)
    }

    /// The coordinator has answered the question that `entrant` was the reason for. Returns the batches that have waited, in order. If a marker
    /// came meanwhile, they have their answer.
    fn answered(&mut self, entrant: &TxnProducer, number: u64, answer: Result<(), Code>) -> Vec<T> {
        let key = entrant.key();
        match self.producers.get(&key) {
            Some(Admission::Asked { number: asked, .. }) if *asked == number => {}
            _ => return Vec::new(),
        }
        let next = match answer {
            Ok(()) => Some(Admission::Admitted),
            Err(code) if entrant.counts_on && may_change(code) => {
                Some(Admission::Missed { sequence: entrant.sequence })
            }
            Err(_) => None,
        };
        let asked = match next {
            Some(next) => self.producers.insert(key, next),
            None => self.producers.remove(&key),
        };
        waiting(asked)
    }

    /// The transaction of a producer ends here. Returns the batches that have waited for the coordinator: it has to be asked again for them.
    fn end(&mut self, producer_id: i64) -> Vec<T> {
        let all = (producer_id, i16::MIN, i32::MIN)..=(producer_id, i16::MAX, i32::MAX);
        let ended = self.producers.extract_if(all, |_, _| true);
        ended.flat_map(|(_, admission)| waiting(Some(admission))).collect()
    }

    /// Forgets all, since the role of the replica changes. Returns the batches that have waited.
    fn clear(&mut self) -> Vec<T> {
        let all = std::mem::take(&mut self.producers);
        all.into_values().flat_map(|admission| waiting(Some(admission))).collect()
    }
}

fn waiting<T>(admission: Option<Admission<T>>) -> Vec<T> {
    match admission {
        Some(Admission::Asked { waiting, .. }) => waiting,
        _ => Vec::new(),
    }
}

/// Whether the same batch may be let in later.
fn may_change(code: Code) -> bool {
    [
        Code::ConcurrentTransactions,
        Code::CoordinatorLoadInProgress,
        Code::CoordinatorNotAvailable,
        Code::NotCoordinator,
    ]
    .contains(&code)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entrant(sequence: i32) -> TxnProducer {
        let (producer_id, producer_epoch, leader_epoch) = (7, 1, 4);
        TxnProducer { producer_id, producer_epoch, leader_epoch, sequence, counts_on: true }
    }

    #[test]
    fn the_coordinator_is_asked_once_until_the_transaction_ends() {
        let mut admissions = GuardTable::default();
        assert_eq!(admissions.enter(&entrant(0), "a"), Entry::Ask(0));
        assert_eq!(admissions.enter(&entrant(1), "b"), Entry::Wait);
        assert_eq!(admissions.answered(&entrant(0), 0, Ok(())), ["a", "b"]);
        assert_eq!(admissions.enter(&entrant(2), "c"), Entry::Now("c", Ok(())));
        assert!(admissions.end(8).is_empty());
        assert_eq!(admissions.enter(&entrant(3), "d"), Entry::Now("d", Ok(())));
        assert!(admissions.end(7).is_empty());
        assert_eq!(admissions.enter(&entrant(4), "e"), Entry::Ask(1));
    }

    #[test]
    fn an_answer_from_before_the_marker_lets_nobody_in() {
        let mut admissions = GuardTable::default();
        admissions.enter(&entrant(0), "late");
        assert_eq!(admissions.end(7), ["late"]);
        assert!(admissions.answered(&entrant(0), 0, Ok(())).is_empty());
        assert_eq!(admissions.enter(&entrant(0), "again"), Entry::Ask(1));
        assert!(admissions.answered(&entrant(0), 0, Ok(())).is_empty());
        assert_eq!(admissions.answered(&entrant(0), 1, Err(Code::InvalidTxnState)), ["again"]);
        assert_eq!(admissions.enter(&entrant(0), "once more"), Entry::Ask(2));
    }

    #[test]
    fn other_epochs_have_to_ask_for_themselves() {
        let mut admissions = GuardTable::default();
        admissions.enter(&entrant(0), "a");
        admissions.answered(&entrant(0), 0, Ok(()));
        let newer = TxnProducer { producer_epoch: 2, ..entrant(0) };
        assert_eq!(admissions.enter(&newer, "b"), Entry::Ask(1));
        let led_again = TxnProducer { leader_epoch: 6, ..entrant(0) };
        assert_eq!(admissions.enter(&led_again, "c"), Entry::Ask(2));
        assert_eq!(admissions.clear(), ["c", "b"]);
        assert_eq!(admissions.enter(&entrant(0), "d"), Entry::Ask(3));
    }

    #[test]
    fn no_batch_takes_the_place_of_one_that_could_not_be_asked_for() {
        let mut admissions = GuardTable::default();
        admissions.enter(&entrant(5), "first");
        let unreachable = Err(Code::CoordinatorNotAvailable);
        assert_eq!(admissions.answered(&entrant(5), 0, unreachable), ["first"]);
        let early = Entry::Now("second", Err(Code::OutOfOrderSequenceNumber));
        assert_eq!(admissions.enter(&entrant(6), "second"), early);
        assert_eq!(admissions.enter(&entrant(5), "first"), Entry::Ask(1));
        assert_eq!(admissions.enter(&entrant(6), "second"), Entry::Wait);
    }
}
