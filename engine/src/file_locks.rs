//! The files that this process has locked.
//!
//! An open-file-description lock lasts until the last descriptor of its description is closed, and a forked process inherits
//! one. A worker that outlives its parent would keep a directory locked, though it has nothing to do with it. So every fork
//! puts something else in the place of the child's descriptor ([`leave_to_parent`]); the parent's lock is not touched by that.
//!
//! The same list tells a program that opens a directory twice that it has it open itself.

use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::sync::{Once, OnceLock};

/// A file that is locked, or about to be. Dropped, it is free.
#[derive(Debug)]
pub(crate) struct LockedFile {
    pub(crate) file: File,
    place: &'static LockSlot,
}

impl LockedFile {
    pub(crate) fn new(file: File) -> LockedFile {
        let place = LockSlot::take(file.as_raw_fd());
        LockedFile { file, place }
    }

    /// Locks it for writing or for reading, by `F_WRLCK` or `F_RDLCK`. Never waits: false if somebody else has it locked.
    pub(crate) fn lock(&self, kind: libc::c_int) -> io::Result<bool> {
        match fcntl_lock(self.file.as_fd(), libc::F_OFD_SETLK, &mut whole_file(kind)) {
            Ok(()) => Ok(true),
            // POSIX allows either of the two for a conflict.
            Err(e) if matches!(e.raw_os_error(), Some(libc::EAGAIN | libc::EACCES)) => Ok(false),
            Err(e) => Err(e),
        }
    }

    /// Says that the file is locked now.
    pub(crate) fn tell(&self) {
        if let Ok(metadata) = self.file.metadata() {
            self.place.note(id_of(&metadata));
        }
    }

    /// Lets go of the file. False in a forked process: the lock is the parent's.
    pub(crate) fn let_go(&self) -> bool {
        self.place.note([0; 2]);
        self.place.fd.swap(NO_FILE, Ordering::AcqRel) != NO_FILE
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Closing would do, but not while a process that was forked by other means has the description open.
        if self.let_go()
            && let Err(error) = self.lock(libc::F_UNLCK)
        {
            tracing::debug!(%error, "cannot unlock a file before closing it");
        }
    }
}

/// True if another description has the file locked, for reading or for writing.
pub(crate) fn is_locked_by_others(file: &File) -> io::Result<bool> {
    conflicts(file.as_fd(), whole_file(libc::F_WRLCK))
}

/// As [`is_locked_by_others`], for a range of bytes that is not empty.
pub(crate) fn is_range_locked(fd: BorrowedFd<'_>, range: Range<u64>) -> io::Result<bool> {
    conflicts(fd, of_range(libc::F_WRLCK, range))
}

/// Takes a read lock on one byte, until the description is closed.
pub(crate) fn share_byte(fd: BorrowedFd<'_>, byte: u64) -> io::Result<()> {
    fcntl_lock(fd, libc::F_OFD_SETLK, &mut of_range(libc::F_RDLCK, byte..byte + 1))
}

fn conflicts(fd: BorrowedFd<'_>, mut lock: libc::flock) -> io::Result<bool> {
    fcntl_lock(fd, libc::F_OFD_GETLK, &mut lock)?;
    Ok(libc::c_int::from(lock.l_type) != libc::F_UNLCK)
}

fn of_range(kind: libc::c_int, range: Range<u64>) -> libc::flock {
    let (l_start, l_len) = (range.start.cast_signed(), (range.end - range.start).cast_signed());
    libc::flock { l_start, l_len, ..whole_file(kind) }
}

/// True if an engine of this process has the directory of this lock file.
pub(crate) fn is_held_here(lock: &Path) -> bool {
    let paths = [lock, dir_of(lock)];
    let ids = paths.map(|path| std::fs::metadata(path).map(|metadata| id_of(&metadata)));
    ids.iter().any(|id| id.as_ref().is_ok_and(LockSlot::is_noted))
}

/// The directory that a file is in.
pub(crate) fn dir_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Device and number of a file.
pub(crate) fn id_of(metadata: &Metadata) -> [u64; 2] {
    [metadata.dev(), metadata.ino()]
}

const NO_FILE: RawFd = -1;

/// Where the descriptor of a locked file is noted. A forked process may take no lock and ask for no memory, so the places
/// are a list that only grows, and are used again.
#[derive(Debug)]
struct LockSlot {
    fd: AtomicI32,
    /// Device and number of the file while it is locked; else zeros.
    id: [AtomicU64; 2],
    next: OnceLock<Box<LockSlot>>,
}

static PLACES: LockSlot = LockSlot::new();

impl LockSlot {
    const fn new() -> LockSlot {
        let id = [const { AtomicU64::new(0) }; 2];
        LockSlot { fd: AtomicI32::new(NO_FILE), id, next: OnceLock::new() }
    }

    fn note(&self, id: [u64; 2]) {
        for (place, number) in self.id.iter().zip(id) {
            place.store(number, Ordering::Relaxed);
        }
    }

    /// True if this process has the file locked.
    fn is_noted(id: &[u64; 2]) -> bool {
        let mut next = Some(&PLACES);
        while let Some(place) = next {
            let is_same = place.id.iter().zip(id).all(|(a, b)| a.load(Ordering::Relaxed) == *b);
            if is_same && place.fd.load(Ordering::Relaxed) != NO_FILE {
                return true;
            }
            next = place.next.get().map(Box::as_ref);
        }
        false
    }

    /// Notes a descriptor in a free place.
    fn take(fd: RawFd) -> &'static LockSlot {
        static REGISTERED: Once = Once::new();
        REGISTERED.call_once(|| {
            // SAFETY: the handler makes system calls and atomic accesses only, all that a forked process may do.
            let status = unsafe { libc::pthread_atfork(None, None, Some(leave_to_parent)) };
            if status != 0 {
                tracing::warn!(status, "forked processes will share the lock of the directory");
            }
        });
        let mut place = &PLACES;
        while place.fd.compare_exchange(NO_FILE, fd, Ordering::AcqRel, Ordering::Relaxed).is_err() {
            place = place.next.get_or_init(|| Box::new(LockSlot::new()));
        }
        place
    }
}

/// Runs in each forked process: lets go of the lock files' descriptors, whose numbers stay taken, since their owners will
/// close them.
extern "C" fn leave_to_parent() {
    let mut next = Some(&PLACES);
    while let Some(place) = next {
        let fd = place.fd.swap(NO_FILE, Ordering::AcqRel);
        if fd != NO_FILE {
            replace_file(fd);
        }
        next = place.next.get().map(Box::as_ref);
    }
}

fn replace_file(fd: RawFd) {
    // SAFETY: takes numbers, and makes a descriptor of its own.
    let other = unsafe { libc::eventfd(0, libc::EFD_CLOEXEC) };
    if other == -1 {
        return;
    }
    // SAFETY: takes numbers; `fd` is open, since its place says so, and stays open as another file.
    unsafe { libc::dup3(other, fd, libc::O_CLOEXEC) };
    // SAFETY: made above, and known to nobody else.
    unsafe { libc::close(other) };
}

/// A record lock over all bytes a file has or will have.
fn whole_file(kind: libc::c_int) -> libc::flock {
    #[expect(clippy::cast_possible_truncation, reason = "constants from 0 to 2 in a short")]
    libc::flock {
        l_type: kind as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0, // must be 0 for open-file-description locks
    }
}

fn fcntl_lock(fd: BorrowedFd<'_>, command: libc::c_int, lock: &mut libc::flock) -> io::Result<()> {
    // SAFETY: the kernel reads and writes one `flock` through the pointer during the call only, and
    // `lock` is an exclusive borrow of one; `fd` is open for as long as it is borrowed.
    let status = unsafe { libc::fcntl(fd.as_raw_fd(), command, std::ptr::from_mut(lock)) };
    if status == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
