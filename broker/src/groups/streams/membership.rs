//! Members of a streams group join, rejoin, leave and expire (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::tasks::Tasks;
use super::{Changes, Code, GroupContext, Refusal, StreamsGroup};
use crate::groups::modern::{JOIN, STATIC_LEAVE};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::StreamsGroupHeartbeatRequest;

impl StreamsGroup {
    /// Whether the member may be there, with the epoch that it names. Gives the member whose place it takes.
    pub(super) fn admit(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        owned: Option<&Tasks>,
        context: &GroupContext<'_>,
    ) -> Result<Option<StrBytes>, Refusal> {
        let (id, epoch) = (&request.member_id, request.member_epoch);
        let instance = request.instance_id.as_ref();
        if epoch == JOIN {
            return match instance.and_then(|instance| self.members.of_instance(instance)) {
                Some((known, member)) if member.current.epoch == STATIC_LEAVE => {
                    Ok(Some(known.clone()))
                }
                Some((known, _)) if known != id => {
                    let message = format!("member {known} still uses this instance id");
                    Err(Refusal::new(Code::UnreleasedInstanceId, message))
                }
                None if !self.members.contains_key(id) => {
                    self.members.check_room(context.rules.members_max).map(|()| None)
                }
                _ => Ok(None),
            };
        }
        // A member that reports no tasks has no others than it is assigned.
        self.members.find(id, instance)?.check_heartbeat(epoch, owned.or(Some(&Tasks::new())))?;
        Ok(None)
    }

    /// A member leaves, or a static one goes away for a while.
    pub(in crate::groups) fn leave(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Changes, Refusal> {
        let id = &request.member_id;
        self.members.find(id, request.instance_id.as_ref())?;
        if request.shutdown_application {
            self.stop(id);
        }
        if request.member_epoch != STATIC_LEAVE {
            return Ok(self.remove_members(std::slice::from_ref(id)));
        }
        let assigned = self
            .members
            .get_mut(id)
            .into_iter()
            .flat_map(|member| member.current.assigned.values_mut());
        assigned.flatten().for_each(|(_, epoch)| *epoch = 0);
        Ok(self.members.leave_temporarily(id))
    }

    /// A member wants the whole application to stop. The others are told as long as somebody is there.
    pub(super) fn stop(&mut self, id: &StrBytes) {
        if self.shutdown_by.is_none() {
            tracing::info!(member = %id, "a member of a streams group requests the shutdown of its application");
            self.shutdown_by = Some(id.clone());
        }
    }

    /// Takes members out. What they had is free.
    fn remove_members(&mut self, ids: &[StrBytes]) -> Changes {
        let mut changes = Changes::new();
        ids.iter().for_each(|id| drop(self.members.take_out(id, &mut changes)));
        if self.members.is_empty() {
            self.shutdown_by = None;
        }
        self.begin_epoch(self.value.clone(), &mut changes);
        changes
    }

    /// Removes members that were silent for too long, or have not revoked in time. Assigns when the first members have waited long enough.
    pub(in crate::groups) fn tick(&mut self, context: &GroupContext<'_>) -> Changes {
        let now_ms = context.now.steady_ms;
        let expired = self.members.expired(now_ms);
        let mut changes =
            if expired.is_empty() { Changes::new() } else { self.remove_members(&expired) };
        if self.delay_due_ms.take_if(|due_ms| *due_ms <= now_ms).is_some() && !self.is_empty() {
            self.update_targets(context, &mut changes);
        }
        changes
    }

    /// When the next member expires, or the group has waited long enough.
    pub(in crate::groups) fn next_due_ms(&self) -> Option<i64> {
        self.members.next_due_ms().into_iter().chain(self.delay_due_ms).min()
    }
}
