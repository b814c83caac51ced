//! Consumer groups: where their coordinator is, who is in one, and what each member reads (Kafka: `GroupCoordinatorService`).

#![forbid(unsafe_code)]

use super::{Request, operations};
use crate::broker::Broker;
use crate::error::{error_code, refused};
use crate::gather::gather;
use crate::groups::Refusal;
use crate::groups::refuse_join;
use crate::net::Responder;
use crate::security::Access;
use crate::security::Operation;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::delete_groups_response::DeletableGroupResult;
use loglane_protocol::messages::describe_groups_response::DescribedGroup;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::leave_group_response::MemberResponse;
use loglane_protocol::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse,
    GroupId, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, LeaveGroupRequest,
    LeaveGroupResponse, ListGroupsRequest, ListGroupsResponse, SyncGroupRequest, SyncGroupResponse,
};
use std::sync::Arc;
use std::time::Duration;

/// Most protocols of one member. Clients have a few, and the broker compares them with those of all other members.
const PROTOCOLS_MAX: usize = 100;
/// A group keeps the subscriptions of a member in memory, also when its client is gone.
const PROTOCOLS_BYTES_MAX: usize = 16 << 20;
/// From this version on a group that does not exist is an error, and not one that is dead.
const MISSING_IS_AN_ERROR: i16 = 6;

pub(super) fn join(broker: &Arc<Broker>, from: Request<JoinGroupRequest>) {
    let Request { body, access, client_id, client, answer, .. } = from;
    let bytes: usize = body.protocols.iter().map(|protocol| protocol.metadata.len()).sum();
    let may_join = may_read(&access, &body.group_id);
    let code = match () {
        () if may_join.is_err() => may_join.err(),
        () if !may_be_silent(broker, body.session_timeout_ms) => Some(Code::InvalidSessionTimeout),
        () if body.protocols.len() > PROTOCOLS_MAX || bytes > PROTOCOLS_BYTES_MAX => {
            Some(Code::InconsistentGroupProtocol)
        }
        () => None,
    };
    if let Some(code) = code {
        return refuse_join(answer, &body, code);
    }
    broker.groups.run(&body.group_id.clone(), move |shard| match shard {
        Ok(shard) => shard.join(&body, client_id, &client.host, answer),
        Err(code) => refuse_join(answer, &body, code),
    });
}

fn may_read(access: &Access, group: &str) -> Result<(), Code> {
    if group.is_empty() { Err(Code::InvalidGroupId) } else { access.group(Operation::Read, group) }
}

/// Whether a member may ask to be given up after this time.
fn may_be_silent(broker: &Broker, timeout_ms: i32) -> bool {
    let options = &broker.options;
    let range = options.group_session_timeout_min..=options.group_session_timeout_max;
    u64::try_from(timeout_ms).is_ok_and(|ms| range.contains(&Duration::from_millis(ms)))
}

pub(super) fn sync(broker: &Arc<Broker>, from: Request<SyncGroupRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let refuse = |answer: Responder, code: Code| {
        answer.send(&SyncGroupResponse::default().with_error_code(code.code()));
    };
    let lacks_protocol = request.protocol_type.is_none() || request.protocol_name.is_none();
    if answer.version() >= 5 && lacks_protocol {
        return refuse(answer, Code::InconsistentGroupProtocol);
    }
    if let Err(code) = may_read(&access, &request.group_id) {
        return refuse(answer, code);
    }
    broker.groups.run(&request.group_id.clone(), move |shard| match shard {
        Ok(shard) => shard.sync(&request, answer),
        Err(code) => refuse(answer, code),
    });
}

pub(super) fn heartbeat(broker: &Arc<Broker>, from: Request<HeartbeatRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let respond = |answer: Responder, result: Result<(), Code>| {
        answer.send(&HeartbeatResponse::default().with_error_code(error_code(result)));
    };
    if let Err(code) = may_read(&access, &request.group_id) {
        return respond(answer, Err(code));
    }
    broker.groups.run(&request.group_id.clone(), move |shard| {
        respond(answer, shard.and_then(|shard| shard.heartbeat(&request)));
    });
}

pub(super) fn leave(broker: &Arc<Broker>, from: Request<LeaveGroupRequest>) {
    let Request { body: request, access, answer, .. } = from;
    if let Err(code) = may_read(&access, &request.group_id) {
        return answer.send(&LeaveGroupResponse::default().with_error_code(code.code()));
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
}

fn answer_leave(answer: Responder, members: Vec<MemberIdentity>, left: Vec<Result<(), Code>>) {
    let response = LeaveGroupResponse::default();
    if answer.version() < 3 {
        // These versions have one member, and no place for its own error.
        let code = left.first().copied().map_or(0, error_code);
        return answer.send(&response.with_error_code(code));
    }
    let members = members.into_iter().zip(left).map(|(member, left)| {
        MemberResponse::default()
            .with_member_id(member.member_id)
            .with_group_instance_id(member.group_instance_id)
            .with_error_code(error_code(left))
    });
    answer.send(&response.with_members(members.collect()));
}

pub(super) fn describe(broker: &Arc<Broker>, from: Request<DescribeGroupsRequest>) {
    let Request { body: request, access, answer, .. } = from;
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
}

pub(super) fn not_found(group: &str) -> Refusal {
    Refusal::new(Code::GroupIdNotFound, format!("Group {group} not found."))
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
            return refused!(missing, not_found(&id));
        }
        Err(code) => return missing.with_error_code(code.code()),
    };
    if version < 4 {
        group.members.iter_mut().for_each(|member| member.group_instance_id = None);
    }
    group
}

pub(super) fn list(broker: &Arc<Broker>, from: Request<ListGroupsRequest>) {
    let Request { body: request, access, answer, .. } = from;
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
}

pub(super) fn delete(broker: &Arc<Broker>, from: Request<DeleteGroupsRequest>) {
    let Request { body, access, answer, .. } = from;
    let mut ids = body.groups_names;
    ids.sort();
    ids.dedup();
    let done = move |results| answer.send(&DeleteGroupsResponse::default().with_results(results));
    for (id, slot) in gather(ids, done) {
        let shares = Arc::clone(&broker.shares);
        let may_delete = access.group(Operation::Delete, &id);
        broker.groups.run(&id.clone(), move |shard| {
            let own = id.clone();
            let done = move |result| {
                let result = DeletableGroupResult::default().with_error_code(error_code(result));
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
}
