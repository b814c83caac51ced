//! Completes a truncation that a crash interrupted, before any other step of recovery.
//!
//! Every step is idempotent. The intent stays until the journals and the checkpoint files agree with it, and then [`crate::engine`] clears
//! it.

#![forbid(unsafe_code)]

use super::{Checkpoints, Mode, Opening};
use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::{Disk, EntryKind};
use crate::journal::ReplayedLog;
use crate::log::intent::{self, IntentError, IntentFile};
use crate::log::{CutKind, CutPoint, write_index};
use crate::planted::{Bug, planted};
use crate::segment::names;
use std::path::Path;

/// Finds an intent, and cuts the files.
pub(super) fn finish(opening: &Opening<'_>, disk: &dyn Disk) -> Result<Option<CutPoint>> {
    let dir = &opening.dir;
    let cut = match intent::read(disk, dir)? {
        IntentFile::Intent(cut) if opening.mode == Mode::Clean => {
            // Whoever closed it, perhaps another program, took the log as it was.
            tracing::warn!(partition = %opening.name, ?cut, "ignoring a truncation intent: the directory was closed cleanly since");
            return intent::clear(disk, dir).map(|()| None);
        }
        IntentFile::Intent(cut) => cut,
        IntentFile::NoIntent if !planted(Bug::ClearedIntentBelieved) => {
            // The process that cleared the intent may have died before the sync, and the intent must not come back later.
            return intent::clear(disk, dir).map(|()| None);
        }
        IntentFile::NoIntent | IntentFile::NoFile => return Ok(None),
    };
    tracing::info!(partition = %opening.name, ?cut, "finished an interrupted truncation");
    // It may be in the page cache only: its writer may have died before the disk had it.
    intent::write(disk, dir, &cut, true).map_err(|error| match error {
        IntentError::Before(error) | IntentError::Unknown(error) => error,
    })?;
    remove_files(disk, dir, &cut)?;
    if cut.kind != CutKind::Reset {
        cut_segment(disk, dir, &cut)?;
    }
    let epochs = checkpoint::read_epochs(disk, dir)?;
    let mut kept = epochs.clone();
    kept.retain(|(_, start)| cut.kind != CutKind::Reset && *start < cut.offset);
    if kept != epochs {
        checkpoint::write_epochs(disk, dir, &kept)?;
    }
    disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))?;
    Ok(Some(cut))
}

/// Removes the files of what is past the cut, the logs last.
fn remove_files(disk: &dyn Disk, dir: &Path, cut: &CutPoint) -> Result<()> {
    let all = cut.kind == CutKind::Reset;
    let mut doomed = Vec::new();
    for entry in disk.list(dir).map_err(|e| Error::io("list", dir, e))? {
        if entry.kind != EntryKind::File {
            continue;
        }
        let base = |suffix: &str| names::base_offset(&entry.name, suffix);
        let of_segment = names::SEGMENT_SUFFIXES.iter().find_map(|suffix| base(suffix));
        let goes = of_segment.is_some_and(|at| all || at > cut.segment_base)
            || base(names::SNAPSHOT).is_some_and(|at| all || at > cut.offset)
            || base(names::LOST).is_some_and(|at| all || at >= cut.offset);
        if goes {
            doomed.push((base(names::LOG), entry.name));
        }
    }
    // Index files are removed first, and then the logs, newest first.
    doomed.sort_by_key(|(base, _)| base.map(std::cmp::Reverse));
    for (_, name) in doomed {
        super::leftovers::remove(disk, &dir.join(name))?;
    }
    Ok(())
}

fn cut_segment(disk: &dyn Disk, dir: &Path, cut: &CutPoint) -> Result<()> {
    let path = names::path(dir, cut.segment_base, names::LOG);
    match disk.stat(&path) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        stat => stat.map_err(|e| Error::io("stat", &path, e))?,
    };
    intent::cut_file(disk, dir, &path, cut.position.into(), false)?;
    for suffix in [names::INDEX, names::TIME_INDEX] {
        write_index(disk, &names::path(dir, cut.segment_base, suffix), &[], 0)?;
    }
    Ok(())
}

impl CutPoint {
    /// What checkpoint files say of a partition that is cut here.
    pub(crate) fn checkpoints(&self, found: Checkpoints) -> Checkpoints {
        if self.kind == CutKind::Reset {
            return Checkpoints {
                recovery_point: self.offset,
                high_watermark: self.offset,
                log_start: Some(self.offset),
                cleaned: found.cleaned.map(|cleaned| cleaned.min(self.offset)),
                first_segment: None,
                is_known: true,
            };
        }
        Checkpoints {
            recovery_point: found.recovery_point.min(self.offset),
            high_watermark: found.high_watermark.min(self.offset),
            log_start: found.log_start.map(|start| start.min(self.offset)),
            cleaned: found.cleaned.map(|cleaned| cleaned.min(self.offset)),
            ..found
        }
    }

    /// What journals hold of it.
    pub(super) fn replayed(&self, found: &ReplayedLog) -> ReplayedLog {
        let mut cut = found.clone();
        let (segment_base, position) = self.in_journals();
        cut.cut(segment_base, position, self.offset);
        cut
    }
}
