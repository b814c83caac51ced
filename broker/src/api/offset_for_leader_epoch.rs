//! OffsetForLeaderEpoch: where the records of a leader epoch end, for readers that check whether theirs were truncated (Kafka:
//! `ReplicaManager.lastOffsetForLeaderEpoch`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::security::{Access, Operation};
use loglane::LeaderEpoch;
use loglane_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use loglane_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use loglane_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use std::sync::Arc;

pub(super) fn handle(broker: &Arc<Broker>, from: Request<OffsetForLeaderEpochRequest>) {
    let (on, Request { body: request, access, answer, .. }) = (Arc::clone(broker), from);
    let closed =
        broker.replicas.closed(request.topics.iter().map(|topic| {
            (topic.topic.as_str(), topic.partitions.iter().map(|asked| asked.partition))
        }));
    broker.replicas.when_open(closed, move || {
        let topics = request.topics.into_iter().map(|topic| {
            let asked = topic.partitions.iter();
            let ends = asked.map(|asked| end_of(&on, &access, &topic.topic, asked)).collect();
            OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(ends)
        });
        answer.send(&OffsetForLeaderEpochResponse::default().with_topics(topics.collect()));
    });
}

fn end_of(
    broker: &Broker,
    access: &Access,
    topic: &str,
    asked: &OffsetForLeaderPartition,
) -> EpochEndOffset {
    let replica = broker.replica_for(access, Operation::Describe, topic, asked.partition);
    let end = replica.and_then(|replica| {
        replica.leads(asked.current_leader_epoch)?;
        Ok(replica.log.end_offset_for_epoch(LeaderEpoch(asked.leader_epoch)))
    });
    let result = EpochEndOffset::default().with_partition(asked.partition);
    let result = result.with_leader_epoch(-1).with_end_offset(-1);
    match end {
        Ok(Some((epoch, end))) => result.with_leader_epoch(epoch.0).with_end_offset(end.0),
        Ok(None) => result,
        Err(code) => result.with_error_code(code.code()),
    }
}
