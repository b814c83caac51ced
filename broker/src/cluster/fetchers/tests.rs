//! A replica that copies a leader, which says what the test wants.

#![forbid(unsafe_code)]

use super::*;
use crate::Options;
use crate::cluster::Dir;
use crate::cluster::connection::ClientSecurity;
use crate::cluster::dir_assignments::Assign;
use crate::cluster::image::{self, tests as records};
use crate::cluster::replicas::{Ask, Replicas};
use crate::cluster::tests::{batch, controller, node, written};
use crate::cluster::throttle::Throttle;
use crate::cluster::{LastRun, MetadataListener, connection::Address};
use crate::cluster::{Published, Shutdown};
use bytes::Bytes;
use loglane::{Config, Engine, HighWatermark, Offset};
use loglane_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, PartitionData,
};
use loglane_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::{
    ApiKey, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
    RegisterBrokerRecord,
};
use loglane_protocol::{Message, ResponseError as Code};
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

const LONG: Duration = Duration::from_secs(300);
const TOPIC: u128 = 7;

/// A leader that gives these answers to fetches, and then has nothing new. It notes what it is asked for.
fn leader(answers: Vec<PartitionData>, notes: Sender<String>) -> Address {
    let answers = Mutex::new(VecDeque::from(answers));
    controller(move |(key, version, mut request)| {
        if key == ApiKey::ListOffsets {
            let request = ListOffsetsRequest::decode(&mut request, version).unwrap();
            let time = request.topics[0].partitions[0].timestamp;
            notes.send(format!("list {time}")).unwrap();
            let found = ListOffsetsPartitionResponse::default().with_offset(52 + 10 * time);
            let topic = ListOffsetsTopicResponse::default().with_partitions(vec![found]);
            return written(&ListOffsetsResponse::default().with_topics(vec![topic]), version);
        }
        let request = FetchRequest::decode(&mut request, version).unwrap();
        assert_eq!(request.replica_state.replica_epoch, 42);
        let fetch = &request.topics[0].partitions[0];
        assert_eq!(fetch.current_leader_epoch, 0);
        let answer = answers.lock().pop_front().unwrap_or_else(|| {
            std::thread::sleep(Duration::from_millis(20));
            PartitionData::default()
        });
        // At the end the test may have gone.
        let _ = notes.send(format!("{} {}", fetch.fetch_offset, fetch.last_fetched_epoch));
        let topic = FetchableTopicResponse::default().with_topic_id(Uuid::from_u128(TOPIC));
        let topic = topic.with_partitions(vec![answer]);
        written(&FetchResponse::default().with_responses(vec![topic]), version)
    })
}

/// Metadata in which broker 1 leads a partition that this broker, 3, copies.
fn published((host, port): Address) -> Arc<Published> {
    let endpoint = BrokerEndpoint::default().with_name("IN".into()).with_port(port);
    let leader = RegisterBrokerRecord::default()
        .with_broker_id(BrokerId(1))
        .with_end_points(vec![endpoint.with_host(host.into())])
        .with_rack(None);
    let all = [leader.into(), records::topic("t", TOPIC), records::partition(TOPIC, 0, &[1, 3])];
    let (published, mut follower) = image::new(|_| ());
    follower.records(&all.map(records::written), 3, 1).unwrap();
    follower.publish();
    published
}

#[test]
fn a_replica_copies_what_its_leader_has() {
    let failed = |code: Code| PartitionData::default().with_error_code(code.code());
    let records = |bytes: Vec<Bytes>, high_watermark| {
        let data = PartitionData::default().with_high_watermark(high_watermark);
        data.with_records(Some(bytes.concat().into()))
    };
    let diverging = EpochEndOffset::default().with_epoch(0).with_end_offset(1);
    let (notes, fetch): (_, Receiver<String>) = channel();
    let leader = leader(
        vec![
            failed(Code::NotLeaderOrFollower),
            records(vec![batch(0, 0, &["a"]), batch(1, 0, &["b"])], 1),
            PartitionData::default().with_diverging_epoch(diverging),
            failed(Code::OffsetOutOfRange),
            records(vec![batch(32, 0, &["c"])], 33),
        ],
        notes,
    );
    let (dir, image) = (tempfile::tempdir().unwrap(), published(leader));
    let mut config = Config::new(dir.path());
    config.partition.high_watermark = HighWatermark::SetByHost;
    let engine = Arc::new(Engine::open(config).unwrap());
    let defaults = Options::new("").topic_defaults;
    let replicas = Replicas::new(
        vec![Dir::new(node().directory, &engine, Arc::default())],
        &node(),
        42,
        &image,
        &defaults,
        LONG,
        &Arc::new(crate::pool::Pool::new(&Threads::new(|why| {
            unreachable!("a thread ended: {why}")
        }))),
    );
    let end = Shutdown::default();
    let replication = Replication {
        node: node(),
        broker_epoch: 42,
        image,
        listener: "IN".to_owned(),
        security: ClientSecurity::default(),
        throttle: Throttle::of_follower(3),
        end: end.clone(),
    };
    let fetchers = Fetchers::new(
        &Arc::new(replication),
        &Threads::new(|why| unreachable!("a thread ended: {why}")),
    );
    std::thread::scope(|scope| {
        let ask: Ask = Box::new(|_, _| unreachable!("a follower asks the controller"));
        let last_run = LastRun::recover(&replicas.dirs, &node(), &end).unwrap();
        let controller = (ask, Box::new(|_, _| ()) as Assign);
        scope.spawn(|| replicas.run(&fetchers, controller, last_run, &end, |_| {}));
        for expected in
            ["0 -1", "0 -1", "2 0", "1 0", "list -1", "list -2", "32 -1", "33 0", "33 0"]
        {
            assert_eq!(fetch.recv_timeout(LONG).unwrap(), expected);
        }
        let replica = replicas.get(&Uuid::from_u128(TOPIC), 0).unwrap();
        assert_eq!(replica.log.durable_offset(), Offset(33), "it says only what it has on disk");
        assert_eq!(replica.log.high_watermark(), Offset(33));
        end.set();
    });
    fetchers.end();
}
