//! The read side of a log, which any thread may use: its offsets and its segments.
//!
//! [`LogShared::config`] may change at any moment: load it once for each decision.

#![forbid(unsafe_code)]

use super::epochs::Epochs;
use super::lease::LeaseRange;
use super::lease_fence::LeaseFence;
use super::offsets::Offsets;
use super::remote_start::RemoteStart;
use super::replace::CleanedMark;
use super::segments::SegmentList;
use super::watchers::Watchers;
use crate::config::PartitionSettings;
use crate::error::{Error, Result};
use crate::memory::{self, EngineMemory};
use crate::offset::Offset;
use crate::producers::Transactions;
use crate::segment::{DamagedRange, OpenFiles};
use crate::space::Space;
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use arc_swap::ArcSwap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use uuid::Uuid;

/// A read that a truncation disturbs is tried again after this time.
const CUT_WAIT: Duration = Duration::from_millis(1);
/// Only a truncation that hangs takes longer; then the read says what it met.
const CUT_WAITS: u32 = 1000;

/// The readers' side of one partition.
pub(crate) struct LogShared {
    pub(crate) name: TopicPartition,
    pub(crate) dir: PathBuf,
    pub(crate) topic_id: Option<Uuid>,
    /// Other brokers have copies of it, from which damage is repaired.
    pub(crate) is_replica: bool,
    /// May change while the log is open.
    pub(crate) config: ArcSwap<PartitionSettings>,
    pub(crate) offsets: Offsets,
    /// For logs that begin in a remote store.
    pub(crate) remote_start: RemoteStart,
    pub(crate) segments: ArcSwap<SegmentList>,
    pub(crate) epochs: ArcSwap<Epochs>,
    pub(crate) open_files: Arc<OpenFiles>,
    /// The highest log end that a truncation since the open has cut away; −1 for none.
    pub(crate) cut_from: AtomicI64,
    /// Truncations begun since the open.
    pub(crate) cuts: AtomicU64,
    /// A truncation is changing files, and the list of segments does not show it yet.
    pub(crate) is_being_cut: AtomicBool,
    /// What its leases know of truncations.
    pub(crate) lease_fence: Arc<LeaseFence>,
    /// The log has failed, perhaps in a truncation, whose end nobody needs to wait for then.
    pub(crate) has_failed: AtomicBool,
    /// Records were read since the shard last asked. It keeps the appends of such a log in the page cache.
    pub(crate) was_read: AtomicBool,
    /// Bytes appended since the log was opened.
    pub(crate) appended: AtomicI64,
    /// The fetches and other waits that are registered on this log.
    pub(crate) watchers: Watchers,
    /// The latest leader epoch that the host has set. Appends with an older epoch are fenced.
    pub(crate) leader_epoch: AtomicI32Max,
    /// What the disk has room for.
    pub(crate) space: Arc<Space>,
    /// How far compaction has come.
    pub(crate) cleaned: CleanedMark,
    /// Indexes rebuilt since the open, by recovery or on first touch.
    pub(crate) indexes_rebuilt: AtomicU32,
    /// Undecided transactions: for the shard and who moves the high watermark, not for readers.
    pub(crate) transactions: Mutex<Transactions>,
}

/// A leader epoch that only rises.
pub(crate) struct AtomicI32Max(std::sync::atomic::AtomicI32);

impl AtomicI32Max {
    pub(crate) fn new(value: i32) -> AtomicI32Max {
        AtomicI32Max(value.into())
    }

    pub(crate) fn get(&self) -> i32 {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn raise(&self, value: i32) {
        self.0.fetch_max(value, Ordering::AcqRel);
    }
}

impl LogShared {
    /// True if a segment that lies below the log start is still listed: it could not be deleted, or not whole.
    /// The next sweep of retention goes on.
    pub(crate) fn owes_deletion(&self) -> bool {
        let second = self.segments.load().get(1).map(|segment| segment.base_offset());
        second.is_some_and(|base| base <= self.offsets.snapshot().log_start)
    }

    /// Notes a read. It stores only the first one, so that readers share the cache line.
    #[inline]
    pub(super) fn note_read(&self) {
        if !self.was_read.load(Ordering::Relaxed) {
            self.was_read.store(true, Ordering::Relaxed);
        }
    }

    /// Adds the bytes of memory of the readers' side.
    pub(crate) fn count_memory(&self, memory: &mut EngineMemory) {
        let segments = self.segments.load_full();
        memory.partitions += memory::arc::<LogShared>()
            + memory::name(&self.name)
            + memory::path(&self.dir)
            + memory::arc::<PartitionSettings>()
            + memory::arc::<SegmentList>()
            + segments.memory_bytes()
            + self.lease_fence.memory_bytes()
            + memory::arc::<Epochs>()
            + memory::array::<(i32, i64)>(self.epochs.load().entries().len());
        memory.waiters += self.watchers.memory_bytes();
        let transactions = self.transactions.lock();
        memory.transactions += transactions.memory_bytes();
        drop(transactions);
        for segment in segments.iter() {
            segment.count_memory(memory);
            // Their room doubles as it is used up; a lease's own is known to who holds it.
            memory.leases += memory::array::<LeaseRange>(2 * segment.leases());
        }
    }

    /// Runs a read over the segments, and again if some of them were replaced meanwhile: a file that
    /// was opened by its name may then have been another segment's. A read that meets bytes that a truncation is taking away
    /// waits for the end of that, unless it has failed.
    pub(crate) fn with_segments<T>(&self, read: impl Fn(&SegmentList) -> Result<T>) -> Result<T> {
        let mut waits = 0;
        loop {
            // It changes after the list has, and before names do.
            let swaps = self.cleaned.swaps_before();
            let segments = self.segments.load();
            let found = read(&segments);
            let is_disturbed = matches!(
                found,
                Err(Error::Io { .. } | Error::Damaged { .. } | Error::Truncated { .. })
            ) && self.is_being_cut.load(Ordering::SeqCst)
                && !self.has_failed.load(Ordering::Acquire);
            if is_disturbed && waits < CUT_WAITS {
                drop(segments);
                waits += 1;
                std::thread::sleep(CUT_WAIT);
            } else if swaps == self.cleaned.swaps() {
                return found;
            }
        }
    }

    /// Ends a truncation for readers, before the next append. A read that used the old list is repeated.
    pub(super) fn list_after_cut(&self, list: SegmentList) {
        self.segments.store(Arc::new(list));
        self.cleaned.on_replaced();
        self.is_being_cut.store(false, Ordering::SeqCst);
    }

    /// Every damaged range that is known.
    pub(crate) fn damaged_ranges(&self) -> Vec<DamagedRange> {
        let segments = self.segments.load();
        segments.iter().flat_map(|s| s.damaged().iter().cloned().chain(s.found_damaged())).collect()
    }

    /// Remembers where the log ended before a truncation: readers who were there are told.
    pub(crate) fn note_cut(&self, log_end: i64) {
        self.cut_from.fetch_max(log_end, Ordering::AcqRel);
        self.cuts.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn out_of_range(&self, offset: i64, log_start: i64, end: i64) -> Error {
        Error::OffsetOutOfRange {
            partition: self.name.to_string(),
            offset: Offset(offset),
            log_start: Offset(log_start),
            end: Offset(end),
        }
    }
}
