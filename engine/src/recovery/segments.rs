//! Loads one segment at recovery: it is trusted, scanned from its last index entry on, or scanned in full.

#![forbid(unsafe_code)]

use super::walk::walk;
use super::{Mode, Opening, RecoveryReport, headers};
use crate::error::{Error, Result};
use crate::format::BatchFault;
use crate::log::{KnownHeaders, Lag, LogShared, read_index, write_index};
use crate::offset::Offset;
use crate::segment::{
    DamagedRange, IndexWriter, Scanned, Scanner, Segment, SegmentIndex, Tail, names,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// One segment as the open found it.
pub(super) struct Loaded {
    pub(super) segment: Arc<Segment>,
    pub(super) index: Option<IndexWriter>,
    pub(super) entries_on_disk: (usize, usize),
    pub(super) tail: Tail,
    /// Zeros follow the log up to the end of the file: space that a writer has reserved.
    pub(super) has_reserve: bool,
    /// The log ends in it before the file does.
    pub(super) torn: Option<Torn>,
    /// The offset after the last batch that a walk reached.
    pub(super) walked_to: Option<i64>,
    /// Not to be read again.
    pub(super) known: KnownHeaders,
    /// Why nothing may be written to it or behind it.
    pub(super) left_alone: Option<Error>,
}

/// The end of a log before the end of its last file.
pub(super) struct Torn {
    pub(super) position: u64,
    pub(super) fault: BatchFault,
    /// What stands there may be more than an interrupted write: it is kept in a file of its own.
    pub(super) is_kept: bool,
}

/// What comes behind a segment.
#[derive(Clone, Copy)]
pub(super) struct Next {
    /// The next segment that is there; `None` for the active one.
    pub(super) base: Option<i64>,
    /// One that should be there before it, and is not.
    pub(super) missing: Option<i64>,
}

impl Next {
    /// Takes out the missing segments between `base` and the next.
    pub(super) fn with_missing(self, base: i64, missing: &mut BTreeSet<i64>) -> Next {
        let Some(next) = self.base else { return self };
        let first = missing.range(base..next).next().copied();
        missing.retain(|m| !(base..next).contains(m));
        Next { missing: first, ..self }
    }

    /// Where this segment ends, if it is sealed.
    pub(super) fn end(self) -> Option<i64> {
        self.missing.or(self.base)
    }

    pub(super) fn is_active(self) -> bool {
        self.base.is_none()
    }

    /// The records of a segment that is missing.
    pub(super) fn damage(self, opening: &Opening<'_>, bytes: u32) -> Option<DamagedRange> {
        let (missing, next) = (self.missing?, self.base?);
        Some(DamagedRange {
            path: names::path(&opening.dir, missing, names::LOG),
            position: bytes.into(),
            length: 0,
            offset: Offset(missing),
            next_offset: Offset(next),
            fault: BatchFault::Empty,
        })
    }
}

impl Loaded {
    pub(super) fn whole(
        segment: Arc<Segment>,
        index: Option<IndexWriter>,
        entries_on_disk: (usize, usize),
        tail: Tail,
    ) -> Loaded {
        let known = KnownHeaders::default();
        let (has_reserve, torn, walked_to, left_alone) = (false, None, None, None);
        Loaded {
            segment,
            index,
            entries_on_disk,
            tail,
            has_reserve,
            torn,
            walked_to,
            known,
            left_alone,
        }
    }

    /// True if what comes behind this segment cannot be part of the log.
    pub(super) fn ends_log(&self, opening: &Opening<'_>, next: Next) -> bool {
        let past_mark = self.walked_to.is_some_and(|end| end >= opening.mark());
        next.end().is_some() && past_mark && self.torn.is_some()
    }
}

pub(super) fn load_segment(
    shared: &LogShared,
    opening: &Opening<'_>,
    base: i64,
    next: Next,
    report: &mut RecoveryReport,
) -> Result<Loaded> {
    let disk = opening.open_files.disk();
    let path = names::path(&opening.dir, base, names::LOG);
    let len = disk.stat(&path).map_err(|e| Error::io("stat", &path, e))?.len;
    if len > u64::from(u32::MAX >> 1) {
        let reason = format!("is {len} bytes; a segment has at most 2147483647");
        return Err(Error::Format { path, reason });
    }
    let bytes = u32::try_from(len).unwrap_or(u32::MAX);
    let below_recovery_point =
        next.base.is_some_and(|next| next <= opening.checkpoints.recovery_point);
    let believed = match opening.mode {
        Mode::Clean | Mode::Parked | Mode::Killed => true,
        Mode::Crashed => below_recovery_point,
    };
    if believed && next.missing.is_some() {
        // Where the loss begins shows in a walk only.
        return walk(shared, opening, base, bytes, next, None, report);
    }
    if believed && !next.is_active() {
        // The index is loaded on first use: opening 46,000 segments must not read 46,000 indexes.
        let segment = Segment::new(path, base, Vec::new());
        let tail = Tail { end_offset: next.base.unwrap_or(base), bytes };
        segment.publish_tail(tail);
        let index_files_exist = [names::INDEX, names::TIME_INDEX]
            .iter()
            .all(|suffix| disk.stat(&names::path(&opening.dir, base, suffix)).is_ok());
        if index_files_exist {
            return Ok(Loaded::whole(Arc::new(segment), None, (0, 0), tail));
        }
        let why = Some("an index file is missing");
        return walk(shared, opening, base, bytes, next, why, report);
    }
    if opening.mode == Mode::Killed && opening.hosted.is_some() {
        if let Some(loaded) = headers::walk(shared, opening, base, bytes)? {
            return Ok(loaded);
        }
    } else if believed {
        let probe = Segment::new(path, base, Vec::new());
        let lag = if opening.mode == Mode::Killed { Lag::Some } else { Lag::None };
        match read_index(shared, &probe, len, lag) {
            Ok((index, writer)) => {
                let loaded = walk_tail(shared, opening, base, bytes, index, writer)?;
                // One that is shorter than the checkpoint files say has lost its end.
                // A replica that is longer than they say after a clean close may have a wrong offset in its last batch.
                let is_long =
                    |end| opening.is_replica && opening.mode == Mode::Clean && end > opening.mark();
                let fits = |end| !opening.lacks_end(end) && !is_long(end);
                if let Some(loaded) = loaded.filter(|loaded| fits(loaded.tail.end_offset)) {
                    return Ok(loaded);
                }
                return walk(shared, opening, base, bytes, next, None, report);
            }
            Err(reason) if opening.mode.is_closed() => {
                return walk(shared, opening, base, bytes, next, Some(&reason), report);
            }
            // The index files of a process that was killed may lag behind: no fault.
            Err(_) => {}
        }
    }
    walk(shared, opening, base, bytes, next, None, report)
}

/// Finds the end of an active segment whose index can be used: from its last entry on. `None` if
/// what follows is not whole batches up to the end of the file.
fn walk_tail(
    shared: &LogShared,
    opening: &Opening<'_>,
    base: i64,
    bytes: u32,
    index: SegmentIndex,
    mut writer: IndexWriter,
) -> Result<Option<Loaded>> {
    let path = names::path(&opening.dir, base, names::LOG);
    let segment = Segment::new(path, base, Vec::new());
    let file = segment.file(&shared.open_files)?;
    let from = index.last_offset_entry().map_or(0, |e| u64::from(e.position));
    let mut scanner = Scanner::new(file, base, from, base, bytes.into()).up_to_reserve();
    // The files of a killed process end before the log does; the index goes on from there.
    let goes_on = opening.mode == Mode::Killed;
    let entries_on_disk = (index.offset_entries(), index.time_entries());
    let mut max_timestamp = writer.max_timestamp();
    loop {
        match scanner.step().map_err(|e| Error::io("read", segment.path(), e))? {
            Scanned::Batch { position, batch } => {
                max_timestamp = max_timestamp.max(batch.header().max_timestamp);
                match goes_on {
                    true => {
                        let position = u32::try_from(position).unwrap_or(u32::MAX);
                        writer.on_batch(batch.header(), position);
                    }
                    false => writer.on_indexed(batch.header()),
                }
            }
            Scanned::End => break,
            Scanned::Damage { .. } | Scanned::TornTail { .. } => return Ok(None),
        }
    }
    if max_timestamp > writer.max_timestamp() {
        // A time index without its final entry: not from a clean close of this log.
        return Ok(None);
    }
    segment.trust_from(u32::try_from(from).unwrap_or(u32::MAX));
    segment.set_max_timestamp(max_timestamp);
    segment.set_index(index);
    let whole = u32::try_from(scanner.position()).unwrap_or(bytes);
    let tail = Tail { end_offset: scanner.next_offset(), bytes: whole };
    segment.publish_tail(tail);
    let loaded = Loaded::whole(Arc::new(segment), Some(writer), entries_on_disk, tail);
    Ok(Some(Loaded { has_reserve: whole < bytes, ..loaded }))
}
pub(super) fn write_indexes(
    opening: &Opening<'_>,
    base: i64,
    index: &SegmentIndex,
    syncs: bool,
) -> Result<()> {
    for (suffix, content) in
        [(names::INDEX, index.offset_file(0)), (names::TIME_INDEX, index.time_file(0))]
    {
        let path = names::path(&opening.dir, base, suffix);
        let file = write_index(opening.open_files.disk().as_ref(), &path, &content, 0)?;
        if syncs {
            file.sync_data().map_err(|e| Error::io("sync", &path, e))?;
        }
    }
    Ok(())
}
