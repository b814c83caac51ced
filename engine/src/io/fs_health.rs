//! Detects a file system that has stopped writing.
//!
//! When ext4's journal is aborted by a failed write, an fdatasync that comes after may find its
//! transaction gone and say that all is well: the data is on the disk, the size and the extents that
//! lead to it are not: `jbd2_complete_transaction` waits for a running or committing transaction only.
//! A loss that fits was found by `make crash` on Linux 6.18 (docs/RELIABILITY.md). Whatever changes metadata fails from then
//! on. So after a sync that is to be believed something is changed: if that works, the journal was
//! whole after the sync, and so it was during it.
//!
//! A file system that somebody has made read-only may be made writable again. Syncs that began before that count as failed.

#![forbid(unsafe_code)]

use super::{Disk, FileRef, OpenMode};
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// Names of the files by which that is found out.
pub(crate) const HEALTH_PROBE_PREFIX: &str = "loglane-alive-";

/// A file that grows by a byte at each question: the cheapest change of metadata there is, 2 µs.
pub(crate) struct HealthProbe {
    file: FileRef,
    len: u64,
    /// It stopped, and has changed nothing since.
    stopped: Option<io::ErrorKind>,
    /// How often it has gone on after that.
    resumed: u64,
}

impl HealthProbe {
    pub(crate) fn new(disk: &dyn Disk, dir: &Path, number: u32) -> io::Result<HealthProbe> {
        let path = dir.join(format!("{HEALTH_PROBE_PREFIX}{number:03}"));
        Ok(HealthProbe {
            file: disk.open(&path, OpenMode::CreateOrTruncate)?,
            len: 0,
            stopped: None,
            resumed: 0,
        })
    }

    /// Fails if syncs that came before may not have been.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.len += 1;
        let changed = self.file.set_len(self.len);
        if let Some(kind) = self.stopped {
            if changed.is_err() {
                return Err(kind.into());
            }
            self.resumed += 1;
        }
        let answer = accept(changed);
        self.stopped = answer.as_ref().err().map(io::Error::kind);
        answer
    }

    /// Changes when the file system goes on: a sync that began before counts as failed.
    pub(crate) fn resumed(&self) -> u64 {
        self.resumed
    }
}

/// The same question without a file at hand: one is made in `dir` and removed.
pub(crate) fn check_fs_health(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    make_and_remove(disk, &dir.join(format!("{HEALTH_PROBE_PREFIX}once-{number}")))
}

/// A process that was killed between the two steps has left the file, and the next one counts from 0 again.
fn make_and_remove(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    accept(disk.open(path, OpenMode::CreateOrTruncate).and_then(|_| disk.remove_file(path)))
}

/// No room, and no descriptor, say nothing about what was synced.
fn accept(result: io::Result<()>) -> io::Result<()> {
    use rustix::io::Errno;
    let Err(error) = result else { return Ok(()) };
    match Errno::from_io_error(&error) {
        Some(Errno::NOSPC | Errno::DQUOT | Errno::INTR | Errno::MFILE | Errno::NFILE) => Ok(()),
        _ => Err(error),
    }
}

/// Removes what questions have left in a directory.
pub(crate) fn remove_health_probes(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    for entry in disk.list(dir)?.iter().filter(|entry| entry.name.starts_with(HEALTH_PROBE_PREFIX))
    {
        match disk.remove_file(&dir.join(&entry.name)) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::sim::SimWorld;

    #[test]
    fn a_file_that_a_killed_process_has_left_is_no_fault() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let (disk, path) = (world.disk(), Path::new("/data/loglane-alive-once-0"));
        disk.open(path, OpenMode::CreateNew).unwrap();
        make_and_remove(disk.as_ref(), path).unwrap();
        assert!(disk.list(Path::new("/data")).unwrap().is_empty());
    }

    #[test]
    fn a_file_system_that_has_stopped_goes_on_only_when_it_changes_something() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let mut health_probe =
            HealthProbe::new(world.disk().as_ref(), Path::new("/data"), 0).unwrap();
        health_probe.check().unwrap();
        world.fail_at(world.ios(), libc::ENOSPC);
        health_probe.check().expect("no room says nothing about a sync");
        world.fail_at(world.ios(), libc::EROFS);
        assert!(health_probe.check().is_err());
        world.fail_at(world.ios(), libc::ENOSPC);
        assert!(health_probe.check().is_err(), "it was read-only before it was full");
        let before = health_probe.resumed();
        health_probe.check().expect("it was made writable");
        assert_ne!(health_probe.resumed(), before, "syncs that began before are not believed");
    }
}
