//! The waits on one partition, ordered by the offset or byte count that each waits for. Kafka's class for this is
//! `DelayedOperationPurgatory`.
//!
//! Thousands of waits may be for records that come much later. An append compares one number for all of them, and calls only those that are
//! due. Each is called once, and registers again if it has to.
//!
//! No notification is lost: a watcher registers before it checks its condition, and the writer moves the measure before it checks the
//! lists. Both have a full fence in between.

#![forbid(unsafe_code)]

use crate::error::Error;
use crate::memory;
use crate::planted::{Bug, planted};
use crate::sync::{AtomicI64, Mutex, MutexGuard, Ordering, fence};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

/// What moves in a partition, and can be waited for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Measure {
    LogEnd,
    HighWatermark,
    LastStable,
    /// Bytes that were appended since the log was opened.
    Appended,
    Durable,
}

const MEASURES: [Measure; 5] = [
    Measure::LogEnd,
    Measure::HighWatermark,
    Measure::LastStable,
    Measure::Appended,
    Measure::Durable,
];

/// The callback of a wait. It is called on the thread that moved the measure, which holds no lock of the partition's watchers then. It must
/// not block, and may register again.
pub(crate) trait Watcher: Send + Sync {
    /// The measure was reached, or something else has changed that the watcher has to check. `token` is that of the wait.
    fn on_reached(self: Arc<Self>, token: u64);

    /// The partition failed: what it waits for may never come. False if the wait is over.
    fn on_failed(&self, error: &Error) -> bool;

    /// The partition was deleted or closed, and every call to it says so from now on.
    fn on_ended(&self, error: &Error);

    /// True if the wait with this token is for nobody any more.
    fn is_over(&self, token: u64) -> bool;
}

/// A wait for one measure.
struct Wait {
    until: i64,
    token: u64,
    watcher: Arc<dyn Watcher>,
}

impl PartialEq for Wait {
    fn eq(&self, other: &Wait) -> bool {
        self.until == other.until
    }
}

impl Eq for Wait {}

impl PartialOrd for Wait {
    fn partial_cmp(&self, other: &Wait) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Wait {
    fn cmp(&self, other: &Wait) -> std::cmp::Ordering {
        self.until.cmp(&other.until)
    }
}

/// Waits for one measure, the nearest first.
struct List {
    waits: BinaryHeap<Reverse<Wait>>,
    /// At this length the finished waits are purged, so that the cost of a purge is spread over the waits that were added since the last
    /// one.
    full_at: usize,
}

/// Waits that a list may have though they are over.
const KEPT: usize = 64;

/// Where nothing ever comes: `i64::MAX` says that nobody waits.
const FAR: i64 = i64::MAX - 1;

/// The watchers of one partition.
pub(crate) struct Watchers {
    /// Where the nearest wait of each measure ends; `i64::MAX` if nobody waits.
    next: [AtomicI64; 5],
    lists: Mutex<Lists>,
}

#[derive(Default)]
struct Lists {
    each: [List; 5],
    /// Nothing moves any more.
    ended: Option<Arc<Error>>,
}

impl Lists {
    fn list(&mut self, measure: Measure) -> &mut List {
        let [log_end, high_watermark, last_stable, appended, durable] = &mut self.each;
        match measure {
            Measure::LogEnd => log_end,
            Measure::HighWatermark => high_watermark,
            Measure::LastStable => last_stable,
            Measure::Appended => appended,
            Measure::Durable => durable,
        }
    }
}

impl List {
    fn nearest(&self) -> i64 {
        self.waits.peek().map_or(i64::MAX, |Reverse(wait)| wait.until)
    }

    fn forget_over(&mut self) {
        self.waits.retain(|Reverse(wait)| !wait.watcher.is_over(wait.token));
        self.full_at = KEPT.max(2 * self.waits.len());
        self.waits.shrink_to(self.full_at);
    }
}

impl Default for List {
    fn default() -> List {
        List { waits: BinaryHeap::new(), full_at: KEPT }
    }
}

impl Default for Watchers {
    fn default() -> Watchers {
        let next = MEASURES.map(|_| AtomicI64::new(i64::MAX));
        Watchers { next, lists: Mutex::new(Lists::default()) }
    }
}

impl Watchers {
    /// Bytes of memory beside itself.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.lists().each.iter().map(|list| memory::array::<Wait>(list.waits.capacity())).sum()
    }

    /// What can be read has moved. `now` says where a measure is.
    #[inline]
    pub(crate) fn notify(&self, now: impl Fn(Measure) -> i64) {
        if !planted(Bug::NotifyWithoutFence) {
            fence(Ordering::SeqCst);
        }
        let [log_end, high_watermark, last_stable, appended, _] = &self.next;
        let nearest = [log_end, high_watermark, last_stable, appended];
        if nearest.iter().all(|next| next.load(Ordering::Relaxed) == i64::MAX) {
            return;
        }
        for measure in
            [Measure::LogEnd, Measure::HighWatermark, Measure::LastStable, Measure::Appended]
        {
            self.call_reached(measure, &now);
        }
    }

    /// The durable offset has moved.
    pub(crate) fn notify_durable(&self, now: impl Fn(Measure) -> i64) {
        if !planted(Bug::NotifyWithoutFence) {
            fence(Ordering::SeqCst);
        }
        self.call_reached(Measure::Durable, &now);
    }

    fn call_reached(&self, measure: Measure, now: &impl Fn(Measure) -> i64) {
        let next = self.next(measure).load(Ordering::Relaxed);
        if next == i64::MAX || next > now(measure) {
            return;
        }
        let mut reached = Vec::new();
        let mut lists = self.lists();
        let now = now(measure);
        let waits = &mut lists.list(measure).waits;
        while waits.peek().is_some_and(|Reverse(wait)| wait.until <= now) {
            reached.extend(waits.pop());
        }
        if waits.is_empty() {
            waits.shrink_to(KEPT);
        }
        self.set_next(measure, &mut lists);
        drop(lists);
        for Reverse(wait) in reached {
            wait.watcher.on_reached(wait.token);
        }
    }

    /// Has a watcher called when a measure is at `until`. False if it is there already: then it looks for itself, and may be
    /// called as well.
    pub(crate) fn wait(
        &self,
        watcher: &Arc<dyn Watcher>,
        token: u64,
        (measure, until): (Measure, i64),
        now: impl Fn(Measure) -> i64,
    ) -> bool {
        let until = until.min(FAR);
        let mut lists = self.lists();
        if let Some(error) = lists.ended.clone() {
            drop(lists);
            watcher.on_ended(&error);
            return true;
        }
        let list = lists.list(measure);
        if list.waits.len() >= list.full_at {
            list.forget_over();
        }
        list.waits.push(Reverse(Wait { until, token, watcher: Arc::clone(watcher) }));
        self.set_next(measure, &mut lists);
        drop(lists);
        if !planted(Bug::WatchWithoutFence) {
            fence(Ordering::SeqCst);
        }
        now(measure) < until
    }

    /// Calls all watchers, because records were deleted or truncated. Each checks its own condition.
    pub(crate) fn call_all(&self) {
        for Reverse(wait) in self.take_all() {
            wait.watcher.on_reached(wait.token);
        }
    }

    /// Reports a failure of the partition to its watchers, and ends the waits that can no longer be met.
    pub(crate) fn fail(&self, error: &Error, now: impl Fn(Measure) -> i64) {
        if self.has_nobody() {
            return;
        }
        for measure in MEASURES {
            let mut lists = self.lists();
            let waits = std::mem::take(&mut lists.list(measure).waits);
            self.set_next(measure, &mut lists);
            drop(lists);
            for Reverse(wait) in waits {
                if wait.watcher.on_failed(error)
                    && !self.wait(&wait.watcher, wait.token, (measure, wait.until), &now)
                {
                    wait.watcher.on_reached(wait.token);
                }
            }
        }
    }

    /// Ends all waits, and those that are registered later.
    pub(crate) fn end(&self, error: Error) {
        let error = Arc::new(error);
        self.lists().ended = Some(Arc::clone(&error));
        for Reverse(wait) in self.take_all() {
            wait.watcher.on_ended(&error);
        }
    }

    /// Purges the finished waits.
    pub(crate) fn forget_over(&self) {
        if !self.has_nobody() {
            let mut lists = self.lists();
            lists.each.iter_mut().for_each(List::forget_over);
            MEASURES.iter().for_each(|measure| self.set_next(*measure, &mut lists));
        }
    }

    fn take_all(&self) -> Vec<Reverse<Wait>> {
        fence(Ordering::SeqCst);
        if self.has_nobody() {
            return Vec::new();
        }
        let mut lists = self.lists();
        let each = lists.each.iter_mut();
        let taken = each.flat_map(|list| std::mem::take(&mut list.waits)).collect();
        MEASURES.iter().for_each(|measure| self.set_next(*measure, &mut lists));
        taken
    }

    fn lists(&self) -> MutexGuard<'_, Lists> {
        self.lists.lock()
    }

    fn set_next(&self, measure: Measure, lists: &mut Lists) {
        self.next(measure).store(lists.list(measure).nearest(), Ordering::Relaxed);
    }

    fn has_nobody(&self) -> bool {
        self.next.iter().all(|next| next.load(Ordering::Relaxed) == i64::MAX)
    }

    fn next(&self, measure: Measure) -> &AtomicI64 {
        let [log_end, high_watermark, last_stable, appended, durable] = &self.next;
        match measure {
            Measure::LogEnd => log_end,
            Measure::HighWatermark => high_watermark,
            Measure::LastStable => last_stable,
            Measure::Appended => appended,
            Measure::Durable => durable,
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicU64;

    #[derive(Default)]
    struct Counting {
        calls: AtomicU64,
    }

    impl Watcher for Counting {
        fn on_reached(self: Arc<Self>, _token: u64) {
            self.calls.fetch_add(1, Ordering::Relaxed);
        }

        fn on_failed(&self, _error: &Error) -> bool {
            true
        }

        fn on_ended(&self, _error: &Error) {}

        fn is_over(&self, token: u64) -> bool {
            token == 0
        }
    }

    #[test]
    fn only_those_are_called_whose_turn_it_is_and_what_is_over_goes() {
        let (watchers, counting) = (Watchers::default(), Arc::new(Counting::default()));
        let watcher = Arc::clone(&counting) as Arc<dyn Watcher>;
        let calls = |log_end: i64| {
            watchers.notify(|_| log_end);
            counting.calls.swap(0, Ordering::Relaxed)
        };
        for until in (1..=1_000).rev() {
            assert!(watchers.wait(&watcher, 1, (Measure::LogEnd, until), |_| 0));
        }
        assert_eq!([0, 1, 1, 10, 1_000].map(calls), [0, 1, 0, 9, 990]);
        assert!(!watchers.wait(&watcher, 1, (Measure::LogEnd, 5), |_| 5), "it is there already");
        assert_eq!(calls(5), 1);
        for until in 1..100_000 {
            watchers.wait(&watcher, 0, (Measure::Durable, until), |_| 0);
        }
        assert!(watchers.memory_bytes() < 10_000, "waits that are over take memory");
        watchers.forget_over();
        assert!(watchers.has_nobody());
    }
}

#[cfg(all(test, loom))]
mod loom_tests {
    use super::*;
    use crate::planted::plant;
    use crate::sync::AtomicBool;

    /// Who waits for the log end to move from 0.
    struct Waiting {
        has_seen: AtomicBool,
    }

    impl Watcher for Waiting {
        fn on_reached(self: Arc<Self>, _token: u64) {
            self.has_seen.store(true, Ordering::Relaxed);
        }

        fn on_failed(&self, _error: &Error) -> bool {
            true
        }

        fn on_ended(&self, _error: &Error) {}

        fn is_over(&self, _token: u64) -> bool {
            false
        }
    }

    /// One thread moves the log end and notifies, while the other begins to wait.
    fn no_move_goes_unseen(bug: Option<Bug>) {
        plant(bug);
        loom::model(|| {
            let log_end = Arc::new(AtomicI64::new(0));
            let watchers = Arc::new(Watchers::default());
            let waiting = Arc::new(Waiting { has_seen: AtomicBool::new(false) });
            let (moved, notified) = (Arc::clone(&log_end), Arc::clone(&watchers));
            let mover = loom::thread::spawn(move || {
                moved.store(1, Ordering::Relaxed);
                notified.notify(|_| moved.load(Ordering::Relaxed));
            });
            let watcher: Arc<dyn Watcher> = Arc::clone(&waiting) as Arc<dyn Watcher>;
            let now = |_| log_end.load(Ordering::Relaxed);
            if !watchers.wait(&watcher, 0, (Measure::LogEnd, 1), now) {
                waiting.has_seen.store(true, Ordering::Relaxed);
            }
            mover.join().unwrap();
            assert!(waiting.has_seen.load(Ordering::Relaxed), "a wake-up is lost");
        });
    }

    #[test]
    fn loom_watchers_lose_no_wake_up() {
        no_move_goes_unseen(None);
    }

    #[test]
    #[should_panic(expected = "a wake-up is lost")]
    fn loom_watchers_twin_that_notifies_without_a_fence_is_caught() {
        no_move_goes_unseen(Some(Bug::NotifyWithoutFence));
    }

    #[test]
    #[should_panic(expected = "a wake-up is lost")]
    fn loom_watchers_twin_that_watches_without_a_fence_is_caught() {
        no_move_goes_unseen(Some(Bug::WatchWithoutFence));
    }
}
