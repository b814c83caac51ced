//! The records of a consumer group in `__consumer_offsets`, byte for byte as Kafka 4.3.1 writes them (Kafka's `GroupCoordinatorRecordHelpers`). All
//! values are of version 0.
//!
//! | kind | key | value |
//! |---|---|---|
//! | 3 | group | epoch, and a hash of the topics that it reads |
//! | 4 | group | topics as Kafka 4.0 knew them: read over, and deleted with the group |
//! | 5 | group, member | the member's metadata |
//! | 6 | group | epoch of the target assignment, and when it was made |
//! | 7 | group, member | partitions that the member should have |
//! | 8 | group, member | epoch of the member, partitions that it has and those that it revokes |
//! | 16 | group, regular expression | topics that match it |

#![forbid(unsafe_code)]

use super::super::recorded::{GroupRecordKey, write};
use super::member::{
    Assignment, AssignmentEpochs, ClassicMember, CurrentAssignment, MemberMetadata,
};
use crate::coordinator::read_value;
use crate::groups::modern::{MemberState, Protocol, with_epochs};
use bytes::Bytes;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_current_member_assignment_value::TopicPartitions;
use loglane_protocol::messages::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};
use loglane_protocol::messages::consumer_group_target_assignment_member_value::TopicPartition;
use loglane_protocol::messages::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
};
pub(super) use loglane_protocol::messages::{
    ConsumerGroupMetadataValue as GroupValue,
    ConsumerGroupTargetAssignmentMetadataValue as TargetEpoch,
};
use std::collections::BTreeSet;

/// What a record of a consumer group is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::groups) enum RecordKey {
    Group,
    /// What versions before 4.1 wrote.
    OldTopics,
    Member(StrBytes),
    TargetEpoch,
    Target(StrBytes),
    Current(StrBytes),
    Pattern(StrBytes),
}

/// Topics that match a regular expression.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Matches {
    pub(in crate::groups) topics: BTreeSet<StrBytes>,
    pub(in crate::groups) found_ms: i64,
}

impl GroupRecordKey for RecordKey {
    fn new(kind: i16, suffix: Option<StrBytes>) -> Option<RecordKey> {
        Some(match kind {
            3 => RecordKey::Group,
            4 => RecordKey::OldTopics,
            5 => RecordKey::Member(suffix?),
            6 => RecordKey::TargetEpoch,
            7 => RecordKey::Target(suffix?),
            8 => RecordKey::Current(suffix?),
            16 => RecordKey::Pattern(suffix?),
            _ => return None,
        })
    }

    fn fields(&self) -> (i16, Option<&StrBytes>) {
        match self {
            RecordKey::Group => (3, None),
            RecordKey::OldTopics => (4, None),
            RecordKey::Member(member) => (5, Some(member)),
            RecordKey::TargetEpoch => (6, None),
            RecordKey::Target(member) => (7, Some(member)),
            RecordKey::Current(member) => (8, Some(member)),
            RecordKey::Pattern(pattern) => (16, Some(pattern)),
        }
    }
}

impl Matches {
    pub(super) fn read(value: &[u8]) -> Option<Matches> {
        let value: ConsumerGroupRegularExpressionValue = read_value(value)?;
        Some(Matches { topics: value.topics.into_iter().collect(), found_ms: value.timestamp })
    }

    pub(super) fn write(&self) -> Bytes {
        write(&ConsumerGroupRegularExpressionValue {
            topics: self.topics.iter().cloned().collect(),
            // The version of the cluster's metadata: Kafka looks for new topics again if its own is later.
            version: 0,
            timestamp: self.found_ms,
        })
    }
}

impl MemberMetadata {
    pub(super) fn read(value: &[u8]) -> Option<MemberMetadata> {
        let value: ConsumerGroupMemberMetadataValue = read_value(value)?;
        Some(MemberMetadata {
            instance: value.instance_id,
            rack: value.rack_id,
            client_id: value.client_id,
            client_host: value.client_host,
            topics: value.subscribed_topic_names.into_iter().collect(),
            pattern: value.subscribed_topic_regex.filter(|pattern| !pattern.is_empty()),
            rebalance_timeout_ms: value.rebalance_timeout_ms,
            assignor: value.server_assignor,
            // A record without this field has its default, which names no protocols.
            classic: value
                .classic_member_metadata
                .filter(|classic| !classic.supported_protocols.is_empty())
                .map(ClassicMember::from_value),
        })
    }
}

impl Protocol for MemberMetadata {
    type Key = Uuid;
    type RecordKey = RecordKey;
    const RECORDS: [fn(StrBytes) -> RecordKey; 3] =
        [RecordKey::Member, RecordKey::Target, RecordKey::Current];

    fn write(&self) -> Bytes {
        write(&ConsumerGroupMemberMetadataValue {
            instance_id: self.instance.clone(),
            rack_id: self.rack.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            subscribed_topic_names: self.topics.iter().cloned().collect(),
            subscribed_topic_regex: self.pattern.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            server_assignor: self.assignor.clone(),
            classic_member_metadata: self.classic.as_ref().map(ClassicMember::to_value),
        })
    }

    fn write_target(target: &Assignment) -> Bytes {
        let topics = target.iter().map(|(topic, partitions)| TopicPartition {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
        });
        write(&ConsumerGroupTargetAssignmentMemberValue { topic_partitions: topics.collect() })
    }

    fn write_current(current: &CurrentAssignment) -> Bytes {
        write(&ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            state: current.state as i8,
            assigned_partitions: from_held(&current.assigned),
            partitions_pending_revocation: from_held(&current.revoking),
        })
    }

    fn instance(&self) -> Option<&StrBytes> {
        self.instance.as_ref()
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }

    fn classic_session_ms(&self) -> Option<i32> {
        self.classic.as_ref().map(|classic| classic.session_timeout_ms)
    }
}

impl ClassicMember {
    fn from_value(value: ClassicMemberMetadata) -> ClassicMember {
        let protocols = value.supported_protocols.into_iter();
        ClassicMember {
            session_timeout_ms: value.session_timeout_ms,
            protocols: protocols.map(|protocol| (protocol.name, protocol.metadata)).collect(),
        }
    }

    fn to_value(&self) -> ClassicMemberMetadata {
        let protocols = self.protocols.iter().cloned();
        ClassicMemberMetadata {
            session_timeout_ms: self.session_timeout_ms,
            supported_protocols: protocols
                .map(|(name, metadata)| ClassicProtocol { name, metadata })
                .collect(),
        }
    }
}

pub(super) fn read_target(value: &[u8]) -> Option<Assignment> {
    let value: ConsumerGroupTargetAssignmentMemberValue = read_value(value)?;
    let topics = value.topic_partitions.into_iter();
    Some(topics.map(|topic| (topic.topic_id, topic.partitions.into_iter().collect())).collect())
}

pub(super) fn read_current(value: &[u8]) -> Option<CurrentAssignment> {
    let value: ConsumerGroupCurrentMemberAssignmentValue = read_value(value)?;
    let epoch = value.member_epoch;
    let held = |topic: &TopicPartitions| {
        (topic.topic_id, with_epochs(&topic.partitions, topic.assignment_epochs.as_deref(), epoch))
    };
    Some(CurrentAssignment {
        epoch,
        previous_epoch: value.previous_member_epoch,
        state: MemberState::from_code(value.state)?,
        assigned: value.assigned_partitions.iter().map(held).collect(),
        revoking: value.partitions_pending_revocation.iter().map(held).collect(),
    })
}

fn from_held(held: &AssignmentEpochs) -> Vec<TopicPartitions> {
    let topics = held.iter().map(|(topic, partitions)| TopicPartitions {
        topic_id: *topic,
        partitions: partitions.keys().copied().collect(),
        assignment_epochs: Some(partitions.values().copied().collect()),
    });
    topics.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::records::tests::bytes;

    /// What the classes of Kafka 4.3.1 write, and what it stands for.
    const GROUP: &str = "000000000007010008fffffffffffffffe";
    const TARGET_EPOCH: &str = "0000000000070100080000000000000009";
    const TARGET: &str = "000002000000000000000100000000000000020300000000000000030000";
    const CURRENT: &str = "000000000007000000060102000000000000000100000000000000020300000000000000030100090300000005000\
        000070100";
    const PATTERN: &str = "000003026102620000000000000000000000000000000900";
    const MEMBER: &str = "00000269000263032f68030274027504782e2a000493e00001000100";
    const UNTAGGED: &str = "00000269000263032f68030274027504782e2a000493e00000";
    const CLASSIC: &str =
        "00000269000263032f68030274027504782e2a000493e000010011010000afc8020672616e67650300030000";

    #[test]
    fn records_are_those_of_kafka_byte_for_byte() {
        let topic = Uuid::from_u64_pair(1, 2);
        let group = GroupValue { epoch: 7, metadata_hash: -2 };
        assert_eq!(read_value(&bytes(GROUP)), Some(group.clone()));
        assert_eq!(write(&group), bytes(GROUP));
        let epoch = TargetEpoch { assignment_epoch: 7, assignment_timestamp: 9 };
        assert_eq!(read_value(&bytes(TARGET_EPOCH)), Some(epoch.clone()));
        assert_eq!(write(&epoch), bytes(TARGET_EPOCH));
        let target = Assignment::from([(topic, [0, 3].into())]);
        assert_eq!(read_target(&bytes(TARGET)), Some(target.clone()));
        assert_eq!(MemberMetadata::write_target(&target), bytes(TARGET));
        let current = CurrentAssignment {
            epoch: 7,
            previous_epoch: 6,
            state: MemberState::Unrevoked,
            assigned: AssignmentEpochs::from([(topic, [(0, 5), (3, 7)].into())]),
            revoking: AssignmentEpochs::new(),
        };
        assert_eq!(read_current(&bytes(CURRENT)), Some(current.clone()));
        assert_eq!(MemberMetadata::write_current(&current), bytes(CURRENT));
        let matches = Matches { topics: ["a".into(), "b".into()].into(), found_ms: 9 };
        assert_eq!(Matches::read(&bytes(PATTERN)), Some(matches.clone()));
        assert_eq!(matches.write(), bytes(PATTERN));
        let mut metadata = MemberMetadata {
            instance: Some("i".into()),
            rack: None,
            client_id: "c".into(),
            client_host: "/h".into(),
            topics: ["t".into(), "u".into()].into(),
            pattern: Some("x.*".into()),
            rebalance_timeout_ms: 300_000,
            assignor: None,
            classic: None,
        };
        assert_eq!(MemberMetadata::read(&bytes(MEMBER)), Some(metadata.clone()));
        assert_eq!(metadata.write(), bytes(MEMBER));
        assert_eq!(MemberMetadata::read(&bytes(UNTAGGED)), Some(metadata.clone()));
        let protocols = vec![("range".into(), Bytes::from_static(&[0, 3]))];
        metadata.classic = Some(ClassicMember { session_timeout_ms: 45_000, protocols });
        assert_eq!(MemberMetadata::read(&bytes(CLASSIC)), Some(metadata.clone()));
        assert_eq!(metadata.write(), bytes(CLASSIC));
    }

    #[test]
    fn keys_are_those_of_kafka_and_cut_records_are_not_read() {
        assert_eq!(RecordKey::Group.key("g"), bytes("0003000167"));
        assert_eq!(RecordKey::Pattern("x".into()).key("g"), bytes("0010000167000178"));
        assert_eq!(RecordKey::Current("m".into()).key("g"), bytes("000800016700016d"));
        let is_read = |record: &[u8]| MemberMetadata::read(record).is_some();
        let is_cut_read = |record: &str| {
            let record = bytes(record);
            (0..record.len()).any(|length| is_read(&record[..length]))
        };
        assert!(!is_cut_read(MEMBER) && !is_cut_read(CLASSIC));
        let current = bytes(CURRENT);
        assert!((0..current.len()).all(|length| read_current(&current[..length]).is_none()));
    }
}
