//! Builds the offset map from the keys of the dirty part of a log.
//!
//! The walk that reads the log's history passes the dirty part anyway, so it fills the map on the way, as if no transaction
//! had been aborted. Where one was, the dirty part is read again, with what is known then.

#![forbid(unsafe_code)]

use super::dead::{Digest, HeaderDigests};
use super::map::{KeyHash, OffsetMap};
use super::plan::Plan;
use crate::format::{Batch, BatchFault};

/// A map that is being filled, by a walk over segments in order.
pub(super) struct MapBuilder<'a> {
    map: &'a mut OffsetMap,
    plan: Plan,
    walked: HeaderDigests,
    /// Of the segment at hand.
    digest: Digest,
    /// Of the batch at hand.
    hashes: Vec<(KeyHash, i64)>,
    full: bool,
}

impl<'a> MapBuilder<'a> {
    /// Begins with an empty map.
    pub(super) fn new(map: &'a mut OffsetMap, plan: Plan) -> MapBuilder<'a> {
        map.clear();
        let (walked, digest) = (HeaderDigests::default(), Digest::default());
        MapBuilder { map, plan, walked, digest, hashes: Vec::new(), full: false }
    }

    /// Begins the segment from offset `base` up to `next`. True if all its batches are wanted.
    pub(super) fn begin(&mut self, base: i64, next: i64) -> bool {
        self.digest = Digest::default();
        !self.full && next > self.plan.first_dirty && base < self.plan.end
    }

    /// Takes the next batch, which was checked. False if its keys do not fit: no more are wanted.
    pub(super) fn take(&mut self, batch: &Batch<'_>, aborted: bool) -> Result<bool, BatchFault> {
        let (header, first_dirty) = (batch.header(), self.plan.first_dirty);
        self.walked.add(&mut self.digest, header);
        if header.last_offset() < first_dirty {
            return Ok(true);
        }
        if !aborted && !header.attributes.is_control() {
            let decoded = batch.decode()?;
            self.hashes.clear();
            for record in decoded.records() {
                let record = record?;
                let Some(key) = record.key else { continue };
                if record.offset >= first_dirty {
                    self.hashes.push((self.map.hash(key), record.offset));
                }
            }
            self.hashes.iter().for_each(|(hash, _)| self.map.touch(*hash));
            if !self.hashes.iter().all(|(hash, offset)| self.map.put(*hash, *offset)) {
                self.full = true;
                return Ok(false);
            }
        }
        self.map.advance_latest_offset(header.last_offset());
        Ok(true)
    }

    /// Ends a segment that was wanted.
    pub(super) fn end(&mut self, base: i64, next: i64) {
        if !self.full {
            self.walked.finish(base, self.digest);
            // Over a gap at the end of the segment.
            self.map.advance_latest_offset(next.min(self.plan.end) - 1);
        }
    }

    /// What was learned of the segments that were read whole.
    pub(super) fn finish(self) -> HeaderDigests {
        self.walked
    }
}
