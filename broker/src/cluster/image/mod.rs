//! The cluster as its metadata log tells it: topics, brokers, features, and what administrators have set (Kafka: `MetadataImage`). A single
//! broker has no such log, and its controller changes the image directly.
//!
//! ```text
//! log ─▶ Loader ─▶ Published ─▶ api
//! ```
//!
//! | file | what |
//! |---|---|
//! | `loader.rs` | takes the records in, and publishes an image after whole batches and transactions |
//! | `topics.rs` | topics with the leaders and replicas of their partitions |
//! | `nodes.rs` | brokers with their addresses |
//! | `policies.rs` | settings, users, ACLs and quotas |
//! | `sharded.rs` | the map that images share |
//!
//! An image never changes. The next one shares with it what has stayed the same.

#![forbid(unsafe_code)]

mod loader;
mod nodes;
mod policies;
mod sharded;
#[cfg(test)]
pub(crate) mod tests;
mod topics;

pub(crate) use loader::{Building, Published, new};
pub(crate) use nodes::{LOST, Node};
pub(crate) use policies::Policies;
pub(crate) use topics::{Partition, Topic};

use super::Fault;
use crate::endpoint::Endpoint;
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::{BrokerId, MetadataRecord, RegisterBrokerRecord};
use nodes::{Nodes, registered};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use topics::Topics;

/// The feature whose level 0 is a level, too.
const METADATA_VERSION: &str = "metadata.version";

#[derive(Clone, Default)]
pub(crate) struct Image {
    /// The offset behind the last record that it has.
    pub(crate) end_offset: i64,
    pub(crate) topics: Topics,
    pub(crate) nodes: Arc<Nodes>,
    /// The ids under which controllers have registered.
    controllers: Arc<BTreeSet<i32>>,
    /// The levels of the cluster's features.
    pub(crate) features: Arc<BTreeMap<String, i16>>,
    pub(crate) policies: Arc<Policies>,
}

impl Image {
    /// The image of a cluster that consists of one broker, before it has topics.
    pub(crate) fn of_one_broker(
        id: BrokerId,
        endpoints: &[Arc<Endpoint>],
        features: &[(&str, i16)],
    ) -> Image {
        let endpoints =
            endpoints.iter().map(|one| &**one).map(|Endpoint { name, host, port, .. }| {
                let endpoint = BrokerEndpoint::default().with_name(name.clone().into());
                endpoint.with_host(host.clone().into()).with_port(*port)
            });
        let record = RegisterBrokerRecord::default().with_end_points(endpoints.collect());
        let node = Node::new(&record.with_rack(None).with_fenced(false));
        let features = features.iter().map(|(name, level)| ((*name).to_owned(), *level));
        let (nodes, features) = (Arc::new([(id, node)].into()), Arc::new(features.collect()));
        // Clients take features only from an image that has a record.
        Image { end_offset: 1, nodes, features, ..Image::default() }
    }

    /// The broker that leads a partition, if it is at work.
    pub(crate) fn leader_of(&self, topic: &Topic, number: i32) -> Option<BrokerId> {
        let leader = topic.partitions.get(&number)?.leader;
        self.nodes.get(&leader).filter(|node| !node.is_fenced).map(|_| leader)
    }

    /// Whether both have the same topics, brokers and settings. Controllers write a record twice a second that changes nothing.
    pub(crate) fn is_same_as(&self, other: &Image) -> bool {
        self.topics.is_same_as(&other.topics)
            && Arc::ptr_eq(&self.nodes, &other.nodes)
            && Arc::ptr_eq(&self.policies, &other.policies)
    }

    /// Takes over what a record says.
    fn apply(&mut self, record: MetadataRecord) -> Result<(), Fault> {
        use MetadataRecord as M;
        match record {
            M::Topic(record) => self.topics.insert(&record.name, record.topic_id, Arc::default()),
            M::RemoveTopic(record) => {
                let topic = self.topics.named_by_record(&record.topic_id)?;
                self.topics.remove(&topic);
                Arc::make_mut(&mut self.policies).topic_removed(&topic.name);
            }
            M::Partition(record) => self.topics.add_partition(record)?,
            M::PartitionChange(record) => self.topics.change_partition(record)?,
            M::ClearElr(record) => self.topics.clear_eligible(&record.topic_name)?,
            M::RegisterBroker(record) => {
                self.nodes_mut().insert(record.broker_id, Node::new(&record));
            }
            M::UnregisterBroker(record) => {
                registered(self.nodes_mut(), record.broker_id, record.broker_epoch)?;
                self.nodes_mut().remove(&record.broker_id);
            }
            M::FenceBroker(record) => {
                registered(self.nodes_mut(), record.id, record.epoch)?.is_fenced = true;
            }
            M::UnfenceBroker(record) => {
                registered(self.nodes_mut(), record.id, record.epoch)?.is_fenced = false;
            }
            M::BrokerRegistrationChange(record) => {
                let nodes = self.nodes_mut();
                registered(nodes, record.broker_id, record.broker_epoch)?.change(&record);
            }
            M::RegisterController(record) => {
                Arc::make_mut(&mut self.controllers).insert(record.controller_id);
            }
            M::FeatureLevel(record) => self.set_feature(&record.name, record.feature_level),
            M::Config(_)
            | M::UserScramCredential(_)
            | M::RemoveUserScramCredential(_)
            | M::AccessControlEntry(_)
            | M::RemoveAccessControlEntry(_)
            | M::ClientQuota(_) => {
                Arc::make_mut(&mut self.policies).apply(&record).map_err(Fault)?;
            }
            // Delegation tokens, which are not served; what concerns controllers alone; and the bounds of transactions, which `Loader` knows.
            M::DelegationToken(_)
            | M::RemoveDelegationToken(_)
            | M::ProducerIds(_)
            | M::NoOp(_)
            | M::ZkMigrationState(_)
            | M::UnregisterController(_)
            | M::BeginTransaction(_)
            | M::EndTransaction(_)
            | M::AbortTransaction(_) => {}
        }
        Ok(())
    }

    fn nodes_mut(&mut self) -> &mut Nodes {
        Arc::make_mut(&mut self.nodes)
    }

    /// Without a level a feature is switched off.
    fn set_feature(&mut self, name: &str, level: i16) {
        let features = Arc::make_mut(&mut self.features);
        match level {
            0 if name != METADATA_VERSION => features.remove(name),
            _ => features.insert(name.to_owned(), level),
        };
    }
}
