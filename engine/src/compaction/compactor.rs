//! Chooses the next partition to compact, and throttles compaction. Kafka's class for this is `LogCleanerManager`.
//!
//! One run at a time: the memory for keys is one budget. The dirtiest partition goes first, of those
//! whose ratio is over their `min_cleanable_dirty_ratio` or whose records wait for too long (Kafka
//! `LogCleanerManager.grabFilthiestCompactedLog`).

#![forbid(unsafe_code)]

use super::plan::Plan;
use super::transactions::last_stable_offset;
use super::{CleanerContext, CompactionRun, CompactionTarget, Outcome, compact};
use crate::config::COMPACTION_MEMORY_BYTES;
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::io::{Clock, Disk, free_memory_bytes};
use crate::schedule::{Job, Schedule};
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

/// Bytes after which a run without a limit gives its core away once, some 4 ms of work: more often, on
/// a machine where others are always ready, it would be their turn most of the time.
const YIELD_BYTES: u64 = 4 << 20;
/// A run that is too fast rests no shorter than this.
const REST_MIN: Duration = Duration::from_millis(1);
/// Times a run begins anew because the log was cut under it.
const TRIES: u32 = 8;

/// Compacts the partitions of a directory.
pub(crate) struct Compactor {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    /// As it is set.
    memory_bytes: u64,
    /// Of them in use.
    map_bytes: AtomicU64,
    throttle: Throttle,
    store_points: Box<dyn Fn() -> Result<()> + Send + Sync>,
    /// Held while a partition is compacted.
    running: Mutex<()>,
    schedule: Arc<Schedule>,
    /// Runs that callers wait for; `None` while no thread would do them.
    asked: Mutex<Option<VecDeque<CompactionRequest>>>,
    round: Mutex<CleanerRound>,
}

/// A partition that a caller waits for.
struct CompactionRequest {
    target: Box<dyn CompactionTarget>,
    answer: SyncSender<Result<CompactionRun>>,
}

/// One round of the cleaner over all partitions.
#[derive(Default)]
struct CleanerRound {
    /// When the next one begins.
    at: Duration,
    /// Partitions that could not be compacted further in this one.
    done: BTreeSet<TopicPartition>,
}

/// Keeps a rate, and ends a run when it is time to stop.
pub(crate) struct Throttle {
    clock: Arc<dyn Clock>,
    schedule: Arc<Schedule>,
    bytes_per_s: u64,
    pace: Mutex<Pace>,
}

#[derive(Default)]
struct Pace {
    /// From when on `bytes` were spent.
    since: Duration,
    bytes: u64,
    unyielded: u64,
}

impl Throttle {
    /// Counts bytes that were read or written, and rests if that was too fast.
    ///
    /// # Errors
    /// [`Error::Closed`] when it is time to stop.
    pub(crate) fn spend(&self, bytes: u64) -> Result<()> {
        if self.schedule.is_stopping() {
            return Err(Error::Closed { what: "the engine".into() });
        }
        let mut pace = self.pace.lock();
        pace.bytes += bytes;
        pace.unyielded += bytes;
        if self.bytes_per_s > 0 {
            let due = Duration::from_secs_f64(ratio(pace.bytes, self.bytes_per_s));
            let rest = (pace.since + due).saturating_sub(self.clock.monotonic());
            if rest >= REST_MIN {
                self.schedule.rest(rest);
            }
        } else if pace.unyielded >= YIELD_BYTES {
            pace.unyielded = 0;
            drop(pace);
            std::thread::yield_now();
        }
        Ok(())
    }

    /// A run begins: time that passed before it is not its own.
    fn begin(&self) {
        let mut pace = self.pace.lock();
        pace.since = self.clock.monotonic();
        pace.bytes = 0;
    }
}

fn note(target: &dyn CompactionTarget, kind: EventKind, text: &dyn std::fmt::Display) {
    let shared = target.shared();
    shared.space.events.note_of(&shared.name, kind, text);
}

/// So little memory is taken without asking the kernel how much is free, which costs more than a small run.
const SMALL_MAP_BYTES: u64 = 1 << 20;

/// Memory for the keys of one run. With too little of it a run takes more passes over the log, and with too much the kernel
/// ends a process: so never more than half of what is free. The default is a beginning, from which it goes up to an eighth
/// of what is free; what somebody has set is the most.
fn memory_of_run(set: u64, free: Option<u64>) -> u64 {
    let Some(free) = free else { return set };
    let wanted = if set == COMPACTION_MEMORY_BYTES { set.max(free / 8) } else { set };
    wanted.min(free / 2)
}

#[expect(clippy::cast_precision_loss, reason = "a rate needs no more than 53 bits")]
fn ratio(bytes: u64, per_s: u64) -> f64 {
    bytes as f64 / per_s as f64
}

impl Compactor {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        schedule: Arc<Schedule>,
        memory_bytes: u64,
        bytes_per_s: u64,
        store_points: Box<dyn Fn() -> Result<()> + Send + Sync>,
    ) -> Compactor {
        let throttle = Throttle {
            clock: Arc::clone(&clock),
            schedule: Arc::clone(&schedule),
            bytes_per_s,
            pace: Mutex::default(),
        };
        Compactor {
            disk,
            clock,
            memory_bytes,
            map_bytes: AtomicU64::new(0),
            throttle,
            store_points,
            running: Mutex::default(),
            schedule,
            asked: Mutex::new(None),
            round: Mutex::default(),
        }
    }

    /// Bytes of memory of the map of keys that is in use.
    pub(crate) fn map_bytes(&self) -> u64 {
        self.map_bytes.load(Ordering::Relaxed)
    }

    /// Now, Unix ms.
    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    /// Compacts all of a partition that can be, now. Waits for a run that is under way.
    pub(crate) fn compact_now(&self, target: Box<dyn CompactionTarget>) -> Result<CompactionRun> {
        let shared = target.shared();
        if !shared.config.load().cleanup_policy.compacts() {
            return Err(Error::Config {
                key: "cleanup_policy",
                reason: format!(
                    "{} is not a compacted topic; this setting, Kafka's cleanup.policy, makes it one: compact",
                    shared.name
                ),
            });
        }
        let mut asked = self.asked.lock();
        let Some(waiting) = asked.as_mut() else {
            drop(asked);
            return self.run_asked(target.as_ref());
        };
        let (answer, answered) = sync_channel(1);
        waiting.push_back(CompactionRequest { target, answer });
        drop(asked);
        self.schedule.hurry(Job::Compact);
        answered.recv().unwrap_or_else(|_| Err(Error::Closed { what: "the engine".into() }))
    }

    fn run_asked(&self, target: &dyn CompactionTarget) -> Result<CompactionRun> {
        let _running = self.running.lock();
        target.sync_sealed()?;
        self.run(target)
    }

    /// Compacts one partition, and records the result.
    fn run(&self, target: &dyn CompactionTarget) -> Result<CompactionRun> {
        self.throttle.begin();
        let free = (self.memory_bytes > SMALL_MAP_BYTES).then(free_memory_bytes).flatten();
        let tools = CleanerContext {
            disk: self.disk.as_ref(),
            memory_bytes: memory_of_run(self.memory_bytes, free),
            map_bytes: &self.map_bytes,
            throttle: &self.throttle,
            now_ms: self.now_ms(),
            store_points: &*self.store_points,
        };
        for _ in 0..TRIES {
            match compact(target, &tools) {
                Ok(Outcome::Stale) => {}
                Ok(Outcome::Done(run)) => {
                    let run = CompactionRun { finished_ms: self.now_ms(), ..run };
                    target.status_cell().succeeded(run);
                    if run.passes > 0 {
                        let (read, written) = (run.bytes_read, run.bytes_written);
                        let text = format_args!("{read} bytes became {written}");
                        note(target, EventKind::CompactionFinished, &text);
                    }
                    return Ok(run);
                }
                Err(error) => {
                    let partition = &target.shared().name;
                    tracing::warn!(%partition, %error, "compaction failed");
                    target.status_cell().failed(&error);
                    target.shared().note_error(&error);
                    note(target, EventKind::CompactionFailed, &error);
                    return Err(error);
                }
            }
        }
        // The log was truncated during every try.
        Err(Error::Busy { partition: target.shared().name.to_string(), queued: 0 })
    }

    /// From now on a thread does what callers ask for, by [`Compactor::work`]; the first round comes after `interval`.
    pub(crate) fn begin(&self, interval: Duration) {
        self.asked.lock().get_or_insert_default();
        self.round.lock().at = self.clock.monotonic() + interval;
        self.schedule.add_after(Job::Compact, interval);
    }

    /// True if a thread does it.
    pub(crate) fn has_begun(&self) -> bool {
        self.asked.lock().is_some()
    }

    /// No thread does it any more. Callers that wait are told that the engine is closed.
    pub(crate) fn end(&self) {
        drop(self.asked.lock().take());
    }

    /// Does what callers wait for, then compacts the dirtiest partition if it is time. Gives when there is more to do.
    pub(crate) fn work(
        &self,
        interval: Duration,
        partitions: impl FnOnce() -> Vec<Box<dyn CompactionTarget>>,
    ) -> Duration {
        while let Some(CompactionRequest { target, answer }) = self.next_asked() {
            let done = self.run_asked(target.as_ref());
            // Before the answer: the caller finds the partition unused. It may have gone meanwhile.
            drop(target);
            let _ = answer.send(done);
        }
        let mut round = self.round.lock();
        let now = self.clock.monotonic();
        if now < round.at {
            // A caller that asks for one partition does not ask for the others.
            return round.at - now;
        }
        let Some(target) = self.dirtiest(partitions(), &round.done) else {
            *round = CleanerRound { at: now + interval, done: BTreeSet::new() };
            return interval;
        };
        let running = self.running.lock();
        let run = self.run(target.as_ref());
        drop(running);
        // An error is in the partition's status.
        if run.is_err() || run.is_ok_and(|run| run.passes == 0) {
            round.done.insert(target.shared().name.clone());
        }
        Duration::ZERO
    }

    fn next_asked(&self) -> Option<CompactionRequest> {
        self.asked.lock().as_mut()?.pop_front()
    }

    /// The partition that is compacted next.
    fn dirtiest(
        &self,
        partitions: Vec<Box<dyn CompactionTarget>>,
        done: &BTreeSet<TopicPartition>,
    ) -> Option<Box<dyn CompactionTarget>> {
        let now_ms = self.now_ms();
        let mut best: Option<(f64, Box<dyn CompactionTarget>)> = None;
        for target in partitions {
            let shared = target.shared();
            let compacts = shared.config.load().cleanup_policy.compacts();
            if !compacts || target.status_cell().is_uncleanable() || done.contains(&shared.name) {
                continue;
            }
            let segments = shared.segments.load_full();
            let bound = shared.offsets.synced().min(last_stable_offset(shared));
            let plan = match Plan::make(shared, &segments, bound, now_ms) {
                Ok(plan) => plan,
                Err(error) => {
                    target.status_cell().failed(&error);
                    continue;
                }
            };
            let ratio = plan.dirty_ratio();
            if plan.is_due(shared) && best.as_ref().is_none_or(|(most, _)| ratio > *most) {
                best = Some((ratio, target));
            }
        }
        best.map(|(_, target)| target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_takes_as_much_memory_as_is_free_and_never_more_than_half_of_it() {
        let (default, mib, gib) = (COMPACTION_MEMORY_BYTES, 1 << 20, 1 << 30);
        for (set, free, expected) in [
            (default, Some(40 * mib), 20 * mib),
            (default, Some(gib), 128 * mib),
            (default, Some(16 * gib), 2 * gib),
            (default, None, default),
            (8 * mib, Some(16 * gib), 8 * mib),
            (4 * gib, Some(2 * gib), gib),
        ] {
            assert_eq!(memory_of_run(set, free), expected, "{set} {free:?}");
        }
    }
}
