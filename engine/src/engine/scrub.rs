//! The engine's calls for scrubbing, the check for bit rot.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::error::{Error, Result};
use crate::recovery::Mode;
use crate::registry::Entry;
use crate::scrub::{Scope, ScrubReport, ScrubStatus};
use std::sync::atomic::Ordering;
use std::time::Duration;

impl Engine {
    /// How far the background's check for bit rot is, and what checks have found.
    #[must_use]
    pub fn scrub_status(&self) -> ScrubStatus {
        self.core.scrubber.status()
    }

    /// Checks every partition now, on this thread, and waits for a round that is under way: reads all that is
    /// stored, at most `bytes_per_s` of it in a second (0: as fast as the disk gives it). A damaged range is noted:
    /// a fetch into it is [`crate::Error::Damaged`], and [`crate::Partition::damaged_ranges`] has it. Partitions that are
    /// not open are opened only if they are not whole.
    ///
    /// # Errors
    /// [`crate::Error::Closed`] if the engine is closed meanwhile. What cannot be read is in the report.
    pub fn scrub_now(&self, bytes_per_s: u64) -> Result<ScrubReport> {
        self.core.id.check("a scrub")?;
        self.check_open()?;
        let core = &self.core;
        core.with_scope(|scope| {
            let is_busy = || core.is_busy();
            let rest = |time| core.low_priority.rest(time);
            core.scrubber.round(scope, &mut core.scrubber.pace(bytes_per_s, &is_busy, &rest))
        })
    }

    /// As [`Engine::scrub_now`] at the speed of the disk, for about this time at most. True if it has checked everything. What it
    /// finds is noted in the same way.
    ///
    /// # Errors
    /// [`crate::Error::Closed`] if the engine is closed.
    pub fn scrub_for(&self, time: Duration) -> Result<bool> {
        self.core.id.check("a scrub")?;
        self.check_open()?;
        let core = &self.core;
        let until = core.config.clock.monotonic().saturating_add(time);
        let goes_on = |_| core.config.clock.monotonic() < until;
        let mut pace = core.scrubber.pace(0, &|| false, &goes_on);
        match core.with_scope(|scope| core.scrubber.round(scope, &mut pace)) {
            Err(Error::Closed { .. }) => self.check_open().map(|()| false),
            round => round.map(|_| true),
        }
    }
}

impl Core {
    /// The round of the background. While it rests, its thread does other jobs.
    pub(super) fn scrub_due(&self) -> Duration {
        let interval = Duration::from_millis(self.config.scrub_interval_ms);
        self.with_scope(|scope| {
            let is_busy = || self.is_busy();
            let rest = |time| self.low_priority.rest_beside(time, &|job| self.work(job));
            let pace = self.scrubber.pace(self.config.scrub_bytes_per_s, &is_busy, &rest);
            self.scrubber.work(interval, scope, pace)
        })
    }

    fn with_scope<T>(&self, work: impl FnOnce(&Scope<'_>) -> T) -> T {
        let open = |entry: &Entry| self.open_entry(entry);
        let was_clean = self.mode == Mode::Clean;
        work(&Scope { registry: &self.registry, open: &open, was_clean })
    }

    /// True while segments hold much that is not synced: the disk has enough to do.
    fn is_busy(&self) -> bool {
        let unsynced = self.outstanding.unsynced_bytes.load(Ordering::Relaxed);
        unsynced > self.config.unsynced_bytes_max() / 2
    }
}
