//! The transaction coordinator (Kafka's `TransactionCoordinator`). It keeps its state in `__transaction_state`.
//!
//! ```text
//! Produce with a transactional id ─▶ enter: the partition is stored ─▶ records are appended
//! EndTxn ─▶ the decision is stored ─▶ each partition gets a marker ─▶ the client gets its answer, and the end is stored
//! ```
//!
//! Tasks run on the shard of their partition ([`crate::coordinator`]). The state in memory is ahead of the disk while writes are under way. The log
//! has the writes in the order of the changes, and a client gets its answer when its write is on disk. If the log refuses a write, the write is
//! rolled back.
//!
//! | file | what |
//! |---|---|
//! | `transaction.rs` | one transactional id as a state machine |
//! | `record.rs` | Kafka's records of it |
//! | `log.rs` | a partition of `__transaction_state`, and the ids that it has |
//! | `verification.rs` | leaders ask whether a producer may write to their partitions |
//! | `markers.rs`, `marker_writer.rs` | from a decision to the last marker, and how a leader writes one |
//! | `expiration.rs` | timeouts, and ids that nobody uses any more |

#![forbid(unsafe_code)]

mod expiration;
mod log;
mod marker_writer;
mod markers;
mod record;
mod transaction;
mod verification;

pub(crate) use marker_writer::{MarkerOrigin, write_marker};
pub(crate) use transaction::{EPOCH_FOR_EACH, Partitions, Producer, Transaction, TransactionState};
pub(crate) use verification::Admitted;

use crate::context::Context;
use crate::coordinator::{InternalTopic, find_partition, load_all, partition_of};
use crate::gather::gather;
use crate::groups::Groups;
use crate::internal::{self, OFFSETS, TRANSACTIONS};
use crate::runtime;
use log::{ShardContext, TransactionPartition, TransactionShard};
use loglane::io::DateWatch;
use loglane_protocol::ResponseError as Code;
use markers::{Reply, decide};
use std::collections::BTreeSet;
use std::sync::Arc;
use transaction::{Ended, Initialised};

/// Longest transactional id: Kafka's log has no room for longer ones.
const ID_BYTES_MAX: usize = i16::MAX as usize;

/// All transactional ids.
pub(crate) struct Transactions {
    context: Arc<Context>,
    groups: Arc<Groups>,
    topic: InternalTopic<TransactionShard>,
}

/// A producer id that no other producer has. It is random, so that the broker need not remember anything over a restart. Kafka counts its
/// own ids from 0, and never reaches the lowest of these.
pub(crate) fn new_producer_id() -> i64 {
    let random = (runtime::random_id().as_u128() >> 65) as u64 & (i64::MAX as u64);
    (random | 1 << 62).cast_signed()
}

/// The partition that has the offsets of a group, as a part of a transaction.
pub(crate) fn offsets_of(context: &Context, group: &str) -> Partitions {
    let count = context.topics.by_name(OFFSETS).map_or_else(
        || internal::partitions_of(OFFSETS, &context.options).cast_signed(),
        |topic| topic.count(),
    );
    Partitions::from([(OFFSETS.to_owned(), BTreeSet::from([partition_of(group, count)]))])
}

impl Transactions {
    pub(crate) fn new(context: &Arc<Context>, groups: &Arc<Groups>) -> Arc<Transactions> {
        let (context, groups) = (Arc::clone(context), Arc::clone(groups));
        Arc::new(Transactions { context, groups, topic: InternalTopic::new(TRANSACTIONS) })
    }

    /// Loads all partitions in the background. Transactions that were decided before the start are finished, and open ones time out.
    pub(crate) fn start(self: &Arc<Transactions>) {
        expiration::schedule_expiration(self, DateWatch::new(&*self.context.clock));
        self.load();
    }

    /// Loads the partitions that this broker coordinates.
    pub(crate) fn load(&self) {
        load_all(self.logs());
    }

    /// Fails the requests that wait until transactional ids are loaded, since the broker stops.
    pub(crate) fn stop(&self) {
        self.logs().iter().for_each(TransactionPartition::stop);
    }

    /// Ends all open transactions if the deleted topic is the one of transactions.
    pub(crate) fn topic_deleted(&self, name: &str) {
        if name == TRANSACTIONS {
            self.logs();
        }
    }

    /// The logs of all partitions of the topic as it is now; none if it is not there.
    fn logs(&self) -> Arc<[Arc<TransactionPartition>]> {
        self.topic.partitions(&self.context, &self.groups)
    }

    /// Calls `callback` on the shard of the partition that has a transactional id. If the partition is not loaded, `callback` waits until it is.
    /// Other partitions are served meanwhile.
    fn at(
        self: &Arc<Transactions>,
        id: &str,
        may_make: bool,
        callback: impl FnOnce(Result<&mut ShardContext<'_>, Code>) + Send + 'static,
    ) {
        if let Some(log) = find_partition(&self.logs(), id) {
            return log.run(callback);
        }
        if self.context.member.is_some() {
            // The metadata with the topic has not reached this broker yet.
            return callback(Err(Code::NotCoordinator));
        }
        if !may_make {
            return callback(Err(Code::InvalidProducerIdMapping));
        }
        let (all, id) = (Arc::clone(self), id.to_owned());
        self.context.jobs.run(move || {
            // If the topic cannot be made, the broker's log has the reason, and clients ask again.
            let made = all.context.make_topic(TRANSACTIONS).ok();
            match made.and_then(|_| find_partition(&all.logs(), &id).cloned()) {
                Some(log) => log.run(callback),
                None => callback(Err(Code::CoordinatorNotAvailable)),
            }
        });
    }

    /// Begins a new instance of a producer. Earlier instances are fenced, and their open transaction is aborted first.
    pub(crate) fn initialise(
        self: &Arc<Transactions>,
        id: &str,
        timeout_ms: i32,
        expected: Option<Producer>,
        reply: Reply,
    ) {
        if id.is_empty() || id.len() > ID_BYTES_MAX {
            return reply(Err(Code::InvalidRequest));
        }
        let (all, own) = (Arc::clone(self), id.to_owned());
        self.at(id, true, move |shard| {
            let prepared = shard.and_then(|shard| {
                let mut next = match shard.state.get(&own) {
                    Some(transaction) => transaction.clone(),
                    None => shard.room().map(|()| Transaction::new(new_producer_id()))?,
                };
                let now = shard.now();
                let to_do = next.initialise(timeout_ms, expected, new_producer_id, now.date_ms)?;
                Ok((shard, now, next, to_do))
            });
            match prepared {
                Err(code) => reply(Err(code)),
                Ok((shard, now, next, Initialised::Ready)) => {
                    let producer = next.producer();
                    shard.write(
                        &own,
                        next,
                        now,
                        |_, _| {},
                        move |_, written| {
                            reply(written.map(|()| producer));
                        },
                    );
                }
                Ok((shard, _, next, Initialised::Aborting)) => {
                    let id = own.clone();
                    let reply = Box::new(move |ended: Result<Producer, Code>| match ended {
                        Ok(_) => all.initialise(&id, timeout_ms, expected, reply),
                        Err(code) => reply(Err(code)),
                    });
                    decide(shard, &own, next, reply);
                }
            }
        });
    }

    /// Lets a producer work in its transaction. `version` is the client's version of transactions. If it is given, the partitions first become
    /// part of the transaction, and a transaction begins if none is open. Without it, `callback` can check whether they are part of it.
    ///
    /// The transaction does not end while `callback` runs, so appends that `callback` starts are before the marker. `callback` must not wait.
    pub(crate) fn enter(
        self: &Arc<Transactions>,
        id: &str,
        producer: Producer,
        partitions: Partitions,
        version: Option<i16>,
        callback: impl FnOnce(Result<&Transaction, Code>) + Send + 'static,
    ) {
        if id.is_empty() {
            return callback(Err(Code::InvalidRequest));
        }
        let own = id.to_owned();
        self.at(id, false, move |shard| {
            let shard = match shard {
                Ok(shard) => shard,
                Err(code) => return callback(Err(code)),
            };
            let transaction = match checked(shard.state, &own, producer) {
                Ok(transaction) => transaction,
                Err(code) => return callback(Err(code)),
            };
            let version = version.filter(|_| !shard.state.has_on_disk(&own, &partitions));
            let Some(version) = version else { return callback(Ok(transaction)) };
            let (mut next, now) = (transaction.clone(), shard.now());
            next.add(&partitions, version, now.date_ms);
            let id = own.clone();
            shard.write(
                &own,
                next,
                now,
                |_, _| {},
                move |shard, written| {
                    // The transaction may have ended meanwhile.
                    callback(written.and_then(|()| checked(shard.state, &id, producer)));
                },
            );
            shard.schedule_timeout(now.steady_ms);
        });
    }

    /// Commits or aborts. The reply has the producer id and the epoch of the next transaction; it comes when all partitions
    /// know of the end, so that a consumer that begins to read then finds the records.
    pub(crate) fn end(
        self: &Arc<Transactions>,
        id: &str,
        producer: Producer,
        is_commit: bool,
        version: i16,
        reply: Reply,
    ) {
        if id.is_empty() {
            return reply(Err(Code::InvalidRequest));
        }
        let own = id.to_owned();
        self.at(id, false, move |shard| {
            let ended = shard.and_then(|shard| {
                let known = shard.state.get(&own);
                let mut next = known.ok_or(Code::InvalidProducerIdMapping)?.clone();
                let now_ms = shard.context.now_ms();
                let ended = next.end(producer, is_commit, version, new_producer_id, now_ms)?;
                Ok((shard, next, ended))
            });
            match ended {
                Err(code) => reply(Err(code)),
                Ok((_, next, Ended::Repeated)) => reply(Ok(next.producer())),
                Ok((shard, next, Ended::Prepared)) => decide(shard, &own, next, reply),
            }
        });
    }

    /// Tells what is known of a transactional id.
    pub(crate) fn find(
        self: &Arc<Transactions>,
        id: &str,
        callback: impl FnOnce(Result<Transaction, Code>) + Send + 'static,
    ) {
        if id.is_empty() {
            return callback(Err(Code::InvalidRequest));
        }
        let own = id.to_owned();
        self.at(id, false, move |shard| {
            let found = match shard {
                Ok(shard) => Ok(shard.state.get(&own).cloned()),
                Err(Code::InvalidProducerIdMapping) => Ok(None),
                Err(code) => Err(code),
            };
            callback(found.and_then(|found| found.ok_or(Code::TransactionalIdNotFound)));
        });
    }

    /// Calls `select` for all transactional ids, and `done` with the results. This takes long, so another thread begins it.
    pub(crate) fn all<T: Send + 'static>(
        &self,
        select: impl Fn(&str, &Transaction) -> Option<T> + Send + Sync + 'static,
        done: impl FnOnce(Result<Vec<T>, Code>) + Send + 'static,
    ) {
        let (logs, select) = (self.logs(), Arc::new(select));
        self.context.jobs.run(move || {
            let done = move |found: Vec<Result<Vec<T>, Code>>| {
                let found = found.into_iter().collect::<Result<Vec<Vec<T>>, Code>>();
                done(found.map(|found| found.into_iter().flatten().collect()));
            };
            for (log, slot) in gather(logs.iter().filter(|log| log.is_here()), done) {
                let (this, select) = (Arc::clone(log), Arc::clone(&select));
                log.run(move |shard| match this.is_here() {
                    true => slot.set(shard.map(|shard| shard.state.find(&*select))),
                    // The next coordinator has its ids.
                    false => slot.set(Ok(Vec::new())),
                });
            }
        });
    }
}

/// Returns the transaction of a producer, if the producer may work in it or begin it.
fn checked<'k>(
    known: &'k TransactionShard,
    id: &str,
    producer: Producer,
) -> Result<&'k Transaction, Code> {
    let transaction = known.get(id).ok_or(Code::InvalidProducerIdMapping)?;
    transaction.check(producer)?;
    Ok(transaction)
}
