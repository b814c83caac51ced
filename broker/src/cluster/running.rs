//! The threads of a member (Kafka: `ShutdownableThread`). They end together, and the broker ends if one of them meets a fault.

#![forbid(unsafe_code)]

use super::lifecycle::Lifecycle;
use super::{Fault, Shutdown};
use crate::error::Error;
use crate::runtime::{JoinHandle, Thread};
use crate::sync::Mutex;
use crate::threads::Threads;
use std::sync::{Arc, OnceLock};

/// What helps if the controllers behave in a way that nobody expects.
pub(super) const CHECK_CONTROLLERS: &str =
    "look at the logs of the controllers, and start this broker again";

pub(super) struct Running {
    pub(super) lifecycle: Arc<Lifecycle>,
    pub(super) end: Shutdown,
    threads: Threads,
    fault: Arc<OnceLock<String>>,
    all: Mutex<Vec<JoinHandle>>,
}

impl Running {
    pub(super) fn new(threads: &Threads, end: &Shutdown) -> Running {
        let (lifecycle, threads) = (Arc::new(Lifecycle::new()), threads.clone());
        Running {
            lifecycle,
            end: end.clone(),
            threads,
            fault: Arc::default(),
            all: Mutex::default(),
        }
    }

    /// Starts a thread that ends the broker if it meets a fault.
    pub(super) fn start(
        &self,
        name: &str,
        run: impl FnOnce() -> Result<(), Fault> + Send + 'static,
    ) -> Result<(), Error> {
        let (ends, end) = (self.threads.clone(), self.end.clone());
        let (lifecycle, fault) = (Arc::clone(&self.lifecycle), Arc::clone(&self.fault));
        let thread = self.threads.start(name, move || {
            if let Err(Fault(why)) = run() {
                // The first reason is the one that matters.
                let _ = fault.set(why.clone());
                end.set();
                ends.fail(why);
            }
            // Nobody has to wait for what does not come any more.
            lifecycle.stop();
        })?;
        self.add(thread);
        Ok(())
    }

    /// Waits for this thread, too, at the end.
    pub(super) fn add(&self, thread: JoinHandle) {
        self.all.lock().push(thread);
    }

    /// Why the threads have ended by themselves, if they have.
    pub(super) fn reason(&self) -> Option<Error> {
        if self.end.is_given_up() {
            return Some(Error::cluster("the start was given up", "start the broker again"));
        }
        self.fault.get().map(|why| Error::cluster(why, CHECK_CONTROLLERS))
    }

    /// Ends all threads, and waits for them.
    pub(super) fn stop(&self) {
        self.end.set();
        self.lifecycle.stop();
        let all = std::mem::take(&mut *self.all.lock());
        all.into_iter().for_each(Thread::join);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop();
    }
}
