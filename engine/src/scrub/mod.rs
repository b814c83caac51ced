//! The scrubber: it slowly reads all stored data, and verifies the checksums to find bit rot.
//!
//! ```text
//! partitions by name ─▶ segments by offset ─▶ batches: size, CRC, offsets     log/check.rs
//!   one that is damaged ─▶ noted: a fetch into it is DAMAGED, and checks it anew
//!   not open            ─▶ its files are walked; it is opened only if they are not whole
//!   every 30 s          ─▶ loglane-scrub: where it is, for the next start
//! ```
//!
//! | file | what |
//! |---|---|
//! | `mod.rs` | a round, and what is told of it |
//! | `walk.rs` | one partition |
//! | `throttle.rs` | how fast, and when to stop |
//! | `position.rs` | where it was, on disk |
//!
//! Gentle: a rate; a rest after each piece at least as long as the piece took, so that the disk is its own for
//! half of the time at most; longer rests while much is unsynced; its thread has `nice` 10. Pages that it alone
//! brought into the page cache it drops again ([`crate::io::File::read_passing_at`]). What *is* in the page
//! cache is checked there: that is what fetches send. The disk's own copy has its turn when it is not cached.
//!
//! Damage that was found stays noted until the partition is opened again, even if the bytes come back: a bit
//! that flips twice is no better.

#![forbid(unsafe_code)]

mod position;
mod throttle;
mod walk;

pub(crate) use throttle::Throttle;

use crate::error::{Error, Result};
use crate::io::{Clock, Disk};
use crate::offset::Offset;
use crate::partition::Partition;
use crate::registry::{Entry, Registry};
use crate::segment::DamagedRange;
use crate::sync::{Mutex, MutexGuard};
use crate::topic::TopicPartition;
use position::{ScrubCheckpoint, ScrubPosition};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use walk::Walk;

/// The first round comes this long after the open at the earliest, so that it does not slow down the start.
pub(crate) const FIRST_AFTER: Duration = Duration::from_secs(30);

/// How often the position is stored. A restart checks again what came after it.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

/// How often the clock is looked at between two rounds.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// Between two rounds at least.
const REST_MIN: Duration = Duration::from_millis(1);

/// What a check found.
#[derive(Debug, Default)]
pub struct ScrubReport {
    /// Partitions that were looked at.
    pub partitions: u64,
    /// Segments that were read to their end.
    pub segments: u64,
    /// Whole batches.
    pub batches: u64,
    /// Bytes that were read.
    pub bytes: u64,
    /// Every damaged range that was met, also those that were known.
    pub damaged: Vec<(TopicPartition, DamagedRange)>,
    /// How many of them were not known.
    pub new_ranges: u64,
    /// What could not be read, and why.
    pub failed: Vec<(TopicPartition, Error)>,
}

/// How far the background check is; see [`crate::Engine::scrub_status`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ScrubStatus {
    /// A round is under way, the background's or somebody's.
    pub is_running: bool,
    /// When the last round of the background began, Unix ms; perhaps before the last start.
    pub round_started_ms: Option<i64>,
    /// Rounds that were finished since the open.
    pub rounds: u64,
    /// Bytes checked since the open.
    pub bytes: u64,
    /// Damaged ranges found since the open that were not known before.
    pub damaged_ranges: u64,
    /// Times since the open that something could not be read.
    pub failures: u64,
    /// What is looked at now: a partition, and the base offset of a segment.
    pub at: Option<(TopicPartition, Offset)>,
}

/// Opens a partition.
type Opener<'a> = dyn Fn(&Entry) -> Result<Partition> + 'a;

/// What a round works on.
pub(crate) struct Scope<'a> {
    pub(crate) registry: &'a Registry,
    pub(crate) open: &'a Opener<'a>,
    /// Files of partitions that are not open are whole if nothing is wrong: the last close was clean.
    pub(crate) was_clean: bool,
}

/// Checks the partitions of a directory.
pub(crate) struct Scrubber {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    dir: PathBuf,
    status: Mutex<ScrubStatus>,
    /// Where the background's check is; `None` until it has begun.
    kept: Mutex<Option<ScrubCheckpoint>>,
    /// Held while a round runs: two would read everything twice.
    running: Mutex<()>,
}

impl Scrubber {
    pub(crate) fn new(disk: &Arc<dyn Disk>, clock: &Arc<dyn Clock>, dir: PathBuf) -> Scrubber {
        let (disk, clock) = (Arc::clone(disk), Arc::clone(clock));
        let (status, kept, running) = Default::default();
        Scrubber { disk, clock, dir, status, kept, running }
    }

    pub(crate) fn status(&self) -> ScrubStatus {
        self.state().clone()
    }

    fn state(&self) -> MutexGuard<'_, ScrubStatus> {
        self.status.lock()
    }

    /// How fast a round goes; 0 bytes a second: as fast as it can. `rest` waits that long, and says false if it is time to stop.
    pub(crate) fn pace<'a>(
        &'a self,
        bytes_per_s: u64,
        is_busy: &'a dyn Fn() -> bool,
        rest: &'a dyn Fn(Duration) -> bool,
    ) -> Throttle<'a> {
        Throttle::new(self.clock.as_ref(), bytes_per_s, is_busy, rest)
    }

    /// One whole round, when no other runs.
    pub(crate) fn round(&self, scope: &Scope<'_>, pace: &mut Throttle<'_>) -> Result<ScrubReport> {
        self.round_from(scope, None, pace, &mut |_| {})
    }

    fn round_from(
        &self,
        scope: &Scope<'_>,
        from: Option<&ScrubPosition>,
        pace: &mut Throttle<'_>,
        at: &mut dyn FnMut(ScrubPosition),
    ) -> Result<ScrubReport> {
        let _running = self.running.lock();
        self.state().is_running = true;
        let mut report = ScrubReport::default();
        let mut result = Ok(());
        for entry in scope.registry.all() {
            let behind = from.is_some_and(|place| entry.name < place.partition);
            if behind {
                continue;
            }
            let first = from.filter(|place| entry.name == place.partition);
            let first = first.map_or(i64::MIN, |place| place.offset);
            report.partitions += 1;
            let mut here = |offset| {
                let place = ScrubPosition { partition: entry.name.clone(), offset };
                self.state().at = Some((place.partition.clone(), Offset(offset)));
                at(place);
            };
            let walked = Walk::new(self, pace, &mut report).entry(&entry, scope, first, &mut here);
            match walked {
                Ok(()) => {}
                // Time to stop, or this one was deleted or closed meanwhile.
                Err(Error::Closed { .. }) if !pace.stops() => {}
                Err(error @ Error::Closed { .. }) => {
                    result = Err(error);
                    break;
                }
                Err(error) => {
                    tracing::error!(partition = %entry.name, %error, "cannot check this partition");
                    self.state().failures += 1;
                    report.failed.push((entry.name.clone(), error));
                }
            }
        }
        let mut state = self.state();
        (state.is_running, state.at) = (false, None);
        state.rounds += u64::from(result.is_ok());
        result.map(|()| report)
    }

    /// A round of the background, from where the last session left off, if `interval` has passed since the last one began.
    /// Gives when to come again.
    pub(crate) fn work(
        &self,
        interval: Duration,
        scope: &Scope<'_>,
        mut pace: Throttle<'_>,
    ) -> Duration {
        let mut kept = self.kept.lock();
        let kept = kept.get_or_insert_with(|| position::read(self.disk.as_ref(), &self.dir));
        let now = self.clock.now_ms();
        if kept.at.is_none() {
            let passed = kept.started_ms.map(|started| now.saturating_sub(started));
            let passed = passed.map(|ms| Duration::from_millis(u64::try_from(ms).unwrap_or(0)));
            let left = passed.and_then(|passed| interval.checked_sub(passed));
            if let Some(left) = left.filter(|left| !left.is_zero()) {
                self.state().round_started_ms = kept.started_ms;
                return left.min(POLL_INTERVAL);
            }
            kept.started_ms = Some(now);
        }
        self.state().round_started_ms = kept.started_ms;
        let from = kept.at.take();
        let mut stored = self.clock.monotonic();
        let round = self.round_from(scope, from.as_ref(), &mut pace, &mut |place| {
            kept.at = Some(place);
            let now = self.clock.monotonic();
            if now.saturating_sub(stored) >= CHECKPOINT_INTERVAL {
                stored = now;
                self.store(kept);
            }
        });
        if let Ok(report) = round {
            kept.at = None;
            let (bytes, damaged) = (report.bytes, report.damaged.len());
            tracing::info!(bytes, damaged, "all partitions checked");
        }
        self.store(kept);
        REST_MIN
    }

    fn store(&self, kept: &ScrubCheckpoint) {
        if let Err(error) = position::write(self.disk.as_ref(), &self.dir, kept) {
            tracing::debug!(%error, "cannot store the scrubber's position; a restart repeats some checks");
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests;
