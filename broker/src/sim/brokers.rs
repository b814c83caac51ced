//! Real brokers on simulated machines: their start, their event loop, and the supervisor that starts them again.

#![forbid(unsafe_code)]

use super::checker::Watched;
use super::network::{CONTROLLERS, PORT, Received, SERVER};
use super::process::Process;
use super::scheduler::{Key, notify, wait};
use super::{World, ms, world};
use crate::broker::Broker;
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::host::{Host, Run};
use crate::net::{Outbox, Shared, simulated};
use crate::{Options, Properties, Server};
use loglane::simulation::Machine;
use loglane::{Engine, EngineOptions, topic_id_text};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(super) const DIR: &str = "/simulated/data";
pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWNsdXN0ZQ";
pub(super) const CAPACITY: u64 = 1 << 40;
/// A supervisor starts a broker that has stopped by itself after this time.
const RESTART_BACKOFF: Duration = Duration::from_millis(700);

/// Everything happens sooner than by default, so that a life of some seconds has it all.
const SETTINGS: &str = "process.roles=broker
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
broker.heartbeat.interval.ms=400
replica.lag.time.max.ms=2500
auto.create.topics.enable=false
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
share.coordinator.state.topic.num.partitions=1
group.share.min.record.lock.duration.ms=1000
group.share.record.lock.duration.ms=2000
group.share.delivery.count.limit=10
";
const ENGINE_SETTINGS: [(&str, &str); 9] = [
    ("partition_idle_ms", "1000"),
    ("reserve_bytes", "65536"),
    ("replay_bytes_max", "1048576"),
    ("checkpoint_interval_ms", "2000"),
    ("retention_check_interval_ms", "1500"),
    ("compaction_interval_ms", "1500"),
    ("compaction_memory_bytes", "1048576"),
    ("file_delete_delay_ms", "500"),
    ("scrub_interval_ms", "20000"),
];

/// The machine of a broker.
pub(super) struct Node {
    pub(super) machine: Machine,
    /// The process that runs now.
    pub(super) process: Option<Rc<Process>>,
    gives_up: Arc<AtomicBool>,
    /// The engine, while the broker serves clients.
    pub(super) engine: Option<Arc<Engine>>,
    /// Where each log ended when the broker started. A process that was killed has left that in the page cache.
    pub(super) recovered: BTreeMap<String, i64>,
    /// The supervisor starts no process before this time.
    pub(super) down_until: Duration,
    /// The broker is to make a controlled shutdown.
    pub(super) is_stopping: bool,
}

impl Node {
    /// A new machine, with a directory as `kafka-storage.sh format` leaves it.
    pub(super) fn format(world: &World, node: usize) -> Node {
        let machine = Machine::new(world.below(u64::MAX), Path::new(DIR));
        let directory = topic_id_text(world.random_id());
        let meta = format!(
            "version=1\ncluster.id={CLUSTER_ID}\nnode.id={node}\ndirectory.id={directory}\n"
        );
        machine.put(&Path::new(DIR).join("meta.properties"), meta.as_bytes());
        machine.set_capacity(CAPACITY);
        let (process, gives_up, engine, recovered, down_until, is_stopping) = Default::default();
        Node { machine, process, gives_up, engine, recovered, down_until, is_stopping }
    }
}

impl World {
    pub(super) fn node<T>(&self, node: usize, with: impl FnOnce(&mut Node) -> T) -> T {
        with(&mut self.nodes.borrow_mut()[node - 1])
    }

    /// Kills a broker, or cuts the power of its machine.
    pub(super) fn crash(&self, node: usize, is_power_cut: bool, downtime: Duration) {
        let engine = self.node(node, |it| {
            if let Some(process) = it.process.take() {
                process.kill();
            }
            it.gives_up.store(true, Ordering::Relaxed);
            it.machine.crash(is_power_cut || it.machine.is_dead());
            (it.down_until, it.is_stopping) = (it.down_until.max(self.now.get() + downtime), false);
            it.engine.take()
        });
        drop(engine);
        self.network.borrow_mut().is_dark[node] |= is_power_cut;
        if !is_power_cut {
            self.reset_connections(node);
        }
        notify(Key::Supervisor(node));
    }
}

/// Keeps a broker running until the end of the life.
pub(super) fn supervise(node: usize) {
    let world = world();
    while !world.is_over.get() {
        let (process, has_lost_power, down_until) =
            world.node(node, |it| (it.process.clone(), it.machine.is_dead(), it.down_until));
        if has_lost_power {
            world.crash(node, true, ms(world.below(3_000)));
        } else if process.is_some() || down_until > world.now.get() {
            wait(Key::Supervisor(node), Some(ms(250)));
        } else {
            world.network.borrow_mut().is_dark[node] = false;
            world.reset_connections(node);
            let process = Process::new(node, Some(&world.node(node, |it| it.machine.clone())));
            let gives_up = Arc::<AtomicBool>::default();
            world.node(node, |it| {
                (it.process, it.gives_up) = (Some(Rc::clone(&process)), Arc::clone(&gives_up));
                it.is_stopping = false;
            });
            world.spawn(&process, "main", move || main(node, gives_up));
        }
    }
    world.crash(node, false, Duration::ZERO);
}

/// Does what `loglane serve` does.
fn main(node: usize, gives_up: Arc<AtomicBool>) {
    let (world, process) = (world(), world().process());
    let stopped = Server::start_on(&SimHost, options(&process, gives_up)).and_then(|server| {
        if !process.is_dead() {
            let engine = Arc::clone(&server.broker().engine);
            let names = engine.partition_names().into_iter();
            let logs =
                names.filter_map(|name| engine.partition(name.topic(), name.partition()).ok());
            let ends = logs.map(|log| (log.name().to_string(), log.log_end_offset().0)).collect();
            world.node(node, |it| (it.engine, it.recovered) = (Some(engine), ends));
        }
        while server.is_running() && (process.is_dead() || !world.node(node, |it| it.is_stopping)) {
            wait(Key::Supervisor(node), Some(ms(250)));
        }
        server.stop()
    });
    let why = stopped.err().map(|error| error.to_string());
    tracing::info!(?why, "the process ends");
    if let Some(why) = why.filter(|why| why.contains("panicked")) {
        world.violate(format!("broker {node}: {why}"));
    }
    if !process.is_dead() {
        world.crash(node, false, RESTART_BACKOFF);
    }
}

fn options(process: &Process, gives_up: Arc<AtomicBool>) -> Options {
    let (node, port) = (process.node, PORT + process.node);
    let controllers = CONTROLLERS.map(|node| format!("127.0.0.1:{}", PORT + node)).join(",");
    let file = format!(
        "{SETTINGS}node.id={node}\nlog.dirs={DIR}\nlisteners=PLAINTEXT://127.0.0.1:{port}\ncontroller.quorum.bootstrap.servers={controllers}\n"
    );
    let (mut properties, mut options) = (Properties::default(), Options::new(DIR));
    properties.read(file.as_bytes()).unwrap();
    assert_eq!(properties.apply(&mut options).unwrap().unknown, [""; 0]);
    (options.threads, options.gives_up) = (1, Some(gives_up));
    options.clock = process.storage.as_ref().map(|storage| storage.machine.clock());
    options
}

struct SimHost;

impl Host for SimHost {
    type Listener = ();
    const SERVES_COMMANDS: bool = false;

    fn open_engine(&self, _: &Path, options: EngineOptions) -> loglane::Result<Engine> {
        let mut settings = ENGINE_SETTINGS.iter();
        let options = settings.try_fold(options, |options, (name, value)| options.set(name, value));
        let process = world().process();
        let storage = process.storage.as_ref().unwrap();
        let direct_writes = if world().one_in(4) { "on" } else { "auto" };
        let options = options.and_then(|options| options.set("direct_writes", direct_writes));
        storage.machine.open(Arc::clone(&storage.disk), options.unwrap())
    }

    fn listen(&self, address: SocketAddr) -> Result<((), SocketAddr), Error> {
        let process = world().process();
        if !process.is_dead() {
            world().network.borrow_mut().listeners[process.node] = Some(Rc::clone(&process));
        }
        Ok(((), address))
    }

    fn event_loop(
        &self,
        _: usize,
        outbox: &Arc<Outbox>,
        shared: &Arc<Shared<Broker>>,
        mut listeners: Vec<((), Arc<Endpoint>)>,
    ) -> io::Result<Run> {
        let ((), endpoint) = listeners.remove(0);
        world().process().loops.replace(Some(Arc::clone(&shared.loops)));
        let (outbox, shared) = (Arc::clone(outbox), Arc::clone(shared));
        Ok(Box::new(move || event_loop(&outbox, &shared, &endpoint)))
    }
}

/// Hands requests to the real handlers, runs the engine, and has the invariants checked before any response leaves.
fn event_loop(
    outbox: &Arc<Outbox>,
    shared: &Shared<Broker>,
    endpoint: &Arc<Endpoint>,
) -> io::Result<()> {
    let (world, process) = (world(), world().process());
    let machine = &process.storage.as_ref().unwrap().machine;
    let mut connections = simulated::Connections::new(&shared.handler, outbox);
    let mut watched = Watched::new(process.node);
    while !shared.loops.is_over() {
        if process.is_dead() {
            return Err(io::Error::other("the process was killed"));
        }
        let is_serving = world.node(process.node, |it| it.engine.is_some());
        if is_serving {
            process.backlog.take().into_iter().for_each(|id| connections.accept(id, endpoint));
        }
        let preemptions = world.tasks.switches.get();
        for id in connections.idle() {
            match world.receive(id, SERVER) {
                Received::Message(request) => connections.handle(id, request.slice(4..)),
                Received::Closed => connections.remove(id),
                Received::Nothing(_) => {}
            }
        }
        // Retention may delete a record as soon as it is committed.
        let mut check = || is_serving.then(|| watched.check(&world, &shared.engine));
        check();
        let mut timeout = machine.step(&shared.engine);
        let responses = connections.deliver();
        check();
        for (id, response) in responses {
            match response {
                Some(response) => world.send(id, SERVER, response),
                None => world.close(id, SERVER),
            }
        }
        let arrivals = connections.idle().into_iter().filter_map(|id| world.next_arrival(id));
        timeout = arrivals.fold(timeout, Duration::min);
        // What other tasks have done during this round has woken nobody.
        if connections.has_worked() || world.tasks.switches.get() != preemptions {
            timeout = Duration::ZERO;
        }
        process.was_in_loop.set(true);
        wait(Key::Loop(process.id), Some(timeout));
    }
    Ok(())
}
