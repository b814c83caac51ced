//! Waits for the lock of a data directory. Only one process at a time can write to it, so the processes of this program take turns.
//!
//! A process that finds the directory taken shows this by a lock that all waiting processes share, and tries again
//! until its time is over. A command that has the directory for long looks at that lock now and then. It answers by
//! another lock and gives the directory up for a moment: [`SharedDir::let_go`] closes the engine in order, and
//! [`SharedDir::take`] opens it again. A process that sees the answer waits longer, because a close may take seconds on a
//! busy disk. A program that embeds the engine does not look at the lock, and gives no answer.

#![forbid(unsafe_code)]

use crate::Global;
use crate::failure::Failure;
use crate::locks::Locks;
use crate::stop;
use loglane::{Config, Engine, EngineOptions, Error, HighWatermark};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Locked by the process that has a directory.
const LOCK_FILE: &str = ".lock";
/// All waiting processes share the lock on this byte.
const WAITING: u64 = 0;
/// The process that has the directory locks this byte when it will give the directory up soon.
const ANSWER: u64 = 1;
/// A process that sees the answer waits this much longer.
const ANSWERED: Duration = Duration::from_secs(60);
/// The pause between two tries to open the directory.
const RETRY: Duration = Duration::from_millis(4);
/// After this time the program tells the user what it waits for.
const REPORT_AFTER: Duration = Duration::from_secs(2);
/// A long command looks for waiting processes this often.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A turn lasts at least this long, and at least `TURN_FACTOR` times as long as a change of turns.
const TURN_MIN: Duration = Duration::from_millis(50);
const TURN_FACTOR: u32 = 4;
/// While other processes wait, a turn lasts at most this long.
const TURN_MAX: Duration = Duration::from_secs(2);
/// A process that has given the directory up waits this long, so that others get it first.
const COURTESY: Duration = Duration::from_millis(500);
/// The interval between rounds of retention. The engine's own rounds would begin anew with every open.
const RETENTION: Duration = Duration::from_secs(300);

/// How a process waits for its turn.
pub(crate) struct WaitPolicy {
    pub(crate) longest: Duration,
    /// True if the program tells the user that it waits.
    pub(crate) tells: bool,
    /// True if a signal ends the wait. It is false where the program still has work to do before it ends.
    pub(crate) ends_by_signal: bool,
}

impl WaitPolicy {
    /// Waits as long as --wait says.
    pub(crate) fn of(global: &Global) -> WaitPolicy {
        WaitPolicy { longest: global.wait, tells: !global.quiet, ends_by_signal: true }
    }
}

/// Opens a directory. While another process has it, this waits as long as --wait says.
pub(crate) fn open(config: &Config, global: &Global) -> Result<Engine, Failure> {
    open_within(config, &WaitPolicy::of(global))
}

/// Opens a directory, and waits for another process that has it.
pub(crate) fn open_within(config: &Config, wait_policy: &WaitPolicy) -> Result<Engine, Failure> {
    open_with(&config.dir, &config.clone().into(), wait_policy)
}

/// Opens a directory for a command that changes no record, which may therefore be that of a broker in a cluster.
pub(crate) fn open_unchanged(config: &Config, global: &Global) -> Result<Engine, Failure> {
    match open(config, global) {
        Err(Failure::Engine(Error::ClusterMember { .. })) => {
            let mut config = config.clone();
            (config.retention_check_interval_ms, config.compaction_interval_ms) = (0, 0);
            // The end of a replica may be beyond the records that are committed.
            config.partition.high_watermark = HighWatermark::SetByHost;
            let options = EngineOptions::from(config.clone()).cluster_member(true);
            open_with(&config.dir, &options, &WaitPolicy::of(global))
        }
        opened => opened,
    }
}

pub(crate) fn open_with(
    dir: &Path,
    options: &EngineOptions,
    wait_policy: &WaitPolicy,
) -> Result<Engine, Failure> {
    retry(dir, wait_policy, || match Engine::open_with(options.clone()) {
        Err(Error::Locked { .. }) => Ok(None),
        opened => Ok(Some(opened?)),
    })
}

/// Calls `open` until it returns a value. `None` means that another process has the directory.
pub(crate) fn retry<T>(
    dir: &Path,
    wait_policy: &WaitPolicy,
    mut open: impl FnMut() -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let WaitPolicy { longest, tells, ends_by_signal } = *wait_policy;
    let began = Instant::now();
    let (mut waiting, mut told) = (None, !tells);
    loop {
        if let Some(opened) = open()? {
            return Ok(opened);
        }
        let waited = began.elapsed();
        let is_answered = || waiting.as_ref().is_some_and(|locks: &Locks| locks.is_held(ANSWER));
        if waited >= longest && (waited >= longest + ANSWERED || !is_answered()) {
            return Err(Error::Locked { path: dir.join(LOCK_FILE) }.into());
        }
        if let Some(signal) = stop::signal().filter(|_| ends_by_signal) {
            return Err(Failure::interrupted(signal, "while it waited for another process"));
        }
        // If the system has no such locks, the process still tries, but nobody sees that it waits.
        waiting = waiting.or_else(|| Locks::open(dir).ok());
        if let Some(locks) = &waiting {
            let _ = locks.share(WAITING);
        }
        if waited > REPORT_AFTER && !told {
            told = true;
            let dir = dir.display();
            let line = format!("another process has {dir}; waiting for it, up to {longest:?}");
            let _ = writeln!(io::stderr(), "{line}");
        }
        sleep(RETRY);
    }
}

/// A directory that a long command shares with other processes of the program.
pub(crate) struct SharedDir {
    config: Config,
    wait_policy: WaitPolicy,
    engine: Option<Engine>,
    began: Instant,
    /// The time that the last change of turns took, without the turn of the others.
    cost: Duration,
    looked: Instant,
    retained: Instant,
    others: Contenders,
}

/// Finds out whether other processes wait for a directory.
struct Contenders {
    dir: PathBuf,
    locks: Option<Locks>,
}

impl Contenders {
    fn wait(&mut self) -> bool {
        if self.locks.is_none() {
            self.locks = Locks::find(&self.dir);
        }
        self.locks.as_ref().is_some_and(|locks| locks.is_held(WAITING))
    }

    /// Tells waiting processes that the directory will be free soon, or that it will not.
    fn answer(&self, soon: bool) {
        if let Some(locks) = &self.locks {
            let _ = if soon { locks.share(ANSWER).map(drop) } else { locks.unlock(ANSWER) };
        }
    }
}

impl SharedDir {
    /// Opens the directory for a command that may have it for long.
    pub(crate) fn begin(config: Config, global: &Global) -> Result<SharedDir, Failure> {
        let engine = open(&config, global)?;
        let now = Instant::now();
        let others = Contenders { dir: config.dir.clone(), locks: None };
        Ok(SharedDir {
            config,
            // The command must not lose input that it has read because another process has a long turn.
            wait_policy: WaitPolicy {
                longest: global.wait.max(Duration::from_secs(30)),
                tells: !global.quiet,
                ends_by_signal: true,
            },
            engine: Some(engine),
            began: now,
            cost: Duration::ZERO,
            looked: now,
            retained: now,
            others,
        })
    }

    /// The engine; `None` while others have their turn.
    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.engine.as_ref()
    }

    /// True if another process waits for the directory, and this one has had it for a while.
    pub(crate) fn is_wanted(&mut self) -> bool {
        if self.looked.elapsed() < POLL_INTERVAL {
            return false;
        }
        self.looked = Instant::now();
        let others_wait = self.others.wait();
        if self.engine.is_none() {
            // The answer stays until all waiting processes have had their turn.
            if !others_wait {
                self.others.answer(false);
            }
            return false;
        }
        self.others.answer(others_wait);
        let turn = (self.cost * TURN_FACTOR).clamp(TURN_MIN, TURN_MAX);
        others_wait && self.began.elapsed() >= turn
    }

    /// Closes the engine, so that others can have the directory. Handles of its partitions are closed too.
    pub(crate) fn let_go(&mut self) -> Result<(), Failure> {
        let Some(engine) = self.engine.take() else { return Ok(()) };
        let began = Instant::now();
        if self.retained.elapsed() > RETENTION {
            self.retained = began;
            engine.apply_retention();
        }
        engine.close()?;
        self.cost = began.elapsed();
        Ok(())
    }

    /// Opens the engine again after the waiting processes had their turn. Does nothing if it is open.
    pub(crate) fn take(&mut self) -> Result<(), Failure> {
        if self.engine.is_some() {
            return Ok(());
        }
        let until = Instant::now() + COURTESY;
        while self.others.wait() && !is_taken(&self.config.dir) && Instant::now() < until {
            sleep(RETRY / 4);
        }
        let began = Instant::now();
        self.engine = Some(open_within(&self.config, &self.wait_policy)?);
        self.began = Instant::now();
        self.cost += (self.began - began).min(self.cost);
        Ok(())
    }

    /// Closes the engine if it is open.
    pub(crate) fn end(self) -> Result<(), Failure> {
        Ok(self.engine.map_or(Ok(()), Engine::close)?)
    }
}

/// True if another process has a directory open for writing.
pub(crate) fn is_taken(dir: &Path) -> bool {
    loglane::io::DirLock::is_held(&dir.join(LOCK_FILE)).unwrap_or(false)
}
