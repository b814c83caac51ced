//! Share groups (KIP-932): several consumers read one partition, and acknowledge each record by itself (Kafka's `SharePartitionManager`).
//!
//! ```text
//! api ─▶ groups/share   which partitions a consumer reads, in __consumer_offsets
//!     └▶ Session ─▶ SharePartition ─▶ InFlightRecords   which records are acquired, at the leader of the partition
//!                     ├▶ Persister ─▶ ShareCoordinatorShard   which records are done, in __share_group_state
//!                     └▶ dead_letters
//! ```
//!
//! In a cluster these are three different brokers, and each may be one of Apache Kafka. Locks are in memory only. After a restart the records that
//! were locked are redelivered.
//!
//! | file | what |
//! |---|---|
//! | `session.rs` | the partitions that a consumer reads at this broker |
//! | `partition.rs` | one partition of one group: consumers that wait, and changes on their way to the coordinator |
//! | `in_flight.rs` | the states of its records, as a state machine |
//! | `acquire.rs` | finds the batches for a consumer |
//! | `letters.rs`, `dead_letters.rs` | the letters for records that are archived, and how they reach their topic |
//! | `state.rs` | what leaders and coordinators exchange |
//! | `persister.rs`, `wire.rs` | how that reaches the coordinator |
//! | `coordinator.rs` | the coordinator |
//! | `directory.rs` | its records, for the program |

#![forbid(unsafe_code)]

mod acquire;
mod coordinator;
mod dead_letters;
mod directory;
mod in_flight;
mod letters;
mod partition;
mod persister;
mod session;
mod state;
mod wire;

pub(crate) use acquire::{AcquireLimits, Acquired, Availability};
pub(crate) use directory::StoredStates;
pub(crate) use in_flight::{ACCEPT, AcknowledgementBatch, Counts, RELEASE, RENEW};
pub(crate) use partition::{SharePartition, Waiter};
pub(crate) use persister::{Answers, Persister};
pub(crate) use session::{Session, Sessions};
pub(crate) use state::{PersisterApi, SharePartitionKey, ShareState};
pub(crate) use wire::PersisterCall;

use crate::collections::HashMap;
use crate::context::Context;
use crate::sync::Mutex;
use crate::topics::Topic;
use dead_letters::Retries;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::TopicName;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// The share partitions of this broker.
pub(crate) struct Shares {
    pub(crate) persister: Arc<Persister>,
    pub(crate) sessions: Sessions,
    /// Sessions keep a share partition. Without them it goes, so that the next consumer finds offsets that an administrator has changed meanwhile.
    share_partitions: Mutex<HashMap<SharePartitionKey, Weak<SharePartition>>>,
    /// The counts of each group and topic since the start.
    counts: Mutex<BTreeMap<(StrBytes, TopicName), Arc<Counts>>>,
    retries: Retries,
}

impl Shares {
    pub(crate) fn new(context: &Arc<Context>) -> Arc<Shares> {
        let (sessions, share_partitions, counts, retries) = Default::default();
        Arc::new_cyclic(|this| {
            let persister = Persister::new(context, this.clone());
            Shares { persister, sessions, share_partitions, counts, retries }
        })
    }

    /// Finds a share partition, or begins to load it.
    fn share_partition(
        self: &Arc<Shares>,
        key: SharePartitionKey,
        topic: &Arc<Topic>,
    ) -> Arc<SharePartition> {
        let mut share_partitions = self.share_partitions.lock();
        if let Some(known) = share_partitions
            .get(&key)
            .and_then(Weak::upgrade)
            .filter(|share_partition| share_partition.is_alive())
        {
            return known;
        }
        if share_partitions.len() == share_partitions.capacity() {
            share_partitions.retain(|_, share_partition| share_partition.strong_count() > 0);
        }
        let share_partition = SharePartition::new(self, key.clone(), topic);
        share_partitions.insert(key, Arc::downgrade(&share_partition));
        drop(share_partitions);
        share_partition.load(topic);
        share_partition
    }

    /// Ends a share partition whose offsets were reset or deleted. A session may outlive its consumer's membership, and would keep the old ones.
    fn end_partition(&self, key: &SharePartitionKey) {
        let share_partition = self
            .share_partitions
            .lock()
            .remove(key)
            .and_then(|share_partition| share_partition.upgrade());
        if let Some(share_partition) = share_partition {
            share_partition.fail(Code::NotLeaderOrFollower);
        }
    }

    /// Ends the share partitions of deleted topics, and of partitions that this broker no longer leads. Their files are closed then, also if a
    /// consumer keeps its session.
    pub(crate) fn follow_topics(&self) {
        let share_partitions: Vec<_> =
            self.share_partitions.lock().values().filter_map(Weak::upgrade).collect();
        for share_partition in share_partitions {
            if self.persister.context.topics.by_id(&share_partition.key.topic).is_none() {
                share_partition.fail(Code::UnknownTopicOrPartition);
            } else if !share_partition.is_alive() {
                share_partition.poll();
            }
        }
    }

    fn counts_of(&self, group: &StrBytes, topic: &TopicName) -> Arc<Counts> {
        Arc::clone(self.counts.lock().entry((group.clone(), topic.clone())).or_default())
    }

    /// For each group and topic, the records that are locked now, that were redelivered, and that were archived.
    pub(crate) fn counts(&self) -> BTreeMap<(String, String), [u64; 3]> {
        let counts = self.counts.lock();
        counts
            .iter()
            .map(|((group, topic), counts)| ((group.to_string(), topic.to_string()), counts.read()))
            .collect()
    }

    /// Forgets the counts of a deleted group or topic.
    pub(crate) fn forget(&self, is_gone: impl Fn(&StrBytes, &TopicName) -> bool) {
        self.counts.lock().retain(|(group, topic), _| !is_gone(group, topic));
    }
}
