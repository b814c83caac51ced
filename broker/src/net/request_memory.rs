//! The buffer pool for requests. It has one bound for all connections, grants memory as the bytes arrive, and reuses buffers, since the
//! first touch of a page is slow. Kafka's class for this is `SimpleMemoryPool`.
//!
//! ```text
//! nothing is used ──────────────── half is used ──────────────── all is used ─ ─ ─ ─ ▶
//!    a request gets all at once       as its bytes come      small requests, and one large one at a time
//! ```
//!
//! So clients that announce much and send little take no memory from others. When all is used, one request may have more, since
//! requests that wait for each other's memory would wait for ever. Only that one grows beyond a sixteenth of the bound as its bytes come,
//! so large requests do not fill the memory with their halves while they wait. If it needs more than half, the free buffers are released.

#![forbid(unsafe_code)]

use crate::sync::Mutex;
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// A request up to this size gets its memory at once, whatever others use, if its client has no other request.
pub(super) const SMALL_BYTES: usize = 16 << 10;
/// Smaller requests are not worth keeping their memory.
const KEPT_BYTES_MIN: usize = 8 << 10;
/// Most memory that is kept for requests to come.
const KEPT_BYTES_MAX: usize = 16 << 20;
/// From this size on a buffer grows by `realloc`, which moves its pages (mremap(2)). A copy would need the memory twice.
const GROWN_IN_PLACE_BYTES: usize = 4 << 20;

/// The memory of all requests that are being read or worked on.
pub(crate) struct Memory {
    bytes_max: usize,
    used: AtomicUsize,
    /// One request exceeds the bound.
    is_exceeded: AtomicBool,
    /// Event loops with clients that wait for memory.
    waiting: AtomicUsize,
    kept: Mutex<BufferPool>,
}

/// The free buffers, the oldest first.
#[derive(Default)]
struct BufferPool {
    buffers: VecDeque<Vec<u8>>,
    bytes: usize,
}

/// Counts bytes as used until it is dropped.
pub(super) struct Share {
    memory: Arc<Memory>,
    bytes: usize,
    /// Its request may exceed the bound.
    may_exceed: bool,
}

/// Memory of one request, which grows as its bytes come.
pub(super) struct Buffer {
    bytes: Vec<u8>,
    /// How many of its bytes are for the request.
    length: usize,
    share: Share,
}

impl Memory {
    pub(crate) fn new(bytes_max: usize) -> Arc<Memory> {
        Arc::new(Memory {
            bytes_max,
            used: AtomicUsize::new(0),
            is_exceeded: AtomicBool::new(false),
            waiting: AtomicUsize::new(0),
            kept: Mutex::default(),
        })
    }

    /// An empty buffer for a new request.
    pub(super) fn buffer(self: &Arc<Memory>) -> Buffer {
        Buffer { bytes: Vec::new(), length: 0, share: self.share(0) }
    }

    /// Counts memory that is there already.
    pub(super) fn share(self: &Arc<Memory>, bytes: usize) -> Share {
        if bytes > 0 {
            self.used.fetch_add(bytes, Ordering::Relaxed);
        }
        Share { memory: Arc::clone(self), bytes, may_exceed: false }
    }

    /// Whether a request gets its memory only as its bytes come.
    pub(super) fn is_scarce(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.bytes_max / 2
    }

    /// An event loop has clients that wait for memory, or has none any more.
    pub(super) fn set_waiting(&self, waits: bool) {
        match waits {
            true => self.waiting.fetch_add(1, Ordering::Relaxed),
            false => self.waiting.fetch_sub(1, Ordering::Relaxed),
        };
    }

    /// Whether a client waits for memory.
    pub(super) fn is_awaited(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Counts bytes as used, unless there are more than `bytes_max` then.
    fn take(&self, bytes: usize, bytes_max: usize) -> bool {
        let counts = |used: usize| used.checked_add(bytes).filter(|used| *used <= bytes_max);
        self.used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, counts).is_ok()
    }

    /// At least so many bytes, and less than twice as many.
    fn allocate(&self, length: usize) -> Vec<u8> {
        if length < KEPT_BYTES_MIN / 2 {
            return vec![0; length];
        }
        let mut kept = self.kept.lock();
        let fits = |buffer: &Vec<u8>| (length..2 * length).contains(&buffer.len());
        let found = kept.buffers.iter().rposition(fits).and_then(|at| kept.buffers.remove(at));
        kept.bytes -= found.as_ref().map_or(0, Vec::len);
        drop(kept);
        // Requests of about the same size can use each other's memory. Zeros of a new piece cost nothing before they are touched.
        found.unwrap_or_else(|| vec![0; length.next_multiple_of(length.next_power_of_two() / 8)])
    }

    /// Keeps memory for a request to come, and gives back what was not used for the longest time.
    fn keep(&self, bytes: Vec<u8>) {
        if bytes.len() < KEPT_BYTES_MIN {
            return;
        }
        let mut kept = self.kept.lock();
        kept.bytes += bytes.len();
        kept.buffers.push_back(bytes);
        while kept.bytes > KEPT_BYTES_MAX {
            let Some(oldest) = kept.buffers.pop_front() else { return };
            kept.bytes -= oldest.len();
            // It takes a while to give memory back to the system.
            drop(kept);
            drop(oldest);
            kept = self.kept.lock();
        }
    }
}

impl Buffer {
    /// Gets memory for more of a request, whose bytes have filled what there is; false while others have too much.
    /// `is_alone` says that the client has no other request.
    pub(super) fn grow(&mut self, size: usize, is_alone: bool) -> bool {
        let Buffer { bytes, length, share } = self;
        let Share { memory, bytes: counted, may_exceed } = share;
        let had = *length;
        let next = size.min(SMALL_BYTES.max(2 * had));
        let wanted = if memory.take(size - had, memory.bytes_max / 2) {
            size
        } else if had < memory.bytes_max / 16 && memory.take(next - had, memory.bytes_max) {
            next
        } else {
            let is_small = is_alone && size <= SMALL_BYTES;
            if !is_small && !*may_exceed {
                if memory.is_exceeded.swap(true, Ordering::Relaxed) {
                    return false;
                }
                *may_exceed = true;
            }
            if next > memory.bytes_max / 2 {
                let _freed = std::mem::take(&mut *memory.kept.lock());
            }
            memory.used.fetch_add(next - had, Ordering::Relaxed);
            next
        };
        if had >= GROWN_IN_PLACE_BYTES {
            bytes.reserve_exact(wanted - had);
            bytes.resize(wanted, 0);
            (*counted, *length) = (*counted + wanted - had, wanted);
            return true;
        }
        let mut larger = memory.allocate(wanted);
        memory.used.fetch_add(larger.len() - wanted, Ordering::Relaxed);
        *counted += larger.len() - had;
        if let (Some(to), Some(from)) = (larger.get_mut(..had), bytes.get(..had)) {
            to.copy_from_slice(from);
        }
        *length = larger.len().min(size);
        memory.keep(std::mem::replace(bytes, larger));
        true
    }

    /// All bytes have come. If the bound holds, another request may exceed it, since this one may wait long for its response.
    pub(super) fn complete(&mut self) {
        let Share { memory, may_exceed, .. } = &mut self.share;
        if *may_exceed && memory.used.load(Ordering::Relaxed) <= memory.bytes_max {
            *may_exceed = false;
            memory.is_exceeded.store(false, Ordering::Relaxed);
        }
    }

    pub(super) fn bytes_mut(&mut self) -> &mut [u8] {
        self.bytes.get_mut(..self.length).unwrap_or_default()
    }

    pub(super) fn len(&self) -> usize {
        self.length
    }

    /// Bytes that can be shared. Their memory counts, and is used again, when nobody has them any more.
    pub(super) fn into_shared(self) -> Bytes {
        Bytes::from_owner(self)
    }

    /// Bytes that may stay longer than their request, such as the name of a group, and what counts their memory until then.
    pub(super) fn into_parts(mut self) -> (Bytes, Share) {
        let mut bytes = std::mem::take(&mut self.bytes);
        bytes.truncate(self.length);
        let share = self.share.memory.share(0);
        (bytes.into(), std::mem::replace(&mut self.share, share))
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        self.bytes.get(..self.length).unwrap_or_default()
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.share.memory.keep(std::mem::take(&mut self.bytes));
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
        }
        if self.may_exceed {
            self.memory.is_exceeded.store(false, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request of which `come` bytes have come.
    fn request(memory: &Arc<Memory>, size: usize, come: usize) -> Option<Buffer> {
        let mut buffer = memory.buffer();
        while buffer.len() < come {
            if !buffer.grow(size, false) {
                return None;
            }
        }
        Some(buffer)
    }

    #[test]
    fn what_was_announced_and_has_not_come_leaves_memory_to_others() {
        let memory = Memory::new(64 << 20);
        let stalled: Vec<Buffer> =
            (0..1000).map(|_| request(&memory, 10 << 20, 1000).unwrap()).collect();
        assert!(memory.is_scarce());
        assert_eq!(request(&memory, 1 << 20, 1 << 20).unwrap().len(), 1 << 20);
        drop(stalled);
        assert_eq!(memory.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn when_all_is_used_small_requests_and_one_large_one_go_on() {
        let memory = Memory::new(1 << 20);
        let mut all = request(&memory, 1 << 20, 1 << 20).unwrap();
        all.complete();
        let large = request(&memory, 5 << 20, 5 << 20).unwrap();
        assert!(request(&memory, 1 << 20, 1).is_none());
        assert!(request(&memory, 10, 1).is_none(), "its client has others");
        assert!(memory.buffer().grow(SMALL_BYTES, true));
        drop(large);
        let next = request(&memory, 1 << 20, 1 << 20).unwrap();
        drop((all, next));
        assert!(request(&memory, 10, 1).is_some());
        assert_eq!(memory.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn large_requests_wait_for_each_other_with_little_memory() {
        let memory = Memory::new(16 << 20);
        drop(request(&memory, 1 << 20, 1));
        let (first, mut second) = (request(&memory, 25 << 20, 2 << 20).unwrap(), memory.buffer());
        while second.grow(25 << 20, true) {}
        assert_eq!(second.len(), 1 << 20);
        assert!(request(&memory, 4 << 20, 4 << 20).is_some(), "one that fits does not wait");
        drop(first);
        let mut within = request(&memory, 9 << 20, 9 << 20).unwrap();
        assert!(!second.grow(25 << 20, true));
        within.complete();
        while second.len() < 25 << 20 {
            assert!(second.grow(25 << 20, true));
        }
        assert_eq!(memory.kept.lock().bytes, 0);
        second.complete();
        assert!(request(&memory, 1 << 20, 1).is_none(), "the bound is exceeded");
    }

    #[test]
    fn a_part_of_an_append_keeps_its_memory_and_a_name_does_not() {
        let memory = Memory::new(1 << 20);
        let buffer = || request(&memory, 1000, 1000).unwrap();
        let part = buffer().into_shared().slice(10..20);
        assert_eq!(memory.used.load(Ordering::Relaxed), 1000);
        drop(part);
        assert_eq!(memory.used.load(Ordering::Relaxed), 0);
        let (bytes, share) = buffer().into_parts();
        let name = bytes.slice(10..20);
        assert_eq!((bytes.len(), memory.used.load(Ordering::Relaxed)), (1000, 1000));
        drop(share);
        assert_eq!((name.len(), memory.used.load(Ordering::Relaxed)), (10, 0));
    }

    #[test]
    fn memory_is_used_again_by_requests_of_about_its_size() {
        let memory = Memory::new(1 << 30);
        let mut buffer = request(&memory, 60_000, 1).unwrap();
        buffer.bytes_mut()[0] = 7;
        drop(buffer);
        assert_eq!(request(&memory, 1000, 1).unwrap().as_ref()[0], 0, "it would waste most of it");
        let again = request(&memory, 50_000, 1).unwrap();
        assert_eq!((again.as_ref()[0], again.len()), (7, 50_000));
        // What is not used for long goes.
        let large: Vec<_> = (0..20).map(|_| request(&memory, 1 << 20, 1).unwrap()).collect();
        drop((again, large));
        let kept = memory.kept.lock();
        assert!(
            kept.bytes <= KEPT_BYTES_MAX && kept.buffers.iter().all(|kept| kept.len() == 1 << 20)
        );
    }
}
