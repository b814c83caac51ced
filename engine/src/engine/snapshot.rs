//! Takes point-in-time snapshots of the directory (`snapshot/`), for this process and for others that ask.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::error::{Error, Result};
use crate::schedule::Job;
use crate::snapshot::{DirSnapshot, Responder};
use std::time::Duration;

/// The engine polls for requests of other processes this often. A poll is one system call.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After a request it polls more often, because a backup asks again when it has copied the records.
const POLL_INTERVAL_AFTER_REQUEST: Duration = Duration::from_millis(5);
/// The number of polls at the shorter interval.
const FAST_POLLS: u32 = 200;

/// What answers the requests of other processes.
pub(super) struct SnapshotService {
    responder: Responder,
    fast_polls: u32,
}

impl Engine {
    /// Takes a snapshot. It opens no partition, and appends wait only while the offsets are read from memory.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::InCallback`], [`Error::Io`].
    pub(crate) fn snapshot(&self) -> Result<DirSnapshot> {
        self.check_may_snapshot()?;
        self.core.snapshot()
    }

    /// Fails if [`Engine::snapshot`] would be refused.
    pub(crate) fn check_may_snapshot(&self) -> Result<()> {
        self.core.id.check("a branch")?;
        self.check_open()
    }

    /// False while a snapshot would wait for a writer that is inside of a call to the disk.
    #[cfg(test)]
    pub(crate) fn can_snapshot(&self) -> bool {
        !self.core.state.is_locked()
    }
}

impl Core {
    fn snapshot(&self) -> Result<DirSnapshot> {
        // First, so that a truncation that the offsets show is in this history or in the next.
        let history = self.space.rewrites.history();
        // The locks come before the barrier: their holders may wait for the disk, and appends must not.
        self.registry.while_locked(|entries| {
            let read_bounds = || -> Vec<_> { entries.iter().map(|entry| entry.bounds()).collect() };
            let (settings, found) = self.retention_context.settings.snapshot_with(|| {
                self.state.snapshot_with(|| self.space.barrier.while_closed(read_bounds))
            });
            let (state, bounds) = found?;
            let logs = entries.iter().map(|entry| entry.name.clone()).zip(bounds).collect();
            Ok(DirSnapshot { logs, settings, state, history })
        })
    }

    /// Lets other processes ask for snapshots.
    pub(super) fn begin_snapshot_service(&self) {
        match Responder::open(self.disk.as_ref(), &self.config.dir) {
            Ok(responder) => {
                *self.snapshots.lock() = Some(SnapshotService { responder, fast_polls: 0 });
                self.housekeeping.add_after(Job::Snapshot, POLL_INTERVAL);
            }
            Err(error) => {
                tracing::warn!(%error, "other processes cannot ask for a snapshot, which a backup under load needs");
            }
        }
    }

    /// Answers a request, if there is one. Gives after how long to look again.
    pub(super) fn serve_snapshot(&self) -> Option<Duration> {
        let mut service = self.snapshots.lock();
        let service = service.as_mut()?;
        let began = self.config.clock.monotonic();
        match service.responder.respond(|| self.snapshot()) {
            Ok(true) => service.fast_polls = FAST_POLLS,
            Ok(false) => service.fast_polls = service.fast_polls.saturating_sub(1),
            Err(error) => {
                tracing::warn!(%error, "another process has asked for a snapshot, which cannot be written");
                service.fast_polls = 0;
            }
        }
        // However often others ask, snapshots take a fifth of the time at most.
        let rest = 4 * self.config.clock.monotonic().saturating_sub(began);
        Some(rest.max(if service.fast_polls > 0 {
            POLL_INTERVAL_AFTER_REQUEST
        } else {
            POLL_INTERVAL
        }))
    }

    /// Removes the file of requests, when nothing is written any more.
    pub(super) fn end_snapshot_service(&self) -> Result<()> {
        if self.snapshots.lock().take().is_none() {
            return Ok(());
        }
        let removed = Responder::remove(self.disk.as_ref(), &self.config.dir);
        removed.map_err(|e| Error::io("remove a file in", &self.config.dir, e))
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use crate::{AppendOptions, Config, Engine};
    use std::sync::atomic::{AtomicBool, Ordering};

    #[test]
    fn a_snapshot_has_no_append_without_those_that_returned_before_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config { shards: 2, ..Config::new(dir.path()) }).unwrap();
        let partitions = engine.create_topic("t", 100).unwrap();
        // The snapshot reads the cause long before the effect.
        let (cause, effect) = (&partitions[0], &partitions[99]);
        let is_over = AtomicBool::new(false);
        let torn = std::thread::scope(|scope| {
            scope.spawn(|| {
                for partition in [cause, effect].iter().cycle().take(40_000) {
                    partition.append_records(["r"], AppendOptions::default()).unwrap();
                }
                is_over.store(true, Ordering::Relaxed);
            });
            let mut torn = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                let logs = engine.snapshot().unwrap().logs;
                let ends = [cause, effect].map(|log| logs[log.name()].unwrap().log_end);
                torn.extend((!(0..=1).contains(&(ends[0] - ends[1]))).then_some(ends));
            }
            torn
        });
        assert!(torn.is_empty(), "{} snapshots are torn, such as {:?}", torn.len(), torn[0]);
    }
}
