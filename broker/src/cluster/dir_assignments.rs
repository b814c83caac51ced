//! AssignReplicasToDirs: tells the controllers which directory has a replica (Kafka: `AssignmentsManager`).
//!
//! This is also how a single replica goes offline. If it is assigned to a directory that the broker does not have, the controller
//! removes it from the ISR, elects another leader, and does not elect it until it is assigned to a real one again
//! (`ReplicationControlManager.handleAssignReplicasToDirs`).

#![forbid(unsafe_code)]

use crate::runtime;
use loglane::Uuid;
use loglane_protocol::messages::assign_replicas_to_dirs_request::{
    DirectoryData, PartitionData, TopicData,
};
use loglane_protocol::messages::{AssignReplicasToDirsRequest, BrokerId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Controllers take no more partitions in one request.
const PARTITIONS_MAX: usize = 2_250;
/// The time before the same request is sent again, in which the metadata shows what it has changed.
const RETRY_BACKOFF: Duration = Duration::from_millis(400);

/// Sends a request to the controller, and drops the second argument when it is answered or has failed.
pub(crate) type Assign = Box<dyn Fn(AssignReplicasToDirsRequest, Arc<()>) + Send>;

pub(super) struct DirAssignments {
    me: (BrokerId, i64),
    assign: Assign,
    /// What was sent last, and when it may be repeated.
    sent: Vec<(Uuid, (Uuid, i32))>,
    due: Instant,
    /// A request that waits for its answer has a clone.
    asked: Arc<()>,
}

impl DirAssignments {
    pub(super) fn new(me: (BrokerId, i64), assign: Assign) -> DirAssignments {
        DirAssignments { me, assign, sent: Vec::new(), due: runtime::now(), asked: Arc::default() }
    }

    /// Sends directories for partitions, unless a request is under way. The caller repeats them until the metadata has them.
    pub(super) fn send(&mut self, wanted: &[(Uuid, (Uuid, i32))]) {
        let wanted = wanted.get(..PARTITIONS_MAX).unwrap_or(wanted);
        let is_too_soon = wanted == self.sent && runtime::now() < self.due;
        if wanted.is_empty() || is_too_soon || Arc::strong_count(&self.asked) > 1 {
            return;
        }
        (self.sent, self.due) = (wanted.to_vec(), runtime::now() + RETRY_BACKOFF);
        let mut dirs: BTreeMap<Uuid, BTreeMap<Uuid, Vec<PartitionData>>> = BTreeMap::new();
        for (dir, (topic, number)) in wanted {
            let partition = PartitionData::default().with_partition_index(*number);
            dirs.entry(*dir).or_default().entry(*topic).or_default().push(partition);
        }
        let dirs = dirs.into_iter().map(|(id, topics)| {
            let topics = topics
                .into_iter()
                .map(|(id, all)| TopicData::default().with_topic_id(id).with_partitions(all));
            DirectoryData::default().with_id(id).with_topics(topics.collect())
        });
        let request = AssignReplicasToDirsRequest::default()
            .with_broker_id(self.me.0)
            .with_broker_epoch(self.me.1)
            .with_directories(dirs.collect());
        (self.assign)(request, Arc::clone(&self.asked));
    }
}
