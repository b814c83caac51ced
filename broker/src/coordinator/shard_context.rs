//! What a task has while it runs on a shard: the state, the log for its records, and a timer (Kafka's `CoordinatorTimer`).

#![forbid(unsafe_code)]

use super::partition::{CoordinatorPartition, CoordinatorShard};
use super::writes::Writes;
use crate::clock::Now;
use crate::context::Context;
use crate::leader::Leader;
use std::sync::Arc;
use std::time::Duration;

/// A timer is set for this time ahead at most. A timer cannot be cancelled, but it is over soon.
const TIMER_MS_MAX: i64 = 10_000;

pub(crate) struct ShardContext<'a, S: CoordinatorShard> {
    pub(crate) context: &'a Arc<Context>,
    pub(crate) partition: &'a Arc<CoordinatorPartition<S>>,
    pub(crate) state: &'a mut S,
    pub(super) log: &'a mut ShardLog<S>,
}

/// The log of a partition, and what is under way there.
pub(super) struct ShardLog<S: CoordinatorShard> {
    pub(super) leader: Leader,
    pub(super) writes: Writes<S>,
    /// When the timer fires, on the steady clock.
    timer_ms: Option<i64>,
}

impl<S: CoordinatorShard> ShardLog<S> {
    pub(super) fn new(leader: Leader) -> ShardLog<S> {
        ShardLog { leader, writes: Writes::new(), timer_ms: None }
    }
}

impl<S: CoordinatorShard> ShardContext<'_, S> {
    pub(crate) fn now(&self) -> Now {
        self.context.now()
    }

    pub(crate) fn leader(&self) -> &Leader {
        &self.log.leader
    }

    /// Calls [`CoordinatorShard::on_timer`] at this time on the steady clock, or sooner: an earlier timer takes its place.
    pub(crate) fn set_timer(&mut self, due_ms: i64) {
        if self.log.timer_ms.is_some_and(|timer_ms| timer_ms <= due_ms) {
            return;
        }
        let now_ms = self.now().steady_ms;
        let due_ms = due_ms.min(now_ms + TIMER_MS_MAX);
        if self.log.timer_ms.is_some_and(|timer_ms| timer_ms <= due_ms) {
            return;
        }
        self.log.timer_ms = Some(due_ms);
        let delay = Duration::from_millis(u64::try_from(due_ms - now_ms).unwrap_or_default());
        let partition = Arc::clone(self.partition);
        self.context.timers.run_in(delay, move || {
            partition.resume(move |shard| {
                if shard.log.timer_ms == Some(due_ms) {
                    shard.log.timer_ms = None;
                    S::on_timer(shard);
                }
            });
        });
    }
}
