//! Share groups (KIP-932). This file has their members, and the requests of other brokers to a share coordinator.
//!
//! | file | what |
//! |---|---|
//! | `verdicts.rs` | sessions, and what workers say of their records |
//! | `fetch.rs` | records for workers |
//! | `leaders.rs` | where a worker finds a partition that has moved |
//! | `offsets.rs` | tools show, reset and delete offsets |

#![forbid(unsafe_code)]

mod fetch;
mod leaders;
mod offsets;
mod verdicts;

use super::protocols::Protocol;
use super::{Api, Request, Unreadable, operations};
use crate::broker::Broker;
use crate::gather::gather;
use crate::groups::Refusal;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::shares::PersisterCall;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::share_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    self as kafka, ApiKey, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<ShareGroupHeartbeatRequest>(ApiKey::ShareGroupHeartbeat, heartbeat),
    Api::new::<kafka::ShareGroupDescribeRequest>(ApiKey::ShareGroupDescribe, describe),
    Api::new::<kafka::ShareFetchRequest>(ApiKey::ShareFetch, fetch::handle),
    Api::new::<kafka::ShareAcknowledgeRequest>(ApiKey::ShareAcknowledge, verdicts::handle),
    Api::new::<kafka::DescribeShareGroupOffsetsRequest>(
        ApiKey::DescribeShareGroupOffsets,
        offsets::describe,
    ),
    Api::new::<kafka::AlterShareGroupOffsetsRequest>(
        ApiKey::AlterShareGroupOffsets,
        offsets::alter,
    ),
    Api::new::<kafka::DeleteShareGroupOffsetsRequest>(
        ApiKey::DeleteShareGroupOffsets,
        offsets::delete,
    ),
    of_brokers::<kafka::InitializeShareGroupStateRequest>(ApiKey::InitializeShareGroupState),
    of_brokers::<kafka::ReadShareGroupStateRequest>(ApiKey::ReadShareGroupState),
    of_brokers::<kafka::WriteShareGroupStateRequest>(ApiKey::WriteShareGroupState),
    of_brokers::<kafka::DeleteShareGroupStateRequest>(ApiKey::DeleteShareGroupState),
    of_brokers::<kafka::ReadShareGroupStateSummaryRequest>(ApiKey::ReadShareGroupStateSummary),
];

/// The longest id of a group or a member that fits into the key of a record.
const ID_BYTES_MAX: usize = i16::MAX as usize;

const fn of_brokers<C: PersisterCall>(key: ApiKey) -> Api {
    Api::new::<C>(key, |broker, request, answer| {
        let allowed = request.access(broker).cluster(Operation::ClusterAction);
        let entries = request.read::<C>()?.entries();
        let done = move |told: Vec<_>| answer.send(&C::response(&told));
        for ((key, given), slot) in gather(entries, done) {
            let named = key.clone();
            let then = move |told| slot.set((named, told));
            match allowed.and(is_id(&key.group).then_some(()).ok_or(Code::InvalidRequest)) {
                Ok(()) => broker.shares.persister.here(key, C::API, given, Box::new(then)),
                Err(code) => then(Err(code)),
            }
        }
        Ok(())
    })
}

fn is_id(text: &str) -> bool {
    !text.trim().is_empty() && text.len() <= ID_BYTES_MAX
}

/// Whether a client may do this with a share group.
fn may(broker: &Broker, access: &Access, operation: Operation, group: &str) -> Result<(), Refusal> {
    if !Protocol::Share.is_on(broker) {
        return Err(Refusal {
            code: Code::UnsupportedVersion,
            message: "the cluster has share.version=0".to_owned(),
        });
    }
    access.group(operation, group)?;
    is_id(group).then_some(()).ok_or_else(|| invalid("the group's id is empty or too long"))
}

fn invalid(why: &str) -> Refusal {
    Refusal { code: Code::InvalidRequest, message: why.to_owned() }
}

/// Puts the code and the message of a refusal into a response, or into a part of one.
macro_rules! refused {
    ($response:expr, $refusal:expr) => {{
        let refusal: crate::groups::Refusal = $refusal;
        $response.with_error_code(refusal.code.code()).with_error_message(refusal.into_message())
    }};
}
use refused;

fn number<T>(result: &Result<T, Code>) -> i16 {
    result.as_ref().err().map_or(0, |code| code.code())
}

fn heartbeat(broker: &Arc<Broker>, from: Request, answer: Responder) -> Result<(), Unreadable> {
    let request: ShareGroupHeartbeatRequest = from.read()?;
    let respond =
        move |beaten: Result<_, Refusal>| {
            answer.send(&beaten.unwrap_or_else(|refusal| {
                refused!(ShareGroupHeartbeatResponse::default(), refusal)
            }));
        };
    if let Err(refusal) = check(broker, &from.access(broker), &request) {
        respond(Err(refusal));
        return Ok(());
    }
    let profile = kafka::ShareGroupMemberMetadataValue::default()
        .with_client_id(from.client_id.unwrap_or_default().to_string().into())
        // Kafka's tools show this, and Java writes addresses so.
        .with_client_host(format!("/{}", from.client.host).into());
    let states = Arc::clone(&broker.shares.persister);
    broker.groups.run(&request.group_id.clone(), move |shard| match shard {
        Ok(shard) => shard.share_heartbeat(&states, &request, profile, respond),
        Err(code) => respond(Err(code.into())),
    });
    Ok(())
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

fn describe(broker: &Arc<Broker>, from: Request, answer: Responder) -> Result<(), Unreadable> {
    let request: kafka::ShareGroupDescribeRequest = from.read_asking()?;
    let done = |all| answer.send(&kafka::ShareGroupDescribeResponse::default().with_groups(all));
    for (id, slot) in gather(request.group_ids, done) {
        let access = from.access(broker);
        let allowed = may(broker, &access, Operation::Describe, &id);
        broker.groups.run(&id.clone(), move |shard| {
            let found = allowed.and_then(|()| {
                let group = shard?.describe_share(&id)?;
                let mut topics =
                    group.members.iter().flat_map(|member| &member.subscribed_topic_names);
                topics.try_for_each(|name| access.topic(Operation::Describe, name))?;
                Ok(group.with_authorized_operations(operations::of_group(
                    &access,
                    &id,
                    request.include_authorized_operations,
                )))
            });
            slot.set(found.unwrap_or_else(|refusal| {
                refused!(DescribedGroup::default().with_group_id(id), refusal)
            }));
        });
    }
    Ok(())
}
