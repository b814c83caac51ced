//! Aborts transactions that have timed out, and expires transactional ids that nobody uses any more (Kafka's `TransactionStateManager`).

#![forbid(unsafe_code)]

use super::log::ShardContext;
use super::markers::decide;
use super::{Transactions, new_producer_id};
use crate::clock::Now;
use loglane::io::DateWatch;
use std::sync::Arc;
use std::time::Duration;

/// The open transactions of a partition are checked at most once in this time.
const CHECK_INTERVAL_MS: i64 = 100;
/// The coordinator looks for unused ids this often, as Kafka does.
const EXPIRATION_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// The ids that are forgotten at once have this size at most, since their tombstones are one batch.
const FORGOTTEN_BYTES: usize = 256 << 10;
/// A tombstone has at most this number of bytes beside its id.
const TOMBSTONE_BYTES: usize = 32;

impl ShardContext<'_> {
    /// Aborts transactions that are open for too long, and fences their producers.
    pub(super) fn abort_timed_out(&mut self) {
        let now = self.now();
        let timed_out: Vec<Arc<str>> = self.state.timed_out(now.steady_ms).cloned().collect();
        timed_out.iter().for_each(|id| self.abort(id, now));
        self.schedule_timeout(now.steady_ms);
    }

    /// Sets the timer to the time when the next transaction times out, of those whose time ends after `after_ms`.
    pub(super) fn schedule_timeout(&mut self, after_ms: i64) {
        let due_ms = self.state.next_due_ms(after_ms);
        if due_ms < i64::MAX {
            self.set_timer(due_ms.max(self.now().steady_ms + CHECK_INTERVAL_MS));
        }
    }

    /// Aborts a transaction. If that fails, it is tried again later.
    fn abort(&mut self, id: &Arc<str>, now: Now) {
        let Some(transaction) = self.state.get(id) else { return };
        let mut next = transaction.clone();
        next.abort(new_producer_id, now.date_ms);
        tracing::info!(
            id = &**id,
            timeout_ms = next.timeout_ms,
            "a transaction timed out; aborting it"
        );
        decide(self, id, next, Box::new(drop));
    }

    fn forget_unused(&mut self) {
        let expiration_ms = self.context.options.transactional_id_expiration.as_millis();
        let expiration_ms = i64::try_from(expiration_ms).unwrap_or(i64::MAX);
        let unused = self.state.unused(self.now(), expiration_ms);
        let longest = unused.iter().map(|id| id.len()).max().unwrap_or_default();
        let count = (FORGOTTEN_BYTES / (TOMBSTONE_BYTES + longest)).max(1);
        unused.chunks(count).for_each(|ids| self.forget(ids));
    }
}

/// Looks for unused ids again and again, after a pause each time.
pub(super) fn schedule_expiration(all: &Arc<Transactions>, watch: DateWatch) {
    let expiration = all.context.options.transactional_id_expiration;
    let pause = expiration.clamp(Duration::from_millis(100), EXPIRATION_INTERVAL);
    let next = Arc::downgrade(all);
    all.context.timers.run_in(pause, move || {
        let Some(all) = next.upgrade() else { return };
        // If the date was just set, it may have been wrong, and somebody may set it once more.
        if !watch.was_set(&*all.context.clock) {
            expire_ids(&all);
        }
        schedule_expiration(&all, watch);
    });
}

fn expire_ids(all: &Transactions) {
    for log in all.logs().iter().filter(|log| log.is_loaded()) {
        log.resume(|shard| shard.forget_unused());
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Partitions, Producer, TransactionState};
    use super::*;
    use crate::clock::TestClock;
    use crate::{Options, Server};
    use std::collections::BTreeSet;
    use std::path::Path;
    use std::sync::mpsc::channel;
    use std::time::Instant;

    const TIMEOUT_MS: i32 = 60_000;

    fn start(dir: &Path, clock: &Arc<TestClock>) -> Server {
        let mut options = Options::new(dir);
        options.listen.set_port(0);
        options.transaction_log_partitions = 1;
        options.clock = Some(Arc::clone(clock) as _);
        Server::start(options).unwrap()
    }

    /// Begins a transaction that is left alone.
    fn begin(all: &Arc<Transactions>, id: &str) {
        let (sender, initialised) = channel();
        let reply = Box::new(move |producer| sender.send(producer).unwrap());
        all.initialise(id, TIMEOUT_MS, None, reply);
        let producer: Producer = initialised.recv().unwrap().unwrap();
        let (sender, entered) = channel();
        let partitions = Partitions::from([("t".to_owned(), BTreeSet::from([0]))]);
        all.enter(id, producer, partitions, Some(2), move |entered| {
            sender.send(entered.map(|_| ())).unwrap();
        });
        entered.recv().unwrap().unwrap();
    }

    fn state(all: &Arc<Transactions>, id: &str) -> TransactionState {
        let (sender, found) = channel();
        all.find(id, move |state| sender.send(state).unwrap());
        found.recv().unwrap().unwrap().state
    }

    /// Looks for what has timed out, as the timer does.
    fn check_timeouts(all: &Transactions) {
        all.logs().iter().for_each(|log| log.run(|shard| shard.unwrap().abort_timed_out()));
    }

    /// Looks for what has timed out, and waits until it is aborted.
    fn is_aborted(all: &Arc<Transactions>, id: &str) -> bool {
        check_timeouts(all);
        let deadline = Instant::now() + Duration::from_secs(300);
        while state(all, id) == TransactionState::PrepareAbort {
            assert!(Instant::now() < deadline, "the transaction does not end");
            std::thread::sleep(Duration::from_millis(1));
        }
        state(all, id) == TransactionState::CompleteAbort
    }

    #[test]
    fn a_transaction_ends_when_its_time_has_passed_whatever_happens_to_the_date() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), TestClock::new());
        let server = start(dir.path(), &clock);
        let all = &server.broker().transactions;
        // An hour back, and right again.
        clock.set_date(-3_600_000);
        begin(all, "a");
        clock.set_date(3_600_000);
        begin(all, "b");
        assert!(!is_aborted(all, "a") && !is_aborted(all, "b"));
        clock.pass(Duration::from_secs(59));
        assert!(!is_aborted(all, "a") && !is_aborted(all, "b"));
        clock.pass(Duration::from_secs(1));
        assert!(is_aborted(all, "a") && is_aborted(all, "b"));
        server.stop().unwrap();
    }

    #[test]
    fn a_transaction_that_outlives_a_restart_has_what_is_left_of_its_time() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), TestClock::new());
        let server = start(dir.path(), &clock);
        begin(&server.broker().transactions, "a");
        clock.pass(Duration::from_secs(40));
        server.stop().unwrap();

        let server = start(dir.path(), &clock);
        let all = &server.broker().transactions;
        assert!(state(all, "a") == TransactionState::Ongoing && !is_aborted(all, "a"));
        clock.pass(Duration::from_secs(20));
        assert!(is_aborted(all, "a"));
        server.stop().unwrap();
    }

    #[test]
    fn ids_that_nobody_uses_are_forgotten_and_open_transactions_are_not() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), TestClock::new());
        let server = start(dir.path(), &clock);
        let all = &server.broker().transactions;
        begin(all, "a");
        clock.pass(Duration::from_secs(60));
        assert!(is_aborted(all, "a"));
        begin(all, "open");
        let known = || {
            expire_ids(all);
            let (sender, found) = channel();
            all.all(|id, _| Some(id.to_owned()), move |all| sender.send(all).unwrap());
            let mut known = found.recv().unwrap().unwrap();
            known.sort();
            known
        };
        // The clock was wrong until now.
        clock.set_date(30 * 24 * 60 * 60 * 1000);
        assert_eq!(known(), ["a", "open"]);
        clock.pass(all.context.options.transactional_id_expiration);
        assert_eq!(known(), ["open"]);
        server.stop().unwrap();
    }
}
