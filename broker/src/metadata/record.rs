//! Writes users, ACLs, quotas and settings as records of Kafka's metadata log (Kafka: `MetadataRecordSerde`).

#![forbid(unsafe_code)]

use crate::security::acls::Rule;
use crate::security::{Credential, Entity, Mechanism};
use bytes::BytesMut;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::client_quota_record::EntityData;
use loglane_protocol::messages::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, MetadataRecord,
    UserScramCredentialRecord,
};
use std::io;

/// A record's value, as it stands in the log.
pub(super) fn written(record: impl Into<MetadataRecord>) -> io::Result<Vec<u8>> {
    let record = record.into();
    // Since version 1 a partition has directories.
    let version = i16::from(matches!(record, MetadataRecord::Partition(_)));
    let mut value = BytesMut::new();
    record.encode(&mut value, version).map_err(io::Error::other)?;
    Ok(value.into())
}

pub(super) fn of_setting(of: i8, resource: &str, name: &str, value: Option<&str>) -> ConfigRecord {
    ConfigRecord::default()
        .with_resource_type(of)
        .with_resource_name(text(resource))
        .with_name(text(name))
        .with_value(value.map(text))
}

pub(super) fn of_user(
    name: &str,
    mechanism: Mechanism,
    credential: &Credential,
) -> UserScramCredentialRecord {
    UserScramCredentialRecord::default()
        .with_name(text(name))
        .with_mechanism(if mechanism == Mechanism::ScramSha512 { 2 } else { 1 })
        .with_salt(credential.salt.clone().into())
        .with_stored_key(credential.stored_key.clone().into())
        .with_server_key(credential.server_key.clone().into())
        .with_iterations(credential.iterations.cast_signed())
}

pub(super) fn of_rule(id: Uuid, rule: &Rule) -> AccessControlEntryRecord {
    AccessControlEntryRecord::default()
        .with_id(id)
        .with_resource_type(rule.resource_type)
        .with_resource_name(text(&rule.resource_name))
        .with_pattern_type(rule.pattern_type)
        .with_principal(text(&rule.principal))
        .with_host(text(&rule.host))
        .with_operation(rule.operation)
        .with_permission_type(rule.permission)
}

pub(super) fn of_quota(entity: &Entity, name: &str, value: f64) -> ClientQuotaRecord {
    let entity = entity.iter().map(|(kind, name)| {
        let entity = EntityData::default().with_entity_type(text(kind));
        entity.with_entity_name(name.as_deref().map(text))
    });
    let record = ClientQuotaRecord::default().with_entity(entity.collect());
    record.with_key(text(name)).with_value(value)
}

fn text(text: &str) -> StrBytes {
    text.to_owned().into()
}
