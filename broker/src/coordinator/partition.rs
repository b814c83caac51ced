//! One partition of a coordinator's topic: it loads the shard, and runs tasks on it one at a time (Kafka's `CoordinatorRuntime`).
//!
//! ```text
//! run ─▶ Inbox ─▶ not loaded ─▶ the task waits while another thread reads the partition
//!                 loaded     ─▶ ShardContext, for one task at a time
//!                 resigned   ─▶ NOT_COORDINATOR
//! ```
//!
//! One thread at a time runs the tasks of a partition: the thread that adds a task while no other thread runs any. Other threads only add
//! their tasks to the queue. So no thread waits for a lock, and the engine may answer at once, on the same thread.

#![forbid(unsafe_code)]

use super::append::coordinator_code;
use super::shard_context::{ShardContext, ShardLog};
use crate::context::Context;
use crate::leader::Leader;
use crate::sync::{Mutex, MutexGuard};
use crate::topics::Topic;
use loglane::Partition;
use loglane_protocol::ResponseError as Code;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// What a coordinator knows of a partition. All of it can be read from the partition's log.
pub(crate) trait CoordinatorShard: Sized + Send + 'static {
    /// What the coordinator needs beside the context, such as another coordinator.
    type With: Clone + Send + Sync + 'static;

    /// Makes the state of the partition's records. This may take minutes.
    ///
    /// # Errors
    /// If the partition cannot be read. The next task then causes another attempt.
    fn load(context: &Context, partition: &Partition) -> Result<Self, Code>;

    /// Continues what was under way when the broker ended. This runs after the state is loaded, and before the tasks that have waited.
    fn on_loaded(shard: &mut ShardContext<'_, Self>);

    /// Ends what is under way, since the topic was deleted or there was an election. This is the last task, and it can store nothing.
    fn on_unloaded(shard: &mut ShardContext<'_, Self>);

    /// Runs at the time that [`ShardContext::set_timer`] was given.
    fn on_timer(shard: &mut ShardContext<'_, Self>);
}

/// A task for the state. It gets an error if the state cannot be loaded, or the coordinator has resigned.
type Task<S> = Box<dyn FnOnce(Result<&mut ShardContext<'_, S>, Code>) + Send>;

pub(crate) struct CoordinatorPartition<S: CoordinatorShard> {
    topic: Arc<Topic>,
    index: i32,
    context: Weak<Context>,
    /// In a cluster: whether this broker led the partition when this was made. It is an error after the coordinator has resigned, so that the
    /// log does not stay open.
    elected: Option<Mutex<Result<Leader, Code>>>,
    pub(crate) with: S::With,
    inbox: Mutex<Inbox<S>>,
}

struct Inbox<S: CoordinatorShard> {
    /// Empty while `phase` is there.
    events: VecDeque<Event<S>>,
    /// `None` while a thread handles events.
    phase: Option<Phase<S>>,
}

enum Event<S: CoordinatorShard> {
    Task(Task<S>),
    Loaded(Result<Box<Loaded<S>>, Code>),
    /// The topic is deleted, or there was an election.
    Resign,
}

enum Phase<S: CoordinatorShard> {
    Unloaded,
    /// With the tasks that wait until the state is loaded.
    Loading(Vec<Task<S>>),
    Loaded(Box<Loaded<S>>),
    /// No other phase follows.
    Resigned,
}

struct Loaded<S: CoordinatorShard> {
    log: ShardLog<S>,
    state: S,
}

impl<S: CoordinatorShard> CoordinatorPartition<S> {
    pub(crate) fn new(
        topic: &Arc<Topic>,
        index: i32,
        context: &Arc<Context>,
        with: S::With,
    ) -> Arc<CoordinatorPartition<S>> {
        let inbox = Inbox { events: VecDeque::new(), phase: Some(Phase::Unloaded) };
        let elected = context.elected(topic, index).map(Mutex::new);
        let (topic, context) = (Arc::clone(topic), Arc::downgrade(context));
        Arc::new(CoordinatorPartition {
            topic,
            index,
            context,
            elected,
            with,
            inbox: Mutex::new(inbox),
        })
    }

    /// Whether this broker is the coordinator, and has been since this was made.
    pub(crate) fn is_here(&self) -> bool {
        self.elected().is_none_or(|elected| elected.is_ok_and(|leader| leader.is_current()))
    }

    fn elected(&self) -> Option<Result<Leader, Code>> {
        self.elected.as_ref().map(|elected| elected.lock().clone())
    }

    /// Whether this can go on for this topic. If not, a new one takes its place.
    pub(super) fn is_valid_for(&self, topic: &Topic, context: &Context) -> bool {
        let is_elected = || context.elected(topic, self.index).is_some_and(|now| now.is_ok());
        self.topic.id == topic.id
            && match self.elected() {
                Some(Err(_)) => !is_elected(),
                _ => self.is_here(),
            }
    }

    /// Runs a task after all tasks that came before. The first task makes another thread load the partition. A task gets an error unless this
    /// broker is the coordinator.
    pub(crate) fn run(
        self: &Arc<Self>,
        task: impl FnOnce(Result<&mut ShardContext<'_, S>, Code>) + Send + 'static,
    ) {
        // The context exists until the last request has ended.
        let Some(context) = self.context.upgrade() else { return };
        let is_here = self.is_here();
        let mut inbox = self.inbox.lock();
        match inbox.phase.take_if(|phase| is_here && matches!(phase, Phase::Loaded(_))) {
            // No other task waits or runs.
            Some(Phase::Loaded(mut loaded)) => {
                drop(inbox);
                task(Ok(&mut self.shard_context(&context, &mut loaded)));
                self.work(&context, Phase::Loaded(loaded));
            }
            _ => self.post(&context, inbox, Event::Task(Box::new(task))),
        }
    }

    /// Goes on with work that an earlier task has begun, unless the coordinator has resigned. No request may wait for this task.
    pub(crate) fn resume(
        self: &Arc<Self>,
        task: impl FnOnce(&mut ShardContext<'_, S>) + Send + 'static,
    ) {
        self.run(|shard| shard.map(task).unwrap_or_default());
    }

    pub(super) fn topic_id(&self) -> loglane::Uuid {
        self.topic.id
    }

    /// How many partitions the topic has.
    pub(crate) fn count(&self) -> i32 {
        self.topic.count()
    }

    /// Whether the partition is loaded. While a thread handles events, this is true as well.
    pub(crate) fn is_loaded(&self) -> bool {
        matches!(self.inbox.lock().phase, None | Some(Phase::Loaded(_)))
    }

    /// Whether no task has had the partition loaded, or the last attempt has failed.
    pub(super) fn is_unloaded(&self) -> bool {
        matches!(self.inbox.lock().phase, Some(Phase::Unloaded))
    }

    /// Fails the tasks that wait until the partition is loaded, since the broker stops.
    pub(crate) fn stop(self: &Arc<Self>) {
        self.notify(Event::Loaded(Err(Code::CoordinatorNotAvailable)));
    }

    /// Ends what is under way, since the topic was deleted or there was an election.
    pub(crate) fn resign(self: &Arc<Self>) {
        self.notify(Event::Resign);
    }

    fn shard_context<'a>(
        self: &'a Arc<Self>,
        context: &'a Arc<Context>,
        loaded: &'a mut Loaded<S>,
    ) -> ShardContext<'a, S> {
        ShardContext { context, partition: self, log: &mut loaded.log, state: &mut loaded.state }
    }

    fn notify(self: &Arc<Self>, event: Event<S>) {
        if let Some(context) = self.context.upgrade() {
            self.post(&context, self.inbox.lock(), event);
        }
    }

    /// Adds an event to the queue, and handles the queue if no other thread does.
    fn post(
        self: &Arc<Self>,
        context: &Arc<Context>,
        mut inbox: MutexGuard<'_, Inbox<S>>,
        event: Event<S>,
    ) {
        inbox.events.push_back(event);
        let Some(phase) = inbox.phase.take() else { return };
        drop(inbox);
        self.work(context, phase);
    }

    /// Handles events until there are none.
    fn work(self: &Arc<Self>, context: &Arc<Context>, mut phase: Phase<S>) {
        loop {
            let mut inbox = self.inbox.lock();
            let Some(event) = inbox.events.pop_front() else {
                inbox.phase = Some(phase);
                return;
            };
            drop(inbox);
            // The replica learns of an election before the coordinator does.
            if !self.is_here() {
                phase = self.end(context, phase);
            }
            phase = self.handle(context, phase, event);
        }
    }

    fn handle(
        self: &Arc<Self>,
        context: &Arc<Context>,
        phase: Phase<S>,
        event: Event<S>,
    ) -> Phase<S> {
        match (phase, event) {
            (Phase::Loaded(mut loaded), Event::Task(task)) => {
                task(Ok(&mut self.shard_context(context, &mut loaded)));
                Phase::Loaded(loaded)
            }
            (Phase::Unloaded, Event::Task(task)) => {
                self.start_loading(context);
                Phase::Loading(vec![task])
            }
            (Phase::Loading(mut tasks), Event::Task(task)) => {
                tasks.push(task);
                Phase::Loading(tasks)
            }
            (Phase::Resigned, Event::Task(task)) => {
                task(Err(Code::NotCoordinator));
                Phase::Resigned
            }
            (Phase::Loading(tasks), Event::Loaded(Ok(mut loaded))) => {
                // The tasks that have waited come before those that `begin` adds.
                let mut inbox = self.inbox.lock();
                tasks.into_iter().rev().for_each(|task| inbox.events.push_front(Event::Task(task)));
                drop(inbox);
                S::on_loaded(&mut self.shard_context(context, &mut loaded));
                Phase::Loaded(loaded)
            }
            (Phase::Loading(tasks), Event::Loaded(Err(code))) => {
                tasks.into_iter().for_each(|task| task(Err(code)));
                // The next task causes another attempt.
                Phase::Unloaded
            }
            // Only after loading it is known what was under way.
            (Phase::Resigned, Event::Loaded(Ok(loaded))) => {
                self.end(context, Phase::Loaded(loaded))
            }
            (phase, Event::Resign) => self.end(context, phase),
            (phase, Event::Loaded(_)) => phase,
        }
    }

    /// Fails all requests that wait, and drops the state and the log.
    fn end(self: &Arc<Self>, context: &Arc<Context>, phase: Phase<S>) -> Phase<S> {
        if let Some(elected) = &self.elected {
            *elected.lock() = Err(Code::NotCoordinator);
        }
        match phase {
            Phase::Loading(tasks) => {
                tasks.into_iter().for_each(|task| task(Err(Code::NotCoordinator)));
            }
            Phase::Loaded(mut loaded) => {
                let mut shard = self.shard_context(context, &mut loaded);
                shard.fail_writes();
                S::on_unloaded(&mut shard);
            }
            Phase::Unloaded | Phase::Resigned => {}
        }
        Phase::Resigned
    }

    /// Has another thread read the partition to its end. The high watermark of a new leader lags, and acknowledged records may lie above it. So
    /// the reading begins when the whole log is committed.
    fn start_loading(self: &Arc<Self>, context: &Arc<Context>) {
        let (this, context) = (Arc::clone(self), Arc::clone(context));
        let read = move |committed: Result<(), Code>| {
            Arc::clone(&context.disk).read(move || {
                let loaded = committed.and_then(|()| this.load(&context)).map_err(coordinator_code);
                this.post(&context, this.inbox.lock(), Event::Loaded(loaded));
            });
        };
        match self.elected() {
            Some(Ok(leader)) if leader.log().high_watermark() < leader.log().log_end_offset() => {
                leader.commit(leader.log().log_end_offset(), read)
            }
            _ => read(Ok(())),
        }
    }

    fn load(&self, context: &Context) -> Result<Box<Loaded<S>>, Code> {
        let alone = || context.replicas.find(&self.topic, self.index).and_then(Leader::of);
        let leader = self.elected().unwrap_or_else(alone)?;
        let state = S::load(context, leader.log())?;
        Ok(Box::new(Loaded { log: ShardLog::new(leader), state }))
    }
}
