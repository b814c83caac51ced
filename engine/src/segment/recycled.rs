//! The marker of a recycled segment, `<base>.recycled`: its file was that of a deleted segment, whose batches still follow the log.
//!
//! Those have valid CRCs, and their offsets do not always give them away. A write that is torn inside a header leaves the new offset before an
//! old batch of the same size, since no CRC covers the offset. So the marker has the largest timestamp of the old batches, which their CRCs do
//! cover, and the writer puts only later batches into the file.
//!
//! A reader looks for the marker after it has seen the segment, and before it asks for its length. The writer syncs the marker before the
//! segment has its name, and removes it after the file is truncated.

#![forbid(unsafe_code)]

use super::names;
use crate::error::{Error, Result};
use crate::format::crc32c;
use crate::io::{Disk, OpenMode};
use crate::planted::{Bug, planted};
use std::io::ErrorKind;
use std::path::Path;

const MAGIC: &[u8; 8] = b"LGLRCY01";
const BYTES: usize = 20;

fn encode(timestamp: i64) -> Vec<u8> {
    let timestamp = timestamp.to_le_bytes();
    [&MAGIC[..], &crc32c(&timestamp).to_le_bytes(), &timestamp].concat()
}

/// Writes and syncs the marker. The caller syncs its name.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, base_offset: i64, timestamp: i64) -> Result<()> {
    let path = names::path(dir, base_offset, names::RECYCLED);
    let written = disk.open(&path, OpenMode::CreateOrTruncate).and_then(|file| {
        file.write_all_at(&encode(timestamp), 0)?;
        file.sync_data()
    });
    written.map_err(|e| Error::io("write", path, e))
}

/// The timestamp that all batches of a recycled segment are later than. `None` for any other segment. With a damaged marker only their offsets
/// tell old batches from new ones. A marker of a later version is refused.
pub(crate) fn read(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<Option<i64>> {
    let path = names::path(dir, base_offset, names::RECYCLED);
    let mut bytes = [0; BYTES];
    match disk.open(&path, OpenMode::Read).and_then(|file| file.read_up_to(&mut bytes, 0)) {
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|e| Error::io("read", &path, e))?,
    };
    if let Some(version) = bytes.strip_prefix(b"LGLRCY").and_then(<[u8]>::first_chunk::<2>)
        && version.iter().all(u8::is_ascii_digit)
        && version > b"01"
    {
        let reason = format!("has version {}, and this program knows 01", version.escape_ascii());
        return Err(Error::Format { path, reason });
    }
    let timestamp = bytes.last_chunk().copied().map(i64::from_le_bytes);
    Ok(Some(timestamp.filter(|timestamp| encode(*timestamp) == bytes).unwrap_or(i64::MIN)))
}

/// Removes the marker durably, if there is one. It must not come back over batches with earlier timestamps.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<()> {
    let path = names::path(dir, base_offset, names::RECYCLED);
    match disk.remove_file(&path) {
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Error::io("remove", path, e)),
        _ if planted(Bug::RecycledMarkerComesBack) => Ok(()),
        _ => disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e)),
    }
}
