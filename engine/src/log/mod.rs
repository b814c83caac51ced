//! The log of one partition: its segments, its offsets and its writer. Kafka's classes for this are `UnifiedLog` and `LocalLog`.
//!
//! [`Log`] is the writer, owned by one shard; [`LogShared`] is what readers see. Once a tick the
//! shard hands the log all appends that came in ([`Log::stage`], [`Log::finish`]); they leave in as
//! few writes as possible:
//!
//! ```text
//! requests ─▶ roll if due ─▶ copy to the staging buffer, stamp offset and epoch
//!          ─▶ a copy to the journal, if somebody waits for the disk: one frame for all partitions
//!          ─▶ one write
//!          ─▶ index entries ─▶ segment tail ─▶ log end offset ─▶ receipts
//! ```
//!
//! Invariants: nothing is published before its write returned; a request lies in one segment
//! whole; after a failed write the file is cut back to what was published, or the log takes no more.

#![forbid(unsafe_code)]

mod audit;
mod by_time;
mod check;
mod close;
mod contents;
mod copy_in;
mod direct;
mod epochs;
mod fast_path;
mod fetch;
mod fsync_recovery;
mod gaps;
mod indexes;
pub(crate) mod intent;
mod journalled;
mod lease;
mod lease_fence;
mod list;
mod offsets;
mod park;
mod point_read;
mod prefix;
mod producer_recovery;
mod producers;
mod recycle;
mod remote_start;
mod replace;
mod reset;
mod roll;
mod segments;
mod shared;
mod summaries;
mod suspend;
mod sync;
mod truncate;
mod waits;
mod watchers;
mod write;

pub(crate) use close::SharedSync;
pub(crate) use copy_in::{CopyAdmission, CopyRequest, Gate, Incoming, Reservation};
pub(crate) use direct::DirectEnd;
pub(crate) use epochs::Epochs;
pub(crate) use fast_path::FastBatch;
pub(crate) use fetch::Blocking;
pub use fetch::{FetchOptions, Isolation, Verify};
pub(crate) use indexes::{Lag, read_index};
pub(crate) use intent::{CutKind, CutPoint};
pub(crate) use journalled::cut_stretch;
pub use lease::{Lease, LeaseRange};
pub use list::{ListedOffset, OffsetQuery};
pub(crate) use offsets::Offsets;
pub(crate) use park::ParkedState;
pub(crate) use producer_recovery::{KnownHeaders, SnapshotTrust};
pub(crate) use recycle::Spare;
pub(crate) use remote_start::RemoteStart;
pub(crate) use replace::{CleanedMark, Replacement, SwapRequest, SwapState};
pub(crate) use roll::{
    RELATIVE_OFFSET_MAX, create_segment, first_segment as create_first, write_index,
};
pub(crate) use segments::SegmentList;
pub(crate) use shared::{AtomicI32Max, LogShared};
pub(crate) use sync::SyncOutcome;
pub(crate) use watchers::{Measure, Watcher, Watchers};
pub(crate) use write::{AppendOrigin, AppendRequest, Staged, Staging, WriteOutcome, Written};

use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::io::{Clock, Disk, FileRef, OpenMode};
use crate::memory::{self, EngineMemory};
use crate::offset::Offset;
use crate::segment::{IndexWriter, MappedEnd, Segment, names};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A log without appends for so long gives up the space that direct writes or recycling keep behind its end.
const IDLE_TIME: Duration = Duration::from_millis(if cfg!(test) { 100 } else { 2000 });

/// The segment that takes appends.
pub(crate) struct ActiveSegment {
    pub(crate) segment: Arc<Segment>,
    /// Open for writing from the first append on; a log that is only read costs no descriptor.
    pub(crate) file: Option<FileRef>,
    pub(crate) index: IndexWriter,
    /// Entries that the index files on disk hold already.
    pub(crate) entries_on_disk: (usize, usize),
    /// Bytes written and published.
    pub(crate) bytes: u32,
    /// Timestamp of its first batch; its age counts from there.
    pub(crate) first_timestamp: Option<i64>,
    /// When it became active, Unix ms; its age when batches have no timestamps.
    pub(crate) created_ms: i64,
    /// Size when its index files were last brought up to date.
    pub(crate) indexed_bytes: u32,
    /// Size up to which writeback was started.
    pub(crate) written_back: u32,
    /// The file may have been cut back, by a failed write or by recovery, and no sync has come since:
    /// a power cut may bring back what was cut.
    pub(crate) cut_back: bool,
    /// The end of its file, while it gets many small appends.
    pub(crate) mapped: MappedEnd,
    /// The end of its file, while it gets direct writes.
    pub(crate) direct: DirectEnd,
}

/// The writer of one partition. One shard owns it.
pub(crate) struct Log {
    pub(crate) shared: Arc<LogShared>,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    active: ActiveSegment,
    epochs: Epochs,
    /// The leader epoch checkpoint may differ from the cache: a write of it failed, or it lacks the first epoch, which recovery finds in
    /// the first batch.
    epochs_in_doubt: bool,
    /// No batch is written before their file is. Its last write failed, so it may name an epoch that the next batch does not have, or it
    /// lacks the first epoch of a replica.
    epochs_due: bool,
    /// The file of epochs has some that end below the log start, or begin there.
    epochs_behind: bool,
    /// What a close that is under way has done.
    closing: close::Closing,
    producers: producers::LogProducers,
    sync: sync::SyncState,
    journalled: journalled::Journalled,
    /// Why the log takes no more appends.
    failed: Option<&'static str>,
    /// Why the log is read-only: it ends in records that the engine cannot append to.
    left_alone: Option<Error>,
    /// The file system was read-only when the log wrote to it.
    suspended: Option<Box<suspend::Suspended>>,
    /// Segments that were removed from the list and wait for their files to be unlinked.
    retired: Vec<RetiredSegment>,
    /// A compacted segment that is taking the place of its sources.
    swap: Option<replace::Swap>,
    cuts: truncate::Cuts,
    /// Batches that a caller copies to the tail.
    copy_in: Option<copy_in::CopyIn>,
    /// What was checked in advance for the fast path.
    lookahead: Option<fast_path::Lookahead>,
    recycling: recycle::Recycling,
    /// The log end that [`Log::rest_end`] found last, and when it first did.
    last_seen: (i64, Duration),
}

/// A segment that is no longer part of its log.
pub(crate) struct RetiredSegment {
    pub(crate) segment: Arc<Segment>,
    /// Its files, under their `.deleted` names.
    pub(crate) files: Vec<PathBuf>,
    /// Their space is wanted: they do not wait for `file_delete_delay_ms`.
    pub(crate) is_urgent: bool,
    /// Segments that had the same file before truncations.
    before: Vec<Arc<Segment>>,
    /// Its log wants to reuse the file.
    wish: Option<recycle::SpareWish>,
}

impl RetiredSegment {
    /// True while a lease holds its file.
    pub(crate) fn is_leased(&self) -> bool {
        self.before.iter().chain([&self.segment]).any(|segment| segment.leases() > 0)
    }
}

impl Log {
    /// A writer on what recovery found. `active` is the last segment of the list.
    pub(crate) fn new(
        shared: Arc<LogShared>,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        active: ActiveSegment,
    ) -> Log {
        let epochs = Epochs::clone(&shared.epochs.load());
        let synced = shared.offsets.synced();
        let mut sync = sync::SyncState::new(synced);
        if synced < shared.offsets.log_end() {
            // A crash left them unsynced; the active one is synced with them in any case.
            let segments = shared.segments.load();
            for pair in segments.windows(2).filter(|pair| !ends_at_or_below(pair, synced)) {
                sync.sealed_before(Arc::clone(pair.first().expect("windows are of two")));
            }
            sync.written(active.bytes.into());
        }
        let journalled = journalled::Journalled::new(synced);
        let (retired, producers) = (Vec::new(), producers::LogProducers::default());
        Log {
            shared,
            disk,
            clock,
            active,
            epochs,
            epochs_in_doubt: false,
            epochs_due: false,
            epochs_behind: false,
            closing: close::Closing::default(),
            producers,
            sync,
            journalled,
            failed: None,
            left_alone: None,
            suspended: None,
            retired,
            swap: None,
            cuts: truncate::Cuts::default(),
            copy_in: None,
            lookahead: None,
            recycling: recycle::Recycling::default(),
            last_seen: (-1, Duration::ZERO),
        }
    }

    /// The segment that takes appends, for a view that follows another process's log instead of writing one.
    pub(crate) fn into_active(self) -> ActiveSegment {
        self.shared.lease_fence.set_external_writer();
        self.active
    }

    /// Adds the bytes of memory of the writer's side.
    pub(crate) fn count_memory(&self, memory: &mut EngineMemory) {
        let kept: usize = self
            .retired
            .iter()
            .map(|r| r.files.iter().map(|f| f.as_os_str().len()).sum::<usize>())
            .sum();
        memory.partitions += size_of::<Log>() as u64
            + memory::array::<(i32, i64)>(self.epochs.entries().len())
            + memory::array::<RetiredSegment>(self.retired.capacity())
            + self.sync.memory_bytes()
            + self.active.direct.memory_bytes()
            + kept as u64;
        memory.producers += self.producers.memory_bytes();
    }

    /// Below it all segments are sealed.
    pub(crate) fn active_base_offset(&self) -> i64 {
        self.active.segment.base_offset()
    }

    /// Segments removed since the last call, to be unlinked later.
    pub(crate) fn take_retired(&mut self) -> Vec<RetiredSegment> {
        std::mem::take(&mut self.retired)
    }

    /// Has the files of segments that were removed just now unlinked soon.
    pub(crate) fn hurry_retired(&mut self) {
        self.retired.iter_mut().for_each(|retired| retired.is_urgent = true);
    }

    /// Moves the log start offset up to `before`; segments that end at or below it go.
    ///
    /// The files get their `.deleted` names now, which frees the names; their bytes are freed when
    /// the delay is over and no lease holds them.
    pub(crate) fn delete_records(&mut self, before: i64) -> Result<i64> {
        let offsets = self.shared.offsets.snapshot();
        if before > offsets.high_watermark {
            return Err(self.shared.out_of_range(
                before,
                offsets.log_start,
                offsets.high_watermark,
            ));
        }
        if before <= offsets.log_start {
            return Ok(offsets.log_start);
        }
        self.shared.remote_start.moves_to(before);
        self.delete_below(before)
    }

    /// As [`Log::delete_records`], for a caller that has checked that `before` is at most the high watermark; also when the log start is
    /// there already.
    pub(crate) fn delete_below(&mut self, before: i64) -> Result<i64> {
        if self.failed == Some("truncate") {
            // Its offsets are not those that a reopen finds: what is due by them may have to stay.
            self.check_usable()?;
        }
        self.settle_swap()?;
        let offsets = self.shared.offsets.snapshot();
        if before == offsets.log_end && self.active.bytes > 0 {
            // Kafka rolls first, so that there is always an active segment to stay.
            self.check_usable()?;
            self.roll(before)?;
        }
        if self.epochs_in_doubt && before == offsets.log_end {
            // The batch from which recovery would read the first leader epoch is about to be deleted.
            self.store_epochs()?;
        }
        self.shared.space.rewrites.on_log_start();
        self.shared.space.barrier.pass();
        self.shared.offsets.advance_log_start(before);
        // This wakes the fetches that wait at a deleted offset.
        self.shared.watchers.call_all();
        if self.epochs.truncate_prefix(self.shared.remote_start.epochs_from(before)) {
            // Not to the disk now: an open cuts them to the log start, ours and Kafka's.
            self.epochs_behind = true;
            self.shared.epochs.store(Arc::new(self.epochs.clone()));
        }
        let before_it = self.shared.segments.load_full();
        let gone = before_it.windows(2).take_while(|w| ends_at_or_below(w, before)).count();
        let list = before_it.without_first(gone);
        for (number, segment) in before_it.iter().take(gone).enumerate() {
            if number > 0 {
                // Segments are deleted oldest first, also on disk, so that those which a power cut brings back leave no hole.
                self.sync_dir()?;
            }
            self.retire(Arc::clone(segment))?;
        }
        self.sync.at_most(list.iter().map(|segment| u64::from(segment.tail().bytes)).sum());
        self.shared.segments.store(Arc::new(list));
        if gone > 0 {
            // Before anything later is durable: a segment that came back without what it had not
            // synced would be a hole before records that were promised.
            let synced = self.sync_dir();
            if synced.is_err() {
                self.fail("delete");
            }
            synced?;
            // Not before: a segment that a power cut brings back must not have been overwritten.
            self.wish_for_spares(gone);
        }
        Ok(before)
    }

    fn sync_dir(&self) -> Result<()> {
        let dir = &self.shared.dir;
        self.disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
    }

    fn retire(&mut self, segment: Arc<Segment>) -> Result<()> {
        let mut files = Vec::new();
        // The snapshot at its base goes with it.
        for suffix in names::SEGMENT_SUFFIXES.into_iter().chain([names::SNAPSHOT]) {
            let from = names::path(&self.shared.dir, segment.base_offset(), suffix);
            let to = self.deleted_name(segment.base_offset(), suffix);
            match self.disk.rename(&from, &to) {
                Ok(()) => files.push(to),
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
                Err(e) => return Err(Error::io("rename", from, e)),
            }
        }
        self.sync.forget(&segment);
        segment.retire();
        segment.close_file();
        self.await_unlink(segment, files);
        Ok(())
    }

    /// Has the files of a retired segment unlinked when no lease holds them, also none from before a truncation.
    fn await_unlink(&mut self, segment: Arc<Segment>, files: Vec<PathBuf>) {
        let before: Vec<_> =
            self.shared.lease_fence.before(&segment).into_iter().map(|(one, _)| one).collect();
        before.iter().for_each(|one| one.retire());
        self.retired.push(RetiredSegment { segment, files, is_urgent: false, before, wish: None });
    }

    /// The name of a deleted file until it is unlinked. After a truncation or a reset, a segment with the same base offset may have Kafka's
    /// usual name already. Kafka's next start removes a file of either name.
    fn deleted_name(&self, base: i64, suffix: &str) -> PathBuf {
        let plain = names::path(&self.shared.dir, base, &format!("{suffix}{}", names::DELETED));
        match self.disk.stat(&plain) {
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => plain,
            // Also if it cannot be told.
            _ => replace::numbered_deleted_name(&self.shared.dir, base, suffix, replace::number()),
        }
    }

    /// From here on the log takes no more appends.
    fn fail(&mut self, op: &'static str) {
        self.failed = Some(op);
        self.shared.has_failed.store(true, Ordering::Release);
        self.lookahead = None;
        let text = format_args!("{op} failed: no more appends until the directory is opened again");
        self.shared.space.events.note_of(&self.shared.name, EventKind::PartitionFailed, text);
    }

    /// From here on whatever would write to the log is refused with this reason.
    pub(crate) fn leave_alone(&mut self, why: Error) {
        self.left_alone = Some(why);
        self.lookahead = None;
    }

    /// The error of a log that takes no more appends.
    pub(crate) fn check_usable(&self) -> Result<()> {
        match self.failed {
            None if self.left_alone.is_some() => {
                self.left_alone.as_ref().map_or(Ok(()), |why| Err(why.repeat()))
            }
            None => self.suspended.as_ref().map_or(Ok(()), |suspended| Err(suspended.error())),
            Some("close") => Err(Error::Closed { what: self.shared.name.to_string() }),
            Some(op) => Err(Error::PartitionFailed {
                partition: self.shared.name.to_string(),
                op,
                durable: Offset(self.shared.offsets.durable()),
            }),
        }
    }

    /// The active segment's file, opened for writing on first use and pinned while it may hold
    /// bytes that are not synced.
    fn active_file(&mut self) -> Result<FileRef> {
        if let Some(file) = &self.active.file {
            return Ok(Arc::clone(file));
        }
        let path = self.active.segment.path();
        let file = self
            .disk
            .open(path, OpenMode::ReadWrite)
            .map_err(|e| Error::io("open for writing", path, e))?;
        if self.active.mapped.forget() {
            // The space is that of a killed process, whose last direct write may still be under way. A truncation waits for that
            // (`inode_dio_wait`), where an append would be overwritten.
            file.set_len(self.active.bytes.into()).map_err(|e| Error::io("cut", path, e))?;
        }
        self.active.segment.pin_file(Arc::clone(&file), &self.shared.open_files);
        self.active.file = Some(Arc::clone(&file));
        Ok(file)
    }

    /// Unmaps the end of the active segment, and cuts its file where the log ends: before anything else changes its length, or
    /// takes it for the log's. True if the file had reserved space.
    fn release_end(&mut self) -> Result<bool> {
        self.lookahead = None;
        self.active.direct.close();
        self.release_recycled()?;
        if !self.active.mapped.forget() {
            return Ok(false);
        }
        let (file, end) = (self.active_file()?, u64::from(self.active.bytes));
        file.set_len(end).map_err(|e| Error::io("cut", self.active.segment.path(), e))?;
        self.active.mapped.is_cut();
        Ok(true)
    }

    /// As [`Log::release_end`], for a file that is left alone then: the next sync takes its length along.
    pub(super) fn leave_end(&mut self) -> Result<()> {
        if self.release_end()? {
            let (base, file) = (self.active.segment.base_offset(), self.active_file()?);
            self.sync.file_written(base, file);
        }
        Ok(())
    }

    /// Releases the end of the active segment if nothing was written there for a while.
    pub(crate) fn rest_end(&mut self, now: Duration) {
        let log_end = self.shared.offsets.log_end();
        if self.last_seen.0 != log_end {
            self.last_seen = (log_end, now);
        }
        let is_reserved = self.is_recycled() || self.active.direct.is_open();
        let is_idle = is_reserved && now.saturating_sub(self.last_seen.1) >= IDLE_TIME;
        if (is_idle || self.is_recycled_tail_due(now) || self.active.mapped.is_idle())
            && self.check_usable().is_ok()
            && !self.is_tail_taken()
            && let Err(error) = self.leave_end()
        {
            tracing::debug!(partition = %self.shared.name, %error, "cannot release the preallocated end of the segment");
        }
    }

    /// True while a copy or a direct write is under way behind the log end. Appends wait for it.
    pub(crate) fn is_tail_taken(&self) -> bool {
        self.is_copying_in() || self.active.direct.is_in_flight()
    }

    /// After a crash their file may lack the first, or have been emptied in the page cache only.
    pub(crate) fn doubt_epochs(&mut self) {
        self.epochs_in_doubt = true;
    }

    fn store_epochs(&mut self) -> Result<()> {
        let (disk, dir) = (self.disk.as_ref(), &self.shared.dir);
        (self.epochs_in_doubt, self.epochs_due) = (true, true);
        self.lookahead = None;
        crate::checkpoint::write_epochs(disk, dir, self.epochs.entries())?;
        (self.epochs_in_doubt, self.epochs_due) = (false, false);
        self.epochs_behind = false;
        self.shared.epochs.store(Arc::new(self.epochs.clone()));
        Ok(())
    }
}

/// True if the first of two neighbours holds nothing at or above `offset`.
fn ends_at_or_below(pair: &[Arc<Segment>], offset: i64) -> bool {
    matches!(pair, [_, next] if next.base_offset() <= offset)
}
