//! Changes the groups of a directory that this process has open.

#![forbid(unsafe_code)]

use super::{Lowered, Place, Places, bring_in_line, groups};
use crate::Options;
use crate::clock::Now;
use crate::coordinator::{Change, built, partition_of, split};
use crate::groups::load::load;
use crate::groups::records::{NEVER, offset_key};
use crate::groups::table::{Group, Table};
use crate::internal::{OFFSETS, SHARE_GROUPS, partitions_of, settings};
use loglane::format::{BatchBuilder, Codec};
use loglane::io::SystemClock;
use loglane::{
    AppendOptions, Cursor, Engine, Error, Handover, Offset, Partition, Result, TopicPartition, Uuid,
};
use loglane_protocol::StrBytes;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The size of a batch, far below the largest batch that a topic takes.
const BATCH_BYTES: usize = 256 << 10;
/// So much may be appended to a partition before it is compacted.
pub(super) const GROWN_BYTES: u64 = if cfg!(test) { 8 << 10 } else { 1 << 20 };
/// And so many times what was left of it the last time.
const GROWN_TIMES: u64 = 4;

/// The groups of an open directory.
pub struct GroupLog<'e> {
    pub(super) engine: &'e Engine,
    pub(super) now: Now,
    /// The topics of offsets and of share partitions.
    topics: RefCell<BTreeMap<&'static str, Counts>>,
    pub(super) handover: Handover,
}

/// The partitions of an internal topic.
#[derive(Clone, Copy, Default)]
struct Counts {
    /// 0 while the topic is not there.
    there: u32,
    /// It gets this many if it is missing.
    wanted: u32,
}

/// Who goes with a deletion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Deletion<'t> {
    /// The group with all its places.
    Group,
    /// Its places in a topic.
    Topic(&'t str),
}

impl<'e> GroupLog<'e> {
    /// Brings the groups in line with what hosts have done: takes over the cursors that they have committed, and lowers
    /// the groups that had read further than a partition goes now, which it gives.
    ///
    /// Nothing else is to be committed before that. A crash on the way has it done again.
    ///
    /// # Errors
    /// What the engine met.
    pub fn open(engine: &'e Engine) -> Result<(GroupLog<'e>, Vec<Lowered>)> {
        GroupLog::open_with(engine, &Options::new(""))
    }

    /// As [`GroupLog::open`], for a broker with these options.
    pub(crate) fn open_with(
        engine: &'e Engine,
        options: &Options,
    ) -> Result<(GroupLog<'e>, Vec<Lowered>)> {
        let handover = engine.handover()?;
        let log = GroupLog { handover, ..GroupLog::new(engine, options) };
        if log.handover.is_empty() {
            return Ok((log, Vec::new()));
        }
        let concerns_all = log.handover.cuts.values().any(|cut| !cut.is_handed_over);
        let has_new = |partition: &u32| {
            log.handover.cursors.keys().any(|group| log.index_of(group) == *partition)
        };
        let partitions =
            (0..log.count_of(OFFSETS)).filter(|partition| concerns_all || has_new(partition));
        let tables = partitions.map(|partition| log.load(partition));
        let tables: Vec<Table> = tables.collect::<Result<_>>()?;
        let before = groups(tables.iter());
        let mut after = before.clone();
        let mut lowered = bring_in_line(&mut after, &log.handover);
        for (group, places) in after {
            let known = before.get(&group);
            let is_new = |(name, place): &(TopicPartition, Place)| {
                known.and_then(|known| known.get(name)) != Some(place)
            };
            log.store(&group, places.into_iter().filter(is_new))?;
        }
        lowered.extend(log.lower_share_groups()?);
        engine.handed_over(&log.handover)?;
        Ok((log, lowered))
    }

    fn new(engine: &'e Engine, options: &Options) -> GroupLog<'e> {
        let names = engine.partition_names();
        let topics = [OFFSETS, SHARE_GROUPS].map(|topic| {
            let own = names.iter().filter(|name| name.topic() == topic);
            let there = own.map(|name| name.partition() + 1).max().unwrap_or(0);
            (topic, Counts { there, wanted: partitions_of(topic, options) })
        });
        let (now, topics) = (Now::of(&SystemClock::new()), RefCell::new(topics.into()));
        GroupLog { engine, now, topics, handover: Handover::default() }
    }

    /// The places of a group; `None` if there is no such group.
    ///
    /// # Errors
    /// What the engine met.
    pub fn places(&self, group: &str) -> Result<Option<Places>> {
        let table = self.table_of(group)?;
        Ok(groups([&table].into_iter()).remove(group))
    }

    /// Commits how far a group has read. On disk when it returns.
    ///
    /// # Errors
    /// [`Error::NotFound`] for a partition that is not there; what the engine met.
    pub fn commit(&self, group: &str, offsets: &[(TopicPartition, Offset)]) -> Result<()> {
        if !self.engine.was_clean() {
            // A power cut must not take records that the group has read.
            for (name, _) in offsets {
                self.engine.partition(name.topic(), name.partition())?.flush()?;
            }
        }
        let mut ids: BTreeMap<&str, Uuid> = BTreeMap::new();
        for (name, _) in offsets {
            if !ids.contains_key(name.topic()) {
                let id = self.engine.topic_id(name.topic())?.unwrap_or_default();
                ids.insert(name.topic(), id);
            }
        }
        let id = |name: &TopicPartition| ids.get(name.topic()).copied().unwrap_or_default();
        let places = offsets
            .iter()
            .map(|(name, offset)| (name.clone(), Place::new(*offset, id(name), self.now.date_ms)));
        self.store(group, places)?;
        let cursor = |offset| Cursor { committed_ms: self.now.date_ms, ..Cursor::at(offset) };
        let cursors = offsets.iter().map(|(name, offset)| (name.clone(), cursor(*offset)));
        self.engine.copy_cursors(group, cursors)
    }

    /// Stores places that never expire as Apache Kafka knows such ones: in an older version of the record, which has no id of the
    /// topic. Kafka deletes what groups have in a topic together with it.
    ///
    /// # Errors
    /// What the engine met.
    pub fn hand_to_kafka(&self) -> Result<()> {
        for partition in 0..self.count_of(OFFSETS) {
            for (group, places) in groups([&self.load(partition)?].into_iter()) {
                let stay = places.into_iter().filter(|(_, place)| place.expires_ms == Some(NEVER));
                self.store(
                    &group,
                    stay.map(|(name, place)| (name, Place { topic_id: Uuid::nil(), ..place })),
                )?;
            }
        }
        Ok(())
    }

    /// Deletes a group, or its places in a topic. False if there is no such group.
    ///
    /// # Errors
    /// What the engine met.
    pub fn delete(&self, group: &str, what: Deletion<'_>) -> Result<bool> {
        let cursors = self.engine.cursors(group)?;
        let mut table = self.table_of(group)?;
        let id = StrBytes::from_string(group.to_owned());
        if !table.groups.contains_key(&id) && cursors.is_empty() {
            return Ok(false);
        }
        let goes = |topic: &str| match what {
            Deletion::Group => true,
            Deletion::Topic(name) => name == topic,
        };
        if let Some(share) = table.groups.get_mut(&id).and_then(Group::share) {
            self.delete_states(&id, share, goes)?;
        }
        let known = table.groups.get(&id);
        let offsets = known.map(|known| known.offsets.partitions()).unwrap_or_default();
        let offsets = offsets.into_iter().filter(|(topic, _)| goes(topic));
        let mut changes: Vec<Change> = offsets
            .map(|(topic, partition)| (offset_key(id.clone(), topic, partition), None))
            .collect();
        if what == Deletion::Group {
            changes.extend(known.into_iter().flat_map(|known| known.tombstones(&id)));
        }
        self.append(group, changes)?;
        for name in cursors.keys().filter(|name| goes(name.topic())) {
            self.engine.remove_cursor(group, name)?;
        }
        Ok(true)
    }

    /// Deletes the places of all groups in a topic that is deleted: one that gets its name is another topic.
    ///
    /// # Errors
    /// What the engine met.
    pub fn forget_topic(engine: &'e Engine, topic: &str) -> Result<()> {
        let log = GroupLog::new(engine, &Options::new(""));
        for partition in 0..log.count_of(OFFSETS) {
            for (id, known) in log.load(partition)?.groups {
                let offsets = known.offsets.partitions().into_iter();
                let offsets = offsets.filter(|(name, _)| name.as_str() == topic);
                let tombstones = offsets
                    .map(|(name, partition)| (offset_key(id.clone(), name, partition), None));
                log.append(&id, tombstones.collect())?;
            }
        }
        Ok(())
    }

    fn store(
        &self,
        group: &str,
        places: impl Iterator<Item = (TopicPartition, Place)>,
    ) -> Result<()> {
        let changes = places.map(|(name, place)| {
            let partition = i32::try_from(name.partition()).unwrap_or(i32::MAX);
            let key = offset_key(group.to_owned(), name.topic().to_owned(), partition);
            (key, Some(place.to_record().write()))
        });
        self.append(group, changes.collect())
    }

    /// Appends records of a group. They are on disk when it returns.
    pub(super) fn append(&self, group: &str, changes: Vec<Change>) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.make_topic(OFFSETS)?;
        let partition = self.partition(OFFSETS, self.index_of(group))?;
        self.append_to(&partition, &changes)?;
        compact_if_grown(&partition);
        Ok(())
    }

    /// How many partitions an internal topic has.
    pub(super) fn count_of(&self, topic: &str) -> u32 {
        self.topics.borrow().get(topic).map_or(0, |counts| counts.there)
    }

    /// Makes an internal topic if it is missing, and returns how many partitions it has.
    pub(super) fn make_topic(&self, topic: &'static str) -> Result<u32> {
        let mut topics = self.topics.borrow_mut();
        let counts = topics.entry(topic).or_default();
        if counts.there == 0 {
            self.engine.create_topic_with(topic, counts.wanted, &settings(topic)?)?;
            counts.there = counts.wanted;
        }
        Ok(counts.there)
    }

    pub(super) fn append_to(&self, partition: &Partition, changes: &[Change]) -> Result<()> {
        for some in split(changes, BATCH_BYTES) {
            let batch = built(BatchBuilder::new(Codec::None), self.now.date_ms, some);
            let batch = batch.map_err(|fault| Error::InvalidBatch {
                partition: partition.name().to_string(),
                position: 0,
                fault,
            })?;
            let end = partition.append(batch, AppendOptions::durable())?.last_offset.0 + 1;
            partition.set_high_watermark(Offset(end));
        }
        Ok(())
    }

    /// The partition that has a group.
    fn index_of(&self, group: &str) -> u32 {
        partition_of(group, i32::try_from(self.count_of(OFFSETS)).unwrap_or(i32::MAX))
            .unsigned_abs()
    }

    /// What the partition of a group holds.
    pub(super) fn table_of(&self, group: &str) -> Result<Table> {
        match self.count_of(OFFSETS) {
            0 => Ok(Table::default()),
            _ => self.load(self.index_of(group)),
        }
    }

    pub(super) fn partition(&self, topic: &str, index: u32) -> Result<Partition> {
        let partition = self.engine.partition(topic, index)?;
        if partition.durable_offset() < partition.log_end_offset() {
            partition.flush()?;
        }
        partition.set_high_watermark(partition.durable_offset());
        Ok(partition)
    }

    fn load(&self, index: u32) -> Result<Table> {
        let partition = self.partition(OFFSETS, index)?;
        load(&partition, self.now).map_err(|code| Error::Format {
            path: self.engine.dir().join(partition.name().to_string()),
            reason: format!("its groups cannot be read: {code:?}"),
        })
    }
}

/// Compacts a partition that has grown to several times what it holds. Only a broker has it done in the background.
fn compact_if_grown(partition: &Partition) {
    let compacted = || {
        let (bytes, clean) = (partition.stat().bytes, partition.compaction_status()?.clean_bytes);
        if bytes.saturating_sub(clean) > GROWN_BYTES.max(GROWN_TIMES * clean) {
            partition.roll()?;
            partition.compact()?;
        }
        Ok::<_, Error>(())
    };
    if let Err(error) = compacted() {
        tracing::warn!(partition = %partition.name(), %error, "groups are not compacted this time");
    }
}
