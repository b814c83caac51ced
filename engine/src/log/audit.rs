//! Checks the two fields of a batch header that its CRC does not cover: the base offset and the leader epoch.
//!
//! A walk takes a base offset that is too high for a gap, and notices only at the next batch. It never looks at the leader epoch.
//! Both can be compared with the rest of the log, but imported logs may have any offsets and epochs. So only the scrubber of a
//! replica does this.

#![forbid(unsafe_code)]

use super::{Epochs, LogShared};
use crate::error::Result;
use crate::format::{BatchFault, BatchHeader};
use crate::offset::Offset;
use crate::segment::{DamagedRange, Segment, Tail};
use std::sync::Arc;

/// Follows the walk over one segment.
pub(super) struct Audit<'a> {
    segment: &'a Arc<Segment>,
    epochs: Arc<Epochs>,
    log_start: i64,
    last: Option<AuditedBatch>,
    /// No offset is missing before the last batch.
    is_dense: bool,
    found: Option<DamagedRange>,
}

struct AuditedBatch {
    position: u64,
    header: BatchHeader,
    /// The offset behind the batch before it.
    follows: i64,
    /// The epoch that the log's list has for it, if that is not its own.
    other_epoch: Option<i32>,
    /// The batch before it has the epoch that the list has.
    follows_listed: bool,
}

impl<'a> Audit<'a> {
    pub(super) fn new(log: &LogShared, segment: &'a Arc<Segment>) -> Audit<'a> {
        let (epochs, log_start) = (log.epochs.load_full(), log.offsets.log_start());
        Audit { segment, epochs, log_start, last: None, is_dense: true, found: None }
    }

    /// A batch below the log start may have any epoch: a follower that has truncated to its log start takes the new leader's
    /// batches, whose epochs may be lower.
    fn is_deleted(&self, header: &BatchHeader) -> bool {
        header.next_offset() <= self.log_start
    }

    /// Takes the next whole batch.
    pub(super) fn batch(&mut self, position: u64, header: &BatchHeader) {
        let listed = self.epochs.at(header.base_offset).filter(|_| !self.is_deleted(header));
        let other_epoch = listed.filter(|listed| *listed != header.leader_epoch);
        let (mut follows, mut follows_listed) = (self.segment.base_offset(), true);
        if let Some(last) = self.last.take() {
            (follows, follows_listed) = (last.header.next_offset(), last.other_epoch.is_none());
            self.is_dense &= last.header.base_offset == last.follows;
            // After a crash the first epoch of a log is read from its first batch, so the list may be wrong with it.
            let is_first = last.position == 0 && !self.is_deleted(&last.header);
            if is_first && last.header.leader_epoch > header.leader_epoch {
                self.wrong_epoch(&last, header.leader_epoch);
            } else {
                self.check_epoch(&last, other_epoch.is_none());
            }
        }
        self.last =
            Some(AuditedBatch { position, header: *header, follows, other_epoch, follows_listed });
    }

    /// The walk has reached the end of the segment without meeting damage. Gives the first batch that does not fit.
    pub(super) fn end(mut self, log: &LogShared, tail: Tail) -> Result<Option<DamagedRange>> {
        let mut end = self.segment.base_offset();
        if let Some(last) = self.last.take() {
            let (expected, found) = (last.follows, last.header.base_offset);
            let is_flipped = (expected ^ found).count_ones() == 1 && !log.may_have_gaps();
            end = last.header.next_offset();
            if end > tail.end_offset || is_flipped && self.is_dense {
                self.note(&last, BatchFault::BaseOffset { expected, found });
            }
            self.check_epoch(&last, true);
            self.is_dense &= expected == found;
        }
        if self.found.is_none() && self.is_dense && end < tail.end_offset {
            log.note_missing_behind(self.segment, end)?;
        }
        Ok(self.found)
    }

    /// A list that Kafka has rebuilt may lack epochs, so a lower one in it says nothing unless the batches around agree with it.
    fn check_epoch(&mut self, batch: &AuditedBatch, next_is_listed: bool) {
        // Batches that were converted from an old format have no epoch.
        if let Some(listed) = batch.other_epoch.filter(|_| batch.header.leader_epoch != -1)
            && (batch.follows_listed && next_is_listed || listed > batch.header.leader_epoch)
        {
            self.wrong_epoch(batch, listed);
        }
    }

    fn wrong_epoch(&mut self, batch: &AuditedBatch, expected: i32) {
        self.note(batch, BatchFault::MisplacedEpoch { expected, found: batch.header.leader_epoch });
    }

    fn note(&mut self, batch: &AuditedBatch, fault: BatchFault) {
        let offset = match fault {
            BatchFault::BaseOffset { expected, .. } => expected,
            _ => batch.header.base_offset,
        };
        self.found.get_or_insert_with(|| DamagedRange {
            path: self.segment.path().to_owned(),
            position: batch.position,
            length: batch.header.total_bytes() as u64,
            offset: Offset(offset),
            next_offset: Offset(offset + i64::from(batch.header.last_offset_delta) + 1),
            fault,
        });
    }
}
