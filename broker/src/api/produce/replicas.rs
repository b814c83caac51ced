//! Produce to partitions that a member of a cluster leads. With `acks=all` it answers when all replicas in sync have the records.

#![forbid(unsafe_code)]

use super::{Counting, UnderWay, acks_are_known, entering, may_be_internal, submit, transactional};
use crate::api::member::{led, member};
use crate::api::{Api, Request, Unreadable};
use crate::broker::Broker;
use crate::cluster::Replica;
use crate::internal::is_internal;
use crate::leader::Leader;
use crate::net::Responder;
use crate::runtime;
use crate::security::Operation;
use crate::topics::TopicKey;
use loglane::LeaderEpoch;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::produce_request::PartitionProduceData;
use loglane_protocol::messages::{ApiKey, ProduceRequest};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(in crate::api) const OF_MEMBERS: &[Api] =
    &[Api::new::<ProduceRequest>(ApiKey::Produce, |broker, request, answer| {
        handle(broker, &request, request.read()?, answer)
    })];

/// Producers that want all replicas in sync to have their records.
const ALL: i16 = -1;

/// A batch for a partition that is led here.
pub(super) struct Batch {
    /// Its place in the response.
    pub(super) place: (usize, usize),
    pub(super) data: PartitionProduceData,
    pub(super) replica: Arc<Replica>,
    /// The epoch of this broker as the leader.
    pub(super) epoch: LeaderEpoch,
    /// All replicas in sync have to have it, by this time.
    pub(super) until: Option<Instant>,
}

fn handle(
    broker: &Arc<Broker>,
    from: &Request,
    request: ProduceRequest,
    answer: Responder,
) -> Result<(), Unreadable> {
    let (member, access) = (member(broker)?, from.access(broker));
    let throttle_ms = from.charge(broker, &answer);
    let (acks_are_known, may_be_internal) = (acks_are_known(&request), may_be_internal(from));
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let until = (request.acks == ALL).then(|| runtime::now() + timeout);
    let under_way = UnderWay::new(&request, throttle_ms, answer);
    let id = request.transactional_id.as_ref();
    let id = id.filter(|id| access.transactional_id(Operation::Write, id).is_ok());
    let mut of_transaction = Vec::new();
    for (topic_at, topic) in request.topic_data.into_iter().enumerate() {
        let key = TopicKey::of(&topic.name, topic.topic_id);
        for (at, data) in topic.partition_data.into_iter().enumerate() {
            let find = || {
                if !acks_are_known {
                    return Err(Code::InvalidRequiredAcks);
                }
                let replica = led(member, &access, Operation::Write, key, data.index, -1)?;
                match is_internal(&replica.topic) && !may_be_internal {
                    true => Err(Code::InvalidTopicException),
                    false => Ok((replica.may_append(until.is_some())?, replica)),
                }
            };
            let place = (topic_at, at);
            match find() {
                Ok((epoch, replica)) => {
                    let is_transactional = transactional::is_transactional(&data);
                    let batch = Batch { place, data, replica, epoch, until };
                    match is_transactional {
                        true => of_transaction.push(batch),
                        false => append(broker, &under_way, batch, Counting::GoesOn),
                    }
                }
                Err(code) => under_way.set(place, |response| response.error_code = code.code()),
            }
        }
    }
    if !of_transaction.is_empty() {
        entering::append_all(broker, member, &under_way, from.version, id, of_transaction);
    }
    under_way.one_less();
    Ok(())
}

pub(super) fn append(broker: &Broker, under_way: &Arc<UnderWay>, batch: Batch, counting: Counting) {
    let Batch { place, data, replica, epoch, until } = batch;
    submit(broker, under_way, place, data, counting, Leader::Elected(replica, epoch), until);
}
