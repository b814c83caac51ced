//! What replicas count for metrics (Kafka: `BrokerTopicStats`, and the meters of `ReplicaManager`).

#![forbid(unsafe_code)]

use crate::collections::HashMap;
use crate::sync::Mutex;
use loglane::Uuid;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// What clients have written to the replicas of a topic on this broker, and read from them. Replication does not count.
#[derive(Default)]
pub(crate) struct TopicTraffic {
    pub(crate) produced_bytes: Counter,
    pub(crate) produced_records: Counter,
    pub(crate) fetched_bytes: Counter,
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) isr_shrinks: Counter,
    pub(crate) isr_expansions: Counter,
    /// Replicas that were damaged or incomplete, and are whole again.
    pub(crate) healed: Counter,
    topics: Mutex<HashMap<Uuid, Arc<TopicTraffic>>>,
}

impl Counters {
    /// `None` if the broker has no replica of the topic in use.
    pub(crate) fn of_topic(&self, key: &Uuid) -> Option<Arc<TopicTraffic>> {
        self.topics.lock().get(key).cloned()
    }

    pub(super) fn add_topic(&self, key: Uuid) -> Arc<TopicTraffic> {
        Arc::clone(self.topics.lock().entry(key).or_default())
    }

    pub(super) fn remove_topic(&self, key: &Uuid) {
        self.topics.lock().remove(key);
    }
}
