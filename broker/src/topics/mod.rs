//! The topics of the directory, as requests name them: by name or by id.

#![forbid(unsafe_code)]

mod opening;

use crate::collections::HashMap;
use crate::configs::{Defaults, Source, Values, give_defaults};
use crate::error::code_of;
use crate::internal::is_internal;
use crate::pool::Pool;
use crate::security::{Access, Operation};
use crate::sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use loglane::{Engine, Partition, SettingsChange, Uuid};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::TopicName;
use opening::Openings;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// One topic. When it changes, another value takes its place.
pub(crate) struct Topic {
    pub(crate) name: TopicName,
    pub(crate) id: Uuid,
    /// Each partition is opened when somebody asks for it.
    partitions: Vec<OnceLock<Partition>>,
}

/// How a request names a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TopicKey<'a> {
    Name(&'a str),
    Id(Uuid),
}

impl TopicKey<'_> {
    /// Newer versions of requests have an id. Older ones have a name, and zeros in place of the id.
    pub(crate) fn of(name: &str, id: Uuid) -> TopicKey<'_> {
        if id.is_nil() { TopicKey::Name(name) } else { TopicKey::Id(id) }
    }
}

/// All topics.
pub(crate) struct Topics {
    engine: Arc<Engine>,
    known: RwLock<Known>,
    /// What the topics of a single broker have without settings of their own. It is locked while the engine is told.
    defaults: RwLock<Arc<Defaults>>,
    /// Names of topics that are being made, deleted or given more partitions.
    changing: Mutex<BTreeSet<String>>,
    /// How often a topic was made, changed or deleted.
    version: AtomicU64,
    /// Opens partitions.
    disk: Arc<Pool>,
    /// Partitions that are being opened.
    openings: Openings,
    /// The topics are those of a cluster. Other brokers have the partitions that are not open here.
    are_of_cluster: bool,
}

#[derive(Default)]
struct Known {
    by_name: BTreeMap<String, Arc<Topic>>,
    by_id: HashMap<Uuid, Arc<Topic>>,
    /// Names with dots or underscores. Each has the name before it that it would have with underscores alone.
    unified: BTreeSet<(String, TopicName)>,
}

impl Topics {
    pub(crate) fn new(
        engine: &Arc<Engine>,
        disk: &Arc<Pool>,
        defaults: Defaults,
    ) -> loglane::Result<Topics> {
        let defaults = RwLock::new(Arc::new(defaults));
        let topics = Topics { are_of_cluster: false, defaults, ..Topics::of_cluster(engine, disk) };
        let mut counts: BTreeMap<String, u32> = BTreeMap::new();
        for name in topics.engine.partition_names() {
            let count = counts.entry(name.topic().to_owned()).or_default();
            *count = (*count).max(name.partition() + 1);
        }
        give_defaults(engine, &topics.defaults(), counts.keys().map(String::as_str))?;
        for (name, count) in counts {
            topics.add(&name, count)?;
        }
        Ok(topics)
    }

    /// Begins without the topics of the directory. [`Topics::learn`] adds those that the cluster has.
    pub(crate) fn of_cluster(engine: &Arc<Engine>, disk: &Arc<Pool>) -> Topics {
        let (engine, disk) = (Arc::clone(engine), Arc::clone(disk));
        let (known, changing) = (RwLock::default(), Mutex::default());
        let (version, openings) = (AtomicU64::new(0), Openings::default());
        let defaults = RwLock::default();
        Topics { engine, known, defaults, changing, version, disk, openings, are_of_cluster: true }
    }

    /// Makes a topic and its partitions. An event loop must not call this, since many partitions take a while.
    pub(crate) fn create(
        &self,
        name: &str,
        count: u32,
        settings: &SettingsChange,
    ) -> loglane::Result<Arc<Topic>> {
        let _change = self.change(name)?;
        self.engine.create_topic_with(name, count, settings)?;
        let defaults = self.defaults.read();
        give_defaults(&self.engine, &defaults, [name])?;
        self.add(name, count)
    }

    /// What the topics of a single broker have without settings of their own.
    pub(crate) fn defaults(&self) -> Arc<Defaults> {
        Arc::clone(&self.defaults.read())
    }

    /// Makes these dynamic defaults hold for all topics.
    pub(crate) fn change_defaults(&self, changed: [(Source, &Values); 2]) -> loglane::Result<()> {
        let mut defaults = self.defaults.write();
        *defaults = Arc::new(defaults.changed(changed));
        give_defaults(&self.engine, &defaults, self.all().iter().map(|topic| topic.name.as_str()))
    }

    /// Changes the settings that a topic has of its own.
    pub(crate) fn configure(&self, name: &str, change: &SettingsChange) -> loglane::Result<()> {
        let defaults = self.defaults.read();
        // The topic may come to inherit a default that cannot be served, so nothing is deleted in between.
        give_defaults(&self.engine, &defaults.paused(), [name])?;
        let configured = self.engine.configure_topic(name, change);
        give_defaults(&self.engine, &defaults, [name]).and(configured)
    }

    /// Gives a topic more partitions, so that it has `count` in total. It gets all of them or none.
    pub(crate) fn grow(&self, topic: &Topic, count: u32) -> loglane::Result<()> {
        let name = topic.name.as_str();
        let _change = self.change(name)?;
        self.engine.grow_topic(name, count)?;
        let mut partitions = topic.partitions.clone();
        partitions.resize_with(count as usize, OnceLock::new);
        let topic = Topic { name: topic.name.clone(), id: topic.id, partitions };
        self.know(Arc::new(topic));
        Ok(())
    }

    /// Deletes a topic. Requests no longer find the topic as soon as this call has begun.
    pub(crate) fn delete(&self, name: &str) -> loglane::Result<()> {
        let _change = self.change(name)?;
        self.forget(name);
        self.engine.delete_topic(name)
    }

    /// Takes over a topic of the cluster. `logs` has an entry for each partition: its log, if this broker has a replica.
    pub(crate) fn learn(
        &self,
        name: &TopicName,
        id: Uuid,
        logs: impl Iterator<Item = Option<Partition>>,
    ) {
        let partitions = logs.map(|log| log.map_or_else(OnceLock::new, OnceLock::from)).collect();
        self.know(Arc::new(Topic { name: name.clone(), id, partitions }));
    }

    /// Removes a topic from those that requests find.
    pub(crate) fn forget(&self, name: &str) {
        let mut known = self.write();
        if let Some(topic) = known.by_name.remove(name) {
            known.by_id.remove(&topic.id);
            if let Some(unified) = unified(name) {
                known.unified.remove(&(unified, topic.name.clone()));
            }
        }
        drop(known);
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Adds a topic that the engine has, with this number of partitions.
    pub(crate) fn add(&self, name: &str, count: u32) -> loglane::Result<Arc<Topic>> {
        let id = self.engine.topic_id(name)?.unwrap_or_default();
        let partitions = (0..count).map(|_| OnceLock::new()).collect();
        let topic =
            Topic { name: TopicName(StrBytes::from_string(name.to_owned())), id, partitions };
        let topic = Arc::new(topic);
        self.know(Arc::clone(&topic));
        Ok(topic)
    }

    fn know(&self, topic: Arc<Topic>) {
        let mut known = self.write();
        known.by_name.insert(topic.name.to_string(), Arc::clone(&topic));
        if let Some(unified) = unified(&topic.name) {
            known.unified.insert((unified, topic.name.clone()));
        }
        known.by_id.insert(topic.id, topic);
        drop(known);
        self.version.fetch_add(1, Ordering::Release);
    }

    /// A number that changes whenever a topic is made, changed or deleted.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Keeps other threads from changing the same topic at the same time. The engine could otherwise take the rest of a deleted topic for a
    /// new one.
    fn change(&self, name: &str) -> loglane::Result<Changing<'_>> {
        let mut changing = self.changing.lock();
        match changing.insert(name.to_owned()) {
            true => Ok(Changing { names: &self.changing, name: name.to_owned() }),
            false => Err(loglane::Error::AlreadyExists { what: format!("topic {name}") }),
        }
    }

    /// Another topic whose name differs only in dots and underscores. Kafka's metrics would mix the two up.
    pub(crate) fn colliding(&self, name: &str) -> Option<String> {
        let unified = unified(name)?;
        let known = self.read();
        let mut names = known.unified.range((unified.clone(), TopicName::default())..);
        let (first, other) = names.next()?;
        (*first == unified).then(|| other.to_string())
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<Arc<Topic>> {
        self.read().by_name.get(name).cloned()
    }

    pub(crate) fn by_id(&self, id: &Uuid) -> Option<Arc<Topic>> {
        self.read().by_id.get(id).cloned()
    }

    pub(crate) fn find(&self, key: TopicKey<'_>) -> Result<Arc<Topic>, Code> {
        match key {
            TopicKey::Name(name) => self.by_name(name).ok_or(Code::UnknownTopicOrPartition),
            TopicKey::Id(id) => self.by_id(&id).ok_or(Code::UnknownTopicId),
        }
    }

    /// Finds a topic for a client, if it may do `operation` with it. A client that may not do so does not learn whether the topic exists.
    pub(crate) fn find_allowed(
        &self,
        access: &Access,
        operation: Operation,
        key: TopicKey<'_>,
    ) -> Result<Arc<Topic>, Code> {
        let found = self.find(key);
        match (&found, key) {
            (Ok(topic), _) => access.topic(operation, &topic.name)?,
            // An id that no topic has tells nothing.
            (Err(_), TopicKey::Id(_) | TopicKey::Name("")) => {}
            (Err(_), TopicKey::Name(name)) => access.topic(operation, name)?,
        }
        found
    }

    /// All of them, by name.
    pub(crate) fn all(&self) -> Vec<Arc<Topic>> {
        self.read().by_name.values().cloned().collect()
    }

    /// Returns a partition, and opens it first if nobody has asked for it before. An event loop must not call this, and uses
    /// [`Topics::with_partition`].
    pub(crate) fn partition(&self, topic: &Topic, number: i32) -> Result<Partition, Code> {
        let place = usize::try_from(number).ok().and_then(|number| topic.partitions.get(number));
        let place = place.ok_or(Code::UnknownTopicOrPartition)?;
        if let Some(partition) = place.get() {
            return Ok(partition.clone());
        }
        if self.are_of_cluster {
            return Err(Code::NotLeaderOrFollower);
        }
        // The engine finds partitions by name, and there may be another topic of this name by now.
        if self.by_name(&topic.name).is_none_or(|known| known.id != topic.id) {
            return Err(Code::UnknownTopicOrPartition);
        }
        let opened = self.open(topic, number.unsigned_abs()).map_err(|error| code_of(&error))?;
        Ok(place.get_or_init(|| opened).clone())
    }

    fn open(&self, topic: &Topic, number: u32) -> loglane::Result<Partition> {
        let partition = self.engine.partition(&topic.name, number)?;
        // Consumers may see only what is on disk. That holds for records of an earlier start too.
        if partition.durable_offset() < partition.log_end_offset() {
            partition.flush()?;
        }
        partition.set_high_watermark(partition.durable_offset());
        Ok(partition)
    }

    fn read(&self) -> RwLockReadGuard<'_, Known> {
        self.known.read()
    }

    fn write(&self) -> RwLockWriteGuard<'_, Known> {
        self.known.write()
    }
}

/// A name as Kafka's metrics write it. `None` if the name has neither dots nor underscores, so that no other name can be mixed up with it.
fn unified(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}

/// While this exists, no other thread changes the topic.
struct Changing<'a> {
    names: &'a Mutex<BTreeSet<String>>,
    name: String,
}

impl Drop for Changing<'_> {
    fn drop(&mut self) {
        self.names.lock().remove(&self.name);
    }
}

impl Topic {
    /// How many partitions it has.
    pub(crate) fn count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }

    /// Whether it has a partition of this number.
    pub(crate) fn has(&self, number: i32) -> bool {
        (0..self.count()).contains(&number)
    }

    /// Returns a partition if it was opened before. Callbacks of the engine use this, since they cannot open one.
    pub(crate) fn opened(&self, number: i32) -> Option<&Partition> {
        self.partitions.get(usize::try_from(number).ok()?)?.get()
    }

    /// True for Kafka's own topics, which clients do not see unless they ask.
    pub(crate) fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }
}
