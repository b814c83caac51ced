//! Metrics and the page: they say what clients do, to those who mean to ask, and hold up no client.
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
mod scripted;

use client::{Client, batch, produce, produced, text};
use loglane_broker::{Options, Server};
use loglane_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use loglane_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use loglane_protocol::messages::{DeleteRecordsRequest, OffsetCommitRequest};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const ATTACK: &str = "\"><img src=x onerror=alert(1)>\n";

fn start(dir: &std::path::Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.monitor = Some(options.listen);
    Server::start(options).unwrap()
}

/// Everything that the server answers to these bytes.
fn ask(server: &Server, request: &str) -> String {
    let mut socket = TcpStream::connect(server.monitor_address().unwrap()).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(300))).unwrap();
    socket.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

fn get(server: &Server, path: &str) -> String {
    let answer = ask(server, &format!("GET {path} HTTP/1.1\r\nHost: localhost:1\r\n\r\n"));
    assert!(answer.starts_with("HTTP/1.1 200 "), "{path}: {answer}");
    answer
}

/// A group with such a name has read the first record of t.
fn commit(client: &mut Client, group: &str) {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
    let topic = OffsetCommitRequestTopic::default().with_name(text("t").into());
    let request = OffsetCommitRequest::default()
        .with_group_id(text(group).into())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    assert_eq!(client.call(&request, 8).topics[0].partitions[0].error_code, 0);
}

#[test]
fn metrics_and_the_page_say_what_clients_did_and_show_their_text_as_text() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(produced(&client.call(&produce("t", batch(&["one", ATTACK, "three"])), 9)), (0, 0));
    assert_eq!(produced(&client.call(&produce("none", batch(&["lost"])), 9)).0, 3);
    commit(&mut client, ATTACK);

    let metrics = get(&server, "/metrics");
    for line in [
        "loglane_requests_total{api=\"Produce\"} 2",
        "loglane_request_errors_total{api=\"Produce\",error=\"UnknownTopicOrPartition\"} 1",
        "loglane_append_duration_seconds_count 2",
        "loglane_append_duration_seconds_bucket{le=\"+Inf\"} 2",
        "loglane_request_duration_seconds_count{api=\"OffsetCommit\"} 1",
        "loglane_topic_produced_records_total{topic=\"t\"} 3",
        "loglane_under_replicated_partitions 0",
        "loglane_ready 1",
        "loglane_connections 1",
        "loglane_topic_partitions{topic=\"t\"} 1",
        "loglane_group_lag_records{group=\"\\\"><img src=x onerror=alert(1)>\\n\",topic=\"t\"} 2",
    ] {
        assert!(metrics.lines().any(|found| found == line), "no {line} in {metrics}");
    }
    for path in ["/", "/topic?t"] {
        let page = get(&server, path);
        assert!(page.contains("&lt;img src=x") && !page.contains("<img"), "{path}: {page}");
        assert!(page.contains("default-src 'none'"), "{page}");
    }
    assert!(get(&server, "/topic?t").contains("retention.ms keeps it until"));
    assert!(get(&server, "/healthz").ends_with("\r\n\r\nok\n"));
    server.stop().unwrap();
}

#[test]
fn records_that_were_deleted_are_no_lag() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(produced(&client.call(&produce("t", batch(&["a", "b", "c"])), 9)), (0, 0));
    commit(&mut client, "g");
    let partition = DeleteRecordsPartition::default().with_offset(2);
    let topic = DeleteRecordsTopic::default().with_name(text("t").into());
    let request =
        DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
    let metrics = get(&server, "/metrics");
    let lag = metrics.lines().find(|line| line.contains("group_lag_records{")).unwrap();
    assert!(lag.ends_with(" 1"), "one record is left: {lag}");
}

#[test]
fn only_who_means_this_server_is_answered() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let long = "a".repeat(9000);
    for (request, status) in [
        ("GET /metrics HTTP/1.1\r\nHost: 127.0.0.1:9644\r\n\r\n", "200"),
        ("HEAD /metrics HTTP/1.1\r\nHost: [::1]\r\n\r\n", "200"),
        // A page elsewhere whose name leads here all of a sudden.
        ("GET /metrics HTTP/1.1\r\nHost: rebound.example\r\n\r\n", "403"),
        ("GET /metrics HTTP/1.1\r\n\r\n", "403"),
        ("POST / HTTP/1.1\r\nHost: localhost\r\n\r\n", "405"),
        ("GET /topic?../t HTTP/1.1\r\nHost: localhost\r\n\r\n", "404"),
        (&format!("GET /{long}"), "400"),
    ] {
        let answer = ask(&server, request);
        let expected = format!("HTTP/1.1 {status} ");
        assert!(answer.starts_with(&expected), "{request:.60}: {answer}");
    }
    server.stop().unwrap();
}

#[test]
fn readers_who_never_finish_hold_up_neither_clients_nor_the_stop() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let connect = || {
        let mut socket = TcpStream::connect(server.monitor_address().unwrap()).unwrap();
        socket.write_all(b"GET / HT").unwrap();
        socket
    };
    let slow: Vec<TcpStream> = std::iter::repeat_with(connect).take(8).collect();
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(produced(&client.call(&produce("t", batch(&["one"])), 9)), (0, 0));
    let began = Instant::now();
    server.stop().unwrap();
    assert!(began.elapsed() < Duration::from_secs(30), "it waited for them");
    drop(slow);
}

#[test]
fn a_member_shows_what_is_wrong_with_replication_and_is_ready_only_in_sync() {
    use loglane_protocol::messages::ConfigRecord;
    let (dir, controller, id) = (
        tempfile::tempdir().unwrap(),
        scripted::Controller::start(),
        loglane::Uuid::from_u128(201),
    );
    controller.state().add_topic("t", id);
    let mut options = controller.options_with(dir.path(), "min.insync.replicas=2");
    options.monitor = Some(options.listen);
    let server = Server::start(options).unwrap();
    let shows = |lines: &[&str]| {
        client::until(&lines.join(", "), || {
            let metrics = get(&server, "/metrics");
            lines.iter().all(|line| metrics.contains(&format!("\nloglane_{line}\n")))
        });
    };
    let readiness = || ask(&server, "GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n");
    shows(&[
        "leaders 1",
        "under_replicated_partitions 1",
        "under_min_isr_partitions 1",
        "fenced 0",
        "ready 1",
    ]);
    assert!(readiness().starts_with("HTTP/1.1 200 "));
    let page = get(&server, "/");
    assert!(page.contains("broker 1") && page.contains("1 partition is under min ISR."), "{page}");

    controller.state().change(id, &[2], Some(-1));
    let setting = ConfigRecord::default().with_resource_type(4).with_name(text("num.io.threads"));
    controller.state().add(setting.with_value(Some(text("9"))));
    shows(&[
        "leaders 0",
        "offline_partitions 1",
        "out_of_sync_replicas 1",
        "unserved_setting{setting=\"num.io.threads\"} 1",
    ]);
    let answer = readiness();
    assert!(answer.starts_with("HTTP/1.1 503 ") && answer.contains("1 of 1 replicas"), "{answer}");
    server.stop().unwrap();
}

#[test]
fn alerts_and_the_dashboard_name_metrics_that_exist_and_each_alert_has_its_advice() {
    let alerts = include_str!("../../packages/monitoring/alerts.yml");
    let dashboard = include_str!("../../packages/monitoring/dashboard.json");
    serde_json::from_str::<serde_json::Value>(dashboard).unwrap();
    let known: Vec<String> = loglane_broker::metrics().into_iter().map(|(name, ..)| name).collect();
    let words = [alerts, dashboard]
        .into_iter()
        .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    for name in words.filter(|word| word.starts_with("loglane_")) {
        assert!(known.iter().any(|known| known == name.trim_end_matches("_bucket")), "{name}");
    }
    for alert in alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(
            include_str!("../../docs/OPERATIONS.md").contains(&format!("| `{alert}` |")),
            "{alert}"
        );
    }
}
