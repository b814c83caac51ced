//! The simulated disk and its files, as the engine sees them.

#![forbid(unsafe_code)]

use super::Shared;
use super::faults::Fate;
use super::lane::SimLane;
use super::names::Ino;
use super::state::{State, Sys};
use super::trace::{Call, Subject};
use super::transfer::Way;
use crate::io::{
    BLOCK_BYTES, Backend, BackendKind, DirEntry, Disk, EntryKind, File, FileId, FileRef, FileStat,
    Lane, MountId, OpenMode, Window,
};
use libc::{EBADF, EINTR, EINVAL, EIO, EISDIR};
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The disk, as it is found after a crash; dead after the next one.
#[derive(Debug)]
pub(super) struct SimDisk {
    shared: Arc<Shared>,
    epoch: u32,
    /// Its engine has lost the directory: from then on names are as on a dead disk.
    is_lost: AtomicBool,
    backend: Backend,
}

impl SimDisk {
    pub(super) fn new(shared: Arc<Shared>) -> SimDisk {
        let epoch = shared.lock().epoch;
        let reason = "the disk is simulated".to_owned();
        let backend = Backend { kind: BackendKind::Plain, reason };
        SimDisk { shared, epoch, is_lost: AtomicBool::new(false), backend }
    }

    /// The life of the disk in which names can be changed.
    fn epoch_of_names(&self) -> u32 {
        if self.is_lost.load(Ordering::Relaxed) { u32::MAX } else { self.epoch }
    }

    fn whole<T>(
        &self,
        call: Call,
        path: &Path,
        act: impl FnOnce(&mut State, &str) -> Sys<T>,
    ) -> io::Result<T> {
        let path = text(path)?;
        let mut state = self.shared.lock();
        let subject = Subject::Path(path.into());
        error(state.whole(self.epoch_of_names(), call, subject, |state| act(state, path)))
    }
}

fn text(path: &Path) -> io::Result<&str> {
    path.to_str().ok_or_else(|| io::Error::from_raw_os_error(EINVAL))
}

fn error<T>(result: Sys<T>) -> io::Result<T> {
    result.map_err(io::Error::from_raw_os_error)
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileRef> {
        let now_ms = self.shared.now_ms();
        let creates = matches!(mode, OpenMode::CreateNew | OpenMode::CreateOrTruncate);
        let opened =
            self.whole(Call::Open, path, |state, path| match creates && state.refuses_changes() {
                true => Err(libc::EROFS),
                false => state.open(path, mode, now_ms),
            });
        let ino =
            opened.map_err(|error| match creates && self.shared.lock().refuses_changes() {
                // Whatever else was to go wrong comes later.
                true => io::Error::from_raw_os_error(libc::EROFS),
                false => error,
            })?;
        let shared = Arc::clone(&self.shared);
        shared.descriptors.lock().push((self.epoch, ino));
        Ok(Arc::new(SimFile { shared, epoch: self.epoch, ino, mode }))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let now_ms = self.shared.now_ms();
        self.whole(Call::CreateDir, path, |state, path| state.create_dir(path, now_ms).map(drop))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (text(from)?, text(to)?);
        let subject = Subject::Path(format!("{from} to {to}").into());
        let mut state = self.shared.lock();
        let epoch = self.epoch_of_names();
        error(state.whole(epoch, Call::Rename, subject, |state| state.rename(from, to)))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.whole(Call::RemoveFile, path, State::remove_file)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let path = text(path)?;
        let mut state = self.shared.lock();
        let subject = Subject::Path(path.into());
        let outcome = state.enter(self.epoch, Call::RemoveDirAll, subject, 0, 0);
        let (mut budget, errno) = match error(outcome)? {
            Fate::Works => (u64::MAX, None),
            Fate::Fails(errno) => (state.rng.below(8), Some(errno)),
            Fate::Dies => (state.rng.below(8), Some(EIO)),
        };
        let removed = state.remove_dir_all(path, &mut budget);
        let result = errno.map_or(removed, Err);
        error(result.inspect_err(|errno| state.trace.failed(*errno)))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.whole(Call::List, dir, |state, path| {
            let names = state.names(state.find(path)?)?;
            let mut entries: Vec<DirEntry> = names
                .iter()
                .map(|(name, ino)| {
                    let kind = match state.is_dir(ino) {
                        true => EntryKind::Dir,
                        false => EntryKind::File,
                    };
                    DirEntry { name: (**name).to_owned(), kind }
                })
                .collect();
            // In no order, as promised.
            for i in (1..entries.len()).rev() {
                entries.swap(i, state.rng.index(i + 1));
            }
            Ok(entries)
        })
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        self.whole(Call::Stat, path, |state, path| {
            let ino = state.find(path)?;
            let len = state.content(ino).map_or(0, |content| content.len() as u64);
            let since_1970 = u64::try_from(state.inodes[ino as usize].modified_ms).unwrap_or(0);
            let modified = UNIX_EPOCH + Duration::from_millis(since_1970);
            Ok(FileStat { len, modified, links: 1 })
        })
    }

    fn file_id(&self, path: &Path) -> io::Result<Option<FileId>> {
        self.whole(Call::Stat, path, |state, path| Ok(Some(id_of(state.find(path)?))))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let path = text(dir)?;
        let mut state = self.shared.lock();
        if state.is_dead(self.epoch) {
            return error(Err(EIO));
        }
        match state.find(path) {
            Ok(ino) if state.is_dir(ino) => {
                error(state.sync((self.epoch, Call::SyncDir), ino, None))
            }
            found => {
                let subject = Subject::Path(path.into());
                let refused = found.and(Err(libc::ENOTDIR));
                error(state.whole(self.epoch, Call::SyncDir, subject, |_| refused))
            }
        }
    }

    fn sync_file_system(&self, _: &[&Path]) -> io::Result<bool> {
        let mut state = self.shared.lock();
        let count = Ino::try_from(state.inodes.len()).unwrap_or(Ino::MAX);
        let is_linked = |ino: &Ino| state.inodes.get(*ino as usize).is_some_and(|i| i.linked);
        let mut order: Vec<Ino> = (0..count).filter(is_linked).collect();
        // A crash finds any of them on the disk, and others not.
        for i in (1..order.len()).rev() {
            order.swap(i, state.rng.index(i + 1));
        }
        let before = state.stats.syncs;
        for ino in order {
            let call = if state.is_dir(ino) { Call::SyncDir } else { Call::Sync };
            loop {
                match state.sync((self.epoch, call), ino, None) {
                    // One file's sync can be interrupted, this cannot.
                    Err(EINTR) => {}
                    result => break error(result)?,
                }
            }
        }
        // One call, whatever it finds.
        state.stats.syncs = before + 1;
        Ok(true)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.whole(Call::FreeBytes, dir, |state, path| {
            state.find(path)?;
            Ok(state.free_bytes())
        })
    }

    fn mount_id(&self, _: &Path) -> Option<MountId> {
        let state = self.shared.lock();
        (!state.is_dead(self.epoch)).then(|| MountId(format!("simulated {}", state.boots)))
    }

    fn let_go(&self) {
        self.is_lost.store(true, Ordering::Relaxed);
    }

    fn lane(&self) -> io::Result<Box<dyn Lane>> {
        let allowed =
            self.shared.lock().whole(self.epoch, Call::Lane, Subject::Unknown, |_| Ok(()));
        error(allowed)?;
        Ok(Box::new(SimLane::new(&self.shared, self.epoch)?))
    }

    fn offers_windows(&self) -> Result<u64, String> {
        Ok(1 << 20)
    }

    fn backend(&self) -> &Backend {
        &self.backend
    }
}

/// Numbers are never given twice.
fn id_of(ino: Ino) -> FileId {
    FileId { number: ino.into(), born: None }
}

/// A handle on a file or directory.
#[derive(Debug)]
struct SimFile {
    shared: Arc<Shared>,
    epoch: u32,
    ino: Ino,
    mode: OpenMode,
}

impl SimFile {
    fn pages(&self, position: u64, length: usize) -> std::ops::Range<(Ino, u64)> {
        let page = BLOCK_BYTES as u64;
        (self.ino, position / page)..(self.ino, (position + length as u64).div_ceil(page))
    }

    fn may_write(&self, buf: &[u8], position: u64) -> Sys<()> {
        let blocks = |n: u64| n.is_multiple_of(BLOCK_BYTES as u64);
        match self.mode {
            OpenMode::Read => Err(EBADF),
            OpenMode::Direct
                if !blocks(position)
                    || !blocks(buf.len() as u64)
                    || !(buf.as_ptr() as usize).is_multiple_of(BLOCK_BYTES) =>
            {
                Err(EINVAL)
            }
            _ => Ok(()),
        }
    }

    fn write(&self, call: Call, way: Way, buf: &[u8], position: u64) -> io::Result<usize> {
        error(self.may_write(buf, position))?;
        let now_ms = self.shared.now_ms();
        let mut state = self.shared.lock();
        error(state.write((self.epoch, call), self.ino, buf, position, way, now_ms))
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut descriptors = self.shared.descriptors.lock();
        let at = descriptors.iter().rposition(|open| *open == (self.epoch, self.ino));
        at.map(|at| descriptors.swap_remove(at));
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        if self.mode == OpenMode::Direct {
            return error(Err(EBADF));
        }
        let mut state = self.shared.lock();
        let pages = self.pages(position, buf.len());
        state.evicted.retain(|page| !pages.contains(page));
        error(state.read(self.epoch, self.ino, buf, position))
    }

    fn read_cached_at(&self, buf: &mut [u8], position: u64) -> io::Result<()> {
        if self.shared.lock().evicted.range(self.pages(position, buf.len())).next().is_some() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.read_exact_at(buf, position)
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        self.write(Call::Write, Way::Cached, buf, position)
    }

    fn len(&self) -> io::Result<u64> {
        let state = self.shared.lock();
        if state.is_dead(self.epoch) {
            return error(Err(EIO));
        }
        match state.content(self.ino) {
            Err(EISDIR) => Ok(0),
            content => Ok(error(content)?.len() as u64),
        }
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(Some(id_of(self.ino)))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if self.mode == OpenMode::Read {
            return error(Err(EINVAL));
        }
        let now_ms = self.shared.now_ms();
        error(self.shared.lock().change_len(self.epoch, self.ino, len, now_ms))
    }

    fn sync_data(&self) -> io::Result<()> {
        error(self.shared.lock().sync((self.epoch, Call::Sync), self.ino, None))
    }

    fn write_durable_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        let way = match self.mode {
            // A part of a block is nothing that a direct write can go on from.
            OpenMode::Direct => Way::DurableWhole,
            _ => Way::Durable,
        };
        self.write(Call::WriteDurable, way, buf, position)
    }

    fn write_back(&self, _: u64, _: u64) -> io::Result<()> {
        // What it has written may be on the disk, as may be all that was not synced.
        let subject = Subject::File(self.ino);
        error(self.shared.lock().whole(self.epoch, Call::WriteBack, subject, |_| Ok(())))
    }

    fn set_modified(&self, time: SystemTime) -> io::Result<()> {
        let since_1970 = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let (ino, subject) = (self.ino, Subject::File(self.ino));
        let mut state = self.shared.lock();
        error(state.whole(self.epoch, Call::Stat, subject, |state| {
            state.inodes[ino as usize].modified_ms = i64::try_from(since_1970).unwrap_or(i64::MAX);
            Ok(())
        }))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        if self.mode == OpenMode::Read {
            return error(Err(EBADF));
        }
        let now_ms = self.shared.now_ms();
        loop {
            // Real files repeat an interrupted reservation themselves.
            match self.shared.lock().allocate(self.epoch, self.ino, len, now_ms) {
                Err(EINTR) => {}
                result => return error(result),
            }
        }
    }

    fn window(&self, position: u64, length: u64) -> io::Result<Box<dyn Window>> {
        self.allocate(position + length)?;
        self.shared.lock().windows.push((self.ino, position + length));
        let (shared, epoch, ino) = (Arc::clone(&self.shared), self.epoch, self.ino);
        Ok(Box::new(SimWindow { shared, epoch, ino, end: position + length }))
    }

    fn evict_unshared(&self) -> io::Result<bool> {
        let descriptors = self.shared.descriptors.lock();
        Ok(descriptors.iter().filter(|open| **open == (self.epoch, self.ino)).count() == 1)
    }

    fn writes_in_place(&self) -> bool {
        true
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    fn simulated(&self) -> Option<u64> {
        Some(u64::from(self.epoch) << 32 | u64::from(self.ino))
    }
}

/// A mapped stretch. Its pages reach the disk in any order, as those of other writes do.
#[derive(Debug)]
struct SimWindow {
    shared: Arc<Shared>,
    epoch: u32,
    ino: Ino,
    end: u64,
}

impl Window for SimWindow {
    fn write(&mut self, bytes: &[u8], position: u64) -> bool {
        assert!(position + bytes.len() as u64 <= self.end, "a write past the window");
        let now_ms = self.shared.now_ms();
        let mut state = self.shared.lock();
        state.write_mapped(self.epoch, self.ino, bytes, position, now_ms)
    }

    fn prepare(&self, _: u64, _: u64) -> io::Result<()> {
        let mut state = self.shared.lock();
        error(state.whole(self.epoch, Call::Allocate, Subject::File(self.ino), |_| Ok(())))
    }
}

impl Drop for SimWindow {
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        let at = state.windows.iter().position(|window| *window == (self.ino, self.end));
        at.map(|at| state.windows.swap_remove(at));
    }
}
