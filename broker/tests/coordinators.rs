//! The coordinators of a member of a cluster, beside a scripted controller and a follower that never fetches.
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
mod scripted;

use client::{Client, text, until};
use loglane::Uuid;
use loglane_broker::Server;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::*;
use producer::Producer;
use scripted::{BROKER, Controller};
use std::sync::Arc;
use tempfile::TempDir;

const OFFSETS: (&str, Uuid) = ("__consumer_offsets", Uuid::from_u128(201));
const TRANSACTIONS: (&str, Uuid) = ("__transaction_state", Uuid::from_u128(202));

struct Cluster {
    server: Server,
    controller: Arc<Controller>,
    _dir: TempDir,
}

impl Cluster {
    fn start() -> Cluster {
        let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
        for (name, id) in [OFFSETS, TRANSACTIONS, ("t", Uuid::from_u128(203))] {
            controller.state().add_topic(name, id);
        }
        let server = Server::start(controller.options(dir.path())).unwrap();
        Cluster { server, controller, _dir: dir }
    }

    /// Changes the ISR of a topic, and elects a leader if one is given. Returns when the replica has its new role.
    fn change(&self, (_, id): (&str, Uuid), isr: &[i32], leader: Option<i32>) {
        self.controller.state().change(id, isr, leader);
        // The broker applies the metadata in order. It has applied a change when it leads a topic of a later round.
        for _ in 0..2 {
            let id = Uuid::new_v4();
            let name = id.to_string().leak();
            self.controller.state().add_topic(name, id);
            let mut client = Client::new(&self.server);
            let request = client::produce(name, client::batch(&["v"]));
            until("the broker leads", || client::produced(&client.call(&request, 9)).0 == 0);
        }
    }
}

/// The broker stays fenced for a while after a client has asked it. The answer has to come from a broker that serves.
#[test]
fn no_client_is_answered_before_the_broker_is_unfenced() {
    let (dir, controller) = (tempfile::tempdir().unwrap(), Controller::start());
    controller.state().add_topic("t", Uuid::from_u128(203));
    controller.state().fenced_heartbeats = usize::MAX;
    let options = controller.options(dir.path());
    let starting = std::thread::spawn(|| Server::start(options).unwrap());
    until("the broker asks to be unfenced", || controller.state().fenced_heartbeats < usize::MAX);
    let mut client = Client::connect(([127, 0, 0, 1], controller.state().port.unwrap()).into());
    let topic = MetadataRequestTopic::default().with_name(Some(text("t").into()));
    client.send(&MetadataRequest::default().with_topics(Some(vec![topic])), 12);
    controller.state().fenced_heartbeats = 20;
    let told = client.receive::<MetadataRequest>(12);
    assert_eq!((told.brokers.len(), told.topics[0].partitions[0].leader_id.0), (1, BROKER));
    starting.join().unwrap().stop().unwrap();
}

/// The follower is taken off the partition while a request waits for it, which begins a new leader epoch.
#[test]
fn a_producer_that_waits_while_its_coordinator_resigns_is_told_to_ask_again() {
    let cluster = Cluster::start();
    let [mut client, mut other] = [(); 2].map(|()| Client::new(&cluster.server));
    let mut producer = Producer::new(&mut client, "p", 60_000);
    cluster.change(TRANSACTIONS, &[BROKER, 2], None);
    let code = std::thread::scope(|scope| {
        let adding = scope.spawn(|| producer.add(&mut client, "t", 3));
        until("the request waits", || producer.state(&mut other) == "Ongoing");
        cluster.change(TRANSACTIONS, &[BROKER], Some(BROKER));
        adding.join().unwrap()
    });
    // On a busy machine the request has waited too long before the election.
    let again = [Code::NotCoordinator, Code::CoordinatorNotAvailable].map(|code| code.code());
    assert!(again.contains(&code), "{code}");
    assert_eq!((producer.add(&mut client, "t", 3), producer.end(&mut client, true, 3)), (0, 0));
}

/// The next leader may find a decision that the ISR has not copied in time, so the coordinator must not go back on it.
#[test]
fn a_decision_that_is_in_the_log_holds_though_its_request_has_timed_out() {
    let cluster = Cluster::start();
    let mut client = Client::new(&cluster.server);
    let mut producer = Producer::new(&mut client, "p", 600_000);
    assert_eq!(producer.add(&mut client, "t", 3), 0);
    cluster.change(TRANSACTIONS, &[BROKER, 2], None);
    assert_eq!(producer.end(&mut client, true, 3), Code::CoordinatorNotAvailable.code());
    assert_eq!(producer.state(&mut client), "PrepareCommit");
    cluster.change(TRANSACTIONS, &[BROKER], None);
    until("the transaction ends", || producer.state(&mut client) == "CompleteCommit");
}

/// A member waits for the first rebalance of its group when another broker is elected.
#[test]
fn a_member_that_waits_while_its_coordinator_resigns_is_sent_to_the_next_one() {
    let cluster = Cluster::start();
    let [mut client, mut other] = [(); 2].map(|()| Client::new(&cluster.server));
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(text("g").into())
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000);
    // The second member waits until the first one joins again.
    assert_eq!(other.call(&join, 3).error_code, 0);
    client.send(&join, 3);
    let describe = DescribeGroupsRequest::default().with_groups(vec![text("g").into()]);
    until("the member waits", || other.call(&describe, 5).groups[0].members.len() == 2);
    cluster.change(OFFSETS, &[2], Some(2));
    assert_eq!(client.receive::<JoinGroupRequest>(3).error_code, Code::NotCoordinator.code());
}
