//! Groups of Kafka Streams: the broker makes their topics and shares out their tasks, also after a restart, and tools see and
//! delete them.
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

use client::{Client, text};
use loglane_broker::{Options, Properties, Server};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use loglane_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use loglane_protocol::messages::streams_group_heartbeat_request::{
    KeyValue, Subtopology, TopicInfo, Topology,
};
use loglane_protocol::messages::*;

fn start(dir: &std::path::Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.group_initial_rebalance_delay = std::time::Duration::ZERO;
    let mut properties = Properties::default();
    properties.set("group.streams.initial.rebalance.delay.ms", "0").unwrap();
    properties.set("group.streams.assignment.interval.ms", "0").unwrap();
    assert!(properties.apply(&mut options).unwrap().without_effect.is_empty());
    Server::start(options).unwrap()
}

/// Lines are read and counted: the counts are kept in a topic that the broker makes.
fn joins(group: &str, lines: &str) -> StreamsGroupHeartbeatRequest {
    let compact = KeyValue::default().with_key(text("cleanup.policy")).with_value(text("compact"));
    let counts = TopicInfo::default()
        .with_name(text(&format!("{group}-counts-changelog")).into())
        .with_topic_configs(vec![compact]);
    let part = Subtopology::default()
        .with_subtopology_id(text("0"))
        .with_source_topics(vec![text(lines).into()])
        .with_state_changelog_topics(vec![counts]);
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(text("m"))
        .with_rebalance_timeout_ms(60_000)
        .with_process_id(Some(text("p")))
        .with_topology(Some(Topology::default().with_subtopologies(vec![part])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()))
}

fn beat(group: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(text("m"))
        .with_member_epoch(epoch)
}

fn make(client: &mut Client, topic: &str, count: i32) {
    let topic = CreatableTopic::default().with_name(text(topic).into());
    let topic = topic.with_num_partitions(count).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
}

fn commit(client: &mut Client, epoch: i32, version: i16) -> i16 {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(7);
    let topic = OffsetCommitRequestTopic::default().with_name(text("lines").into());
    let request = OffsetCommitRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(text("m"))
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    client.call(&request, version).topics[0].partitions[0].error_code
}

/// State and type of a group, as tools list them.
fn listed(client: &mut Client, group: &str) -> Option<(String, String)> {
    let groups = client.call(&ListGroupsRequest::default(), 5).groups;
    let found = groups.into_iter().find(|listed| listed.group_id.as_str() == group)?;
    Some((found.group_state.to_string(), found.group_type.to_string()))
}

fn classic_join(group: &str) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    JoinGroupRequest::default()
        .with_group_id(text(group).into())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

#[test]
fn an_application_gets_its_topics_and_tasks_and_has_them_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "lines", 3);
    let joined = client.call(&joins("g", "lines"), 1);
    assert_eq!((joined.error_code, joined.status.unwrap()[0].status_code), (0, 3));
    // Its topic is there now.
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("g-counts-changelog"))
        .with_configuration_keys(Some(vec![text("cleanup.policy")]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let configs = &client.call(&request, 4).results[0].configs;
    assert_eq!(configs[0].value.as_deref(), Some("compact"));
    let beaten = client.call(&beat("g", joined.member_epoch), 0);
    assert_eq!((beaten.error_code, beaten.status), (0, Some(Vec::new())));
    assert_eq!(beaten.active_tasks.unwrap()[0].partitions, [0, 1, 2]);
    let epoch = beaten.member_epoch;
    assert_eq!(
        (commit(&mut client, epoch, 9), commit(&mut client, epoch, 8)),
        (0, Code::UnsupportedVersion.code())
    );
    assert_eq!(commit(&mut client, epoch + 1, 9), Code::StaleMemberEpoch.code());
    server.stop().unwrap();

    let server = start(dir.path());
    let mut client = Client::new(&server);
    let beaten = client.call(&beat("g", epoch), 0);
    assert_eq!((beaten.error_code, beaten.member_epoch, beaten.active_tasks), (0, epoch, None));
    assert_eq!(listed(&mut client, "g"), Some(("Stable".into(), "streams".into())));
    let request = StreamsGroupDescribeRequest::default()
        .with_group_ids(vec![text("g").into(), text("none").into()]);
    let groups = client.call(&request.with_include_topology_description(true), 1).groups;
    assert_eq!(
        (groups[0].topology_description_status, &groups[0].topology_description),
        (1, &None)
    );
    let topology = groups[0].topology.as_ref().unwrap().subtopologies.as_ref().unwrap();
    assert_eq!(topology[0].state_changelog_topics[0].partitions, 3);
    assert_eq!(groups[0].members[0].assignment.active_tasks[0].partitions, [0, 1, 2]);
    assert_eq!(groups[1].error_code, Code::GroupIdNotFound.code());
    server.stop().unwrap();
}

#[test]
fn groups_of_other_protocols_make_way_only_when_they_are_empty() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "lines", 1);
    let joined = client.call(&classic_join("g"), 3);
    assert_eq!(joined.error_code, 0);
    assert_eq!(client.call(&joins("g", "lines"), 0).error_code, Code::GroupIdNotFound.code());
    let leave = LeaveGroupRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(joined.member_id);
    assert_eq!(client.call(&leave, 2).error_code, 0);
    assert_eq!(client.call(&joins("g", "lines"), 0).error_code, 0);
    assert_eq!(listed(&mut client, "g").unwrap().1, "streams");

    let inconsistent = Code::InconsistentGroupProtocol.code();
    assert_eq!(client.call(&classic_join("g"), 3).error_code, inconsistent);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![text("g").into()]);
    assert_eq!(client.call(&delete, 2).results[0].error_code, Code::NonEmptyGroup.code());
    assert_eq!(client.call(&beat("g", -1), 0).error_code, 0);
    assert_eq!(client.call(&classic_join("g"), 3).error_code, 0);
    assert_eq!(listed(&mut client, "g").unwrap().1, "classic");

    assert_eq!(client.call(&joins("h", "lines"), 0).error_code, 0);
    assert_eq!(client.call(&beat("h", -1), 0).error_code, 0);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![text("h").into()]);
    assert_eq!(client.call(&delete, 2).results[0].error_code, 0);
    assert_eq!(listed(&mut client, "h"), None);
    server.stop().unwrap();
    // The log says the same.
    let server = start(dir.path());
    let mut client = Client::new(&server);
    assert_eq!(
        (listed(&mut client, "g").unwrap().1.as_str(), listed(&mut client, "h")),
        ("classic", None)
    );
    server.stop().unwrap();
}

#[test]
fn what_makes_no_sense_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    make(&mut client, "lines", 1);
    let invalid = Code::InvalidRequest.code();
    let request = || joins("g", "lines");
    for wrong in [
        request().with_topology(None),
        request().with_member_id(text("")),
        request().with_instance_id(Some(text(""))),
        request().with_rebalance_timeout_ms(-1),
        request().with_standby_tasks(None),
        request().with_member_epoch(3),
        beat("g", -2),
    ] {
        assert_eq!(client.call(&wrong, 0).error_code, invalid, "{wrong:?}");
    }
    let invalid = Code::StreamsInvalidTopology.code();
    for topic in ["__consumer_offsets", "no/name"] {
        assert_eq!(client.call(&joins("g", topic), 0).error_code, invalid);
    }
    assert_eq!(client.call(&beat("g", 1), 0).error_code, Code::GroupIdNotFound.code());
    assert_eq!(listed(&mut client, "g"), None, "nobody has joined");
    server.stop().unwrap();
}
