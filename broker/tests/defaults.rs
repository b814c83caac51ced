//! A single broker on a directory of Apache Kafka: which defaults hold for its topics, and which directories it refuses. The tests write
//! Kafka's metadata log themselves.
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
#[path = "client/settings.rs"]
mod settings;

use bytes::BytesMut;
use client::{Client, batch, produce, produced, text, until};
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane::{AppendOptions, Config, Engine};
use loglane_broker::{Error, Options, Properties, Server};
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{
    BrokerId, ConfigRecord, ListOffsetsRequest, MetadataRecord, PartitionRecord, TopicRecord,
};
use settings::{BROKER, TOPIC};
use std::io::{Read, Write};
use std::path::Path;
use tempfile::TempDir;

const SHORT: &str = "log.retention.ms=1";

/// A directory as Kafka leaves it, with the topics `old` and `other` of one record each. A setting is of a topic, or with a name that is
/// no topic's of brokers.
fn of_kafka(settings: &[(&str, &str, &str)], replicas: &[i32]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    let mut records: Vec<MetadataRecord> = Vec::new();
    for name in ["old", "other"] {
        let log = engine.create_topic(name, 1).unwrap().remove(0);
        log.append_records([&b"v"[..]], AppendOptions::durable()).unwrap();
        let (id, replicas) = (log.topic_id().unwrap(), replicas.iter().copied().map(BrokerId));
        records.push(TopicRecord::default().with_name(text(name).into()).with_topic_id(id).into());
        records.push(
            PartitionRecord::default().with_topic_id(id).with_replicas(replicas.collect()).into(),
        );
    }
    engine.close().unwrap();
    std::fs::remove_file(dir.path().join("loglane-settings")).unwrap();
    records.extend(settings.iter().map(|(of, name, value)| {
        let record = ConfigRecord::default().with_resource_type(if of.starts_with('o') {
            TOPIC
        } else {
            BROKER
        });
        record
            .with_resource_name(text(of))
            .with_name(text(name))
            .with_value(Some(text(value)))
            .into()
    }));
    let mut batch = BatchBuilder::new(Codec::None);
    for record in records {
        let mut value = BytesMut::new();
        record.encode(&mut value, 0).unwrap();
        batch.append(0, None, Some(&value), &[]).unwrap();
    }
    let mut batch = batch.build().unwrap();
    stamp(&mut batch, 0, 1);
    std::fs::create_dir(dir.path().join("__cluster_metadata-0")).unwrap();
    std::fs::write(dir.path().join("__cluster_metadata-0/00000000000000000000.log"), batch)
        .unwrap();
    dir
}

fn start(dir: &Path, file: &str, applies_defaults: bool) -> Result<Server, Error> {
    let (mut properties, mut options) = (Properties::default(), Options::new(dir));
    properties.read(format!("log.retention.check.interval.ms=100\n{file}").as_bytes())?;
    properties.apply(&mut options)?;
    options.listen.set_port(0);
    (options.threads, options.monitor, options.applies_defaults) =
        (1, Some(options.listen), applies_defaults);
    Server::start(options)
}

fn log_start(client: &mut Client, topic: &str) -> i64 {
    let earliest = ListOffsetsPartition::default().with_timestamp(-2).with_current_leader_epoch(-1);
    let topic =
        ListOffsetsTopic::default().with_name(text(topic).into()).with_partitions(vec![earliest]);
    let request =
        ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    client.call(&request, 7).topics[0].partitions[0].offset
}

/// Whether a topic still has its first record, after two rounds of retention have deleted from a topic that comes behind it.
fn keeps(server: &Server, topic: &str) -> bool {
    let mut client = Client::new(server);
    client.make_topic("witness");
    assert_eq!(
        client.alter(
            TOPIC,
            "witness",
            &[("retention.ms", Some("1")), ("cleanup.policy", Some("delete"))]
        ),
        0
    );
    // It is opened, and has its high watermark, when somebody asks for it.
    log_start(&mut client, topic);
    for _ in 0..2 {
        let (code, offset) = produced(&client.call(&produce("witness", batch(&["v"])), 9));
        assert_eq!(code, 0);
        until("retention runs", || log_start(&mut client, "witness") > offset);
    }
    log_start(&mut client, topic) == 0
}

fn told(server: &Server, topic: &str, setting: &str) -> String {
    Client::new(server).setting(TOPIC, topic, setting).value.unwrap().to_string()
}

#[test]
fn what_the_file_states_holds_for_kafkas_topics_and_kafkas_default_does_not() {
    let dir = of_kafka(&[("other", "cleanup.policy", "")], &[1]);
    let server = start(dir.path(), "", false).unwrap();
    assert_eq!(told(&server, "old", "retention.ms"), "-1");
    server.stop().unwrap();
    let server = start(dir.path(), SHORT, false).unwrap();
    assert!(!keeps(&server, "old") && keeps(&server, "other"));
    assert_eq!(
        [told(&server, "old", "retention.ms"), told(&server, "other", "cleanup.policy")],
        ["1", ""]
    );
}

#[test]
fn dynamic_defaults_of_kafka_hold_after_a_restart_too_until_they_are_deleted() {
    let dir = of_kafka(
        &[
            ("", "log.retention.ms", "2"),
            ("1", "log.retention.ms", "-1"),
            ("", "max.connections", "77"),
        ],
        &[1],
    );
    start(dir.path(), SHORT, false).unwrap().stop().unwrap();
    let server = start(dir.path(), SHORT, false).unwrap();
    let mut client = Client::new(&server);
    client.make_topic("new");
    client.call(&produce("new", batch(&["v"])), 9);
    assert!(keeps(&server, "old") && keeps(&server, "new"));
    assert_eq!(client.setting(BROKER, "1", "max.connections").value.unwrap().as_str(), "77");
    assert_ne!(client.alter(BROKER, "1", &[("log.retention.ms", Some("365d"))]), 0);
    assert_eq!(client.alter(BROKER, "1", &[("log.retention.ms", None)]), 0);
    assert_eq!(told(&server, "new", "retention.ms"), "2");
    assert!(!keeps(&server, "old") && !keeps(&server, "new"));
}

#[test]
fn a_topic_has_kafkas_default_again_when_the_dynamic_one_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), "", false).unwrap();
    let mut client = Client::new(&server);
    client.make_topic("t");
    for (value, holds) in [(Some("5"), "5"), (None, "604800000")] {
        assert_eq!(client.alter(BROKER, "", &[("log.retention.ms", value)]), 0);
        assert_eq!(told(&server, "t", "retention.ms"), holds);
    }
}

#[test]
fn a_directory_of_an_earlier_version_or_without_metadata_keeps_its_records_until_the_user_says_otherwise()
 {
    for has_metadata in [true, false] {
        let dir = of_kafka(&[], &[1]);
        if has_metadata {
            // An earlier version leaves the same files, but for this one.
            start(dir.path(), "", false).unwrap().stop().unwrap();
            std::fs::remove_file(dir.path().join("loglane-defaults.json")).unwrap();
        } else {
            std::fs::remove_dir_all(dir.path().join("__cluster_metadata-0")).unwrap();
        }
        start(dir.path(), SHORT, false).unwrap().stop().unwrap();
        let server = start(dir.path(), SHORT, false).unwrap();
        assert_eq!(Client::new(&server).alter(TOPIC, "other", &[("retention.ms", Some("1"))]), 0);
        assert!(keeps(&server, "old") && !keeps(&server, "other"));
        assert_eq!(told(&server, "old", "retention.ms"), "-1");
        server.stop().unwrap();
        assert!(!keeps(&start(dir.path(), SHORT, true).unwrap(), "old"));
    }
}

#[test]
fn a_dynamic_default_that_an_earlier_version_dropped_deletes_nothing_that_it_kept() {
    let dir = of_kafka(&[("", "log.retention.ms", "1")], &[1]);
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    let log = engine.create_topic("ours", 1).unwrap().remove(0);
    log.append_records([&b"v"[..]], AppendOptions::durable()).unwrap();
    engine.close().unwrap();
    let server = start(dir.path(), "", false).unwrap();
    assert!(keeps(&server, "ours") && keeps(&server, "old"));
    assert_eq!(told(&server, "ours", "retention.ms"), "604800000");
}

#[test]
fn a_topic_with_a_setting_that_is_not_served_keeps_its_records_and_a_metric_says_so() {
    for (of, name) in [("old", "of.tomorrow"), ("", "log.retention.bytes")] {
        let dir = of_kafka(&[(of, name, "1TB")], &[1]);
        start(dir.path(), SHORT, false).unwrap().stop().unwrap();
        let server = start(dir.path(), SHORT, false).unwrap();
        let mut socket = std::net::TcpStream::connect(server.monitor_address().unwrap()).unwrap();
        socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let mut metrics = String::new();
        socket.read_to_string(&mut metrics).unwrap();
        let metric = format!("loglane_topic_cleanup_paused{{topic=\"old\",settings=\"{name}\"}} 1");
        assert!(metrics.contains(&metric), "{metrics}");
        let mut client = Client::new(&server);
        client.make_topic("witness");
        assert_eq!(client.alter(TOPIC, "witness", &[("retention.bytes", Some("-1"))]), 0);
        assert!(keeps(&server, "old"));
        assert_eq!(told(&server, "old", "retention.ms"), "-1");
        assert_eq!(
            client.alter(if of.is_empty() { BROKER } else { TOPIC }, of, &[(name, None)]),
            0
        );
        assert!(!keeps(&server, "old"));
    }
}

#[test]
fn a_directory_with_tiered_storage_or_of_a_larger_cluster_is_refused_and_stays_as_it_is() {
    let without_metadata = of_kafka(&[], &[1]);
    std::fs::rename(
        without_metadata.path().join("__cluster_metadata-0"),
        without_metadata.path().join("__remote_log_metadata-0"),
    )
    .unwrap();
    for (dir, says) in [
        (of_kafka(&[("old", "remote.storage.enable", "true")], &[1]), "remote.storage.enable"),
        (without_metadata, "tiered storage"),
        (of_kafka(&[], &[1, 2]), "broker 2"),
    ] {
        let files = || std::fs::read_dir(dir.path()).unwrap().count();
        let before = files();
        let why =
            start(dir.path(), "process.roles=broker,controller", false).err().unwrap().to_string();
        assert!(why.contains(says), "{why}");
        assert_eq!(files(), before);
    }
}

#[test]
fn the_directory_of_another_node_is_refused() {
    let dir = of_kafka(&[], &[9]);
    std::fs::write(dir.path().join("meta.properties"), "version=1\ncluster.id=c\nnode.id=9\n")
        .unwrap();
    for file in ["node.id=1", "broker.id=1"] {
        let why = start(dir.path(), file, false).err().unwrap().to_string();
        assert!(why.contains("belongs to node 9, not to node 1"), "{why}");
    }
    for file in ["node.id=9", ""] {
        start(dir.path(), file, false).unwrap().stop().unwrap();
    }
}
