//! The state of a streams group, its entry in StreamsGroupDescribe, and which task reads a topic (Kafka's `StreamsGroup`).

#![forbid(unsafe_code)]

use super::super::classic::Committer;
use super::tasks::{Member, Role, Tasks, to_lists};
use super::topology::reader_of;
use super::{Code, StreamsGroup};
use crate::groups::modern::without_epochs;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::GroupId;
use loglane_protocol::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member as DescribedMember, Subtopology,
    TaskIds, TopicInfo, Topology,
};
use loglane_protocol::messages::streams_group_topology_value::TopicInfo as StoredTopic;

impl StreamsGroup {
    pub(in crate::groups) fn state(&self) -> &'static str {
        let target_epoch = self.target.assignment_epoch;
        let topology_epoch = self.topology.as_ref().map(|topology| topology.epoch);
        match () {
            () if self.members.is_empty() => "Empty",
            () if topology_epoch != Some(self.value.validated_topology_epoch) => "NotReady",
            () if self.value.epoch > target_epoch => "Assigning",
            () if self.members.are_reconciled(target_epoch) => "Stable",
            () => "Reconciling",
        }
    }

    pub(in crate::groups) fn describe(&self, id: &StrBytes) -> DescribedGroup {
        let members = self.members.iter().map(|(id, member)| described(id, member));
        DescribedGroup::default()
            .with_error_message(None)
            .with_group_id(GroupId(id.clone()))
            .with_group_state(StrBytes::from_static_str(self.state()))
            .with_group_epoch(self.value.epoch)
            .with_assignment_epoch(self.target.assignment_epoch)
            .with_topology(self.described_topology())
            .with_members(members.collect())
            .with_assignor_name(Some(StrBytes::from_static_str("sticky")))
    }

    /// Its topics have the partitions that they need, once that is known.
    fn described_topology(&self) -> Option<Topology> {
        let topology = self.topology.as_ref()?;
        let plan = self.plan.as_ref().map(|(_, plan)| plan).filter(|plan| plan.not_ready.is_none());
        let topics = |topics: &[StoredTopic]| {
            let mut described: Vec<_> = topics
                .iter()
                .map(|topic| {
                    let count = plan.and_then(|plan| plan.counts.get(&topic.name)).copied();
                    let settings = topic.topic_configs.iter().map(|setting| {
                        let described = KeyValue::default().with_key(setting.key.clone());
                        described.with_value(setting.value.clone())
                    });
                    TopicInfo::default()
                        .with_name(topic.name.clone().into())
                        .with_partitions(count.unwrap_or(topic.partitions))
                        .with_replication_factor(topic.replication_factor)
                        .with_topic_configs(settings.collect())
                })
                .collect();
            described.sort_by(|one, other| one.name.0.cmp(&other.name.0));
            described
        };
        let sorted = |names: &[StrBytes]| {
            let mut names = names.to_vec();
            names.sort();
            names.into_iter().map(Into::into).collect::<Vec<_>>()
        };
        let mut subtopologies: Vec<_> = topology
            .subtopologies
            .iter()
            .map(|subtopology| {
                Subtopology::default()
                    .with_subtopology_id(subtopology.subtopology_id.clone())
                    .with_source_topics(sorted(&subtopology.source_topics))
                    .with_repartition_sink_topics(sorted(&subtopology.repartition_sink_topics))
                    .with_state_changelog_topics(topics(&subtopology.state_changelog_topics))
                    .with_repartition_source_topics(topics(&subtopology.repartition_source_topics))
            })
            .collect();
        subtopologies.sort_by(|one, other| one.subtopology_id.cmp(&other.subtopology_id));
        Some(Topology::default().with_epoch(topology.epoch).with_subtopologies(Some(subtopologies)))
    }

    /// Whether a member reads the topic.
    pub(in crate::groups) fn is_subscribed_to(&self, topic: &StrBytes) -> bool {
        let topology = self.topology.as_ref().filter(|_| !self.is_empty());
        topology.is_some_and(|topology| reader_of(topology, topic).is_some())
    }

    /// Whether they may commit for a partition: a member that has not heard of its new epoch yet may for all that it had before.
    pub(in crate::groups) fn check_partition(
        &self,
        by: &Committer<'_>,
        topic: &str,
        partition: i32,
    ) -> Result<(), Code> {
        let subtopology = || reader_of(self.topology.as_ref()?, topic);
        self.members.check_partition(
            by,
            || Some((Role::Active, subtopology()?.subtopology_id.clone())),
            partition,
        )
    }
}

fn described(id: &StrBytes, member: &Member) -> DescribedMember {
    let Member { metadata, current, target, .. } = member;
    let tags = metadata.client_tags.iter();
    let tags =
        tags.map(|tag| KeyValue::default().with_key(tag.key.clone()).with_value(tag.value.clone()));
    let endpoint = metadata.user_endpoint.as_ref();
    let endpoint = endpoint.map(|endpoint| {
        Endpoint::default().with_host(endpoint.host.clone()).with_port(endpoint.port)
    });
    DescribedMember::default()
        .with_member_id(id.clone())
        .with_member_epoch(current.epoch)
        .with_instance_id(metadata.instance_id.clone())
        .with_rack_id(metadata.rack_id.clone())
        .with_client_id(metadata.client_id.clone())
        .with_client_host(metadata.client_host.clone())
        .with_topology_epoch(metadata.topology_epoch)
        .with_process_id(metadata.process_id.clone())
        .with_user_endpoint(endpoint)
        .with_client_tags(tags.collect())
        .with_assignment(assignment(&without_epochs(&current.assigned)))
        .with_target_assignment(assignment(target))
}

fn assignment(tasks: &Tasks) -> Assignment {
    let [active, standby, warmup] = to_lists(tasks, |(_, subtopology), all| {
        TaskIds::default()
            .with_subtopology_id(subtopology.clone())
            .with_partitions(all.iter().copied().collect())
    });
    Assignment::default()
        .with_active_tasks(active)
        .with_standby_tasks(standby)
        .with_warmup_tasks(warmup)
}
