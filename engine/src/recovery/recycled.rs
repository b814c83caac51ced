//! Truncates a recycled segment where its own batches end (`segment/recycled.rs`), so that the rest of recovery meets no old ones.

#![forbid(unsafe_code)]

use super::leftovers::{cut, keep_from};
use super::{Mode, Opening};
use crate::error::{Error, Result};
use crate::io::{Disk, FileRef, OpenMode};
use crate::segment::{Headers, OFFSET_ENTRY, Scanned, Scanner, names, recycled};
use std::io;

/// What lies behind the batches that are later than the marker.
enum Rest {
    /// Old batches, or a torn write over them, from this position on.
    Deleted(u64),
    /// One early batch that continues the log, and no old one behind it. Either a torn write has given one of the last old batches a new offset, or
    /// another program has appended it.
    Doubtful(u64),
    /// Several such batches, or one that was synced. Kafka or an earlier version has truncated the segment, and appended to it.
    Appended,
}

/// Makes a segment with a marker an ordinary one. Only the last can still have old batches, since they are truncated before a roll.
pub(super) fn trim(opening: &Opening<'_>, disk: &dyn Disk, base: i64, is_last: bool) -> Result<()> {
    let marker = recycled::read(disk, &opening.dir, base)?;
    // A clean close leaves no marker, so another program has had the directory since, and may have appended any timestamps.
    if let Some(timestamp) = marker.filter(|_| is_last && !opening.mode.is_closed()) {
        let path = names::path(&opening.dir, base, names::LOG);
        let rest = disk
            .open(&path, OpenMode::Read)
            .and_then(|file| find_rest(opening, disk, &file, base, timestamp))
            .map_err(|e| Error::io("read", &path, e))?;
        match rest {
            Rest::Deleted(position) => cut(disk, &path, position)?,
            Rest::Doubtful(position) => {
                keep_from(disk, &path, position)?;
                cut(disk, &path, position)?;
            }
            Rest::Appended => {}
        }
    }
    recycled::remove(disk, &opening.dir, base)
}

/// Walks the segment's own batches. Damage below the mark stays in the file, to be reported.
fn find_rest(
    opening: &Opening<'_>,
    disk: &dyn Disk,
    file: &FileRef,
    base: i64,
    timestamp: i64,
) -> io::Result<Rest> {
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
        let (position, next_offset) = (scanner.position(), scanner.next_offset());
        let step = scanner.step()?;
        if matches!(step, Scanned::Batch { .. }) {
            continue;
        }
        match (count_early(file, (base, timestamp), position, next_offset)?, step) {
            (2.., _) => return Ok(Rest::Appended),
            (1, _) if opening.knows_mark() && next_offset < mark => return Ok(Rest::Appended),
            (_, Scanned::Batch { .. } | Scanned::Damage { .. }) => {}
            (1, _) => return Ok(Rest::Doubtful(position)),
            (_, Scanned::End) => return Ok(Rest::Deleted(position)),
            (_, Scanned::TornTail { .. }) => {
                let header = Headers::new(file, length).whole_at(position)?.ok();
                let own = header.filter(|header| {
                    header.base_offset == next_offset && header.max_timestamp > timestamp
                });
                return Ok(Rest::Deleted(position + own.map_or(0, |own| own.total_bytes() as u64)));
            }
        }
    }
}

/// Counts the early batches among the intact ones that continue the log at `position`. None counts if an old batch lies behind them, since
/// the file was not truncated then.
fn count_early(
    file: &FileRef,
    (base, timestamp): (i64, i64),
    position: u64,
    next_offset: i64,
) -> io::Result<usize> {
    let (length, mut count) = (file.len()?, 0);
    let mut scanner = Scanner::new(FileRef::clone(file), base, position, next_offset, length)
        .up_to_recycled(Some(i64::MIN), base);
    while let Scanned::Batch { batch, .. } = scanner.step()? {
        count += usize::from(batch.header().max_timestamp <= timestamp);
    }
    // A segment with this base takes only offsets below `base`.
    let old_base = base - 1 - i64::from(i32::MAX);
    let mut old = Scanner::new(FileRef::clone(file), old_base, scanner.position(), 0, length);
    let is_truncated = count > 0 && matches!(old.step()?, Scanned::TornTail { .. } | Scanned::End);
    Ok(if is_truncated { count } else { 0 })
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
