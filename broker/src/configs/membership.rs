//! What a broker of an Apache Kafka cluster is told of it before it starts (Kafka: `KRaftConfigs`).

#![forbid(unsafe_code)]

use super::check::parts_of;
use crate::security::Outgoing;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Clone, Debug)]
pub(crate) struct Membership {
    /// Hosts and ports of controllers (`controller.quorum.bootstrap.servers`, or else `controller.quorum.voters`).
    pub(crate) controllers: Vec<(String, u16)>,
    /// The ids in `controller.quorum.voters`.
    pub(crate) voters: Vec<i32>,
    /// How controllers are reached (`controller.listener.names`).
    pub(crate) outgoing: Outgoing,
    /// The listener by which brokers reach each other (`inter.broker.listener.name`), and how.
    pub(crate) broker_listener: String,
    pub(crate) to_brokers: Outgoing,
    /// The directories of `log.dirs` behind the first one.
    pub(crate) more_dirs: Vec<PathBuf>,
    /// The places in `log.dirs` of the directories that are to get no new partitions (`cordoned.log.dirs`).
    pub(crate) cordoned: Vec<usize>,
    /// A follower leaves those in sync when it has not kept up for this long (`replica.lag.time.max.ms`).
    pub(crate) lag_max: Duration,
    /// Where the broker is (`broker.rack`).
    pub(crate) rack: Option<String>,
    /// A leader sends consumers to a follower in their rack (`replica.selector.class`).
    pub(crate) selects_by_rack: bool,
    /// The time between heartbeats (`broker.heartbeat.interval.ms`).
    pub(crate) heartbeat_interval: Duration,
    /// The start fails if the controllers have not taken the broker after this time (`initial.broker.registration.timeout.ms`).
    pub(crate) registration_timeout: Duration,
    /// For topics that clients make by asking for them (`num.partitions`, `default.replication.factor`). With −1 the controllers decide.
    pub(crate) partitions: i32,
    pub(crate) replicas: i16,
    /// For `__consumer_offsets`, when a client's request makes it (`offsets.topic.replication.factor`).
    pub(crate) offsets_replicas: i16,
    /// For `__transaction_state` (`transaction.state.log.replication.factor`).
    pub(crate) transactions_replicas: i16,
    /// How many of these have to be in sync (`transaction.state.log.min.isr`).
    pub(crate) transactions_in_sync: i16,
    /// The same for `__share_group_state` (`share.coordinator.state.topic.replication.factor` and `….min.isr`).
    pub(crate) shares_replicas: i16,
    pub(crate) shares_in_sync: i16,
}

/// The places in `log.dirs` of the directories that `cordoned.log.dirs` names.
pub(crate) fn cordoned(named: &str, first: &Path, more: &[PathBuf]) -> Result<Vec<usize>, String> {
    if parts_of(named).any(|one| one == "*") {
        return Ok((0..=more.len()).collect());
    }
    let dirs = || std::iter::once(first).chain(more.iter().map(PathBuf::as_path));
    let place = |one| dirs().position(|dir| dir == Path::new(one));
    parts_of(named)
        .map(|one| place(one).ok_or_else(|| format!("cordoned.log.dirs: log.dirs has no {one}")))
        .collect()
}

impl Default for Membership {
    fn default() -> Membership {
        Membership {
            controllers: Vec::new(),
            voters: Vec::new(),
            outgoing: Outgoing::default(),
            broker_listener: "PLAINTEXT".to_owned(),
            to_brokers: Outgoing::default(),
            more_dirs: Vec::new(),
            cordoned: Vec::new(),
            lag_max: Duration::from_secs(30),
            rack: None,
            selects_by_rack: false,
            heartbeat_interval: Duration::from_secs(2),
            registration_timeout: Duration::from_secs(60),
            partitions: -1,
            replicas: -1,
            offsets_replicas: 3,
            transactions_replicas: 3,
            transactions_in_sync: 2,
            shares_replicas: 3,
            shares_in_sync: 2,
        }
    }
}
