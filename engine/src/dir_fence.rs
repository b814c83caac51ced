//! Fences the engine when the data directory is no longer its own.
//!
//! While a directory is in use, somebody may delete its lock file, move it, or replace it. An engine that went on would acknowledge records
//! that nobody finds again. So it compares the files that it has locked with those at the directory's path: before it writes appends, if
//! the last check is [`CHECK_INTERVAL`] old, and before each new segment and each write of the checkpoint files.
//!
//! | what happens | what comes of it |
//! |---|---|
//! | the lock file is deleted | it is made again; the lock on the directory itself keeps other engines away |
//! | a program that does not know that lock, such as Apache Kafka, opens the directory then | the engine stops |
//! | the directory is moved, replaced or deleted | the engine stops |
//!
//! An engine that stops refuses appends, tells nobody that anything is durable, and changes no file any more: whoever opens the directory
//! finds it as after a kill. What can still be lost are records that were answered between the moment in which another program took the
//! directory and the next check. Small appends to the page cache go without a check for up to a second, since a look costs more than they
//! do.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::events::{EventKind, Events};
use crate::io::{Clock, Disk, LockStatus};
use crate::planted::{Bug, planted};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The time between two checks. Each takes a microsecond.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Checks that the engine still owns its data directory.
pub(crate) struct DirFence {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    events: Arc<Events>,
    dir: PathBuf,
    /// Compares the lock with the file at its path. Readers have none.
    ask: OnceLock<Box<dyn Fn() -> LockStatus + Send + Sync>>,
    /// When the next check is due, in nanoseconds of the monotonic clock.
    due: AtomicU64,
    /// Why the directory is not the engine's any more.
    lost: OnceLock<&'static str>,
}

impl DirFence {
    pub(crate) fn new(
        disk: &Arc<dyn Disk>,
        clock: &Arc<dyn Clock>,
        events: &Arc<Events>,
        dir: &Path,
    ) -> DirFence {
        DirFence {
            disk: Arc::clone(disk),
            clock: Arc::clone(clock),
            events: Arc::clone(events),
            dir: dir.to_owned(),
            ask: OnceLock::new(),
            due: AtomicU64::new(0),
            lost: OnceLock::new(),
        }
    }

    /// Begins to compare, by `ask`.
    pub(crate) fn watch(&self, ask: impl Fn() -> LockStatus + Send + Sync + 'static) {
        let _ = self.ask.set(Box::new(ask));
    }

    /// True if the directory was lost at the last check.
    pub(crate) fn is_lost(&self) -> bool {
        self.lost.get().is_some()
    }

    /// Fails if the directory was lost at the last check.
    ///
    /// # Errors
    /// [`Error::ReadOnly`] with the reason.
    pub(crate) fn check(&self) -> Result<()> {
        match self.lost.get() {
            None => Ok(()),
            Some(why) => {
                Err(Error::ReadOnly { what: self.dir.display().to_string(), reason: (*why).into() })
            }
        }
    }

    /// Checks the directory if the last check is [`CHECK_INTERVAL`] old.
    ///
    /// # Errors
    /// As [`DirFence::check`].
    pub(crate) fn verify_if_due(&self) -> Result<()> {
        if self.ask.get().is_none() {
            return Ok(());
        }
        let now = u64::try_from(self.clock.monotonic().as_nanos()).unwrap_or(u64::MAX);
        match now < self.due.load(Ordering::Relaxed) {
            true => self.check(),
            false => self.verify(),
        }
    }

    /// Checks the directory now.
    ///
    /// # Errors
    /// As [`DirFence::check`].
    pub(crate) fn verify(&self) -> Result<()> {
        let Some(ask) = self.ask.get().filter(|_| !self.is_lost()) else { return self.check() };
        let next = self.clock.monotonic() + CHECK_INTERVAL;
        self.due.store(u64::try_from(next.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
        let why = match ask() {
            _ if planted(Bug::LockNotCompared) => return Ok(()),
            LockStatus::Kept => return Ok(()),
            LockStatus::Moved => {
                "the directory was moved, replaced or deleted while it was open; open the one that is to be used"
            }
            LockStatus::Taken => {
                "its lock file was deleted, and another program has opened the directory since; open it again when that has ended"
            }
        };
        if self.lost.set(why).is_ok() {
            self.disk.let_go();
            tracing::error!(dir = %self.dir.display(), "appends are refused: {why}");
            let text = format_args!("{}: appends are refused: {why}", self.dir.display());
            self.events.note(EventKind::PartitionFailed, text);
        }
        self.check()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Engine, Threads};
    use crate::io::sim::SimWorld;
    use crate::planted::plant;
    use crate::{AppendOptions, Config, Offset, Partition};
    use std::sync::atomic::AtomicBool;

    fn open(world: &SimWorld) -> (Engine, Partition) {
        let mut config = Config::new("/data");
        (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
        config.replay_bytes_max = 4 * 8 * 32_768;
        let engine = Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap();
        let partition = engine.open_topic("t", 1).unwrap().remove(0);
        (engine, partition)
    }

    /// Two engines of which the second takes the directory from the first. Gives the values that they were told to be
    /// durable, and those that are there in the end.
    fn take_over(seed: u64) -> (Vec<String>, Vec<String>) {
        let world = SimWorld::new(seed);
        world.make_dir_all("/data");
        let (first, log) = open(&world);
        let taken = Arc::new(AtomicBool::new(false));
        let is_taken = Arc::clone(&taken);
        first.watch_dir_fence(move || match is_taken.load(Ordering::Relaxed) {
            true => LockStatus::Taken,
            false => LockStatus::Kept,
        });
        let mut answered = Vec::new();
        let mut append = |log: &Partition, value: String| {
            world.clock().advance(CHECK_INTERVAL);
            let appended = log.append_records([value.as_str()], AppendOptions::durable());
            answered.extend(appended.is_ok().then_some(value));
        };
        append(&log, "first".into());
        taken.store(true, Ordering::Relaxed);
        let (second, theirs) = open(&world);
        for number in 0..3 {
            append(&theirs, format!("second {number}"));
            append(&log, format!("late {number}"));
            let _ = first.checkpoint();
        }
        let _ = first.close();
        second.close().unwrap();
        let (last, log) = open(&world);
        let there = log.records(Offset(0)).map(|record| record.unwrap().value_text().into_owned());
        let there = there.collect();
        last.close().unwrap();
        (answered, there)
    }

    #[test]
    fn an_engine_that_has_lost_its_directory_calls_nothing_durable_and_changes_nothing() {
        for seed in 0..20 {
            let (answered, there) = take_over(seed);
            assert_eq!(answered, ["first", "second 0", "second 1", "second 2"]);
            assert_eq!(answered, there);
        }
    }

    #[test]
    fn a_twin_that_does_not_compare_the_lock_loses_records() {
        plant(Some(Bug::LockNotCompared));
        let lost = std::panic::catch_unwind(|| {
            let (answered, there) = take_over(1);
            answered.iter().any(|value| !there.contains(value))
        });
        plant(None);
        assert!(lost.unwrap_or(true), "the bug was not caught");
    }
}
