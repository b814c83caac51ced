//! Registers waits on the offsets of a log, and notifies them when these move.

#![forbid(unsafe_code)]

use super::watchers::{Measure, Watcher};
use super::{Isolation, LogShared};
use crate::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl From<Isolation> for Measure {
    /// The offset up to which a reader with this isolation may read.
    fn from(isolation: Isolation) -> Measure {
        match isolation {
            Isolation::HighWatermark => Measure::HighWatermark,
            Isolation::LogEnd => Measure::LogEnd,
            Isolation::ReadCommitted => Measure::LastStable,
        }
    }
}

impl LogShared {
    /// Where a measure is now.
    #[inline]
    pub(crate) fn measure(&self, measure: Measure) -> i64 {
        match measure {
            Measure::LogEnd => self.offsets.log_end(),
            Measure::HighWatermark => self.offsets.high_watermark(),
            Measure::LastStable => self.offsets.last_stable(),
            Measure::Appended => self.appended.load(Ordering::Acquire),
            Measure::Durable => self.offsets.durable(),
        }
    }

    /// Counts appended bytes, after the offsets have moved: who reads this first finds at least so many to fetch. Only the
    /// writer calls it.
    #[inline]
    pub(super) fn count_appended(&self, bytes: usize) {
        let before = self.appended.load(Ordering::Relaxed);
        self.appended.store(before.wrapping_add(bytes as i64), Ordering::Release);
    }

    /// Has a watcher called when a measure is at an offset. False if it is there already: then it looks for itself.
    pub(crate) fn wait(
        &self,
        watcher: &Arc<dyn Watcher>,
        token: u64,
        until: (Measure, i64),
    ) -> bool {
        self.watchers.wait(watcher, token, until, |measure| self.measure(measure))
    }

    /// There may be more to read.
    #[inline]
    pub(crate) fn notify_readers(&self) {
        self.watchers.notify(|measure| self.measure(measure));
    }

    /// More is on disk.
    pub(super) fn notify_durable(&self) {
        self.watchers.notify_durable(|measure| self.measure(measure));
    }

    /// What some wait for may never come.
    pub(crate) fn fail_watchers(&self, error: &Error) {
        self.watchers.fail(error, |measure| self.measure(measure));
    }
}
