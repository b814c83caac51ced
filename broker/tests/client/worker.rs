//! A member of a share group that reads all partitions that it gets first, of one topic.
#![allow(dead_code, reason = "each program uses a part")]

use crate::client::{Client, text, until};
use loglane::Uuid;
use loglane_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use loglane_protocol::messages::share_fetch_response::PartitionData;
use loglane_protocol::messages::{ShareFetchRequest, ShareGroupHeartbeatRequest};

pub(crate) const ACCEPT: i8 = 1;
pub(crate) const RELEASE: i8 = 2;
pub(crate) const REJECT: i8 = 3;
pub(crate) const RENEW: i8 = 4;

pub(crate) struct Worker {
    client: Client,
    beat: ShareGroupHeartbeatRequest,
    /// The next request.
    pub(crate) fetch: ShareFetchRequest,
}

impl Worker {
    pub(crate) fn join(client: Client, group: &str, topic: &str) -> Worker {
        Worker::join_for(client, group, topic, 1)
    }

    /// Joins, and waits until the worker has this many partitions.
    pub(crate) fn join_for(mut client: Client, group: &str, topic: &str, count: usize) -> Worker {
        let mut beat = ShareGroupHeartbeatRequest::default()
            .with_group_id(text(group).into())
            .with_member_id(text(&loglane::topic_id_text(Uuid::new_v4())))
            .with_subscribed_topic_names(Some(vec![text(topic).into()]));
        let mut own = None;
        until("the worker has partitions", || {
            let response = client.call(&beat, 1);
            beat.member_epoch = response.member_epoch;
            own = response.assignment.and_then(|mut all| all.topic_partitions.pop());
            own.as_ref().is_some_and(|own| own.partitions.len() >= count)
        });
        let own = own.unwrap();
        let partitions = own
            .partitions
            .iter()
            .map(|number| FetchPartition::default().with_partition_index(*number));
        let fetch = ShareFetchRequest {
            group_id: Some(beat.group_id.clone()),
            member_id: Some(beat.member_id.clone()),
            max_wait_ms: 200_000,
            min_bytes: 1,
            max_records: 500,
            batch_size: 500,
            topics: vec![FetchTopic { topic_id: own.topic_id, partitions: partitions.collect() }],
            ..ShareFetchRequest::default()
        };
        Worker { client, beat, fetch }
    }

    /// Adds a verdict to the next request.
    pub(crate) fn judge(&mut self, number: i32, first_offset: i64, last_offset: i64, verdict: i8) {
        let mut partitions = self.fetch.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        let batch =
            AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![verdict] };
        partitions
            .find(|one| one.partition_index == number)
            .unwrap()
            .acknowledgement_batches
            .push(batch);
    }

    pub(crate) fn call(&mut self) -> Vec<PartitionData> {
        let response = self.client.call(&self.fetch, 2);
        assert_eq!(response.error_code, 0, "{response:?}");
        self.fetch.share_session_epoch += 1;
        self.fetch
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions)
            .for_each(|one| one.acknowledgement_batches.clear());
        response.responses.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    /// Sends the verdicts without taking records, and returns the code for the first partition.
    pub(crate) fn acknowledge(&mut self) -> i16 {
        self.fetch.is_renew_ack = true;
        let code = self.call().first().unwrap().acknowledge_error_code;
        self.fetch.is_renew_ack = false;
        code
    }

    /// Closes the session with the last verdicts, and leaves the group.
    pub(crate) fn leave(mut self) {
        self.fetch.share_session_epoch = -1;
        assert!(self.call().iter().all(|one| one.acknowledge_error_code == 0));
        self.leave_group();
    }

    pub(crate) fn leave_group(&mut self) {
        assert_eq!(self.client.call(&self.beat.clone().with_member_epoch(-1), 1).error_code, 0);
    }
}
