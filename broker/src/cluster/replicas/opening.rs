//! Requests for a partition that is being opened wait in a queue. They go on in the order in which they came, so that a producer's batches
//! stay in their order.

#![forbid(unsafe_code)]

use super::Replica;
use crate::cluster::image::Topic;
use crate::collections::HashMap;
use crate::sync::Mutex;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A task that needs an open partition.
type Callback = Box<dyn FnOnce(Result<Arc<Replica>, Code>) + Send>;

/// A partition: the key of its topic, and its number.
type TopicIdPartition = (Uuid, i32);

/// The partitions that are being opened, each with the tasks that wait for it.
#[derive(Default)]
pub(super) struct Openings {
    /// How many partitions are being opened. While this is 0, nobody has to take the lock.
    count: AtomicUsize,
    queues: Mutex<HashMap<TopicIdPartition, Vec<Callback>>>,
}

impl Openings {
    pub(super) fn has(&self, topic: &Topic, number: i32) -> bool {
        self.count.load(Ordering::Acquire) > 0
            && self.queues.lock().contains_key(&place(topic, number))
    }

    /// Puts `then` in the queue of a partition. True if somebody has to open the partition.
    pub(super) fn add(&self, place: TopicIdPartition, then: Callback) -> bool {
        let mut queues = self.queues.lock();
        let is_new = !queues.contains_key(&place);
        if is_new {
            self.count.fetch_add(1, Ordering::Release);
        }
        queues.entry(place).or_default().push(then);
        is_new
    }

    pub(super) fn end(&self) {
        let queues = std::mem::take(&mut *self.queues.lock());
        drop(queues);
    }

    /// Takes the tasks that wait for a partition. If there are none, later tasks get the partition at once.
    pub(super) fn take(&self, place: &TopicIdPartition) -> Vec<Callback> {
        let mut queues = self.queues.lock();
        let waiting = queues.get_mut(place).map(std::mem::take).unwrap_or_default();
        if waiting.is_empty() {
            queues.remove(place);
            self.count.fetch_sub(1, Ordering::Release);
        }
        waiting
    }
}

pub(super) fn place(topic: &Topic, number: i32) -> TopicIdPartition {
    (topic.key, number)
}
