//! Bounds the memory of all responses that clients have not read yet. Records that go out by sendfile do not count. Kafka has no such
//! bound.
//!
//! At the bound, requests whose responses may be large wait, and the connection of a client that does not read is closed after a second
//! (`idle.rs`). Produce, Fetch and the requests of group members go on.

#![forbid(unsafe_code)]

use super::request_memory::SMALL_BYTES;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) struct ResponseMemory {
    bytes_max: usize,
    used: AtomicUsize,
}

/// Counts the memory of an answer until it is dropped.
pub(super) struct ResponseReservation {
    response_memory: Arc<ResponseMemory>,
    bytes: usize,
}

impl ResponseMemory {
    pub(crate) fn new(bytes_max: usize) -> Arc<ResponseMemory> {
        Arc::new(ResponseMemory { bytes_max, used: AtomicUsize::new(0) })
    }

    /// Counts an answer. Small ones are not worth it.
    pub(super) fn add(self: &Arc<ResponseMemory>, bytes: usize) -> Option<ResponseReservation> {
        (bytes > SMALL_BYTES).then(|| {
            self.used.fetch_add(bytes, Ordering::Relaxed);
            ResponseReservation { response_memory: Arc::clone(self), bytes }
        })
    }

    pub(super) fn is_full(&self) -> bool {
        self.used.load(Ordering::Relaxed) >= self.bytes_max
    }
}

impl ResponseReservation {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for ResponseReservation {
    fn drop(&mut self) {
        self.response_memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_count_until_they_are_dropped_and_small_ones_do_not() {
        let response_memory = ResponseMemory::new(100_000);
        let loads = [SMALL_BYTES, 60_000, 50_000].map(|bytes| response_memory.add(bytes));
        assert!(response_memory.is_full() && loads[0].is_none());
        drop(loads);
        assert!(!response_memory.is_full() && response_memory.used.load(Ordering::Relaxed) == 0);
    }
}
