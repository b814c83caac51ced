//! Log recovery: opens a partition's directory, finishes what a crash interrupted, and finds the log end offset. Kafka's class for this is
//! `LogLoader`.
//!
//! The steps are Kafka's (docs/FORMAT.md, "Recovery"), with one difference: a bad batch that has
//! good ones after it is damage to report, not a tail to cut.
//!
//! 1. `.deleted` and `.cleaned` files go; a finished `.swap` takes its sources' place.
//! 2. Index files without a log go.
//! 3. What the journal holds past the recovery point is written to its segments again (`redo`). A recycled segment loses its old batches.
//! 4. After a clean close the indexes are believed, and checked against the log at a few places.
//!    After the process alone died they are too, as far as they go; a host's are built anew from batch
//!    headers (`headers`). Otherwise every segment from the recovery point on is walked, batch by batch.
//! 5. Below the *mark*, the greater of recovery point and journal, a bad batch is damage and
//!    nothing is cut; past it the log ends there.
//! 6. Leader epochs are cut to the log; producers are loaded (`log/producer_recovery.rs`).
//!
//! A view opens a log in the same way, on a disk that keeps the changes in memory (`view/overlay.rs`).

#![forbid(unsafe_code)]

mod bit_rot;
mod epochs;
mod headers;
mod leftovers;
mod log_start;
mod recycled;
mod redo;
mod segments;
mod tail;
#[cfg(test)]
mod tests;
mod truncation;
mod walk;

use crate::checkpoint;
use crate::config::{HighWatermark, PartitionSettings};
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::format::BatchFault;
use crate::io::{Clock, Disk};
use crate::journal::ReplayedLog;
use crate::log::{
    ActiveSegment, AtomicI32Max, CleanedMark, CutPoint, DirectEnd, Epochs, KnownHeaders, Log,
    LogShared, Offsets, RemoteStart, SegmentList, SnapshotTrust, Watchers, create_first,
};
use crate::offset::Offset;
use crate::segment::{DamagedRange, MappedEnd, OpenFiles, names};
use crate::space::Space;
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use arc_swap::ArcSwap;
use leftovers::{Listed, cut_torn_tail, drop_segment, list_segments};
use log_start::{expected_first_segment, restore_log_start};
use redo::redo;
use segments::{Loaded, Next, load_segment};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64};

pub(crate) use tail::is_other_format;

/// How a directory is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    /// For writing, after a clean close.
    Clean,
    /// For writing, after a crash of the machine or an unknown end.
    Crashed,
    /// For writing, after a crash of the process alone. All that it wrote is in the page cache, and only the last write may be torn.
    Killed,
    /// For writing, by the engine that parked it: files as after a clean close, and every record below the
    /// recovery point was on disk.
    Parked,
}

impl Mode {
    /// True if the files are as a clean close leaves them.
    fn is_closed(self) -> bool {
        matches!(self, Mode::Clean | Mode::Parked)
    }
}

/// What the checkpoint files say of a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Checkpoints {
    pub(crate) recovery_point: i64,
    pub(crate) high_watermark: i64,
    pub(crate) log_start: Option<i64>,
    /// Compacted below.
    pub(crate) cleaned: Option<i64>,
    /// The base offset of a replica's first segment.
    pub(crate) first_segment: Option<i64>,
    /// False if nothing says up to where the log was synced: its file is missing, or did not add up.
    pub(crate) is_known: bool,
}

impl Checkpoints {
    /// The checkpoint entries of an open log.
    pub(crate) fn of(log: &LogShared) -> Checkpoints {
        let log_start = log.offsets.log_start();
        let first = log.segments.load().first().map_or(0, |s| s.base_offset());
        Checkpoints {
            recovery_point: log.offsets.synced(),
            high_watermark: log.offsets.high_watermark(),
            // Kafka notes a log start only where the first segment's name does not say it already, or where the
            // log begins in a remote store.
            log_start: Some(log_start).filter(|start| *start > first).or(log.remote_start.get()),
            cleaned: log.cleaned.offset(),
            first_segment: Some(first),
            is_known: true,
        }
    }
}

/// What opening a partition found and did.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RecoveryReport {
    /// Segments walked batch by batch.
    pub segments_walked: usize,
    /// Segments whose index files were missing or not sound, and why; their indexes were built anew. So was a
    /// `leader-epoch-checkpoint` that did not add up.
    pub indexes_rebuilt: Vec<(PathBuf, String)>,
    /// A torn tail that was cut (or, by a view, left out): file, first byte, cause.
    pub torn_tail: Option<(PathBuf, u64, BatchFault)>,
    /// Damage below what was durable, or with good batches after it: reported, never cut.
    pub damaged: Vec<DamagedRange>,
    /// Bytes that were written to segments again, from the journal.
    pub replayed_bytes: u64,
}

impl RecoveryReport {
    /// Adds what another open of the same partition found.
    pub(crate) fn add(&mut self, more: RecoveryReport) {
        self.segments_walked += more.segments_walked;
        self.indexes_rebuilt.extend(more.indexes_rebuilt);
        self.torn_tail = more.torn_tail.or(self.torn_tail.take());
        self.damaged.extend(more.damaged);
        self.replayed_bytes += more.replayed_bytes;
    }
}

/// Everything a partition is opened with.
pub(crate) struct Opening<'a> {
    pub(crate) name: TopicPartition,
    pub(crate) dir: PathBuf,
    pub(crate) mode: Mode,
    pub(crate) config: PartitionSettings,
    pub(crate) checkpoints: Checkpoints,
    /// What the journals hold of it.
    pub(crate) replayed: Option<&'a ReplayedLog>,
    /// A host wrote its segments: up to here its journal had synced them, or they were not journalled since.
    pub(crate) hosted: Option<i64>,
    /// This engine wrote the directory last: its segments follow each other without a gap.
    pub(crate) ours: bool,
    /// Other brokers have copies of it, and must not take a loss here for the leader's retention or truncation.
    pub(crate) is_replica: bool,
    /// The directory was copied while it was in use. Its files are of different moments: checkpoint files and journals may tell
    /// of records that the segments lack, and the log ends where it is whole.
    pub(crate) is_copied: bool,
    /// What the page cache holds past the recovery point may not be on disk, whatever a sync says.
    pub(crate) doubt: bool,
    /// A replica has a batch up to here that was written completely, and has a flipped bit. The walk sets this.
    pub(crate) damaged_to: Cell<i64>,
    pub(crate) open_files: Arc<OpenFiles>,
    pub(crate) space: Arc<Space>,
    pub(crate) clock: &'a Arc<dyn Clock>,
}

impl Opening<'_> {
    /// Everything below was on disk when the crash came, or when the directory was closed.
    fn mark(&self) -> i64 {
        if self.is_copied { 0 } else { self.told_end().max(self.damaged_to.get()) }
    }

    /// Where checkpoint files and journals say that the log ended at least.
    fn told_end(&self) -> i64 {
        let journalled = self.replayed.and_then(ReplayedLog::next_offset).unwrap_or(0);
        let Checkpoints { recovery_point, high_watermark, .. } = self.checkpoints;
        let synced = match self.mode {
            // At a clean close the two files are written last: both say how long the log is at least.
            Mode::Clean => recovery_point.max(high_watermark),
            _ => recovery_point,
        };
        // A host's recovery point may be of a log that it had there before, or was about to truncate.
        self.hosted.unwrap_or(synced).max(journalled)
    }

    /// True if the mark is a known durable offset, and not only a default.
    fn knows_mark(&self) -> bool {
        self.checkpoints.is_known || self.hosted.is_some() || self.is_copied
    }

    /// True if the log ends at the first hole past the mark, since a power cut loses pages in any order.
    fn ends_at_first_hole(&self) -> bool {
        self.mode == Mode::Crashed && self.knows_mark()
    }

    /// True if a log that ends there has lost records that it had.
    fn lacks_end(&self, end_offset: i64) -> bool {
        self.hosted.is_none() && end_offset < self.known_end()
    }

    /// True if a bad batch below the mark is corruption, also at the end of the log.
    fn knows_end(&self) -> bool {
        self.mode != Mode::Killed || self.is_replica && self.hosted.is_none()
    }

    /// A lower bound of the log end offset.
    fn known_end(&self) -> i64 {
        if self.knows_end() { self.mark() } else { 0 }
    }
}

/// A partition that is open.
pub(crate) struct Opened {
    pub(crate) shared: Arc<LogShared>,
    pub(crate) log: Log,
    pub(crate) report: RecoveryReport,
    /// A truncation that was interrupted; its files are cut, and its intent is still there.
    pub(crate) cut: Option<CutPoint>,
}

/// Opens a partition.
pub(crate) fn open_partition(opening: Opening<'_>) -> Result<Opened> {
    let disk = Arc::clone(opening.open_files.disk());
    let cut = truncation::finish(&opening, disk.as_ref())?;
    let replayed = cut.zip(opening.replayed).map(|(cut, found)| cut.replayed(found));
    let mut checkpoints = cut.map_or(opening.checkpoints, |c| c.checkpoints(opening.checkpoints));
    let synced = opening.hosted.unwrap_or(i64::MAX);
    checkpoints.recovery_point = checkpoints.recovery_point.min(synced);
    let opening =
        Opening { checkpoints, replayed: replayed.as_ref().or(opening.replayed), ..opening };
    let mut report = RecoveryReport::default();
    let mut shared = empty_shared(&opening, disk.as_ref())?;

    let mut loaded = load_segments(&shared, &opening, disk.as_ref(), &mut report)?;
    let left_alone = loaded.last_mut().and_then(|last| last.left_alone.take());
    let known = loaded.last_mut().map(|last| std::mem::take(&mut last.known)).unwrap_or_default();
    let (list, mut active) = with_active(loaded, &opening, disk.as_ref(), &mut report)?;
    sync_after_cut(&list, &opening, disk.as_ref())?;
    shared.offsets = offsets_of(&list, &opening, left_alone.is_some());
    report_copy_gaps(&opening, shared.offsets.log_end());
    let epochs_in_doubt = take_epochs(&mut shared, &list, &opening, disk.as_ref(), &mut report)?;
    shared.segments = ArcSwap::from_pointee(list);
    report.damaged.extend(shared.damaged_ranges());

    let shared = Arc::new(shared);
    active.load_first_timestamp(&opening.open_files)?;
    let mut log = Log::new(Arc::clone(&shared), disk, Arc::clone(opening.clock), active);
    match left_alone {
        Some(why) => {
            tracing::error!(partition = %opening.name, %why, "appends are refused");
            log.leave_alone(why);
        }
        None => take_up(&mut log, &opening, epochs_in_doubt, &known, &report)?,
    }
    Ok(Opened { shared, log, report, cut })
}

/// Says which records the original of a copied directory had, and the copy has not.
fn report_copy_gaps(opening: &Opening<'_>, log_end: i64) {
    let told = opening.told_end();
    if opening.is_copied && log_end < told {
        let text = format!(
            "the directory was copied while it was in use: offsets {log_end} to {told} and what came after them are not in it"
        );
        tracing::warn!(partition = %opening.name, "{text}");
        opening.space.events.note_of(&opening.name, EventKind::DamageFound, text);
    }
}

/// The segments up to the end of the log. What is past it is cut, or dropped.
fn load_segments(
    shared: &LogShared,
    opening: &Opening<'_>,
    disk: &dyn Disk,
    report: &mut RecoveryReport,
) -> Result<Vec<Loaded>> {
    // In a directory that was open all the time nothing is half done, and deleted files wait for their turn.
    let tidies = opening.mode != Mode::Parked;
    let first = expected_first_segment(opening, disk)?;
    let Listed { mut bases, mut missing, recycled } = list_segments(disk, &opening.dir, tidies)?;
    if opening.hosted.is_some() {
        // A host deletes segments as it likes, and leaves indexes behind.
        missing.clear();
    }
    if let Some(replayed) = opening.replayed.filter(|_| !opening.mode.is_closed()) {
        report.replayed_bytes = redo(opening, disk, replayed, &mut bases)?;
    }
    for base in recycled {
        recycled::trim(opening, disk, base, bases.last() == Some(&base))?;
    }
    if let Some(first) = first {
        restore_log_start(opening, disk, first, &mut bases, &mut missing)?;
    }
    let mut loaded: Vec<Loaded> = Vec::new();
    while let Some(base) = bases.pop_first() {
        let next = Next { base: bases.first().copied(), missing: None };
        let next = next.with_missing(base, &mut missing);
        let segment = load_segment(shared, opening, base, next, report)?;
        let ends = opening.mode == Mode::Crashed && segment.ends_log(opening, next);
        loaded.push(segment);
        if ends {
            // Nothing past the mark was acknowledged as durable, and what survived behind a hole is not part of the log.
            for base in std::mem::take(&mut bases).into_iter().rev() {
                tracing::warn!(partition = %opening.name, base, "removing a segment beyond the log end");
                // Newest first, each on disk before the next: a second power cut must not bring one
                // back over what is appended now, nor leave one out between others.
                drop_segment(disk, opening, base)?;
                sync_dir(disk, &opening.dir)?;
            }
        }
    }
    if let Some(last) = loaded.last_mut() {
        cut_torn_tail(disk, last, report)?;
    }
    let log_start = opening.checkpoints.log_start.unwrap_or(0);
    if loaded.last().is_some_and(|last| last.tail.end_offset < log_start) {
        // Kafka: a log that ends before its start holds nothing that may be read; begin there.
        for old in loaded.drain(..) {
            drop_segment(disk, opening, old.segment.base_offset())?;
        }
        sync_dir(disk, &opening.dir)?;
    }
    Ok(loaded)
}

/// All segments, and the one that appends go on in: the last, or a new one if the end of what was durable is lost,
/// whose offsets are not given to other records.
fn with_active(
    mut loaded: Vec<Loaded>,
    opening: &Opening<'_>,
    disk: &dyn Disk,
    report: &mut RecoveryReport,
) -> Result<(SegmentList, ActiveSegment)> {
    let now_ms = opening.clock.now_ms();
    let last = loaded.pop();
    let mut list: Vec<_> = loaded.into_iter().map(|loaded| loaded.segment).collect();
    let base = match last {
        Some(last) if last.index.is_some() => {
            list.push(Arc::clone(&last.segment));
            return Ok((list.into(), active_of(last, now_ms)));
        }
        Some(last) => {
            list.push(last.segment);
            last.tail.end_offset
        }
        None => {
            let log_start = opening.checkpoints.log_start.unwrap_or(0);
            let base = log_start.max(opening.mark());
            report.damaged.extend(all_lost(opening, log_start, base));
            base
        }
    };
    let active = new_active(disk, opening, base, now_ms)?;
    list.push(Arc::clone(&active.segment));
    Ok((list.into(), active))
}

/// Syncs the end of a log that the process may have died truncating: its files are cut in the page cache only.
fn sync_after_cut(list: &SegmentList, opening: &Opening<'_>, disk: &dyn Disk) -> Result<()> {
    let has_cut = opening.replayed.is_some_and(|replayed| replayed.has_cut);
    let Some(last) = list.last().filter(|_| has_cut && !opening.mode.is_closed()) else {
        return Ok(());
    };
    let file = last.file(&opening.open_files)?;
    file.sync_data().map_err(|e| Error::io("sync", last.path(), e))?;
    sync_dir(disk, &opening.dir)
}

/// Where the log starts and ends, and how much of it is on disk.
fn offsets_of(list: &SegmentList, opening: &Opening<'_>, is_left_alone: bool) -> Offsets {
    let Checkpoints { recovery_point, high_watermark, log_start, .. } = opening.checkpoints;
    let log_start = log_start.unwrap_or(0);
    let log_end = list.last().map_or(log_start, |s| s.tail().end_offset);
    let first = list.first().map_or(log_start, |s| s.base_offset());
    let log_start = log_start.max(first).min(log_end);
    // A clean close synced everything. After a crash what is past the recovery point may be in the
    // page cache only; a checkpoint is going to sync it.
    let (durable, synced) = match opening.mode {
        // Nothing of it is written here, now or later.
        _ if is_left_alone => (log_end, log_end),
        Mode::Clean | Mode::Parked => (log_end, log_end),
        Mode::Crashed => (opening.mark(), recovery_point),
        Mode::Killed => (recovery_point, recovery_point),
    };
    let follows = opening.config.high_watermark == HighWatermark::FollowsLogEnd;
    let high_watermark = if follows { log_end } else { high_watermark };
    Offsets::new(log_start, high_watermark, log_end, durable, synced)
}

/// Reads the leader epochs of the log. True if they are in doubt.
fn take_epochs(
    shared: &mut LogShared,
    list: &SegmentList,
    opening: &Opening<'_>,
    disk: &dyn Disk,
    report: &mut RecoveryReport,
) -> Result<bool> {
    let offsets = shared.offsets.snapshot();
    let first = list.first().map_or(offsets.log_start, |s| s.base_offset());
    let remote_start = RemoteStart::new(opening.checkpoints.log_start, first);
    let range = (remote_start.epochs_from(offsets.log_start), offsets.log_end);
    let found = epochs::read(opening, disk, list, range, report)?;
    shared.remote_start = remote_start;
    shared.leader_epoch = AtomicI32Max::new(found.epochs.latest().unwrap_or(0));
    shared.epochs = ArcSwap::from_pointee(found.epochs);
    Ok(found.in_doubt)
}

/// Restores the state of a writable log.
fn take_up(
    log: &mut Log,
    opening: &Opening<'_>,
    epochs_in_doubt: bool,
    known: &KnownHeaders,
    report: &RecoveryReport,
) -> Result<()> {
    if epochs_in_doubt {
        log.doubt_epochs();
    }
    let trust = match opening.mode {
        Mode::Clean | Mode::Parked => SnapshotTrust::Clean,
        Mode::Crashed => SnapshotTrust::UpToSegmentOf(opening.checkpoints.recovery_point),
        Mode::Killed => SnapshotTrust::UpToLogEnd,
    };
    log.load_producers(trust, known)?;
    if !report.indexes_rebuilt.is_empty() {
        let paths: Vec<&Path> = report.indexes_rebuilt.iter().map(|(path, _)| &**path).collect();
        log.remake_aborted(&paths)?;
    }
    if opening.doubt { log.write_anew() } else { Ok(()) }
}

/// The records of a log that has no segment left, though the checkpoint files say that it had some.
fn all_lost(opening: &Opening<'_>, log_start: i64, end: i64) -> Option<DamagedRange> {
    let is_lost = log_start < end && opening.hosted.is_none();
    is_lost.then(|| {
        let partition = &opening.name;
        tracing::error!(%partition, from = log_start, to = end, "all segments of the log are missing");
        DamagedRange {
            path: names::path(&opening.dir, log_start, names::LOG),
            position: 0,
            length: 0,
            offset: Offset(log_start),
            next_offset: Offset(end),
            fault: BatchFault::Empty,
        }
    })
}

fn empty_shared(opening: &Opening<'_>, disk: &dyn Disk) -> Result<LogShared> {
    let topic_id = checkpoint::read_topic_id(disk, &opening.dir)?;
    Ok(LogShared {
        name: opening.name.clone(),
        dir: opening.dir.clone(),
        topic_id,
        is_replica: opening.is_replica,
        config: ArcSwap::from_pointee(opening.config.clone()),
        offsets: Offsets::new(0, 0, 0, 0, 0),
        remote_start: RemoteStart::new(None, 0),
        segments: ArcSwap::from_pointee(Vec::new().into()),
        epochs: ArcSwap::from_pointee(Epochs::default()),
        open_files: Arc::clone(&opening.open_files),
        leader_epoch: AtomicI32Max::new(0),
        space: Arc::clone(&opening.space),
        cleaned: CleanedMark::new(opening.checkpoints.cleaned),
        has_failed: AtomicBool::new(false),
        was_read: AtomicBool::new(false),
        indexes_rebuilt: AtomicU32::new(0),
        transactions: Mutex::default(),
        cut_from: AtomicI64::new(-1),
        cuts: AtomicU64::new(0),
        is_being_cut: AtomicBool::new(false),
        lease_fence: Arc::default(),
        appended: AtomicI64::new(0),
        watchers: Watchers::default(),
    })
}

/// The last segment as the one that takes appends.
fn active_of(last: Loaded, now_ms: i64) -> ActiveSegment {
    let Loaded { segment, index, entries_on_disk, tail, has_reserve, .. } = last;
    let Some(index) = index else { unreachable!("the active segment's index is always loaded") };
    ActiveSegment {
        segment,
        file: None,
        index,
        entries_on_disk,
        bytes: tail.bytes,
        first_timestamp: None,
        created_ms: now_ms,
        indexed_bytes: tail.bytes,
        written_back: tail.bytes,
        // An earlier recovery may have cut it, and died before the cut was on disk.
        cut_back: true,
        mapped: MappedEnd::of_file(has_reserve),
        direct: DirectEnd::default(),
    }
}

fn new_active(
    disk: &dyn Disk,
    opening: &Opening<'_>,
    base: i64,
    now_ms: i64,
) -> Result<ActiveSegment> {
    let interval = opening.config.index_interval_bytes;
    let active = create_first(disk, &opening.dir, base, interval, now_ms)?;
    sync_dir(disk, &opening.dir)?;
    Ok(active)
}

fn sync_dir(disk: &dyn Disk, dir: &Path) -> Result<()> {
    disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
}
