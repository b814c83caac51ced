//! Returns the buffers of written batches to the callers' threads, which free them.
//!
//! Memory goes back to where it was allocated. If shards freed it, they and their callers would wait for one another at
//! the allocator's lock: with glibc's that halved the rate of many small appends.

#![forbid(unsafe_code)]

use crate::memory;
use crate::sync::Mutex;
use bytes::Bytes;
use std::sync::atomic::{AtomicBool, Ordering};

/// Fewer batches cause no contention at the allocator.
const WORTH_IT: usize = 8;

/// The buffers that a shard has left for the next caller to free: at most those of one write.
#[derive(Debug, Default)]
pub(super) struct RecycleBin {
    batches: Mutex<Vec<Bytes>>,
    /// Whether there are any, which can be read without the lock.
    any: AtomicBool,
}

impl RecycleBin {
    /// Leaves a write's batches; frees them here if the last ones are still there. Empties `batches`.
    pub(super) fn leave(&self, batches: &mut Vec<Bytes>) {
        if batches.len() >= WORTH_IT
            && let Some(mut left) = self.batches.try_lock()
            && left.is_empty()
        {
            std::mem::swap(&mut *left, batches);
            self.any.store(true, Ordering::Relaxed);
        }
        batches.clear();
    }

    /// Frees what was left, on the thread of a caller.
    pub(super) fn free(&self) {
        if self.any.load(Ordering::Relaxed)
            && let Some(mut left) = self.batches.try_lock()
        {
            let batches = std::mem::take(&mut *left);
            self.any.store(false, Ordering::Relaxed);
            drop(left);
            drop(batches);
        }
    }

    /// Bytes of memory of what was left.
    pub(super) fn memory_bytes(&self) -> u64 {
        let left = self.batches.lock();
        left.iter().map(|batch| batch.len() as u64).sum::<u64>()
            + memory::array::<Bytes>(left.capacity())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batches(count: usize) -> Vec<Bytes> {
        (0..count).map(|_| Bytes::from(vec![7; 100])).collect()
    }

    #[test]
    fn one_write_is_left_for_callers_and_no_more() {
        let spent = RecycleBin::default();
        let mut few = batches(WORTH_IT - 1);
        spent.leave(&mut few);
        assert_eq!((few.len(), spent.memory_bytes()), (0, 0), "a few are freed at once");
        let first = batches(WORTH_IT);
        let kept = first.clone();
        spent.leave(&mut first.clone());
        drop(first);
        assert!(kept.iter().all(|batch| !batch.is_unique()), "the first write is still there");
        let held = spent.memory_bytes();
        spent.leave(&mut batches(100 * WORTH_IT));
        assert_eq!(spent.memory_bytes(), held, "nobody came for the first");
        spent.free();
        assert!(kept.iter().all(Bytes::is_unique), "the caller has freed it");
        assert_eq!(spent.memory_bytes(), 0);
    }
}
