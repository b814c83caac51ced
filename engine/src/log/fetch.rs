//! A fetch: finds the file ranges of whole batches from an offset on, in one or more segments. It takes no lock that a writer holds.
//!
//! A fetch loads the offsets, then the segment list, then a segment's tail: the writer publishes
//! them in the opposite order, so whatever offset a reader has seen, its bytes are there.

#![forbid(unsafe_code)]

use super::check::BatchRange;
use super::lease::{Lease, LeaseRange};
use super::offsets::OffsetSnapshot;
use super::point_read::locate_mapped;
use super::shared::LogShared;
use crate::error::{Error, Result};
use crate::format::BatchHeader;
use crate::offset::Offset;
use crate::segment::{Headers, Segment};
use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// Up to which offset a fetch reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Isolation {
    /// Up to the high watermark: what consumers may see.
    #[default]
    HighWatermark,
    /// Up to the log end offset: what followers fetch.
    LogEnd,
    /// Up to the last stable offset: what consumers may see that read committed transactions only.
    /// The records of [`Lease::aborted_transactions`] are among the bytes, and theirs to leave out.
    ReadCommitted,
}

/// How much a fetch reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchOptions {
    /// Most bytes, in whole batches; the first batch comes whole even if it is larger. 1 or more;
    /// default 1 MiB, as consumers' `max.partition.fetch.bytes`.
    pub max_bytes: u64,
    /// Up to which offset.
    pub isolation: Isolation,
    /// Whether bytes are checked before they go out.
    pub verify: Verify,
}

/// Whether a fetch checks the bytes it finds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Verify {
    /// CRC and size of every batch, once since the directory was opened: what was appended or
    /// recovered since is known to be whole, the rest is read once and remembered.
    #[default]
    Once,
    /// Only the headers at the ends of a lease, but in segments that are known to be damaged: for hosts whose readers check for themselves, and
    /// would rather find damage late than read cold bytes twice.
    Headers,
}

impl Default for FetchOptions {
    fn default() -> FetchOptions {
        FetchOptions {
            max_bytes: 1 << 20,
            isolation: Isolation::default(),
            verify: Verify::default(),
        }
    }
}

/// Whether a fetch may wait for the disk for long.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Blocking {
    Long,
    /// It ends with [`too_slow`] where it would read or rebuild an index, check many bytes, or wait for the disk.
    Short,
}

/// The error of a fetch that has no more time.
pub(super) fn too_slow() -> Error {
    Error::Timeout { what: "a fetch that must not wait for the disk" }
}

/// Turns the error of a non-blocking read, whose bytes are not in the page cache, into [`too_slow`].
fn as_would_block(error: Error) -> Error {
    match error {
        Error::Io { source, .. } if source.kind() == ErrorKind::WouldBlock => too_slow(),
        error => error,
    }
}

/// How much a fetch does for the bytes that it finds.
#[derive(Clone, Copy)]
struct Effort {
    verify: Verify,
    blocking: Blocking,
}

/// Entries of an offset index that lie further apart have one or two batches between them: with the usual interval of
/// 4 KiB the last one is larger than 2.
pub(super) const LARGE_BATCH_BYTES: u32 = 6 << 10;

/// A fetch that must not wait looks whether the end of a longer stretch is in memory, too.
const READ_AHEAD_BYTES: u64 = 32 << 10;

impl LogShared {
    /// Finds the bytes from `offset` on.
    pub(crate) fn fetch(
        &self,
        offset: i64,
        options: &FetchOptions,
        blocking: Blocking,
    ) -> Result<Lease> {
        self.note_read();
        self.with_segments(|segments| self.fetch_from(segments, offset, options, blocking))
            .inspect_err(|error| self.note_error(error))
    }

    fn fetch_from(
        &self,
        segments: &[Arc<Segment>],
        offset: i64,
        options: &FetchOptions,
        blocking: Blocking,
    ) -> Result<Lease> {
        let offsets = self.offsets.snapshot();
        let last_stable = self.offsets.last_stable().min(offsets.high_watermark);
        let limit = self.limit(options.isolation, &offsets);
        self.check_range(offset, &offsets, range_end(options.isolation, limit, &offsets))?;
        let mut lease = Lease {
            ranges: Vec::new(),
            from: offset,
            next_offset: offset,
            log_start: offsets.log_start,
            high_watermark: offsets.high_watermark,
            last_stable,
            log_end: offsets.log_end,
            aborted: Vec::new(),
            contents: OnceLock::new(),
        };
        let mut at = segments.partition_point(|s| s.base_offset() <= offset).saturating_sub(1);
        let mut budget = options.max_bytes;
        let effort = Effort { verify: options.verify, blocking };
        while lease.next_offset < limit {
            let Some(segment) = segments.get(at) else { break };
            let (from, end) = (lease.next_offset, segment.tail().end_offset);
            let found = self.range_in(segment, from, limit, budget, effort, &lease.ranges);
            match found.map_err(as_would_block) {
                Ok(Some((range, next_offset))) => {
                    budget = budget.saturating_sub(range.length.into());
                    let whole = range.position + range.length == segment.tail().bytes
                        && !segment.ends_in_damage();
                    lease.ranges.push(range);
                    lease.next_offset = next_offset;
                    if budget == 0 || !whole {
                        break;
                    }
                }
                // Nothing at or past the offset in this segment. A reader goes on behind the gap, or it would ask for
                // ever if the log ends with one.
                Ok(None) if lease.ranges.is_empty() => {
                    if end <= limit {
                        lease.next_offset = from.max(end);
                    }
                }
                Ok(None) => break,
                // What was found before is good; the next fetch meets the damage, or what takes long.
                Err(Error::Damaged { .. } | Error::Timeout { .. }) if !lease.ranges.is_empty() => {
                    break;
                }
                Err(error) => return Err(error),
            }
            at += 1;
        }
        if options.isolation == Isolation::ReadCommitted && !lease.is_empty() {
            lease.aborted = self.aborted(offset, lease.next_offset, blocking)?;
        }
        Ok(lease)
    }

    /// Refuses an offset that cannot be read from.
    pub(super) fn check_range(
        &self,
        offset: i64,
        offsets: &OffsetSnapshot,
        limit: i64,
    ) -> Result<()> {
        if (offsets.log_start..=limit).contains(&offset) {
            return Ok(());
        }
        if offset > offsets.log_end && offset <= self.cut_from.load(Ordering::Acquire) {
            return Err(Error::Truncated {
                partition: self.name.to_string(),
                offset: Offset(offset),
                log_end: Offset(offsets.log_end),
            });
        }
        Err(self.out_of_range(offset, offsets.log_start, limit))
    }

    /// Where reads end.
    pub(super) fn limit(&self, isolation: Isolation, offsets: &OffsetSnapshot) -> i64 {
        match isolation {
            Isolation::HighWatermark => offsets.high_watermark,
            Isolation::LogEnd => offsets.log_end,
            Isolation::ReadCommitted => self.offsets.last_stable().min(offsets.high_watermark),
        }
    }

    /// The range of `segment` from `offset` on, and the offset after it.
    fn range_in(
        &self,
        segment: &Arc<Segment>,
        offset: i64,
        limit: i64,
        budget: u64,
        effort: Effort,
        before: &[LeaseRange],
    ) -> Result<Option<(LeaseRange, i64)>> {
        if effort.blocking == Blocking::Short && segment.loaded_index().is_none() {
            return Err(too_slow());
        }
        let file = segment.file(&self.open_files)?;
        let tail = segment.tail();
        let only_cached = effort.blocking == Blocking::Short;
        let is_small = budget <= LARGE_BATCH_BYTES.into() && !only_cached;
        let mut located = is_small.then(|| locate_mapped(segment, &file, offset)).flatten();
        let mut headers = Headers::new(&file, tail.bytes.into()).only_cached(only_cached);
        if located.is_none() {
            located = self.locate(segment, &mut headers, offset)?;
        }
        let Some((start, first)) = located else { return Ok(None) };
        let first_end = start + first.total_bytes() as u64;
        // The first batch of a fetch comes whole; later segments only if they fit.
        if first_end - start > budget && !before.is_empty() {
            return Ok(None);
        }
        let mut end_max = u64::from(tail.bytes).min(first_end.max(start.saturating_add(budget)));
        if let Some(damage) = segment.damage_after(start) {
            end_max = end_max.min(damage.position);
        }
        let whole = end_max == u64::from(tail.bytes) && !segment.ends_in_damage();
        let (end, next_offset) = if whole && tail.end_offset <= limit {
            (end_max, tail.end_offset)
        } else if end_max == first_end && first.base_offset < limit {
            // Only the first fits, as for one who wants a single record: its header is read already.
            (first_end, first.next_offset())
        } else {
            self.last_whole_batch(segment, &mut headers, start, end_max, limit)?
        };
        drop(headers);
        if end == start {
            return Ok(None);
        }
        // The kernel reads ahead behind the headers, but not as far as this.
        if only_cached && end - start > READ_AHEAD_BYTES {
            let last = file.read_cached_at(&mut [0], end - 1);
            last.map_err(|e| Error::io("read", segment.path(), e))?;
        }
        let mut found = BatchRange { start, base_offset: first.base_offset, end, next_offset };
        if effort.verify == Verify::Once || segment.has_found_damage() {
            found = self.check(segment, &file, found, effort.blocking)?;
        }
        let BatchRange { end, next_offset, .. } = found;
        let (Ok(position), Ok(length)) = (u32::try_from(start), u32::try_from(end - start)) else {
            unreachable!("positions in a segment fit 31 bits")
        };
        let mut range = LeaseRange {
            segment: segment.lease(),
            file,
            position,
            length,
            log: Arc::clone(&self.lease_fence),
            last_batch: None,
            is_lent: AtomicBool::new(false),
        };
        self.lease_fence.check_cut(&range.segment, range.end())?;
        // After the lease is counted: a close either finds that, or is found here.
        if self.lease_fence.has_external_writer() {
            range.last_batch =
                Some(Arc::new(self.last_batch(segment, &range.file, range.end())?));
        }
        Ok(Some((range, next_offset)))
    }

    /// Position and header of the first batch whose last offset is at least `offset`.
    pub(super) fn locate(
        &self,
        segment: &Arc<Segment>,
        headers: &mut Headers<'_>,
        offset: i64,
    ) -> Result<Option<(u64, BatchHeader)>> {
        let relative = u32::try_from((offset - segment.base_offset()).max(0)).unwrap_or(u32::MAX);
        let (entry, after) = self.index(segment)?.entries_around(relative);
        if let Some(entry) = entry {
            let from = u64::from(entry.position);
            if let Some(after) = after {
                // Each large batch has an entry, of its last offset: what is looked for lies in the one after.
                if after.position.saturating_sub(entry.position) > LARGE_BATCH_BYTES
                    && let Some(header) = self.header_of(segment, headers, after)?
                    && header.base_offset <= offset
                {
                    let from = u64::from(after.position);
                    return segment.walk_to_offset(headers, from, Some(header), offset);
                }
                headers.read_to(from, after.position.into());
            }
            if let Some(header) = self.header_of(segment, headers, entry)? {
                return segment.walk_to_offset(headers, from, Some(header), offset);
            }
        }
        // Nothing before it, or an entry that is not true: the walk from the start finds it.
        segment.walk_to_offset(headers, 0, None, offset)
    }

    /// The header of the batch that starts where the entry says, at or before the entry's offset: then a walk
    /// from it misses nothing. None if there is no such batch: a flipped bit in an index file must cost time,
    /// not records.
    fn header_of(
        &self,
        segment: &Arc<Segment>,
        headers: &mut Headers<'_>,
        entry: crate::segment::OffsetEntry,
    ) -> Result<Option<BatchHeader>> {
        let offset = segment.base_offset() + i64::from(entry.relative_offset);
        match segment.header(headers, entry.position.into()) {
            Ok(header) => Ok(Some(header).filter(|header| header.base_offset <= offset)),
            Err(Error::Damaged { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The end of the last batch that ends at or before `end_max` and starts below offset `limit`,
    /// and the offset after it.
    fn last_whole_batch(
        &self,
        segment: &Arc<Segment>,
        headers: &mut Headers<'_>,
        start: u64,
        end_max: u64,
        limit: i64,
    ) -> Result<(u64, i64)> {
        let index = self.index(segment)?;
        let target = u32::try_from(end_max).unwrap_or(u32::MAX);
        let mut position = start;
        if let Some(entry) = index.entry_for_position(target) {
            let starts_below = segment.base_offset() + i64::from(entry.relative_offset) < limit;
            if starts_below && u64::from(entry.position) > start {
                position = entry.position.into();
            }
        }
        headers.read_to(position, end_max);
        let mut found = None;
        while position < end_max {
            let header = match segment.header(headers, position) {
                // As above: if it was an entry that led astray, walk from the start of the lease.
                Err(Error::Damaged { .. }) if found.is_none() && position > start => {
                    position = start;
                    continue;
                }
                // The lease ends before the damage; the next fetch meets it.
                Err(Error::Damaged { .. }) if found.is_some() => break,
                header => header?,
            };
            let end = position + header.total_bytes() as u64;
            if end > end_max || header.base_offset >= limit {
                if found.is_none() && position > start && header.base_offset <= limit {
                    // What is before it ends where it begins, and no offset is between: if a compaction left some
                    // out, there is nothing to be read of them.
                    found = Some((position, header.base_offset));
                }
                break;
            }
            found = Some((end, header.next_offset()));
            position = end;
        }
        // A batch that begins at `position` and does not fit ends the lease there.
        match found {
            Some(found) => Ok(found),
            None if position > start => {
                let (end, next) = self.last_before(segment, headers, start, position)?;
                Ok((end, next))
            }
            None => Ok((start, limit)),
        }
    }

    /// The batch that ends exactly at `position`, found from the entry before it.
    pub(super) fn last_before(
        &self,
        segment: &Arc<Segment>,
        headers: &mut Headers<'_>,
        start: u64,
        position: u64,
    ) -> Result<(u64, i64)> {
        let before = u32::try_from(position - 1).unwrap_or(u32::MAX);
        let entry = self.index(segment)?.entry_for_position(before);
        let mut at = entry.map_or(start, |e| u64::from(e.position).max(start));
        loop {
            let header = segment.header(headers, at)?;
            let end = at + header.total_bytes() as u64;
            if end >= position {
                return Ok((end.min(position), header.next_offset()));
            }
            at = end;
        }
    }
}

/// The greatest offset that may be asked for. A transaction that is open before a consumer's offset
/// makes it wait; it has not read past an end.
pub(super) fn range_end(isolation: Isolation, limit: i64, offsets: &OffsetSnapshot) -> i64 {
    match isolation {
        Isolation::ReadCommitted => offsets.log_end,
        Isolation::HighWatermark | Isolation::LogEnd => limit,
    }
}
