//! The topics of the cluster, and which brokers have their partitions.

#![forbid(unsafe_code)]

use super::nodes::Nodes;
use crate::cluster::Fault;
use crate::collections::HashMap;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::{
    BrokerId, PartitionChangeRecord, PartitionRecord, TopicName, TopicRecord,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a change of a partition has for its leader if that stays.
const SAME_LEADER: BrokerId = BrokerId(-2);

/// All topics. A copy shares them with the original until one of both changes.
#[derive(Clone, Default)]
pub(crate) struct Topics {
    by_id: Arc<HashMap<Uuid, Arc<Topic>>>,
    by_name: Arc<BTreeMap<StrBytes, Uuid>>,
}

#[derive(Clone)]
pub(crate) struct Topic {
    pub(crate) name: TopicName,
    pub(crate) id: Uuid,
    /// By their numbers.
    pub(crate) partitions: BTreeMap<i32, Arc<Partition>>,
}

#[derive(Clone)]
pub(crate) struct Partition {
    pub(crate) replicas: Vec<BrokerId>,
    /// The log directory of each replica.
    directories: Vec<Uuid>,
    pub(crate) in_sync: Vec<BrokerId>,
    /// −1 if there is none.
    pub(crate) leader: BrokerId,
    pub(crate) leader_epoch: i32,
    /// Each change of the partition has one.
    pub(crate) partition_epoch: i32,
    /// Replicas that are not in sync, and may lead all the same (KIP-966).
    pub(crate) eligible: Vec<BrokerId>,
    pub(crate) last_known_eligible: Vec<BrokerId>,
}

impl Topics {
    pub(crate) fn by_name(&self, name: &str) -> Option<&Topic> {
        self.by_id(self.by_name.get(name.as_bytes())?)
    }

    pub(crate) fn by_id(&self, id: &Uuid) -> Option<&Topic> {
        self.by_id.get(id).map(|topic| &**topic)
    }

    /// Whether an image shares a topic with this one, so that nothing of it has changed.
    pub(crate) fn shares(&self, topic: &Arc<Topic>) -> bool {
        self.by_id.get(&topic.id).is_some_and(|other| Arc::ptr_eq(other, topic))
    }

    /// Whether no topic has changed between two images.
    pub(crate) fn are_same(&self, other: &Topics) -> bool {
        Arc::ptr_eq(&self.by_id, &other.by_id)
    }

    /// All of them, in no order.
    pub(crate) fn shared(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_id.values()
    }

    /// All of them, in the order of their names.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Topic> {
        self.by_name.values().filter_map(|id| self.by_id(id))
    }

    pub(super) fn add(&mut self, record: &TopicRecord) {
        // The record may be part of a large response, which the name would keep in memory.
        let name = TopicName(StrBytes::from_string(record.name.to_string()));
        let id = record.topic_id;
        Arc::make_mut(&mut self.by_name).insert(name.0.clone(), id);
        let topic = Arc::new(Topic { name, id, partitions: BTreeMap::new() });
        Arc::make_mut(&mut self.by_id).insert(id, topic);
    }

    /// Removes a topic, and gives it back.
    pub(super) fn remove(&mut self, id: &Uuid) -> Result<Arc<Topic>, Fault> {
        let topic = Arc::make_mut(&mut self.by_id).remove(id).ok_or_else(|| unknown(id))?;
        // There may be a new topic of this name.
        if self.by_name.get(&topic.name.0) == Some(id) {
            Arc::make_mut(&mut self.by_name).remove(&topic.name.0);
        }
        Ok(topic)
    }

    fn change(&mut self, id: &Uuid) -> Result<&mut Topic, Fault> {
        let topic = Arc::make_mut(&mut self.by_id).get_mut(id);
        topic.map(Arc::make_mut).ok_or_else(|| unknown(id))
    }

    pub(super) fn add_partition(&mut self, record: PartitionRecord) -> Result<(), Fault> {
        let topic = self.change(&record.topic_id)?;
        topic.partitions.insert(record.partition_id, Arc::new(Partition::new(record)));
        Ok(())
    }

    pub(super) fn change_partition(&mut self, record: PartitionChangeRecord) -> Result<(), Fault> {
        let topic = self.change(&record.topic_id)?;
        let partition = topic.partitions.get_mut(&record.partition_id).ok_or_else(|| {
            let (name, number) = (topic.name.as_str(), record.partition_id);
            Fault(format!("the metadata log changes partition {name}-{number}, which there is not"))
        })?;
        Arc::make_mut(partition).change(record);
        Ok(())
    }

    /// Forgets which replicas of a topic are eligible, or of all topics if there is no name.
    pub(super) fn clear_eligible(&mut self, name: &str) -> Result<(), Fault> {
        let ids: Vec<Uuid> = match self.by_name(name) {
            Some(topic) => vec![topic.id],
            None if name.is_empty() => self.by_id.keys().copied().collect(),
            None => {
                return Err(Fault(format!("the metadata log changes {name}, which is no topic")));
            }
        };
        for id in ids {
            let has_any = |partition: &Partition| {
                !partition.eligible.is_empty() || !partition.last_known_eligible.is_empty()
            };
            if self.by_id(&id).is_none_or(|topic| !topic.partitions.values().any(|p| has_any(p))) {
                continue;
            }
            for partition in self.change(&id)?.partitions.values_mut().filter(|p| has_any(p)) {
                let partition = Arc::make_mut(partition);
                (partition.eligible, partition.last_known_eligible) = (Vec::new(), Vec::new());
            }
        }
        Ok(())
    }
}

fn unknown(id: &Uuid) -> Fault {
    Fault(format!("the metadata log changes the topic with the id {id}, which there is not"))
}

impl Topic {
    /// How many partitions it has.
    pub(crate) fn count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }
}

impl Partition {
    fn new(record: PartitionRecord) -> Partition {
        Partition {
            replicas: record.replicas,
            directories: record.directories,
            in_sync: record.isr.into_iter().map(BrokerId).collect(),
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
        set(&mut self.in_sync, record.isr);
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
