//! A shard: the single writer of some of the partitions. It has one thread, and one I/O lane for operations that may block.
//!
//! ```text
//! tick:  drain the mailbox ─▶ one write per partition, one frame of the journal for all
//!        ─▶ start syncs that are due ─▶ reap what has finished ─▶ deliver answers
//!        ─▶ nothing to do? say so, look again, sleep
//! ```
//!
//! | file | what |
//! |---|---|
//! | `mod.rs` | the interface: messages, the handle, the thread |
//! | `tick.rs` | the loop: messages in, writes out |
//! | `commit.rs` | what makes things durable: frames, syncs, and who waits for them |
//! | `kv.rs` | changes of values, in order with appends |
//! | `checkpoint.rs` | background syncs of segments |
//! | `park.rs` | closing idle partitions |
//! | `accumulator.rs` | single records, drained as batches |
//! | `runner.rs` | who runs it: its thread, a caller that waits for its answer, or the host |
//!
//! Nothing here is shared with another shard. A lone request is served at once: ticks have no timer,
//! batches form by themselves while the one before is written.

mod accumulator;
mod checkpoint;
mod commit;
mod completion;
mod direct;
mod journal_bypass;
mod kv;
mod lane;
mod mailbox;
mod memory;
mod park;
mod recycle;
mod runner;
mod spin;
mod tick;
mod truncate;

pub use accumulator::Receipt;
pub(crate) use accumulator::{Accumulator, AccumulatorLimits, Pushed, Refused};
pub(crate) use checkpoint::{Outstanding, OutstandingMax};
pub(crate) use completion::{Answers, Promise, Reply, pending};
pub use completion::{
    AppendInfo, Completion, CompletionQueue, CompletionSink, Durability, Pending,
};
pub(crate) use kv::ChangeRequest;
pub(crate) use park::ParkProgress;
pub(crate) use runner::WaitMode;
pub use runner::awaiting;
pub use spin::spin_until;

use crate::callback::EngineId;
use crate::dir_fence::DirFence;
use crate::error::{Error, Result};
use crate::events::Events;
use crate::io::{Clock, HealthProbe, Lane, Waker, start_thread};
use crate::journal::FileMaker;
use crate::kv::Store;
use crate::log::{
    AppendRequest, Log, ParkedState, RetiredSegment, SharedSync, SwapRequest, SwapState,
};
use crate::memory::EngineMemory;
use crate::offset::Offset;
use crate::producers::ProducerState;
use crate::sync::Mutex;
use lane::LentLane;
use mailbox::{Full, Sender, mailbox};
use recycle::RecycleBin;
use runner::ShardRunner;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tick::Shard;

/// A partition's place in its shard.
pub(crate) type Slot = usize;

/// A closure that runs on a log and sends its own reply. If it is dropped, its caller learns that the engine is closed.
pub(crate) type Work = Box<dyn FnOnce(&mut Log) + Send>;

/// A request to a shard.
pub(crate) enum Message {
    /// Takes a partition over.
    Adopt(Slot, Box<Log>),
    Append(Slot, AppendRequest<AppendReply>),
    /// Several appends, in order.
    Appends(Slot, Vec<AppendRequest<AppendReply>>),
    /// Changes values: of a partition, in order with its appends, or of no partition.
    Change(Option<Slot>, ChangeRequest),
    /// Makes everything written so far durable; the answer is the durable offset.
    Flush(Slot, Promise<Offset>),
    /// Does something with a log, after what is queued for it.
    With(Slot, Work),
    Truncate(Slot, Offset, Promise<Offset>),
    Reset(Slot, Offset, Promise<Offset>),
    Roll(Slot, Promise<Offset>),
    Producers(Slot, Promise<Vec<ProducerState>>),
    /// Takes a step of putting a compacted segment in the place of others.
    Swap(Slot, SwapRequest, Promise<SwapState>),
    /// Syncs all sealed segments; the answer is the recovery point.
    SyncSealed(Slot, Promise<Offset>),
    /// Writes the checkpoint files.
    StorePoints(Promise<()>),
    /// Writes and syncs what a clean close would, before the partition is parked.
    Rest(Slot, Promise<ParkProgress>),
    /// Lets go of a partition that nobody can reach; with whether its log may forget what a restart would.
    Park(Slot, bool, Promise<Option<ParkedState>>),
    /// Writes what a close leaves of a partition; it is synced together with others.
    BeginClose(Slot, Promise<()>),
    /// Closes a partition, with what a sync shared with others said; the shard forgets it.
    Close(Slot, Option<SharedSync>, Promise<()>),
    /// Forgets a partition whose directory is about to go.
    Drop(Slot, Promise<()>),
    /// Counts the bytes of memory of the shard and its logs.
    Memory(Promise<EngineMemory>),
    /// Ends the thread, after what is queued.
    Stop,
}

impl Message {
    /// How many requests it counts for.
    fn requests(&self) -> usize {
        match self {
            Message::Appends(_, requests) => requests.len(),
            _ => 1,
        }
    }
}

/// An offset of a partition that can be waited for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mark {
    /// The log end offset: records below are in the page cache.
    Written,
    /// The durable offset: records below are on disk.
    Durable,
}

/// What the shard must know to answer an append.
pub(crate) struct AppendReply {
    pub(crate) reply: Reply,
    pub(crate) durability: Durability,
    pub(crate) bytes: u64,
}

/// The handle through which other threads send requests to a shard.
pub(crate) struct ShardHandle {
    pub(crate) number: usize,
    pub(crate) engine: EngineId,
    sender: Sender<Message>,
    waker: Arc<Waker>,
    inflight_bytes: Arc<AtomicU64>,
    inflight_bytes_max: u64,
    spent: Arc<RecycleBin>,
    gauges: Arc<Gauges>,
    state: Arc<Store>,
    outstanding: Arc<Outstanding>,
    unsynced_bytes_max: u64,
    thread: Mutex<Option<JoinHandle<()>>>,
    runner: Arc<ShardRunner>,
}

impl ShardHandle {
    /// Waits for a reply of this shard. The caller calls [`EngineId::check`] before it sends the request, since it cannot take the request
    /// back here.
    pub(crate) fn wait<T>(&self, pending: Pending<T>) -> Result<T> {
        if !pending.is_ready() {
            self.engine.check("this call")?;
        }
        self.drive_until(|| pending.is_ready());
        pending.wait()
    }

    /// Sends a message and waits for its answer, which `pending` gets.
    pub(crate) fn ask<T>(
        &self,
        wait_mode: WaitMode,
        message: Message,
        pending: Pending<T>,
    ) -> Result<T> {
        let driving = self.begin_drive();
        match driving {
            Some(_) => self.take_here(message),
            None => self.send_for(wait_mode, message),
        }
        self.wait(pending)
    }

    /// Runs a shard without a thread of its own until something is done; else it returns at once.
    pub(crate) fn drive_until(&self, done: impl Fn() -> bool) {
        let _driving = self.begin_drive();
        while !done() && self.drive(DRIVE_WAIT) {}
        self.rest_again();
    }

    /// Queues a message; waits for room, which the shard always makes.
    pub(crate) fn send(&self, message: Message) {
        self.send_for(WaitMode::GoesOn, message);
    }

    /// As [`ShardHandle::send`]. If the caller waits, the message may be done when this returns.
    pub(crate) fn send_for(&self, wait_mode: WaitMode, mut message: Message) {
        let mut drove = false;
        loop {
            match self.try_send(message, wait_mode) {
                Ok(()) => break,
                Err(Full(back)) => message = back,
            }
            drove |= self.make_room(Duration::from_micros(20));
        }
        if drove {
            self.rest_again();
        }
    }

    /// Queues a message, also from a callback: there it must not wait for room that perhaps only its own thread
    /// makes, so another one does.
    pub(crate) fn send_anywhere(self: &Arc<Self>, message: Message) {
        if !self.engine.is_within() {
            return self.send(message);
        }
        if let Err(Full(message)) = self.try_send(message, WaitMode::GoesOn) {
            let shard = Arc::clone(self);
            let send = move || shard.send(message);
            if let Err(error) = start_thread("loglane-send", send) {
                // The message is gone, which tells whoever waits for it.
                tracing::error!(%error, "a callback's request is dropped");
            }
        }
    }

    /// Queues a message that others must not overtake; false if a callback would have to wait for room.
    pub(crate) fn send_in_order(&self, wait_mode: WaitMode, message: Message) -> bool {
        if !self.engine.is_within() {
            self.send_for(wait_mode, message);
            return true;
        }
        self.try_send(message, WaitMode::GoesOn).is_ok()
    }

    /// Has room made in a shard that is full: runs it, or waits a little while its thread does. True if
    /// it ran it.
    pub(crate) fn make_room(&self, pause: Duration) -> bool {
        let drove = self.drive(Duration::ZERO);
        if !drove {
            std::thread::sleep(pause);
        }
        drove
    }

    fn try_send(
        &self,
        message: Message,
        wait_mode: WaitMode,
    ) -> std::result::Result<(), Full<Message>> {
        let message = match wait_mode {
            WaitMode::GoesOn => message,
            WaitMode::Waits => match self.do_here(message) {
                Ok(()) => return Ok(()),
                Err(back) => back,
            },
        };
        let weight = match &message {
            Message::Append(_, request) if request.reply.durability == Durability::Durable => {
                self.inflight_bytes.load(Ordering::Relaxed)
            }
            _ => u64::MAX,
        };
        if self.sender.send_weighing(message, weight)? && !self.runner.wake() {
            self.waker.wake();
        }
        Ok(())
    }

    /// Queues an append, unless too much is queued already: then it comes back.
    pub(crate) fn send_append(
        &self,
        slot: Slot,
        request: AppendRequest<AppendReply>,
        wait_mode: WaitMode,
    ) -> std::result::Result<(), AppendRequest<AppendReply>> {
        let bytes = request.reply.bytes;
        if !self.reserve(bytes) {
            return Err(request);
        }
        match self.try_send(Message::Append(slot, request), wait_mode) {
            Ok(()) => Ok(()),
            Err(Full(Message::Append(_, request))) => {
                self.inflight_bytes.fetch_sub(bytes, Ordering::AcqRel);
                Err(request)
            }
            Err(Full(_)) => unreachable!("what comes back is what went in"),
        }
    }

    /// Queues appends of one partition, all or none.
    pub(crate) fn send_appends(
        &self,
        slot: Slot,
        requests: Vec<AppendRequest<AppendReply>>,
    ) -> std::result::Result<(), Vec<AppendRequest<AppendReply>>> {
        let bytes = requests.iter().map(|request| request.reply.bytes).sum();
        if !self.reserve(bytes) {
            return Err(requests);
        }
        match self.try_send(Message::Appends(slot, requests), WaitMode::GoesOn) {
            Ok(()) => Ok(()),
            Err(Full(Message::Appends(_, requests))) => {
                self.inflight_bytes.fetch_sub(bytes, Ordering::AcqRel);
                Err(requests)
            }
            Err(Full(_)) => unreachable!("what comes back is what went in"),
        }
    }

    /// Counts bytes as queued; false if there are too many.
    fn reserve(&self, bytes: u64) -> bool {
        self.spent.free();
        let before = self.inflight_bytes.fetch_add(bytes, Ordering::AcqRel);
        // A request is always admitted to an empty queue, however large it is.
        let fits = before == 0 || before + bytes <= self.inflight_bytes_max;
        if !fits {
            self.inflight_bytes.fetch_sub(bytes, Ordering::AcqRel);
        }
        fits
    }

    /// Queues changes of values; waits while too much is queued already. False if a callback would have to.
    pub(crate) fn send_change(
        &self,
        slot: Option<Slot>,
        request: ChangeRequest,
        wait_mode: WaitMode,
    ) -> bool {
        while !self.reserve(request.bytes) {
            if self.engine.is_within() {
                return false;
            }
            if self.make_room(Duration::from_micros(20)) {
                self.rest_again();
            }
        }
        let bytes = request.bytes;
        let sent = self.send_in_order(wait_mode, Message::Change(slot, request));
        if !sent {
            self.inflight_bytes.fetch_sub(bytes, Ordering::AcqRel);
        }
        sent
    }

    /// Bytes of memory of the shard and of the writer's side of its logs.
    pub(crate) fn memory(&self) -> Result<EngineMemory> {
        self.engine.check("a count of the memory")?;
        let (promise, pending) = pending(self.engine);
        self.send(Message::Memory(promise));
        self.wait(pending)
    }

    /// What the shard tells about itself.
    pub(crate) fn gauges(&self) -> &Gauges {
        &self.gauges
    }

    /// True while more is unsynced, of all shards, than a restart may have to read.
    pub(crate) fn is_behind(&self) -> bool {
        self.outstanding.unsynced_bytes.load(Ordering::Relaxed) > self.unsynced_bytes_max
    }

    /// The values of the directory.
    pub(crate) fn state(&self) -> &Store {
        &self.state
    }

    /// Requests the mailbox holds at most.
    pub(crate) fn capacity(&self) -> usize {
        self.sender.capacity()
    }

    /// Stops the shard after what is queued. Messages that come later are answered that it is closed.
    pub(crate) fn stop(&self) {
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            self.send(Message::Stop);
            if thread.join().is_err() {
                tracing::error!("a shard's thread panicked");
            }
        }
        // A shard that callers run holds its own handle through its callbacks, which is a cycle of references.
        if let Some(mut shard) = self.runner.take() {
            shard.commit.end_growth();
        }
    }
}

/// Where segments go that wait for their files to be unlinked.
pub(crate) type RetiredSink = Arc<dyn Fn(Vec<RetiredSegment>) + Send + Sync>;

/// Writes the recovery points of the directory now.
pub(crate) type StoreRecoveryPoints = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// The gauges of a shard.
#[derive(Debug, Default)]
pub(crate) struct Gauges {
    /// Bytes of the journal that a restart would read.
    pub(crate) journal_bytes: AtomicU64,
    /// Frames written.
    pub(crate) frames: AtomicU64,
    /// Bytes of frames written.
    pub(crate) frame_bytes: AtomicU64,
    /// Partitions whose logs are open.
    pub(crate) logs: AtomicU64,
}

/// What a shard is made of.
pub(crate) struct Setup {
    pub(crate) number: u32,
    pub(crate) lane: Box<dyn Lane>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) mailbox_requests_max: usize,
    pub(crate) inflight_bytes_max: u64,
    /// Appends wait when all shards together have more than this.
    pub(crate) outstanding_max: OutstandingMax,
    pub(crate) outstanding: Arc<Outstanding>,
    pub(crate) checkpoint_interval: Duration,
    pub(crate) direct_writes: crate::io::Switch,
    /// Where its journal's files come from.
    pub(crate) files: FileMaker,
    /// Journals of earlier sessions are there, which a crash would replay.
    pub(crate) old_journals: Arc<AtomicBool>,
    /// Detects a file system on which syncs succeed without writing.
    pub(crate) health_probe: HealthProbe,
    /// The values of the directory.
    pub(crate) state: Arc<Store>,
    /// Receives the shard's events.
    pub(crate) events: Arc<Events>,
    /// Tells whether the directory is still the engine's.
    pub(crate) dir_fence: Arc<DirFence>,
    /// Whose shard it is.
    pub(crate) engine: EngineId,
    pub(crate) retired: RetiredSink,
    pub(crate) store_recovery_points: StoreRecoveryPoints,
}

/// How long a caller who runs a shard lets it wait for its lane.
const DRIVE_WAIT: Duration = Duration::from_millis(1);

/// Makes a shard that its callers run ([`ShardHandle::drive`]).
pub(crate) fn build(setup: Setup) -> ShardHandle {
    let (sender, receiver) = mailbox(setup.mailbox_requests_max);
    let waker = setup.lane.waker();
    let inflight_bytes = Arc::new(AtomicU64::new(0));
    let spent = Arc::new(RecycleBin::default());
    let gauges = Arc::new(Gauges::default());
    let number = setup.number as usize;
    let (engine, state) = (setup.engine, Arc::clone(&setup.state));
    let (inflight_bytes_max, max) = (setup.inflight_bytes_max, setup.outstanding_max);
    let outstanding = Arc::clone(&setup.outstanding);
    let (bytes, used, told) =
        (Arc::clone(&inflight_bytes), Arc::clone(&spent), Arc::clone(&gauges));
    ShardHandle {
        number,
        engine,
        sender,
        waker,
        inflight_bytes,
        inflight_bytes_max,
        spent,
        gauges,
        state,
        outstanding,
        unsynced_bytes_max: max.unsynced_bytes,
        thread: Mutex::new(None),
        runner: Arc::new(ShardRunner::new(Shard::new(setup, receiver, bytes, used, told))),
    }
}

/// Gives a shard a thread of its own.
pub(crate) fn spawn(number: u32, handle: &ShardHandle) -> std::io::Result<()> {
    let Some(mut shard) = handle.runner.take() else { return Ok(()) };
    let runner = Arc::clone(&handle.runner);
    let run = move || {
        runner.begin();
        shard.commit.lane = Box::new(LentLane::new(shard.commit.lane));
        shard.run(&runner);
    };
    let thread = start_thread(&format!("loglane-{number}"), run)?;
    *handle.thread.lock() = Some(thread);
    Ok(())
}

fn closed() -> Error {
    Error::Closed { what: "the partition".into() }
}
