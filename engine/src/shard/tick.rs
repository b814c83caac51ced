//! The event loop of a shard: each tick drains the mailbox, and writes the appends.

#![forbid(unsafe_code)]

use super::checkpoint::Checkpoints;
use super::commit::{OwnedLog, Waiter, WaiterKind, fail_waiters};
use super::direct::{DirectWrites, WritePath};
use super::journal_bypass::{BypassLimit, Load};
use super::kv::KvChanges;
use super::mailbox::Receiver;
use super::recycle::RecycleBin;
use super::runner::ShardRunner;
use super::spin::{Awake, SpinHistory};
use super::{
    Answers, AppendInfo, AppendReply, Durability, Gauges, Message, Promise, Reply, RetiredSink,
    Setup, Slot, StoreRecoveryPoints, closed,
};
use crate::dir_fence::DirFence;
use crate::error::Result;
use crate::events::Events;
use crate::io::Clock;
use crate::journal::{Ahead, Availability, Committer, Reaped, Sink};
use crate::log::{AppendRequest, Log, Staged, Staging, WriteOutcome};
use crate::offset::Offset;
use crate::planted::{Bug, planted};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Requests taken from the mailbox in one tick: enough that a tick's writes are long, few enough
/// that the first of them does not wait for the last for long.
const TICK_REQUESTS: usize = 2048;

/// How often the shard polls for another append before it submits a frame. That takes about as long as a caller needs between its appends
/// to two partitions.
const BURST_POLLS: u32 = 60;

/// How often an idle shard spins before it sleeps: a futex wake costs 13 µs, a spin 0.2 µs.
const IDLE_SPINS: u32 = 200;

/// For each frame that is under way the next one gathers this much before it follows: several clients
/// with small batches share a write, and larger batches go out side by side.
const FRAME_BYTES_WORTH: u64 = 8 << 10;

/// How often the shard yields and polls while a frame is in flight, before it sleeps. Ten times as many cost twice the CPU, and a fifth of
/// the rate with 64 appends in flight, because other threads need the core.
const FRAME_YIELDS: u32 = 20;

/// An idle shard wakes this often, for checkpoints that are due, and in case a wake-up was lost.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// One thread's partitions, and what it needs to write them.
pub(crate) struct Shard {
    pub(super) receiver: Receiver<Message>,
    pub(super) commit: Committer,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) logs: Vec<Option<OwnedLog>>,
    /// Partitions with appends, or changes of values, that are not written.
    pub(super) dirty: Vec<Slot>,
    /// Bytes in them that somebody wants on disk.
    pub(super) for_disk_bytes: u64,
    /// Partitions that somebody waits on.
    pub(super) sync_due: Vec<Slot>,
    /// Partitions whose appends wait for a cut in the journal.
    pub(super) cut_due: Vec<Slot>,
    pub(super) staging: Staging<AppendReply>,
    /// Partitions with something in it.
    pub(super) staged: Vec<(Slot, Staged)>,
    /// Partitions written to in this turn.
    pub(super) writes: usize,
    pub(super) outcomes: Vec<WriteOutcome<AppendReply>>,
    pub(super) answers: Answers,
    /// Scratch space for what comes back from the disk.
    pub(super) reaped: Reaped,
    pub(super) checkpoints: Checkpoints,
    bypass_limit: BypassLimit,
    recycled_bypass_limit: BypassLimit,
    pub(super) direct: DirectWrites,
    pub(super) states: KvChanges,
    pub(super) old_journals: Arc<AtomicBool>,
    pub(super) inflight_bytes: Arc<AtomicU64>,
    pub(super) spent: Arc<RecycleBin>,
    gauges: Arc<Gauges>,
    pub(super) events: Arc<Events>,
    pub(super) dir_fence: Arc<DirFence>,
    retired: RetiredSink,
    pub(super) store_recovery_points: StoreRecoveryPoints,
    /// How often it polls for a further append. 0 where a host runs the shard, whose appends come from the same thread.
    pub(super) burst_polls: u32,
    stopping: bool,
}

/// Bytes of a segment that the disk gets between frames.
const PACED_BYTES: u32 = 256 << 10;

impl Shard {
    pub(super) fn new(
        setup: Setup,
        receiver: Receiver<Message>,
        inflight_bytes: Arc<AtomicU64>,
        spent: Arc<RecycleBin>,
        gauges: Arc<Gauges>,
    ) -> Shard {
        let now = setup.clock.monotonic();
        let Setup { number, lane, files, health_probe, .. } = setup;
        Shard {
            receiver,
            commit: Committer::new(number, lane, files, health_probe, FRAME_BYTES_WORTH),
            clock: setup.clock,
            logs: Vec::new(),
            dirty: Vec::new(),
            for_disk_bytes: 0,
            sync_due: Vec::new(),
            cut_due: Vec::new(),
            staging: Staging::default(),
            staged: Vec::new(),
            writes: 0,
            outcomes: Vec::new(),
            answers: Answers::new(setup.engine),
            reaped: Reaped::default(),
            checkpoints: Checkpoints::new(
                setup.outstanding_max,
                setup.outstanding,
                setup.checkpoint_interval,
                now,
            ),
            bypass_limit: BypassLimit::default(),
            recycled_bypass_limit: BypassLimit::of_recycled(),
            direct: DirectWrites::new(setup.direct_writes),
            states: KvChanges::new(setup.state),
            old_journals: setup.old_journals,
            inflight_bytes,
            spent,
            gauges,
            events: setup.events,
            dir_fence: setup.dir_fence,
            retired: setup.retired,
            store_recovery_points: setup.store_recovery_points,
            burst_polls: 0,
            stopping: false,
        }
    }

    /// Runs until it is told to stop.
    pub(super) fn run(self: Box<Shard>, runner: &ShardRunner) {
        let mut shard = self;
        shard.burst_polls = BURST_POLLS;
        let mut history = SpinHistory::new();
        let mut awake = Awake::new();
        while !shard.stopping {
            let has_work = shard.tick()
                || match shard.commit.journal.in_flight() {
                    _ if shard.is_gathering() => {
                        // The callers that it waits for may need this core.
                        std::thread::yield_now();
                        true
                    }
                    0 if !shard.direct.is_idle() => false,
                    0 => shard.spin_for_message(runner),
                    _ => history.spin(|| shard.yield_for_frame()),
                };
            if !has_work && !shard.stopping {
                drop(awake);
                shard = runner.sleep(shard, SLEEP_MAX);
                awake = Awake::new();
            }
        }
        drop(awake);
        shard.commit.end_growth();
    }

    /// Polls for a moment, unless a caller wants to run the shard. True if there was something to do.
    fn spin_for_message(&mut self, runner: &ShardRunner) -> bool {
        (0..IDLE_SPINS).take_while(|_| !runner.is_wanted()).any(|_| {
            std::hint::spin_loop();
            self.tick()
        })
    }

    /// Polls for a moment. True if a frame has ended or begun.
    fn yield_for_frame(&mut self) -> bool {
        let in_flight = self.commit.journal.in_flight();
        (0..FRAME_YIELDS).any(|_| {
            // Not a spin: it would keep the kernel worker that completes a frame from its core.
            std::thread::yield_now();
            self.tick() && (self.writes > 0 || self.commit.journal.in_flight() != in_flight)
        })
    }

    /// True if no partition waits for anything that this thread does.
    pub(super) fn is_idle(&self) -> bool {
        self.dirty.is_empty()
            && self.sync_due.is_empty()
            && self.cut_due.is_empty()
            && self.commit.is_idle()
            && self.direct.is_idle()
            && self.states.are_idle()
    }

    /// One turn for one message, by a thread that is not the shard's.
    pub(super) fn tick_with(&mut self, message: Message) {
        self.writes = 0;
        self.handle(message);
        self.write_dirty(false);
        self.journal_cuts();
        self.reap();
        self.start_syncs();
        self.answers.deliver();
        self.tell();
    }

    /// One turn; true if there was anything to do.
    pub(crate) fn tick(&mut self) -> bool {
        self.writes = 0;
        let taken = self.take_messages();
        self.commit.take_files();
        self.write_dirty(false);
        self.journal_cuts();
        let finished = self.reap();
        let synced = self.checkpoint(taken > 0 || finished || self.writes > 0);
        self.start_syncs();
        self.answers.deliver();
        if taken > 0 || finished || synced {
            self.tell();
        }
        taken > 0 || finished || self.writes > 0 && !self.dirty.is_empty()
    }

    /// Handles the messages in the mailbox, and returns their number.
    fn take_messages(&mut self) -> usize {
        let (mut taken, mut looks) = (0, 0);
        while taken < TICK_REQUESTS {
            if let Some(message) = self.receiver.take() {
                (taken, looks) = (taken + message.requests(), 0);
                self.handle(message);
            } else if taken > 0 && self.for_disk_bytes > 0 && looks < self.burst_polls {
                looks += 1;
                std::hint::spin_loop();
            } else {
                break;
            }
        }
        taken
    }

    /// Says that it will sleep. False if a message has come meanwhile.
    pub(super) fn prepare_sleep(&self) -> bool {
        // Durable appends that would only gather behind the frames under way need not wake it: the end of a frame does.
        self.receiver.ignore_below(self.commit.frame_worth());
        self.receiver.prepare_sleep()
    }

    /// Sleeps until a message comes or something on the lane finishes.
    pub(crate) fn sleep(&mut self, time: Duration) {
        if self.prepare_sleep() {
            if let Err(error) = self.commit.lane.wait(Some(time)) {
                tracing::error!(%error, "a shard cannot sleep");
            }
            self.receiver.awake();
        }
        self.checkpoints.check_interval();
    }

    fn tell(&self) {
        let store = |gauge: &AtomicU64, value| gauge.store(value, Ordering::Relaxed);
        let journal = &self.commit.journal;
        let stats = journal.stats();
        store(&self.gauges.journal_bytes, journal.used_bytes());
        store(&self.gauges.frames, stats.frames);
        store(&self.gauges.frame_bytes, stats.bytes);
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Adopt(slot, log) => self.adopt(slot, log),
            Message::Append(slot, request) => self.enqueue(slot, request),
            Message::Appends(slot, requests) => {
                requests.into_iter().for_each(|request| self.enqueue(slot, request));
            }
            Message::Change(slot, request) => self.enqueue_change(slot, request),
            Message::Flush(slot, promise) => self.flush(slot, promise),
            Message::With(slot, work) => {
                let _ = self.with_log(slot, |log| {
                    work(log);
                    Ok(())
                });
            }
            Message::Truncate(slot, to, promise) => {
                let result = self.truncate(slot, to.0);
                promise.answer(result.map(Offset));
            }
            Message::Reset(slot, to, promise) => {
                let result = self.reset(slot, to.0);
                promise.answer(result.map(Offset));
            }
            Message::Roll(slot, promise) => {
                let result = self.with_log(slot, |log| {
                    log.check_usable()?;
                    log.roll_now()
                });
                promise.answer(result.map(Offset));
            }
            Message::Producers(slot, promise) => {
                promise.answer(self.with_log(slot, |log| Ok(log.producer_states())));
            }
            Message::Swap(slot, order, promise) => {
                let result = self.with_log(slot, |log| log.swap(order));
                promise.answer(result);
            }
            Message::StorePoints(promise) => promise.answer((self.store_recovery_points)()),
            Message::Memory(promise) => promise.answer(Ok(self.memory())),
            Message::SyncSealed(slot, promise) => self.sync_sealed(slot, promise),
            Message::Rest(slot, promise) => promise.answer(self.bring_to_rest(slot)),
            Message::Park(slot, forgets, promise) => promise.answer(self.park(slot, forgets)),
            Message::BeginClose(slot, promise) => {
                self.cancel_copy_in(slot);
                self.write_queued(slot);
                self.settle(slot);
                promise.answer(self.with_log(slot, Log::begin_close));
            }
            Message::Close(slot, shared, promise) => {
                self.cancel_copy_in(slot);
                self.write_queued(slot);
                self.settle(slot);
                let closed = self.with_log(slot, |log| log.close(shared));
                self.forget(slot);
                promise.answer(closed);
            }
            Message::Drop(slot, promise) => {
                self.cancel_copy_in(slot);
                self.write_queued(slot);
                self.settle(slot);
                self.forget(slot);
                promise.answer(Ok(()));
            }
            Message::Stop => self.stopping = true,
        }
    }

    fn adopt(&mut self, slot: Slot, log: Box<Log>) {
        if self.logs.len() <= slot {
            self.logs.resize_with(slot + 1, || None);
        }
        let mut owned = OwnedLog::new(log);
        self.checkpoints.count(&mut owned);
        if let Some(place) = self.logs.get_mut(slot) {
            *place = Some(owned);
            self.gauges.logs.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn enqueue(&mut self, slot: Slot, request: AppendRequest<AppendReply>) {
        match self.logs.get_mut(slot).and_then(Option::as_mut) {
            Some(owned) => {
                if owned.queue.is_empty() && owned.changes.is_empty() {
                    self.dirty.push(slot);
                }
                if request.reply.durability == Durability::Durable {
                    self.for_disk_bytes += request.reply.bytes;
                }
                owned.queue.push(request);
            }
            None => {
                self.inflight_bytes.fetch_sub(request.reply.bytes, Ordering::AcqRel);
                self.answers.add(request.reply.reply, Err(closed()));
            }
        }
    }

    fn flush(&mut self, slot: Slot, promise: Promise<Offset>) {
        // What was queued before the flush is part of it.
        self.write_queued(slot);
        self.resume(slot);
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else {
            return promise.answer(Err(closed()));
        };
        if let Err(error) = owned.log.check_usable() {
            return promise.answer(Err(error));
        }
        let up_to = owned.log.shared.offsets.log_end();
        if self.commit.journal.availability() == Availability::Ready {
            owned.log.journal_gap(&mut Sink { commit: &mut self.commit, owner: slot });
        }
        let state = self.states.wait_beside_log(slot, owned.changed_below);
        owned.waiters.push(Waiter { up_to, state, kind: WaiterKind::Flush(promise) });
        self.sync_due.push(slot);
        self.hand_over_changes();
        self.commit.submit();
    }

    fn sync_sealed(&mut self, slot: Slot, promise: Promise<Offset>) {
        self.write_queued(slot);
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else {
            return promise.answer(Err(closed()));
        };
        if let Err(error) = owned.log.check_usable() {
            return promise.answer(Err(error));
        }
        let up_to = owned.log.active_base_offset();
        owned.waiters.push(Waiter { up_to, state: 0, kind: WaiterKind::Synced(promise) });
        self.sync_due.push(slot);
    }

    /// Runs `f` on a log after its queued appends, and passes on what it retired.
    pub(super) fn with_log<T>(
        &mut self,
        slot: Slot,
        f: impl FnOnce(&mut Log) -> Result<T>,
    ) -> Result<T> {
        self.write_queued(slot);
        self.resume(slot);
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else {
            return Err(closed());
        };
        let result = f(&mut owned.log);
        self.checkpoints.count(owned);
        let retired = owned.log.take_retired();
        if !retired.is_empty() {
            (self.retired)(retired);
        }
        result
    }

    /// Writes the queued appends of a partition now, and those of others as far as they can be.
    pub(super) fn write_queued(&mut self, slot: Slot) {
        self.await_direct_write(slot);
        self.write_dirty(true);
    }

    /// Writes what the mailbox brought, partition by partition. Those whose appends are for the disk wait while the journal is busy, unless
    /// they must be written `now`: so the next frame gathers what comes while the last ones are under way.
    ///
    /// The disk comes first: a frame with all of them is on its way while the page cache takes the
    /// same bytes, one partition after the other.
    pub(super) fn write_dirty(&mut self, now: bool) {
        if !self.dirty.is_empty() {
            // Before the writes: another program may have its records where they would go.
            self.check_dir_fence();
        }
        if self.write_commits(now) && self.dirty.is_empty() {
            self.commit.submit();
        }
        if self.dirty.is_empty() {
            return;
        }
        let mut dirty = std::mem::take(&mut self.dirty);
        if dirty.iter().any(|slot| self.is_for_disk(*slot)) {
            self.commit.grow();
        }
        let gathers = self.commit.should_accumulate(self.for_disk_bytes);
        dirty.retain(|slot| {
            if !self.is_for_disk(*slot) {
                return true;
            }
            let journal = match gathers {
                true => Availability::Busy,
                false => self.commit.journal.availability(),
            };
            if self.must_wait(journal, now) {
                self.dirty.push(*slot);
            } else {
                self.stage(*slot, journal == Availability::Ready, now);
            }
            false
        });
        self.finish_staged();
        for slot in dirty {
            if self.must_wait(Availability::Off, now) {
                self.dirty.push(slot);
            } else {
                self.stage(slot, false, now);
                self.finish_staged();
            }
        }
        if !self.direct.is_idle() {
            // Those that wait for a buffer get the next one.
            self.dirty.sort_by_key(|slot| self.direct.has(*slot));
        }
    }

    /// Whether the journal takes a frame now.
    pub(super) fn journal_for_frame(&self) -> Availability {
        match self.commit.should_accumulate(self.for_disk_bytes) {
            true => Availability::Busy,
            false => self.commit.journal.availability(),
        }
    }

    pub(super) fn must_wait(&self, journal: Availability, now: bool) -> bool {
        !now && (journal == Availability::Busy || self.must_wait_for_syncs())
    }

    /// Puts a partition's appends into the staging buffer, and into the journal if that is `ready`. Unless all must be
    /// written `now`, those for which there are no files left stay in the queue until a sync has closed some.
    fn stage(&mut self, slot: Slot, ready: bool, now: bool) {
        if self.is_tail_taken(slot) {
            return self.dirty.push(slot);
        }
        // Changes of values keep their place among the appends.
        let has_changes = |owned: &OwnedLog| !owned.changes.is_empty() || !owned.changed.is_empty();
        let owned = self.logs.get(slot).and_then(Option::as_ref);
        let takes_all = now || owned.is_none_or(has_changes);
        let files_max = if takes_all { usize::MAX } else { self.checkpoints.files_of_turn() };
        let path = if takes_all { WritePath::PageCache } else { self.choose_path(slot) };
        let count = (path != WritePath::Wait).then(|| self.choose_appends(slot, ready, takes_all));
        let Some(count) = count.flatten() else { return self.dirty.push(slot) };
        if path == WritePath::Direct {
            return self.write_directly(slot);
        }
        self.resume(slot);
        self.write_changes(slot);
        if ready {
            self.hand_over_changes();
        }
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        let ready = ready && !owned.journal_bypass.is_on();
        let mut sink = Sink { commit: &mut self.commit, owner: slot };
        let ahead: Option<&mut dyn Ahead> = if ready { Some(&mut sink) } else { None };
        let mut queue = owned.queue.drain(..);
        let requests = queue.by_ref().take(count).map(|one| dequeue(one, &mut self.for_disk_bytes));
        let (staging, outcomes) = (&mut self.staging, &mut self.outcomes);
        let staged = owned.log.stage(requests, files_max, staging, ahead, outcomes);
        let left: Vec<_> = queue.collect();
        if !left.is_empty() {
            owned.queue = left;
            self.dirty.push(slot);
        }
        self.staged.push((slot, staged));
        self.take_outcomes(slot);
        if self.staging.is_full() {
            self.finish_staged();
        }
    }

    /// Decides whether a partition's appends bypass the journal, and returns how many of them are written now: as many as fit a frame, if
    /// the journal takes them. `None` if they wait.
    fn choose_appends(&mut self, slot: Slot, ready: bool, takes_all: bool) -> Option<usize> {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut).filter(|_| ready) else {
            return Some(usize::MAX);
        };
        let is_behind = owned.log.is_syncing() && owned.log.is_far_behind_in_journal();
        if owned.journal_bypass.awaits_sync(is_behind) && !takes_all {
            return None;
        }
        let frame = self.commit.journal.frame_payload_max();
        let mut bytes = 0;
        let fits = |request: &&AppendRequest<AppendReply>| {
            bytes += request.reply.bytes;
            bytes <= frame
        };
        let count = owned.queue.iter().take_while(fits).count().max(1);
        let is_split = !takes_all && !owned.journal_bypass.is_on() && owned.log.is_journalled();
        let count = if is_split { count } else { usize::MAX };
        let durable = owned.queue.iter().take(count).filter(|request| is_durable(request));
        let waiting = owned.waiters.len() + owned.queue.len().saturating_sub(count);
        let load = Load::of(durable.map(|request| request.reply.bytes), waiting);
        if load.is_heavy(frame) {
            owned.log.note_heavy_load();
        }
        let limit = match owned.log.is_recycled() {
            true => &mut self.recycled_bypass_limit,
            false => &mut self.bypass_limit,
        };
        if limit.is_exceeded(load, frame, || self.clock.monotonic()) {
            owned.journal_bypass.turn_on();
        }
        Some(count)
    }

    /// Sends the frame off, and writes what was staged to the segments meanwhile.
    fn finish_staged(&mut self) {
        if self.commit.journal.has_open_frame() {
            self.commit.submit();
            // What has finished is looked at after the writes.
            self.commit.hand_over();
        }
        let mut all = std::mem::take(&mut self.staged);
        for (slot, staged) in all.drain(..) {
            let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { continue };
            self.writes += 1;
            self.direct.note_other_write();
            let written = staged.bytes().len();
            owned.log.finish(staged, &mut self.staging, &mut self.outcomes);
            self.checkpoints.count(owned);
            if owned.log.wants_cut() {
                self.cut_due.push(slot);
            }
            self.take_outcomes(slot);
            self.changes_written(slot);
            self.start_writeback(slot, written);
        }
        self.staging.clear();
        self.spent.leave(&mut self.staging.spent);
        self.staged = all;
    }

    fn is_for_disk(&self, slot: Slot) -> bool {
        let owned = self.logs.get(slot).and_then(Option::as_ref);
        owned.is_some_and(|owned| {
            owned.queue.iter().any(is_durable)
                || owned.changes.iter().any(|change| change.durability == Durability::Durable)
        })
    }

    /// Completes the appends that a write has finished, and registers those that wait for durability.
    pub(super) fn take_outcomes(&mut self, slot: Slot) {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        let mut waits = !owned.waiters.is_empty();
        for WriteOutcome { reply, result } in self.outcomes.drain(..) {
            let AppendReply { reply, durability, bytes } = reply;
            self.inflight_bytes.fetch_sub(bytes, Ordering::AcqRel);
            let info = result.map(|written| AppendInfo::new(written, durability));
            match info {
                Ok(info) if durability == Durability::Durable && !planted(Bug::AckBeforeSync) => {
                    waits = true;
                    let up_to = info.last_offset.0 + 1;
                    let state = self.states.wait_beside_log(slot, owned.changed_below);
                    let kind = WaiterKind::Append(reply, info);
                    owned.waiters.push(Waiter { up_to, state, kind });
                }
                info => self.answers.add(reply, info),
            }
        }
        if waits {
            self.sync_due.push(slot);
        }
    }

    /// Has the disk begin on a segment's dirty pages early. While somebody waits for frames it gets a little at a time, from the
    /// first append on: a sync of all at once keeps them from the disk for a tenth of a second. Else only when a sync is
    /// sure to come soon.
    fn start_writeback(&mut self, slot: Slot, written: usize) {
        let length_max = match self.commit.journal.has_files() {
            true if self.commit.is_writing_back() => return,
            // It has to keep up with large frames, or the journal would seem faster than it is.
            true => PACED_BYTES.max(u32::try_from(2 * written).unwrap_or(u32::MAX)),
            false if self.checkpoints.are_near() => u32::MAX,
            false => return,
        };
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return };
        // The sync that appends which bypass the journal wait for writes these pages.
        let is_synced_soon = owned.journal_bypass.is_on() && !owned.waiters.is_empty();
        if let Some((file, position, length)) = owned.log.take_writeback(length_max)
            && !is_synced_soon
        {
            self.commit.write_back(file, position, length);
        }
    }

    /// Waits until nothing of this partition is under way.
    pub(super) fn settle(&mut self, slot: Slot) {
        self.commit.submit();
        while self.commit.journal.in_flight() > 0
            || self.logs.get(slot).and_then(Option::as_ref).is_some_and(|o| o.log.is_syncing())
        {
            self.reap_or_wait();
        }
    }

    pub(super) fn reap_or_wait(&mut self) {
        if !self.reap()
            && let Err(error) = self.commit.lane.wait(Some(SLEEP_MAX))
        {
            tracing::error!(%error, "a shard cannot wait for the disk");
        }
    }

    pub(super) fn is_tail_taken(&self, slot: Slot) -> bool {
        self.logs.get(slot).and_then(Option::as_ref).is_some_and(|o| o.log.is_tail_taken())
    }

    /// What waits for a copy goes on without it.
    pub(super) fn cancel_copy_in(&mut self, slot: Slot) {
        if let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) {
            owned.log.cancel_copy_in();
        }
    }

    fn forget(&mut self, slot: Slot) {
        if let Some(mut owned) = self.take_owned(slot) {
            fail_waiters(&mut owned, &closed(), &mut self.answers);
        }
    }

    /// Removes a partition from the shard.
    pub(super) fn take_owned(&mut self, slot: Slot) -> Option<OwnedLog> {
        let mut owned = self.logs.get_mut(slot).and_then(Option::take)?;
        self.checkpoints.discount(&mut owned);
        self.states.forget(slot);
        self.gauges.logs.fetch_sub(1, Ordering::Relaxed);
        Some(owned)
    }
}

/// Readies an append that leaves its queue to be staged.
pub(super) fn dequeue(
    mut request: AppendRequest<AppendReply>,
    for_disk_bytes: &mut u64,
) -> AppendRequest<AppendReply> {
    *for_disk_bytes -= if is_durable(&request) { request.reply.bytes } else { 0 };
    if let Reply::Accumulator(to) = &mut request.reply.reply {
        request.bytes = to.take();
    }
    request
}

pub(super) fn is_durable(request: &AppendRequest<AppendReply>) -> bool {
    request.reply.durability == Durability::Durable
}
