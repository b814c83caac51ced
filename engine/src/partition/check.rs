//! Validates and corrects the batches of a leader or a follower before they go to the shard.

#![forbid(unsafe_code)]

use super::{Partition, ToAppend};
use crate::config::PartitionSettings;
use crate::error::Result;
use crate::format::{
    Batch, BatchFault, BatchHeader, Batches, Correction, ValidationRules, recompressed,
};
use crate::log::{AppendOrigin, LogShared};
use bytes::{Bytes, BytesMut};

impl Partition {
    /// Checks batches on the caller's thread, so that the shard's time goes into writing.
    pub(super) fn checked(
        &self,
        log: &LogShared,
        batches: ToAppend,
        origin: AppendOrigin,
    ) -> Result<(Bytes, AppendOrigin)> {
        let config = log.config.load();
        let asked = self.asked_of(&config);
        let (segment_max, batch_max) =
            (config.segment_bytes as usize, config.batch_bytes_max as usize);
        let bytes = match batches {
            ToAppend::Sent(bytes) => bytes,
            ToAppend::Built(batch) if asked.changes_batches() => batch.into_bytes(),
            ToAppend::Built(batch) => {
                let length = batch.as_ref().len();
                if length > segment_max.min(batch_max) {
                    return Err(self.too_large(length, segment_max.min(batch_max)));
                }
                let checked = match asked.times {
                    None => batch.check(asked.keys),
                    Some(_) => Batch::trusted(batch.as_ref())
                        .and_then(|batch| batch.check_sent(&asked))
                        .map(drop),
                };
                checked.map_err(|fault| self.invalid(0, fault))?;
                return Ok((batch.into_bytes(), origin));
            }
        };
        if bytes.is_empty() {
            return Err(self.invalid(0, BatchFault::Empty));
        }
        if bytes.len() > segment_max {
            return Err(self.too_large(bytes.len(), segment_max));
        }
        let (mut position, mut corrections) = (0, Vec::new());
        while let Some(rest) = bytes.get(position..).filter(|rest| !rest.is_empty()) {
            // The size first: a batch over the limit is told by its size, not by its CRC.
            let header = BatchHeader::read(rest).map_err(|f| self.invalid(position, f))?;
            if header.total_bytes() > batch_max && origin != AppendOrigin::Follower {
                return Err(self.too_large(header.total_bytes(), batch_max));
            }
            let batch = Batch::check(rest).map_err(|f| self.invalid(position, f))?;
            let correction = check_for(&batch, origin, &asked);
            let correction = correction.map_err(|fault| self.invalid(position, fault))?;
            corrections.extend(correction.map(|correction| (position, correction)));
            position += batch.bytes().len();
        }
        let bytes = corrected(bytes, &corrections);
        match asked.codec {
            Some(codec)
                if !matches!(origin, AppendOrigin::Marker { .. } | AppendOrigin::Follower) =>
            {
                let bytes = recompressed(bytes, codec);
                let bytes = bytes.map_err(|(position, fault)| self.invalid(position, fault))?;
                // Without the client's compression a batch may be over the limit.
                let sizes = Batches::new(&bytes).flatten().map(|(_, batch)| batch.bytes().len());
                match sizes.max().filter(|largest| *largest > batch_max) {
                    Some(largest) => Err(self.too_large(largest, batch_max)),
                    None if bytes.len() > segment_max => {
                        Err(self.too_large(bytes.len(), segment_max))
                    }
                    None => Ok((bytes, origin)),
                }
            }
            _ => Ok((bytes, origin)),
        }
    }

    /// What the topic asks of records now.
    pub(super) fn asked_of(&self, config: &PartitionSettings) -> ValidationRules {
        config.asked(|| self.retention_context().clock.now_ms())
    }
}

/// What a batch whose CRC holds must be, beside that. Gives what a leader puts right in its header.
pub(super) fn check_for(
    batch: &Batch<'_>,
    origin: AppendOrigin,
    asked: &ValidationRules,
) -> std::result::Result<Option<Correction>, BatchFault> {
    match origin {
        AppendOrigin::Leader(_) | AppendOrigin::Transaction(_) | AppendOrigin::Expecting { .. } => {
            batch.check_sent(asked)
        }
        AppendOrigin::Marker { .. } | AppendOrigin::Follower => {
            check_replicated(batch.header()).map(|()| None)
        }
    }
}

/// The batches with their headers put right, at the positions given: in place, or in a copy if others hold the bytes.
fn corrected(bytes: Bytes, corrections: &[(usize, Correction)]) -> Bytes {
    if corrections.is_empty() {
        return bytes;
    }
    let mut bytes = bytes.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
    for (position, correction) in corrections {
        let rest = bytes.get_mut(*position..).unwrap_or_default();
        let length = BatchHeader::read(rest).map_or(0, |header| header.total_bytes());
        correction.put_into(rest.get_mut(..length).unwrap_or_default());
    }
    bytes.freeze()
}

/// What must hold of a batch that a leader stored: its offsets make sense. The leader checked the
/// records; compaction may have left fewer than the offsets say.
pub(super) fn check_replicated(header: &BatchHeader) -> std::result::Result<(), BatchFault> {
    let (count, last_offset_delta) = (header.record_count, header.last_offset_delta);
    if count < 0 || last_offset_delta < 0 || count > last_offset_delta.saturating_add(1) {
        return Err(BatchFault::Count { count, last_offset_delta });
    }
    if header.base_offset < 0 || header.next_offset() == i64::MAX {
        return Err(BatchFault::BaseOffset { expected: 0, found: header.base_offset });
    }
    Ok(())
}
