//! AlterPartition: a leader proposes a new ISR to the controller (Kafka: `AlterPartitionManager`).

#![forbid(unsafe_code)]

use super::counters::Counters;
use super::leader_state::{Answered, IsrProposal};
use crate::cluster::image::Published;
use crate::collections::HashMap;
use crate::sync::Mutex;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use loglane_protocol::messages::alter_partition_response as told;
use loglane_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

type Answer = Box<dyn FnOnce(Result<AlterPartitionResponse, Code>) + Send>;

/// Sends a request to the controller.
pub(crate) type Ask = Box<dyn Fn(AlterPartitionRequest, Answer) + Send + Sync>;

/// What a leader knows of the rest of the cluster.
pub(super) struct ReplicaContext {
    /// This broker, with the epoch of its registration.
    pub(super) me: (BrokerId, i64),
    pub(super) image: Arc<Published>,
    /// Missing until replicas get their roles.
    pub(super) controller: OnceLock<Ask>,
    /// It is there while a request is under way, and gathers the next one. A broker that returns joins thousands of partitions at once.
    pub(super) next: Mutex<Option<PendingIsrs>>,
    /// The partitions in which something may time out. The next tick looks only at these.
    pub(super) with_deadlines: Mutex<Vec<(Uuid, i32)>>,
    pub(super) counters: Counters,
}

/// What leaders want, by the ids of their topics and their numbers.
type PendingIsrs = BTreeMap<(Uuid, i32), (IsrProposal, Outcome)>;

/// Gets what the controller has answered. After an error the leader has to ask again.
type Outcome = Box<dyn FnOnce(&IsrProposal, Result<Answered, Code>) + Send>;

/// A controller refuses to write more than 10,000 records for one request.
const PARTITIONS_MAX: usize = 2_000;

impl ReplicaContext {
    /// Whether a follower may be in the ISR. The broker epoch is the one that it fetches with.
    pub(super) fn may_join(&self, id: BrokerId, broker_epoch: i64) -> bool {
        let image = self.image.load();
        image.nodes.get(&id).is_some_and(|node| node.may_join(broker_epoch))
    }
}

pub(super) fn ask(
    context: &Arc<ReplicaContext>,
    partition: (Uuid, i32),
    wanted: IsrProposal,
    outcome: Outcome,
) {
    let mut next = context.next.lock();
    let is_under_way = next.is_some();
    let pending = next.get_or_insert_default();
    if pending
        .get(&partition)
        .is_none_or(|(known, _)| known.partition_epoch <= wanted.partition_epoch)
    {
        pending.insert(partition, (wanted, outcome));
    }
    drop(next);
    if !is_under_way {
        send(Arc::clone(context));
    }
}

/// Sends what has gathered, until nothing is left.
fn send(context: Arc<ReplicaContext>) {
    let mut next = context.next.lock();
    let pending: PendingIsrs =
        std::iter::from_fn(|| next.as_mut()?.pop_first()).take(PARTITIONS_MAX).collect();
    let Some(controller) = context.controller.get().filter(|_| !pending.is_empty()) else {
        *next = None;
        return;
    };
    drop(next);
    let (request, later) = (request(context.me, &pending), Arc::clone(&context));
    let then = move |response: Result<AlterPartitionResponse, Code>| {
        let topics = response.and_then(|response| {
            Code::try_from_code(response.error_code).map_or(Ok(response.topics), Err)
        });
        let otherwise = topics.as_ref().err().copied().unwrap_or(Code::UnknownServerError);
        let all = topics.into_iter().flatten().flat_map(|topic| {
            topic
                .partitions
                .into_iter()
                .map(move |one| ((topic.topic_id, one.partition_index), one))
        });
        let mut all: HashMap<_, _> = all.collect();
        for (place, (wanted, outcome)) in pending {
            outcome(&wanted, all.remove(&place).ok_or(otherwise).and_then(answer));
        }
        send(later);
    };
    controller(request, Box::new(then));
}

fn request(
    (broker_id, broker_epoch): (BrokerId, i64),
    pending: &PendingIsrs,
) -> AlterPartitionRequest {
    let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
    for ((topic, number), (wanted, _)) in pending {
        let isr = wanted
            .isr
            .iter()
            .map(|&(broker_id, broker_epoch)| BrokerState { broker_id, broker_epoch });
        let partition = PartitionData::default()
            .with_partition_index(*number)
            .with_leader_epoch(wanted.epoch)
            .with_partition_epoch(wanted.partition_epoch)
            .with_new_isr_with_epochs(isr.collect());
        topics.entry(*topic).or_default().push(partition);
    }
    let topics =
        topics.into_iter().map(|(topic_id, partitions)| TopicData { topic_id, partitions });
    AlterPartitionRequest { broker_id, broker_epoch, topics: topics.collect() }
}

/// What a response says of a partition. An error means that the controller has to be asked again.
fn answer(partition: told::PartitionData) -> Result<Answered, Code> {
    let is = |code: i16, one_of: &[Code]| one_of.iter().any(|known| known.code() == code);
    let code = partition.error_code;
    if code == 0 {
        let (partition_epoch, isr) = (partition.partition_epoch, partition.isr);
        return Ok(Answered::Done { partition_epoch, isr });
    }
    if is(code, &[Code::IneligibleReplica, Code::OperationNotAttempted]) {
        return Ok(Answered::Refused);
    }
    let of_old_metadata = [
        Code::FencedLeaderEpoch,
        Code::InvalidUpdateVersion,
        Code::InvalidRequest,
        Code::UnknownTopicId,
        Code::UnknownTopicOrPartition,
        Code::NewLeaderElected,
    ];
    match is(code, &of_old_metadata) {
        true => Ok(Answered::Superseded),
        false => Err(Code::UnknownServerError),
    }
}
