//! Which event loop wakes when the engine has something to do, such as when the disk is done: one of them, since each that wakes
//! costs a change of threads. It is one whose clients wait for appends, so the answer needs no second thread.

#![forbid(unsafe_code)]

use std::sync::atomic::{AtomicUsize, Ordering};

pub(super) struct EnginePoller {
    holder: AtomicUsize,
    /// Appends under way, of the clients of each loop.
    appends: Vec<AtomicUsize>,
}

impl EnginePoller {
    pub(super) fn new(loops: usize) -> EnginePoller {
        EnginePoller {
            holder: AtomicUsize::new(0),
            appends: (0..loops).map(|_| AtomicUsize::new(0)).collect(),
        }
    }

    /// Appends of a loop's clients that are under way now.
    pub(super) fn set_appends(&self, index: usize, count: usize) {
        if let Some(appends) = self.appends.get(index) {
            appends.store(count, Ordering::Relaxed);
        }
    }

    /// Whether a loop is to watch the engine. It takes the duty only after that, by [`EnginePoller::hold`]: at any time somebody watches.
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
