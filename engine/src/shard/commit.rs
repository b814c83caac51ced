//! Makes a shard's partitions durable, by journal frames or syncs, and completes the requests that wait for that.
//!
//! A small frame waits while another one is under way (`FRAME_BYTES_WORTH`), so that clients with small
//! batches share a device write. The shard sleeps meanwhile: a shard that spins keeps the kernel worker that
//! completes the write from its core.

#![forbid(unsafe_code)]

use super::checkpoint::Share;
use super::direct::DIRECT_TOKEN;
use super::journal_bypass::JournalBypass;
use super::kv::{ChangeRequest, STATE_TOKEN};
use super::tick::Shard;
use super::{Answers, AppendInfo, AppendReply, Promise, Reply, Slot};
use crate::error::Error;
use crate::events::EventKind;
use crate::io::Done;
use crate::journal::{self, Availability, Sink};
use crate::log::{AppendRequest, Log, SyncOutcome};
use crate::offset::Offset;

/// A log that the shard owns, with its queued appends and its waiters.
pub(super) struct OwnedLog {
    pub(super) log: Box<Log>,
    pub(super) queue: Vec<AppendRequest<AppendReply>>,
    pub(super) waiters: Vec<Waiter>,
    /// Its unsynced bytes and open files, as they were last counted.
    pub(super) share: Share,
    /// Changes of its values that are not written.
    pub(super) changes: Vec<ChangeRequest>,
    /// Written changes that wait for the appends before them, with their sequence numbers.
    pub(super) changed: Vec<(u64, ChangeRequest)>,
    /// The changes written so far are durable when all below this number are.
    pub(super) changed_below: u64,
    pub(super) journal_bypass: JournalBypass,
    /// Until this second of the steady clock it counts as read, and gets no direct writes. A parked partition keeps its slot, so this is small.
    pub(super) read_until_s: u32,
}

/// A request that waits for an offset to become durable.
pub(super) struct Waiter {
    pub(super) up_to: i64,
    /// Changes of values below this number must be durable as well.
    pub(super) state: u64,
    pub(super) kind: WaiterKind,
}

pub(super) enum WaiterKind {
    Append(Reply, AppendInfo),
    Flush(Promise<Offset>),
    Change(Promise<()>),
    /// Waits for the recovery point.
    Synced(Promise<Offset>),
}

impl OwnedLog {
    pub(super) fn new(log: Box<Log>) -> OwnedLog {
        OwnedLog {
            log,
            queue: Vec::new(),
            waiters: Vec::new(),
            share: Share::default(),
            changes: Vec::new(),
            changed: Vec::new(),
            changed_below: 0,
            journal_bypass: JournalBypass::default(),
            read_until_s: 0,
        }
    }

    /// True if nothing is queued for it and nobody waits.
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty()
            && self.waiters.is_empty()
            && self.changes.is_empty()
            && self.changed.is_empty()
    }

    /// True if a waiter needs more than the journal will hold when its frames complete.
    fn wants_sync(&self) -> bool {
        self.waiters.iter().any(|waiter| match waiter.kind {
            WaiterKind::Append(..) | WaiterKind::Flush(_) | WaiterKind::Change(_) => {
                waiter.up_to > self.log.journalled_offset()
            }
            WaiterKind::Synced(_) => waiter.up_to > self.log.shared.offsets.synced(),
        })
    }
}

impl Shard {
    /// Hands the files of partitions that somebody waits on to the lane.
    pub(super) fn start_syncs(&mut self) {
        for slot in std::mem::take(&mut self.sync_due) {
            let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { continue };
            answer_waiters(owned, self.states.durable(), &mut self.answers);
            // A running sync may not cover later writes. Its completion starts the next one.
            if !owned.log.is_syncing() && owned.wants_sync() {
                self.start_sync(slot);
            }
        }
        self.sync_changes();
    }

    /// Resumes a log that a read-only file system has suspended, if that is writable again.
    pub(super) fn resume(&mut self, slot: Slot) {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        if !owned.log.is_suspended() {
            return;
        }
        let journal = &self.commit.journal;
        let has_failed = journal.has_files() && journal.availability() == Availability::Off;
        owned.log.resume(has_failed.then(|| journal.void_session()));
        self.checkpoints.count(owned);
    }

    /// Starts a sync of everything a partition has written.
    pub(super) fn start_sync(&mut self, slot: Slot) {
        self.submit_sync(slot);
        self.answer(slot);
    }

    fn answer(&mut self, slot: Slot) {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        answer_waiters(owned, self.states.durable(), &mut self.answers);
    }

    fn submit_sync(&mut self, slot: Slot) {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        match owned.log.begin_sync() {
            Ok(files) => {
                if !files.is_empty() {
                    self.commit.sync_started();
                }
                for file in files {
                    self.commit.sync(file, slot as u64);
                }
            }
            // No file was dropped from the list: the next flush or write retries the sync.
            Err(error) => {
                answer_waiters(owned, self.states.durable(), &mut self.answers);
                fail_waiters(owned, &error, &mut self.answers);
            }
        }
        self.checkpoints.count(owned);
    }

    /// Processes completed frames and syncs. Returns true if there were any.
    pub(super) fn reap(&mut self) -> bool {
        let any = self.reap_once();
        // Nothing would wake the shard for what it has got while it handed a sync over.
        while self.commit.has_finished() {
            self.reap_once();
        }
        any
    }

    fn reap_once(&mut self) -> bool {
        let mut reaped = std::mem::take(&mut self.reaped);
        let any = self.commit.reap(&mut reaped);
        if self.dir_fence.is_lost() {
            // Those who waited for them know that already.
            reaped.marks.clear();
        }
        for (slot, mark) in reaped.marks.drain(..) {
            self.on_mark(slot, mark);
        }
        if let Some(error) = reaped.lost.take() {
            self.on_journal_lost(&error);
        }
        for Done { token, result, buffer } in reaped.synced.drain(..) {
            let slot = usize::try_from(token & !DIRECT_TOKEN).unwrap_or(usize::MAX);
            match token {
                STATE_TOKEN => self.on_changes_synced(result),
                _ if token & DIRECT_TOKEN != 0 => self.on_direct_write(slot, (result, buffer)),
                _ => self.on_synced(slot, result),
            }
        }
        self.reaped = reaped;
        if any {
            self.start_syncs();
        }
        any
    }

    /// Checks that the engine still owns the directory. If not, it refuses appends from here on, and acknowledges nothing as durable.
    pub(super) fn check_dir_fence(&mut self) {
        let Err(error) = self.dir_fence.verify_if_due() else { return };
        for owned in self.logs.iter_mut().flatten() {
            owned.log.leave_alone(error.repeat());
            fail_waiters(owned, &error, &mut self.answers);
        }
        self.refuse_changes(&error);
    }

    fn on_mark(&mut self, slot: Slot, mark: journal::Mark) {
        if let journal::Mark::State(below) = mark {
            return self.on_changes_journalled(below);
        }
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        match mark {
            journal::Mark::Durable(up_to) => {
                owned.log.on_journalled(up_to);
                answer_waiters(owned, self.states.durable(), &mut self.answers);
            }
            journal::Mark::Cut(_) => owned.log.on_cut(),
            journal::Mark::State(_) => {}
        }
    }

    /// After the journal has failed, durable appends sync their segments, which does not depend on the journal.
    pub(super) fn on_journal_lost(&mut self, error: &std::io::Error) {
        tracing::error!(%error, "the journal failed; durable appends sync their segments from now on");
        self.events.note(EventKind::JournalFailed, error);
        self.on_journal_lost_for_changes();
        for (slot, owned) in self.logs.iter_mut().enumerate() {
            let Some(owned) = owned else { continue };
            owned.log.on_journal_lost();
            self.sync_due.push(slot);
        }
    }

    fn on_synced(&mut self, slot: Slot, result: std::io::Result<()>) {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        match owned.log.on_synced(result) {
            SyncOutcome::Pending => return,
            SyncOutcome::Synced => {
                owned.journal_bypass.on_synced();
                self.commit.sync_ended();
                if self.checkpoints.is_short_of_files() {
                    owned.log.release_file();
                }
                self.checkpoints.count(owned);
                if owned.wants_sync() {
                    // The disk begins on the next sync while the callers of this one get their answers.
                    self.submit_sync(slot);
                    self.commit.hand_over();
                }
                self.answer(slot);
            }
            SyncOutcome::Failed => {
                self.commit.sync_ended();
                self.checkpoints.count(owned);
                if let Err(error) = owned.log.check_usable() {
                    fail_waiters(owned, &error, &mut self.answers);
                }
            }
        }
        if self.logs.get(slot).and_then(Option::as_ref).is_some_and(|o| !o.waiters.is_empty()) {
            self.sync_due.push(slot);
        }
    }

    /// Tells the journal of appends that failed after it had them.
    pub(super) fn journal_cuts(&mut self) {
        if self.cut_due.is_empty() {
            return;
        }
        for slot in std::mem::take(&mut self.cut_due) {
            let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { continue };
            let mut sink = Sink { commit: &mut self.commit, owner: slot };
            match sink.commit.journal.availability() {
                Availability::Ready if owned.log.journal_cut(&mut sink) => {}
                Availability::Ready | Availability::Busy => self.cut_due.push(slot),
                Availability::Off => owned.log.on_journal_lost(),
            }
        }
        self.commit.submit();
    }
}

/// Answers everybody whose offset is reached, and whose changes of values are below `state`.
pub(super) fn answer_waiters(owned: &mut OwnedLog, state: u64, answers: &mut Answers) {
    let offsets = owned.log.shared.offsets.snapshot();
    let synced = owned.log.shared.offsets.synced();
    let reached = |waiter: &Waiter| match waiter.kind {
        WaiterKind::Synced(_) => waiter.up_to <= synced,
        _ => waiter.up_to <= offsets.durable && waiter.state <= state,
    };
    for waiter in owned.waiters.extract_if(.., |waiter| reached(waiter)) {
        match waiter.kind {
            WaiterKind::Append(reply, info) => answers.add(reply, Ok(info)),
            WaiterKind::Change(promise) => promise.answer(Ok(())),
            WaiterKind::Synced(promise) => promise.answer(Ok(Offset(synced))),
            WaiterKind::Flush(promise) => promise.answer(Ok(Offset(offsets.durable))),
        }
    }
}

/// Fails all waiters of a partition.
pub(super) fn fail_waiters(owned: &mut OwnedLog, error: &Error, answers: &mut Answers) {
    for waiter in owned.waiters.drain(..) {
        waiter.fail(error, answers);
    }
    owned.log.shared.fail_watchers(error);
}

impl Waiter {
    pub(super) fn fail(self, error: &Error, answers: &mut Answers) {
        match self.kind {
            WaiterKind::Append(reply, _) => answers.add(reply, Err(error.repeat())),
            WaiterKind::Change(promise) => promise.answer(Err(error.repeat())),
            WaiterKind::Flush(promise) | WaiterKind::Synced(promise) => {
                promise.answer(Err(error.repeat()));
            }
        }
    }
}
