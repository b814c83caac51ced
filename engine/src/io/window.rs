//! A memory-mapped range of a file, for appends without a system call.
//!
//! A write to a page that the file system cannot give raises SIGBUS. `sigbus.rs` makes a failed write of that, and it is kept rare: the
//! blocks are reserved before the stretch is mapped, and its pages are brought in by `MADV_POPULATE_WRITE` (Linux 5.14), which fails where
//! a write would fault. Writeback takes the permission to write from a page again; [`Window::prepare`] asks for it anew, so a caller calls
//! that now and then, and first if it has not written for a while. Whoever shortens the file drops its windows before.
//!
//! Bytes that were written are in the page cache: reads of the file and sendfile see them, a killed process does not take
//! them along, and syncs of the file write them.

use super::budget::Access;
use super::mmap_policy::MmapConstraints;
use super::region::Region;
use super::{limit, prefetch, sigbus};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::{Errno, ReadWriteFlags, pwritev2, retry_on_intr};
use rustix::mm::{Advice, madvise};
use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering, fence};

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
    /// What the file system says; a write would fail then.
    fn prepare(&self, position: u64, length: u64) -> io::Result<()>;
}

/// A window of the operating system.
#[derive(Debug)]
pub(super) struct Mapping {
    region: Region,
    start: u64,
    /// When it was prepared last. A thread that writes after that checks anew that the handler of SIGBUS protects it.
    prepared: AtomicU64,
}

impl Mapping {
    /// Reserves the stretch, which grows the file, and maps it.
    pub(super) fn new(
        file: &File,
        start: u64,
        length: u64,
        constraints: &MmapConstraints,
    ) -> io::Result<Mapping> {
        if !start.is_multiple_of(PAGE_BYTES) || !length.is_multiple_of(PAGE_BYTES) || length == 0 {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        constraints.check(file)?;
        let share =
            constraints.limits.take(Access::Write, length.try_into().map_err(io::Error::other)?);
        let share = share.ok_or_else(|| io::Error::other("the budget of mappings is used up"))?;
        limit::check(start + length)?;
        retry_on_intr(|| fallocate(file, FallocateFlags::KEEP_SIZE, start, length))?;
        append_zeros(file, start + length)?;
        retry_on_intr(|| fallocate(file, FallocateFlags::empty(), start, length))?;
        let region = Region::new(file, start, share)?;
        let mapping = Mapping { region, start, prepared: AtomicU64::new(0) };
        mapping.prepare(start, length)?;
        Ok(mapping)
    }

    /// Where a position of the file is in memory, if a stretch from there lies in the window.
    fn at(&self, position: u64, length: usize) -> Option<NonNull<c_void>> {
        self.region.at(usize::try_from(position.checked_sub(self.start)?).ok()?, length)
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

impl Window for Mapping {
    fn write(&mut self, bytes: &[u8], position: u64) -> bool {
        let to = self.at(position, bytes.len()).expect("the window covers what is written");
        let (from, to) = (bytes.as_ptr(), to.as_ptr().cast::<u8>());
        prefetch(to.wrapping_add(PREFETCH_BYTES), bytes.len());
        self.region.touch(self.prepared.load(Ordering::Relaxed), || {
            // A reader in another process must see earlier writes before this one.
            fence(Ordering::Release);
            // SAFETY: `at` has checked the room; only this writes there, and `bytes` are somebody else's memory.
            unsafe { std::ptr::copy_nonoverlapping(from, to, bytes.len()) };
        })
    }

    fn prepare(&self, position: u64, length: u64) -> io::Result<()> {
        let from = position / PAGE_BYTES * PAGE_BYTES;
        let size = usize::try_from((position + length).next_multiple_of(PAGE_BYTES) - from);
        let size = size.map_err(io::Error::other)?;
        let memory = self.at(from, size).ok_or(io::ErrorKind::InvalidInput)?;
        self.prepared.store(sigbus::milliseconds(), Ordering::Relaxed);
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

    /// An empty file, and terms that allow one window.
    fn file_and_terms() -> Option<(File, MmapConstraints)> {
        let constraints = MmapConstraints::apart(&std::env::temp_dir(), 2, u64::MAX)?;
        Some((tempfile::tempfile().unwrap(), constraints))
    }

    #[test]
    fn a_write_to_a_file_that_somebody_has_truncated_fails() {
        let Some((file, constraints)) = file_and_terms() else { return };
        let mut window = Mapping::new(&file, 0, 2 * PAGE_BYTES, &constraints).unwrap();
        assert!(window.write(b"kept", 0));
        file.set_len(PAGE_BYTES).unwrap();
        assert!(!window.write(b"across the end", PAGE_BYTES - 5));
        assert!(!window.write(b"lost", 0), "the memory is no longer the file's");
        let mut found = [0; 4];
        file.read_exact_at(&mut found, 0).unwrap();
        assert_eq!(&found, b"kept");
    }

    #[test]
    fn a_window_past_the_budget_is_refused_before_the_file_grows() {
        let Some((file, constraints)) = file_and_terms() else { return };
        let first = Mapping::new(&file, 0, PAGE_BYTES, &constraints).unwrap();
        assert!(Mapping::new(&file, PAGE_BYTES, PAGE_BYTES, &constraints).is_err());
        assert_eq!(file.metadata().unwrap().len(), PAGE_BYTES);
        drop(first);
        Mapping::new(&file, PAGE_BYTES, PAGE_BYTES, &constraints).unwrap();
    }

    #[test]
    fn what_is_written_to_a_window_is_in_the_file() {
        let Some((file, constraints)) = file_and_terms() else { return };
        file.write_all_at(b"before", 0).unwrap();
        let mut window = Mapping::new(&file, 0, 2 * PAGE_BYTES, &constraints).unwrap();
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
        assert!(Mapping::new(&file, 1, PAGE_BYTES, &constraints).is_err(), "not at a page");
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
