//! The groups of one partition of `__consumer_offsets`, and the replay of its records (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::classic::{ClassicGroup, GroupState};
use super::consumer::{self, ConsumerGroup};
use super::offsets::{Offsets, StoredOffset};
use super::recorded::to_log;
use super::records::{Committed, Key, StoredGroup, group_key};
use super::share::{self, ShareGroup};
use super::streams::{self, StreamsGroup};
use crate::clock::Now;
use crate::collections::HashMap;
use crate::coordinator::Change;
use bytes::Bytes;
use loglane_protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};

/// Who is in a group, by the protocol that it speaks.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "most groups speak the classic protocol")]
pub(crate) enum Members {
    Classic(ClassicGroup),
    Consumer(Box<ConsumerGroup>),
    /// Threads of an application of Kafka Streams.
    Streams(Box<StreamsGroup>),
    /// Share consumers.
    Share(Box<ShareGroup>),
}

impl Default for Members {
    fn default() -> Members {
        Members::Classic(ClassicGroup::default())
    }
}

#[derive(Default, Debug)]
pub(crate) struct Group {
    pub(crate) members: Members,
    pub(crate) offsets: Offsets,
    /// The log has a record of it, and not only of its offsets.
    pub(crate) is_stored: bool,
    /// It is empty for the classic protocol.
    pub(super) records: Records,
}

/// The values that the log has of a group, or is about to get, by their keys. Offsets are not among them.
pub(super) type Records = BTreeMap<Bytes, Bytes>;

impl Group {
    /// Notes changes in the copy of the records. Returns what each key had before.
    pub(super) fn note(&mut self, changes: impl IntoIterator<Item = Change>) -> Vec<Change> {
        let before = changes.into_iter().map(|(key, value)| match value {
            Some(value) => (key.clone(), self.records.insert(key, value)),
            None => (key.clone(), self.records.remove(&key)),
        });
        before.collect()
    }

    /// Replaces all that the group is but its offsets.
    fn begin_anew(&mut self, members: Members) {
        (self.members, self.records) = (members, Records::new());
    }

    /// The group, if it speaks the classic protocol.
    pub(super) fn classic(&mut self) -> Option<&mut ClassicGroup> {
        match &mut self.members {
            Members::Classic(group) => Some(group),
            _ => None,
        }
    }

    /// The group, if it speaks the consumer protocol.
    pub(super) fn consumer(&mut self) -> Option<&mut ConsumerGroup> {
        match &mut self.members {
            Members::Consumer(group) => Some(group),
            _ => None,
        }
    }

    /// The group, if it is one of Kafka Streams.
    pub(super) fn streams(&mut self) -> Option<&mut StreamsGroup> {
        match &mut self.members {
            Members::Streams(group) => Some(group),
            _ => None,
        }
    }

    /// The group, if it is a share group.
    pub(crate) fn share(&mut self) -> Option<&mut ShareGroup> {
        match &mut self.members {
            Members::Share(group) => Some(group),
            _ => None,
        }
    }

    /// Whether nobody is in it.
    pub(super) fn is_empty(&self) -> bool {
        match &self.members {
            Members::Classic(group) => group.state() == GroupState::Empty,
            Members::Consumer(group) => group.is_empty(),
            Members::Streams(group) => group.is_empty(),
            Members::Share(group) => group.is_empty(),
        }
    }

    pub(super) fn state(&self) -> &'static str {
        match &self.members {
            Members::Classic(group) => group.state().name(),
            Members::Consumer(group) => group.state(),
            Members::Streams(group) => group.state(),
            Members::Share(group) => group.state(),
        }
    }

    /// The protocol that it speaks.
    pub(super) fn kind(&self) -> &'static str {
        match &self.members {
            Members::Classic(_) => "classic",
            Members::Consumer(_) => "consumer",
            Members::Streams(_) => "streams",
            Members::Share(_) => "share",
        }
    }

    pub(crate) fn is_classic(&self) -> bool {
        matches!(self.members, Members::Classic(_))
    }

    pub(super) fn protocol_type(&self) -> StrBytes {
        match &self.members {
            Members::Classic(group) => group.protocol_type().cloned().unwrap_or_default(),
            _ => StrBytes::from_static_str(self.kind()),
        }
    }

    /// Whether it is known which topics its members read.
    pub(super) fn knows_topics(&self) -> bool {
        match &self.members {
            Members::Classic(group) => group.is_of_consumers(),
            _ => true,
        }
    }

    /// Whether a member reads the topic, or may.
    pub(super) fn is_subscribed_to(&self, topic: &StrBytes) -> bool {
        match &self.members {
            Members::Classic(group) => group.is_subscribed_to(topic),
            Members::Consumer(group) => group.is_subscribed_to(topic),
            Members::Streams(group) => group.is_subscribed_to(topic),
            // It commits no offsets that this could keep.
            Members::Share(_) => false,
        }
    }

    /// When somebody in it expires.
    pub(super) fn next_due_ms(&self) -> Option<i64> {
        match &self.members {
            Members::Classic(group) => group.next_due_ms(),
            Members::Consumer(group) => group.members.next_due_ms(),
            Members::Streams(group) => group.next_due_ms(),
            Members::Share(group) => group.next_due_ms(),
        }
    }

    /// Whether nobody is in it, nor about to come.
    fn is_unused(&self) -> bool {
        match &self.members {
            Members::Classic(group) => group.is_unused(),
            _ => self.is_empty(),
        }
    }

    /// Tombstones for the group itself.
    pub(crate) fn tombstones(&self, id: &StrBytes) -> Vec<Change> {
        match &self.members {
            Members::Classic(_) => vec![(group_key(id.clone()), None)],
            Members::Consumer(group) => to_log(id, &group.tombstones()),
            Members::Streams(group) => to_log(id, &group.tombstones()),
            Members::Share(group) => to_log(id, &group.tombstones()),
        }
    }
}

#[derive(Default, Debug)]
pub(crate) struct Table {
    pub(crate) groups: HashMap<StrBytes, Group>,
    /// Groups with offsets that wait for a producer's transaction to end.
    pending: HashMap<i64, BTreeSet<StrBytes>>,
}

impl Table {
    /// Takes in a record from the log. What is damaged or not known is left out: groups that it does not concern go on.
    pub(super) fn replay(
        &mut self,
        position: i64,
        producer: Option<i64>,
        key: &[u8],
        value: Option<&[u8]>,
        now: Now,
    ) {
        let read = Key::read(key);
        let recorded = match &read {
            Some(
                Key::Consumer { group, .. } | Key::Streams { group, .. } | Key::Share { group, .. },
            ) => Some(group.clone()),
            _ => None,
        };
        if self.take_in(position, producer, read, value, now).is_none() {
            return tracing::warn!(
                position,
                "a record of __consumer_offsets cannot be read and is left out"
            );
        }
        if let Some(group) = recorded.and_then(|group| self.groups.get_mut(&group)) {
            group.note([(Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice))]);
        }
    }

    /// `None` if the record cannot be read.
    fn take_in(
        &mut self,
        position: i64,
        producer: Option<i64>,
        key: Option<Key>,
        value: Option<&[u8]>,
        now: Now,
    ) -> Option<()> {
        match (key, value) {
            (Some(Key::Offset { group, topic, partition }), Some(value)) => Committed::read(value)
                .map(|offset| {
                    let stored = StoredOffset::stored(position, offset);
                    self.put(&group, &topic, partition, stored, producer);
                }),
            (Some(Key::Offset { group, topic, partition }), None) => {
                self.remove(&group, &topic, partition);
                Some(())
            }
            (Some(Key::Group { group }), Some(value)) => StoredGroup::read(value).map(|stored| {
                let known = self.groups.entry(group).or_default();
                // The later record says which protocol it speaks.
                known.begin_anew(Members::Classic(ClassicGroup::load(stored, now)));
                known.is_stored = true;
            }),
            (Some(Key::Group { group }), None) => {
                self.forget(&group);
                Some(())
            }
            (
                Some(
                    Key::Consumer { group, record: consumer::RecordKey::Group }
                    | Key::Streams { group, record: streams::RecordKey::Group }
                    | Key::Share { group, record: share::RecordKey::Group },
                ),
                None,
            ) => {
                self.forget(&group);
                Some(())
            }
            (Some(Key::Consumer { group, record }), value) => {
                let group = self.group_for(group, value, Group::consumer, Members::Consumer);
                group.map_or(Some(()), |group| group.replay(record, value))
            }
            (Some(Key::Streams { group, record }), value) => {
                let group = self.group_for(group, value, Group::streams, Members::Streams);
                group.map_or(Some(()), |group| group.replay(record, value))
            }
            (Some(Key::Share { group, record }), value) => {
                let group = self.group_for(group, value, Group::share, Members::Share);
                group.map_or(Some(()), |group| group.replay(record, value))
            }
            (Some(Key::Other), _) => Some(()),
            (None, _) => None,
        }
    }

    /// The group of a record. A value gives the group the record's protocol, and a tombstone of another protocol is for no group.
    fn group_for<G: Default>(
        &mut self,
        id: StrBytes,
        value: Option<&[u8]>,
        get: fn(&mut Group) -> Option<&mut G>,
        wrap: fn(Box<G>) -> Members,
    ) -> Option<&mut G> {
        if value.is_none() {
            return self.groups.get_mut(&id).and_then(get);
        }
        let known = self.groups.entry(id).or_default();
        known.is_stored = false;
        if get(known).is_none() {
            known.begin_anew(wrap(Box::default()));
        }
        get(known)
    }

    /// An offset is on disk. A group that has only offsets comes to be by them.
    pub(super) fn put(
        &mut self,
        group: &StrBytes,
        topic: &StrBytes,
        partition: i32,
        stored: StoredOffset,
        producer: Option<i64>,
    ) {
        if let Some(producer) = producer {
            self.pending.entry(producer).or_default().insert(group.clone());
        }
        let group = self.groups.entry(group.clone()).or_default();
        group.offsets.put(topic, partition, stored, producer);
    }

    /// A tombstone for an offset is on disk. A group that has lost its last one is there until it expires or is
    /// deleted, as with Kafka.
    pub(super) fn remove(&mut self, group: &StrBytes, topic: &StrBytes, partition: i32) {
        if let Some(known) = self.groups.get_mut(group) {
            known.offsets.remove(topic, partition);
        }
    }

    /// A tombstone for a group is on disk. Whoever has joined since then stays.
    pub(super) fn forget(&mut self, group: &StrBytes) {
        if let Some(known) = self.groups.get_mut(group) {
            known.is_stored = false;
            if known.is_unused() {
                known.begin_anew(Members::default());
            }
            self.drop_unused(group);
        }
    }

    /// Drops a group that has neither members nor offsets, nor a record.
    pub(super) fn drop_unused(&mut self, group: &StrBytes) {
        let is_unused = |known: &Group| {
            !known.is_stored && known.is_classic() && known.is_unused() && known.offsets.is_empty()
        };
        if self.groups.get(group).is_some_and(is_unused) {
            self.groups.remove(group);
        }
    }

    /// The marker of a producer's transaction is on disk.
    pub(super) fn end_transaction(&mut self, producer: i64, is_committed: bool) {
        for group in self.pending.remove(&producer).unwrap_or_default() {
            if let Some(known) = self.groups.get_mut(&group) {
                known.offsets.end_transaction(producer, is_committed);
                self.drop_unused(&group);
            }
        }
    }
}
