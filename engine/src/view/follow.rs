//! Follows a writer: adds what it has appended and rolled since a snapshot, batch by batch.

#![forbid(unsafe_code)]

use super::overlay::{Overlay, is_passing};
use super::snapshot::{LogSnapshot, Source};
use crate::error::{Error, Result};
use crate::io::EntryKind;
use crate::log::{ActiveSegment, LogShared};
use crate::segment::{IndexWriter, Scanned, Scanner, Segment, Tail, names, recycled};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;

/// How far a view has followed the newest segment.
pub(super) struct Follow {
    segment: Arc<Segment>,
    index: IndexWriter,
    next_offset: i64,
    bytes: u32,
    /// False if the segment has bytes here that its file on disk lacks: then the file cannot be followed.
    is_on_disk: bool,
    /// The file had more bytes than this at the last poll, and no whole batch in them.
    stuck_at: Option<u32>,
}

impl Follow {
    pub(super) fn new(active: ActiveSegment, overlay: &Overlay) -> Result<Follow> {
        let ActiveSegment { segment, index, bytes, .. } = active;
        let path = segment.path();
        let is_on_disk = overlay.follow(path).map_err(|e| Error::io("stat", path, e))?;
        if is_on_disk {
            // It may end where its last batch was not whole yet.
            segment.close_file();
        }
        let next_offset = segment.tail().end_offset;
        Ok(Follow { segment, index, next_offset, bytes, is_on_disk, stuck_at: None })
    }

    /// Begins with the next segment.
    fn next_segment(&mut self, shared: &LogShared, overlay: &Overlay, base: i64) {
        let path = names::path(&shared.dir, base, names::LOG);
        overlay.add(&path);
        let segment = Arc::new(Segment::new(path, base, Vec::new()));
        // Only checked batches are taken in.
        segment.trust_from(0);
        let (index, writer) = IndexWriter::new(base, shared.config.load().index_interval_bytes);
        segment.set_index(index);
        self.segment.publish_tail(Tail { end_offset: base, bytes: self.bytes });
        (self.segment, self.index) = (Arc::clone(&segment), writer);
        (self.next_offset, self.bytes) = (base, 0);
        let list = shared.segments.load().with(segment);
        shared.segments.store(Arc::new(list));
    }

    /// Walks what was added to the followed file, up to the first batch that is not whole yet. False if
    /// the file does not continue what was seen.
    fn take_in(&mut self, shared: &LogShared, source: &Source) -> Result<bool> {
        let base = self.segment.base_offset();
        let old_until = recycled::read(source.disk.as_ref(), &shared.dir, base)?;
        let file = self.segment.file(&shared.open_files)?;
        let path = self.segment.path();
        let len = file.len().map_err(|e| Error::io("stat", path, e))?;
        let from = u64::from(self.bytes);
        if len < from {
            return Ok(false);
        }
        let scanner = Scanner::new(file, base, from, self.next_offset, len);
        let mut scanner = scanner.up_to_zeros().up_to_recycled(old_until, base);
        let is_whole = loop {
            match scanner.step().map_err(|e| Error::io("read", path, e))? {
                Scanned::Batch { position, batch } => {
                    let position = u32::try_from(position).unwrap_or(u32::MAX);
                    self.index.on_batch(batch.header(), position);
                    self.next_offset = batch.header().next_offset();
                    let total = u32::try_from(batch.header().total_bytes()).unwrap_or(u32::MAX);
                    self.bytes = position.saturating_add(total);
                }
                Scanned::End => break true,
                Scanned::Damage { .. } | Scanned::TornTail { .. } => break false,
            }
        };
        self.segment.set_max_timestamp(self.index.max_timestamp());
        self.segment.publish_tail(Tail { end_offset: self.next_offset, bytes: self.bytes });
        // A write under way is whole at one of the next polls. A failed one was cut back, and others may stand in its place by now.
        let stuck_at = Some(self.bytes).filter(|_| !is_whole);
        let is_stuck = stuck_at.is_some() && self.stuck_at == stuck_at;
        self.stuck_at = stuck_at;
        Ok(!is_stuck)
    }
}

impl LogSnapshot {
    /// Adds what was written since the snapshot. Returns false if a new snapshot is needed.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the partition is gone; [`Error::Io`].
    pub(super) fn catch_up(&self, source: &Source) -> Result<bool> {
        if !self.holds(source)? || !self.is_up_to_date(source)? {
            return Ok(false);
        }
        let mut follow = self.follow.lock();
        // A snapshot that replaced another in a read ends where that one did. Only a new one has the log's own start and end.
        if self.shared.offsets.log_end() < follow.next_offset {
            return Ok(false);
        }
        if self.is_being_cut() {
            return Ok(true);
        }
        if !follow.is_on_disk {
            return Ok(!(source.is_live)());
        }
        match self.catch_up_with(&mut follow, source) {
            Err(error) if is_passing(&error) => Ok(false),
            Ok(true) => self.holds(source),
            caught_up => caught_up,
        }
    }

    fn catch_up_with(&self, follow: &mut Follow, source: &Source) -> Result<bool> {
        let shared = &self.shared;
        // Names first, bytes second: what the old segment got before a roll is then there.
        let entries =
            source.disk.list(&shared.dir).map_err(|e| Error::io("list", &shared.dir, e))?;
        let logs = entries.iter().filter(|entry| entry.kind == EntryKind::File);
        let bases: BTreeSet<i64> =
            logs.filter_map(|entry| names::base_offset(&entry.name, names::LOG)).collect();
        let followed = follow.segment.base_offset();
        let first = bases.first().copied().unwrap_or(i64::MAX);
        let segments = shared.segments.load_full();
        let known: BTreeSet<i64> =
            segments.iter().map(|s| s.base_offset()).filter(|base| *base >= first).collect();
        if !bases.contains(&followed) || !bases.range(..=followed).eq(&known) {
            return Ok(false);
        }
        let older = segments.iter().map(|s| s.base_offset()).take_while(|base| *base < first);
        for base in older {
            if is_being_replaced(shared, source, base)? {
                return Ok(false);
            }
        }
        let path = follow.segment.path();
        if source.disk.file_id(path).map_err(|e| Error::io("stat", path, e))?
            != follow
                .segment
                .file(&shared.open_files)?
                .id()
                .map_err(|e| Error::io("stat", path, e))?
        {
            // After a failed sync a log goes on in another file.
            return Ok(false);
        }
        let mut continues = follow.take_in(shared, source)?;
        for base in bases.range(followed + 1..) {
            if follow.next_offset > *base {
                return Ok(false);
            }
            follow.next_segment(shared, &self.overlay, *base);
            continues &= follow.take_in(shared, source)?;
        }
        let end = follow.next_offset.max(shared.offsets.log_end());
        shared.offsets.advance_written(end);
        shared.offsets.advance_high_watermark(end);
        if first > shared.offsets.log_start() {
            shared.offsets.advance_log_start(first);
        }
        if segments.first().is_some_and(|segment| segment.base_offset() < first) {
            let gone = segments.partition_point(|segment| segment.base_offset() < first);
            let list = shared.segments.load().without_first(gone);
            shared.segments.store(Arc::new(list));
        }
        Ok(continues)
    }
}

/// True if compaction, and not retention, has taken a segment out of the listing: its replacement stands beside it, or
/// has got its name since. A replacement loses its first name last, so that name is looked up first.
fn is_being_replaced(shared: &LogShared, source: &Source, base: i64) -> Result<bool> {
    let swap = format!("{}{}", names::LOG, names::SWAP);
    for suffix in [swap.as_str(), names::LOG] {
        let path = names::path(&shared.dir, base, suffix);
        match source.disk.file_id(&path) {
            Ok(_) => return Ok(true),
            Err(e) if e.kind() == ErrorKind::NotFound => {}
            Err(e) => return Err(Error::io("stat", path, e)),
        }
    }
    Ok(false)
}
