//! Truncates a recycled segment where its own batches end (`segment/recycled.rs`), so that the rest of recovery meets no old ones.

#![forbid(unsafe_code)]

use super::leftovers::cut;
use super::{Mode, Opening};
use crate::error::{Error, Result};
use crate::io::{Disk, FileRef, OpenMode};
use crate::segment::{Headers, OFFSET_ENTRY, Scanned, Scanner, names, recycled};
use std::io;

/// Makes a segment with a marker an ordinary one. Only the last can still have old batches.
pub(super) fn trim(opening: &Opening<'_>, disk: &dyn Disk, base: i64, is_last: bool) -> Result<()> {
    // A clean close leaves no marker, so another program has had the directory since, and may have appended any timestamps.
    if is_last
        && !opening.mode.is_closed()
        && let Some(timestamp) = recycled::read(disk, &opening.dir, base)?
    {
        let path = names::path(&opening.dir, base, names::LOG);
        let end = disk
            .open(&path, OpenMode::Read)
            .and_then(|file| own_end(opening, disk, &file, base, timestamp))
            .map_err(|e| Error::io("read", &path, e))?;
        cut(disk, &path, end)?;
    }
    recycled::remove(disk, &opening.dir, base)
}

/// The position behind the segment's own batches. Damage below the mark stays in the file, to be reported.
fn own_end(
    opening: &Opening<'_>,
    disk: &dyn Disk,
    file: &FileRef,
    base: i64,
    timestamp: i64,
) -> io::Result<u64> {
    let length = file.len()?;
    let mark = if opening.knows_mark() { opening.mark() } else { i64::MAX };
    let scan = |from| {
        Scanner::new(FileRef::clone(file), base, from, base, length)
            .up_to_recycled(Some(timestamp), mark)
    };
    let indexed = last_indexed(opening, disk, base).filter(|position| *position < length);
    let mut scanner = scan(indexed.unwrap_or(0));
    if indexed.is_some() && !matches!(scanner.step()?, Scanned::Batch { .. }) {
        scanner = scan(0);
    }
    loop {
        let next_offset = scanner.next_offset();
        match scanner.step()? {
            Scanned::Batch { .. } | Scanned::Damage { .. } => {}
            Scanned::End => return Ok(scanner.position()),
            Scanned::TornTail { position, .. } => {
                let header = Headers::new(file, length).whole_at(position)?.ok();
                let own = header.filter(|header| {
                    header.base_offset == next_offset && header.max_timestamp > timestamp
                });
                return Ok(position + own.map_or(0, |header| header.total_bytes() as u64));
            }
        }
    }
}

/// After a kill, everything before the last entry of the offset index was written whole.
fn last_indexed(opening: &Opening<'_>, disk: &dyn Disk, base: i64) -> Option<u64> {
    if opening.mode != Mode::Killed || opening.is_copied {
        return None;
    }
    let index = disk.open(&names::path(&opening.dir, base, names::INDEX), OpenMode::Read).ok()?;
    let entries = index.len().ok()? / OFFSET_ENTRY as u64;
    let mut position = [0; 4];
    index.read_exact_at(&mut position, (entries * OFFSET_ENTRY as u64).checked_sub(4)?).ok()?;
    Some(u32::from_be_bytes(position).into())
}
