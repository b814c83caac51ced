//! What a member of an Apache Kafka cluster answers otherwise than a single broker. The cluster's metadata has most of it, and the
//! controllers do what changes the cluster.
//!
//! | file | what |
//! |---|---|
//! | `metadata.rs` | brokers, topics and the leaders of partitions |
//! | `coordinators.rs` | which broker looks after a group or a transactional id |
//! | `creation.rs` | topics that clients create by asking for them |
//! | `configs.rs` | settings |
//! | `altering.rs` | changes of settings, which are checked before a controller gets them |
//! | `versions.rs` | which versions and features there are |
//! | `forwarded.rs` | requests that a controller answers |
//!
//! All other APIs have the handlers of a single broker.

#![forbid(unsafe_code)]

mod altering;
mod configs;
mod coordinators;
mod creation;
mod forwarded;
mod metadata;
mod versions;

use super::{Api, Unreadable};
use crate::broker::Broker;
use crate::cluster::Member;
pub(super) use creation::create_as;
use std::sync::Arc;

pub(super) const APIS: &[&[Api]] = &[
    altering::APIS,
    configs::APIS,
    coordinators::APIS,
    forwarded::APIS,
    metadata::APIS,
    versions::APIS,
];

/// The membership of a broker, which is there whenever one of these handlers runs.
pub(super) fn member(broker: &Broker) -> Result<&Arc<Member>, Unreadable> {
    broker.member.as_ref().ok_or_else(|| Unreadable("this broker is no member".to_owned()))
}
