//! The group coordinator: groups and their committed offsets, kept in `__consumer_offsets` (Kafka's `GroupCoordinatorService`).
//!
//! ```text
//! api ─▶ Groups ─▶ Coordinator ─▶ handlers ─▶ Table ─▶ ClassicGroup    the members, and which partitions each reads
//!                  one for each      │              ├▶ ConsumerGroup   the same in the consumer protocol
//!                  partition         │              ├▶ StreamsGroup    which tasks of an application each member runs
//!                                    │              ├▶ ShareGroup      which partitions share consumers read
//!                                    ▼              └▶ Offsets         the committed offsets
//!                                __consumer_offsets, in records of `records`
//! ```
//!
//! If an answer tells that something is stored, it is on disk before the answer is sent. Only who is in a group may stay in memory
//! while the disk is full, so that consumers can read. The first request for a group makes the broker read the group's partition, and
//! waits until that is done.

#![forbid(unsafe_code)]

mod classic;
mod consumer;
mod responses;

mod expiry;
mod handlers;
pub(crate) mod load;
mod modern;
mod offsets;
mod progress;
pub(crate) mod recorded;
pub(crate) mod records;
pub(crate) mod share;
mod streams;
pub(crate) mod table;

pub(crate) use classic::Committer;
pub(crate) use consumer::{Matches, Refusal, matching};
pub(crate) use handlers::{
    GroupCoordinatorShard, NewOffset, Prepared, Sender, ShardContext, Stale,
};
pub(crate) use offsets::OffsetLookup;
pub(crate) use progress::GroupOffset;
pub(crate) use records::Committed;
pub(crate) use responses::refuse_join;

use crate::context::Context;
use crate::coordinator::{
    AppendError, CoordinatorPartition, InternalTopic, find_partition, load_all,
};
use crate::gather::gather;
use crate::internal::OFFSETS;
use loglane::io::DateWatch;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use std::sync::Arc;

/// One partition of `__consumer_offsets`, with its groups.
type Coordinator = CoordinatorPartition<GroupCoordinatorShard>;

/// All groups of this broker.
pub(crate) struct Groups {
    pub(crate) context: Arc<Context>,
    topic: InternalTopic<GroupCoordinatorShard>,
}

impl Groups {
    pub(crate) fn new(context: &Arc<Context>) -> Arc<Groups> {
        Arc::new(Groups { context: Arc::clone(context), topic: InternalTopic::new(OFFSETS) })
    }

    /// Begins to delete offsets and groups that nobody has used for a long time.
    pub(crate) fn start(self: &Arc<Groups>) {
        expiry::schedule(self, DateWatch::new(&*self.context.clock));
    }

    /// Runs a task on the shard of the partition that has this group. The task may run on any thread, and must not wait.
    pub(crate) fn run(
        self: &Arc<Groups>,
        group: &str,
        task: impl FnOnce(Result<&mut ShardContext<'_>, Code>) + Send + 'static,
    ) {
        // A member of a cluster does not make the topic. This code has the client look for its coordinator, and the controllers make it then.
        if self.context.member.is_some() && self.coordinators().is_empty() {
            return task(Err(Code::NotCoordinator));
        }
        let group = group.to_owned();
        self.make(move |coordinators| {
            let coordinator = coordinators
                .and_then(|all| find_partition(all, &group).ok_or(Code::CoordinatorNotAvailable));
            match coordinator {
                Ok(coordinator) => coordinator.run(task),
                Err(code) => task(Err(code)),
            }
        });
    }

    /// Runs a task on the shard of each partition that this broker coordinates, and calls `done` with the results. A partition whose coordinator
    /// resigns meanwhile has no result.
    pub(crate) fn run_all<T: Send + 'static>(
        &self,
        task: impl Fn(Result<&mut ShardContext<'_>, Code>) -> T + Clone + Send + 'static,
        done: impl FnOnce(Vec<T>) + Send + 'static,
    ) {
        let coordinators = self.coordinators();
        let done = |results: Vec<Option<T>>| done(results.into_iter().flatten().collect());
        for (coordinator, slot) in gather(coordinators.iter().filter(|one| one.is_here()), done) {
            let (task, this) = (task.clone(), Arc::clone(coordinator));
            coordinator.run(move |shard| slot.set(this.is_here().then(|| task(shard))));
        }
    }

    /// Loads the groups that this broker coordinates, so that members that do not come to it are removed in time.
    pub(crate) fn load(&self) {
        load_all(self.coordinators());
    }

    /// Fails the requests that wait until groups are loaded, since the broker stops.
    pub(crate) fn stop(&self) {
        self.coordinators().iter().for_each(Coordinator::stop);
    }

    /// Makes the offsets valid that a producer has committed in its transaction, or forgets them. The caller has written the transaction's
    /// marker to this partition of `__consumer_offsets`, and tells the producer afterwards.
    pub(crate) fn transaction_ended(
        &self,
        partition_number: i32,
        producer_id: i64,
        is_committed: bool,
    ) {
        let partition = usize::try_from(partition_number).unwrap_or(usize::MAX);
        if let Some(coordinator) = self.coordinators().get(partition) {
            // If the partition could not be loaded, the next attempt finds the marker.
            coordinator
                .resume(move |shard| shard.state.table.end_transaction(producer_id, is_committed));
        }
    }

    /// Forgets the offsets that groups have committed for a deleted topic. If it is the topic of the groups themselves, all groups end.
    pub(crate) fn topic_deleted(&self, name: &StrBytes) {
        let name = name.clone();
        let forget = move |shard: Result<&mut ShardContext<'_>, Code>| {
            if let Ok(shard) = shard {
                shard.forget_topic(&name);
            }
        };
        self.run_all(forget, drop);
    }

    /// The coordinators of the topic as it is now; none if it is not there.
    fn coordinators(&self) -> Arc<[Arc<Coordinator>]> {
        self.topic.partitions(&self.context, &())
    }

    /// All coordinators, for which the topic is made if it is missing.
    fn make(
        self: &Arc<Groups>,
        callback: impl FnOnce(Result<&[Arc<Coordinator>], Code>) + Send + 'static,
    ) {
        let coordinators = self.coordinators();
        if !coordinators.is_empty() {
            return callback(Ok(&coordinators));
        }
        let groups = Arc::clone(self);
        self.context.jobs.run(move || match groups.context.make_topic(OFFSETS) {
            Ok(_) => callback(Ok(&groups.coordinators())),
            // The log says why. Clients ask again.
            Err(_) => callback(Err(Code::CoordinatorNotAvailable)),
        });
    }
}

/// A copy of a text from a request, so that the text does not keep the request in memory.
fn own(text: &StrBytes) -> StrBytes {
    StrBytes::from_string(text.as_str().to_owned())
}
