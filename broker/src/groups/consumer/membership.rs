//! Members of a consumer group join, rejoin, leave and expire (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::member::{Assignment, Member, MemberMetadata};
use super::{Changes, Code, ConsumerGroup, GroupContext, Heartbeat, RecordKey, Refusal};
use crate::groups::modern::{JOIN, Protocol as _, STATIC_LEAVE};
use loglane_protocol::StrBytes;

impl ConsumerGroup {
    pub(in crate::groups) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The id of the member that a heartbeat is from. One that joins is in the group from now on.
    pub(super) fn admit(
        &mut self,
        heartbeat: &Heartbeat<'_>,
        owned: Option<&Assignment>,
        context: &GroupContext<'_>,
        changes: &mut Changes,
    ) -> Result<StrBytes, Refusal> {
        let request = heartbeat.request;
        let id = match request.member_id.is_empty() {
            true => heartbeat.new_id.clone(),
            false => super::super::own(&request.member_id),
        };
        let instance = request.instance_id.as_ref();
        if request.member_epoch != JOIN {
            self.members.find(&id, instance)?.check_heartbeat(request.member_epoch, owned)?;
            return Ok(id);
        }
        if let Some(member) = self.members.get_mut(&id) {
            if instance.is_some_and(|instance| member.metadata.instance.as_ref() != Some(instance))
            {
                let message = format!("member {} has another instance id", id.as_str());
                return Err(Refusal::new(Code::InvalidRequest, message));
            }
            if member.current.epoch == STATIC_LEAVE {
                (member.current.epoch, member.current.previous_epoch) = (JOIN, JOIN);
            }
            return Ok(id);
        }
        if let Some((old, member)) =
            instance.and_then(|instance| self.members.of_instance(instance))
        {
            // One that speaks the classic protocol cannot say that it goes away for a while.
            if member.current.epoch != STATIC_LEAVE && member.metadata.classic.is_none() {
                let message = format!("member {} still uses this instance id", old.as_str());
                return Err(Refusal::new(Code::UnreleasedInstanceId, message));
            }
            let old = old.clone();
            self.members.replace(&old, &id, changes);
            return Ok(id);
        }
        self.members.check_room(context.members_max)?;
        self.members.insert(id.clone(), Member::default());
        Ok(id)
    }

    /// Takes in the member's metadata. True if it reads other topics than before.
    pub(super) fn update_metadata(
        &mut self,
        id: &StrBytes,
        heartbeat: &Heartbeat<'_>,
        changes: &mut Changes,
    ) -> bool {
        let own = super::super::own;
        let request = heartbeat.request;
        let Some(member) = self.members.get(id) else { return false };
        let mut metadata = member.metadata.clone();
        let update = |known: &mut Option<StrBytes>, sent: &Option<StrBytes>| {
            if let Some(sent) = sent.as_ref().filter(|sent| known.as_ref() != Some(sent)) {
                *known = Some(own(sent));
            }
        };
        update(&mut metadata.instance, &request.instance_id);
        update(&mut metadata.rack, &request.rack_id);
        update(&mut metadata.assignor, &request.server_assignor);
        update(&mut metadata.pattern, &request.subscribed_topic_regex);
        metadata.pattern = metadata.pattern.filter(|pattern| !pattern.is_empty());
        if request.rebalance_timeout_ms != -1 {
            metadata.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(topics) = &request.subscribed_topic_names {
            metadata.topics = topics.iter().map(|topic| own(&topic.0)).collect();
        }
        metadata.client_id = heartbeat.client_id.clone();
        metadata.client_host = heartbeat.client_host.clone();
        metadata.classic = None;
        let pattern = metadata.pattern.clone();
        let mut subscribes = self.set_metadata(id, metadata, changes);
        if let (Some(pattern), Some(matches)) = (pattern, heartbeat.matches.clone())
            && self.put_matches(&pattern, matches, changes)
        {
            // Topics may have changed since they were looked for.
            (subscribes, self.matched_version) = (true, None);
        }
        subscribes
    }

    /// True if the member reads other topics than before.
    pub(super) fn set_metadata(
        &mut self,
        id: &StrBytes,
        metadata: MemberMetadata,
        changes: &mut Changes,
    ) -> bool {
        let Some(member) = self.members.get_mut(id) else { return false };
        if metadata == member.metadata {
            return false;
        }
        changes.push((RecordKey::Member(id.clone()), Some(metadata.write())));
        let before = std::mem::replace(&mut member.metadata, metadata);
        let subscribes = before.topics != member.metadata.topics;
        if before.pattern == member.metadata.pattern {
            return subscribes;
        }
        self.drop_unused_patterns(changes);
        true
    }

    /// A member leaves, or a static one goes away for a while.
    pub(in crate::groups) fn leave(
        &mut self,
        id: &StrBytes,
        instance: Option<&StrBytes>,
        epoch: i32,
        context: &GroupContext<'_>,
    ) -> Result<Changes, Refusal> {
        self.members.find(id, instance)?;
        Ok(match epoch {
            STATIC_LEAVE => self.members.leave_temporarily(id),
            _ => self.remove(std::slice::from_ref(id), context),
        })
    }

    /// Takes members out. What they had is free.
    pub(in crate::groups) fn remove(
        &mut self,
        ids: &[StrBytes],
        context: &GroupContext<'_>,
    ) -> Changes {
        let mut changes = Changes::new();
        for id in ids {
            self.members.take_out(id, &mut changes);
        }
        if !changes.is_empty() {
            self.drop_unused_patterns(&mut changes);
            self.follow_topics(true, context, &mut changes);
        }
        changes
    }

    /// Removes members that were silent for too long, or have not revoked in time.
    pub(in crate::groups) fn tick(&mut self, context: &GroupContext<'_>) -> Changes {
        self.remove(&self.members.expired(context.now.steady_ms), context)
    }
}
