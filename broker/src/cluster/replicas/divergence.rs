//! Where a reader's log diverges from this one (Kafka: `Partition.readRecords`, KIP-320 and KIP-595).
//!
//! Leader epochs do not show every divergence. A replica that has copied a compacted log knows an epoch only from the first batch that
//! compaction has left of it, so the epoch before it seems to end later than it did. A former leader may have uncommitted records in between.

#![forbid(unsafe_code)]

use super::Replica;
use crate::planted::{Bug, planted};
use loglane::{FetchOptions, Isolation, LeaderEpoch, Offset};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::BrokerId;

impl Replica {
    /// For a reader that has read up to `offset`: the last epoch that both logs have, and its end here. `epoch` is that of the last record
    /// that was read, or −1. An epoch that this log does not know is an error.
    pub(crate) fn diverges(&self, offset: i64, epoch: i32) -> Result<Option<(i32, i64)>, Code> {
        if epoch < 0 {
            return Ok(None);
        }
        let end = self.log.end_offset_for_epoch(LeaderEpoch(epoch));
        let (LeaderEpoch(known), Offset(end)) = end.ok_or(Code::OffsetOutOfRange)?;
        Ok((known < epoch || end < offset).then_some((known, end)))
    }

    /// Whether a follower whose last record is of this epoch needs [`Replica::diverges_in_gap`]. A member of the ISR has passed it.
    pub(crate) fn may_diverge_in_gap(&self, follower: BrokerId, epoch: i32) -> bool {
        let end = self.log.end_offset_for_epoch(LeaderEpoch(epoch));
        // The probe of a damaged replica may name no epoch, and so does a fetch below version 12.
        epoch >= 0
            && end.is_some_and(|(_, end)| end < self.log.log_end_offset())
            && self.log.config().cleanup_policy.compacts()
            && !self.is_in_isr(follower)
            && !planted(Bug::GapHidesDivergence)
    }

    /// A follower is known to agree with this log only up to the last batch that this log has of the follower's epoch. Returns the epoch
    /// and the end of that batch, if the follower's log is longer. This may wait for the disk.
    pub(crate) fn diverges_in_gap(
        &self,
        offset: i64,
        epoch: i32,
    ) -> loglane::Result<Option<(i32, i64)>> {
        let end = self.log.end_offset_for_epoch(LeaderEpoch(epoch)).map(|(_, end)| end);
        let options =
            FetchOptions { max_bytes: 1, isolation: Isolation::LogEnd, ..Default::default() };
        let is_in_gap =
            |at| self.log.fetch(Offset(at), &options).map(|batch| Some(batch.next_offset()) > end);
        let (mut low, mut high) = (self.log.log_start_offset().0, offset - 1);
        if high < low || !is_in_gap(high)? {
            return Ok(None);
        }
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if is_in_gap(middle)? { (low, middle) } else { (middle + 1, high) };
        }
        Ok(Some((epoch, low)))
    }
}
