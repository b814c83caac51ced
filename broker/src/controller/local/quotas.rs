//! AlterClientQuotas of a single broker (Kafka: `ClientQuotaControlManager`).

#![forbid(unsafe_code)]

use super::LocalController;
use crate::configs::resource::refuse;
use crate::error::Refused;
use crate::security::{Access, CLIENT_ID, Entity, IP, Operation, USER, Values};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_client_quotas_request::{EntryData, OpData};
use loglane_protocol::messages::alter_client_quotas_response as altered;
use loglane_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use std::collections::{BTreeMap, BTreeSet};

/// Values that a quota may have, and whether they are whole numbers. The first two limit clients here; others are stored for tools.
const OF_CLIENTS: [(&str, bool); 4] = [
    ("producer_byte_rate", true),
    ("consumer_byte_rate", true),
    ("request_percentage", false),
    ("controller_mutation_rate", false),
];
const OF_HOSTS: [(&str, bool); 1] = [("connection_creation_rate", true)];

pub(super) fn alter(
    controller: &LocalController,
    access: &Access,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let allowed = access.cluster(Operation::AlterConfigs).map_err(|code| (code, None));
    let mut seen = BTreeSet::new();
    let wanted: Vec<Result<Entity, Refused>> = request
        .entries
        .iter()
        .map(|entry| {
            allowed.clone()?;
            let entity = entity_of(entry)?;
            entry.ops.iter().try_for_each(|op| check(&entity, op))?;
            let keys: BTreeSet<&str> = entry.ops.iter().map(|op| op.key.as_str()).collect();
            match keys.len() == entry.ops.len() && seen.insert(entity.clone()) {
                true => Ok(entity),
                false => refuse("An entity or a key is there twice".to_owned()),
            }
        })
        .collect();
    let is_to_change = !request.validate_only && wanted.iter().any(Result::is_ok);
    let changed = if is_to_change {
        controller.security.quotas.change(|all| {
            for (wanted, entry) in wanted.iter().zip(&request.entries) {
                if let Ok(entity) = wanted {
                    set(all, entity, &entry.ops);
                }
            }
        })
    } else {
        Ok(())
    };
    let changed = changed.map_err(|error| {
        tracing::error!(%error, "cannot write the file of quotas");
        (Code::KafkaStorageError, Some("The broker cannot write its quotas".to_owned()))
    });
    let entries = request.entries.into_iter().zip(wanted).map(|(entry, wanted)| {
        let (code, message) = match wanted.and(changed.clone()) {
            Ok(()) => (0, None),
            Err((code, message)) => (code.code(), message.map(StrBytes::from_string)),
        };
        let entity = entry.entity.into_iter().map(|entity| {
            let named = altered::EntityData::default().with_entity_type(entity.entity_type);
            named.with_entity_name(entity.entity_name)
        });
        let entry = altered::EntryData::default().with_entity(entity.collect());
        entry.with_error_code(code).with_error_message(message)
    });
    AlterClientQuotasResponse::default().with_entries(entries.collect())
}

fn set(all: &mut BTreeMap<Entity, Values>, entity: &Entity, ops: &[OpData]) {
    let values = all.entry(entity.clone()).or_default();
    for op in ops {
        match op.remove {
            true => values.remove(op.key.as_str()),
            false => values.insert(op.key.to_string(), op.value),
        };
    }
}

fn entity_of(entry: &EntryData) -> Result<Entity, Refused> {
    let mut entity = Entity::new();
    for part in &entry.entity {
        let kind = part.entity_type.as_str();
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return refuse(format!("Unhandled client quota entity type: {kind}"));
        }
        let name = part.entity_name.as_ref().map(ToString::to_string);
        if name.as_ref().is_some_and(String::is_empty) {
            return refuse(format!("Empty {kind} not supported"));
        }
        if entity.insert(kind.to_owned(), name).is_some() {
            let message = "Invalid client quota entity, duplicate entity entry";
            return refuse(format!("{message} {kind}"));
        }
    }
    match entity.contains_key(IP) {
        _ if entity.is_empty() => refuse("Invalid empty client quota entity".to_owned()),
        true if entity.len() > 1 => {
            refuse("An IP entity should not be combined with user or client-id".to_owned())
        }
        _ => Ok(entity),
    }
}

fn check(entity: &Entity, op: &OpData) -> Result<(), Refused> {
    let keys = if entity.contains_key(IP) { &OF_HOSTS[..] } else { &OF_CLIENTS[..] };
    let key = op.key.as_str();
    match keys.iter().find(|(known, _)| *known == key) {
        None => refuse(format!("Invalid configuration key {key}")),
        _ if op.remove => Ok(()),
        _ if !op.value.is_finite() || op.value <= 0.0 => {
            refuse(format!("Quota {key} must be greater than 0"))
        }
        Some((_, true)) if op.value.fract().abs() > 1e-6 => {
            refuse(format!("{key} cannot be a fractional value."))
        }
        _ => Ok(()),
    }
}
