//! AlterPartition: a leader asks the controller who is to be in sync.

#![forbid(unsafe_code)]

use super::leading::{Answered, Wanted};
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
pub(super) struct Neighbours {
    /// This broker, with the epoch of its registration.
    pub(super) me: (BrokerId, i64),
    pub(super) image: Arc<Published>,
    /// Missing until replicas get their roles.
    pub(super) controller: OnceLock<Ask>,
    /// It is there while a request is under way, and gathers the next one. A broker that returns joins thousands of partitions at once.
    pub(super) next: Mutex<Option<Wishes>>,
}

/// What leaders want, by the ids of their topics and their numbers.
type Wishes = BTreeMap<(Uuid, i32), (Wanted, Outcome)>;

/// Gets what the controller has answered. After an error the leader has to ask again.
type Outcome = Box<dyn FnOnce(&Wanted, Result<Answered, Code>) + Send>;

/// A controller refuses to write more than 10,000 records for one request.
const PARTITIONS_MAX: usize = 2_000;

impl Neighbours {
    /// Whether a follower may be in sync. The broker epoch is the one that it fetches with.
    pub(super) fn may_join(&self, id: BrokerId, broker_epoch: i64) -> bool {
        let image = self.image.load();
        image.nodes.get(&id).is_some_and(|node| node.may_join(broker_epoch))
    }
}

pub(super) fn ask(
    neighbours: &Arc<Neighbours>,
    partition: (Uuid, i32),
    wanted: Wanted,
    outcome: Outcome,
) {
    let mut next = neighbours.next.lock();
    let is_under_way = next.is_some();
    let wishes = next.get_or_insert_default();
    if wishes
        .get(&partition)
        .is_none_or(|(known, _)| known.partition_epoch <= wanted.partition_epoch)
    {
        wishes.insert(partition, (wanted, outcome));
    }
    drop(next);
    if !is_under_way {
        send(Arc::clone(neighbours));
    }
}

/// Sends what has gathered, until nothing is left.
fn send(neighbours: Arc<Neighbours>) {
    let mut next = neighbours.next.lock();
    let wishes: Wishes =
        std::iter::from_fn(|| next.as_mut()?.pop_first()).take(PARTITIONS_MAX).collect();
    let Some(controller) = neighbours.controller.get().filter(|_| !wishes.is_empty()) else {
        *next = None;
        return;
    };
    drop(next);
    let (request, later) = (request(neighbours.me, &wishes), Arc::clone(&neighbours));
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
        for (place, (wanted, outcome)) in wishes {
            outcome(&wanted, all.remove(&place).ok_or(otherwise).and_then(answer));
        }
        send(later);
    };
    controller(request, Box::new(then));
}

fn request((broker_id, broker_epoch): (BrokerId, i64), wishes: &Wishes) -> AlterPartitionRequest {
    let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
    for ((topic, number), (wanted, _)) in wishes {
        let in_sync = wanted
            .in_sync
            .iter()
            .map(|&(broker_id, broker_epoch)| BrokerState { broker_id, broker_epoch });
        let partition = PartitionData::default()
            .with_partition_index(*number)
            .with_leader_epoch(wanted.epoch)
            .with_partition_epoch(wanted.partition_epoch)
            .with_new_isr_with_epochs(in_sync.collect());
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
        let (partition_epoch, in_sync) = (partition.partition_epoch, partition.isr);
        return Ok(Answered::Done { partition_epoch, in_sync });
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
