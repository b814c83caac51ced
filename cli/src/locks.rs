//! The byte-range locks by which the processes of this program find each other.
//!
//! ```text
//! <dir>/loglane-locks    always empty; locks lie on bytes that it does not have
//!   byte 0               shared by those who wait for the directory (`dir_lock.rs`)
//!   byte 1               who has the directory and lets go soon
//!   above 2^20           members of consumer groups, and the partitions that they read (`consume/members.rs`)
//! ```
//!
//! They are open-file-description locks, like that of the engine. The kernel releases them when their process ends, in
//! whatever way.

#![forbid(unsafe_code)]

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::path::Path;

const FILE: &str = "loglane-locks";

/// The open file. Its locks are released when it is dropped.
pub(crate) struct Locks {
    file: File,
}

impl Locks {
    pub(crate) fn open(dir: &Path) -> io::Result<Locks> {
        Ok(Locks { file: loglane::io::open_or_create(&dir.join(FILE))? })
    }

    /// As [`Locks::open`], but creates no file. `None` means that there is no file, so no process has a lock.
    pub(crate) fn find(dir: &Path) -> Option<Locks> {
        let file = dir.join(FILE);
        let writable = OpenOptions::new().read(true).write(true).open(&file);
        writable.or_else(|_| File::open(&file)).ok().map(|file| Locks { file })
    }

    /// Locks a byte for this process alone. Returns false if another process has it.
    pub(crate) fn lock(&self, byte: u64) -> io::Result<bool> {
        self.set(libc::F_WRLCK, byte)
    }

    /// Locks a byte that several processes can lock together.
    pub(crate) fn share(&self, byte: u64) -> io::Result<bool> {
        self.set(libc::F_RDLCK, byte)
    }

    pub(crate) fn unlock(&self, byte: u64) -> io::Result<()> {
        self.set(libc::F_UNLCK, byte).map(drop)
    }

    /// The first byte of a range that another process has locked.
    pub(crate) fn first_of_others(&self, range: Range<u64>) -> io::Result<Option<u64>> {
        let mut lock = record(libc::F_WRLCK, range);
        fcntl(&self.file, FcntlArg::F_OFD_GETLK(&mut lock))?;
        let held = libc::c_int::from(lock.l_type) != libc::F_UNLCK;
        Ok(held.then_some(lock.l_start.unsigned_abs()))
    }

    /// True if another process has locked a byte.
    pub(crate) fn is_held(&self, byte: u64) -> bool {
        self.first_of_others(byte..byte + 1).ok().flatten().is_some()
    }

    fn set(&self, kind: libc::c_int, byte: u64) -> io::Result<bool> {
        match fcntl(&self.file, FcntlArg::F_OFD_SETLK(&record(kind, byte..byte + 1))) {
            Ok(_) => Ok(true),
            Err(Errno::EAGAIN | Errno::EACCES) => Ok(false),
            Err(e) => Err(e.into()),
        }
    }
}

fn record(kind: libc::c_int, range: Range<u64>) -> libc::flock {
    #[expect(clippy::cast_possible_truncation, reason = "constants from 0 to 2 in a short")]
    libc::flock {
        l_type: kind as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: range.start.cast_signed(),
        l_len: (range.end - range.start).cast_signed(),
        l_pid: 0, // must be 0 for open-file-description locks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_is_locked_until_its_holder_goes() {
        let dir = tempfile::tempdir().unwrap();
        assert!(Locks::find(dir.path()).is_none());
        let (a, b) = (Locks::open(dir.path()).unwrap(), Locks::open(dir.path()).unwrap());
        assert!(a.lock(5).unwrap() && !b.lock(5).unwrap() && b.lock(6).unwrap());
        assert_eq!(a.first_of_others(0..100).unwrap(), Some(6));
        assert_eq!(b.first_of_others(0..100).unwrap(), Some(5));
        assert!(a.share(0).unwrap() && b.share(0).unwrap());
        a.unlock(5).unwrap();
        assert_eq!(b.first_of_others(1..100).unwrap(), None);
        drop(a);
        assert_eq!(Locks::find(dir.path()).unwrap().first_of_others(0..1).unwrap(), Some(0));
        drop(b);
        assert_eq!(Locks::find(dir.path()).unwrap().first_of_others(0..100).unwrap(), None);
    }
}
