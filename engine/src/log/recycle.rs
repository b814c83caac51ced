//! Recycles segments: the file of a deleted segment becomes the next active one. Its blocks are allocated and written, so a durable append
//! changes no metadata, and is cheap enough to bypass the journal.
//!
//! ```text
//! retention   the segment is retired ─▶ its delay is over, and no lease holds it
//! deleter     no other name, descriptor or page in a socket ─▶ its first block is zeros ─▶ a spare
//! roll        the marker (`segment/recycled.rs`), synced ─▶ the spare gets the segment's name, synced
//! release     the file is truncated to the log, and synced ─▶ the marker is removed, synced
//! ```
//!
//! The release comes before a roll, a truncation and a close, before a batch with an old timestamp, and when the log is idle. Spares and old
//! batches each stay for about a minute at most.

#![forbid(unsafe_code)]

use super::roll::{NewSegment, create_indexes};
use super::{Log, RetiredSegment};
use crate::error::{Error, Result};
use crate::format::HEADER_BYTES;
use crate::io::{BLOCK_BYTES, Disk, FileRef, OpenMode, Switch, check_fs_health};
use crate::planted::{Bug, planted};
use crate::segment::{TIME_ENTRY, names, recycled};
use crate::sync::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long a spare waits for a roll, and old batches for their release. A log that fills no segment in this time is not bound by its disk.
const KEEP_TIME: Duration = Duration::from_secs(60);
/// The most spares of a log. The second one evens out deletions that come late.
const SPARES_MAX: usize = 2;

/// The file of a deleted segment that its log may take. The deleter unlinks it if it comes first.
pub(crate) struct Spare {
    pub(crate) path: PathBuf,
    /// When the deleter unlinks it.
    pub(crate) until: Duration,
    /// The largest timestamp of its batches, and the offset behind them.
    timestamp: i64,
    end_offset: i64,
    is_taken: AtomicBool,
}

impl Spare {
    /// True for the first caller, whose file it is from then on.
    pub(crate) fn take(&self) -> bool {
        !self.is_taken.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn is_taken(&self) -> bool {
        self.is_taken.load(Ordering::Acquire)
    }
}

/// The spares of one log, oldest first.
type Spares = Mutex<Vec<Arc<Spare>>>;

/// A log's wish for the file of a segment that it has deleted.
pub(super) struct SpareWish {
    spares: Weak<Spares>,
    /// How long the spare is of use.
    keep: Duration,
}

/// What a log knows of recycling.
#[derive(Default)]
pub(super) struct Recycling {
    spares: Option<Arc<Spares>>,
    /// When the active segment got its first heavy durable load.
    loaded_since: Option<Duration>,
    /// How long the last segment took to fill, if it had such a load.
    fill_time: Option<Duration>,
    tail: Option<RecycledTail>,
}

/// The old batches behind the log in a recycled active segment.
struct RecycledTail {
    timestamp: i64,
    until: Duration,
}

impl RetiredSegment {
    /// Turns its log file into a spare, if its log wants one and nobody can see the file change. The caller keeps the spare until it is taken.
    pub(crate) fn recycle(&mut self, disk: &dyn Disk, now: Duration) -> Option<Arc<Spare>> {
        let SpareWish { spares, keep } = self.wish.take()?;
        let spares = spares.upgrade()?;
        let has_room = {
            let mut spares = spares.lock();
            spares.retain(|spare| !spare.is_taken());
            spares.len() < SPARES_MAX
        };
        let at = self.file_of(names::LOG).filter(|_| has_room)?;
        let timestamp = self.max_timestamp(disk).filter(|timestamp| *timestamp >= 0)?;
        match prepare(disk, self.files.get(at)?) {
            Ok(true) => {}
            Ok(false) => return None,
            Err(error) => {
                tracing::debug!(%error, "cannot recycle a segment");
                return None;
            }
        }
        let spare = Arc::new(Spare {
            path: self.files.remove(at),
            until: now + keep,
            timestamp,
            end_offset: self.segment.tail().end_offset,
            is_taken: AtomicBool::new(false),
        });
        spares.lock().push(Arc::clone(&spare));
        Some(spare)
    }

    /// Which of its files had this suffix.
    fn file_of(&self, suffix: &str) -> Option<usize> {
        let has_suffix = |path: &PathBuf| {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            name.split('.').nth(1) == suffix.strip_prefix('.')
        };
        self.files.iter().position(has_suffix)
    }

    /// From its index, or else from the final entry of its time index.
    fn max_timestamp(&self, disk: &dyn Disk) -> Option<i64> {
        if self.segment.loaded_index().is_some() {
            return Some(self.segment.max_timestamp());
        }
        let path = self.files.get(self.file_of(names::TIME_INDEX)?)?;
        let file = disk.open(path, OpenMode::Read).ok()?;
        let mut timestamp = [0; 8];
        let last_entry = file.len().ok()?.checked_sub(TIME_ENTRY as u64)?;
        file.read_exact_at(&mut timestamp, last_entry).ok()?;
        Some(i64::from_be_bytes(timestamp))
    }
}

/// Readies a deleted file for reuse. False if somebody else may read it.
fn prepare(disk: &dyn Disk, path: &Path) -> io::Result<bool> {
    let stat = disk.stat(path)?;
    if stat.links > 1 {
        return Ok(false);
    }
    let file = disk.open(path, OpenMode::ReadWrite)?;
    if !file.writes_in_place() {
        return Ok(false);
    }
    file.sync_data()?;
    if !file.evict_unshared()? {
        return Ok(false);
    }
    // On a file system that has stopped writing, the deletion may never have reached the disk.
    check_fs_health(disk, path.ancestors().nth(2).unwrap_or(path))?;
    file.write_all_at(&ZEROS, 0)?;
    file.sync_data().map(|()| true)
}

static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

impl Log {
    /// True while the active segment has old batches behind the log.
    pub(crate) fn is_recycled(&self) -> bool {
        self.recycling.tail.is_some()
    }

    /// Notes that so many durable appends wait that a recycled segment may be faster than the journal.
    pub(crate) fn note_heavy_load(&mut self) {
        self.recycling.loaded_since.get_or_insert_with(|| self.clock.monotonic());
    }

    /// Notes a roll, which the active segment is about to end with.
    pub(super) fn measure_fill_time(&mut self) {
        let is_full = self.active.bytes >= self.shared.config.load().segment_bytes / 2;
        let since = self.recycling.loaded_since.take().filter(|_| is_full);
        self.recycling.fill_time = since.map(|since| self.clock.monotonic().saturating_sub(since));
    }

    /// How long a spare is worth keeping. `None` if the log wants none.
    fn spare_time(&self) -> Option<Duration> {
        // A replica has to tell bit rot from a torn write, which needs zeros behind the log.
        if self.shared.is_replica || self.shared.space.is_limited() || self.shared.space.is_low() {
            return None;
        }
        match self.shared.open_files.recycling() {
            Switch::Auto => {
                let fill_time = self.recycling.fill_time.filter(|time| *time < KEEP_TIME)?;
                Some((4 * fill_time).clamp(Duration::from_secs(2), KEEP_TIME))
            }
            Switch::On => Some(KEEP_TIME),
            Switch::Off => None,
        }
    }

    /// Asks for the files of so many segments that were retired last.
    pub(super) fn wish_for_spares(&mut self, count: usize) {
        let Some(keep) = self.spare_time() else { return };
        let spares = self.recycling.spares.get_or_insert_default();
        let last = self.retired.iter_mut().rev().take(count);
        for retired in last.filter(|retired| !retired.segment.has_damage()) {
            retired.wish = Some(SpareWish { spares: Arc::downgrade(spares), keep });
        }
    }

    /// Takes a spare for the segment at this offset. Its batches are older than those that the log has got last.
    pub(super) fn take_spare(&mut self, base_offset: i64) -> Option<Arc<Spare>> {
        let spares = self.recycling.spares.as_ref().filter(|_| self.spare_time().is_some())?;
        let newest = self.active.index.max_timestamp();
        let fits = |spare: &Spare| spare.timestamp < newest && spare.end_offset <= base_offset;
        let spare = spares.lock().iter().find(|spare| fits(spare) && spare.take()).cloned()?;
        // A copy of the directory by hard links may have come since.
        if self.disk.stat(&spare.path).is_ok_and(|stat| stat.links == 1) {
            return Some(spare);
        }
        self.discard_spare(&spare);
        None
    }

    fn discard_spare(&self, spare: &Spare) {
        if let Err(error) = self.disk.remove_file(&spare.path) {
            tracing::debug!(%error, "cannot unlink a deleted segment; the next open removes it");
        }
    }

    /// Makes a spare the segment at this offset. The caller syncs its name.
    pub(super) fn create_recycled(&self, base_offset: i64, spare: &Spare) -> Result<NewSegment> {
        let (disk, dir) = (self.disk.as_ref(), &self.shared.dir);
        let path = names::path(dir, base_offset, names::LOG);
        let create = || {
            create_indexes(disk, dir, base_offset)?;
            recycled::write(disk, dir, base_offset, spare.timestamp)?;
            self.sync_dir()?;
            // Also after a sync that a file system which has stopped writing has only pretended: it refuses this.
            disk.rename(&spare.path, &path).map_err(|e| Error::io("rename to", &path, e))?;
            disk.open(&path, OpenMode::ReadWrite).map_err(|e| Error::io("open", &path, e))
        };
        let file = create().inspect_err(|_| self.discard_spare(spare))?;
        Ok(NewSegment::new(path, base_offset, file))
    }

    /// The active segment is this spare from now on.
    pub(super) fn on_recycled(&mut self, spare: &Spare) {
        let (timestamp, until) = (spare.timestamp, self.clock.monotonic() + KEEP_TIME);
        self.recycling.tail = Some(RecycledTail { timestamp, until });
    }

    /// Releases the old batches before a batch that recovery could not tell from them.
    pub(super) fn admit_timestamp(&mut self, timestamp: i64) -> Result<()> {
        let is_old = self.recycling.tail.as_ref().is_some_and(|tail| timestamp <= tail.timestamp);
        if is_old && !planted(Bug::RecycledTakesOldTimestamp) {
            self.release_end()?;
        }
        Ok(())
    }

    /// Zeros the blocks where a write to a recycled segment is going to end. Otherwise the kernel would read them from the disk first, and an
    /// old batch could directly follow the log.
    pub(super) fn clear_ahead(&self, file: &FileRef, length: usize) -> io::Result<()> {
        let position = self.active.bytes as usize;
        let cleared = (position + HEADER_BYTES).next_multiple_of(BLOCK_BYTES);
        let from = cleared.max((position + length) / BLOCK_BYTES * BLOCK_BYTES);
        (from..position + length + HEADER_BYTES)
            .step_by(BLOCK_BYTES)
            .try_for_each(|block| file.write_all_at(&ZEROS, block as u64))
    }

    /// True if the old batches have had their time.
    pub(super) fn is_recycled_tail_due(&self, now: Duration) -> bool {
        self.recycling.tail.as_ref().is_some_and(|tail| now >= tail.until)
    }

    /// Makes a recycled active segment an ordinary one.
    pub(super) fn release_recycled(&mut self) -> Result<()> {
        if !self.is_recycled() {
            return Ok(());
        }
        let (file, end) = (self.active_file()?, u64::from(self.active.bytes));
        file.set_len(end).map_err(|e| Error::io("cut", self.active.segment.path(), e))?;
        self.sync_cut()?;
        recycled::remove(self.disk.as_ref(), &self.shared.dir, self.active_base_offset())?;
        self.recycling.tail = None;
        Ok(())
    }
}
