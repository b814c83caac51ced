//! Tells a flipped bit from a torn write.
//!
//! A sync of a segment leaves no note of how far the log is durable, so after a crash acknowledged batches may lie past the mark. A replica
//! that cut such a batch as a torn tail would believe that it has lost nothing, and could be elected. A torn write loses whole sectors, and a
//! batch that is whole but for one bit was written completely.

#![forbid(unsafe_code)]

use crate::format::{Batch, BatchFault, BatchHeader};
use crate::io::FileRef;
use std::io;

/// A larger batch is not examined.
pub(super) const BATCH_BYTES_MAX: u64 = 16 << 20;
const SECTOR_BYTES: u64 = 512;
/// The bytes of the length and of the magic, which the CRC does not cover.
const FRAMING: [usize; 5] = [8, 9, 10, 11, 16];
/// The polynomial of CRC-32C, with its bits reversed (RFC 3720, B.4).
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// The lowest offset at which the bad batch at `position` can end, if one flipped bit is all that is wrong with it, beside its magic. The
/// batch before it ends at `expected`.
pub(super) fn end_of_flipped_batch(
    file: &FileRef,
    position: u64,
    end: u64,
    expected: i64,
) -> io::Result<Option<i64>> {
    let length = usize::try_from((end - position).min(BATCH_BYTES_MAX)).unwrap_or_default();
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, position)?;
    let repaired = repair(&mut bytes, expected).or_else(|| {
        // A magic of 0 may be a lost sector's.
        *bytes.get_mut(16).filter(|magic| **magic > 2)? = 2;
        repair(&mut bytes, expected)
    });
    let repaired = repaired.filter(|(at, header)| {
        // A lost sector may have had a single bit of the batch that was not zero.
        let sector = (position + *at as u64) / SECTOR_BYTES;
        let mut all = bytes.iter().take(header.total_bytes()).zip(position..);
        let is_lost = all.all(|(byte, at)| *byte == 0 || at / SECTOR_BYTES != sector);
        !is_lost && header.base_offset >= expected
    });
    // No checksum covers the base offset of this damaged batch. If it were too high, the replica would pass for the longest one.
    Ok(repaired.map(|(_, header)| expected + i64::from(header.last_offset_delta) + 1))
}

/// Finds the byte with the flipped bit, and the header as it was written. The bytes stay as they are.
fn repair(bytes: &mut [u8], expected: i64) -> Option<(usize, BatchHeader)> {
    let in_framing = FRAMING.into_iter().flat_map(|at| (0..8).map(move |bit| (at, 1 << bit)));
    let in_rest = match Batch::check(bytes) {
        Ok(batch) => {
            let flipped = batch.header().base_offset ^ expected;
            let at = flipped.leading_zeros() as usize / 8;
            let header = BatchHeader { base_offset: expected, ..*batch.header() };
            return (flipped.count_ones() == 1).then_some((at, header));
        }
        Err(BatchFault::Crc { expected, found }) => {
            bit_of(expected ^ found, BatchHeader::read(bytes).ok()?.total_bytes())
        }
        Err(_) => None,
    };
    in_rest.into_iter().chain(in_framing).find_map(|(at, mask)| {
        *bytes.get_mut(at)? ^= mask;
        let header = Batch::check(bytes).ok().map(|batch| *batch.header());
        *bytes.get_mut(at)? ^= mask;
        Some((at, header?))
    })
}

/// The byte and the bit whose flip changes the CRC of a batch by `difference`. A CRC is linear, so that depends only on the distance of
/// the bit from the end.
pub(super) fn bit_of(difference: u32, total_bytes: usize) -> Option<(usize, u8)> {
    if difference.count_ones() == 1 {
        // It is a bit of the stored CRC, in bytes 17 to 20.
        return Some((
            17 + difference.leading_zeros() as usize / 8,
            1 << (difference.trailing_zeros() % 8),
        ));
    }
    let step = |state: &u32| Some((state >> 1) ^ if state & 1 == 1 { POLYNOMIAL } else { 0 });
    let mut changes = std::iter::successors(Some(POLYNOMIAL), step).take(8 * total_bytes);
    let distance = changes.position(|change| change == difference)?;
    Some((total_bytes - 1 - distance / 8, 0x80 >> (distance % 8)))
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::format::{BatchBuilder, Codec, stamp};
    use crate::io::OpenMode;
    use crate::io::sim::SimWorld;
    use std::path::Path;

    fn batch() -> Vec<u8> {
        let mut builder = BatchBuilder::new(Codec::None);
        (0..3).for_each(|_| builder.append(1, None, Some(&[1; 30]), &[]).unwrap());
        let mut batch = builder.build().unwrap();
        // A lost sector may take the only bit of this offset.
        stamp(&mut batch, 32, 2);
        batch
    }

    fn examine(bytes: &[u8], position: u64) -> Option<i64> {
        let world = SimWorld::new(1);
        world.make_dir_all("/d");
        let file = world.disk().open(Path::new("/d/f"), OpenMode::CreateNew).unwrap();
        file.write_all_at(bytes, position).unwrap();
        end_of_flipped_batch(&file, position, position + bytes.len() as u64, 32).unwrap()
    }

    #[test]
    fn any_flipped_bit_is_found() {
        // The leader epoch is the scrubber's to check: a wrong one does not make a batch bad.
        for bit in (0..8 * batch().len()).filter(|bit| !(12..16).contains(&(bit / 8))) {
            let mut bytes = batch();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(examine(&bytes, 0), Some(35), "bit {bit}");
        }
    }

    #[test]
    fn a_second_flipped_bit_in_the_base_offset_does_not_make_the_log_longer() {
        for byte in 0..7 {
            let mut bytes = batch();
            bytes[100] ^= 1;
            bytes[byte] ^= 16;
            assert_eq!(examine(&bytes, 0), Some(35), "byte {byte}");
        }
    }

    #[test]
    fn no_torn_write_is_taken_for_one() {
        for edge in 1..batch().len() {
            let (mut first_lost, mut second_lost) = (batch(), batch());
            first_lost[..edge].fill(0);
            second_lost[edge..].fill(0);
            for torn in [&first_lost, &second_lost, &batch()[..edge]] {
                assert_eq!(examine(torn, SECTOR_BYTES - edge as u64), None, "edge {edge}");
            }
        }
    }
}
