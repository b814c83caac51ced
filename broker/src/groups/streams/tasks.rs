//! The tasks of a topology, and the roles in which members have them (Kafka's `TasksTuple`).

#![forbid(unsafe_code)]

use crate::groups::modern;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::StreamsGroupMemberMetadataValue;
use std::collections::BTreeMap;

/// A subtopology on one partition of its topics.
pub(super) type Task = (StrBytes, i32);
/// A role and a subtopology. Its partitions are tasks.
pub(in crate::groups) type Key = (Role, StrBytes);
/// Tasks in their roles. No key is without partitions.
pub(super) type Tasks = modern::Assignment<Key>;
pub(super) type CurrentAssignment = modern::CurrentAssignment<Key>;
/// A thread of an application.
pub(super) type Member = modern::Member<StreamsGroupMemberMetadataValue>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(in crate::groups) enum Role {
    /// The task processes records.
    #[default]
    Active,
    /// It replicates the state of the active task, to take its place.
    Standby,
    /// It restores the state, to become active when it has caught up.
    Warmup,
}

/// The order of the lists in messages.
const ROLES: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];

/// Makes a message's list for each role. `make` gets a subtopology and its partitions.
pub(super) fn to_lists<P, T>(
    tasks: &BTreeMap<Key, P>,
    make: impl Fn(&Key, &P) -> T,
) -> [Vec<T>; 3] {
    ROLES.map(|role| {
        tasks.iter().filter(|(key, _)| key.0 == role).map(|(key, all)| make(key, all)).collect()
    })
}

/// Reads such lists. `read` returns the subtopology of an item and its partitions.
pub(super) fn from_lists<T, I: IntoIterator, P: Default + Extend<I::Item>>(
    lists: [&[T]; 3],
    read: impl Fn(Role, &T) -> (StrBytes, I),
) -> BTreeMap<Key, P> {
    let mut tasks = BTreeMap::<Key, P>::new();
    for (role, list) in ROLES.into_iter().zip(lists) {
        for (subtopology, partitions) in list.iter().map(|item| read(role, item)) {
            let mut partitions = partitions.into_iter().peekable();
            if partitions.peek().is_some() {
                tasks.entry((role, subtopology)).or_default().extend(partitions);
            }
        }
    }
    tasks
}

/// The tasks in one role.
pub(super) fn tasks_in(tasks: &Tasks, role: Role) -> impl Iterator<Item = Task> {
    modern::pairs(tasks)
        .filter(move |(key, _)| key.0 == role)
        .map(|(key, partition)| (key.1.clone(), partition))
}

/// Whether another member keeps a task from a member. A task is active once in the group, and a process has it once, since it has one
/// directory for the state of a task.
pub(super) fn conflicts(
    member: &Member,
    other: &Member,
    (role, subtopology): &Key,
    partition: i32,
) -> bool {
    let owns = |role| other.current.since(&(role, subtopology.clone()), partition).is_some();
    match other.metadata.process_id == member.metadata.process_id {
        true => ROLES.into_iter().any(owns),
        false => *role == Role::Active && owns(Role::Active),
    }
}
