//! Clients are served while others wait for the disk. A partition whose file is a pipe stays in its opening until somebody
//! writes to the pipe.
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

use client::{Client, batch, produce, produced, text};
use loglane_broker::{Options, Server};
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use loglane_protocol::messages::{
    ApiVersionsRequest, FetchRequest, GroupId, InitProducerIdRequest, ListOffsetsRequest,
    OffsetCommitRequest, ProduceRequest, TopicName, TransactionalId,
};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};

/// A server with one event loop: whoever holds that up, holds up everybody.
fn start(dir: &Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.threads = 1;
    Server::start(options).unwrap()
}

/// A file of a partition that cannot be opened yet.
struct Stuck {
    path: PathBuf,
    released: Option<File>,
}

impl Stuck {
    fn new(partition: &Path) -> Stuck {
        let path = partition.join("leader-epoch-checkpoint");
        std::fs::remove_file(&path).unwrap();
        mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0).unwrap();
        Stuck { path, released: None }
    }

    /// Who opens the file to read it goes on from here.
    fn release(&mut self) {
        self.released = OpenOptions::new().read(true).write(true).open(&self.path).ok();
    }
}

impl Drop for Stuck {
    fn drop(&mut self) {
        // A server that is stopped waits for those who open partitions.
        self.release();
    }
}

fn fetch(topics: &[&str]) -> FetchRequest {
    let topics = topics.iter().map(|topic| {
        let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
        FetchTopic::default().with_topic(TopicName(text(topic))).with_partitions(vec![partition])
    });
    FetchRequest::default().with_max_bytes(1 << 20).with_min_bytes(1).with_topics(topics.collect())
}

#[test]
fn a_partition_that_is_being_opened_holds_up_nobody_else_and_its_appends_stay_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let mut client = Client::new(&server);
    for topic in ["slow", "quick"] {
        client.make_topic(topic);
        assert_eq!(produced(&client.call(&produce(topic, batch(&["0"])), 9)), (0, 0));
    }
    drop(client);
    server.stop().unwrap();

    let mut stuck = Stuck::new(&dir.path().join("slow-0"));
    let server = start(dir.path());
    let [mut producer, mut reader, mut asker, mut other] = [(); 4].map(|()| Client::new(&server));
    for value in ["1", "2", "3"] {
        producer.send(&produce("slow", batch(&[value])), 9);
    }
    reader.send(&fetch(&["slow"]), 11);
    let end = ListOffsetsPartition::default().with_timestamp(-1);
    let end =
        ListOffsetsTopic::default().with_name(TopicName(text("slow"))).with_partitions(vec![end]);
    asker.send(&ListOffsetsRequest::default().with_topics(vec![end]), 5);

    assert_eq!(other.call(&ApiVersionsRequest::default(), 2).error_code, 0);
    assert_eq!(produced(&other.call(&produce("quick", batch(&["1"])), 9)), (0, 1));
    let both = other.call(&fetch(&["slow", "quick"]), 11);
    let found: Vec<_> = both.responses.iter().map(|topic| &topic.partitions[0]).collect();
    assert_eq!((found[0].error_code, found[1].error_code), (6, 0), "the client asks again soon");
    assert!(!found[1].records.as_ref().unwrap().is_empty());

    stuck.release();
    for offset in 1..4 {
        assert_eq!(produced(&producer.receive::<ProduceRequest>(9)), (0, offset));
    }
    let listed = asker.receive::<ListOffsetsRequest>(5).topics[0].partitions[0].clone();
    assert!(listed.error_code == 0 && listed.offset >= 1);
    let mut read = reader.receive::<FetchRequest>(11);
    while read.responses[0].partitions[0].error_code == 6 {
        // The machine was so busy that the fetch did not wait long enough.
        read = reader.call(&fetch(&["slow"]), 11);
    }
    assert!(!read.responses[0].partitions[0].records.as_ref().unwrap().is_empty());
}

/// Commits an offset, in a group without members.
fn commit(group: &str) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(7);
    let topic = OffsetCommitRequestTopic::default().with_name(TopicName(text("t")));
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic.with_partitions(vec![partition])])
}

fn begin(id: &str) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(text(id))))
        .with_transaction_timeout_ms(60_000)
}

#[test]
fn coordinators_that_are_being_loaded_hold_up_no_others() {
    let dir = tempfile::tempdir().unwrap();
    let start = || {
        let mut options = Options::new(dir.path());
        options.listen.set_port(0);
        options.threads = 1;
        (options.offsets_partitions, options.transaction_log_partitions) = (2, 2);
        Server::start(options).unwrap()
    };
    let committed = |client: &mut Client| client.receive::<OffsetCommitRequest>(8).topics.remove(0);
    let server = start();
    let mut client = Client::new(&server);
    client.make_topic("t");
    assert_eq!(client.call(&commit("a"), 8).topics[0].partitions[0].error_code, 0);
    assert_eq!(client.call(&begin("a"), 4).error_code, 0);
    drop(client);
    server.stop().unwrap();

    // "a" is in partition 1 of both topics, and "b" in partition 0.
    let mut offsets = Stuck::new(&dir.path().join("__consumer_offsets-1"));
    let mut transactions = Stuck::new(&dir.path().join("__transaction_state-1"));
    let server = start();
    let [mut group, mut producer, mut other] = [(); 3].map(|()| Client::new(&server));
    group.send(&commit("a"), 8);
    producer.send(&begin("a"), 4);
    for _ in 0..10 {
        assert_eq!(other.call(&commit("b"), 8).topics[0].partitions[0].error_code, 0);
        assert_eq!(other.call(&begin("b"), 4).error_code, 0);
    }
    offsets.release();
    assert_eq!(committed(&mut group).partitions[0].error_code, 0);
    transactions.release();
    assert_eq!(producer.receive::<InitProducerIdRequest>(4).error_code, 0);
}
