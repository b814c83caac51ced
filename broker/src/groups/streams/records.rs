//! The records of a streams group in `__consumer_offsets`, as Kafka 4.3.1 writes them. The values are messages of Kafka's, of
//! version 0.
//!
//! | kind | key | value |
//! |---|---|---|
//! | 17 | group | epoch, a hash of its topics, the topology for which these are as they should be, settings of the last assignment |
//! | 19 | group, member | what the member says of itself |
//! | 20 | group | epoch of the target assignment, and when it was made |
//! | 21 | group, member | tasks that the member should have |
//! | 22 | group, member | epoch of the member, tasks that it has and those that it gives back |
//! | 23 | group | topology |

#![forbid(unsafe_code)]

use super::super::consumer::State;
use super::super::recorded::Subject;
pub(super) use super::super::recorded::write;
use super::member::Current;
use super::tasks::{Held, Task, Wanted, by_part, tasks_of};
pub(super) use crate::coordinator::read_value as read;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::streams_group_current_member_assignment_value::TaskIds as HeldTasks;
use loglane_protocol::messages::streams_group_target_assignment_member_value::TaskIds as WantedTasks;
use loglane_protocol::messages::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupTargetAssignmentMemberValue,
};
use std::collections::{BTreeMap, BTreeSet};

/// What a record of a streams group is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::groups) enum About {
    Group,
    Profile(StrBytes),
    TargetEpoch,
    Target(StrBytes),
    Current(StrBytes),
    Topology,
}

impl Subject for About {
    fn new(kind: i16, member: Option<StrBytes>) -> Option<About> {
        Some(match kind {
            17 => About::Group,
            19 => About::Profile(member?),
            20 => About::TargetEpoch,
            21 => About::Target(member?),
            22 => About::Current(member?),
            23 => About::Topology,
            _ => return None,
        })
    }

    fn parts(&self) -> (i16, Option<&StrBytes>) {
        match self {
            About::Group => (17, None),
            About::Profile(member) => (19, Some(member)),
            About::TargetEpoch => (20, None),
            About::Target(member) => (21, Some(member)),
            About::Current(member) => (22, Some(member)),
            About::Topology => (23, None),
        }
    }
}

pub(super) fn from_target(value: &StreamsGroupTargetAssignmentMemberValue) -> Wanted {
    let tasks = |parts: &Vec<WantedTasks>| {
        tasks_of(parts.iter().map(|part| (&part.subtopology_id, &part.partitions)))
    };
    Wanted {
        active: tasks(&value.active_tasks),
        standby: tasks(&value.standby_tasks),
        warmup: tasks(&value.warmup_tasks),
    }
}

pub(super) fn to_target(wanted: &Wanted) -> StreamsGroupTargetAssignmentMemberValue {
    let parts = |tasks: &BTreeSet<Task>| {
        by_part(tasks, |part, partitions| {
            WantedTasks::default().with_subtopology_id(part).with_partitions(partitions)
        })
    };
    StreamsGroupTargetAssignmentMemberValue::default()
        .with_active_tasks(parts(&wanted.active))
        .with_standby_tasks(parts(&wanted.standby))
        .with_warmup_tasks(parts(&wanted.warmup))
}

impl Current {
    /// `None` if the member is in a state that is not known: it has to join again.
    pub(super) fn from_value(value: &StreamsGroupCurrentMemberAssignmentValue) -> Option<Current> {
        let held = |[active, standby, warmup]: [&[HeldTasks]; 3]| Held {
            active: held(active, Some(value.member_epoch)),
            standby: held(standby, None),
            warmup: held(warmup, None),
        };
        Some(Current {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: State::from_number(value.state)?,
            assigned: held([&value.active_tasks, &value.standby_tasks, &value.warmup_tasks]),
            revoking: held([
                &value.active_tasks_pending_revocation,
                &value.standby_tasks_pending_revocation,
                &value.warmup_tasks_pending_revocation,
            ]),
        })
    }

    pub(super) fn to_value(&self) -> StreamsGroupCurrentMemberAssignmentValue {
        StreamsGroupCurrentMemberAssignmentValue::default()
            .with_member_epoch(self.epoch)
            .with_previous_member_epoch(self.previous_epoch)
            .with_state(self.state.number())
            .with_active_tasks(parts(&self.assigned.active, true))
            .with_standby_tasks(parts(&self.assigned.standby, false))
            .with_warmup_tasks(parts(&self.assigned.warmup, false))
            .with_active_tasks_pending_revocation(parts(&self.revoking.active, true))
            .with_standby_tasks_pending_revocation(parts(&self.revoking.standby, false))
            .with_warmup_tasks_pending_revocation(parts(&self.revoking.warmup, false))
    }
}

/// Versions before 4.3 did not write since when a member has a task: it has it in its epoch. Tasks that are not active have none.
fn held(parts: &[HeldTasks], member_epoch: Option<i32>) -> BTreeMap<Task, i32> {
    let mut held = BTreeMap::new();
    for part in parts {
        let epochs = part.assignment_epochs.as_ref();
        let epochs = epochs.filter(|epochs| epochs.len() == part.partitions.len());
        for (place, partition) in part.partitions.iter().enumerate() {
            let known = epochs.and_then(|epochs| epochs.get(place)).copied();
            let epoch = member_epoch.map_or(0, |epoch| known.unwrap_or(epoch));
            held.insert((part.subtopology_id.clone(), *partition), epoch);
        }
    }
    held
}

fn parts(held: &BTreeMap<Task, i32>, has_epochs: bool) -> Vec<HeldTasks> {
    by_part(held.keys(), |part, partitions| {
        let epochs = has_epochs.then(|| {
            let epochs = partitions.iter().map(|number| held.get(&(part.clone(), *number)));
            epochs.map(|epoch| epoch.copied().unwrap_or_default()).collect()
        });
        HeldTasks::default()
            .with_subtopology_id(part)
            .with_partitions(partitions)
            .with_assignment_epochs(Some(epochs.unwrap_or_default()))
    })
}

#[cfg(test)]
mod tests {
    use super::super::super::records::Key;
    use super::*;
    use crate::fields::from_hex as bytes;
    use loglane_protocol::Message;
    use loglane_protocol::messages::{
        StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
        StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyValue,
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
        let task = |part: &str, number| (StrBytes::from_string(part.to_owned()), number);

        let wanted = from_target(&again(TARGET));
        let [active, standby] = [&wanted.active, &wanted.standby];
        assert_eq!(active, &[task("0", 0), task("0", 2)].into());
        assert_eq!(standby, &[task("1", 1)].into());
        assert_eq!(write(&to_target(&wanted)), bytes(TARGET));

        let current = Current::from_value(&again(CURRENT)).unwrap();
        assert_eq!(
            (current.epoch, current.previous_epoch, current.state),
            (7, 6, State::Unrevoked)
        );
        assert_eq!(current.assigned.active, [(task("0", 0), 5), (task("0", 2), 7)].into());
        assert_eq!(current.revoking.active, [(task("0", 1), 3)].into());
        assert_eq!(write(&current.to_value()), bytes(CURRENT));
        // A member in a state that came later has to join again.
        let later = again::<StreamsGroupCurrentMemberAssignmentValue>(CURRENT).with_state(9);
        assert_eq!(Current::from_value(&later), None);
    }

    #[test]
    fn keys_are_those_of_kafka() {
        assert_eq!(About::Group.key("g"), bytes("0011000167"));
        assert_eq!(About::Current("m".into()).key("g"), bytes("001600016700016d"));
        for about in [About::Profile("m".into()), About::TargetEpoch, About::Topology] {
            let key = Key::read(&about.key("g"));
            assert_eq!(key, Some(Key::Streams { group: "g".into(), about }));
        }
    }
}
