//! Starts a broker and stops it (Kafka: `BrokerServer`).

#![forbid(unsafe_code)]

use crate::broker::Broker;
use crate::cluster::image::Policies;
use crate::cluster::{ClusterBroker, Replicas};
use crate::configs::{Defaults, OfGroups, Remembered, Start};
use crate::context::Context;
use crate::controller::{Controller, LocalController, RemoteController};
use crate::endpoint::{Endpoint, bind};
use crate::error::Error;
use crate::groups::Groups;
use crate::host::Host;
use crate::jobs::Jobs;
use crate::metadata::Takeover;
use crate::monitor::Monitor;
use crate::net::{ConnectionQuotas, Loops, Memory, ResponseMemory, Shared};
use crate::pool::Pool;
use crate::reconfiguration::Reconfiguration;
use crate::runtime::{JoinHandle, System};
use crate::security::Security;
use crate::shares::Shares;
use crate::threads::Threads;
use crate::tools::directory::{self, Answering};
use crate::topics::Topics;
use crate::transactions::Transactions;
use crate::{Options, certificates, coordinator, identity, recovery};
use loglane::io::{Clock, SystemClock};
use loglane::{Config, Engine, EngineOptions, HighWatermark};
use rustix::process::{Resource, getrlimit};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

/// A running broker. One that is dropped stops.
///
/// A panic in one of its threads is a fault in the program. It ends the broker and not the process: clients are disconnected,
/// [`Server::is_running`] is false, and [`Server::stop`] says why. Start another one to go on: what was acknowledged is on disk. A
/// process that has nothing else to do is better ended at once, as `loglane serve` does.
pub struct Server {
    broker: Arc<Broker>,
    loops: Arc<Loops>,
    threads: Vec<JoinHandle>,
    monitor: Option<Monitor>,
    /// For commands of the program that change groups.
    program: Option<Answering>,
}

impl Server {
    /// Opens the directory and listens. Clients are served when this returns.
    ///
    /// # Errors
    /// [`Error::Listen`]; [`Error::Engine`] if the directory cannot be opened; [`Error::Io`].
    pub fn start(options: Options) -> Result<Server, Error> {
        let provided = options.provided.clone();
        Server::start_on(&System, options).map_err(|error| provided.hidden(error))
    }

    pub(crate) fn start_on<H: Host>(host: &H, mut options: Options) -> Result<Server, Error> {
        let takeover =
            options.membership.is_none().then(|| Takeover::read(&options)).transpose()?;
        takeover.iter().for_each(|takeover| takeover.change(&mut options));
        let (mut sockets, mut endpoints) = (Vec::new(), Vec::new());
        for (number, listener) in options.listeners().into_iter().enumerate() {
            let (socket, endpoint) =
                Endpoint::open(&options, number, listener, |address| host.listen(address))?;
            let endpoint = Arc::new(endpoint);
            endpoints.push(Arc::clone(&endpoint));
            sockets.push((socket, endpoint));
        }
        let monitor = options.monitor.map(bind).transpose()?;
        let more_dirs = options.membership.as_ref().map_or(&[][..], |member| &member.more_dirs);
        let descriptors = Descriptors::of_process(options.threads * (1 + more_dirs.len()));
        let files = (descriptors.segments / (1 + more_dirs.len())).max(16);
        let clock = options.clock.clone().unwrap_or_else(|| Arc::new(SystemClock::default()));
        let engine = open_engine(host, &options, &options.dir, &clock, files)?;
        let mut engines = vec![Arc::clone(&engine)];
        for dir in more_dirs {
            engines.push(open_engine(host, &options, dir, &clock, files)?);
        }
        if let Some(cluster) = &options.formats_for {
            let member = options.joins_cluster().then_some(options.node_id);
            for empty in engines.iter().filter(|engine| engine.partition_names().is_empty()) {
                identity::format(empty.dir(), cluster, member)?;
            }
        }
        let cluster_id = identity::cluster_id(&options.dir)?;
        let defaults = match takeover {
            Some(takeover) => {
                let defaults = takeover.apply(&options, &engine, &cluster_id)?;
                directory::bring_groups_in_line(&engine, &options);
                Some(defaults)
            }
            None => {
                options.topic_defaults = defaults_of_member(&options, &engines)?;
                None
            }
        };
        let loops = Arc::new(Loops::new(
            options.threads,
            &ResponseMemory::new(options.requests_bytes_max),
        )?);
        let threads = {
            let loops = Arc::clone(&loops);
            Threads::new(move |why| loops.fail(why))
        };
        // The controllers of a cluster decide who its users are, and what they may do.
        let own = options.membership.is_none().then_some(&*options.dir);
        let security =
            Arc::new(Security::new(own, &options.security, options.listeners(), &threads)?);
        let group_settings = Arc::new(OfGroups::open(own)?);
        let quotas = ConnectionQuotas::new(&options, descriptors.clients, &loops)?;
        let reconfiguration = Reconfiguration::new(&options, &endpoints, &quotas)?;
        let told = {
            let (security, group_settings) = (Arc::clone(&security), Arc::clone(&group_settings));
            let (reconfiguration, id) = (Arc::clone(&reconfiguration), options.node_id);
            move |policies: &Policies| {
                policies.take_effect(&security, &group_settings);
                reconfiguration.apply(policies.of_broker(id));
            }
        };
        let disk = Arc::new(Pool::new(&threads));
        let member = ClusterBroker::join(
            (&options, &reconfiguration),
            &engines,
            &endpoints,
            (&threads, &disk),
            told,
        )?;
        let member = member.map(Arc::new);
        let image = member.as_ref().map_or_else(Arc::default, |member| Arc::clone(&member.image));
        let replicas = match &member {
            Some(member) => Arc::clone(&member.replicas),
            None => Replicas::sole(&engine, options.node_id, &image, &disk),
        };
        let topics = Topics(image);
        let job = |name| Jobs::new(&threads, name).map(Arc::new);
        let (jobs, timers, admin) =
            (job("loglane-jobs")?, job("loglane-timers")?, job("loglane-admin")?);
        let (controller, local): (Arc<dyn Controller>, _) = match &member {
            Some(member) => {
                (Arc::new(RemoteController::new(member, (&options, &reconfiguration), &jobs)), None)
            }
            None => {
                reconfiguration.apply(Remembered::read(&options.dir)?.changed());
                let local = LocalController::open(
                    (&options, &reconfiguration, defaults.unwrap_or_default()),
                    &endpoints,
                    (&engine, &topics, &replicas),
                    (&security, &group_settings),
                    &clock,
                    [&jobs, &admin],
                )?;
                coordinator::complete_settings(&engine, &topics);
                (Arc::clone(&local) as _, Some(local))
            }
        };
        reconfiguration.check_trust()?;
        let memory = Memory::new(options.requests_bytes_max);
        let context = Arc::new(Context {
            options,
            engine,
            topics,
            replicas,
            controller,
            member,
            group_settings,
            clock,
            jobs,
            disk,
            timers,
        });
        let groups = Groups::new(&context);
        groups.start();
        let transactions = Transactions::new(&context, &groups);
        let address = endpoints.first().map(|first| format!("{}:{}", first.host, first.port));
        let shares = Shares::new(&context);
        let program = address.filter(|_| H::SERVES_COMMANDS);
        let program = program.and_then(|address| {
            let why = "`loglane groups` cannot change groups while this broker runs";
            Answering::start(&groups, &shares, address, &threads)
                .inspect_err(|error| tracing::warn!(%error, "{why}"))
                .ok()
        });
        let broker = Arc::new(Broker {
            shares,
            context,
            groups,
            transactions,
            admin,
            security,
            cluster_id,
            endpoints,
            reconfiguration,
        });
        if let Some(local) = local {
            let broker = Arc::downgrade(&broker);
            local.on_deletion(move |name| {
                broker.upgrade().iter().for_each(|one| one.topic_deleted(name))
            });
        }
        let mut server = Server { broker, loops, threads: Vec::new(), monitor: None, program };
        let shared = Arc::new(Shared {
            handler: Arc::clone(&server.broker),
            engine: Arc::clone(&server.broker.engine),
            timers: Arc::clone(&server.broker.timers),
            loops: Arc::clone(&server.loops),
            memory,
            quotas,
            request_bytes_max: server.broker.options.request_bytes_max,
            idle_max: server.broker.options.connections_idle_max,
        });
        for (number, outbox) in server.loops.outboxes.iter().enumerate() {
            let listeners = std::mem::take(&mut sockets);
            let event_loop = host.event_loop(number, outbox, &shared, listeners)?;
            let loops = Arc::clone(&server.loops);
            let run = move || {
                if let Err(error) = event_loop() {
                    loops.fail(error.to_string());
                }
            };
            server.threads.push(threads.start(&format!("loglane-serve-{number}"), run)?);
        }
        server.broker.transactions.start();
        recovery::watch(&server.broker);
        certificates::watch(&server.broker);
        if let Some(listener) = monitor {
            server.monitor =
                Some(Monitor::start(listener, &server.broker, &server.loops, &threads)?);
        }
        if let Some(member) = &server.broker.member {
            let broker = Arc::clone(&server.broker);
            member.serve(&server.broker.timers, move |deleted| broker.follow_cluster(deleted))?;
        }
        shared.quotas.open();
        Ok(server)
    }

    /// Where metrics and the page are, if they are anywhere.
    #[must_use]
    pub fn monitor_address(&self) -> Option<SocketAddr> {
        self.monitor.as_ref().map(Monitor::address)
    }

    /// Where it listens. With several listeners this is the first.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.broker.endpoints.first().map_or(self.broker.options.listen, |first| first.address)
    }

    /// Where it listens, and Kafka's name for how each address is secured.
    #[must_use]
    pub fn listeners(&self) -> Vec<(SocketAddr, &'static str)> {
        let endpoints = self.broker.endpoints.iter();
        endpoints.map(|endpoint| (endpoint.address, endpoint.listener.protocol())).collect()
    }

    /// Reads all certificates and keys again. The broker also does that by itself, within a second after their files have changed.
    pub fn reload_certificates(&self) {
        self.broker.reconfiguration.reload_certificates(true);
    }

    /// False when it has stopped by itself, after an error that is in the log.
    #[must_use]
    pub fn is_running(&self) -> bool {
        !self.loops.is_over()
    }

    /// Ends all connections and closes the directory, so that the next start need not recover it.
    ///
    /// # Errors
    /// [`Error::Fault`] if it had ended by itself, [`Error::Engine`] if not everything could be written.
    pub fn stop(mut self) -> Result<(), Error> {
        self.end()
    }

    #[cfg(test)]
    pub(crate) fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    fn end(&mut self) -> Result<(), Error> {
        let member = self.broker.member.clone();
        if let Some(member) = member.as_ref().filter(|_| self.is_running()) {
            // Clients are served until the controllers have told them of other brokers.
            member.leave();
        }
        (self.monitor, self.program) = (None, None);
        self.loops.end();
        for thread in self.threads.drain(..) {
            thread.join();
        }
        if let Some(member) = member {
            member.end();
        }
        self.broker.security.logins.end();
        self.broker.disk.end();
        self.broker.replicas.stop_opening();
        self.broker.groups.stop();
        self.broker.transactions.stop();
        self.broker.shares.persister.stop();
        self.broker.jobs.end();
        self.broker.admin.end();
        self.broker.timers.end();
        let dirs = self.broker.replicas.dirs.iter();
        let closed = dirs.map(|dir| dir.engine.shut_down()).fold(Ok(()), Result::and);
        match self.loops.fault() {
            Some(why) => Err(Error::Fault(why.to_owned())),
            None => Ok(closed?),
        }
    }
}

/// How many descriptors of the process are for what, so that clients leave some to partitions.
struct Descriptors {
    clients: usize,
    /// For segments that are read, and as many for those that have something to be synced.
    segments: usize,
}

impl Descriptors {
    fn of_process(threads: usize) -> Descriptors {
        let limit = getrlimit(Resource::Nofile).current;
        let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(1 << 20);
        // Journals, rings and epolls of each thread, and what the program has open anyway.
        let others = 32 + 8 * threads;
        let segments = (limit / 4).max(16);
        Descriptors { clients: limit.saturating_sub(2 * segments + others).max(16), segments }
    }
}

/// The defaults of a member's topics, with the topics of each directory that keep their records.
fn defaults_of_member(options: &Options, engines: &[Arc<Engine>]) -> Result<Defaults, Error> {
    let more = options.membership.iter().flat_map(|member| &member.more_dirs);
    let mut defaults = options.topic_defaults.clone();
    for (dir, engine) in std::iter::once(&options.dir).chain(more).zip(engines) {
        Start::of(dir)?.finish(options, dir, engine, &mut defaults)?;
    }
    Ok(defaults)
}

/// Opens a directory. The event loops run the engine of the first one, and any other engine has threads of its own.
fn open_engine(
    host: &impl Host,
    options: &Options,
    dir: &Path,
    clock: &Arc<dyn Clock>,
    files: usize,
) -> Result<Arc<Engine>, Error> {
    let mut config = Config::new(dir);
    config.host_driven = dir == options.dir;
    // Half of what a produced byte costs is the socket's, which other loops can take over. Fewer journals flush the disk less often.
    config.shards = options.threads.div_ceil(2);
    config.inflight_bytes_max *= 2;
    config.mailbox_requests_max *= 2;
    config.open_files_max = Some(files);
    config.clock = Arc::clone(clock);
    config.scrub_bytes_per_s = options.scrub_bytes_per_s();
    // Consumers see what is committed.
    config.partition.high_watermark = HighWatermark::SetByHost;
    // The threads that poll serve clients.
    let engine = engine_options(config, &options.topic_defaults)?.chores_thread(true);
    let engine = engine.cluster_member(options.membership.is_some());
    let mut asked = options.engine_settings.iter();
    let engine = asked.try_fold(engine, |engine, (name, value)| engine.set(name, value))?;
    Ok(Arc::new(host.open_engine(dir, engine)?))
}

/// The engine as a broker runs it: with Kafka's defaults where the engine has others.
pub(crate) fn engine_options(
    config: Config,
    defaults: &Defaults,
) -> loglane::Result<EngineOptions> {
    let options = EngineOptions::from(config).set("message.timestamp.after.max.ms", "3600000")?;
    // Stored settings may be out of date until Kafka's metadata is read.
    let options = options.cleanup_waits_for_defaults(true);
    defaults.of_topics().try_fold(options, |options, (name, value)| options.set(name, &value))
}

impl Drop for Server {
    fn drop(&mut self) {
        if !self.threads.is_empty()
            && let Err(error) = self.end()
        {
            tracing::error!(%error, "the broker stopped with an error");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{ErrorKind, Read, Write};
    use std::net::TcpStream;
    use std::sync::mpsc::channel;
    use std::time::{Duration, Instant};

    const LONG: Duration = Duration::from_secs(300);

    fn start(dir: &std::path::Path) -> Server {
        let mut options = Options::new(dir);
        options.listen.set_port(0);
        options.monitor = Some(options.listen);
        Server::start(options).unwrap()
    }

    fn connect(address: SocketAddr) -> TcpStream {
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(LONG)).unwrap();
        socket
    }

    #[test]
    fn a_panic_in_any_thread_ends_the_server_with_its_reason() {
        let dir = tempfile::tempdir().unwrap();
        let panics: [fn(&Server); 4] = [
            |server| server.loops.outboxes.last().unwrap().run(|| panic!("planned")),
            |server| server.broker.jobs.run(|| panic!("planned")),
            |server| server.broker.security.logins.run(|| panic!("planned")),
            // The engine catches it, since it happens in its callback.
            |server| {
                let soon = Duration::from_millis(1);
                let isolation = loglane::Isolation::HighWatermark;
                let woken = server.broker.engine.long_poll(&[], 1, soon, isolation);
                woken.unwrap().on_ready(|_| panic!("planned"));
            },
        ];
        for panic in panics {
            let server = start(dir.path());
            let mut client = connect(server.address());
            panic(&server);
            let began = Instant::now();
            while server.is_running() {
                assert!(began.elapsed() < LONG, "it goes on");
                std::thread::sleep(Duration::from_millis(5));
            }
            // One that was not accepted yet is reset.
            let end = client.read(&mut [0]).or_else(|error| match error.kind() {
                ErrorKind::ConnectionReset => Ok(0),
                _ => Err(error),
            });
            assert_eq!(end.unwrap(), 0, "a client would wait for ever");
            let why = server.stop().unwrap_err().to_string();
            assert!(why.contains("planned"), "{why}");
        }
        start(dir.path()).stop().unwrap();
    }

    #[test]
    fn groups_and_transactions_are_served_while_a_job_takes_long() {
        let dir = tempfile::tempdir().unwrap();
        let are_served = |server: &Server| {
            let (tell, told) = channel();
            let of_group = tell.clone();
            server.broker.groups.run("g", move |turn| of_group.send(turn.is_ok()).unwrap());
            let reply =
                Box::new(move |producer: Result<_, _>| tell.send(producer.is_ok()).unwrap());
            server.broker.transactions.initialise("id", 60_000, None, reply);
            (0..2).all(|_| told.recv_timeout(LONG).unwrap())
        };
        let server = start(dir.path());
        assert!(are_served(&server), "this makes their topics");
        server.stop().unwrap();

        let server = start(dir.path());
        let (go_on, waits) = channel::<()>();
        server.broker.jobs.run(move || waits.recv().unwrap());
        assert!(are_served(&server));
        go_on.send(()).unwrap();
        server.stop().unwrap();
    }

    #[test]
    fn a_request_in_a_queue_keeps_its_memory_when_its_client_has_left() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Options::new(dir.path());
        options.listen.set_port(0);
        options.requests_bytes_max = 100_000;
        let server = Server::start(options).unwrap();
        // A request that takes all memory. Its fields are zeros.
        let send = |key: u8, version: u8| {
            let mut request = [200_000_u32.to_be_bytes(), [0, key, 0, version]].concat();
            request.resize(200_004, 0);
            let mut socket = connect(server.address());
            socket.write_all(&request).unwrap();
            socket
        };
        let (describe_configs, api_versions) = (32, 18);
        let (go_on, waits) = channel::<()>();
        server.broker.jobs.run(move || waits.recv().unwrap());
        let mut first = send(describe_configs, 1);
        first.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(first.read(&mut [0]).unwrap(), 0, "the broker closes the connection too");
        std::thread::scope(|scope| {
            let second = scope.spawn(|| send(api_versions, 0).read(&mut [0]).unwrap());
            std::thread::sleep(Duration::from_millis(300));
            let has_waited = !second.is_finished();
            go_on.send(()).unwrap();
            assert_eq!((has_waited, second.join().unwrap()), (true, 1));
        });
        server.stop().unwrap();
    }

    #[test]
    fn a_query_is_dropped_when_its_client_has_left() {
        let dir = tempfile::tempdir().unwrap();
        let server = start(dir.path());
        let (go_on, waits) = channel::<()>();
        server.broker.jobs.run(move || waits.recv().unwrap());
        let describe_log_dirs = [0, 0, 0, 14, 0, 35, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        let [mut leaves, mut stays] = [(); 2].map(|()| connect(server.address()));
        leaves.write_all(&describe_log_dirs).unwrap();
        leaves.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(leaves.read(&mut [0]).unwrap(), 0, "the broker closes the connection too");
        stays.write_all(&describe_log_dirs).unwrap();
        go_on.send(()).unwrap();
        let mut size = [0; 4];
        stays.read_exact(&mut size).unwrap();
        let traffic = server.loops.outboxes.iter().map(|outbox| &outbox.traffic);
        assert_eq!(
            crate::net::Totals::of(traffic).sent_bytes,
            u64::from(u32::from_be_bytes(size)) + 4
        );
        server.stop().unwrap();
    }

    #[test]
    fn the_look_at_its_health_fails_while_an_event_loop_hangs() {
        let dir = tempfile::tempdir().unwrap();
        let server = start(dir.path());
        let status = || {
            let mut socket = connect(server.monitor_address().unwrap());
            socket.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
            let mut answer = String::new();
            socket.read_to_string(&mut answer).unwrap();
            answer.split(' ').nth(1).unwrap().to_owned()
        };
        for outbox in &server.loops.outboxes {
            let (go_on, waits) = channel::<()>();
            outbox.run(move || waits.recv().unwrap());
            assert_eq!(status(), "503");
            go_on.send(()).unwrap();
            let began = Instant::now();
            while status() != "200" {
                assert!(began.elapsed() < LONG, "it stays ill");
            }
        }
        server.stop().unwrap();
    }
}
