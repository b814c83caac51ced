//! The offsets of one group: those that are committed, and those that wait for the log or for their transaction (Kafka's `OffsetMetadataManager`).

#![forbid(unsafe_code)]

use super::records::Committed;
use crate::clock::{LastUse, Now};
use loglane_protocol::StrBytes;
use std::collections::BTreeMap;

#[derive(Default, Debug)]
pub(crate) struct Offsets {
    topics: BTreeMap<StrBytes, BTreeMap<i32, Entry>>,
}

/// What is known of one partition. An entry without any of it is removed.
#[derive(Default, Debug)]
struct Entry {
    committed: Option<StoredOffset>,
    /// Commits that are on their way to the disk.
    under_way: usize,
    /// Offsets of transactions that have not ended, by their producers.
    pending: BTreeMap<i64, StoredOffset>,
}

/// An offset, and where its record is in the log: the later one of two is valid.
#[derive(Clone, Debug)]
pub(super) struct StoredOffset {
    position: i64,
    pub(super) offset: Committed,
    pub(super) committed: LastUse,
}

impl StoredOffset {
    /// One that was committed now.
    pub(super) fn new(position: i64, offset: Committed, now: Now) -> StoredOffset {
        StoredOffset { position, offset, committed: now.into() }
    }

    /// One that an earlier start has stored.
    pub(super) fn stored(position: i64, offset: Committed) -> StoredOffset {
        let committed = LastUse::stored(offset.committed_ms);
        StoredOffset { position, offset, committed }
    }
}

/// What a group has for a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OffsetLookup<'a> {
    Offset(&'a Committed),
    /// A transaction may still change it.
    Unstable,
    Nothing,
}

impl Offsets {
    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// Looks up an offset; `is_stable` asks for one that no open transaction may replace.
    pub(super) fn get(
        &self,
        topic: &StrBytes,
        partition: i32,
        is_stable: bool,
    ) -> OffsetLookup<'_> {
        let entry = self.topics.get(topic).and_then(|entries| entries.get(&partition));
        entry.map_or(OffsetLookup::Nothing, |entry| entry.found(is_stable))
    }

    /// Whether a deletion needs a tombstone.
    pub(super) fn has(&self, topic: &StrBytes, partition: i32) -> bool {
        self.topics.get(topic).is_some_and(|entries| entries.contains_key(&partition))
    }

    /// All partitions that have a valid offset.
    pub(crate) fn all(
        &self,
        is_stable: bool,
    ) -> impl Iterator<Item = (&StrBytes, Vec<(i32, OffsetLookup<'_>)>)> {
        self.topics.iter().map(move |(topic, entries)| {
            let committed = entries.iter().filter(|(_, entry)| entry.committed.is_some());
            let found = committed.map(|(partition, entry)| (*partition, entry.found(is_stable)));
            (topic, found.collect())
        })
    }

    /// A commit is on its way to the disk.
    pub(super) fn begin(&mut self, topic: &StrBytes, partition: i32) {
        self.entry(topic, partition).under_way += 1;
    }

    /// It is there, or has failed.
    pub(super) fn end(&mut self, topic: &StrBytes, partition: i32) {
        self.change(topic, partition, |entry| {
            entry.under_way = entry.under_way.saturating_sub(1);
        });
    }

    /// An offset is on disk: valid at once, or pending if it is a producer's.
    pub(super) fn put(
        &mut self,
        topic: &StrBytes,
        partition: i32,
        stored: StoredOffset,
        producer: Option<i64>,
    ) {
        let entry = self.entry(topic, partition);
        match producer {
            Some(producer) => drop(entry.pending.insert(producer, stored)),
            None => entry.commit(stored),
        }
    }

    /// The offset is deleted, whoever committed it.
    pub(super) fn remove(&mut self, topic: &StrBytes, partition: i32) {
        self.change(topic, partition, |entry| {
            (entry.committed, entry.pending) = (None, BTreeMap::new());
        });
    }

    /// A producer's transaction has ended.
    pub(super) fn end_transaction(&mut self, producer: i64, is_committed: bool) {
        for entry in self.topics.values_mut().flat_map(BTreeMap::values_mut) {
            if let Some(stored) = entry.pending.remove(&producer).filter(|_| is_committed) {
                entry.commit(stored);
            }
        }
        self.drop_empty();
    }

    /// The partitions of a topic for which a deletion needs a tombstone.
    pub(super) fn partitions_of(&self, topic: &StrBytes) -> Vec<(StrBytes, i32)> {
        let entries = self.topics.get(topic).into_iter().flatten();
        entries.map(|(partition, _)| (topic.clone(), *partition)).collect()
    }

    /// Partitions for which a deletion needs a tombstone.
    pub(crate) fn partitions(&self) -> Vec<(StrBytes, i32)> {
        let topics = self.topics.iter();
        let all = topics.flat_map(|(topic, entries)| entries.keys().map(|p| (topic.clone(), *p)));
        all.collect()
    }

    /// Partitions whose offset is older than it may be, unless somebody is about to commit another.
    pub(super) fn expired(
        &self,
        is_expired: impl Fn(&StrBytes, &StoredOffset) -> bool,
    ) -> Vec<(StrBytes, i32)> {
        let mut expired = Vec::new();
        for (topic, entries) in &self.topics {
            for (partition, entry) in entries {
                let is_quiet = entry.under_way == 0 && entry.pending.is_empty();
                let committed = entry.committed.as_ref().filter(|_| is_quiet);
                if committed.is_some_and(|stored| is_expired(topic, stored)) {
                    expired.push((topic.clone(), *partition));
                }
            }
        }
        expired
    }

    fn entry(&mut self, topic: &StrBytes, partition: i32) -> &mut Entry {
        self.topics.entry(topic.clone()).or_default().entry(partition).or_default()
    }

    fn change(&mut self, topic: &StrBytes, partition: i32, change: impl FnOnce(&mut Entry)) {
        let Some(entries) = self.topics.get_mut(topic) else { return };
        let Some(entry) = entries.get_mut(&partition) else { return };
        change(entry);
        if entry.is_empty() {
            entries.remove(&partition);
        }
        if entries.is_empty() {
            self.topics.remove(topic);
        }
    }

    fn drop_empty(&mut self) {
        self.topics.retain(|_, entries| {
            entries.retain(|_, entry| !entry.is_empty());
            !entries.is_empty()
        });
    }
}

impl Entry {
    /// Makes an offset valid, unless the log has a later one.
    fn commit(&mut self, stored: StoredOffset) {
        if self.committed.as_ref().is_none_or(|known| known.position <= stored.position) {
            self.committed = Some(stored);
        }
    }

    fn is_empty(&self) -> bool {
        self.committed.is_none() && self.under_way == 0 && self.pending.is_empty()
    }

    fn found(&self, is_stable: bool) -> OffsetLookup<'_> {
        match &self.committed {
            _ if is_stable && !self.pending.is_empty() => OffsetLookup::Unstable,
            Some(stored) => OffsetLookup::Offset(&stored.offset),
            None => OffsetLookup::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use loglane::Uuid;

    fn at(position: i64, offset: i64) -> StoredOffset {
        let (metadata, topic_id) = (StrBytes::new(), Uuid::nil());
        let (leader_epoch, committed_ms, expires_ms) = (-1, 0, None);
        let offset =
            Committed { offset, leader_epoch, metadata, committed_ms, expires_ms, topic_id };
        StoredOffset::stored(position, offset)
    }

    fn found(offsets: &Offsets, is_stable: bool) -> Option<i64> {
        match offsets.get(&"t".into(), 0, is_stable) {
            OffsetLookup::Offset(offset) => Some(offset.offset),
            OffsetLookup::Unstable => None,
            OffsetLookup::Nothing => Some(-1),
        }
    }

    #[test]
    fn offsets_of_a_transaction_count_when_it_is_committed_unless_a_later_one_is_there() {
        let (mut offsets, topic) = (Offsets::default(), StrBytes::from("t"));
        offsets.put(&topic, 0, at(1, 10), None);
        offsets.put(&topic, 0, at(2, 20), Some(7));
        assert_eq!((found(&offsets, false), found(&offsets, true)), (Some(10), None));
        offsets.end_transaction(7, true);
        assert_eq!(found(&offsets, true), Some(20));
        offsets.put(&topic, 0, at(3, 30), Some(7));
        offsets.end_transaction(7, false);
        assert_eq!(found(&offsets, true), Some(20));
        offsets.put(&topic, 0, at(4, 40), Some(7));
        offsets.put(&topic, 0, at(5, 50), None);
        offsets.end_transaction(7, true);
        assert_eq!(found(&offsets, true), Some(50));
    }

    #[test]
    fn an_offset_does_not_expire_while_another_is_on_its_way() {
        let (mut offsets, topic) = (Offsets::default(), StrBytes::from("t"));
        offsets.put(&topic, 0, at(1, 10), None);
        offsets.begin(&topic, 0);
        assert!(offsets.expired(|_, _| true).is_empty());
        offsets.end(&topic, 0);
        assert_eq!(offsets.expired(|_, _| true), [(topic.clone(), 0)]);
        offsets.remove(&topic, 0);
        assert!(offsets.is_empty());
    }
}
