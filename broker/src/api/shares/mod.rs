//! Share groups (KIP-932; Kafka: `KafkaApis.handleShareGroupHeartbeat`). This file has their members, and the requests of other brokers to a share coordinator.
//!
//! | file | what |
//! |---|---|
//! | `acknowledge.rs` | sessions, and what workers say of their records |
//! | `fetch.rs` | records for workers |
//! | `leaders.rs` | where a worker finds a partition that has moved |
//! | `offsets.rs` | tools show, reset and delete offsets |

#![forbid(unsafe_code)]

pub(super) mod acknowledge;
pub(super) mod fetch;
mod leaders;
pub(super) mod offsets;

use super::protocols::Protocol;
use super::{Request, operations};
use crate::broker::Broker;
use crate::error::refused;
use crate::gather::gather;
use crate::groups::Refusal;
use crate::security::{Access, Operation};
use crate::shares::PersisterCall;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::share_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    self as kafka, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use std::sync::Arc;

/// The longest id of a group or a member that fits into the key of a record.
const ID_BYTES_MAX: usize = i16::MAX as usize;
/// The record of each partition has the group's id in its key. This bounds those copies for one request to the share coordinator.
const KEYS_BYTES_MAX: usize = 16 << 20;

/// A request of another broker to the share coordinator.
pub(super) fn persist<C: PersisterCall>(broker: &Arc<Broker>, from: Request<C>) {
    let allowed = from.access.cluster(Operation::ClusterAction);
    let entries = from.body.entries();
    let id_bytes_max = KEYS_BYTES_MAX / entries.len().max(1);
    let done = move |all: Vec<_>| from.answer.send(&C::response(&all));
    for ((key, given), slot) in gather(entries, done) {
        let named = key.clone();
        let then = move |result| slot.set((named, result));
        let is_valid = key.group.len() <= id_bytes_max && is_id(&key.group);
        match allowed.and(is_valid.then_some(()).ok_or(Code::InvalidRequest)) {
            Ok(()) => broker.shares.persister.here(key, C::API, given, Box::new(then)),
            Err(code) => then(Err(code)),
        }
    }
}

fn is_id(text: &str) -> bool {
    !text.trim().is_empty() && text.len() <= ID_BYTES_MAX
}

/// Whether a client may do this with a share group.
fn may(broker: &Broker, access: &Access, operation: Operation, group: &str) -> Result<(), Refusal> {
    Protocol::Share
        .check(broker)
        .map_err(|code| Refusal::new(code, "the cluster has share.version=0"))?;
    access.group(operation, group)?;
    is_id(group).then_some(()).ok_or_else(|| invalid("the group's id is empty or too long"))
}

fn invalid(why: &str) -> Refusal {
    Refusal { code: Code::InvalidRequest, message: why.to_owned() }
}

pub(super) fn heartbeat(broker: &Arc<Broker>, from: Request<ShareGroupHeartbeatRequest>) {
    let Request { body: request, access, client_id, client, answer, .. } = from;
    let respond = move |beaten: Result<_, Refusal>| {
        answer.send(
            &beaten.unwrap_or_else(|why| refused!(ShareGroupHeartbeatResponse::default(), why)),
        );
    };
    if let Err(refusal) = check(broker, &access, &request) {
        return respond(Err(refusal));
    }
    let profile = kafka::ShareGroupMemberMetadataValue::default()
        .with_client_id(client_id.to_string().into())
        // Kafka's tools show this, and Java writes addresses so.
        .with_client_host(format!("/{}", client.host).into());
    let states = Arc::clone(&broker.shares.persister);
    broker.groups.run(&request.group_id.clone(), move |shard| match shard {
        Ok(shard) => shard.share_heartbeat(&states, &request, profile, respond),
        Err(code) => respond(Err(code.into())),
    });
}

fn check(
    broker: &Broker,
    access: &Access,
    request: &ShareGroupHeartbeatRequest,
) -> Result<(), Refusal> {
    may(broker, access, Operation::Read, &request.group_id)?;
    let topics = request.subscribed_topic_names.as_deref().unwrap_or_default();
    topics.iter().try_for_each(|name| access.topic(Operation::Describe, name))?;
    match request.member_epoch {
        _ if !is_id(&request.member_id) => Err(invalid("the member's id is empty or too long")),
        _ if request.rack_id.as_ref().is_some_and(|rack| !is_id(rack)) => {
            Err(invalid("the rack id is empty or too long"))
        }
        0 if topics.is_empty() => Err(invalid("a member that joins has to name its topics")),
        ..=-2 => Err(invalid("there is no such epoch")),
        _ => Ok(()),
    }
}

pub(super) fn describe(broker: &Arc<Broker>, from: Request<kafka::ShareGroupDescribeRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let done = |all| answer.send(&kafka::ShareGroupDescribeResponse::default().with_groups(all));
    for (id, slot) in gather(request.group_ids, done) {
        let access = access.clone();
        let allowed = may(broker, &access, Operation::Describe, &id);
        broker.groups.run(&id.clone(), move |shard| {
            let found = allowed.and_then(|()| {
                let group = shard?.describe_share(&id)?;
                let mut topics =
                    group.members.iter().flat_map(|member| &member.subscribed_topic_names);
                topics.try_for_each(|name| access.topic(Operation::Describe, name))?;
                let is_asked = request.include_authorized_operations;
                Ok(group.with_authorized_operations(operations::of_group(&access, &id, is_asked)))
            });
            let missing = DescribedGroup::default().with_group_id(id);
            slot.set(found.unwrap_or_else(|why: Refusal| refused!(missing, why)));
        });
    }
}
