//! The state machine of one transactional id, without I/O and without a clock (Kafka's `TransactionMetadata`).
//!
//! ```text
//!            add                end                 every partition has its marker
//! Empty ───────────▶ Ongoing ───────▶ PrepareCommit ─────────────────────────────▶ CompleteCommit
//!                       ▲    ───────▶ PrepareAbort  ─────────────────────────────▶ CompleteAbort
//!                       └──────────────────────────── add ──────────────────────────────┘
//! ```
//!
//! Clients of transaction version 2 (KIP-890) get a new epoch with each transaction, so that a late request of an earlier
//! one is known by its epoch.

#![forbid(unsafe_code)]

use loglane_protocol::ResponseError as Code;
use std::collections::{BTreeMap, BTreeSet};

/// No producer id, as Kafka writes it.
pub(super) const NO_ID: i64 = -1;
/// No epoch, as Kafka writes it.
pub(super) const NO_EPOCH: i16 = -1;
/// The version of transactions from which on each has an epoch of its own.
pub(crate) const EPOCH_FOR_EACH: i16 = 2;
/// No client gets this epoch or a later one: one more must be left to fence it.
const EXHAUSTED: i16 = i16::MAX - 1;

/// Partitions by the name of their topic.
pub(crate) type Partitions = BTreeMap<String, BTreeSet<i32>>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TransactionState {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

/// What is known of a transactional id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Transaction {
    pub(crate) producer_id: i64,
    /// The id before the last step.
    pub(super) previous_producer_id: i64,
    /// The id from the next transaction on, when the epochs of this one are used up.
    pub(super) next_producer_id: i64,
    pub(crate) epoch: i16,
    /// The epoch before, if its producer may ask once more for this one.
    pub(super) last_epoch: i16,
    pub(crate) timeout_ms: i32,
    pub(crate) state: TransactionState,
    pub(crate) partitions: Partitions,
    /// When the transaction began; −1 if there is none.
    pub(crate) start_ms: i64,
    pub(super) updated_ms: i64,
    /// The version of transactions that its client uses.
    pub(super) version: i16,
}

/// A producer as it names itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Producer {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

/// What an initialisation comes to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Initialised {
    Ready,
    /// The transaction of the instance before is being aborted; then it is to be asked again.
    Aborting,
}

/// What a request to end a transaction comes to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Ended {
    /// It is decided now.
    Prepared,
    /// It was so before: the client did not get the answer.
    Repeated,
}

impl TransactionState {
    const ALL: [TransactionState; 6] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
        TransactionState::CompleteCommit,
        TransactionState::CompleteAbort,
    ];

    /// As Kafka's log has it.
    pub(super) fn code(self) -> i8 {
        self as i8
    }

    pub(super) fn from_code(code: i8) -> Option<TransactionState> {
        TransactionState::ALL.into_iter().find(|state| state.code() == code)
    }

    /// As Kafka's tools show it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            TransactionState::Empty => "Empty",
            TransactionState::Ongoing => "Ongoing",
            TransactionState::PrepareCommit => "PrepareCommit",
            TransactionState::PrepareAbort => "PrepareAbort",
            TransactionState::CompleteCommit => "CompleteCommit",
            TransactionState::CompleteAbort => "CompleteAbort",
        }
    }

    /// True for names that Kafka knows, of which two never get into the log.
    pub(crate) fn is_known(name: &str) -> bool {
        ["Dead", "PrepareEpochFence"].contains(&name)
            || TransactionState::ALL.iter().any(|state| state.name() == name)
    }

    fn is_prepared(self) -> bool {
        matches!(self, TransactionState::PrepareCommit | TransactionState::PrepareAbort)
    }
}

impl Transaction {
    /// A transactional id that nobody used before.
    pub(super) fn new(producer_id: i64) -> Transaction {
        Transaction {
            producer_id,
            previous_producer_id: NO_ID,
            next_producer_id: NO_ID,
            epoch: NO_EPOCH,
            last_epoch: NO_EPOCH,
            timeout_ms: 0,
            state: TransactionState::Empty,
            partitions: Partitions::new(),
            start_ms: -1,
            updated_ms: 0,
            version: 0,
        }
    }

    pub(super) fn producer(&self) -> Producer {
        Producer { id: self.producer_id, epoch: self.epoch }
    }

    /// True if it is decided and not all partitions know of it.
    pub(super) fn is_prepared(&self) -> bool {
        self.state.is_prepared()
    }

    /// How long its open transaction may take. `None` if none is open, or one that another system decides on, for which Kafka has a sign.
    pub(super) fn limit_ms(&self) -> Option<i64> {
        let is_limited = self.state == TransactionState::Ongoing && self.timeout_ms != i32::MAX;
        is_limited.then(|| self.timeout_ms.max(0).into())
    }

    /// Whether it may be forgotten when nobody uses it.
    pub(super) fn may_expire(&self) -> bool {
        matches!(
            self.state,
            TransactionState::Empty
                | TransactionState::CompleteCommit
                | TransactionState::CompleteAbort
        )
    }

    /// A new instance begins; all before it are fenced. `expected` is what a producer says that goes on after an error.
    pub(super) fn initialise(
        &mut self,
        timeout_ms: i32,
        expected: Option<Producer>,
        new_id: impl Fn() -> i64,
        now_ms: i64,
    ) -> Result<Initialised, Code> {
        let is_mine = |expected: Producer| {
            self.epoch == NO_EPOCH
                || expected.id == self.producer_id
                || (expected.id == self.previous_producer_id && expected.epoch >= EXHAUSTED)
        };
        if !expected.is_none_or(is_mine) {
            return Err(Code::ProducerFenced);
        }
        match self.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                return Err(Code::ConcurrentTransactions);
            }
            TransactionState::Ongoing => {
                self.abort(new_id, now_ms);
                return Ok(Initialised::Aborting);
            }
            _ => {}
        }
        let before = self.producer();
        match expected {
            _ if before.epoch == NO_EPOCH => (self.epoch, self.last_epoch) = (0, NO_EPOCH),
            // It asks again, since it did not get the answer.
            Some(expected) if expected.epoch != before.epoch => {
                if expected.epoch != self.last_epoch {
                    return Err(Code::ProducerFenced);
                }
            }
            _ => {
                self.last_epoch = expected.map_or(NO_EPOCH, |expected| expected.epoch);
                (self.producer_id, self.epoch) = match before.epoch >= EXHAUSTED {
                    true => (new_id(), 0),
                    false => (before.id, before.epoch + 1),
                };
            }
        }
        self.previous_producer_id = before.id;
        self.state = TransactionState::Empty;
        self.timeout_ms = timeout_ms;
        self.partitions.clear();
        (self.start_ms, self.updated_ms) = (-1, now_ms);
        Ok(Initialised::Ready)
    }

    /// Whether this producer may work in the transaction, or begin one.
    pub(super) fn check(&self, producer: Producer) -> Result<(), Code> {
        if self.is_early(producer) {
            Err(Code::ConcurrentTransactions)
        } else if producer.id != self.producer_id {
            Err(Code::InvalidProducerIdMapping)
        } else if producer.epoch != self.epoch {
            Err(Code::ProducerFenced)
        } else {
            Ok(())
        }
    }

    /// True if this is the producer of the next transaction, and markers are still being written. Kafka's coordinator answers EndTxn before
    /// it writes them, so a coordinator that takes over from it gets such requests.
    fn is_early(&self, producer: Producer) -> bool {
        let has_next_id = self.next_producer_id != NO_ID && producer.id == self.next_producer_id;
        self.is_prepared() && (producer == self.producer() || has_next_id)
    }

    /// Whether a partition is part of the open transaction.
    pub(crate) fn has(&self, topic: &str, partition: i32) -> bool {
        self.partitions.get(topic).is_some_and(|partitions| partitions.contains(&partition))
    }

    /// Whether all of these are.
    pub(crate) fn has_all(&self, partitions: &Partitions) -> bool {
        self.state == TransactionState::Ongoing
            && partitions.iter().all(|(topic, partitions)| {
                self.partitions.get(topic).is_some_and(|known| partitions.is_subset(known))
            })
    }

    /// Adds partitions, which begins a transaction if none is open. Its producer was checked.
    pub(super) fn add(&mut self, partitions: &Partitions, version: i16, now_ms: i64) {
        if self.state != TransactionState::Ongoing {
            self.start_ms = now_ms;
        }
        for (topic, partitions) in partitions {
            self.partitions.entry(topic.clone()).or_default().extend(partitions);
        }
        self.state = TransactionState::Ongoing;
        (self.version, self.updated_ms) = (version, now_ms);
        self.previous_producer_id = self.producer_id;
    }

    /// A client ends its transaction.
    pub(super) fn end(
        &mut self,
        producer: Producer,
        is_commit: bool,
        version: i16,
        new_id: impl Fn() -> i64,
        now_ms: i64,
    ) -> Result<Ended, Code> {
        let is_repeated = match version >= EPOCH_FOR_EACH {
            true => self.check_end(producer)?,
            false => {
                match self.check(producer) {
                    Err(Code::ConcurrentTransactions) | Ok(()) => {}
                    fenced => fenced?,
                }
                // Without an epoch for each, the state alone tells whether the client asks again.
                true
            }
        };
        let is_same = match self.state {
            TransactionState::PrepareCommit | TransactionState::CompleteCommit => is_commit,
            TransactionState::PrepareAbort | TransactionState::CompleteAbort => !is_commit,
            TransactionState::Ongoing | TransactionState::Empty => false,
        };
        match self.state {
            TransactionState::Ongoing => self.prepare(is_commit, version, new_id, now_ms),
            TransactionState::PrepareCommit | TransactionState::PrepareAbort if is_same => {
                return Err(Code::ConcurrentTransactions);
            }
            TransactionState::CompleteCommit | TransactionState::CompleteAbort
                if is_same && is_repeated =>
            {
                return Ok(Ended::Repeated);
            }
            // A client that is not sure whether a record has arrived aborts, to get a new epoch.
            TransactionState::Empty
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort
                if version >= EPOCH_FOR_EACH && !is_repeated && !is_commit =>
            {
                self.start_ms = now_ms;
                self.prepare(false, version, new_id, now_ms);
            }
            _ => return Err(Code::InvalidTxnState),
        }
        Ok(Ended::Prepared)
    }

    /// Checks who ends a transaction with an epoch of its own. True if the request was answered before.
    fn check_end(&self, producer: Producer) -> Result<bool, Code> {
        let has_new_id = producer.id == self.previous_producer_id
            && producer.epoch == EXHAUSTED
            && self.epoch == 0;
        let has_new_epoch = i32::from(self.epoch) == i32::from(producer.epoch) + 1;
        let is_current = producer.epoch == self.epoch;
        if self.is_early(producer) {
            return Err(Code::ConcurrentTransactions);
        }
        if producer.id != self.producer_id && !has_new_id {
            return Err(Code::InvalidProducerIdMapping);
        }
        let is_valid = match self.state {
            TransactionState::Ongoing | TransactionState::Empty => is_current,
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => has_new_epoch,
            TransactionState::CompleteCommit | TransactionState::CompleteAbort => {
                has_new_epoch || has_new_id || is_current
            }
        };
        is_valid.then_some(has_new_epoch || has_new_id).ok_or(Code::ProducerFenced)
    }

    /// The coordinator aborts an open transaction, and fences its producer.
    pub(super) fn abort(&mut self, new_id: impl Fn() -> i64, now_ms: i64) {
        self.prepare(false, EPOCH_FOR_EACH, new_id, now_ms);
    }

    fn prepare(&mut self, is_commit: bool, version: i16, new_id: impl Fn() -> i64, now_ms: i64) {
        self.next_producer_id = NO_ID;
        if version >= EPOCH_FOR_EACH {
            if self.epoch >= EXHAUSTED {
                self.next_producer_id = new_id();
            }
            self.last_epoch = self.epoch;
            self.epoch = self.epoch.saturating_add(1);
        }
        self.state = if is_commit {
            TransactionState::PrepareCommit
        } else {
            TransactionState::PrepareAbort
        };
        (self.version, self.updated_ms) = (version, now_ms);
        self.previous_producer_id = self.producer_id;
    }

    /// All partitions know how the transaction ended.
    pub(super) fn complete(&mut self, now_ms: i64) {
        self.state = match self.state {
            TransactionState::PrepareCommit => TransactionState::CompleteCommit,
            _ => TransactionState::CompleteAbort,
        };
        self.previous_producer_id = self.producer_id;
        if self.next_producer_id != NO_ID {
            (self.producer_id, self.epoch) = (self.next_producer_id, 0);
            self.next_producer_id = NO_ID;
        }
        self.partitions.clear();
        self.updated_ms = now_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_id() -> i64 {
        77
    }

    fn started() -> Transaction {
        let mut transaction = Transaction::new(5);
        assert_eq!(transaction.initialise(1000, None, new_id, 1), Ok(Initialised::Ready));
        assert_eq!(transaction.producer(), Producer { id: 5, epoch: 0 });
        transaction
    }

    fn some() -> Partitions {
        Partitions::from([("a".to_owned(), BTreeSet::from([0, 3]))])
    }

    #[test]
    fn each_transaction_of_version_2_has_an_epoch_of_its_own() {
        let mut transaction = started();
        for epoch in 0..3 {
            let producer = Producer { id: 5, epoch };
            assert_eq!(transaction.check(producer), Ok(()));
            transaction.add(&some(), 2, 10);
            assert!(transaction.has_all(&some()) && transaction.has("a", 3));
            assert_eq!(transaction.end(producer, true, 2, new_id, 11), Ok(Ended::Prepared));
            let again = transaction.end(producer, true, 2, new_id, 11);
            assert_eq!(again, Err(Code::ConcurrentTransactions));
            transaction.complete(12);
            assert_eq!(transaction.end(producer, true, 2, new_id, 13), Ok(Ended::Repeated));
            let other = transaction.end(producer, false, 2, new_id, 13);
            assert_eq!(other, Err(Code::InvalidTxnState), "it was committed");
            assert_eq!(transaction.check(producer), Err(Code::ProducerFenced));
            assert!(!transaction.has("a", 3));
        }
    }

    #[test]
    fn a_producer_that_has_its_next_epoch_before_the_markers_are_written_has_to_wait() {
        let nexts = [(3, Producer { id: 5, epoch: 4 }), (EXHAUSTED, Producer { id: 77, epoch: 0 })];
        for (epoch, next) in nexts {
            let mut transaction = Transaction { epoch, ..started() };
            transaction.add(&some(), 2, 10);
            transaction.end(transaction.producer(), true, 2, new_id, 11).unwrap();
            let early = transaction.end(next, false, 2, new_id, 12);
            assert_eq!(early, Err(Code::ConcurrentTransactions));
            assert_eq!(transaction.check(next), Err(Code::ConcurrentTransactions));
            transaction.complete(13);
            assert_eq!(transaction.end(next, false, 2, new_id, 14), Ok(Ended::Prepared));
        }
    }

    #[test]
    fn transactions_of_version_1_keep_the_epoch() {
        let (mut transaction, producer) = (started(), Producer { id: 5, epoch: 0 });
        let early = transaction.end(producer, false, 0, new_id, 9);
        assert_eq!(early, Err(Code::InvalidTxnState));
        for is_commit in [true, false] {
            transaction.add(&some(), 0, 10);
            assert_eq!(transaction.end(producer, is_commit, 0, new_id, 11), Ok(Ended::Prepared));
            transaction.complete(12);
            assert_eq!(transaction.end(producer, is_commit, 0, new_id, 13), Ok(Ended::Repeated));
            let other = transaction.end(producer, !is_commit, 0, new_id, 13);
            assert_eq!(other, Err(Code::InvalidTxnState));
        }
        assert_eq!(transaction.producer(), producer);
    }

    #[test]
    fn a_client_that_is_not_sure_aborts_without_a_transaction() {
        let mut transaction = started();
        let producer = Producer { id: 5, epoch: 0 };
        let commit = transaction.end(producer, true, 2, new_id, 9);
        assert_eq!(commit, Err(Code::InvalidTxnState), "there is nothing to commit");
        for epoch in 0..3 {
            let producer = Producer { id: 5, epoch };
            assert_eq!(transaction.end(producer, false, 2, new_id, 9), Ok(Ended::Prepared));
            transaction.complete(10);
            assert_eq!(transaction.epoch, epoch + 1);
        }
    }

    #[test]
    fn a_new_instance_aborts_the_transaction_of_the_one_before_and_fences_it() {
        let (mut transaction, old) = (started(), Producer { id: 5, epoch: 0 });
        transaction.add(&some(), 2, 10);
        let first = transaction.initialise(1000, None, new_id, 11);
        assert_eq!(
            (first, transaction.state),
            (Ok(Initialised::Aborting), TransactionState::PrepareAbort)
        );
        let early = transaction.initialise(1000, None, new_id, 12);
        assert_eq!(early, Err(Code::ConcurrentTransactions));
        transaction.complete(13);
        assert_eq!(transaction.initialise(1000, None, new_id, 14), Ok(Initialised::Ready));
        assert_eq!(transaction.producer(), Producer { id: 5, epoch: 2 });
        assert_eq!(transaction.check(old), Err(Code::ProducerFenced));
        assert_eq!(transaction.end(old, true, 2, new_id, 15), Err(Code::ProducerFenced));
        let old = transaction.initialise(1000, Some(old), new_id, 16);
        assert_eq!(old, Err(Code::ProducerFenced));
    }

    #[test]
    fn a_producer_that_goes_on_after_an_error_gets_the_same_epoch_however_often_it_asks() {
        let (mut transaction, producer) = (started(), Producer { id: 5, epoch: 0 });
        for _ in 0..3 {
            let again = transaction.initialise(1000, Some(producer), new_id, 11);
            assert_eq!((again, transaction.epoch), (Ok(Initialised::Ready), 1));
        }
        let other = Producer { id: 6, epoch: 1 };
        let other = transaction.initialise(1000, Some(other), new_id, 11);
        assert_eq!(other, Err(Code::ProducerFenced));
    }

    #[test]
    fn a_producer_whose_epochs_are_used_up_gets_a_new_id() {
        let mut transaction = started();
        transaction.epoch = EXHAUSTED;
        let producer = transaction.producer();
        let mut initialised = transaction.clone();
        assert_eq!(initialised.initialise(1000, None, new_id, 9), Ok(Initialised::Ready));
        assert_eq!(initialised.producer(), Producer { id: 77, epoch: 0 });

        transaction.add(&some(), 2, 10);
        assert_eq!(transaction.end(producer, true, 2, new_id, 11), Ok(Ended::Prepared));
        assert_eq!(transaction.producer(), Producer { id: 5, epoch: i16::MAX }, "of the markers");
        transaction.complete(12);
        assert_eq!(transaction.producer(), Producer { id: 77, epoch: 0 });
        assert_eq!(transaction.end(producer, true, 2, new_id, 13), Ok(Ended::Repeated));
    }

    #[test]
    fn only_open_transactions_have_a_limit_and_only_those_that_are_over_expire() {
        let mut transaction = started();
        assert_eq!((transaction.limit_ms(), transaction.may_expire()), (None, true));
        transaction.add(&some(), 2, 10);
        transaction.add(&Partitions::new(), 2, 20);
        assert_eq!((transaction.limit_ms(), transaction.may_expire()), (Some(1000), false));
        assert_eq!(transaction.start_ms, 10);
        transaction.abort(new_id, 30);
        assert_eq!((transaction.limit_ms(), transaction.may_expire()), (None, false));
    }
}
