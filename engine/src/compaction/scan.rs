//! Scans the batches of one segment for compaction. It fails at any corruption, so that a damaged segment is never compacted.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::format::{Batch, BatchFault, BatchHeader, HEADER_BYTES};
use crate::io::FileRef;
use crate::log::LogShared;
use crate::offset::Offset;
use crate::segment::{Scanned, Scanner, Segment};
use std::sync::Arc;

/// Bytes read at a time while batches are small, or wanted one after the other.
const WINDOW_BYTES: std::ops::RangeInclusive<usize> = 64 << 10..=256 << 10;
/// From this size of a batch on its header is read alone, with room for a marker's record.
const LARGE_BATCH_BYTES: usize = 8 << 10;
const NEAR_BYTES: usize = 256;

/// Calls `visit` with each batch and its position, until it says false. Size, CRC and offsets of each
/// were checked.
///
/// # Errors
/// [`Error::Damaged`] at the first fault, [`Error::Io`], what `visit` returns.
pub(super) fn each_batch(
    shared: &LogShared,
    segment: &Arc<Segment>,
    mut visit: impl FnMut(&Batch<'_>, u64) -> Result<bool>,
) -> Result<()> {
    check_undamaged(segment)?;
    let file = segment.file(&shared.open_files)?;
    let (base, tail) = (segment.base_offset(), segment.tail());
    let mut scanner = Scanner::new(file, base, 0, base, tail.bytes.into());
    loop {
        let next_offset = scanner.next_offset();
        match scanner.step().map_err(|e| Error::io("read", segment.path(), e))? {
            Scanned::Batch { position, batch } => {
                check_end(segment, batch.header(), position, next_offset)?;
                if !visit(&batch, position)? {
                    return Ok(());
                }
            }
            Scanned::End => return Ok(()),
            Scanned::Damage { position, fault, .. } | Scanned::TornTail { position, fault } => {
                return Err(Error::Damaged {
                    path: segment.path().to_owned(),
                    position,
                    offset: Offset(next_offset),
                    next_offset: Offset(tail.end_offset),
                    fault,
                });
            }
        }
    }
}

/// Calls `visit` with each header, and with the whole batch, its CRC checked, where `wanted` says so.
/// The records of the others are not read: what visitors decide by their headers must do no harm if one
/// of them is not what was written, since only the walk that copies a batch finds that out.
///
/// # Errors
/// As [`each_batch`].
pub(super) fn each_header(
    shared: &LogShared,
    segment: &Arc<Segment>,
    wanted: impl Fn(&BatchHeader) -> bool,
    mut visit: impl FnMut(&BatchHeader, Option<&Batch<'_>>) -> Result<()>,
) -> Result<()> {
    check_undamaged(segment)?;
    let file = segment.file(&shared.open_files)?;
    let end = u64::from(segment.tail().bytes);
    let mut window =
        Window { file, end, start: 0, held: 0, bytes: Vec::new(), ahead: *WINDOW_BYTES.start() };
    let (mut position, mut next_offset) = (0, segment.base_offset());
    let read = |e| Error::io("read", segment.path(), e);
    while position < end {
        let damaged = |fault| damage_at(segment, position, next_offset, fault);
        let bytes = window.fill(position, HEADER_BYTES).map_err(read)?;
        let header = BatchHeader::read(bytes).map_err(damaged)?;
        let total = header.total_bytes();
        if header.base_offset < next_offset || header.last_offset_delta < 0 {
            let (expected, found) = (next_offset, header.base_offset);
            return Err(damaged(BatchFault::BaseOffset { expected, found }));
        }
        check_end(segment, &header, position, next_offset)?;
        let is_wanted = wanted(&header);
        if is_wanted {
            let bytes = window.fill(position, total).map_err(read)?;
            let batch = Batch::check(bytes).map_err(damaged)?;
            visit(&header, Some(&batch))?;
        } else if position + total as u64 <= end {
            visit(&header, None)?;
        } else {
            let have = usize::try_from(end - position).unwrap_or(usize::MAX);
            return Err(damaged(BatchFault::Truncated { needed: total, have }));
        }
        let goes_on = is_wanted || total < LARGE_BATCH_BYTES;
        window.ahead = match goes_on {
            true => (window.ahead * 2).clamp(*WINDOW_BYTES.start(), *WINDOW_BYTES.end()),
            false => NEAR_BYTES,
        };
        position += total as u64;
        next_offset = header.next_offset();
    }
    Ok(())
}

/// A rewrite would hide damage, also that which only the scrubber can see.
fn check_undamaged(segment: &Segment) -> Result<()> {
    let found = segment.found_damaged();
    segment.damaged().iter().chain(&found).next().map_or(Ok(()), |damage| Err(damage.error()))
}

/// The CRC does not cover the base offset. With one that is too high, old records would count as the latest of their keys.
fn check_end(segment: &Segment, header: &BatchHeader, position: u64, expected: i64) -> Result<()> {
    if header.next_offset() <= segment.tail().end_offset {
        return Ok(());
    }
    let fault = BatchFault::BaseOffset { expected, found: header.base_offset };
    Err(damage_at(segment, position, expected, fault))
}

fn damage_at(segment: &Segment, position: u64, offset: i64, fault: BatchFault) -> Error {
    Error::Damaged {
        path: segment.path().to_owned(),
        position,
        offset: Offset(offset),
        next_offset: Offset(segment.tail().end_offset),
        fault,
    }
}

/// The part of a file that is in memory.
struct Window {
    file: FileRef,
    end: u64,
    start: u64,
    /// Bytes of the file from `start` on; what `bytes` has behind them says nothing.
    held: usize,
    bytes: Vec<u8>,
    /// Bytes to read where none are there yet.
    ahead: usize,
}

impl Window {
    /// The bytes at `position`, as far as the file goes.
    fn fill(&mut self, position: u64, length: usize) -> std::io::Result<&[u8]> {
        let rest = usize::try_from(self.end - position).unwrap_or(usize::MAX);
        let length = length.min(rest);
        let at = usize::try_from(position - self.start).unwrap_or(usize::MAX);
        if at.saturating_add(length) <= self.held {
            return Ok(self.bytes.get(at..at + length).unwrap_or_default());
        }
        let kept = self.held.saturating_sub(at);
        if kept > 0 {
            self.bytes.copy_within(at..self.held, 0);
        }
        (self.start, self.held) = (position, kept);
        let wanted = self.ahead.max(length).min(rest);
        if self.bytes.len() < wanted {
            self.bytes.resize(wanted, 0);
        }
        let missing = self.bytes.get_mut(kept..wanted).unwrap_or_default();
        self.file.read_exact_at(missing, position + kept as u64)?;
        self.held = wanted;
        Ok(self.bytes.get(..length).unwrap_or_default())
    }
}
