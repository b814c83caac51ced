//! The records of a share group in `__consumer_offsets`, as Kafka writes them.

#![forbid(unsafe_code)]

use super::{Parts, ShareGroup, listed};
use crate::coordinator::read_value;
use crate::groups::recorded::{Changes, Recorded, Subject, write};
use bytes::Bytes;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_group_current_member_assignment_value::TopicPartitions;
use loglane_protocol::messages::share_group_state_partition_metadata_value::{
    TopicInfo, TopicPartitionsInfo,
};
use loglane_protocol::messages::share_group_target_assignment_member_value::TopicPartition;
use loglane_protocol::messages::{
    ShareGroupCurrentMemberAssignmentValue as Current, ShareGroupMetadataValue as Metadata,
    ShareGroupStatePartitionMetadataValue as Partitions,
    ShareGroupTargetAssignmentMemberValue as Target,
    ShareGroupTargetAssignmentMetadataValue as TargetEpoch,
};
use std::collections::BTreeSet;

/// What a record is about. Kafka wants values in this order, and tombstones in the opposite one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum About {
    Group,
    Partitions,
    Member(StrBytes),
    TargetEpoch,
    Target(StrBytes),
    Current(StrBytes),
}

impl About {
    pub(super) fn of_member(id: &StrBytes) -> [About; 3] {
        [About::Member, About::Target, About::Current].map(|about| about(id.clone()))
    }
}

impl Subject for About {
    fn new(kind: i16, part: Option<StrBytes>) -> Option<About> {
        match kind {
            10 => part.map(About::Member),
            11 => Some(About::Group),
            12 => Some(About::TargetEpoch),
            13 => part.map(About::Target),
            14 => part.map(About::Current),
            15 => Some(About::Partitions),
            _ => None,
        }
    }

    fn parts(&self) -> (i16, Option<&StrBytes>) {
        match self {
            About::Member(id) => (10, Some(id)),
            About::Group => (11, None),
            About::TargetEpoch => (12, None),
            About::Target(id) => (13, Some(id)),
            About::Current(id) => (14, Some(id)),
            About::Partitions => (15, None),
        }
    }
}

impl Recorded for ShareGroup {
    type About = About;

    fn all(&self) -> Changes<About> {
        let all = [About::Group, About::Partitions, About::TargetEpoch].into_iter();
        self.records(all.chain(self.members.keys().flat_map(About::of_member)).collect())
    }

    fn go_on_from(&mut self, before: ShareGroup) {
        (self.asked_ms, self.first_counts) = (before.asked_ms, before.first_counts);
        for (id, before) in before.members {
            self.members.entry(id).and_modify(|member| member.expires_ms = before.expires_ms);
        }
    }
}

impl ShareGroup {
    /// The records of all changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Changes<About> {
        let changed = std::mem::take(&mut self.changed);
        self.records(changed)
    }

    pub(in crate::groups) fn tombstones(&self) -> Changes<About> {
        self.all().into_iter().rev().map(|(about, _)| (about, None)).collect()
    }

    fn records(&self, subjects: BTreeSet<About>) -> Changes<About> {
        let records = subjects.iter().map(|about| (about.clone(), self.value(about)));
        let (gone, there): (Vec<_>, Vec<_>) = records.partition(|(_, value)| value.is_none());
        gone.into_iter().rev().chain(there).collect()
    }

    /// `None` for a member that has gone.
    fn value(&self, about: &About) -> Option<Bytes> {
        let name = |id: &Uuid| self.names.get(id).cloned().unwrap_or_default();
        let named = |parts| {
            listed(parts)
                .map(|(topic_id, partitions)| TopicPartitionsInfo {
                    topic_id,
                    topic_name: name(&topic_id),
                    partitions,
                })
                .collect()
        };
        Some(match about {
            About::Group => write(&Metadata { epoch: self.epoch, metadata_hash: self.hash }),
            About::TargetEpoch => {
                write(&TargetEpoch::default().with_assignment_epoch(self.target_epoch))
            }
            About::Partitions => write(&Partitions {
                initializing_topics: named(&self.initializing),
                initialized_topics: named(&self.initialized),
                deleting_topics: self
                    .deleting
                    .iter()
                    .map(|id| TopicInfo { topic_id: *id, topic_name: name(id) })
                    .collect(),
            }),
            About::Member(id) => write(&self.members.get(id)?.profile),
            About::Target(id) => {
                let topics = listed(&self.members.get(id)?.target)
                    .map(|(topic_id, partitions)| TopicPartition { topic_id, partitions });
                write(&Target { topic_partitions: topics.collect() })
            }
            About::Current(id) => {
                let member = self.members.get(id)?;
                let topics = listed(&member.assigned)
                    .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
                write(&Current {
                    member_epoch: member.epoch,
                    previous_member_epoch: member.previous_epoch,
                    state: 0,
                    assigned_partitions: topics.collect(),
                })
            }
        })
    }

    /// Takes in a record. `None` if it is damaged.
    pub(in crate::groups) fn replay(&mut self, about: About, value: Option<&[u8]>) -> Option<()> {
        let Some(value) = value else {
            if let About::Member(id) = about {
                self.members.remove(&id);
            }
            return Some(());
        };
        match about {
            About::Group => {
                Metadata { epoch: self.epoch, metadata_hash: self.hash } = read_value(value)?
            }
            About::TargetEpoch => {
                self.target_epoch = read_value::<TargetEpoch>(value)?.assignment_epoch
            }
            About::Partitions => {
                let value: Partitions = read_value(value)?;
                self.deleting = value.deleting_topics.iter().map(|topic| topic.topic_id).collect();
                self.names = value
                    .deleting_topics
                    .into_iter()
                    .map(|topic| (topic.topic_id, topic.topic_name))
                    .collect();
                [self.initializing, self.initialized] =
                    [value.initializing_topics, value.initialized_topics].map(|topics| {
                        self.names.extend(
                            topics.iter().map(|topic| (topic.topic_id, topic.topic_name.clone())),
                        );
                        parts(topics.into_iter().map(|topic| (topic.topic_id, topic.partitions)))
                    });
            }
            About::Member(id) => self.members.entry(id).or_default().profile = read_value(value)?,
            About::Target(id) => {
                let topics = read_value::<Target>(value)?.topic_partitions.into_iter();
                self.members.entry(id).or_default().target =
                    parts(topics.map(|topic| (topic.topic_id, topic.partitions)));
            }
            About::Current(id) => {
                let value: Current = read_value(value)?;
                let member = self.members.entry(id).or_default();
                (member.epoch, member.previous_epoch) =
                    (value.member_epoch, value.previous_member_epoch);
                member.assigned = parts(
                    value
                        .assigned_partitions
                        .into_iter()
                        .map(|topic| (topic.topic_id, topic.partitions)),
                );
            }
        }
        Some(())
    }
}

fn parts(listed: impl Iterator<Item = (Uuid, Vec<i32>)>) -> Parts {
    listed
        .filter(|(_, numbers)| !numbers.is_empty())
        .map(|(id, numbers)| (id, numbers.into_iter().collect()))
        .collect()
}
