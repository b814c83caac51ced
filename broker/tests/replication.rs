//! Replication, as other brokers and clients see it. A real broker is a member of a scripted cluster, and has a replica of one partition.
//! The tests play broker 2, which has the other replica, and the clients.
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

use client::{Client, batch, produce, produced, text, until};
use loglane::Uuid;
use loglane_broker::Server;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use loglane_protocol::messages::fetch_response::PartitionData;
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::{
    FetchRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest,
};
use scripted::leader::{LATEST, Leader};
use scripted::{BROKER, Controller};
use std::sync::Arc;
use tempfile::TempDir;

const OTHER: i32 = 2;
const TOPIC: Uuid = Uuid::from_u128(201);
const PRODUCE: i16 = 9;
const FETCH: i16 = 17;
/// A request with this timeout is answered because of what a test does, and not because of the time.
const LONG_MS: i32 = 200_000;

struct Cluster {
    server: Server,
    controller: Arc<Controller>,
    /// Broker 2 while it leads.
    other: Leader,
    other_broker_epoch: i64,
    leader_epoch: i32,
    _dir: TempDir,
}

impl Cluster {
    /// The real broker leads in epoch 1, and both are in the ISR.
    fn start() -> Cluster {
        Cluster::start_with("")
    }

    fn start_with(properties: &str) -> Cluster {
        let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
        let other = Leader::start();
        let other_broker_epoch = controller.state().add_broker(OTHER, other.port);
        let server = Server::start(controller.options_with(dir.path(), properties)).unwrap();
        // A broker that starts without the log of a replica in the metadata has lost that log, and would not lead.
        controller.state().add_topic("t", TOPIC);
        let mut cluster =
            Cluster { server, controller, other, other_broker_epoch, leader_epoch: 0, _dir: dir };
        cluster.elect(BROKER);
        cluster
    }

    /// Begins the next leader epoch, with both brokers in the ISR. Returns when the real broker has its role.
    fn elect(&mut self, leader: i32) {
        self.controller.state().change(TOPIC, &[BROKER, OTHER], Some(leader));
        self.leader_epoch += 1;
        let (mut consumer, request) = (self.client(), self.consumer_fetch(0));
        until("the replica has its role", || fetch(&mut consumer, &request).error_code == 0);
    }

    fn client(&self) -> Client {
        Client::new(&self.server)
    }

    /// Produces one record with `acks=1`, and returns its offset.
    fn append(&self, value: &str) -> i64 {
        let request = produce("t", batch(&[value])).with_acks(1);
        let (code, offset) = produced(&self.client().call(&request, PRODUCE));
        assert_eq!(code, 0);
        offset
    }

    /// A request that does not wait for records.
    fn consumer_fetch(&self, offset: i64) -> FetchRequest {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.leader_epoch)
            .with_fetch_offset(offset)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default().with_topic_id(TOPIC).with_partitions(vec![partition]);
        FetchRequest::default().with_min_bytes(1).with_topics(vec![topic])
    }

    /// The same from broker 2, whose log ends at `offset` with a record of `last_epoch`.
    fn follower_fetch(&self, offset: i64, last_epoch: i32) -> FetchRequest {
        let follower = ReplicaState::default()
            .with_replica_id(OTHER.into())
            .with_replica_epoch(self.other_broker_epoch);
        let mut request = self.consumer_fetch(offset).with_replica_state(follower);
        let partition = &mut request.topics[0].partitions[0];
        (partition.last_fetched_epoch, partition.log_start_offset) = (last_epoch, 0);
        request
    }

    /// What a consumer gets from the start of the log.
    fn consume(&self) -> PartitionData {
        fetch(&mut self.client(), &self.consumer_fetch(0))
    }

    /// The end of the partition as ListOffsets tells it to a consumer, or the error code.
    fn end_offset(&self) -> Result<i64, i16> {
        let partition = ListOffsetsPartition::default().with_timestamp(LATEST);
        let topic = ListOffsetsTopic::default().with_name(text("t").into());
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let found = &self.client().call(&request, 7).topics[0].partitions[0];
        if found.error_code == 0 { Ok(found.offset) } else { Err(found.error_code) }
    }

    fn isr(&self) -> Vec<i32> {
        let topic = MetadataRequestTopic::default().with_name(Some(text("t").into()));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        let response = self.client().call(&request, 12);
        response.topics[0].partitions[0].isr_nodes.iter().map(|id| id.0).collect()
    }

    /// Waits until the real broker has copied the log of broker 2 up to `end`.
    fn until_copied(&self, end: i64) {
        until("the follower has the records", || self.other.log().fetches.last() == Some(&end));
    }
}

fn fetch(client: &mut Client, request: &FetchRequest) -> PartitionData {
    client.send(request, FETCH);
    fetched(client)
}

fn fetched(client: &mut Client) -> PartitionData {
    let mut response = client.receive::<FetchRequest>(FETCH);
    assert_eq!(response.error_code, 0);
    response.responses.remove(0).partitions.remove(0)
}

fn has(data: &PartitionData, value: &str) -> bool {
    let records = data.records.as_deref().unwrap_or_default();
    records.windows(value.len()).any(|bytes| bytes == value.as_bytes())
}

fn acks_all(value: &str, timeout_ms: i32) -> ProduceRequest {
    produce("t", batch(&[value])).with_acks(-1).with_timeout_ms(timeout_ms)
}

#[test]
fn acks_all_is_acknowledged_only_when_the_isr_has_the_record() {
    let cluster = Cluster::start();
    let [mut producer, mut follower] = [(); 2].map(|()| cluster.client());
    let (code, _) = produced(&producer.call(&acks_all("first", 1), PRODUCE));
    assert_eq!(code, Code::RequestTimedOut.code(), "the follower has not fetched");

    producer.send(&acks_all("second", LONG_MS), PRODUCE);
    let waiting = cluster.follower_fetch(1, 1).with_max_wait_ms(LONG_MS);
    until("the follower gets the record", || has(&fetch(&mut follower, &waiting), "second"));
    assert!(!has(&cluster.consume(), "second"), "the follower has not confirmed it");
    fetch(&mut follower, &cluster.follower_fetch(2, 1));
    assert_eq!(produced(&producer.receive::<ProduceRequest>(PRODUCE)), (0, 1));
    assert!(has(&cluster.consume(), "second"));
}

/// The leader has offset 0 from epoch 1, and offset 1 from epoch 2.
fn with_two_epochs() -> Cluster {
    let mut cluster = Cluster::start();
    cluster.append("shared");
    cluster.elect(BROKER);
    assert_eq!(cluster.append("only the leader's"), 1);
    cluster
}

#[test]
fn the_offset_of_a_follower_that_diverges_does_not_raise_the_high_watermark() {
    let cluster = with_two_epochs();
    let mut follower = cluster.client();
    // Its log is as long as the leader's, but its second record is of epoch 1.
    assert_eq!(fetch(&mut follower, &cluster.follower_fetch(2, 1)).error_code, 0);
    assert_eq!(cluster.consume().high_watermark, 0);
    fetch(&mut follower, &cluster.follower_fetch(2, 2));
    assert_eq!(cluster.consume().high_watermark, 2, "the same offset counts in the right epoch");
}

#[test]
fn a_follower_that_diverges_is_told_where_to_truncate() {
    let cluster = with_two_epochs();
    let mut follower = cluster.client();
    for end in [2, 5] {
        let data = fetch(&mut follower, &cluster.follower_fetch(end, 1));
        let diverging = (data.diverging_epoch.epoch, data.diverging_epoch.end_offset);
        assert_eq!((data.error_code, diverging), (0, (1, 1)), "a log that ends at {end}");
    }
    let data = fetch(&mut follower, &cluster.follower_fetch(1, 1));
    assert!(data.diverging_epoch.epoch == -1 && has(&data, "only the leader's"), "{data:?}");
}

/// A follower gets a record while the leader still writes it to disk. Here it confirms the record without a round trip: its next fetch is
/// in the leader's socket already. The disk may be faster all the same, so the test looks for one round in which the high watermark has
/// waited. A leader that does not wait for its disk has no such round.
#[test]
fn the_high_watermark_waits_for_the_disk_of_the_leader() {
    let cluster = Cluster::start();
    let [mut producer, mut follower] = [(); 2].map(|()| cluster.client());
    follower.socket.set_nodelay(true).unwrap();
    let has_waited = (0..2_000).any(|offset| {
        follower.send(&cluster.follower_fetch(offset, -1).with_max_wait_ms(LONG_MS), FETCH);
        follower.send(&cluster.follower_fetch(offset + 1, -1), FETCH);
        producer.send(&acks_all("record", LONG_MS), PRODUCE);
        assert!(has(&fetched(&mut follower), "record"));
        let confirmed = fetched(&mut follower);
        assert_eq!(confirmed.error_code, 0);
        assert_eq!(produced(&producer.receive::<ProduceRequest>(PRODUCE)), (0, offset));
        confirmed.high_watermark == offset
    });
    assert!(has_waited, "each record was committed as soon as the follower had it");
}

#[test]
fn a_follower_truncates_a_log_that_is_longer_than_the_leaders() {
    let mut cluster = Cluster::start();
    ["kept", "lost", "lost"].into_iter().for_each(|value| cluster.other.log().append(2, value));
    cluster.other.log().high_watermark = 1;
    cluster.elect(OTHER);
    cluster.until_copied(3);

    let mut log = cluster.other.log();
    log.truncate(1);
    log.fetches.clear();
    drop(log);
    // One response says all that the follower needs.
    until("the follower goes on", || cluster.other.log().fetches.len() >= 5);
    assert_eq!(cluster.other.log().fetches.last(), Some(&1));

    cluster.other.log().append(2, "new");
    cluster.other.log().high_watermark = 2;
    until("the record is committed", || cluster.consume().high_watermark == 2);
    let data = cluster.consume();
    assert_eq!(["kept", "lost", "new"].map(|value| has(&data, value)), [true, false, true]);
}

/// Its sender asked the leader of one epoch, and has not compared its log with that of the next one.
#[test]
fn a_fetch_that_waits_through_an_election_gets_no_records() {
    let mut cluster = Cluster::start();
    cluster.append("old");
    let mut follower = cluster.client();
    follower.send(&cluster.follower_fetch(1, 1).with_max_wait_ms(LONG_MS), FETCH);
    until("the fetch has arrived", || cluster.consume().high_watermark == 1);

    cluster.other.log().append(1, "old");
    cluster.other.log().append(2, "of the next leader");
    cluster.elect(OTHER);
    cluster.until_copied(2);
    let data = fetched(&mut follower);
    let deposed = [Code::NotLeaderOrFollower, Code::FencedLeaderEpoch].map(|code| code.code());
    assert!(deposed.contains(&data.error_code) && !has(&data, "of the next leader"), "{data:?}");
}

/// The last leader may have committed both records, and told consumers so, before this broker heard of it (KIP-207).
#[test]
fn a_new_leader_names_no_end_offset_until_its_high_watermark_has_reached_its_epoch() {
    let mut cluster = Cluster::start();
    ["first", "second"].into_iter().for_each(|value| cluster.other.log().append(2, value));
    cluster.other.log().high_watermark = 1;
    cluster.elect(OTHER);
    cluster.until_copied(2);

    cluster.elect(BROKER);
    assert_eq!(cluster.consume().high_watermark, 1);
    assert_eq!(cluster.end_offset(), Err(Code::OffsetNotAvailable.code()));
    fetch(&mut cluster.client(), &cluster.follower_fetch(2, 2));
    assert_eq!(cluster.end_offset(), Ok(2));
}

#[test]
fn a_follower_that_lags_leaves_the_isr_and_returns_when_it_has_caught_up() {
    let cluster = Cluster::start_with("replica.lag.time.max.ms=500");
    cluster.controller.state().accepts_isr = true;
    let response = cluster.client().call(&acks_all("record", LONG_MS), PRODUCE);
    assert_eq!(produced(&response), (0, 0), "the leader is alone in the ISR");
    until("the ISR has shrunk", || cluster.isr() == [BROKER]);
    let mut follower = cluster.client();
    until("the ISR has expanded", || {
        fetch(&mut follower, &cluster.follower_fetch(1, 1));
        cluster.isr() == [BROKER, OTHER]
    });
}

#[test]
fn a_follower_with_a_fetch_session_is_served_the_partitions_that_it_does_not_name() {
    let mut cluster = Cluster::start();
    let [mut producer, mut follower] = [(); 2].map(|()| cluster.client());
    let id = follower.call(&cluster.follower_fetch(0, -1).with_session_epoch(0), FETCH).session_id;
    assert_ne!(id, 0);
    let mut epoch = 0;
    let mut next = |request: FetchRequest| {
        epoch += 1;
        let response = follower.call(&request.with_session_id(id).with_session_epoch(epoch), FETCH);
        assert_eq!(response.error_code, 0);
        response.responses.into_iter().flat_map(|topic| topic.partitions).next()
    };
    let unchanged = cluster.follower_fetch(0, -1).with_topics(Vec::new());
    assert!(next(unchanged.clone()).is_none(), "nothing is new");
    producer.send(&acks_all("first", LONG_MS), PRODUCE);
    assert!(has(&next(unchanged.clone().with_max_wait_ms(LONG_MS)).unwrap(), "first"));
    next(cluster.follower_fetch(1, 1));
    assert_eq!(produced(&producer.receive::<ProduceRequest>(PRODUCE)), (0, 0));
    let diverged = next(cluster.follower_fetch(5, 1)).unwrap();
    assert_eq!(diverged.diverging_epoch.end_offset, 1);
    assert_eq!(
        next(unchanged.clone()).unwrap().diverging_epoch.end_offset,
        1,
        "until it has truncated"
    );
    cluster.elect(BROKER);
    assert_eq!(next(unchanged).unwrap().error_code, Code::FencedLeaderEpoch.code());
}

/// A fetch session of one partition, which has become idle.
struct IdleSession {
    client: Client,
    /// The next request, which names no partition.
    request: FetchRequest,
}

impl IdleSession {
    fn start(cluster: &Cluster, first: FetchRequest) -> IdleSession {
        let mut client = cluster.client();
        let id = client.call(&first.clone().with_session_epoch(0), FETCH).session_id;
        let request = first.with_topics(Vec::new()).with_session_id(id).with_session_epoch(0);
        let mut session = IdleSession { client, request };
        for _ in 0..5 {
            session.send(0);
            assert!(session.receive().is_none());
        }
        session
    }

    fn send(&mut self, wait_ms: i32) {
        self.request.session_epoch += 1;
        self.client.send(&self.request.clone().with_max_wait_ms(wait_ms), FETCH);
    }

    fn receive(&mut self) -> Option<PartitionData> {
        let response = self.client.receive::<FetchRequest>(FETCH);
        assert_eq!(response.error_code, 0);
        response.responses.into_iter().flat_map(|topic| topic.partitions).next()
    }
}

#[test]
fn a_record_in_an_idle_partition_wakes_the_follower_and_then_the_consumer() {
    let cluster = Cluster::start();
    let mut follower = IdleSession::start(&cluster, cluster.follower_fetch(0, -1));
    let mut consumer = IdleSession::start(&cluster, cluster.consumer_fetch(0));
    follower.send(LONG_MS);
    consumer.send(LONG_MS);
    cluster.append("first");
    assert!(has(&follower.receive().unwrap(), "first"));
    fetch(&mut cluster.client(), &cluster.follower_fetch(1, 1));
    assert!(has(&consumer.receive().unwrap(), "first"));
}

#[test]
fn the_reader_of_an_idle_partition_learns_of_an_election() {
    let mut cluster = Cluster::start();
    let mut follower = IdleSession::start(&cluster, cluster.follower_fetch(0, -1));
    cluster.elect(OTHER);
    until("the follower is fenced", || {
        follower.send(0);
        follower.receive().is_some_and(|data| data.error_code == Code::FencedLeaderEpoch.code())
    });
}
