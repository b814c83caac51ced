//! Runs the threads of all simulated processes as coroutines on one real thread. The seed decides which one is next, and time moves only
//! when all of them wait.

#![forbid(unsafe_code)]

use super::process::Process;
use super::{World, world};
use crate::runtime::{SIMULATED, Scheduler, Thread};
use generator::{Generator, Gn};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

/// The size of a coroutine's stack in words. Only the pages that it touches take memory.
const STACK_WORDS: usize = 1 << 17;
/// Tasks that take this many turns while no time passes are in a loop.
const SPINS_MAX: u32 = 200_000;

type Coroutine = Generator<'static, (), ()>;

thread_local! {
    /// Coroutines that have ended, whose stacks the next ones use.
    static STACKS: RefCell<Vec<Coroutine>> = const { RefCell::new(Vec::new()) };
}

/// What a task can wait for. Condition variables use their addresses, which are far above these numbers.
#[derive(Clone, Copy)]
pub(super) enum Key {
    /// Nobody notifies this one.
    Time,
    Task(usize),
    /// The event loop of a process.
    Loop(usize),
    Connection(usize),
    /// The metadata log has grown.
    Metadata,
    /// The supervisor of a broker has something to do.
    Supervisor(usize),
}

impl Key {
    fn number(self) -> usize {
        match self {
            Key::Time => 0,
            Key::Metadata => 1,
            Key::Task(task) => 2 + 8 * task,
            Key::Loop(process) => 3 + 8 * process,
            Key::Connection(connection) => 4 + 8 * connection,
            Key::Supervisor(node) => 5 + 8 * node,
        }
    }
}

struct Task {
    name: String,
    process: Rc<Process>,
    /// `None` while it runs, and when it has ended.
    coroutine: Option<Coroutine>,
    has_ended: bool,
    /// What it waits for, and until when.
    waits: Option<(usize, Option<Duration>)>,
    has_timed_out: bool,
    locks: i32,
}

#[derive(Default)]
pub(super) struct Tasks {
    all: RefCell<Vec<Task>>,
    ready: RefCell<Vec<usize>>,
    by_key: RefCell<BTreeSet<(usize, usize)>>,
    by_deadline: RefCell<BTreeSet<(Duration, usize)>>,
    current: Cell<usize>,
    /// How many locks the running task holds.
    locks: Cell<i32>,
    pub(super) switches: Cell<u64>,
}

struct TaskHandle(usize);

impl Thread for TaskHandle {
    fn join(self: Box<Self>) {
        while !self.is_finished() && world().tasks.current.get() != self.0 {
            wait(Key::Task(self.0), None);
        }
    }

    fn is_finished(&self) -> bool {
        world().tasks.all.borrow()[self.0].has_ended
    }
}

pub(super) fn wait(key: Key, timeout: Option<Duration>) -> bool {
    world().wait(key.number(), timeout)
}

pub(super) fn notify(key: Key) {
    world().notify(key.number());
}

pub(super) fn sleep(time: Duration) {
    wait(Key::Time, Some(time));
}

#[expect(deprecated, reason = "the other way needs a handle in every function that may wait")]
fn switch() {
    generator::yield_with(());
}

impl World {
    pub(super) fn spawn(
        &self,
        process: &Rc<Process>,
        name: &str,
        run: impl FnOnce() + Send + 'static,
    ) -> Box<dyn Thread> {
        let coroutine = match STACKS.with_borrow_mut(Vec::pop) {
            Some(mut coroutine) => {
                coroutine.init_code(run);
                coroutine
            }
            None => Gn::new_opt(STACK_WORDS, run),
        };
        let mut all = self.tasks.all.borrow_mut();
        self.tasks.ready.borrow_mut().push(all.len());
        all.push(Task {
            name: name.to_owned(),
            process: Rc::clone(process),
            coroutine: Some(coroutine),
            has_ended: false,
            waits: None,
            has_timed_out: false,
            locks: 0,
        });
        Box::new(TaskHandle(all.len() - 1))
    }

    /// The process of the running task.
    pub(super) fn process(&self) -> Rc<Process> {
        Rc::clone(&self.tasks.all.borrow()[self.tasks.current.get()].process)
    }

    /// Runs tasks until all have ended, or until an invariant is violated.
    pub(super) fn run_tasks(&self) {
        let mut spins = 0;
        while self.violation.borrow().is_none() {
            let ready = self.tasks.ready.borrow().len();
            if ready == 0 {
                let first = self.tasks.by_deadline.borrow().first().copied();
                let Some((deadline, _)) = first else { break };
                self.advance_to(deadline);
                spins = 0;
                continue;
            }
            let place = self.index(ready);
            let id = self.tasks.ready.borrow_mut().swap_remove(place);
            self.resume(id);
            spins += 1;
            if spins > SPINS_MAX {
                self.violate(format!("{} never waits", self.tasks.all.borrow()[id].name));
            }
        }
        let left = self.tasks_left();
        if !left.is_empty() {
            self.violate(format!("these threads wait for ever: {left:?}"));
        }
    }

    pub(super) fn tasks_left(&self) -> Vec<String> {
        let all = self.tasks.all.borrow();
        let left = all.iter().filter(|task| !task.has_ended);
        left.map(|task| format!("{} of node {}", task.name, task.process.node)).collect()
    }

    /// Drops the tasks. Those that have not ended are leaked, since their destructors would wait for each other.
    pub(super) fn drop_tasks(&self) {
        self.tasks.all.take().into_iter().for_each(|task| std::mem::forget(task.coroutine));
    }

    fn advance_to(&self, time: Duration) {
        self.now.set(self.now.get().max(time));
        loop {
            let first = self.tasks.by_deadline.borrow().first().copied();
            let Some((_, id)) = first.filter(|(due, _)| *due <= self.now.get()) else { return };
            self.wake(id, true);
        }
    }

    fn resume(&self, id: usize) {
        let tasks = &self.tasks;
        let process = Rc::clone(&tasks.all.borrow()[id].process);
        let paused_until = process.paused_until.get();
        if paused_until > self.now.get() {
            return self.park(id, Key::Time.number(), Some(paused_until));
        }
        let (mut coroutine, locks) = {
            let task = &mut tasks.all.borrow_mut()[id];
            (task.coroutine.take().unwrap(), task.locks)
        };
        tasks.current.set(id);
        tasks.locks.set(locks);
        tasks.switches.set(tasks.switches.get() + 1);
        process.set_clock(self.now.get());
        SIMULATED.set(Some(Rc::clone(&process) as _));
        // A task that panics has ended, and the panic goes on here.
        coroutine.resume();
        SIMULATED.set(None);
        if coroutine.is_done() {
            tasks.all.borrow_mut()[id].has_ended = true;
            STACKS.with_borrow_mut(|stacks| stacks.push(coroutine));
            self.notify(Key::Task(id).number());
        } else {
            let task = &mut tasks.all.borrow_mut()[id];
            (task.coroutine, task.locks) = (Some(coroutine), tasks.locks.get());
        }
        // A call that has waited for the disk has taken time.
        if let Some(clock) = process.clock().filter(|clock| *clock > self.now.get()) {
            self.advance_to(clock);
        }
        // The task may have handed something to its event loop or to its engine.
        if process.has_work_for_its_loop() {
            self.notify(Key::Loop(process.id).number());
        }
    }

    fn park(&self, id: usize, key: usize, deadline: Option<Duration>) {
        self.tasks.all.borrow_mut()[id].waits = Some((key, deadline));
        if key != Key::Time.number() {
            self.tasks.by_key.borrow_mut().insert((key, id));
        }
        self.tasks.by_deadline.borrow_mut().extend(deadline.map(|deadline| (deadline, id)));
    }

    /// Ends the waits of all threads of a process, as a spurious wakeup may.
    pub(super) fn wake_all(&self, process: usize) {
        let waits = |task: &Task| task.process.id == process && task.waits.is_some();
        let count = self.tasks.all.borrow().len();
        (0..count)
            .filter(|id| waits(&self.tasks.all.borrow()[*id]))
            .for_each(|id| self.wake(id, false));
    }

    fn wake(&self, id: usize, has_timed_out: bool) {
        let task = &mut self.tasks.all.borrow_mut()[id];
        let (key, deadline) = task.waits.take().unwrap();
        task.has_timed_out = has_timed_out;
        self.tasks.by_key.borrow_mut().remove(&(key, id));
        if let Some(deadline) = deadline {
            self.tasks.by_deadline.borrow_mut().remove(&(deadline, id));
        }
        self.tasks.ready.borrow_mut().push(id);
    }
}

impl Scheduler for World {
    fn before_lock(&self) {
        // A thread may be preempted between any two of its critical sections, and now and then it gets no core for a while.
        let may_switch = self.tasks.locks.get() == 0 && self.one_in(self.plan.preemption);
        if may_switch && !loglane::simulation::is_in_callback() && !std::thread::panicking() {
            let micros = if self.one_in(20) { self.below(30_000) } else { 0 };
            self.wait(Key::Time.number(), Some(Duration::from_micros(micros)));
        }
    }

    fn count_lock(&self, change: i32) {
        self.tasks.locks.set(self.tasks.locks.get() + change);
    }

    fn wait(&self, key: usize, timeout: Option<Duration>) -> bool {
        assert!(!loglane::simulation::is_in_callback(), "a callback of the engine blocks");
        let id = self.tasks.current.get();
        match timeout {
            Some(Duration::ZERO) => self.tasks.ready.borrow_mut().push(id),
            _ => self.park(id, key, timeout.and_then(|time| self.now.get().checked_add(time))),
        }
        switch();
        timeout == Some(Duration::ZERO) || self.tasks.all.borrow()[id].has_timed_out
    }

    fn notify(&self, key: usize) {
        loop {
            let next = self.tasks.by_key.borrow().range((key, 0)..).next().copied();
            let Some((_, id)) = next.filter(|(of, _)| *of == key) else { return };
            self.wake(id, false);
        }
    }
}
