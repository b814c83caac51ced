//! A disk that fails when it is told to: for hosts that test what they do about it. Not in ordinary
//! builds (feature `fault-injection`).
//!
//! It stands before the real disk and counts writes and syncs of files below a directory; the one whose
//! turn it is fails with an errno and does nothing. Syncs that a lane is handed are caught there.

#![forbid(unsafe_code)]

use super::{
    Backend, Buffer, DirEntry, Disk, Done, File, FileId, FileRef, FileStat, Lane, MmapReads,
    MountId, Op, OpenMode, Waker, Window,
};
use crate::sync::Mutex;
use std::fmt;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// What is made to fail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InjectedCall {
    /// A write to a file.
    Write,
    /// A sync of a file.
    Sync,
}

#[derive(Clone, Debug)]
struct Plan {
    dir: PathBuf,
    call: InjectedCall,
    /// Calls that go well before it.
    before: u64,
    errno: i32,
}

/// What is to fail, and when.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults {
    plans: Arc<Mutex<Vec<Plan>>>,
}

impl Faults {
    /// Has the `nth` call from now on, counted from 1, fail on a file in `dir`, or below it. 0 takes the
    /// plans for it back.
    pub(crate) fn plan(&self, dir: &Path, call: InjectedCall, nth: u64, errno: i32) {
        let mut plans = self.plans.lock();
        match nth.checked_sub(1) {
            Some(before) => plans.push(Plan { dir: dir.to_owned(), call, before, errno }),
            None => plans.retain(|plan| plan.dir != dir || plan.call != call),
        }
    }

    /// True if a call of some file is to fail.
    fn any_planned(&self) -> bool {
        !self.plans.lock().is_empty()
    }

    /// Counts a call, and fails if it is its turn.
    fn count(&self, path: &Path, call: InjectedCall) -> io::Result<()> {
        let mut plans = self.plans.lock();
        let mut due = None;
        for (at, plan) in plans.iter_mut().enumerate() {
            if plan.call != call || !path.starts_with(&plan.dir) {
                continue;
            }
            match plan.before.checked_sub(1) {
                Some(before) => plan.before = before,
                None => due = due.or(Some(at)),
            }
        }
        match due {
            Some(at) => Err(io::Error::from_raw_os_error(plans.remove(at).errno)),
            None => Ok(()),
        }
    }
}

/// A disk with faults.
#[derive(Debug)]
pub(crate) struct FaultyDisk {
    inner: Arc<dyn Disk>,
    faults: Faults,
}

impl FaultyDisk {
    pub(crate) fn new(inner: Arc<dyn Disk>, faults: Faults) -> FaultyDisk {
        FaultyDisk { inner, faults }
    }
}

impl Disk for FaultyDisk {
    fn offers_windows(&self) -> Result<u64, String> {
        self.inner.offers_windows()
    }

    fn offers_looks(&self) -> bool {
        self.inner.offers_looks()
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileRef> {
        let inner = self.inner.open(path, mode)?;
        Ok(Arc::new(FaultyFile { inner, path: path.to_owned(), faults: self.faults.clone() }))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.inner.create_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.link(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_dir_all(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.inner.list(dir)
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        self.inner.stat(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_dir(dir)
    }

    fn sync_file_system(&self, dirs: &[&Path]) -> io::Result<bool> {
        // What is to fail is planned for single files.
        if self.faults.any_planned() { Ok(false) } else { self.inner.sync_file_system(dirs) }
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.inner.free_bytes(dir)
    }

    fn mount_id(&self, dir: &Path) -> Option<MountId> {
        self.inner.mount_id(dir)
    }

    fn lane(&self) -> io::Result<Box<dyn Lane>> {
        Ok(Box::new(FaultyLane { inner: self.inner.lane()?, failed: Vec::new() }))
    }

    fn shared_lane(&self) -> io::Result<Box<dyn Lane>> {
        Ok(Box::new(FaultyLane { inner: self.inner.shared_lane()?, failed: Vec::new() }))
    }

    fn file_id(&self, path: &Path) -> io::Result<Option<FileId>> {
        self.inner.file_id(path)
    }

    fn let_go(&self) {
        self.inner.let_go();
    }

    fn backend(&self) -> &Backend {
        self.inner.backend()
    }
}

/// A file with faults.
#[derive(Debug)]
pub(crate) struct FaultyFile {
    inner: FileRef,
    path: PathBuf,
    faults: Faults,
}

impl FaultyFile {
    fn count(&self, call: InjectedCall) -> io::Result<()> {
        self.faults.count(&self.path, call)
    }
}

impl File for FaultyFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        self.inner.read_at(buf, position)
    }

    fn read_cached_at(&self, buf: &mut [u8], position: u64) -> io::Result<()> {
        self.inner.read_cached_at(buf, position)
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        self.count(InjectedCall::Write)?;
        self.inner.write_at(buf, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        self.inner.id()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.count(InjectedCall::Sync)?;
        self.inner.sync_data()
    }

    fn write_durable_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        self.count(InjectedCall::Write)?;
        self.inner.write_durable_at(buf, position)
    }

    fn write_back(&self, position: u64, length: u64) -> io::Result<()> {
        self.inner.write_back(position, length)
    }

    fn set_modified(&self, time: SystemTime) -> io::Result<()> {
        self.inner.set_modified(time)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.inner.allocate(len)
    }

    /// Writes to it cannot fail on demand: whoever asks for a write to fail closes the windows before.
    fn window(&self, position: u64, length: u64) -> io::Result<Box<dyn Window>> {
        self.inner.window(position, length)
    }

    fn look(&self, position: u64, length: usize, see: &mut dyn FnMut(&[u8])) -> bool {
        self.inner.look(position, length, see)
    }

    fn has_cheap_reads(&self) -> bool {
        self.inner.has_cheap_reads()
    }

    #[allow(private_interfaces, reason = "as in the trait")]
    fn look_by(&self, mmap_reads: &Arc<MmapReads>) {
        self.inner.look_by(mmap_reads);
    }

    fn evict_unshared(&self) -> io::Result<bool> {
        self.inner.evict_unshared()
    }

    fn writes_in_place(&self) -> bool {
        self.inner.writes_in_place()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.inner.fd()
    }

    fn faulty(&self) -> Option<&FaultyFile> {
        Some(self)
    }
}

/// A lane with faults. The lane behind it gets the files behind ours, so that a call is counted once.
struct FaultyLane {
    inner: Box<dyn Lane>,
    failed: Vec<Done>,
}

impl FaultyLane {
    /// The operation for the lane behind, or why it fails.
    fn judge(op: &mut Op) -> io::Result<()> {
        let (file, call) = match op {
            Op::SyncData(file) => (file, Some(InjectedCall::Sync)),
            Op::WriteDurable { file, .. } => (file, Some(InjectedCall::Write)),
            Op::WriteBack { file, .. } => (file, None),
        };
        let Some(faulty) = file.faulty() else { return Ok(()) };
        if let Some(call) = call {
            faulty.count(call)?;
        }
        let inner = Arc::clone(&faulty.inner);
        *file = inner;
        Ok(())
    }
}

impl Lane for FaultyLane {
    fn buffers(&mut self, count: u16, bytes: usize) -> Vec<Buffer> {
        self.inner.buffers(count, bytes)
    }

    fn submit(&mut self, mut op: Op, token: u64) {
        match FaultyLane::judge(&mut op) {
            Ok(()) => self.inner.submit(op, token),
            Err(error) => {
                let done = Done { token, result: Err(error), buffer: op.into_buffer() };
                self.failed.push(done);
            }
        }
    }

    fn reap(&mut self, done: &mut Vec<Done>) {
        done.append(&mut self.failed);
        self.inner.reap(done);
    }

    fn wait(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        let timeout = if self.failed.is_empty() { timeout } else { Some(Duration::ZERO) };
        self.inner.wait(timeout)
    }

    fn waker(&self) -> Arc<Waker> {
        self.inner.waker()
    }

    fn pending(&self) -> usize {
        self.inner.pending() + self.failed.len()
    }

    fn would_wait(&mut self) -> bool {
        self.failed.is_empty() && self.inner.would_wait()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.inner.fd()
    }
}

impl fmt::Debug for FaultyLane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultyLane").finish_non_exhaustive()
    }
}
