//! The consumer side of an upgrade from the classic protocol, and of a downgrade (Kafka's `ConsumerGroup`).

#![forbid(unsafe_code)]

use super::super::handlers::{MigratingGroup, MigratingMember};
use super::classic_members::{read, write_assignment};
use super::member::{
    Assignment, AssignmentEpochs, ClassicMember, CurrentAssignment, Member, MemberMetadata,
};
use super::records::{GroupValue, TargetEpoch};
use super::{ConsumerGroup, GroupContext};
use crate::groups::modern::MemberState;
use loglane_protocol::messages::ConsumerProtocolAssignment;

impl ConsumerGroup {
    /// True if nobody in it speaks the consumer protocol.
    pub(in crate::groups) fn is_classic(&self) -> bool {
        self.members.values().all(|member| member.metadata.classic.is_some())
    }

    /// Everybody keeps what it has until it joins again. `None` if somebody does not speak as consumers do.
    pub(in crate::groups) fn from_migrating(
        migrating: MigratingGroup,
        context: &GroupContext<'_>,
    ) -> Option<ConsumerGroup> {
        let epoch = migrating.generation;
        let mut group = ConsumerGroup {
            value: GroupValue { epoch, metadata_hash: 0 },
            target: TargetEpoch { assignment_epoch: epoch, assignment_timestamp: 0 },
            ..ConsumerGroup::default()
        };
        for (id, migrating) in migrating.members {
            group.members.insert(id, member(migrating, epoch, context)?);
        }
        Some(group)
    }

    pub(in crate::groups) fn migrating(&self, context: &GroupContext<'_>) -> MigratingGroup {
        let members = self.members.iter().filter_map(|(id, member)| {
            let metadata = &member.metadata;
            let classic = metadata.classic.as_ref()?;
            let migrating = MigratingMember {
                instance: metadata.instance.clone(),
                client_id: metadata.client_id.clone(),
                client_host: metadata.client_host.clone(),
                rebalance_timeout_ms: metadata.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                protocols: classic.protocols.clone(),
                assignment: write_assignment(&member.target, classic, context),
            };
            Some((id.clone(), migrating))
        });
        // The one that most of them know: who names it is told to join again, and keeps its partitions until then.
        let epochs = self.members.values().map(|member| member.current.epoch);
        MigratingGroup {
            generation: epochs.max().unwrap_or_default().max(0),
            members: members.collect(),
        }
    }
}

fn member(migrating: MigratingMember, epoch: i32, context: &GroupContext<'_>) -> Option<Member> {
    let classic = ClassicMember {
        session_timeout_ms: migrating.session_timeout_ms,
        protocols: migrating.protocols,
    };
    let subscription = classic.subscription()?;
    let mut target = Assignment::new();
    // It is empty until the first rebalance is complete.
    if !migrating.assignment.is_empty() {
        let assignment: ConsumerProtocolAssignment = read(&migrating.assignment)?;
        // An assignor of the application has written this, and the consumer protocol has no place for it.
        if assignment.user_data.is_some_and(|data| !data.is_empty()) {
            return None;
        }
        for topic in assignment.assigned_partitions {
            if let Some((id, _)) = (context.topic)(&topic.topic) {
                target.entry(id).or_default().extend(topic.partitions);
            }
        }
    }
    let assigned = target.iter().map(|(topic, partitions)| {
        (*topic, partitions.iter().map(|partition| (*partition, epoch)).collect())
    });
    let current = CurrentAssignment {
        epoch,
        previous_epoch: epoch,
        state: MemberState::Stable,
        assigned: assigned.collect(),
        revoking: AssignmentEpochs::new(),
    };
    let own = super::super::own;
    let session_due_ms = context.now.steady_ms + i64::from(classic.session_timeout_ms);
    let metadata = MemberMetadata {
        instance: migrating.instance,
        rack: subscription.rack_id.as_ref().map(own),
        client_id: migrating.client_id,
        client_host: migrating.client_host,
        topics: subscription.topics.iter().map(own).collect(),
        rebalance_timeout_ms: migrating.rebalance_timeout_ms,
        classic: Some(classic),
        ..MemberMetadata::default()
    };
    Some(Member { metadata, current, target, session_due_ms, ..Member::default() })
}
