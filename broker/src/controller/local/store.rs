//! The topics of a single broker (Kafka: `ReplicationControlManager`). The engine stores them with their settings, and each change is published in the
//! metadata image.

#![forbid(unsafe_code)]

use crate::cluster::image::{Partition, Topic};
use crate::cluster::{Published, Replicas};
use crate::configs::{Defaults, Source, Values, give_defaults};
use crate::sync::{Mutex, RwLock};
use loglane::{Engine, SettingsChange};
use loglane_protocol::messages::BrokerId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) struct TopicStore {
    engine: Arc<Engine>,
    broker: BrokerId,
    image: Arc<Published>,
    replicas: Arc<Replicas>,
    /// What topics have without settings of their own. It is locked while the engine is told.
    defaults: RwLock<Arc<Defaults>>,
    /// Names of topics that are being made, deleted or given more partitions.
    changing: Mutex<BTreeSet<String>>,
    /// Names with dots or underscores. Each has the name before it that it would have with underscores alone.
    unified: Mutex<BTreeSet<(String, String)>>,
}

impl TopicStore {
    /// Publishes the topics of the directory. No log is opened for this.
    pub(super) fn open(
        engine: &Arc<Engine>,
        broker: BrokerId,
        image: &Arc<Published>,
        replicas: &Arc<Replicas>,
        defaults: Defaults,
    ) -> loglane::Result<TopicStore> {
        let mut counts: BTreeMap<String, u32> = BTreeMap::new();
        for name in engine.partition_names() {
            let count = counts.entry(name.topic().to_owned()).or_default();
            *count = (*count).max(name.partition() + 1);
        }
        give_defaults(engine, &defaults, counts.keys().map(String::as_str))?;
        let mut topics = image.load().topics.clone();
        // Topics of one size share their partitions.
        let mut by_count = BTreeMap::new();
        for (name, count) in &counts {
            let partitions =
                by_count.entry(*count).or_insert_with(|| Partition::all_on(broker, *count));
            topics.insert(name, engine.topic_id(name)?.unwrap_or_default(), Arc::clone(partitions));
        }
        image.change(|image| image.topics = topics);
        Ok(TopicStore {
            engine: Arc::clone(engine),
            broker,
            image: Arc::clone(image),
            replicas: Arc::clone(replicas),
            defaults: RwLock::new(Arc::new(defaults)),
            changing: Mutex::default(),
            unified: Mutex::new(counts.keys().filter_map(|name| unified(name)).collect()),
        })
    }

    /// Makes a topic and its partitions, and returns its id. An event loop must not call this, since many partitions take a while.
    pub(super) fn create(
        &self,
        name: &str,
        count: u32,
        settings: &SettingsChange,
    ) -> loglane::Result<loglane::Uuid> {
        let _change = self.change(name)?;
        self.engine.create_topic_with(name, count, settings)?;
        let defaults = self.defaults.read();
        give_defaults(&self.engine, &defaults, [name])?;
        let id = self.engine.topic_id(name)?.unwrap_or_default();
        self.unified.lock().extend(unified(name));
        self.publish(name, id, count);
        Ok(id)
    }

    fn publish(&self, name: &str, id: loglane::Uuid, count: u32) {
        let partitions = Partition::all_on(self.broker, count);
        self.image.change(|image| image.topics.insert(name, id, partitions));
    }

    /// What topics have without settings of their own.
    pub(super) fn defaults(&self) -> Arc<Defaults> {
        Arc::clone(&self.defaults.read())
    }

    /// Makes these dynamic defaults hold for all topics.
    pub(super) fn change_defaults(&self, changed: [(Source, &Values); 2]) -> loglane::Result<()> {
        let mut defaults = self.defaults.write();
        *defaults = Arc::new(defaults.changed(changed));
        let image = self.image.load();
        give_defaults(&self.engine, &defaults, image.topics.all().map(|topic| topic.name.as_str()))
    }

    /// Changes the settings that a topic has of its own.
    pub(super) fn configure(&self, name: &str, change: &SettingsChange) -> loglane::Result<()> {
        let defaults = self.defaults.read();
        // The topic may come to inherit a default that cannot be served, so nothing is deleted in between.
        give_defaults(&self.engine, &defaults.paused(), [name])?;
        let configured = self.engine.configure_topic(name, change);
        give_defaults(&self.engine, &defaults, [name]).and(configured)
    }

    /// Gives a topic more partitions, so that it has `count` in total. It gets all of them or none.
    pub(super) fn grow(&self, topic: &Topic, count: u32) -> loglane::Result<()> {
        let name = topic.name.as_str();
        let _change = self.change(name)?;
        self.engine.grow_topic(name, count)?;
        self.publish(name, topic.id, count);
        Ok(())
    }

    /// Deletes a topic. Requests no longer find the topic as soon as this call has begun.
    pub(super) fn delete(&self, topic: &Topic) -> loglane::Result<()> {
        let _change = self.change(&topic.name)?;
        self.image.change(|image| image.topics.remove(topic));
        self.replicas.forget(topic);
        unified(&topic.name).map(|entry| self.unified.lock().remove(&entry));
        self.engine.delete_topic(&topic.name)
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
    pub(super) fn colliding(&self, name: &str) -> Option<String> {
        let (wanted, _) = unified(name)?;
        let all = self.unified.lock();
        let (first, other) = all.range((wanted.clone(), String::new())..).next()?;
        (*first == wanted).then(|| other.clone())
    }
}

/// A name as Kafka's metrics write it, and the name itself. `None` if it has neither dots nor underscores, so that no other name can be mixed
/// up with it.
fn unified(name: &str) -> Option<(String, String)> {
    name.contains(['.', '_']).then(|| (name.replace('.', "_"), name.to_owned()))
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
