//! Owners and modes of a backup: those of the original.
//!
//! While the backup is made, only its maker can enter it. So nobody reads a file before it has its mode, and nobody puts a link
//! in the place of a file that root is going to give away.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::file_locks::dir_of;
use crate::folders::BACKUP_INCOMPLETE;
use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::Path;

const OWNER_ONLY: u32 = 0o700;
const GROUP_BITS: u32 = 0o070;
const FILE_BITS: u32 = 0o666;
/// Permissions, with the bits that make a directory's files inherit its group and that protect them from each other's users.
const DIR_BITS: u32 = 0o3777;

/// The folder of a backup that is being made.
pub(super) struct Access<'a> {
    dir: &'a Path,
    to: &'a Path,
    /// How the folder was found, if it was there.
    found: Option<Metadata>,
}

impl<'a> Access<'a> {
    /// Makes the folder `to` for a backup of `dir`, or takes it if it is empty.
    pub(super) fn prepare(dir: &'a Path, to: &'a Path) -> Result<Access<'a>> {
        let failed = |e| Error::io("create", to, e);
        fs::create_dir_all(dir_of(to)).map_err(failed)?;
        let found = match DirBuilder::new().mode(OWNER_ONLY).create(to) {
            Err(e) if e.kind() == ErrorKind::AlreadyExists => {
                Some(fs::metadata(to).map_err(failed)?)
            }
            made => made.map(|()| None).map_err(failed)?,
        };
        if found.is_some() {
            check_is_empty(to)?;
            let me = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
            set(to, me, OWNER_ONLY).map_err(failed)?;
        }
        Ok(Access { dir, to, found })
    }

    /// Gives a folder that was there its owner and mode back.
    pub(super) fn restore(&self) {
        if let Some(found) = &self.found
            && let Err(error) = set(self.to, owner_of(found), found.mode() & DIR_BITS)
        {
            tracing::warn!(dir = %self.to.display(), %error, "the folder does not get its mode back");
        }
    }

    /// Gives each file and folder the owner and mode of its original. A folder that was there does not become more open.
    pub(super) fn copy_to_all(&self) -> Result<()> {
        let original = fs::metadata(self.dir).map_err(|e| Error::io("stat", self.dir, e))?;
        let allowed = self.found.as_ref().map_or(DIR_BITS, |found| found.mode() | !0o077);
        copy_within(self.dir, self.to, &original)
            .and_then(|()| set(self.to, owner_of(&original), original.mode() & allowed & DIR_BITS))
            .map_err(|e| Error::io("set the owners and modes in", self.to, e))
    }
}

fn check_is_empty(to: &Path) -> Result<()> {
    if fs::read_dir(to).map_err(|e| Error::io("list", to, e))?.next().is_none() {
        return Ok(());
    }
    let has = match to.join(BACKUP_INCOMPLETE).exists() {
        true => "an incomplete backup",
        false => "something",
    };
    Err(Error::AlreadyExists { what: format!("{}, with {has} in it,", to.display()) })
}

/// Sets owners and modes of what is in the folder `to`. `parent` is the original of that folder. A file without an
/// original gets the owner of `parent`, and the permissions that the other files have in common.
fn copy_within(from: &Path, to: &Path, parent: &Metadata) -> io::Result<()> {
    let mut file_mode = parent.mode() & FILE_BITS;
    let (mut new_files, mut folders) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        let (copy, original) = (entry.metadata()?, fs::metadata(from.join(entry.file_name())).ok());
        match original {
            _ if copy.is_dir() => folders.push((entry.file_name(), original)),
            Some(original) => {
                file_mode &= original.mode();
                // A hard link has them already.
                if copy.nlink() == 1 {
                    set(&entry.path(), owner_of(&original), original.mode() & FILE_BITS)?;
                }
            }
            None if copy.nlink() == 1 => new_files.push(entry.path()),
            None => {}
        }
    }
    for path in new_files {
        set(&path, owner_of(parent), file_mode | 0o600)?;
    }
    for (name, original) in folders {
        let (original, path) = (original.as_ref().unwrap_or(parent), to.join(&name));
        copy_within(&from.join(&name), &path, original)?;
        set(&path, owner_of(original), original.mode() & DIR_BITS)?;
    }
    Ok(())
}

fn owner_of(metadata: &Metadata) -> (u32, u32) {
    (metadata.uid(), metadata.gid())
}

/// Sets owner and mode as far as this user and this file system may. What the original allows its group, another group is not
/// allowed.
fn set(path: &Path, (user, group): (u32, u32), mode: u32) -> io::Result<()> {
    let has_group =
        allowed(chown(path, Some(user), Some(group)))? || allowed(chown(path, None, Some(group)))?;
    let of_others = (mode & 0o007) << 3;
    let mode = if has_group { mode } else { mode & (!GROUP_BITS | of_others) };
    allowed(fs::set_permissions(path, Permissions::from_mode(mode))).map(drop)
}

/// False if the call is not permitted, not supported, or names an id that the user namespace does not map (chown(2)).
fn allowed(result: io::Result<()>) -> io::Result<bool> {
    let refusals = [ErrorKind::PermissionDenied, ErrorKind::Unsupported, ErrorKind::InvalidInput];
    match result {
        Err(e) if refusals.contains(&e.kind()) => Ok(false),
        done => done.map(|()| true),
    }
}
