//! Delivers results from a shard to its callers: a [`Pending`] for one result, a [`CompletionQueue`] for many.

#![forbid(unsafe_code)]

use super::accumulator::DrainHandle;
use super::spin::{spin_until, spin_within};
use crate::callback::EngineId;
use crate::error::{Error, Result};
use crate::io::Waker;
use crate::log::Written;
use crate::offset::{LeaderEpoch, Offset};
use crate::sync::{Condvar, Mutex, MutexGuard};
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::{Context, Poll, Waker as TaskWaker};
use std::time::{Duration, Instant};

/// How far an append must have got before it is answered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Durability {
    /// In the page cache: survives the process, not the machine.
    #[default]
    Written,
    /// On disk, with every record before it in its partition.
    Durable,
}

/// The receipt of an append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AppendInfo {
    /// Offset of its first record.
    pub base_offset: crate::Offset,
    /// Offset of its last record.
    pub last_offset: crate::Offset,
    /// Epoch its batches were stamped with.
    pub leader_epoch: crate::LeaderEpoch,
    /// The class that was really met.
    pub durability: Durability,
    /// An idempotent producer sent it again: nothing was written, and the offsets are those it got
    /// the first time.
    pub duplicate: bool,
}

impl AppendInfo {
    pub(crate) fn new(written: Written, durability: Durability) -> AppendInfo {
        AppendInfo {
            base_offset: Offset(written.base_offset),
            last_offset: Offset(written.last_offset),
            leader_epoch: LeaderEpoch(written.leader_epoch),
            durability,
            duplicate: written.duplicate,
        }
    }
}

/// One answer out of a [`CompletionQueue`].
#[derive(Debug)]
pub struct Completion {
    /// The number the append was submitted with.
    pub token: u64,
    /// The result of the append.
    pub result: Result<AppendInfo>,
}

/// Takes the answers of appends, for hosts with a queue of their own.
pub trait CompletionSink: Send + Sync {
    /// Takes what is in `done` and leaves it empty. Called on a shard's thread, or on that of a caller who
    /// runs a shard, once a tick at most: be quick. It may submit appends. A call that waits for this
    /// engine gives [`Error::InCallback`].
    ///
    /// A panic is an event ([`crate::EventKind::CallbackPanicked`]). What it left in `done` is handed over
    /// again, if it had taken something; otherwise it is lost, and the event says how much.
    fn complete(&self, done: &mut Vec<Completion>);
}

impl CompletionSink for CompletionQueue {
    fn complete(&self, done: &mut Vec<Completion>) {
        self.push_all(done);
    }
}

/// Collects the answers of many appends. One thread drains it, in batches.
#[derive(Debug)]
pub struct CompletionQueue {
    state: Mutex<QueueState>,
    ready: Condvar,
    /// True while there is something to drain; for looking without the lock.
    filled: AtomicBool,
    /// Readable while there is something to drain, for hosts that wait on descriptors.
    waker: Waker,
}

#[derive(Debug, Default)]
struct QueueState {
    done: Vec<Completion>,
    /// Somebody sleeps in `wait`.
    waiting: bool,
    /// Somebody asked for the descriptor: from then on it is kept up to date.
    polled: bool,
}

impl CompletionQueue {
    /// An empty queue.
    ///
    /// # Errors
    /// [`Error::TooManyOpenFiles`] or [`Error::Io`] if there is no descriptor for its eventfd.
    pub fn new() -> Result<Arc<CompletionQueue>> {
        let waker = Waker::new().map_err(|e| Error::io("create", "an eventfd", e))?;
        let (state, ready, filled) = (Mutex::default(), Condvar::new(), AtomicBool::new(false));
        Ok(Arc::new(CompletionQueue { state, ready, filled, waker }))
    }

    /// Moves all answers to the end of `into`; returns how many.
    pub fn drain(&self, into: &mut Vec<Completion>) -> usize {
        let mut state = self.state.lock();
        if state.polled {
            self.waker.drain();
        }
        let count = state.done.len();
        into.append(&mut state.done);
        self.filled.store(false, Ordering::Relaxed);
        count
    }

    /// As [`CompletionQueue::drain`], waiting until there is something or the time is over: looking
    /// for some microseconds if there is a core to spare, then sleeping.
    pub fn wait(&self, into: &mut Vec<Completion>, timeout: Duration) -> usize {
        if !timeout.is_zero() {
            spin_within(timeout, || self.filled.load(Ordering::Relaxed));
        }
        let deadline = deadline(timeout);
        let mut state = self.state.lock();
        while state.done.is_empty() {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return 0;
            }
            state.waiting = true;
            state = self.ready.wait_timeout(state, left);
            state.waiting = false;
        }
        drop(state);
        self.drain(into)
    }

    /// A descriptor that is readable while there are answers (an eventfd: do not read it,
    /// [`CompletionQueue::drain`] resets it). It lives as long as the queue.
    pub fn fd(&self) -> BorrowedFd<'_> {
        let mut state = self.state.lock();
        state.polled = true;
        if !state.done.is_empty() {
            self.waker.wake();
        }
        drop(state);
        self.waker.as_fd()
    }

    /// Adds a tick's answers under one lock.
    pub(crate) fn push_all(&self, completions: &mut Vec<Completion>) {
        let mut state = self.state.lock();
        state.done.append(completions);
        self.filled.store(!state.done.is_empty(), Ordering::Relaxed);
        if state.polled {
            self.waker.wake();
        }
        if state.waiting {
            drop(state);
            self.ready.notify_one();
        }
    }
}

/// An answer that is on its way: wait for it, or await it.
///
/// As a future it may be dropped at any time; the operation goes on. The task is woken on the shard's
/// thread, so an executor's waker should be cheap, as tokio's is.
#[derive(Debug)]
#[must_use = "an append that nobody waits for may have failed"]
pub struct Pending<T> {
    cell: Arc<Cell<T>>,
}

#[derive(Debug)]
struct Cell<T> {
    /// Whose answer it is.
    engine: EngineId,
    answer: Mutex<ReplyState<T>>,
    ready: Condvar,
    /// True when the value is there; for looking without the lock.
    is_set: AtomicBool,
}

/// A callback that gets the result.
type Callback<T> = Box<dyn FnOnce(Result<T>) + Send>;

/// The state of a [`Pending`].
enum ReplyState<T> {
    Awaited,
    /// A thread is blocked on it. This is noted because a wake-up is a system call even if nobody sleeps.
    Slept,
    /// A task awaits it.
    By(TaskWaker),
    /// A callback is registered.
    Callback(Callback<T>),
    Here(Result<T>),
    Taken,
}

impl<T> ReplyState<T> {
    /// The answer, if it is here.
    fn take(&mut self) -> Option<Result<T>> {
        match std::mem::replace(self, ReplyState::Taken) {
            ReplyState::Here(answer) => Some(answer),
            other => {
                *self = other;
                None
            }
        }
    }
}

impl<T> std::fmt::Debug for ReplyState<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            ReplyState::Awaited
            | ReplyState::Slept
            | ReplyState::By(_)
            | ReplyState::Callback(_) => "Awaited",
            ReplyState::Here(_) => "Here",
            ReplyState::Taken => "Taken",
        })
    }
}

/// The other end of a [`Pending`]. Dropped without an answer, it answers that the engine is closed.
#[derive(Debug)]
pub(crate) struct Promise<T> {
    cell: Arc<Cell<T>>,
}

/// An answer that `engine` will give.
pub(crate) fn pending<T>(engine: EngineId) -> (Promise<T>, Pending<T>) {
    let (answer, is_set) = (Mutex::new(ReplyState::Awaited), AtomicBool::new(false));
    let cell = Arc::new(Cell { engine, answer, ready: Condvar::new(), is_set });
    (Promise { cell: Arc::clone(&cell) }, Pending { cell })
}

impl<T> Promise<T> {
    pub(crate) fn answer(self, value: Result<T>) {
        self.cell.set(value);
    }

    /// False when the [`Pending`] was dropped, and nobody is to be called.
    pub(crate) fn is_wanted(&self) -> bool {
        if Arc::strong_count(&self.cell) > 1 {
            return true;
        }
        // What was done with the answer before it was dropped is seen here.
        fence(Ordering::Acquire);
        matches!(*self.cell.lock(), ReplyState::Callback(_))
    }
}

impl<T> Drop for Promise<T> {
    fn drop(&mut self) {
        self.cell.set(Err(Error::Closed { what: "the engine".into() }));
    }
}

impl<T> Cell<T> {
    /// The first answer stays.
    fn set(&self, value: Result<T>) {
        let mut answer = self.lock();
        let before = std::mem::replace(&mut *answer, ReplyState::Taken);
        match before {
            ReplyState::Awaited | ReplyState::Slept | ReplyState::By(_) => {
                *answer = ReplyState::Here(value);
                self.is_set.store(true, Ordering::Relaxed);
                drop(answer);
                match before {
                    ReplyState::Slept => self.ready.notify_one(),
                    ReplyState::By(task) => {
                        self.engine.run("the waker of a task", || task.wake());
                    }
                    _ => {}
                }
            }
            ReplyState::Callback(then) => {
                self.is_set.store(true, Ordering::Relaxed);
                drop(answer);
                self.call(then, value);
            }
            there => *answer = there,
        }
    }

    fn call(&self, then: impl FnOnce(Result<T>), value: Result<T>) {
        self.engine.run("a callback of Pending::on_ready", || then(value));
    }

    fn lock(&self) -> MutexGuard<'_, ReplyState<T>> {
        self.answer.lock()
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<T>> {
        let mut answer = self.cell.lock();
        if let Some(value) = answer.take() {
            return Poll::Ready(value);
        }
        match &mut *answer {
            ReplyState::By(task) => task.clone_from(context.waker()),
            answer => *answer = ReplyState::By(context.waker().clone()),
        }
        Poll::Pending
    }
}

impl<T> Pending<T> {
    /// Waits until the answer is there: looking for some microseconds if there is a core to spare,
    /// then sleeping.
    ///
    /// # Errors
    /// Whatever the operation met; [`Error::InCallback`] in a callback of the same engine, unless the answer
    /// is there.
    pub fn wait(self) -> Result<T> {
        self.check()?;
        spin_until(|| self.cell.is_set.load(Ordering::Relaxed));
        let mut answer = self.cell.lock();
        loop {
            if let Some(value) = answer.take() {
                return value;
            }
            *answer = ReplyState::Slept;
            answer = self.cell.ready.wait(answer);
        }
    }

    /// Has `then` called with the answer: at once if it is there, else by the thread that brings it,
    /// which does the engine's work: be quick. It may submit appends and start flushes. A call that waits for
    /// this engine gives [`Error::InCallback`] there, and a panic becomes an event
    /// ([`crate::EventKind::CallbackPanicked`]).
    pub fn on_ready(self, then: impl FnOnce(Result<T>) + Send + 'static) {
        let mut answer = self.cell.lock();
        match answer.take() {
            Some(value) => {
                drop(answer);
                self.cell.call(then, value);
            }
            None => *answer = ReplyState::Callback(Box::new(then)),
        }
    }

    /// An error if this thread would wait for an answer that it has to bring itself.
    fn check(&self) -> Result<()> {
        if self.is_ready() { Ok(()) } else { self.cell.engine.check("this answer") }
    }

    /// True if the answer is there.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.cell.is_set.load(Ordering::Acquire)
    }

    /// Sleeps at most `timeout`; on [`Error::Timeout`] the operation goes on, its answer is lost.
    ///
    /// # Errors
    /// [`Error::Timeout`], or as [`Pending::wait`].
    pub fn wait_timeout(self, timeout: Duration) -> Result<T> {
        self.check()?;
        let deadline = deadline(timeout);
        let mut answer = self.cell.lock();
        loop {
            if let Some(value) = answer.take() {
                return value;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(Error::Timeout { what: "the operation" });
            }
            *answer = ReplyState::Slept;
            answer = self.cell.ready.wait_timeout(answer, left);
        }
    }
}

/// When a wait ends. One that is longer than clocks count to has no end that anybody sees.
fn deadline(timeout: Duration) -> Instant {
    const LONG: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
    let now = Instant::now();
    now.checked_add(timeout).unwrap_or_else(|| now + LONG)
}

/// Where the answer of an append goes.
pub(crate) enum Reply {
    One(Promise<AppendInfo>),
    Queue(ToQueue),
    /// To an accumulator, whose records are drained when their turn comes.
    Accumulator(DrainHandle),
    /// To the thread that runs the shard now, by [`Answers::here`].
    Here,
}

/// A place in a queue. Dropped without an answer, it answers that the engine is closed.
pub(crate) struct ToQueue {
    queue: Option<Arc<dyn CompletionSink>>,
    token: u64,
    engine: EngineId,
}

impl Reply {
    pub(crate) fn queue(engine: EngineId, queue: Arc<dyn CompletionSink>, token: u64) -> Reply {
        Reply::Queue(ToQueue { queue: Some(queue), token, engine })
    }

    /// Drops the reply without a completion, since the caller has the result already.
    pub(crate) fn forget(self) {
        if let Reply::Queue(mut to) = self {
            to.queue = None;
        }
    }
}

impl Drop for ToQueue {
    fn drop(&mut self) {
        if let Some(queue) = self.queue.take() {
            let result = Err(Error::Closed { what: "the engine".into() });
            let mut done = vec![Completion { token: self.token, result }];
            hand_over(self.engine, queue.as_ref(), &mut done);
            self.engine.run("the end of a completion sink", || drop(queue));
        }
    }
}

impl std::fmt::Debug for Reply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Reply::One(promise) => f.debug_tuple("One").field(promise).finish(),
            Reply::Queue(to) => f.debug_tuple("Queue").field(&to.token).finish(),
            Reply::Accumulator(_) => f.write_str("Gather"),
            Reply::Here => f.write_str("Here"),
        }
    }
}

/// A tick's answers, gathered so that each queue is locked once.
pub(crate) struct Answers {
    engine: EngineId,
    /// The answer to [`Reply::Here`].
    pub(super) here: Option<Result<AppendInfo>>,
    queues: Vec<(Arc<dyn CompletionSink>, Vec<Completion>)>,
}

impl Answers {
    pub(crate) fn new(engine: EngineId) -> Answers {
        Answers { engine, here: None, queues: Vec::new() }
    }

    pub(crate) fn add(&mut self, reply: Reply, result: Result<AppendInfo>) {
        let mut to = match reply {
            Reply::One(promise) => return promise.answer(result),
            Reply::Accumulator(to) => return to.answer(result),
            Reply::Here => return self.here = Some(result),
            Reply::Queue(to) => to,
        };
        let (Some(queue), token) = (to.queue.take(), to.token) else { return };
        let completion = Completion { token, result };
        // Hosts have one queue, or one for each of a few threads: a scan beats a map.
        match self.queues.iter_mut().find(|(known, _)| is_same(known, &queue)) {
            Some((_, done)) => done.push(completion),
            None => self.queues.push((queue, vec![completion])),
        }
    }

    pub(crate) fn deliver(&mut self) {
        // A queue without new completions must not wake its host, or every tick would.
        for (queue, done) in self.queues.iter_mut().filter(|(_, done)| !done.is_empty()) {
            hand_over(self.engine, queue.as_ref(), done);
        }
        // A queue its host has dropped must not live on here.
        let is_kept = |queue: &Arc<dyn CompletionSink>| Arc::strong_count(queue) > 1;
        if !self.queues.iter().all(|(queue, _)| is_kept(queue)) {
            let queues = &mut self.queues;
            let forget = || queues.retain(|(queue, _)| is_kept(queue));
            self.engine.run("the end of a completion sink", forget);
        }
    }
}

/// Hands answers to a host's queue. What is left by a panic is handed over again, as long as some are taken.
fn hand_over(engine: EngineId, queue: &dyn CompletionSink, done: &mut Vec<Completion>) {
    loop {
        let before = done.len();
        let returned = engine.run("CompletionSink::complete", || queue.complete(done));
        if returned || done.is_empty() {
            return;
        }
        if done.len() >= before {
            engine.tell(&format!("{} answers are lost, which the sink did not take", done.len()));
            return done.clear();
        }
    }
}

/// Compares the addresses of two sinks, and ignores their vtables.
fn is_same(a: &Arc<dyn CompletionSink>, b: &Arc<dyn CompletionSink>) -> bool {
    std::ptr::addr_eq(Arc::as_ptr(a), Arc::as_ptr(b))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Events;
    use crate::io::SystemClock;
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    fn engine() -> EngineId {
        EngineId::new(&Arc::new(Events::new(Arc::new(SystemClock::new()))))
    }

    #[test]
    fn an_answer_reaches_a_call_that_was_there_before_it_or_comes_after_it() {
        let (sender, answers) = std::sync::mpsc::channel();
        let (promise, early) = pending::<u32>(engine());
        let to = sender.clone();
        early.on_ready(move |answer| to.send(answer.unwrap()).unwrap());
        assert!(answers.try_recv().is_err(), "nothing is there yet");
        promise.answer(Ok(1));
        assert_eq!(answers.try_recv(), Ok(1));
        let (promise, late) = pending::<u32>(engine());
        promise.answer(Ok(2));
        let to = sender.clone();
        late.on_ready(move |answer| to.send(answer.unwrap()).unwrap());
        assert_eq!(answers.try_recv(), Ok(2));
        let (promise, lost) = pending::<u32>(engine());
        lost.on_ready(move |answer| {
            sender.send(answer.unwrap_err().code().unsigned_abs()).unwrap()
        });
        drop(promise);
        assert_eq!(answers.try_recv(), Ok(19), "a promise that is dropped says that all is closed");
        assert!(answers.try_recv().is_err(), "once each");
    }

    #[derive(Default)]
    struct Count(AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn an_awaited_answer_wakes_its_latest_task_once() {
        let (promise, mut pending) = pending::<u32>(engine());
        let (first, latest) = (Arc::new(Count::default()), Arc::new(Count::default()));
        for count in [&first, &latest] {
            let waker = TaskWaker::from(Arc::clone(count));
            let poll = Pin::new(&mut pending).poll(&mut Context::from_waker(&waker));
            assert!(poll.is_pending(), "nobody has answered");
        }
        promise.answer(Ok(7));
        assert_eq!(first.0.load(Ordering::Relaxed), 0, "that task has handed it on");
        assert_eq!(latest.0.load(Ordering::Relaxed), 1, "the dropped promise must not wake again");
        let poll = Pin::new(&mut pending).poll(&mut Context::from_waker(TaskWaker::noop()));
        assert!(matches!(poll, Poll::Ready(Ok(7))), "the answer was {poll:?}");
    }

    #[test]
    fn a_promise_that_is_dropped_ends_the_waiting() {
        let (promise, mut pending) = pending::<u32>(engine());
        drop(promise);
        let poll = Pin::new(&mut pending).poll(&mut Context::from_waker(TaskWaker::noop()));
        assert!(matches!(poll, Poll::Ready(Err(Error::Closed { .. }))), "the answer was {poll:?}");
    }
}
