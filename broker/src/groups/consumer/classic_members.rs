//! Members of the classic protocol in a consumer group, such as during a rolling upgrade of the clients (Kafka's `GroupMetadataManager`). Their
//! generation is the member epoch. They are told to rejoin whenever their assignment changes, and get it without waiting for others.

#![forbid(unsafe_code)]

use super::super::classic::{ID_IS_REQUIRED, JoinContext};
use super::member::{Assignment, ClassicMember, Member, MemberMetadata};
use super::{Changes, Code, ConsumerGroup, GroupContext};
use crate::groups::modern::{MemberState, holds, pairs, without_epochs};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use loglane_protocol::messages::consumer_protocol_assignment::TopicPartition;
use loglane_protocol::messages::leave_group_request::MemberIdentity;
use loglane_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, HeartbeatRequest, JoinGroupResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use loglane_protocol::{Message, StrBytes};

const CONSUMER: StrBytes = StrBytes::from_static_str("consumer");

impl ConsumerGroup {
    pub(in crate::groups) fn join(
        &mut self,
        joining: &JoinContext<'_>,
        context: &GroupContext<'_>,
    ) -> Result<(JoinGroupResponse, Changes), Code> {
        let own = super::super::own;
        let request = joining.request;
        let mut changes = Changes::new();
        let classic = ClassicMember {
            session_timeout_ms: request.session_timeout_ms,
            protocols: request
                .protocols
                .iter()
                .map(|protocol| (own(&protocol.name), Bytes::copy_from_slice(&protocol.metadata)))
                .collect(),
        };
        self.check_protocols(&request.protocol_type, &classic)?;
        let response = JoinGroupResponse::default().with_protocol_type(Some(CONSUMER));
        let is_new = request.member_id.is_empty();
        if is_new && request.group_instance_id.is_none() && joining.version >= ID_IS_REQUIRED {
            let response = JoinGroupResponse::default()
                .with_member_id(joining.new_id())
                .with_error_code(Code::MemberIdRequired.code());
            return Ok((response, changes));
        }
        let subscription = classic.subscription().ok_or(Code::InconsistentGroupProtocol)?;
        let id = self.admit_classic(joining, context, &mut changes)?;
        let known = self.members.get(&id).map(|member| member.metadata.clone());
        let protocol = classic.protocols.first().map(|(name, _)| name.clone());
        let metadata = MemberMetadata {
            instance: request.group_instance_id.as_ref().map(own),
            rack: subscription.rack_id.as_ref().map(own),
            client_id: own(&joining.client_id),
            client_host: joining.client_host.clone(),
            topics: subscription.topics.iter().map(own).collect(),
            pattern: None,
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            assignor: known.and_then(|known| known.assignor),
            classic: Some(classic),
        };
        let subscribes = self.set_metadata(&id, metadata, &mut changes);
        let owned = subscription.owned_partitions.iter().filter_map(|topic| {
            let (id, _) = (context.topic)(&topic.topic)?;
            Some((id, topic.partitions.iter().copied().collect()))
        });
        self.reconcile(&id, subscribes, Some(&owned.collect()), context, &mut changes);
        let member = self.members.get_mut(&id).ok_or(Code::UnknownMemberId)?;
        // It has to ask for its assignment next.
        member.rebalance_deadline_ms = Some(member.rebalance_due_ms(context.now.steady_ms));
        member.renew(context.now.steady_ms, context.session_timeout_ms);
        let response = response
            .with_member_id(id)
            .with_generation_id(member.current.epoch)
            .with_protocol_name(protocol);
        Ok((response, changes))
    }

    /// All other members must know one of the protocols of a member.
    fn check_protocols(
        &self,
        protocol_type: &StrBytes,
        member: &ClassicMember,
    ) -> Result<(), Code> {
        let others = self.members.values().filter_map(|member| member.metadata.classic.as_ref());
        let others: Vec<_> = others.collect();
        let is_known = |name: &StrBytes| others.iter().all(|other| other.knows(name));
        let speaks =
            *protocol_type == CONSUMER && member.protocols.iter().any(|(name, _)| is_known(name));
        speaks.then_some(()).ok_or(Code::InconsistentGroupProtocol)
    }

    fn admit_classic(
        &mut self,
        joining: &JoinContext<'_>,
        context: &GroupContext<'_>,
        changes: &mut Changes,
    ) -> Result<StrBytes, Code> {
        let request = joining.request;
        let id = match request.member_id.is_empty() {
            true => joining.new_id(),
            false => super::super::own(&request.member_id),
        };
        let known =
            request.group_instance_id.as_ref().map(|instance| self.members.of_instance(instance));
        match known {
            Some(Some((known, _))) if request.member_id.is_empty() => {
                let known = known.clone();
                self.members.replace(&known, &id, changes);
            }
            Some(Some((known, _))) if *known != id => return Err(Code::FencedInstanceId),
            Some(None) if !request.member_id.is_empty() => return Err(Code::UnknownMemberId),
            _ if self.members.contains_key(&id) => {}
            _ => {
                self.members.check_room(context.members_max).map_err(|refusal| refusal.code)?;
                self.members.insert(id.clone(), Member::default());
            }
        }
        Ok(id)
    }

    /// The assignment of a member.
    pub(in crate::groups) fn sync(
        &mut self,
        request: &SyncGroupRequest,
        context: &GroupContext<'_>,
    ) -> Result<SyncGroupResponse, Code> {
        let (id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        let group_epoch = self.value.epoch;
        let member = self.classic_member(id, instance, request.generation_id)?;
        let Some(classic) = &member.metadata.classic else { return Err(Code::UnknownMemberId) };
        let is_other = |sent: &Option<StrBytes>, known: Option<&StrBytes>| {
            sent.as_ref().is_some_and(|sent| Some(sent) != known)
        };
        let protocol = classic.protocols.first().map(|(name, _)| name);
        if is_other(&request.protocol_type, Some(&CONSUMER))
            || is_other(&request.protocol_name, protocol)
        {
            return Err(Code::InconsistentGroupProtocol);
        }
        let assignment =
            write_assignment(&without_epochs(&member.current.assigned), classic, context);
        if group_epoch > member.current.epoch && member.current.state != MemberState::Unrevoked {
            member
                .rebalance_deadline_ms
                .get_or_insert(member.rebalance_due_ms(context.now.steady_ms));
            return Err(Code::RebalanceInProgress);
        }
        member.rebalance_deadline_ms = None;
        member.renew(context.now.steady_ms, context.session_timeout_ms);
        Ok(SyncGroupResponse::default()
            .with_protocol_type(request.protocol_type.clone())
            .with_protocol_name(request.protocol_name.clone())
            .with_assignment(assignment))
    }

    pub(in crate::groups) fn classic_heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        context: &GroupContext<'_>,
    ) -> Result<(), Code> {
        let (id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        let needs_rejoin = self.needs_rejoin(id);
        let member = self.classic_member(id, instance, request.generation_id)?;
        member.renew(context.now.steady_ms, context.session_timeout_ms);
        if !needs_rejoin {
            return Ok(());
        }
        member.rebalance_deadline_ms.get_or_insert(member.rebalance_due_ms(context.now.steady_ms));
        Err(Code::RebalanceInProgress)
    }

    /// Whether a member would get something else if it joined again.
    fn needs_rejoin(&self, id: &StrBytes) -> bool {
        let Some(member) = self.members.get(id) else { return false };
        let waits = || {
            pairs(&member.target).any(|(topic, partition)| {
                !holds(&member.current.assigned, topic, partition)
                    && self
                        .members
                        .others(id)
                        .any(|other| other.current.since(topic, partition).is_some())
            })
        };
        match member.current.state {
            _ if member.current.epoch < self.value.epoch => true,
            MemberState::Stable => false,
            MemberState::Unrevoked => true,
            MemberState::Unreleased => !waits(),
        }
    }

    fn classic_member(
        &mut self,
        id: &StrBytes,
        instance: Option<&StrBytes>,
        generation: i32,
    ) -> Result<&mut Member, Code> {
        self.members.find(id, instance).map_err(|refusal| refusal.code)?;
        let member = self.members.get_mut(id).ok_or(Code::UnknownMemberId)?;
        match member.metadata.classic {
            None => Err(Code::UnknownMemberId),
            Some(_) if generation != member.current.epoch => Err(Code::IllegalGeneration),
            Some(_) => Ok(member),
        }
    }

    /// Members leave, or an administrator takes them out, whatever they speak. One result for each.
    pub(in crate::groups) fn classic_leave(
        &mut self,
        members: &[MemberIdentity],
        context: &GroupContext<'_>,
    ) -> (Vec<Result<(), Code>>, Changes) {
        let found = members.iter().map(|member| {
            let instance = member.group_instance_id.as_ref();
            let known = instance.and_then(|instance| self.members.of_instance(instance));
            let id = match known {
                Some((known, _)) if member.member_id.is_empty() => known,
                _ => &member.member_id,
            };
            self.members.find(id, instance).map_err(|refusal| refusal.code)?;
            Ok(id.clone())
        });
        let found: Vec<Result<StrBytes, Code>> = found.collect();
        let ids: Vec<StrBytes> = found.iter().flatten().cloned().collect();
        let changes = self.remove(&ids, context);
        (found.into_iter().map(|found| found.map(drop)).collect(), changes)
    }
}

impl ClassicMember {
    fn knows(&self, protocol: &StrBytes) -> bool {
        self.protocols.iter().any(|(name, _)| name == protocol)
    }

    pub(super) fn subscription(&self) -> Option<ConsumerProtocolSubscription> {
        read(&self.protocols.first()?.1)
    }
}

/// A message with its version before it.
pub(super) fn read<M: Message>(bytes: &Bytes) -> Option<M> {
    let mut body = bytes.clone();
    let version = body.try_get_i16().ok().filter(|version| *version >= 0)?;
    M::decode(&mut body, version.min(M::VERSIONS.max)).ok()
}

/// Partitions as a member of the classic protocol reads them, in the version that it speaks.
pub(super) fn write_assignment(
    assignment: &Assignment,
    member: &ClassicMember,
    context: &GroupContext<'_>,
) -> Bytes {
    let version = member.protocols.first().and_then(|(_, metadata)| metadata.first_chunk());
    let version = version.map_or(0, |version| i16::from_be_bytes(*version));
    let version = version.clamp(0, ConsumerProtocolAssignment::VERSIONS.max);
    let topics = assignment.iter().filter_map(|(id, partitions)| {
        let topic = TopicPartition::default().with_topic((context.name)(id)?);
        Some(topic.with_partitions(partitions.iter().copied().collect()))
    });
    let assignment = ConsumerProtocolAssignment::default();
    let assignment = assignment.with_assigned_partitions(topics.collect());
    let mut bytes = BytesMut::new();
    bytes.put_i16(version);
    match assignment.encode(&mut bytes, version) {
        Ok(()) => bytes.freeze(),
        Err(error) => {
            tracing::error!(%error, "cannot write an assignment");
            Bytes::new()
        }
    }
}
