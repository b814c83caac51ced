//! Recovers the leader epoch cache of a log: from its checkpoint file, and from the batches where that file is missing or corrupt.

#![forbid(unsafe_code)]

use super::{Mode, Opening, RecoveryReport};
use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::Disk;
use crate::log::{Epochs, SegmentList};
use crate::planted::{Bug, planted};
use crate::segment::{Headers, Segment};
use std::sync::Arc;

/// The leader epochs that recovery has found.
pub(super) struct RecoveredEpochs {
    pub(super) epochs: Epochs,
    /// Their file may say something else than they do.
    pub(super) in_doubt: bool,
}

/// Reads the leader epoch checkpoint, and truncates it to the log `[log_start, log_end)`. A corrupt file is rebuilt from the batches.
pub(super) fn read(
    opening: &Opening<'_>,
    disk: &dyn Disk,
    segments: &SegmentList,
    (log_start, log_end): (i64, i64),
    report: &mut RecoveryReport,
) -> Result<RecoveredEpochs> {
    let (mut stored, mut lost) = (Vec::new(), None);
    match checkpoint::read_epochs(disk, &opening.dir) {
        Ok(read) => stored = read,
        Err(Error::Format { path, reason }) => lost = Some((path, reason)),
        Err(error) => return Err(error),
    }
    // One that begins at the end of a log whose records were all deleted is true until a restart.
    let epochs_end = if opening.mode == Mode::Parked { log_end + 1 } else { log_end };
    if let Some((path, reason)) = lost {
        let epochs =
            Epochs::new(from_batches(opening, segments, log_start)?, log_start, epochs_end);
        let partition = &opening.name;
        tracing::warn!(%partition, file = %path.display(), reason, "rebuilding the leader epoch cache from the log");
        report.indexes_rebuilt.push((path, format!("{reason}; read from the log instead")));
        // If that fails, of a full disk perhaps, the close or the next epoch does it.
        let in_doubt = checkpoint::write_epochs(disk, &opening.dir, epochs.entries()).is_err();
        return Ok(RecoveredEpochs { epochs, in_doubt });
    }
    // Or the process that emptied the file died before the sync, and older epochs may come back.
    let in_doubt = stored.is_empty() && !opening.mode.is_closed() && opening.hosted.is_none();
    if in_doubt {
        let only = only_epoch(opening, segments)?;
        stored.extend(only.map(|(epoch, start)| (epoch, start.min(log_start))));
    }
    let stored_end = stored.last().copied();
    let epochs = Epochs::new(stored, log_start, epochs_end);
    if stored_end.is_some_and(|(_, start)| start >= epochs_end) {
        // An epoch past the end must not be found again when the log has grown past its start.
        checkpoint::write_epochs(disk, &opening.dir, epochs.entries())?;
    }
    Ok(RecoveredEpochs { epochs, in_doubt })
}

/// The leader epoch of a log that has had one only, and where it begins: it is not written down before a
/// close, and stands in the first batch. `None` for an empty log, and if that batch is damaged.
fn only_epoch(opening: &Opening<'_>, segments: &SegmentList) -> Result<Option<(i32, i64)>> {
    let first = segments.iter().find(|segment| segment.tail().bytes > 0);
    let first = first.filter(|_| !planted(Bug::OnlyEpochForgotten));
    first.map_or(Ok(None), |first| first_epoch(opening, first))
}

/// The epoch of a segment's first batch, and where that begins.
fn first_epoch(opening: &Opening<'_>, segment: &Arc<Segment>) -> Result<Option<(i32, i64)>> {
    let file = segment.file(&opening.open_files)?;
    match segment.header(&mut Headers::new(&file, segment.tail().bytes.into()), 0) {
        Ok(header) => Ok(Some((header.leader_epoch.max(0), header.base_offset))),
        Err(Error::Damaged { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// All epochs that batches have. They never fall above the log start, so a segment there that begins as the next one does has no
/// other between. Up to the log start they may: a follower that has truncated to it takes batches of any epoch.
fn from_batches(
    opening: &Opening<'_>,
    segments: &SegmentList,
    log_start: i64,
) -> Result<Vec<(i32, i64)>> {
    let mut epochs = Epochs::default();
    let filled: Vec<&Arc<Segment>> = segments.iter().filter(|s| s.tail().bytes > 0).collect();
    let firsts: Result<Vec<_>> = filled.iter().map(|s| first_epoch(opening, s)).collect();
    let firsts = firsts?;
    for (number, segment) in filled.iter().enumerate() {
        let first = firsts.get(number).copied().flatten();
        let next = firsts.get(number + 1).copied().flatten();
        match (first, next) {
            (Some((epoch, start)), Some((next, _))) if epoch == next && start >= log_start => {
                epochs.assign(epoch, start);
            }
            _ => walk(opening, segment, log_start, &mut epochs)?,
        }
    }
    Ok(epochs.entries().to_vec())
}

/// Reads every header of a segment.
fn walk(
    opening: &Opening<'_>,
    segment: &Arc<Segment>,
    log_start: i64,
    epochs: &mut Epochs,
) -> Result<()> {
    let file = segment.file(&opening.open_files)?;
    let mut headers = Headers::new(&file, segment.tail().bytes.into());
    let (mut position, mut next_offset) = (0, segment.base_offset());
    while position < headers.end() {
        match segment.header(&mut headers, position) {
            Ok(header) => {
                let epoch = header.leader_epoch.max(0);
                let may_fall = header.base_offset <= log_start && header.leader_epoch >= 0;
                if may_fall || epochs.latest().is_none_or(|latest| latest < epoch) {
                    epochs.assign(epoch, header.base_offset);
                }
                position += header.total_bytes() as u64;
                next_offset = header.next_offset();
            }
            Err(Error::Damaged { fault, .. }) => {
                let damage = segment.find_damage(&file, position, next_offset, fault)?;
                position += damage.length.max(1);
                next_offset = damage.next_offset.0;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
