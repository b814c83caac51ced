//! Decides whether a partition that was never opened is worth opening for retention or compaction, from the names, sizes and times of its
//! files. What is deleted is then decided as for any open partition.

#![forbid(unsafe_code)]

use super::facts;
use super::policy::{self, Limits, LogFacts, SegmentFacts};
use crate::error::{Error, Result};
use crate::io::{Disk, EntryKind};
use crate::segment::names;
use std::path::Path;

/// What the files of a partition tell.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DormantFacts {
    /// Of all `.log` files.
    pub(crate) bytes: u64,
    pub(crate) first: SegmentFacts,
    /// Base offsets and sizes of all segments but the active one.
    sealed: Vec<(i64, u64)>,
}

impl DormantFacts {
    /// True if so much of the log was not compacted yet that a compaction is due. `cleaned` is how far the last one came.
    #[expect(clippy::cast_precision_loss, reason = "a ratio needs no more than 53 bits")]
    pub(crate) fn is_dirty(&self, cleaned: Option<i64>, ratio_min: f64) -> bool {
        let dirty_from = cleaned.unwrap_or(0);
        let sum = |from: i64| {
            let sizes = self.sealed.iter().filter(|(base, _)| *base >= from).map(|(_, size)| size);
            sizes.sum::<u64>()
        };
        let (dirty, all) = (sum(dirty_from), sum(i64::MIN));
        dirty > 0 && dirty as f64 > ratio_min * all as f64
    }
}

/// Lists a partition's directory; `None` if it has no segment.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<DormantFacts>> {
    let entries = disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
    let files = entries.iter().filter(|entry| entry.kind == EntryKind::File);
    let mut bases: Vec<i64> =
        files.filter_map(|entry| names::base_offset(&entry.name, names::LOG)).collect();
    bases.sort_unstable();
    let Some(first) = bases.first().copied() else { return Ok(None) };
    let mut sizes = Vec::with_capacity(bases.len());
    for base in &bases {
        let path = names::path(dir, *base, names::LOG);
        sizes.push(disk.stat(&path).map_err(|e| Error::io("stat", path, e))?.len);
    }
    let (next, last) = (bases.get(1).copied(), bases.last().copied());
    let times = facts::last_time_entry(disk, &names::path(dir, first, names::TIME_INDEX))?;
    let first = SegmentFacts {
        base_offset: first,
        // Where an active one ends only its records tell.
        end_offset: next.unwrap_or(i64::MAX),
        bytes: sizes.first().copied().unwrap_or(0),
        largest_timestamp: times.map(|(timestamp, _)| timestamp).filter(|t| *t > 0),
        last_append_ms: facts::modified_ms(disk, &names::path(dir, first, names::LOG))?,
        is_active: next.is_none(),
    };
    let bytes = sizes.iter().sum();
    let sealed = bases.into_iter().zip(sizes).take_while(|(base, _)| Some(*base) != last).collect();
    Ok(Some(DormantFacts { bytes, first, sealed }))
}

/// True if the first segment may be due.
pub(crate) fn may_be_due(
    limits: &Limits,
    on_disk: &DormantFacts,
    pinned: Option<i64>,
    now_ms: i64,
) -> bool {
    if limits.is_none() || on_disk.first.bytes == 0 {
        return false;
    }
    // How many records there are only the log tells: it is opened to find out.
    if limits.records.is_some() && !on_disk.first.is_active {
        return true;
    }
    let limits = Limits { records: None, ..*limits };
    let log = LogFacts {
        log_start: on_disk.first.base_offset,
        high_watermark: i64::MAX,
        log_end: i64::MAX,
        bytes: on_disk.bytes,
        pinned,
        now_ms,
    };
    let reason = policy::reason(&limits, &log, &on_disk.first, on_disk.bytes);
    reason.is_some_and(|reason| policy::hold(&log, &on_disk.first, reason).is_none())
}
