//! The engine's background jobs, and the threads that run them.

#![forbid(unsafe_code)]

use super::{Core, Threads, retention_round};
use crate::checkpointer::Checkpointer;
use crate::compaction::Compactor;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::io::{Disk, NICE};
use crate::registry::Registry;
use crate::schedule::{Job, Schedule};
use crate::scrub;
use std::sync::Arc;
use std::time::Duration;

/// The pause between two background recoveries, so that partitions which a caller waits for go first.
const RECOVER_PAUSE: Duration = Duration::from_micros(200);

impl Core {
    /// Plans the first jobs, and starts the threads that do them.
    pub(super) fn begin_work(self: &Arc<Core>, threads: Threads) -> Result<()> {
        if self.config.retention_check_interval_ms > 0 {
            let housekeeping = Arc::clone(&self.housekeeping);
            let is_limited = self.config.retention_total_bytes.is_some();
            self.space.on_oversized(is_limited, move || housekeeping.hurry(Job::KeepSize));
        }
        if threads == Threads::Caller {
            return Ok(());
        }
        let ms = Duration::from_millis;
        self.housekeeping.hurry(Job::Recover);
        self.housekeeping.add_after(Job::Checkpoint, ms(self.config.checkpoint_interval_ms));
        let retention = ms(self.config.retention_check_interval_ms);
        if !retention.is_zero() {
            self.housekeeping.add_after(Job::Retain, retention.min(retention_round::FIRST_AFTER));
            let (housekeeping, sweep) =
                (Arc::clone(&self.housekeeping), Arc::clone(&self.retention_runner));
            self.space.on_low(move || housekeeping.add(Job::Retain, sweep.may_begin()));
            if self.space.is_low() {
                self.housekeeping.hurry(Job::Retain);
            }
        }
        if threads == Threads::Own {
            self.start(&self.timers, "loglane-timers", None)?;
        }
        if threads == Threads::Own || self.more.chores_thread {
            self.start(&self.housekeeping, "loglane-chores", Some(0))?;
        }
        if self.config.scrub_bytes_per_s > 0 {
            let first = ms(self.config.scrub_interval_ms).min(scrub::FIRST_AFTER);
            self.low_priority.add_after(Job::Scrub, first);
            self.start(&self.low_priority, "loglane-patient", Some(NICE))?;
        }
        if threads == Threads::Own { self.begin_compaction() } else { Ok(()) }
    }

    fn start(
        self: &Arc<Core>,
        schedule: &Arc<Schedule>,
        name: &str,
        nice: Option<i32>,
    ) -> Result<()> {
        let core = Arc::clone(self);
        let started = schedule.start(name, nice, move |job| core.work(job));
        started.map_err(|e| Error::io("start a thread for", &self.config.dir, e))
    }

    /// Has topics compacted in the background, unless that is to happen only when somebody asks.
    fn begin_compaction(&self) -> Result<()> {
        let interval = Duration::from_millis(self.config.compaction_interval_ms);
        let Some(core) = self.me.upgrade().filter(|_| !interval.is_zero()) else { return Ok(()) };
        core.start(&self.low_priority, "loglane-patient", Some(NICE))?;
        self.compactor.begin(interval);
        Ok(())
    }

    /// Ends what is under way in the background, and waits for it.
    pub(super) fn end_work(&self) {
        let all = [&self.timers, &self.housekeeping, &self.low_priority];
        all.iter().for_each(|schedule| schedule.begin_stop());
        all.iter().for_each(|schedule| schedule.stop());
        self.compactor.end();
    }

    /// Runs a job. Returns the time until it is due again, or `None` if it runs only on request.
    pub(super) fn work(&self, job: Job) -> Option<Duration> {
        let ms = Duration::from_millis;
        match job {
            Job::Deadlines => self.polls.run_due(),
            Job::Checkpoint => {
                self.write_files();
                self.find_work();
                Some(ms(self.config.checkpoint_interval_ms))
            }
            Job::Snapshot => self.serve_snapshot(),
            Job::Recover => self.recover_due().then_some(RECOVER_PAUSE),
            Job::Park => self.park_some(),
            Job::Unlink => self.deleter.unlink_now(),
            Job::Retain => {
                let interval = ms(self.config.retention_check_interval_ms);
                Some(self.retention_runner.work(interval, self.config.clock.as_ref(), || {
                    self.retain();
                    self.space.is_low()
                }))
            }
            Job::KeepSize => {
                self.keep_sizes();
                None
            }
            Job::Compact => {
                let interval = ms(self.config.compaction_interval_ms);
                Some(self.compactor.work(interval, || self.registry.compaction_targets()))
            }
            Job::Scrub => Some(self.scrub_due()),
        }
    }

    /// Writes the checkpoint files, and keeps the state file from growing past what it holds.
    pub(super) fn write_files(&self) {
        if let Err(error) = self.checkpointer.write_checkpoints(&self.registry) {
            tracing::error!(%error, "cannot write the checkpoint files; retrying");
        }
        if let Err(error) = self.state.rewrite_if_grown() {
            tracing::warn!(%error, "cannot compact the state file; retrying");
        }
    }

    /// Finds out what there is to recover, to park and to compact.
    fn find_work(&self) {
        self.housekeeping.hurry(Job::Recover);
        self.find_idle();
        if !self.compactor.has_begun()
            && !self.registry.compaction_targets().is_empty()
            && let Err(error) = self.begin_compaction()
        {
            tracing::error!(%error, "compaction failed; retrying");
        }
    }

    /// Recovers one partition; false if there is none for now.
    fn recover_due(&self) -> bool {
        self.recover_next().unwrap_or_else(|error| {
            tracing::error!(%error, "recovery failed; retrying");
            false
        })
    }
}

/// Builds the compactor. It holds the registry weakly, since the partitions hold the compactor.
pub(super) fn compactor(
    config: &Config,
    disk: &Arc<dyn Disk>,
    schedule: &Arc<Schedule>,
    checkpointer: &Arc<Checkpointer>,
    registry: &Arc<Registry>,
) -> Arc<Compactor> {
    let (checkpointer, registry) = (Arc::clone(checkpointer), Arc::downgrade(registry));
    let store_points = move || match registry.upgrade() {
        Some(registry) => checkpointer.write_checkpoints(&registry),
        None => Err(Error::Closed { what: "the engine".into() }),
    };
    Arc::new(Compactor::new(
        Arc::clone(disk),
        Arc::clone(&config.clock),
        Arc::clone(schedule),
        config.compaction_memory_bytes,
        config.compaction_bytes_per_s,
        Box::new(store_points),
    ))
}
