//! Requests of the classic protocol for consumer groups (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::ShardContext;
use crate::configs::MigrationPolicy;
use crate::groups::Code;
use crate::groups::classic::JoinContext;
use crate::groups::consumer::RecordKey;
use crate::groups::responses::{self, refuse_join};
use crate::groups::table::Group;
use crate::net::Responder;
use crate::runtime;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::JoinGroupResponse;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, SyncGroupRequest, SyncGroupResponse,
};

impl ShardContext<'_> {
    /// Whether members of the consumer protocol are in the group.
    pub(in crate::groups) fn has_consumers(&mut self, id: &StrBytes) -> bool {
        let group = self.group(id).and_then(Group::consumer);
        group.is_some_and(|group| !group.is_empty())
    }

    pub(in crate::groups) fn join_consumers(
        &mut self,
        id: &StrBytes,
        request: &JoinGroupRequest,
        client_id: StrBytes,
        client_host: &str,
        answer: Responder,
    ) {
        if self.context.options.group_migration == MigrationPolicy::Disabled {
            return refuse_join(answer, request, Code::InconsistentGroupProtocol);
        }
        let joining = JoinContext {
            request,
            version: answer.version(),
            client_id,
            client_host: StrBytes::from_string(format!("/{client_host}")),
            ticket: 0,
            unique: runtime::random_id().to_string(),
        };
        let joined = self.with_consumers(id, |group, context| group.join(&joining, context));
        let (response, changes) = match joined.unwrap_or(Err(Code::UnknownMemberId)) {
            Ok(joined) => joined,
            Err(code) => {
                return responses::join(
                    answer,
                    JoinGroupResponse::default().with_error_code(code.code()),
                );
            }
        };
        self.store_changes(id, changes, move |stored| {
            let response = match stored {
                Ok(()) => response,
                Err(code) => response.with_error_code(code.code()),
            };
            responses::join(answer, response);
        });
        // The new member may have replaced the last one that speaks the consumer protocol.
        self.become_classic(id);
    }

    pub(in crate::groups) fn sync_consumers(
        &mut self,
        request: &SyncGroupRequest,
        answer: Responder,
    ) {
        let id = &request.group_id;
        let synced = self.with_consumers(id, |group, context| group.sync(request, context));
        let response = synced
            .unwrap_or(Err(Code::UnknownMemberId))
            .unwrap_or_else(|code| SyncGroupResponse::default().with_error_code(code.code()));
        self.store_changes::<RecordKey>(id, Vec::new(), move |stored| {
            let response = match stored {
                Ok(()) => response,
                Err(code) => SyncGroupResponse::default().with_error_code(code.code()),
            };
            responses::sync(answer, response);
        });
    }

    pub(in crate::groups) fn heartbeat_consumers(
        &mut self,
        request: &HeartbeatRequest,
    ) -> Result<(), Code> {
        let id = &request.group_id;
        let result =
            self.with_consumers(id, |group, context| group.classic_heartbeat(request, context));
        self.watch(id);
        result.unwrap_or(Err(Code::UnknownMemberId))
    }

    pub(in crate::groups) fn leave_consumers(
        &mut self,
        id: &StrBytes,
        members: &[MemberIdentity],
        done: impl FnOnce(Vec<Result<(), Code>>) + Send + 'static,
    ) {
        let left = self.with_consumers(id, |group, context| group.classic_leave(members, context));
        let (left, changes) = left.unwrap_or_default();
        self.store_changes(id, changes, move |stored| {
            done(left.into_iter().map(|left| left.and(stored)).collect());
        });
        if self.has_consumers(id) {
            self.become_classic(id);
        }
    }
}
