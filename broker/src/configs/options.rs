//! How a broker is started (Kafka: `KafkaConfig`).

#![forbid(unsafe_code)]

use super::loggers::LogLevels;
use super::share::ShareRules;
use super::{Assignor, Defaults, Membership, MigrationPolicy, Provided, StreamsRules, Values};
use crate::{Listener, SecurityOptions};
use loglane::io::Clock;
use loglane::{EngineOptions, PartitionConfig};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// Limits of one listener, beside those of the broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ConnectionLimits {
    pub(crate) connections_max: usize,
    /// In a second.
    pub(crate) rate_max: usize,
}

impl Default for ConnectionLimits {
    fn default() -> ConnectionLimits {
        ConnectionLimits { connections_max: usize::MAX, rate_max: usize::MAX }
    }
}

/// Options of a broker.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The data directory. It is created if it is missing.
    pub dir: PathBuf,
    /// The directory in which Apache Kafka kept its metadata when it had the data directory (`metadata.log.dir`). Default: the same one.
    pub metadata_dir: Option<PathBuf>,
    /// The address at which it listens (`listeners`). Default 127.0.0.1:9092. Port 0 takes any free port.
    pub listen: SocketAddr,
    /// The host and port that the broker gives to its clients (`advertised.listeners`). Default: where it listens, with the name of the
    /// machine in place of 0.0.0.0.
    pub advertised: Option<(String, u16)>,
    /// Further addresses, for clients that reach the broker another way (the others of `listeners`). `security` holds for them too,
    /// except for `sasl` and `tls`.
    pub more_listeners: Vec<Listener>,
    /// The address of the metrics for Prometheus and of a web page. Default `None`: there are none.
    pub monitor: Option<SocketAddr>,
    /// The number of the broker in its cluster (`node.id`). Default 1.
    pub node_id: i32,
    /// The number of threads that serve clients and run the engine. Default: one for each core.
    pub threads: usize,
    /// True if the broker creates a topic when a client asks for it (`auto.create.topics.enable`). Default true.
    pub auto_create_topics: bool,
    /// True if clients may delete topics (`delete.topic.enable`). Default true.
    pub delete_topics: bool,
    /// The number of partitions of a new topic when the request gives none (`num.partitions`). Default 1.
    pub partitions: u32,
    /// A new group waits this long for more members before it assigns partitions (`group.initial.rebalance.delay.ms`). Default 3 seconds.
    pub group_initial_rebalance_delay: Duration,
    /// The largest number of members of a group (`group.max.size`). Default: no limit.
    pub group_members_max: usize,
    /// The shortest session timeout that a member of the classic protocol may ask for (`group.min.session.timeout.ms`).
    /// Default 6 seconds.
    pub group_session_timeout_min: Duration,
    /// The longest one (`group.max.session.timeout.ms`). Default 30 minutes.
    pub group_session_timeout_max: Duration,
    /// A member of the consumer protocol is removed after this long without a heartbeat (`group.consumer.session.timeout.ms`).
    /// Default 45 seconds.
    pub group_consumer_session_timeout: Duration,
    /// Members of the consumer protocol send a heartbeat this often (`group.consumer.heartbeat.interval.ms`). Default 5 seconds.
    pub group_consumer_heartbeat_interval: Duration,
    /// The offsets of a group are deleted after this time without a use (`offsets.retention.minutes`). Default 7 days.
    pub offsets_retention: Duration,
    /// The broker looks for expired offsets this often (`offsets.retention.check.interval.ms`). Default 10 minutes.
    pub offsets_check_interval: Duration,
    /// The number of partitions that `__consumer_offsets` gets when it is created (`offsets.topic.num.partitions`). Default 50.
    pub offsets_partitions: u32,
    /// The longest text that a client may store with an offset (`offset.metadata.max.bytes`). Default 4096.
    pub offset_metadata_max: usize,
    /// The number of partitions that `__transaction_state` gets when it is created (`transaction.state.log.num.partitions`). Default 50.
    pub transaction_log_partitions: u32,
    /// The longest timeout that a producer may ask for its transactions (`transaction.max.timeout.ms`). Default 15 minutes.
    pub transaction_timeout_max: Duration,
    /// A transactional id is forgotten after this time without a use (`transactional.id.expiration.ms`). Default 7 days.
    pub transactional_id_expiration: Duration,
    /// How clients prove who they are, and what they may do.
    pub security: SecurityOptions,
    /// The largest request that the broker accepts (`socket.request.max.bytes`). Default 100 MiB.
    pub request_bytes_max: usize,
    /// Requests in memory take at most this many bytes together (`queued.max.request.bytes`). Default 64 MiB. A single larger one is
    /// still accepted.
    pub requests_bytes_max: usize,
    /// The largest number of clients that are connected at the same time (`max.connections`). Others wait until one leaves. Default: as
    /// many as there are descriptors for, beside those of partitions.
    pub connections_max: usize,
    /// The largest number of clients that may connect in a second (`max.connection.creation.rate`), on average over ten seconds. Others
    /// wait. Default: no limit.
    pub connections_rate_max: usize,
    /// The largest number of connections from one address (`max.connections.per.ip`). Further ones are closed. Default: no limit.
    pub connections_of_address_max: usize,
    /// Hosts with another limit for this (`max.connections.per.ip.overrides`).
    pub connections_of_hosts_max: Vec<(String, usize)>,
    /// The broker closes a connection after this time without a byte from either side (`connections.max.idle.ms`). Default 10 minutes.
    /// With [`Duration::MAX`] it never does.
    pub connections_idle_max: Duration,
    /// A start that waits for the controllers of an Apache Kafka cluster fails soon after this is set to true. Default `None`: it waits as
    /// long as `initial.broker.registration.timeout.ms` says.
    pub gives_up: Option<Arc<AtomicBool>>,
    /// If true, the defaults of topics hold from now on for all topics of the directory, and may delete their records. Default false: a
    /// topic keeps its records if an earlier version of Loglane did not apply a default to it, or if its settings in Kafka are not known.
    pub applies_defaults: bool,
    /// Lets `kafka-configs.sh --entity-type broker-loggers` change the levels of the program's log. Default `None`: it is refused.
    pub log_levels: Option<Arc<dyn LogLevels>>,
    /// The id of the cluster for which a directory without partitions is formatted, as by `kafka-storage.sh format`. One that is formatted stays
    /// as it is. Default `None`: a member of a cluster needs formatted directories, and a single broker gets a random id.
    pub formats_for: Option<String>,
    /// The settings are those of a node of Kafka that is a broker and a controller.
    pub(crate) replaces_controller: bool,
    /// The directories of `log.dirs` behind the first one, which a single broker does not use.
    pub(crate) unused_dirs: Vec<PathBuf>,
    /// What config providers have filled in.
    pub(crate) provided: Provided,
    /// The numbers and truth values that the settings state, by Kafka's names, whether they do something here or not.
    pub(crate) stated: Values,
    /// The largest number of members of a group of the consumer protocol (`group.consumer.max.size`).
    pub(crate) group_consumer_members_max: usize,
    /// What the settings call the listeners, by their position in [`Options::listeners`].
    pub(crate) listener_names: Vec<String>,
    /// The Apache Kafka cluster that the broker joins. Default `None`: it is a cluster of its own.
    pub(crate) membership: Option<Membership>,
    /// Limits of single listeners, by their position in [`Options::listeners`].
    pub(crate) limits_of_listeners: BTreeMap<usize, ConnectionLimits>,
    /// Settings of topics that have none of their own. [`crate::Properties`] sets them.
    pub(crate) topic_defaults: Defaults,
    /// Settings of the engine, by its names.
    pub(crate) engine_settings: BTreeMap<&'static str, String>,
    /// The assignors that members of the consumer protocol may ask for. Members that ask for none get the first one.
    pub(crate) group_assignors: Vec<Assignor>,
    /// The protocols that groups may use (`group.coordinator.rebalance.protocols`).
    pub(crate) group_protocols: Vec<String>,
    /// Settings of groups of Kafka Streams (`group.streams.…`).
    pub(crate) streams: StreamsRules,
    /// Settings of share groups (`group.share.…`).
    pub(crate) shares: ShareRules,
    /// Which groups may change their protocol while they have members.
    pub(crate) group_migration: MigrationPolicy,
    /// The clock. Default `None`: that of the system. Tests set their own.
    pub(crate) clock: Option<Arc<dyn Clock>>,
}

impl Options {
    /// Whether a leader sends consumers to a follower in their rack (KIP-392).
    pub(crate) fn selects_by_rack(&self) -> bool {
        self.membership.as_ref().is_some_and(|member| member.selects_by_rack)
    }

    /// True if the broker is a member of an Apache Kafka cluster, and not a cluster of its own.
    #[must_use]
    pub fn joins_cluster(&self) -> bool {
        self.membership.is_some()
    }

    /// Defaults for a directory.
    pub fn new(dir: impl Into<PathBuf>) -> Options {
        Options {
            dir: dir.into(),
            metadata_dir: None,
            listen: SocketAddr::from(([127, 0, 0, 1], 9092)),
            advertised: None,
            more_listeners: Vec::new(),
            monitor: None,
            node_id: 1,
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            auto_create_topics: true,
            delete_topics: true,
            partitions: 1,
            group_initial_rebalance_delay: Duration::from_secs(3),
            group_members_max: usize::MAX,
            group_session_timeout_min: Duration::from_secs(6),
            group_session_timeout_max: Duration::from_secs(30 * 60),
            group_consumer_session_timeout: Duration::from_secs(45),
            group_consumer_heartbeat_interval: Duration::from_secs(5),
            offsets_retention: Duration::from_secs(7 * 24 * 60 * 60),
            offsets_check_interval: Duration::from_secs(10 * 60),
            offsets_partitions: 50,
            offset_metadata_max: 4096,
            transaction_log_partitions: 50,
            transaction_timeout_max: Duration::from_secs(15 * 60),
            transactional_id_expiration: Duration::from_secs(7 * 24 * 60 * 60),
            security: SecurityOptions::default(),
            request_bytes_max: 100 << 20,
            requests_bytes_max: 64 << 20,
            connections_max: usize::MAX,
            connections_rate_max: usize::MAX,
            connections_of_address_max: usize::MAX,
            connections_of_hosts_max: Vec::new(),
            connections_idle_max: Duration::from_secs(10 * 60),
            gives_up: None,
            applies_defaults: false,
            log_levels: None,
            formats_for: None,
            replaces_controller: false,
            unused_dirs: Vec::new(),
            provided: Provided::default(),
            stated: Values::new(),
            group_consumer_members_max: usize::MAX,
            listener_names: Vec::new(),
            membership: None,
            limits_of_listeners: BTreeMap::new(),
            topic_defaults: Defaults::default(),
            engine_settings: BTreeMap::new(),
            group_assignors: Assignor::ALL.to_vec(),
            group_protocols: ["classic", "consumer", "streams"].map(str::to_owned).into(),
            streams: StreamsRules::default(),
            shares: ShareRules::default(),
            group_migration: MigrationPolicy::default(),
            clock: None,
        }
    }

    /// All addresses at which clients are served, that of `listen` first.
    #[must_use]
    pub fn listeners(&self) -> Vec<Listener> {
        let (advertised, security) = (self.advertised.clone(), &self.security);
        let first =
            Listener { listen: self.listen, advertised, sasl: security.sasl, tls: security.tls };
        std::iter::once(first).chain(self.more_listeners.iter().cloned()).collect()
    }

    /// The listeners whose clients need not prove who they are before they are served.
    #[must_use]
    pub fn open_listeners(&self) -> Vec<Listener> {
        let all = self.listeners().into_iter().enumerate();
        let open = all.filter(|(number, listener)| {
            // What cannot be set does not let the broker start.
            let security = self.security.of_listener(*number);
            security.is_ok_and(|security| !security.authenticates(listener))
        });
        open.map(|(_, listener)| listener).collect()
    }

    /// A setting of the engine as it will hold.
    pub(crate) fn engine(&self, name: &str) -> String {
        let given = self.engine_settings.get(name).cloned();
        given.unwrap_or_else(|| {
            let known = EngineOptions::new("").settings().into_iter();
            let mut known = known.chain(PartitionConfig::default().settings());
            known.find(|(known, _)| *known == name).map(|(_, value)| value).unwrap_or_default()
        })
    }

    /// The rate of the scrubber. It pays to look for bit rot in replicas, which are repaired: their rate is enough for 6 TB a week.
    pub(crate) fn scrub_bytes_per_s(&self) -> u64 {
        let given =
            self.engine_settings.get("scrub_bytes_per_s").and_then(|rate| rate.parse().ok());
        given.unwrap_or(if self.membership.is_some() { 10_000_000 } else { 0 })
    }

    /// Sets one that Kafka has as well; the engine's range may be smaller.
    pub(crate) fn set_engine(
        &mut self,
        name: &'static str,
        value: &str,
        range: RangeInclusive<u64>,
    ) -> Option<()> {
        let value = value.parse::<u64>().ok()?.clamp(*range.start(), *range.end());
        self.engine_settings.insert(name, value.to_string());
        Some(())
    }

    /// Whether topics are compacted in the background.
    pub(crate) fn clean(&mut self, is_on: bool) -> Option<()> {
        if !is_on {
            self.engine_settings.insert("compaction_interval_ms", "0".into());
        }
        Some(())
    }
}
