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

/// After this many vain spins in a row a thread stops spinning, since the disk is too slow for it.
const TRIES: u32 = 4;

/// It spins again once in this many waits, since the disk or the workload may have changed.
const RETRY_PERIOD: u32 = 32;

thread_local! {
    /// How many times in a row this thread has spun in vain, or has not spun.
    static IN_VAIN: Cell<u32> = const { Cell::new(0) };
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
    if done() {
        return;
    }
    let in_vain = IN_VAIN.get();
    let tries = in_vain < TRIES || in_vain.is_multiple_of(RETRY_PERIOD);
    let came = tries && spin(done);
    IN_VAIN.set(if came { 0 } else { in_vain.wrapping_add(1) });
}

/// Returns true if the result came, and also if others need the core, which does not count as a vain spin.
fn spin(done: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    let _awake = Awake::new();
    while AWAKE.load(Ordering::Relaxed) <= cores() {
        if start.elapsed() >= SPIN {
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
