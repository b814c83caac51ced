//! Copies the bytes of a lease into one buffer, for hosts that parse batches themselves.
//!
//! They are read and not mapped: a mapped page that the disk cannot give, or that a truncation cuts away, would end the
//! process while the host looks at it.
//!
//! Memory that a process touches for the first time is slow, because the system has to find and clear each page. So the
//! next lease gets what the last one gave back. All leases of the process share this idle memory, because they outlive
//! their engines and views:
//!
//! ```text
//! idle memory, or new ─▶ read from the files ─▶ lent ─▶ the last clone of the lease is dropped ─▶ idle memory
//! ```

#![forbid(unsafe_code)]

use super::lease::Lease;
use crate::error::Result;
use crate::sync::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::fmt;

/// All idle memory together: a few consumers' fetches of 1 MiB, and not much beside what an engine has.
const IDLE_BYTES_MAX: usize = 8 << 20;

/// Sizes are multiples of it, so that leases of nearly the same size can use the same memory. Below half of it the
/// allocator is quick by itself, and many small leases may be held.
const STEP_BYTES: usize = 64 << 10;

static IDLE: Mutex<Idle> = Mutex::new(Idle::new());

/// The bytes of a lease, with the memory they are in.
pub(super) struct Contents {
    memory: Vec<u8>,
    /// The memory may be larger, and has bytes of an earlier lease behind these.
    length: usize,
}

impl Contents {
    pub(super) fn read(lease: &Lease) -> Result<Contents> {
        let length = usize::try_from(lease.bytes()).unwrap_or_default();
        let mut contents = Contents { memory: memory_for(length), length: 0 };
        let room = contents.memory.get_mut(..length).unwrap_or_default();
        contents.length = lease.copy(0, room)?;
        Ok(contents)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        self.memory.get(..self.length).unwrap_or_default()
    }
}

impl Drop for Contents {
    fn drop(&mut self) {
        let memory = std::mem::take(&mut self.memory);
        if (STEP_BYTES..=IDLE_BYTES_MAX).contains(&memory.len()) {
            let surplus = idle().keep(memory);
            // To free memory takes long, and nobody waits for the lock meanwhile.
            drop(surplus);
        }
    }
}

impl fmt::Debug for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Contents({} bytes)", self.length)
    }
}

/// Memory with room for so many bytes, and with whatever was in it.
fn memory_for(length: usize) -> Vec<u8> {
    if length <= STEP_BYTES / 2 {
        return vec![0; length];
    }
    let room = length.next_multiple_of(STEP_BYTES);
    let found = idle().take(room);
    found.unwrap_or_else(|| vec![0; room])
}

/// Nobody panics while the list is half changed.
fn idle() -> MutexGuard<'static, Idle> {
    IDLE.lock()
}

/// Memory that no lease has, the latest last.
struct Idle(VecDeque<Vec<u8>>);

impl Idle {
    const fn new() -> Idle {
        Idle(VecDeque::new())
    }

    /// Takes the most recent buffer that fits, since the processor's caches may still have it. It takes none that is more than twice as
    /// large, since a lease may be held for long.
    fn take(&mut self, room: usize) -> Option<Vec<u8>> {
        let fits = |memory: &Vec<u8>| (room..=2 * room).contains(&memory.len());
        let latest = self.0.iter().rposition(fits)?;
        self.0.remove(latest)
    }

    /// Returns what there is no room for any more: the oldest.
    fn keep(&mut self, memory: Vec<u8>) -> Vec<Vec<u8>> {
        self.0.push_back(memory);
        let mut bytes = 0;
        let has_room = |memory: &&Vec<u8>| {
            bytes += memory.len();
            bytes <= IDLE_BYTES_MAX
        };
        let kept = self.0.iter().rev().take_while(has_room).count();
        self.0.drain(..self.0.len() - kept).collect()
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn the_latest_memory_that_fits_is_used_again_and_none_that_is_much_too_large() {
        let mut idle = Idle::new();
        for (steps, mark) in [(1, 1), (4, 2), (4, 3), (9, 4)] {
            assert!(idle.keep(vec![mark; steps * STEP_BYTES]).is_empty());
        }
        let mut take = |steps: usize| idle.take(steps * STEP_BYTES).map(|memory| memory[0]);
        assert_eq!((take(3), take(4), take(2)), (Some(3), Some(2), None));
        assert_eq!((take(10), take(5), take(1), take(1)), (None, Some(4), Some(1), None));
    }

    #[test]
    fn idle_memory_is_bounded_and_the_oldest_goes_first() {
        let mut idle = Idle::new();
        for _ in 0..IDLE_BYTES_MAX / STEP_BYTES {
            assert!(idle.keep(vec![0; STEP_BYTES]).is_empty());
        }
        assert_eq!(idle.keep(vec![1; 3 * STEP_BYTES]).len(), 3);
        assert_eq!(idle.0.iter().map(Vec::len).sum::<usize>(), IDLE_BYTES_MAX);
        assert_eq!(idle.keep(vec![2; IDLE_BYTES_MAX]).len(), IDLE_BYTES_MAX / STEP_BYTES - 2);
        assert_eq!(idle.0.len(), 1);
    }
}
