//! Decides which durable appends a shard writes by direct I/O (`log/direct.rs`), and runs those writes.
//!
//! They are the appends that bypass the journal, if many bytes wait and nobody reads the partition. A direct write saves the copy to the page
//! cache, and the writeback. But a reader at the end of the log would have to wait for the disk, so a partition that is read keeps its appends
//! in the page cache, which sendfile needs anyway.

#![forbid(unsafe_code)]

use super::tick::{Shard, dequeue, is_durable};
use super::{AppendReply, Slot};
use crate::io::{Buffer, Switch};
use crate::log::{Staged, Staging};
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Marks the token of a direct write; the rest is its partition.
pub(super) const DIRECT_TOKEN: u64 = 1 << 46;
/// The most bytes of one write, unless a single request has more.
const WRITE_BYTES_MAX: usize = 4 << 20;
/// The most writes that a shard has under way, each with a buffer of its own.
const WRITES_MAX: usize = if cfg!(test) { 2 } else { 4 };
/// A partition counts as read for so many seconds after a read.
const READ_TIME_S: u32 = 10;
/// A write waits for the callers of the last one for at most this part of the time that that one took.
const GATHER_PART: u32 = 3;
const GATHER_MAX: Duration = Duration::from_micros(500);
/// A partition whose last write took less than this, and that has had the shard to itself for so many writes, writes by a call that blocks.
const BLOCKING_MAX: Duration = Duration::from_millis(1);
const ALONE_WRITES: u32 = 16;

/// A shard's direct writes.
pub(super) struct DirectWrites {
    switch: Switch,
    in_flight: Vec<DirectWrite>,
    free: Vec<Staging<AppendReply>>,
    gather: Option<Gather>,
    /// The partition of the last write, and how many quick ones it has had in a row with nothing else between them.
    alone: Option<(Slot, u32)>,
}

struct DirectWrite {
    slot: Slot,
    staging: Staging<AppendReply>,
    staged: Staged,
    requests: usize,
    began: Duration,
}

/// Callers that were just answered are likely to append again. Without a wait for them they would split into two groups that take turns, with
/// twice as many writes.
struct Gather {
    slot: Slot,
    requests: usize,
    until: Duration,
}

/// How the queued appends of a partition are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WritePath {
    PageCache,
    Direct,
    /// Directly, but not yet.
    Wait,
}

impl DirectWrites {
    pub(super) fn new(switch: Switch) -> DirectWrites {
        DirectWrites { switch, in_flight: Vec::new(), free: Vec::new(), gather: None, alone: None }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    pub(super) fn has(&self, slot: Slot) -> bool {
        self.in_flight.iter().any(|write| write.slot == slot)
    }

    /// Notes a write through the page cache, which a blocking write would have held up.
    pub(super) fn note_other_write(&mut self) {
        self.alone = None;
    }

    fn quick_writes_of(&self, slot: Slot) -> u32 {
        self.alone.filter(|(alone, _)| *alone == slot).map_or(0, |(_, count)| count)
    }

    /// Frees the buffers that no write has.
    pub(super) fn shrink(&mut self) {
        self.free = Vec::new();
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        let lent = self.in_flight.iter().map(|write| write.staged.bytes().end as u64);
        self.free.iter().map(Staging::memory_bytes).chain(lent).sum()
    }
}

impl Shard {
    /// Chooses the path of a partition's queued appends. It starts the sync that a direct write needs before it.
    pub(super) fn choose_path(&mut self, slot: Slot) -> WritePath {
        if !self.wants_direct_write(slot) {
            return WritePath::PageCache;
        }
        let log_of = |shard: &Shard| {
            let log = &shard.logs.get(slot)?.as_ref()?.log;
            Some((log.is_ready_for_direct_write(), log.is_syncing()))
        };
        if log_of(self) == Some((false, false)) {
            self.start_sync(slot);
        }
        match log_of(self) {
            Some((true, _)) if self.direct.in_flight.len() >= WRITES_MAX => WritePath::Wait,
            Some((true, _)) if self.gathers_for(slot) => WritePath::Wait,
            Some((true, _)) => WritePath::Direct,
            Some((false, true)) => WritePath::Wait,
            _ => WritePath::PageCache,
        }
    }

    fn wants_direct_write(&mut self, slot: Slot) -> bool {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return false };
        let is_wanted = match self.direct.switch {
            Switch::Auto if owned.journal_bypass.is_on() => {
                let now_s = u32::try_from(self.clock.monotonic().as_secs()).unwrap_or(u32::MAX);
                if owned.log.shared.was_read.swap(false, Ordering::Relaxed) {
                    owned.read_until_s = now_s.saturating_add(READ_TIME_S);
                }
                // A write to new blocks also changes their extents, which only pays for many bytes.
                let bytes: u64 = owned.queue.iter().map(|request| request.reply.bytes).sum();
                let is_large = bytes > self.commit.journal.frame_payload_max();
                now_s >= owned.read_until_s && (is_large || owned.log.is_recycled())
            }
            Switch::On => true,
            Switch::Auto | Switch::Off => false,
        };
        is_wanted && owned.queue.iter().all(is_durable) && owned.log.takes_direct_writes()
    }

    /// True while the shard has to poll for the appends that a direct write waits for.
    pub(super) fn is_gathering(&mut self) -> bool {
        self.direct.gather.take_if(|gather| self.clock.monotonic() >= gather.until).is_some()
            || self.direct.gather.is_some()
    }

    fn gathers_for(&mut self, slot: Slot) -> bool {
        let queued = self.logs.get(slot).and_then(Option::as_ref).map_or(0, |o| o.queue.len());
        self.direct.gather.take_if(|gather| {
            gather.slot == slot
                && (queued >= gather.requests || self.clock.monotonic() >= gather.until)
        });
        self.direct.gather.as_ref().is_some_and(|gather| gather.slot == slot)
    }

    /// Starts a direct write of a partition's queued appends. Those that do not fit stay in the queue.
    pub(super) fn write_directly(&mut self, slot: Slot) {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        let mut staging = self.direct.free.pop().unwrap_or_else(|| Staging::new(WRITE_BYTES_MAX));
        let mut bytes = 0;
        let fitting = owned.queue.iter().take_while(|request| {
            bytes += request.reply.bytes;
            bytes <= WRITE_BYTES_MAX as u64
        });
        let count = fitting.count().max(1);
        owned.log.stage_last_block(&mut staging);
        let files_max = self.checkpoints.files_of_turn();
        let mut queue = owned.queue.drain(..);
        let requests = queue.by_ref().take(count).map(|one| dequeue(one, &mut self.for_disk_bytes));
        let staged = owned.log.stage(requests, files_max, &mut staging, None, &mut self.outcomes);
        let left: Vec<_> = queue.collect();
        if !left.is_empty() {
            owned.queue = left;
            self.dirty.push(slot);
        }
        self.spent.leave(&mut staging.spent);
        self.writes += 1;
        match owned.log.begin_direct_write(&staged, &mut staging) {
            Some(op) => {
                let (began, token) = (self.clock.monotonic(), DIRECT_TOKEN | slot as u64);
                // A host's thread has other work, and must not block.
                let blocks = self.burst_polls > 0
                    && self.direct.quick_writes_of(slot) >= ALONE_WRITES
                    && self.direct.is_idle()
                    && self.commit.is_idle();
                match blocks {
                    true => self.commit.run_write(op, token),
                    false => self.commit.start_write(op, token),
                }
                let write = DirectWrite { slot, staging, staged, requests: count, began };
                self.direct.in_flight.push(write);
            }
            None => {
                owned.log.finish(staged, &mut staging, &mut self.outcomes);
                staging.clear();
                self.direct.free.push(staging);
            }
        }
        self.checkpoints.count(owned);
        self.take_outcomes(slot);
    }

    pub(super) fn on_direct_write(&mut self, slot: Slot, done: (io::Result<()>, Option<Buffer>)) {
        let at = self.direct.in_flight.iter().position(|write| write.slot == slot);
        let Some(write) = at.map(|at| self.direct.in_flight.swap_remove(at)) else { return };
        let DirectWrite { mut staging, staged, requests, began, .. } = write;
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        owned.log.finish_direct_write(done, staged, &mut staging, &mut self.outcomes);
        staging.clear();
        self.direct.free.push(staging);
        owned.journal_bypass.on_synced();
        self.checkpoints.count(owned);
        let queued: u64 = owned.queue.iter().map(|request| request.reply.bytes).sum();
        let now = self.clock.monotonic();
        let took = now.saturating_sub(began);
        let count = self.direct.quick_writes_of(slot).saturating_add(1);
        self.direct.alone = (took < BLOCKING_MAX).then_some((slot, count));
        // Only a shard's own thread can poll. With a frame's worth queued, the disk should not wait.
        if self.burst_polls > 0 && queued < self.commit.journal.frame_payload_max() {
            let until = now + (took / GATHER_PART).min(GATHER_MAX);
            self.direct.gather =
                Some(Gather { slot, requests: requests + owned.queue.len(), until });
        }
        self.take_outcomes(slot);
    }

    /// Waits for the direct write of a partition, if it has one under way.
    pub(super) fn await_direct_write(&mut self, slot: Slot) {
        while self.direct.has(slot) {
            self.reap_or_wait();
        }
    }
}
