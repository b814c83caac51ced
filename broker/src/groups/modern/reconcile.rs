//! Reconciles a member's current assignment with its target: it revokes first, and then gets what is free (Kafka's two classes
//! `CurrentAssignmentBuilder`, for consumer and streams groups).
//!
//! ```text
//!                 partitions are to be revoked
//!  Stable ───────────────────────────────────────▶ Unrevoked ──┐ it has revoked them
//!    │ ▲                                                       │
//!    │ └───────────────── all of its target is free ◀──────────┤
//!    │                                                         │
//!    └──────▶ Unreleased ◀───── others still own some ◀────────┘
//! ```
//!
//! The key `K` says what the partitions are of: a topic in a consumer group, a subtopology in one role in a streams group.

#![forbid(unsafe_code)]

use std::collections::{BTreeMap, BTreeSet};

/// Partitions by their key.
pub(crate) type Assignment<K> = BTreeMap<K, BTreeSet<i32>>;
/// The same, each with the member epoch in which it was assigned.
pub(in crate::groups) type AssignmentEpochs<K> = BTreeMap<K, BTreeMap<i32, i32>>;

/// How far a member is on the way to its target.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(in crate::groups) struct CurrentAssignment<K> {
    /// The member epoch that its requests must have.
    pub(in crate::groups) epoch: i32,
    /// The one before, in case the last response was lost.
    pub(in crate::groups) previous_epoch: i32,
    pub(in crate::groups) state: MemberState,
    pub(in crate::groups) assigned: AssignmentEpochs<K>,
    /// What it was told to revoke, and still owns.
    pub(in crate::groups) revoking: AssignmentEpochs<K>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(in crate::groups) enum MemberState {
    #[default]
    Stable,
    /// It has to revoke partitions before it gets the next epoch.
    Unrevoked,
    /// It waits for partitions that others have to revoke.
    Unreleased,
}

impl MemberState {
    /// Reads the code of Kafka's records. `None` if a later version of Kafka has added the state.
    pub(in crate::groups) fn from_code(code: i8) -> Option<MemberState> {
        [MemberState::Stable, MemberState::Unrevoked, MemberState::Unreleased]
            .into_iter()
            .find(|state| *state as i8 == code)
    }
}

impl<K: Ord + Clone> CurrentAssignment<K> {
    /// The epoch in which the member got a partition, if it owns it. It owns a partition until it has revoked it.
    pub(in crate::groups) fn since(&self, key: &K, partition: i32) -> Option<i32> {
        [&self.assigned, &self.revoking]
            .into_iter()
            .find_map(|held| held.get(key)?.get(&partition).copied())
    }

    /// The next step. `owned` is what the member reports, if it does. `is_taken` tells whether another member is in the way of a partition.
    pub(super) fn step(
        &self,
        (target_epoch, target): (i32, &Assignment<K>),
        owned: Option<&Assignment<K>>,
        is_taken: impl Fn(&K, i32) -> bool,
        has_epochs: impl Fn(&K) -> bool,
    ) -> CurrentAssignment<K> {
        // A member that reports nothing may own everything.
        let still_owns = |revoking: &AssignmentEpochs<K>| match owned {
            None => !revoking.is_empty(),
            Some(owned) => each(revoking).any(|(key, partition, _)| has(owned, key, partition)),
        };
        let from_epoch = match self.state {
            MemberState::Stable if self.epoch == target_epoch => return self.clone(),
            MemberState::Unrevoked if still_owns(&self.revoking) => return self.clone(),
            // It is through with the epoch in which it had to revoke.
            MemberState::Unrevoked => self.epoch + 1,
            MemberState::Stable | MemberState::Unreleased => self.epoch,
        };
        let next = |epoch, state, assigned, revoking| {
            let previous_epoch = if epoch == self.epoch { self.previous_epoch } else { self.epoch };
            CurrentAssignment { epoch, previous_epoch, state, assigned, revoking }
        };
        let (mut assigned, mut revoking) = (AssignmentEpochs::new(), AssignmentEpochs::new());
        for (key, partition, epoch) in each(&self.assigned) {
            let side = if has(target, key, partition) { &mut assigned } else { &mut revoking };
            side.entry(key.clone()).or_default().insert(partition, epoch);
        }
        if still_owns(&revoking) {
            return next(from_epoch, MemberState::Unrevoked, assigned, revoking);
        }
        let mut state = MemberState::Stable;
        for (key, partition) in pairs(target) {
            if holds(&assigned, key, partition) {
                continue;
            }
            if is_taken(key, partition) {
                state = MemberState::Unreleased;
            } else {
                let epoch = if has_epochs(key) { target_epoch } else { 0 };
                assigned.entry(key.clone()).or_default().insert(partition, epoch);
            }
        }
        next(target_epoch, state, assigned, AssignmentEpochs::new())
    }
}

fn has<K: Ord>(assignment: &Assignment<K>, key: &K, partition: i32) -> bool {
    assignment.get(key).is_some_and(|partitions| partitions.contains(&partition))
}

pub(in crate::groups) fn holds<K: Ord>(
    held: &AssignmentEpochs<K>,
    key: &K,
    partition: i32,
) -> bool {
    held.get(key).is_some_and(|partitions| partitions.contains_key(&partition))
}

/// Each partition with its key.
pub(in crate::groups) fn pairs<K>(assignment: &Assignment<K>) -> impl Iterator<Item = (&K, i32)> {
    assignment.iter().flat_map(|(key, all)| all.iter().map(move |partition| (key, *partition)))
}

fn each<K>(held: &AssignmentEpochs<K>) -> impl Iterator<Item = (&K, i32, i32)> {
    held.iter()
        .flat_map(|(key, all)| all.iter().map(move |(partition, epoch)| (key, *partition, *epoch)))
}

/// The partitions without their epochs.
pub(in crate::groups) fn without_epochs<K: Ord + Clone>(
    held: &AssignmentEpochs<K>,
) -> Assignment<K> {
    held.iter().map(|(key, all)| (key.clone(), all.keys().copied().collect())).collect()
}

/// Pairs the partitions of a record with their epochs. Kafka before 4.3 wrote none: they count as assigned in the member's epoch.
pub(in crate::groups) fn with_epochs(
    partitions: &[i32],
    epochs: Option<&[i32]>,
    member_epoch: i32,
) -> BTreeMap<i32, i32> {
    let epochs = epochs.filter(|epochs| epochs.len() == partitions.len()).unwrap_or_default();
    partitions
        .iter()
        .copied()
        .zip(epochs.iter().copied().chain([member_epoch].into_iter().cycle()))
        .collect()
}
