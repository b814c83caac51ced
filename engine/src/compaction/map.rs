//! From keys to the offset of their newest record, in memory of a set size (Kafka `SkimpyOffsetMap`).
//!
//! Keys themselves are not kept, only 96 bits of hash: 16 bytes a slot, whatever a key's length. Two
//! keys with one hash would be taken for one, and the older lost: with a billion keys that happens once in a hundred billion
//! runs. The hash is keyed at random for each map, so that nobody can choose such keys. Slots are found by linear probing.

#![forbid(unsafe_code)]

use std::hash::{BuildHasher, Hasher, RandomState};

/// Bytes of a slot: hash and offset.
const SLOT_BYTES: u64 = 16;
/// The part of the slots that is filled at most (`log.cleaner.io.buffer.load.factor`), in tenths.
const LOAD_TENTHS: usize = 9;
/// The number in a slot that is free.
const FREE: u32 = 0;
/// Set in the number of a slot whose place was its place before the map grew.
const UNPLACED: u32 = 1 << 31;
/// Slots that a map begins with: few keys, written again and again, stay in the caches.
const SLOTS_FIRST: usize = 4096;

/// A key's hash.
pub(crate) type KeyHash = (u64, u32);

/// A bounded map from keys to offsets.
pub(crate) struct OffsetMap {
    /// Those in use; room for `slots_max` is reserved, and costs nothing until it is used.
    slots: Vec<Slot>,
    slots_max: usize,
    keys: usize,
    hashes: RandomState,
    /// Offset of the first record.
    base: i64,
    latest_offset: i64,
}

#[derive(Clone, Copy)]
struct Slot {
    hash: u64,
    more: u32,
    /// The record's offset, counted from 1 at the first record of the map.
    number: u32,
}

const EMPTY: Slot = Slot { hash: 0, more: 0, number: FREE };
const _: () = assert!(size_of::<Slot>() as u64 == SLOT_BYTES);

impl OffsetMap {
    /// A map that uses at most `memory_bytes`, and no more than `records` records can fill.
    pub(crate) fn new(memory_bytes: u64, records: u64) -> OffsetMap {
        let wanted = records.saturating_mul(10) / LOAD_TENTHS as u64 + 2;
        let slots_max = (memory_bytes / SLOT_BYTES).min(wanted).max(2);
        let (mut slots, mut slots_max) =
            (Vec::new(), usize::try_from(slots_max).unwrap_or(usize::MAX));
        while slots.try_reserve_exact(slots_max).is_err() {
            // A system that promises no memory it does not have. With less it takes more passes.
            slots_max = (slots_max / 2).max(2);
        }
        slots.resize(slots_max.min(SLOTS_FIRST), EMPTY);
        let hashes = RandomState::new();
        OffsetMap { slots, slots_max, keys: 0, hashes, base: 0, latest_offset: -1 }
    }

    /// Bytes of memory beside itself.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.slots.capacity() as u64 * SLOT_BYTES
    }

    /// Forgets all keys.
    pub(crate) fn clear(&mut self) {
        self.slots.fill(EMPTY);
        self.keys = 0;
        self.latest_offset = -1;
    }

    /// True when no new key is to be put in.
    pub(crate) fn is_full(&self) -> bool {
        self.keys >= (self.slots_max * LOAD_TENTHS / 10).max(1)
    }

    /// The hash of a key, for the calls that take one.
    pub(crate) fn hash(&self, key: &[u8]) -> KeyHash {
        let mut hasher = self.hashes.build_hasher();
        hasher.write(key);
        let first = hasher.finish();
        // The second hash is that of the key and one more byte, which is independent of the first for anybody without the secret.
        hasher.write_u8(1);
        (first, (hasher.finish() >> 32) as u32)
    }

    /// Prefetches the slot where the search for a key will begin. A caller with many keys prefetches all of them first, so that the cache
    /// misses overlap: a miss costs more than parsing the record.
    pub(crate) fn touch(&self, hash: KeyHash) {
        std::hint::black_box(self.slots.get(start(hash.0, self.slots.len())).map(|s| s.number));
    }

    /// Notes that the record at `offset`, later than all before, has this key. False if the map is
    /// full, or the offset too far from the first one: then nothing is noted (Kafka asks before it looks whether the key is
    /// there already).
    pub(crate) fn put(&mut self, hash: KeyHash, offset: i64) -> bool {
        if self.keys == 0 {
            self.base = offset;
        }
        let number = u32::try_from(offset - self.base + 1).ok().filter(|number| *number < UNPLACED);
        let Some(number) = number.filter(|_| !self.is_full()) else { return false };
        if self.keys * 2 >= self.slots.len() && self.slots.len() < self.slots_max {
            self.grow();
        }
        let Some(at) = self.find(hash) else { return false };
        if let Some(slot) = self.slots.get_mut(at) {
            self.keys += usize::from(slot.number == FREE);
            *slot = Slot { hash: hash.0, more: hash.1, number };
        }
        self.latest_offset = offset;
        true
    }

    /// Offset of the newest record with this key.
    pub(crate) fn get(&self, hash: KeyHash) -> Option<i64> {
        let slot = self.slots.get(self.find(hash)?)?;
        (slot.number != FREE).then_some(self.offset(slot))
    }

    /// Offsets of the newest record of each key, in no order.
    pub(crate) fn offsets(&self) -> impl Iterator<Item = i64> {
        self.slots.iter().filter(|slot| slot.number != FREE).map(|slot| self.offset(slot))
    }

    fn offset(&self, slot: &Slot) -> i64 {
        self.base + i64::from(slot.number) - 1
    }

    /// Everything up to here is in the map.
    pub(crate) fn latest_offset(&self) -> i64 {
        self.latest_offset
    }

    /// Notes that nothing up to `offset` is missing in the map.
    pub(crate) fn advance_latest_offset(&mut self, offset: i64) {
        self.latest_offset = self.latest_offset.max(offset);
    }

    /// The slot that has this hash, or the free one where it belongs.
    fn find(&self, hash: KeyHash) -> Option<usize> {
        // There is always a free one: the map is never full to the last slot.
        self.probe(hash.0).find(|at| {
            let fits = |slot: &Slot| slot.number == FREE || (slot.hash, slot.more) == hash;
            self.slots.get(*at).is_some_and(fits)
        })
    }

    /// The slots where a hash may be, in order.
    fn probe(&self, hash: u64) -> impl Iterator<Item = usize> + use<> {
        let count = self.slots.len();
        let start = start(hash, count);
        (start..count).chain(0..start)
    }

    /// Takes four times the slots, in place: there may be no memory for two maps. An entry that is
    /// put into its new place may find one there that has not moved yet, which then moves first. No
    /// search goes past such a one, so what is placed stays where it is found.
    fn grow(&mut self) {
        let before = self.slots.len();
        for slot in self.slots.iter_mut().filter(|slot| slot.number != FREE) {
            slot.number |= UNPLACED;
        }
        self.slots.resize(before.saturating_mul(4).min(self.slots_max), EMPTY);
        for at in 0..before {
            let mut moving = self.slots.get(at).copied().filter(|slot| slot.number >= UNPLACED);
            if moving.is_some()
                && let Some(slot) = self.slots.get_mut(at)
            {
                *slot = EMPTY;
            }
            while let Some(mut entry) = moving.take() {
                entry.number &= !UNPLACED;
                let is_placed = |slot: &Slot| slot.number != FREE && slot.number < UNPLACED;
                let to = self
                    .probe(entry.hash)
                    .find(|at| self.slots.get(*at).is_some_and(|slot| !is_placed(slot)));
                if let Some(slot) = to.and_then(|to| self.slots.get_mut(to)) {
                    moving = Some(*slot).filter(|slot| slot.number >= UNPLACED);
                    *slot = entry;
                }
            }
        }
    }
}

/// Where the search for a hash begins: its share of the slots, without a division.
fn start(hash: u64, count: usize) -> usize {
    let share = (u128::from(hash) * count as u128) >> 64;
    usize::try_from(share).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn every_key_that_fits_is_found_with_its_newest_offset() {
        let mut map = OffsetMap::new(SLOT_BYTES * 100, 1_000);
        let mut model = BTreeMap::new();
        let mut offset = 0;
        let hash = |map: &OffsetMap, key: &str| map.hash(key.as_bytes());
        while map.put(hash(&map, &format!("key {}", offset % 97)), offset) {
            model.insert(offset % 97, offset);
            offset += 1;
        }
        assert_eq!(model.len(), 90, "nine tenths of the slots");
        for (key, offset) in &model {
            assert_eq!(map.get(hash(&map, &format!("key {key}"))), Some(*offset));
        }
        assert_eq!(map.get(hash(&map, "key 96")), None);
        assert_eq!(map.latest_offset(), offset - 1);
        map.clear();
        assert_eq!((map.get(hash(&map, "key 1")), map.is_full()), (None, false));
    }

    #[test]
    fn a_map_takes_no_more_memory_than_the_records_need_and_always_some() {
        assert_eq!(OffsetMap::new(u64::MAX, 9).slots.len(), 12);
        let mut least = OffsetMap::new(0, 0);
        let (one, two) = (least.hash(b"one"), least.hash(b"two"));
        assert!(least.put(one, 1) && !least.put(two, 2));
    }

    #[test]
    fn a_map_that_grows_step_by_step_keeps_every_key_and_takes_no_more_than_its_memory() {
        let slots = 150_000;
        let mut map = OffsetMap::new(SLOT_BYTES * slots, u64::MAX);
        let capacity = map.slots.capacity();
        let mut sizes = vec![map.slots.len()];
        let mut offset = 0_i64;
        while map.put(map.hash(&offset.to_le_bytes()), offset) {
            offset += 1;
            if sizes.last() != Some(&map.slots.len()) {
                sizes.push(map.slots.len());
                for earlier in 0..offset {
                    assert_eq!(map.get(map.hash(&earlier.to_le_bytes())), Some(earlier));
                }
            }
        }
        assert_eq!(sizes, [4096, 16384, 65536, 150_000]);
        assert_eq!(offset, 135_000, "nine tenths of the slots");
        assert_eq!(map.slots.capacity(), capacity, "nothing was moved elsewhere");
        for earlier in 0..offset {
            assert_eq!(map.get(map.hash(&earlier.to_le_bytes())), Some(earlier));
        }
        assert_eq!(map.get(map.hash(&offset.to_le_bytes())), None);
    }
}
