//! One partition of `__transaction_state`, with its transactional ids (Kafka's `TransactionStateManager`).
//!
//! The state in memory is ahead of the disk while writes are under way. Each write has the whole state of an id, and keeps the state before it until
//! it is committed or rolled back.

#![forbid(unsafe_code)]

use super::transaction::{self, Transaction};
use super::{markers, new_producer_id, record};
use crate::clock::{LastUse, Now};
use crate::collections::HashMap;
use crate::context::Context;
use crate::coordinator::{self, CoordinatorPartition, CoordinatorShard, WriteOutcome, records};
use crate::error::code_of;
use crate::groups::Groups;
use loglane::Partition;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Most transactional ids of all partitions together. A client that takes a new one each time would else fill the memory before they expire:
/// each needs some 300 bytes.
const IDS_MAX: usize = 10_000_000;

/// If the end of an open transaction is rolled back, the coordinator looks after this time whether the transaction has timed out.
const RETRY_BACKOFF_MS: i64 = 1_000;

/// One partition of `__transaction_state`, with its transactional ids.
pub(super) type TransactionPartition = CoordinatorPartition<TransactionShard>;

pub(super) type ShardContext<'a> = coordinator::ShardContext<'a, TransactionShard>;

#[derive(Default)]
pub(super) struct TransactionShard {
    ids: HashMap<Arc<str>, Entry>,
    /// Open transactions by when they time out, on the steady clock.
    open: BTreeSet<(i64, Arc<str>)>,
}

struct Entry {
    transaction: Arc<Transaction>,
    used: LastUse,
    /// When its open transaction times out, on the steady clock. It means nothing without one.
    ends_ms: i64,
    /// How many of its writes are not committed yet.
    writes: usize,
}

impl CoordinatorShard for TransactionShard {
    /// Groups learn here how a transaction ended in which they have committed offsets.
    type With = Arc<Groups>;

    fn load(context: &Context, partition: &Partition) -> Result<TransactionShard, Code> {
        Ok(TransactionShard::new(read(partition)?, context.now()))
    }

    /// Finishes transactions that were decided, and sees to it that open ones time out.
    fn on_loaded(shard: &mut ShardContext<'_>) {
        let ids = shard.state.ids.iter();
        let decided = ids.filter(|(_, entry)| entry.transaction.is_prepared());
        let decided = decided.map(|(id, entry)| (Arc::clone(id), Arc::clone(&entry.transaction)));
        for (id, transaction) in decided.collect::<Vec<_>>() {
            markers::finish(shard, &id, Transaction::clone(&transaction));
        }
        shard.schedule_timeout(i64::MIN);
    }

    /// Ends all transactions that are open or half finished. Nobody could end them later, and consumers of committed records would wait for
    /// ever. In a cluster the next coordinator goes on with them.
    fn on_unloaded(shard: &mut ShardContext<'_>) {
        let known = std::mem::take(shard.state);
        if shard.context.member.is_some() {
            return;
        }
        for (id, entry) in known.ids {
            let mut transaction = Transaction::clone(&entry.transaction);
            if transaction.state == transaction::TransactionState::Ongoing {
                transaction.abort(new_producer_id, shard.context.now_ms());
            }
            if transaction.is_prepared() {
                markers::finish(shard, &id, transaction);
            }
        }
    }

    /// Open transactions may have timed out.
    fn on_timer(shard: &mut ShardContext<'_>) {
        shard.abort_timed_out();
    }
}

impl ShardContext<'_> {
    /// The epoch of this coordinator, which markers have.
    pub(super) fn epoch(&self) -> i32 {
        self.leader().epoch()
    }

    /// Whether a transactional id may be added.
    pub(super) fn room(&self) -> Result<(), Code> {
        let limit = IDS_MAX / usize::try_from(self.partition.count()).unwrap_or(1).max(1);
        if self.state.ids.len() < limit {
            return Ok(());
        }
        tracing::warn!(
            limit,
            "a partition has too many transactional ids for a new one: transactional.id.expiration.ms says when they are forgotten"
        );
        Err(Code::PolicyViolation)
    }

    /// Takes over the new state of a transaction, and appends it. `settle` and `answer` are those of [`ShardContext::store`].
    pub(super) fn write(
        &mut self,
        id: &str,
        transaction: Transaction,
        now: Now,
        settle: impl FnOnce(&mut ShardContext<'_>, WriteOutcome) + Send + 'static,
        answer: impl FnOnce(&mut ShardContext<'_>, Result<(), Code>) + Send + 'static,
    ) {
        let change = (record::key(id), Some(record::value(&transaction)));
        let (id, before) = self.state.begin_write(id, Arc::new(transaction), now);
        let settle = move |shard: &mut ShardContext<'_>, outcome| {
            if outcome == WriteOutcome::RolledBack
                && before.as_ref().and_then(Entry::ends).is_some()
            {
                shard.set_timer(shard.now().steady_ms + RETRY_BACKOFF_MS);
            }
            shard.state.end_write(&id, before, outcome);
            settle(shard, outcome);
        };
        self.store(&[change], settle, answer);
    }

    /// Forgets transactional ids that nobody uses any more.
    pub(super) fn forget(&mut self, ids: &[Arc<str>]) {
        let changes: Vec<_> = ids.iter().map(|id| (record::key(id), None)).collect();
        let forgotten = ids.iter().filter_map(|id| self.state.ids.remove_entry(id));
        let forgotten: Vec<_> = forgotten.collect();
        let settle = move |shard: &mut ShardContext<'_>, outcome| {
            // A later check finds the ids again.
            if outcome == WriteOutcome::RolledBack {
                shard.state.ids.extend(forgotten);
            }
        };
        self.store(&changes, settle, |_, _| {});
    }
}

/// What the partition has of each id.
fn read(partition: &Partition) -> Result<HashMap<Arc<str>, Transaction>, Code> {
    let mut ids = HashMap::default();
    for stored in records(partition) {
        let stored = stored.map_err(|error| {
            tracing::error!(%error, "cannot read the state of transactions");
            code_of(&error)
        })?;
        let Some(id) = stored.key.as_deref().and_then(record::read_key) else {
            tracing::warn!(offset = %stored.offset, "a record of transactions has an unknown key");
            continue;
        };
        match stored.value.as_deref().map(record::read_value) {
            None => drop(ids.remove(id.as_str())),
            Some(Some(transaction)) => drop(ids.insert(Arc::from(id.as_str()), transaction)),
            Some(None) => {
                tracing::warn!(%id, offset = %stored.offset, "a record of a transaction is unreadable");
            }
        }
    }
    Ok(ids)
}

impl TransactionShard {
    fn new(ids: HashMap<Arc<str>, Transaction>, now: Now) -> TransactionShard {
        let mut known = TransactionShard::default();
        known.ids.reserve(ids.len());
        for (id, transaction) in ids {
            let timeout_ms = transaction.limit_ms().unwrap_or(0);
            // The date may have been set since, so it takes its own time at most.
            let left_ms = transaction.start_ms.saturating_add(timeout_ms) - now.date_ms;
            let ends_ms = now.steady_ms + left_ms.clamp(0, timeout_ms);
            let used = LastUse::stored(transaction.updated_ms);
            let entry = Entry { transaction: Arc::new(transaction), used, ends_ms, writes: 0 };
            known.put(id, entry);
        }
        known
    }

    pub(super) fn get(&self, id: &str) -> Option<&Transaction> {
        self.ids.get(id).map(|entry| &*entry.transaction)
    }

    /// Whether the disk knows that all of these are part of the open transaction.
    pub(super) fn has_on_disk(&self, id: &str, partitions: &super::Partitions) -> bool {
        let entry = self.ids.get(id);
        entry.is_some_and(|entry| entry.is_quiet() && entry.transaction.has_all(partitions))
    }

    /// What `select` makes of each id.
    pub(super) fn find<T>(&self, select: impl Fn(&str, &Transaction) -> Option<T>) -> Vec<T> {
        self.ids.iter().filter_map(|(id, entry)| select(id, &entry.transaction)).collect()
    }

    /// Open transactions that have timed out.
    pub(super) fn timed_out(&self, steady_ms: i64) -> impl Iterator<Item = &Arc<str>> {
        self.open.iter().take_while(move |(ends_ms, _)| *ends_ms <= steady_ms).map(|(_, id)| id)
    }

    /// When the next open transaction times out, of those that end after this.
    pub(super) fn next_due_ms(&self, after_ms: i64) -> i64 {
        let mut open = self.open.iter().map(|(ends_ms, _)| *ends_ms);
        open.find(|ends_ms| *ends_ms > after_ms).unwrap_or(i64::MAX)
    }

    /// Ids that nobody has used for so long.
    pub(super) fn unused(&self, now: Now, expiration_ms: i64) -> Vec<Arc<str>> {
        let is_unused = |entry: &Entry| {
            entry.is_quiet()
                && entry.transaction.may_expire()
                && entry.used.age_ms(now) >= expiration_ms
        };
        let unused = self.ids.iter().filter(|(_, entry)| is_unused(entry));
        unused.map(|(id, _)| Arc::clone(id)).collect()
    }

    /// A write begins. Returns the id, and what it had before.
    fn begin_write(
        &mut self,
        id: &str,
        transaction: Arc<Transaction>,
        now: Now,
    ) -> (Arc<str>, Option<Entry>) {
        let (id, before) =
            self.take(id).map_or_else(|| (Arc::from(id), None), |(id, entry)| (id, Some(entry)));
        // The time of an open transaction counts from its beginning, and not from its last partition.
        let ends_ms = before.as_ref().and_then(Entry::ends);
        let ends_ms = ends_ms.unwrap_or(now.steady_ms + transaction.limit_ms().unwrap_or(0));
        let writes = 1 + before.as_ref().map_or(0, |before| before.writes);
        self.put(Arc::clone(&id), Entry { transaction, used: now.into(), ends_ms, writes });
        (id, before)
    }

    /// A write is committed, or the id gets back what it had before.
    fn end_write(&mut self, id: &str, before: Option<Entry>, outcome: WriteOutcome) {
        let Some(entry) = self.ids.get_mut(id) else { return };
        entry.writes -= 1;
        if outcome == WriteOutcome::RolledBack
            && let Some((id, undone)) = self.take(id)
            && let Some(before) = before
        {
            self.put(id, Entry { writes: undone.writes, ..before });
        }
    }

    fn take(&mut self, id: &str) -> Option<(Arc<str>, Entry)> {
        let (id, entry) = self.ids.remove_entry(id)?;
        if let Some(ends_ms) = entry.ends() {
            self.open.remove(&(ends_ms, Arc::clone(&id)));
        }
        Some((id, entry))
    }

    fn put(&mut self, id: Arc<str>, entry: Entry) {
        self.open.extend(entry.ends().map(|ends_ms| (ends_ms, Arc::clone(&id))));
        self.ids.insert(id, entry);
    }
}

impl Entry {
    /// When its open transaction times out, if it has one.
    fn ends(&self) -> Option<i64> {
        self.transaction.limit_ms().map(|_| self.ends_ms)
    }

    fn is_quiet(&self) -> bool {
        self.writes == 0
    }
}

#[cfg(test)]
mod tests {
    use super::super::Partitions;
    use super::*;

    const DATE_MS: i64 = 1_767_225_600_000;

    fn at(steady_ms: i64) -> Now {
        Now { steady_ms, date_ms: DATE_MS + steady_ms }
    }

    /// An id that was initialised, with a transaction of a second if it is open.
    fn transaction(opened_at: Option<Now>) -> Arc<Transaction> {
        let mut transaction = Transaction::new(5);
        transaction.initialise(1_000, None, || 6, DATE_MS).unwrap();
        if let Some(now) = opened_at {
            transaction.add(&Partitions::new(), 2, now.date_ms);
        }
        Arc::new(transaction)
    }

    #[test]
    fn an_open_transaction_is_late_when_its_own_time_is_over_whatever_the_date_is() {
        let mut known = TransactionShard::default();
        let open = transaction(Some(at(10)));
        let (id, before) = known.begin_write("a", Arc::clone(&open), at(10));
        known.end_write(&id, before, WriteOutcome::Committed(0));
        assert_eq!((known.timed_out(1_009).count(), known.next_due_ms(0)), (0, 1_010));
        // Another partition is added much later, when the clock was set back by an hour.
        let mut later = Transaction::clone(&open);
        later.add(&Partitions::new(), 2, DATE_MS - 3_600_000);
        let now = Now { steady_ms: 900, date_ms: DATE_MS - 3_600_000 };
        known.begin_write("a", Arc::new(later), now);
        assert_eq!((known.timed_out(1_009).count(), known.timed_out(1_010).count()), (0, 1));
        assert_eq!(known.next_due_ms(1_010), i64::MAX);
    }

    #[test]
    fn an_open_transaction_that_is_loaded_takes_its_own_time_at_most() {
        for (later_ms, left_ms) in [(400, 600), (5_000, 0), (-3_600_000, 1_000)] {
            let stored = Transaction::clone(&transaction(Some(at(0))));
            let ids = HashMap::from_iter([(Arc::from("a"), stored)]);
            let known =
                TransactionShard::new(ids, Now { steady_ms: 70, date_ms: DATE_MS + later_ms });
            assert_eq!(known.next_due_ms(i64::MIN), 70 + left_ms);
        }
    }

    #[test]
    fn after_writes_that_are_undone_an_id_is_what_the_log_has() {
        let mut known = TransactionShard::default();
        let (id, before) = known.begin_write("a", transaction(None), at(0));
        known.end_write(&id, before, WriteOutcome::RolledBack);
        assert!(known.get("a").is_none());

        let (empty, open) = (transaction(None), transaction(Some(at(5))));
        let [first, second, third] = [(&open, 5), (&empty, 6), (&open, 700)]
            .map(|(next, now_ms)| known.begin_write("a", Arc::clone(next), at(now_ms)).1);
        known.end_write(&id, first, WriteOutcome::Committed(0));
        known.end_write(&id, third, WriteOutcome::RolledBack);
        assert_eq!((known.get("a"), known.timed_out(i64::MAX).count()), (Some(&*empty), 0));
        known.end_write(&id, second, WriteOutcome::RolledBack);
        assert!(known.has_on_disk("a", &Partitions::new()));
        assert_eq!(known.timed_out(1_005).count(), 1, "it is open again, with its time");
    }
}
