//! No client stops another one: not one that stops in the middle of a request, nor one that waits for a quota, nor one that does
//! not read.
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

use client::{Client, batch, produce, produced, text, until};
use loglane_broker::{Options, Server};
use loglane_protocol::Request;
use loglane_protocol::messages::DescribeConfigsRequest;
use loglane_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use loglane_protocol::messages::{
    AlterClientQuotasRequest, DescribeGroupsRequest, FetchRequest, GroupId, MetadataRequest,
    OffsetFetchRequest, ProduceRequest, TopicName,
};
use std::io::{Cursor, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

fn start(dir: &Path, set: impl FnOnce(&mut Options)) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    set(&mut options);
    Server::start(options).unwrap()
}

/// A request as it is sent.
fn bytes_of<R: Request>(request: &R, version: i16) -> Vec<u8> {
    let mut client = Client::over(Cursor::new(Vec::new()));
    client.send(request, version);
    client.socket.into_inner()
}

/// An append of so many bytes.
fn large(bytes: usize) -> ProduceRequest {
    produce("t", batch(&["x".repeat(bytes).as_str()]))
}

fn fetch(wait_ms: i32) -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(i32::MAX);
    let topic = FetchTopic::default().with_topic(TopicName(text("t")));
    FetchRequest::default()
        .with_max_wait_ms(wait_ms)
        .with_min_bytes(1)
        .with_max_bytes(i32::MAX)
        .with_topics(vec![topic.with_partitions(vec![partition])])
}

#[test]
fn clients_that_stop_in_a_request_hold_nobody_up() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| options.requests_bytes_max = 1 << 20);
    let mut client = Client::new(&server);
    client.make_topic("t");
    let request = bytes_of(&large(200_000), 9);
    let mut stalled = Vec::new();
    // Some are gone after the first bytes, others before the last one.
    for come in [20, request.len() - 1] {
        for _ in 0..8 {
            let mut gone = Client::new(&server);
            gone.socket.write_all(&request[..come]).unwrap();
            stalled.push(gone);
        }
        assert_eq!(client.call(&MetadataRequest::default(), 12).brokers.len(), 1);
        let mut others: Vec<Client> = (0..4).map(|_| Client::new(&server)).collect();
        others.iter_mut().for_each(|other| other.send(&large(300_000), 9));
        for other in &mut others {
            assert_eq!(produced(&other.receive::<ProduceRequest>(9)).0, 0);
        }
    }
    server.stop().unwrap();
}

#[test]
fn a_producer_that_waits_for_its_quota_holds_no_memory_that_others_need() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| options.requests_bytes_max = 1 << 20);
    let (mut fast, mut other) = (Client::new(&server), Client::new(&server));
    fast.make_topic("t");
    let name = EntityData::default().with_entity_type(text("client-id"));
    let entity = vec![name.with_entity_name(Some(text("test")))];
    let rate = OpData::default().with_key(text("producer_byte_rate")).with_value(1.0);
    let entry = EntryData::default().with_entity(entity).with_ops(vec![rate]);
    let limit = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(fast.call(&limit, 1).entries[0].error_code, 0);
    // It would have to wait for an hour before each.
    let request = bytes_of(&large(600_000), 9);
    let sends = std::thread::spawn(move || {
        // The broker takes what it can work on, and leaves the rest in the sockets.
        let _ = fast.socket.write_all(&request.repeat(20));
        fast
    });
    let response = other.call(&large(600_000), 9);
    assert_eq!(produced(&response).0, 0);
    assert!(response.throttle_time_ms > 0);
    server.stop().unwrap();
    sends.join().unwrap();
}

#[test]
fn a_connection_that_nobody_uses_ends_and_one_that_waits_for_the_broker_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let idle_max = Duration::from_millis(200);
    let server = start(dir.path(), |options| options.connections_idle_max = idle_max);
    let (mut idle, mut stalled, mut waits) =
        (Client::new(&server), Client::new(&server), Client::new(&server));
    waits.make_topic("t");
    waits.send(&fetch(1000), 11);
    let request = bytes_of(&large(100_000), 9);
    stalled.socket.write_all(&request[..50_000]).unwrap();
    assert!(idle.is_ended() && stalled.is_ended());
    assert_eq!(waits.receive::<FetchRequest>(11).error_code, 0);
    assert!(waits.is_ended(), "now it waits for its client");
    server.stop().unwrap();
}

/// One of the broker's metrics; 0 if it is not there.
fn metric(server: &Server, name: &str) -> u64 {
    let mut socket = TcpStream::connect(server.monitor_address().unwrap()).unwrap();
    socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let mut metrics = String::new();
    socket.read_to_string(&mut metrics).unwrap();
    let start = format!("{name} ");
    let count = metrics.lines().find_map(|line| line.strip_prefix(start.as_str()));
    count.map_or(0, |count| count.parse().unwrap())
}

#[test]
fn a_client_that_does_not_read_holds_up_nobody_and_gets_no_more_answers() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| {
        options.threads = 1;
        options.monitor = Some(options.listen);
    });
    let mut client = Client::new(&server);
    client.make_topic("t");
    for _ in 0..20 {
        assert_eq!(produced(&client.call(&large(1_000_000), 9)).0, 0);
    }
    // More than sockets take, a hundred times.
    let mut slow = Client::new(&server);
    slow.socket.write_all(&bytes_of(&fetch(0), 11).repeat(100)).unwrap();
    let fetches = "loglane_requests_total{api=\"Fetch\"}";
    while metric(&server, fetches) == 0 {
        std::thread::yield_now();
    }
    for _ in 0..100 {
        assert_eq!(produced(&client.call(&large(10), 9)).0, 0);
    }
    let answered = metric(&server, fetches);
    assert!(answered < 10, "{answered} responses wait for who does not read");
    // It goes on when it reads again.
    for _ in 0..3 {
        assert!(slow.receive_bytes().len() > 20_000_000);
    }
    server.stop().unwrap();
}

#[test]
fn answers_that_nobody_reads_fill_no_memory_and_others_are_served() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| {
        options.threads = 1;
        options.monitor = Some(options.listen);
        options.requests_bytes_max = 200_000;
    });
    let mut client = Client::new(&server);
    client.make_topic("large");
    // Sockets take some hundred of these answers, and then the broker has one of each client.
    const TOPIC: i8 = 2;
    let topic = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(client::text("large"))
        .with_configuration_keys(None);
    let settings = DescribeConfigsRequest::default()
        .with_resources(vec![topic; 6])
        .with_include_synonyms(true)
        .with_include_documentation(true);
    client.send(&settings, 4);
    assert!(client.receive_bytes().len() > 25_000, "eight answers are to fill the memory");
    let requests = bytes_of(&settings, 4).repeat(1000);
    let slow: Vec<Client> = (0..20).map(|_| Client::new(&server)).collect();
    until("all are connected", || metric(&server, "loglane_connections") > 20);
    slow.iter().for_each(|slow| (&slow.socket).write_all(&requests).unwrap());
    until("those who do not read are given up", || {
        let append = produce("large", batch(&["a"]));
        assert_eq!(produced(&client.call(&append, 9)).0, 0);
        // They are closed only while a request waits for their memory. If all stop at once, none of their own does.
        assert_eq!(client.call(&MetadataRequest::default(), 12).brokers.len(), 1);
        metric(&server, "loglane_connections") < 10
    });
    server.stop().unwrap();
}

#[test]
fn a_request_that_repeats_a_name_gets_a_short_answer() {
    const TOPIC: i8 = 2;
    const GROUP: i8 = 32;
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |_| ());
    let mut client = Client::new(&server);
    client.make_topic("t");
    client.make_topic("last");
    let names = || std::iter::repeat_n("t", 1_000).chain(["last"]).map(text);

    let topics =
        names().map(|name| MetadataRequestTopic::default().with_name(Some(TopicName(name))));
    let topics =
        client.call(&MetadataRequest::default().with_topics(Some(topics.collect())), 12).topics;
    assert_eq!((topics.len(), topics[17].name.clone()), (18, Some(TopicName(text("last")))));
    let groups = DescribeGroupsRequest::default().with_groups(names().map(GroupId).collect());
    assert_eq!(client.call(&groups, 5).groups.len(), 18);
    let topic = OffsetFetchRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partition_indexes(vec![0; 1_000]);
    let offsets = OffsetFetchRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(Some(vec![topic]));
    assert_eq!(client.call(&offsets, 7).topics[0].partitions.len(), 17);

    let mut describe = |kind, names: Vec<_>| {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_configuration_keys(None);
        let resources = names.into_iter().map(|name| resource.clone().with_resource_name(name));
        client
            .call(&DescribeConfigsRequest::default().with_resources(resources.collect()), 4)
            .results
    };
    assert_eq!(describe(TOPIC, names().collect()).len(), 18);
    let groups = describe(GROUP, (0..1_001).map(|number| text(&number.to_string())).collect());
    assert!(groups[999].error_code == 0 && groups[1_000].error_code != 0);
    server.stop().unwrap();
}

#[test]
fn clients_wait_for_a_place_and_an_address_has_its_share() {
    let dir = tempfile::tempdir().unwrap();
    let with_one_loop = |options: &mut Options| {
        options.threads = 1;
        options.monitor = Some(options.listen);
    };
    let server = start(dir.path(), |options| {
        with_one_loop(options);
        options.connections_max = 2;
    });
    let is_served =
        |client: &mut Client| client.call(&MetadataRequest::default(), 12).brokers.len() == 1;
    let (mut first, mut second) = (Client::new(&server), Client::new(&server));
    assert!(is_served(&mut first) && is_served(&mut second));
    let mut third = Client::new(&server);
    third.send(&MetadataRequest::default(), 12);
    // Metrics are gathered once a second, so this is the only look.
    assert!((0..100).all(|_| is_served(&mut first)));
    assert_eq!(metric(&server, "loglane_connections"), 2);
    drop(second);
    assert_eq!(third.receive::<MetadataRequest>(12).brokers.len(), 1);
    server.stop().unwrap();

    let server = start(dir.path(), |options| {
        with_one_loop(options);
        options.connections_of_address_max = 0;
        options.connections_of_hosts_max = vec![("localhost".to_owned(), 1)];
    });
    let mut first = Client::new(&server);
    assert!(is_served(&mut first) && Client::new(&server).is_ended());
    // The loop that ends it accepts the next one.
    first.socket.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    assert!(first.is_ended() && is_served(&mut Client::new(&server)));
    server.stop().unwrap();
}

#[test]
fn a_producer_that_moves_to_the_loop_of_its_shard_has_its_pipelined_requests_answered_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| options.threads = 4);
    Client::new(&server).make_topic("t");
    // Connections are accepted round-robin, so three of these begin on other loops.
    for round in 0..4 {
        let mut producer = Client::new(&server);
        let request = produce("t", batch(&["a"]));
        (0..200).for_each(|_| producer.send(&request, 9));
        for number in 0..200 {
            let response = producer.receive::<ProduceRequest>(9);
            assert_eq!(produced(&response), (0, round * 200 + number));
        }
    }
}
