//! Commits of offsets: by members, by clients that are in no group, and in transactions (Kafka's `OffsetMetadataManager`).

#![forbid(unsafe_code)]

use super::ShardContext;
use crate::collections::HashMap;
use crate::coordinator::{Change, WriteOutcome, coordinator_code, write_in_transaction};
use crate::groups::Coordinator;
use crate::groups::classic::Committer;
use crate::groups::offsets::{OffsetLookup, StoredOffset};
use crate::groups::own;
use crate::groups::records::{Committed, offset_key};
use crate::groups::table::Members;
use crate::groups::{AppendError, Code};
use crate::leader::Leader;
use loglane::{Offset, Uuid};
use loglane_protocol::StrBytes;
use std::sync::Arc;

/// An offset for a partition of a topic. The name is the topic's own, and not a part of a request.
pub(crate) type NewOffset = (StrBytes, i32, Committed);

/// Partitions for which a member may not commit, since another member had them in the epoch of the request.
#[derive(Default)]
pub(crate) struct Stale {
    codes: HashMap<(StrBytes, i32), Code>,
    /// The names of their topics.
    names: HashMap<Uuid, StrBytes>,
}

impl Stale {
    /// Why nobody commits for a partition of a request, if it is one of these. Requests have either the names of topics or their ids.
    pub(crate) fn code_of(
        &self,
        topic: &StrBytes,
        topic_id: &Uuid,
        partition: i32,
    ) -> Option<Code> {
        if self.codes.is_empty() {
            return None;
        }
        let topic = if topic_id.is_nil() { topic } else { self.names.get(topic_id)? };
        self.codes.get(&(topic.clone(), partition)).copied()
    }
}

impl ShardContext<'_> {
    /// Checks whether a client may commit. For a client that is no member, the group need not exist.
    pub(crate) fn check_commit(&mut self, id: &StrBytes, by: &Committer<'_>) -> Result<(), Code> {
        let now = self.now();
        match self.group(id).map(|group| &mut group.members) {
            Some(Members::Classic(group)) => group.check_commit(by, now),
            Some(Members::Consumer(group)) => group.members.check_commit(by),
            Some(Members::Streams(group)) => group.members.check_commit(by),
            None if by.generation < 0 => Ok(()),
            Some(Members::Share(_)) | None => Err(Code::GroupIdNotFound),
        }
    }

    /// Takes out the offsets that a member of the newer protocols may not commit any more, or not yet.
    pub(crate) fn take_stale(
        &mut self,
        id: &StrBytes,
        by: &Committer<'_>,
        offsets: &mut Vec<NewOffset>,
    ) -> Stale {
        let context = self.context;
        let Some(group) = self.group(id).filter(|group| !group.is_classic()) else {
            return Stale::default();
        };
        let mut stale = Stale::default();
        offsets.retain(|(name, partition, _)| {
            let topic_id = context.topics.by_name(name).map(|topic| topic.id).unwrap_or_default();
            let checked = match &group.members {
                Members::Share(_) | Members::Classic(_) => Ok(()),
                Members::Consumer(group) => {
                    group.members.check_partition(by, || Some(topic_id), *partition)
                }
                Members::Streams(group) => group.check_partition(by, name, *partition),
            };
            if let Err(code) = checked {
                stale.codes.insert((name.clone(), *partition), code);
                stale.names.insert(topic_id, name.clone());
            }
            checked.is_ok()
        });
        stale
    }

    /// Stores offsets. They are valid when they are on disk, and `done` runs then.
    pub(crate) fn commit(
        &mut self,
        id: &StrBytes,
        offsets: Vec<NewOffset>,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        if offsets.is_empty() {
            return done(Ok(()));
        }
        let id = own(id);
        let changes = changes(&id, &offsets);
        let group = self.state.table.groups.entry(id.clone()).or_default();
        offsets.iter().for_each(|(topic, partition, _)| group.offsets.begin(topic, *partition));
        let settle = move |shard: &mut ShardContext<'_>, outcome| {
            shard.end_commit(&id, offsets, outcome, None)
        };
        self.store(&changes, settle, |_, stored| done(stored));
    }

    /// The log has the offsets of a commit, or does not get them. Those of a producer wait for the end of its transaction.
    fn end_commit(
        &mut self,
        id: &StrBytes,
        offsets: Vec<NewOffset>,
        outcome: WriteOutcome,
        producer: Option<i64>,
    ) {
        let now = self.now();
        let table = &mut self.state.table;
        for (topic, partition, offset) in offsets {
            if let WriteOutcome::Committed(position) = outcome {
                table.put(
                    id,
                    &topic,
                    partition,
                    StoredOffset::new(position, offset, now),
                    producer,
                );
            }
            if let Some(group) = table.groups.get_mut(id) {
                group.offsets.end(&topic, partition);
            }
        }
        table.drop_unused(id);
    }

    /// Prepares offsets that become valid when the producer's transaction is committed.
    pub(crate) fn prepare(&mut self, id: &StrBytes, offsets: Vec<NewOffset>) -> Prepared {
        let id = own(id);
        let group = self.state.table.groups.entry(id.clone()).or_default();
        offsets.iter().for_each(|(topic, partition, _)| group.offsets.begin(topic, *partition));
        let leader = self.leader().clone();
        Prepared { coordinator: Arc::clone(self.partition), leader, id, offsets }
    }

    /// What a group has committed for a partition. `is_stable` asks for an offset that no open transaction may
    /// replace.
    pub(crate) fn offset(
        &self,
        id: &StrBytes,
        topic: &StrBytes,
        partition: i32,
        is_stable: bool,
    ) -> OffsetLookup<'_> {
        let group = self.state.table.groups.get(id);
        group.map_or(OffsetLookup::Nothing, |group| group.offsets.get(topic, partition, is_stable))
    }

    /// All that a group has committed, by topics.
    pub(crate) fn all_offsets(
        &self,
        id: &StrBytes,
        is_stable: bool,
    ) -> Vec<(&StrBytes, Vec<(i32, OffsetLookup<'_>)>)> {
        let group = self.state.table.groups.get(id);
        group.into_iter().flat_map(|group| group.offsets.all(is_stable)).collect()
    }

    /// Deletes offsets that no member needs. The offsets of subscribed topics stay, and `done` gets the names of these topics.
    pub(crate) fn delete_offsets(
        &mut self,
        id: &StrBytes,
        mut offsets: Vec<(StrBytes, i32)>,
        done: impl FnOnce(Result<Vec<StrBytes>, Code>) + Send + 'static,
    ) {
        let Some(group) = self.group(id) else { return done(Err(Code::GroupIdNotFound)) };
        if !group.is_empty() && !group.knows_topics() {
            return done(Err(Code::NonEmptyGroup));
        }
        let mut needed: Vec<_> = offsets.iter().map(|(topic, _)| topic.clone()).collect();
        needed.dedup();
        needed.retain(|topic| group.is_subscribed_to(topic));
        offsets.retain(|(topic, partition)| {
            !needed.contains(topic) && group.offsets.has(topic, *partition)
        });
        self.write_tombstones(&own(id), offsets, false, move |stored| {
            done(stored.map(|()| needed))
        });
    }
}

/// Offsets of a transaction, on their way into the log.
pub(crate) struct Prepared {
    coordinator: Arc<Coordinator>,
    /// The partition of `__consumer_offsets`.
    pub(crate) leader: Leader,
    id: StrBytes,
    offsets: Vec<NewOffset>,
}

impl Prepared {
    /// Appends the offsets. They have their place in the log when this returns, so the transaction's marker comes after them if the
    /// transaction is open during the call. `done` runs when they are committed in the log.
    pub(crate) fn append(
        self,
        producer: (i64, i16),
        now_ms: i64,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let leader = self.leader.clone();
        let changes = changes(&self.id, &self.offsets);
        write_in_transaction(&leader, producer, now_ms, &changes, move |stored| {
            self.end(stored.map(|end| (producer.0, end)), done);
        });
    }

    /// Drops the offsets, since the transaction does not take them.
    pub(crate) fn refuse(self, code: Code, done: impl FnOnce(Result<(), Code>) + Send + 'static) {
        self.end(Err(AppendError::Failed(code)), done);
    }

    /// The group notes the offsets as soon as its own log has them. If it waited for other replicas, it could learn of the marker first.
    fn end(
        self,
        stored: Result<(i64, Offset), AppendError>,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let Prepared { coordinator, id, offsets, leader } = self;
        coordinator.run(move |shard| {
            let shard = match shard {
                Ok(shard) => shard,
                Err(code) => return done(Err(code)),
            };
            let outcome = stored
                .map_or(WriteOutcome::RolledBack, |(_, end)| WriteOutcome::Committed(end.0 - 1));
            shard.end_commit(&id, offsets, outcome, stored.ok().map(|(producer, _)| producer));
            match stored {
                Ok((_, end)) => {
                    leader.commit(end, |committed| done(committed.map_err(coordinator_code)))
                }
                Err(why) => done(Err(why.code())),
            }
        });
    }
}

fn changes(id: &StrBytes, offsets: &[NewOffset]) -> Vec<Change> {
    let offsets = offsets.iter();
    offsets
        .map(|(topic, partition, offset)| {
            (offset_key(id.clone(), topic.clone(), *partition), Some(offset.write()))
        })
        .collect()
}
