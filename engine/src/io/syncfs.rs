//! syncfs(2): one call that makes a whole file system durable.
//!
//! Since Linux 5.8 it tells of every write that failed since the descriptor was opened, whichever file it was of. Not all file
//! systems take part: a FUSE one sends data to its server, and asks for no sync there.

#![forbid(unsafe_code)]

use rustix::fs::{fstat, fstatfs, syncfs};
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The first kernel that tells of failed writes.
const KERNEL_MIN: (u32, u32) = (5, 8);
/// ext2 to ext4, XFS, Btrfs, tmpfs.
const HONEST: [u64; 4] = [0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994];

/// A file system that can be synced as a whole.
#[derive(Debug)]
pub(super) struct FileSystem {
    /// Open since before the first write: it is told of those that fail.
    dir: File,
    device: u64,
}

impl FileSystem {
    /// That of a directory; `None` if a sync of it would not tell of every failure.
    pub(super) fn of(dir: &Path) -> Option<FileSystem> {
        let release = rustix::system::uname().release().to_string_lossy().into_owned();
        if version(&release)? < KERNEL_MIN {
            return None;
        }
        let dir = std::fs::OpenOptions::new()
            .read(true)
            .custom_flags(libc::O_DIRECTORY)
            .open(dir)
            .ok()?;
        let magic = fstatfs(&dir).ok()?.f_type as u64 & 0xffff_ffff;
        let device = fstat(&dir).ok()?.st_dev;
        HONEST.contains(&magic).then_some(FileSystem { dir, device })
    }

    /// True if what has this device number lies on it.
    pub(super) fn has(&self, device: u64) -> bool {
        device == self.device
    }

    /// Syncs all of it.
    pub(super) fn sync(&self) -> io::Result<()> {
        Ok(syncfs(&self.dir)?)
    }
}

/// The first two numbers of a kernel's release.
pub(super) fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernels_are_told_by_their_first_two_numbers() {
        assert_eq!(version("6.18.44-generic"), Some((6, 18)));
        assert_eq!(version("5.8-rc1"), Some((5, 8)));
        assert_eq!(version("x"), None);
        assert!(version("5.10.0") > Some(KERNEL_MIN) && version("5.7.19") < Some(KERNEL_MIN));
    }

    #[test]
    fn a_directory_on_another_file_system_is_not_covered() {
        let dir = tempfile::tempdir().unwrap();
        if FileSystem::of(dir.path()).is_none() {
            return crate::skip::skipped("syncfs does not tell of failures here");
        }
        let disk = crate::io::open(dir.path(), crate::io::BackendChoice::Plain).unwrap();
        assert!(disk.sync_file_system(&[dir.path()]).unwrap());
        assert!(!disk.sync_file_system(&[dir.path(), Path::new("/proc")]).unwrap());
    }
}
