//! Tells a worker which broker leads a partition now (Kafka: `KafkaApis.getCurrentLeader`). The worker then goes there without a request for metadata.

#![forbid(unsafe_code)]

use super::acknowledge::TopicIdPartition;
use crate::cluster::Image;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::BrokerId;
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

    /// The leader of a partition and its epoch, if one of its error codes says that this broker does not lead it.
    pub(super) fn of(&mut self, (topic, number): TopicIdPartition, codes: &[i16]) -> (i32, i32) {
        let moves = [Code::NotLeaderOrFollower, Code::FencedLeaderEpoch];
        let image =
            Some(self.image).filter(|_| moves.iter().any(|moved| codes.contains(&moved.code())));
        match image.and_then(|image| image.topics.by_id(&topic)?.partitions.get(&number)) {
            Some(partition) => {
                self.named.insert(partition.leader);
                (partition.leader.0, partition.leader_epoch)
            }
            None => (-1, -1),
        }
    }

    /// The id, host, port and rack of each named leader, for the clients of a listener.
    pub(super) fn endpoints(
        &self,
        listener: &str,
    ) -> impl Iterator<Item = (BrokerId, StrBytes, i32, Option<StrBytes>)> {
        self.named.iter().filter_map(move |id| {
            let node = self.image.nodes.get(id).filter(|node| !node.is_fenced)?;
            let (host, port) = node.endpoint(listener)?;
            Some((*id, host, port, node.rack.clone()))
        })
    }
}
