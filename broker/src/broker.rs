//! The broker, as the handlers of requests know it (Kafka: `BrokerServer`).

#![forbid(unsafe_code)]

use crate::cluster::Replica;
use crate::context::Context;
use crate::endpoint::Endpoint;
use crate::groups::Groups;
use crate::jobs::Jobs;
use crate::reconfiguration::Reconfiguration;
use crate::security::Security;
use crate::shares::Shares;
use crate::transactions::Transactions;
use loglane_protocol::messages::TopicName;
use std::ops::Deref;
use std::sync::Arc;

pub(crate) struct Broker {
    /// Its fields and methods can be used as if they were the broker's own.
    pub(crate) context: Arc<Context>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) transactions: Arc<Transactions>,
    pub(crate) shares: Arc<Shares>,
    /// Makes and deletes topics. This takes so long that the work of `jobs` must not wait for it.
    pub(crate) admin: Arc<Jobs>,
    pub(crate) security: Arc<Security>,
    /// The cluster's id.
    pub(crate) cluster_id: String,
    /// The addresses at which clients reach the broker.
    pub(crate) endpoints: Vec<Arc<Endpoint>>,
    pub(crate) reconfiguration: Arc<Reconfiguration>,
}

impl Deref for Broker {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

impl Broker {
    /// The shard that writes a replica, if an event loop runs it. Those of further directories have threads of their own.
    pub(crate) fn shard_of(&self, replica: &Replica) -> Option<usize> {
        Arc::ptr_eq(&replica.dir.engine, &self.engine).then(|| replica.log.shard())
    }

    /// Tells the coordinators that a topic is deleted.
    pub(crate) fn topic_deleted(&self, name: &TopicName) {
        self.groups.topic_deleted(name);
        self.transactions.topic_deleted(name);
        self.shares.forget(|_, topic| topic == name);
        self.shares.follow_topics();
    }

    /// Loads and unloads coordinators after the cluster's metadata has changed. `deleted` are the topics that it no longer has.
    pub(crate) fn follow_cluster(&self, deleted: &[TopicName]) {
        self.groups.load();
        self.transactions.load();
        self.shares.persister.load();
        self.shares.follow_topics();
        deleted.iter().for_each(|name| self.topic_deleted(name));
    }
}
