//! Requests that wait until the followers have reached an offset: producers for their records, and administrators for a deletion
//! (Kafka: `DelayedOperationPurgatory`).

#![forbid(unsafe_code)]

use loglane_protocol::ResponseError as Code;
use std::collections::BTreeMap;
use std::time::Instant;

/// Gets the result of a request.
pub(crate) type Callback = Box<dyn FnOnce(Result<(), Code>) + Send>;

struct Waiter {
    until: Instant,
    then: Callback,
}

#[derive(Default)]
pub(super) struct Purgatory {
    /// By the offset that they wait for, and a number.
    waiters: BTreeMap<(i64, u64), Waiter>,
    next: u64,
}

impl Purgatory {
    pub(super) fn add(&mut self, end: i64, until: Instant, then: Callback) {
        self.waiters.insert((end, self.next), Waiter { until, then });
        self.next += 1;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Takes the requests that wait for this offset or a lower one.
    pub(super) fn take_below(&mut self, reached: i64) -> Vec<Callback> {
        let above = self.waiters.split_off(&(reached, u64::MAX));
        let below = std::mem::replace(&mut self.waiters, above);
        below.into_values().map(|waiter| waiter.then).collect()
    }

    /// Those who have waited as long as they asked for.
    pub(super) fn take_late(&mut self, now: Instant) -> Vec<Callback> {
        let late = self.waiters.extract_if(.., |_, waiter| waiter.until <= now);
        late.map(|(_, waiter)| waiter.then).collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<Callback> {
        std::mem::take(&mut self.waiters).into_values().map(|waiter| waiter.then).collect()
    }
}
