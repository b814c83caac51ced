//! Detects segments that a replica has lost at the start of its log.
//!
//! The files alone look as if retention had deleted them. A leader with such a log would have its followers delete the same records.
//! So the log gets an empty segment where it began, and the records up to the next segment are damage like any other.

#![forbid(unsafe_code)]

use super::leftovers::leave_trace;
use super::{Opening, sync_dir};
use crate::error::{Error, Result};
use crate::io::Disk;
use crate::log::create_segment;
use crate::membership::forget_first_segments;
use crate::segment::names;
use std::collections::BTreeSet;

/// The base offset at which the log began, if its segment is not there and nothing tells that it was deleted on purpose. This has
/// to look before deleted files are removed.
pub(super) fn expected_first_segment(
    opening: &Opening<'_>,
    disk: &dyn Disk,
) -> Result<Option<i64>> {
    let Some(first) = opening.checkpoints.first_segment.filter(|_| opening.is_replica) else {
        return Ok(None);
    };
    if disk.stat(&names::path(&opening.dir, first, names::LOG)).is_ok() {
        return Ok(None);
    }
    let entries = disk.list(&opening.dir).map_err(|e| Error::io("list", &opening.dir, e))?;
    let log = format!("{first:020}{}", names::LOG);
    let was_deleted = |name: &str| name.starts_with(&log) && name.ends_with(names::DELETED);
    if !entries.iter().any(|entry| was_deleted(&entry.name)) {
        return Ok(Some(first));
    }
    // The deleted file is about to go, and another crash may come before the next checkpoint.
    opening.dir.parent().map_or(Ok(()), |dir| forget_first_segments(disk, dir))?;
    Ok(None)
}

/// Has the log begin at `first` again, if records are missing from there on.
pub(super) fn restore_log_start(
    opening: &Opening<'_>,
    disk: &dyn Disk,
    first: i64,
    bases: &mut BTreeSet<i64>,
    missing: &mut BTreeSet<i64>,
) -> Result<()> {
    let start = first.max(opening.checkpoints.log_start.unwrap_or(0));
    let found = bases.first().copied().unwrap_or_else(|| opening.mark());
    if found <= start {
        return Ok(());
    }
    tracing::error!(partition = %opening.name, from = start, to = found, "the first segments of the log are missing");
    // Without any segment the log is one that has lost its end, which its walk notes.
    if !bases.is_empty() {
        leave_trace(opening, start)?;
        missing.insert(start);
    }
    create_segment(disk, &opening.dir, start)?;
    bases.insert(start);
    sync_dir(disk, &opening.dir)
}
