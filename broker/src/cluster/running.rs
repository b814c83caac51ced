//! The threads of a member. They end together, and the broker ends if one of them meets a fault.

#![forbid(unsafe_code)]

use super::heart::Heart;
use super::{End, Fault};
use crate::error::Error;
use crate::runtime::{JoinHandle, Thread};
use crate::sync::Mutex;
use crate::threads::Threads;
use std::sync::{Arc, OnceLock};

/// What helps if the controllers behave in a way that nobody expects.
pub(super) const LOOK: &str = "look at the logs of the controllers, and start this broker again";

pub(super) struct Running {
    pub(super) heart: Arc<Heart>,
    pub(super) end: End,
    threads: Threads,
    fault: Arc<OnceLock<String>>,
    all: Mutex<Vec<JoinHandle>>,
}

impl Running {
    pub(super) fn new(threads: &Threads, end: &End) -> Running {
        let (heart, threads) = (Arc::new(Heart::new()), threads.clone());
        Running { heart, end: end.clone(), threads, fault: Arc::default(), all: Mutex::default() }
    }

    /// Starts a thread that ends the broker if it meets a fault.
    pub(super) fn start(
        &self,
        name: &str,
        run: impl FnOnce() -> Result<(), Fault> + Send + 'static,
    ) -> Result<(), Error> {
        let (ends, end) = (self.threads.clone(), self.end.clone());
        let (heart, fault) = (Arc::clone(&self.heart), Arc::clone(&self.fault));
        let thread = self.threads.start(name, move || {
            if let Err(Fault(why)) = run() {
                // The first reason is the one that matters.
                let _ = fault.set(why.clone());
                end.set();
                ends.fail(why);
            }
            // Nobody has to wait for what does not come any more.
            heart.stop();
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
        self.fault.get().map(|why| Error::cluster(why, LOOK))
    }

    /// Ends all threads, and waits for them.
    pub(super) fn stop(&self) {
        self.end.set();
        self.heart.stop();
        let all = std::mem::take(&mut *self.all.lock());
        all.into_iter().for_each(Thread::join);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop();
    }
}
