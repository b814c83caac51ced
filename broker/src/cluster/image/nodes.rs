//! The brokers of the cluster, as they have registered (Kafka: `ClusterImage`).

#![forbid(unsafe_code)]

use crate::cluster::Fault;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::{BrokerId, BrokerRegistrationChangeRecord, RegisterBrokerRecord};
use std::collections::BTreeMap;

/// All brokers, by their numbers.
pub(crate) type Nodes = BTreeMap<BrokerId, Node>;

/// Ids of directories with a meaning of their own (Kafka's `DirectoryId`): the broker has not said yet where the replica is, the replica has no
/// place yet, its directory has failed.
const UNSAID: Uuid = Uuid::from_u128(0);
const UNASSIGNED: Uuid = Uuid::from_u128(1);
pub(crate) const LOST: Uuid = Uuid::from_u128(2);

#[derive(Clone)]
pub(crate) struct Node {
    /// Of its registration.
    pub(crate) epoch: i64,
    endpoints: Vec<Endpoint>,
    pub(crate) rack: Option<StrBytes>,
    /// It is not, or no longer, at work.
    pub(crate) is_fenced: bool,
    /// It stops soon.
    pub(crate) is_leaving: bool,
    /// The log directories that it has.
    directories: Vec<Uuid>,
}

#[derive(Clone)]
struct Endpoint {
    listener: String,
    host: StrBytes,
    port: u16,
}

impl Node {
    pub(super) fn new(record: &RegisterBrokerRecord) -> Node {
        let endpoints = record.end_points.iter().map(|endpoint| Endpoint {
            listener: endpoint.name.to_string(),
            host: own(&endpoint.host),
            port: endpoint.port,
        });
        Node {
            epoch: record.broker_epoch,
            endpoints: endpoints.collect(),
            rack: record.rack.as_ref().map(own),
            is_fenced: record.fenced,
            is_leaving: record.in_controlled_shutdown,
            directories: record.log_dirs.clone(),
        }
    }

    /// The host and the port at which clients of a listener reach it.
    pub(crate) fn endpoint(&self, listener: &str) -> Option<(StrBytes, i32)> {
        let mut endpoints = self.endpoints.iter();
        let endpoint = endpoints.find(|endpoint| endpoint.listener == listener)?;
        Some((endpoint.host.clone(), endpoint.port.into()))
    }

    /// Whether its replicas may join the ISR, if it fetches them with this epoch. From Java brokers −1 means that they do not tell.
    pub(crate) fn may_join(&self, epoch: i64) -> bool {
        !self.is_fenced && !self.is_leaving && (epoch == self.epoch || epoch == -1)
    }

    /// Whether a log directory works, as far as is known.
    pub(crate) fn has(&self, directory: &Uuid) -> bool {
        match *directory {
            UNSAID | UNASSIGNED => true,
            LOST => false,
            _ => self.directories.is_empty() || self.directories.contains(directory),
        }
    }

    pub(super) fn change(&mut self, record: &BrokerRegistrationChangeRecord) {
        match record.fenced {
            0 => {}
            change => self.is_fenced = change > 0,
        }
        if record.in_controlled_shutdown > 0 {
            self.is_leaving = true;
        }
        if !record.log_dirs.is_empty() {
            self.directories.clone_from(&record.log_dirs);
        }
    }
}

/// The registration that a record changes.
pub(super) fn registered(nodes: &mut Nodes, id: BrokerId, epoch: i64) -> Result<&mut Node, Fault> {
    let node = nodes.get_mut(&id).filter(|node| node.epoch == epoch);
    node.ok_or_else(|| {
        let why = "a metadata record names the unknown registration of broker";
        Fault(format!("{why} {} with epoch {epoch}", id.0))
    })
}

/// A copy of a text, which does not keep the response in memory that the text came in.
fn own(text: &StrBytes) -> StrBytes {
    StrBytes::from_string(text.to_string())
}
