//! The topics of the cluster, and which brokers have their partitions (Kafka: `TopicsImage`).

#![forbid(unsafe_code)]

use super::nodes::Nodes;
use super::sharded::Sharded;
use crate::cluster::Fault;
use crate::internal::is_internal;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::{BrokerId, PartitionChangeRecord, PartitionRecord, TopicName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a change of a partition has for its leader if that stays.
const SAME_LEADER: BrokerId = BrokerId(-2);

/// All topics. A copy shares them with the original until one of both changes.
#[derive(Clone, Default)]
pub(crate) struct Topics {
    by_id: Sharded<[u8; 16], Arc<Topic>>,
    by_name: Sharded<StrBytes, Arc<Topic>>,
    /// It rises when a topic is created or deleted, or gets more partitions. An election does not change it.
    pub(crate) version: u64,
}

/// One topic. When it changes, another value takes its place.
#[derive(Clone)]
pub(crate) struct Topic {
    pub(crate) name: TopicName,
    pub(crate) id: Uuid,
    /// What its replicas are found by. It is the id, except in a directory of a Kafka so old that its topics have none.
    pub(crate) key: Uuid,
    /// By their numbers.
    pub(crate) partitions: Arc<Partitions>,
}

pub(crate) type Partitions = BTreeMap<i32, Arc<Partition>>;

#[derive(Clone)]
pub(crate) struct Partition {
    pub(crate) replicas: Vec<BrokerId>,
    /// The log directory of each replica.
    directories: Vec<Uuid>,
    pub(crate) isr: Vec<BrokerId>,
    /// −1 if there is none.
    pub(crate) leader: BrokerId,
    pub(crate) leader_epoch: i32,
    /// Each change of the partition has one.
    pub(crate) partition_epoch: i32,
    /// Replicas that are not in the ISR, and may lead all the same (KIP-966).
    pub(crate) eligible: Vec<BrokerId>,
    pub(crate) last_known_eligible: Vec<BrokerId>,
}

impl Topics {
    pub(crate) fn by_name(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name.as_bytes())
    }

    pub(crate) fn by_id(&self, id: &Uuid) -> Option<&Arc<Topic>> {
        self.by_id.get(id.as_bytes())
    }

    /// Whether an image shares a topic with this one, so that nothing of it has changed.
    pub(crate) fn shares(&self, topic: &Arc<Topic>) -> bool {
        self.by_id(&topic.id).is_some_and(|other| Arc::ptr_eq(other, topic))
    }

    /// Whether no topic and no partition has changed between both.
    pub(crate) fn is_same_as(&self, other: &Topics) -> bool {
        self.by_id.is_same_as(&other.by_id)
    }

    /// The topics that a later image no longer has.
    pub(crate) fn deleted_in(&self, later: &Topics) -> Vec<TopicName> {
        if self.version == later.version {
            return Vec::new();
        }
        let deleted = self.shared().filter(|topic| later.by_id(&topic.id).is_none());
        deleted.map(|topic| topic.name.clone()).collect()
    }

    /// All of them, in no order.
    pub(crate) fn shared(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_id.values()
    }

    /// All of them, in the order of their names.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Topic>> {
        let mut all: Vec<_> = self.by_name.values().collect();
        all.sort_unstable_by_key(|&topic| &topic.name);
        all.into_iter()
    }

    /// Adds a topic, or replaces one by the same with more partitions.
    pub(crate) fn insert(&mut self, name: &str, id: Uuid, partitions: Arc<Partitions>) {
        self.version += 1;
        let key = match self.by_name(name) {
            _ if !id.is_nil() => id,
            Some(known) => known.key,
            None => Uuid::from_u128(self.version.into()),
        };
        // The name may be part of a large message, which it would keep in memory.
        let name = TopicName(StrBytes::from_string(name.to_owned()));
        let topic = Arc::new(Topic { name, id, key, partitions });
        self.by_name.insert(topic.name.0.clone(), Arc::clone(&topic));
        self.by_id.insert(id.into_bytes(), topic);
    }

    pub(crate) fn remove(&mut self, topic: &Topic) {
        self.version += 1;
        self.by_id.remove(topic.id.as_bytes());
        // There may be a new topic of this name.
        if self.by_name(&topic.name).is_some_and(|named| named.id == topic.id) {
            self.by_name.remove(topic.name.as_bytes());
        }
    }

    /// The topic that a metadata record names.
    pub(super) fn named_by_record(&self, id: &Uuid) -> Result<Arc<Topic>, Fault> {
        let unknown = || Fault(format!("a metadata record names the unknown topic id {id}"));
        self.by_id(id).cloned().ok_or_else(unknown)
    }

    /// Changes the partitions of a topic. They are copied only if a published image has them.
    fn change<T>(
        &mut self,
        id: &Uuid,
        change: impl FnOnce(&mut Partitions) -> T,
    ) -> Result<T, Fault> {
        let mut topic = self.named_by_record(id)?;
        let is_named = self.by_name(&topic.name).is_some_and(|named| named.id == *id);
        self.by_id.remove(id.as_bytes());
        if is_named {
            self.by_name.remove(topic.name.as_bytes());
        }
        let changed = change(Arc::make_mut(&mut Arc::make_mut(&mut topic).partitions));
        if is_named {
            self.by_name.insert(topic.name.0.clone(), Arc::clone(&topic));
        }
        self.by_id.insert(id.into_bytes(), topic);
        Ok(changed)
    }

    pub(super) fn add_partition(&mut self, record: PartitionRecord) -> Result<(), Fault> {
        let (id, number) = (record.topic_id, record.partition_id);
        self.version += 1;
        self.change(&id, |all| drop(all.insert(number, Arc::new(Partition::new(record)))))
    }

    pub(super) fn change_partition(&mut self, record: PartitionChangeRecord) -> Result<(), Fault> {
        let (id, number) = (record.topic_id, record.partition_id);
        let changed = self
            .change(&id, |all| all.get_mut(&number).map(|one| Arc::make_mut(one).change(record)))?;
        changed.ok_or_else(|| {
            let name = self.by_id(&id).map_or("", |topic| topic.name.as_str());
            Fault(format!("a metadata record names the unknown partition {name}-{number}"))
        })
    }

    /// Forgets which replicas of a topic are eligible, or of all topics if there is no name.
    pub(super) fn clear_eligible(&mut self, name: &str) -> Result<(), Fault> {
        let ids: Vec<Uuid> = match self.by_name(name) {
            Some(topic) => vec![topic.id],
            None if name.is_empty() => self.shared().map(|topic| topic.id).collect(),
            None => {
                return Err(Fault(format!("a metadata record names the unknown topic {name}")));
            }
        };
        for id in ids {
            let has_any = |partition: &Partition| {
                !partition.eligible.is_empty() || !partition.last_known_eligible.is_empty()
            };
            if self.by_id(&id).is_none_or(|topic| !topic.partitions.values().any(|p| has_any(p))) {
                continue;
            }
            self.change(&id, |all| {
                for partition in all.values_mut().filter(|p| has_any(p)) {
                    let partition = Arc::make_mut(partition);
                    (partition.eligible, partition.last_known_eligible) = (Vec::new(), Vec::new());
                }
            })?;
        }
        Ok(())
    }
}

impl Topic {
    /// How many partitions it has.
    pub(crate) fn count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }

    /// Whether it has a partition of this number.
    pub(crate) fn has(&self, number: i32) -> bool {
        self.partitions.contains_key(&number)
    }

    /// True for Kafka's own topics, which clients do not see unless they ask.
    pub(crate) fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }
}

impl Partition {
    /// The partitions of a topic whose only replicas are on this broker. They share one value. Clients are told no leader epoch: there is no
    /// election, and the leader never truncates what it has acknowledged.
    pub(crate) fn all_on(broker: BrokerId, count: u32) -> Arc<Partitions> {
        let record =
            PartitionRecord::default().with_replicas(vec![broker]).with_isr(vec![broker.0]);
        let partition = Arc::new(Partition::new(record.with_leader(broker).with_leader_epoch(-1)));
        Arc::new((0..count.cast_signed()).map(|number| (number, Arc::clone(&partition))).collect())
    }

    fn new(record: PartitionRecord) -> Partition {
        Partition {
            replicas: record.replicas,
            directories: record.directories,
            isr: record.isr.into_iter().map(BrokerId).collect(),
            leader: record.leader,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
            eligible: record.eligible_leader_replicas.unwrap_or_default(),
            last_known_eligible: record.last_known_elr.unwrap_or_default(),
        }
    }

    /// Fields that the record leaves out keep their values.
    fn change(&mut self, record: PartitionChangeRecord) {
        fn set<T>(place: &mut T, value: Option<T>) {
            if let Some(value) = value {
                *place = value;
            }
        }
        set(&mut self.replicas, record.replicas);
        set(&mut self.directories, record.directories);
        set(&mut self.isr, record.isr);
        set(&mut self.eligible, record.eligible_leader_replicas);
        set(&mut self.last_known_eligible, record.last_known_elr);
        // An election has a new epoch, also if it elects the same leader again.
        if record.leader != SAME_LEADER {
            (self.leader, self.leader_epoch) = (record.leader, self.leader_epoch + 1);
        }
        self.partition_epoch += 1;
    }

    /// The directory of a broker's replica. `None` if the broker has none, or the cluster's metadata is too old to know directories.
    pub(crate) fn directory_of(&self, broker: BrokerId) -> Option<Uuid> {
        self.directories.get(self.replicas.iter().position(|id| *id == broker)?).copied()
    }

    /// The leader, if clients of a listener can reach it.
    pub(crate) fn reachable_leader(&self, nodes: &Nodes, listener: &str) -> Option<BrokerId> {
        let leader = nodes.get(&self.leader)?;
        leader.endpoint(listener).map(|_| self.leader)
    }

    /// Replicas that clients of a listener cannot reach, or whose log directory has failed.
    pub(crate) fn offline(&self, nodes: &Nodes, listener: &str) -> Vec<BrokerId> {
        let is_online = |place: usize, replica: &BrokerId| {
            nodes.get(replica).is_some_and(|node| {
                !node.is_fenced
                    && node.endpoint(listener).is_some()
                    && self.directories.get(place).is_none_or(|directory| node.has(directory))
            })
        };
        let replicas = self.replicas.iter().enumerate();
        let offline = replicas.filter(|(place, replica)| !is_online(*place, replica));
        offline.map(|(_, replica)| *replica).collect()
    }
}
