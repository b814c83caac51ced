//! How a transaction ends: the coordinator stores the decision, each partition gets a marker, and the coordinator stores that it is over.
//!
//! A decision that is on disk is never taken back. If something cannot be written, the coordinator tries again until it can be, also after a
//! restart.

#![forbid(unsafe_code)]

use super::log::{Log, Turn};
use super::transaction::{Producer, State, Transaction};
use crate::cluster::{Marking, Member};
use crate::context::Context;
use crate::coordinator::Fate;
use crate::gather::Gather;
use crate::internal::OFFSETS;
use crate::leader::Uncommitted;
use crate::sync::Mutex;
use loglane::{Error, ProducerFault, TransactionMarker, TransactionOutcome};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{BrokerId, TopicName};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Gets the outcome of a request.
pub(crate) type Reply = Box<dyn FnOnce(Result<Producer, Code>) + Send>;

/// If something cannot be written, the next attempt comes after this time. The pause doubles each time, up to the maximum.
const AGAIN: Duration = Duration::from_millis(100);
const AGAIN_MAX: Duration = Duration::from_secs(1);

/// A transaction that is decided.
struct Ending {
    context: Arc<Context>,
    log: Arc<Log>,
    id: String,
    decided: Transaction,
    reply: Mutex<Option<Reply>>,
    /// How often something could not be written.
    failures: AtomicU32,
}

/// A partition that is to get a marker.
struct Place {
    topic: String,
    number: i32,
    coordinator_epoch: i32,
    /// Waits for all partitions of the transaction. This one has the place `index` there.
    all: Arc<Gather<()>>,
    index: usize,
}

impl Place {
    /// Notes that the partition has its marker, or needs none.
    fn done(self) {
        self.all.set(self.index, ());
    }
}

/// Stores a decision, and carries it out when it is committed. That may be after the client has got an error for waiting too long.
pub(super) fn decide(turn: &mut Turn<'_>, id: &str, decided: Transaction, reply: Reply) {
    let (ending, now) = (Ending::new(turn, id, decided.clone(), Some(reply)), turn.now());
    let waiting = Arc::clone(&ending);
    let settle = move |turn: &mut Turn<'_>, fate| {
        if fate != Fate::Undone {
            ending.carry_out(turn.epoch());
        }
    };
    turn.write(id, decided, now, settle, move |_, written| {
        if let Err(code) = written {
            waiting.reply(Err(code));
        }
    });
}

/// Carries out a decision that is stored already. No client waits for it.
pub(super) fn finish(turn: &Turn<'_>, id: &str, decided: Transaction) {
    Ending::new(turn, id, decided, None).carry_out(turn.epoch());
}

impl Ending {
    fn new(turn: &Turn<'_>, id: &str, decided: Transaction, reply: Option<Reply>) -> Arc<Ending> {
        Arc::new(Ending {
            context: Arc::clone(turn.context),
            log: Arc::clone(turn.part),
            id: id.to_owned(),
            decided,

            reply: Mutex::new(reply),
            failures: AtomicU32::new(0),
        })
    }

    fn carry_out(self: &Arc<Ending>, coordinator_epoch: i32) {
        let partitions = self.decided.partitions.iter();
        let partitions =
            partitions.flat_map(|(topic, all)| all.iter().map(move |number| (topic, *number)));
        let this = Arc::clone(self);
        let all = Gather::new(partitions.clone().count(), move |_| {
            this.complete();
            this.answer();
        });
        let places = partitions.enumerate().map(|(index, (topic, number))| Place {
            topic: topic.clone(),
            number,
            coordinator_epoch,
            all: Arc::clone(&all),
            index,
        });
        self.mark(places.collect());
    }

    /// Has the marker written to partitions.
    fn mark(self: &Arc<Ending>, places: Vec<Place>) {
        match &self.context.member {
            // The next coordinator finds the decision in the log.
            _ if !self.log.is_here() => self.answer(),
            Some(member) => self.send(member, places),
            None => places.into_iter().for_each(|place| self.append(place)),
        }
    }

    /// Sends the marker to the brokers of a cluster that lead the partitions.
    fn send(self: &Arc<Ending>, member: &Member, places: Vec<Place>) {
        let image = member.image();
        let mut by_leader: BTreeMap<Option<BrokerId>, Vec<Place>> = BTreeMap::new();
        for place in places {
            let topic = image.topics.by_name(&place.topic);
            match topic.filter(|topic| topic.partitions.contains_key(&place.number)) {
                Some(topic) => {
                    by_leader.entry(image.leader_of(topic, place.number)).or_default().push(place)
                }
                // The topic was deleted, and the records with it.
                None => place.done(),
            }
        }
        for (leader, places) in by_leader {
            let Some((leader, first)) = leader.zip(places.first()) else {
                self.mark_again(places);
                continue;
            };
            let partitions =
                places.iter().map(|place| (TopicName(place.topic.clone().into()), place.number));
            let (marker, partitions, this) =
                (self.marker(first), partitions.collect(), Arc::clone(self));
            let then = Box::new(move |answers| this.sent(places, answers));
            member.marking.send(leader, Marking { marker, partitions, then });
        }
    }

    fn sent(self: &Arc<Ending>, places: Vec<Place>, answers: Vec<Result<(), Code>>) {
        let mut again = Vec::new();
        for (place, answer) in places.into_iter().zip(answers) {
            match answer {
                // A newer producer may write there only after this transaction has ended.
                Ok(()) | Err(Code::InvalidProducerEpoch) => place.done(),
                Err(code) => {
                    tracing::info!(
                        id = self.id,
                        topic = place.topic,
                        ?code,
                        "a marker is sent again"
                    );
                    again.push(place);
                }
            }
        }
        if !again.is_empty() {
            self.mark_again(again);
        }
    }

    /// Writes the marker to a partition of a single broker.
    fn append(self: &Arc<Ending>, place: Place) {
        let Some(topic) = self.context.topics.by_name(&place.topic) else {
            // The topic was deleted, and the records with it.
            return place.done();
        };
        let this = Arc::clone(self);
        self.context.with_leader(&topic, place.number, move |leader| match leader {
            Ok(leader) => leader.append_marker(&this.marker(&place), move |end| {
                this.appended(place, end.map(drop))
            }),
            Err(Code::UnknownTopicOrPartition) => place.done(),
            Err(_) => this.mark_again(vec![place]),
        });
    }

    fn marker(&self, place: &Place) -> TransactionMarker {
        TransactionMarker {
            producer_id: self.decided.producer_id,
            producer_epoch: self.decided.epoch,
            coordinator_epoch: place.coordinator_epoch,
            outcome: match self.decided.state {
                State::PrepareCommit => TransactionOutcome::Commit,
                _ => TransactionOutcome::Abort,
            },
            transaction_version: self.decided.version,
            timestamp: self.context.now_ms(),
        }
    }

    fn appended(self: &Arc<Ending>, mut place: Place, marked: Result<(), Uncommitted>) {
        match marked {
            Ok(()) => {
                if place.topic == OFFSETS {
                    let is_committed = self.decided.state == State::PrepareCommit;
                    let producer_id = self.decided.producer_id;
                    self.log.with.transaction_ended(place.number, producer_id, is_committed);
                }
                place.done();
            }
            // An Apache Kafka had the directory before, and has used a later epoch.
            Err(Uncommitted::Log(Error::Producer {
                fault: ProducerFault::CoordinatorEpoch { current, .. },
                ..
            })) if current > place.coordinator_epoch => {
                place.coordinator_epoch = current;
                self.append(place);
            }
            // A newer producer has written there. It may do so only after this transaction has ended.
            Err(Uncommitted::Log(Error::Producer { fault, .. })) => {
                tracing::warn!(id = self.id, topic = place.topic, %fault, "a marker is out of date");
                place.done();
            }
            Err(error) => {
                tracing::warn!(
                    id = self.id,
                    topic = place.topic,
                    ?error,
                    "cannot write a marker yet"
                );
                self.mark_again(vec![place]);
            }
        }
    }

    fn mark_again(self: &Arc<Ending>, places: Vec<Place>) {
        self.answer();
        self.again(move |this| this.mark(places));
    }

    /// Runs a task after a pause, since a write has failed.
    fn again(self: &Arc<Ending>, task: impl FnOnce(&Arc<Ending>) + Send + 'static) {
        let failures = self.failures.fetch_add(1, Ordering::Relaxed).min(10);
        let this = Arc::clone(self);
        self.context.timers.run_in((AGAIN * (1 << failures)).min(AGAIN_MAX), move || task(&this));
    }

    /// Stores that the transaction is over. Nobody waits for this. The record is in the log before the next transaction, and if it is missing
    /// after a crash, the markers are written once more.
    fn complete(self: &Arc<Ending>) {
        let this = Arc::clone(self);
        self.log.resume(move |turn| {
            if turn.state.get(&this.id) != Some(&this.decided) {
                return;
            }
            let (mut next, now) = (this.decided.clone(), turn.now());
            next.complete(now.date_ms);
            let later = Arc::clone(&this);
            let settle = move |_: &mut Turn<'_>, fate| {
                if fate == Fate::Undone {
                    later.again(Ending::complete);
                }
            };
            turn.write(&this.id, next, now, settle, |_, _| {});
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
