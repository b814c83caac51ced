//! What all simulated clients share: topics, connections, and the search for leaders and coordinators. They learn of the cluster from
//! any broker, as real clients do, and so they are often out of date.

#![forbid(unsafe_code)]

use super::controller::frame;
use super::network::{BROKERS, SimSocket};
use super::scheduler::sleep;
use super::{World, ms, text, world};
use loglane::Uuid;
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, RequestHeader, ResponseHeader,
};
use loglane_protocol::{Message, Request};
use std::io::{ErrorKind, Write};

pub(super) const PLAIN: &str = "plain";
pub(super) const COMPACTED: &str = "compacted";
pub(super) const EXPIRING: &str = "expiring";
/// Transactions write to its two partitions.
pub(super) const TRANSACTIONAL: &str = "transactional";

/// It has unclean elections, so it may lose records. Its replicas have to agree again afterwards.
pub(super) const UNCLEAN: &str = "unclean";

pub(super) const RETENTION_MS: u64 = 2_000;
pub(super) const SHORT_SEGMENTS: [(&str, &str); 2] =
    [("segment.ms", "1000"), ("min.cleanable.dirty.ratio", "0.01")];
/// The broker has this long for a request, and a client waits a little longer.
pub(super) const REQUEST_TIMEOUT_MS: i32 = 1_500;

/// Kinds of coordinators, by Kafka's numbers.
pub(super) const OF_GROUP: i8 = 0;
pub(super) const OF_TRANSACTION: i8 = 1;

/// How far a life is, for its clients.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Phase {
    Faults,
    /// The faults have ended. Each writer has to succeed once more, and then stops.
    Healing,
    /// All writers have stopped. Each reader has to reach the end.
    Draining,
}

/// The leader of a partition, as a client knows it.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) node: usize,
    pub(super) leader_epoch: i32,
    pub(super) topic_id: Uuid,
}

#[derive(Default)]
pub(super) struct Client {
    sockets: [Option<SimSocket>; 4],
    /// A request that it has given up does not reach the broker later.
    pub(super) aborts: bool,
}

impl Client {
    /// `None` if there is no response in time.
    pub(super) fn call<R: Request>(
        &mut self,
        node: usize,
        request: &R,
        version: i16,
    ) -> Option<R::Response> {
        let deadline = world().now.get() + ms(500);
        let interrupt =
            || if world().now.get() < deadline { Ok(()) } else { Err(ErrorKind::TimedOut.into()) };
        let mut socket =
            self.sockets[node].take().or_else(|| SimSocket::connect(node, &interrupt).ok())?;
        let header =
            RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        socket.write_all(&frame((&header, R::header_version(version)), (request, version))).ok()?;
        let Ok(response) = socket.next(ms(REQUEST_TIMEOUT_MS as u64 + 500)) else {
            if self.aborts {
                socket.abort();
            }
            return None;
        };
        self.sockets[node] = Some(socket);
        let mut response = response.slice(4..);
        ResponseHeader::decode(&mut response, R::Response::header_version(version)).unwrap();
        Some(R::Response::decode(&mut response, version).unwrap())
    }

    /// Returns the leader that is known, or asks a broker for it.
    pub(super) fn leader(
        &mut self,
        known: &mut Option<Route>,
        topic: &str,
        index: i32,
    ) -> Option<Route> {
        if known.is_none() {
            backoff();
            let topic = MetadataRequestTopic::default().with_name(Some(text(topic).into()));
            let request = MetadataRequest::default().with_topics(Some(vec![topic]));
            let topic = self.call(any_broker(), &request, 12)?.topics.pop()?;
            let partition = topic.partitions.iter().find(|one| one.partition_index == index)?;
            let node = usize::try_from(partition.leader_id.0).ok()?;
            *known = Some(Route {
                node,
                leader_epoch: partition.leader_epoch,
                topic_id: topic.topic_id,
            });
        }
        *known
    }

    /// Returns the coordinator that is known, or asks a broker for it.
    pub(super) fn coordinator(
        &mut self,
        known: &mut Option<usize>,
        kind: i8,
        key: &str,
    ) -> Option<usize> {
        if known.is_none() {
            backoff();
            let request = FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind);
            let response = self.call(any_broker(), &request, 3).filter(|it| it.error_code == 0)?;
            *known = Some(response.node_id.0 as usize);
        }
        *known
    }
}

pub(super) fn any_broker() -> usize {
    BROKERS[world().index(BROKERS.len())]
}

/// Waits before a retry.
pub(super) fn backoff() {
    sleep(ms(5 + world().below(120)));
}

/// Waits between two pieces of work.
pub(super) fn think() {
    sleep(ms(world().below(world().plan.think_ms)));
}

impl World {
    /// The leader epoch of a partition, if the controller has this broker lead it. A deposed leader may answer reads with old state, as in Kafka.
    pub(super) fn epoch_if_led_by(&self, node: usize, topic: &str, index: i32) -> Option<i32> {
        let quorum = self.quorum.borrow();
        quorum
            .partition(topic, index)
            .filter(|it| it.leader.0 == node as i32)
            .map(|it| it.leader_epoch)
    }
}
