//! A deterministic simulation of a cluster: three real brokers on simulated disks and a simulated network, under a test controller.
//! `make sim-cluster` runs many lives, and `SEED=n make sim-cluster` runs one again and prints the brokers' logs.
//!
//! | file | what |
//! |---|---|
//! | `life.rs`, `faults.rs` | what a seed chooses, the course of a life, and what goes wrong in it |
//! | `scheduler.rs`, `process.rs`, `network.rs` | threads, time, files and sockets |
//! | `brokers.rs` | starts the real brokers, and runs their event loops |
//! | `controller.rs`, `quorum.rs`, `election.rs` | the controller, by Kafka's rules |
//! | `checker.rs` | the invariants of replicas |
//! | `clients.rs`, `producers.rs`, `consumers.rs`, `shares.rs` | clients, and the invariants that they see |
//! | `trace.rs`, `tests.rs` | the log of a life; how many lives there are, and the planted bugs |

#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod brokers;
mod checker;
mod clients;
mod consumers;
mod controller;
mod election;
mod faults;
mod life;
mod network;
mod process;
mod producers;
mod quorum;
mod scheduler;
mod shares;
mod tests;
mod trace;

use clients::Phase;
use life::Plan;
use loglane::Uuid;
use loglane::simulation::Rng;
use loglane_protocol::StrBytes;
use network::{BROKERS, CLIENTS, NODES, Network};
use process::Process;
use quorum::Quorum;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The date at which a life begins, as the simulated machines have it: 2026-01-01.
const START_MS: i64 = 1_767_225_600_000;

thread_local! {
    static WORLD: RefCell<Option<Rc<World>>> = const { RefCell::new(None) };
}

/// Everything of one life. No task waits while it has borrowed a part of it.
struct World {
    plan: Plan,
    rng: RefCell<Rng>,
    start: Instant,
    now: Cell<Duration>,
    tasks: scheduler::Tasks,
    /// How many processes were started.
    processes: Cell<usize>,
    network: RefCell<Network>,
    nodes: RefCell<Vec<brokers::Node>>,
    quorum: RefCell<Quorum>,
    /// A broker gets no new metadata before this time.
    metadata_late_until: RefCell<[Duration; NODES]>,
    has_lost_data: Cell<bool>,
    phase: Cell<Phase>,
    is_over: Cell<bool>,
    histories: RefCell<checker::Histories>,
    transactions: RefCell<Vec<producers::Transaction>>,
    /// The records of transactions that consumers have handed to the application.
    delivered: RefCell<BTreeSet<String>>,
    /// A hash of every message with its time.
    trace: RefCell<DefaultHasher>,
    seen: RefCell<Seen>,
    violation: RefCell<Option<String>>,
}

/// What lives have done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Seen {
    faults: u64,
    elections: u64,
    acknowledged: u64,
    transactions: u64,
    commits: u64,
    accepted: u64,
    seconds: u64,
    switches: u64,
    trace: u64,
}

fn world() -> Rc<World> {
    WORLD.with_borrow(|world| world.clone().unwrap())
}

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Runs one life. The error is the first invariant that it has violated.
fn run(plan: Plan) -> Result<Seen, String> {
    let world = Rc::new(World {
        rng: RefCell::new(Rng::new(plan.seed)),
        plan,
        start: Instant::now(),
        now: Cell::default(),
        tasks: scheduler::Tasks::default(),
        processes: Cell::default(),
        network: RefCell::default(),
        nodes: RefCell::default(),
        quorum: RefCell::new(Quorum::new()),
        metadata_late_until: RefCell::default(),
        has_lost_data: Cell::default(),
        phase: Cell::new(Phase::Faults),
        is_over: Cell::default(),
        histories: RefCell::default(),
        transactions: RefCell::default(),
        delivered: RefCell::default(),
        trace: RefCell::default(),
        seen: RefCell::default(),
        violation: RefCell::default(),
    });
    WORLD.set(Some(Rc::clone(&world)));
    world.nodes.replace(BROKERS.map(|node| brokers::Node::format(&world, node)).into());
    world.quorum(|_| ());
    world.spawn(&Process::new(CLIENTS, None), "life", life::live);
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| world.run_tasks())) {
        world.violate(format!("a panic: {}", crate::threads::message(&*panic)));
    }
    crate::runtime::SIMULATED.set(None);
    // Processes know the world.
    world.drop_tasks();
    drop((world.network.take(), world.nodes.take()));
    let elections =
        world.quorum.borrow().partitions.iter().map(|one| one.leader_epoch as u64).sum();
    let (seconds, switches) = (world.now.get().as_secs(), world.tasks.switches.get());
    let seen = Seen {
        elections,
        seconds,
        switches,
        trace: world.trace.borrow().finish(),
        ..world.seen.take()
    };
    world.violation.take().map_or(Ok(seen), |what| Err(format!("{what}\n{:?}", world.plan)))
}

impl World {
    fn below(&self, end: u64) -> u64 {
        self.rng.borrow_mut().below(end)
    }

    fn index(&self, count: usize) -> usize {
        self.below(count as u64) as usize
    }

    fn one_in(&self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn random_id(&self) -> Uuid {
        let mut rng = self.rng.borrow_mut();
        Uuid::from_u64_pair(rng.bits(), rng.bits())
    }

    fn date_ms(&self) -> i64 {
        START_MS + self.now.get().as_millis() as i64
    }

    /// Has the controller do something, and commits it to the metadata log.
    fn quorum<T>(&self, change: impl FnOnce(&mut Quorum) -> T) -> T {
        let mut quorum = self.quorum.borrow_mut();
        let result = change(&mut quorum);
        quorum.commit();
        result
    }

    fn record(&self, event: &impl Hash) {
        event.hash(&mut *self.trace.borrow_mut());
    }

    /// Ends the life when the running task waits next.
    fn violate(&self, what: String) {
        self.violation
            .borrow_mut()
            .get_or_insert_with(|| format!("at {:.4} s: {what}", self.now.get().as_secs_f64()));
    }
}
