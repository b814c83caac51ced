//! A memory-mapped range of a file. This is the only place where the engine maps a file to access it, so each such mapping is in the budget
//! of the process (`budget.rs`) and guarded against SIGBUS (`sigbus.rs`).

use super::budget::{Access, Share};
use super::sigbus::{self, Guard};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::ptr::NonNull;

/// A shared mapping of whole pages.
#[derive(Debug)]
pub(super) struct Region {
    /// The first field, since it must be dropped before the pages.
    guard: Guard,
    pages: Pages,
}

#[derive(Debug)]
struct Pages {
    memory: NonNull<c_void>,
    share: Share,
}

// SAFETY: the mapping belongs to the process, not to a thread.
unsafe impl Send for Region {}
// SAFETY: it only gives out addresses.
unsafe impl Sync for Region {}

impl Region {
    /// Maps as many bytes as the share has, from `start` on.
    pub(super) fn new(file: &File, start: u64, share: Share) -> io::Result<Region> {
        let (nowhere, length) = (std::ptr::null_mut(), share.bytes());
        let is_writable = share.access() == Access::Write;
        let mut access = ProtFlags::READ;
        access.set(ProtFlags::WRITE, is_writable);
        // SAFETY: the kernel picks an address that nothing else has.
        let memory = unsafe { mmap(nowhere, length, access, MapFlags::SHARED, file, start) }?;
        let memory = NonNull::new(memory).ok_or(io::ErrorKind::OutOfMemory)?;
        let pages = Pages { memory, share };
        let guard = Guard::new(memory.addr().get(), length, is_writable);
        let guard = guard.ok_or_else(|| io::Error::other("the mapping cannot be guarded"))?;
        Ok(Region { guard, pages })
    }

    pub(super) fn length(&self) -> usize {
        self.pages.share.bytes()
    }

    /// The address of a stretch, if that lies in the mapping. Its bytes may be touched only within [`Region::touch`].
    #[inline]
    pub(super) fn at(&self, from: usize, length: usize) -> Option<NonNull<c_void>> {
        let fits = from.checked_add(length)? <= self.length();
        // SAFETY: it stays in the mapping.
        fits.then(|| unsafe { self.pages.memory.byte_add(from) })
    }

    /// Runs code that reads or writes the memory, at a time of [`sigbus::milliseconds`]. False if it was not run, or if the memory was not the
    /// file's to its end: then what it has read may be zeros, and what it has written may be lost.
    #[inline]
    pub(super) fn touch(&self, at: u64, run: impl FnOnce()) -> bool {
        if !sigbus::protects_this_thread(at) || self.has_faulted() {
            return false;
        }
        run();
        !self.has_faulted()
    }

    /// True if it is of no use any more.
    #[inline]
    pub(super) fn has_faulted(&self) -> bool {
        self.guard.has_faulted()
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        if self.has_faulted() {
            tracing::warn!("a page of a mapped segment gave SIGBUS; system calls have taken over");
        }
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        // SAFETY: nobody has a pointer into it any more.
        let unmapped = unsafe { munmap(self.memory.as_ptr(), self.share.bytes()) };
        debug_assert_eq!(unmapped, Ok(()), "it was mapped");
    }
}
