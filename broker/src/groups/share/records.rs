//! The records of a share group in `__consumer_offsets` (Kafka's `GroupCoordinatorRecordHelpers`).

#![forbid(unsafe_code)]

use super::{Assignment, ShareGroup, listed};
use crate::coordinator::read_value;
use crate::groups::recorded::{Changes, GroupRecordKey, Recorded, write};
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
pub(crate) enum RecordKey {
    Group,
    Partitions,
    Member(StrBytes),
    TargetEpoch,
    Target(StrBytes),
    Current(StrBytes),
}

impl RecordKey {
    pub(super) fn of_member(id: &StrBytes) -> [RecordKey; 3] {
        [RecordKey::Member, RecordKey::Target, RecordKey::Current].map(|record| record(id.clone()))
    }
}

impl GroupRecordKey for RecordKey {
    fn new(kind: i16, suffix: Option<StrBytes>) -> Option<RecordKey> {
        match kind {
            10 => suffix.map(RecordKey::Member),
            11 => Some(RecordKey::Group),
            12 => Some(RecordKey::TargetEpoch),
            13 => suffix.map(RecordKey::Target),
            14 => suffix.map(RecordKey::Current),
            15 => Some(RecordKey::Partitions),
            _ => None,
        }
    }

    fn fields(&self) -> (i16, Option<&StrBytes>) {
        match self {
            RecordKey::Member(id) => (10, Some(id)),
            RecordKey::Group => (11, None),
            RecordKey::TargetEpoch => (12, None),
            RecordKey::Target(id) => (13, Some(id)),
            RecordKey::Current(id) => (14, Some(id)),
            RecordKey::Partitions => (15, None),
        }
    }
}

impl Recorded for ShareGroup {
    type RecordKey = RecordKey;

    fn all(&self) -> Changes<RecordKey> {
        let all = [RecordKey::Group, RecordKey::Partitions, RecordKey::TargetEpoch].into_iter();
        self.records(all.chain(self.members.keys().flat_map(RecordKey::of_member)).collect())
    }

    fn keep_transient_state(&mut self, before: ShareGroup) {
        (self.asked_ms, self.first_counts) = (before.asked_ms, before.first_counts);
        for (id, before) in before.members {
            self.members.entry(id).and_modify(|member| member.expires_ms = before.expires_ms);
        }
    }
}

impl ShareGroup {
    /// The records of all changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Changes<RecordKey> {
        let changed = std::mem::take(&mut self.changed);
        self.records(changed)
    }

    pub(in crate::groups) fn tombstones(&self) -> Changes<RecordKey> {
        self.all().into_iter().rev().map(|(record, _)| (record, None)).collect()
    }

    fn records(&self, keys: BTreeSet<RecordKey>) -> Changes<RecordKey> {
        let records = keys.iter().map(|record| (record.clone(), self.value(record)));
        let (gone, there): (Vec<_>, Vec<_>) = records.partition(|(_, value)| value.is_none());
        gone.into_iter().rev().chain(there).collect()
    }

    /// `None` for a member that has gone.
    fn value(&self, record: &RecordKey) -> Option<Bytes> {
        let name = |id: &Uuid| self.names.get(id).cloned().unwrap_or_default();
        let named = |assignment| {
            listed(assignment)
                .map(|(topic_id, partitions)| TopicPartitionsInfo {
                    topic_id,
                    topic_name: name(&topic_id),
                    partitions,
                })
                .collect()
        };
        Some(match record {
            RecordKey::Group => write(&Metadata { epoch: self.epoch, metadata_hash: self.hash }),
            RecordKey::TargetEpoch => {
                write(&TargetEpoch::default().with_assignment_epoch(self.target_epoch))
            }
            RecordKey::Partitions => write(&Partitions {
                initializing_topics: named(&self.initializing),
                initialized_topics: named(&self.initialized),
                deleting_topics: self
                    .deleting
                    .iter()
                    .map(|id| TopicInfo { topic_id: *id, topic_name: name(id) })
                    .collect(),
            }),
            RecordKey::Member(id) => write(&self.members.get(id)?.metadata),
            RecordKey::Target(id) => {
                let topics = listed(&self.members.get(id)?.target)
                    .map(|(topic_id, partitions)| TopicPartition { topic_id, partitions });
                write(&Target { topic_partitions: topics.collect() })
            }
            RecordKey::Current(id) => {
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
    pub(in crate::groups) fn replay(
        &mut self,
        record: RecordKey,
        value: Option<&[u8]>,
    ) -> Option<()> {
        let Some(value) = value else {
            if let RecordKey::Member(id) = record {
                self.members.remove(&id);
            }
            return Some(());
        };
        match record {
            RecordKey::Group => {
                Metadata { epoch: self.epoch, metadata_hash: self.hash } = read_value(value)?
            }
            RecordKey::TargetEpoch => {
                self.target_epoch = read_value::<TargetEpoch>(value)?.assignment_epoch
            }
            RecordKey::Partitions => {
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
                        assignment(
                            topics.into_iter().map(|topic| (topic.topic_id, topic.partitions)),
                        )
                    });
            }
            RecordKey::Member(id) => {
                self.members.entry(id).or_default().metadata = read_value(value)?
            }
            RecordKey::Target(id) => {
                let topics = read_value::<Target>(value)?.topic_partitions.into_iter();
                self.members.entry(id).or_default().target =
                    assignment(topics.map(|topic| (topic.topic_id, topic.partitions)));
            }
            RecordKey::Current(id) => {
                let value: Current = read_value(value)?;
                let member = self.members.entry(id).or_default();
                (member.epoch, member.previous_epoch) =
                    (value.member_epoch, value.previous_member_epoch);
                member.assigned = assignment(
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

fn assignment(listed: impl Iterator<Item = (Uuid, Vec<i32>)>) -> Assignment {
    listed
        .filter(|(_, partitions)| !partitions.is_empty())
        .map(|(id, partitions)| (id, partitions.into_iter().collect()))
        .collect()
}
