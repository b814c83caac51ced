//! The engine on a simulated disk and clock, for the deterministic simulation of a host. The engine starts no thread here, and a seed
//! decides what is left to chance. This is no stable interface.

#![forbid(unsafe_code)]

use super::{Engine, Threads};
use crate::config::EngineOptions;
use crate::error::Result;
use crate::io::sim::{self, CrashKind, Knobs, SimWorld};
use crate::io::{Clock, Disk};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// An engine with operations on the disk wants its next step after this time.
const DISK_LATENCY: Duration = Duration::from_micros(300);
/// An idle engine wants it after this time, for what is due by the clock.
const IDLE_STEP: Duration = Duration::from_secs(1);

/// A seeded generator of random numbers.
#[derive(Clone, Debug)]
pub struct Rng(sim::Rng);

impl Rng {
    /// The sequence of a seed.
    #[must_use]
    pub fn new(seed: u64) -> Rng {
        Rng(sim::Rng::new(seed))
    }

    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0.next()
    }

    /// A number under `end`; 0 if that is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.0.below(end)
    }
}

/// A machine with one disk and one clock. Clones are the same machine.
#[derive(Clone, Debug)]
pub struct Machine(SimWorld);

impl Machine {
    /// A machine whose disk has one empty directory.
    #[must_use]
    pub fn new(seed: u64, dir: &Path) -> Machine {
        let world = SimWorld::new(seed);
        world.make_dir_all(dir);
        Machine(world)
    }

    /// The disk as it is now. After the next crash each of its calls fails.
    #[must_use]
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.0.disk()
    }

    /// The clock. It moves by [`Machine::advance_to`], and while a call of the engine waits for the disk.
    #[must_use]
    pub fn clock(&self) -> Arc<dyn Clock> {
        self.0.clock()
    }

    /// Moves the monotonic clock forward, unless it is later already.
    pub fn advance_to(&self, time: Duration) {
        let clock = self.0.clock();
        clock.advance(time.saturating_sub(clock.monotonic()));
    }

    /// Opens an engine on a disk of this machine. It works while it is called, and in [`Machine::step`]. The options are not
    /// checked, so that journals can be smaller than on a real disk.
    ///
    /// # Errors
    /// As [`Engine::open_with`].
    pub fn open(&self, disk: Arc<dyn Disk>, options: EngineOptions) -> Result<Engine> {
        let engine = Engine::open_on(options, disk, None, Threads::Caller)?;
        let core = &engine.core;
        [&core.timers, &core.housekeeping, &core.low_priority]
            .iter()
            .for_each(|schedule| schedule.simulate());
        core.begin_work(Threads::Own)?;
        Ok(engine)
    }

    /// Gives each shard a turn, and does the background jobs that are due. Returns the time until the next step is due, unless
    /// the engine is called before.
    #[must_use]
    pub fn step(&self, engine: &Engine) -> Duration {
        let core = &engine.core;
        let schedules = [&core.timers, &core.housekeeping, &core.low_priority];
        let next = schedules.iter().filter_map(|all| all.run_due(&|job| core.work(job))).min();
        if core.shards.iter().fold(false, |was_busy, shard| was_busy | shard.turn(true)) {
            return Duration::ZERO;
        }
        let wait = if self.0.is_busy() { DISK_LATENCY } else { IDLE_STEP };
        next.map_or(wait, |next| next.saturating_sub(core.config.clock.monotonic()).min(wait))
    }

    /// Cuts the power, or kills the process, whose writes then stay in the page cache.
    pub fn crash(&self, is_power_cut: bool) {
        self.0.crash(if is_power_cut { CrashKind::Power } else { CrashKind::Process });
    }

    /// Cuts the power in the middle of a later call of the disk. [`Machine::crash`] has to follow.
    pub fn cut_power_after(&self, calls: u64) {
        self.0.cut_at(self.0.ios() + calls, CrashKind::Power);
    }

    /// True after such a cut, until [`Machine::crash`].
    #[must_use]
    pub fn is_dead(&self) -> bool {
        self.0.died().is_some()
    }

    /// While the disk stalls, syncs and journal writes finish only for a caller that blocks.
    pub fn stall(&self, is_stalled: bool) {
        self.0.set_knobs(Knobs { is_stalled, ..Knobs::default() });
    }

    /// Sets the size of the disk in bytes.
    pub fn set_capacity(&self, bytes: u64) {
        self.0.set_capacity(bytes);
    }

    /// Flips one of the durable bits of a file, and flips it back if `undoes` says so for the position of its byte. True if it stays flipped.
    pub fn flip_bit(&self, path: &Path, undoes: impl FnOnce(u64) -> bool) -> bool {
        let bit = self.0.flip_random_bit(path);
        bit.is_some_and(|bit| !(undoes(bit / 8) && self.0.flip_bit(path, bit)))
    }

    /// Adds a durable file, with its directory.
    pub fn put(&self, path: &Path, bytes: &[u8]) {
        self.0.put(path, bytes);
    }
}

/// True while this thread is in a callback of an engine. A simulation must not switch to another task then, since the shard is in use.
#[must_use]
pub fn is_in_callback() -> bool {
    crate::callback::is_within_any()
}
