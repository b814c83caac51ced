//! Gives a file that root creates in another user's directory to that user.
//!
//! An operator runs a command as root on the directory of a service, which has a user of its own. A file of root in it would
//! lock the service out.
//!
//! Only what is new is given away, and to the owner of the folder that it is made in. Both are reached by descriptors, so a
//! symbolic link that the service plants gets it no file that it could not have made itself.

#![forbid(unsafe_code)]

use rustix::fs::{self, CWD, Gid, Mode, OFlags, Uid};
use rustix::io::{Errno, Result, retry_on_intr};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;

/// Permissions of new files and directories, from which the process's umask takes some.
pub(super) const FILE_MODE: u32 = 0o666;
pub(super) const DIR_MODE: u32 = 0o777;

/// Makes a file that must not exist, with these permissions less the umask. If the process is root, the file gets the owner of
/// its folder.
///
/// # Errors
/// Those of open(2).
pub fn create_new(path: &Path, mode: u32) -> io::Result<File> {
    Ok(open(CWD, path, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL, mode)?.into())
}

/// Opens a file for reading and writing. One that is missing is made as [`create_new`] does.
///
/// # Errors
/// Those of open(2).
pub fn open_or_create(path: &Path) -> io::Result<File> {
    Ok(open(CWD, path, OFlags::RDWR | OFlags::CREATE, FILE_MODE)?.into())
}

/// True if what is made below this directory may have to be given away.
pub(super) fn is_of_another_user(dir: BorrowedFd<'_>) -> bool {
    rustix::process::geteuid().is_root() && fs::fstat(dir).is_ok_and(|stat| stat.st_uid != 0)
}

/// As openat(2), for flags with `O_CREAT`.
pub(super) fn open(dir: BorrowedFd<'_>, path: &Path, flags: OFlags, mode: u32) -> Result<OwnedFd> {
    let open = |dir: BorrowedFd<'_>, name: &Path, flags| {
        retry_on_intr(|| fs::openat(dir, name, flags | OFlags::CLOEXEC, Mode::from_raw_mode(mode)))
    };
    let Some((folder, name)) = folder_of_another_user(dir, path) else {
        return open(dir, path, flags);
    };
    match open(folder.as_fd(), name, flags | OFlags::EXCL) {
        Err(Errno::EXIST) => open(folder.as_fd(), name, flags),
        made => made.inspect(|file| give_away(file.as_fd(), folder.as_fd())),
    }
}

/// As mkdirat(2).
pub(super) fn create_dir(dir: BorrowedFd<'_>, path: &Path) -> Result<()> {
    let mode = Mode::from_raw_mode(DIR_MODE);
    let Some((folder, name)) = folder_of_another_user(dir, path) else {
        return fs::mkdirat(dir, path, mode);
    };
    fs::mkdirat(&folder, name, mode)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let made = retry_on_intr(|| fs::openat(&folder, name, flags, Mode::empty()))?;
    give_away(made.as_fd(), folder.as_fd());
    Ok(())
}

/// The folder of a path and the name in it, if the process is root and the folder is another user's.
fn folder_of_another_user<'a>(dir: BorrowedFd<'_>, path: &'a Path) -> Option<(OwnedFd, &'a Path)> {
    let name = path.file_name().filter(|_| rustix::process::geteuid().is_root())?;
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    // If this fails, the call that makes the file says why.
    let folder = fs::openat(dir, crate::file_locks::dir_of(path), flags, Mode::empty()).ok()?;
    is_of_another_user(folder.as_fd()).then_some((folder, Path::new(name)))
}

fn give_away(made: BorrowedFd<'_>, folder: BorrowedFd<'_>) {
    let given = fs::fstat(folder).and_then(|stat| {
        fs::fchown(made, Some(Uid::from_raw(stat.st_uid)), Some(Gid::from_raw(stat.st_gid)))
    });
    // Root of a container may lack CAP_CHOWN, and NFS may take it for nobody. It can still work on its own files.
    if let Err(error) = given {
        tracing::debug!(%error, "a new file does not get the owner of its folder");
    }
}
