//! Point reads: one record by its offset from a mapped segment, without reading and checking its whole batch.

#![forbid(unsafe_code)]

use super::fetch::LARGE_BATCH_BYTES;
use super::{Isolation, Lease, LogShared};
use crate::format::{BatchHeader, Codec, HEADER_BYTES, record_at};
use crate::io::{FileRef, prefetch};
use crate::segment::OffsetEntry;
use crate::segment::Segment;

/// A larger batch is read by a fetch.
const BATCH_BYTES: u32 = 64 << 10;
/// So is a record if more lies between the entries of the index.
const SCAN_BYTES_MAX: usize = 256 << 10;
/// Most records that are touched ahead.
const TOUCHED: u32 = 32;
/// Most bytes of the wanted record that are asked for ahead.
const RECORD_BYTES: u32 = 2 << 10;

/// What is shown of a record: the header of its batch, which one of the batch it is, and its bytes as they are stored. It only copies
/// them, and the copy counts only if the call gives `Some`: the disk may lose a page meanwhile, which then reads as zeros.
pub(crate) type RecordVisitor<'a> = &'a mut dyn FnMut(&BatchHeader, i32, &[u8]);

impl LogShared {
    /// Shows the record at an offset, and gives where such reads end now. `None` if that needs more than a read from memory: its segment is
    /// not in memory, its batch was not checked yet or is compressed, or there is no such record. A fetch tells then.
    pub(crate) fn look_up(
        &self,
        offset: i64,
        isolation: Isolation,
        see: RecordVisitor<'_>,
    ) -> Option<i64> {
        self.note_read();
        let offsets = self.offsets.snapshot();
        let limit = self.limit(isolation, &offsets);
        if offset < offsets.log_start || offset >= limit {
            return None;
        }
        // It changes after the list has, and before names do.
        let swaps = self.cleaned.swaps();
        let segments = self.segments.load();
        let at = segments.partition_point(|segment| segment.base_offset() <= offset);
        let segment = segments.get(at.checked_sub(1)?)?;
        let file = segment.file(&self.open_files).ok()?;
        if !file.has_cheap_reads() || segment.has_damage() || swaps != self.cleaned.swaps() {
            return None;
        }
        look_at_batch(segment, &file, offset, |position, header, batch| {
            let is_plain = header.attributes.codec() == Ok(Codec::None)
                && !header.attributes.is_control()
                && !(isolation == Isolation::ReadCommitted && header.attributes.is_transactional());
            let end = position.checked_add(batch.len().try_into().ok()?)?;
            if !is_plain || segment.unchecked(position, end).is_some() {
                return None;
            }
            let (number, record) = record_at(batch, header, offset)?;
            see(header, number, record);
            Some(limit)
        })
    }
}

/// Position and header of the batch with this offset, if one look at a mapped segment finds it.
pub(super) fn locate_mapped(
    segment: &Segment,
    file: &FileRef,
    offset: i64,
) -> Option<(u64, BatchHeader)> {
    if !file.has_cheap_reads() || segment.has_damage() {
        return None;
    }
    let end_offset = segment.tail().end_offset;
    look_at_batch(segment, file, offset, |position, header, _| {
        let is_inside =
            header.base_offset >= segment.base_offset() && header.last_offset() < end_offset;
        is_inside.then_some((position.into(), *header))
    })
}

/// Shows `see` the position, the header and the bytes of the batch with this offset. `None` if it is large, or not in memory.
#[inline]
fn look_at_batch<T>(
    segment: &Segment,
    file: &FileRef,
    offset: i64,
    mut see: impl FnMut(u32, &BatchHeader, &[u8]) -> Option<T>,
) -> Option<T> {
    let relative = u32::try_from(offset - segment.base_offset()).ok()?;
    let (before, after) = segment.loaded_index()?.entries_around(relative);
    let tail = segment.tail().bytes;
    let ahead =
        before.zip(after).map(|(before, after)| PositionEstimate::new(before, after, relative));
    let from = ahead.as_ref().map(|ahead| ahead.from).or(before.map(|entry| entry.position));
    let from = from.unwrap_or(0);
    // The batch is that of the entry after the offset at the latest.
    let to = after.map_or(tail, |entry| tail.min(entry.position.saturating_add(BATCH_BYTES)));
    let length = usize::try_from(to.checked_sub(from)?).ok()?;
    if length > SCAN_BYTES_MAX {
        return None;
    }
    let mut found = None;
    let is_whole = file.look(from.into(), length, &mut |bytes| {
        if let Some(ahead) = &ahead {
            ahead.touch(bytes);
        }
        found = find(bytes, offset).and_then(|(start, header)| {
            let batch = bytes.get(start..start + header.total_bytes())?;
            see(u32::try_from(start).ok()?.checked_add(from)?, &header, batch)
        });
    });
    found.filter(|_| is_whole)
}

impl Lease {
    /// Shows the record that the fetch was asked for, as [`LogShared::look_up`] does. `None` if that needs more than a read from memory.
    pub(crate) fn read_first_mapped(&self, see: RecordVisitor<'_>) -> Option<()> {
        let range = self.ranges.first().filter(|range| range.file.has_cheap_reads())?;
        let (segment, length) = (range.segment.segment(), range.length.min(BATCH_BYTES));
        if segment.has_damage()
            || segment.unchecked(range.position, range.position + length).is_some()
        {
            return None;
        }
        let mut show = |bytes: &[u8]| {
            let header = BatchHeader::read(bytes).ok()?;
            if header.attributes.codec() != Ok(Codec::None) || !header.is_visible(&self.aborted) {
                return None;
            }
            let batch = bytes.get(..header.total_bytes())?;

            let (number, record) = record_at(batch, &header, self.from)?;
            see(&header, number, record);
            Some(())
        };
        let mut shown = None;
        let is_whole = range
            .file
            .look(range.position.into(), length as usize, &mut |bytes| shown = show(bytes));
        shown.filter(|()| is_whole)
    }
}

/// Where the batch with an offset is, in bytes that begin with a batch.
fn find(bytes: &[u8], offset: i64) -> Option<(usize, BatchHeader)> {
    let mut at = 0;
    loop {
        let header = BatchHeader::read(bytes.get(at..)?).ok()?;
        if header.base_offset > offset {
            return None;
        }
        if header.last_offset() >= offset {
            return Some((at, header));
        }
        at += header.total_bytes();
    }
}

/// What two entries of the index say of a record between them, if all are as long.
struct PositionEstimate {
    /// Where the walk to it begins.
    from: u32,
    /// Bytes of a record, and how many lie before it.
    each: u32,
    before: u32,
}

impl PositionEstimate {
    fn new(before: OffsetEntry, after: OffsetEntry, relative: u32) -> PositionEstimate {
        let bytes = after.position.saturating_sub(before.position);
        let records = after.relative_offset.saturating_sub(before.relative_offset).max(1);
        let (each, since) = (bytes / records, relative.saturating_sub(before.relative_offset));
        match (bytes > LARGE_BATCH_BYTES, since) {
            (false, _) => PositionEstimate { from: before.position, each, before: since },
            // Each large batch has an entry, of its last offset.
            (true, 0) => PositionEstimate { from: before.position, each, before: records - 1 },
            (true, _) => PositionEstimate { from: after.position, each, before: since - 1 },
        }
    }

    /// Where a record should begin, or the header before it.
    fn start_of(&self, number: u32) -> usize {
        number as usize * self.each as usize
    }

    /// Asks for the start of each record, up to the wanted one. The walk over them then waits for memory once, and not for
    /// each: where the next one is stands in the one before.
    fn touch(&self, bytes: &[u8]) {
        for number in 0..=self.before.min(TOUCHED) {
            // A header, and the lengths in the first record behind it.
            prefetch(bytes.as_ptr().wrapping_add(self.start_of(number)), HEADER_BYTES + 8);
        }
        let record = bytes.as_ptr().wrapping_add(self.start_of(self.before));
        prefetch(record, self.each.min(RECORD_BYTES) as usize);
    }
}
