//! Long polls: waiting until partitions have so many bytes to read, or a deadline passes.
//!
//! A poll is armed with all its partitions and wakes once. It waits on each partition for its share of the bytes that it
//! lacks: before one of them has that much more, all together cannot have enough. So appends do not look at polls that
//! wait for more. Deadlines are a job of the engine's timers.

#![forbid(unsafe_code)]

use crate::callback::EngineId;
use crate::error::{Error, Result};
use crate::io::Clock;
use crate::log::{Isolation, LogShared, Measure, Watcher};
use crate::offset::Offset;
use crate::partition::{Partition, Reached, Wait, Watched};
use crate::schedule::{Job, Schedule};
use crate::shard::{Pending, Promise, pending};
use crate::sync::{Mutex, MutexGuard};
use arc_swap::ArcSwapOption;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// What a long poll found when it woke.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Woken {
    /// Bytes that can be fetched from the offsets asked for.
    pub bytes: u64,
    /// The deadline passed before there was enough.
    pub timed_out: bool,
}

/// A log, and the offset from which records are wanted.
type Interest = (Arc<LogShared>, i64);

/// One waiting long poll. Kafka's class for this is `DelayedFetch`.
struct Poll {
    /// Let go of when it is over: its deadline may come much later.
    interests: ArcSwapOption<Vec<Interest>>,
    isolation: Isolation,
    bytes_min: u64,
    /// How often it has begun to wait: what earlier waits are called for says nothing.
    round: AtomicU64,
    promise: Mutex<Option<Promise<Woken>>>,
}

/// Where a log was before its bytes were counted.
#[derive(Clone, Copy)]
struct Mark {
    appended: i64,
    limit: i64,
}

/// The bytes that are available to a poll.
struct PollStatus {
    bytes: u64,
    /// One of the offsets cannot be read.
    fault: Option<Error>,
    marks: Vec<Mark>,
}

impl Poll {
    fn measure(&self) -> Measure {
        self.isolation.into()
    }

    fn find(&self, interests: &[Interest]) -> PollStatus {
        let mut found =
            PollStatus { bytes: 0, fault: None, marks: Vec::with_capacity(interests.len()) };
        for (log, offset) in interests {
            let appended = log.measure(Measure::Appended);
            found.marks.push(Mark { appended, limit: log.measure(self.measure()) });
            match log.bytes_from(*offset, self.isolation) {
                Ok(bytes) => found.bytes += bytes,
                Err(error) => found.fault = found.fault.or(Some(error)),
            }
        }
        found
    }

    /// Completes the poll if it has enough bytes or an error. Otherwise it registers the poll again.
    fn try_complete(self: Arc<Self>) {
        while let Some(interests) = self.interests.load_full() {
            let found = self.find(&interests);
            // The fetch that follows says what is wrong.
            if found.fault.is_some() || found.bytes >= self.bytes_min {
                drop(interests);
                return self.answer(Woken { bytes: found.bytes, timed_out: false });
            }
            if self.wait(&interests, &found) {
                return;
            }
        }
    }

    /// Waits on each log until it has its share of what is missing. False if one has it already.
    fn wait(self: &Arc<Self>, interests: &[Interest], found: &PollStatus) -> bool {
        let round = self.round.fetch_add(1, Ordering::Relaxed) + 1;
        let missing = self.bytes_min.saturating_sub(found.bytes);
        let share = missing.div_ceil(interests.len().max(1) as u64);
        let watcher = Arc::clone(self) as Arc<dyn Watcher>;
        interests
            .iter()
            .zip(&found.marks)
            .all(|((log, _), mark)| log.wait(&watcher, round, self.until(log, *mark, share)))
    }

    /// What has to come before a log can have `share` more bytes to read.
    fn until(&self, log: &LogShared, mark: Mark, share: u64) -> (Measure, i64) {
        let moves = (self.measure(), mark.limit.saturating_add(1));
        if share <= 1 {
            return moves;
        }
        // Written, and not to be read yet.
        let hidden = match self.isolation {
            Isolation::LogEnd => Ok(0),
            _ => log.bytes_from(mark.limit, Isolation::LogEnd),
        };
        match hidden {
            Ok(hidden) if hidden < share => {
                let more = i64::try_from(share - hidden).unwrap_or(i64::MAX);
                (Measure::Appended, mark.appended.saturating_add(more))
            }
            _ => moves,
        }
    }

    /// Wakes whoever waits, once.
    fn answer(&self, woken: Woken) {
        self.interests.store(None);
        // Not under the lock: whoever is told may ask whether it is over.
        let promise = self.promise().take();
        if let Some(promise) = promise {
            promise.answer(Ok(woken));
        }
    }

    fn promise(&self) -> MutexGuard<'_, Option<Promise<Woken>>> {
        self.promise.lock()
    }
}

impl Watcher for Poll {
    fn on_reached(self: Arc<Self>, token: u64) {
        if token == self.round.load(Ordering::Relaxed) {
            self.try_complete();
        }
    }

    fn on_failed(&self, _error: &Error) -> bool {
        // What is there can be read all the same.
        !Armed::is_over(self)
    }

    fn on_ended(&self, _error: &Error) {
        // The fetch that follows says that the partition is closed.
        self.answer(Woken { bytes: 0, timed_out: false });
    }

    fn is_over(&self, token: u64) -> bool {
        token != self.round.load(Ordering::Relaxed) || Armed::is_over(self)
    }
}

/// Has partitions tell a new poll what they get. It is over when it is answered, or nobody waits for it.
fn watch(
    engine: EngineId,
    interests: &[(Partition, Offset)],
    bytes_min: u64,
    isolation: Isolation,
    waits: bool,
) -> Result<(Arc<Poll>, Pending<Woken>)> {
    // They keep their logs: one that somebody waits for is not parked.
    let interests: Result<Vec<Interest>> =
        interests.iter().map(|(p, offset)| Ok((p.log()?, offset.0))).collect();
    let interests = Arc::new(interests?);
    let (promise, answer) = pending(engine);
    let poll = Arc::new(Poll {
        interests: ArcSwapOption::from(Some(Arc::clone(&interests))),
        isolation,
        bytes_min,
        round: AtomicU64::new(0),
        promise: Mutex::new(Some(promise)),
    });
    let found = poll.find(&interests);
    if let Some(fault) = found.fault {
        return Err(fault);
    }
    if found.bytes >= bytes_min || !waits {
        poll.answer(Woken { bytes: found.bytes, timed_out: found.bytes < bytes_min });
    } else if !poll.wait(&interests, &found) {
        Arc::clone(&poll).try_complete();
    }
    Ok((poll, answer))
}

/// Waits until there is something to fetch from an offset, or an error to be told.
pub(crate) fn wait_until_readable(
    partition: &Partition,
    from: Offset,
    isolation: Isolation,
) -> Result<()> {
    let shard = partition.shard_to_wait_for()?;
    let (_, answer) = watch(shard.engine, &[(partition.clone(), from)], 1, isolation, true)?;
    shard.wait(answer).map(drop)
}

/// A wait with a deadline.
trait Armed: Send + Sync {
    /// Its time is over. Nothing happens the second time.
    fn time_is_over(&self);
    /// True when nobody waits for it any more.
    fn is_over(&self) -> bool;
    /// The engine is closed: whoever waits is told so.
    fn close(&self);
}

impl Armed for Poll {
    fn time_is_over(&self) {
        if let Some(interests) = self.interests.load_full() {
            let found = self.find(&interests);
            drop(interests);
            self.answer(Woken { bytes: found.bytes, timed_out: found.bytes < self.bytes_min });
        }
    }

    fn is_over(&self) -> bool {
        let is_wanted = self.promise().as_ref().is_some_and(Promise::is_wanted);
        if !is_wanted {
            // Partitions that nobody waits for may be parked.
            self.interests.store(None);
        }
        !is_wanted
    }

    fn close(&self) {
        self.interests.store(None);
        // Dropped without an answer, it says that the engine is closed.
        let promise = self.promise().take();
        drop(promise);
    }
}

impl Armed for Wait {
    fn time_is_over(&self) {
        Wait::time_is_over(self);
    }

    fn is_over(&self) -> bool {
        Wait::is_over(self)
    }

    fn close(&self) {
        self.answer(Err(Error::Closed { what: "the engine".into() }));
    }
}

/// Ends a long poll, or a wait for an offset, before its time.
#[derive(Clone)]
pub struct Disarm(Weak<dyn Armed>);

impl Disarm {
    /// As if its time were over now; nothing if it has been answered.
    pub fn disarm(&self) {
        if let Some(armed) = self.0.upgrade() {
            armed.time_is_over();
        }
    }

    /// False when it has been answered.
    #[must_use]
    pub fn is_armed(&self) -> bool {
        self.0.upgrade().is_some_and(|armed| !armed.is_over())
    }
}

impl std::fmt::Debug for Disarm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Disarm").finish()
    }
}

/// Keeps the deadlines of all polls of an engine.
pub(crate) struct LongPolls {
    engine: EngineId,
    clock: Arc<dyn Clock>,
    timers: Arc<Schedule>,
    state: Mutex<PollTimers>,
}

#[derive(Default)]
struct PollTimers {
    deadlines: BinaryHeap<Reverse<Deadline>>,
    /// At this number of deadlines the finished ones are purged.
    forget_at: usize,
    stopped: bool,
}

struct Deadline {
    at: Duration,
    armed: Arc<dyn Armed>,
}

impl PartialEq for Deadline {
    fn eq(&self, other: &Deadline) -> bool {
        self.at == other.at
    }
}

impl Eq for Deadline {}

impl PartialOrd for Deadline {
    fn partial_cmp(&self, other: &Deadline) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Deadline {
    fn cmp(&self, other: &Deadline) -> std::cmp::Ordering {
        self.at.cmp(&other.at)
    }
}

impl LongPolls {
    pub(crate) fn new(engine: EngineId, clock: Arc<dyn Clock>, timers: Arc<Schedule>) -> LongPolls {
        LongPolls { engine, clock, timers, state: Mutex::default() }
    }

    pub(crate) fn arm(
        &self,
        interests: &[(Partition, Offset)],
        bytes_min: u64,
        timeout: Duration,
        isolation: Isolation,
    ) -> Result<(Pending<Woken>, Disarm)> {
        self.check_open()?;
        let waits = !timeout.is_zero();
        let (poll, answer) = watch(self.engine, interests, bytes_min, isolation, waits)?;
        Ok((answer, self.keep(poll, timeout)))
    }

    /// Tells when an offset of a partition has come so far, or the time is over.
    pub(crate) fn wait_for(
        &self,
        partition: &Partition,
        watched: Watched,
        target: Offset,
        timeout: Duration,
    ) -> Result<(Pending<Reached>, Disarm)> {
        self.check_open()?;
        let (wait, answer) = partition.wait_for(watched, target)?;
        if timeout.is_zero() {
            wait.time_is_over();
        }
        Ok((answer, self.keep(wait, timeout)))
    }

    /// Keeps what is armed until it is over or its time is.
    fn keep(&self, armed: Arc<dyn Armed>, timeout: Duration) -> Disarm {
        let disarm = Disarm(Arc::downgrade(&armed));
        if armed.is_over() {
            return disarm;
        }
        let at = self.clock.monotonic().saturating_add(timeout);
        let mut state = self.lock();
        if !state.stopped {
            let is_first = state.deadlines.peek().is_none_or(|Reverse(first)| at < first.at);
            state.deadlines.push(Reverse(Deadline { at, armed }));
            state.forget_most();
            drop(state);
            if is_first {
                self.timers.add(Job::Deadlines, at);
            }
        }
        disarm
    }

    /// Ends what is past its deadline. Gives how long the next one takes.
    pub(crate) fn run_due(&self) -> Option<Duration> {
        loop {
            let mut state = self.lock();
            let first = state.deadlines.peek().map(|Reverse(first)| first.at)?;
            let now = self.clock.monotonic();
            if first > now {
                return Some(first - now);
            }
            let due = state.deadlines.pop();
            drop(state);
            if let Some(Reverse(Deadline { armed, .. })) = due {
                armed.time_is_over();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, PollTimers> {
        self.state.lock()
    }

    fn check_open(&self) -> Result<()> {
        match self.lock().stopped {
            true => Err(Error::Closed { what: "the engine".into() }),
            false => Ok(()),
        }
    }

    /// Polls that wait are answered that the engine is closed.
    pub(crate) fn stop(&self) {
        let mut state = self.lock();
        state.stopped = true;
        let left = std::mem::take(&mut state.deadlines);
        drop(state);
        left.iter().for_each(|Reverse(deadline)| deadline.armed.close());
    }
}

impl PollTimers {
    /// Purges the deadlines of finished polls once they may be the majority. So the cost of a purge is spread over the polls that were
    /// added since the last one.
    fn forget_most(&mut self) {
        if self.deadlines.len() >= self.forget_at.max(DEADLINES_KEPT) {
            self.deadlines.retain(|Reverse(deadline)| !deadline.armed.is_over());
            self.forget_at = 2 * self.deadlines.len();
        }
    }
}

/// Deadlines that may wait for their time though their poll is over.
const DEADLINES_KEPT: usize = 1024;
