//! A member of a share group. It gets every record, and none again whose acknowledgement has succeeded.

#![forbid(unsafe_code)]

use super::clients::{Client, OF_GROUP, PLAIN, Phase, Route};
use super::{ms, text, world};
use loglane_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use loglane_protocol::messages::share_fetch_response::PartitionData;
use loglane_protocol::messages::{ShareFetchRequest, ShareGroupHeartbeatRequest};
use std::collections::BTreeSet;

pub(super) const GROUP: &str = "queue";
const ACCEPT: i8 = 1;
/// `group.share.delivery.count.limit`.
const DELIVERIES_MAX: u32 = 10;

#[derive(Default)]
struct Worker {
    client: Client,
    coordinator: Option<usize>,
    member_epoch: i32,
    session_epoch: i32,
    /// The offsets that the next request accepts.
    acquired: Vec<i64>,
    received: BTreeSet<i64>,
    accepted: BTreeSet<i64>,
    /// Each fetch without a response may have been a delivery.
    lost_responses: u32,
}

impl Worker {
    fn heartbeat(&mut self) -> Option<()> {
        let node = self.client.coordinator(&mut self.coordinator, OF_GROUP, GROUP)?;
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(text(GROUP).into())
            .with_member_id(text("d29ya2VyLXdvcmtlci13bw"))
            .with_member_epoch(self.member_epoch)
            .with_subscribed_topic_names(Some(vec![text(PLAIN).into()]));
        let response = self.client.call(node, &request, 1).filter(|it| it.error_code == 0);
        self.coordinator = self.coordinator.filter(|_| response.is_some());
        self.member_epoch = response.as_ref().map_or(0, |it| it.member_epoch);
        response.map(drop)
    }

    fn fetch(&mut self, leader: Route, accepts: &[i64]) -> Option<PartitionData> {
        let accept = |offset: &i64| AcknowledgementBatch {
            first_offset: *offset,
            last_offset: *offset,
            acknowledge_types: vec![ACCEPT],
        };
        let partition = FetchPartition::default()
            .with_acknowledgement_batches(accepts.iter().map(accept).collect());
        let request = ShareFetchRequest {
            group_id: Some(text(GROUP).into()),
            member_id: Some(text("d29ya2VyLXdvcmtlci13bw")),
            share_session_epoch: self.session_epoch,
            max_wait_ms: 500,
            min_bytes: 1,
            max_records: 20,
            batch_size: 20,
            topics: vec![FetchTopic { topic_id: leader.topic_id, partitions: vec![partition] }],
            ..ShareFetchRequest::default()
        };
        let response = self.client.call(leader.node, &request, 2);
        self.lost_responses += u32::from(response.is_none());
        let mut response = response.filter(|it| it.error_code == 0)?;
        self.session_epoch += 1;
        // A partition without news is left out, but not one with acknowledgements.
        let data = response.responses.pop().and_then(|mut topic| topic.partitions.pop());
        data.or_else(|| accepts.is_empty().then(PartitionData::default))
    }

    fn has_all(&self, end: i64) -> bool {
        let may_be_archived = self.lost_responses >= DELIVERIES_MAX;
        self.received.len() as i64 == end || may_be_archived && self.received.contains(&(end - 1))
    }
}

pub(super) fn work() {
    let (world, mut worker) = (world(), Worker::default());
    let (mut route, mut heartbeat_at) = (None, ms(0));
    while world.phase.get() < Phase::Draining
        || !worker.has_all(world.history(PLAIN, 0, |it| it.records.len() as i64))
    {
        if world.now.get() >= heartbeat_at && worker.heartbeat().is_some() {
            heartbeat_at = world.now.get() + ms(1_500);
        }
        let Some(leader) = worker.client.leader(&mut route, PLAIN, 0) else { continue };
        let (epoch, accepts) =
            (world.epoch_if_led_by(leader.node, PLAIN, 0), std::mem::take(&mut worker.acquired));
        let data = worker.fetch(leader, &accepts);
        if data.as_ref().is_some_and(|data| data.acknowledge_error_code == 0) {
            world.seen.borrow_mut().accepted += accepts.len() as u64;
            worker.accepted.extend(accepts);
        }
        let Some(data) = data.filter(|data| data.error_code == 0) else {
            (route, worker.session_epoch) = (None, 0);
            continue;
        };
        worker.acquired = data
            .acquired_records
            .iter()
            .flat_map(|run| run.first_offset..=run.last_offset)
            .collect();
        worker.received.extend(&worker.acquired);
        let is_current = epoch.is_some() && epoch == world.epoch_if_led_by(leader.node, PLAIN, 0);
        if let Some(again) =
            worker.acquired.iter().find(|at| is_current && worker.accepted.contains(at))
        {
            return world.violate(format!(
                "broker {} delivers offset {again} to the share group, which has accepted it",
                leader.node
            ));
        }
    }
}
