//! SyncGroup, Heartbeat and LeaveGroup in a classic group, and who may commit offsets (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::{ClassicGroup, Code, GroupState, Limits, Now, Outcome, StrBytes, Ticket};
use crate::collections::HashMap;
use bytes::Bytes;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::{HeartbeatRequest, SyncGroupRequest, SyncGroupResponse};

/// Who commits offsets.
pub(crate) struct Committer<'a> {
    pub(crate) member_id: &'a StrBytes,
    pub(crate) instance: Option<&'a StrBytes>,
    /// Below 0 for a client that is in no group.
    pub(crate) generation: i32,
    pub(crate) is_transactional: bool,
    /// The version of the request has epochs of members.
    pub(crate) knows_epochs: bool,
}

impl ClassicGroup {
    pub(in crate::groups) fn sync(
        &mut self,
        request: &SyncGroupRequest,
        ticket: Ticket,
        now: Now,
    ) -> Outcome {
        let mut outcome = Outcome::default();
        if let Err(code) = self.sync_checked(request, ticket, now, &mut outcome) {
            let answer = SyncGroupResponse::default().with_error_code(code.code());
            outcome.synced.push((ticket, answer));
        }
        outcome
    }

    fn sync_checked(
        &mut self,
        request: &SyncGroupRequest,
        ticket: Ticket,
        now: Now,
        outcome: &mut Outcome,
    ) -> Result<(), Code> {
        let id = &request.member_id;
        self.check_member(id, request.group_instance_id.as_ref())?;
        if request.generation_id != self.generation {
            return Err(Code::IllegalGeneration);
        }
        let differs = |asked: &Option<StrBytes>, known: &Option<StrBytes>| {
            asked.is_some() && known.is_some() && asked != known
        };
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol)
        {
            return Err(Code::InconsistentGroupProtocol);
        }
        match self.state {
            GroupState::Empty => return Err(Code::UnknownMemberId),
            GroupState::PreparingRebalance => return Err(Code::RebalanceInProgress),
            GroupState::CompletingRebalance | GroupState::Stable => {}
        }
        let member = self.members.get_mut(id).ok_or(Code::UnknownMemberId)?;
        member.has_synced = true;
        if let Some(earlier) = member.syncing.replace(ticket) {
            // The client has asked again, and does not wait for the first answer.
            let answer = SyncGroupResponse::default();
            let answer = answer.with_error_code(Code::RebalanceInProgress.code());
            outcome.synced.push((earlier, answer));
        }
        if self.members.values().all(|member| member.has_synced) {
            self.sync_due_ms = None;
        }
        if self.state == GroupState::CompletingRebalance {
            if self.leader.as_ref() != Some(id) {
                return Ok(());
            }
            let parts = request.assignments.iter();
            let parts: HashMap<_, _> =
                parts.map(|part| (&part.member_id, &part.assignment)).collect();
            for (id, member) in &mut self.members {
                let part = parts.get(id).map(|part| part.as_ref());
                member.assignment = Bytes::copy_from_slice(part.unwrap_or_default());
            }
            self.enter(GroupState::Stable, now);
            outcome.to_store = true;
        }
        self.send_assignments(now, outcome);
        Ok(())
    }

    /// Gives their assignments to all who have asked.
    fn send_assignments(&mut self, now: Now, outcome: &mut Outcome) {
        for member in self.members.values_mut() {
            let Some(ticket) = member.syncing.take() else { continue };
            member.renew(now);
            let answer = SyncGroupResponse::default()
                .with_protocol_type(self.protocol_type.clone())
                .with_protocol_name(self.protocol.clone())
                .with_assignment(member.assignment.clone());
            outcome.synced.push((ticket, answer));
        }
    }

    pub(in crate::groups) fn heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        now: Now,
    ) -> Result<(), Code> {
        let id = &request.member_id;
        self.check_member(id, request.group_instance_id.as_ref())?;
        if request.generation_id != self.generation {
            return Err(Code::IllegalGeneration);
        }
        self.members.get_mut(id).ok_or(Code::UnknownMemberId)?.renew(now);
        match self.state {
            GroupState::Empty => Err(Code::UnknownMemberId),
            GroupState::PreparingRebalance => Err(Code::RebalanceInProgress),
            GroupState::CompletingRebalance | GroupState::Stable => Ok(()),
        }
    }

    /// Members leave, or an administrator takes them out. One result for each.
    pub(in crate::groups) fn leave(
        &mut self,
        members: &[MemberIdentity],
        now: Now,
        limits: &Limits,
    ) -> (Vec<Result<(), Code>>, Outcome) {
        let mut outcome = Outcome::default();
        let left = members.iter().map(|member| self.leave_one(member, &mut outcome));
        let left: Vec<_> = left.collect();
        if left.iter().any(Result::is_ok) {
            self.rebalance_without(now, limits, &mut outcome);
        }
        (left, outcome)
    }

    fn leave_one(&mut self, member: &MemberIdentity, outcome: &mut Outcome) -> Result<(), Code> {
        let instance = member.group_instance_id.as_ref();
        let id = if member.member_id.is_empty() {
            let id = instance.and_then(|instance| self.member_of(instance));
            id.cloned().ok_or(Code::UnknownMemberId)?
        } else {
            if !self.pending_members.contains_key(&member.member_id) {
                self.check_member(&member.member_id, instance)?;
            }
            member.member_id.clone()
        };
        self.remove(&id, Code::UnknownMemberId, outcome);
        Ok(())
    }

    /// Whether offsets may be committed. A member that commits is alive.
    pub(in crate::groups) fn check_commit(
        &mut self,
        by: &Committer<'_>,
        now: Now,
    ) -> Result<(), Code> {
        if by.generation < 0 && self.state == GroupState::Empty {
            return Ok(());
        }
        if by.generation >= 0 || !by.member_id.is_empty() || by.instance.is_some() {
            self.check_member(by.member_id, by.instance)?;
            if by.generation != self.generation {
                return Err(Code::IllegalGeneration);
            }
        } else if !by.is_transactional && self.state != GroupState::Empty {
            return Err(Code::UnknownMemberId);
        }
        if by.is_transactional {
            return Ok(());
        }
        if self.state == GroupState::CompletingRebalance {
            return Err(Code::RebalanceInProgress);
        }
        if let Some(member) = self.members.get_mut(by.member_id) {
            member.renew(now);
        }
        Ok(())
    }
}
