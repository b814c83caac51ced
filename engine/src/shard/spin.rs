//! Waiting for something that comes in microseconds: looking again and again, for a short while.
//!
//! A sleep and a wake cost 13 µs and more, which is half of what a fast disk takes. But a thread that
//! looks around takes a core from those that work, so only as many do as shards leave cores to spare.

#![forbid(unsafe_code)]

use std::cell::Cell;
use std::num::NonZero;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// A little longer than a durable append takes on a fast disk.
const SPIN: Duration = Duration::from_micros(80);

/// Looks between two looks at the clock.
const SPINS_PER_CLOCK_READ: u32 = 8;

/// So many times in a row in vain, and it is left alone: the disk takes longer.
const TRIES: u32 = 4;

/// Now and then it is tried again: it may be another disk, or another work.
const RETRY_PERIOD: u32 = 32;

thread_local! {
    /// Times in a row that this thread has looked around in vain, or left it alone.
    static IN_VAIN: Cell<u32> = const { Cell::new(0) };
}

/// Shards that are awake, and threads that look around for their answers.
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

/// Looks until `done` or a short time is over, unless others are awake for every core, or what this thread
/// waited for lately took longer: what a thread does before it sleeps over something that shards bring.
pub fn spin_until(done: impl Fn() -> bool) {
    if done() {
        return;
    }
    let in_vain = IN_VAIN.get();
    let tries = in_vain < TRIES || in_vain.is_multiple_of(RETRY_PERIOD);
    let came = tries && spin(done);
    IN_VAIN.set(if came { 0 } else { in_vain.wrapping_add(1) });
}

/// True if it came; also if others need the core, which is not in vain.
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
