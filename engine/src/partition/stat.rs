//! The statistics of a partition.

#![forbid(unsafe_code)]

use crate::log::LogShared;
use crate::offset::Offset;
use std::sync::atomic::Ordering;

/// Sizes and offsets of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartitionStat {
    /// First offset that can be read.
    pub log_start_offset: Offset,
    /// What consumers may read up to.
    pub high_watermark: Offset,
    /// What consumers of committed transactions may read up to.
    pub last_stable_offset: Offset,
    /// The next record's offset.
    pub log_end_offset: Offset,
    /// Everything below is on disk.
    pub durable_offset: Offset,
    /// Segments, the active one included.
    pub segments: usize,
    /// Bytes in their `.log` files.
    pub bytes: u64,
    /// Bytes of memory that loaded indexes hold.
    pub index_memory_bytes: usize,
    /// Leases that keep its files.
    pub leases: usize,
    /// Indexes of sealed segments that were not sound when they were first used, and were rebuilt.
    pub indexes_rebuilt: u32,
}

impl PartitionStat {
    pub(super) fn of(log: &LogShared) -> PartitionStat {
        let last_stable_offset = Offset(log.offsets.last_stable());
        let offsets = log.offsets.snapshot();
        let segments = log.segments.load();
        PartitionStat {
            log_start_offset: Offset(offsets.log_start),
            high_watermark: Offset(offsets.high_watermark),
            last_stable_offset,
            log_end_offset: Offset(offsets.log_end),
            durable_offset: Offset(offsets.durable),
            segments: segments.len(),
            bytes: segments.iter().map(|s| u64::from(s.tail().bytes)).sum(),
            index_memory_bytes: segments
                .iter()
                .filter_map(|s| s.loaded_index())
                .map(|index| index.memory_bytes())
                .sum(),
            leases: log.leases(),
            indexes_rebuilt: log.indexes_rebuilt.load(Ordering::Relaxed),
        }
    }
}
