//! The member beside controllers that say what a test wants.

#![forbid(unsafe_code)]

#[path = "../../tests/scripted/node.rs"]
mod scripted;

use super::connection::{Address, ClientSecurity, Connection};
use super::controllers::{ControllerChannel, Controllers, Leader};
use super::forward::Forwarder;
use super::lifecycle::{HeartbeatSender, Lifecycle, Target};
use super::metadata_fetcher::{Applied, MetadataFetcher};
use super::registration::register;
use super::{Fault, MetadataListener, Node, Shutdown};
use crate::Error;
use crate::configs::Membership;
use crate::security::Principal;
use crate::sync::Mutex;
use crate::threads::Threads;
use bytes::{Bytes, BytesMut};
use loglane::Uuid;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane_protocol::messages::api_versions_response::FinalizedFeatureKey;
use loglane_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
    SnapshotId,
};
use loglane_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationResponse, DeleteTopicsRequest, DeleteTopicsResponse, EnvelopeRequest,
    EnvelopeResponse, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse,
    RequestHeader, fetch_snapshot_response,
};
use loglane_protocol::{Message, ResponseError as Code, StrBytes};
use scripted::Asked;
pub(super) use scripted::written;
use std::collections::VecDeque;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

const LONG: Duration = Duration::from_secs(300);

/// A controller that lasts as long as the process.
pub(super) fn controller(script: impl Fn(Asked) -> BytesMut + Send + Sync + 'static) -> Address {
    controller_with(api_versions(), script)
}

fn controller_with(
    api_versions: ApiVersionsResponse,
    script: impl Fn(Asked) -> BytesMut + Send + Sync + 'static,
) -> Address {
    ("127.0.0.1".to_owned(), scripted::listen(api_versions, script))
}

fn api_versions() -> ApiVersionsResponse {
    let apis = [
        (ApiKey::Fetch, 18),
        (ApiKey::ApiVersions, 4),
        (ApiKey::Envelope, 0),
        (ApiKey::FetchSnapshot, 1),
        (ApiKey::ListOffsets, 11),
        (ApiKey::BrokerRegistration, 4),
        (ApiKey::BrokerHeartbeat, 2),
    ];
    let feature = FinalizedFeatureKey::default().with_name("future.version".into());
    scripted::versions(&apis).with_finalized_features(vec![feature.with_max_version_level(1)])
}

pub(super) fn node() -> Arc<Node> {
    Arc::new(Node { id: 3, cluster: "c".to_owned(), directory: Uuid::from_u128(1000) })
}

/// Controllers of which one is known to lead.
fn led_by(address: &Address) -> Arc<Controllers> {
    let controllers =
        Controllers::new(vec![address.clone()], ClientSecurity::default(), &Shutdown::default());
    controllers.learn(Leader { id: 100, epoch: 1, address: address.clone() });
    Arc::new(controllers)
}

/// Notes what it is told.
struct Notes {
    lines: Sender<String>,
    applied: Applied,
    /// The offset behind the last record that it has got.
    end_offset: i64,
}

fn metadata_fetcher(
    controllers: &Arc<Controllers>,
    lines: Sender<String>,
) -> MetadataFetcher<Notes> {
    let applied = Applied::new();
    let notes = Notes { lines, applied: applied.clone(), end_offset: 0 };
    MetadataFetcher::new(&node(), controllers, notes, &applied)
}

impl Notes {
    fn say(&self, what: String) {
        let _ = self.lines.send(what);
    }
}

impl MetadataListener for Notes {
    fn begin_snapshot(&mut self) {
        self.say("snapshot".to_owned());
    }

    fn give_up_snapshot(&mut self) {
        self.say("none".to_owned());
    }

    fn end_snapshot(&mut self, end_offset: i64, epoch: i32) -> Result<(), Fault> {
        self.end_offset = end_offset;
        self.say(format!("end {end_offset} {epoch}"));
        Ok(())
    }

    fn records(&mut self, values: &[Bytes], end_offset: i64, _: i32) -> Result<(), Fault> {
        let values: Vec<&str> =
            values.iter().map(|value| std::str::from_utf8(value).unwrap()).collect();
        self.end_offset = end_offset;
        self.say(format!("{} {end_offset}", values.join("")));
        Ok(())
    }

    fn kraft_version(&mut self, level: i16) {
        self.say(format!("kraft.version {level}"));
    }

    fn publish(&mut self) {
        let is_late = self.applied.offset() >= self.end_offset - 1;
        self.say(
            if is_late { "publish, after heartbeats could name the offset" } else { "publish" }
                .to_owned(),
        );
    }
}

/// A batch of so many records, whose values are their numbers.
pub(super) fn numbered(offset: i64, epoch: i32, count: u8) -> Vec<u8> {
    let values: Vec<String> = (0..count).map(|number| number.to_string()).collect();
    let values: Vec<&str> = values.iter().map(String::as_str).collect();
    batch(offset, epoch, &values).into()
}

pub(super) fn batch(offset: i64, epoch: i32, values: &[&str]) -> Bytes {
    let mut batch = BatchBuilder::new(Codec::None);
    for value in values {
        batch.append(1, None, Some(value.as_bytes()), &[]).unwrap();
    }
    let mut bytes = batch.build().unwrap();
    stamp(&mut bytes, offset, epoch);
    bytes.into()
}

fn fetched(partition: PartitionData) -> FetchResponse {
    let topic = FetchableTopicResponse::default().with_partitions(vec![partition]);
    FetchResponse::default().with_responses(vec![topic])
}

fn records(high_watermark: i64, records: Bytes) -> FetchResponse {
    let partition = PartitionData::default().with_high_watermark(high_watermark);
    fetched(partition.with_records(Some(records)))
}

/// The answer of a controller that knows another one to lead.
fn names(id: i32, epoch: i32, (host, port): &Address) -> FetchResponse {
    let current = LeaderIdAndEpoch::default().with_leader_id(id.into()).with_leader_epoch(epoch);
    let partition = PartitionData::default()
        .with_error_code(Code::FencedLeaderEpoch.code())
        .with_current_leader(current);
    let endpoint = NodeEndpoint::default()
        .with_node_id(id.into())
        .with_host(StrBytes::from_string(host.clone()))
        .with_port((*port).into());
    fetched(partition).with_node_endpoints(vec![endpoint])
}

fn next(told: &Receiver<String>) -> String {
    told.recv_timeout(LONG).unwrap()
}

/// Follows the log of a leader that gives these answers, and that another controller names. What it asked for is noted too.
fn follow(answers: Vec<FetchResponse>) -> (Receiver<String>, Arc<Controllers>) {
    let (notes, told) = channel();
    let (asked, answers) = (notes.clone(), Mutex::new(VecDeque::from(answers)));
    let snapshot = [batch(0, 1, &["s", "n"]), batch(2, 1, &["a", "p"])].concat();
    let leader = controller(move |(key, version, mut request)| {
        if key == ApiKey::FetchSnapshot {
            let request = FetchSnapshotRequest::decode(&mut request, version).unwrap();
            let position = request.topics[0].partitions[0].position;
            let from = usize::try_from(position).unwrap();
            // Pieces end within batches.
            let piece = &snapshot[from..snapshot.len().min(from + 50)];
            let partition = fetch_snapshot_response::PartitionSnapshot::default()
                .with_position(position)
                .with_size(i64::try_from(snapshot.len()).unwrap())
                .with_unaligned_records(Bytes::copy_from_slice(piece));
            let topic = fetch_snapshot_response::TopicSnapshot::default();
            let topics = vec![topic.with_partitions(vec![partition])];
            return written(&FetchSnapshotResponse::default().with_topics(topics), version);
        }
        let request = FetchRequest::decode(&mut request, version).unwrap();
        let partition = &request.topics[0].partitions[0];
        let position =
            (partition.fetch_offset, partition.last_fetched_epoch, partition.high_watermark);
        let Some(answer) = answers.lock().pop_front() else {
            std::thread::sleep(Duration::from_millis(10));
            return written(&records(partition.high_watermark, Bytes::new()), version);
        };
        let _ = asked.send(format!("{position:?} of epoch {}", partition.current_leader_epoch));
        written(&answer, version)
    });
    let other = controller(move |(_, version, _)| written(&names(7, 5, &leader), version));
    let controllers =
        Arc::new(Controllers::new(vec![other], ClientSecurity::default(), &Shutdown::default()));
    let log = metadata_fetcher(&controllers, notes.clone());
    std::thread::spawn(move || {
        if let Err(Fault(why)) = log.run() {
            let _ = notes.send(why);
        }
    });
    (told, controllers)
}

#[test]
fn the_log_is_followed_with_its_snapshot_and_only_as_far_as_it_is_committed() {
    let snapshot = SnapshotId::default().with_end_offset(4).with_epoch(1);
    let diverging = EpochEndOffset::default().with_epoch(2).with_end_offset(5);
    let (told, controllers) = follow(vec![
        fetched(PartitionData::default().with_snapshot_id(snapshot)),
        records(5, [batch(4, 2, &["a"]), batch(5, 2, &["lost"])].concat().into()),
        fetched(PartitionData::default().with_diverging_epoch(diverging)),
        records(6, batch(5, 5, &["b"])),
    ]);
    for expected in [
        "(0, 0, -1) of epoch 5",
        "snapshot",
        "sn 2",
        "ap 4",
        "end 4 1",
        "publish",
        "(4, 1, -1) of epoch 5",
        "a 5",
        "publish",
        "(6, 2, 5) of epoch 5",
        "(5, 2, 5) of epoch 5",
        "b 6",
        "publish",
    ] {
        assert_eq!(next(&told), expected);
    }
    assert_eq!(controllers.leader().map(|leader| (leader.id, leader.epoch)), Some((7, 5)));
    controllers.end.set();
}

#[test]
fn a_committed_record_that_is_gone_ends_the_broker() {
    let diverging = EpochEndOffset::default().with_epoch(1).with_end_offset(1);
    let (told, _) = follow(vec![
        records(2, batch(0, 1, &["a", "b"])),
        fetched(PartitionData::default().with_diverging_epoch(diverging)),
    ]);
    // It comes behind what was handed on before.
    while !next(&told).contains("lost committed metadata") {}
}

#[test]
fn a_request_goes_to_the_controller_that_is_active_and_its_answer_comes_back() {
    let not_active = controller(|(_, version, _)| {
        let code = Code::NotController.code();
        written(&EnvelopeResponse::default().with_error_code(code), version)
    });
    let active = controller(|(key, version, mut request)| {
        assert_eq!(key, ApiKey::Envelope);
        let envelope = EnvelopeRequest::decode(&mut request, version).unwrap();
        assert_eq!(envelope.client_host_address[..], [10, 0, 0, 1]);
        assert!(envelope.request_principal.unwrap().ends_with(b"\x06alice\0\0"));
        let mut request = envelope.request_data;
        let header = RequestHeader::decode(&mut request, 2).unwrap();
        assert_eq!(header.request_api_key, ApiKey::DeleteTopics as i16);
        // Its own header, and then the message.
        let mut response = BytesMut::from(&header.correlation_id.to_be_bytes()[..]);
        response.extend_from_slice(&[0]);
        response.extend_from_slice(&written(
            &DeleteTopicsResponse::default().with_throttle_time_ms(9),
            6,
        ));
        written(&EnvelopeResponse::default().with_response_data(Some(response.freeze())), version)
    });
    let controllers = led_by(&not_active);
    let threads = Threads::new(|why| unreachable!("{why}"));
    let (forwarder, thread) = Forwarder::start("loglane-forward", &controllers, &threads).unwrap();
    let (answer, answered) = channel();
    let then = move |response: Result<DeleteTopicsResponse, Code>| answer.send(response).unwrap();
    forwarder.ask(&DeleteTopicsRequest::default(), 6, &Principal::new("alice"), "10.0.0.1", then);
    assert!(answered.recv_timeout(Duration::from_millis(200)).is_err(), "nobody has answered yet");
    controllers.learn(Leader { id: 101, epoch: 2, address: active });
    let response = answered.recv_timeout(LONG).unwrap().unwrap();
    assert_eq!(response.throttle_time_ms, 9);
    controllers.end.set();
    thread.join();
}

/// A controller whose machine still accepts connections, but which answers nothing.
fn silent() -> (TcpListener, Address) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, ("127.0.0.1".to_owned(), port))
}

#[test]
fn a_request_leaves_a_silent_controller_when_another_one_leads() {
    let (tell, is_asked) = channel();
    let mute = controller(move |_| {
        tell.send(()).unwrap();
        loop {
            std::thread::park();
        }
    });
    let active =
        controller(|(_, version, _)| written(&BrokerHeartbeatResponse::default(), version));
    let controllers = led_by(&mute);
    let mut line = ControllerChannel::new(&controllers);
    let (answer, answered) = channel();
    std::thread::spawn(move || {
        let response = line.call(&BrokerHeartbeatRequest::default(), Instant::now() + 2 * LONG);
        answer.send(response.is_ok())
    });
    is_asked.recv_timeout(LONG).unwrap();
    controllers.learn(Leader { id: 101, epoch: 2, address: active });
    assert_eq!(answered.recv_timeout(LONG), Ok(true));
}

#[test]
fn the_opening_of_a_connection_ends_when_nobody_needs_it() {
    let (_listener, address) = silent();
    let opened =
        Connection::open_unless(&address, &ClientSecurity::default(), &Shutdown::default(), || {
            true
        });
    assert_eq!(opened.err().map(|why| why.kind()), Some(std::io::ErrorKind::ConnectionAborted));
}

#[test]
fn the_search_for_the_active_controller_does_not_wait_for_silent_ones() {
    let ((old, old_address), (_other, other_address)) = (silent(), silent());
    let (tell, fetches) = channel();
    let new = controller(move |(_, version, _)| {
        let _ = tell.send(());
        written(&records(0, Bytes::new()), version)
    });
    // The election takes a while. Until then the voter names the old leader.
    let (asked, named) = (Mutex::new(0), old_address.clone());
    let voter = controller(move |(_, version, _)| {
        *asked.lock() += 1;
        let answer = if *asked.lock() <= 3 { names(100, 1, &named) } else { names(101, 2, &new) };
        written(&answer, version)
    });
    let known = vec![old_address.clone(), other_address, voter];
    let controllers =
        Arc::new(Controllers::new(known, ClientSecurity::default(), &Shutdown::default()));
    controllers.learn(Leader { id: 100, epoch: 1, address: old_address });
    let log = metadata_fetcher(&controllers, channel().0);
    let thread = std::thread::spawn(|| log.run());
    fetches.recv_timeout(LONG).unwrap();
    controllers.end.set();
    assert_eq!(thread.join().unwrap(), Ok(()));
    old.set_nonblocking(true).unwrap();
    let connections = old.incoming().map_while(Result::ok).count();
    assert!(connections <= 1, "it was waited for {connections} times");
}

#[test]
fn controllers_of_another_cluster_end_the_broker() {
    let foreign = controller(|(_, version, _)| {
        let code = Code::InconsistentClusterId.code();
        written(&FetchResponse::default().with_error_code(code), version)
    });
    let controllers =
        Arc::new(Controllers::new(vec![foreign], ClientSecurity::default(), &Shutdown::default()));
    let log = metadata_fetcher(&controllers, channel().0);
    assert!(log.run().unwrap_err().0.contains("not those of the cluster c"));
}

fn registered(answers: &[Code]) -> Result<i64, Error> {
    let answers = Mutex::new(VecDeque::from_iter(answers.iter().map(|code| code.code())));
    let controllers = led_by(&controller(move |(_, version, _)| {
        let response = match answers.lock().pop_front() {
            Some(code) => BrokerRegistrationResponse::default().with_error_code(code),
            None => BrokerRegistrationResponse::default().with_broker_epoch(42),
        };
        written(&response, version)
    }));
    let membership =
        Membership { registration_timeout: Duration::from_secs(1), ..Membership::default() };
    register(
        &mut ControllerChannel::new(&controllers),
        &controllers,
        &node(),
        &membership,
        &Default::default(),
    )
}

#[test]
fn a_registration_waits_for_the_end_of_the_last_one_and_says_why_it_is_refused() {
    assert_eq!(registered(&[Code::DuplicateBrokerRegistration]).unwrap(), 42);
    for (answers, says) in [
        (&[Code::UnsupportedVersion][..], "downgrade --feature future.version=0"),
        (&[Code::InconsistentClusterId], "the cluster c"),
        (&[Code::DuplicateBrokerRegistration; 100], "node.id"),
    ] {
        let why = registered(answers).unwrap_err().to_string();
        assert!(why.contains(says), "{why}");
    }
}

#[test]
fn a_controller_that_is_too_old_gets_no_registration() {
    let mut old = api_versions();
    let mut apis = old.api_keys.iter_mut();
    apis.find(|api| api.api_key == ApiKey::BrokerHeartbeat as i16).unwrap().max_version = 1;
    let (tell, asked) = channel();
    let controllers = led_by(&controller_with(old, move |(key, version, _)| {
        tell.send(key).unwrap();
        written(&BrokerRegistrationResponse::default(), version)
    }));
    let (line, membership) = (&mut ControllerChannel::new(&controllers), Membership::default());
    let refused = register(line, &controllers, &node(), &membership, &Default::default());
    assert!(refused.unwrap_err().to_string().contains("4.3 or later"));
    assert_eq!(asked.try_recv().ok(), None);
}

/// The thread of heartbeats for a controller that gives these answers. `true`: all that the broker wants is granted.
fn heartbeats(
    answer: impl Fn(bool) -> BrokerHeartbeatResponse + Send + Sync + 'static,
) -> HeartbeatSender {
    let began = Instant::now();
    let controllers = led_by(&controller(move |(_, version, mut request)| {
        let request = BrokerHeartbeatRequest::decode(&mut request, version).unwrap();
        assert_eq!(request.cordoned_log_dirs, Some(vec![Uuid::from_u128(1000)]));
        assert_eq!((request.broker_epoch, request.current_metadata_offset), (42, -1));
        written(&answer(began.elapsed() > Duration::from_millis(100)), version)
    }));
    HeartbeatSender {
        lifecycle: Arc::new(Lifecycle::new()),
        line: ControllerChannel::new(&controllers),
        node: node(),
        broker_epoch: 42,
        applied: Applied::new(),
        cordons: vec![(node().directory, Arc::new(true.into()))],
        interval: Duration::from_secs(1),
        end: controllers.end.clone(),
    }
}

#[test]
fn heartbeats_bring_what_the_broker_wants_and_end_when_it_has_left() {
    let heartbeats = heartbeats(|granted| {
        let response = BrokerHeartbeatResponse::default().with_is_caught_up(granted);
        response.with_is_fenced(!granted).with_should_shut_down(granted)
    });
    let lifecycle = Arc::clone(&heartbeats.lifecycle);
    let thread = std::thread::spawn(|| heartbeats.run());
    assert!(!lifecycle.wait(Target::CatchUp, Duration::from_millis(1)));
    for wish in [Target::CatchUp, Target::Serve, Target::ControlledShutdown] {
        assert!(lifecycle.wait(wish, LONG), "{wish:?}");
    }
    assert_eq!(thread.join().unwrap(), Ok(()));
}

#[test]
fn a_broker_whose_id_another_one_has_taken_stops() {
    let stale = |_| {
        let code = Code::StaleBrokerEpoch.code();
        BrokerHeartbeatResponse::default().with_error_code(code)
    };
    let Fault(why) = heartbeats(stale).run().unwrap_err();
    assert!(why.contains("broker 3"), "{why}");
}

#[test]
fn a_controller_without_an_api_is_not_asked() {
    let address = controller(|_| unreachable!("it was asked"));
    let mut connection =
        Connection::open(&address, &ClientSecurity::default(), &Shutdown::default()).unwrap();
    let refused = connection.call(&DeleteTopicsRequest::default(), LONG).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::Unsupported);
}
