//! What a producer is told is stored has reached the disk: the answer to each append comes after a write of the journal or a sync
//! of the segment.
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

use client::{Client, batch, produce, produced};
use loglane_broker::{Options, Server};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Writes of the engine's journals, as the metrics tell them.
fn journal_writes(server: &Server) -> u64 {
    // Metrics may be a second old.
    std::thread::sleep(Duration::from_millis(1_100));
    let mut socket = TcpStream::connect(server.monitor_address().unwrap()).unwrap();
    socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    let mut lines = answer.lines();
    let count = lines.find_map(|line| line.strip_prefix("loglane_engine_journal_writes_total "));
    count.unwrap().parse().unwrap()
}

#[test]
fn an_append_is_acknowledged_after_a_write_to_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Options::new(dir.path());
    options.listen.set_port(0);
    options.monitor = Some(options.listen);
    let server = Server::start(options).unwrap();
    let mut client = Client::new(&server);
    client.make_topic("t");
    let mut append = |acks: i16| {
        let request = produce("t", batch(&["one"])).with_acks(acks);
        assert_eq!(produced(&client.call(&request, 9)).0, 0);
    };
    // Until the journal's files are there, appends sync their segments.
    while journal_writes(&server) == 0 {
        append(-1);
    }
    let before = journal_writes(&server);
    const APPENDS: u64 = 100;
    for _ in 0..APPENDS / 2 {
        append(1);
        append(-1);
    }
    let written = journal_writes(&server) - before;
    assert!(
        written >= APPENDS,
        "{written} writes for {APPENDS} appends that waited for each other"
    );
    server.stop().unwrap();
}
