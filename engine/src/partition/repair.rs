//! Repairing a replica from another one: the damaged segment and all later ones leave the log, which is then copied again.

#![forbid(unsafe_code)]

use super::Partition;
use crate::checkpoint::PARTITION_METADATA;
use crate::error::{Error, Result};
use crate::folders;
use crate::format::BatchFault;
use crate::io::{Disk, OpenMode};
use crate::log::LogShared;
use crate::offset::Offset;
use crate::recovery::is_other_format;
use crate::segment::{DamagedRange, Segment};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// What [`Partition::truncate_at_damage`] has done.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct DamageTruncation {
    /// The log ends here now.
    pub log_end: Offset,
    /// The folder that has the damaged segments.
    pub damaged: PathBuf,
    /// The folder that has the later segments without known damage, if there were any. They may have the last copy of records
    /// until the log is whole again, and can be deleted then.
    pub intact: Option<PathBuf>,
}

impl Partition {
    /// The first known damage above the log start. Whole records of an old message format are not damage here: another replica
    /// has the same ones.
    #[must_use]
    pub fn first_damage(&self) -> Option<DamagedRange> {
        // While there is any it is not parked.
        self.peek(|log| first_damage(log).map(|(_, damage)| damage), |_| None)
    }

    /// Truncates the log to the base of the first damaged segment, so that a follower can copy it again from there. Nothing is
    /// deleted: the segments stay in folders of the data directory that end with `-stray`. `None` if no damage is known.
    ///
    /// The log lacks acknowledged records until it has caught up. The caller has to make sure before that it cannot be elected.
    ///
    /// # Errors
    /// Those of [`Partition::truncate`].
    pub fn truncate_at_damage(&self) -> Result<Option<DamageTruncation>> {
        let log = self.log()?;
        let Some((first, _)) = first_damage(&log) else { return Ok(None) };
        let (base, disk) = (first.base_offset(), log.open_files.disk().as_ref());
        let segments = log.segments.load_full();
        let later = segments.iter().filter(|segment| segment.base_offset() >= base);
        let (damaged, mut intact): (Vec<_>, Vec<_>) = later.partition(|one| one.has_damage());
        intact.retain(|segment| segment.tail().bytes > 0);
        let mut kept = Vec::new();
        let cut = keep(&log, &damaged, &mut kept).and_then(|()| keep(&log, &intact, &mut kept));
        let start = self.log_start_offset();
        let cut = cut.and_then(|()| match base < start.0 {
            true => self.reset(start),
            false => self.truncate(Offset(base)),
        });
        if cut.is_err()
            && !first.is_cut()
            && !first.is_retired()
            && !log.has_failed.load(Ordering::Acquire)
        {
            // The log still has its files, and the next try would keep them once more.
            kept.iter().for_each(|folder| drop(disk.remove_dir_all(folder)));
        }
        let log_end = cut?;
        // The truncation may have had nothing to remove.
        log.forget_losses_from(base)?;
        let mut kept = kept.into_iter();
        Ok(kept.next().map(|damaged| DamageTruncation { log_end, damaged, intact: kept.next() }))
    }
}

fn first_damage(log: &LogShared) -> Option<(Arc<Segment>, DamagedRange)> {
    let (segments, start) = (log.segments.load(), Offset(log.offsets.log_start()));
    segments.iter().filter(|segment| segment.has_damage()).find_map(|segment| {
        let is_old_format = |damage: &DamagedRange| {
            matches!(damage.fault, BatchFault::Magic(_))
                && segment.file(&log.open_files).is_ok_and(|file| {
                    is_other_format(
                        &file,
                        damage.position,
                        segment.tail().bytes.into(),
                        log.is_replica,
                    )
                })
        };
        let all = segment.damaged().iter().cloned().chain(segment.found_damaged());
        // With a wrong base offset before it, a range may end below its start.
        let all = all.filter(|damage| damage.next_offset > start || damage.offset >= start);
        let first = all.filter(|damage| !is_old_format(damage)).min_by_key(|one| one.position)?;
        Some((Arc::clone(segment), first))
    })
}

/// Gives segments a second name in a new `-stray` folder, on disk, and adds the folder to `kept`.
fn keep(log: &LogShared, segments: &[&Arc<Segment>], kept: &mut Vec<PathBuf>) -> Result<()> {
    let Some(dir) = log.dir.parent().filter(|_| !segments.is_empty()) else { return Ok(()) };
    let (disk, folder) = (log.open_files.disk(), dir.join(folders::stray_name(&log.name)));
    disk.create_dir(&folder).map_err(|e| Error::io("create", &folder, e))?;
    kept.push(folder.clone());
    let id = log.topic_id.map(|_| log.dir.join(PARTITION_METADATA));
    for file in segments.iter().map(|segment| segment.path()).chain(id.as_deref()) {
        let to = folder.join(file.file_name().unwrap_or_default());
        // Not every file system has hard links.
        let kept = disk.link(file, &to).or_else(|_| copy(disk.as_ref(), file, &to));
        kept.map_err(|e| Error::io("link or copy", file, e))?;
    }
    [&folder, dir]
        .iter()
        .try_for_each(|dir| disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e)))
}

fn copy(disk: &dyn Disk, from: &Path, to: &Path) -> std::io::Result<()> {
    let (from, to) = (disk.open(from, OpenMode::Read)?, disk.open(to, OpenMode::CreateNew)?);
    to.copy_from(from.as_ref(), from.len()?)?;
    to.sync_data()
}
