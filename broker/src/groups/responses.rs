//! Responses to JoinGroup and SyncGroup, for each version of them (Kafka's `JoinGroupResponse` and `SyncGroupResponse`).

#![forbid(unsafe_code)]

use super::classic::Outcome;
use crate::net::Responder;
use bytes::Bytes;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{JoinGroupRequest, JoinGroupResponse, SyncGroupResponse};

pub(super) fn join(answer: Responder, mut response: JoinGroupResponse) {
    let version = answer.version();
    if version < 7 {
        response.protocol_type = None;
        // These versions have no null.
        response.protocol_name.get_or_insert_default();
    } else {
        response.protocol_name = response.protocol_name.filter(|name| !name.is_empty());
    }
    if version < 5 {
        response.members.iter_mut().for_each(|member| member.group_instance_id = None);
    }
    answer.send(&response);
}

pub(crate) fn refuse_join(answer: Responder, request: &JoinGroupRequest, code: Code) {
    let response = JoinGroupResponse::default().with_member_id(request.member_id.clone());
    join(answer, response.with_error_code(code.code()));
}

pub(super) fn sync(answer: Responder, mut response: SyncGroupResponse) {
    if answer.version() < 5 {
        (response.protocol_type, response.protocol_name) = (None, None);
    }
    answer.send(&response);
}

/// The group could not be stored: nobody gets what was decided.
pub(super) fn failed(mut outcome: Outcome, code: Code) -> Outcome {
    for (_, response) in &mut outcome.joined {
        let id = std::mem::take(&mut response.member_id);
        *response = JoinGroupResponse::default().with_member_id(id).with_error_code(code.code());
    }
    for (_, response) in &mut outcome.synced {
        *response =
            SyncGroupResponse::default().with_assignment(Bytes::new()).with_error_code(code.code());
    }
    outcome
}
