//! JoinGroup in a classic group (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::rebalance::fail_waiting;
use super::{ClassicGroup, Code, GroupState, Limits, Member, Now, Outcome, StrBytes, Ticket};
use crate::groups::own;
use bytes::Bytes;
use loglane_protocol::messages::{JoinGroupRequest, JoinGroupResponse};

/// How long a new member waits at most: nobody sees if its client is gone.
const NEW_MEMBER_MS: i64 = 5 * 60 * 1000;
/// From this version on a new member first learns its id and then joins with it.
pub(in crate::groups) const ID_IS_REQUIRED: i16 = 4;
/// From this version on a leader can be told to skip the assignment.
const CAN_SKIP_ASSIGNMENT: i16 = 9;

/// A JoinGroup, and who sends it.
pub(in crate::groups) struct JoinContext<'a> {
    pub(in crate::groups) request: &'a JoinGroupRequest,
    pub(in crate::groups) version: i16,
    pub(in crate::groups) client_id: StrBytes,
    pub(in crate::groups) client_host: StrBytes,
    pub(in crate::groups) ticket: Ticket,
    /// Text that no other member has, for its id.
    pub(in crate::groups) unique: String,
}

impl JoinContext<'_> {
    /// An id for a new member.
    pub(in crate::groups) fn new_id(&self) -> StrBytes {
        let name = self.request.group_instance_id.as_ref().unwrap_or(&self.client_id);
        StrBytes::from_string(format!("{}-{}", name.as_str(), self.unique))
    }
}

impl ClassicGroup {
    pub(in crate::groups) fn join(
        &mut self,
        joining: &JoinContext<'_>,
        now: Now,
        limits: &Limits,
    ) -> Outcome {
        let mut outcome = Outcome::default();
        let request = joining.request;
        let id = &request.member_id;
        let refused = if !self.has_room(id, limits) {
            self.remove(id, Code::UnknownMemberId, &mut outcome);
            Some((StrBytes::new(), Code::GroupMaxSizeReached))
        } else if !self.supports_protocols(request) {
            Some((id.clone(), Code::InconsistentGroupProtocol))
        } else if id.is_empty() {
            self.join_new(joining, now, limits, &mut outcome);
            None
        } else {
            let joined = self.join_again(joining, now, limits, &mut outcome);
            joined.err().map(|code| (id.clone(), code))
        };
        if let Some((id, code)) = refused {
            outcome.joined.push((joining.ticket, refusal(id, code)));
        }
        outcome
    }

    /// How many bytes of metadata the record of the group has at least for other members than the sender of a request.
    pub(in crate::groups) fn bytes_beside(&self, request: &JoinGroupRequest) -> usize {
        let instance = &request.group_instance_id;
        let others = self.members.iter().filter(|(id, member)| {
            **id != request.member_id && (instance.is_none() || member.instance != *instance)
        });
        others
            .filter_map(|(_, member)| {
                member.protocols.iter().map(|(_, metadata)| metadata.len()).min()
            })
            .sum()
    }

    fn has_room(&self, id: &StrBytes, limits: &Limits) -> bool {
        match self.state {
            GroupState::Empty => true,
            GroupState::PreparingRebalance => {
                let waits = |member: &Member| member.joining.is_some();
                let count = self.members.values().filter(|member| waits(member)).count();
                count < limits.members_max || self.members.get(id).is_some_and(waits)
            }
            _ => self.members.len() < limits.members_max || self.members.contains_key(id),
        }
    }

    /// Whether the member knows a protocol that all others know.
    fn supports_protocols(&self, request: &JoinGroupRequest) -> bool {
        if self.state == GroupState::Empty {
            return !request.protocol_type.is_empty() && !request.protocols.is_empty();
        }
        self.protocol_type.as_ref() == Some(&request.protocol_type)
            && request.protocols.iter().any(|protocol| self.is_known_to_all(&protocol.name))
    }

    /// A member without an id.
    fn join_new(
        &mut self,
        joining: &JoinContext<'_>,
        now: Now,
        limits: &Limits,
        outcome: &mut Outcome,
    ) {
        let request = joining.request;
        let id = joining.new_id();
        if let Some(instance) = &request.group_instance_id {
            if let Some(old) = self.member_of(instance).cloned() {
                self.replace(joining, &old, id, now, limits, outcome);
                return;
            }
        } else if joining.version >= ID_IS_REQUIRED {
            self.pending_members
                .insert(id.clone(), now.steady_ms + i64::from(request.session_timeout_ms));
            outcome.joined.push((joining.ticket, refusal(id, Code::MemberIdRequired)));
            return;
        }
        self.add(joining, id, now, limits, outcome);
    }

    /// A member with an id that it got before.
    fn join_again(
        &mut self,
        joining: &JoinContext<'_>,
        now: Now,
        limits: &Limits,
        outcome: &mut Outcome,
    ) -> Result<(), Code> {
        let request = joining.request;
        let id = &request.member_id;
        if self.pending_members.contains_key(id) {
            // A static member gets its id when it joins: none was promised to it.
            if request.group_instance_id.is_some() {
                return Err(Code::UnknownServerError);
            }
            self.add(joining, own(id), now, limits, outcome);
            return Ok(());
        }
        self.check_member(id, request.group_instance_id.as_ref())?;
        let is_unchanged =
            self.members.get(id).is_some_and(|member| member.has_protocols(&request.protocols));
        let is_leader = self.leader.as_ref() == Some(id);
        match self.state {
            GroupState::Empty => return Err(Code::UnknownMemberId),
            // It did not get the last answer, or has nothing new to say.
            GroupState::CompletingRebalance if is_unchanged => {
                outcome.joined.push((joining.ticket, self.joined(id)));
                return Ok(());
            }
            // A leader that joins again wants a rebalance, for partitions that it has seen appear.
            GroupState::Stable if is_unchanged && !is_leader => {
                outcome.joined.push((joining.ticket, self.joined(id)));
                return Ok(());
            }
            _ => {}
        }
        if let Some(member) = self.members.get_mut(id) {
            member.update(joining, outcome);
        }
        match self.state {
            GroupState::PreparingRebalance => self.complete_if_all_joined(now, outcome),
            _ => self.prepare_rebalance(now, limits, outcome),
        }
        Ok(())
    }

    fn add(
        &mut self,
        joining: &JoinContext<'_>,
        id: StrBytes,
        now: Now,
        limits: &Limits,
        outcome: &mut Outcome,
    ) {
        let request = joining.request;
        let mut member = Member {
            instance: request.group_instance_id.as_ref().map(own),
            client_id: own(&joining.client_id),
            client_host: own(&joining.client_host),
            is_new: true,
            due_ms: now.steady_ms + NEW_MEMBER_MS,
            ..Member::default()
        };
        member.update(joining, outcome);
        self.pending_members.remove(&id);
        if self.members.is_empty() {
            self.protocol_type = Some(own(&request.protocol_type));
        }
        self.leader.get_or_insert_with(|| id.clone());
        self.members.insert(id, member);
        if let Some(first) = self.rebalance.as_mut().and_then(|rebalance| rebalance.first.as_mut())
        {
            first.has_more = true;
        }
        match self.state {
            GroupState::PreparingRebalance => self.complete_if_all_joined(now, outcome),
            _ => self.prepare_rebalance(now, limits, outcome),
        }
    }

    /// A static member is back and has forgotten its id. It takes its old place.
    fn replace(
        &mut self,
        joining: &JoinContext<'_>,
        old: &StrBytes,
        id: StrBytes,
        now: Now,
        limits: &Limits,
        outcome: &mut Outcome,
    ) {
        let Some(mut member) = self.members.remove(old) else { return };
        // Whoever still has the old id is another process with the same instance.
        fail_waiting(&mut member, old.clone(), Code::FencedInstanceId, outcome);
        member.update(joining, outcome);
        member.renew(now);
        self.members.insert(id.clone(), member);
        let old_leader = self.leader.clone().unwrap_or_default();
        if self.leader.as_ref() == Some(old) {
            self.leader = Some(id.clone());
        }
        match self.state {
            GroupState::PreparingRebalance => self.complete_if_all_joined(now, outcome),
            GroupState::Stable if self.choose_protocol() == self.protocol => {
                // It goes on with its old assignment. No other member notices.
                let mut answer = self.joined(&id);
                if joining.version >= CAN_SKIP_ASSIGNMENT {
                    answer.skip_assignment = self.leader.as_ref() == Some(&id);
                } else {
                    // A client that finds itself the leader would compute a new assignment.
                    answer = answer.with_leader(old_leader).with_members(Vec::new());
                }
                if let Some(member) = self.members.get_mut(&id) {
                    member.joining = None;
                }
                outcome.joined.push((joining.ticket, answer));
                outcome.to_store = true;
            }
            _ => self.prepare_rebalance(now, limits, outcome),
        }
    }
}

impl Member {
    /// Takes over what the request says. The answer to it waits for the rebalance.
    fn update(&mut self, joining: &JoinContext<'_>, outcome: &mut Outcome) {
        // A client that has asked again does not wait for the first answer.
        fail_waiting(self, joining.request.member_id.clone(), Code::UnknownMemberId, outcome);
        let request = joining.request;
        let protocols = request.protocols.iter();
        // Copies: the bytes of a request are its connection's, and a member stays.
        let protocols = protocols
            .map(|protocol| (own(&protocol.name), Bytes::copy_from_slice(&protocol.metadata)));
        self.protocols = protocols.collect();
        self.session_timeout_ms = request.session_timeout_ms;
        // The first version has one timeout for both.
        self.rebalance_timeout_ms = match joining.version {
            0 => request.session_timeout_ms,
            _ => request.rebalance_timeout_ms,
        };
        self.joining = Some(joining.ticket);
    }
}

fn refusal(id: StrBytes, code: Code) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_member_id(id)
        .with_protocol_name(None)
        .with_error_code(code.code())
}
