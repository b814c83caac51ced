//! Names and preallocates the files of a journal.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::io::{BLOCK_BYTES, Buffer, Disk, FileRef, OpenMode, check_fs_health};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Files of one lane at most: one that is written, others that wait for their checkpoint. The more, the
/// less of a lane is read when only the process died.
pub(crate) const FILES: u16 = 8;
/// The number of files that a lane starts with, so that a light workload needs little disk space.
const FILES_FIRST: u16 = 2;
pub(super) const PREFIX: &str = "loglane-journal-";
/// What is written at a time when a file is made.
const FILL_BYTES: usize = 256 << 10;

/// A lane's request for files: its first ones, or as many again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct JournalFilesRequest {
    /// How many it has.
    pub(crate) have: u16,
    /// Bytes of each of those; `None` if there are none.
    pub(crate) file_bytes: Option<u64>,
}

impl JournalFilesRequest {
    /// The numbers of the files that are made for it.
    pub(crate) fn numbers(self) -> Range<u16> {
        let until = if self.have == 0 { FILES_FIRST } else { self.have.saturating_mul(2) };
        self.have..until.min(FILES)
    }
}

/// Files of one lane, ready to be written.
pub(crate) struct JournalFiles {
    pub(super) files: Vec<FileRef>,
    pub(crate) file_bytes: u64,
    pub(super) buffer_bytes: usize,
}

/// Where the files of a lane are.
fn path(dir: &Path, session: u64, lane: u32, number: u16) -> PathBuf {
    dir.join(format!("{PREFIX}{session:08}-{lane:03}-{number}"))
}

/// True for the name of a journal file.
pub(crate) fn is_journal_name(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// The session that a journal file is of.
pub(crate) fn session_of(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.split('-').next()?.parse().ok()
}

/// No file of a journal is smaller; a directory without room for that has none.
const FILE_BYTES_MIN: u64 = 32 << 10;
/// Frames larger than this gain nothing.
const BUFFER_BYTES_MAX: u64 = 512 << 10;

/// Creates the files that a lane has requested. The first ones have at most `file_bytes` each, and all that a lane may get take a small
/// part of the free space. They are filled with zeros and synced, because the first write to a block changes metadata and so costs a second
/// flush. That takes seconds on a slow disk, so `goes_on` is called after each piece. If it returns false, no file is left.
pub(crate) fn create_files(
    disk: &dyn Disk,
    (dir, session, lane): (&Path, u64, u32),
    order: JournalFilesRequest,
    file_bytes: u64,
    goes_on: &dyn Fn() -> bool,
) -> Result<JournalFiles> {
    /// Part of the free space that a journal may take.
    const SHARE: u64 = 8;
    let free = disk.free_bytes(dir).map_err(|e| Error::io("ask for the free space of", dir, e))?;
    let room = free / SHARE / u64::from(FILES);
    let file_bytes = order.file_bytes.unwrap_or_else(|| {
        let bytes = file_bytes.min(room);
        bytes - bytes % BLOCK_BYTES as u64
    });
    if file_bytes < FILE_BYTES_MIN || file_bytes > room {
        return Err(Error::NoSpace { path: path(dir, session, lane, order.have) });
    }
    let made: Result<Vec<FileRef>> = order
        .numbers()
        .map(|number| create_file(disk, &path(dir, session, lane, number), file_bytes, goes_on))
        .collect();
    let synced = made.and_then(|files| {
        let synced = disk.sync_dir(dir).and_then(|()| check_fs_health(disk, dir));
        synced.map_err(|e| Error::io("sync", dir, e))?;
        Ok(files)
    });
    if synced.is_err() {
        for number in order.numbers() {
            // The files that were created are removed, since others need the space.
            let _ = disk.remove_file(&path(dir, session, lane, number));
        }
    }
    Ok(JournalFiles { files: synced?, file_bytes, buffer_bytes: buffer_bytes(file_bytes) })
}

/// The first files of a lane, of those that [`super::blank`] left: renamed, for they have been written from end to end. `None` if
/// they are too few or of another size than ordered; then none is left.
pub(crate) fn take_files(
    disk: &dyn Disk,
    dir: &Path,
    session: u64,
    left: &[PathBuf],
    file_bytes: u64,
) -> Result<Option<JournalFiles>> {
    let file_bytes = file_bytes - file_bytes % BLOCK_BYTES as u64;
    let fits = |path: &&PathBuf| disk.stat(path).is_ok_and(|stat| stat.len == file_bytes);
    let (mut taken, mut gone): (Vec<&PathBuf>, Vec<&PathBuf>) = left.iter().partition(fits);
    let enough = taken.len() >= usize::from(FILES_FIRST);
    gone.extend(taken.drain(if enough { taken.len().min(FILES.into()) } else { 0 }..));
    for path in gone {
        disk.remove_file(path).map_err(|e| Error::io("remove", path, e))?;
    }
    if taken.is_empty() {
        return Ok(None);
    }
    let mut files = Vec::new();
    for (number, from) in (0..).zip(taken) {
        let path = path(dir, session, 0, number);
        disk.rename(from, &path).map_err(|e| Error::io("rename", from, e))?;
        let file = disk.open(&path, OpenMode::Direct);
        files.push(file.map_err(|e| Error::io("open", &path, e))?);
    }
    let synced = disk.sync_dir(dir).and_then(|()| check_fs_health(disk, dir));
    synced.map_err(|e| Error::io("sync", dir, e))?;
    Ok(Some(JournalFiles { files, file_bytes, buffer_bytes: buffer_bytes(file_bytes) }))
}

fn buffer_bytes(file_bytes: u64) -> usize {
    usize::try_from((file_bytes / 4).min(BUFFER_BYTES_MAX)).unwrap_or(0)
}

/// The zeros go past the page cache and to the disk piece by piece: whoever syncs something else meanwhile waits for one
/// piece at most, and frames find no old pages to be thrown out.
fn create_file(
    disk: &dyn Disk,
    path: &Path,
    bytes: u64,
    goes_on: &dyn Fn() -> bool,
) -> Result<FileRef> {
    debug_assert!(bytes.is_multiple_of(BLOCK_BYTES as u64), "frames are whole blocks");
    disk.open(path, OpenMode::CreateOrTruncate).map_err(|e| Error::io("create", path, e))?;
    let file = disk.open(path, OpenMode::Direct).map_err(|e| Error::io("open", path, e))?;
    let fill = usize::try_from(bytes).unwrap_or(FILL_BYTES).min(FILL_BYTES);
    let mut zeros = Buffer::new(fill);
    zeros.extend_from_slice(&vec![0; fill]);
    let mut position = 0;
    while position < bytes {
        if !goes_on() {
            return Err(Error::Closed { what: "the journal".into() });
        }
        let left = usize::try_from(bytes - position).unwrap_or(fill);
        let piece = zeros.as_slice().get(..left.min(fill)).unwrap_or_default();
        file.write_all_durable_at(piece, position).map_err(|e| Error::io("write", path, e))?;
        position += piece.len() as u64;
    }
    // ext4 before Linux 6.7 forgets the new size when a durable write past the page cache makes a file longer.
    file.sync_data().map_err(|e| Error::io("sync", path, e))?;
    Ok(file)
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::sim::SimWorld;
    use std::cell::Cell;

    #[test]
    fn files_that_nobody_wants_any_more_are_not_finished_and_leave_nothing() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let (disk, dir) = (world.disk(), Path::new("/data"));
        let order = JournalFilesRequest { have: 0, file_bytes: None };
        for pieces in [0, 3, 5] {
            let asked = Cell::new(0);
            let goes_on = || asked.replace(asked.get() + 1) < pieces;
            let bytes = 4 * FILL_BYTES as u64;
            let made = create_files(disk.as_ref(), (dir, 1, 0), order, bytes, &goes_on);
            assert!(matches!(made, Err(Error::Closed { .. })), "after {pieces} pieces");
            assert_eq!(asked.get(), pieces + 1, "it ends at once");
            assert!(disk.list(dir).unwrap().is_empty());
        }
    }
}
