//! Consumer groups: members get their parts in every version of the protocol, and what is committed stays.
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

use bytes::{BufMut, Bytes, BytesMut};
use client::{Client, batch, produce, produced, text, until};
use loglane::{Config, Engine};
use loglane_broker::{Options, Server};
use loglane_protocol::Message;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use loglane_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use loglane_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use loglane_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use loglane_protocol::messages::*;
use std::io::Write;
use std::time::Duration;

fn start(dir: &std::path::Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.group_initial_rebalance_delay = Duration::ZERO;
    Server::start(options).unwrap()
}

fn join(group: &str, member: &str) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    JoinGroupRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(text(member))
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol.with_metadata(Bytes::from_static(b"\0\0\0\0\0\0"))])
        .with_session_timeout_ms(30_000)
}

fn commit(group: &str, offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let partition = partition.with_committed_metadata(Some(text("m")));
    let topic = OffsetCommitRequestTopic::default().with_name(text("t").into());
    OffsetCommitRequest::default()
        .with_group_id(text(group).into())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic.with_partitions(vec![partition])])
}

/// Error code and offset of partition 0 of the topic.
fn fetch(client: &mut Client, group: &str, is_stable: bool, version: i16) -> (i16, i64) {
    let request = OffsetFetchRequest::default().with_require_stable(is_stable && version >= 7);
    if version < 8 {
        let topic = OffsetFetchRequestTopic::default().with_name(text("t").into());
        let topics = Some(vec![topic.with_partition_indexes(vec![0])]);
        let request = request.with_group_id(text(group).into()).with_topics(topics);
        let found = &client.call(&request, version).topics[0].partitions[0];
        return (found.error_code, found.committed_offset);
    }
    let topic = OffsetFetchRequestTopics::default().with_name(text("t").into());
    let asked = OffsetFetchRequestGroup::default()
        .with_group_id(text(group).into())
        .with_topics(Some(vec![topic.with_partition_indexes(vec![0])]));
    let all = OffsetFetchRequestGroup::default().with_group_id(text(group).into());
    let request = request.with_groups(vec![asked, all.with_topics(None)]);
    let response = client.call(&request, version);
    let found = &response.groups[0].topics[0].partitions[0];
    if found.committed_offset >= 0 {
        assert_eq!(response.groups[1].topics[0].partitions[0], *found);
    }
    (found.error_code, found.committed_offset)
}

/// One consumer from its first request to its last, with the highest version of each that is at most this.
fn consume(client: &mut Client, group: &str, version: i16) {
    let at_most = |max: i16| version.min(max);
    // The first version has no timeout for rebalances.
    let timeout_ms = if version == 0 { -1 } else { 30_000 };
    let ask = |member| join(group, member).with_rebalance_timeout_ms(timeout_ms);
    let mut joined = client.call(&ask(""), at_most(9));
    if version >= 4 {
        assert_eq!(joined.error_code, Code::MemberIdRequired.code());
        joined = client.call(&ask(&joined.member_id), at_most(9));
    }
    assert_eq!((joined.error_code, joined.members.len()), (0, 1), "version {version}");
    let (member, generation) = (joined.member_id, joined.generation_id);
    assert_eq!(joined.leader, member);

    let part = SyncGroupRequestAssignment::default().with_member_id(member.clone());
    let mut sync = SyncGroupRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(member.clone())
        .with_generation_id(generation)
        .with_assignments(vec![part.with_assignment(Bytes::from_static(b"part"))]);
    if version >= 5 {
        sync =
            sync.with_protocol_name(Some(text("range"))).with_protocol_type(Some(text("consumer")));
    }
    let synced = client.call(&sync, at_most(5));
    assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"part"[..]));

    let commit = commit(group, version.into()).with_member_id(member.clone());
    let commit = commit.with_generation_id_or_member_epoch(generation);
    let committed = client.call(&commit, version.clamp(2, 9));
    assert_eq!(committed.topics[0].partitions[0].error_code, 0);
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(member.clone())
        .with_generation_id(generation);
    assert_eq!(client.call(&heartbeat, at_most(4)).error_code, 0);
    let describe = DescribeGroupsRequest::default().with_groups(vec![text(group).into()]);
    let described = &client.call(&describe, at_most(6)).groups[0];
    assert_eq!((described.group_state.as_str(), described.members.len()), ("Stable", 1));

    let leave = LeaveGroupRequest::default().with_group_id(text(group).into());
    let leave = match version {
        ..3 => leave.with_member_id(member),
        _ => leave.with_members(vec![MemberIdentity::default().with_member_id(member)]),
    };
    let left = client.call(&leave, at_most(5));
    assert_eq!(left.error_code, 0);
    assert!(left.members.iter().all(|member| member.error_code == 0));
}

#[test]
fn a_consumer_of_any_version_finds_its_offsets_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    for version in 0..=9 {
        consume(&mut client, &format!("g{version}"), version);
    }
    server.stop().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    for version in 1..=9 {
        for group in 0..=9 {
            let found = fetch(&mut client, &format!("g{group}"), true, version);
            assert_eq!(found, (0, group), "version {version}");
        }
    }
    for version in 0..=ListGroupsRequest::VERSIONS.max {
        let listed = client.call(&ListGroupsRequest::default(), version);
        assert_eq!((listed.error_code, listed.groups.len()), (0, 10));
    }
    server.stop().unwrap();
}

#[test]
fn offsets_are_committed_and_found_by_the_ids_of_topics() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    let metadata = client.call(&MetadataRequest::default().with_topics(None), 12);
    let id = metadata.topics.iter().find(|topic| topic.name == Some(text("t").into()));
    let id = *id.unwrap().topic_id.as_bytes();
    // Version 10 by hand: `kafka-protocol` writes these requests only up to 9.
    let mut ask = |key: ApiKey, body: &[u8]| {
        let mut bytes = BytesMut::new();
        bytes.put_i32(i32::try_from(body.len() + 11).unwrap());
        bytes.put_i16(key as i16);
        bytes.put_i16(10);
        bytes.put_i32(7);
        bytes.put_slice(&[0xff, 0xff, 0]); // no client id, no tagged fields
        bytes.put_slice(body);
        client.socket.write_all(&bytes).unwrap();
        client.receive_bytes().slice(5..) // behind the header
    };
    let group = [2, b'g'];
    for (id, code) in [(id, 0), ([9; 16], Code::UnknownTopicId.code())] {
        let who = [0xff, 0xff, 0xff, 0xff, 1, 0, 2]; // no generation, no member, no instance; one topic
        let partition =
            [2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 42, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];
        let body = [&group[..], &who, &id, &partition].concat();
        let committed =
            OffsetCommitResponse::decode(&mut ask(ApiKey::OffsetCommit, &body), 10).unwrap();
        assert_eq!(committed.topics[0].partitions[0].error_code, code);
        let who = [0, 0xff, 0xff, 0xff, 0xff, 2]; // no member, no epoch; one topic
        let body = [&[2][..], &group, &who, &id, &[2, 0, 0, 0, 0, 0, 0, 1, 0]].concat();
        let fetched =
            OffsetFetchResponse::decode(&mut ask(ApiKey::OffsetFetch, &body), 10).unwrap();
        let found = &fetched.groups[0].topics[0];
        assert_eq!(found.topic_id.as_bytes(), &id);
        let offset = if code == 0 { 42 } else { -1 };
        assert_eq!(
            (found.partitions[0].error_code, found.partitions[0].committed_offset),
            (code, offset)
        );
    }
    server.stop().unwrap();
}

#[test]
fn offsets_of_a_transaction_wait_for_its_end_also_over_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(client.call(&commit("g", 5), 8).topics[0].partitions[0].error_code, 0);
    let begin = InitProducerIdRequest::default().with_transactional_id(Some(text("x").into()));
    let producer = client.call(&begin.with_transaction_timeout_ms(60_000), 4);
    assert_eq!(producer.error_code, 0);
    let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(9);
    let topic = TxnOffsetCommitRequestTopic::default().with_name(text("t").into());
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(text("x").into())
        .with_group_id(text("g").into())
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    assert_eq!(client.call(&request, 5).topics[0].partitions[0].error_code, 0);
    let unstable = (Code::UnstableOffsetCommit.code(), -1);
    assert_eq!(fetch(&mut client, "g", true, 9), unstable);
    server.stop().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    assert_eq!(fetch(&mut client, "g", true, 9), unstable);
    assert_eq!(fetch(&mut client, "g", false, 9), (0, 5));
    let end = EndTxnRequest::default()
        .with_transactional_id(text("x").into())
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_committed(true);
    assert_eq!(client.call(&end, 5).error_code, 0);
    assert_eq!(fetch(&mut client, "g", true, 9), (0, 9));
    server.stop().unwrap();
}

#[test]
fn a_group_is_deleted_with_its_offsets_and_a_topic_with_those_of_all_groups() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    for group in ["a", "b"] {
        assert_eq!(client.call(&commit(group, 5), 8).topics[0].partitions[0].error_code, 0);
    }
    let groups = vec![text("a").into(), text("none").into()];
    let deleted = client.call(&DeleteGroupsRequest::default().with_groups_names(groups), 2);
    let codes: Vec<i16> = deleted.results.iter().map(|group| group.error_code).collect();
    assert_eq!(codes, [0, Code::GroupIdNotFound.code()]);
    assert_eq!(fetch(&mut client, "a", false, 9), (0, -1));
    assert_eq!(fetch(&mut client, "b", false, 9), (0, 5));
    client.delete_topics(&["t"]);
    client.make_topic("t");
    assert_eq!(fetch(&mut client, "b", false, 9), (0, -1));
    server.stop().unwrap();
}

#[test]
fn groups_begin_anew_when_somebody_deletes_all_topics() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(client.call(&commit("g", 5), 8).topics[0].partitions[0].error_code, 0);
    // One waits for the other one, which is in the group already.
    let mut members = [Client::new(&server), Client::new(&server)];
    let joined = members[0].call(&join("waits", "").with_rebalance_timeout_ms(60_000), 3);
    assert_eq!(joined.error_code, 0);
    members[1].send(&join("waits", "").with_rebalance_timeout_ms(60_000), 3);
    let describe = DescribeGroupsRequest::default().with_groups(vec![text("waits").into()]);
    until("the second member waits", || {
        client.call(&describe, 5).groups[0].group_state.as_str() == "PreparingRebalance"
    });
    client.delete_topics(&["t", "__consumer_offsets"]);
    let answered = members[1].receive::<JoinGroupRequest>(3).error_code;
    assert_eq!(answered, Code::NotCoordinator.code(), "it asks again");
    client.make_topic("t");
    assert_eq!(fetch(&mut client, "g", false, 9), (0, -1));
    assert_eq!(client.call(&commit("g", 6), 8).topics[0].partitions[0].error_code, 0);
    assert_eq!(members[1].call(&join("waits", ""), 3).error_code, 0);
    server.stop().unwrap();
    let server = start(dir.path());
    assert_eq!(fetch(&mut Client::new(&server), "g", false, 9), (0, 6));
}

/// A setting of the topic that groups are stored in.
fn policy(client: &mut Client) -> String {
    let resource = describe_configs_request::DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("__consumer_offsets"))
        .with_configuration_keys(Some(vec![text("cleanup.policy")]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    client.call(&request, 4).results[0].configs[0].value.as_ref().unwrap().to_string()
}

#[test]
fn offsets_in_a_topic_that_has_no_policy_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    engine.create_topic("__consumer_offsets", 1).unwrap();
    engine.close().unwrap();
    let server = start(dir.path());
    assert_eq!(policy(&mut Client::new(&server)), "compact");
}

#[test]
fn nobody_but_the_coordinator_writes_what_groups_have_committed() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    // Whoever asks for the topic first gets the one that groups need.
    client.make_topic("__consumer_offsets");
    assert_eq!(policy(&mut client), "compact");
    let topics = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    assert_eq!((topics[0].partitions.len(), topics[0].is_internal), (50, true));

    let send = |client: &mut Client| {
        produced(&client.call(&produce("__consumer_offsets", batch(&["v"])), 9)).0
    };
    assert_eq!(send(&mut client), Code::InvalidTopicException.code());
    // Kafka's own tools may. This record has no key, so the topic does not take it.
    client.id = "__admin_client";
    assert_eq!(send(&mut client), Code::InvalidRecord.code());
}

/// A small disk of its own.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    /// `None` if the test may not mount one.
    fn mount(size: &str) -> Option<SmallDisk> {
        let dir = tempfile::tempdir().unwrap();
        let options = format!("size={size}");
        let mount = std::process::Command::new("mount")
            .args(["-t", "tmpfs", "-o", &options, "tmpfs"])
            .arg(dir.path())
            .output();
        mount.is_ok_and(|output| output.status.success()).then_some(SmallDisk(dir))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[test]
fn on_a_full_disk_consumers_join_and_find_their_offsets_and_commit_when_there_is_room() {
    let Some(disk) = SmallDisk::mount("64m") else {
        assert!(std::env::var_os("CI").is_none(), "only root can mount a small disk");
        return eprintln!("skipped: only root can mount a small disk");
    };
    let mut options = Options::new(disk.0.path());
    options.listen.set_port(0);
    options.group_initial_rebalance_delay = Duration::ZERO;
    options.offsets_partitions = 1;
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    client.make_topic("t");
    client.make_topic("large");
    assert_eq!(client.call(&commit("old", 5), 8).topics[0].partitions[0].error_code, 0);
    let large = "x".repeat(900_000);
    while produced(&client.call(&produce("large", batch(&[&large])), 9)).0 == 0 {}

    assert_eq!(fetch(&mut client, "old", false, 9), (0, 5));
    let joined = client.call(&join("new", "").with_rebalance_timeout_ms(30_000), 3);
    let (member, generation) = (joined.member_id, joined.generation_id);
    assert_eq!(joined.error_code, 0);
    let part = SyncGroupRequestAssignment::default().with_member_id(member.clone());
    let sync = SyncGroupRequest::default()
        .with_group_id(text("new").into())
        .with_member_id(member.clone())
        .with_generation_id(generation)
        .with_assignments(vec![part.with_assignment(Bytes::from_static(b"part"))]);
    let synced = client.call(&sync, 3);
    assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"part"[..]));
    let commit = commit("new", 7).with_member_id(member.clone());
    let commit = commit.with_generation_id_or_member_epoch(generation);
    let mut commit = || client.call(&commit, 8).topics[0].partitions[0].error_code;
    assert_eq!(commit(), Code::CoordinatorNotAvailable.code(), "clients try again after this");

    Client::new(&server).delete_topics(&["large"]);
    until("there is room, and commits are taken", || commit() == 0);
    server.stop().unwrap();
    // The group is stored as well, so its member goes on after a restart.
    let server = start(disk.0.path());
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(text("new").into())
        .with_member_id(member)
        .with_generation_id(generation);
    assert_eq!(Client::new(&server).call(&heartbeat, 3).error_code, 0);
    server.stop().unwrap();
}

#[test]
fn members_may_be_silent_as_long_as_the_broker_allows() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Options::new(dir.path());
    options.listen.set_port(0);
    options.group_session_timeout_min = Duration::from_secs(1);
    options.group_session_timeout_max = Duration::from_secs(40);
    let server = Server::start(options).unwrap();
    let client = &mut Client::new(&server);
    let codes = [999, 1_000, 40_000, 40_001].map(|session_ms| {
        // A member that is new gets an id first.
        client.call(&join("g", "").with_session_timeout_ms(session_ms), 9).error_code
    });
    let (refused, named) = (Code::InvalidSessionTimeout.code(), Code::MemberIdRequired.code());
    assert_eq!(codes, [refused, named, named, refused]);
}

#[test]
fn a_member_has_no_more_protocols_than_the_broker_compares_in_no_time() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    let codes = [100, 101, 50_000].map(|count| {
        let protocols = (0..count).map(|number: i32| {
            JoinGroupRequestProtocol::default().with_name(text(&number.to_string()))
        });
        client.call(&join("g", "").with_protocols(protocols.collect()), 3).error_code
    });
    assert_eq!(codes, [0, 23, 23]);
}

#[test]
fn a_client_that_asks_is_told_what_it_may_do_with_a_group() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    client.make_topic("t");
    assert_eq!(client.call(&commit("g", 0), 8).topics[0].partitions[0].error_code, 0);
    let mut told = |is_asked| {
        let request = DescribeGroupsRequest::default()
            .with_groups(vec![text("g").into()])
            .with_include_authorized_operations(is_asked);
        client.call(&request, 6).groups[0].authorized_operations
    };
    // What Kafka 4.3.1 tells a client without limits.
    assert_eq!((told(false), told(true)), (i32::MIN, 0b1101_0100_1000));
}

#[test]
fn a_member_cannot_fill_the_memory_with_its_protocols() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let refused = Code::InconsistentGroupProtocol.code();
    for (count, bytes, code) in [(101, 1, refused), (17, 1 << 20, refused), (100, 1, 0)] {
        let mut request = join("g", "");
        request.protocols =
            vec![request.protocols[0].clone().with_metadata(vec![0; bytes].into()); count];
        assert_eq!(client.call(&request, 3).error_code, code);
    }
}

#[test]
fn a_member_that_does_not_fit_into_the_record_of_its_group_is_refused_alone() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    let mut joins = |member: &str, kilobytes: usize| {
        let mut request = join("g", member).with_rebalance_timeout_ms(600_000);
        request.protocols[0].metadata = vec![0; kilobytes << 10].into();
        client.call(&request, 3)
    };
    let first = joins("", 600);
    assert_eq!(joins("", 1_100).error_code, Code::UnknownServerError.code());
    assert_eq!(joins("", 600).error_code, Code::CoordinatorNotAvailable.code());
    let again = joins(&first.member_id, 600);
    assert_eq!((again.error_code, again.generation_id), (0, first.generation_id));
}
