//! Records of Kafka's metadata log about users, rules (ACLs), quotas and settings, as this broker has them.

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

/// Kafka's numbers of what has settings.
pub(crate) const OF_TOPIC: i8 = 2;
pub(crate) const OF_BROKER: i8 = 4;
pub(super) const OF_GROUP: i8 = 32;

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
        .with_mechanism(number(mechanism))
        .with_salt(credential.salt.clone().into())
        .with_stored_key(credential.stored_key.clone().into())
        .with_server_key(credential.server_key.clone().into())
        .with_iterations(credential.iterations.cast_signed())
}

pub(super) fn credential(record: &UserScramCredentialRecord) -> Credential {
    Credential {
        iterations: record.iterations.cast_unsigned(),
        salt: record.salt.to_vec(),
        stored_key: record.stored_key.to_vec(),
        server_key: record.server_key.to_vec(),
    }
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

pub(super) fn rule(record: &AccessControlEntryRecord) -> Rule {
    Rule {
        resource_type: record.resource_type,
        resource_name: record.resource_name.to_string(),
        pattern_type: record.pattern_type,
        principal: record.principal.to_string(),
        host: record.host.to_string(),
        operation: record.operation,
        permission: record.permission_type,
    }
}

pub(super) fn of_quota(entity: &Entity, name: &str, value: f64) -> ClientQuotaRecord {
    let entity = entity.iter().map(|(kind, name)| {
        let entity = EntityData::default().with_entity_type(text(kind));
        entity.with_entity_name(name.as_deref().map(text))
    });
    let record = ClientQuotaRecord::default().with_entity(entity.collect());
    record.with_key(text(name)).with_value(value)
}

pub(super) fn entity(record: &ClientQuotaRecord) -> Entity {
    let parts = record.entity.iter();
    parts
        .map(|part| {
            let name = part.entity_name.as_ref().map(ToString::to_string);
            (part.entity_type.to_string(), name)
        })
        .collect()
}

/// Kafka's number of a mechanism.
fn number(mechanism: Mechanism) -> i8 {
    match mechanism {
        Mechanism::ScramSha512 => 2,
        _ => 1,
    }
}

pub(super) fn mechanism(number: i8) -> Result<Mechanism, String> {
    match number {
        1 => Ok(Mechanism::ScramSha256),
        2 => Ok(Mechanism::ScramSha512),
        _ => Err(format!("a user has a password for the mechanism {number}, which is not known")),
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
