//! The lock that keeps a directory to one writer.
//!
//! Kafka locks `<log.dir>/.lock` with Java's `FileChannel.lock`, a POSIX record lock. We take an
//! open-file-description lock on the same file: it conflicts with POSIX locks of other processes,
//! and, unlike them, also with a second engine in this process; and it is not lost when some other
//! code in the process opens and closes the file. The file itself stays, as Kafka's does.
//!
//! People delete lock files. So an engine locks the directory itself as well, which nobody can delete while it is in use.
//! A directory cannot be opened for writing, and a read lock does not keep others away: whoever opens the directory takes
//! one, and then looks for those of others. Where a file system has no such locks, the lock file has to do.
//!
//! Forked processes let go of such locks (`file_locks.rs`).

use crate::error::{Error, Result};
use crate::file_locks::{LockedFile, dir_of, id_of, is_locked_by_others};
use crate::sync::{Mutex, MutexGuard};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Longest pause between two looks at a lock that another process holds.
const RETRY_BACKOFF_MAX: Duration = Duration::from_millis(50);

/// What an open, a change of settings and a close write in a directory of few partitions, several times over.
const SPACE_BYTES: u64 = 256 << 10;

/// Tries to lock a lock file that somebody has made anew: who finds the directory locked lets go of it at once.
const TRIES: u32 = 10;
const TRY_PAUSE: Duration = Duration::from_millis(5);

/// A held lock; dropped, it is free.
#[derive(Debug)]
pub struct DirLock {
    /// The full path of the lock file: the process may change its working directory.
    path: PathBuf,
    file: Mutex<LockedFile>,
    dir: LockedFile,
}

/// What has become of a directory that is locked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LockStatus {
    /// It is where it was, and nobody else has had it.
    Kept,
    /// Its path leads to another directory, or to none.
    Moved,
    /// Its lock file was deleted, and another program has opened it since.
    Taken,
}

impl DirLock {
    /// Locks the `.lock` file at `path`, creating it if missing. Never waits.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process or another engine of this one holds it;
    /// [`Error::ReadOnly`] on a read-only file system.
    pub fn acquire(path: &Path) -> Result<DirLock> {
        let locked = || Error::Locked { path: path.to_path_buf() };
        let file = lock_file(path)?.ok_or_else(locked)?;
        let dir = dir_of(path);
        let dir = File::open(dir).map_err(|e| Error::io("open", dir, e))?;
        let dir = LockedFile::new(dir);
        if let Err(error) = dir.lock(libc::F_RDLCK) {
            tracing::debug!(%error, "the directory itself cannot be locked, only its lock file");
        }
        if is_locked_by_others(&dir.file).unwrap_or(false) {
            return Err(locked());
        }
        file.tell();
        dir.tell();
        let path = std::path::absolute(path).map_err(|e| Error::io("stat", path, e))?;
        Ok(DirLock { path, file: Mutex::new(file), dir })
    }

    /// As [`DirLock::acquire`], but waits up to `wait` for another process or engine to free it.
    ///
    /// # Errors
    /// As [`DirLock::acquire`]; [`Error::Locked`] when the time is over.
    pub fn acquire_within(path: &Path, wait: Duration) -> Result<DirLock> {
        let deadline = Instant::now() + wait;
        let mut pause = Duration::from_millis(1);
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match DirLock::acquire(path) {
                Err(Error::Locked { .. }) if !left.is_zero() => {
                    std::thread::sleep(pause.min(left));
                    pause = (2 * pause).min(RETRY_BACKOFF_MAX);
                }
                other => return other,
            }
        }
    }

    /// Compares the locked file with the one that has its name now. A lock file that was deleted is made again, unless
    /// `was_opened` says that another program has had the directory meanwhile.
    pub(crate) fn standing(&self, was_opened: impl Fn() -> bool) -> LockStatus {
        let mut held = self.held();
        match is_at(&self.path, &held.file) {
            // What cannot be told is no reason to stop.
            None | Some(true) => return LockStatus::Kept,
            Some(false) => {}
        }
        match is_at(dir_of(&self.path), &self.dir.file) {
            None => return LockStatus::Kept,
            Some(true) => {}
            Some(false) => return LockStatus::Moved,
        }
        for _ in 0..TRIES {
            match lock_file(&self.path) {
                // There may be no room for it now: the next look tries again.
                Err(_) if !was_opened() => return LockStatus::Kept,
                Ok(Some(file)) if !was_opened() => {
                    let path = self.path.display();
                    tracing::warn!(%path, "the lock file of an open directory was deleted, and is made again");
                    file.tell();
                    *held = file;
                    return LockStatus::Kept;
                }
                Ok(None) => std::thread::sleep(TRY_PAUSE),
                Ok(Some(_)) | Err(_) => break,
            }
        }
        LockStatus::Taken
    }

    /// Has the lock file hold some space, and `more` bytes besides: if others fill the disk, a
    /// later open can still delete records, and change how long they stay. On a full disk it holds what it gets.
    pub(crate) fn keep_space(&self, more: u64) {
        let zeros = [0; 16 << 10];
        let (mut held, lock) = (0, self.held());
        let write = |at: u64| {
            // The kernel would end a process that passes its limit.
            super::limit::check(at + zeros.len() as u64)?;
            lock.file.write_all_at(&zeros, at)
        };
        while held < SPACE_BYTES + more && write(held).is_ok() {
            held += zeros.len() as u64;
        }
    }

    /// Gives that space up, for an open or a close to work in.
    pub(crate) fn give_space(&self) {
        if let Err(error) = self.held().file.set_len(0) {
            tracing::warn!(%error, "the lock file keeps its space");
        }
    }

    /// Whether somebody holds the lock now. Takes nothing and creates nothing: for tools that want
    /// to say whether a writer is live.
    ///
    /// # Errors
    /// If the file is there and cannot be opened or asked; a missing file is `Ok(false)`.
    pub fn is_held(path: &Path) -> io::Result<bool> {
        let is_locked = |path: &Path| match File::open(path) {
            Ok(file) => is_locked_by_others(&file),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(e) => Err(e),
        };
        Ok(is_locked(path)? || is_locked(dir_of(path)).unwrap_or(false))
    }

    fn held(&self) -> MutexGuard<'_, LockedFile> {
        self.file.lock()
    }
}

/// True if this name leads to the file that is open; `None` if the system does not tell.
fn is_at(path: &Path, file: &File) -> Option<bool> {
    match std::fs::metadata(path) {
        Ok(there) => Some(id_of(&there) == id_of(&file.metadata().ok()?)),
        Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Some(false)
        }
        Err(_) => None,
    }
}

/// Opens the lock file, or makes it, and locks it. `None` if somebody else has it locked.
fn lock_file(path: &Path) -> Result<Option<LockedFile>> {
    let file = super::open_or_create(path);
    let held = LockedFile::new(file.map_err(|e| Error::io("open lock file", path, e))?);
    let is_locked = held.lock(libc::F_WRLCK).map_err(|e| Error::io("lock", path, e))?;
    Ok(is_locked.then_some(held))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file_locks::is_held_here;
    use std::io::{BufRead, BufReader, Write};
    use std::os::fd::AsRawFd;
    use std::process::{Command, Stdio};

    #[test]
    fn a_second_engine_in_this_process_is_refused_until_the_first_closes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        assert!(!DirLock::is_held(&path).unwrap(), "a missing file is not held");
        assert!(!path.exists(), "asking creates nothing");
        let first = DirLock::acquire(&path).unwrap();
        assert!(DirLock::is_held(&path).unwrap());
        assert!(matches!(DirLock::acquire(&path), Err(Error::Locked { path: p }) if p == path));
        drop(File::open(&path).unwrap()); // would free a POSIX lock
        assert!(DirLock::is_held(&path).unwrap());
        drop(first);
        assert!(!DirLock::is_held(&path).unwrap());
        drop(DirLock::acquire(&path).unwrap());
        assert!(path.exists(), "the file stays, as Kafka's does");
    }

    #[test]
    fn a_lock_that_is_freed_in_time_is_taken_and_one_that_is_not_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let first = DirLock::acquire(&path).unwrap();
        let refused = DirLock::acquire_within(&path, Duration::from_millis(20));
        assert!(matches!(refused, Err(Error::Locked { .. })));
        std::thread::scope(|threads| {
            let waiting = threads.spawn(|| DirLock::acquire_within(&path, Duration::from_secs(60)));
            std::thread::sleep(Duration::from_millis(20));
            assert!(!waiting.is_finished(), "it is still held");
            drop(first);
            assert!(waiting.join().unwrap().is_ok());
        });
    }

    #[test]
    fn a_forked_process_that_outlives_its_parent_does_not_keep_the_directory() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let lock = DirLock::acquire(&path).unwrap();
        let (mut reader, writer) = io::pipe().unwrap();
        // SAFETY: the child makes system calls only.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: one byte of a constant, to a pipe that is open.
            unsafe { libc::write(writer.as_raw_fd(), c"x".as_ptr().cast(), 1) };
            loop {
                // SAFETY: takes nothing, and waits for a signal.
                unsafe { libc::pause() };
            }
        }
        io::Read::read_exact(&mut reader, &mut [0]).unwrap();
        assert!(matches!(DirLock::acquire(&path), Err(Error::Locked { .. })), "still the parent's");
        // As if the parent had died: its descriptors are closed, and nothing is unlocked.
        for held in [&*lock.held(), &lock.dir] {
            held.let_go();
        }
        drop(lock);
        let again = DirLock::acquire(&path);
        // SAFETY: the process that was forked above.
        assert_eq!(unsafe { libc::kill(child, libc::SIGKILL) }, 0);
        // SAFETY: waits for the same one, and asks for no status.
        unsafe { libc::waitpid(child, std::ptr::null_mut(), 0) };
        assert!(again.is_ok(), "{again:?}");
    }

    /// The path of a lock file in a new directory.
    fn rig() -> (tempfile::TempDir, PathBuf) {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("data");
        std::fs::create_dir(&dir).unwrap();
        (parent, dir.join(".lock"))
    }

    #[test]
    fn who_deletes_the_lock_file_gets_no_second_lock_and_the_first_makes_the_file_again() {
        let (_parent, path) = rig();
        let first = DirLock::acquire(&path).unwrap();
        assert_eq!(first.standing(|| false), LockStatus::Kept);
        for is_made_again in [false, true] {
            std::fs::remove_file(&path).unwrap();
            assert!(DirLock::is_held(&path).unwrap());
            if is_made_again {
                assert!(matches!(DirLock::acquire(&path), Err(Error::Locked { .. })));
                assert!(path.exists(), "it is there, and nobody has it locked");
            }
            assert_eq!(first.standing(|| false), LockStatus::Kept);
            let again = File::open(&path).unwrap();
            assert!(is_locked_by_others(&again).unwrap());
        }
        drop(first);
        DirLock::acquire(&path).unwrap();
    }

    #[test]
    fn a_program_that_took_the_directory_by_a_new_lock_file_is_told_from_none() {
        let (_parent, path) = rig();
        let first = DirLock::acquire(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        // As Kafka does, which does not know of the lock on the directory.
        let theirs = lock_file(&path).unwrap().unwrap();
        assert_eq!(first.standing(|| false), LockStatus::Taken);
        drop(theirs);
        assert_eq!(first.standing(|| true), LockStatus::Taken, "it has come and gone");
        assert_eq!(first.standing(|| false), LockStatus::Kept);
    }

    #[test]
    fn a_directory_that_is_moved_or_replaced_is_not_the_one_that_is_locked() {
        let (parent, path) = rig();
        let (dir, moved) = (parent.path().join("data"), parent.path().join("moved"));
        let first = DirLock::acquire(&path).unwrap();
        std::fs::rename(&dir, &moved).unwrap();
        assert_eq!(first.standing(|| false), LockStatus::Moved);
        assert!(!path.exists(), "nothing is made where it was");
        std::fs::create_dir(&dir).unwrap();
        assert_eq!(first.standing(|| false), LockStatus::Moved);
        let second = DirLock::acquire(&path).unwrap();
        assert!(matches!(DirLock::acquire(&moved.join(".lock")), Err(Error::Locked { .. })));
        assert_eq!(second.standing(|| false), LockStatus::Kept);
    }

    #[test]
    fn this_process_knows_which_directories_it_has_open_itself() {
        let (_parent, path) = rig();
        assert!(!is_held_here(&path));
        let first = DirLock::acquire(&path).unwrap();
        let refused = DirLock::acquire(&path).unwrap_err().to_string();
        assert!(refused.contains("this process"), "{refused}");
        drop(first);
        assert!(!is_held_here(&path));
    }

    #[test]
    fn a_posix_lock_of_another_process_excludes_us_and_ours_excludes_it() {
        // Method: python's lockf is fcntl(F_SETLK), the call behind Java's FileChannel.tryLock.
        const HOLD: &str = "import fcntl,sys\nf=open(sys.argv[1],'r+')\nfcntl.lockf(f,fcntl.LOCK_EX|fcntl.LOCK_NB)\nprint('held',flush=True)\nsys.stdin.readline()";
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        File::create(&path).unwrap();
        let spawned = Command::new("python3")
            .args(["-c", HOLD])
            .arg(&path)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let Ok(mut child) = spawned else {
            crate::skip::skipped("python3 is missing, which holds a POSIX lock for a test");
            return;
        };
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "held\n");
        assert!(DirLock::is_held(&path).unwrap());
        assert!(matches!(DirLock::acquire(&path), Err(Error::Locked { .. })));
        child.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
        assert!(child.wait().unwrap().success());

        let _ours = DirLock::acquire(&path).unwrap();
        let theirs = Command::new("python3")
            .args(["-c", HOLD])
            .arg(&path)
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .unwrap();
        assert!(!theirs.success(), "Kafka would have started beside us");
    }
}
