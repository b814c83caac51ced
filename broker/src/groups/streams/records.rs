//! The records of a streams group in `__consumer_offsets`, as Kafka 4.3.1 writes them (Kafka's `StreamsCoordinatorRecordHelpers`). All values are of
//! version 0.
//!
//! | kind | key | value |
//! |---|---|---|
//! | 17 | group | epoch, a hash of its topics, the topology for which these are as they should be, settings of the last assignment |
//! | 19 | group, member | the member's metadata |
//! | 20 | group | epoch of the target assignment, and when it was made |
//! | 21 | group, member | tasks that the member should have |
//! | 22 | group, member | epoch of the member, tasks that it has and those that it revokes |
//! | 23 | group | topology |

#![forbid(unsafe_code)]

use super::super::modern::{AssignmentEpochs, MemberState, Protocol, with_epochs};
use super::super::recorded::GroupRecordKey;
pub(super) use super::super::recorded::write;
use super::tasks::{CurrentAssignment, Key, Role, Tasks, from_lists, to_lists};
pub(super) use crate::coordinator::read_value as read;
use bytes::Bytes;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::streams_group_current_member_assignment_value::TaskIds as CurrentTaskIds;
use loglane_protocol::messages::streams_group_target_assignment_member_value::TaskIds as TargetTaskIds;
use loglane_protocol::messages::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupTargetAssignmentMemberValue,
};

/// What a record of a streams group is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::groups) enum RecordKey {
    Group,
    Member(StrBytes),
    TargetEpoch,
    Target(StrBytes),
    Current(StrBytes),
    Topology,
}

impl GroupRecordKey for RecordKey {
    fn new(kind: i16, member: Option<StrBytes>) -> Option<RecordKey> {
        Some(match kind {
            17 => RecordKey::Group,
            19 => RecordKey::Member(member?),
            20 => RecordKey::TargetEpoch,
            21 => RecordKey::Target(member?),
            22 => RecordKey::Current(member?),
            23 => RecordKey::Topology,
            _ => return None,
        })
    }

    fn fields(&self) -> (i16, Option<&StrBytes>) {
        match self {
            RecordKey::Group => (17, None),
            RecordKey::Member(member) => (19, Some(member)),
            RecordKey::TargetEpoch => (20, None),
            RecordKey::Target(member) => (21, Some(member)),
            RecordKey::Current(member) => (22, Some(member)),
            RecordKey::Topology => (23, None),
        }
    }
}

impl Protocol for StreamsGroupMemberMetadataValue {
    type Key = Key;
    type RecordKey = RecordKey;
    const RECORDS: [fn(StrBytes) -> RecordKey; 3] =
        [RecordKey::Member, RecordKey::Target, RecordKey::Current];

    fn write(&self) -> Bytes {
        write(self)
    }

    fn write_target(target: &Tasks) -> Bytes {
        write(&to_target(target))
    }

    fn write_current(current: &CurrentAssignment) -> Bytes {
        let lists = |held: &AssignmentEpochs<Key>| {
            to_lists(held, |key, all| CurrentTaskIds {
                subtopology_id: key.1.clone(),
                partitions: all.keys().copied().collect(),
                assignment_epochs: Some(
                    all.values().copied().filter(|_| Self::has_epochs(key)).collect(),
                ),
            })
        };
        let [active_tasks, standby_tasks, warmup_tasks] = lists(&current.assigned);
        let [active, standby, warmup] = lists(&current.revoking);
        write(&StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            state: current.state as i8,
            active_tasks,
            standby_tasks,
            warmup_tasks,
            active_tasks_pending_revocation: active,
            standby_tasks_pending_revocation: standby,
            warmup_tasks_pending_revocation: warmup,
        })
    }

    fn instance(&self) -> Option<&StrBytes> {
        self.instance_id.as_ref()
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }

    fn has_epochs((role, _): &Key) -> bool {
        *role == Role::Active
    }
}

pub(super) fn from_target(value: &StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    from_lists(
        [&value.active_tasks, &value.standby_tasks, &value.warmup_tasks],
        |_, subtopology| (subtopology.subtopology_id.clone(), subtopology.partitions.clone()),
    )
}

pub(super) fn to_target(target: &Tasks) -> StreamsGroupTargetAssignmentMemberValue {
    let [active_tasks, standby_tasks, warmup_tasks] =
        to_lists(target, |(_, subtopology), all| TargetTaskIds {
            subtopology_id: subtopology.clone(),
            partitions: all.iter().copied().collect(),
        });
    StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks }
}

/// `None` if the member is in a state that is not known: it has to join again.
pub(super) fn from_current(
    value: &StreamsGroupCurrentMemberAssignmentValue,
) -> Option<CurrentAssignment> {
    let read = |role, subtopology: &CurrentTaskIds| {
        let (epochs, member_epoch) = match role {
            Role::Active => (subtopology.assignment_epochs.as_deref(), value.member_epoch),
            Role::Standby | Role::Warmup => (None, 0),
        };
        (
            subtopology.subtopology_id.clone(),
            with_epochs(&subtopology.partitions, epochs, member_epoch),
        )
    };
    let revoking: [&[_]; 3] = [
        &value.active_tasks_pending_revocation,
        &value.standby_tasks_pending_revocation,
        &value.warmup_tasks_pending_revocation,
    ];
    Some(CurrentAssignment {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: MemberState::from_code(value.state)?,
        assigned: from_lists(
            [&value.active_tasks, &value.standby_tasks, &value.warmup_tasks],
            read,
        ),
        revoking: from_lists(revoking, read),
    })
}

#[cfg(test)]
mod tests {
    use super::super::super::records::Key;
    use super::*;
    use crate::groups::records::tests::bytes;
    use loglane_protocol::Message;
    use loglane_protocol::messages::{
        StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMetadataValue,
        StreamsGroupTopologyValue,
    };

    /// What the classes of Kafka 4.3.1 write.
    const GROUP: &str = "000000000007fffffffffffffffe02000400000000011902156e756d2e7374616e6462792e7265706c69636173023100";
    const TARGET_EPOCH: &str = "0000000000070100080000000000000009";
    const MEMBER: &str = "00000002720263032f68000493e000000000027001026500090002026b02760000";
    const TARGET: &str = "0000020230030000000000000002000202310200000001000100";
    const CURRENT: &str = "000000000007000000060102023003000000000000000201000903000000050000000702023102000000010001020230020000000101\
        00050200000003010100";
    const TOPOLOGY: &str = "00000000000002023003026102620102026c000000000000020f636c65616e75702e706f6c69637908636f6d70616374000002027301\
        0203000000010101000000";

    fn again<M: Message>(value: &str) -> M {
        let message: M = read(&bytes(value)).unwrap();
        assert_eq!(write(&message), bytes(value));
        assert!((0..value.len() / 2).all(|length| read::<M>(&bytes(value)[..length]).is_none()));
        message
    }

    #[test]
    fn records_are_those_of_kafka_byte_for_byte() {
        assert_eq!(again::<StreamsGroupMetadataValue>(GROUP).validated_topology_epoch, 0);
        let target: StreamsGroupTargetAssignmentMetadataValue = again(TARGET_EPOCH);
        assert_eq!((target.assignment_epoch, target.assignment_timestamp), (7, 9));
        assert_eq!(again::<StreamsGroupMemberMetadataValue>(MEMBER).process_id.as_str(), "p");
        assert_eq!(again::<StreamsGroupTopologyValue>(TOPOLOGY).subtopologies.len(), 1);
        let (active, standby) = ((Role::Active, "0".into()), (Role::Standby, "1".into()));

        let target = from_target(&again(TARGET));
        assert_eq!(target, [(active.clone(), [0, 2].into()), (standby, [1].into())].into());
        assert_eq!(write(&to_target(&target)), bytes(TARGET));

        let current = from_current(&again(CURRENT)).unwrap();
        assert_eq!(
            (current.epoch, current.previous_epoch, current.state),
            (7, 6, MemberState::Unrevoked)
        );
        assert_eq!(current.assigned[&active], [(0, 5), (2, 7)].into());
        assert_eq!(current.revoking[&active], [(1, 3)].into());
        assert_eq!(StreamsGroupMemberMetadataValue::write_current(&current), bytes(CURRENT));
        // A member in a state that came later has to join again.
        let later = again::<StreamsGroupCurrentMemberAssignmentValue>(CURRENT).with_state(9);
        assert_eq!(from_current(&later), None);
    }

    #[test]
    fn keys_are_those_of_kafka() {
        assert_eq!(RecordKey::Group.key("g"), bytes("0011000167"));
        assert_eq!(RecordKey::Current("m".into()).key("g"), bytes("001600016700016d"));
        for record in [RecordKey::Member("m".into()), RecordKey::TargetEpoch, RecordKey::Topology] {
            let key = Key::read(&record.key("g"));
            assert_eq!(key, Some(Key::Streams { group: "g".into(), record }));
        }
    }
}
