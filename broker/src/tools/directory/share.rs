//! The share groups of a directory (Kafka: `ShareGroupCommand`). `__consumer_offsets` says which partitions a group has, and `__share_group_state` how far it
//! is in each.
//!
//! Changes go in the order of the broker's: the group notes what is about to happen, the states change, and the group notes that. So the broker
//! goes on with whatever a crash has left.

#![forbid(unsafe_code)]

use super::{GroupLog, GroupsView, Lowered};
use crate::coordinator::Change;
use crate::groups::recorded::to_log;
use crate::groups::share::ShareGroup;
use crate::groups::table::{Group, Members};
use crate::internal::SHARE_GROUPS;
use crate::shares::{SharePartitionKey, ShareState, StoredStates};
use loglane::{Error, Offset, Result, TopicPartition, Uuid, View};
use loglane_protocol::StrBytes;
use std::collections::BTreeMap;

/// How far a share group has got in a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharePlace {
    /// The topic's id. A topic that was deleted and made again has another one.
    pub topic_id: Uuid,
    state: ShareState,
}

/// The places of one share group.
pub type SharePlaces = BTreeMap<TopicPartition, SharePlace>;

impl SharePlace {
    /// All records below this offset are done. `None` if no worker has fetched from the partition yet.
    #[must_use]
    pub fn start(&self) -> Option<Offset> {
        (self.state.start >= 0).then_some(Offset(self.state.start))
    }

    /// How many records of a log with these offsets are not done.
    #[must_use]
    pub fn lag(&self, log_start: Offset, log_end: Offset) -> Option<i64> {
        let offsets = self.start()?.max(log_start).0..log_end.0;
        Some((offsets.end - offsets.start).max(0) - self.state.done_among(&offsets))
    }

    /// How many records wait for their dead letters.
    #[must_use]
    pub fn waiting_letters(&self) -> i64 {
        self.state.archiving()
    }
}

impl GroupsView {
    /// The share groups that were read, each with its partitions and the ids of their topics.
    #[must_use]
    pub fn share_groups(&self) -> BTreeMap<String, BTreeMap<TopicPartition, Uuid>> {
        let groups = self.tables().flat_map(|table| &table.groups);
        let groups = groups.filter_map(|(id, group)| {
            let Members::Share(group) = &group.members else { return None };
            let partitions = group.named_partitions().filter(|(name, _)| self.has(name));
            Some((id.to_string(), partitions.collect()))
        });
        groups.collect()
    }

    /// Reads the places of a share group. `None` if there is no such share group. [`GroupsView::damage`] tells what could not be read.
    ///
    /// # Errors
    /// As [`View::open`].
    pub fn share_places(&mut self, group: &str) -> Result<Option<SharePlaces>> {
        let Some(partitions) = self.share_groups().remove(group) else { return Ok(None) };
        let view = View::open_only(self.dir(), |name| name.topic() == SHARE_GROUPS)?;
        let mut states = StoredStates::default();
        view.failed().values().for_each(|error| self.note_damage(error));
        for partition in view.partitions().values() {
            let path = self.dir().join(partition.name().to_string());
            match states.read(&path, partition.records(partition.log_start_offset())) {
                Err(error @ (Error::Damaged { .. } | Error::Format { .. })) => {
                    self.note_damage(&error)
                }
                read => read?,
            }
        }
        let own = states.all().filter(|(key, _)| key.group.as_str() == group);
        let own: BTreeMap<_, _> = own.map(|(key, it)| ((key.topic, key.partition), it)).collect();
        let places = partitions.into_iter().map(|(name, topic_id)| {
            let known = own.get(&(topic_id, name.partition().cast_signed()));
            let state = known.map(|known| ShareState::clone(known)).unwrap_or_default();
            let cut = self.new_end(&name).and_then(|end| state.cut_at(end.0));
            (name, SharePlace { topic_id, state: cut.unwrap_or(state) })
        });
        Ok(Some(places.collect()))
    }
}

impl GroupLog<'_> {
    /// Has a share group begin anew at these offsets. False if there is no such share group.
    ///
    /// # Errors
    /// What the engine met.
    pub fn reset_share(&self, group: &str, offsets: &[(TopicPartition, Offset)]) -> Result<bool> {
        let (id, mut table) = (StrBytes::from_string(group.to_owned()), self.table_of(group)?);
        let Some(known) = table.groups.get_mut(&id).and_then(Group::share) else {
            return Ok(false);
        };
        let mut starts = Vec::new();
        for (name, offset) in offsets {
            let topic = self.engine.topic_id(name.topic())?.unwrap_or_default();
            let key = SharePartitionKey {
                group: id.clone(),
                topic,
                partition: name.partition().cast_signed(),
            };
            known.begin(topic, &name.topic().to_owned().into(), key.partition);
            starts.push((key, offset.0));
        }
        known.next_epoch();
        let mut states = self.states()?;
        self.store_share(&id, known)?;
        for (key, start) in starts {
            let state = ShareState::at(start, known.epoch());
            self.store_state(&key, states.replace(&key, state, self.now.date_ms))?;
            known.finish(&key.topic, key.partition);
        }
        self.store_share(&id, known)?;
        Ok(true)
    }

    /// Deletes the states that a share group has in some topics.
    pub(super) fn delete_states(
        &self,
        id: &StrBytes,
        group: &mut ShareGroup,
        goes: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let topics = group.begin_deleting(|_, name| goes(name));
        let mut states = self.states()?;
        self.store_share(id, group)?;
        let keys = states.all().map(|(key, _)| key);
        let keys = keys.filter(|key| key.group == *id && topics.contains(&key.topic));
        for key in keys.cloned().collect::<Vec<_>>() {
            self.store_state(&key, states.delete(&key))?;
        }
        topics.iter().for_each(|topic| group.forget(topic));
        self.store_share(id, group)
    }

    /// Makes share groups forget the records that a truncation has removed. Otherwise they would take new records at these offsets for done.
    pub(super) fn lower_share_groups(&self) -> Result<Vec<Lowered>> {
        let mut ends = BTreeMap::new();
        for (name, cut) in self.handover.cuts.iter().filter(|(_, cut)| !cut.is_handed_over) {
            if let Ok(Some(topic)) = self.engine.topic_id(name.topic()) {
                ends.insert((topic, name.partition().cast_signed()), (name, cut.end));
            }
        }
        if ends.is_empty() {
            return Ok(Vec::new());
        }
        let (mut states, mut lowered) = (self.states()?, Vec::new());
        let cut = states.all().filter_map(|(key, state)| {
            let (name, end) = ends.get(&(key.topic, key.partition))?;
            let cut = state.cut_at(end.0)?;
            let (group, partition) = (key.group.to_string(), TopicPartition::clone(name));
            lowered.push(Lowered { group, partition, from: Offset(state.end()), to: *end });
            Some((key.clone(), cut))
        });
        for (key, cut) in cut.collect::<Vec<_>>() {
            self.store_state(&key, states.replace(&key, cut, self.now.date_ms))?;
        }
        Ok(lowered)
    }

    fn store_share(&self, id: &StrBytes, group: &mut ShareGroup) -> Result<()> {
        self.append(id, to_log(id, &group.take_changes()))
    }

    fn states(&self) -> Result<StoredStates> {
        let mut states = StoredStates::default();
        for index in 0..self.count_of(SHARE_GROUPS) {
            let partition = self.partition(SHARE_GROUPS, index)?;
            let path = self.engine.dir().join(partition.name().to_string());
            states.read(&path, partition.records(partition.log_start_offset()))?;
        }
        Ok(states)
    }

    fn store_state(&self, key: &SharePartitionKey, changes: Vec<Change>) -> Result<()> {
        let partition = StoredStates::index_of(key, self.make_topic(SHARE_GROUPS)?);
        self.append_to(&self.partition(SHARE_GROUPS, partition)?, &changes)
    }
}
