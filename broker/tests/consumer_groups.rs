//! Groups of the consumer protocol: heartbeats bring each member its part, also after a restart, and clients of both
//! protocols are in one group.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests use real time, threads and sockets"
)]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod client;

use bytes::{BufMut, BytesMut};
use client::{Client, text};
use loglane_broker::{Options, Properties, Server};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::TxnOffsetCommitRequest;
use loglane_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use loglane_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use loglane_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use loglane_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use loglane_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use loglane_protocol::messages::*;
use loglane_protocol::{Message, StrBytes};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

fn start(dir: &std::path::Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.group_initial_rebalance_delay = Duration::ZERO;
    Server::start(options).unwrap()
}

/// A member as its client sees it.
struct Member {
    id: &'static str,
    epoch: i32,
    parts: Vec<TopicPartitions>,
}

fn joins(group: &str, id: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(text(id))
        .with_rebalance_timeout_ms(60_000)
        .with_topic_partitions(Some(Vec::new()))
}

impl Member {
    fn join(client: &mut Client, id: &'static str, topics: &[&str]) -> Member {
        let topics = topics.iter().map(|topic| text(topic).into()).collect();
        let request = joins("g", id).with_subscribed_topic_names(Some(topics));
        let mut member = Member { id, epoch: 0, parts: Vec::new() };
        assert_eq!(member.send(client, &request), 0);
        member
    }

    fn send(&mut self, client: &mut Client, request: &ConsumerGroupHeartbeatRequest) -> i16 {
        let response = client.call(request, 1);
        if response.error_code == 0 {
            self.epoch = response.member_epoch;
        }
        if let Some(assignment) = response.assignment {
            let parts = assignment.topic_partitions.into_iter().map(|topic| {
                let parts = TopicPartitions::default().with_topic_id(topic.topic_id);
                parts.with_partitions(topic.partitions)
            });
            self.parts = parts.collect();
        }
        response.error_code
    }

    fn beat(&mut self, client: &mut Client) -> i16 {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text("g").into())
            .with_member_id(text(self.id))
            .with_member_epoch(self.epoch)
            .with_rebalance_timeout_ms(-1)
            .with_topic_partitions(Some(self.parts.clone()));
        self.send(client, &request)
    }

    fn leave(&self, client: &mut Client) {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text("g").into())
            .with_member_id(text(self.id))
            .with_member_epoch(-1);
        assert_eq!(client.call(&request, 1).error_code, 0);
    }

    fn count(&self) -> usize {
        self.parts.iter().map(|topic| topic.partitions.len()).sum()
    }
}

/// Heartbeats of all, until everybody has its part.
fn settle(client: &mut Client, members: &mut [Member]) -> Vec<usize> {
    for _ in 0..4 {
        members.iter_mut().for_each(|member| assert_eq!(member.beat(client), 0));
    }
    let all = members.iter().flat_map(|member| &member.parts);
    let all = all.flat_map(|topic| topic.partitions.iter().map(|part| (topic.topic_id, *part)));
    let owned: Vec<_> = all.collect();
    assert_eq!(owned.iter().collect::<BTreeSet<_>>().len(), owned.len(), "somebody shares");
    members.iter().map(Member::count).collect()
}

fn make(client: &mut Client, topic: &str, count: i32) {
    let topic = CreatableTopic::default().with_name(text(topic).into());
    let topic = topic.with_num_partitions(count).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
}

fn commit(client: &mut Client, member: &str, epoch: i32, version: i16) -> i16 {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(7);
    let topic = OffsetCommitRequestTopic::default().with_name(text("t").into());
    let request = OffsetCommitRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(text(member))
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    client.call(&request, version).topics[0].partitions[0].error_code
}

fn fetch(client: &mut Client, member: Option<&str>, epoch: i32) -> (i16, usize) {
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(text("g").into())
        .with_member_id(member.map(text))
        .with_member_epoch(epoch)
        .with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(vec![group]);
    let group = &client.call(&request, 9).groups[0];
    (group.error_code, group.topics.len())
}

fn state(client: &mut Client) -> (i16, String) {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("g").into()]);
    let group = &client.call(&request, 1).groups[0];
    (group.error_code, group.group_state.to_string())
}

#[test]
fn members_share_out_a_topic_and_go_on_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "t", 6);
    let mut members = vec![Member::join(&mut client, "a", &["t"])];
    assert_eq!(members[0].count(), 6);
    members.push(Member::join(&mut client, "b", &["t"]));
    assert_eq!(settle(&mut client, &mut members), [3, 3]);
    assert_eq!(state(&mut client), (0, "Stable".to_owned()));

    let epoch = members[0].epoch;
    assert_eq!(commit(&mut client, "a", epoch, 9), 0);
    assert_eq!(commit(&mut client, "a", epoch + 1, 9), Code::StaleMemberEpoch.code());
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(text("t").into())
        .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
    let in_transaction = TxnOffsetCommitRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(text("a"))
        .with_generation_id_or_member_epoch(epoch + 1)
        .with_topics(vec![topic]);
    assert_eq!(
        client.call(&in_transaction, 5).topics[0].partitions[0].error_code,
        Code::IllegalGeneration.code()
    );
    // It had the partition before this epoch, and may not know yet that there is a new one. The other did not have it.
    assert_eq!(commit(&mut client, "a", epoch - 1, 9), 0);
    assert_eq!(commit(&mut client, "b", epoch - 1, 9), Code::StaleMemberEpoch.code());
    assert_eq!(commit(&mut client, "a", epoch, 8), Code::UnsupportedVersion.code());
    assert_eq!(commit(&mut client, "c", epoch, 9), Code::UnknownMemberId.code());
    assert_eq!(commit(&mut client, "", -1, 9), Code::UnknownMemberId.code());
    assert_eq!(fetch(&mut client, Some("a"), epoch), (0, 1));
    assert_eq!(fetch(&mut client, Some("a"), epoch + 1), (Code::StaleMemberEpoch.code(), 0));
    assert_eq!(fetch(&mut client, None, -1), (0, 1));
    server.stop().unwrap();

    let server = start(dir.path());
    let mut client = Client::new(&server);
    assert_eq!(settle(&mut client, &mut members), [3, 3]);
    assert_eq!(members[0].epoch, epoch);
    let topic = CreatePartitionsTopic::default().with_name(text("t").into()).with_count(8);
    let topic = topic.with_assignments(None);
    let grow = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    assert_eq!(client.call(&grow, 3).results[0].error_code, 0);
    assert_eq!(settle(&mut client, &mut members), [4, 4]);
    members.remove(0).leave(&mut client);
    assert_eq!(settle(&mut client, &mut members), [8]);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![text("g").into()]);
    assert_eq!(client.call(&delete, 2).results[0].error_code, Code::NonEmptyGroup.code());
    members.remove(0).leave(&mut client);
    let listed = client.call(&ListGroupsRequest::default(), 5).groups;
    assert_eq!((&*listed[0].group_type, &*listed[0].group_state), ("consumer", "Empty"));
    assert_eq!(client.call(&delete, 2).results[0].error_code, 0);
    server.stop().unwrap();

    let server = start(dir.path());
    let mut client = Client::new(&server);
    assert_eq!(state(&mut client).0, Code::GroupIdNotFound.code());
    server.stop().unwrap();
}

#[test]
fn an_answer_tells_nothing_that_the_log_lacks_because_an_append_has_failed() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "t", 1);
    let mut member = Member::join(&mut client, "a", &["t"]);
    let limit = |client: &mut Client, bytes: &str| {
        let config = AlterableConfig::default().with_name(text("max.message.bytes"));
        let topic = AlterConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("__consumer_offsets"))
            .with_configs(vec![config.with_value(Some(text(bytes)))]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic]);
        assert_eq!(client.call(&request, 1).responses[0].error_code, 0);
    };
    let topic = CreatePartitionsTopic::default().with_name(text("t").into()).with_count(2);
    let topic = topic.with_assignments(None);
    let grow = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    assert_eq!(client.call(&grow, 3).results[0].error_code, 0);
    limit(&mut client, "61");
    // The member gets to the next epoch, and the record of that is too large.
    assert_eq!(member.beat(&mut client), Code::UnknownServerError.code());
    assert_eq!(member.beat(&mut client), Code::UnknownServerError.code(), "it still is");
    limit(&mut client, "1000000");
    let epoch = member.epoch;
    assert_eq!(member.beat(&mut client), 0);
    assert_eq!(member.epoch, epoch + 1);
    server.stop().unwrap();

    let server = start(dir.path());
    assert_eq!(member.beat(&mut Client::new(&server)), 0, "the log has the epoch");
    server.stop().unwrap();
}

#[test]
fn a_regular_expression_finds_topics_also_those_that_are_made_later() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "orders.eu", 2);
    make(&mut client, "other", 2);
    let mut member = Member { id: "a", epoch: 0, parts: Vec::new() };
    let mut ask = |pattern: &str, client: &mut Client| {
        let request = joins("g", "a").with_subscribed_topic_regex(Some(text(pattern)));
        member.send(client, &request)
    };
    assert_eq!(ask("orders(", &mut client), Code::InvalidRegularExpression.code());
    assert_eq!(ask(r"orders\..*", &mut client), 0);
    assert_eq!(member.count(), 2);
    make(&mut client, "orders.us", 3);
    let deadline = Instant::now() + Duration::from_secs(300);
    while member.count() < 5 {
        assert_eq!(member.beat(&mut client), 0);
        assert!(Instant::now() < deadline, "it never gets the new topic");
    }
    server.stop().unwrap();
}

/// A consumer of the classic protocol.
struct Classic {
    id: StrBytes,
    generation: i32,
}

impl Classic {
    /// Joins, again if need be, and gets its part: so many partitions.
    fn join(&mut self, client: &mut Client) -> Option<usize> {
        let mut subscription = BytesMut::new();
        subscription.put_i16(1);
        let topics = ConsumerProtocolSubscription::default().with_topics(vec![text("t")]);
        topics.encode(&mut subscription, 1).unwrap();
        let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
        let mut request = JoinGroupRequest::default()
            .with_group_id(text("g").into())
            .with_member_id(self.id.clone())
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol.with_metadata(subscription.freeze())])
            .with_session_timeout_ms(30_000)
            .with_rebalance_timeout_ms(30_000);
        let mut joined = client.call(&request, 9);
        if joined.error_code == Code::MemberIdRequired.code() {
            request.member_id = joined.member_id;
            joined = client.call(&request, 9);
        }
        assert_eq!(joined.error_code, 0);
        (self.id, self.generation) = (joined.member_id, joined.generation_id);
        let mut sync = SyncGroupRequest::default()
            .with_group_id(text("g").into())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation)
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(Some(text("range")));
        if joined.leader == self.id {
            // Alone, it takes both partitions.
            let mut part = BytesMut::new();
            part.put_i16(1);
            let topic = consumer_protocol_assignment::TopicPartition::default();
            let topic = topic.with_topic(text("t").into()).with_partitions(vec![0, 1]);
            let assignment =
                ConsumerProtocolAssignment::default().with_assigned_partitions(vec![topic]);
            assignment.encode(&mut part, 1).unwrap();
            let part = sync_group_request::SyncGroupRequestAssignment::default()
                .with_member_id(self.id.clone())
                .with_assignment(part.freeze());
            sync.assignments = vec![part];
        }
        let synced = client.call(&sync, 5);
        if synced.error_code == Code::RebalanceInProgress.code() {
            return None;
        }
        assert_eq!(synced.error_code, 0);
        let assignment =
            ConsumerProtocolAssignment::decode(&mut synced.assignment.slice(2..), 1).unwrap();
        Some(assignment.assigned_partitions.iter().map(|topic| topic.partitions.len()).sum())
    }

    fn beat(&self, client: &mut Client) -> i16 {
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(text("g").into())
            .with_member_id(self.id.clone())
            .with_generation_id(self.generation);
        client.call(&heartbeat, 4).error_code
    }
}

#[test]
fn a_group_goes_from_the_classic_protocol_to_the_new_one_and_back_with_its_members() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "t", 2);
    let mut old = Classic { id: StrBytes::new(), generation: -1 };
    assert_eq!(old.join(&mut client), Some(2));

    let mut new = Member::join(&mut client, "new", &["t"]);
    assert_eq!((new.count(), old.beat(&mut client)), (0, Code::RebalanceInProgress.code()));
    assert_eq!(old.join(&mut client), Some(1));
    assert_eq!((new.beat(&mut client), new.count(), old.beat(&mut client)), (0, 1, 0));

    new.leave(&mut client);
    assert_eq!(old.beat(&mut client), Code::RebalanceInProgress.code());
    assert_eq!(old.join(&mut client), Some(2));
    let listed = client.call(&ListGroupsRequest::default(), 5).groups;
    assert_eq!((&*listed[0].group_type, &*listed[0].group_state), ("classic", "Stable"));
    let leave = LeaveGroupRequest::default().with_group_id(text("g").into());
    let member = MemberIdentity::default().with_member_id(old.id);
    let left = client.call(&leave.with_members(vec![member]), 5);
    assert_eq!(left.members[0].error_code, 0);
    let mut new = Member::join(&mut client, "newer", &["t"]);
    assert_eq!((new.beat(&mut client), new.count()), (0, 2));
    server.stop().unwrap();
}

#[test]
fn a_member_that_is_too_large_to_store_does_not_change_the_protocol_of_a_group() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "t", 2);
    let mut old = Classic { id: StrBytes::new(), generation: -1 };
    assert_eq!(old.join(&mut client), Some(2));
    let topics = (0..5_000).map(|number| text(&format!("{number:0240}")).into());
    let large = joins("g", "large").with_subscribed_topic_names(Some(topics.collect()));
    assert_eq!(client.call(&large, 1).error_code, Code::UnknownServerError.code());
    let listed = client.call(&ListGroupsRequest::default(), 5).groups;
    assert_eq!((&*listed[0].group_type, old.beat(&mut client)), ("classic", 0));
}

#[test]
fn members_share_out_partitions_as_the_broker_is_told() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Options::new(dir.path());
    options.listen.set_port(0);
    let mut properties = Properties::default();
    properties.set("group.consumer.assignors", "range").unwrap();
    assert!(properties.apply(&mut options).unwrap().without_effect.is_empty());
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    make(&mut client, "t", 3);
    make(&mut client, "u", 3);
    let mut members = ["a", "b"].map(|id| Member::join(&mut client, id, &["t", "u"]));
    // The first one has the larger part of each topic, where `uniform` gives both the same number.
    assert_eq!(settle(&mut client, &mut members), [4, 2]);
    let topics = Some(vec![text("t").into()]);
    let asks = joins("g", "c").with_subscribed_topic_names(topics);
    let refused = client.call(&asks.with_server_assignor(Some(text("uniform"))), 1);
    assert_eq!(refused.error_code, Code::UnsupportedAssignor.code());
}

#[test]
fn a_group_has_times_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let (mut properties, mut options) = (Properties::default(), Options::new(dir.path()));
    properties.set("group.consumer.min.heartbeat.interval.ms", "100").unwrap();
    properties.set("group.consumer.min.session.timeout.ms", "300").unwrap();
    properties.apply(&mut options).unwrap();
    options.listen.set_port(0);
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    make(&mut client, "t", 1);
    let mut set = |name: &str, value: &str| {
        let config = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
        let group = AlterConfigsResource::default()
            .with_resource_type(32)
            .with_resource_name(text("g"))
            .with_configs(vec![config]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![group]);
        client.call(&request, 1).responses.remove(0).error_code
    };
    let invalid = Code::InvalidConfig.code();
    assert_eq!(set("consumer.heartbeat.interval.ms", "45000"), invalid, "as long as the session");
    assert_eq!(set("session.timeout.ms", "1"), invalid, "that is a client's");
    assert_eq!(set("consumer.heartbeat.interval.ms", "99"), invalid, "below the broker's limit");
    assert_eq!(set("consumer.heartbeat.interval.ms", "100"), 0);
    assert_eq!(set("consumer.session.timeout.ms", "300"), 0);
    let topics = Some(vec![text("t").into()]);
    let beat = |group, id| joins(group, id).with_subscribed_topic_names(topics.clone());
    assert_eq!(client.call(&beat("g", "a"), 1).heartbeat_interval_ms, 100);
    assert_eq!(client.call(&beat("other", "a"), 1).heartbeat_interval_ms, 5000);
    // It is given up after its session, and not after the 45 seconds of other groups.
    let deadline = Instant::now() + Duration::from_secs(300);
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("g").into()]);
    while !client.call(&request, 0).groups[0].members.is_empty() {
        assert!(Instant::now() < deadline, "the member stays");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_protocol_that_the_settings_leave_out_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (mut options, mut properties) = (Options::new(dir.path()), Properties::default());
    options.listen.set_port(0);
    properties.set("group.coordinator.rebalance.protocols", "classic").unwrap();
    assert!(properties.apply(&mut options).unwrap().without_effect.is_empty());
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    let ids = vec![text("g").into()];
    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(ids.clone());
    let describe_streams = StreamsGroupDescribeRequest::default().with_group_ids(ids);
    let codes = [
        client.call(&joins("g", "a").with_subscribed_topic_names(Some(Vec::new())), 1).error_code,
        client.call(&describe, 1).groups[0].error_code,
        client.call(&StreamsGroupHeartbeatRequest::default(), 0).error_code,
        client.call(&describe_streams, 0).groups[0].error_code,
    ];
    assert_eq!(codes, [Code::UnsupportedVersion.code(); 4]);
}

#[test]
fn a_group_stays_in_its_first_epoch_until_a_member_reads_something() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let mut member = Member { id: "a", epoch: 0, parts: Vec::new() };
    let request = joins("g", "a").with_subscribed_topic_regex(Some(text("t.*")));
    assert_eq!((member.send(&mut client, &request), member.epoch), (0, 1));
    make(&mut client, "t1", 3);
    client::until("it has the topic", || member.beat(&mut client) == 0 && member.count() == 3);
    assert_eq!(member.epoch, 2);
}
