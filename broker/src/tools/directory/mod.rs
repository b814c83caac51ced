//! The groups of a directory that no broker serves: for `loglane groups` and `loglane consume --group`, and for a broker that is
//! about to serve it (Kafka: `ConsumerGroupCommand`).
//!
//! | file | what |
//! |---|---|
//! | `mod.rs` | how far a group has read, and what hosts of the engine have done to that |
//! | `view.rs` | reads groups, also while another process writes |
//! | `log.rs` | changes groups, with the directory open |
//! | `share.rs` | does both for share groups |
//! | `ask.rs` `answer.rs` | has a running broker change them |
//!
//! Hosts of the engine commit cursors of their own, and so did the program until version 0.1.0. They also truncate logs.
//! Groups are brought in line with both before anything else is committed ([`GroupLog::open`]).

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "the simulation has no shell")]

mod answer;
mod ask;
mod log;
mod share;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use answer::Answering;
pub use ask::{Refusal, RunningBroker};
pub use log::{Deletion, GroupLog};
pub use share::{SharePlace, SharePlaces};
pub use view::GroupsView;

use crate::Options;
use crate::groups::OffsetLookup;
use crate::groups::records::{Committed, NEVER};
use crate::groups::table::{Group, Table};
use loglane::{Cursor, Engine, Handover, Offset, TopicPartition, Uuid};
use loglane_protocol::StrBytes;
use std::collections::BTreeMap;
use std::fmt;

/// How far a group has read a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Place {
    /// The next record to read.
    pub offset: Offset,
    /// Whatever the client wants to find again.
    pub metadata: String,
    /// When it was committed, Unix ms.
    pub committed_ms: i64,
    /// The topic's id; nil if the client did not know it. A topic that was deleted and made again has another one.
    pub topic_id: Uuid,
    leader_epoch: i32,
    expires_ms: Option<i64>,
}

/// The places of one group.
pub type Places = BTreeMap<TopicPartition, Place>;

/// A group that had read further than its partition goes now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lowered {
    /// The group.
    pub group: String,
    /// The partition, which was truncated or reset.
    pub partition: TopicPartition,
    /// The offset that the group had committed.
    pub from: Offset,
    /// The new end of what it had read: it goes on there.
    pub to: Offset,
}

impl fmt::Display for Lowered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Lowered { group, partition, from, to } = self;
        write!(
            f,
            "group {group}: {partition} was truncated to offset {to}, and the group had read up to {from}; \
             it goes on at {to}"
        )
    }
}

impl Place {
    /// Whether it is in the topic with this id, and not in one that had the same name.
    #[must_use]
    pub fn is_in(&self, topic_id: Option<Uuid>) -> bool {
        self.topic_id.is_nil() || topic_id.is_none_or(|id| id == self.topic_id)
    }

    /// A place that stays until somebody deletes it: people come back after months, and a broker that has run meanwhile must
    /// not have sent them back to the beginning.
    fn new(offset: Offset, topic_id: Uuid, now_ms: i64) -> Place {
        Place {
            offset,
            metadata: String::new(),
            committed_ms: now_ms,
            topic_id,
            leader_epoch: -1,
            expires_ms: Some(NEVER),
        }
    }

    fn of_record(committed: &Committed) -> Place {
        Place {
            offset: Offset(committed.offset),
            metadata: committed.metadata.to_string(),
            committed_ms: committed.committed_ms,
            topic_id: committed.topic_id,
            leader_epoch: committed.leader_epoch,
            expires_ms: committed.expires_ms,
        }
    }

    fn of_cursor(cursor: &Cursor, topic_id: Uuid) -> Place {
        Place {
            metadata: cursor.metadata.clone(),
            leader_epoch: cursor.leader_epoch.map_or(-1, |epoch| epoch.0),
            ..Place::new(cursor.offset, topic_id, cursor.committed_ms)
        }
    }

    fn to_record(&self) -> Committed {
        Committed {
            offset: self.offset.0,
            leader_epoch: self.leader_epoch,
            metadata: StrBytes::from_string(self.metadata.clone()),
            committed_ms: self.committed_ms,
            expires_ms: self.expires_ms,
            topic_id: self.topic_id,
        }
    }
}

/// As [`GroupLog::open`], for a broker that is about to serve: it does so even if this fails.
pub(crate) fn bring_groups_in_line(engine: &Engine, options: &Options) {
    match GroupLog::open_with(engine, options) {
        Ok((_, lowered)) => lowered.iter().for_each(|lowered| tracing::warn!("{lowered}")),
        Err(error) => tracing::error!(
            %error,
            "groups that `loglane consume` and hosts of the engine have stored are not taken over"
        ),
    }
}

/// What the records of a group say.
fn places(group: &Group) -> Places {
    let mut places = Places::new();
    for (topic, found) in group.offsets.all(false) {
        for (partition, found) in found {
            let name =
                u32::try_from(partition).ok().and_then(|n| TopicPartition::new(topic, n).ok());
            if let (Some(name), OffsetLookup::Offset(committed)) = (name, found) {
                places.insert(name, Place::of_record(committed));
            }
        }
    }
    places
}

/// All groups of some partitions of `__consumer_offsets`.
fn groups<'t>(tables: impl Iterator<Item = &'t Table>) -> BTreeMap<String, Places> {
    let groups = tables.flat_map(|table| &table.groups);
    groups.map(|(id, group)| (id.to_string(), places(group))).collect()
}

/// Brings groups in line with what hosts have done since the last handover. Of the place in a record and that of a cursor the
/// later commit counts. Gives the groups that were further than a partition goes now.
fn bring_in_line(groups: &mut BTreeMap<String, Places>, handover: &Handover) -> Vec<Lowered> {
    let mut lowered = Vec::new();
    let cuts: BTreeMap<_, _> =
        handover.cuts.iter().filter(|(_, cut)| !cut.is_handed_over).collect();
    for (group, places) in groups.iter_mut().filter(|_| !cuts.is_empty()) {
        for (partition, place) in places {
            let Some(cut) = cuts.get(partition).filter(|cut| cut.end < place.offset) else {
                continue;
            };
            let (group, partition) = (group.clone(), partition.clone());
            lowered.push(Lowered { group, partition, from: place.offset, to: cut.end });
            // The records of that epoch are gone.
            (place.offset, place.leader_epoch) = (cut.end, -1);
        }
    }
    for (group, cursors) in &handover.cursors {
        let places = groups.entry(group.clone()).or_default();
        for (name, (cursor, topic_id)) in cursors {
            let place = places.get(name);
            if place.is_none_or(|place| place.committed_ms <= cursor.committed_ms) {
                let topic_id = topic_id.unwrap_or_default();
                places.insert(name.clone(), Place::of_cursor(cursor, topic_id));
            }
        }
    }
    lowered
}
