//! Who may talk to a broker: clients log in as Kafka's do, and whoever does not is cut off and holds up nobody.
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
mod tls;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use client::{Client, batch, produce, produced, text};
use loglane_broker::{ClientCertificate, Mechanism, Options, Server, Users};
use loglane_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use loglane_protocol::messages::create_acls_request::AclCreation;
use loglane_protocol::messages::delete_acls_request::DeleteAclsFilter;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::{
    AlterClientQuotasRequest, ApiVersionsRequest, CreateAclsRequest, DeleteAclsRequest,
    DescribeClientQuotasRequest, DescribeGroupsRequest, FetchRequest, HeartbeatRequest,
    MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    TopicName,
};
use ring::{digest, hmac, pbkdf2};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};
use tls::{Encrypted, certificate};

const SASL_AUTHENTICATION_FAILED: i16 = 58;
const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
const ILLEGAL_SASL_STATE: i16 = 34;

fn start(dir: &Path, set: impl FnOnce(&mut Options)) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.security.sasl = true;
    options.security.mechanisms =
        [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512].into();
    set(&mut options);
    Server::start(options).unwrap()
}

fn choose(client: &mut Client, mechanism: &str) {
    let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
    let response = client.call(&request, 1);
    assert_eq!(response.error_code, 0);
    assert_eq!(response.mechanisms.len(), 3);
}

fn say(client: &mut Client, token: impl Into<Bytes>, version: i16) -> SaslAuthenticateResponse {
    client.call(&SaslAuthenticateRequest::default().with_auth_bytes(token.into()), version)
}

/// What a client answers to a challenge (RFC 5802, section 3).
fn proof(sha512: bool, password: &str, first: &str, challenge: &[u8]) -> String {
    let challenge = std::str::from_utf8(challenge).unwrap();
    let parts: Vec<&str> = challenge.split(',').map(|part| &part[2..]).collect();
    let (derive, sign, hash) = match sha512 {
        true => (pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512, &digest::SHA512),
        false => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256, &digest::SHA256),
    };
    let mut salted = vec![0; hash.output_len()];
    let salt = BASE64_STANDARD.decode(parts[1]).unwrap();
    pbkdf2::derive(derive, parts[2].parse().unwrap(), &salt, password.as_bytes(), &mut salted);
    let client_key = hmac::sign(&hmac::Key::new(sign, &salted), b"Client Key");
    let stored_key = digest::digest(hash, client_key.as_ref());
    let last = format!("c=biws,r={}", parts[0]);
    let messages = format!("{first},{challenge},{last}");
    let signature = hmac::sign(&hmac::Key::new(sign, stored_key.as_ref()), messages.as_bytes());
    let both = client_key.as_ref().iter().zip(signature.as_ref());
    let proof: Vec<u8> = both.map(|(a, b)| a ^ b).collect();
    format!("{last},p={}", BASE64_STANDARD.encode(proof))
}

fn is_served(client: &mut Client) -> bool {
    client.call(&MetadataRequest::default(), 12).brokers.len() == 1
}

#[test]
fn clients_log_in_by_each_mechanism_and_a_wrong_password_ends_the_connection() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |_| {});
    // Made while the broker runs, as by `loglane users add`.
    assert!(Users::open(dir.path()).unwrap().set("al=ice", "secret,ü").unwrap());
    for (mechanism, sha512) in [("SCRAM-SHA-256", false), ("SCRAM-SHA-512", true)] {
        for (password, is_right) in [("secret,ü", true), ("Secret,ü", false)] {
            let mut client = Client::new(&server);
            assert!(client.call(&ApiVersionsRequest::default(), 0).api_keys.len() > 30);
            choose(&mut client, mechanism);
            let first = "n=al=3Dice,r=nonce";
            let challenge = say(&mut client, format!("n,,{first}"), 2);
            assert_eq!(challenge.error_code, 0, "{:?}", challenge.error_message);
            let last = proof(sha512, password, first, &challenge.auth_bytes);
            let ended = say(&mut client, last, 1);
            assert_eq!(ended.error_code, if is_right { 0 } else { SASL_AUTHENTICATION_FAILED });
            match is_right {
                true => assert!(ended.auth_bytes.starts_with(b"v=") && is_served(&mut client)),
                false => assert!(client.is_ended()),
            }
        }
    }
    for (token, code) in [
        ("\0al=ice\0secret,ü", 0),
        ("al=ice\0al=ice\0secret,ü", 0),
        ("bob\0al=ice\0secret,ü", SASL_AUTHENTICATION_FAILED),
        ("\0al=ice\0secret", SASL_AUTHENTICATION_FAILED),
        ("\0bob\0secret", SASL_AUTHENTICATION_FAILED),
        ("nonsense", SASL_AUTHENTICATION_FAILED),
    ] {
        let mut client = Client::new(&server);
        choose(&mut client, "PLAIN");
        assert_eq!(say(&mut client, token, 0).error_code, code, "{token}");
        assert!(if code == 0 { is_served(&mut client) } else { client.is_ended() });
    }
    server.stop().unwrap();
}

#[test]
fn messages_without_a_header_follow_the_first_version_of_the_handshake() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |_| {});
    Users::open(dir.path()).unwrap().set("alice", "secret").unwrap();
    for (token, is_right) in [(&b"\0alice\0secret"[..], true), (b"\0alice\0public", false)] {
        let mut client = Client::new(&server);
        let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(client.call(&handshake, 0).error_code, 0);
        let size = u32::try_from(token.len()).unwrap().to_be_bytes();
        client.socket.write_all(&[&size, token].concat()).unwrap();
        match is_right {
            true => assert!(client.receive_bytes().is_empty() && is_served(&mut client)),
            false => assert!(client.is_ended()),
        }
    }
    server.stop().unwrap();
}

#[test]
fn nothing_is_served_before_a_login() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |_| {});
    let mut client = Client::new(&server);
    client.send(&MetadataRequest::default(), 12);
    assert!(client.is_ended(), "without a login");
    let mut client = Client::new(&server);
    choose(&mut client, "PLAIN");
    client.send(&MetadataRequest::default(), 12);
    assert!(client.is_ended(), "during a login");
    let mut client = Client::new(&server);
    let unknown = SaslHandshakeRequest::default().with_mechanism(text("GSSAPI"));
    assert_eq!(client.call(&unknown, 1).error_code, UNSUPPORTED_SASL_MECHANISM);
    assert!(client.is_ended());
    // Memory is for those who have logged in.
    let mut client = Client::new(&server);
    client.socket.write_all(&(1_u32 << 20).to_be_bytes()).unwrap();
    assert!(client.is_ended());
    server.stop().unwrap();
    // Without SASL there is nothing to choose.
    let server = start(dir.path(), |options| options.security.sasl = false);
    let mut client = Client::new(&server);
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    assert_eq!(client.call(&handshake, 1).error_code, ILLEGAL_SASL_STATE);
    assert_eq!(say(&mut client, "\0a\0b", 2).error_code, ILLEGAL_SASL_STATE);
    assert!(is_served(&mut client));
    server.stop().unwrap();
}

fn connect(server: &Server, has_certificate: bool) -> Encrypted {
    tls::connect(server.address(), has_certificate.then_some("client.pem"))
}

fn with_tls(options: &mut Options, asks: ClientCertificate) {
    options.security.sasl = false;
    options.security.tls = true;
    options.security.tls_certificate = Some(certificate("server.pem"));
    options.security.tls_client_ca = Some(certificate("ca.pem"));
    options.security.tls_client_certificate = asks;
}

fn start_with_tls(dir: &Path, asks: ClientCertificate) -> Server {
    start(dir, |options| with_tls(options, asks))
}

#[test]
fn records_of_any_size_come_back_through_tls_as_they_were() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_tls(dir.path(), ClientCertificate::None);
    let mut client = connect(&server, false);
    client.make_topic("t");
    let mut batches = Vec::new();
    for size in [1, 40_000, 1_000_000, 1_000_000] {
        let value: String = (0..size).map(|at| char::from(b'a' + (at % 23) as u8)).collect();
        let batch = batch(&[&value]);
        assert_eq!(produced(&client.call(&produce("t", batch.clone()), 9)).0, 0);
        batches.push(batch);
    }
    let partition = FetchPartition::default().with_partition_max_bytes(i32::MAX);
    let topic = FetchTopic::default().with_topic(TopicName(text("t")));
    let topic = topic.with_partitions(vec![partition]);
    let request = FetchRequest::default().with_max_bytes(i32::MAX).with_topics(vec![topic]);
    let response = client.call(&request, 11);
    let records = response.responses[0].partitions[0].records.clone().unwrap();
    assert_eq!(records.len(), batches.iter().map(Bytes::len).sum::<usize>());
    let mut at = 0;
    for batch in batches {
        // Behind offset and leader epoch, which the broker sets.
        assert_eq!(records[at + 16..at + batch.len()], batch[16..]);
        at += batch.len();
    }
    server.stop().unwrap();
}

#[test]
fn whoever_speaks_something_else_is_cut_off_and_the_others_are_served() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_tls(dir.path(), ClientCertificate::Required);
    // It says nothing.
    let silent = Client::new(&server);
    let mut plain = Client::new(&server);
    plain.send(&MetadataRequest::default(), 12);
    let mut rest = Vec::new();
    // What comes before the end is the alert of TLS.
    let end = plain.socket.read_to_end(&mut rest);
    let is_reset = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionReset;
    assert!(rest.len() < 10 && end.as_ref().err().is_none_or(is_reset), "{end:?}");
    let mut unknown = connect(&server, false);
    let handshake =
        unknown.socket.write_all(&[0, 0, 0, 1, 0]).and_then(|()| unknown.socket.flush());
    assert!(handshake.is_err() || unknown.is_ended());
    let mut known = connect(&server, true);
    assert_eq!(known.call(&MetadataRequest::default(), 12).brokers.len(), 1);
    drop(silent);
    server.stop().unwrap();
    // And the other way round.
    let server = start(dir.path(), |options| options.security.sasl = false);
    let mut client = connect(&server, false);
    assert!(client.socket.write_all(b"x").and_then(|()| client.socket.flush()).is_err());
    server.stop().unwrap();
}

#[test]
fn a_broker_does_not_start_with_a_certificate_that_it_cannot_use() {
    let dir = tempfile::tempdir().unwrap();
    for (file, says) in
        [("ca.pem", "private key"), ("none.pem", "none.pem"), ("../security.rs", "no certificate")]
    {
        let mut options = Options::new(dir.path());
        options.listen.set_port(0);
        options.security.tls = true;
        options.security.tls_certificate = Some(certificate(file));
        let error = Server::start(options).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains(says), "{file}: {error}");
    }
}

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const READ: i8 = 3;
const WRITE: i8 = 4;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;

fn logged_in(server: &Server, user: &str) -> Client {
    let mut client = Client::new(server);
    choose(&mut client, "PLAIN");
    assert_eq!(say(&mut client, format!("\0{user}\0secret"), 2).error_code, 0);
    client
}

/// Allows a user something.
fn allow<S: Read + Write>(
    admin: &mut Client<S>,
    user: &str,
    operation: i8,
    kind: i8,
    name: &str,
    pattern: i8,
) -> i16 {
    let rule = AclCreation::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_resource_pattern_type(pattern)
        .with_principal(text(&format!("User:{user}")))
        .with_host(text("*"))
        .with_operation(operation)
        .with_permission_type(3);
    let response = admin.call(&CreateAclsRequest::default().with_creations(vec![rule]), 2);
    response.results[0].error_code
}

fn names(client: &mut Client) -> Vec<String> {
    let topics = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    topics.iter().filter_map(|topic| Some(topic.name.as_ref()?.to_string())).collect()
}

#[test]
fn who_may_do_what_is_up_to_rules_that_outlive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let users = Users::open(dir.path()).unwrap();
    ["admin", "alice"].iter().for_each(|name| assert!(users.set(name, "secret").unwrap()));
    let with_rules = |options: &mut Options| {
        options.security.authorize = true;
        options.security.super_users = ["User:admin".to_owned()].into();
    };
    let server = start(dir.path(), with_rules);
    let (mut admin, mut alice) = (logged_in(&server, "admin"), logged_in(&server, "alice"));
    ["orders", "secrets"].iter().for_each(|name| admin.make_topic(name));
    let write = |client: &mut Client, topic: &str| {
        produced(&client.call(&produce(topic, batch(&["a"])), 9)).0
    };
    let join = |client: &mut Client| {
        let request = HeartbeatRequest::default().with_group_id(text("group").into());
        client.call(&request, 4).error_code
    };
    assert_eq!((write(&mut alice, "orders"), write(&mut alice, "none")), (29, 29));
    assert_eq!((names(&mut alice), join(&mut alice)), (vec![], 30));
    assert_eq!(allow(&mut alice, "alice", WRITE, TOPIC, "orders", LITERAL), 31);
    assert_eq!(allow(&mut admin, "alice", WRITE, TOPIC, "ord", PREFIXED), 0);
    assert_eq!(allow(&mut admin, "alice", READ, GROUP, "group", LITERAL), 0);
    assert_eq!((write(&mut alice, "orders"), write(&mut alice, "secrets")), (0, 29));
    // It is in the group's own hands now.
    assert!(![0, 30].contains(&join(&mut alice)));
    drop((admin, alice));
    server.stop().unwrap();

    let server = start(dir.path(), with_rules);
    let (mut admin, mut alice) = (logged_in(&server, "admin"), logged_in(&server, "alice"));
    assert_eq!(names(&mut alice), ["orders"]);
    assert!(names(&mut admin).contains(&"secrets".to_owned()));
    // A session of fetches ends with the rule that allowed it.
    assert_eq!(allow(&mut admin, "alice", READ, TOPIC, "secrets", LITERAL), 0);
    let topic = FetchTopic::default().with_topic(TopicName(text("secrets")));
    let topics = vec![topic.with_partitions(vec![FetchPartition::default()])];
    let request = FetchRequest::default().with_max_bytes(1000).with_session_epoch(0);
    let first = alice.call(&request.clone().with_topics(topics), 11);
    assert_eq!(first.responses[0].partitions[0].error_code, 0);
    let all = DeleteAclsFilter::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    let deleted = admin.call(&DeleteAclsRequest::default().with_filters(vec![all]), 2);
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 2);
    let next = request.with_session_id(first.session_id).with_session_epoch(1);
    let next = alice.call(&next, 11);
    assert_eq!(next.responses[0].partitions[0].error_code, 29);
    assert_eq!(write(&mut alice, "orders"), 29);
    server.stop().unwrap();
}

/// What a client may do, as bits: with the cluster, the topic `orders`, and the group `group`.
fn rights(client: &mut Client) -> (i32, i32, i32) {
    let request = MetadataRequest::default()
        .with_include_cluster_authorized_operations(true)
        .with_include_topic_authorized_operations(true);
    let cluster = client.call(&request.with_topics(None), 10);
    let groups = vec![text("group").into()];
    let request = DescribeGroupsRequest::default().with_groups(groups);
    let group = client.call(&request.with_include_authorized_operations(true), 5);
    (
        cluster.cluster_authorized_operations,
        cluster.topics[0].topic_authorized_operations,
        group.groups[0].authorized_operations,
    )
}

#[test]
fn clients_that_ask_learn_what_they_may_do() {
    let dir = tempfile::tempdir().unwrap();
    let users = Users::open(dir.path()).unwrap();
    ["admin", "alice"].iter().for_each(|name| assert!(users.set(name, "secret").unwrap()));
    let server = start(dir.path(), |options| {
        options.security.authorize = true;
        options.security.super_users = ["User:admin".to_owned()].into();
    });
    let (mut admin, mut alice) = (logged_in(&server, "admin"), logged_in(&server, "alice"));
    admin.make_topic("orders");
    assert_eq!(rights(&mut admin), (0b1_1111_1010_0000, 0b1101_1111_1000, 0b1101_0100_1000));
    assert_eq!(allow(&mut admin, "alice", WRITE, TOPIC, "orders", LITERAL), 0);
    assert_eq!(allow(&mut admin, "alice", READ, GROUP, "group", LITERAL), 0);
    // Who may write or read may describe as well.
    let describe = 1 << 8;
    assert_eq!(rights(&mut alice), (0, describe | 1 << WRITE, describe | 1 << READ));
    // Who does not ask is told that.
    let unasked = alice.call(&MetadataRequest::default().with_topics(None), 10);
    assert_eq!(unasked.cluster_authorized_operations, i32::MIN);
    assert_eq!(unasked.topics[0].topic_authorized_operations, i32::MIN);
    server.stop().unwrap();
}

#[test]
fn a_certificate_is_a_name_that_rules_are_about() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| {
        with_tls(options, ClientCertificate::Requested);
        options.security.authorize = true;
        // Who shows no certificate.
        options.security.super_users = ["User:ANONYMOUS".to_owned()].into();
    });
    let (mut nobody, mut alice) = (connect(&server, false), connect(&server, true));
    nobody.make_topic("t");
    let mut write = || produced(&alice.call(&produce("t", batch(&["a"])), 9)).0;
    assert_eq!(write(), 29);
    assert_eq!(allow(&mut nobody, "CN=alice,O=Example", WRITE, TOPIC, "t", LITERAL), 0);
    assert_eq!(write(), 0);
    server.stop().unwrap();
}

/// Gives clients that call themselves `test` so many bytes a second.
fn limit(client: &mut Client, name: &str, rate: f64) {
    let entity = EntityData::default().with_entity_type(text("client-id"));
    let entity = entity.with_entity_name(Some(text("test")));
    let op = OpData::default().with_key(text(name)).with_value(rate);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![op]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(client.call(&request, 1).entries[0].error_code, 0);
}

#[test]
fn who_reads_faster_than_the_quota_gets_less_at_a_time_and_waits() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| options.security.sasl = false);
    let mut client = Client::new(&server);
    client.make_topic("t");
    for _ in 0..30 {
        let records = batch(&["x".repeat(1000).as_str()]);
        assert_eq!(produced(&client.call(&produce("t", records), 9)).0, 0);
    }
    limit(&mut client, "consumer_byte_rate", 1000.0);
    let mut fetch = |offset| {
        let partition = FetchPartition::default().with_fetch_offset(offset);
        let topic = FetchTopic::default().with_topic(TopicName(text("t")));
        let topic = topic.with_partitions(vec![partition.with_partition_max_bytes(i32::MAX)]);
        let request = FetchRequest::default().with_max_bytes(i32::MAX).with_topics(vec![topic]);
        let response = client.call(&request, 11);
        let records = response.responses[0].partitions[0].records.as_ref().map_or(0, Bytes::len);
        (records, response.throttle_time_ms)
    };
    // Ten seconds are free: so much comes at once, though there is three times as much.
    let (first, throttle_ms) = fetch(0);
    assert!((8_000..=10_000).contains(&first) && throttle_ms < 1000, "{first}, {throttle_ms}");
    let (_, throttle_ms) = fetch(9);
    assert!((5_000..=10_000).contains(&throttle_ms), "{throttle_ms}");
}

#[test]
fn who_sends_faster_than_the_quota_is_told_so_and_waits() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), |options| options.security.sasl = false);
    let (mut client, mut other) = (Client::new(&server), Client::new(&server));
    client.make_topic("t");
    limit(&mut client, "producer_byte_rate", 1000.0);
    let described = client.call(&DescribeClientQuotasRequest::default(), 1).entries.unwrap();
    assert_eq!(described[0].values[0].value.to_string(), "1000");
    // Ten seconds are free, and one and a half more are not.
    let records = batch(&["x".repeat(11_500).as_str()]);
    let started = Instant::now();
    let response = client.call(&produce("t", records), 9);
    assert!((1400..2000).contains(&response.throttle_time_ms), "{}", response.throttle_time_ms);
    client.send(&MetadataRequest::default(), 12);
    assert!(is_served(&mut other), "others do not wait");
    client.receive::<MetadataRequest>(12);
    assert!(started.elapsed() >= Duration::from_millis(1400));
    server.stop().unwrap();
}
