//! Finds the batches for a share consumer, and acquires their records (Kafka's `SharePartition`). It reads only the headers of batches: the records
//! go out by sendfile.

#![forbid(unsafe_code)]

use super::in_flight::InFlightRecords;
use crate::configs::QueueRules;
use loglane::format::{BatchHeader, HEADER_BYTES};
use loglane::{Error, FetchOptions, Isolation, Lease, Offset, Partition};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_fetch_response::AcquiredRecords;
use std::ops::Range;

/// A consumer gets at most this much of a partition at a time, or one larger batch.
const BYTES_MAX: u64 = 1 << 20;

/// What a consumer asks for.
#[derive(Clone, Copy)]
pub(crate) struct AcquireLimits {
    pub(crate) records: i64,
    pub(crate) bytes: u64,
    /// The response lists the records in ranges of whole batches, each with at least this many.
    pub(crate) range_records: i64,
    /// It gets no more records than it has asked for, even if their batch has more.
    pub(crate) is_strict: bool,
    /// This thread may wait for the disk.
    pub(crate) may_wait: bool,
}

pub(crate) enum Acquired {
    Records(Lease, Vec<AcquiredRecords>),
    Nothing,
    /// The records are not in memory, and this thread must not wait.
    OnDisk,
}

/// What a share partition has for a request that waits for some bytes.
pub(crate) enum Availability {
    Nothing,
    /// The log has only this many bytes from the first available offset on.
    Few((Partition, Offset), u64),
    Enough,
}

/// Batches that were found without the lock of their share partition.
pub(super) struct FetchedBatches {
    lease: Lease,
    /// The offsets that the consumer gets, as far as they are still free.
    ranges: Vec<Range<i64>>,
    /// The offsets that have nothing for consumers.
    skipped: Vec<Range<i64>>,
}

/// The offset up to which a group reads.
pub(super) fn end_of(log: &Partition, rules: &QueueRules) -> i64 {
    match rules.isolation {
        Isolation::ReadCommitted => log.last_stable_offset().min(log.high_watermark()).0,
        _ => log.high_watermark().0,
    }
}

/// Measures the log from an offset on, without waiting for the disk. Records that are not in memory or in an older segment count as enough. So do
/// those that cannot be read: the attempt to take them says why.
pub(super) fn measure(
    log: Partition,
    from: i64,
    bytes_min: u64,
    rules: &QueueRules,
) -> Availability {
    let end = end_of(&log, rules);
    if from >= end {
        return Availability::Nothing;
    }
    let options = FetchOptions {
        max_bytes: bytes_min,
        isolation: rules.isolation,
        ..FetchOptions::default()
    };
    match log.try_fetch(Offset(from), &options) {
        Ok(Some(lease)) if lease.next_offset().0 >= end => {
            Availability::Few((log, Offset(from)), lease.bytes())
        }
        _ => Availability::Enough,
    }
}

/// Finds the batches that have these offsets. `None` if that would wait for the disk, and must not.
pub(super) fn find(
    log: &Partition,
    offsets: Range<i64>,
    limits: AcquireLimits,
    isolation: Isolation,
) -> Result<Option<FetchedBatches>, Error> {
    let fetch = |max_bytes: u64| {
        let (from, options) = (
            Offset(offsets.start),
            FetchOptions { max_bytes: max_bytes.max(1), isolation, ..FetchOptions::default() },
        );
        match limits.may_wait {
            true => {
                log.fetch(from, &options).and_then(|lease| lease.read_ahead().map(|()| Some(lease)))
            }
            false => log.try_fetch(from, &options),
        }
    };
    let Some(mut lease) = fetch(limits.bytes.min(BYTES_MAX))? else { return Ok(None) };
    let (mut position, mut next, mut skipped) = (0, offsets.start, Vec::new());
    let (mut ranges, mut from) = (Vec::new(), offsets.start);
    while position < lease.bytes() && next < offsets.end {
        if !limits.is_strict && next - from >= limits.range_records {
            ranges.push(std::mem::replace(&mut from, next)..next);
        }
        let mut bytes = [0; HEADER_BYTES];
        lease.copy(position, &mut bytes)?;
        let header = BatchHeader::read(&bytes).map_err(|fault| Error::InvalidBatch {
            partition: log.name().to_string(),
            position: 0,
            fault,
        })?;
        // As with Kafka, a consumer gets the markers of transactions too, and acknowledges them as gaps.
        let is_wanted =
            header.attributes.is_control() || header.is_visible(lease.aborted_transactions());
        let has_work = header.record_count > 0 && is_wanted;
        skipped.extend(
            Some(next..if has_work { header.base_offset } else { header.next_offset() })
                .filter(|gap| !gap.is_empty()),
        );
        (position, next) = (position + header.total_bytes() as u64, header.next_offset());
    }
    if position < lease.bytes() {
        let Some(shorter) = fetch(position)? else { return Ok(None) };
        lease = shorter;
    } else {
        skipped.push(next..lease.next_offset().0);
    }
    // A consumer takes a locked offset without a record for a gap, so it must get none that the lease does not cover.
    let end =
        next.min(lease.next_offset().0).min(if limits.is_strict { offsets.end } else { i64::MAX });
    ranges.push(from..end);
    ranges.iter_mut().for_each(|range| range.end = range.end.min(end));
    ranges.retain(|range| !range.is_empty());
    Ok(Some(FetchedBatches { lease, ranges, skipped }))
}

impl FetchedBatches {
    pub(super) fn lock(
        self,
        in_flight: &mut InFlightRecords,
        member_id: &StrBytes,
        until_ms: i64,
    ) -> Acquired {
        self.skipped.into_iter().for_each(|offsets| in_flight.skip(offsets));
        let locked: Vec<_> = self
            .ranges
            .into_iter()
            .flat_map(|range| in_flight.lock(range, member_id, until_ms))
            .collect();
        if locked.is_empty() { Acquired::Nothing } else { Acquired::Records(self.lease, locked) }
    }
}
