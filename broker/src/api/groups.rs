//! Consumer groups: where their coordinator is, who is in one, and what each member reads.

#![forbid(unsafe_code)]

use super::{Api, Request, Unreadable, operations};
use crate::broker::Broker;
use crate::gather::gather;
use crate::groups::refuse_join;
use crate::net::Responder;
use crate::security::Operation;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::delete_groups_response::DeletableGroupResult;
use loglane_protocol::messages::describe_groups_response::DescribedGroup;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::leave_group_response::MemberResponse;
use loglane_protocol::messages::{
    ApiKey, DeleteGroupsRequest, DeleteGroupsResponse, DescribeGroupsRequest,
    DescribeGroupsResponse, GroupId, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest,
    LeaveGroupRequest, LeaveGroupResponse, ListGroupsRequest, ListGroupsResponse, SyncGroupRequest,
    SyncGroupResponse,
};
use std::sync::Arc;
use std::time::Duration;

pub(super) const APIS: &[Api] = &[
    Api::new::<JoinGroupRequest>(ApiKey::JoinGroup, join),
    Api::new::<SyncGroupRequest>(ApiKey::SyncGroup, sync),
    Api::new::<HeartbeatRequest>(ApiKey::Heartbeat, heartbeat),
    Api::new::<LeaveGroupRequest>(ApiKey::LeaveGroup, leave),
    Api::new::<DescribeGroupsRequest>(ApiKey::DescribeGroups, describe),
    Api::new::<ListGroupsRequest>(ApiKey::ListGroups, list),
    Api::new::<DeleteGroupsRequest>(ApiKey::DeleteGroups, delete),
];

/// Most protocols of one member. Clients have a few, and the broker compares them with those of all other members.
const PROTOCOLS_MAX: usize = 100;
/// A group keeps the subscriptions of a member in memory, also when its client is gone.
const PROTOCOLS_BYTES_MAX: usize = 16 << 20;
/// From this version on a group that does not exist is an error, and not one that is dead.
const MISSING_IS_AN_ERROR: i16 = 6;

fn join(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let body: JoinGroupRequest = request.read()?;
    let bytes: usize = body.protocols.iter().map(|protocol| protocol.metadata.len()).sum();
    let may_join = request.access(broker).group(Operation::Read, &body.group_id);
    let code = match () {
        () if body.group_id.is_empty() => Some(Code::InvalidGroupId),
        () if may_join.is_err() => may_join.err(),
        () if !may_be_silent(broker, body.session_timeout_ms) => Some(Code::InvalidSessionTimeout),
        () if body.protocols.len() > PROTOCOLS_MAX || bytes > PROTOCOLS_BYTES_MAX => {
            Some(Code::InconsistentGroupProtocol)
        }
        () => None,
    };
    if let Some(code) = code {
        refuse_join(answer, &body, code);
        return Ok(());
    }
    let client_id = request.client_id.unwrap_or_default();
    broker.groups.run(&body.group_id.clone(), move |shard| match shard {
        Ok(shard) => shard.join(&body, client_id, &request.client.host, answer),
        Err(code) => refuse_join(answer, &body, code),
    });
    Ok(())
}

/// Whether a member may ask to be given up after this time.
fn may_be_silent(broker: &Broker, timeout_ms: i32) -> bool {
    let options = &broker.options;
    let range = options.group_session_timeout_min..=options.group_session_timeout_max;
    u64::try_from(timeout_ms).is_ok_and(|ms| range.contains(&Duration::from_millis(ms)))
}

fn sync(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let request: SyncGroupRequest = request.read()?;
    let refuse = |answer: Responder, code: Code| {
        answer.send(&SyncGroupResponse::default().with_error_code(code.code()));
    };
    let lacks_protocol = request.protocol_type.is_none() || request.protocol_name.is_none();
    if answer.version() >= 5 && lacks_protocol {
        refuse(answer, Code::InconsistentGroupProtocol);
        return Ok(());
    }
    if request.group_id.is_empty() {
        refuse(answer, Code::InvalidGroupId);
        return Ok(());
    }
    if let Err(code) = access.group(Operation::Read, &request.group_id) {
        refuse(answer, code);
        return Ok(());
    }
    broker.groups.run(&request.group_id.clone(), move |shard| match shard {
        Ok(shard) => shard.sync(&request, answer),
        Err(code) => refuse(answer, code),
    });
    Ok(())
}

fn heartbeat(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let request: HeartbeatRequest = request.read()?;
    let respond = |answer: Responder, result: Result<(), Code>| {
        answer.send(&HeartbeatResponse::default().with_error_code(number(result)));
    };
    if request.group_id.is_empty() {
        respond(answer, Err(Code::InvalidGroupId));
        return Ok(());
    }
    if let Err(code) = access.group(Operation::Read, &request.group_id) {
        respond(answer, Err(code));
        return Ok(());
    }
    broker.groups.run(&request.group_id.clone(), move |shard| {
        respond(answer, shard.and_then(|shard| shard.heartbeat(&request)));
    });
    Ok(())
}

fn leave(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let request: LeaveGroupRequest = request.read()?;
    let may_leave = match request.group_id.is_empty() {
        true => Err(Code::InvalidGroupId),
        false => access.group(Operation::Read, &request.group_id),
    };
    if let Err(code) = may_leave {
        answer.send(&LeaveGroupResponse::default().with_error_code(code.code()));
        return Ok(());
    }
    let members = match answer.version() {
        ..3 => vec![MemberIdentity::default().with_member_id(request.member_id)],
        _ => request.members,
    };
    broker.groups.run(&request.group_id.clone(), move |shard| match shard {
        Ok(shard) => {
            let asked = members.clone();
            shard.leave(&request.group_id, &asked, move |left| answer_leave(answer, members, left));
        }
        Err(code) => answer.send(&LeaveGroupResponse::default().with_error_code(code.code())),
    });
    Ok(())
}

fn answer_leave(answer: Responder, members: Vec<MemberIdentity>, left: Vec<Result<(), Code>>) {
    let response = LeaveGroupResponse::default();
    if answer.version() < 3 {
        // These versions have one member, and no place for its own error.
        let code = left.first().copied().map_or(0, number);
        return answer.send(&response.with_error_code(code));
    }
    let members = members.into_iter().zip(left).map(|(member, left)| {
        MemberResponse::default()
            .with_member_id(member.member_id)
            .with_group_instance_id(member.group_instance_id)
            .with_error_code(number(left))
    });
    answer.send(&response.with_members(members.collect()));
}

fn describe(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let request: DescribeGroupsRequest = request.read_asking()?;
    let (version, is_asked) = (answer.version(), request.include_authorized_operations);
    let done = move |groups| answer.send(&DescribeGroupsResponse::default().with_groups(groups));
    for (id, slot) in gather(request.groups, done) {
        let access = access.clone();
        let may_know = access.group(Operation::Describe, &id);
        broker.groups.run(&id.clone(), move |shard| {
            let found = may_know.and(shard).map(|shard| shard.describe(&id));
            let mut group = described_in(version, id.clone(), found);
            // Versions in which a missing group is no error tell it for that one, too.
            if group.error_code == 0 {
                group.authorized_operations = operations::of_group(&access, &id, is_asked);
            }
            slot.set(group);
        });
    }
    Ok(())
}

fn described_in(
    version: i16,
    id: GroupId,
    found: Result<Option<DescribedGroup>, Code>,
) -> DescribedGroup {
    let missing = DescribedGroup::default().with_group_id(id.clone());
    let mut group = match found {
        Ok(Some(group)) => group,
        Ok(None) => {
            let missing = missing.with_group_state(StrBytes::from_static_str("Dead"));
            if version < MISSING_IS_AN_ERROR {
                return missing;
            }
            let message = format!("Group {} not found.", id.as_str());
            return missing
                .with_error_code(Code::GroupIdNotFound.code())
                .with_error_message(Some(StrBytes::from_string(message)));
        }
        Err(code) => return missing.with_error_code(code.code()),
    };
    if version < 4 {
        group.members.iter_mut().for_each(|member| member.group_instance_id = None);
    }
    group
}

fn list(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let request: ListGroupsRequest = request.read()?;
    let version = answer.version();
    let listed = move |shard: Result<&mut crate::groups::ShardContext<'_>, Code>| {
        let mut groups = shard?.list(&request);
        for group in &mut groups {
            if version < 5 {
                group.group_type = StrBytes::new();
            }
            if version < 4 {
                group.group_state = StrBytes::new();
            }
        }
        Ok::<_, Code>(groups)
    };
    broker.groups.run_all(listed, move |groups| {
        let response = ListGroupsResponse::default();
        let sees_all = access.cluster(Operation::Describe).is_ok();
        let sees = |id: &GroupId| sees_all || access.group(Operation::Describe, id).is_ok();
        answer.send(&match groups.into_iter().collect::<Result<Vec<_>, Code>>() {
            Ok(groups) => {
                let groups = groups.into_iter().flatten();
                let mut groups: Vec<_> = groups.filter(|group| sees(&group.group_id)).collect();
                groups.sort_unstable_by(|one, other| one.group_id.cmp(&other.group_id));
                response.with_groups(groups)
            }
            Err(code) => response.with_error_code(code.code()),
        });
    });
    Ok(())
}

fn delete(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let mut ids = request.read::<DeleteGroupsRequest>()?.groups_names;
    ids.sort();
    ids.dedup();
    let done = move |results| answer.send(&DeleteGroupsResponse::default().with_results(results));
    for (id, slot) in gather(ids, done) {
        let shares = Arc::clone(&broker.shares);
        let may_delete = access.group(Operation::Delete, &id);
        broker.groups.run(&id.clone(), move |shard| {
            let own = id.clone();
            let done = move |result| {
                let result = DeletableGroupResult::default().with_error_code(number(result));
                slot.set(result.with_group_id(own));
            };
            match may_delete.and(shard) {
                Ok(shard) => match shard.is_share_group(&id) {
                    true => shard.delete_share(
                        &Arc::clone(&shares.persister),
                        &id.clone(),
                        move |deleted| {
                            shares.forget(|group, _| deleted.is_ok() && *group == id.0);
                            done(deleted);
                        },
                    ),
                    false => shard.delete(&id, done),
                },
                Err(code) => done(Err(code)),
            }
        });
    }
    Ok(())
}

fn number(result: Result<(), Code>) -> i16 {
    result.err().map_or(0, |code| code.code())
}
