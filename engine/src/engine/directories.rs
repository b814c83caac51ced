//! Creates and removes the directories of partitions.

#![forbid(unsafe_code)]

use super::Core;
use super::names::delete_name;
use super::retain::new_name;
use crate::checkpoint;
use crate::config::PartitionSettings;
use crate::config::SettingsChange;
use crate::error::{Error, Result};
use crate::folders;
use crate::offset::Offset;
use crate::partition::Partition;
use crate::planted::{Bug, planted};
use crate::recovery::{Checkpoints, Mode};
use crate::registry::Entry;
use crate::topic::TopicPartition;
use crate::topic_changes::{Kind, TopicChange};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

impl Core {
    /// Makes the names of partitions durable.
    pub(super) fn sync_dir(&self) -> Result<()> {
        let dir = &self.config.dir;
        self.disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
    }

    /// Makes partitions of a topic. All of them are there when this returns, or none, also after a crash at any moment.
    /// `settings` gives what each is made with, and may stop it all. `given` is the topic's id if others have decided it.
    pub(super) fn create_partitions(
        &self,
        change: &mut TopicChange<'_>,
        partition_range: Range<u32>,
        given: Option<Uuid>,
        asked: Option<&SettingsChange>,
        settings: impl Fn(&TopicPartition) -> Result<PartitionSettings>,
    ) -> Result<Vec<Partition>> {
        self.id.check("to create a partition")?;
        change.check()?;
        let topic = change.topic().to_owned();
        let sibling = self.registry.any_of_topic(&topic);
        let id = match &sibling {
            Some(sibling) => self.topic_id_on_disk(sibling)?,
            None => None,
        };
        if given.is_some() && sibling.is_some() && id != given {
            return Err(Error::AlreadyExists { what: format!("topic {topic} with another id") });
        }
        let id = id.or(given).unwrap_or_else(Uuid::new_v4);
        let has_predecessor =
            |index| new_name(&topic, index).is_ok_and(|name| self.is_in_journals(name, id));
        if partition_range.len() > 1 || has_predecessor(partition_range.start) {
            change.intend(Kind::Make, Some(id), partition_range.clone())?;
        }
        let mut made = Vec::new();
        let result = partition_range.clone().try_for_each(|partition_index| {
            let name = new_name(&topic, partition_index)?;
            let config = settings(&name)?;
            let is_first = sibling.is_none() && partition_index == partition_range.start;
            made.push(self.create_partition(name, id, is_first, config, asked)?);
            // Until the reset is on disk, the intent has a restart remove the partition.
            match made.last().filter(|_| has_predecessor(partition_index)) {
                Some((_, partition)) => partition.reset(Offset(0)).map(drop),
                None => Ok(()),
            }
        });
        let result = match planted(Bug::TopicIntentClearedEarly) {
            true => result.and_then(|()| change.end()).and_then(|()| self.sync_dir()),
            false => result.and_then(|()| self.sync_dir()).and_then(|()| change.end()),
        };
        if let Err(error) = result {
            if let Err(error) = self.take_back(change, &made, sibling.is_none()) {
                tracing::warn!(topic, %error, "cannot remove half-created partitions; the next open removes them");
            }
            return Err(error);
        }
        let (entries, partitions): (Vec<Entry>, Vec<Partition>) = made.into_iter().unzip();
        entries.iter().for_each(|entry| _ = self.removed.lock().remove(&entry.name));
        self.registry.insert_all(entries);
        Ok(partitions)
    }

    /// True if journals may have records of an earlier partition with the same name and topic id. A recovery would write them into
    /// the new one, unless a reset revokes them.
    fn is_in_journals(&self, name: TopicPartition, id: Uuid) -> bool {
        let (key, replay) = ((name, Some(id)), self.replay.lock().clone());
        replay.is_some_and(|replay| replay.logs.contains_key(&key))
            || self.removed.lock().contains(&key.0)
    }

    /// Removes partitions that nobody has seen yet.
    fn take_back(
        &self,
        change: &mut TopicChange<'_>,
        made: &[(Entry, Partition)],
        is_new: bool,
    ) -> Result<()> {
        for (entry, partition) in made {
            partition.drop_from_shard()?;
            let removed = folders::remove(self.disk.as_ref(), &entry.dir);
            removed.map_err(|e| Error::io("remove", &entry.dir, e))?;
        }
        if is_new {
            self.retention_context.settings.forget(change.topic())?;
        }
        change.undo()
    }

    /// Makes a partition, whose name the caller makes durable.
    fn create_partition(
        &self,
        name: TopicPartition,
        id: Uuid,
        is_first: bool,
        config: PartitionSettings,
        asked: Option<&SettingsChange>,
    ) -> Result<(Entry, Partition)> {
        if !planted(Bug::DeletedRemembered) {
            self.checkpointer.forget_deleted(&name, &self.registry)?;
        }
        let dir = self.config.dir.join(name.to_string());
        folders::create(self.disk.as_ref(), &dir, &name)?;
        // Settings first: a folder with a topic's id is a partition, and a crash must not leave one without them.
        let stored = self.retention_context.settings.created(&name, id, is_first, &config, asked);
        let made = stored.and_then(|()| self.make_partition(name, &dir, id, config));
        if made.is_err() {
            let _ = folders::remove(self.disk.as_ref(), &dir);
        }
        made
    }

    fn make_partition(
        &self,
        name: TopicPartition,
        dir: &Path,
        id: Uuid,
        config: PartitionSettings,
    ) -> Result<(Entry, Partition)> {
        checkpoint::write_topic_id(self.disk.as_ref(), dir, id)?;
        let entry = Entry::new(name, dir.to_owned(), Checkpoints::default());
        let made = entry
            .partition(|entry| self.open_dir(entry, Mode::Clean, Some(config), None), |_| Ok(()))?;
        Ok((entry, made))
    }

    /// Deletes partitions of a topic: after a crash at any moment all of them are gone, or none. Their folders get another
    /// name, on disk, before a file of them goes: a power cut must not bring one back that lacks some.
    pub(super) fn delete_partitions(
        &self,
        change: &mut TopicChange<'_>,
        doomed: &[Arc<Entry>],
    ) -> Result<()> {
        self.id.check("to delete a partition")?;
        if let [first, .., last] = doomed {
            let id = self.topic_id(first)?;
            match change.intend(Kind::Delete, id, 0..last.name.partition().saturating_add(1)) {
                // A deletion frees space, so it has to work on a full disk.
                Err(Error::NoSpace { .. }) => {}
                written => written?,
            }
        }
        self.registry.remove_all(doomed);
        let (mut renamed, mut result) = (Vec::new(), Ok(()));
        for entry in doomed {
            match self.take_away(entry, &delete_name(&entry.name)) {
                Ok(folder) => renamed.push((folder, &entry.dir)),
                // The next open finishes it.
                Err(error) => result = result.and(Err(error)),
            }
        }
        if !planted(Bug::TopicIntentClearedEarly) {
            self.sync_dir()?;
        }
        if result.is_ok()
            && let Err(error) = change.end()
        {
            tracing::warn!(topic = change.topic(), %error, "the next open looks for its partitions again");
        }
        for (folder, before) in renamed {
            // Leases keep their descriptors: the bytes live until the last of them is released.
            if let Err(error) = folders::remove_renamed(self.disk.as_ref(), &folder, before) {
                tracing::warn!(dir = %folder.display(), %error, "cannot remove a deleted partition's directory; the next open removes it");
            }
        }
        result
    }

    /// Closes a partition that nobody finds any more, and renames its folder.
    pub(super) fn take_away(&self, entry: &Entry, folder: &str) -> Result<PathBuf> {
        self.checkpointer.on_deleted([entry.name.clone()]);
        if let Some(partition) = entry.touched().filter(|open| open.check_open().is_ok()) {
            partition.drop_from_shard()?;
        }
        self.space.rewrites.on_deletion(&entry.name);
        let to = self.config.dir.join(folder);
        self.disk.rename(&entry.dir, &to).map_err(|e| Error::io("rename", &entry.dir, e))?;
        self.state.forget_partition(&entry.name)?;
        Ok(to)
    }
}
