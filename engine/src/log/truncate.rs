//! Truncates a log at its end, as a follower does when its log diverges from the leader's. In Kafka this is `UnifiedLog.truncateTo`.
//!
//! ```text
//! begin    where the log is going to end; an intent says so on disk; nobody reads on from here
//! (shard)  journals are told what of them does not count any more; meanwhile
//! carry out  newer segments go, the last one is cut, on disk; epochs and producers follow
//! (shard)  the recovery point on disk is lowered, if it was past the end; so are groups that had read further
//! end      the intent is cleared, on disk
//! ```
//!
//! Until the intent is on disk nothing has changed, and from then on a restart does what is left to do
//! ([`super::intent`]): so a crash leaves the log whole or cut, and never between.

#![forbid(unsafe_code)]

use super::intent::{self, IntentError};
use super::{CutKind, CutPoint, Log, LogShared};
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::format::BatchHeader;
use crate::io::{EntryKind, FileRef, OpenMode};
use crate::journal::Ahead;
use crate::kv::Store;
use crate::offset::Offset;
use crate::planted::{Bug, planted};
use crate::segment::{
    Headers, IndexWriter, OFFSET_ENTRY, Scanned, Scanner, Segment, SegmentIndex, TIME_ENTRY, Tail,
    names,
};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A truncation waits so often for those who read by a descriptor what it cuts. Only a send that is blocked takes longer.
const READER_WAITS: u32 = if cfg!(test) { 0 } else { 50 };
const READER_WAIT: Duration = Duration::from_millis(1);

impl LogShared {
    /// Lowers the committed offsets that lie beyond the log end, syncs them, and reports an event.
    pub(crate) fn lower_groups(&self, state: &Store, end: i64, was_cut: bool) -> Result<()> {
        let count = state.lower_groups(&self.name, self.topic_id, Offset(end), was_cut)?;
        if count > 0 {
            let text = format!(
                "the log ends at {end} now: {count} groups had read further, and go on there"
            );
            tracing::warn!(partition = %self.name, "{text}");
            self.space.events.note_of(&self.name, EventKind::GroupsLowered, text);
        }
        Ok(())
    }

    /// Removes the `.lost` files from `offset` on, and the indexes there whose segment is missing. Recovery reads both as lost records, so
    /// they would hide new records when the log has grown past them.
    pub(crate) fn forget_losses_from(&self, offset: i64) -> Result<()> {
        let (disk, dir) = (self.open_files.disk(), &self.dir);
        let entries = disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
        let segments: BTreeSet<_> = entries
            .iter()
            .filter_map(|entry| names::base_offset(&entry.name, names::LOG))
            .collect();
        for entry in entries.iter().filter(|entry| entry.kind == EntryKind::File) {
            let indexes = [names::INDEX, names::TIME_INDEX, names::TXN_INDEX];
            let index = indexes.iter().find_map(|suffix| names::base_offset(&entry.name, suffix));
            let orphan = index.filter(|at| !segments.contains(at));
            if orphan
                .or(names::base_offset(&entry.name, names::LOST))
                .is_some_and(|at| at >= offset)
            {
                let path = dir.join(&entry.name);
                disk.remove_file(&path).map_err(|e| Error::io("remove", path, e))?;
            }
        }
        disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
    }
}

/// What is known of a log's truncations.
#[derive(Default)]
pub(super) struct Cuts {
    /// The intent file's name is on disk.
    is_named: bool,
    /// The recovery point, or another offset in the checkpoint files, may be past the log end.
    points_are_stale: bool,
    /// Journals below this session hold something of this log below this place only.
    voided: Option<(u64, (i64, u32))>,
}

impl Log {
    /// Finds where a log that ends at `offset`, or before it, ends in its files; has the intent on disk,
    /// and lowers the offsets. `None` if it ends there or before already.
    ///
    /// A batch that reaches past `offset` goes whole, and the log ends where what stays ends: where a
    /// restart finds the end too. (Kafka's log end is `offset` until the next restart.) If nothing stays
    /// that may be read, the log begins anew at its log start.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] below the log start, [`Error::Damaged`], [`Error::Io`].
    pub(crate) fn begin_truncate(&mut self, offset: i64) -> Result<Option<CutPoint>> {
        self.check_usable()?;
        self.check_cut()?;
        let offsets = self.shared.offsets.snapshot();
        // A failed write that was cut away is gone in the page cache only: that is made sure of, once.
        if offset >= offsets.log_end && !self.active.cut_back {
            self.forget_epochs_from(offset)?;
            return Ok(None);
        }
        let offset = offset.min(offsets.log_end);
        if offset < offsets.log_start {
            return Err(self.shared.out_of_range(offset, offsets.log_start, offsets.log_end));
        }
        self.cancel_copy_in();
        self.release_end()?;
        self.settle_swap()?;
        let segments = self.shared.segments.load_full();
        let at = segments.partition_point(|s| s.base_offset() <= offset).saturating_sub(1);
        let Some(segment) = segments.get(at) else { return Ok(None) };
        let file = segment.file(&self.shared.open_files)?;
        let mut headers = Headers::new(&file, segment.tail().bytes.into());
        // Nothing of a segment that goes whole has to be readable.
        let goes_whole = offset == segment.base_offset();
        let found =
            if goes_whole { None } else { self.shared.locate(segment, &mut headers, offset)? };
        let otherwise = if goes_whole { 0 } else { segment.tail().bytes.into() };
        let position = found.as_ref().map_or(otherwise, |(at, _)| *at);
        let mut position = u32::try_from(position).unwrap_or(u32::MAX);
        let mut end = self.end_before(segment, &file, position)?;
        if end.is_some_and(|end| end > offset) {
            // The search has passed over a damaged batch whose base offset is too high. The log must not end with it.
            walk(segment, &file, 0, position, |header, at| {
                position = if header.next_offset() > offset { position.min(at) } else { position };
            })?;
            end = self.end_before(segment, &file, position)?;
        }
        if let (None, Some((_, header))) = (end, &found) {
            // Damage lies between, whose offsets are not given again.
            end = Some(header.base_offset.min(offset));
        }
        let mut end = end.unwrap_or(offset);
        if planted(Bug::CutInsideBatch) {
            end = offset;
        }
        let cut = if end < offsets.log_start {
            CutPoint::reset(offsets.log_start)
        } else {
            let kind = match end <= self.shared.offsets.synced() {
                true => CutKind::Synced,
                false => CutKind::Journalled,
            };
            CutPoint { offset: end, segment_base: segment.base_offset(), position, kind }
        };
        self.intend(&cut)?;
        self.lower(end);
        Ok(Some(cut))
    }

    /// The offset after the last batch before `position`, which is a batch's start or the end; `None` if
    /// damage is in the way.
    fn end_before(
        &self,
        segment: &Arc<Segment>,
        file: &FileRef,
        position: u32,
    ) -> Result<Option<i64>> {
        let Some(before) = position.checked_sub(1) else { return Ok(Some(segment.base_offset())) };
        let entry = self.shared.index(segment)?.entry_for_position(before);
        let mut end = None;
        for from in [entry.map_or(0, |entry| entry.position), 0] {
            let each = |header: &BatchHeader, _| end = Some(header.next_offset());
            if walk(segment, file, from, position, each)? {
                return Ok(end);
            }
        }
        Ok(None)
    }

    /// Writes the truncation intent and syncs it. On a file system that has stopped writing, a sync still succeeds, and what the journal is
    /// told next would hold without an intent.
    pub(super) fn intend(&mut self, cut: &CutPoint) -> Result<()> {
        let written = intent::write(self.disk.as_ref(), &self.shared.dir, cut, !self.cuts.is_named);
        let written = written.and_then(|()| self.check_fs_health().map_err(IntentError::Unknown));
        match written {
            Ok(()) => {
                self.cuts.is_named = true;
                Ok(())
            }
            Err(IntentError::Before(error)) => Err(error),
            Err(IntentError::Unknown(error)) => {
                self.fail_cut();
                Err(error)
            }
        }
    }

    /// Lowers the offsets, so that no fetch reads past `offset` from now on.
    pub(super) fn lower(&mut self, offset: i64) {
        let shared = &self.shared;
        let follows =
            shared.config.load().high_watermark == crate::config::HighWatermark::FollowsLogEnd;
        self.cuts.points_are_stale |= offset < shared.offsets.synced()
            || !follows && offset < shared.offsets.high_watermark()
            || shared.cleaned.offset().is_some_and(|cleaned| offset < cleaned);
        shared.note_cut(shared.offsets.log_end());
        shared.cleaned.on_cut(offset);
        self.lower_again(offset);
    }

    /// As [`Log::lower`], after a sync may have been under way.
    pub(super) fn lower_again(&mut self, offset: i64) {
        self.shared.offsets.lower(offset);
        self.sync.truncated(offset);
        self.journalled.cut(offset, None);
    }

    /// Hands the cut to the journal; to be durable before [`Log::end_cut`].
    pub(crate) fn journal_truncate(&self, cut: &CutPoint, ahead: &mut dyn Ahead) -> bool {
        let (segment_base, position) = cut.in_journals();
        self.cut_in_journal(ahead, segment_base, position, cut.offset)
    }

    /// Sees to it that journals of sessions below `session` are not replayed past the cut.
    pub(crate) fn void_journals(&mut self, cut: &CutPoint, session: u64) -> Result<()> {
        let place = cut.in_journals();
        let covers = |(of, from)| of >= session && from <= place;
        if self.cuts.voided.is_some_and(covers) {
            return Ok(());
        }
        let data_dir = self.shared.dir.parent().unwrap_or(&self.shared.dir);
        let stretch = super::journalled::cut_stretch(&self.shared, place, cut.offset);
        crate::journal::void(self.disk.as_ref(), data_dir, session, &stretch)?;
        self.cuts.voided = Some((session, place));
        Ok(())
    }

    /// Cuts the files, or removes them. On an error the log takes no more appends: a reopen finishes it.
    pub(crate) fn carry_out(&mut self, cut: &CutPoint) -> Result<()> {
        if planted(Bug::IntentClearedEarly) {
            intent::clear(self.disk.as_ref(), &self.shared.dir)?;
        }
        self.shared.is_being_cut.store(true, Ordering::SeqCst);
        let from = if cut.kind == CutKind::Reset { 0 } else { cut.offset };
        let removes_loss = (self.shared.segments.load().iter().rev())
            .take_while(|segment| segment.tail().end_offset >= from)
            .any(|segment| segment.ends_in_damage());
        match cut.kind {
            CutKind::Reset => self.begin_anew(cut.offset)?,
            CutKind::Journalled | CutKind::Synced => self.cut_files(cut)?,
        }
        if removes_loss { self.shared.forget_losses_from(from) } else { Ok(()) }
    }

    /// True if the checkpoint files must be written before [`Log::end_cut`].
    pub(crate) fn wants_points_stored(&self, cut: &CutPoint) -> bool {
        let reset = cut.kind == CutKind::Reset && !planted(Bug::ResetPointsNotStored);
        self.cuts.points_are_stale || reset
    }

    /// The checkpoint files say what is so now.
    pub(crate) fn points_stored(&mut self) {
        self.cuts.points_are_stale = false;
    }

    /// Clears the intent, so that no restart repeats the truncation. Returns the log end offset.
    pub(crate) fn end_cut(&mut self) -> Result<i64> {
        if !planted(Bug::IntentClearedEarly) {
            intent::clear(self.disk.as_ref(), &self.shared.dir)?;
        }
        self.check_fs_health()?;
        self.shared.watchers.call_all();
        Ok(self.shared.offsets.log_end())
    }

    /// Fails the log after a truncation that could not be finished. The next open finishes it.
    pub(crate) fn fail_cut(&mut self) {
        self.doubt();
        self.fail("truncate");
        self.shared.watchers.call_all();
    }

    /// Removes the intent file, at a close.
    pub(super) fn remove_intent(&mut self) -> Result<()> {
        intent::remove(self.disk.as_ref(), &self.shared.dir)
    }

    fn cut_files(&mut self, cut: &CutPoint) -> Result<()> {
        self.lower_again(cut.offset);
        let mut list = self.shared.segments.load().to_vec();
        let mut same_segment = true;
        while list.last().is_some_and(|last| last.base_offset() > cut.segment_base) {
            let Some(newest) = list.pop() else { break };
            self.retire(newest)?;
            same_segment = false;
        }
        if !same_segment {
            self.sync_dir()?;
        }
        let Some(last) = list.pop() else { return Ok(()) };
        self.sync.forget(&last);
        let path = last.path().to_owned();
        let (disk, dir) = (self.disk.as_ref(), &self.shared.dir);
        self.cut_leases(&last, cut)?;
        let file = intent::cut_file(disk, dir, &path, cut.position.into(), true)?;

        // Published entries cannot be taken back, so the segment starts anew for its readers.
        let base = cut.segment_base;
        let kept = self.kept_index(&last, &file, cut)?;
        let is_scanned = kept.is_none();
        let (index, writer) = match kept {
            Some(kept) => kept,
            None => self.scanned_index(&path, &file, cut)?,
        };
        let entries = match same_segment && !is_scanned {
            true => self.active.entries_on_disk,
            false => (usize::MAX, usize::MAX),
        };
        let entries = self.cut_index_files(base, &index, entries)?;
        let mut damaged = last.damaged().to_vec();
        damaged.retain(|range| range.position < cut.position.into());
        let segment = Segment::new(path.clone(), base, damaged);
        for range in last.found_damaged() {
            if range.position < cut.position.into() {
                segment.note_damage(range);
            }
        }
        segment.trust_from(if is_scanned { 0 } else { last.trusted_from().min(cut.position) });
        segment.set_index(index);
        segment.set_max_timestamp(writer.max_timestamp());
        segment.publish_tail(Tail { end_offset: cut.offset, bytes: cut.position });
        segment.pin_file(Arc::clone(&file), &self.shared.open_files);
        last.close_file();
        let first = segment.header(&mut Headers::new(&file, cut.position.into()), 0);
        self.active.first_timestamp = first.ok().map(|header| header.max_timestamp);
        let segment = Arc::new(segment);
        self.active.segment = Arc::clone(&segment);
        self.active.file = Some(file);
        self.active.index = writer;
        self.active.entries_on_disk = entries;
        self.active.bytes = cut.position;
        self.active.indexed_bytes = cut.position;
        self.active.written_back = cut.position;
        self.active.cut_back = false;
        self.sync.at_most(list.iter().map(|segment| u64::from(segment.tail().bytes)).sum());
        list.push(segment);
        self.shared.list_after_cut(list.into());
        self.shared.offsets.truncate(cut.offset);
        // What stays is in the journal or synced as far as it was: the next frame continues it.
        self.journalled.cut(cut.offset, Some(cut.position));
        self.forget_epochs_from(cut.offset)?;
        if same_segment && self.knows_no_producers_from(cut.offset) {
            self.active.segment.set_aborted(None);
            return Ok(());
        }
        self.load_producers(super::SnapshotTrust::UpToLogEnd, &super::KnownHeaders::default())
    }

    /// Tells the leases of a segment that it is cut. If somebody goes on reading those bytes by a descriptor, the file is left
    /// to this reader, and a copy of what stays takes its place.
    fn cut_leases(&self, segment: &Arc<Segment>, cut: &CutPoint) -> Result<()> {
        let lease_fence = &self.shared.lease_fence;
        let taken = lease_fence.begin_cut(segment, cut);
        for _ in (0..READER_WAITS).take_while(|_| lease_fence.has_readers(&taken)) {
            std::thread::sleep(READER_WAIT);
        }
        if !lease_fence.has_readers(&taken) || planted(Bug::LentFileCut) {
            return Ok(());
        }
        let (disk, path) = (self.disk.as_ref(), segment.path());
        let stat = disk.stat(path).map_err(|e| Error::io("stat", path, e))?;
        let length = stat.len.min(cut.position.into());
        match super::fsync_recovery::replace_by_copy(disk, &self.shared.dir, path, length) {
            // The file is as it was, unless it is the directory that could not be synced.
            Err(Error::NoSpace { path }) if path != self.shared.dir => {
                let partition = &self.shared.name;
                tracing::warn!(%partition, "truncating a segment that is being sent, since the disk has no room for a copy");
                Ok(())
            }
            copied => copied,
        }
    }

    /// The entries of an index that are of what stays, and a writer that goes on behind them. `None` if
    /// the segment has to be read for them.
    fn kept_index(
        &self,
        segment: &Arc<Segment>,
        file: &FileRef,
        cut: &CutPoint,
    ) -> Result<Option<(SegmentIndex, IndexWriter)>> {
        if cut.position == 0 && segment.loaded_index().is_none() {
            // Loading it would read what has just been cut away.
            return Ok(None);
        }
        let old = self.shared.index(segment)?;
        let base = segment.base_offset();
        let relative = u32::try_from(cut.offset - base).unwrap_or(u32::MAX);
        let (offset_file, time_file) = old.files_before(cut.position, relative);
        let interval_bytes = self.shared.config.load().index_interval_bytes;
        let made = IndexWriter::from_files(
            base,
            interval_bytes,
            &offset_file,
            &time_file,
            cut.position.into(),
        );
        let Ok((index, mut writer)) = made else { return Ok(None) };
        // The time index is complete up to the last entry of the other one.
        let from = index.last_offset_entry().map_or(0, |entry| entry.position);
        let whole = walk(segment, file, from, cut.position, |header, position| {
            writer.on_batch(header, position);
        })?;
        Ok(whole.then_some((index, writer)))
    }

    /// The index of what stays, from every batch of it.
    fn scanned_index(
        &self,
        path: &Path,
        file: &FileRef,
        cut: &CutPoint,
    ) -> Result<(SegmentIndex, IndexWriter)> {
        let base = cut.segment_base;
        let interval_bytes = self.shared.config.load().index_interval_bytes;
        let (index, mut writer) = IndexWriter::new(base, interval_bytes);
        let mut scanner = Scanner::new(Arc::clone(file), base, 0, base, cut.position.into());
        loop {
            match scanner.step().map_err(|e| Error::io("read", path, e))? {
                Scanned::Batch { position, batch } => {
                    let position = u32::try_from(position).unwrap_or(u32::MAX);
                    writer.on_batch(batch.header(), position);
                }
                Scanned::Damage { .. } => {}
                Scanned::End | Scanned::TornTail { .. } => return Ok((index, writer)),
            }
        }
    }

    /// Cuts the index files of what is the active segment now. Gives how many entries they have.
    fn cut_index_files(
        &self,
        base: i64,
        index: &SegmentIndex,
        on_disk: (usize, usize),
    ) -> Result<(usize, usize)> {
        let kept = (index.offset_entries(), index.time_entries());
        let files = [
            (names::INDEX, on_disk.0, kept.0, OFFSET_ENTRY),
            (names::TIME_INDEX, on_disk.1, kept.1, TIME_ENTRY),
        ];
        let is_whole = on_disk != (usize::MAX, usize::MAX);
        for (suffix, on_disk, kept, entry_bytes) in files {
            let path = names::path(&self.shared.dir, base, suffix);
            if !is_whole {
                super::write_index(self.disk.as_ref(), &path, &[], 0)?;
            } else if on_disk > kept {
                let file = self.disk.open(&path, OpenMode::ReadWrite);
                let file = file.map_err(|e| Error::io("open", &path, e))?;
                let length = (kept * entry_bytes) as u64;
                file.set_len(length).map_err(|e| Error::io("cut", &path, e))?;
            }
        }
        Ok(match is_whole {
            true => (on_disk.0.min(kept.0), on_disk.1.min(kept.1)),
            false => (0, 0),
        })
    }
}

/// Walks the batches in `[from, to)` of a segment by their headers. False if they do not lead from the
/// one to the other.
fn walk(
    segment: &Segment,
    file: &FileRef,
    from: u32,
    to: u32,
    mut each: impl FnMut(&BatchHeader, u32),
) -> Result<bool> {
    let (mut at, mut headers) = (from, Headers::new(file, to.into()));
    while at < to {
        match segment.header(&mut headers, at.into()) {
            Ok(header) => {
                each(&header, at);
                at += u32::try_from(header.total_bytes()).unwrap_or(u32::MAX - at);
            }
            Err(Error::Damaged { .. }) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(at == to)
}
