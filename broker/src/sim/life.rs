//! One life of a cluster: it starts, works under faults, has to recover when they end, and is checked from end to end.

#![forbid(unsafe_code)]

use super::brokers::{CAPACITY, supervise};
use super::clients::{
    COMPACTED, EXPIRING, PLAIN, Phase, RETENTION_MS, SHORT_SEGMENTS, TRANSACTIONAL,
};
use super::faults::{DURATION_MAX, FAULTS, Fault};
use super::network::{BROKERS, CLIENTS, CONTROLLERS};
use super::process::Process;
use super::scheduler::sleep;
use super::{World, consumers, ms, producers, shares, world};
use crate::runtime::JoinHandle;
use loglane::simulation::Rng;
use loglane_protocol::messages::BrokerId;
use std::time::Duration;

/// The cluster has this long for each step of its recovery.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(45);

/// What clients do, beside a producer and a consumer of one plain partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Workload {
    Compaction,
    Retention,
    Transactions,
    Group,
    ShareGroup,
    EndOffsets,
}

/// What a seed chooses for a life. Each one has only some of the faults and workloads, so that rare ones get many turns.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) faults: Vec<Fault>,
    pub(super) workloads: Vec<Workload>,
    pub(super) fault_count: u64,
    pub(super) fault_interval_ms: u64,
    pub(super) think_ms: u64,
    pub(super) latency_micros: u64,
    /// A thread is preempted at one of so many locks.
    pub(super) preemption: u64,
    /// The one broker whose disk may lose data. With `min.insync.replicas=2` the cluster promises to survive that.
    pub(super) victim: usize,
    /// When the other faults end, the victim's disk stays full, and writers have to succeed all the same.
    pub(super) stays_full: bool,
}

impl Plan {
    pub(super) fn random(seed: u64) -> Plan {
        use Workload::*;
        let mut rng = Rng::new(!seed);
        let kinds = 1 + rng.below(7);
        let faults: Vec<Fault> =
            (0..kinds).map(|_| FAULTS[rng.below(FAULTS.len() as u64) as usize]).collect();
        let workloads = [Compaction, Retention, Transactions, Group, ShareGroup, EndOffsets];
        Plan {
            seed,
            workloads: workloads.into_iter().filter(|_| rng.below(3) == 0).collect(),
            fault_count: 2 + rng.below(9),
            fault_interval_ms: [300, 1_000, 2_500][rng.below(3) as usize],
            think_ms: [150, 400, 800][rng.below(3) as usize],
            latency_micros: [200, 2_000, 20_000][rng.below(3) as usize],
            preemption: [5, 50, 1_000][rng.below(3) as usize],
            victim: BROKERS[rng.below(3) as usize],
            stays_full: rng.below(8) == 0,
            faults,
        }
    }
}

/// Clients with their names.
type Clients = Vec<(String, JoinHandle)>;

pub(super) fn live() {
    let world = world();
    for node in CONTROLLERS {
        world.network.borrow_mut().listeners[node] = Some(Process::new(node, None));
    }
    for node in BROKERS {
        world.spawn(&world.process(), "supervisor", move || supervise(node));
    }
    world.spawn(&world.process(), "sessions", || {
        while !super::world().is_over.get() {
            sleep(ms(250));
            super::world().quorum(|quorum| quorum.expire_sessions());
        }
    });
    if let Err(what) = world.work() {
        world.violate(what);
    }
    world.is_over.set(true);
    // Every thread of a broker has to end when it stops.
    if let Err(what) = world.until(|| {
        if world.tasks_left().len() == 1 {
            Ok(())
        } else {
            Err(format!("{:?} run", world.tasks_left()))
        }
    }) {
        world.violate(what);
    }
}

impl World {
    fn work(&self) -> Result<(), String> {
        let is_active = |node: &usize| self.quorum.borrow().is_active(BrokerId(*node as i32));
        self.until(|| {
            BROKERS.iter().all(is_active).then_some(()).ok_or("the brokers do not start".into())
        })?;
        let (writers, readers) = self.start_clients();
        sleep(ms(500));
        for _ in 0..self.plan.fault_count {
            sleep(ms(self.below(self.plan.fault_interval_ms)));
            self.inject(self.plan.faults[self.index(self.plan.faults.len())]);
        }
        sleep(ms(self.below(DURATION_MAX.as_millis() as u64)));
        let victim = || self.node(self.plan.victim, |it| it.machine.clone());
        // A partition with two replicas needs both.
        if self.plan.stays_full && !self.plan.faults.contains(&Fault::Reassignment) {
            // The other two can go on alone when they have all records.
            self.until(|| self.check_isrs())?;
            sleep(DURATION_MAX);
            tracing::info!(node = self.plan.victim, "fault: the disk stays full");
            victim().set_capacity(0);
            sleep(ms(3_000));
        }
        tracing::info!("no more faults come");
        self.phase.set(Phase::Healing);
        self.until(|| have_ended(&writers))?;
        victim().set_capacity(CAPACITY);
        self.until(|| self.check_converged())?;
        self.phase.set(Phase::Draining);
        self.until(|| have_ended(&readers))?;
        self.until(|| self.check_converged())?;
        self.check_all_replicas()?;
        consumers::check_transactions()
    }

    fn check_isrs(&self) -> Result<(), String> {
        let quorum = self.quorum.borrow();
        let short = quorum.partitions.iter().find(|state| state.isr.len() < BROKERS.len());
        short.map_or(Ok(()), |state| Err(state.to_string()))
    }

    /// Waits until a check passes.
    fn until(&self, check: impl Fn() -> Result<(), String>) -> Result<(), String> {
        let deadline = self.now.get() + RECOVERY_TIMEOUT;
        loop {
            match check() {
                Err(_) if self.now.get() < deadline => sleep(ms(200)),
                checked => {
                    return checked.map_err(|why| format!("the service has not returned: {why}"));
                }
            }
        }
    }

    /// Returns the writers and the readers.
    fn start_clients(&self) -> (Clients, Clients) {
        let process = Process::new(CLIENTS, None);
        let start = |name: String, run: Box<dyn FnOnce() + Send>| {
            let thread = self.spawn(&process, &name, run);
            (name, thread)
        };
        let has = |workload| self.plan.workloads.contains(&workload);
        let (mut writers, mut readers, retention_ms) =
            (Clients::new(), Clients::new(), RETENTION_MS.to_string());
        let topics = [
            (true, PLAIN, 1, ("cleanup.policy", "delete")),
            (has(Workload::Compaction), COMPACTED, 1, ("cleanup.policy", "compact")),
            (has(Workload::Retention), EXPIRING, 1, ("retention.ms", &*retention_ms)),
            (has(Workload::Transactions), TRANSACTIONAL, 2, ("cleanup.policy", "delete")),
        ];
        for (_, topic, count, setting) in topics.into_iter().filter(|(is_used, ..)| *is_used) {
            let settings = [&SHORT_SEGMENTS[..], &[setting]].concat();
            self.quorum(|quorum| quorum.create_topic(topic, count, &settings)).unwrap();
            let produce = move || {
                if topic == TRANSACTIONAL {
                    producers::transact()
                } else {
                    producers::produce(topic)
                }
            };
            writers.push(start(format!("the producer of {topic}"), Box::new(produce)));
            for index in 0..count {
                readers.push(start(
                    format!("the consumer of {topic}-{index}"),
                    Box::new(move || consumers::consume(topic, index)),
                ));
            }
        }
        if has(Workload::Group) {
            writers.push(start("the group's member".into(), Box::new(consumers::commit_offsets)));
        }
        if has(Workload::ShareGroup) {
            readers.push(start("the share group's member".into(), Box::new(shares::work)));
        }
        if has(Workload::EndOffsets) {
            readers
                .push(start("the client of ListOffsets".into(), Box::new(consumers::list_offsets)));
        }
        (writers, readers)
    }
}

fn have_ended(clients: &Clients) -> Result<(), String> {
    let waiting = clients.iter().find(|(_, thread)| !thread.is_finished());
    waiting.map_or(Ok(()), |(name, _)| {
        let partitions = world()
            .quorum
            .borrow()
            .partitions
            .iter()
            .map(|one| format!("\n{one}"))
            .collect::<String>();
        Err(format!("{name} is not done{partitions}"))
    })
}
