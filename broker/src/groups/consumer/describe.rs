//! A group as tools see it.

#![forbid(unsafe_code)]

use super::ConsumerGroup;
use super::member::Parts;
use crate::configs::Assignor;
use crate::groups::modern::parts_of;
use crate::topics::Topics;

use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use loglane_protocol::messages::{GroupId, TopicName};

/// What a member of the consumer protocol is called, and one of the classic protocol.
const CONSUMER: i8 = 1;
const CLASSIC: i8 = 0;

impl ConsumerGroup {
    pub(in crate::groups) fn state(&self) -> &'static str {
        match () {
            () if self.members.is_empty() => "Empty",
            () if self.value.epoch > self.target.epoch => "Assigning",
            () if self.members.are_reconciled(self.target.epoch) => "Stable",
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
            // A member has a partition until it has given it back.
            let mut held = parts_of(&member.current.assigned);
            for (topic, numbers) in parts_of(&member.current.revoking) {
                held.entry(topic).or_default().extend(numbers);
            }
            let profile = &member.profile;
            DescribedMember::default()
                .with_member_id(id.clone())
                .with_instance_id(profile.instance.clone())
                .with_rack_id(profile.rack.clone())
                .with_member_epoch(member.current.epoch)
                .with_client_id(profile.client_id.clone())
                .with_client_host(profile.client_host.clone())
                .with_subscribed_topic_names(
                    profile.topics.iter().cloned().map(TopicName).collect(),
                )
                .with_subscribed_topic_regex(Some(profile.pattern.clone().unwrap_or_default()))
                .with_assignment(assignment(&held, topics))
                .with_target_assignment(assignment(&member.target, topics))
                .with_member_type(if profile.classic.is_some() { CLASSIC } else { CONSUMER })
        });
        DescribedGroup::default()
            .with_group_id(GroupId(id.clone()))
            .with_group_state(StrBytes::from_static_str(self.state()))
            .with_group_epoch(self.value.epoch)
            .with_assignment_epoch(self.target.epoch)
            .with_assignor_name(StrBytes::from_static_str(self.assignor(assignors).name()))
            .with_members(members.collect())
    }
}

/// Topics that are deleted have no name any more, and are left out.
fn assignment(parts: &Parts, topics: &Topics) -> Assignment {
    let parts = parts.iter().filter_map(|(id, partitions)| {
        let parts = TopicPartitions::default().with_topic_id(*id);
        let parts = parts.with_topic_name(topics.by_id(id)?.name.clone());
        Some(parts.with_partitions(partitions.iter().copied().collect()))
    });
    Assignment::default().with_topic_partitions(parts.collect())
}
