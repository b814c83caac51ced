//! A rebalance, from the first JoinGroup to the next generation, and its timeouts (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::{ClassicGroup, Code, GroupState, Limits, Now, Outcome, StrBytes};
use bytes::Bytes;
use loglane_protocol::messages::join_group_response::JoinGroupResponseMember;
use loglane_protocol::messages::{JoinGroupResponse, SyncGroupResponse};
use std::collections::BTreeMap;

/// The time in which members join.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rebalance {
    pub(super) due_ms: i64,
    /// The group was empty: whoever starts its consumers one after the other gets one rebalance for all.
    pub(super) first: Option<InitialDelay>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct InitialDelay {
    /// How much longer it may wait.
    left_ms: i64,
    /// Somebody has joined since it began to wait.
    pub(super) has_more: bool,
}

impl ClassicGroup {
    /// When [`ClassicGroup::tick`] has something to do.
    pub(in crate::groups) fn next_due_ms(&self) -> Option<i64> {
        let members = self.members.values().filter_map(super::Member::ends_ms);
        let pending_members = self.pending_members.values().copied();
        let rebalance = self.rebalance.map(|rebalance| rebalance.due_ms);
        members.chain(pending_members).chain(rebalance).chain(self.sync_due_ms).min()
    }

    /// Removes the members whose timeouts have expired.
    pub(in crate::groups) fn tick(&mut self, now: Now, limits: &Limits) -> Outcome {
        let mut outcome = Outcome::default();
        let pending_members = self.pending_members.len();
        self.pending_members.retain(|_, due_ms| *due_ms > now.steady_ms);
        if self.pending_members.len() < pending_members {
            self.complete_if_all_joined(now, &mut outcome);
        }
        let is_late =
            |member: &super::Member| member.ends_ms().is_some_and(|due| due <= now.steady_ms);
        let late = self.members.iter().filter(|(_, member)| is_late(member));
        let late: Vec<StrBytes> = late.map(|(id, _)| id.clone()).collect();
        for id in &late {
            self.remove(id, Code::UnknownMemberId, &mut outcome);
        }
        if !late.is_empty() {
            self.rebalance_without(now, limits, &mut outcome);
        }
        if self.sync_due_ms.is_some_and(|due| due <= now.steady_ms) {
            self.sync_due_ms = None;
            let silent = self.members.iter().filter(|(_, member)| !member.has_synced);
            let silent: Vec<StrBytes> = silent.map(|(id, _)| id.clone()).collect();
            for id in &silent {
                self.remove(id, Code::UnknownMemberId, &mut outcome);
            }
            if !silent.is_empty() {
                self.prepare_rebalance(now, limits, &mut outcome);
            }
        }
        if let Some(rebalance) =
            self.rebalance.filter(|rebalance| rebalance.due_ms <= now.steady_ms)
        {
            match rebalance.first {
                Some(InitialDelay { left_ms, has_more: true }) if left_ms > 0 => {
                    let delay_ms = limits.initial_delay_ms.min(left_ms);
                    let first = InitialDelay { left_ms: left_ms - delay_ms, has_more: false };
                    self.rebalance =
                        Some(Rebalance { due_ms: now.steady_ms + delay_ms, first: Some(first) });
                }
                _ => self.complete_join(now, &mut outcome),
            }
        }
        outcome
    }

    /// The group could not be stored: nobody has an assignment, and all are to join again.
    pub(in crate::groups) fn not_stored(&mut self, now: Now, limits: &Limits) -> Outcome {
        let mut outcome = Outcome::default();
        if self.state == GroupState::Stable {
            self.members.values_mut().for_each(|member| member.assignment = Bytes::new());
            self.prepare_rebalance(now, limits, &mut outcome);
        }
        outcome
    }

    /// Somebody has left.
    pub(super) fn rebalance_without(&mut self, now: Now, limits: &Limits, outcome: &mut Outcome) {
        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => {
                self.prepare_rebalance(now, limits, outcome);
            }
            _ => self.complete_if_all_joined(now, outcome),
        }
    }

    /// Has all members join again.
    pub(super) fn prepare_rebalance(&mut self, now: Now, limits: &Limits, outcome: &mut Outcome) {
        if self.state == GroupState::CompletingRebalance {
            for member in self.members.values_mut() {
                member.assignment = Bytes::new();
                if let Some(ticket) = member.syncing.take() {
                    let code = Code::RebalanceInProgress.code();
                    let answer = SyncGroupResponse::default().with_error_code(code);
                    outcome.synced.push((ticket, answer));
                    member.renew(now);
                }
            }
        }
        self.sync_due_ms = None;
        if self.state == GroupState::Empty {
            let delay_ms = limits.initial_delay_ms;
            let left_ms = (self.rebalance_timeout_ms() - delay_ms).max(0);
            let first = Some(InitialDelay { left_ms, has_more: false });
            self.rebalance = Some(Rebalance { due_ms: now.steady_ms + delay_ms, first });
            self.enter(GroupState::PreparingRebalance, now);
            return;
        }
        let due_ms = now.steady_ms + self.rebalance_timeout_ms();
        self.rebalance = Some(Rebalance { due_ms, first: None });
        self.enter(GroupState::PreparingRebalance, now);
        self.complete_if_all_joined(now, outcome);
    }

    /// Goes on if everybody is there, except in the first rebalance, which gives others time to come.
    pub(super) fn complete_if_all_joined(&mut self, now: Now, outcome: &mut Outcome) {
        let is_first = self.rebalance.is_some_and(|rebalance| rebalance.first.is_some());
        let all_joined = self.pending_members.is_empty()
            && self.members.values().all(|member| member.joining.is_some());
        if self.state == GroupState::PreparingRebalance && !is_first && all_joined {
            self.complete_join(now, outcome);
        }
    }

    /// Begins the next generation with those who have joined.
    fn complete_join(&mut self, now: Now, outcome: &mut Outcome) {
        let has_left = |member: &super::Member| member.joining.is_none();
        let gone = self.members.iter();
        let gone = gone.filter(|(_, member)| has_left(member) && member.instance.is_none());
        for id in gone.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.remove(&id, Code::UnknownMemberId, outcome);
        }
        let leader = self.leader.as_ref().and_then(|leader| self.members.get(leader));
        if leader.is_none_or(has_left) {
            let joined = self.members.iter().find(|(_, member)| !has_left(member));
            match joined.map(|(id, _)| id.clone()) {
                Some(id) => self.leader = Some(id),
                None if self.members.is_empty() => {}
                None => {
                    // Only static members are left, which have not come back. Their sessions end some time.
                    let due_ms = now.steady_ms + self.rebalance_timeout_ms().max(1);
                    self.rebalance = Some(Rebalance { due_ms, first: None });
                    return;
                }
            }
        }
        self.rebalance = None;
        self.generation = self.generation.wrapping_add(1).max(0);
        self.protocol = self.choose_protocol();
        self.topics = self.subscribed_topics();
        if self.members.is_empty() {
            self.enter(GroupState::Empty, now);
            outcome.to_store = true;
            return;
        }
        self.enter(GroupState::CompletingRebalance, now);
        self.sync_due_ms = Some(now.steady_ms + self.rebalance_timeout_ms());
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            let answer = self.joined(&id);
            let Some(member) = self.members.get_mut(&id) else { continue };
            (member.is_new, member.has_synced) = (false, false);
            member.renew(now);
            if let Some(ticket) = member.joining.take() {
                outcome.joined.push((ticket, answer));
            }
        }
    }

    /// What a member learns when it has joined. The leader learns of all others.
    pub(super) fn joined(&self, id: &StrBytes) -> JoinGroupResponse {
        let response = JoinGroupResponse::default()
            .with_generation_id(self.generation)
            .with_protocol_type(self.protocol_type.clone())
            .with_protocol_name(self.protocol.clone())
            .with_leader(self.leader.clone().unwrap_or_default())
            .with_member_id(id.clone());
        if self.leader.as_ref() != Some(id) {
            return response;
        }
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let members = self.members.iter().map(|(id, member)| {
            JoinGroupResponseMember::default()
                .with_member_id(id.clone())
                .with_group_instance_id(member.instance.clone())
                .with_metadata(member.metadata(protocol))
        });
        response.with_members(members.collect())
    }

    /// Takes a member out. What it waits for is answered.
    pub(super) fn remove(&mut self, id: &StrBytes, code: Code, outcome: &mut Outcome) {
        if let Some(mut member) = self.members.remove(id) {
            fail_waiting(&mut member, StrBytes::new(), code, outcome);
        }
        self.pending_members.remove(id);
        if self.leader.as_ref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    /// Each member votes for the first of its protocols that all know. The most votes win.
    pub(super) fn choose_protocol(&self) -> Option<StrBytes> {
        let first = self.members.values().next()?;
        let names = first.protocols.iter().map(|(name, _)| name);
        let mut votes: BTreeMap<&StrBytes, usize> =
            names.filter(|name| self.is_known_to_all(name)).map(|name| (name, 0)).collect();
        for member in self.members.values() {
            let mut names = member.protocols.iter().map(|(name, _)| name);
            if let Some(name) = names.find(|name| votes.contains_key(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(name, _)| name.clone())
    }

    pub(super) fn is_known_to_all(&self, protocol: &StrBytes) -> bool {
        let knows =
            |member: &super::Member| member.protocols.iter().any(|(name, _)| name == protocol);
        self.members.values().all(knows)
    }

    /// The longest that one of the members asks for.
    pub(super) fn rebalance_timeout_ms(&self) -> i64 {
        let timeouts = self.members.values().map(|member| member.rebalance_timeout_ms);
        timeouts.max().unwrap_or_default().max(0).into()
    }
}

/// Answers the requests of a member that wait, with an error.
pub(super) fn fail_waiting(
    member: &mut super::Member,
    id: StrBytes,
    code: Code,
    outcome: &mut Outcome,
) {
    if let Some(ticket) = member.joining.take() {
        let answer = JoinGroupResponse::default().with_member_id(id).with_error_code(code.code());
        outcome.joined.push((ticket, answer));
    }
    if let Some(ticket) = member.syncing.take() {
        let answer = SyncGroupResponse::default().with_error_code(code.code());
        outcome.synced.push((ticket, answer));
    }
}
