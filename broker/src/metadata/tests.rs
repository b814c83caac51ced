//! Records of Kafka's metadata, there and back.

#![forbid(unsafe_code)]

use super::cluster::Cluster;
use super::record::{of_quota, of_rule, of_setting, of_user, written};
use super::{AdoptedPartition, KafkaNode, Takeover, is_adopted, records_of_topic};
use crate::cluster::image::Policies;
use crate::configs::OfGroups;
use crate::configs::resource::{GROUP, TOPIC};
use crate::security::acls::Rule;
use crate::security::{Access, Credential, Entity, Mechanism, Operation, Principal, Security};
use crate::threads::Threads;
use crate::{Options, SecurityOptions};
use loglane::Uuid;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane_protocol::messages::{
    MetadataRecord, RemoveAccessControlEntryRecord, RemoveTopicRecord,
    RemoveUserScramCredentialRecord, TopicName, TopicRecord,
};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

fn text(text: &str) -> String {
    text.to_owned()
}

fn topic(name: &'static str, id: Uuid) -> MetadataRecord {
    TopicRecord::default().with_name(TopicName(name.into())).with_topic_id(id).into()
}

fn setting(topic: &str, name: &str, value: Option<&str>) -> MetadataRecord {
    of_setting(TOPIC, topic, name, value).into()
}

fn user(name: &str, mechanism: Mechanism) -> MetadataRecord {
    let (salt, stored_key, server_key) = (vec![1], vec![2; 64], vec![3; 64]);
    let credential = Credential { iterations: 4096, salt, stored_key, server_key };
    of_user(name, mechanism, &credential).into()
}

fn user_removed(name: &'static str, mechanism: i8) -> MetadataRecord {
    let record = RemoveUserScramCredentialRecord::default().with_name(name.into());
    record.with_mechanism(mechanism).into()
}

fn rule(principal: &str) -> Rule {
    Rule {
        resource_type: 2,
        resource_name: text("orders"),
        pattern_type: 3,
        principal: text(principal),
        host: text("*"),
        operation: 3,
        permission: 3,
    }
}

fn quota(name: &str, value: f64) -> MetadataRecord {
    let entity = Entity::from([(text("user"), Some(text("alice"))), (text("client-id"), None)]);
    of_quota(&entity, name, value).into()
}

fn without(quota: MetadataRecord) -> MetadataRecord {
    match quota {
        MetadataRecord::ClientQuota(quota) => quota.with_remove(true).into(),
        other => other,
    }
}

/// A file of the metadata log, one batch for each record.
fn write(path: &Path, base: i64, records: &[MetadataRecord]) {
    let mut file = Vec::new();
    for (offset, record) in (base..).zip(records) {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(0, None, Some(&written(record.clone()).unwrap()), &[]).unwrap();
        let mut batch = batch.build().unwrap();
        stamp(&mut batch, offset, 1);
        file.extend(batch);
    }
    std::fs::write(path, file).unwrap();
}

#[test]
fn records_are_those_of_kafka() {
    // 1, the type and the version, then the fields and the number of tagged ones.
    let id = Uuid::from_bytes([7; 16]);
    let bytes = written(setting("orders", "segment.ms", Some("5"))).unwrap();
    assert_eq!(bytes, b"\x01\x04\x00\x02\x07orders\x0bsegment.ms\x025\x00");
    let node = KafkaNode { id: 1, directory: id };
    let partition = AdoptedPartition { number: 0, leader_epoch: 3 };
    let topic = records_of_topic(node, "orders", id, &[partition], &BTreeMap::new()).unwrap();
    assert_eq!(topic.iter().map(|record| is_adopted(record)).collect::<Vec<_>>(), [true, false]);
    let one = [0, 0, 0, 1];
    let partition = [
        &[1, 3, 1][..],
        &[0; 4],
        id.as_bytes(),
        &[2],
        &one,
        &[2],
        &one,
        &[1, 1],
        &one,
        &[0, 0, 0, 3, 0, 0, 0, 0, 2],
        id.as_bytes(),
        &[0],
    ];
    assert_eq!(topic[1], partition.concat());
}

#[test]
fn a_log_goes_on_where_its_last_snapshot_ends() {
    let dir = tempfile::tempdir().unwrap();
    assert!(!Cluster::read(dir.path()).unwrap().has_run(), "no Kafka was here");
    let log = dir.path().join("__cluster_metadata-0");
    std::fs::create_dir(&log).unwrap();
    assert!(!Cluster::read(dir.path()).unwrap().has_run(), "it was formatted, and never ran");
    let (orders, old) = (Uuid::from_bytes([7; 16]), Uuid::from_bytes([8; 16]));
    let before = [
        topic("orders", orders),
        topic("old", old),
        setting("orders", "retention.ms", Some("1")),
        setting("orders", "segment.ms", Some("5")),
        setting("old", "segment.ms", Some("5")),
        user("alice", Mechanism::ScramSha256),
        user("alice", Mechanism::ScramSha512),
        user("bob", Mechanism::ScramSha512),
        of_rule(old, &rule("User:bob")).into(),
        of_rule(orders, &rule("User:alice")).into(),
        quota("producer_byte_rate", 1.0),
        quota("consumer_byte_rate", 1.0),
    ];
    write(&log.join("00000000000000000100-0000000001.checkpoint"), 0, &before);
    write(
        &log.join("00000000000000000050-0000000001.checkpoint"),
        0,
        &[user("eve", Mechanism::ScramSha256)],
    );
    let after = [
        // It is in the snapshot.
        user("eve", Mechanism::ScramSha256),
        setting("orders", "retention.ms", Some("2")),
        setting("orders", "segment.ms", None),
        RemoveTopicRecord::default().with_topic_id(old).into(),
        user_removed("alice", 1),
        user_removed("bob", 2),
        RemoveAccessControlEntryRecord::default().with_id(old).into(),
        quota("producer_byte_rate", 2.0),
        without(quota("consumer_byte_rate", 1.0)),
    ];
    write(&log.join("00000000000000000099.log"), 99, &after);
    let cluster = Cluster::read(dir.path()).unwrap();
    assert_eq!(cluster.end, 108);
    let topics = cluster.image().topics.all().map(|topic| (topic.id, topic.name.as_str()));
    assert_eq!(topics.collect::<Vec<_>>(), [(orders, "orders")]);
    let settings = BTreeMap::from([(text("retention.ms"), text("2"))]);
    let policies = &cluster.image().policies;
    assert_eq!(policies.settings, BTreeMap::from([((TOPIC, text("orders")), settings)]));
    let users = policies.users.iter().map(|(name, user)| (name.as_str(), user.len()));
    assert_eq!(users.collect::<Vec<_>>(), [("alice", 1)]);
    assert_eq!(policies.rules, BTreeMap::from([(orders, rule("User:alice"))]));
    let quotas: Vec<_> = policies.quotas.values().flatten().collect();
    assert_eq!(quotas, [(&text("producer_byte_rate"), &2.0)]);
}

#[test]
fn a_transaction_that_kafka_has_not_ended_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("__cluster_metadata-0");
    std::fs::create_dir(&log).unwrap();
    let records = [
        topic("orders", Uuid::from_bytes([7; 16])),
        loglane_protocol::messages::BeginTransactionRecord::default().into(),
        setting("orders", "retention.ms", Some("1")),
    ];
    write(&log.join("00000000000000000000.log"), 0, &records);
    let cluster = Cluster::read(dir.path()).unwrap();
    assert!(cluster.image().policies.of_topic("orders").is_empty());
}

/// In a member of a cluster the records of its controllers decide who may do what.
#[test]
fn policies_take_effect() {
    let mut options = SecurityOptions::default();
    options.authorize = true;
    let security = Security::new(None, &options, Vec::new(), &Threads::new(|_| {})).unwrap();
    let (groups, host) = (OfGroups::open(None).unwrap(), Arc::from("127.0.0.1"));
    let may_read = |who: &str| {
        let user = Arc::new(Principal::new(who));
        let access = Access::new(security.authorizer.as_ref(), Some(&user), &host);
        access.topic(Operation::Read, "orders").is_ok()
    };
    let mut policies = Policies::default();
    let id = Uuid::from_bytes([7; 16]);
    let of_group = of_setting(GROUP, "g", "consumer.session.timeout.ms", Some("9"));
    for record in [
        of_rule(id, &rule("User:alice")).into(),
        user("alice", Mechanism::ScramSha256),
        quota("producer_byte_rate", 1.0),
        of_group.into(),
    ] {
        policies.apply(&record).unwrap();
    }
    assert!(!may_read("alice"), "nothing was told yet");
    policies.take_effect(&security, &groups);
    assert_eq!((may_read("alice"), may_read("bob")), (true, false));
    assert_eq!(security.users.names().unwrap(), ["alice"]);
    assert_eq!((security.quotas.all().len(), groups.all().len()), (1, 1));
    let removed = RemoveAccessControlEntryRecord::default().with_id(id);
    policies.apply(&removed.into()).unwrap();
    policies.take_effect(&security, &groups);
    assert!(!may_read("alice"));
    security.logins.end();
}

/// A later Kafka may have types and versions that are not known here. They stop the start only where they may say something about the
/// directory.
#[test]
fn records_that_are_not_known_are_passed_by_if_they_are_about_something_else() {
    let mut cluster = Cluster::default();
    for (value, is_passed_by) in
        [(&[1, 100, 0, 9][..], true), (&[1, 0, 99, 9], true), (&[1, 4, 99, 0], false), (&[], false)]
    {
        assert_eq!(cluster.apply(value).is_ok(), is_passed_by, "{value:?}");
    }
}

/// The snapshot is what `kafka-storage.sh format --initial-controllers` of Kafka 4.4.0 writes for three nodes.
#[test]
fn a_directory_that_was_formatted_for_three_voters_is_refused_in_place_of_a_controller() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("__cluster_metadata-0");
    std::fs::create_dir(&log).unwrap();
    let snapshot = include_bytes!("../../tests/kafka/three-voters.checkpoint");
    std::fs::write(log.join("00000000000000000000-0000000000.checkpoint"), snapshot).unwrap();
    let mut options = Options::new(dir.path());
    assert!(Takeover::read(&options).is_ok(), "without roles the user wants a single broker");
    options.replaces_controller = true;
    let why = Takeover::read(&options).err().unwrap().to_string();
    assert!(why.contains("3 voters"), "{why}");
}
