//! The fast path of an append: it copies one small batch without a producer id into the mapped end of the segment.
//!
//! It copies the batch, indexes it and publishes it. The slow path has checked everything else, such as free space, the roll and
//! checkpoints, for a number of bytes ahead. The fast path ends after these bytes, and whenever anything else happens to the log.

#![forbid(unsafe_code)]

use super::Log;
use super::write::Written;
use crate::config::{HighWatermark, PartitionSettings};
use crate::format::{BatchHeader, STAMPED_BYTES, ValidationRules, stamp_head};
use crate::io::file_bytes_max;
use std::sync::Arc;

/// For how many bytes ahead the slow path checks.
const BYTES: u32 = if cfg!(test) { 1 << 10 } else { 256 << 10 };
/// Index entries that so many bytes can make, and more.
const INDEX_ENTRIES: usize = 256;

/// A batch for the fast path.
#[derive(Clone, Copy)]
pub(crate) enum FastBatch<'a> {
    /// The caller has compared it with the settings of the topic.
    Checked(&'a [u8]),
    /// This process has built it. It takes the fast path if the topic asks nothing of its records.
    Built(&'a [u8]),
}

/// What the slow path has checked in advance.
pub(super) struct Lookahead {
    /// Bytes that are left of it.
    bytes: u32,
    /// A later record makes the log roll.
    timestamp_max: i64,
    leader_epoch: i32,
    /// The largest [`FastBatch::Built`].
    built_bytes_max: u32,
    config: Arc<PartitionSettings>,
}

impl Log {
    /// Checks the conditions of appends for some bytes ahead.
    pub(super) fn look_ahead(&mut self) {
        self.lookahead = None;
        if !self.active.mapped.is_mapped() || self.check_usable().is_err() || self.wants_cut() {
            return;
        }
        let config = self.shared.config.load_full();
        let bytes_max = u64::from(config.segment_bytes).min(file_bytes_max());
        let has_room = u64::from(self.active.bytes) + u64::from(BYTES) <= bytes_max
            && !self.active.index.is_full_after(INDEX_ENTRIES, config.index_bytes_max);
        let first = self.active.first_timestamp.filter(|first| *first >= 0);
        let (Some(first), Some(leader_epoch)) = (first, self.epochs.latest()) else { return };
        if has_room && !self.epochs_due && self.shared.space.admits(BYTES.into()) {
            let timestamp_max = first.saturating_add(self.roll_after_ms());
            let asks = config.asked(|| 0) != ValidationRules::default();
            let built_bytes_max = if asks { 0 } else { config.batch_bytes_max };
            self.lookahead = Some(Lookahead {
                bytes: BYTES,
                timestamp_max,
                leader_epoch,
                built_bytes_max,
                config,
            });
        }
    }

    /// Appends one batch as its leader. `None` if it has to take the slow path; then nothing has happened.
    #[inline]
    pub(crate) fn append_fast(
        &mut self,
        batch: FastBatch<'_>,
        leader_epoch: Option<i32>,
    ) -> Option<Written> {
        let ahead = self.lookahead.as_mut()?;
        let (batch, bytes_max) = match batch {
            FastBatch::Checked(batch) => (batch, ahead.bytes),
            FastBatch::Built(batch) => (batch, ahead.bytes.min(ahead.built_bytes_max)),
        };
        let length = u32::try_from(batch.len()).ok().filter(|length| *length <= bytes_max)?;
        let mut header = BatchHeader::read(batch).ok()?;
        let epoch = ahead.leader_epoch;
        let is_plain = header.total_bytes() == batch.len()
            && header.producer_id < 0
            && !header.attributes.is_control()
            && header.max_timestamp <= ahead.timestamp_max;
        let is_same = self.shared.leader_epoch.get() == epoch
            && leader_epoch.is_none_or(|given| given == epoch)
            && Arc::as_ptr(&self.shared.config.load()) == Arc::as_ptr(&ahead.config);
        if !is_plain || !is_same || self.copy_in.is_some() {
            return None;
        }
        let follows = ahead.config.high_watermark == HighWatermark::FollowsLogEnd;
        (header.base_offset, header.leader_epoch) = (self.shared.offsets.log_end(), epoch);
        if !self.reaches(header.last_offset()) {
            return None;
        }
        let (head, rest) = (stamp_head(&header), batch.get(STAMPED_BYTES..)?);
        let position = self.active.bytes;
        if !self.active.mapped.write([&head, rest], position, batch.len()) {
            return None;
        }
        if let Some(ahead) = &mut self.lookahead {
            ahead.bytes -= length;
        }
        let next_offset = header.next_offset();
        self.publish_to(&[(header, position)], batch.len(), next_offset, follows);
        Some(Written {
            base_offset: header.base_offset,
            last_offset: next_offset - 1,
            leader_epoch: epoch,
            duplicate: false,
        })
    }
}
