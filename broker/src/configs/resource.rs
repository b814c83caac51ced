//! What has settings: topics, brokers, groups and more (Kafka: `ConfigResource`).

#![forbid(unsafe_code)]

use crate::error::Refused;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;

/// What has settings, with Kafka's numbers.
pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;
pub(crate) const LOGGER: i8 = 8;
pub(crate) const CLIENT_METRICS: i8 = 16;
pub(crate) const GROUP: i8 = 32;

/// Whether the client may do this with the settings of a resource.
pub(crate) fn check_access(
    access: &Access,
    operation: Operation,
    kind: i8,
    name: &str,
) -> Result<(), Refused> {
    let allowed = match kind {
        TOPIC => access.topic(operation, name),
        GROUP => access.group(operation, name),
        _ => access.cluster(operation),
    };
    allowed.map_err(|code| (code, None))
}

/// Whether a name is that of the broker with this id.
pub(crate) fn check_broker(id: i32, name: &str) -> Result<(), Refused> {
    match name.parse::<i32>() {
        Ok(asked) if asked == id => Ok(()),
        Ok(asked) => refuse(format!("Unexpected broker id, expected {id}, but received {asked}")),
        Err(_) => refuse(format!("Node id must be an integer, but it is: {name}")),
    }
}

pub(crate) fn refuse<T>(message: String) -> Result<T, Refused> {
    Err((Code::InvalidRequest, Some(message)))
}
