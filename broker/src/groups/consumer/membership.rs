//! Who is in the group: members join, come back, leave, and are given up.

#![forbid(unsafe_code)]

use super::member::{Member, Parts, Profile};
use super::{About, Around, Beat, Changes, Code, ConsumerGroup, Refusal};
use crate::groups::modern::{AWAY, JOIN, Protocol as _};
use loglane_protocol::StrBytes;

impl ConsumerGroup {
    pub(in crate::groups) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The id of the member that a heartbeat is from. One that joins is in the group from now on.
    pub(super) fn admit(
        &mut self,
        beat: &Beat<'_>,
        owned: Option<&Parts>,
        around: &Around<'_>,
        changes: &mut Changes,
    ) -> Result<StrBytes, Refusal> {
        let request = beat.request;
        let id = match request.member_id.is_empty() {
            true => beat.new_id.clone(),
            false => super::super::own(&request.member_id),
        };
        let instance = request.instance_id.as_ref();
        if request.member_epoch != JOIN {
            self.members.find(&id, instance)?.check_heartbeat(request.member_epoch, owned)?;
            return Ok(id);
        }
        if let Some(member) = self.members.get_mut(&id) {
            if instance.is_some_and(|instance| member.profile.instance.as_ref() != Some(instance)) {
                let message = format!("member {} has another instance id", id.as_str());
                return Err(Refusal::new(Code::InvalidRequest, message));
            }
            if member.current.epoch == AWAY {
                (member.current.epoch, member.current.previous_epoch) = (JOIN, JOIN);
            }
            return Ok(id);
        }
        if let Some((old, member)) =
            instance.and_then(|instance| self.members.of_instance(instance))
        {
            // One that speaks the classic protocol cannot say that it goes away for a while.
            if member.current.epoch != AWAY && member.profile.classic.is_none() {
                let message = format!("member {} has this instance id and is there", old.as_str());
                return Err(Refusal::new(Code::UnreleasedInstanceId, message));
            }
            let old = old.clone();
            self.members.replace(&old, &id, changes);
            return Ok(id);
        }
        self.members.check_room(around.members_max)?;
        self.members.insert(id.clone(), Member::default());
        Ok(id)
    }

    /// Takes in what a member says of itself. True if it reads other topics than before.
    pub(super) fn update_profile(
        &mut self,
        id: &StrBytes,
        beat: &Beat<'_>,
        changes: &mut Changes,
    ) -> bool {
        let own = super::super::own;
        let request = beat.request;
        let Some(member) = self.members.get(id) else { return false };
        let mut profile = member.profile.clone();
        let update = |known: &mut Option<StrBytes>, said: &Option<StrBytes>| {
            if let Some(said) = said.as_ref().filter(|said| known.as_ref() != Some(said)) {
                *known = Some(own(said));
            }
        };
        update(&mut profile.instance, &request.instance_id);
        update(&mut profile.rack, &request.rack_id);
        update(&mut profile.assignor, &request.server_assignor);
        update(&mut profile.pattern, &request.subscribed_topic_regex);
        profile.pattern = profile.pattern.filter(|pattern| !pattern.is_empty());
        if request.rebalance_timeout_ms != -1 {
            profile.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(topics) = &request.subscribed_topic_names {
            profile.topics = topics.iter().map(|topic| own(&topic.0)).collect();
        }
        profile.client_id = beat.client_id.clone();
        profile.client_host = beat.client_host.clone();
        profile.classic = None;
        let pattern = profile.pattern.clone();
        let mut subscribes = self.set_profile(id, profile, changes);
        if let (Some(pattern), Some(matches)) = (pattern, beat.matches.clone())
            && self.put_matches(&pattern, matches, changes)
        {
            // Topics may have changed since they were looked for.
            (subscribes, self.matched_version) = (true, None);
        }
        subscribes
    }

    /// True if the member reads other topics than before.
    pub(super) fn set_profile(
        &mut self,
        id: &StrBytes,
        profile: Profile,
        changes: &mut Changes,
    ) -> bool {
        let Some(member) = self.members.get_mut(id) else { return false };
        if profile == member.profile {
            return false;
        }
        changes.push((About::Profile(id.clone()), Some(profile.write())));
        let before = std::mem::replace(&mut member.profile, profile);
        let subscribes = before.topics != member.profile.topics;
        if before.pattern == member.profile.pattern {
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
        around: &Around<'_>,
    ) -> Result<Changes, Refusal> {
        self.members.find(id, instance)?;
        Ok(match epoch {
            AWAY => self.members.set_away(id),
            _ => self.remove(std::slice::from_ref(id), around),
        })
    }

    /// Takes members out. What they had is free.
    pub(in crate::groups) fn remove(&mut self, ids: &[StrBytes], around: &Around<'_>) -> Changes {
        let mut changes = Changes::new();
        for id in ids {
            self.members.take_out(id, &mut changes);
        }
        if !changes.is_empty() {
            self.drop_unused_patterns(&mut changes);
            self.follow_topics(true, around, &mut changes);
        }
        changes
    }

    /// Gives up members that were silent for too long, or have not given back what others wait for.
    pub(in crate::groups) fn tick(&mut self, around: &Around<'_>) -> Changes {
        self.remove(&self.members.expired(around.now.steady_ms), around)
    }
}
