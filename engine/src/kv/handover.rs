//! What groups in Kafka's `__consumer_offsets` do not know yet.

#![forbid(unsafe_code)]

use super::truncations::{CUTS, Cut};
use super::values::Values;
use super::{Cursor, Scope, is_handed_over, partition_of};
use crate::topic::TopicPartition;
use bytes::Bytes;
use std::collections::BTreeMap;
use uuid::Uuid;

/// What groups in `__consumer_offsets` do not know yet: see [`crate::Engine::handover`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Handover {
    /// Cursors that hosts have committed since the last handover, by group, and the ids of their topics.
    pub cursors: BTreeMap<String, BTreeMap<TopicPartition, (Cursor, Option<Uuid>)>>,
    /// All partitions that were ever truncated or reset.
    pub cuts: BTreeMap<TopicPartition, Cut>,
}

/// A value of a group that may be handed over.
pub(crate) struct ToHandOver {
    group: String,
    name: TopicPartition,
    value: Bytes,
}

impl Values {
    pub(crate) fn to_hand_over(&self) -> Vec<ToHandOver> {
        let mut found = Vec::new();
        for (scope, values) in self.groups_with_values() {
            let Scope::Group(group) = scope else { continue };
            let new = values.iter().filter(|(_, value)| group == CUTS || !is_handed_over(value));
            found.extend(new.filter_map(|(key, value)| {
                let name = partition_of(key)?;
                Some(ToHandOver { group: group.clone(), name, value: value.clone() })
            }));
        }
        found
    }
}

impl Handover {
    /// `lives` knows the partitions that are there, and the ids of their topics.
    pub(crate) fn of(
        found: Vec<ToHandOver>,
        lives: impl Fn(&TopicPartition, Option<Uuid>) -> bool,
    ) -> Handover {
        let mut handover = Handover::default();
        for ToHandOver { group, name, value } in found {
            let Some((cursor, id)) = Cursor::decode(&value) else { continue };
            if !lives(&name, id) {
                continue;
            }
            if group != CUTS {
                handover.cursors.entry(group).or_default().insert(name, (cursor, id));
            } else if let Some(cut) = Cut::decode(&value) {
                handover.cuts.insert(name, cut);
            }
        }
        handover
    }

    /// True if there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.cursors.is_empty() && self.cuts.values().all(|cut| cut.is_handed_over)
    }
}
