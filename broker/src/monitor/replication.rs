//! The state of replication as this broker knows it, and whether the broker is ready (Kafka: the gauges of `ReplicaManager`).

#![forbid(unsafe_code)]

use crate::broker::Broker;
use crate::cluster::Image;
use crate::cluster::image::Partition;
use crate::configs::min_in_sync;
use loglane_protocol::messages::{BrokerId, TopicName};
use std::sync::Arc;
use std::time::Duration;

/// With older metadata the controllers may have fenced the broker without its knowing. It is the default of `broker.session.timeout.ms`.
const METADATA_AGE_MAX: Duration = Duration::from_secs(9);

/// The counts of a single broker are those of a cluster of one.
#[derive(Clone, Debug, Default)]
pub(super) struct Replication {
    pub(super) replicas: u64,
    pub(super) leaders: u64,
    /// Of the partitions that this broker leads.
    pub(super) under_replicated: u64,
    pub(super) under_min_isr: u64,
    /// The partitions of the whole cluster that have no leader.
    pub(super) offline: u64,
    /// Replicas of this broker that are not in their ISR.
    pub(super) out_of_sync: u64,
    pub(super) follower_lag_max: u64,
    pub(super) isr_shrinks: u64,
    pub(super) isr_expansions: u64,
    pub(super) healed: u64,
    pub(super) is_fenced: bool,
    pub(super) brokers: u64,
    pub(super) fenced_brokers: u64,
    pub(super) metadata_lag: u64,
    pub(super) metadata_age: Duration,
    is_leaving: bool,
}

/// What is wrong with a partition, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum State {
    Offline,
    UnderMinIsr,
    UnderReplicated,
    InSync,
}

/// A partition of the cluster.
pub(super) struct Row<'a> {
    pub(super) state: State,
    pub(super) topic: &'a TopicName,
    pub(super) number: i32,
    pub(super) partition: &'a Arc<Partition>,
}

/// All partitions of an image, in no order.
pub(super) fn partitions<'a>(
    broker: &Broker,
    image: &'a Image,
) -> impl Iterator<Item = Row<'a>> + use<'a> {
    let defaults =
        broker.options.topic_defaults.changed(image.policies.of_broker(broker.options.node_id));
    image.topics.shared().flat_map(move |topic| {
        let min_isr = min_in_sync(&defaults, image.policies.of_topic(&topic.name));
        topic.partitions.iter().map(move |(number, partition)| {
            let (isr, replicas) = (partition.isr.len(), partition.replicas.len());
            let state = match () {
                () if partition.leader.0 < 0 => State::Offline,
                // No more replicas are needed than there are.
                () if isr < min_isr.min(replicas) => State::UnderMinIsr,
                () if isr < replicas => State::UnderReplicated,
                () => State::InSync,
            };
            Row { state, topic: &topic.name, number: *number, partition }
        })
    })
}

impl Replication {
    pub(super) fn of(broker: &Broker) -> Replication {
        let (image, counters) = (broker.image(), broker.replicas.counters());
        let (me, epoch): (BrokerId, i64) = broker.replicas.me();
        let registration =
            image.nodes.get(&me).filter(|node| broker.member.is_none() || node.epoch == epoch);
        let mut found = Replication {
            isr_shrinks: counters.isr_shrinks.get(),
            isr_expansions: counters.isr_expansions.get(),
            healed: counters.healed.get(),
            is_fenced: registration.is_none_or(|node| node.is_fenced),
            is_leaving: registration.is_some_and(|node| node.is_leaving),
            brokers: image.nodes.len() as u64,
            fenced_brokers: image.nodes.values().filter(|node| node.is_fenced).count() as u64,
            ..Replication::default()
        };
        for Row { state, partition, .. } in partitions(broker, &image) {
            let (is_here, leads) = (partition.replicas.contains(&me), partition.leader == me);
            found.replicas += u64::from(is_here);
            found.leaders += u64::from(leads);
            found.under_replicated += u64::from(leads && state <= State::UnderReplicated);
            found.under_min_isr += u64::from(leads && state == State::UnderMinIsr);
            found.offline += u64::from(state == State::Offline);
            found.out_of_sync += u64::from(is_here && !partition.isr.contains(&me));
        }
        if let Some(member) = &broker.member {
            (found.metadata_lag, found.metadata_age) =
                (member.applied.lag().unwrap_or(0), member.applied.age());
            let followers =
                broker.replicas.all().into_iter().filter(|replica| replica.leads(-1).is_err());
            found.follower_lag_max =
                followers.map(|replica| replica.follower_lag()).max().unwrap_or(0);
        }
        found
    }

    /// Why a rolling restart must not go on to the next broker. `None` if this one is ready.
    pub(super) fn unready(&self) -> Option<String> {
        Some(match self {
            Replication { is_fenced: true, .. } => "the broker is fenced".to_owned(),
            Replication { is_leaving: true, .. } => {
                "the broker is in a controlled shutdown".to_owned()
            }
            Replication { metadata_age, .. } if *metadata_age > METADATA_AGE_MAX => {
                format!("no controller has answered for {} s", metadata_age.as_secs())
            }
            Replication { out_of_sync: 0, .. } => return None,
            Replication { out_of_sync, replicas, .. } => {
                format!("{out_of_sync} of {replicas} replicas of this broker are not in the ISR")
            }
        })
    }
}
