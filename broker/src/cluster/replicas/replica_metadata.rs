//! What the metadata says of one replica and its peers, and whether a replica with a fault should be offline (Kafka: `PartitionRegistration`).
//!
//! | fault | it goes offline if |
//! |---|---|
//! | damage, a full disk, or a log that does not open | another broker leads, or another ISR member can take over at once |
//! | its log may lack committed records | the same, or the partition has no leader and another replica is eligible |
//!
//! Otherwise it is the last copy and stays electable. Nothing here waits, and nothing calls others.

#![forbid(unsafe_code)]

use crate::cluster::Image;
use crate::cluster::image::{Partition, Topic};
use loglane::Uuid;
use loglane_protocol::messages::BrokerId;

/// From this `metadata.version` on (3.7-IV2) the controllers know the directories of replicas.
const KNOWS_DIRECTORIES: i16 = 17;
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

pub(super) struct ReplicaMetadata {
    pub(super) leader: Leader,
    pub(super) leader_epoch: i32,
    pub(super) partition_epoch: i32,
    pub(super) is_in_isr: bool,
    /// It is in the ISR or among the eligible leader replicas (ELR).
    pub(super) is_eligible: bool,
    /// The controller elects it if nobody is eligible, whatever its log has.
    pub(super) is_last_known_leader: bool,
    /// Its directory, if the metadata has one.
    pub(super) directory: Option<Uuid>,
    /// That directory is not one of the broker's, so the controller does not elect the replica.
    pub(super) is_offline: bool,
    pub(super) can_go_offline: bool,
    /// The other replicas that count: not those of unregistered brokers, and with unclean elections only those of live ones.
    pub(super) peers: Vec<Peer>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Leader {
    Me,
    Other,
    None,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    pub(super) id: BrokerId,
    /// Its broker is neither fenced nor in a controlled shutdown.
    pub(super) is_live: bool,
    pub(super) is_in_isr: bool,
    /// It is in the ISR or the ELR, and not offline. So it has every committed record, as far as it knows.
    pub(super) is_electable: bool,
}

impl ReplicaMetadata {
    pub(super) fn of(
        image: &Image,
        topic: &Topic,
        partition: &Partition,
        me: BrokerId,
    ) -> ReplicaMetadata {
        let is_eligible = |id| partition.isr.contains(&id) || partition.eligible.contains(&id);
        let is_offline = |id| {
            let placed = image.nodes.get(&id).zip(partition.directory_of(id));
            placed.is_some_and(|(node, directory)| !node.has(&directory))
        };
        let [_, (_, of_cluster)] = image.policies.of_broker(me.0);
        let own = image.policies.of_topic(&topic.name);
        let unclean = own.get(UNCLEAN_ELECTION).or_else(|| of_cluster.get(UNCLEAN_ELECTION));
        let is_unclean = unclean.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let peers = partition.replicas.iter().filter(|id| **id != me).filter_map(|id| {
            let is_live = image.nodes.get(id)?.may_join(-1);
            let is_in_isr = partition.isr.contains(id);
            let is_electable = is_eligible(*id) && !is_offline(*id);
            (is_live || !is_unclean).then_some(Peer { id: *id, is_live, is_in_isr, is_electable })
        });
        let version = image.features.get("metadata.version");
        ReplicaMetadata {
            leader: match partition.leader {
                BrokerId(..0) => Leader::None,
                leader if leader == me => Leader::Me,
                _ => Leader::Other,
            },
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            is_in_isr: partition.isr.contains(&me),
            is_eligible: is_eligible(me),
            is_last_known_leader: partition.last_known_eligible.contains(&me),
            directory: partition.directory_of(me),
            is_offline: is_offline(me),
            can_go_offline: version.is_some_and(|version| *version >= KNOWS_DIRECTORIES),
            peers: peers.collect(),
        }
    }

    /// Whether the partition goes on at once without this replica.
    pub(super) fn is_replaceable(&self) -> bool {
        let takes_over = |peer: &Peer| peer.is_live && peer.is_in_isr && peer.is_electable;
        self.leader == Leader::Other || self.peers.iter().any(takes_over)
    }

    /// Whether a replica that may lack committed records should stay out of elections. It waits for an eligible peer that is down, too.
    pub(super) fn has_better_candidate(&self) -> bool {
        self.is_replaceable()
            || self.leader == Leader::None && self.peers.iter().any(|peer| peer.is_electable)
    }

    /// Whether the controller cannot elect this replica now, so that it may discard committed records.
    pub(super) fn is_withdrawn(&self) -> bool {
        // Before directories there was no ELR either.
        !self.is_in_isr && (self.is_offline || !self.can_go_offline)
    }

    /// Whether the partition has no leader though this replica could be it. The controller holds an election with each change of the
    /// partition, by the directories that it had before.
    pub(super) fn awaits_election(&self) -> bool {
        self.leader == Leader::None && (self.is_eligible || self.is_last_known_leader)
    }
}
