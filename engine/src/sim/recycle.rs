//! Recycled segments in a simulated life.
//!
//! All batches have one size, so each new one lies where an old one does, and many headers span two sectors. A power cut then leaves new
//! offsets before old batches with valid CRCs.

#![forbid(unsafe_code)]

use super::run::{Life, say};
use crate::format::{BatchBuilder, Codec};
use crate::segment::names;
use crate::{Durability, EngineOptions, Offset};
use std::time::Duration;

pub(super) const SEGMENT_BYTES: u32 = 11 << 10;
/// From the fifth batch of a segment on, a sector ends within the first 21 bytes.
const BATCH_BYTES: usize = 1022;

/// Turns direct writes and recycling on for any load.
pub(super) fn with_switches(options: EngineOptions, direct: bool, recycles: bool) -> EngineOptions {
    let word = |is_on| if is_on { "on" } else { "auto" };
    let options = options.set("direct_writes", word(direct)).unwrap();
    options.set("recycle_segments", word(recycles)).unwrap()
}

/// A batch with its number in the value and in a header.
pub(super) fn uniform_batch(number: u64, timestamp: i64) -> Vec<u8> {
    let number = number.to_le_bytes();
    let value: Vec<u8> = number.into_iter().cycle().take(BATCH_BYTES - 81).collect();
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(timestamp, None, Some(&value), &[("n", Some(&number[..]))]).unwrap();
    let batch = batch.build().unwrap();
    assert_eq!(batch.len(), BATCH_BYTES);
    batch
}

impl Life {
    /// Fills and deletes segments until the active ones are recycled, so that the crash is likely to find them so.
    pub(super) fn begin_recycling(&mut self) {
        let count = if self.plan.recycles { self.partitions.len() } else { 0 };
        for at in 0..count {
            for _ in 0..12 {
                (0..4).for_each(|_| self.append_uniform(at, Durability::Written, false));
                self.delete_sealed(at);
                if self.is_recycled(at) {
                    break;
                }
            }
        }
    }

    pub(super) fn recycle_operation(&mut self, at: usize) {
        self.seen.recycled += u64::from(self.is_recycled(at));
        // Now and then a producer's clock is behind.
        let is_late = self.rng.below(20) == 0;
        match self.rng.below(200) {
            0..=84 => self.append_uniform(at, Durability::Durable, is_late),
            85..=129 => self.append_uniform(at, Durability::Written, is_late),
            130..=164 => self.turn(),
            165..=174 => self.settle(),
            175..=189 => self.delete_sealed(at),
            190..=192 => self.flush(at),
            193..=196 => self.world.clock().advance(Duration::from_millis(120)),
            197 => self.truncate(at),
            198 => self.copy_in(at),
            _ => self.park(),
        }
    }

    fn append_uniform(&mut self, at: usize, durability: Durability, is_late: bool) {
        let number = self.next_number;
        self.next_number += 1;
        let timestamp = if is_late { 1 } else { 2_000 + number.cast_signed() };
        self.submit(at, (number, 1, uniform_batch(number, timestamp)), durability);
    }

    fn is_recycled(&self, at: usize) -> bool {
        self.partitions[at].log_aside().is_ok_and(|log| {
            let base = log.segments.load().last().unwrap().base_offset();
            self.world.peek(names::path(&log.dir, base, names::RECYCLED)).is_some()
        })
    }

    fn delete_sealed(&mut self, at: usize) {
        self.settle();
        let Ok(log) = self.partitions[at].log_aside() else { return };
        let before = log.segments.load().last().unwrap().base_offset();
        drop(log);
        self.models[at].deleting_before(before);
        let deleted = self.partitions[at].delete_records(Offset(before));
        say!(self, "partition {at} deleted before {before}: {deleted:?}");
        // A sync that is under way has the file open.
        (0..4).for_each(|_| self.turn());
        let _ = self.engine.as_ref().unwrap().keep();
    }
}
