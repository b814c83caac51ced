//! The signal that ends the threads of a member (Kafka: `ShutdownableThread.initiateShutdown`). Each of them checks it while it waits.

#![forbid(unsafe_code)]

use crate::runtime;
use crate::sync::{Condvar, Mutex};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A thread that waits looks this often whether somebody has given up the start.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Shared by the threads of a member.
#[derive(Clone, Default)]
pub(crate) struct Shutdown(Arc<ShutdownState>);

#[derive(Default)]
struct ShutdownState {
    is_set: Mutex<bool>,
    changed: Condvar,
    /// Whoever starts the broker sets this to give up, as long as it has not joined the cluster.
    gives_up: Option<Arc<AtomicBool>>,
    has_joined: AtomicBool,
}

impl Shutdown {
    pub(super) fn new(gives_up: Option<Arc<AtomicBool>>) -> Shutdown {
        Shutdown(Arc::new(ShutdownState { gives_up, ..ShutdownState::default() }))
    }

    /// From now on the broker leaves in order.
    pub(super) fn joined(&self) {
        self.0.has_joined.store(true, Ordering::Relaxed);
    }

    pub(crate) fn set(&self) {
        *self.0.is_set.lock() = true;
        self.0.changed.notify_all();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_given_up() || *self.0.is_set.lock()
    }

    /// Whether the start was given up.
    pub(super) fn is_given_up(&self) -> bool {
        let ShutdownState { gives_up, has_joined, .. } = &*self.0;
        let gives_up = gives_up.as_ref().is_some_and(|gives_up| gives_up.load(Ordering::Relaxed));
        gives_up && !has_joined.load(Ordering::Relaxed)
    }

    /// Waits for this time, or until the end. True if this is the end.
    pub(crate) fn pause(&self, time: Duration) -> bool {
        let until = runtime::now() + time;
        let mut is_set = self.0.is_set.lock();
        while !*is_set && !self.is_given_up() {
            let left = until.saturating_duration_since(runtime::now());
            if left.is_zero() {
                return false;
            }
            is_set = self.0.changed.wait_timeout(is_set, left.min(POLL_INTERVAL)).0;
        }
        true
    }
}
