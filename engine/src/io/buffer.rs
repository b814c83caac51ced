//! Memory that a disk can read by itself: whole blocks, aligned as O_DIRECT asks.

use super::BLOCK_BYTES;
use rustix::mm::{Advice, madvise};
use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::fmt;
use std::ptr::NonNull;
use std::sync::Arc;

const HUGE_PAGE_BYTES: usize = 2 << 20;

/// Bytes on their way to a file, in memory aligned to [`BLOCK_BYTES`].
///
/// Whoever has it owns its memory. A lane that was given one for a write gives it back in
/// [`Done`](super::Done), when the system no longer looks at it.
pub struct Buffer {
    memory: NonNull<u8>,
    capacity: usize,
    len: usize,
    /// The ring that knows it already, and its number there.
    registered: Option<(u64, u16)>,
    /// `memory` is a part of this, and no other buffer has the same part. Without one the capacity is 0.
    _allocation: Option<Arc<Allocation>>,
}

/// The memory of one or more buffers, filled with zeros.
struct Allocation {
    start: NonNull<u8>,
    layout: Layout,
}

// SAFETY: it only frees the memory, which any thread may do.
unsafe impl Send for Allocation {}
// SAFETY: shared access does not touch the memory.
unsafe impl Sync for Allocation {}

impl Allocation {
    /// Memory of a huge page or more asks for huge pages. The kernel hands a write to the disk as a list of contiguous pieces, and a disk takes
    /// one piece sooner than one for each 4 KiB.
    fn new(bytes: usize) -> Arc<Allocation> {
        let is_huge = bytes >= HUGE_PAGE_BYTES && !cfg!(miri);
        let align = if is_huge { HUGE_PAGE_BYTES } else { BLOCK_BYTES };
        let layout = Layout::from_size_align(bytes.max(1), align).expect("it fits into memory");
        // SAFETY: the layout has a size above zero.
        let start = NonNull::new(unsafe { alloc(layout) });
        let start = start.unwrap_or_else(|| handle_alloc_error(layout));
        if is_huge {
            // SAFETY: the pages are ours, and it changes no byte. A kernel without huge pages refuses, and gives small ones.
            let _ = unsafe { madvise(start.as_ptr().cast(), bytes, Advice::LinuxHugepage) };
        }
        // SAFETY: the allocation has this size.
        unsafe { start.write_bytes(0, bytes) };
        Arc::new(Allocation { start, layout })
    }
}

impl Drop for Allocation {
    fn drop(&mut self) {
        // SAFETY: allocated in `new` with this layout, and freed here only.
        unsafe { dealloc(self.start.as_ptr(), self.layout) }
    }
}

// SAFETY: the memory belongs to this value alone, like that of a Vec<u8>.
unsafe impl Send for Buffer {}
// SAFETY: as above; shared access only reads.
unsafe impl Sync for Buffer {}

impl Buffer {
    /// An empty buffer with room for `capacity` bytes, rounded up to whole blocks, at least one.
    #[must_use]
    pub fn new(capacity: usize) -> Buffer {
        Buffer::several(1, capacity).remove(0)
    }

    /// `count` such buffers in one piece of memory, which is freed with the last of them.
    pub(super) fn several(count: u16, capacity: usize) -> Vec<Buffer> {
        let capacity = capacity.max(1).next_multiple_of(BLOCK_BYTES);
        let allocation = Allocation::new(capacity.saturating_mul(count.into()));
        let part = |number: usize| Buffer {
            // SAFETY: the allocation has room for `count` parts.
            memory: unsafe { allocation.start.add(number * capacity) },
            capacity,
            len: 0,
            registered: None,
            _allocation: Some(Arc::clone(&allocation)),
        };
        (0..count.into()).map(part).collect()
    }

    /// Bytes it has room for.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// Bytes in it.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Bytes that fit still.
    #[must_use]
    pub fn room(&self) -> usize {
        self.capacity - self.len
    }

    /// The bytes in it.
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        // SAFETY: `len` is at most the capacity of the allocation, which is initialised throughout,
        // and `&self` keeps everybody from writing to it.
        unsafe { std::slice::from_raw_parts(self.memory.as_ptr(), self.len) }
    }

    /// The bytes in it, to be changed.
    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        // SAFETY: as in `as_slice`, and `&mut self` keeps everybody else from reading it.
        unsafe { std::slice::from_raw_parts_mut(self.memory.as_ptr(), self.len) }
    }

    /// Adds bytes behind those that are in it.
    ///
    /// # Panics
    /// If they do not fit; see [`Buffer::room`].
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        let from = self.len;
        self.set_len(from + bytes.len());
        self.as_mut_slice().get_mut(from..).unwrap_or_default().copy_from_slice(bytes);
    }

    /// Makes room for `more` bytes and their padding. A buffer that grows is no longer registered.
    pub(crate) fn reserve(&mut self, more: usize) {
        if more > self.room() {
            let mut larger = Buffer::new((self.len + more).max(self.capacity + self.capacity / 2));
            larger.extend_from_slice(self.as_slice());
            *self = larger;
        }
    }

    /// Forgets the bytes from `len` on.
    pub fn truncate(&mut self, len: usize) {
        self.len = self.len.min(len);
    }

    /// Forgets all bytes.
    pub fn clear(&mut self) {
        self.len = 0;
    }

    /// Adds zeros up to a whole number of blocks.
    pub fn pad_to_block(&mut self) {
        let from = self.len;
        self.set_len(from.next_multiple_of(BLOCK_BYTES));
        self.as_mut_slice().get_mut(from..).unwrap_or_default().fill(0);
    }

    /// Its number among the buffers that this ring has registered. None on any other ring, where the
    /// number would stand for other memory.
    pub(super) fn registered_with(&self, ring: u64) -> Option<u16> {
        self.registered.filter(|(owner, _)| *owner == ring).map(|(_, number)| number)
    }

    /// The number goes with this value, and is forgotten with it.
    pub(super) fn set_registered(&mut self, ring: u64, number: u16) {
        self.registered = Some((ring, number));
    }

    /// All of its memory, for the kernel.
    pub(super) fn memory(&self) -> libc::iovec {
        libc::iovec { iov_base: self.memory.as_ptr().cast(), iov_len: self.capacity }
    }

    fn set_len(&mut self, len: usize) {
        assert!(len <= self.capacity, "{len} bytes into a buffer of {}", self.capacity);
        self.len = len;
    }
}

/// A buffer without memory.
impl Default for Buffer {
    fn default() -> Buffer {
        let memory = NonNull::dangling();
        Buffer { memory, capacity: 0, len: 0, registered: None, _allocation: None }
    }
}

impl fmt::Debug for Buffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Buffer({} of {} bytes)", self.len, self.capacity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_go_in_are_padded_and_are_forgotten() {
        let mut buffer = Buffer::new(5000);
        assert_eq!(buffer.capacity(), 8192);
        assert_eq!(buffer.as_slice().as_ptr().align_offset(BLOCK_BYTES), 0);
        buffer.extend_from_slice(&[7; 5000]);
        buffer.truncate(4097);
        buffer.pad_to_block();
        assert_eq!((buffer.len(), buffer.room()), (8192, 0));
        assert!(buffer.as_slice()[..4097].iter().all(|b| *b == 7));
        assert!(buffer.as_slice()[4097..].iter().all(|b| *b == 0), "stale bytes in the padding");
    }

    #[test]
    fn buffers_of_one_allocation_keep_their_own_bytes_and_outlive_each_other() {
        for capacity in [5000, HUGE_PAGE_BYTES / 4] {
            let mut buffers = Buffer::several(4, capacity);
            for (buffer, mark) in buffers.iter_mut().zip(1..) {
                buffer.extend_from_slice(&vec![mark; buffer.room()]);
            }
            for (buffer, mark) in buffers.into_iter().zip(1..) {
                assert_eq!(buffer.as_slice().as_ptr().align_offset(BLOCK_BYTES), 0);
                assert!(buffer.as_slice() == vec![mark; buffer.capacity()]);
            }
        }
    }

    #[test]
    #[should_panic(expected = "into a buffer of 4096")]
    fn bytes_that_do_not_fit_are_a_bug_and_are_caught() {
        Buffer::new(1).extend_from_slice(&[0; 4097]);
    }
}
