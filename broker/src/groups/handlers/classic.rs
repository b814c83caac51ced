//! Requests of the classic protocol, and those of administrators for all groups (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::ShardContext;
use crate::coordinator::{Change, WriteOutcome};
use crate::groups::Code;
use crate::groups::classic::{ClassicGroup, GroupState, JoinContext};
use crate::groups::own;
use crate::groups::records::{group_key, offset_key};
use crate::groups::responses::{self, refuse_join};
use crate::groups::table::{Group, Members};
use crate::net::Responder;
use crate::runtime;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::list_groups_response::ListedGroup;
use loglane_protocol::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, ListGroupsRequest, SyncGroupRequest,
    SyncGroupResponse,
};

/// The tombstones of one batch have this size at most. A group may have more offsets than fit into one batch.
const TOMBSTONES_BYTES: usize = 256 << 10;
/// A tombstone has at most this number of bytes beside its names.
const KEY_BYTES: usize = 40;

impl ShardContext<'_> {
    pub(crate) fn join(
        &mut self,
        request: &JoinGroupRequest,
        client_id: StrBytes,
        client_host: &str,
        answer: Responder,
    ) {
        let id = own(&request.group_id);
        let (now, limits, version) = (self.now(), self.limits(), answer.version());
        if self.has_consumers(&id) {
            return self.join_consumers(&id, request, client_id, client_host, answer);
        }
        if self.has_streams_members(&id) || self.is_share_group(&id) {
            return refuse_join(answer, request, Code::InconsistentGroupProtocol);
        }
        if let Err(code) = self.check_size(request) {
            return refuse_join(answer, request, code);
        }
        self.end_streams(&id);
        self.become_classic(&id);
        if self.group(&id).is_some_and(|group| !group.is_classic()) {
            // The log has refused the change of the protocol.
            return refuse_join(answer, request, Code::CoordinatorNotAvailable);
        }
        let is_new = self.group(&id).is_none();
        if is_new && !request.member_id.is_empty() {
            return refuse_join(answer, request, Code::UnknownMemberId);
        }
        let joining = JoinContext {
            request,
            version,
            client_id,
            // Kafka's tools show this, and Java writes addresses so.
            client_host: StrBytes::from_string(format!("/{client_host}")),
            ticket: self.keep(answer),
            unique: runtime::random_id().to_string(),
        };
        let group = self.state.table.groups.entry(id.clone()).or_insert_with(|| Group {
            members: Members::Classic(ClassicGroup::new(now)),
            ..Group::default()
        });
        let outcome = group.classic().map(|group| group.join(&joining, now, &limits));
        let outcome = outcome.unwrap_or_default();
        if is_new && !outcome.to_store {
            // Kafka stores the new group too, and its member does not wait for that.
            group.is_stored = true;
            let empty = (group_key(id.clone()), Some(ClassicGroup::new(now).to_stored().write()));
            self.store_or_postpone(&[empty], |_, _| {}, |_, _| {});
        }
        self.deliver(&id, outcome);
    }

    /// Refuses a member that does not fit into the record of its group. All members share that record, so each rebalance would fail.
    fn check_size(&mut self, request: &JoinGroupRequest) -> Result<(), Code> {
        let bytes = request.protocols.iter().map(|protocol| protocol.metadata.len()).min();
        let bytes = bytes.unwrap_or_default();
        let others = self.classic(&request.group_id).map_or(0, |group| group.bytes_beside(request));
        let bytes_max = self.leader().log().config().batch_bytes_max as usize;
        if others + bytes < bytes_max {
            return Ok(());
        }
        let group = request.group_id.as_str();
        tracing::warn!(
            group,
            bytes,
            others,
            "a member is refused, since its group would be too large for max.message.bytes of __consumer_offsets"
        );
        // After the second code it tries again, and gets in when others have left.
        Err(if bytes >= bytes_max {
            Code::UnknownServerError
        } else {
            Code::CoordinatorNotAvailable
        })
    }

    pub(crate) fn sync(&mut self, request: &SyncGroupRequest, answer: Responder) {
        if self.has_consumers(&request.group_id) {
            return self.sync_consumers(request, answer);
        }
        let now = self.now();
        if self.classic(&request.group_id).is_none() {
            let code = Code::UnknownMemberId.code();
            return responses::sync(answer, SyncGroupResponse::default().with_error_code(code));
        }
        let ticket = self.keep(answer);
        let group = self.classic(&request.group_id);
        let outcome = group.map(|group| group.sync(request, ticket, now));
        self.deliver(&own(&request.group_id), outcome.unwrap_or_default());
    }

    pub(crate) fn heartbeat(&mut self, request: &HeartbeatRequest) -> Result<(), Code> {
        if self.has_consumers(&request.group_id) {
            return self.heartbeat_consumers(request);
        }
        let now = self.now();
        self.classic(&request.group_id).ok_or(Code::UnknownMemberId)?.heartbeat(request, now)
    }

    /// Removes members. `done` gets a result for each of them. If the group is empty now, this is on disk first.
    pub(crate) fn leave(
        &mut self,
        id: &StrBytes,
        members: &[MemberIdentity],
        done: impl FnOnce(Vec<Result<(), Code>>) + Send + 'static,
    ) {
        if self.has_consumers(id) {
            return self.leave_consumers(&own(id), members, done);
        }
        let (now, limits) = (self.now(), self.limits());
        let Some(group) = self.classic(id) else {
            return done(members.iter().map(|_| Err(Code::UnknownMemberId)).collect());
        };
        let (left, outcome) = group.leave(members, now, &limits);
        let is_stored = outcome.to_store;
        self.deliver(&own(id), outcome);
        if !is_stored {
            return done(left);
        }
        self.after_all_or_postponed(move |_, stored| {
            done(left.into_iter().map(|left| left.and(stored)).collect());
        });
    }

    /// Describes a group of the classic protocol. `None` if there is no such group.
    pub(crate) fn describe(&mut self, id: &StrBytes) -> Option<DescribedGroup> {
        let group = self.classic(id)?;
        let is_stable = group.state() == GroupState::Stable;
        let protocol = group.protocol().filter(|_| is_stable).cloned().unwrap_or_default();
        let members = group.members().map(|(id, member)| {
            DescribedGroupMember::default()
                .with_member_id(id.clone())
                .with_group_instance_id(member.instance.clone())
                .with_client_id(member.client_id.clone())
                .with_client_host(member.client_host.clone())
                .with_member_metadata(member.metadata(&protocol))
                .with_member_assignment(member.assignment.clone())
        });
        let described = DescribedGroup::default()
            .with_group_id(GroupId(id.clone()))
            .with_group_state(StrBytes::from_static_str(group.state().name()))
            .with_protocol_type(group.protocol_type().cloned().unwrap_or_default())
            .with_members(members.collect());
        Some(described.with_protocol_data(protocol))
    }

    /// The groups that the request asks for.
    pub(crate) fn list(&self, request: &ListGroupsRequest) -> Vec<ListedGroup> {
        let is_asked = |filter: &[StrBytes], name: &str| {
            filter.is_empty() || filter.iter().any(|asked| asked.trim().eq_ignore_ascii_case(name))
        };
        let groups = self.state.table.groups.iter();
        let groups = groups.filter(|(_, group)| {
            is_asked(&request.types_filter, group.kind())
                && is_asked(&request.states_filter, group.state())
        });
        let listed = groups.map(|(id, group)| {
            ListedGroup::default()
                .with_group_id(GroupId(id.clone()))
                .with_protocol_type(group.protocol_type())
                .with_group_state(StrBytes::from_static_str(group.state()))
                .with_group_type(StrBytes::from_static_str(group.kind()))
        });
        listed.collect()
    }

    /// Deletes a group that has no members, with its offsets.
    pub(crate) fn delete(
        &mut self,
        id: &StrBytes,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let Some(group) = self.group(id) else { return done(Err(Code::GroupIdNotFound)) };
        if !group.is_empty() {
            return done(Err(Code::NonEmptyGroup));
        }
        let offsets = group.offsets.partitions();
        self.write_tombstones(&own(id), offsets, true, done);
    }

    /// Writes tombstones for offsets, and for the group itself if it goes.
    pub(in crate::groups) fn write_tombstones(
        &mut self,
        id: &StrBytes,
        mut offsets: Vec<(StrBytes, i32)>,
        with_group: bool,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let mut bytes = 0;
        let fits = offsets.iter().take_while(|(topic, _)| {
            bytes += KEY_BYTES + id.len() + topic.len();
            bytes <= TOMBSTONES_BYTES
        });
        let count = fits.count().max(1).min(offsets.len());
        let later = offsets.split_off(count);
        let tombstone = |(topic, partition): &(StrBytes, i32)| {
            (offset_key(id.clone(), topic.clone(), *partition), None)
        };
        let mut changes: Vec<Change> = offsets.iter().map(tombstone).collect();
        // A member may have joined since the first tombstones were written.
        let group = self.group(id).filter(|group| with_group && group.is_empty());
        let group = group.filter(|_| later.is_empty());
        let ends_group = group.is_some();
        changes.extend(group.into_iter().flat_map(|group| group.tombstones(id)));
        if changes.is_empty() {
            return done(Ok(()));
        }
        let (id, group_id) = (id.clone(), id.clone());
        let settle = move |shard: &mut ShardContext<'_>, outcome| {
            if outcome != WriteOutcome::RolledBack {
                let table = &mut shard.state.table;
                offsets
                    .iter()
                    .for_each(|(topic, partition)| table.remove(&group_id, topic, *partition));
                if ends_group {
                    table.forget(&group_id);
                }
            }
        };
        self.store(&changes, settle, move |shard, stored| match stored {
            Ok(()) if !later.is_empty() => shard.write_tombstones(&id, later, with_group, done),
            stored => done(stored),
        });
    }
}
