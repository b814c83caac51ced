//! What clients may do with what they have described, if they ask: bits with Kafka's numbers (Kafka: `AuthHelper.authorizedOperations`).

#![forbid(unsafe_code)]

use crate::security::{Access, Operation};

/// All that there is to do with each.
const CLUSTER: i32 = 0b1_1111_1010_0000;
const TOPIC: i32 = 0b1101_1111_1000;
const GROUP: i32 = 0b1101_0100_1000;

/// For who did not ask.
const UNTOLD: i32 = i32::MIN;

pub(super) fn of_cluster(access: &Access, is_asked: bool) -> i32 {
    match is_asked {
        true if access.cluster(Operation::Describe).is_err() => 0,
        true => access.allowed_of(CLUSTER, |operation| access.cluster(operation)),
        false => UNTOLD,
    }
}

pub(super) fn of_topic(access: &Access, name: &str) -> i32 {
    access.allowed_of(TOPIC, |operation| access.topic(operation, name))
}

pub(super) fn of_group(access: &Access, id: &str, is_asked: bool) -> i32 {
    match is_asked {
        true => access.allowed_of(GROUP, |operation| access.group(operation, id)),
        false => UNTOLD,
    }
}
