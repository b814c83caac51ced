//! Sends requests to the share coordinator of a partition, which may be this broker or another one (Kafka's `DefaultStatePersister`).

#![forbid(unsafe_code)]

use super::Shares;
use super::coordinator::ShareCoordinatorShard;
use super::state::{PersisterApi, SharePartitionKey, ShareState};
use super::wire::{Callback, PersisterRequest};
use crate::context::Context;
use crate::coordinator::{
    CoordinatorPartition, InternalTopic, coordinator_of, find_partition, load_all,
};
use crate::gather::gather;
use crate::internal::SHARE_GROUPS;
use loglane_protocol::ResponseError as Code;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// A request that reaches no coordinator is repeated after this time, and this often. Together that outlasts the election after a kill.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
const ATTEMPTS_MAX: u32 = 75;
/// The record of each partition has the group's id in its key. The partitions of one call go in rounds whose ids have at most this size.
const KEYS_BYTES_MAX: usize = 4 << 20;

/// What share coordinators have answered for each partition.
pub(crate) type Answers = Vec<(SharePartitionKey, Result<ShareState, Code>)>;

pub(crate) struct Persister {
    pub(super) context: Arc<Context>,
    topic: InternalTopic<ShareCoordinatorShard>,
    shares: Weak<Shares>,
}

impl Persister {
    pub(super) fn new(context: &Arc<Context>, shares: Weak<Shares>) -> Arc<Persister> {
        Arc::new(Persister {
            context: Arc::clone(context),
            topic: InternalTopic::new(SHARE_GROUPS),
            shares,
        })
    }

    /// Loads the partitions that this broker coordinates.
    pub(crate) fn load(&self) {
        load_all(self.topic.partitions(&self.context, &()));
    }

    /// Fails the requests that wait, since the broker stops.
    pub(crate) fn stop(&self) {
        self.topic.partitions(&self.context, &()).iter().for_each(CoordinatorPartition::stop);
    }

    /// Has this broker execute a request, if it is the coordinator.
    pub(crate) fn here(
        &self,
        key: SharePartitionKey,
        api: PersisterApi,
        given: ShareState,
        callback: Callback,
    ) {
        let callback = self.ending_partition(&key, api, callback);
        match find_partition(&self.topic.partitions(&self.context, &()), &key.text()) {
            Some(partition) => partition.run(move |shard| match shard {
                Ok(shard) => shard.execute(&key, api, &given, callback),
                Err(code) => callback(Err(code)),
            }),
            None => callback(Err(Code::CoordinatorNotAvailable)),
        }
    }

    /// Lets a request that replaces the state of a partition end its share partition at this broker. A leader elsewhere is fenced at its next write.
    fn ending_partition(
        &self,
        key: &SharePartitionKey,
        api: PersisterApi,
        callback: Callback,
    ) -> Callback {
        if !matches!(api, PersisterApi::Initialize | PersisterApi::Delete) {
            return callback;
        }
        let (shares, key) = (self.shares.clone(), key.clone());
        Box::new(move |outcome| {
            if let Some(shares) = shares.upgrade().filter(|_| outcome.is_ok()) {
                shares.end_partition(&key);
            }
            callback(outcome);
        })
    }

    /// Has the coordinator execute a request, wherever it is.
    pub(crate) fn ask(
        self: &Arc<Persister>,
        key: SharePartitionKey,
        api: PersisterApi,
        given: ShareState,
        callback: impl FnOnce(Result<ShareState, Code>) + Send + 'static,
    ) {
        self.send_with_retries(
            PersisterRequest { key, api, given, callback: Box::new(callback) },
            ATTEMPTS_MAX,
        );
    }

    /// Sends the same request for partitions of one group. `callback` gets `answers`, and behind them the new ones in the same order.
    pub(crate) fn ask_all(
        self: &Arc<Persister>,
        api: PersisterApi,
        mut all: VecDeque<(SharePartitionKey, ShareState)>,
        mut answers: Answers,
        callback: impl FnOnce(Answers) + Send + 'static,
    ) {
        let count = KEYS_BYTES_MAX / all.front().map_or(1, |(key, _)| key.group.len().max(1));
        let (this, some) = (Arc::clone(self), Vec::from_iter(all.drain(..count.min(all.len()))));
        let done = move |new| {
            answers.extend(new);
            if all.is_empty() {
                return callback(answers);
            }
            Arc::clone(&this.context.timers).run(move || this.ask_all(api, all, answers, callback));
        };
        for ((key, given), slot) in gather(some, done) {
            self.ask(key.clone(), api, given, move |outcome| slot.set((key, outcome)));
        }
    }

    fn send_with_retries(self: &Arc<Persister>, queued: PersisterRequest, attempts: u32) {
        let (this, key, api, given) =
            (Arc::clone(self), queued.key.clone(), queued.api, queued.given.clone());
        let callback = Box::new(move |outcome: Result<ShareState, Code>| match outcome {
            Err(code) if attempts > 1 && this.is_retriable(code, &queued.key) => {
                Arc::clone(&this.context.timers)
                    .run_in(RETRY_BACKOFF, move || this.send_with_retries(queued, attempts - 1));
            }
            outcome => (queued.callback)(outcome),
        });
        self.send(PersisterRequest { key, api, given, callback });
    }

    /// Whether the same request may succeed later.
    pub(super) fn is_retriable(&self, code: Code, key: &SharePartitionKey) -> bool {
        match code {
            Code::NotCoordinator
            | Code::CoordinatorNotAvailable
            | Code::CoordinatorLoadInProgress => true,
            // The metadata with a new topic has not reached the coordinator yet.
            Code::UnknownTopicOrPartition => {
                self.context.topics.by_id(&key.topic).is_some_and(|topic| topic.has(key.partition))
            }
            _ => false,
        }
    }

    fn send(self: &Arc<Persister>, queued: PersisterRequest) {
        if self.context.topics.by_name(SHARE_GROUPS).is_none() {
            let this = Arc::clone(self);
            return self.context.jobs.run(move || match this.context.make_topic(SHARE_GROUPS) {
                Ok(_) => this.send(queued),
                Err(_) => (queued.callback)(Err(Code::CoordinatorNotAvailable)),
            });
        }
        let coordinator = coordinator_of(&self.context.image(), SHARE_GROUPS, &queued.key.text());
        let other = coordinator.filter(|other| other.0 != self.context.options.node_id);
        if let Some((other, member)) = other.zip(self.context.member.as_ref()) {
            return member.sender.send(other, queued);
        }
        self.here(queued.key, queued.api, queued.given, queued.callback);
    }
}
