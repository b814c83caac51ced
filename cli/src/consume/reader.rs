//! Prints the records of partitions. From a damaged partition it prints all whole records.

#![forbid(unsafe_code)]

use super::delivery::DeliveryTracker;
use super::format::Printer;
use crate::failure::Failure;
use crate::progress::Progress;
use crate::stop;
use loglane::format::{Batch, BatchFault};
use loglane::inspect::{LogWalk, Step};
use loglane::{Error, FetchOptions, Lease, Offset, PartitionView, inspect};
use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

/// Bytes of one fetch.
const FETCH_BYTES: u64 = 4 << 20;

const MISSING: &str = "the records that stood here are missing";

pub(super) struct Reader<'a> {
    pub(super) printer: Printer<'a>,
    /// The number of records that may still be printed.
    pub(super) left: u64,
    /// The next offset, if the last record was inside a batch.
    pub(super) stopped_at: Option<i64>,
    pub(super) damaged: bool,
    /// The position of bytes that were no batch at the first try. A writer may have truncated the log meanwhile, so
    /// there is a second try.
    pub(super) suspect: Option<i64>,
    /// For a group: the records that the reader of the output may not have taken yet.
    pub(super) taken: Option<DeliveryTracker>,
    pub(super) buffer: Vec<u8>,
}

impl Reader<'_> {
    /// Prints all records from `next` on, until `pause`. Returns true if there were any.
    pub(super) fn read(
        &mut self,
        partition: &PartitionView,
        next: &mut i64,
        progress: &mut Progress,
        pause: Option<Instant>,
    ) -> Result<bool, Failure> {
        let options = FetchOptions { max_bytes: FETCH_BYTES, ..FetchOptions::default() };
        let mut any = false;
        while self.left > 0 && *next < partition.log_end_offset().0 && !stop::requested() {
            if any && pause.is_some_and(|pause| Instant::now() >= pause) {
                break;
            }
            match partition.fetch(Offset(*next), &options).and_then(|lease| self.load(lease)) {
                Ok(lease) => {
                    progress.add(lease.bytes());
                    let (before, suspect) = (*next, self.suspect);
                    *next = self.lease(partition, &lease, *next)?;
                    if *next <= before && self.suspect == suspect {
                        break;
                    }
                }
                Err(Error::Damaged { path, position, next_offset, fault, .. }) => {
                    let fault = match fault {
                        BatchFault::Empty => MISSING.into(),
                        fault => fault.to_string(),
                    };
                    self.salvage(partition, &path, next, next_offset.0, (position, fault))?;
                }
                // The writer has cut the log, or deleted the segment, since the fetch: the next one tells what is there.
                Err(Error::Truncated { .. }) => continue,
                // Retention has deleted the record meanwhile.
                Err(Error::OffsetOutOfRange { log_start, .. }) if log_start.0 > *next => {
                    self.went(partition, *next, log_start.0);
                    *next = log_start.0;
                }
                Err(error) => return Err(error.into()),
            }
            any = true;
        }
        Ok(any)
    }

    /// Prints the whole batches of a segment that is too damaged for a fetch.
    fn salvage(
        &mut self,
        partition: &PartitionView,
        path: &Path,
        next: &mut i64,
        segment_end: i64,
        found: (u64, String),
    ) -> Result<(), Failure> {
        let (start, end) = (*next, partition.log_end_offset().0);
        let partition_index = partition.name().partition();
        let mut damage: Option<(u64, String)> = None;
        let mut is_told = false;
        let mut walk = match LogWalk::open(path) {
            // The segment itself is missing.
            Err(Error::NotFound { .. }) => None,
            walk => Some(walk?),
        };
        while let Some(step) = walk.as_mut().map_or(Ok(None), LogWalk::step)? {
            match step {
                Step::Batch { position, batch } => {
                    let header = batch.header();
                    if header.base_offset >= end {
                        break;
                    }
                    // Damage below the first offset does not concern this consumer.
                    if let Some((position, fault)) = damage.take()
                        && header.base_offset > *next
                    {
                        self.report(path, position, *next, header.base_offset, &fault);
                        is_told = true;
                    }
                    if header.last_offset() < *next {
                        continue;
                    }
                    let from = *next;
                    *next = header.next_offset();
                    match self.batch(partition_index, &batch, start) {
                        Ok(()) if self.left == 0 => return Ok(()),
                        Ok(()) => {}
                        Err(BatchError::Failure(failure)) => return Err(failure),
                        Err(BatchError::Fault(fault)) => {
                            self.report(path, position, from, *next, &fault)
                        }
                    }
                }
                Step::Damage { position, fault, .. } | Step::TornTail { position, fault, .. } => {
                    damage = Some((position, fault.to_string()));
                }
            }
        }
        let after = segment_end.min(end).max(*next).max(start + 1);
        // There may be a gap in the offsets without damaged bytes.
        if let Some((position, fault)) = damage.or((!is_told).then_some(found))
            && after > *next
        {
            self.report(path, position, *next, after, &fault);
        }
        *next = after;
        Ok(())
    }

    /// Reads the bytes of a lease into the buffer.
    fn load(&mut self, lease: Lease) -> loglane::Result<Lease> {
        self.buffer.resize(usize::try_from(lease.bytes()).unwrap_or_default(), 0);
        lease.copy(0, &mut self.buffer)?;
        Ok(lease)
    }

    /// Prints the records of the lease that was loaded; gives the offset to go on from.
    fn lease(
        &mut self,
        partition: &PartitionView,
        lease: &Lease,
        start: i64,
    ) -> Result<i64, Failure> {
        let mut next = start;
        let buffer = std::mem::take(&mut self.buffer);
        let mut rest = &buffer[..];
        for range in lease.ranges() {
            let bytes = rest.split_off(..range.length() as usize).unwrap_or_default();
            let place = (range.path(), u64::from(range.position().0));
            let went_on = self.range(partition, place, bytes, start, &mut next)?;
            if !went_on || self.left == 0 {
                self.buffer = buffer;
                return Ok(next);
            }
        }
        self.buffer = buffer;
        Ok(next.max(lease.next_offset().0))
    }

    /// Prints the batches of one range; false if `next` is now somewhere past the range.
    fn range(
        &mut self,
        partition: &PartitionView,
        (path, position): (&Path, u64),
        bytes: &[u8],
        start: i64,
        next: &mut i64,
    ) -> Result<bool, Failure> {
        let mut at = 0;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let here = position + at as u64;
            let fault = match Batch::check(rest) {
                Ok(batch) => {
                    at += batch.bytes().len();
                    let from = *next;
                    *next = batch.header().next_offset();
                    match self.batch(partition.name().partition(), &batch, start) {
                        Ok(()) if self.left == 0 => return Ok(true),
                        Ok(()) => continue,
                        Err(BatchError::Failure(failure)) => return Err(failure),
                        Err(BatchError::Fault(fault)) => {
                            self.report(path, here, from, *next, &fault);
                            continue;
                        }
                    }
                }
                Err(fault) => fault,
            };
            if self.suspect != Some(*next) {
                self.suspect = Some(*next);
                return Ok(false);
            }
            let survivor = inspect::next_whole_batch(path, here + 1, Offset(*next))?;
            let Some((survivor, offset)) = survivor else {
                self.report(path, here, *next, *next, &fault.to_string());
                return Ok(true);
            };
            self.report(path, here, *next, offset.0, &fault.to_string());
            *next = offset.0;
            let ahead = usize::try_from(survivor - position).unwrap_or(usize::MAX);
            if ahead >= bytes.len() {
                return Ok(false);
            }
            at = ahead;
        }
        Ok(true)
    }

    /// Prints the records of one batch from `start` on.
    fn batch(&mut self, partition: u32, batch: &Batch<'_>, start: i64) -> Result<(), BatchError> {
        if batch.header().attributes.is_control() {
            return Ok(());
        }
        let decoded = batch.decode().map_err(|fault| BatchError::Fault(fault.to_string()))?;
        for record in decoded.records() {
            let record = record.map_err(|fault| BatchError::Fault(fault.to_string()))?;
            if record.offset < start {
                continue;
            }
            if let Some(taken) = &mut self.taken {
                taken.begin(partition, record.offset);
            }
            self.printer.record(partition, &record).map_err(|e| BatchError::Failure(e.into()))?;
            if let Some(taken) = &mut self.taken {
                taken.end(self.printer.out);
            }
            self.left -= 1;
            if self.left == 0 {
                self.stopped_at = Some(record.offset + 1);
                break;
            }
        }
        Ok(())
    }

    /// Reports that records were deleted before they were read.
    pub(super) fn went(&mut self, partition: &PartitionView, from: i64, to: i64) {
        let _ = self.printer.out.flush();
        let name = partition.name();
        let line = format!("{name}: offsets {from} to {} are deleted; goes on at {to}", to - 1);
        let _ = writeln!(io::stderr(), "{line}");
    }

    /// Reports records from `from` on that are missing below the log start, because their files are gone. Returns false
    /// if there are none.
    pub(super) fn lost(&mut self, partition: &PartitionView, from: i64, log_start: i64) -> bool {
        let mut any = false;
        // If no segment is left, only the report of the open has them.
        for lost in &partition.report().damaged {
            let (first, next) = (lost.offset.0.max(from), lost.next_offset.0);
            if first < next && next <= log_start {
                self.report(&lost.path, lost.position, first, next, MISSING);
                any = true;
            }
        }
        any
    }

    pub(super) fn report(&mut self, path: &Path, position: u64, from: i64, to: i64, fault: &str) {
        self.damaged = true;
        // If stdout and stderr go to the same file, earlier records come before this message.
        let _ = self.printer.out.flush();
        let path = path.display();
        let line = format!(
            "damage: {path} at byte {position}: {fault}; offsets {from} to {to} (exclusive) are skipped"
        );
        let _ = writeln!(io::stderr(), "{line}");
    }
}

/// The reason why a batch was not printed to its end.
enum BatchError {
    Fault(String),
    Failure(Failure),
}
