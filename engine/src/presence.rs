//! Whether a file exists, and which file it is. A reader beside a writer compares this before and after its work, and so notices
//! that a file was created, removed or replaced meanwhile.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::io::{Disk, FileId};
use std::io::ErrorKind;
use std::path::Path;

/// `None` if the file is missing. Otherwise it has the file's id, if the disk has such ids.
pub(crate) type Present = Option<Option<FileId>>;

pub(crate) fn present(disk: &dyn Disk, path: &Path) -> Result<Present> {
    match disk.file_id(path) {
        Ok(id) => Ok(Some(id)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(Error::io("stat", path, e)),
    }
}
