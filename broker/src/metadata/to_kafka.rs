//! The records by which a new cluster of Apache Kafka knows what a directory has (Kafka: `BootstrapMetadata`).

#![forbid(unsafe_code)]

use super::record::{of_quota, of_rule, of_setting, of_user, written};
use crate::configs::resource::{BROKER, GROUP, TOPIC};
use crate::configs::{self, OfGroups, Remembered};
use crate::runtime;
use crate::security::acls::Rule;
use crate::security::{Quotas, Users, is_former_spelling, rules_of};
use bytes::Bytes;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::{
    BrokerId, MetadataRecord, PartitionRecord, TopicName, TopicRecord,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

/// The broker that has the directory from now on.
#[derive(Clone, Copy, Debug)]
pub struct KafkaNode {
    /// `node.id` of its `meta.properties`.
    pub id: i32,
    /// `directory.id` of the same.
    pub directory: Uuid,
}

/// A partition of a topic that goes over.
#[derive(Clone, Copy, Debug)]
pub struct AdoptedPartition {
    /// Its number.
    pub number: u32,
    /// The last epoch in its log.
    pub leader_epoch: i32,
}

/// Values of records for a topic, its partitions and its settings, which have Kafka's names.
///
/// # Errors
/// If a text is longer than Kafka reads.
pub fn records_of_topic(
    node: KafkaNode,
    name: &str,
    id: Uuid,
    partitions: &[AdoptedPartition],
    settings: &BTreeMap<&'static str, String>,
) -> io::Result<Vec<Vec<u8>>> {
    let topic_name = TopicName(StrBytes::from_string(name.to_owned()));
    let topic = TopicRecord::default().with_name(topic_name).with_topic_id(id);
    let partitions = partitions.iter().map(|partition| {
        // Kafka elects the leader anew when the broker registers, with the next epoch.
        let record = PartitionRecord::default()
            .with_partition_id(partition.number.cast_signed())
            .with_topic_id(id)
            .with_replicas(vec![BrokerId(node.id)])
            .with_isr(vec![node.id])
            .with_leader(BrokerId(node.id))
            .with_leader_epoch(partition.leader_epoch)
            .with_partition_epoch(0)
            .with_directories(vec![node.directory]);
        written(record)
    });
    let settings = settings
        .iter()
        .map(|(setting, value)| written(of_setting(TOPIC, name, setting, Some(value))));
    std::iter::once(written(topic)).chain(partitions).chain(settings).collect()
}

/// Values of records for what a directory has beside topics: users, rules (ACLs), quotas, settings of groups, and dynamic settings of the broker.
///
/// # Errors
/// If one of their files cannot be read, or a text is longer than Kafka reads.
pub fn records_of_others(dir: &Path) -> io::Result<Vec<Vec<u8>>> {
    let mut records = Vec::new();
    for (name, credentials) in &*Users::open(dir)?.all()? {
        for (mechanism, credential) in credentials {
            records.push(written(of_user(name, *mechanism, credential))?);
        }
    }
    // Two spellings of a host are one rule, which Kafka takes only once.
    let rules: BTreeSet<_> = rules_of(dir)?.cached().iter().map(Rule::with_kafkas_host).collect();
    for who in rules.iter().filter_map(|rule| rule.principal.strip_prefix("User:")) {
        if is_former_spelling(who) {
            tracing::warn!(
                who,
                "Apache Kafka spells this name otherwise, so that a rule (ACL) for it will not hold there: `kafka-acls.sh` can add one"
            );
        }
    }
    for rule in &rules {
        records.push(written(of_rule(runtime::random_id(), rule))?);
    }
    for (entity, values) in Quotas::open(dir)?.all() {
        for (name, value) in values {
            records.push(written(of_quota(&entity, &name, value))?);
        }
    }
    for (group, values) in OfGroups::open(dir)?.all() {
        for (name, value) in values {
            records.push(written(of_setting(GROUP, &group, &name, Some(&value)))?);
        }
    }
    // The new cluster has one broker, whatever its id is.
    let Remembered { of_broker, of_all_brokers: mut changed, .. } = Remembered::read(dir)?;
    changed.extend(of_broker);
    for (name, value) in changed {
        records.push(written(of_setting(BROKER, "", &name, Some(&value)))?);
    }
    Ok(records)
}

/// Whether a record is of a type that the functions above begin with: `kafka-storage.sh format` puts none of them first.
#[must_use]
pub fn is_adopted(value: &[u8]) -> bool {
    use MetadataRecord as M;
    let record = MetadataRecord::decode(Bytes::copy_from_slice(value));
    matches!(
        record,
        Ok(M::Topic(_)
            | M::UserScramCredential(_)
            | M::AccessControlEntry(_)
            | M::ClientQuota(_)
            | M::Config(_))
    )
}

/// What is stored of a topic's settings, by Kafka's names.
#[must_use]
pub fn stored_settings(stored: &BTreeMap<String, String>) -> BTreeMap<&'static str, String> {
    configs::by_kafkas_names(stored)
}
