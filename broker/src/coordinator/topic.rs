//! The internal topic of a coordinator: which partition has a key, and which partitions this broker coordinates (Kafka: `CoordinatorRuntime`).

#![forbid(unsafe_code)]

use super::partition::{CoordinatorPartition, CoordinatorShard};
use crate::cluster::Image;
use crate::configs::held;
use crate::context::Context;
use crate::internal::{NAMES, settings};
use crate::sync::RwLock;
use crate::topics::Topics;
use loglane::Engine;
use loglane_protocol::messages::BrokerId;
use std::sync::Arc;

/// Gives the topics of coordinators the settings that they need, unless somebody has chosen a policy for them. With the settings of an
/// ordinary topic they would lose offsets after a week.
pub(crate) fn complete_settings(engine: &Engine, topics: &Topics) {
    for name in NAMES.into_iter().filter(|name| topics.by_name(name).is_some()) {
        let completed = held(engine, name).and_then(|stored| {
            if stored.contains_key("cleanup.policy") {
                return Ok(());
            }
            engine.configure_topic(name, &settings(name)?)
        });
        if let Err(error) = completed {
            tracing::warn!(topic = name, %error, "a coordinator's topic lacks settings; the next start tries again");
        }
    }
}

/// An internal topic, and what its coordinator has for each partition.
pub(crate) struct InternalTopic<S: CoordinatorShard> {
    name: &'static str,
    partitions: RwLock<Partitions<S>>,
}

/// What a coordinator has for the partitions of a topic. Another topic of the same name gets new ones.
struct Partitions<S: CoordinatorShard> {
    /// The [`Context::version`] for which this was last looked up.
    version: Option<u64>,
    all: Arc<[Arc<CoordinatorPartition<S>>]>,
}

impl<S: CoordinatorShard> InternalTopic<S> {
    pub(crate) fn new(name: &'static str) -> InternalTopic<S> {
        let partitions = Partitions { version: None, all: Arc::new([]) };
        InternalTopic { name, partitions: RwLock::new(partitions) }
    }

    /// Returns what the coordinator has for each partition, in order. The list is empty if the topic does not exist. The partitions of a deleted
    /// topic and of an earlier epoch resign, and new ones get `with`.
    pub(crate) fn partitions(
        &self,
        context: &Arc<Context>,
        with: &S::With,
    ) -> Arc<[Arc<CoordinatorPartition<S>>]> {
        // The version is read first. If a topic changes after this, the next call looks again.
        let version = Some(context.version());
        let known = self.partitions.read();
        if known.version == version {
            return Arc::clone(&known.all);
        }
        drop(known);
        let mut known = self.partitions.write();
        let before = Arc::clone(&known.all);
        let all = context.topics.by_name(self.name).map_or_else(Arc::default, |topic| {
            // On a single broker keys stay in their partitions if somebody gives the topic more of them.
            let same = before.first().filter(|first| first.topic_id() == topic.id);
            let partition = |(at, index): (usize, i32)| match before.get(at) {
                Some(partition) if partition.is_valid_for(&topic, context) => Arc::clone(partition),
                _ => CoordinatorPartition::new(&topic, index, context, with.clone()),
            };
            let kept =
                same.filter(|_| context.member.is_none()).map_or(usize::MAX, |_| before.len());
            (0..topic.count()).take(kept).enumerate().map(partition).collect()
        });
        *known = Partitions { version, all: Arc::clone(&all) };
        drop(known);
        for (at, partition) in before.iter().enumerate() {
            if all.get(at).is_none_or(|now| !Arc::ptr_eq(now, partition)) {
                partition.resign();
            }
        }
        all
    }
}

/// Loads the partitions that this broker coordinates one after the other, so that threads are free for partitions that requests wait for. If one
/// cannot be loaded, the broker's log has the reason, and the next request tries again.
pub(crate) fn load_all<S: CoordinatorShard>(partitions: Arc<[Arc<CoordinatorPartition<S>>]>) {
    load_from(partitions, 0);
}

fn load_from<S: CoordinatorShard>(partitions: Arc<[Arc<CoordinatorPartition<S>>]>, first: usize) {
    let mut rest = partitions.iter().enumerate().skip(first);
    let Some((at, partition)) =
        rest.find(|(_, partition)| partition.is_unloaded() && partition.is_here())
    else {
        return;
    };
    Arc::clone(partition).run(move |_| load_from(partitions, at + 1));
}

/// The partition that has a key. `None` if the topic does not exist.
pub(crate) fn find_partition<'p, S: CoordinatorShard>(
    partitions: &'p [Arc<CoordinatorPartition<S>>],
    key: &str,
) -> Option<&'p Arc<CoordinatorPartition<S>>> {
    let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
    partitions.get(usize::try_from(partition_of(key, count)).ok()?)
}

/// The broker of a cluster that leads the partition that has a key, if it is at work.
pub(crate) fn coordinator_of(image: &Image, topic: &str, key: &str) -> Option<BrokerId> {
    let topic = image.topics.by_name(topic)?;
    image.leader_of(topic, partition_of(key, topic.count()))
}

/// The number of the partition that has the state of a group or of a transactional id, in a topic with `count` partitions.
pub(crate) fn partition_of(key: &str, count: i32) -> i32 {
    // Java's String.hashCode, of which Kafka takes the absolute value, or 0 if there is none.
    let hash = key
        .encode_utf16()
        .fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash.checked_abs().unwrap_or(0) % count.max(1)
}

#[cfg(test)]
mod tests {
    use super::partition_of;

    #[test]
    fn a_group_is_where_kafka_looks_for_it() {
        // By Java: Math.abs("…".hashCode()) % 50.
        let groups = [
            ("", 0),
            ("a", 47),
            ("console-consumer-1", 24),
            ("größe", 7),
            ("polygenelubricants", 0),
        ];
        for (group, partition) in groups {
            assert_eq!(partition_of(group, 50), partition, "{group}");
        }
    }
}
