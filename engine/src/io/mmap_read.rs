//! Serves small reads of a frequently read file from a memory mapping, without a system call.
//!
//! A look at a page that the disk cannot give raises SIGBUS, which `sigbus.rs` turns into a failed look. That and waits for the disk are kept
//! rare: for each [`CHUNK_BYTES`] the kernel is asked whether it is in memory (`mincore`, then `MADV_POPULATE_READ`, which fails where a look
//! would fault), and again after some seconds. What is not in memory is read by system calls. Whoever cuts bytes off a file that may be read
//! here calls [`MmapReads::stop`] first.
//!
//! When the budget of mappings is used up, a file that is read often takes the place of one that no longer is ([`MappedFiles`]).

use super::budget::{Access, Limits, Share};
use super::mmap_policy::MmapConstraints;
use super::region::Region;
use super::sigbus::milliseconds;
use crate::sync::{Mutex, RwLock};
use rustix::mm::{Advice, madvise};
use std::collections::VecDeque;
use std::fs::File;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};

/// Larger reads go by a system call, which costs them little.
const SMALL_BYTES: usize = 16 << 10;
/// After so many small reads it is decided whether the file is mapped: if they took less than a millisecond each.
const READS: u32 = if cfg!(test) { 64 } else { 256 };
/// A mapping goes when they take so many times as long.
const SELDOM: u32 = 16;
/// It goes already when they take so many times as long, if another file needs its place. Files that are all read often do not displace
/// each other: a new mapping costs more than many reads.
const COLD: u32 = 2;
/// Mapped files that are looked at to make room for another one.
const STEPS: usize = 32;
/// What the kernel is asked about at a time.
const CHUNK_BYTES: usize = 64 << 10;
const PAGE_BYTES: usize = 4096;
/// For how many milliseconds at most an answer holds, as a power of two.
const TRUSTED: u32 = 12;
/// A file that has grown by so much is mapped anew.
const GROWN_BYTES: usize = 1 << 20;

/// The small reads of a file, through whichever descriptors it has.
#[derive(Debug, Default)]
pub(crate) struct MmapReads {
    are_over: AtomicBool,
    /// Small reads so far.
    reads: AtomicU32,
    /// When it was decided last, in milliseconds.
    decided: AtomicU32,
    mapped: RwLock<Option<Mapped>>,
    is_mapped: AtomicBool,
    /// True while it is in [`MappedFiles`].
    is_listed: AtomicBool,
}

#[derive(Debug)]
struct Mapped {
    region: Region,
    /// For each chunk twice the [`age`] at which the kernel was asked, and 1 more if it is in memory.
    chunks: Box<[AtomicU32]>,
}

/// The files of a process that have a mapping for reads, in the order in which they are asked to give it up.
#[derive(Debug)]
pub(super) struct MappedFiles(Mutex<List>);

#[derive(Debug)]
struct List {
    files: VecDeque<Weak<MmapReads>>,
    /// Those that are gone are removed when there are so many.
    prune_at: usize,
}

impl MappedFiles {
    pub(super) const fn new() -> MappedFiles {
        MappedFiles(Mutex::new(List { files: VecDeque::new(), prune_at: 0 }))
    }

    /// Takes room in the budget for a file, from cold files if there is no other. It waits for no lock: the file asks again if it stays hot.
    fn admit(&self, mmap_reads: &Arc<MmapReads>, length: usize, limits: &Limits) -> Option<Share> {
        let mut list = self.0.try_lock()?;
        if list.files.len() >= list.prune_at {
            list.files.retain(|file| file.strong_count() > 0);
            list.prune_at = 2 * list.files.len() + 1;
        }
        let mut share = limits.take(Access::Read, length);
        for _ in 0..STEPS.min(list.files.len()) {
            if share.is_some() {
                break;
            }
            let Some(other) = list.files.pop_front()?.upgrade() else { continue };
            if other.give_up_if_cold() {
                other.is_listed.store(false, Ordering::Relaxed);
                share = limits.take(Access::Read, length);
            } else {
                list.files.push_back(Arc::downgrade(&other));
            }
        }
        if share.is_some() && !mmap_reads.is_listed.swap(true, Ordering::Relaxed) {
            list.files.push_back(Arc::downgrade(mmap_reads));
        }
        share
    }
}

impl MmapReads {
    /// No look is under way when this returns, and none begins.
    pub(crate) fn stop(&self) {
        self.are_over.store(true, Ordering::Release);
        *self.mapped.write() = None;
        self.is_mapped.store(false, Ordering::Relaxed);
    }

    /// True if small reads are likely to cost no system call: then two of them are better than one that is longer.
    pub(super) fn are_cheap(&self) -> bool {
        self.is_mapped.load(Ordering::Relaxed)
    }

    /// Reads all of `buf`, if that is in memory.
    #[inline]
    pub(super) fn read(
        self: &Arc<Self>,
        (file, constraints): (&File, &MmapConstraints),
        buf: &mut [u8],
        position: u64,
    ) -> bool {
        buf.len() <= SMALL_BYTES
            && self.read_mapped((file, constraints), position, buf.len(), &mut |bytes| {
                buf.copy_from_slice(bytes)
            })
    }

    /// Shows a stretch where it is, as [`super::File::look`] says.
    #[inline]
    pub(super) fn read_mapped(
        self: &Arc<Self>,
        (file, constraints): (&File, &MmapConstraints),
        position: u64,
        length: usize,
        see: &mut dyn FnMut(&[u8]),
    ) -> bool {
        if self.reads.fetch_add(1, Ordering::Relaxed).is_multiple_of(READS) {
            self.decide(file, constraints);
        }
        let Ok(from) = usize::try_from(position) else { return false };
        if !self.are_cheap() {
            return false;
        }
        let Some(mapped) = self.mapped.try_read() else { return false };
        mapped.as_ref().is_some_and(|mapped| mapped.read_mapped(from, length, see))
    }

    /// Bytes of memory beside the pages of the file.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let mapped = self.mapped.read();
        let chunks = mapped.as_ref().map_or(0, |mapped| mapped.chunks.len());
        (size_of::<MmapReads>() + chunks * size_of::<AtomicU32>()) as u64
    }

    /// Maps the file if it is read often and longer than what is mapped, and lets go of it if it is not.
    #[cold]
    fn decide(self: &Arc<Self>, file: &File, constraints: &MmapConstraints) {
        let now = low_half(milliseconds());
        let took = now.wrapping_sub(self.decided.swap(now, Ordering::Relaxed));
        let Some(mut mapped) = self.mapped.try_write() else { return };
        // Who stops looks has the lock after this, or had it before.
        if self.are_over.load(Ordering::Acquire) {
            return;
        }
        if took > SELDOM * READS || mapped.as_ref().is_some_and(|old| old.region.has_faulted()) {
            *mapped = None;
        } else if took < READS {
            let known = mapped.as_ref().map_or(0, |mapped| mapped.region.length());
            let length = file.metadata().map_or(0, |metadata| metadata.len());
            let length = usize::try_from(length).unwrap_or(0) / PAGE_BYTES * PAGE_BYTES;
            if length >= known + if known == 0 { PAGE_BYTES } else { GROWN_BYTES }
                && constraints.limits.allow(length)
                && constraints.check(file).is_ok()
            {
                // The new mapping may need the room of the old one.
                *mapped = None;
                let share = constraints.limits.files().admit(self, length, &constraints.limits);
                *mapped = share.and_then(|share| Mapped::new(file, share));
            }
        }
        self.is_mapped.store(mapped.is_some(), Ordering::Relaxed);
    }

    /// Unmaps the file unless it is read often. True if it has no mapping afterwards.
    fn give_up_if_cold(&self) -> bool {
        let decided = self.decided.load(Ordering::Relaxed);
        if self.are_cheap() && low_half(milliseconds()).wrapping_sub(decided) <= COLD * READS {
            return false;
        }
        let Some(mut mapped) = self.mapped.try_write() else { return false };
        *mapped = None;
        self.is_mapped.store(false, Ordering::Relaxed);
        true
    }
}

impl Mapped {
    fn new(file: &File, share: Share) -> Option<Mapped> {
        let length = share.bytes();
        let region = Region::new(file, 0, share).ok()?;
        let start = region.at(0, length)?.as_ptr();
        // A page that was evicted between a question and a look comes back alone, without its neighbours.
        // SAFETY: it changes no byte.
        let _ = unsafe { madvise(start, length, Advice::Random) };
        let unasked = age(milliseconds()).wrapping_sub(1) << 1;
        let chunks = (0..length.div_ceil(CHUNK_BYTES)).map(|_| AtomicU32::new(unasked)).collect();
        Some(Mapped { region, chunks })
    }

    fn read_mapped(&self, from: usize, length: usize, see: &mut dyn FnMut(&[u8])) -> bool {
        let Some(start) = self.region.at(from, length) else { return false };
        let now = milliseconds();
        let last = (from + length).saturating_sub(1) / CHUNK_BYTES;
        (from / CHUNK_BYTES..=last).all(|chunk| self.is_in_memory(chunk, age(now)))
            && self.region.touch(now, || {
                // SAFETY: `at` has compared the length. Nobody writes to these bytes: who reads a log does so below its published end.
                // After a fault they turn into zeros; `see` only parses them with checked bounds and copies them, and its result is dropped.
                see(unsafe { std::slice::from_raw_parts(start.cast::<u8>().as_ptr(), length) });
            })
    }

    #[inline]
    fn is_in_memory(&self, chunk: usize, now: u32) -> bool {
        let Some(state) = self.chunks.get(chunk) else { return false };
        let known = state.load(Ordering::Relaxed);
        if known >> 1 == now & (u32::MAX >> 1) {
            return known & 1 == 1;
        }
        let answer = self.ask(chunk);
        state.store(now << 1 | u32::from(answer), Ordering::Relaxed);
        answer
    }

    /// Asks the kernel whether a chunk is in memory, and has it mapped then.
    #[cold]
    fn ask(&self, chunk: usize) -> bool {
        let from = chunk * CHUNK_BYTES;
        let length = CHUNK_BYTES.min(self.region.length() - from);
        let mut pages = [0_u8; CHUNK_BYTES / PAGE_BYTES];
        let Some(start) = self.region.at(from, length) else { return false };
        let start = start.as_ptr();
        // SAFETY: the chunk lies in the mapping, and there is a byte for each of its pages.
        let asked = unsafe { libc::mincore(start, length, pages.as_mut_ptr()) };
        let pages = pages.get(..length / PAGE_BYTES).unwrap_or_default();
        if asked != 0 || !pages.iter().all(|page| page & 1 == 1) {
            return false;
        }
        // SAFETY: it changes no byte.
        unsafe { madvise(start, length, Advice::LinuxPopulateRead) }.is_ok()
    }
}

#[expect(clippy::cast_possible_truncation, reason = "it goes round")]
fn low_half(milliseconds: u64) -> u32 {
    milliseconds as u32
}

/// Rises when answers of the kernel are too old.
fn age(milliseconds: u64) -> u32 {
    low_half(milliseconds) >> TRUSTED
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{BackendChoice, Disk, FileRef, OpenMode, open};
    use std::os::unix::fs::FileExt;
    use std::path::Path;

    const BYTES: usize = 1 << 20;

    fn byte_at(position: usize) -> u8 {
        (position / 7 % 251) as u8
    }

    /// A file of known bytes that is read through memory, or why that cannot be here.
    fn looked_at(disk: &dyn Disk, dir: &Path) -> Option<(FileRef, Arc<MmapReads>)> {
        if !disk.offers_looks() {
            crate::skip::skipped("no file is mapped for reads here");
            return None;
        }
        let file = disk.open(&dir.join("file"), OpenMode::CreateOrTruncate).unwrap();
        let bytes: Vec<u8> = (0..BYTES).map(byte_at).collect();
        file.write_all_at(&bytes, 0).unwrap();
        let mmap_reads = Arc::<MmapReads>::default();
        file.look_by(&mmap_reads);
        Some((file, mmap_reads))
    }

    fn check(file: &FileRef, position: usize, length: usize) {
        let mut bytes = vec![0; length];
        file.read_exact_at(&mut bytes, position as u64).unwrap();
        let right = bytes.iter().enumerate().all(|(i, byte)| *byte == byte_at(position + i));
        assert!(right, "{length} bytes from {position}");
    }

    #[test]
    fn what_is_read_from_memory_is_what_the_file_has() {
        let dir = tempfile::tempdir().unwrap();
        let disk = open(dir.path(), BackendChoice::Plain).unwrap();
        let Some((file, mmap_reads)) = looked_at(disk.as_ref(), dir.path()) else { return };
        let mut random = crate::io::sim::Rng::new(7);
        for _ in 0..20_000 {
            let length = 1 + random.below(6000) as usize;
            check(&file, random.below((BYTES - length) as u64) as usize, length);
        }
        assert!(file.has_cheap_reads());
        // Behind what was mapped, and behind the end.
        let more: Vec<u8> = (BYTES..BYTES + 5000).map(byte_at).collect();
        file.write_all_at(&more, BYTES as u64).unwrap();
        check(&file, BYTES - 100, 5100);
        assert_eq!(file.read_at(&mut [0; 10], BYTES as u64 + 5000).unwrap(), 0);
        mmap_reads.stop();
        assert!(!file.has_cheap_reads());
        file.set_len(10).unwrap();
        assert_eq!(file.read_at(&mut [0; 100], 0).unwrap(), 10);
        assert_eq!(file.read_at(&mut [0; 100], 4096).unwrap(), 0);
    }

    /// A file of sevens.
    struct Sevens(File, Arc<MmapReads>);

    impl Sevens {
        fn new(bytes: usize) -> Sevens {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(&vec![7; bytes], 0).unwrap();
            Sevens(file, Arc::default())
        }

        fn read(&self, constraints: &MmapConstraints, position: u64) -> bool {
            let mut bytes = [0; 100];
            let is_read = self.1.read((&self.0, constraints), &mut bytes, position);
            assert!(!is_read || bytes == [7; 100]);
            is_read
        }

        /// Reads it often. True if it is mapped then.
        fn heat(&self, constraints: &MmapConstraints) -> bool {
            (0..8 * READS).any(|_| self.read(constraints, 0))
        }

        /// As if its last reads had been so many milliseconds ago.
        fn was_read(&self, ago: u32) {
            self.1.decided.store(low_half(milliseconds()).wrapping_sub(ago), Ordering::Relaxed);
        }
    }

    #[test]
    fn a_look_at_a_file_that_somebody_has_truncated_fails_and_the_rest_is_mapped_anew() {
        let Some(constraints) = MmapConstraints::apart(&std::env::temp_dir(), 2, u64::MAX) else {
            return;
        };
        let file = Sevens::new(CHUNK_BYTES);
        assert!(file.heat(&constraints));
        // In the middle of the look, so that no question to the kernel can foresee it.
        let mut seen = Vec::new();
        let mut see = |bytes: &[u8]| {
            file.0.set_len(PAGE_BYTES as u64).unwrap();
            seen = bytes.to_vec();
        };
        assert!(!file.1.read_mapped((&file.0, &constraints), 2 * PAGE_BYTES as u64, 100, &mut see));
        assert_eq!(seen, [0; 100]);
        assert!(file.heat(&constraints));
        assert!(!file.read(&constraints, 2 * PAGE_BYTES as u64));
    }

    #[test]
    fn a_hot_file_takes_the_mapping_of_a_cold_one_and_not_that_of_a_hot_one() {
        // Room for two files, by their number and then by their bytes.
        for (count, bytes) in [(4, u64::MAX), (100, 4 * CHUNK_BYTES as u64)] {
            let Some(constraints) = MmapConstraints::apart(&std::env::temp_dir(), count, bytes)
            else {
                return;
            };
            let [first, second, third] = [(); 3].map(|()| Sevens::new(CHUNK_BYTES));
            assert!(first.heat(&constraints) && second.heat(&constraints));
            for _ in 0..8 * READS {
                first.was_read(0);
                second.was_read(0);
                assert!(!third.read(&constraints, 0));
            }
            second.was_read(COLD * READS + 1);
            assert!(third.heat(&constraints));
            assert!(first.1.are_cheap() && !second.1.are_cheap());
            drop(first);
            assert!(second.heat(&constraints), "a file that is gone has given its room back");
        }
    }

    #[test]
    fn the_list_of_mapped_files_forgets_those_that_are_gone() {
        let Some(constraints) = MmapConstraints::apart(&std::env::temp_dir(), 100, u64::MAX) else {
            return;
        };
        for _ in 0..20 {
            assert!(Sevens::new(PAGE_BYTES).heat(&constraints));
        }
        assert_eq!(constraints.limits.files().0.lock().files.len(), 1);
    }

    #[test]
    fn a_file_is_cut_beside_readers_once_looks_are_stopped() {
        let dir = tempfile::tempdir().unwrap();
        let disk = open(dir.path(), BackendChoice::Plain).unwrap();
        for round in 0..20 {
            let Some((file, mmap_reads)) = looked_at(disk.as_ref(), dir.path()) else { return };
            std::thread::scope(|scope| {
                for thread in 0..2 {
                    let file = &file;
                    scope.spawn(move || {
                        let mut random = crate::io::sim::Rng::new(round * 2 + thread);
                        let mut bytes = [0; 200];
                        // Ends when the file does; a look at what is gone would fault.
                        while file.read_at(&mut bytes, random.below(BYTES as u64)).unwrap() > 0 {}
                    });
                }
                while !file.has_cheap_reads() {
                    std::thread::yield_now();
                }
                mmap_reads.stop();
                file.set_len(0).unwrap();
            });
        }
    }
}
