//! Finds the batches of which no record survives from the offset map alone, so that the copy reads only their headers.
//!
//! Of each stretch of offsets one bit says whether the newest record of a key lies in it. The bits take the
//! same little memory however long the log is: the longer, the more offsets share one, which costs a
//! reading more and never a record.
//!
//! A header alone has no CRC. So the walk that fills the map, which checks every batch, leaves a digest of
//! the headers of each segment, and the walk that copies must come to the same one. A whole segment of such batches
//! it does not read again.

#![forbid(unsafe_code)]

use super::map::OffsetMap;
use crate::format::BatchHeader;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};

/// 128 KiB of them.
const BITS_MAX: u64 = 1 << 20;

/// What the walk that fills the map learns of headers, by the base offset of each segment it read whole.
#[derive(Default)]
pub(super) struct HeaderDigests {
    hashes: RandomState,
    segments: BTreeMap<i64, Digest>,
}

/// The headers of one segment, so far.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Digest {
    hash: u64,
    records: u64,
    /// Of the first batch and the last one.
    offsets: Option<(i64, i64)>,
    /// Some are markers, or of producers whose last batch must stay.
    has_producers: bool,
}

impl HeaderDigests {
    pub(super) fn add(&self, digest: &mut Digest, header: &BatchHeader) {
        let mut hasher = self.hashes.build_hasher();
        hasher.write_u64(digest.hash);
        hasher.write_i64(header.base_offset);
        hasher.write_usize(header.total_bytes());
        hasher.write_u32(header.crc);
        hasher.write_i32(header.last_offset_delta);
        hasher.write_i64(header.producer_id);
        hasher.write_i16(header.producer_epoch);
        digest.hash = hasher.finish();
        digest.records += u64::try_from(header.record_count).unwrap_or(0);
        let first = digest.offsets.map_or(header.base_offset, |(first, _)| first);
        digest.offsets = Some((first, header.last_offset()));
        digest.has_producers |= header.producer_id >= 0 || header.attributes.is_control();
    }

    pub(super) fn finish(&mut self, base_offset: i64, digest: Digest) {
        self.segments.insert(base_offset, digest);
    }

    /// The digest of a segment, if it was read whole.
    pub(super) fn digest(&self, base_offset: i64) -> Option<Digest> {
        self.segments.get(&base_offset).copied()
    }
}

/// Where the newest records of keys lie.
pub(super) struct LatestOffsets {
    from: i64,
    /// Past it the map knows nothing.
    to: i64,
    /// Offsets of one bit, as a power of two.
    shift: u32,
    bits: Vec<u64>,
}

impl LatestOffsets {
    /// Of the keys of a map that was filled from offset `from` on.
    pub(super) fn of(map: &OffsetMap, from: i64) -> LatestOffsets {
        let to = map.latest_offset() + 1;
        let span = u64::try_from(to - from).unwrap_or(0);
        let shift = (0..u64::BITS).find(|shift| span >> shift < BITS_MAX).unwrap_or(0);
        let words = usize::try_from((span >> shift) / 64 + 1).unwrap_or(0);
        let mut newest = LatestOffsets { from, to, shift, bits: vec![0; words] };
        for offset in map.offsets() {
            let (word, bit) = newest.place(offset);
            if let Some(word) = newest.bits.get_mut(word) {
                *word |= 1 << bit;
            }
        }
        newest
    }

    /// True if no record of this data batch stays.
    pub(super) fn is_dead(&self, header: &BatchHeader) -> bool {
        !header.attributes.is_control() && self.none_in(header.base_offset, header.last_offset())
    }

    /// The records of a segment with this digest, if nothing of it stays and nobody needs its headers.
    pub(super) fn dead_records(&self, digest: &Digest, upper_bound: i64) -> Option<u64> {
        let (first, last) = digest.offsets?;
        let dead = !digest.has_producers && last + 1 != upper_bound && self.none_in(first, last);
        dead.then_some(digest.records)
    }

    /// True if it is known that no newest record has one of these offsets.
    fn none_in(&self, first: i64, last: i64) -> bool {
        if first < self.from || last >= self.to {
            return false;
        }
        let (first, last) = (self.place(first), self.place(last));
        (first.0..=last.0).all(|at| {
            let mut mask = u64::MAX;
            if at == first.0 {
                mask &= u64::MAX << first.1;
            }
            if at == last.0 {
                mask &= u64::MAX >> (63 - last.1);
            }
            self.bits.get(at).is_some_and(|word| word & mask == 0)
        })
    }

    fn place(&self, offset: i64) -> (usize, u32) {
        let bit = u64::try_from(offset - self.from).unwrap_or(0) >> self.shift;
        (usize::try_from(bit / 64).unwrap_or(usize::MAX), (bit % 64) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{BatchBuilder, Codec, stamp};

    fn header(base_offset: i64, records: i64) -> BatchHeader {
        let mut builder = BatchBuilder::new(Codec::None);
        (0..records).for_each(|_| builder.append(0, None, None, &[]).unwrap());
        let mut batch = builder.build().unwrap();
        stamp(&mut batch, base_offset, 0);
        BatchHeader::read(&batch).unwrap()
    }

    #[test]
    fn a_batch_is_dead_if_and_only_if_no_newest_record_lies_in_it() {
        let mut map = OffsetMap::new(1 << 20, 1_000);
        for offset in 100..1_000_i64 {
            // The newest of the ten keys of each hundred are its last ten offsets.
            map.put(map.hash(&(offset / 100 * 10 + offset % 10).to_le_bytes()), offset);
        }
        let newest = LatestOffsets::of(&map, 100);
        for base in 0..1_010 {
            for records in [1, 3, 64, 90, 130] {
                let offsets = base..base + records;
                let known = base >= 100 && offsets.end <= 1_000;
                let dead = known && offsets.clone().all(|offset| offset % 100 < 90);
                assert_eq!(newest.is_dead(&header(base, records)), dead, "{offsets:?}");
            }
        }
    }

    #[test]
    fn a_header_that_is_not_what_it_was_gives_another_digest() {
        let walked = HeaderDigests::default();
        let digest = |headers: &[BatchHeader]| {
            let mut digest = Digest::default();
            headers.iter().for_each(|header| walked.add(&mut digest, header));
            digest
        };
        let (first, second) = (header(10, 3), header(13, 1));
        assert_eq!(digest(&[first, second]), digest(&[first, second]));
        for changed in [
            BatchHeader { base_offset: 9, ..first },
            BatchHeader { last_offset_delta: 1, ..first },
            BatchHeader { producer_id: 7, ..first },
            BatchHeader { crc: !first.crc, ..first },
            second,
        ] {
            assert_ne!(digest(&[changed, second]), digest(&[first, second]), "{changed:?}");
        }
        assert_ne!(digest(&[first]), digest(&[first, second]));
    }

    #[test]
    fn a_segment_is_left_unread_only_if_nothing_of_it_stays_and_no_producer_needs_it() {
        let mut map = OffsetMap::new(1 << 20, 1_000);
        // The newest record of the only key is the last one.
        (0..100).for_each(|offset| assert!(map.put(map.hash(b"key"), offset)));
        let newest = LatestOffsets::of(&map, 0);
        let records = |headers: &[BatchHeader]| {
            let mut digest = Digest::default();
            headers.iter().for_each(|header| HeaderDigests::default().add(&mut digest, header));
            newest.dead_records(&digest, 50)
        };
        let dead = [header(0, 10), header(10, 20)];
        assert_eq!(records(&dead), Some(30));
        assert_eq!(records(&[]), None);
        assert_eq!(records(&[dead[0], header(30, 20)]), None, "where the cleanable part ends");
        assert_eq!(records(&[dead[0], header(60, 40)]), None, "with a newest record");
        assert_eq!(records(&[dead[0], header(60, 41)]), None, "past the map");
        let of_producer = BatchHeader { producer_id: 7, ..dead[0] };
        assert_eq!(records(&[of_producer, dead[1]]), None);
    }

    #[test]
    fn over_a_long_log_offsets_share_bits_and_no_newest_record_is_called_dead() {
        let mut map = OffsetMap::new(1 << 20, 1_000);
        let offset = |number: i64| number * 1_000_000_007;
        for number in 0..1_000_i64 {
            map.put(map.hash(&number.to_le_bytes()), offset(number));
        }
        let newest = LatestOffsets::of(&map, 0);
        assert!(newest.bits.len() as u64 <= BITS_MAX / 64 + 1);
        assert!((0..1_000).all(|number| !newest.is_dead(&header(offset(number), 1))));
        assert!(newest.is_dead(&header(offset(1) / 2, 100)));
    }
}
