//! Rolls a log: seals the active segment and starts the next.
//!
//! The index files of the active segment are brought up to date every 8 MiB, at a roll and at a close. After
//! a kill an open walks the log from their last entry on.

#![forbid(unsafe_code)]

use super::{ActiveSegment, DirectEnd, Log, SegmentList, Spare};
use crate::error::{Error, Result};
use crate::format::{BatchHeader, crc32c};
use crate::io::{Disk, FileRef, OpenMode, file_bytes_max};
use crate::planted::{Bug, planted};
use crate::segment::{
    Headers, IndexWriter, MappedEnd, OFFSET_ENTRY, OpenFiles, Segment, TIME_ENTRY, Tail, names,
    recycled,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What a roll depends on of batches that come together.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Span {
    pub(super) bytes: usize,
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    /// The largest; −1 if none has one.
    pub(super) max_timestamp: i64,
}

impl Span {
    /// Of one batch, which has its offsets.
    pub(super) fn of(header: &BatchHeader, bytes: usize) -> Span {
        Span {
            bytes,
            first_offset: header.base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
        }
    }

    /// Takes in the next batch; all of them have `bytes` then.
    pub(super) fn add(&mut self, header: &BatchHeader, bytes: usize) {
        self.bytes = bytes;
        self.last_offset = header.last_offset();
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
    }

    /// True if one segment has room for the offsets of the batch as well.
    pub(super) fn fits(&self, header: &BatchHeader) -> bool {
        header.last_offset() - self.first_offset <= RELATIVE_OFFSET_MAX
    }
}

/// The last offset of a segment is at most so far from its base: indexes have 31 bits for it.
pub(crate) const RELATIVE_OFFSET_MAX: i64 = i32::MAX as i64;

impl Log {
    /// Kafka's `LogSegment.shouldRoll`, for an append behind `staged` bytes, the first of whose batches has the max
    /// timestamp `staged_first`.
    pub(super) fn is_roll_due(&self, staged: u64, staged_first: Option<i64>, span: &Span) -> bool {
        let config = self.shared.config.load();
        let bytes = u64::from(self.active.bytes) + staged;
        // A segment that reaches `ulimit -f` would refuse every append from then on.
        let bytes_max = u64::from(config.segment_bytes).min(file_bytes_max());
        !self.reaches(span.last_offset)
            || bytes > 0
                && (bytes + span.bytes as u64 > bytes_max
                    || self.waited_ms(staged_first, span.max_timestamp) > self.roll_after_ms()
                    || self.active.index.is_full(config.index_bytes_max))
    }

    /// True if the active segment can have this offset.
    pub(super) fn reaches(&self, offset: i64) -> bool {
        offset - self.active.segment.base_offset() <= RELATIVE_OFFSET_MAX
    }

    /// How long the active segment has waited for its roll: from the largest timestamp of its first batch to that of
    /// the append, which may lie before; by the clock if the first batch has none.
    fn waited_ms(&self, staged_first: Option<i64>, max_timestamp: i64) -> i64 {
        match self.active.first_timestamp.or(staged_first).filter(|first| *first >= 0) {
            Some(first) => max_timestamp.saturating_sub(first),
            None => self.clock.now_ms().saturating_sub(self.active.created_ms),
        }
    }

    pub(super) fn roll_after_ms(&self) -> i64 {
        let config = self.shared.config.load();
        let segment_ms = config.segment_ms_max();
        let jitter_ms = config.segment_jitter_ms.min(segment_ms);
        let early_ms = match jitter_ms {
            0 => 0,
            jitter_ms => self.draw() % jitter_ms,
        };
        i64::try_from(segment_ms - early_ms).unwrap_or(i64::MAX)
    }

    /// A number that looks random, and is the same for a segment whenever it is asked for.
    fn draw(&self) -> u64 {
        let of_topic = u64::from(crc32c(self.shared.name.topic().as_bytes()));
        let base = self.active.segment.base_offset().cast_unsigned();
        let seed = of_topic << 32 ^ u64::from(self.shared.name.partition()) << 48 ^ base;
        // The odd multiplier of Fibonacci hashing; its high bits depend on all of the seed.
        (seed ^ seed >> 29).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 1
    }

    /// Rolls for an append. The new segment begins at the log end; or where the append does, if that is further away
    /// than a segment reaches.
    pub(super) fn roll_for(&mut self, span: &Span) -> Result<()> {
        let next = self.next_offset();
        if span.last_offset - next <= RELATIVE_OFFSET_MAX {
            return self.roll(next);
        }
        // A restart takes the gap for a loss unless the end of this segment is on disk before the next one is.
        self.active.cut_back |= self.active.bytes > 0;
        self.roll(span.first_offset)
    }

    /// Starts a new active segment at `base_offset`. The old one gets its index files and is synced
    /// in the background.
    pub(crate) fn roll(&mut self, base_offset: i64) -> Result<()> {
        // The journal may still have a failed write that stood where the new segment begins.
        self.check_cut()?;
        self.check_copy_in()?;
        // A sealed segment is trusted to its last byte.
        self.release_end()?;
        // Sealed first: after a kill, a segment that has a successor has its index files whole.
        self.seal_active_index()?;
        let is_cut_behind_sync = self.active.mapped.was_cut() && self.sync.covers(base_offset);
        if self.active.cut_back || is_cut_behind_sync {
            // A sealed segment below the recovery point is trusted to its last byte.
            self.sync_cut()?;
        }
        self.snapshot_before_roll(base_offset);
        self.measure_fill_time();
        let spare = self.take_spare(base_offset);
        let segment = self.create_next(base_offset, spare.as_deref())?;
        let (old, old_file) = self.install(segment);
        if let Some(spare) = &spare {
            self.on_recycled(spare);
        }
        self.sync.segment_sealed(old, old_file);
        self.journalled.on_rolled(base_offset);
        let list = self.shared.segments.load().with(Arc::clone(&self.active.segment));
        self.check_size_limit(&list);
        self.shared.segments.store(Arc::new(list));
        tracing::debug!(partition = %self.shared.name, base_offset, "rolled");
        Ok(())
    }

    /// Syncs the active segment on this thread, after its file was truncated. The log fails if that does.
    pub(super) fn sync_cut(&mut self) -> Result<()> {
        let synced = self.active_file()?.sync_data();
        if synced.is_err() {
            // A second try would succeed and mean nothing.
            self.doubt();
            self.fail("sync");
        }
        synced.map_err(|e| Error::io("sync", self.active.segment.path(), e))
    }

    /// Tells the engine if the log is over a limit without its first segment, which may go then. The limit of the directory it has
    /// to find out itself.
    fn check_size_limit(&self, list: &SegmentList) {
        let ([_, rest @ ..], [.., sealed, _]) = (&**list, &**list) else { return };
        let bytes = rest.iter().map(|segment| u64::from(segment.tail().bytes)).sum();
        let start = rest.first().map_or(0, |segment| segment.base_offset());
        let records = self.shared.offsets.log_end().abs_diff(start);
        let space = &self.shared.space;
        if space.is_limited() || self.shared.config.load().is_oversized(bytes, records) {
            space.is_oversized(&self.shared.name, sealed.tail().bytes.into());
        }
    }

    /// Makes a new segment the active one. Gives the one before, with its file if that is open.
    pub(super) fn install(&mut self, segment: NewSegment) -> (Arc<Segment>, Option<FileRef>) {
        let base_offset = segment.shared.base_offset();
        let old = std::mem::replace(&mut self.active.segment, Arc::new(segment.shared));
        let old_file = self.active.file.replace(Arc::clone(&segment.file));
        let (index, writer) =
            IndexWriter::new(base_offset, self.shared.config.load().index_interval_bytes);
        self.active.segment.set_index(index);
        self.active.segment.pin_file(segment.file, &self.shared.open_files);
        self.active.index = writer;
        self.active.entries_on_disk = (0, 0);
        self.active.bytes = 0;
        self.active.first_timestamp = None;
        self.active.created_ms = self.clock.now_ms();
        self.active.indexed_bytes = 0;
        self.active.written_back = 0;
        self.active.cut_back = false;
        self.active.mapped = MappedEnd::default();
        self.active.direct = DirectEnd::default();
        self.on_producers_rolled();
        (old, old_file)
    }

    /// Creates the next segment, durably before it has a byte: a later one must not survive a power
    /// cut that takes this one.
    pub(super) fn create_next(
        &mut self,
        base_offset: i64,
        spare: Option<&Spare>,
    ) -> Result<NewSegment> {
        self.shared.space.dir_fence.verify()?;
        let created = match spare {
            Some(spare) => self.create_recycled(base_offset, spare),
            None => create_segment(self.disk.as_ref(), &self.shared.dir, base_offset),
        };
        let created = created.and_then(|segment| match planted(Bug::NoDirectorySync) {
            true => Ok(segment),
            false => self.sync_dir().map(|()| segment),
        });
        if created.is_err() {
            // Appends go on in the segment before it; a file that claims their offsets must not stay.
            let removed = self.remove_segment(base_offset);
            match removed {
                Err(Error::ReadOnly { .. }) => self.suspend(Vec::new(), Some(base_offset)),
                Err(error) => {
                    let partition = &self.shared.name;
                    tracing::error!(%partition, %error, "cannot remove the files of a segment whose roll failed");
                    self.fail("roll");
                }
                Ok(()) => {}
            }
        }
        created
    }

    /// Removes durably what a failed roll has made.
    pub(super) fn remove_segment(&self, base_offset: i64) -> Result<()> {
        for suffix in [names::LOG, names::INDEX, names::TIME_INDEX] {
            let path = names::path(&self.shared.dir, base_offset, suffix);
            match self.disk.remove_file(&path) {
                Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                    return Err(Error::io("remove", path, e));
                }
                _ => {}
            }
        }
        self.sync_dir()?;
        match self.disk.stat(&names::path(&self.shared.dir, base_offset, names::RECYCLED)) {
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
            _ => recycled::remove(self.disk.as_ref(), &self.shared.dir, base_offset),
        }
    }

    /// Rolls now, whatever the limits say; an empty segment stays. Returns the active base offset.
    pub(crate) fn roll_now(&mut self) -> Result<i64> {
        if self.active.bytes > 0 {
            self.roll(self.shared.offsets.log_end())?;
        }
        Ok(self.active.segment.base_offset())
    }

    /// Writes what the active segment's index files lack, with the final time entry.
    pub(super) fn seal_active_index(&mut self) -> Result<()> {
        self.active.index.seal();
        if let Some((offset_file, time_file)) = self.write_index_entries()? {
            self.sync.index_written(self.active.segment.base_offset(), offset_file, time_file);
        }
        self.seal_aborted()
    }

    /// Brings the active segment's index files up to date now and then: whoever opens the directory
    /// after a kill walks the log from the last entry on. Nothing depends on it.
    pub(super) fn refresh_index_files(&mut self) {
        if self.active.bytes - self.active.indexed_bytes < INDEX_REFRESH_BYTES {
            return;
        }
        self.active.indexed_bytes = self.active.bytes;
        if let Err(error) = self.write_index_entries() {
            tracing::warn!(partition = %self.shared.name, %error, "index files not refreshed");
        }
        self.refresh_snapshot();
    }

    /// Appends new entries to both index files: first of times, so that an entry of the offset
    /// index, from which a walk starts, never lacks those of times before it.
    fn write_index_entries(&mut self) -> Result<Option<(FileRef, FileRef)>> {
        let segment = &self.active.segment;
        let Some(index) = segment.loaded_index() else { return Ok(None) };
        let (offsets_done, times_done) = self.active.entries_on_disk;
        let (offsets, times) = (index.offset_entries(), index.time_entries());
        if (offsets, times) == (offsets_done, times_done) {
            return Ok(None);
        }
        let write = |suffix: &str, bytes: Vec<u8>, position: usize| -> Result<FileRef> {
            let path = names::path(&self.shared.dir, segment.base_offset(), suffix);
            write_index(self.disk.as_ref(), &path, &bytes, position as u64)
        };
        let time_file =
            write(names::TIME_INDEX, index.time_file(times_done), times_done * TIME_ENTRY)?;
        let offset_file =
            write(names::INDEX, index.offset_file(offsets_done), offsets_done * OFFSET_ENTRY)?;
        self.active.entries_on_disk = (offsets, times);
        Ok(Some((offset_file, time_file)))
    }

    /// The stretch of the active segment that is worth starting to write back: long enough for the
    /// disk, early enough that a sync finds little left. At most `length_max` bytes of it.
    pub(crate) fn take_writeback(&mut self, length_max: u32) -> Option<(FileRef, u64, u64)> {
        let (from, to) = (self.active.written_back, self.active.bytes);
        // Not the last page: the next append would have to ask for it again.
        let to = to / PAGE * PAGE;
        let dirty =
            to.checked_sub(from).filter(|length| *length >= WRITEBACK_BYTES.min(length_max))?;
        let length = dirty.min(length_max);
        self.active.written_back = from + length;
        Some((Arc::clone(self.active.file.as_ref()?), from.into(), length.into()))
    }
}

impl ActiveSegment {
    /// Reads the largest timestamp of its first batch: its age counts from there, whenever the log was opened (Kafka
    /// `LogSegment.loadFirstBatchTimestamp`).
    pub(crate) fn load_first_timestamp(&mut self, open_files: &OpenFiles) -> Result<()> {
        if self.bytes > 0 && self.first_timestamp.is_none() {
            let file = self.segment.file(open_files)?;
            let first = self.segment.header(&mut Headers::new(&file, self.bytes.into()), 0);
            self.first_timestamp = first.ok().map(|header| header.max_timestamp);
        }
        Ok(())
    }
}

/// How much of an active segment its index files may lack.
const INDEX_REFRESH_BYTES: u32 = 8 << 20;

/// What writeback takes whole.
const PAGE: u32 = 4096;

/// Dirty bytes of a segment at which their writeback is started.
const WRITEBACK_BYTES: u32 = 512 << 10;

/// A segment just created, with its file open for writing.
pub(crate) struct NewSegment {
    pub(crate) shared: Segment,
    pub(crate) file: FileRef,
}

impl NewSegment {
    pub(super) fn new(path: PathBuf, base_offset: i64, file: FileRef) -> NewSegment {
        let shared = Segment::new(path, base_offset, Vec::new());
        shared.trust_from(0);
        shared.publish_tail(Tail { end_offset: base_offset, bytes: 0 });
        NewSegment { shared, file }
    }
}

/// Creates the three files of an empty segment. Files of that name are what a crash left of an
/// earlier try, with nothing in them that was published: they are replaced, as Kafka does.
pub(crate) fn create_segment(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<NewSegment> {
    create_indexes(disk, dir, base_offset)?;
    let path = names::path(dir, base_offset, names::LOG);
    let file = create(disk, &path)?;
    Ok(NewSegment::new(path, base_offset, file))
}

pub(super) fn create_indexes(disk: &dyn Disk, dir: &Path, base_offset: i64) -> Result<()> {
    [names::INDEX, names::TIME_INDEX]
        .into_iter()
        .try_for_each(|suffix| create(disk, &names::path(dir, base_offset, suffix)).map(drop))
}

fn create(disk: &dyn Disk, path: &Path) -> Result<FileRef> {
    disk.open(path, OpenMode::CreateOrTruncate).map_err(|e| Error::io("create", path, e))
}

/// Writes index bytes at `position` and cuts the file behind them.
pub(crate) fn write_index(
    disk: &dyn Disk,
    path: &Path,
    bytes: &[u8],
    position: u64,
) -> Result<FileRef> {
    let mode = if position == 0 { OpenMode::CreateOrTruncate } else { OpenMode::ReadWrite };
    let file = disk.open(path, mode).map_err(|e| Error::io("open", path, e))?;
    file.write_all_at(bytes, position).map_err(|e| Error::io("write", path, e))?;
    let end = position + bytes.len() as u64;
    file.set_len(end).map_err(|e| Error::io("cut", path, e))?;
    Ok(file)
}

/// A new log's first active segment.
pub(crate) fn first_segment(
    disk: &dyn Disk,
    dir: &Path,
    base_offset: i64,
    interval_bytes: u32,
    now_ms: i64,
) -> Result<ActiveSegment> {
    let new = create_segment(disk, dir, base_offset)?;
    let (index, writer) = IndexWriter::new(base_offset, interval_bytes);
    new.shared.set_index(index);
    Ok(ActiveSegment {
        segment: Arc::new(new.shared),
        // Opened again at the first append: an empty partition costs no descriptor.
        file: None,
        index: writer,
        entries_on_disk: (0, 0),
        bytes: 0,
        first_timestamp: None,
        created_ms: now_ms,
        indexed_bytes: 0,
        written_back: 0,
        cut_back: false,
        mapped: MappedEnd::default(),
        direct: DirectEnd::default(),
    })
}
