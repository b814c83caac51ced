//! DescribeClientQuotas: how fast clients may be (Kafka: `KafkaApis.handleDescribeClientQuotasRequest`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::configs::resource::refuse;
use crate::error::Refused;
use crate::error::refused;
use crate::security::{CLIENT_ID, Entity, IP, Operation, USER, Values};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_client_quotas_request::ComponentData;
use loglane_protocol::messages::describe_client_quotas_response as described;
use loglane_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What is asked of an entity, with Kafka's numbers.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

pub(super) fn describe(broker: &Arc<Broker>, from: Request<DescribeClientQuotasRequest>) {
    let allowed = from.access.cluster(Operation::DescribeConfigs).map_err(|code| (code, None));
    let response = DescribeClientQuotasResponse::default();
    from.answer.send(&match allowed.and_then(|()| find(broker, &from.body)) {
        Ok(entries) => response.with_error_message(None).with_entries(Some(entries)),
        Err(why) => refused!(response.with_entries(None), why),
    });
}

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
