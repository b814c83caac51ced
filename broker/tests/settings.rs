//! What a broker is started with by Kafka's names holds, for topics too, and tools are told of it.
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
use loglane_protocol::messages::delete_topics_request::DeleteTopicState;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::{
    DeleteTopicsRequest, DescribeClusterRequest, DescribeConfigsRequest, FindCoordinatorRequest,
    MetadataRequest,
};
use std::collections::BTreeMap;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// Where a value was set: when the broker was started, or nowhere.
const OF_BROKER: i8 = 4;
const DEFAULT: i8 = 5;

/// Value and source of each setting.
fn settings(client: &mut Client, kind: i8, name: &str) -> BTreeMap<String, (String, i8)> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let configs = client.call(&request, 4).results.remove(0).configs.into_iter();
    let told = configs.map(|config| {
        (config.name.to_string(), (config.value.unwrap().to_string(), config.config_source))
    });
    told.collect()
}

#[test]
fn a_broker_does_what_its_file_says() {
    let dir = tempfile::tempdir().unwrap();
    let mut properties = Properties::default();
    let file = format!(
        "node.id=7\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs={}\nnum.partitions=3\nlog.retention.hours=2\n\
         log.segment.bytes=2097152\ndelete.topic.enable=false\nnum.io.threads=8\n",
        dir.path().display()
    );
    properties.read(file.as_bytes()).unwrap();
    properties.set("log.cleanup.policy", "compact").unwrap();
    let mut options = Options::new("");
    let told = properties.apply(&mut options).unwrap();
    assert_eq!(told.without_effect, ["num.io.threads"]);
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    client.make_topic("t");

    let topics = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    assert_eq!(topics[0].partitions.len(), 3);
    let of_topic = settings(&mut client, TOPIC, "t");
    assert_eq!(of_topic["cleanup.policy"], ("compact".into(), OF_BROKER));
    assert_eq!(of_topic["segment.bytes"], ("2097152".into(), OF_BROKER));
    // Kafka names no source for hours either.
    assert_eq!(of_topic["retention.ms"], ("7200000".into(), DEFAULT));
    let of_broker = settings(&mut client, BROKER, "7");
    assert_eq!(of_broker["num.partitions"], ("3".into(), OF_BROKER));
    assert_eq!(of_broker["log.retention.ms"], ("7200000".into(), OF_BROKER));
    assert_eq!(of_broker["log.retention.hours"], ("2".into(), OF_BROKER));
    assert_eq!(of_broker["socket.request.max.bytes"], ("104857600".into(), DEFAULT));

    let topic = DeleteTopicState::default().with_name(Some(text("t").into()));
    let delete = DeleteTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(1000);
    assert_eq!(client.call(&delete, 6).responses[0].error_code, 73, "deletion is disabled");
    server.stop().unwrap();
}

/// Where each API sends a client.
fn told(client: &mut Client) -> [(String, i32); 3] {
    let broker = client.call(&MetadataRequest::default(), 12).brokers.remove(0);
    let cluster = client.call(&DescribeClusterRequest::default().with_endpoint_type(1), 1);
    let group = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("g")]);
    let coordinator = client.call(&group, 4).coordinators.remove(0);
    [
        (broker.host.to_string(), broker.port),
        (cluster.brokers[0].host.to_string(), cluster.brokers[0].port),
        (coordinator.host.to_string(), coordinator.port),
    ]
}

#[test]
fn clients_are_sent_to_the_listener_that_they_came_by() {
    let dir = tempfile::tempdir().unwrap();
    let mut properties = Properties::default();
    let file = "listeners=IN://127.0.0.1:0,OUT://127.0.0.1:0,SAFE://127.0.0.1:0\n\
        advertised.listeners=OUT://logs.example.com:443,IN://broker:29092\n\
        listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT,SAFE:SASL_PLAINTEXT\n";
    properties.read(file.as_bytes()).unwrap();
    let mut options = Options::new("");
    properties.apply(&mut options).unwrap();
    options.dir = dir.path().to_owned();
    let server = Server::start(options).unwrap();
    let listeners = server.listeners();
    for (at, host, port) in [(0, "broker", 29092), (1, "logs.example.com", 443)] {
        let mut client = Client::connect(listeners[at].0);
        assert_eq!(told(&mut client), [(); 3].map(|()| (host.to_owned(), port)));
    }
    assert_eq!(listeners[2].1, "SASL_PLAINTEXT");
    let mut client = Client::connect(listeners[2].0);
    client.send(&MetadataRequest::default(), 12);
    assert!(client.is_ended(), "the third is served without a login");
    server.stop().unwrap();
}
