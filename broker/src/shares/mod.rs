//! Share groups as queues (KIP-932): several workers read one partition, and acknowledge each record for itself.
//!
//! ```text
//! api ─▶ groups/share   which partitions a worker reads, in __consumer_offsets
//!     └▶ Session ─▶ Queue ─▶ Window   which records are locked, at the leader of the partition
//!                     ├▶ States ─▶ Stored   which records are done, in __share_group_state
//!                     └▶ dead_letters
//! ```
//!
//! In a cluster these are three different brokers, and each may be one of Apache Kafka. Locks are in memory only. After a restart the records
//! that were locked are given again.
//!
//! | file | what |
//! |---|---|
//! | `session.rs` | the partitions that a worker reads at this broker |
//! | `queue.rs` | one partition of one group: workers that wait, and changes on their way to the coordinator |
//! | `window.rs` | the states of its records, as a state machine |
//! | `taking.rs` | finds the batches for a worker |
//! | `letters.rs`, `dead_letters.rs` | the letters for records that are put aside, and how they reach their topic |
//! | `progress.rs` | what leaders and coordinators tell each other |
//! | `states.rs`, `wire.rs` | how that reaches the coordinator |
//! | `stored.rs` | the coordinator |
//! | `directory.rs` | its records, for the program |

#![forbid(unsafe_code)]

mod dead_letters;
mod directory;
mod letters;
mod progress;
mod queue;
mod session;
mod states;
mod stored;
mod taking;
mod window;
mod wire;

pub(crate) use directory::StoredStates;
pub(crate) use progress::{Key, Order, Progress};
pub(crate) use queue::{Queue, Waiter};
pub(crate) use session::{Session, Sessions};
pub(crate) use states::States;
pub(crate) use taking::{Supply, Taken, Wish};
pub(crate) use window::{ACCEPT, Counts, RELEASE, RENEW, Verdicts};
pub(crate) use wire::Call;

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

/// The queues of this broker.
pub(crate) struct Shares {
    pub(crate) states: Arc<States>,
    pub(crate) sessions: Sessions,
    /// Sessions keep a queue. Without them it goes, so that the next worker finds offsets that an administrator has changed meanwhile.
    queues: Mutex<HashMap<Key, Weak<Queue>>>,
    /// The counts of each group and topic since the start.
    counts: Mutex<BTreeMap<(StrBytes, TopicName), Arc<Counts>>>,
    retries: Retries,
}

impl Shares {
    pub(crate) fn new(context: &Arc<Context>) -> Arc<Shares> {
        let (sessions, queues, counts, retries) = Default::default();
        Arc::new_cyclic(|this| {
            let states = States::new(context, this.clone());
            Shares { states, sessions, queues, counts, retries }
        })
    }

    /// Finds a queue, or begins to load it.
    fn queue(self: &Arc<Shares>, key: Key, topic: &Arc<Topic>) -> Arc<Queue> {
        let mut queues = self.queues.lock();
        if let Some(known) =
            queues.get(&key).and_then(Weak::upgrade).filter(|queue| queue.is_alive())
        {
            return known;
        }
        if queues.len() == queues.capacity() {
            queues.retain(|_, queue| queue.strong_count() > 0);
        }
        let queue = Queue::new(self, key.clone(), topic);
        queues.insert(key, Arc::downgrade(&queue));
        drop(queues);
        queue.load(topic);
        queue
    }

    /// Ends a queue whose offsets were reset or deleted. A session may outlive its worker's membership, and would keep the old ones.
    fn end_queue(&self, key: &Key) {
        let queue = self.queues.lock().remove(key).and_then(|queue| queue.upgrade());
        if let Some(queue) = queue {
            queue.fail(Code::NotLeaderOrFollower);
        }
    }

    /// Ends the queues of deleted topics, and of partitions that this broker no longer leads. Their files are closed then, also if a worker keeps
    /// its session.
    pub(crate) fn follow_topics(&self) {
        let queues: Vec<_> = self.queues.lock().values().filter_map(Weak::upgrade).collect();
        for queue in queues {
            if self.states.context.topics.by_id(&queue.key.topic).is_none() {
                queue.fail(Code::UnknownTopicOrPartition);
            } else if !queue.is_alive() {
                queue.go_on();
            }
        }
    }

    fn counts_of(&self, group: &StrBytes, topic: &TopicName) -> Arc<Counts> {
        Arc::clone(self.counts.lock().entry((group.clone(), topic.clone())).or_default())
    }

    /// For each group and topic, the records that are locked now, that were given again, and that were put aside.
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
