//! The state of a consumer group, and its entry in ConsumerGroupDescribe (Kafka's `ConsumerGroup`).

#![forbid(unsafe_code)]

use super::ConsumerGroup;
use super::member::Assignment;
use crate::configs::Assignor;
use crate::groups::modern::without_epochs;
use crate::topics::Topics;

use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_describe_response::{
    Assignment as WireAssignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use loglane_protocol::messages::{GroupId, TopicName};

/// What a member of the consumer protocol is called, and one of the classic protocol.
const CONSUMER: i8 = 1;
const CLASSIC: i8 = 0;

impl ConsumerGroup {
    pub(in crate::groups) fn state(&self) -> &'static str {
        match () {
            () if self.members.is_empty() => "Empty",
            () if self.value.epoch > self.target.assignment_epoch => "Assigning",
            () if self.members.are_reconciled(self.target.assignment_epoch) => "Stable",
            () => "Reconciling",
        }
    }

    pub(in crate::groups) fn describe(
        &self,
        id: &StrBytes,
        topics: &Topics,
        assignors: &[Assignor],
    ) -> DescribedGroup {
        let members = self.members.iter().map(|(id, member)| {
            // A member has a partition until it has revoked it.
            let mut held = without_epochs(&member.current.assigned);
            for (topic, partitions) in without_epochs(&member.current.revoking) {
                held.entry(topic).or_default().extend(partitions);
            }
            let metadata = &member.metadata;
            DescribedMember::default()
                .with_member_id(id.clone())
                .with_instance_id(metadata.instance.clone())
                .with_rack_id(metadata.rack.clone())
                .with_member_epoch(member.current.epoch)
                .with_client_id(metadata.client_id.clone())
                .with_client_host(metadata.client_host.clone())
                .with_subscribed_topic_names(
                    metadata.topics.iter().cloned().map(TopicName).collect(),
                )
                .with_subscribed_topic_regex(Some(metadata.pattern.clone().unwrap_or_default()))
                .with_assignment(assignment(&held, topics))
                .with_target_assignment(assignment(&member.target, topics))
                .with_member_type(if metadata.classic.is_some() { CLASSIC } else { CONSUMER })
        });
        DescribedGroup::default()
            .with_group_id(GroupId(id.clone()))
            .with_group_state(StrBytes::from_static_str(self.state()))
            .with_group_epoch(self.value.epoch)
            .with_assignment_epoch(self.target.assignment_epoch)
            .with_assignor_name(StrBytes::from_static_str(self.assignor(assignors).name()))
            .with_members(members.collect())
    }
}

/// Topics that are deleted have no name any more, and are left out.
fn assignment(assignment: &Assignment, topics: &Topics) -> WireAssignment {
    let assignment = assignment.iter().filter_map(|(id, partitions)| {
        let assignment = TopicPartitions::default().with_topic_id(*id);
        let assignment = assignment.with_topic_name(topics.by_id(id)?.name.clone());
        Some(assignment.with_partitions(partitions.iter().copied().collect()))
    });
    WireAssignment::default().with_topic_partitions(assignment.collect())
}
