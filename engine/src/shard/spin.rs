//! Spin-waits briefly for results that arrive within microseconds.
//!
//! A sleep and a wake-up cost 13 µs and more, which is half of what a fast disk takes. But a spinning thread takes a core from working
//! ones, so threads spin only on cores that the shards leave idle.

#![forbid(unsafe_code)]

use std::cell::Cell;
use std::num::NonZero;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// A little longer than a durable append takes on a fast disk.
const SPIN: Duration = Duration::from_micros(80);

/// Spins between two reads of the clock.
const SPINS_PER_CLOCK_READ: u32 = 8;

/// A vain spin counts so many times as much as one that has spared a sleep. At the limit a thread stops spinning, since its results
/// mostly take longer.
const VAIN_WEIGHT: u8 = 2;
const VAIN_LIMIT: u8 = 4 * VAIN_WEIGHT;

/// It spins again once in this many waits, since the disk or the workload may have changed.
const RETRY_PERIOD: u8 = 32;

thread_local! {
    static HISTORY: Cell<SpinHistory> = const { Cell::new(SpinHistory::new()) };
}

/// Whether the recent spins of a thread were worth their time.
#[derive(Clone, Copy)]
pub(super) struct SpinHistory {
    in_vain: u8,
    skipped: u8,
}

impl SpinHistory {
    pub(super) const fn new() -> SpinHistory {
        SpinHistory { in_vain: 0, skipped: 0 }
    }

    /// Runs `spin`, unless spins were mostly in vain. It returns whether its result has come, and so does this.
    pub(super) fn spin(&mut self, spin: impl FnOnce() -> bool) -> bool {
        self.skipped =
            if self.in_vain < VAIN_LIMIT { 0 } else { (self.skipped + 1) % RETRY_PERIOD };
        if self.skipped > 0 {
            return false;
        }
        let has_come = spin();
        self.in_vain = match has_come {
            true => self.in_vain.saturating_sub(1),
            false => VAIN_LIMIT.min(self.in_vain + VAIN_WEIGHT),
        };
        has_come
    }
}

/// Shards that are awake, and threads that spin for their answers.
static AWAKE: AtomicUsize = AtomicUsize::new(0);

/// Counts a shard as one that needs a core, while it lives.
pub(super) struct Awake(());

impl Awake {
    pub(super) fn new() -> Awake {
        AWAKE.fetch_add(1, Ordering::Relaxed);
        Awake(())
    }
}

impl Drop for Awake {
    fn drop(&mut self) {
        AWAKE.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Spins until `done` is true or a short time is over. It does not spin if all cores are busy, or if this thread's recent waits took
/// longer. A thread calls this before it blocks on a shard's reply.
pub fn spin_until(done: impl Fn() -> bool) {
    spin_within(SPIN, done);
}

/// As [`spin_until`], for a thread that waits no longer than `timeout`.
pub(super) fn spin_within(timeout: Duration, done: impl Fn() -> bool) {
    if done() {
        return;
    }
    let mut history = HISTORY.get();
    history.spin(|| spin(timeout.min(SPIN), done));
    HISTORY.set(history);
}

/// Returns true if the result came, and also if others need the core, which does not count as a vain spin.
fn spin(time: Duration, done: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    let _awake = Awake::new();
    while AWAKE.load(Ordering::Relaxed) <= cores() {
        if start.elapsed() >= time {
            return false;
        }
        for _ in 0..SPINS_PER_CLOCK_READ {
            if done() {
                return true;
            }
            std::hint::spin_loop();
        }
        // The kernel worker that completes a write may wait for this core.
        std::thread::yield_now();
    }
    true
}

fn cores() -> usize {
    static CORES: OnceLock<usize> = OnceLock::new();
    *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, NonZero::get))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_spins_while_most_spins_succeed_and_finds_back_to_it() {
        let mut history = SpinHistory::new();
        let mut spins = |outcomes: &[bool]| {
            let mut count = 0;
            for _ in 0..1000 {
                history.spin(|| {
                    count += 1;
                    outcomes[count % outcomes.len()]
                });
            }
            count
        };
        assert_eq!(spins(&[true, true, true, false]), 1000);
        assert!(spins(&[true, false]) < 100);
        assert!(spins(&[true]) > 950);
    }
}
