//! Which records of a batch stay, and what is written in the batch's place (Kafka `Cleaner.cleanInto`
//! and `MemoryRecords.filterTo`).
//!
//! A record stays if it is past the end of the map, or the newest of its key and no tombstone whose
//! time is over. A tombstone's time begins when it is first seen here: its batch gets a delete
//! horizon, `delete_retention_ms` from now, in the place of its base timestamp. A transaction's marker
//! gets one when none of its records is left.

#![forbid(unsafe_code)]

use super::dead::{HeaderDigests, LatestOffsets};
use super::map::{KeyHash, OffsetMap};
use super::transactions::{CleanedTransactions, History};
use crate::format::{Batch, BatchFault, BatchHeader, Record, RetainedRecord, Rewriter};
use crate::planted::{Bug, planted};

/// What decides about batches.
pub(super) struct Filter<'a> {
    pub(super) map: &'a OffsetMap,
    pub(super) walked: &'a HeaderDigests,
    pub(super) newest: &'a LatestOffsets,
    pub(super) history: &'a History,
    /// Unix ms.
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: u64,
    /// Where the cleanable part of the log ends: the batch that ends there stays, if need be without
    /// records, so that the log ends where it ended.
    pub(super) upper_bound: i64,
    pub(super) rewriter: Rewriter,
    /// Of the batch at hand.
    pub(super) hashes: Vec<Option<KeyHash>>,
    pub(super) records_read: u64,
    pub(super) records_kept: u64,
}

/// What the filter has done with a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum BatchOutcome {
    /// Written as it was.
    Same,
    /// Written with fewer records, or with a delete horizon.
    Changed,
    /// Not written.
    Gone,
}

impl Filter<'_> {
    /// Appends to `out` what stays of the batch.
    ///
    /// # Errors
    /// What is wrong with its records; `out` is as it was.
    pub(super) fn apply(
        &mut self,
        batch: &Batch<'_>,
        cleaned: &mut CleanedTransactions<'_>,
        out: &mut Vec<u8>,
    ) -> Result<BatchOutcome, BatchFault> {
        let header = batch.header();
        let control = header.attributes.is_control();
        let can_discard = cleaned.on_batch(batch)?;
        let horizon = header.attributes.has_delete_horizon().then_some(header.base_timestamp);
        let is_over = horizon.is_some_and(|horizon| horizon <= self.now_ms);
        let discard = can_discard && (!control || is_over);
        self.records_read += u64::try_from(header.record_count).unwrap_or(0);
        if discard {
            return Ok(self.emptied(header, out));
        }
        let decoded = batch.decode()?;
        let mut kept: Vec<RetainedRecord<'_>> = Vec::with_capacity(room_for(header));
        let mut records = decoded.records();
        self.hashes.clear();
        while let Some(next) = records.next_with_bytes() {
            let (record, bytes) = next?;
            // Only a partition that was not compacted before can hold records without a key.
            self.hashes.push(record.key.map(|key| self.map.hash(key)));
            kept.push((record, bytes));
        }
        self.hashes.iter().flatten().for_each(|hash| self.map.touch(*hash));
        if !control {
            let mut hashes = self.hashes.iter().copied();
            kept.retain(|(record, _)| {
                let hash = hashes.next().flatten();
                self.stays(record, hash, horizon)
            });
        }
        let tombstones = kept.iter().any(|(record, _)| record.value.is_none());
        if kept.is_empty() {
            return Ok(self.emptied(header, out));
        }
        self.records_kept += kept.len() as u64;
        let starts_horizon = (tombstones || (control && can_discard)) && horizon.is_none();
        if !starts_horizon && i32::try_from(kept.len()) == Ok(header.record_count) {
            out.extend_from_slice(batch.bytes());
            return Ok(BatchOutcome::Same);
        }
        let horizon = match starts_horizon {
            true => Some(self.now_ms.saturating_add_unsigned(self.delete_retention_ms)),
            false => horizon,
        };
        let start = out.len();
        let rewritten = self.rewriter.rewrite(header, &kept, horizon, out);
        if rewritten.is_err() {
            out.truncate(start);
        }
        rewritten.map(|()| BatchOutcome::Changed)
    }

    /// As [`Filter::apply`], for a data batch of which it is known that no record stays.
    pub(super) fn pass_over(
        &mut self,
        header: &BatchHeader,
        cleaned: &mut CleanedTransactions<'_>,
        out: &mut Vec<u8>,
    ) -> BatchOutcome {
        cleaned.on_data(header);
        self.records_read += u64::try_from(header.record_count).unwrap_or(0);
        self.emptied(header, out)
    }

    fn stays(&self, record: &Record<'_>, hash: Option<KeyHash>, horizon: Option<i64>) -> bool {
        if record.offset > self.map.latest_offset() {
            return true;
        }
        let Some(hash) = hash else { return false };
        let newest = self.map.get(hash).is_none_or(|newest| record.offset >= newest);
        let in_time = match planted(Bug::TombstonesAtOnce) {
            true => false,
            false => horizon.is_none_or(|horizon| self.now_ms < horizon),
        };
        newest && (record.value.is_some() || in_time)
    }

    fn emptied(&self, header: &BatchHeader, out: &mut Vec<u8>) -> BatchOutcome {
        let stays = header.next_offset() == self.upper_bound
            || (header.producer_id >= 0 && self.history.is_last_of_producer(header));
        if !stays {
            return BatchOutcome::Gone;
        }
        let start = out.len();
        match Rewriter::empty(header, out) {
            Ok(()) => BatchOutcome::Changed,
            Err(_) => {
                out.truncate(start);
                BatchOutcome::Gone
            }
        }
    }
}

/// Records that a batch says it has, as far as that is to be believed before it is read.
fn room_for(header: &BatchHeader) -> usize {
    const RECORDS: usize = 4096;
    usize::try_from(header.record_count).unwrap_or(0).min(RECORDS)
}
