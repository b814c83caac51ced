//! Kafka's settings as its tools name and show them (Kafka: `ConfigHelper`).
//!
//! | file | what |
//! |---|---|
//! | `topic.rs` | every setting of a topic: type, default, documentation |
//! | `check.rs` | whether a value is one that Kafka takes |
//! | `change.rs` | what a request changes, as the engine takes it |
//! | `defaults.rs` | what topics have without settings of their own |
//! | `served.rs` | gives the engine a topic's settings as a whole, or pauses its cleanup |
//! | `kept.rs` | topics that keep their records although a default says otherwise |
//! | `kafka.rs` | every setting of Kafka's brokers: type, default, range |
//! | `dynamic.rs` | whether a change of the settings of brokers is one that Kafka takes |
//! | `changed.rs` | what tools and the log are told of dynamic settings |
//! | `loggers.rs` | the levels of the log |
//! | `group_limits.rs` | the broker's limits for the settings of groups |
//! | `group.rs` | settings of consumer groups |
//! | `options.rs` | what the broker was started with |
//! | `provided.rs` | the values of config providers, which nobody is shown |
//! | `broker.rs` | the same by Kafka's names |
//! | `group_rules.rs` | what settings say of groups |
//! | `membership.rs` | what settings say of an Apache Kafka cluster |

#![forbid(unsafe_code)]

mod broker;
mod change;
mod changed;
mod check;
mod defaults;
mod dynamic;
mod group;
mod group_limits;
mod group_rules;
pub(crate) mod kafka;
mod kept;
pub(crate) mod loggers;
mod membership;
mod options;
mod provided;
pub(crate) mod resource;
mod served;
mod share;
mod topic;

pub use broker::settings;
pub(crate) use broker::{of_broker, set, set_for};
pub(crate) use change::{Change, Stored, change};
pub(crate) use changed::{
    CORDONED, add_changed, changed_of_listeners, changed_setting, holds, holds_after_a_start,
    holds_at_once, is_of_store, limits_connections, tell_of_unserved,
};
pub(crate) use defaults::Defaults;
pub(crate) use dynamic::Dynamic;
pub(crate) use group::{OfGroups, Values};
pub(crate) use group_rules::{Assignor, MigrationPolicy, StreamsRules};
pub(crate) use kept::{Remembered, Start};
pub(crate) use membership::{Membership, cordoned};
pub(crate) use options::ConnectionLimits;
pub use options::Options;
pub(crate) use provided::Provided;
pub(crate) use served::{
    Checked, PAUSED_BY, bring_in_line, expect_settings, give_defaults, resume,
};
pub(crate) use share::{QueueRules, QueueStart};
pub(crate) use topic::{
    by_kafkas_names, held, min_in_sync, of_clusters_topic, of_new_topic, of_topic,
};

/// A setting as it holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    /// `None` if it is secret.
    pub(crate) value: Option<String>,
    /// Kafka's number of its type.
    pub(crate) type_id: i8,
    pub(crate) source: Source,
    pub(crate) is_read_only: bool,
    pub(crate) documentation: &'static str,
    /// Where its value comes from, the nearest first: source, name and value.
    pub(crate) synonyms: Vec<(Source, &'static str, String)>,
}

/// Where a value was set, with Kafka's number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
pub(crate) enum Source {
    /// For the topic.
    Topic = 1,
    /// For the broker, in the metadata of its cluster.
    Changed = 2,
    /// For all brokers of the cluster.
    ChangedForAll = 3,
    /// When the broker was started.
    Broker = 4,
    /// Nowhere.
    Default = 5,
    /// For a logger of the broker.
    Logger = 6,
    /// For the metrics of clients.
    ClientMetrics = 7,
    /// For the group.
    Group = 8,
}
