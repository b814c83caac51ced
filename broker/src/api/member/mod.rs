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
//! | `logs.rs` | where logs begin and end, their producers and their sizes |
//! | `versions.rs` | which versions and features there are |
//! | `forwarded.rs` | requests that a controller answers |
//!
//! The files of Fetch and Produce have handlers for members beside those of a single broker. All other APIs have the handlers of a single broker.

#![forbid(unsafe_code)]

mod altering;
mod configs;
mod coordinators;
mod creation;
mod forwarded;
mod logs;
mod metadata;
mod versions;

use super::{Api, Unreadable, fetch, produce};
use crate::broker::Broker;
use crate::cluster::{Member, Replica};
use crate::security::{Access, Operation};
use crate::topics::TopicKey;
pub(super) use creation::create_as;
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;

pub(super) const APIS: &[&[Api]] = &[
    altering::APIS,
    configs::APIS,
    coordinators::APIS,
    fetch::OF_MEMBERS,
    forwarded::APIS,
    logs::APIS,
    metadata::APIS,
    produce::OF_MEMBERS,
    versions::APIS,
];

/// A partition that this broker leads, if the client may do `operation` with its topic. `epoch` is that of the leader as the client knows it,
/// or −1.
pub(super) fn led(
    member: &Member,
    access: &Access,
    operation: Operation,
    key: TopicKey<'_>,
    number: i32,
    epoch: i32,
) -> Result<Arc<Replica>, Code> {
    may(member, access, operation, key)?;
    member.replicas.led(key, number, epoch)
}

/// Whether the client may do `operation` with a topic.
pub(super) fn may(
    member: &Member,
    access: &Access,
    operation: Operation,
    key: TopicKey<'_>,
) -> Result<(), Code> {
    match key {
        TopicKey::Name("") => Ok(()),
        TopicKey::Name(name) => access.topic(operation, name),
        TopicKey::Id(id) => {
            let image = member.image();
            let topic = image.topics.by_id(&id).ok_or(Code::UnknownTopicId)?;
            access.topic(operation, &topic.name)
        }
    }
}

/// The membership of a broker, which is there whenever one of these handlers runs.
pub(super) fn member(broker: &Broker) -> Result<&Arc<Member>, Unreadable> {
    broker.member.as_ref().ok_or_else(|| Unreadable("this broker is no member".to_owned()))
}
