//! The I/O lane of a shard that callers' threads run too.
//!
//! A ring belongs to the thread that made it. So a caller writes its frame itself, and leaves everything else in the backlog
//! for the shard's thread.

#![forbid(unsafe_code)]

use crate::io::{Buffer, Done, Lane, Op, Waker};
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::Duration;

/// A lane that the shard's thread uses in full, and that other threads use only for their own writes.
pub(super) struct LentLane {
    lane: Box<dyn Lane>,
    owner: ThreadId,
    finished: Vec<Done>,
}

impl LentLane {
    /// A lane of this thread.
    pub(super) fn new(lane: Box<dyn Lane>) -> LentLane {
        LentLane { lane, owner: std::thread::current().id(), finished: Vec::new() }
    }

    fn is_own(&self) -> bool {
        std::thread::current().id() == self.owner
    }
}

impl Lane for LentLane {
    fn buffers(&mut self, count: u16, bytes: usize) -> Vec<Buffer> {
        self.lane.buffers(count, bytes)
    }

    /// To queue does not touch a ring.
    fn submit(&mut self, op: Op, token: u64) {
        if matches!(op, Op::WriteDurable { .. }) && !self.is_own() {
            self.finished.push(op.run_to_end(token));
        } else {
            self.lane.submit(op, token);
        }
    }

    fn reap(&mut self, done: &mut Vec<Done>) {
        done.append(&mut self.finished);
        if self.is_own() {
            self.lane.reap(done);
        }
    }

    fn wait(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        debug_assert!(self.is_own(), "a caller waits for what only the shard's thread can do");
        self.lane.wait(timeout)
    }

    fn waker(&self) -> Arc<Waker> {
        self.lane.waker()
    }

    fn pending(&self) -> usize {
        self.lane.pending() + self.finished.len()
    }

    fn would_wait(&mut self) -> bool {
        self.finished.is_empty() && self.lane.would_wait()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.lane.fd()
    }
}
