//! Creates and deletes single partitions of topics.
//!
//! Before a partition is made, deleted ones leave the checkpoint files. Otherwise a new partition of the same
//! name would begin where the old one did, after a crash.

#![forbid(unsafe_code)]

use super::{Engine, retain};
use crate::config::{PartitionSettings, SettingsChange};
use crate::error::{Error, Result};
use crate::folders;
use crate::partition::Partition;
use crate::topic::TopicPartition;
use std::path::PathBuf;
use uuid::Uuid;

impl Engine {
    /// As [`Engine::create_partition`], with settings by name: what they do not say is as for the topic's
    /// other partitions, or the engine's default.
    ///
    /// # Errors
    /// As [`Engine::create_partition`].
    pub fn create_partition_with(
        &self,
        topic: &str,
        partition: u32,
        settings: &SettingsChange,
    ) -> Result<Partition> {
        self.make_one_with(topic, partition, None, settings)
    }

    /// Makes a partition of a topic that others have made and given an id: what a replica does. Else it is as
    /// [`Engine::create_partition_with`].
    ///
    /// ```
    /// # use loglane::{Config, Engine, SettingsChange, Uuid};
    /// # let dir = tempfile::tempdir().expect("a folder");
    /// # let engine = Engine::open(Config::new(dir.path()))?;
    /// let id = Uuid::from_u128(0x6c6f67);
    /// let replica = engine.create_replica("orders", id, 3, &SettingsChange::new())?;
    /// assert_eq!(replica.topic_id(), Some(id));
    /// # Ok::<(), loglane::Error>(())
    /// ```
    ///
    /// # Errors
    /// [`Error::AlreadyExists`] also if there are partitions of a topic with this name and another id, and those of
    /// [`Engine::create_partition`].
    pub fn create_replica(
        &self,
        topic: &str,
        id: Uuid,
        partition: u32,
        settings: &SettingsChange,
    ) -> Result<Partition> {
        self.make_one_with(topic, partition, Some(id), settings)
    }

    fn make_one_with(
        &self,
        topic: &str,
        partition: u32,
        id: Option<Uuid>,
        settings: &SettingsChange,
    ) -> Result<Partition> {
        self.make_one(topic, partition, id, |name| {
            let (core, stored) = (&self.core, &self.core.retention_context.settings);
            match core.registry.any_of_topic(topic) {
                Some(sibling) => {
                    stored.of_new_beside(name, core.topic_id_on_disk(&sibling)?, settings)
                }
                None => stored.of_new(name, settings),
            }
        })
    }

    /// Makes one partition with these settings, and with the topic's id if that is given.
    pub(super) fn make_one(
        &self,
        topic: &str,
        partition: u32,
        id: Option<Uuid>,
        settings: impl Fn(&TopicPartition) -> Result<PartitionSettings>,
    ) -> Result<Partition> {
        let name = retain::new_name(topic, partition)?;
        self.core.id.check("to create a partition")?;
        let mut change = self.core.topic_changes.begin(topic);
        let partition_range = partition..partition.saturating_add(1);
        let made =
            self.core.create_partitions(&mut change, partition_range, id, None, settings)?.pop();
        made.ok_or_else(|| Error::NotFound { what: format!("partition {name}") })
    }

    /// Deletes one partition: its directory is renamed at once and removed in the background; its
    /// values and pins go with it. With the last partition of a topic the topic's settings go.
    ///
    /// # Errors
    /// [`crate::Error::NotFound`], [`crate::Error::TopicName`], [`crate::Error::NoSpace`],
    /// [`crate::Error::Io`].
    pub fn delete_partition(&self, topic: &str, partition: u32) -> Result<()> {
        let core = &self.core;
        core.id.check("to delete a partition")?;
        let name = TopicPartition::new(topic, partition)?;
        let mut change = core.topic_changes.begin(topic);
        let entry = core.registry.get(&name)?;
        // Before it goes: another one of that name would have the same topic's id, and be held by them.
        core.retention_context.pins.forget_partition(&name)?;
        core.removed.lock().insert(name);
        core.delete_partitions(&mut change, &[entry])?;
        if core.registry.any_of_topic(topic).is_none() {
            core.retention_context.settings.forget(topic)?;
        }
        Ok(())
    }

    /// Takes a partition out of the engine and keeps its files: its folder is renamed to `<topic>-<partition>.<id>-stray`, as Kafka
    /// does with a replica that its cluster does not have. The log need not be readable. Gives the new path. Values, pins and
    /// settings go as in [`Engine::delete_partition`].
    ///
    /// # Errors
    /// As [`Engine::delete_partition`].
    pub fn mark_partition_stray(&self, topic: &str, partition: u32) -> Result<PathBuf> {
        let core = &self.core;
        core.id.check("to mark a partition as stray")?;
        let name = TopicPartition::new(topic, partition)?;
        let _change = core.topic_changes.begin(topic);
        let entry = core.registry.get(&name)?;
        // A close writes what only the journal has to the segments. Of a log that does not open or close, the files stay as they are.
        if let Err(error) = core.open_entry(&entry).and_then(|log| log.close(None)) {
            tracing::debug!(partition = %name, %error, "a log becomes a stray without a close");
        }
        core.retention_context.pins.forget_partition(&name)?;
        core.removed.lock().insert(name.clone());
        core.registry.remove_all(std::slice::from_ref(&entry));
        let folder = core.take_away(&entry, &folders::stray_name(&name))?;
        core.sync_dir()?;
        if core.registry.any_of_topic(topic).is_none() {
            core.retention_context.settings.forget(topic)?;
        }
        Ok(folder)
    }
}

#[cfg(test)]
mod tests {
    use crate::{AppendOptions, Config, Engine, Error, Offset, SettingsChange, Uuid};

    fn batch() -> Vec<u8> {
        let mut builder = crate::format::BatchBuilder::new(crate::format::Codec::None);
        builder.append(1, None, Some(b"v"), &[]).unwrap();
        builder.build().unwrap()
    }

    #[test]
    fn a_partition_that_is_deleted_and_made_again_has_nothing_of_the_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let settings = SettingsChange::new().retention_ms(Some(5));
        engine.create_topic_with("t", 2, &settings).unwrap();
        let old = engine.partition("t", 1).unwrap();
        old.append(batch(), AppendOptions::durable()).unwrap();
        old.pin("me", "a test", Offset(0), None).unwrap();
        old.put_value("k", "v", crate::Durability::Durable).unwrap();
        engine.delete_partition("t", 1).unwrap();
        assert!(matches!(old.flush(), Err(Error::Closed { .. })));
        assert!(matches!(engine.partition("t", 1), Err(Error::NotFound { .. })));
        assert!(matches!(engine.delete_partition("t", 1), Err(Error::NotFound { .. })));

        let own = SettingsChange::new().segment_bytes(4096);
        let new = engine.create_partition_with("t", 1, &own).unwrap();
        assert_eq!(new.log_end_offset(), Offset(0));
        assert_eq!((new.pins(), new.get_value(b"k").unwrap()), (Vec::new(), None));
        assert_eq!((new.config().segment_bytes, new.config().retention_ms), (4096, Some(5)));
        assert_eq!(new.topic_id(), engine.partition("t", 0).unwrap().topic_id());
        engine.close().unwrap();

        let engine = Engine::open(Config::new(dir.path())).unwrap();
        assert_eq!(engine.partition("t", 1).unwrap().config().segment_bytes, 4096);
        engine.delete_partition("t", 0).unwrap();
        engine.delete_partition("t", 1).unwrap();
        assert!(engine.partition_names().is_empty());
        let again = engine.create_topic("t", 1).unwrap().remove(0);
        assert_eq!(again.stored_settings().len(), 0, "the topic's settings went with its last one");
        let first = engine.create_partition_with("u", 3, &SettingsChange::new()).unwrap();
        assert_eq!(first.config().retention_ms, again.config().retention_ms, "as of any new topic");
    }

    #[test]
    fn a_crash_does_not_bring_the_records_of_a_deleted_replica_into_its_successor() {
        use crate::engine::Threads;
        use crate::io::sim::{CrashKind, SimWorld};
        // The power also fails at each I/O of the successor's creation.
        let cases = (0..120).flat_map(|cut| [(cut, false), (cut, true)]);
        for (cut, crashes_between) in cases {
            let world = SimWorld::new(cut);
            world.make_dir_all("/data");
            let open = || {
                let mut config = Config::new("/data");
                (config.shards, config.reserve_bytes, config.clock) = (1, 0, world.clock());
                config.replay_bytes_max = 4 * 8 * 32_768;
                Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap()
            };
            let restart = |engine: Engine| {
                engine.abandon();
                world.crash(CrashKind::Power);
                open()
            };
            let (id, none) = (Uuid::from_u128(7), SettingsChange::new());
            let mut engine = open();
            let old = engine.create_replica("t", id, 0, &none).unwrap();
            // The first appends may come before the journal has its files.
            while engine.stat().journal_writes == 0 {
                old.reset(Offset(0)).unwrap();
                old.append(batch(), AppendOptions::durable()).unwrap();
            }
            old.reset(Offset(0)).unwrap();
            old.append(batch(), AppendOptions::durable()).unwrap();
            engine.delete_partition("t", 0).unwrap();
            if crashes_between {
                engine = restart(engine);
            }
            world.cut_at(world.ios() + cut, CrashKind::Power);
            let is_made = engine.create_replica("t", id, 0, &none).is_ok();
            assert!(is_made || cut < 119, "the creation takes more I/Os");
            match restart(engine).partition("t", 0) {
                Ok(new) => assert_eq!(new.log_end_offset(), Offset(0), "cut {cut}"),
                Err(error) => {
                    assert!(!is_made && matches!(error, Error::NotFound { .. }), "{error}")
                }
            }
        }
    }

    #[test]
    fn a_replica_has_the_id_of_its_topic_elsewhere() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let (id, other, none) = (Uuid::from_u128(7), Uuid::from_u128(8), SettingsChange::new());
        engine.create_replica("t", id, 4, &none).unwrap();
        engine.create_replica("t", id, 1, &none).unwrap();
        for refused in [(id, 1), (other, 2)] {
            let made = engine.create_replica("t", refused.0, refused.1, &none);
            assert!(matches!(made, Err(Error::AlreadyExists { .. })), "{made:?}");
        }
        assert_eq!(engine.partition_names().len(), 2);
        engine.close().unwrap();

        let engine = Engine::open(Config::new(dir.path())).unwrap();
        assert_eq!(engine.partition("t", 4).unwrap().topic_id(), Some(id));
        engine.delete_partition("t", 1).unwrap();
        engine.delete_partition("t", 4).unwrap();
        assert!(engine.create_replica("t", other, 1, &none).is_ok(), "the name is free again");
    }
}
