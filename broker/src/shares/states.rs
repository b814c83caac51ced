//! Brings orders to the share coordinator of a partition, which may be this broker or another one.

#![forbid(unsafe_code)]

use super::Shares;
use super::progress::{Key, Order, Progress};
use super::stored::Stored;
use super::wire::{Asked, Then};
use crate::cluster::Couriers;
use crate::context::Context;
use crate::coordinator::{InternalTopic, Part, coordinator_of, load_all, part_of};
use crate::gather::Gather;
use crate::internal::SHARE_GROUPS;
use crate::topics::Topic;
use loglane_protocol::ResponseError as Code;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// An order that reaches no coordinator is repeated after this time, and this often. Together that outlasts the election after a kill.
const AGAIN: Duration = Duration::from_millis(200);
const TRIES: u32 = 75;

pub(crate) struct States {
    pub(super) context: Arc<Context>,
    topic: InternalTopic<Stored>,
    couriers: Option<Couriers<Asked>>,
    shares: Weak<Shares>,
}

impl States {
    pub(super) fn new(context: &Arc<Context>, shares: Weak<Shares>) -> Arc<States> {
        let couriers = context.member.as_ref().map(|member| member.couriers());
        Arc::new(States {
            context: Arc::clone(context),
            topic: InternalTopic::new(SHARE_GROUPS),
            couriers,
            shares,
        })
    }

    /// Returns the topic of the coordinator, and makes it if it is missing. An event loop must not call this, since it waits for the disk.
    pub(crate) fn make_topic(&self) -> Result<Arc<Topic>, Code> {
        self.topic.make(&self.context.topics, &self.context.options)
    }

    /// Loads the partitions that this broker coordinates.
    pub(crate) fn load(&self) {
        load_all(self.topic.parts(&self.context, &()));
    }

    /// Fails the orders that wait, since the broker stops.
    pub(crate) fn stop(&self) {
        self.couriers.iter().for_each(Couriers::end);
        self.topic.parts(&self.context, &()).iter().for_each(Part::stop);
    }

    /// Has this broker carry an order out, if it is the coordinator.
    pub(crate) fn here(&self, key: Key, order: Order, given: Progress, then: Then) {
        let then = self.ending_queue(&key, order, then);
        match part_of(&self.topic.parts(&self.context, &()), &key.text()) {
            Some(part) => part.run(move |turn| match turn {
                Ok(turn) => turn.obey(&key, order, &given, then),
                Err(code) => then(Err(code)),
            }),
            None => then(Err(Code::CoordinatorNotAvailable)),
        }
    }

    /// Lets an order that replaces the state of a partition end its queue at this broker. A leader elsewhere is fenced at its next write.
    fn ending_queue(&self, key: &Key, order: Order, then: Then) -> Then {
        if !matches!(order, Order::Initialize | Order::Delete) {
            return then;
        }
        let (shares, key) = (self.shares.clone(), key.clone());
        Box::new(move |told| {
            if let Some(shares) = shares.upgrade().filter(|_| told.is_ok()) {
                shares.end_queue(&key);
            }
            then(told);
        })
    }

    /// Has the coordinator carry an order out, wherever it is.
    pub(crate) fn ask(
        self: &Arc<States>,
        key: Key,
        order: Order,
        given: Progress,
        then: impl FnOnce(Result<Progress, Code>) + Send + 'static,
    ) {
        self.insist(Asked { key, order, given, then: Box::new(then) }, TRIES);
    }

    /// Gives the same order for several partitions. `then` gets the answers in the same order.
    pub(crate) fn ask_all(
        self: &Arc<States>,
        order: Order,
        all: Vec<(Key, Progress)>,
        then: impl FnOnce(Vec<(Key, Result<Progress, Code>)>) + Send + 'static,
    ) {
        let gather = Gather::new(all.len(), then);
        for (place, (key, given)) in all.into_iter().enumerate() {
            let gather = Arc::clone(&gather);
            self.ask(key.clone(), order, given, move |told| gather.set(place, (key, told)));
        }
    }

    fn insist(self: &Arc<States>, asked: Asked, tries: u32) {
        let (this, key, order, given) =
            (Arc::clone(self), asked.key.clone(), asked.order, asked.given.clone());
        let then = Box::new(move |told: Result<Progress, Code>| match told {
            Err(code) if tries > 1 && this.may_pass(code, &asked.key) => {
                Arc::clone(&this.context.timers)
                    .run_in(AGAIN, move || this.insist(asked, tries - 1));
            }
            told => (asked.then)(told),
        });
        self.send(Asked { key, order, given, then });
    }

    /// Whether the same order may succeed later.
    pub(super) fn may_pass(&self, code: Code, key: &Key) -> bool {
        match code {
            Code::NotCoordinator
            | Code::CoordinatorNotAvailable
            | Code::CoordinatorLoadInProgress => true,
            // The metadata with a new topic has not reached the coordinator yet.
            Code::UnknownTopicOrPartition => {
                self.context.topics.by_id(&key.topic).is_some_and(|topic| topic.has(key.number))
            }
            _ => false,
        }
    }

    fn send(self: &Arc<States>, asked: Asked) {
        let is_there = self.context.topics.by_name(SHARE_GROUPS).is_some();
        if let Some((member, couriers)) = self.context.member.as_ref().zip(self.couriers.as_ref()) {
            match coordinator_of(&member.image(), SHARE_GROUPS, &asked.key.text()) {
                Some(other) if other.0 != member.node.id => return couriers.send(other, asked),
                None if !is_there => member.create_internal(&self.context.options, SHARE_GROUPS),
                _ => {}
            }
        } else if !is_there {
            let this = Arc::clone(self);
            return self.context.jobs.run(move || match this.make_topic() {
                Ok(_) => this.send(asked),
                Err(_) => (asked.then)(Err(Code::CoordinatorNotAvailable)),
            });
        }
        self.here(asked.key, asked.order, asked.given, asked.then);
    }
}
