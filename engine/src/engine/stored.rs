//! Reads the offset checkpoints of a directory at the open, and reports the losses that they show.
//!
//! A corrupt checkpoint file affects nothing else: its offsets are recovered from the logs, as far as these have them.

#![forbid(unsafe_code)]

use super::Names;
use crate::checkpoint::{self, PartitionOffsets};
use crate::error::{Error, Result};
use crate::events::{EventKind, Events};
use crate::io::Disk;
use crate::membership::FIRST_SEGMENTS;
use crate::recovery::{Checkpoints, Mode};
use crate::topic::TopicPartition;
use std::path::Path;

/// The checkpoint files, each with its offsets by partition.
pub(crate) struct StoredOffsets {
    recovery_points: PartitionOffsets,
    high_watermarks: PartitionOffsets,
    log_starts: PartitionOffsets,
    cleaned: PartitionOffsets,
    /// Only the directory of a broker in a cluster has them.
    first_segments: PartitionOffsets,
    /// Without them nobody knows what was synced.
    has_recovery_points: bool,
    /// What is wrong with the corrupt files.
    faults: Vec<Error>,
}

impl StoredOffsets {
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<StoredOffsets> {
        let mut faults = Vec::new();
        let mut read = |name: &str| -> Result<PartitionOffsets> {
            let (offsets, fault) = checkpoint::read_sound_offsets(disk, &dir.join(name))?;
            faults.extend(fault);
            Ok(offsets)
        };
        let recovery_points = read(checkpoint::RECOVERY_POINTS)?;
        let high_watermarks = read(checkpoint::HIGH_WATERMARKS)?;
        let log_starts = read(checkpoint::LOG_STARTS)?;
        let cleaned = read(checkpoint::CLEANER_OFFSETS)?;
        let is_of_points = |fault: &Error| match fault {
            Error::Format { path, .. } => path.ends_with(checkpoint::RECOVERY_POINTS),
            _ => false,
        };
        let has_recovery_points = !faults.iter().any(is_of_points);
        Ok(StoredOffsets {
            recovery_points,
            high_watermarks,
            log_starts,
            cleaned,
            first_segments: PartitionOffsets::new(),
            has_recovery_points,
            faults,
        })
    }

    pub(super) fn read_first_segments(&mut self, disk: &dyn Disk, dir: &Path) -> Result<()> {
        let (offsets, fault) = checkpoint::read_sound_offsets(disk, &dir.join(FIRST_SEGMENTS))?;
        self.first_segments = offsets;
        self.faults.extend(fault);
        Ok(())
    }

    /// True if a log that had records has no folder any more, or if nothing says how long the logs were.
    pub(super) fn is_log_missing(&self, names: &Names) -> bool {
        !self.has_recovery_points || self.missing(names).next().is_some()
    }

    /// The partitions that had records and have no folder, with the offsets at which they ended.
    fn missing<'a>(
        &'a self,
        names: &'a Names,
    ) -> impl Iterator<Item = (&'a TopicPartition, &'a i64)> {
        // Kafka names the folder of a partition that it moves here `<topic>-<partition>.<id>-future`.
        let is_moving = |name: &TopicPartition| {
            let folder = format!("{name}.");
            names
                .others
                .iter()
                .any(|other| other.starts_with(&folder) && !other.ends_with("-stray"))
        };
        self.recovery_points.iter().filter(move |(name, end)| {
            **end > 0 && !names.has(name) && !name.is_cluster_metadata() && !is_moving(name)
        })
    }

    /// What they say of a partition. `ours`: this engine wrote last, so what has no line has no offset above 0.
    pub(crate) fn of(&self, name: &TopicPartition, ours: bool) -> Checkpoints {
        let recovery_point = self.recovery_points.get(name).copied();
        let cleaned = self.cleaned.get(name).copied();
        Checkpoints {
            // Only what is synced is compacted.
            recovery_point: recovery_point.or(cleaned).unwrap_or(0),
            high_watermark: self.high_watermarks.get(name).copied().unwrap_or(0),
            log_start: self.log_starts.get(name).copied(),
            cleaned,
            first_segment: self.first_segments.get(name).copied(),
            is_known: recovery_point.is_some() || ours && self.has_recovery_points,
        }
    }

    /// Partitions that have lines and no folder.
    pub(super) fn without(&self, names: &Names) -> Vec<TopicPartition> {
        let files = [&self.recovery_points, &self.high_watermarks, &self.log_starts, &self.cleaned];
        let lines = files.into_iter().flat_map(|offsets| offsets.keys());
        lines.filter(|name| !names.has(name)).cloned().collect()
    }

    /// Reports corrupt checkpoint files, and partitions that are missing though nobody deleted them.
    pub(super) fn tell(&self, events: &Events, mode: Mode, names: &Names) {
        for fault in &self.faults {
            tracing::warn!(%fault, "rebuilding a checkpoint file from the logs");
            events.note(
                EventKind::DamageFound,
                format_args!("{fault}; it is made anew from the logs"),
            );
        }
        if mode != Mode::Clean {
            // The crash may have come between a deletion and the next checkpoint.
            return;
        }
        for (name, end) in self.missing(names) {
            tracing::warn!(partition = %name, end, "the folder of a partition is missing");
            let text = format_args!("its folder is missing; the log ended at {end}");
            events.note_of(name, EventKind::DamageFound, text);
        }
    }
}
