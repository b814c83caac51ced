//! Tasks of a topology, and who has them in which role.

#![forbid(unsafe_code)]

use loglane_protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};

/// A part of a topology on one partition of its topics.
pub(super) type Task = (StrBytes, i32);

/// One of something for each role in which a member may have tasks.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct Roles<T> {
    /// It processes records.
    pub(super) active: T,
    /// It follows the state of the active one, to take its place.
    pub(super) standby: T,
    /// It builds up the state, to get the task when it has caught up.
    pub(super) warmup: T,
}

/// Tasks that a member should have.
pub(super) type Wanted = Roles<BTreeSet<Task>>;

/// Tasks that a member has. Active ones have the epoch in which the member got them, the others 0.
pub(super) type Held = Roles<BTreeMap<Task, i32>>;

impl<T> Roles<T> {
    pub(super) fn each(&self) -> [&T; 3] {
        [&self.active, &self.standby, &self.warmup]
    }

    pub(super) fn each_mut(&mut self) -> [&mut T; 3] {
        [&mut self.active, &mut self.standby, &mut self.warmup]
    }
}

impl Held {
    pub(super) fn is_empty(&self) -> bool {
        self.each().into_iter().all(BTreeMap::is_empty)
    }

    /// Whether some task is among these in the same role.
    pub(super) fn is_any_in(&self, wanted: &Wanted) -> bool {
        let mut roles = self.each().into_iter().zip(wanted.each());
        roles.any(|(held, wanted)| held.keys().any(|task| wanted.contains(task)))
    }

    /// Whether all these tasks are among those held in the same role.
    pub(super) fn has_all(&self, wanted: &Wanted) -> bool {
        let mut roles = self.each().into_iter().zip(wanted.each());
        roles.all(|(held, wanted)| wanted.iter().all(|task| held.contains_key(task)))
    }

    pub(super) fn is_same_as(&self, wanted: &Wanted) -> bool {
        self.each().into_iter().zip(wanted.each()).all(|(held, wanted)| held.keys().eq(wanted))
    }

    pub(super) fn has_in_any_role(&self, task: &Task) -> bool {
        self.each().into_iter().any(|held| held.contains_key(task))
    }
}

/// Tasks as messages have them: the numbers of partitions for each part of the topology.
pub(super) fn by_part<'a, T>(
    tasks: impl IntoIterator<Item = &'a Task>,
    make: impl Fn(StrBytes, Vec<i32>) -> T,
) -> Vec<T> {
    let mut parts: Vec<(StrBytes, Vec<i32>)> = Vec::new();
    for (part, partition) in tasks {
        match parts.last_mut() {
            Some((last, partitions)) if last == part => partitions.push(*partition),
            _ => parts.push((part.clone(), vec![*partition])),
        }
    }
    parts.into_iter().map(|(part, partitions)| make(part, partitions)).collect()
}

/// The way back.
pub(super) fn tasks_of<'a>(
    parts: impl IntoIterator<Item = (&'a StrBytes, &'a Vec<i32>)>,
) -> BTreeSet<Task> {
    let parts = parts.into_iter();
    parts
        .flat_map(|(part, partitions)| {
            partitions.iter().map(move |partition| (part.clone(), *partition))
        })
        .collect()
}
