//! Chooses the one event loop that polls the engine's descriptor, since every loop that wakes costs a context switch. It is a loop whose
//! clients wait for appends, so that the response needs no second thread. Kafka has no counterpart.

#![forbid(unsafe_code)]

use std::sync::atomic::{AtomicUsize, Ordering};

pub(super) struct EnginePoller {
    holder: AtomicUsize,
    /// The appends in flight of each event loop.
    appends: Vec<AtomicUsize>,
}

impl EnginePoller {
    pub(super) fn new(loops: usize) -> EnginePoller {
        EnginePoller {
            holder: AtomicUsize::new(0),
            appends: (0..loops).map(|_| AtomicUsize::new(0)).collect(),
        }
    }

    /// Sets how many appends of an event loop are in flight.
    pub(super) fn set_appends(&self, index: usize, count: usize) {
        if let Some(appends) = self.appends.get(index) {
            appends.store(count, Ordering::Relaxed);
        }
    }

    /// Whether a loop should poll the engine. It calls [`EnginePoller::hold`] only after it has begun to, so some loop polls at all times.
    pub(super) fn is_for(&self, index: usize) -> bool {
        let has_appends = |index: usize| {
            self.appends.get(index).is_some_and(|appends| appends.load(Ordering::Relaxed) > 0)
        };
        let holder = self.holder.load(Ordering::SeqCst);
        holder == index || has_appends(index) && !has_appends(holder)
    }

    pub(super) fn hold(&self, index: usize) {
        self.holder.store(index, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_duty_goes_to_who_waits_for_appends_and_stays_there() {
        let poller = EnginePoller::new(3);
        assert!(poller.is_for(0) && !poller.is_for(1));
        poller.set_appends(1, 2);
        assert!(poller.is_for(1) && !poller.is_for(2));
        poller.hold(1);
        poller.set_appends(0, 5);
        assert!(poller.is_for(1) && !poller.is_for(0), "its own clients wait too");
        poller.set_appends(1, 0);
        assert!(poller.is_for(0) && poller.is_for(1), "until somebody has taken it");
    }
}
