//! The handles by which other threads reach the event loops of a server. Kafka's `SocketServer` holds its network threads in the same way.

#![forbid(unsafe_code)]

use super::balancer::Loads;
use super::{Outbox, ResponseMemory};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

pub(crate) struct Loops {
    pub(crate) outboxes: Vec<Arc<Outbox>>,
    pub(super) loads: Loads,
    is_over: AtomicBool,
    /// Why the server has ended by itself.
    fault: OnceLock<String>,
}

impl Loops {
    pub(crate) fn new(count: usize, response_memory: &Arc<ResponseMemory>) -> io::Result<Loops> {
        let outboxes = (0..count).map(|_| Ok(Arc::new(Outbox::new(response_memory)?)));
        let outboxes: io::Result<_> = outboxes.collect();
        let (loads, is_over) = (Loads::new(count), AtomicBool::new(false));
        Ok(Loops { outboxes: outboxes?, loads, is_over, fault: OnceLock::new() })
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }

    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::SeqCst);
        self.outboxes.iter().for_each(|outbox| outbox.wake());
    }

    /// Ends all of them, since the server cannot go on.
    pub(crate) fn fail(&self, why: String) {
        tracing::error!(why, "the broker stops");
        // The first reason is the one that matters.
        let _ = self.fault.set(why);
        self.end();
    }

    /// Why the server has ended by itself, if it has.
    pub(crate) fn fault(&self) -> Option<&str> {
        self.fault.get().map(String::as_str)
    }
}
