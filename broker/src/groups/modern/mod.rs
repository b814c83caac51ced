//! The members of a group whose coordinator computes the assignment: a consumer group (KIP-848) or a streams group (KIP-1071). Kafka has this
//! in `ConsumerGroup`, `StreamsGroup` and `GroupMetadataManager`.
//!
//! The log has three records of each member: its metadata, its target assignment, and its current assignment. [`Protocol`] says how they are
//! written and what is assigned. Fencing, timeouts and reconciliation are the same for both kinds of group.

#![forbid(unsafe_code)]

mod reconcile;

pub(super) use reconcile::{
    Assignment, AssignmentEpochs, CurrentAssignment, MemberState, holds, pairs, with_epochs,
    without_epochs,
};

use super::recorded::Changes;
use super::{Code, Committer, Refusal};
use bytes::Bytes;
use loglane_protocol::StrBytes;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::{Deref, DerefMut};

/// The member epoch of a request to join.
pub(super) const JOIN: i32 = 0;
/// The member epoch of a static member that has left and may come back.
pub(super) const STATIC_LEAVE: i32 = -2;

/// The member epochs of a request to leave: for good, or for a while.
pub(super) const LEAVES: [i32; 2] = [-1, STATIC_LEAVE];

/// The metadata of a member, which stands for its protocol.
pub(super) trait Protocol: Default + Debug + Sized {
    /// What the assigned partitions are of.
    type Key: Ord + Clone + Default + Debug;
    type RecordKey;
    /// The records of a member: its metadata, its target assignment and its current assignment.
    const RECORDS: [fn(StrBytes) -> Self::RecordKey; 3];

    fn write(&self) -> Bytes;
    fn write_target(target: &Assignment<Self::Key>) -> Bytes;
    fn write_current(current: &CurrentAssignment<Self::Key>) -> Bytes;
    fn instance(&self) -> Option<&StrBytes>;
    fn rebalance_timeout_ms(&self) -> i32;

    /// The session timeout of a member that speaks the classic protocol. `None` for all others.
    fn classic_session_ms(&self) -> Option<i32> {
        None
    }

    /// Whether the records say in which epoch these partitions were assigned.
    fn has_epochs(_: &Self::Key) -> bool {
        true
    }
}

#[derive(Default, Debug)]
pub(super) struct Member<P: Protocol> {
    pub(super) metadata: P,
    pub(super) current: CurrentAssignment<P::Key>,
    pub(super) target: Assignment<P::Key>,
    /// Whether the log has a target for it. A streams group writes an empty one too.
    pub(super) has_target: bool,
    /// When its session expires. The deadlines are not in the log.
    pub(super) session_due_ms: i64,
    /// When its rebalance timeout expires: by then it must have revoked partitions, or have sent JoinGroup or SyncGroup.
    pub(super) rebalance_deadline_ms: Option<i64>,
}

/// The members of a group, by their ids.
#[derive(Default, Debug)]
pub(super) struct Members<P: Protocol>(BTreeMap<StrBytes, Member<P>>);

impl<P: Protocol> Deref for Members<P> {
    type Target = BTreeMap<StrBytes, Member<P>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<P: Protocol> DerefMut for Members<P> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

pub(super) fn unknown(id: &StrBytes) -> Refusal {
    Refusal::new(Code::UnknownMemberId, format!("the group has no member {id}"))
}

impl<P: Protocol> Member<P> {
    /// Starts its session anew. `session_ms` is the timeout of the group.
    pub(super) fn renew(&mut self, now_ms: i64, session_ms: i64) {
        self.session_due_ms =
            now_ms + self.metadata.classic_session_ms().map_or(session_ms, i64::from);
    }

    /// When a rebalance timeout that starts now expires.
    pub(super) fn rebalance_due_ms(&self, now_ms: i64) -> i64 {
        now_ms + i64::from(self.metadata.rebalance_timeout_ms().max(0))
    }

    /// Runs the rebalance timeout if the member has partitions to revoke, and stops it otherwise.
    fn await_revocation(&mut self, now_ms: i64) {
        self.rebalance_deadline_ms =
            (self.current.state == MemberState::Unrevoked).then(|| self.rebalance_due_ms(now_ms));
    }

    fn due_ms(&self) -> i64 {
        self.rebalance_deadline_ms.unwrap_or(i64::MAX).min(self.session_due_ms)
    }

    /// Fences a heartbeat with another epoch. The previous epoch passes if the member owns only what it is assigned, since the response with
    /// the new one may have been lost. `None` stands for a member that may own anything.
    pub(super) fn check_heartbeat(
        &self,
        epoch: i32,
        owned: Option<&Assignment<P::Key>>,
    ) -> Result<(), Refusal> {
        let CurrentAssignment { epoch: own, previous_epoch, assigned, .. } = &self.current;
        let is_subset =
            |owned| pairs(owned).all(|(key, partition)| holds(assigned, key, partition));
        if epoch == *own || epoch < *own && epoch == *previous_epoch && owned.is_some_and(is_subset)
        {
            return Ok(());
        }
        let message = format!(
            "the member epoch is {own}, not {epoch}: the member must give up its assignment and rejoin"
        );
        Err(Refusal::new(Code::FencedMemberEpoch, message))
    }

    /// The code for a commit or a fetch of offsets with another epoch.
    fn wrong_epoch(&self) -> Code {
        self.metadata
            .classic_session_ms()
            .map_or(Code::StaleMemberEpoch, |_| Code::IllegalGeneration)
    }

    fn records(&self, id: &StrBytes) -> impl Iterator<Item = (P::RecordKey, Option<Bytes>)> {
        let values =
            [self.metadata.write(), P::write_target(&self.target), P::write_current(&self.current)];
        P::RECORDS.map(|record| record(id.clone())).into_iter().zip(values.map(Some))
    }

    fn current_record(&self, id: &StrBytes) -> (P::RecordKey, Option<Bytes>) {
        let [.., record] = P::RECORDS;
        (record(id.clone()), Some(P::write_current(&self.current)))
    }
}

impl<P: Protocol> Members<P> {
    /// The static member with an instance id.
    pub(super) fn of_instance(&self, instance: &StrBytes) -> Option<(&StrBytes, &Member<P>)> {
        self.iter().find(|(_, member)| member.metadata.instance() == Some(instance))
    }

    /// The sender of a request, by its member id and, if it is static, by its instance id.
    pub(super) fn find(
        &self,
        id: &StrBytes,
        instance: Option<&StrBytes>,
    ) -> Result<&Member<P>, Refusal> {
        let Some(instance) = instance else { return self.get(id).ok_or_else(|| unknown(id)) };
        let (code, message) = match self.of_instance(instance) {
            Some((known, member)) if known == id => return Ok(member),
            Some((known, _)) => (
                Code::FencedInstanceId,
                format!("member {known} has taken over the instance id {instance}"),
            ),
            None => (Code::UnknownMemberId, format!("no member has the instance id {instance}")),
        };
        Err(Refusal::new(code, message))
    }

    pub(super) fn check_room(&self, members_max: usize) -> Result<(), Refusal> {
        if self.len() < members_max {
            return Ok(());
        }
        let message = format!("the group has reached its maximum size of {members_max} members");
        Err(Refusal::new(Code::GroupMaxSizeReached, message))
    }

    /// Gives a static member that has come back under a new id all that its old id had.
    pub(super) fn replace(
        &mut self,
        old: &StrBytes,
        id: &StrBytes,
        changes: &mut Changes<P::RecordKey>,
    ) {
        let Some(mut member) = self.take_out(old, changes) else { return };
        (member.current.epoch, member.current.previous_epoch, member.has_target) =
            (JOIN, JOIN, true);
        changes.extend(member.records(id));
        self.insert(id.clone(), member);
    }

    /// Lets a static member leave for a while. It keeps its assignment until its session expires.
    pub(super) fn leave_temporarily(&mut self, id: &StrBytes) -> Changes<P::RecordKey> {
        let Some(member) = self.get_mut(id) else { return Changes::new() };
        (member.current.epoch, member.current.revoking, member.rebalance_deadline_ms) =
            (STATIC_LEAVE, AssignmentEpochs::new(), None);
        vec![member.current_record(id)]
    }

    /// Removes a member, which frees its partitions.
    pub(super) fn take_out(
        &mut self,
        id: &StrBytes,
        changes: &mut Changes<P::RecordKey>,
    ) -> Option<Member<P>> {
        self.remove(id).inspect(|_| changes.extend(Self::tombstones(id)))
    }

    /// The tombstones of a member, in the order that Kafka needs.
    pub(super) fn tombstones(id: &StrBytes) -> impl Iterator<Item = (P::RecordKey, Option<Bytes>)> {
        P::RECORDS.into_iter().rev().map(|record| (record(id.clone()), None))
    }

    /// The members whose session or rebalance timeout has expired. The caller removes them.
    pub(super) fn expired(&self, now_ms: i64) -> Vec<StrBytes> {
        let expired = self.iter().filter(|(_, member)| member.due_ms() <= now_ms);
        let expired = expired.map(|(id, member)| {
            let timeout = if member.session_due_ms <= now_ms { "session" } else { "rebalance" };
            tracing::info!(member = %id, "removing a member from its group: its {timeout} timeout has expired");
            id.clone()
        });
        expired.collect()
    }

    /// When the next timeout expires.
    pub(super) fn next_due_ms(&self) -> Option<i64> {
        self.values().map(Member::due_ms).min()
    }

    /// Whether all members have reached the target of this epoch.
    pub(super) fn are_reconciled(&self, target_epoch: i32) -> bool {
        self.values().all(|Member { current, .. }| {
            current.state == MemberState::Stable && current.epoch == target_epoch
        })
    }

    /// Brings a member one step nearer to its target, or to `instead`. `conflicts` tells whether another member, its second argument, keeps a
    /// partition from it.
    pub(super) fn reconcile(
        &mut self,
        id: &StrBytes,
        (target_epoch, instead): (i32, Option<&Assignment<P::Key>>),
        owned: Option<&Assignment<P::Key>>,
        now_ms: i64,
        conflicts: impl Fn(&Member<P>, &Member<P>, &P::Key, i32) -> bool,
    ) -> Option<(P::RecordKey, Option<Bytes>)> {
        let member = self.get(id)?;
        let is_taken = |key: &P::Key, partition| {
            self.others(id).any(|other| conflicts(member, other, key, partition))
        };
        let target = (target_epoch, instead.unwrap_or(&member.target));
        let next = member.current.step(target, owned, is_taken, P::has_epochs);
        let member = self.get_mut(id).filter(|member| member.current != next)?;
        member.current = next;
        // The timeout of a classic member starts when it is told to rejoin.
        if member.metadata.classic_session_ms().is_none() {
            member.await_revocation(now_ms);
        }
        Some(member.current_record(id))
    }

    pub(super) fn others(&self, id: &StrBytes) -> impl Iterator<Item = &Member<P>> {
        self.iter().filter(move |(other, _)| *other != id).map(|(_, other)| other)
    }

    /// Checks whether a client may commit offsets. One that is no member may if the group is empty, or in a transaction.
    pub(super) fn check_commit(&self, by: &Committer<'_>) -> Result<(), Code> {
        let is_nobody = by.member_id.is_empty() && by.instance.is_none();
        if by.generation < 0 && (self.is_empty() || by.is_transactional && is_nobody) {
            return Ok(());
        }
        let member = self.get(by.member_id).ok_or(Code::UnknownMemberId)?;
        match member.metadata.classic_session_ms() {
            None if !by.knows_epochs => Err(Code::UnsupportedVersion),
            _ if by.generation <= member.current.epoch => Ok(()),
            _ => Err(member.wrong_epoch()),
        }
    }

    /// Checks a commit for one partition. A member that has not learned its new epoch yet may commit for what it owned in its old one.
    pub(super) fn check_partition(
        &self,
        by: &Committer<'_>,
        key: impl FnOnce() -> Option<P::Key>,
        partition: i32,
    ) -> Result<(), Code> {
        let member = self.get(by.member_id).filter(|member| member.current.epoch != by.generation);
        let Some(member) = member else { return Ok(()) };
        match key().and_then(|key| member.current.since(&key, partition)) {
            Some(since) if since <= by.generation => Ok(()),
            _ => Err(member.wrong_epoch()),
        }
    }

    /// Checks whether a member may fetch offsets.
    pub(super) fn check_fetch(&self, id: &StrBytes, epoch: i32) -> Result<(), Code> {
        let member = self.get(id).ok_or(Code::UnknownMemberId)?;
        if member.current.epoch == epoch { Ok(()) } else { Err(member.wrong_epoch()) }
    }

    /// Starts the timeouts of members that were just read from the log.
    pub(super) fn expect(&mut self, now_ms: i64, session_ms: i64) {
        for member in self.values_mut() {
            member.renew(now_ms, session_ms);
            member.await_revocation(now_ms);
        }
    }

    /// The records of all members.
    pub(super) fn records(&self) -> impl Iterator<Item = (P::RecordKey, Option<Bytes>)> {
        self.iter().flat_map(|(id, member)| member.records(id))
    }

    /// Takes over the deadlines that the members had before a rollback.
    pub(super) fn keep_transient_state(&mut self, before: &Members<P>) {
        for (id, before) in before.iter() {
            let Some(member) = self.get_mut(id) else { continue };
            member.session_due_ms = before.session_due_ms;
            if member.current == before.current {
                member.rebalance_deadline_ms = before.rebalance_deadline_ms;
            }
        }
    }
}
