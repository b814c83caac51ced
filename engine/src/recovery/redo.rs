//! The redo step of recovery: writes the journal's entries to their segments again.

#![forbid(unsafe_code)]

use super::Opening;
use crate::error::{Error, Result};
use crate::io::{Disk, FileRef, OpenMode};
use crate::journal::{Extent, ReplayedLog};
use crate::log::create_segment;
use crate::segment::names;
use std::collections::BTreeSet;

/// Rewrites the bytes that the journal has and a segment has lost, and returns their number. It overwrites whatever is there, also intact
/// batches, since a power cut may bring back the bytes of a failed or truncated append.
pub(super) fn redo(
    opening: &Opening<'_>,
    disk: &dyn Disk,
    replayed: &ReplayedLog,
    bases: &mut BTreeSet<i64>,
) -> Result<u64> {
    let mut written = 0;
    let (mut wanted, mut found) = (Vec::new(), Vec::new());
    let mut open: Option<(i64, FileRef)> = None;
    let first = bases.first().copied();
    let to_do = |e: &&Extent| e.next_offset > opening.checkpoints.recovery_point;
    for extent in replayed.extents.iter().filter(to_do) {
        let base = extent.segment_base;
        let path = names::path(&opening.dir, base, names::LOG);
        if !bases.contains(&base) {
            // A missing segment before the first one was deleted. So was one whose start is not in the journal, since a file's name is
            // synced before its first byte. A missing segment after the last one was lost. One between others can be missing only in a
            // hosted log, since a host does not sync names.
            let below = first.is_some_and(|first| base < first)
                || opening.hosted.is_none() && bases.last().is_some_and(|last| base < *last);
            if below || extent.position > 0 {
                continue;
            }
            create_segment(disk, &opening.dir, base)?;
            bases.insert(base);
        }
        if open.as_ref().is_none_or(|(of, _)| *of != base) {
            let file = disk
                .open(&path, OpenMode::ReadWrite)
                .map_err(|e| Error::io("open for writing", &path, e))?;
            open = Some((base, file));
        }
        let Some((_, file)) = &open else { continue };
        extent.read(&mut wanted).map_err(|e| Error::io("read", "the journal", e))?;
        found.resize(wanted.len(), 0);
        let have = file
            .read_up_to(&mut found, extent.position.into())
            .map_err(|e| Error::io("read", &path, e))?;
        let found = found.get(..have).unwrap_or_default();
        if found == wanted.as_slice() {
            continue;
        }
        file.write_all_at(&wanted, extent.position.into())
            .map_err(|e| Error::io("write", &path, e))?;
        written += wanted.len() as u64;
    }
    Ok(written)
}
