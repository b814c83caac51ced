//! Small files of the data directory (Kafka: `Utils.atomicMoveWithFallback`).

#![forbid(unsafe_code)]

use crate::runtime::files;
use std::io;
use std::path::Path;

pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    files(|files| files.read(path))
}

/// Writes a file whole or not at all: a name that is there has all of it. `mode` says who may read a new file.
pub(crate) fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    files(|files| files.replace(path, bytes, mode))
}

/// As [`Path::exists`], which takes an error for "no".
pub(crate) fn exists(path: &Path) -> io::Result<bool> {
    files(|files| files.exists(path)).map_err(|error| error_at(path, &error))
}

/// The same error with the name of its file.
pub(crate) fn error_at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
