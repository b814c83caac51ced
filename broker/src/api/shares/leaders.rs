//! Tells a worker which broker leads a partition now. The worker then goes there without a request for metadata.

#![forbid(unsafe_code)]

use super::verdicts::Place;
use crate::cluster::Image;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::BrokerId;
use loglane_protocol::messages::share_acknowledge_response::{LeaderIdAndEpoch, NodeEndpoint};
use std::collections::BTreeSet;

/// Collects the leaders that one response names.
pub(super) struct Leaders<'a> {
    image: &'a Image,
    named: BTreeSet<BrokerId>,
}

impl<'a> Leaders<'a> {
    pub(super) fn new(image: &'a Image) -> Leaders<'a> {
        Leaders { image, named: BTreeSet::new() }
    }

    /// The leader of a partition, if one of its error codes says that this broker does not lead it.
    pub(super) fn of(&mut self, (topic, number): Place, codes: &[i16]) -> LeaderIdAndEpoch {
        let moves = [Code::NotLeaderOrFollower, Code::FencedLeaderEpoch];
        let image =
            Some(self.image).filter(|_| moves.iter().any(|moved| codes.contains(&moved.code())));
        match image.and_then(|image| image.topics.by_id(&topic)?.partitions.get(&number)) {
            Some(partition) => {
                self.named.insert(partition.leader);
                let (leader_id, leader_epoch) = (partition.leader.0, partition.leader_epoch);
                LeaderIdAndEpoch { leader_id, leader_epoch }
            }
            None => LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 },
        }
    }

    /// The addresses of the named leaders for the clients of a listener.
    pub(super) fn endpoints(&self, listener: &str) -> Vec<NodeEndpoint> {
        let endpoint = |&node_id: &BrokerId| {
            let node = self.image.nodes.get(&node_id).filter(|node| !node.is_fenced)?;
            let (host, port) = node.endpoint(listener)?;
            Some(NodeEndpoint { node_id, host, port, rack: node.rack.clone() })
        };
        self.named.iter().filter_map(endpoint).collect()
    }
}
