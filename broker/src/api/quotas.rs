//! DescribeClientQuotas and AlterClientQuotas: how fast clients may be.

#![forbid(unsafe_code)]

use super::Api;
use crate::broker::Broker;
use crate::error::Refused;
use crate::net::Responder;
use crate::security::{Access, CLIENT_ID, Entity, Operation, USER, Values};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_client_quotas_request::{EntryData, OpData};
use loglane_protocol::messages::alter_client_quotas_response as altered;
use loglane_protocol::messages::describe_client_quotas_request::ComponentData;
use loglane_protocol::messages::describe_client_quotas_response as described;
use loglane_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, ApiKey, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<DescribeClientQuotasRequest>(
        ApiKey::DescribeClientQuotas,
        |broker, request, answer| {
            let allowed = request.access(broker).cluster(Operation::DescribeConfigs);
            let request = request.read()?;
            let found = allowed.map_err(|code| (code, None)).and_then(|()| find(broker, &request));
            let response = DescribeClientQuotasResponse::default();
            answer.send(&match found {
                Ok(entries) => response.with_error_message(None).with_entries(Some(entries)),
                Err((code, message)) => response
                    .with_error_code(code.code())
                    .with_error_message(message.map(StrBytes::from_string))
                    .with_entries(None),
            });
            Ok(())
        },
    ),
    Api::new::<AlterClientQuotasRequest>(ApiKey::AlterClientQuotas, |broker, request, answer| {
        alter(broker, request.access(broker), request.read()?, answer);
        Ok(())
    }),
];

const IP: &str = "ip";
/// Values that a quota may have, and whether they are whole numbers. The first two limit clients here; others are stored for tools.
const OF_CLIENTS: [(&str, bool); 4] = [
    ("producer_byte_rate", true),
    ("consumer_byte_rate", true),
    ("request_percentage", false),
    ("controller_mutation_rate", false),
];
const OF_HOSTS: [(&str, bool); 1] = [("connection_creation_rate", true)];

/// What is asked of an entity, with Kafka's numbers.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

fn find(
    broker: &Broker,
    request: &DescribeClientQuotasRequest,
) -> Result<Vec<described::EntryData>, Refused> {
    let mut kinds = BTreeSet::new();
    for component in &request.components {
        let kind = component.entity_type.as_str();
        let is_valid = match component.match_type {
            EXACT => component.r#match.is_some(),
            DEFAULT | ANY => component.r#match.is_none(),
            _ => false,
        };
        if ![USER, CLIENT_ID, IP].contains(&kind) || !is_valid || !kinds.insert(kind) {
            return refuse(format!("The filter of {kind:?} is unknown, twice there or malformed"));
        }
    }
    if kinds.contains(IP) && kinds.len() > 1 {
        let message =
            "IP filter component should not be used with user or clientId filter component.";
        return refuse(message.to_owned());
    }
    let matches = |entity: &Entity, component: &ComponentData| {
        let found = entity.get(component.entity_type.as_str());
        found.is_some_and(|name| match component.match_type {
            ANY => true,
            _ => name.as_deref() == component.r#match.as_ref().map(StrBytes::as_str),
        })
    };
    let mut all = broker.security.quotas.all();
    all.retain(|(entity, _)| {
        (!request.strict || entity.len() == request.components.len())
            && request.components.iter().all(|component| matches(entity, component))
    });
    Ok(all.into_iter().map(shown).collect())
}

fn shown((entity, values): (Entity, Values)) -> described::EntryData {
    let entity = entity.into_iter().map(|(kind, name)| {
        let named = described::EntityData::default().with_entity_type(StrBytes::from_string(kind));
        named.with_entity_name(name.map(StrBytes::from_string))
    });
    let values = values.into_iter().map(|(key, value)| {
        described::ValueData::default().with_key(StrBytes::from_string(key)).with_value(value)
    });
    let entry = described::EntryData::default().with_entity(entity.collect());
    entry.with_values(values.collect())
}

fn alter(
    broker: &Arc<Broker>,
    access: Access,
    request: AlterClientQuotasRequest,
    answer: Responder,
) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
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
            broker.security.quotas.change(|all| {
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
        answer.send(&AlterClientQuotasResponse::default().with_entries(entries.collect()));
    });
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

fn refuse<T>(message: String) -> Result<T, Refused> {
    Err((Code::InvalidRequest, Some(message)))
}
