//! Immutable lists that share a buffer, so that a list with one more item needs no copy of the others.
//!
//! ```text
//! buffer   a b c d e f · ·
//! list 1   [a … e]            who has it still reads it
//! list 2     [b … f]          one more at the end, and the first is gone
//! ```
//!
//! A list never changes. It is a slice, whatever happens to others of the same buffer.

use std::cell::UnsafeCell;
use std::mem::MaybeUninit;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Free slots of a new buffer, beside as many as it has items.
const FREE_SLOTS: usize = 3;

/// A list.
pub(crate) struct SharedVec<T> {
    buffer: Arc<Buffer<T>>,
    start: usize,
    end: usize,
}

struct Buffer<T> {
    /// Those below `used` have an item, which stays there as long as the buffer lives.
    slots: Box<[UnsafeCell<MaybeUninit<T>>]>,
    used: AtomicUsize,
}

// SAFETY: a slot is written once, by whoever has raised `used` past it, before any list has it; then it is only read.
unsafe impl<T: Send + Sync> Sync for Buffer<T> {}

impl<T> Drop for Buffer<T> {
    fn drop(&mut self) {
        let used = *self.used.get_mut();
        for slot in self.slots.iter_mut().take(used) {
            // SAFETY: slots below `used` are filled, and no list is left that has them.
            unsafe { slot.get_mut().assume_init_drop() };
        }
    }
}

impl<T> From<Vec<T>> for SharedVec<T> {
    fn from(items: Vec<T>) -> SharedVec<T> {
        let (used, capacity) = (items.len(), items.len() * 2 + FREE_SLOTS);
        let filled = items.into_iter().map(MaybeUninit::new);
        let slots = filled.chain(std::iter::repeat_with(MaybeUninit::uninit)).take(capacity);
        let slots = slots.map(UnsafeCell::new).collect();
        let buffer = Arc::new(Buffer { slots, used: AtomicUsize::new(used) });
        SharedVec { buffer, start: 0, end: used }
    }
}

impl<T> Deref for SharedVec<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        let slots = self.buffer.slots.get(self.start..self.end).unwrap_or_default();
        // SAFETY: a list has filled slots only, which nobody writes to, and `UnsafeCell<MaybeUninit<T>>` lies in memory as `T`.
        unsafe { std::slice::from_raw_parts(slots.as_ptr().cast(), slots.len()) }
    }
}

impl<T: Clone> SharedVec<T> {
    /// The list with one more at the end.
    pub(crate) fn with(&self, item: T) -> SharedVec<T> {
        let Buffer { slots, used } = &*self.buffer;
        let claimed = slots.get(self.end).filter(|_| {
            let next = self.end + 1;
            used.compare_exchange(self.end, next, Ordering::AcqRel, Ordering::Acquire).is_ok()
        });
        let Some(slot) = claimed else {
            // The buffer is full, or another list has gone on from here.
            return self.iter().cloned().chain([item]).collect::<Vec<_>>().into();
        };
        // SAFETY: raising `used` has given the slot to this thread, and no list has it yet.
        unsafe { (*slot.get()).write(item) };
        SharedVec { buffer: Arc::clone(&self.buffer), start: self.start, end: self.end + 1 }
    }

    /// The list without the first `count`.
    pub(crate) fn without_first(&self, count: usize) -> SharedVec<T> {
        let start = (self.start + count).min(self.end);
        // What is gone stays in memory as long as the buffer: so that is an eighth at most.
        if start > (self.end - start) / 8 {
            return self.get(count..).unwrap_or_default().to_vec().into();
        }
        SharedVec { buffer: Arc::clone(&self.buffer), start, end: self.end }
    }

    /// Bytes of memory.
    pub(crate) fn memory_bytes(&self) -> u64 {
        (size_of::<Buffer<T>>() + self.buffer.slots.len() * size_of::<T>()) as u64
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_list_stays_as_it_is_whatever_others_of_its_buffer_become() {
        // Method: lists of boxes made from each other, each beside a vector; at the end every one is compared.
        let mut lists = vec![(SharedVec::from(vec![Box::new(0)]), vec![Box::new(0)])];
        for step in 1..400_usize {
            let (list, items) = &lists[step * 31 % lists.len().min(17 + step / 2)];
            let next = match step % 5 {
                0 => {
                    let count = step % 3;
                    (list.without_first(count), items.get(count..).unwrap_or_default().to_vec())
                }
                _ => (list.with(Box::new(step)), [&items[..], &[Box::new(step)]].concat()),
            };
            lists.push(next);
        }
        while let Some((list, items)) = lists.pop() {
            assert_eq!(*list, *items);
        }
    }

    #[test]
    fn one_more_shares_the_buffer_and_what_is_gone_is_a_small_part() {
        let mut list = SharedVec::from((0..1000).collect::<Vec<_>>());
        let buffer = Arc::clone(&list.buffer);
        for item in 1000..2000 {
            list = list.with(item);
        }
        assert!(Arc::ptr_eq(&buffer, &list.buffer));
        for _ in 0..1500 {
            list = list.without_first(1);
            assert!(list.start * 8 <= list.len());
        }
        assert!(list.iter().copied().eq(1500..2000));
    }
}
