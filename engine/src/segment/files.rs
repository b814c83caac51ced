//! The cache of open segment files. It holds a set number, and closes the least recently used first.
//!
//! A reader finds an open file with one atomic load. Only opening takes the lock, and pushes the
//! hand of a clock over the open ones: a slot touched since the hand's last pass is passed over
//! once. A file that is *pinned* (it has unsynced bytes) is not counted here and never closed.
//!
//! Files with unsynced bytes stay open because a descriptor that is opened after a failed writeback may not
//! be told of the failure. When they are half of the limit, partitions are synced so that their files can be
//! closed; at the limit appends wait for that.

#![forbid(unsafe_code)]

use super::Windows;
use crate::error::{Error, Result};
use crate::io::{Disk, FileRef, MmapReads, OpenMode, Switch};
use crate::memory;
use crate::sync::Mutex;
use arc_swap::ArcSwapOption;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

/// Places of segments that are gone may stay so many.
const SLOTS_KEPT: usize = 256;

/// The place of one file; it may be open or not.
pub(super) struct FileSlot {
    inner: Arc<Slot>,
}

struct Slot {
    path: PathBuf,
    /// Doubly wrapped because the swap wants a thin pointer.
    open: ArcSwapOption<FileRef>,
    touched: AtomicBool,
    pinned: AtomicBool,
    /// For the files that this one was, one after the other: small reads that need no system call.
    mmap_reads: OnceLock<Arc<MmapReads>>,
}

/// The open files of an engine.
pub(crate) struct OpenFiles {
    disk: Arc<dyn Disk>,
    limit: usize,
    clock: Arc<Mutex<Clock>>,
    /// For the ends of active segments; none for logs that are only read.
    windows: Option<Arc<Windows>>,
    recycling: Switch,
}

/// The hand's way over the open files.
#[derive(Default)]
struct Clock {
    slots: VecDeque<Weak<Slot>>,
    /// Look for those of segments that are gone when there are so many.
    forget_at: usize,
}

impl OpenFiles {
    /// Keeps at most `limit` unpinned files open.
    pub(crate) fn new(disk: Arc<dyn Disk>, limit: usize) -> OpenFiles {
        OpenFiles {
            disk,
            limit: limit.max(1),
            clock: Arc::default(),
            windows: None,
            recycling: Switch::Off,
        }
    }

    /// Has logs that get many small appends mapped.
    pub(crate) fn with_windows(self, windows: Arc<Windows>) -> OpenFiles {
        OpenFiles { windows: Some(windows), ..self }
    }

    /// Has the files of deleted segments reused.
    pub(crate) fn with_recycling(self, recycling: Switch) -> OpenFiles {
        OpenFiles { recycling, ..self }
    }

    pub(crate) fn recycling(&self) -> Switch {
        self.recycling
    }

    pub(crate) fn windows(&self) -> Option<&Arc<Windows>> {
        self.windows.as_ref()
    }

    /// Has all logs written by system calls from now on.
    pub(crate) fn close_windows(&self) {
        if let Some(windows) = &self.windows {
            windows.close();
        }
    }

    /// Files of another disk under the same limit.
    pub(crate) fn on(&self, disk: Arc<dyn Disk>) -> OpenFiles {
        OpenFiles { clock: Arc::clone(&self.clock), ..OpenFiles::new(disk, self.limit) }
    }

    /// How many unpinned files stay open.
    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    pub(crate) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Bytes of memory of the clock.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let clock = self.clock.lock();
        memory::array::<Weak<Slot>>(clock.slots.capacity())
    }

    /// Enters a slot that was just opened and closes others while there are too many.
    fn admit(&self, slot: &Arc<Slot>) {
        let mut clock = self.clock.lock();
        clock.forget_gone();
        let clock = &mut clock.slots;
        clock.push_back(Arc::downgrade(slot));
        // Two passes clear every touched mark, so the second finds something to close.
        let mut steps = clock.len() * 2;
        while clock.len() > self.limit && steps > 0 {
            steps -= 1;
            let Some(oldest) = clock.pop_front() else { break };
            let Some(other) = oldest.upgrade() else { continue };
            if other.pinned.load(Ordering::Acquire) || other.open.load().is_none() {
                continue;
            }
            if other.touched.swap(false, Ordering::Relaxed) {
                clock.push_back(oldest);
            } else {
                // Leases that hold the file keep it open until they are released.
                other.open.store(None);
            }
        }
    }
}

impl Clock {
    /// Purges the slots of deleted segments once they may be the majority. So the cost of a purge is spread over the slots that were added
    /// since the last one.
    fn forget_gone(&mut self) {
        if self.slots.len() >= self.forget_at.max(SLOTS_KEPT) {
            self.slots.retain(|slot| slot.strong_count() > 0);
            self.forget_at = 2 * self.slots.len();
            self.slots.shrink_to(self.forget_at);
        }
    }
}

impl FileSlot {
    pub(super) fn new(path: PathBuf) -> FileSlot {
        FileSlot {
            inner: Arc::new(Slot {
                path,
                open: ArcSwapOption::empty(),
                touched: AtomicBool::new(false),
                pinned: AtomicBool::new(false),
                mmap_reads: OnceLock::new(),
            }),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.inner.path
    }

    /// Bytes of memory beside itself.
    pub(super) fn memory_bytes(&self) -> u64 {
        // An open file is a descriptor behind a pointer, behind another.
        let open = match self.inner.open.load().is_some() {
            true => memory::arc::<FileRef>() + memory::arc::<std::fs::File>(),
            false => 0,
        };
        let mmap_reads =
            self.inner.mmap_reads.get().map_or(0, |mmap_reads| mmap_reads.memory_bytes());
        memory::arc::<Slot>() + memory::path(&self.inner.path) + open + mmap_reads
    }

    pub(super) fn get(&self, open_files: &OpenFiles) -> Result<FileRef> {
        if let Some(file) = self.inner.open.load().as_deref() {
            if !self.inner.touched.load(Ordering::Relaxed) {
                self.inner.touched.store(true, Ordering::Relaxed);
            }
            return Ok(Arc::clone(file));
        }
        let file = open_files
            .disk
            .open(&self.inner.path, OpenMode::Read)
            .map_err(|e| Error::io("open", &self.inner.path, e))?;
        self.enable_mmap_reads(&file, open_files);
        self.inner.open.store(Some(Arc::new(Arc::clone(&file))));
        open_files.admit(&self.inner);
        Ok(file)
    }

    /// Lets small reads of a file use a mapping, if no other process may truncate it.
    fn enable_mmap_reads(&self, file: &FileRef, open_files: &OpenFiles) {
        if open_files.windows.is_some() && open_files.disk.offers_looks() {
            file.look_by(self.inner.mmap_reads.get_or_init(Arc::default));
        }
    }

    /// Reads go by system calls from now on, since the file is to be cut.
    pub(super) fn stop_mmap_reads(&self) {
        self.inner.mmap_reads.get_or_init(Arc::default).stop();
    }

    pub(super) fn pin(&self, file: FileRef, open_files: &OpenFiles) {
        self.enable_mmap_reads(&file, open_files);
        self.inner.pinned.store(true, Ordering::Release);
        self.inner.open.store(Some(Arc::new(file)));
    }

    /// Closes the file; leases that hold it keep it open until they are released.
    pub(super) fn close(&self) {
        self.inner.pinned.store(false, Ordering::Release);
        self.inner.open.store(None);
    }

    pub(super) fn unpin(&self, open_files: &OpenFiles) {
        if self.inner.pinned.swap(false, Ordering::AcqRel) {
            open_files.admit(&self.inner);
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::BackendChoice;

    #[test]
    fn no_more_files_stay_open_than_the_limit_and_pinned_ones_always_do() {
        let dir = tempfile::tempdir().unwrap();
        let disk = crate::io::open(dir.path(), BackendChoice::Plain).unwrap();
        let open_files = OpenFiles::new(Arc::clone(&disk), 4);
        let slots: Vec<FileSlot> = (0..20)
            .map(|i| {
                let path = dir.path().join(format!("{i}.log"));
                disk.open(&path, OpenMode::CreateNew).unwrap();
                FileSlot::new(path)
            })
            .collect();
        let pinned = disk.open(slots[0].path(), OpenMode::ReadWrite).unwrap();
        slots[0].pin(pinned, &open_files);
        for _ in 0..3 {
            for slot in &slots {
                assert!(slot.get(&open_files).unwrap().is_empty().unwrap());
            }
            let open = slots.iter().filter(|s| s.inner.open.load().is_some()).count();
            assert!(open <= 5, "{open} files are open");
            assert!(slots[0].inner.open.load().is_some(), "the pinned file was closed");
        }
        slots[0].unpin(&open_files);
        for slot in &slots[1..] {
            slot.get(&open_files).unwrap();
        }
        let open = slots.iter().filter(|s| s.inner.open.load().is_some()).count();
        assert!(open <= 4, "{open} files are open after the unpin");
    }
}
