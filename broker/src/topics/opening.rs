//! How requests get a partition. If it is open, they get it at once. If not, another thread opens it first, so that no event loop waits for
//! the disk or recovers a partition.
//!
//! Requests for a partition that is being opened wait in a queue. They go on in the order in which they came, so that a producer's batches
//! stay in their order.

#![forbid(unsafe_code)]

use super::{Topic, Topics};
use crate::collections::HashMap;
use crate::error::code_of;
use crate::gather::Gather;
use crate::sync::{Mutex, MutexGuard};
use loglane::{Partition, Uuid};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::TopicName;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A task that needs an open partition.
type Then = Box<dyn FnOnce(Result<&Partition, Code>) + Send>;

/// A partition: the name and the id of its topic, and its number.
type Place = (TopicName, Uuid, i32);

/// The partitions that are being opened, each with the tasks that wait for it.
#[derive(Default)]
pub(super) struct Openings {
    /// How many partitions are being opened. While this is 0, nobody has to take the lock.
    count: AtomicUsize,
    queues: Mutex<HashMap<Place, Vec<Then>>>,
}

impl Openings {
    fn queues(&self) -> MutexGuard<'_, HashMap<Place, Vec<Then>>> {
        self.queues.lock()
    }

    fn has(&self, topic: &Topic, number: i32) -> bool {
        self.count.load(Ordering::Acquire) > 0 && self.queues().contains_key(&place(topic, number))
    }

    /// Puts `then` in the queue of a partition. True if somebody has to open the partition.
    fn add(&self, place: Place, then: Then) -> bool {
        let mut queues = self.queues();
        let is_new = !queues.contains_key(&place);
        if is_new {
            self.count.fetch_add(1, Ordering::Release);
        }
        queues.entry(place).or_default().push(then);
        is_new
    }

    fn end(&self) {
        let queues = std::mem::take(&mut *self.queues());
        drop(queues);
    }

    /// Takes the tasks that wait for a partition. If there are none, later tasks get the partition at once.
    fn take(&self, place: &Place) -> Vec<Then> {
        let mut queues = self.queues();
        let waiting = queues.get_mut(place).map(std::mem::take).unwrap_or_default();
        if waiting.is_empty() {
            queues.remove(place);
            self.count.fetch_sub(1, Ordering::Release);
        }
        waiting
    }
}

fn place(topic: &Topic, number: i32) -> Place {
    (topic.name.clone(), topic.id, number)
}

impl Topic {
    /// A partition whose log is open.
    pub(crate) fn open(&self, number: i32) -> Option<&Partition> {
        self.opened(number).filter(|partition| !partition.is_parked())
    }
}

impl Topics {
    /// A partition whose log is open, and for which no earlier request waits.
    pub(crate) fn ready<'t>(&self, topic: &'t Topic, number: i32) -> Option<&'t Partition> {
        topic.open(number).filter(|_| !self.openings.has(topic, number))
    }

    /// Adds the partitions of a topic that are not open yet to `to`.
    pub(crate) fn add_closed(
        &self,
        topic: &str,
        numbers: impl Iterator<Item = i32>,
        to: &mut Vec<(Arc<Topic>, i32)>,
    ) {
        let Some(topic) = self.by_name(topic) else { return };
        let is_closed = |number: &i32| topic.has(*number) && self.ready(&topic, *number).is_none();
        to.extend(numbers.filter(is_closed).map(|number| (Arc::clone(&topic), number)));
    }

    /// Calls `then` with a partition. If the partition is open, this happens at once, and otherwise on another thread when it has been opened.
    /// `then` must not wait.
    pub(crate) fn with_partition(
        self: &Arc<Topics>,
        topic: &Arc<Topic>,
        number: i32,
        then: impl FnOnce(Result<&Partition, Code>) + Send + 'static,
    ) {
        if let Some(partition) = self.ready(topic, number) {
            return then(Ok(partition));
        }
        if !topic.has(number) {
            return then(Err(Code::UnknownTopicOrPartition));
        }
        if self.openings.add(place(topic, number), Box::new(then)) {
            let (topics, topic) = (Arc::clone(self), Arc::clone(topic));
            self.disk.run(move || topics.open_for_all(&topic, number));
        }
    }

    /// Opens a partition, and runs the tasks that wait for it.
    fn open_for_all(&self, topic: &Topic, number: i32) {
        let opened = self.partition(topic, number).and_then(|partition| {
            partition.open_log().map_err(|error| code_of(&error))?;
            Ok(partition)
        });
        let place = place(topic, number);
        loop {
            let waiting = self.openings.take(&place);
            if waiting.is_empty() {
                return;
            }
            for then in waiting {
                then(opened.as_ref().map_err(|code| *code));
            }
        }
    }

    /// Calls `then` when each of these partitions is open or could not be opened. If there are none, it does so at once.
    pub(crate) fn when_open(
        self: &Arc<Topics>,
        partitions: Vec<(Arc<Topic>, i32)>,
        then: impl FnOnce() + Send + 'static,
    ) {
        if partitions.is_empty() {
            return then();
        }
        let gather = Gather::new(partitions.len(), move |_: Vec<()>| then());
        for (at, (topic, number)) in partitions.into_iter().enumerate() {
            let gather = Arc::clone(&gather);
            self.with_partition(&topic, number, move |_| gather.set(at, ()));
        }
    }

    /// Drops all tasks that wait for a partition. The broker stops, and no longer opens any.
    pub(crate) fn stop_opening(&self) {
        self.openings.end();
    }
}
