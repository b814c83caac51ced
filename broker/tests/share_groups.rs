//! Each record of a queue goes to one worker at a time, until one has accepted it or it is put aside.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod client;
#[path = "client/producer.rs"]
mod producer;
#[path = "client/worker.rs"]
mod worker;

use client::{Client, batch, produce, produced, text, until};
use loglane::format::Batches;
use loglane_broker::{Options, Properties, Server};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use loglane_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use loglane_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use loglane_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DescribeShareGroupOffsetsRequest,
    IncrementalAlterConfigsRequest, ShareGroupHeartbeatRequest,
};
use producer::Producer;
use std::path::Path;
use worker::{ACCEPT, REJECT, RELEASE, Worker};

/// Starts a broker with the topic "t". The group "g" reads it from its start.
fn start(dir: &Path) -> (Server, Client) {
    let (mut options, mut properties) = (Options::new(dir), Properties::default());
    let file = "offsets.topic.num.partitions=1\nshare.coordinator.state.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\n\
                group.share.record.lock.duration.ms=900000\ngroup.share.min.record.lock.duration.ms=1\ngroup.share.session.timeout.ms=900000\n\
                errors.deadletterqueue.auto.create.topics.enable=true";
    properties.read(file.as_bytes()).unwrap();
    properties.apply(&mut options).unwrap();
    options.listen.set_port(0);
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(set(&mut client, "share.auto.offset.reset", "by_duration:P36500D"), 0);
    (server, client)
}

fn set(client: &mut Client, name: &str, value: &str) -> i16 {
    let setting = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
    let group = AlterConfigsResource {
        resource_type: 32,
        resource_name: text("g"),
        configs: vec![setting],
    };
    client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![group]), 1).responses
        [0]
    .error_code
}

fn send(client: &mut Client, values: &[&str]) {
    assert_eq!(produced(&client.call(&produce("t", batch(values)), 9)).0, 0);
}

fn join(server: &Server) -> Worker {
    Worker::join(Client::new(server), "g", "t")
}

/// The first and last offsets that a worker gets, and how often they were given.
fn take(worker: &mut Worker) -> Vec<(i64, i64, i16)> {
    let found = worker.call().remove(0);
    assert_eq!((found.error_code, found.acknowledge_error_code), (0, 0));
    found
        .acquired_records
        .iter()
        .map(|one| (one.first_offset, one.last_offset, one.delivery_count))
        .collect()
}

fn start_and_lag(client: &mut Client) -> Option<(i64, i64)> {
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: text("g").into(), topics: None };
    let response = client.call(&DescribeShareGroupOffsetsRequest { groups: vec![group] }, 1);
    response.groups[0]
        .topics
        .first()
        .map(|topic| (topic.partitions[0].start_offset, topic.partitions[0].lag))
}

#[test]
fn workers_share_a_partition_and_their_verdicts_outlive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    send(&mut client, &["0", "1", "2"]);
    send(&mut client, &["3", "4", "5"]);
    let (mut a, mut b) = (join(&server), join(&server));
    (a.fetch.max_records, b.fetch.max_records, b.fetch.share_acquire_mode) = (2, 2, 1);
    assert_eq!(take(&mut a), [(0, 2, 1)], "a batch goes to one worker");
    assert_eq!(take(&mut b), [(3, 4, 1)], "unless it wants an exact number");
    b.judge(0, 2, 2, ACCEPT);
    assert_eq!(b.call()[0].acknowledge_error_code, Code::InvalidRecordState.code());
    b.judge(0, 3, 4, ACCEPT);
    b.leave();
    [ACCEPT, RELEASE, REJECT]
        .into_iter()
        .zip(0..)
        .for_each(|(verdict, at)| a.judge(0, at, at, verdict));
    a.leave();
    until("the release is stored", || start_and_lag(&mut client) == Some((1, 2)));
    server.stop().unwrap();

    let (server, mut client) = start(dir.path());
    assert_eq!(start_and_lag(&mut client), Some((1, 2)));
    assert_eq!(take(&mut join(&server)), [(1, 1, 2), (5, 5, 2)]);
}

#[test]
fn records_of_a_worker_that_vanishes_or_stalls_are_given_again_and_end_as_dead_letters() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    assert_eq!(set(&mut client, "share.delivery.count.limit", "11"), Code::InvalidConfig.code());
    for (name, value) in [
        ("share.delivery.count.limit", "3"),
        ("errors.deadletterqueue.topic.name", "dlq.t"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ] {
        assert_eq!(set(&mut client, name, value), 0);
    }
    let (mut a, mut b) = (join(&server), join(&server));
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(take(&mut a), [(0, 0, 1)]));
        until("the worker waits", || start_and_lag(&mut client) == Some((0, 0)));
        send(&mut client, &["poison"]);
    });
    assert_eq!(set(&mut client, "share.record.lock.duration.ms", "50"), 0);
    drop(a);
    assert_eq!([take(&mut b), take(&mut b)], [[(0, 0, 2)], [(0, 0, 3)]]);
    until("the record is put aside", || start_and_lag(&mut client) == Some((1, 0)));

    let letters =
        Worker::join(Client::new(&server), "g", "dlq.t").call().remove(0).records.unwrap();
    let letters = Batches::new(&letters).next().unwrap().unwrap().1.decode().unwrap();
    let letter = letters.records().next().unwrap().unwrap();
    let headers: Vec<_> = letter
        .headers
        .bytes()
        .map(|header| str::from_utf8(header.unwrap().value.unwrap()).unwrap())
        .collect();
    assert_eq!(
        (letter.value.unwrap(), &headers[..5]),
        (&b"poison"[..], &["t", "0", "0", "g", "3"][..])
    );
}

#[test]
fn workers_that_read_committed_get_no_aborted_records() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    assert_eq!(set(&mut client, "share.isolation.level", "read_committed"), 0);
    assert_eq!(set(&mut client, "share.auto.offset.reset", "earliest"), 0);
    let mut producer = Producer::new(&mut client, "id", 900_000);
    for is_commit in [false, true] {
        assert_eq!(producer.send(&mut client, "t", 0, 12), 0);
        assert_eq!(producer.end(&mut client, is_commit, 5), 0);
    }
    assert_eq!(producer.send(&mut client, "t", 0, 12), 0);
    assert_eq!(take(&mut join(&server)), [(1, 3, 1)], "one record between two markers");
}

#[test]
fn a_group_without_members_is_reset_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    send(&mut client, &["0", "1", "2"]);
    let partitions =
        vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 1 }];
    let topics =
        vec![AlterShareGroupOffsetsRequestTopic { topic_name: text("t").into(), partitions }];
    let reset = AlterShareGroupOffsetsRequest { group_id: text("g").into(), topics };
    for first in [0, 1] {
        let mut worker = join(&server);
        assert_eq!(take(&mut worker), [(first, 2, 1)]);
        assert_eq!(client.call(&reset, 0).error_code, Code::NonEmptyGroup.code());
        worker.judge(0, first, 2, ACCEPT);
        worker.leave();
        assert_eq!(client.call(&reset, 0).responses[0].partitions[0].error_code, 0);
    }
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![text("g").into()]);
    assert_eq!(client.call(&delete, 2).results[0].error_code, 0);
    server.stop().unwrap();

    let (server, mut client) = start(dir.path());
    assert_eq!(start_and_lag(&mut client), None);
    assert_eq!(take(&mut join(&server)), [(0, 2, 1)]);
}

#[test]
fn a_member_is_told_its_partitions_when_they_change_or_when_it_has_missed_an_answer() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    let first = ShareGroupHeartbeatRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(text("a"));
    let joins = first.clone().with_subscribed_topic_names(Some(vec![text("u").into()]));
    assert_eq!(client.call(&joins, 1).member_epoch, 2);
    client.make_topic("u");
    let mut beat = |epoch| {
        let response = client.call(&first.clone().with_member_epoch(epoch), 1);
        (response.member_epoch, response.assignment.map(|all| all.topic_partitions.len()))
    };
    assert_eq!(beat(2), (3, None), "the new partition has no state yet");
    until("the partition is assigned", || beat(3) == (4, Some(1)));
    assert_eq!([beat(3), beat(4)], [(4, Some(1)), (4, None)]);
    let _other = join(&server);
    assert_eq!(beat(4), (6, None));
}
