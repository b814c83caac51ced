//! What the fetchers and the other clients of brokers share (Kafka: `ReplicaFetcherManager`).

#![forbid(unsafe_code)]

use super::connection::ClientSecurity;
use super::throttle::Throttle;
use super::{Node, Published, Shutdown};
use std::sync::Arc;

/// What the threads need that ask other brokers.
pub(crate) struct Replication {
    pub(crate) node: Arc<Node>,
    /// Of this registration. Leaders do not add a replica to the ISR whose broker has an older one.
    pub(crate) broker_epoch: i64,
    pub(crate) image: Arc<Published>,
    /// The listener by which brokers reach each other, and how.
    pub(crate) listener: String,
    pub(crate) security: ClientSecurity,
    pub(crate) throttle: Throttle,
    pub(crate) end: Shutdown,
}
