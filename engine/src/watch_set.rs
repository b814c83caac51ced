//! Lists the partitions that have changed among many that seldom do, as epoll does for descriptors. A long poll looks at all its partitions
//! each time that it is armed. A watch is made once, and costs nothing until its partition changes.

#![forbid(unsafe_code)]

use crate::error::Error;
use crate::log::{Isolation, LogShared, Measure, Watcher};
use crate::longpoll::Disarm;
use crate::partition::Partition;
use crate::sync::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A list of changed partitions, for a reader of many partitions of which most are idle, such as a fetch session.
///
/// The reader fetches from the busy ones, and waits for them by a long poll. It watches the others, and has their changes end that poll.
#[derive(Default)]
pub struct WatchSet(Arc<Mutex<Changes>>);

#[derive(Default)]
struct Changes {
    tokens: Vec<u64>,
    /// The long poll that the next change ends.
    poll: Option<Disarm>,
}

/// Watches one partition until it changes or this is dropped. The partition is not parked meanwhile.
#[must_use = "a watch ends when it is dropped"]
pub struct Watch {
    entry: Arc<Entry>,
    _log: Arc<LogShared>,
}

/// What a partition keeps of a watch.
struct Entry {
    changes: Arc<Mutex<Changes>>,
    token: u64,
    is_over: AtomicBool,
}

impl WatchSet {
    /// Lists `token` once, when the partition changes: there is more to read with this isolation, the high watermark or the log start
    /// offset moves, or the log is truncated, fails or is closed. `None` if the partition is parked or closed.
    ///
    /// Only later changes count. So compare the partition's offsets with those that you know *after* this call.
    pub fn watch(&self, partition: &Partition, isolation: Isolation, token: u64) -> Option<Watch> {
        let log = partition.log_if_awake()?;
        let (changes, is_over) = (Arc::clone(&self.0), AtomicBool::new(false));
        let entry = Arc::new(Entry { changes, token, is_over });
        let watcher = Arc::clone(&entry) as Arc<dyn Watcher>;
        let limit = Some(Measure::from(isolation)).filter(|limit| *limit != Measure::HighWatermark);
        for measure in limit.into_iter().chain([Measure::HighWatermark]) {
            if !log.wait(&watcher, 0, (measure, log.measure(measure).saturating_add(1))) {
                entry.list();
            }
        }
        Some(Watch { entry, _log: log })
    }

    /// Takes the tokens that were listed since the last call. That of a watch which was dropped meanwhile may be among them.
    #[must_use]
    pub fn take(&self) -> Vec<u64> {
        std::mem::take(&mut self.0.lock().tokens)
    }

    /// Has the next change end a long poll, in place of the one that was given before. If a token is listed, the poll ends now.
    pub fn interrupt(&self, poll: Disarm) {
        let mut changes = self.0.lock();
        if changes.tokens.is_empty() {
            changes.poll = Some(poll);
        } else {
            drop(changes);
            poll.disarm();
        }
    }
}

impl Entry {
    fn list(&self) {
        if self.is_over.swap(true, Ordering::Relaxed) {
            return;
        }
        let mut changes = self.changes.lock();
        changes.tokens.push(self.token);
        let poll = changes.poll.take();
        // The poll's callback may take the tokens.
        drop(changes);
        poll.inspect(Disarm::disarm);
    }
}

impl Watcher for Entry {
    fn on_reached(self: Arc<Self>, _token: u64) {
        self.list();
    }

    fn on_failed(&self, _error: &Error) -> bool {
        self.list();
        false
    }

    fn on_ended(&self, _error: &Error) {
        self.list();
    }

    fn is_over(&self, _token: u64) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.entry.is_over.store(true, Ordering::Relaxed);
    }
}

impl std::fmt::Debug for WatchSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WatchSet").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for Watch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watch").field("token", &self.entry.token).finish_non_exhaustive()
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::{AppendOptions, Config, Engine, HighWatermark, Offset};
    use std::time::Duration;

    fn open(dir: &tempfile::TempDir, partitions: u32) -> (Engine, Vec<Partition>) {
        let mut config = Config::new(dir.path());
        config.partition.high_watermark = HighWatermark::SetByHost;
        let engine = Engine::open(config).unwrap();
        let partitions = engine.create_topic("t", partitions).unwrap();
        (engine, partitions)
    }

    fn append(partition: &Partition) {
        partition.append_records([(&b"k"[..], &b"v"[..])], AppendOptions::default()).unwrap();
    }

    #[test]
    fn each_kind_of_change_lists_its_partition_once() {
        let dir = tempfile::tempdir().unwrap();
        let ((engine, partitions), set) = (open(&dir, 2), WatchSet::default());
        let log = &partitions[0];
        let _idle = set.watch(&partitions[1], Isolation::LogEnd, 1).unwrap();
        let listed = |isolation, change: &dyn Fn()| {
            let _watch = set.watch(log, isolation, 7).unwrap();
            change();
            set.take()
        };
        assert_eq!(listed(Isolation::LogEnd, &|| (0..3).for_each(|_| append(log))), [7]);
        assert_eq!(listed(Isolation::HighWatermark, &|| append(log)), [0; 0], "it is uncommitted");
        assert_eq!(listed(Isolation::LogEnd, &|| _ = log.set_high_watermark(Offset(1))), [7]);
        assert_eq!(
            listed(Isolation::ReadCommitted, &|| _ = log.set_high_watermark(Offset(2))),
            [7]
        );
        assert_eq!(listed(Isolation::LogEnd, &|| _ = log.delete_records_over_pins(Offset(1))), [7]);
        assert_eq!(listed(Isolation::LogEnd, &|| _ = log.truncate(Offset(3))), [7]);
        drop(set.watch(log, Isolation::LogEnd, 8));
        append(log);
        assert_eq!(listed(Isolation::LogEnd, &|| engine.delete_partition("t", 0).unwrap()), [7]);
    }

    #[test]
    fn a_change_ends_the_long_poll_whether_it_comes_before_or_after() {
        let dir = tempfile::tempdir().unwrap();
        let ((engine, partitions), set) = (open(&dir, 1), WatchSet::default());
        let arm = || {
            let time = Duration::from_secs(3600);
            let (woken, disarm) = engine.arm_long_poll(&[], 1, time, Isolation::LogEnd).unwrap();
            set.interrupt(disarm);
            woken
        };
        let _watch = set.watch(&partitions[0], Isolation::LogEnd, 0).unwrap();
        let woken = arm();
        assert!(!woken.is_ready());
        append(&partitions[0]);
        assert!(woken.is_ready() && arm().is_ready());
        assert_eq!(set.take(), [0]);
        assert!(!arm().is_ready());
    }

    #[test]
    fn a_watched_partition_is_not_parked_and_a_parked_one_is_not_watched() {
        let dir = tempfile::tempdir().unwrap();
        let ((engine, partitions), set) = (open(&dir, 1), WatchSet::default());
        let watch = set.watch(&partitions[0], Isolation::LogEnd, 0).unwrap();
        assert_eq!(engine.park_idle(Duration::ZERO).unwrap(), 0);
        drop(watch);
        assert_eq!(engine.park_idle(Duration::ZERO).unwrap(), 1);
        assert!(set.watch(&partitions[0], Isolation::LogEnd, 0).is_none());
    }
}
