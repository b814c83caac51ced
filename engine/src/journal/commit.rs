//! Group commit: the appends of many logs share device writes.
//!
//! ```text
//! stretches of logs ─▶ the open frame ─▶ one device write ─▶ they are durable
//! a journal file is full ─▶ the segments that it has entries of are synced, a few at once ─▶ the file is free again
//! ```
//!
//! Shards use this for their partitions, and [`crate::hosted`] for the logs whose segments the host writes. A log is known here by a
//! number, its *owner*: the slot of a partition in its shard, or the id of the host's log.

#![forbid(unsafe_code)]

use super::growth::{FileMaker, Growth};
use super::{EntryRef, Journal, JournalFiles, Mark};
use crate::error::Result;
use crate::io::{Done, FileRef, HealthProbe, Lane, Op};
use crate::planted::{Bug, planted};
use std::collections::BTreeSet;
use std::io;

/// Marks the token of a frame; the rest is its sequence.
const FRAME_TOKEN: u64 = 1 << 63;
/// The token of writebacks, whose results say nothing: a sync comes after them.
const WRITEBACK_TOKEN: u64 = 1 << 62;
/// A sync's own token is below; above it is when the sync began, by [`HealthProbe::resumed`].
const SYNC_BITS: u32 = 48;
/// Logs that are synced at once so that a journal file can be used again. More would keep frames from the disk.
const SYNCS_MAX: usize = 8;

/// One writer's journal with its lane to the disk.
pub(crate) struct Committer {
    pub(crate) journal: Journal,
    pub(crate) lane: Box<dyn Lane>,
    growth: Growth,
    health_probe: HealthProbe,
    /// The next frame gathers so many bytes for each one that is under way.
    frame_bytes_worth: u64,
    /// Logs to be synced, so that a journal file can be used again.
    due: BTreeSet<usize>,
    /// Syncs of logs under way.
    syncs: usize,
    /// A sync ended since the journal was asked what is free.
    ended: bool,
    /// The disk writes back a stretch of a segment.
    writing_back: bool,
    done: Vec<Done>,
}

/// The frames and syncs that have completed.
#[derive(Default)]
pub(crate) struct Reaped {
    /// What the committed frames mean for each log, in order.
    pub(crate) marks: Vec<(usize, Mark)>,
    /// The journal has failed just now: it makes nothing durable any more.
    pub(crate) lost: Option<io::Error>,
    /// Syncs and direct writes that are over, by their tokens.
    pub(crate) synced: Vec<Done>,
}

impl Committer {
    pub(crate) fn new(
        lane_number: u32,
        lane: Box<dyn Lane>,
        maker: FileMaker,
        health_probe: HealthProbe,
        frame_bytes_worth: u64,
    ) -> Committer {
        Committer {
            journal: Journal::new(lane_number, maker.session),
            lane,
            growth: Growth::new(maker, lane_number),
            health_probe,
            frame_bytes_worth,
            due: BTreeSet::new(),
            syncs: 0,
            ended: false,
            writing_back: false,
            done: Vec::new(),
        }
    }

    /// Puts a stretch of a log into the open frame, or into the next one if that is full. False if neither takes it.
    pub(crate) fn add(&mut self, owner: usize, stretch: &EntryRef<'_>, bytes: &[u8]) -> bool {
        if self.journal.add(owner, stretch, bytes) {
            return true;
        }
        self.journal.has_open_frame() && {
            self.submit();
            self.journal.add(owner, stretch, bytes)
        }
    }

    /// Sends the open frame off, if there is one.
    pub(crate) fn submit(&mut self) {
        if self.journal.has_open_frame() {
            self.journal.submit(self.lane.as_mut(), |sequence| FRAME_TOKEN | sequence);
        }
    }

    /// Hands what was submitted to the kernel. What has finished is told by the next [`Committer::reap`].
    pub(crate) fn hand_over(&mut self) {
        self.lane.reap(&mut self.done);
    }

    /// True if [`Committer::hand_over`] has found something finished.
    pub(crate) fn has_finished(&self) -> bool {
        !self.done.is_empty()
    }

    /// True if so many bytes should wait for more before they are written beside the frames under way. Small appends share a
    /// device write then.
    pub(crate) fn should_accumulate(&self, bytes: u64) -> bool {
        bytes < self.frame_worth()
    }

    /// Bytes that a frame must have to go off beside those under way.
    pub(crate) fn frame_worth(&self) -> u64 {
        self.journal.in_flight() as u64 * self.frame_bytes_worth
    }

    /// True if nothing is under way but syncs of segments.
    pub(crate) fn is_idle(&self) -> bool {
        self.journal.in_flight() == 0 && !self.growth.is_under_way()
    }

    /// Has more files made if the journal needs them, and takes those that are ready.
    pub(crate) fn grow(&mut self) {
        if let Some(order) = self.journal.order() {
            self.growth.order(order, self.lane.waker());
        }
        self.take_files();
    }

    /// Takes files that are ready.
    pub(crate) fn take_files(&mut self) {
        match self.growth.take() {
            None => {}
            Some(Ok(files)) => self.add_files(files),
            Some(Err(error)) if self.journal.has_files() => {
                tracing::warn!(%error, "the journal cannot grow for now");
            }
            Some(Err(error)) => {
                tracing::warn!(%error, "no journal for now; durable appends sync their segments");
            }
        }
    }

    pub(crate) fn add_files(&mut self, files: JournalFiles) {
        self.journal.add_files(files, self.lane.as_mut());
    }

    /// Waits for files that are being made.
    pub(crate) fn end_growth(&mut self) {
        self.growth.end();
    }

    /// Has the disk begin to write a stretch of a segment. A sync finds less to do then.
    pub(crate) fn write_back(&mut self, file: FileRef, position: u64, length: u64) {
        self.writing_back = true;
        self.lane.submit(Op::WriteBack { file, position, length }, WRITEBACK_TOKEN);
    }

    /// True while the disk writes a stretch of a segment back.
    pub(crate) fn is_writing_back(&self) -> bool {
        self.writing_back
    }

    /// Starts a sync of a file. The token comes back in [`Reaped::synced`]; it is below 2^48.
    pub(crate) fn sync(&mut self, file: FileRef, token: u64) {
        debug_assert!(token < 1 << SYNC_BITS, "the rest says when the sync began");
        self.lane.submit(Op::SyncData(file), token | sync_round(&self.health_probe));
    }

    /// Starts a direct write to a segment. It changes metadata, so it is checked and comes back as a sync does.
    pub(crate) fn start_write(&mut self, write: Op, token: u64) {
        debug_assert!(token < 1 << SYNC_BITS, "the rest says when the write began");
        self.lane.submit(write, token | sync_round(&self.health_probe));
        self.hand_over();
    }

    /// The same by a call that blocks, which spares the hand-over to a worker of the kernel and back.
    pub(crate) fn run_write(&mut self, write: Op, token: u64) {
        let token = token | sync_round(&self.health_probe);
        self.done.push(write.run_to_end(token));
    }

    /// Fails if syncs may have succeeded and done nothing; see `io/fs_health.rs`.
    pub(crate) fn check_fs_health(&mut self) -> io::Result<()> {
        self.health_probe.check()
    }

    /// Collects completed frames and syncs. Returns true if there were any.
    pub(crate) fn reap(&mut self, reaped: &mut Reaped) -> bool {
        self.lane.reap(&mut self.done);
        let any = !self.done.is_empty();
        // One health check after all completions covers every sync among them.
        let mut health_probe = None;
        for Done { token, result, buffer } in self.done.drain(..) {
            if token & FRAME_TOKEN != 0 {
                let sequence = token & !FRAME_TOKEN;
                let written = self.journal.on_written(sequence, result, buffer, &mut reaped.marks);
                reaped.lost = written.err().or(reaped.lost.take());
            } else if token == WRITEBACK_TOKEN {
                self.writing_back = false;
            } else {
                let token_bits = (1 << SYNC_BITS) - 1;
                let health_probe =
                    *health_probe.get_or_insert_with(|| is_alive(&mut self.health_probe));
                let health_probe =
                    health_probe && token & !token_bits == sync_round(&self.health_probe);
                let stopped = || Err(io::ErrorKind::ReadOnlyFilesystem.into());
                let result = if health_probe { result } else { result.and_then(|()| stopped()) };
                reaped.synced.push(Done { token: token & token_bits, result, buffer });
            }
        }
        any
    }

    /// A sync of a log's files began.
    pub(crate) fn sync_started(&mut self) {
        self.syncs += 1;
    }

    /// All files of such a sync came back, or the log is gone.
    pub(crate) fn sync_ended(&mut self) {
        self.syncs = self.syncs.saturating_sub(1);
        self.ended = true;
    }

    /// Notes that a log with entries in the journal was synced or removed.
    pub(crate) fn note_progress(&mut self) {
        self.ended = true;
    }

    /// Syncs of logs under way.
    pub(crate) fn syncs(&self) -> usize {
        self.syncs
    }

    /// True if [`Committer::free_files`] has something to do.
    pub(crate) fn has_files_to_free(&self) -> bool {
        self.ended || !self.due.is_empty() || self.journal.has_filled()
    }

    /// Frees the journal files of which every log is synced, and finds out which logs to sync for the next one. `synced` gives a
    /// log's recovery point, `None` for one that is gone. `before` runs before a file is free.
    pub(crate) fn free_files(
        &mut self,
        synced: impl Fn(usize) -> Option<i64>,
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let ended = std::mem::take(&mut self.ended);
        if ended {
            if self.journal.can_recycle(&synced) {
                before()?;
            }
            self.journal.recycle(synced);
        }
        if (self.journal.take_filled() || ended)
            && self.journal.is_half_full()
            && self.due.is_empty()
        {
            self.due.extend(self.journal.wanted());
        }
        Ok(())
    }

    /// Logs to be synced, so that a journal file can be used again.
    pub(crate) fn due(&mut self) -> &mut BTreeSet<usize> {
        &mut self.due
    }

    /// The next log to be synced, unless enough are.
    pub(crate) fn next_due(&mut self) -> Option<usize> {
        if self.syncs < SYNCS_MAX { self.due.pop_first() } else { None }
    }
}

/// The same for all syncs between two times at which the file system went on.
fn sync_round(health_probe: &HealthProbe) -> u64 {
    (health_probe.resumed() % (WRITEBACK_TOKEN >> SYNC_BITS)) << SYNC_BITS
}

fn is_alive(health_probe: &mut HealthProbe) -> bool {
    if planted(Bug::SyncBelieved) {
        return true;
    }
    let checked = health_probe.check();
    if let Err(error) = &checked {
        tracing::error!(%error, "the file system has stopped writing; successful syncs are not trusted");
    }
    checked.is_ok()
}

/// The write-ahead side of an append: it takes bytes that are being written to a segment, and makes them durable before the segment is
/// synced.
pub(crate) trait Ahead {
    /// Takes a range of the log. Returns false if it cannot, and then only a sync makes the range durable.
    fn take(&mut self, stretch: &EntryRef<'_>, bytes: &[u8]) -> bool;
}

/// Adds the ranges of one log to a committer.
pub(crate) struct Sink<'a> {
    pub(crate) commit: &'a mut Committer,
    pub(crate) owner: usize,
}

impl Ahead for Sink<'_> {
    fn take(&mut self, stretch: &EntryRef<'_>, bytes: &[u8]) -> bool {
        self.commit.add(self.owner, stretch, bytes)
    }
}
