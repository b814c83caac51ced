//! A stretch of a file that is mapped into memory, for appends without a system call.
//!
//! A host must not die of SIGBUS, which a write to a page that the file system cannot give leads to. So the blocks are
//! reserved before the stretch is mapped, and its pages are brought in by `MADV_POPULATE_WRITE` (Linux 5.14), which fails
//! where a write would kill. Writeback takes the permission to write from a page again; [`Window::prepare`] asks for it anew,
//! so a caller that has not written for a while calls that first. Whoever shortens the file drops its windows before.
//!
//! Bytes that were written are in the page cache: reads of the file and sendfile see them, a killed process does not take
//! them along, and syncs of the file write them.

use super::{limit, prefetch};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::{Errno, ReadWriteFlags, pwritev2, retry_on_intr};
use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap, munmap};
use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::ptr::NonNull;

/// Windows begin and end at multiples of this.
pub(crate) const PAGE_BYTES: u64 = 4096;

/// A write asks for the memory this far behind it. Another core has cleared the pages, and the next appends would wait for each line.
const PREFETCH_BYTES: usize = 2 << 10;

/// Bytes of a page here. (rustix reads the auxiliary vector for it, where valgrind lets programs crash.)
pub(super) fn page_bytes() -> u64 {
    // SAFETY: it only answers.
    let bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
    u64::try_from(bytes).unwrap_or(0)
}

/// A stretch of a file in memory.
pub trait Window: Send + Sync + std::fmt::Debug {
    /// Copies bytes to a position of the file, which the window must cover. False if it cannot: a system call says why.
    fn write(&mut self, bytes: &[u8], position: u64) -> bool;
    /// Makes sure that a stretch can be written.
    ///
    /// # Errors
    /// What the file system says; a write would kill the process then.
    fn prepare(&self, position: u64, length: u64) -> io::Result<()>;
}

/// A window of the operating system.
#[derive(Debug)]
pub(super) struct Mapping {
    memory: NonNull<c_void>,
    start: u64,
    length: usize,
}

// SAFETY: the mapping belongs to the process, not to a thread.
unsafe impl Send for Mapping {}
// SAFETY: only `&mut self` writes to the memory, and nobody reads it.
unsafe impl Sync for Mapping {}

impl Mapping {
    /// Reserves the stretch, which grows the file, and maps it.
    pub(super) fn new(file: &File, start: u64, length: u64) -> io::Result<Mapping> {
        if !start.is_multiple_of(PAGE_BYTES) || !length.is_multiple_of(PAGE_BYTES) || length == 0 {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        limit::check(start + length)?;
        retry_on_intr(|| fallocate(file, FallocateFlags::KEEP_SIZE, start, length))?;
        append_zeros(file, start + length)?;
        retry_on_intr(|| fallocate(file, FallocateFlags::empty(), start, length))?;
        let size = usize::try_from(length).map_err(io::Error::other)?;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        let nowhere = std::ptr::null_mut();
        // SAFETY: the kernel picks an address that nothing else has.
        let memory = unsafe { mmap(nowhere, size, access, MapFlags::SHARED, file, start) }?;
        let memory = NonNull::new(memory).ok_or(io::ErrorKind::OutOfMemory)?;
        let mapping = Mapping { memory, start, length: size };
        mapping.prepare(start, length)?;
        Ok(mapping)
    }

    /// Where a position of the file is in memory, if a stretch from there lies in the window.
    fn at(&self, position: u64, length: usize) -> Option<NonNull<c_void>> {
        let from = usize::try_from(position.checked_sub(self.start)?).ok()?;
        let fits = from.checked_add(length)? <= self.length;
        // SAFETY: it stays in the mapping.
        fits.then(|| unsafe { self.memory.byte_add(from) })
    }
}

/// Grows a file with zeros up to `end`. A write brings its pages in as large folios where the file system has them, and a fault in reserved space
/// brings them one by one, which takes up to four times as long.
///
/// The log's writer may append at the same time. `RWF_APPEND` finds the end of the file under the lock of its inode (pwritev2(2)), so the zeros
/// never replace a record. The file may then grow a little beyond `end`.
fn append_zeros(file: &File, end: u64) -> io::Result<()> {
    static PAGE: [u8; 4096] = [0; 4096];
    /// A sync writes a mapped folio whole, so larger ones would cost the disk more than they save.
    const FOLIO_PAGES: usize = 64;
    let pages = [io::IoSlice::new(&PAGE); FOLIO_PAGES];
    let folio = (FOLIO_PAGES * PAGE.len()) as u64;
    // With a limit on the size of files, a write beyond it would end the process.
    while limit::file_bytes_max() > u64::from(u32::MAX) {
        let from = file.metadata()?.len();
        let length = end.saturating_sub(from).min(folio - from % folio);
        let length = usize::try_from(length).map_err(io::Error::other)?;
        let part = [io::IoSlice::new(PAGE.get(..length % PAGE.len()).unwrap_or_default())];
        let zeros = match length {
            0 => break,
            _ if length % PAGE.len() > 0 => &part,
            _ => pages.get(..length / PAGE.len()).unwrap_or_default(),
        };
        retry_on_intr(|| pwritev2(file, zeros, from, ReadWriteFlags::APPEND))?;
    }
    Ok(())
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: nobody has a pointer into it any more.
        let unmapped = unsafe { munmap(self.memory.as_ptr(), self.length) };
        debug_assert_eq!(unmapped, Ok(()), "it was mapped");
    }
}

impl Window for Mapping {
    fn write(&mut self, bytes: &[u8], position: u64) -> bool {
        let to = self.at(position, bytes.len()).expect("the window covers what is written");
        let (from, to) = (bytes.as_ptr(), to.as_ptr().cast::<u8>());
        prefetch(to.wrapping_add(PREFETCH_BYTES), bytes.len());
        // SAFETY: `at` has checked the room; only this writes there, and `bytes` are somebody else's memory.
        unsafe { std::ptr::copy_nonoverlapping(from, to, bytes.len()) };
        true
    }

    fn prepare(&self, position: u64, length: u64) -> io::Result<()> {
        let from = position / PAGE_BYTES * PAGE_BYTES;
        let size = usize::try_from((position + length).next_multiple_of(PAGE_BYTES) - from);
        let size = size.map_err(io::Error::other)?;
        let memory = self.at(from, size).ok_or(io::ErrorKind::InvalidInput)?;
        loop {
            // SAFETY: the pages are in the mapping, and what is in them stays.
            match unsafe { madvise(memory.as_ptr(), size, Advice::LinuxPopulateWrite) } {
                Err(Errno::INTR | Errno::AGAIN) => {}
                done => return Ok(done?),
            }
        }
    }
}

#[cfg(all(test, not(loom), not(miri)))]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    #[test]
    fn what_is_written_to_a_window_is_in_the_file() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(b"before", 0).unwrap();
        let mut window = match Mapping::new(&file, 0, 2 * PAGE_BYTES) {
            Err(e) if matches!(e.raw_os_error(), Some(libc::EOPNOTSUPP | libc::EINVAL)) => {
                return crate::skip::skipped("this file system or kernel maps no windows");
            }
            window => window.unwrap(),
        };
        assert_eq!(file.metadata().unwrap().len(), 2 * PAGE_BYTES);
        assert!(window.write(b" and behind", 6));
        assert!(window.write(&[7; 10], 2 * PAGE_BYTES - 10));
        window.prepare(6, 11).unwrap();
        let mut found = [0; 18];
        file.read_exact_at(&mut found, 0).unwrap();
        assert_eq!(&found, b"before and behind\0");
        assert!(window.prepare(2 * PAGE_BYTES - 1, 2).is_err(), "past its end");
        drop(window);
        let mut end = [0; 10];
        file.read_exact_at(&mut end, 2 * PAGE_BYTES - 10).unwrap();
        assert_eq!(end, [7; 10]);
        assert!(Mapping::new(&file, 1, PAGE_BYTES).is_err(), "not at a page");
    }

    #[test]
    fn zeros_never_replace_what_a_writer_appends_at_the_same_time() {
        const END: usize = 4_000_000;
        let file = tempfile::tempfile().unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for at in (0..END as u64).step_by(1000) {
                    file.write_all_at(&[7; 1000], at).unwrap();
                }
            });
            while let length = file.metadata().unwrap().len()
                && length < END as u64 + 5000
            {
                append_zeros(&file, length + 100).unwrap();
            }
        });
        let mut bytes = vec![1; END + 5000];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert!(bytes == [vec![7; END], vec![0; 5000]].concat());
    }
}
