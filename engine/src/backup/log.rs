//! Copies one partition for a backup, from a view's snapshot of it (`view/snapshot.rs`).
//!
//! Sealed segments never change, so the copy gets further names of the same files, where the file system has hard links. The
//! last segment is copied up to the end of the log. Both sides may write afterwards: whoever truncates a segment that has two
//! names makes it its own first (`log/intent.rs`), and whoever deletes one removes a name only (`unlink.rs`).
//!
//! A later round keeps the segments that are still the same files, and copies what was appended to them.

#![forbid(unsafe_code)]

use super::target::{copy_file, remove_folder, write_file};
use crate::checkpoint::{self, LEADER_EPOCHS, PARTITION_METADATA};
use crate::error::{Error, Result};
use crate::io::{Disk, FileId, OpenMode};
use crate::log::Epochs;
use crate::planted::{Bug, planted};
use crate::recovery::Mode;
use crate::segment::{Segment, names};
use crate::snapshot::LogBounds;
use crate::topic::TopicPartition;
use crate::view::{CutMark, LogSnapshot, Source, is_passing};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// Tries for a partition whose files are deleted or replaced while they are copied.
const TRIES: usize = 16;
/// Files beside a segment that have its base offset, or an offset within it, in their names.
const COMPANIONS: [&str; 5] =
    [names::INDEX, names::TIME_INDEX, names::TXN_INDEX, names::LOST, names::SNAPSHOT];

/// The folder of a partition in the original.
pub(super) fn folder(source: &Source, name: &TopicPartition) -> PathBuf {
    source.dir.join(name.to_string())
}

/// What the copy has of a partition.
#[derive(Clone, Debug)]
pub(super) struct LogCopy {
    pub(super) topic_id: Option<Uuid>,
    /// The lowest offset of which it has the record and the leader epoch.
    pub(super) log_start: i64,
    pub(super) log_end: i64,
    pub(super) high_watermark: i64,
    /// The original had synced the segments below.
    pub(super) synced: i64,
    pub(super) cleaned: Option<i64>,
    /// Where the log begins in a remote store.
    pub(super) remote_start: Option<i64>,
    pub(super) is_being_truncated: bool,
    /// A power cut may have taken records that groups have read.
    pub(super) was_crashed: bool,
    segments: BTreeMap<i64, SegmentCopy>,
    epochs: Vec<(i32, i64)>,
    cut: CutMark,
}

#[derive(Clone, Debug)]
struct SegmentCopy {
    /// The file that it is a copy of; `None` if the recovery of the view has changed it.
    of: Option<FileId>,
    bytes: u64,
    is_linked: bool,
    is_sealed: bool,
    companions: Vec<String>,
}

impl LogCopy {
    /// The base offsets of its first and of its last segment.
    pub(super) fn bases(&self) -> (i64, i64) {
        let base = |found: Option<&i64>| found.copied().unwrap_or(self.log_end);
        (base(self.segments.keys().next()), base(self.segments.keys().next_back()))
    }

    /// Bytes of segments that are hard links, and of those that are copies.
    pub(super) fn bytes(&self) -> (u64, u64) {
        let sum = |is_linked: bool| {
            self.segments.values().filter(|s| s.is_linked == is_linked).map(|s| s.bytes).sum()
        };
        (sum(true), sum(false))
    }

    /// True if its first leader epoch begins above this offset.
    pub(super) fn lacks_epoch_of(&self, offset: i64) -> bool {
        self.epochs.first().is_some_and(|(_, start)| *start > offset)
    }

    /// True if a round has nothing to add for these bounds.
    pub(super) fn covers(&self, bounds: &LogBounds) -> bool {
        self.topic_id == bounds.topic_id
            && self.log_start <= bounds.log_start
            && self.log_end == bounds.log_end
    }

    /// True if the original has not changed since it was copied whole.
    pub(super) fn is_current(&self, source: &Source, name: &TopicPartition) -> Result<bool> {
        let log_snapshot = match source.snapshot(name, &folder(source, name), None) {
            Err(Error::NotFound { .. }) => return Ok(false),
            log_snapshot => log_snapshot?,
        };
        let offsets = log_snapshot.shared.offsets.snapshot();
        Ok((offsets.log_start, offsets.log_end) == (self.log_start, self.log_end)
            && log_snapshot.cut == self.cut)
    }

    /// Takes the log start and the high watermark of the bounds. Removes the segments below, and writes the leader epochs.
    pub(super) fn finish(
        &mut self,
        disk: &dyn Disk,
        to: &Path,
        bounds: Option<LogBounds>,
    ) -> Result<()> {
        if let Some(bounds) = bounds {
            (self.log_start, self.remote_start) =
                (bounds.log_start.min(self.log_end), bounds.remote_start);
            self.high_watermark = bounds.high_watermark;
        }
        let log_start = self.log_start;
        let first = self.segments.range(..=log_start).next_back().map(|(base, _)| *base);
        let kept = self.segments.split_off(&first.unwrap_or(i64::MIN));
        for (base, segment) in std::mem::replace(&mut self.segments, kept) {
            segment.remove(disk, to, base)?;
        }
        let from = self.remote_start.map_or(log_start, |stated| stated.min(log_start));
        let epochs = Epochs::new(std::mem::take(&mut self.epochs), from, self.log_end);
        let text = checkpoint::epochs_text(epochs.entries());
        write_file(disk, &to.join(LEADER_EPOCHS), text.as_bytes())
    }
}

impl SegmentCopy {
    fn remove(&self, disk: &dyn Disk, to: &Path, base: i64) -> Result<()> {
        self.remove_companions(disk, to)?;
        let path = names::path(to, base, names::LOG);
        disk.remove_file(&path).map_err(|e| Error::io("remove", path, e))
    }

    fn remove_companions(&self, disk: &dyn Disk, to: &Path) -> Result<()> {
        self.companions
            .iter()
            .map(|name| to.join(name))
            .try_for_each(|path| disk.remove_file(&path).map_err(|e| Error::io("remove", path, e)))
    }
}

/// One partition on its way into the copy.
pub(super) struct Copier<'a> {
    pub(super) source: &'a Source,
    pub(super) name: &'a TopicPartition,
    /// `None` to take the log as it is.
    pub(super) bounds: Option<LogBounds>,
    pub(super) disk: &'a dyn Disk,
    /// Its folder in the copy.
    pub(super) to: &'a Path,
}

impl Copier<'_> {
    /// Brings the folder from `before` to the end of the bounds. `None`, and no folder, if the partition is gone or never holds
    /// still.
    pub(super) fn run(&self, mut before: Option<LogCopy>) -> Result<Option<LogCopy>> {
        for tries_left in (0..TRIES).rev() {
            let copied = self.source.snapshot(self.name, &folder(self.source, self.name), None);
            let copied = copied.and_then(|log_snapshot| {
                let copy = self.copy(&log_snapshot, before.take())?;
                // With bounds, the next snapshot tells of a truncation.
                Ok((self.bounds.is_some() || log_snapshot.holds(self.source)?).then_some(copy))
            });
            let is_gone = matches!(copied, Err(Error::NotFound { .. }));
            match copied {
                Ok(Some(copy)) => return Ok(Some(copy)),
                // A file that is being truncated looks damaged.
                Err(Error::Damaged { .. }) if tries_left > 0 => before = None,
                Err(error) if !is_gone && !is_passing(&error) => return Err(error),
                _ => before = None,
            }
            remove_folder(self.disk, self.to)?;
            if is_gone {
                break;
            }
        }
        Ok(None)
    }

    fn copy(&self, log_snapshot: &LogSnapshot, before: Option<LogCopy>) -> Result<LogCopy> {
        let (shared, offsets) = (&log_snapshot.shared, log_snapshot.shared.offsets.snapshot());
        let bounds = self.bounds.filter(|_| !planted(Bug::BackupOfManyMoments));
        let log_end = bounds.map_or(offsets.log_end, |bounds| bounds.log_end.min(offsets.log_end));
        let all = shared.segments.load_full();
        let wanted = all.partition_point(|segment| segment.base_offset() <= log_end);
        let wanted = all.get(..wanted).unwrap_or_default();
        let mut copy = LogCopy {
            topic_id: shared.topic_id,
            log_start: offsets.log_start,
            log_end,
            high_watermark: log_snapshot.dir_state.checkpoints(self.name).high_watermark,
            synced: shared.offsets.synced(),
            cleaned: shared.cleaned.offset(),
            remote_start: shared.remote_start.get(),
            is_being_truncated: log_snapshot.cut.is_under_way(),
            was_crashed: log_snapshot.dir_state.mode == Mode::Crashed,
            segments: BTreeMap::new(),
            epochs: shared.epochs.load().entries().to_vec(),
            cut: log_snapshot.cut.clone(),
        };
        match before.filter(|before| before.topic_id == copy.topic_id) {
            Some(before) => self.keep(log_snapshot, wanted, before, &mut copy)?,
            None => self.begin(log_snapshot)?,
        }
        let mut companions = self.companions(log_snapshot, wanted, log_end)?;
        for (number, segment) in wanted.iter().enumerate() {
            let base = segment.base_offset();
            let kept = copy.segments.remove(&base);
            let made = match kept {
                Some(kept) if kept.is_sealed => kept,
                kept => {
                    let end = (number + 1 == wanted.len()).then_some(log_end);
                    let names = companions.remove(&base).unwrap_or_default();
                    self.copy_segment(log_snapshot, segment, kept, end, names)?
                }
            };
            copy.segments.insert(base, made);
        }
        Ok(copy)
    }

    /// Makes the folder anew.
    fn begin(&self, log_snapshot: &LogSnapshot) -> Result<()> {
        remove_folder(self.disk, self.to)?;
        self.disk.create_dir(self.to).map_err(|e| Error::io("create", self.to, e))?;
        if log_snapshot.shared.topic_id.is_some() {
            let from = log_snapshot.shared.dir.join(PARTITION_METADATA);
            copy_file(
                log_snapshot.overlay.as_ref(),
                &from,
                self.disk,
                &self.to.join(PARTITION_METADATA),
            )?;
        }
        Ok(())
    }

    /// Takes over the segments of the round before that are still the same files, and removes the others. Those that retention
    /// has deleted since stay too, if the rest follows them without a gap: the snapshot may be older than that deletion.
    fn keep(
        &self,
        log_snapshot: &LogSnapshot,
        wanted: &[Arc<Segment>],
        before: LogCopy,
        copy: &mut LogCopy,
    ) -> Result<()> {
        let is_same = |base: i64, old: &SegmentCopy| {
            let at = wanted.binary_search_by_key(&base, |segment| segment.base_offset()).ok();
            let now = at.and_then(|at| log_snapshot.overlay.unchanged(wanted.get(at)?.path()));
            old.of.is_some() && old.of == now.map(|(_, id)| id)
        };
        let first = wanted.first().map_or(i64::MAX, |first| first.base_offset());
        let is_continued = before.segments.contains_key(&first)
            && before.segments.range(first..).all(|(base, old)| is_same(*base, old));
        for (base, old) in before.segments {
            match is_continued || is_same(base, &old) {
                true => drop(copy.segments.insert(base, old)),
                false => old.remove(self.disk, self.to, base)?,
            }
        }
        if is_continued && before.log_start < copy.log_start {
            let mut epochs = before.epochs;
            let latest = epochs.iter().rfind(|(_, start)| *start < before.log_end).copied();
            epochs.retain(|entry| Some(*entry) <= latest);
            let is_later = |(epoch, _): &&(i32, i64)| latest.is_none_or(|(last, _)| *epoch > last);
            epochs.extend(copy.epochs.iter().filter(is_later));
            // Between the two the epochs would be unknown.
            if copy.log_start <= before.log_end {
                (copy.log_start, copy.epochs) = (before.log_start, epochs);
            }
        }
        Ok(())
    }

    /// The files that belong to each segment. Producer snapshots before the last two segments are of no use.
    fn companions(
        &self,
        log_snapshot: &LogSnapshot,
        wanted: &[Arc<Segment>],
        log_end: i64,
    ) -> Result<BTreeMap<i64, Vec<String>>> {
        let dir = &log_snapshot.shared.dir;
        let snapshots_from = wanted.iter().rev().nth(1).map_or(0, |segment| segment.base_offset());
        let mut found: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for entry in log_snapshot.overlay.list(dir).map_err(|e| Error::io("list", dir, e))? {
            let offset = COMPANIONS.iter().find_map(|kind| names::base_offset(&entry.name, kind));
            let from = if entry.name.ends_with(names::SNAPSHOT) { snapshots_from } else { 0 };
            let Some(offset) = offset.filter(|at| (from..=log_end).contains(at)) else { continue };
            // An index without its log says that the segment was lost, also before the first one.
            let behind = wanted.partition_point(|segment| segment.base_offset() <= offset);
            if let Some(segment) = wanted.get(behind.saturating_sub(1)) {
                found.entry(segment.base_offset()).or_default().push(entry.name);
            }
        }
        Ok(found)
    }

    /// Links or copies a segment with its companions. The last one has an `end`. `kept` is a beginning of it.
    fn copy_segment(
        &self,
        log_snapshot: &LogSnapshot,
        segment: &Arc<Segment>,
        kept: Option<SegmentCopy>,
        end: Option<i64>,
        mut companions: Vec<String>,
    ) -> Result<SegmentCopy> {
        let base = segment.base_offset();
        let path = names::path(self.to, base, names::LOG);
        let original = log_snapshot.overlay.unchanged(segment.path());
        let prefix = end.map(|end| log_snapshot.shared.prefix(segment, end)).transpose()?;
        let bytes = u64::from(prefix.as_ref().map_or(segment.tail().bytes, |prefix| prefix.bytes));
        let is_linked = match (&kept, &original) {
            (None, Some(original)) if end.is_none() => self.link(original, &path)?,
            _ => false,
        };
        if !is_linked {
            self.copy_bytes(log_snapshot, segment, kept.as_ref().map(|kept| kept.bytes), bytes)?;
        }
        kept.map_or(Ok(()), |kept| kept.remove_companions(self.disk, self.to))?;
        let mut written = Vec::new();
        if let Some(prefix) = prefix {
            // The index files of the original may have entries of later batches.
            for (suffix, content) in
                [(names::INDEX, prefix.offset_index), (names::TIME_INDEX, prefix.time_index)]
            {
                let name = format!("{base:020}{suffix}");
                write_file(self.disk, &self.to.join(&name), &content)?;
                companions.retain(|other| *other != name);
                written.push(name);
            }
        }
        for name in companions {
            let from = log_snapshot.shared.dir.join(&name);
            match copy_file(log_snapshot.overlay.as_ref(), &from, self.disk, &self.to.join(&name)) {
                // A newer producer snapshot has taken its place, and the log says the same.
                Err(error) if is_passing(&error) && name.ends_with(names::SNAPSHOT) => continue,
                copied => copied?,
            }
            written.push(name);
        }
        let (of, is_sealed) = (original.map(|(_, id)| id), end.is_none());
        Ok(SegmentCopy { of, bytes, is_linked, is_sealed, companions: written })
    }

    /// False on another file system, on one without links, and for a file that has too many or that this user may not link.
    fn link(&self, (from, id): &(PathBuf, FileId), to: &Path) -> Result<bool> {
        match self.source.disk.link(from, to) {
            Err(e) if e.kind() == ErrorKind::NotFound => return Err(Error::io("link", from, e)),
            Err(_) => return Ok(false),
            Ok(()) => {}
        }
        match self.disk.file_id(to).map_err(|e| Error::io("stat", to, e))? == Some(*id) {
            true => Ok(true),
            // Compaction has put another file in its place.
            false => Err(Error::io("link", from, ErrorKind::StaleNetworkFileHandle.into())),
        }
    }

    /// Copies a segment up to `bytes`; `there` of them are copied already.
    fn copy_bytes(
        &self,
        log_snapshot: &LogSnapshot,
        segment: &Arc<Segment>,
        there: Option<u64>,
        bytes: u64,
    ) -> Result<()> {
        let path = names::path(self.to, segment.base_offset(), names::LOG);
        let from = segment.file(&log_snapshot.shared.open_files)?;
        let stat = log_snapshot.overlay.stat(segment.path());
        let modified = stat.map_err(|e| Error::io("stat", segment.path(), e))?.modified;
        let mode = if there.is_some() { OpenMode::ReadWrite } else { OpenMode::CreateNew };
        let to = self.disk.open(&path, mode).map_err(|e| Error::io("create", &path, e))?;
        let at = there.unwrap_or(0).min(bytes);
        to.copy_range(from.as_ref(), at, at, bytes - at)
            .and_then(|()| if there > Some(bytes) { to.set_len(bytes) } else { Ok(()) })
            // Retention counts the age of records from this time.
            .and_then(|()| to.set_modified(modified))
            .map_err(|e| Error::io("copy to", &path, e))
    }
}
