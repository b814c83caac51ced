//! Appends whose receipts go to a host's own queue.

#![forbid(unsafe_code)]

use super::{AppendOptions, Partition, ToAppend, leader};
use crate::error::Result;
use crate::log::{AppendOrigin, AppendRequest, LogShared};
use crate::producers::TransactionMarker;
use crate::shard::{AppendReply, CompletionSink, Durability, Reply, WaitMode};
use bytes::Bytes;
use std::sync::Arc;

impl Partition {
    /// As [`Partition::submit`], for any queue.
    ///
    /// # Errors
    /// As [`Partition::submit`]; then nothing goes to the queue.
    pub fn submit_to(
        &self,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
        queue: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        let log = self.log()?;
        let (bytes, origin) = self.checked(&log, batches.into(), leader(options))?;
        self.send_to(bytes, origin, options.durability, queue, token)
    }

    /// Collects appends that are then submitted together, which costs less than one by one if they are small.
    ///
    /// # Errors
    /// [`Error::Closed`](crate::Error::Closed), and what opening a parked partition may meet.
    pub fn appends(&self) -> Result<Appends> {
        Ok(Appends { log: self.log()?, partition: self.clone(), requests: Vec::new() })
    }

    /// As [`Partition::append_as_follower`]; the receipt goes to `queue` with `token`.
    ///
    /// # Errors
    /// As [`Partition::submit`]; then nothing goes to the queue.
    pub fn submit_as_follower_to(
        &self,
        batches: impl Into<Bytes>,
        durability: Durability,
        queue: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        let log = self.log()?;
        let (bytes, origin) =
            self.checked(&log, ToAppend::Sent(batches.into()), AppendOrigin::Follower)?;
        self.send_to(bytes, origin, durability, queue, token)
    }

    /// As [`Partition::append_marker`]; the receipt goes to `queue` with `token`.
    ///
    /// # Errors
    /// As [`Partition::submit`]; then nothing goes to the queue.
    pub fn submit_marker_to(
        &self,
        marker: &TransactionMarker,
        options: AppendOptions,
        queue: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        let log = self.log()?;
        let (bytes, origin) = self.marker(&log, marker, options)?;
        self.send_to(bytes, origin, options.durability, queue, token)
    }

    fn send_to(
        &self,
        bytes: Bytes,
        origin: AppendOrigin,
        durability: Durability,
        queue: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        let reply = Reply::queue(self.inner.shard.engine, Arc::clone(queue), token);
        self.enqueue(bytes, origin, durability, reply, WaitMode::of_thread())
            .map_err(|reply| self.refused(reply))
    }
}

/// Appends of one partition that are not submitted yet: [`Partition::appends`]. Dropped before that, nothing
/// becomes of them.
pub struct Appends {
    partition: Partition,
    /// Keeps it from being parked.
    log: Arc<LogShared>,
    requests: Vec<AppendRequest<AppendReply>>,
}

impl std::fmt::Debug for Appends {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let count = self.requests.len();
        f.debug_struct("Appends").field("to", self.partition.name()).field("count", &count).finish()
    }
}

impl Appends {
    /// Adds one; its receipt will go to `queue` with `token`.
    ///
    /// # Errors
    /// What is wrong with the batches; then it is not one of them.
    pub fn add(
        &mut self,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
        queue: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        let (bytes, origin) = self.partition.checked(&self.log, batches.into(), leader(options))?;
        let reply = AppendReply {
            reply: Reply::queue(self.partition.inner.shard.engine, Arc::clone(queue), token),
            durability: options.durability,
            bytes: bytes.len() as u64,
        };
        self.requests.push(AppendRequest { bytes, origin, reply });
        Ok(())
    }

    /// How many were added and not submitted.
    #[must_use]
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    /// True if there is none to be submitted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Hands them to the partition's shard, in order, and begins anew.
    ///
    /// # Errors
    /// [`Error::Busy`](crate::Error::Busy) when the shard has too much queued: then none of them is appended.
    pub fn submit(&mut self) -> Result<()> {
        let requests = std::mem::take(&mut self.requests);
        if requests.is_empty() {
            return Ok(());
        }
        let inner = &self.partition.inner;
        inner.shard.send_appends(inner.slot, requests).map_err(|requests| {
            self.requests = requests;
            self.forget();
            self.partition.busy()
        })
    }

    fn forget(&mut self) {
        self.requests.drain(..).for_each(|request| request.reply.reply.forget());
    }
}

impl Drop for Appends {
    fn drop(&mut self) {
        self.forget();
    }
}
