//! Finds, makes and removes the logs of replicas in the broker's directories (Kafka: `LogManager`).

#![forbid(unsafe_code)]

use crate::cluster::image::Topic;
use crate::cluster::{Dir, Image};
use crate::collections::HashMap;
use crate::planted::{Bug, planted};
use loglane::{Error, Partition, Result, SettingsChange, TopicPartition, Uuid};
use loglane_protocol::messages::BrokerId;
use std::sync::Arc;

const NOT_ASSIGNED: &str = "the cluster has no such replica on this broker";
const OTHER_TOPIC: &str = "the log is of another topic with the name of one of the cluster's";

pub(super) struct Logs<'a> {
    dirs: &'a [Arc<Dir>],
    /// How many replicas each directory has.
    counts: HashMap<Uuid, usize>,
    /// Logs that must not be used again, and are not renamed yet. Each has its reason.
    strays: Vec<(Arc<Dir>, TopicPartition, &'static str)>,
    /// The checkpoint files still have a log that is gone. After a crash it would count as lost.
    has_removed: bool,
}

impl<'a> Logs<'a> {
    pub(super) fn new(dirs: &'a [Arc<Dir>]) -> Logs<'a> {
        Logs { dirs, counts: HashMap::default(), strays: Vec::new(), has_removed: false }
    }

    /// The directories that have a log of this name.
    pub(super) fn dirs_of(&self, topic: &str, number: i32) -> Vec<&'a Arc<Dir>> {
        let has = |dir: &&Arc<Dir>| {
            let log = dir.engine.partition(topic, number.unsigned_abs());
            !matches!(log, Err(Error::NotFound { .. }))
        };
        self.dirs.iter().filter(has).collect()
    }

    /// Whether no directory has the log of a replica. One that does not open counts as there.
    pub(super) fn is_missing(&self, topic: &Topic, number: i32) -> bool {
        self.dirs.iter().all(|dir| match dir.engine.partition(&topic.name, number.unsigned_abs()) {
            Ok(log) => log.topic_id() != Some(topic.id),
            Err(error) => matches!(error, Error::NotFound { .. }),
        })
    }

    /// Renames the logs that the cluster does not have on this broker. They have missed compactions and truncations, so they must not
    /// be used if the replica comes back. The image has to be whole.
    pub(super) fn find_strays(&mut self, image: &Image, me: BrokerId) {
        for dir in self.dirs {
            for name in dir.engine.partition_names() {
                let topic = image.topics.by_name(name.topic());
                let number = i32::try_from(name.partition()).unwrap_or(-1);
                let partition = topic.and_then(|topic| topic.partitions.get(&number));
                if !partition.is_some_and(|partition| {
                    partition.replicas.contains(&me) || planted(Bug::StrayKept)
                }) {
                    self.strays.push((Arc::clone(dir), name, NOT_ASSIGNED));
                }
            }
        }
    }

    /// Has the log of a replica that is not open renamed by the next [`Logs::settle`].
    pub(super) fn discard(&mut self, topic: &str, number: i32, why: &'static str) {
        let Ok(name) = TopicPartition::new(topic, number.unsigned_abs()) else { return };
        let dirs = self.dirs_of(topic, number).into_iter();
        self.strays.extend(dirs.map(|dir| (Arc::clone(dir), name.clone(), why)));
    }

    pub(super) fn unassign(&mut self, topic: &str, number: i32) {
        self.discard(topic, number, NOT_ASSIGNED);
    }

    /// Renames strays, and takes removed logs out of the checkpoint files. What fails is tried again with the next call.
    pub(super) fn settle(&mut self) {
        let before = self.strays.len();
        self.strays.retain(|(dir, name, why)| mark_stray(dir, name, why).is_err());
        if std::mem::take(&mut self.has_removed) || self.strays.len() < before {
            for dir in self.dirs {
                if let Err(error) = dir.engine.checkpoint() {
                    tracing::warn!(%error, "the checkpoint files still name logs that were removed");
                }
            }
        }
    }

    pub(super) fn delete(&mut self, dir: &Dir, name: &TopicPartition) {
        self.counts.entry(dir.id).and_modify(|count| *count -= 1);
        self.has_removed = true;
        let (topic, number) = (name.topic(), name.partition());
        match dir.engine.delete_partition(topic, number) {
            Ok(()) => tracing::info!(partition = %name, "deleted the replica"),
            Err(error) => tracing::error!(partition = %name, %error, "cannot delete the replica"),
        }
    }

    /// A replica is served from this directory.
    pub(super) fn count(&mut self, dir: &Dir) {
        *self.counts.entry(dir.id).or_default() += 1;
    }

    /// Looks for a log in all directories. A new one goes to the directory that the metadata names, or else to the one with the fewest
    /// replicas.
    pub(super) fn open(
        &mut self,
        topic: &Topic,
        number: u32,
        named: Option<Uuid>,
    ) -> Result<(Arc<Dir>, Partition)> {
        let is_this = |name: &TopicPartition| {
            name.topic() == topic.name.as_str() && name.partition() == number
        };
        while let Some(at) = self.strays.iter().position(|(_, name, _)| is_this(name)) {
            self.strays.get(at).map_or(Ok(()), |(dir, name, why)| mark_stray(dir, name, why))?;
            self.strays.swap_remove(at);
        }
        let mut dirs = self.dirs.to_vec();
        dirs.sort_by_key(|dir| {
            (named != Some(dir.id), dir.is_cordoned(), self.counts.get(&dir.id).copied())
        });
        for dir in &dirs {
            match dir.engine.partition(&topic.name, number) {
                Ok(log) if log.topic_id() == Some(topic.id) => return Ok((Arc::clone(dir), log)),
                Ok(other) => {
                    mark_stray(dir, other.name(), OTHER_TOPIC)?;
                    self.has_removed = true;
                }
                Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let dir = dirs.swap_remove(0);
        self.create(&dir, topic, number).map(|log| (dir, log))
    }

    fn create(&mut self, dir: &Dir, topic: &Topic, number: u32) -> Result<Partition> {
        let (engine, name) = (&dir.engine, topic.name.as_str());
        let none = SettingsChange::new();
        match engine.create_replica(name, topic.id, number, &none) {
            // Other partitions are left of another topic of this name.
            Err(Error::AlreadyExists { .. }) => {
                for other in engine.partition_names() {
                    if other.topic() == name
                        && engine.partition(name, other.partition())?.topic_id() != Some(topic.id)
                    {
                        mark_stray(dir, &other, OTHER_TOPIC)?;
                        self.has_removed = true;
                    }
                }
                engine.create_replica(name, topic.id, number, &none)
            }
            made => made,
        }
    }
}

/// Renames a log to `-stray`, as Kafka does. Nobody has asked this broker to delete it.
fn mark_stray(dir: &Dir, name: &TopicPartition, why: &str) -> Result<()> {
    match dir.engine.mark_partition_stray(name.topic(), name.partition()) {
        Ok(folder) => {
            let folder = folder.display();
            tracing::warn!(partition = %name, %folder, "{why}; its files are kept in this folder, and are not served");
            Ok(())
        }
        Err(Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
