//! The broker as a member of an Apache Kafka cluster: the controllers are Kafka's, and decide (Kafka: `BrokerServer`). A single broker uses the
//! image and the replicas alone.
//!
//! ```text
//! controllers ─▶ log ─▶ image ─┬▶ api: what the cluster has
//!                              └▶ replicas: what this broker leads and follows ─▶ fetchers ─▶ other brokers
//!             ◀─ registration, lifecycle: this broker is there
//!             ◀─ forward ◀─ api: what clients want to change
//! ```
//!
//! | file | what |
//! |---|---|
//! | `node.rs` | which node of which cluster the directory is of |
//! | `dirs.rs`, `dir_assignments.rs` | the directories of `log.dirs`, and which replica is in which |
//! | `last_run.rs` | whether the directories have lost records since the last registration |
//! | `client.rs`, `connection.rs`, `stream.rs` | the client of another node, and its connection |
//! | `controllers.rs` | which controller is active, and how requests reach it |
//! | `metadata_fetcher/` | the metadata log, with its snapshots |
//! | `metadata_listener.rs` | who is told what the log says |
//! | `image.rs` | what all of its records come to |
//! | `registration.rs`, `lifecycle.rs` | the broker comes, stays and leaves |
//! | `inspect.rs` | reads the metadata without coming |
//! | `replicas/` | partitions that this broker has, and what it does with them |
//! | `fetchers/` | copies what other brokers lead |
//! | `txn_verification.rs` | asks the coordinators of transactions whether producers may write here |
//! | `markers.rs` | asks the leaders of partitions to end transactions |
//! | `sender.rs`, `replication.rs` | the threads that send requests to other nodes, and what they share with the fetchers |
//! | `throttle.rs` | limits of replication |
//! | `forward.rs` | requests that only the controller can answer |
//! | `running.rs`, `shutdown.rs` | the threads, and their end |

#![forbid(unsafe_code)]

mod client;
mod connection;
mod controllers;
mod dir_assignments;
mod dirs;
mod fetchers;
mod forward;
pub(crate) mod image;
mod inspect;
mod last_run;
mod lifecycle;
mod markers;
mod metadata_fetcher;
mod metadata_listener;
mod node;
mod registration;
mod replicas;
mod replication;
mod running;
mod sender;
mod shutdown;
mod stream;
#[cfg(test)]
mod tests;
mod throttle;
mod txn_verification;

pub(crate) use connection::{Address, ClientSecurity, Connection, NodeApiVersions};
pub(crate) use dirs::Dir;
pub(crate) use image::{Image, Published};
pub(crate) use inspect::inspect;
pub(crate) use markers::TxnMarkerRequest;
pub(crate) use metadata_listener::{Fault, MetadataListener};
pub(crate) use node::Node;
pub(crate) use registration::FEATURES;
pub(crate) use replicas::{AtDamage, LogEnd, Replica, Replicas, TxnProducer};
pub(crate) use sender::{BrokerClient, Lane, QueuedRequest};
pub(crate) use shutdown::Shutdown;
pub(crate) use txn_verification::VerifyRequest;

use crate::Options;
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::jobs::Jobs;
use crate::pool::Pool;
use crate::reconfiguration::Reconfiguration;
use crate::runtime;
use crate::threads::Threads;
use controllers::{ControllerChannel, Controllers};
use fetchers::Fetchers;
use forward::Forwarder;
use image::Policies;
use last_run::LastRun;
use lifecycle::{HeartbeatSender, Target};
use loglane::Engine;
use loglane::Uuid;
use loglane_protocol::Request;
use loglane_protocol::messages::{BrokerId, TopicName};
use metadata_fetcher::{Applied, MetadataFetcher};
use replication::Replication;
use running::{CHECK_CONTROLLERS, Running};
use sender::{InterBrokerSender, Unbatched};
use std::sync::Arc;
use std::time::Duration;
use throttle::Throttle;

/// Longest time until the controllers let a broker serve clients that has read the metadata.
const SERVE_TIME: Duration = Duration::from_secs(30);
/// A start looks this often whether what it waits for is there.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Longest time for the controllers to have other brokers lead what this one leads, when it leaves.
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

/// A registered broker. Its threads end with [`ClusterBroker::end`].
pub(crate) struct ClusterBroker {
    pub(crate) node: Arc<Node>,
    /// The partitions that this broker has.
    pub(crate) replicas: Arc<Replicas>,
    /// Sends requests to coordinators and leaders on other brokers.
    pub(crate) sender: InterBrokerSender,
    /// Asks the controller for leaders, which must not wait for the requests of clients.
    of_leaders: Arc<Forwarder>,
    /// Asks the controller what only it can answer.
    pub(crate) forwarder: Forwarder,
    fetchers: Arc<Fetchers>,
    last_run: LastRun,
    pub(crate) image: Arc<Published>,
    pub(crate) applied: Applied,
    controllers: Arc<Controllers>,
    running: Running,
}

impl ClusterBroker {
    /// Registers with the controllers, and reads the metadata. Returns when the broker can answer clients. `None` if the options name no
    /// cluster. `told` gets what administrators have set in the cluster.
    ///
    /// # Errors
    /// [`Error::Cluster`] if the cluster does not take the broker.
    pub(crate) fn join(
        (options, reconfiguration): (&Options, &Reconfiguration),
        engines: &[Arc<Engine>],
        endpoints: &[Arc<Endpoint>],
        (threads, disk): (&Threads, &Arc<Pool>),
        told: impl Fn(&Policies) + Send + 'static,
    ) -> Result<Option<ClusterBroker>, Error> {
        let Some(membership) = &options.membership else { return Ok(None) };
        let node = Arc::new(Node::read(&options.dir, options.node_id)?);
        let dirs = Dir::read_all(&node, engines, &reconfiguration.cordons)?;
        let end = Shutdown::new(options.gives_up.clone());
        let last_run = LastRun::recover(&dirs, &node, &end)?;
        let known = membership.controllers.clone();
        let [to_controllers, to_brokers] = [
            (&membership.outgoing, &reconfiguration.to_controllers),
            (&membership.to_brokers, &reconfiguration.to_brokers),
        ]
        .map(|(outgoing, tls)| ClientSecurity { tls: tls.clone(), login: outgoing.login.clone() });
        let controllers = Arc::new(Controllers::new(known, to_controllers, &end));
        // If the start fails, the drop ends its threads.
        let running = Running::new(threads, &end);
        let (image, follower) = image::new(told);
        let applied = Applied::new();
        // The fetcher does the same for a voter that has registered. One that the settings name may not have.
        let observer = if membership.voters.contains(&node.id) {
            Arc::new(node.anonymous())
        } else {
            Arc::clone(&node)
        };
        let log = MetadataFetcher::new(&observer, &controllers, follower, &applied);
        running.start("loglane-metadata", move || log.run())?;
        let mut line = ControllerChannel::new(&controllers);
        let request = registration::request(&node, membership, endpoints)
            .with_previous_broker_epoch(last_run.broker_epoch.unwrap_or(-1))
            .with_log_dirs(dirs.iter().map(|dir| dir.id).collect());
        let registered =
            registration::register(&mut line, &controllers, &node, membership, &request);
        let broker_epoch = registered.map_err(|error| running.reason().unwrap_or(error))?;
        for engine in engines {
            engine.join_cluster(&node.cluster, node.id, broker_epoch)?;
        }
        let heartbeats = HeartbeatSender {
            lifecycle: Arc::clone(&running.lifecycle),
            line,
            node: Arc::clone(&node),
            broker_epoch,
            applied: applied.clone(),
            cordons: dirs.iter().map(|dir| dir.id).zip(reconfiguration.cordons.clone()).collect(),
            interval: membership.heartbeat_interval,
            end: end.clone(),
        };
        running.start("loglane-heartbeats", move || heartbeats.run())?;
        if !running.lifecycle.wait(Target::CatchUp, membership.registration_timeout) {
            let why = "the broker is registered, but does not get the metadata of the cluster";
            return Err(running.reason().unwrap_or_else(|| Error::cluster(why, CHECK_CONTROLLERS)));
        }
        end.joined();
        let defaults = &options.topic_defaults;
        let replicas =
            Replicas::new(dirs, &node, broker_epoch, &image, defaults, membership.lag_max, disk);
        let replication = Arc::new(Replication {
            node: Arc::clone(&node),
            broker_epoch,
            image: Arc::clone(&image),
            listener: membership.broker_listener.clone(),
            security: to_brokers,
            throttle: Throttle::of_follower(node.id),
            end,
        });
        let fetchers = Fetchers::new(&replication, threads);
        let start = |name| Forwarder::start(name, &controllers, threads);
        let [(forwarder, one), (of_leaders, other)] =
            [start("loglane-forward")?, start("loglane-leaders")?];
        running.add(one);
        running.add(other);
        let member = ClusterBroker {
            node,
            replicas,
            sender: InterBrokerSender::new(&replication, threads),
            of_leaders: Arc::new(of_leaders),

            fetchers,
            last_run,
            image,
            applied,
            controllers,
            forwarder,
            running,
        };
        Ok(Some(member))
    }

    /// From now on replicas do what the metadata says. It is whole, so that what is missing there is not part of the cluster.
    fn give_roles(&self, changed: impl Fn(&[TopicName]) + Send + 'static) -> Result<(), Error> {
        let (replicas, fetchers) = (Arc::clone(&self.replicas), Arc::clone(&self.fetchers));
        let (asks, end) = (Arc::clone(&self.of_leaders), self.running.end.clone());
        let last_run = self.last_run.clone();
        self.running.start("loglane-replicas", move || {
            let controller = Arc::clone(&asks);
            let assign = move |request, asked| controller.ask_as_broker(request, |_| drop(asked));
            let ask = Box::new(move |request, then| asks.ask_as_broker(request, then));
            let mut before = Arc::<Image>::default();
            replicas.run(&fetchers, (ask, Box::new(assign)), last_run, &end, |image| {
                let before = std::mem::replace(&mut before, Arc::clone(image));
                changed(&before.topics.deleted_in(&image.topics));
            })
        })
    }

    /// Has the controllers tell clients of this broker, when its replicas have their roles. Returns when this broker tells them of itself, too.
    /// `changed` runs after each change of the metadata, and gets the topics that were deleted.
    pub(crate) fn serve(
        &self,
        timers: &Arc<Jobs>,
        changed: impl Fn(&[TopicName]) + Send + 'static,
    ) -> Result<(), Error> {
        self.replicas.keep_deadlines(timers);
        self.give_roles(changed)?;
        let Running { lifecycle, end, .. } = &self.running;
        while !self.replicas.has_applied_once() && !end.pause(POLL_INTERVAL) {}
        let until = runtime::now() + SERVE_TIME;
        let is_known = || {
            let image = self.image();
            image.nodes.get(&self.node.id.into()).is_some_and(|node| !node.is_fenced)
        };
        let mut is_served = lifecycle.wait(Target::Serve, SERVE_TIME);
        // The answer to a heartbeat may come before the record that it is about.
        while is_served && !is_known() {
            is_served = runtime::now() < until && !end.pause(POLL_INTERVAL);
        }
        match is_served {
            true => Ok(()),
            false => {
                let why = "the controllers do not let this broker serve clients";
                Err(self.running.reason().unwrap_or_else(|| Error::cluster(why, CHECK_CONTROLLERS)))
            }
        }
    }

    /// Tells the controllers that the broker stops, and waits until others lead what it leads.
    pub(crate) fn leave(&self) {
        if !self.running.lifecycle.wait(Target::ControlledShutdown, CONTROLLED_SHUTDOWN_TIMEOUT) {
            tracing::warn!(
                "controlled shutdown timed out after {} s",
                CONTROLLED_SHUTDOWN_TIMEOUT.as_secs()
            );
        }
    }

    /// Ends all threads. Requests that wait for a controller are dropped.
    pub(crate) fn end(&self) {
        self.running.end.set();
        self.running.stop();
        // Nobody gives replicas new leaders any more.
        self.fetchers.end();
        self.sender.end();
        self.replicas.end();
    }

    /// Sends a request to the leader of a partition. `then` gets `None` if there is none, or if it does not answer.
    pub(crate) fn ask_leader<R: Request>(
        &self,
        topic: &Uuid,
        number: i32,
        request: R,
        then: impl FnOnce(Option<R::Response>) + Send + 'static,
    ) {
        let image = self.image();
        match image.topics.by_id(topic).and_then(|topic| image.leader_of(topic, number)) {
            Some(leader) => self.ask_broker(leader, request, then),
            None => then(None),
        }
    }

    /// Sends a request about the partitions that a broker leads. `then` gets `None` if it does not answer.
    pub(crate) fn ask_broker<R: Request>(
        &self,
        id: BrokerId,
        request: R,
        then: impl FnOnce(Option<R::Response>) + Send + 'static,
    ) {
        let job = Unbatched(move |to: &mut BrokerClient| then(to.call(&request)));
        self.sender.queue(id, Lane::Leader, job);
    }

    /// The cluster as it is known now.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.image.load()
    }

    /// What the active controller has told of itself.
    pub(crate) fn controller(&self) -> Arc<NodeApiVersions> {
        self.controllers.api_versions()
    }
}

impl Drop for ClusterBroker {
    fn drop(&mut self) {
        self.end();
    }
}
