//! Each record of a queue goes to one worker at a time, until one has accepted it or it is put aside.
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
use loglane_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use loglane_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use loglane_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use loglane_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use loglane_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use loglane_protocol::messages::{
    AlterShareGroupOffsetsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteGroupsRequest, DeleteRecordsRequest, DescribeShareGroupOffsetsRequest,
    IncrementalAlterConfigsRequest, ShareGroupHeartbeatRequest,
};
use producer::Producer;
use std::path::Path;
use worker::{ACCEPT, REJECT, RELEASE, RENEW, Worker};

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

/// Changes a setting of the group.
fn set(client: &mut Client, name: &str, value: &str) -> i16 {
    configure(client, (32, "g"), name, value)
}

fn configure(client: &mut Client, (resource_type, of): (i8, &str), name: &str, value: &str) -> i16 {
    let setting = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
    let resource =
        AlterConfigsResource { resource_type, resource_name: text(of), configs: vec![setting] };
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    client.call(&request, 1).responses[0].error_code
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

/// Has the coordinator take a verdict on some records of partition 0.
fn judge(worker: &mut Worker, first: i64, last: i64, verdict: i8) {
    worker.judge(0, first, last, verdict);
    assert_eq!(worker.acknowledge(), 0);
}

const TAKES_LETTERS: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

/// Makes the topic "dlq.t", and has the group copy its records there.
fn make_dead_letters(client: &mut Client, settings: &[(&str, &str)]) {
    let configs = settings.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    });
    let topic = CreatableTopic::default()
        .with_name(text("dlq.t").into())
        .with_num_partitions(1)
        .with_replication_factor(1)
        .with_configs(configs.collect());
    let made = client.call(&CreateTopicsRequest::default().with_topics(vec![topic]), 7);
    assert_eq!(made.topics[0].error_code, 0);
    assert_eq!(set(client, "errors.deadletterqueue.topic.name", "dlq.t"), 0);
    assert_eq!(set(client, "errors.deadletterqueue.copy.record.enable", "true"), 0);
}

/// The dead letters, when the group has nothing left to do: the offset of the record, the length of the value, and the reason.
fn dead_letters(client: &mut Client, dir: &Path) -> Vec<(i64, Option<usize>, String)> {
    until("all records are done", || start_and_lag(client).is_some_and(|(_, lag)| lag == 0));
    let view = loglane::View::open_only(dir, |name| name.topic() == "dlq.t").unwrap();
    let letters = view.partition("dlq.t", 0).unwrap().records(0).map(|letter| {
        let letter = letter.unwrap();
        let headers = letter.headers().bytes().map(|header| header.unwrap().value.unwrap());
        let headers: Vec<_> = headers.map(|value| str::from_utf8(value).unwrap()).collect();
        let length = letter.value.as_ref().map(|value| value.len());
        (headers[2].parse().unwrap(), length, headers[5].to_owned())
    });
    letters.collect()
}

const REJECTED: &str = "Offset rejected by client.";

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

#[test]
fn a_partition_that_is_added_to_a_known_topic_is_read_from_its_first_record() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    send(&mut client, &["before the group"]);
    let join = |server: &Server, count| {
        let mut worker = Worker::join_for(Client::new(server), "late", "t", count);
        worker.fetch.max_wait_ms = 10;
        worker
    };
    let add = |client: &mut Client, count| {
        let topic = CreatePartitionsTopic::default().with_name(text("t").into()).with_count(count);
        let request =
            CreatePartitionsRequest::default().with_topics(vec![topic.with_assignments(None)]);
        assert_eq!(client.call(&request, 3).results[0].error_code, 0);
        let mut request = produce("t", batch(&["job"]));
        request.topic_data[0].partition_data[0].index = count - 1;
        assert_eq!(produced(&client.call(&request, 9)).0, 0);
    };
    let starts = |client: &mut Client| {
        let group =
            DescribeShareGroupOffsetsRequestGroup { group_id: text("late").into(), topics: None };
        let response = client.call(&DescribeShareGroupOffsetsRequest { groups: vec![group] }, 1);
        let partitions = response.groups[0].topics[0].partitions.iter();
        partitions.map(|one| one.start_offset).collect::<Vec<_>>()
    };
    let mut worker = join(&server, 1);
    worker.call();
    until("the group begins at the end of a new topic", || starts(&mut client) == [1]);
    worker.leave();
    add(&mut client, 2);
    join(&server, 2).leave_group();
    assert_eq!(starts(&mut client), [1, 0]);
    server.stop().unwrap();

    let (server, mut client) = start(dir.path());
    add(&mut client, 3);
    let _worker = join(&server, 3);
    assert_eq!(starts(&mut client), [1, 0, 0]);
}

#[test]
fn each_record_gets_a_dead_letter_that_the_topic_takes() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    // A compacted topic takes no record without a key.
    let settings = [TAKES_LETTERS, ("max.message.bytes", "2000"), ("cleanup.policy", "compact")];
    make_dead_letters(&mut client, &settings);
    let large = "x".repeat(3_000);
    let values: Vec<_> = (0..40).map(|at| if at == 17 { &large } else { "job" }).collect();
    send(&mut client, &values);
    let mut worker = join(&server);
    assert_eq!(take(&mut worker), [(0, 39, 1)]);
    judge(&mut worker, 0, 39, REJECT);
    let expected = (0..40).map(|at| (at, (at != 17).then_some(3), REJECTED.to_owned()));
    assert_eq!(dead_letters(&mut client, dir.path()), expected.collect::<Vec<_>>());
}

#[test]
fn a_dead_letter_tells_a_rejection_in_the_last_delivery_from_too_many_deliveries() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    make_dead_letters(&mut client, &[TAKES_LETTERS]);
    assert_eq!(set(&mut client, "share.delivery.count.limit", "2"), 0);
    send(&mut client, &["0", "1"]);
    let mut worker = join(&server);
    assert_eq!(take(&mut worker), [(0, 1, 1)]);
    judge(&mut worker, 0, 1, RELEASE);
    assert_eq!(take(&mut worker), [(0, 1, 2)]);
    worker.judge(0, 0, 0, REJECT);
    judge(&mut worker, 1, 1, RELEASE);
    let reasons = dead_letters(&mut client, dir.path()).into_iter().map(|letter| letter.2);
    assert_eq!(
        reasons.collect::<Vec<_>>(),
        [REJECTED, "Offset delivery count exceeded the threshold."]
    );
}

#[test]
fn dead_letters_wait_for_their_topic_while_the_workers_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    make_dead_letters(&mut client, &[]);
    assert_eq!(set(&mut client, "share.partition.max.record.locks", "100"), 0);
    send(&mut client, &["job"; 100]);
    let mut worker = join(&server);
    assert_eq!(take(&mut worker), [(0, 99, 1)]);
    worker.judge(0, 0, 0, REJECT);
    judge(&mut worker, 1, 99, ACCEPT);
    worker.leave();
    server.stop().unwrap();

    let (server, mut client) = start(dir.path());
    send(&mut client, &["job"; 100]);
    let mut worker = join(&server);
    assert_eq!(take(&mut worker), [(100, 199, 1)]);
    worker.judge(0, 100, 199, ACCEPT);
    worker.leave();
    assert_eq!(start_and_lag(&mut client), Some((0, 1)));
    assert_eq!(configure(&mut client, (2, "dlq.t"), TAKES_LETTERS.0, TAKES_LETTERS.1), 0);
    assert_eq!(dead_letters(&mut client, dir.path()), [(0, Some(3), REJECTED.to_owned())]);
}

#[test]
fn a_lock_on_a_deleted_record_holds_no_other_worker_back() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    assert_eq!(set(&mut client, "share.partition.max.record.locks", "100"), 0);
    send(&mut client, &["locked"]);
    let (mut slow, mut other) = (join(&server), join(&server));
    assert_eq!(take(&mut slow), [(0, 0, 1)]);
    send(&mut client, &["old"; 200]);
    let partitions = vec![DeleteRecordsPartition::default().with_offset(201)];
    let topic =
        DeleteRecordsTopic::default().with_name(text("t").into()).with_partitions(partitions);
    let deleted = client.call(&DeleteRecordsRequest::default().with_topics(vec![topic]), 2);
    assert_eq!(deleted.topics[0].partitions[0].error_code, 0);
    send(&mut client, &["new"]);
    other.fetch.max_wait_ms = 0;
    assert_eq!(take(&mut other), [(201, 201, 1)]);
    judge(&mut slow, 0, 0, ACCEPT);
}

#[test]
fn a_record_is_renewed_and_accepted_in_one_request_but_not_accepted_twice() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    send(&mut client, &["0", "1"]);
    let mut worker = join(&server);
    assert_eq!(take(&mut worker), [(0, 1, 1)]);
    for (first, code) in [(ACCEPT, Code::InvalidRecordState.code()), (RENEW, 0)] {
        worker.judge(0, 0, 1, first);
        worker.judge(0, 1, 1, ACCEPT);
        assert_eq!(worker.acknowledge(), code);
    }
    assert_eq!(start_and_lag(&mut client), Some((0, 1)));
}

#[test]
fn a_fetch_waits_for_its_bytes_and_leaves_the_records_to_others_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    let (mut patient, mut other) = (join(&server), join(&server));
    send(&mut client, &["0"]);
    assert_eq!(take(&mut patient), [(0, 0, 1)]);
    send(&mut client, &["1"]);
    patient.fetch.min_bytes = 5_000;
    patient.judge(0, 0, 0, ACCEPT);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(take(&mut patient), [(2, 3, 1)]));
        until("the fetch has come", || start_and_lag(&mut client) == Some((1, 1)));
        other.fetch.max_wait_ms = 0;
        assert_eq!(take(&mut other), [(1, 1, 1)]);
        send(&mut client, &["2"]);
        send(&mut client, &[&"3".repeat(5_000)]);
    });
    send(&mut client, &["4"]);
    patient.fetch.max_wait_ms = 20;
    assert_eq!(take(&mut patient), [(4, 4, 1)], "it takes what is there when its time is over");
}

#[test]
fn a_worker_keeps_no_file_of_a_deleted_topic_and_waits_for_its_other_topics() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    client.make_topic("goes");
    assert_eq!(produced(&client.call(&produce("goes", batch(&["0"])), 9)).0, 0);
    let mut worker = Worker::join(Client::new(&server), "g", "goes");
    assert_eq!(take(&mut worker), [(0, 0, 1)]);
    client.delete_topics(&["goes"]);
    until("the files are closed", || {
        let open = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
        let mut open = open.filter_map(|file| std::fs::read_link(file.path()).ok());
        !open.any(|path| path.starts_with(dir.path()) && path.to_string_lossy().contains("/goes-"))
    });

    worker.fetch.topics = join(&server).fetch.topics;
    send(&mut client, &["0"]);
    let count =
        |worker: &mut Worker| worker.call().iter().flat_map(|one| &one.acquired_records).count();
    assert_eq!(count(&mut worker), 1);
    worker.judge(0, 0, 0, ACCEPT);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(count(&mut worker), 1));
        until("the fetch has come", || start_and_lag(&mut client) == Some((1, 0)));
        send(&mut client, &["1"]);
    });
}

#[test]
fn a_reset_holds_though_a_worker_that_has_left_the_group_still_has_its_session() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut client) = start(dir.path());
    send(&mut client, &["0", "1"]);
    let mut frozen = join(&server);
    assert_eq!(take(&mut frozen), [(0, 1, 1)]);
    judge(&mut frozen, 0, 1, ACCEPT);
    frozen.leave_group();
    let partitions =
        vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 1 }];
    let topics =
        vec![AlterShareGroupOffsetsRequestTopic { topic_name: text("t").into(), partitions }];
    let reset = AlterShareGroupOffsetsRequest { group_id: text("g").into(), topics };
    assert_eq!(client.call(&reset, 0).responses[0].partitions[0].error_code, 0);
    send(&mut client, &["2"]);
    assert_eq!(take(&mut join(&server)), [(1, 2, 1)]);
}
