//! Scans one segment batch by batch, rebuilds its indexes, and finds torn or corrupt batches. In Kafka this is `LogSegment.recover`.

#![forbid(unsafe_code)]

use super::bit_rot::end_of_flipped_batch;
use super::leftovers::{cut, keep_from, leave_trace, remove};
use super::segments::{Loaded, Next, Torn, write_indexes};
use super::tail::{self, LegacyRange, TailKind};
use super::{Opening, RecoveryReport};
use crate::error::{Error, Result};
use crate::format::{BatchFault, BatchHeader, HEADER_BYTES};
use crate::io::FileRef;
use crate::log::{LogShared, RELATIVE_OFFSET_MAX};
use crate::offset::Offset;
use crate::segment::{DamagedRange, Headers, IndexWriter, Scanned, Scanner, Segment, Tail, names};
use std::path::PathBuf;
use std::sync::Arc;

/// What a walk has found so far.
struct Walk<'a> {
    opening: &'a Opening<'a>,
    path: PathBuf,
    file: FileRef,
    base: i64,
    bytes: u32,
    next: Next,
    writer: IndexWriter,
    /// One past the last record.
    walked_to: i64,
    damaged: Vec<DamagedRange>,
    /// The last damaged range ends at the offset of the batch that comes next.
    damage_is_open: bool,
    torn: Option<Torn>,
    /// From here on there are zeros: space that the writer had reserved.
    reserve: Option<u32>,
    /// From here on stands what the next segment has, too.
    stale: Option<u32>,
    /// The last bytes are no batches, and nothing that a crash of a writer leaves.
    ends_strangely: Option<String>,
}

/// Bytes that are no batch.
struct NoBatch {
    position: u64,
    /// A whole batch follows there.
    survivor: Option<u64>,
    fault: BatchFault,
}

/// Walks a segment batch by batch and builds its indexes anew, on disk too.
pub(super) fn walk(
    shared: &LogShared,
    opening: &Opening<'_>,
    base: i64,
    bytes: u32,
    next: Next,
    why: Option<&str>,
    report: &mut RecoveryReport,
) -> Result<Loaded> {
    let path = names::path(&opening.dir, base, names::LOG);
    let file = Segment::new(path.clone(), base, Vec::new()).file(&shared.open_files)?;
    let (index, writer) = IndexWriter::new(base, opening.config.index_interval_bytes);
    let mut walk = Walk {
        opening,
        path,
        file,
        base,
        bytes,
        next,
        writer,
        walked_to: base,
        damaged: Vec::new(),
        damage_is_open: false,
        torn: None,
        reserve: None,
        stale: None,
        ends_strangely: None,
    };
    walk.run()?;
    walk.find_hole_behind();
    walk.writer.seal();
    report.segments_walked += 1;
    let is_strange = walk.ends_strangely.is_some();
    if let Some(why) = why.filter(|_| !is_strange) {
        let segment = walk.path.display();
        tracing::warn!(partition = %opening.name, %segment, why, "index rebuilt");
        report.indexes_rebuilt.push((walk.path.clone(), why.to_owned()));
    }
    let lost_to = walk.lost_to();
    let mut entries_on_disk = (0, 0);
    if is_strange {
        walk.leave_to_others()?;
    } else {
        // If it is not the active one nobody writes them again.
        write_indexes(opening, base, &index, !next.is_active() || lost_to.is_some())?;
        entries_on_disk = (index.offset_entries(), index.time_entries());
    }
    let whole = walk.cut_stale()?;
    let tail = Tail { end_offset: walk.end_offset(lost_to, whole)?, bytes: whole };
    let left_alone = walk.left_alone();
    let segment = Segment::new(walk.path, base, walk.damaged);
    segment.trust_from(0);
    segment.set_max_timestamp(walk.writer.max_timestamp());
    segment.set_index(index);
    segment.publish_tail(tail);
    // Without a writer the segment is not appended to: another takes its place.
    let index = lost_to.is_none().then_some(walk.writer);
    let loaded = Loaded::whole(Arc::new(segment), index, entries_on_disk, tail);
    let has_reserve = walk.reserve.is_some();
    Ok(Loaded {
        torn: walk.torn,
        walked_to: Some(walk.walked_to),
        left_alone,
        has_reserve,
        ..loaded
    })
}

impl Walk<'_> {
    fn run(&mut self) -> Result<()> {
        let (base, bytes) = (self.base, u64::from(self.bytes));
        let mut scanner =
            Scanner::new(Arc::clone(&self.file), base, 0, base, bytes).up_to_reserve();
        loop {
            let before = scanner.next_offset();
            let found = match scanner.step().map_err(|e| Error::io("read", &self.path, e))? {
                Scanned::Batch { position, batch } => {
                    let header = &{ *batch.header() };
                    if let Some(next_offset) = self.misplaced(header, position, before)? {
                        let (file, behind) = (Arc::clone(&self.file), scanner.position());
                        scanner =
                            Scanner::new(file, base, behind, next_offset, bytes).up_to_reserve();
                        continue;
                    }
                    let position = u32::try_from(position).unwrap_or(u32::MAX);
                    // A write that failed and was cut back; the log went on in the next segment, but the cut
                    // did not reach the disk.
                    let goes_on = |next| header.base_offset >= next;
                    if self.opening.hosted.is_none() && self.next.base.is_some_and(goes_on) {
                        self.stale = Some(position);
                        return Ok(());
                    }
                    self.writer.on_batch(header, position);
                    self.walked_to = header.next_offset();
                    self.close_damage(header.base_offset);
                    continue;
                }
                Scanned::End => {
                    let position = scanner.position();
                    if position == bytes {
                        return Ok(());
                    }
                    let is_whole = match self.next.base {
                        // The power failed before the truncation of a sealed segment was synced.
                        Some(next) => before >= next,
                        None => before >= self.opening.mark() || !self.opening.knows_end(),
                    };
                    if is_whole {
                        let reserve = u32::try_from(position).ok();
                        match self.next.is_active() {
                            true => self.reserve = reserve,
                            false => self.stale = reserve,
                        }
                        return Ok(());
                    }
                    // Records were there.
                    NoBatch { position, survivor: None, fault: BatchFault::Magic(0) }
                }
                Scanned::Damage { position, end, fault } => {
                    NoBatch { position, survivor: Some(end), fault }
                }
                Scanned::TornTail { position, fault } => {
                    NoBatch { position, survivor: None, fault }
                }
            };
            let read = |e| Error::io("read", &self.path, e);
            if self.finds_bit_rot() && before >= self.opening.mark() {
                let end = end_of_flipped_batch(&self.file, found.position, bytes, before)
                    .map_err(read)?;
                end.into_iter().for_each(|end| self.opening.damaged_to.set(end));
            }
            let met =
                tail::classify(&self.file, found.position, bytes, before, self.finds_bit_rot())
                    .map_err(read)?;
            if let TailKind::OtherFormat(stretch) = met {
                scanner = Scanner::new(
                    Arc::clone(&self.file),
                    base,
                    stretch.end,
                    stretch.next_offset,
                    bytes,
                );
                self.other_format(found.position, before, &stretch);
            } else if self.no_batch(found, before, met == TailKind::Foreign) {
                return Ok(());
            }
        }
    }

    /// Only the logs of replicas are examined so closely: imported logs may have any offsets, and only a replica can be copied again.
    fn finds_bit_rot(&self) -> bool {
        self.opening.is_replica && self.opening.hosted.is_none()
    }

    /// Notes a batch as damaged if its base offset, which its CRC does not cover, is too high: what follows would fit only if the batch
    /// began at `before`. Returns the offset that follows. Otherwise the whole batches behind it would be cut.
    fn misplaced(
        &mut self,
        header: &BatchHeader,
        position: u64,
        before: i64,
    ) -> Result<Option<i64>> {
        if header.base_offset == before || !self.finds_bit_rot() {
            return Ok(None);
        }
        let end = position + header.total_bytes() as u64;
        let next = Headers::new(&self.file, self.bytes.into()).at(end);
        let next = next.map_err(|e| Error::io("read", &self.path, e))?.map(|next| next.base_offset);
        let follows = next.or(self.next.base).unwrap_or(self.opening.mark());
        if !(before + i64::from(header.last_offset_delta) + 1..header.next_offset())
            .contains(&follows)
        {
            return Ok(None);
        }
        self.close_damage(before);
        let fault = BatchFault::BaseOffset { expected: before, found: header.base_offset };
        self.damage(position, end, before, follows, fault);
        self.walked_to = follows;
        self.opening.damaged_to.set(follows);
        Ok(Some(follows))
    }

    /// Notes records of a message format that the engine does not read. They are a user's data, so they are never truncated.
    fn other_format(&mut self, position: u64, before: i64, stretch: &LegacyRange) {
        self.close_damage(before);
        self.damage(position, stretch.end, before, stretch.next_offset, stretch.fault());
        self.walked_to = stretch.next_offset;
        if stretch.end == u64::from(self.bytes) {
            self.ends_strangely = Some(stretch.fault().to_string());
        }
    }

    /// Classifies bytes that are no batch. Returns true if the log ends there.
    fn no_batch(&mut self, found: NoBatch, before: i64, is_foreign: bool) -> bool {
        let NoBatch { position, survivor, fault } = found;
        let (opening, mark, end) = (self.opening, self.opening.mark(), u64::from(self.bytes));
        // Where this engine wrote, a failed write may have left the middle of its records behind a shorter one.
        let may_be_hole = !is_foreign || opening.ours;
        let ends_at_hole = opening.ends_at_first_hole() && before >= mark && may_be_hole;
        // Without a crash there is no torn write.
        let is_kept =
            is_foreign || !opening.knows_mark() || opening.mode.is_closed() || opening.is_copied;
        if let Some(survivor) = survivor {
            // A power cut loses pages in any order: past the mark the first hole is the end.
            match ends_at_hole {
                true => self.torn = Some(Torn { position, fault, is_kept }),
                false => {
                    self.damage(position, survivor, before, before, fault);
                    self.damage_is_open = true;
                }
            }
            return ends_at_hole;
        }
        let last = self.damaged.last_mut().filter(|last| {
            last.position + last.length == position && matches!(last.fault, BatchFault::Magic(_))
        });
        if let (Some(last), None) = (last, self.next.base) {
            // The torn end of a log of another format is not ours to cut.
            last.length = end - last.position;
            self.ends_strangely = Some(last.fault.to_string());
            return true;
        }
        let past_mark = before >= mark || !opening.knows_end();
        match self.next.base {
            // The log goes on in the next segment, so this is damage, not a tail.
            Some(next) if !ends_at_hole => self.damage(position, end, before, next, fault),
            None if !past_mark => self.damage(position, end, before, mark, fault),
            None if is_foreign && position == 0 => {
                let next_offset = opening.known_end().max(before);
                self.damage(position, end, before, next_offset, fault);
                self.walked_to = next_offset;
                self.ends_strangely = Some("it does not begin with a record batch".to_owned());
            }
            _ => self.torn = Some(Torn { position, fault, is_kept }),
        }
        true
    }

    fn damage(&mut self, position: u64, end: u64, from: i64, to: i64, fault: BatchFault) {
        self.damaged.push(DamagedRange {
            path: self.path.clone(),
            position,
            length: end - position,
            offset: Offset(from),
            next_offset: Offset(to),
            fault,
        });
    }

    fn close_damage(&mut self, next_offset: i64) {
        if std::mem::take(&mut self.damage_is_open)
            && let Some(last) = self.damaged.last_mut()
        {
            last.next_offset = Offset(next_offset);
        }
    }

    /// Past the mark a segment that ends before the next one begins is the end of the log.
    fn find_hole_behind(&mut self) {
        let opening = self.opening;
        let continues = |next: i64| match opening.hosted {
            None => self.walked_to >= next,
            // Past what was told to be durable a host may have appended behind a truncation, whose deletions the
            // power cut undid.
            Some(_) => self.walked_to == next,
        };
        let is_damage = |next: i64| self.damaged.last().is_some_and(|d| d.next_offset.0 >= next);
        let hole = self.next.end().is_some_and(|next| !continues(next) && !is_damage(next));
        // A follower's log has gaps that no segment spans; then this one was synced before the next was made.
        let is_far = self.next.base.is_some_and(|next| next - self.base > RELATIVE_OFFSET_MAX);
        let hole = hole && opening.ours && !is_far;
        let ends = opening.ends_at_first_hole() && self.walked_to >= opening.mark();
        if ends && hole && self.torn.is_none() && self.ends_strangely.is_none() {
            // Its end is lost, down to a batch's edge: the segments behind it continue nothing.
            let fault = BatchFault::Truncated { needed: HEADER_BYTES, have: 0 };
            self.torn = Some(Torn { position: self.bytes.into(), fault, is_kept: false });
        }
    }

    /// The file ends before what was durable, or before what was there at a clean close: the rest of it is lost.
    fn lost_to(&self) -> Option<i64> {
        let is_last = self.next.is_active() && self.opening.hosted.is_none();
        let is_whole = self.torn.is_none() && self.ends_strangely.is_none();
        let lacks_end = is_last && is_whole && self.opening.lacks_end(self.walked_to);
        lacks_end.then(|| self.opening.mark())
    }

    /// Leaves the index files of a segment that others wrote as they are, if they are whole: after a crash they may not
    /// be, and who reads that format makes those anew that are missing.
    fn leave_to_others(&self) -> Result<()> {
        if self.opening.mode.is_closed() {
            return Ok(());
        }
        let disk = self.opening.open_files.disk();
        for suffix in [names::INDEX, names::TIME_INDEX] {
            remove(disk.as_ref(), &names::path(&self.opening.dir, self.base, suffix))?;
        }
        Ok(())
    }

    /// Gives how many bytes of the file count.
    fn cut_stale(&self) -> Result<u32> {
        let torn = self.torn.as_ref().map(|torn| torn.position);
        let whole = torn.map_or(self.bytes, |at| u32::try_from(at).unwrap_or(self.bytes));
        let whole = self.stale.or(self.reserve).unwrap_or(whole);
        if self.stale.is_some() {
            let disk = self.opening.open_files.disk().as_ref();
            if self.opening.mode.is_closed() || !self.opening.ours {
                keep_from(disk, &self.path, whole.into())?;
            }
            cut(disk, &self.path, whole.into())?;
        }
        Ok(whole)
    }

    /// Where the segment ends, after what is lost of it was noted.
    fn end_offset(&mut self, lost_to: Option<i64>, whole: u32) -> Result<i64> {
        let mut end_offset = match (&self.torn, self.next.end()) {
            (None, Some(next)) => next,
            _ => self.walked_to,
        };
        if let Some(mark) = lost_to {
            leave_trace(self.opening, self.walked_to)?;
            if self.damaged.last().is_none_or(|d| d.next_offset.0 < mark) {
                let fault = BatchFault::Empty;
                self.damage(whole.into(), whole.into(), self.walked_to, mark, fault);
            }
            end_offset = mark;
        }
        let to_end = |d: &DamagedRange| d.position + d.length >= whole.into();
        if !self.damaged.last().is_some_and(to_end) {
            self.damaged.extend(self.next.damage(self.opening, whole));
        }
        Ok(end_offset)
    }

    /// Why appends are refused, if it is the last segment.
    fn left_alone(&self) -> Option<Error> {
        let why = self.ends_strangely.as_ref().filter(|_| self.next.is_active())?;
        let reason = format!("{why}; the log is left as it is, and takes no appends");
        Some(Error::Format { path: self.path.clone(), reason })
    }
}
