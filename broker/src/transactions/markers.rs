//! Ends a transaction: the coordinator stores the decision, each partition gets a marker, and the coordinator stores the completion (Kafka's
//! `TransactionMarkerChannelManager`).
//!
//! A decision that is on disk is never taken back. If something cannot be written, the coordinator tries again until it can be, also after a
//! restart.

#![forbid(unsafe_code)]

use super::log::{ShardContext, TransactionPartition};
use super::marker_writer::{MarkerOrigin, write_marker};
use super::transaction::{Producer, Transaction, TransactionState};
use crate::cluster::TxnMarkerRequest;
use crate::context::Context;
use crate::coordinator::WriteOutcome;
use crate::gather::{Slot, gather};
use crate::sync::Mutex;
use loglane::{TransactionMarker, TransactionOutcome};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{BrokerId, TopicName};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Gets the outcome of a request.
pub(crate) type Reply = Box<dyn FnOnce(Result<Producer, Code>) + Send>;

/// If something cannot be written, the next attempt comes after this time. The pause doubles each time, up to the maximum.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// A transaction that is decided.
struct PendingCompletion {
    context: Arc<Context>,
    log: Arc<TransactionPartition>,
    id: String,
    decided: Transaction,
    coordinator_epoch: i32,
    reply: Mutex<Option<Reply>>,
    /// How often something could not be written.
    failures: AtomicU32,
}

/// A partition that is to get a marker.
struct MarkerTarget {
    topic: String,
    partition: i32,
    /// Is set when the partition has its marker, or needs none.
    slot: Slot<()>,
}

/// Stores a decision, and writes its markers when it is committed. That may be after the client has got an error for waiting too long.
pub(super) fn decide(shard: &mut ShardContext<'_>, id: &str, decided: Transaction, reply: Reply) {
    let (pending, now) =
        (PendingCompletion::new(shard, id, decided.clone(), Some(reply)), shard.now());
    let waiting = Arc::clone(&pending);
    let settle = move |_: &mut ShardContext<'_>, outcome| {
        if outcome != WriteOutcome::RolledBack {
            pending.write_markers();
        }
    };
    shard.write(id, decided, now, settle, move |_, written| {
        if let Err(code) = written {
            waiting.reply(Err(code));
        }
    });
}

/// Writes the markers for a decision that is stored already. No client waits for it.
pub(super) fn finish(shard: &ShardContext<'_>, id: &str, decided: Transaction) {
    PendingCompletion::new(shard, id, decided, None).write_markers();
}

impl PendingCompletion {
    fn new(
        shard: &ShardContext<'_>,
        id: &str,
        decided: Transaction,
        reply: Option<Reply>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: Arc::clone(shard.context),
            log: Arc::clone(shard.partition),
            id: id.to_owned(),
            decided,
            coordinator_epoch: shard.epoch(),
            reply: Mutex::new(reply),
            failures: AtomicU32::new(0),
        })
    }

    fn write_markers(self: &Arc<Self>) {
        let partitions = self.decided.partitions.iter();
        let partitions = partitions
            .flat_map(|(topic, all)| all.iter().map(move |partition| (topic, *partition)));
        let this = Arc::clone(self);
        let done = move |_| {
            this.complete();
            this.answer();
        };
        let targets = gather(partitions, done).into_iter();
        let targets = targets.map(|((topic, partition), slot)| MarkerTarget {
            topic: topic.clone(),
            partition,
            slot,
        });
        self.mark(targets.collect());
    }

    /// Has the leaders of partitions write the marker.
    fn mark(self: &Arc<Self>, targets: Vec<MarkerTarget>) {
        if !self.log.is_here() {
            // The next coordinator finds the decision in the log.
            return self.answer();
        }
        let image = self.context.image();
        let mut by_leader: BTreeMap<Option<BrokerId>, Vec<MarkerTarget>> = BTreeMap::new();
        for target in targets {
            let topic = image.topics.by_name(&target.topic);
            match topic.filter(|topic| topic.has(target.partition)) {
                Some(topic) => by_leader
                    .entry(image.leader_of(topic, target.partition))
                    .or_default()
                    .push(target),
                // The topic was deleted, and the records with it.
                None => target.slot.set(()),
            }
        }
        for (leader, targets) in by_leader {
            let Some(leader) = leader else {
                self.retry_markers(targets);
                continue;
            };
            let partitions = targets
                .iter()
                .map(|target| (TopicName(target.topic.clone().into()), target.partition));
            let (marker, partitions, this) =
                (self.marker(), partitions.collect(), Arc::clone(self));
            let then = Box::new(move |answers| this.sent(targets, answers));
            let marking = TxnMarkerRequest { marker, partitions, then };
            match &self.context.member {
                Some(member) => member.sender.send(leader, marking),
                // A single broker has no connection to itself.
                None => write_marker(
                    &self.context,
                    &self.log.with,
                    marking,
                    MarkerOrigin::SoleCoordinator,
                ),
            }
        }
    }

    fn sent(self: &Arc<Self>, targets: Vec<MarkerTarget>, answers: Vec<Result<(), Code>>) {
        let mut again = Vec::new();
        for (target, answer) in targets.into_iter().zip(answers) {
            match answer {
                // A newer producer may write there only after this transaction has ended.
                Ok(()) | Err(Code::InvalidProducerEpoch) => target.slot.set(()),
                Err(code) => {
                    tracing::info!(
                        id = self.id,
                        topic = target.topic,
                        partition = target.partition,
                        ?code,
                        "WriteTxnMarkers failed; retrying"
                    );
                    again.push(target);
                }
            }
        }
        if !again.is_empty() {
            self.retry_markers(again);
        }
    }

    fn marker(&self) -> TransactionMarker {
        TransactionMarker {
            producer_id: self.decided.producer_id,
            producer_epoch: self.decided.epoch,
            coordinator_epoch: self.coordinator_epoch,
            outcome: match self.decided.state {
                TransactionState::PrepareCommit => TransactionOutcome::Commit,
                _ => TransactionOutcome::Abort,
            },
            transaction_version: self.decided.version,
            timestamp: self.context.now_ms(),
        }
    }

    fn retry_markers(self: &Arc<Self>, targets: Vec<MarkerTarget>) {
        self.answer();
        self.retry(move |this| this.mark(targets));
    }

    /// Runs a task after a pause, since a write has failed.
    fn retry(self: &Arc<Self>, task: impl FnOnce(&Arc<Self>) + Send + 'static) {
        let failures = self.failures.fetch_add(1, Ordering::Relaxed).min(10);
        let this = Arc::clone(self);
        self.context
            .timers
            .run_in((RETRY_BACKOFF * (1 << failures)).min(RETRY_BACKOFF_MAX), move || task(&this));
    }

    /// Stores that the transaction is over. Nobody waits for this. The record is in the log before the next transaction, and if it is missing
    /// after a crash, the markers are written once more.
    fn complete(self: &Arc<Self>) {
        let this = Arc::clone(self);
        self.log.resume(move |shard| {
            if shard.state.get(&this.id) != Some(&this.decided) {
                return;
            }
            let (mut next, now) = (this.decided.clone(), shard.now());
            next.complete(now.date_ms);
            let later = Arc::clone(&this);
            let settle = move |_: &mut ShardContext<'_>, outcome| {
                if outcome == WriteOutcome::RolledBack {
                    later.retry(Self::complete);
                }
            };
            shard.write(&this.id, next, now, settle, |_, _| {});
        });
    }

    /// Tells the client that its transaction has ended. The decision holds, also if a partition has no marker yet.
    fn answer(&self) {
        let mut next = self.decided.clone();
        next.complete(0);
        self.reply(Ok(next.producer()));
    }

    /// Answers the client once.
    fn reply(&self, result: Result<Producer, Code>) {
        let reply = self.reply.lock().take();
        if let Some(reply) = reply {
            reply(result);
        }
    }
}
