//! A streams group (KIP-1071): the coordinator creates the internal topics of an application, and assigns the tasks of its topology to the
//! application's threads (Kafka's `StreamsGroup`).
//!
//! ```text
//! a member joins or leaves; a topic changes; a setting changes
//!     └─▶ epoch of the group + 1 ─▶ a target for each member ─▶ each revokes, then gets what is free
//!               plan (topology)            assign                       reconcile
//! ```
//!
//! Nothing here knows the disk, a clock or a connection. Each call returns the records that the log needs to follow it.

#![forbid(unsafe_code)]

mod assign;
mod describe;
mod heartbeat;

mod membership;

mod records;
mod replay;
mod tasks;
#[cfg(test)]
mod tests;
mod topology;

pub(super) use heartbeat::{Heartbeat, HeartbeatResult};
pub(super) use records::RecordKey;

use super::Code;
use super::consumer::Refusal;
use super::modern::Members;
use crate::clock::{LastUse, Now};
use crate::configs::StreamsRules;
use assign::MemberSpec;
use loglane::Uuid;
use loglane_protocol::messages::{
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyValue,
};
use loglane_protocol::{Message, StrBytes};

use std::collections::BTreeMap;

use topology::Plan;

/// Records to write.
pub(super) type Changes = super::recorded::Changes<RecordKey>;

/// The epochs of a group that nobody has joined, and of its target. Members never have epoch 0, with which they would join.
const FIRST: i32 = 1;

/// What a group needs to know of the broker.
pub(super) struct GroupContext<'a> {
    pub(super) now: Now,
    pub(super) rules: StreamsRules,
    /// Changes with each topic that is made, grown or deleted.
    pub(super) topics_version: u64,
    /// The id of a topic, and how many partitions it has.
    pub(super) topic: &'a dyn Fn(&str) -> Option<(Uuid, i32)>,
}

#[derive(Debug)]
pub(crate) struct StreamsGroup {
    value: StreamsGroupMetadataValue,
    target: StreamsGroupTargetAssignmentMetadataValue,
    topology: Option<StreamsGroupTopologyValue>,
    pub(super) members: Members<StreamsGroupMemberMetadataValue>,
    /// What the topics make of the topology, and the version of all topics for which this was found out.
    plan: Option<(u64, Plan)>,
    /// When the target was made.
    made: Option<LastUse>,
    /// Until when the first member waits for others.
    delay_due_ms: Option<i64>,
    /// A member wants the whole application to stop.
    shutdown_by: Option<StrBytes>,
    /// Changes when members with an address for queries get other tasks.
    endpoints_epoch: i32,
}

impl Default for StreamsGroup {
    fn default() -> StreamsGroup {
        StreamsGroup {
            value: StreamsGroupMetadataValue::default().with_epoch(FIRST),
            target: StreamsGroupTargetAssignmentMetadataValue::default()
                .with_assignment_epoch(FIRST),
            topology: None,
            members: Members::default(),
            plan: None,
            made: None,
            delay_due_ms: None,
            shutdown_by: None,
            endpoints_epoch: 0,
        }
    }
}

impl StreamsGroup {
    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Changes one record of the group, and the group by it.
    fn put(&mut self, record: RecordKey, value: &impl Message, changes: &mut Changes) {
        let value = records::write(value);
        self.replay(record.clone(), Some(&value));
        changes.push((record, Some(value)));
    }

    /// Starts a new epoch, with what was found out about the topics.
    fn begin_epoch(&mut self, value: StreamsGroupMetadataValue, changes: &mut Changes) {
        let epoch = self.value.epoch + 1;
        self.put(RecordKey::Group, &value.with_epoch(epoch), changes);
    }

    /// Gives each member its target, if the group has changed since the last time. Otherwise says what it waits for.
    fn update_targets(
        &mut self,
        context: &GroupContext<'_>,
        changes: &mut Changes,
    ) -> Option<&'static str> {
        if self.delay_due_ms.is_some() {
            return Some(
                "the group waits for more members (group.streams.initial.rebalance.delay.ms)",
            );
        }
        if self.target.assignment_epoch >= self.value.epoch {
            return None;
        }
        let interval_ms = context.rules.assignment_interval_ms;
        // A date that lies ahead is a clock that was set: nobody waits for that.
        let is_recent = |made: LastUse| (0..interval_ms).contains(&made.age_ms(context.now));
        if self.made.is_some_and(is_recent) {
            return Some(
                "the last assignment is too recent (group.streams.assignment.interval.ms)",
            );
        }
        let nothing = BTreeMap::new();
        let plan = self.plan.as_ref().map(|(_, plan)| plan);
        let subtopologies = plan
            .filter(|plan| plan.not_ready.is_none())
            .map_or(&nothing, |plan| &plan.subtopologies);
        let members = self.members.values();
        let members = members.map(|member| MemberSpec {
            process: &member.metadata.process_id,
            before: &member.target,
        });
        let targets =
            assign::assign(&members.collect::<Vec<_>>(), subtopologies, context.rules.standbys);
        let members = self.members.iter().zip(targets);
        let changed =
            members.filter(|((_, member), target)| !member.has_target || member.target != *target);
        let changed: Vec<_> = changed.map(|((id, _), target)| (id.clone(), target)).collect();
        for (id, target) in changed {
            self.put(RecordKey::Target(id), &records::to_target(&target), changes);
        }
        let target = StreamsGroupTargetAssignmentMetadataValue::default()
            .with_assignment_epoch(self.value.epoch)
            .with_assignment_timestamp(context.now.date_ms);
        self.put(RecordKey::TargetEpoch, &target, changes);
        self.made = Some(context.now.into());
        None
    }
}
