//! Operations on names in the operating system's file system.
//!
//! An engine works in the directory that it has opened. Somebody may move that elsewhere, and put another one in its place:
//! so paths below the directory are looked up from its descriptor, and still lead to the engine's own files.

#![forbid(unsafe_code)]

use super::ownership::{self, DIR_MODE, FILE_MODE};
use super::{DirEntry, EntryKind, FileId, FileStat, OpenMode};
use rustix::fs::{self, AtFlags, CWD, Dir, FileType, Mode, OFlags, StatxFlags, StatxTimestamp};
use rustix::io::{Errno, retry_on_intr};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Where paths lead.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// The directory that an engine has open, with the path that it was opened by.
    root: Option<(PathBuf, OwnedFd)>,
    /// Nothing that is made below that directory has to be given to its owner (`ownership.rs`).
    is_own: bool,
    /// The directory is another program's now.
    is_lost: AtomicBool,
}

/// What the system says of a name.
pub(super) struct NameStat {
    pub(super) stat: FileStat,
    pub(super) id: FileId,
    pub(super) kind: EntryKind,
    pub(super) device: u64,
}

impl Names {
    /// Looks paths below `dir` up from this directory, wherever it is moved to.
    pub(super) fn below(dir: &Path) -> io::Result<Names> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = retry_on_intr(|| fs::open(dir, flags, Mode::empty()))?;
        let is_own = !ownership::is_of_another_user(root.as_fd());
        Ok(Names { root: Some((dir.to_owned(), root)), is_own, is_lost: AtomicBool::new(false) })
    }

    /// Refuses from here on whatever would change the directory.
    pub(super) fn let_go(&self) {
        self.is_lost.store(true, Ordering::Relaxed);
    }

    /// The path below the engine's directory, if it leads there.
    fn within<'a>(&'a self, path: &'a Path) -> Option<(BorrowedFd<'a>, &'a Path)> {
        let (dir, root) = self.root.as_ref()?;
        let rest = path.strip_prefix(dir).ok()?;
        if rest.components().any(|part| part == Component::ParentDir) {
            // It leads out again, to a copy beside the directory perhaps.
            return None;
        }
        Some((root.as_fd(), if rest.as_os_str().is_empty() { Path::new(".") } else { rest }))
    }

    fn at<'a>(&'a self, path: &'a Path) -> (BorrowedFd<'a>, &'a Path) {
        self.within(path).unwrap_or((CWD, path))
    }

    /// As [`Names::at`], for what changes a name or a file.
    fn to_change<'a>(&'a self, path: &'a Path) -> io::Result<(BorrowedFd<'a>, &'a Path)> {
        match self.within(path) {
            Some(_) if self.is_lost.load(Ordering::Relaxed) => {
                Err(io::Error::other("another program has the directory now"))
            }
            Some(found) => Ok(found),
            None => Ok((CWD, path)),
        }
    }

    pub(super) fn open(&self, path: &Path, mode: OpenMode) -> io::Result<File> {
        let (dir, name) = match mode {
            OpenMode::Read => self.at(path),
            _ => self.to_change(path)?,
        };
        let flags = match mode {
            OpenMode::Read => OFlags::RDONLY,
            OpenMode::ReadWrite => OFlags::RDWR,
            OpenMode::CreateNew => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
            OpenMode::CreateOrTruncate => OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC,
            OpenMode::Direct => OFlags::WRONLY | OFlags::DIRECT,
        };
        if flags.contains(OFlags::CREATE) && !self.is_own {
            return Ok(ownership::open(dir, name, flags, FILE_MODE)?.into());
        }
        let open = |flags| {
            let mode = Mode::from_raw_mode(FILE_MODE);
            retry_on_intr(|| fs::openat(dir, name, flags | OFlags::CLOEXEC, mode))
        };
        let opened = match open(flags) {
            // Through the page cache, where the file system writes in no other way.
            Err(Errno::INVAL) if mode == OpenMode::Direct => open(OFlags::WRONLY),
            opened => opened,
        };
        Ok(File::from(opened?))
    }

    /// Opens a directory, to list or to sync it.
    fn open_dir(&self, path: &Path) -> io::Result<OwnedFd> {
        let (dir, name) = self.at(path);
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(retry_on_intr(|| fs::openat(dir, name, flags, Mode::empty()))?)
    }

    pub(super) fn create_dir(&self, path: &Path) -> io::Result<()> {
        let (dir, name) = self.to_change(path)?;
        match self.is_own {
            true => Ok(fs::mkdirat(dir, name, Mode::from_raw_mode(DIR_MODE))?),
            false => Ok(ownership::create_dir(dir, name)?),
        }
    }

    pub(super) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let ((from_dir, from), (to_dir, to)) = (self.to_change(from)?, self.to_change(to)?);
        Ok(fs::renameat(from_dir, from, to_dir, to)?)
    }

    pub(super) fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let ((from_dir, from), (to_dir, to)) = (self.at(from), self.to_change(to)?);
        Ok(fs::linkat(from_dir, from, to_dir, to, AtFlags::empty())?)
    }

    pub(super) fn remove_file(&self, path: &Path) -> io::Result<()> {
        let (dir, name) = self.to_change(path)?;
        Ok(fs::unlinkat(dir, name, AtFlags::empty())?)
    }

    /// Removes an empty directory, or a link to one: what the link points to may be a mount, and stays.
    pub(super) fn remove_dir(&self, path: &Path) -> io::Result<()> {
        let (dir, name) = self.to_change(path)?;
        let mode = fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)?.st_mode;
        if FileType::from_raw_mode(mode) != FileType::Symlink {
            return Ok(fs::unlinkat(dir, name, AtFlags::REMOVEDIR)?);
        }
        match self.list_all(path)?.is_empty() {
            true => Ok(fs::unlinkat(dir, name, AtFlags::empty())?),
            false => Err(ErrorKind::DirectoryNotEmpty.into()),
        }
    }

    /// Removes a directory and all below it. None that is in the engine's own: it removes what it knows, file by file.
    pub(super) fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        match self.within(path) {
            Some(_) => Err(ErrorKind::Unsupported.into()),
            None => std::fs::remove_dir_all(path),
        }
    }

    /// Names in a directory, with what the file system says that they are.
    fn list_all(&self, path: &Path) -> io::Result<Vec<(Vec<u8>, FileType)>> {
        let mut all = Vec::new();
        for entry in Dir::new(self.open_dir(path)?)? {
            let entry = entry?;
            let name = entry.file_name().to_bytes();
            if name != b"." && name != b".." {
                all.push((name.to_owned(), entry.file_type()));
            }
        }
        Ok(all)
    }

    pub(super) fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let mut names = Vec::new();
        for (name, kind) in self.list_all(path)? {
            let Ok(name) = String::from_utf8(name) else { continue };
            let kind = match kind {
                FileType::RegularFile => EntryKind::File,
                FileType::Directory => EntryKind::Dir,
                // A partition may be on another disk, with a link in its place: Kafka follows it, too.
                FileType::Symlink | FileType::Unknown => match self.find(&path.join(&name)) {
                    Ok(found) => found.kind,
                    // Removed since it was read, or a link to nothing: not a name of this directory any more.
                    Err(e) if e.kind() == ErrorKind::NotFound => continue,
                    Err(e) => return Err(e),
                },
                _ => EntryKind::Other,
            };
            names.push(DirEntry { name, kind });
        }
        Ok(names)
    }

    /// Looks at a file or directory; a link is followed.
    pub(super) fn find(&self, path: &Path) -> io::Result<NameStat> {
        let (dir, name) = self.at(path);
        let wanted = StatxFlags::BASIC_STATS | StatxFlags::BTIME;
        let found = match fs::statx(dir, name, AtFlags::empty(), wanted) {
            // An old kernel, or a sandbox that does not know the call.
            Err(Errno::NOSYS | Errno::PERM) => return self.find_plain(path),
            found => found?,
        };
        Ok(NameStat {
            stat: FileStat {
                len: found.stx_size,
                modified: time(found.stx_mtime)?,
                links: found.stx_nlink.into(),
            },
            id: id_in(&found)?,
            kind: kind_of(found.stx_mode.into()),
            device: fs::makedev(found.stx_dev_major, found.stx_dev_minor),
        })
    }

    fn find_plain(&self, path: &Path) -> io::Result<NameStat> {
        let (dir, name) = self.at(path);
        let found =
            File::from(fs::openat(dir, name, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?);
        let metadata = found.metadata()?;
        let stat = fs::fstat(&found)?;
        Ok(NameStat {
            stat: FileStat {
                len: metadata.len(),
                modified: metadata.modified()?,
                links: stat.st_nlink as u64,
            },
            id: id_of(&found)?,
            kind: kind_of(stat.st_mode),
            device: stat.st_dev,
        })
    }

    pub(super) fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let dir = self.open_dir(path)?;
        Ok(retry_on_intr(|| fs::fsync(&dir))?)
    }

    pub(super) fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        let stat = match self.within(path) {
            Some((root, name)) if name == Path::new(".") => fs::fstatvfs(root)?,
            _ => fs::fstatvfs(self.open_dir(path)?)?,
        };
        // A file system that has no size, such as ramfs or tmpfs with `size=0`, reports no blocks at all. Only a write tells that it is full.
        // The figure leaves room for sums.
        Ok(if stat.f_blocks == 0 {
            u64::MAX / 4
        } else {
            stat.f_bavail.saturating_mul(stat.f_frsize)
        })
    }

    /// The number that was given to the mount of a directory alone; `None` if the system does not tell.
    pub(super) fn mount(&self, path: &Path) -> Option<u64> {
        /// statx: the number of a mount that is given once (Linux 6.8). The older one is given to another mount after an
        /// unmount.
        const STATX_MNT_ID_UNIQUE: u32 = 0x4000;
        let flag = StatxFlags::from_bits_retain(STATX_MNT_ID_UNIQUE);
        let (dir, name) = self.at(path);
        let found = fs::statx(dir, name, AtFlags::empty(), flag).ok()?;
        (found.stx_mask & STATX_MNT_ID_UNIQUE != 0).then_some(found.stx_mnt_id)
    }
}

fn kind_of(mode: u32) -> EntryKind {
    match FileType::from_raw_mode(mode) {
        FileType::RegularFile => EntryKind::File,
        FileType::Directory => EntryKind::Dir,
        _ => EntryKind::Other,
    }
}

/// Which file is open, in the words of [`Names::find`]. The standard library cannot say it: with musl it does not call
/// statx, and knows no time of birth (`cfg_has_statx` in its `sys/fs/unix.rs`).
pub(super) fn id_of(file: &File) -> io::Result<FileId> {
    match fs::statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::INO | StatxFlags::BTIME) {
        Err(Errno::NOSYS | Errno::PERM) => {
            Ok(FileId { number: fs::fstat(file)?.st_ino, born: None })
        }
        found => id_in(&found?),
    }
}

fn id_in(found: &fs::Statx) -> io::Result<FileId> {
    let has_birth = found.stx_mask & StatxFlags::BTIME.bits() != 0;
    let born = has_birth.then(|| time(found.stx_btime)).transpose()?;
    Ok(FileId { number: found.stx_ino, born })
}

/// As the standard library gives it.
fn time(stamp: StatxTimestamp) -> io::Result<SystemTime> {
    let nanos = Duration::from_nanos(stamp.tv_nsec.into());
    let seconds = Duration::from_secs(stamp.tv_sec.unsigned_abs());
    let base = match stamp.tv_sec {
        0.. => UNIX_EPOCH.checked_add(seconds),
        _ => UNIX_EPOCH.checked_sub(seconds),
    };
    let time = base.and_then(|base| base.checked_add(nanos));
    time.ok_or_else(|| io::Error::other("the time of a file is out of range"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::metadata;

    #[test]
    fn names_below_a_directory_follow_it_wherever_it_is_moved() {
        let parent = tempfile::tempdir().unwrap();
        let (dir, moved) = (parent.path().join("data"), parent.path().join("moved"));
        std::fs::create_dir(&dir).unwrap();
        let names = Names::below(&dir).unwrap();
        std::fs::rename(&dir, &moved).unwrap();
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("other"), "theirs").unwrap();
        names.create_dir(&dir.join("t-0")).unwrap();
        names.open(&dir.join("t-0/a"), OpenMode::CreateNew).unwrap();
        names.rename(&dir.join("t-0/a"), &dir.join("t-0/b")).unwrap();
        names.link(&dir.join("t-0/b"), &dir.join("c")).unwrap();
        names.sync_dir(&dir).unwrap();
        assert!(moved.join("t-0/b").exists() && moved.join("c").exists());
        let mut listed: Vec<String> =
            names.list(&dir).unwrap().into_iter().map(|entry| entry.name).collect();
        listed.sort();
        assert_eq!(listed, ["c", "t-0"]);
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1, "the other one is untouched");
        // What is elsewhere is reached by its path.
        names.link(&dir.join("c"), &parent.path().join("outside")).unwrap();
        assert!(parent.path().join("outside").exists());
        let beside = dir.join("../beside");
        names.create_dir(&beside).unwrap();
        names.remove_dir_all(&beside).unwrap();
        names.let_go();
        assert!(names.open(&dir.join("c"), OpenMode::Read).is_ok());
        for refused in [
            names.open(&dir.join("c"), OpenMode::ReadWrite).map(drop),
            names.rename(&dir.join("c"), &dir.join("d")),
            names.remove_file(&dir.join("c")),
            names.create_dir(&dir.join("d")),
        ] {
            assert!(refused.is_err());
        }
    }

    #[test]
    fn both_ways_to_look_at_a_file_say_what_the_standard_library_says() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        std::fs::write(&path, "12345").unwrap();
        File::open(&path).unwrap().set_modified(UNIX_EPOCH - Duration::from_millis(1500)).unwrap();
        std::fs::hard_link(&path, dir.path().join("b")).unwrap();
        let (names, known) = (Names::default(), metadata(&path).unwrap());
        for found in [names.find(&path).unwrap(), names.find_plain(&path).unwrap()] {
            assert_eq!(found.stat.modified, known.modified().unwrap());
            assert_eq!((found.stat.len, found.stat.links), (5, 2));
            assert_eq!(found.id, id_of(&File::open(&path).unwrap()).unwrap());
            assert!(cfg!(target_env = "musl") || found.id.born == known.created().ok());
            assert_eq!(found.device, std::os::unix::fs::MetadataExt::dev(&known));
            assert_eq!(found.kind, EntryKind::File);
        }
    }
}
