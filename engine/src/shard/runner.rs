//! Decides which thread runs a shard: its own, a caller that waits for a reply, or a thread of the host.
//!
//! A shard that no thread runs lies in a [`ShardCell`]. A thread takes it out, runs it, and puts it back.
//!
//! ```text
//! own thread:  nothing to do ─▶ leave the shard here, sleep ─▶ woken by a message, or by what a caller left ─▶ take it
//! caller:      take it ─▶ write, frame, answer ─▶ put it back       gone, or in use? send a message
//! host:        take it when it polls, and while one of its threads waits for an answer
//! ```
//!
//! To wake a thread and to be woken by it takes as long as a fast disk does: 40 to 70 µs each where a core has to be woken
//! too. So a caller does the work itself.
//!
//! - What a caller does is a turn like any other, with the same checks and the same order. It does only a message that has
//!   nothing before it: with others in the mailbox, or a frame under way, the shard's own thread goes on.
//! - While the disk has segments that no caller waits for, the thread sleeps until one of them is done, and callers run the
//!   shard too. With 1,000 partitions that is a part of every few seconds, and with one that is appended to without a pause
//!   a part of every millisecond.
//! - The lane stays with the shard's thread, as a ring asks for: a caller writes frames itself, and leaves syncs in the
//!   lane's backlog (`shard/lane.rs`).
//! - A runner that panics takes the shard with it, and callers are told that it is closed. Nobody goes on with half done
//!   work.
//! - Between two polls of a host nothing happens, so it must know when to poll. The shard *rests* when it has nothing to do
//!   and has said that it sleeps: then a message, or the end of an operation, makes its descriptor readable.

#![forbid(unsafe_code)]

use super::mailbox::Full;
use super::tick::Shard;
use super::{AppendInfo, AppendReply, Durability, Message, Reply, ShardHandle, Slot, closed};
use crate::error;
use crate::log::{AppendOrigin, AppendRequest, FastBatch, Written};
use crate::sync::{Mutex, MutexGuard};
use bytes::Bytes;
use std::cell::Cell;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::Thread;
use std::time::Duration;

/// Whether the sender of a message waits for the reply right away.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WaitMode {
    /// It may run the shard.
    Waits,
    /// It must not be held up.
    GoesOn,
}

thread_local! {
    /// What a host says of this thread by [`awaiting`].
    static WAIT_MODE: Cell<WaitMode> = const { Cell::new(WaitMode::GoesOn) };
}

impl WaitMode {
    /// What the host says of this thread.
    pub(crate) fn of_thread() -> WaitMode {
        WAIT_MODE.get()
    }
}

/// Runs `f`, which hands the engine something and returns without its answer, for which this thread waits right
/// after. The engine may then do the work on this thread, before `f` returns.
pub fn awaiting<T>(f: impl FnOnce() -> T) -> T {
    during(WaitMode::Waits, f)
}

/// Runs `f` with this wait mode set for the thread.
fn during<T>(wait_mode: WaitMode, f: impl FnOnce() -> T) -> T {
    struct Before(WaitMode);
    impl Drop for Before {
        fn drop(&mut self) {
            WAIT_MODE.set(self.0);
        }
    }
    let _before = Before(WAIT_MODE.replace(wait_mode));
    f()
}

/// Holds a shard while no thread runs it, and is empty otherwise.
type ShardCell<'a> = MutexGuard<'a, Option<Box<Shard>>>;

/// Hands one shard from thread to thread.
pub(super) struct ShardRunner {
    shard: Mutex<Option<Box<Shard>>>,
    /// The shard's own thread; callers and the host run a shard without one.
    thread: OnceLock<Thread>,
    /// The thread sleeps here, not in its lane.
    parked: AtomicBool,
    /// A caller found no shard here.
    wanted: AtomicBool,
    /// The host sleeps until the shard's descriptor says that there is work.
    rests: AtomicBool,
    /// A thread of the host gives the shard a turn, and looks for more work after it.
    has_turn: AtomicBool,
    /// Threads that run the shard while they wait for an answer, if polls do not wait for them.
    drivers: AtomicUsize,
    /// A poll has left the shard to one of them.
    was_left: AtomicBool,
    /// Has the host poll again. Only if polls do not wait for drivers.
    poll_again: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// What a shard has to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PendingWork {
    /// Nothing until a timer is due.
    Nothing,
    /// Nothing until the disk is done with something.
    Disk,
    /// Something now.
    Work,
}

impl ShardRunner {
    pub(super) fn new(shard: Shard) -> ShardRunner {
        ShardRunner {
            shard: Mutex::new(Some(Box::new(shard))),
            thread: OnceLock::new(),
            parked: AtomicBool::new(false),
            wanted: AtomicBool::new(false),
            rests: AtomicBool::new(false),
            has_turn: AtomicBool::new(false),
            drivers: AtomicUsize::new(0),
            was_left: AtomicBool::new(false),
            poll_again: OnceLock::new(),
        }
    }

    fn lock(&self) -> ShardCell<'_> {
        self.shard.lock()
    }

    /// Takes the shard for good.
    pub(super) fn take(&self) -> Option<Box<Shard>> {
        self.lock().take()
    }

    /// Registers the shard's thread. That thread calls this first.
    pub(super) fn begin(&self) {
        let _ = self.thread.set(std::thread::current());
    }

    fn has_thread(&self) -> bool {
        self.thread.get().is_some()
    }

    /// True once after a caller wanted the shard.
    pub(super) fn is_wanted(&self) -> bool {
        self.wanted.load(Ordering::Relaxed) && self.wanted.swap(false, Ordering::Relaxed)
    }

    /// The shard's thread sleeps until it has work, or the time is over; callers run the shard meanwhile.
    pub(super) fn sleep(&self, mut shard: Box<Shard>, time: Duration) -> Box<Shard> {
        match shard.left() {
            PendingWork::Nothing => {
                self.parked.store(true, Ordering::Relaxed);
                if shard.prepare_sleep() {
                    *self.lock() = Some(shard);
                    std::thread::park_timeout(time);
                    shard = self.take_back();
                    shard.receiver.awake();
                }
                self.parked.store(false, Ordering::Relaxed);
                shard.checkpoints.check_interval();
            }
            PendingWork::Disk => {
                let waker = shard.commit.lane.waker();
                let lends = shard.prepare_sleep() && shard.commit.lane.would_wait();
                if lends {
                    *self.lock() = Some(shard);
                    waker.sleep(time);
                    shard = self.take_back();
                }
                shard.receiver.awake();
                // This consumes what has woken it. Not every lane says beforehand whether it would sleep: then it does here.
                shard.sleep(if lends { Duration::ZERO } else { time });
            }
            PendingWork::Work => shard.sleep(time),
        }
        shard
    }

    fn take_back(&self) -> Box<Shard> {
        self.take().expect("a caller panicked while it ran this shard")
    }

    /// Wakes the shard's thread, if it sleeps here. False if it sleeps in its lane.
    pub(super) fn wake(&self) -> bool {
        let parked = self.parked.load(Ordering::Relaxed);
        if parked && let Some(thread) = self.thread.get() {
            thread.unpark();
        }
        parked
    }

    /// Runs a shard without a thread; waits while somebody else does. `None` if there is none.
    fn run<T>(&self, run: impl FnOnce(&mut Shard) -> T) -> Option<T> {
        if self.has_thread() { None } else { Self::run_in(self.lock(), run) }
    }

    /// A thread waits for an answer and runs the shard until this is dropped. `None` if polls wait for it.
    fn begin_drive(&self) -> Option<Drive<'_>> {
        let poll_again = self.poll_again.get()?;
        self.drivers.fetch_add(1, Ordering::SeqCst);
        Some(Drive { runner: self, poll_again })
    }

    /// True if a poll may go on without the shard, since a driver has it. The last driver has the host poll again: either it sees
    /// that the shard was left to it, or this sees that it has gone.
    fn leave_to_driver(&self) -> bool {
        let is_driven = || self.drivers.load(Ordering::SeqCst) > 0;
        if !is_driven() {
            return false;
        }
        self.was_left.store(true, Ordering::SeqCst);
        is_driven()
    }

    /// Runs a shard for one of its host's threads. `None` if another one gives it a turn: that one looks for more work after it,
    /// and finds what this thread has sent.
    fn run_for_host<T>(&self, run: impl FnOnce(&mut Shard) -> T) -> Option<T> {
        if self.has_thread() {
            return None;
        }
        let place = match self.shard.try_lock() {
            Some(place) => place,
            None if self.has_turn.load(Ordering::SeqCst) || self.leave_to_driver() => return None,
            None => self.lock(),
        };
        Self::run_in(place, run)
    }

    fn run_in<T>(mut place: ShardCell<'_>, run: impl FnOnce(&mut Shard) -> T) -> Option<T> {
        let mut shard = place.take()?;
        let done = run(&mut shard);
        *place = Some(shard);
        Some(done)
    }
}

/// A thread that runs a shard while it waits for an answer.
pub(super) struct Drive<'a> {
    runner: &'a ShardRunner,
    poll_again: &'a (dyn Fn() + Send + Sync),
}

impl Drop for Drive<'_> {
    fn drop(&mut self) {
        self.runner.drivers.fetch_sub(1, Ordering::SeqCst);
        if self.runner.was_left.swap(false, Ordering::SeqCst) {
            (self.poll_again)();
        }
    }
}

impl ShardHandle {
    /// From now on a poll does not wait for a thread that runs the shard. `poll_again` is called when such a thread has left
    /// a shard that a poll wanted.
    pub(crate) fn poll_beside_drivers(&self, poll_again: impl Fn() + Send + Sync + 'static) {
        let _ = self.runner.poll_again.set(Box::new(poll_again));
    }

    /// Says that this thread is going to wait for an answer, and runs the shard for it.
    pub(super) fn begin_drive(&self) -> Option<Drive<'_>> {
        self.runner.begin_drive()
    }

    /// Sends a message and has the shard take it on this thread, so that a poll does not get what may take long.
    pub(super) fn take_here(&self, message: Message) {
        let mut message = Some(message);
        while let Some(next) = message.take() {
            // Without a shard the message is dropped, which answers it.
            let sent = self.runner.run(|shard| {
                let sent = self.sender.send(next);
                shard.tick();
                sent
            });
            message = sent.and_then(|sent| sent.err()).map(|Full(back)| back);
        }
    }

    /// Runs the shard on this thread, which waits for what it does; `None` if somebody else runs it.
    fn run_here<T>(&self, run: impl FnOnce(&mut Shard) -> T) -> Option<T> {
        let mut place = self.runner.shard.try_lock()?;
        let mut shard = place.take()?;
        let pending = shard.commit.lane.pending();
        let done = run(&mut shard);
        let has_more = shard.has_more(pending);
        *place = Some(shard);
        drop(place);
        if has_more {
            match self.runner.has_thread() {
                false => self.rest_again(),
                true if self.runner.wake() => {}
                true => self.waker.wake(),
            }
        }
        Some(done)
    }

    /// Does what a message says on this thread, which waits for the answer. If that cannot be, the message comes back.
    pub(super) fn do_here(&self, message: Message) -> Result<(), Message> {
        // Others may wait for the lane, so only what is short is done here.
        match message {
            Message::Append(..) | Message::Change(..) | Message::With(..)
                if self.runner.has_thread() => {}
            _ => return Err(message),
        }
        let mut message = Some(message);
        let run = |shard: &mut Shard| {
            if let Some(message) = message.take_if(|_| shard.can_take_message()) {
                // A callback that the answer runs does not wait for what it sends.
                during(WaitMode::GoesOn, || shard.tick_with(message));
            }
        };
        if self.run_here(run).is_none() {
            self.runner.wanted.store(true, Ordering::Relaxed);
        }
        message.map_or(Ok(()), Err)
    }

    /// Appends to the page cache on this thread, if the shard has nothing to do but to wait for the disk, and nobody
    /// else runs it; else the batches come back. No message, no answer to wait for: half of what a small append costs.
    pub(crate) fn append_here(
        &self,
        slot: Slot,
        bytes: Bytes,
        origin: AppendOrigin,
    ) -> Result<error::Result<AppendInfo>, Bytes> {
        if let AppendOrigin::Leader(epoch) = origin
            && let Some(written) = self.append_fast(slot, FastBatch::Checked(&bytes), epoch)
        {
            return Ok(Ok(AppendInfo::new(written, Durability::Written)));
        }
        let mut bytes = Some(bytes);
        let appended = self.run_here(|shard| {
            let bytes = bytes.take_if(|_| shard.is_free() && !shard.is_tail_taken(slot))?;
            Some(shard.append_here(slot, bytes, origin))
        });
        appended.flatten().ok_or_else(|| bytes.unwrap_or_default())
    }

    /// Appends on the fast path, on this thread. `None` if that cannot be; then nothing has happened.
    #[inline]
    pub(crate) fn append_fast(
        &self,
        slot: Slot,
        batch: FastBatch<'_>,
        epoch: Option<i32>,
    ) -> Option<Written> {
        let mut place = self.runner.shard.try_lock()?;
        let mut shard = place.take()?;
        let written = shard.append_fast(slot, batch, epoch);
        *place = Some(shard);
        written
    }

    /// Runs one turn of a shard without a thread of its own; without work it waits for its lane, at
    /// most `time`. False if there is nothing to run.
    pub(crate) fn drive(&self, time: Duration) -> bool {
        let run = |shard: &mut Shard| {
            if !shard.tick() {
                shard.sleep(time);
            }
        };
        self.runner.run(run).is_some()
    }

    /// Readable when a shard that rests has something to do.
    pub(crate) fn wake_fd(&self) -> BorrowedFd<'_> {
        self.waker.as_fd()
    }

    /// One turn of a shard that its host runs. True if there was anything to do. `was_woken` says that the descriptor was
    /// readable.
    pub(crate) fn turn(&self, was_woken: bool) -> bool {
        let run = |shard: &mut Shard| {
            self.runner.has_turn.store(true, Ordering::SeqCst);
            self.runner.rests.store(false, Ordering::Release);
            let was_busy = shard.wake_and_tick(was_woken);
            self.runner.has_turn.store(false, Ordering::SeqCst);
            was_busy
        };
        self.runner.run_for_host(run).unwrap_or_default()
    }

    /// A thread of the host gives the shard a turn soon: until then nobody has to wake it.
    pub(crate) fn expects_turn(&self) {
        self.sender.suppress_wakeup();
    }

    /// Puts the shard to rest; false if there is something to do after all.
    pub(crate) fn rest(&self) -> bool {
        let run = |shard: &mut Shard| {
            let rests = shard.rest();
            self.runner.rests.store(rests, Ordering::Release);
            rests
        };
        self.runner.run_for_host(run).unwrap_or(true)
    }

    /// Somebody has run the shard while its host sleeps: the host is woken if there is more to do.
    pub(super) fn rest_again(&self) {
        let rests = || self.runner.rests.load(Ordering::Acquire);
        if rests() && self.runner.run(|shard| rests() && !shard.rest()).unwrap_or_default() {
            self.waker.wake();
        }
    }
}

impl Shard {
    /// What is left to do.
    pub(super) fn left(&self) -> PendingWork {
        match self.commit.lane.pending() {
            _ if !self.is_idle() => PendingWork::Work,
            0 if self.wants_checkpoint() => PendingWork::Work,
            0 => PendingWork::Nothing,
            _ => PendingWork::Disk,
        }
    }

    /// True if a caller's append has nothing before it: at most the disk has, and no append has to wait for that.
    fn is_free(&self) -> bool {
        self.receiver.is_empty()
            && match self.left() {
                PendingWork::Nothing => true,
                PendingWork::Disk => !self.must_wait_for_syncs(),
                PendingWork::Work => false,
            }
    }

    /// True if the journal takes the frame of a caller as it is, and nothing came before that.
    fn can_take_message(&self) -> bool {
        self.is_free()
            && self.commit.journal.order().is_none()
            && self.commit.journal.availability() == crate::journal::Availability::Ready
    }

    /// True if its thread has something to do that it had not when this many operations were pending.
    fn has_more(&self, pending: usize) -> bool {
        match self.left() {
            PendingWork::Nothing => false,
            // The next completion wakes the thread, which then sees the rest.
            PendingWork::Disk => self.commit.lane.pending() > pending,
            PendingWork::Work => pending == 0 || !self.is_idle(),
        }
    }

    /// Appends on the fast path, for a caller that runs this shard. `None` if that cannot be.
    #[inline]
    fn append_fast(
        &mut self,
        slot: Slot,
        batch: FastBatch<'_>,
        epoch: Option<i32>,
    ) -> Option<Written> {
        let owned = self.logs.get_mut(slot)?.as_mut()?;
        if !owned.is_idle() || !self.receiver.is_empty() {
            return None;
        }
        owned.log.append_fast(batch, epoch)
    }

    /// Appends to the page cache for a caller that runs this shard.
    fn append_here(
        &mut self,
        slot: Slot,
        bytes: Bytes,
        origin: AppendOrigin,
    ) -> error::Result<AppendInfo> {
        self.writes = 0;
        let reply = AppendReply { reply: Reply::Here, durability: Durability::Written, bytes: 0 };
        self.enqueue(slot, AppendRequest { bytes, origin, reply });
        self.write_dirty(true);
        if !self.sync_due.is_empty() {
            // Somebody waits for records.
            self.start_syncs();
            self.answers.deliver();
        }
        self.answers.here.take().unwrap_or_else(|| Err(closed()))
    }

    /// A turn after a rest: what has woken the host is consumed first.
    fn wake_and_tick(&mut self, was_woken: bool) -> bool {
        self.receiver.awake();
        if was_woken && let Err(error) = self.commit.lane.wait(Some(Duration::ZERO)) {
            tracing::error!(%error, "a shard cannot sleep");
        }
        self.checkpoints.check_interval();
        self.tick()
    }

    /// Says that it sleeps; false if there is something to do.
    fn rest(&mut self) -> bool {
        let rests = self.prepare_sleep() && self.commit.lane.would_wait();
        if !rests {
            self.receiver.awake();
        }
        rests
    }
}
