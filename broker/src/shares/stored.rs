//! The share coordinator: one partition of `__share_group_state`, in Kafka's own records.
//!
//! | kind | key | value |
//! |---|---|---|
//! | 0 | group, topic id, partition | a snapshot of the progress, or a tombstone |
//! | 1 | the same | an update, which is added to the snapshot |
//!
//! Updates have no key of their own, so the topic is not compacted. From time to time the coordinator writes all snapshots anew, and deletes the
//! records before them.

#![forbid(unsafe_code)]

use super::progress::{Key, Order, Progress, Stretch, merged, stretches};
use crate::collections::HashMap;
use crate::context::Context;
use crate::coordinator::{
    self, Change, Fate, State, numbered, read_key, read_value, records, write_key, write_value,
};
use crate::error::code_of;
use crate::gather::Gather;
use bytes::Bytes;
use loglane::Partition;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{
    ShareSnapshotKey, ShareSnapshotValue, ShareUpdateValue, share_snapshot_value,
    share_update_value,
};
use std::sync::Arc;

const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;
/// A snapshot follows this many updates, as with Kafka.
const UPDATES_MAX: u32 = 500;
/// The log is pruned when it has this many records beyond four for each snapshot.
const PRUNED_RECORDS: i64 = if cfg!(test) { 100 } else { 50_000 };

pub(super) type Turn<'a> = coordinator::Turn<'a, Stored>;

#[derive(Default)]
pub(super) struct Stored {
    entries: HashMap<Key, Entry>,
    /// The end of the log when it was last pruned.
    pruned_at: i64,
}

#[derive(Clone, Default)]
struct Entry {
    progress: Progress,
    snapshot_epoch: i32,
    /// The number of updates since the snapshot.
    updates: u32,
}

impl State for Stored {
    type With = ();

    fn load(_: &Context, partition: &Partition) -> Result<Stored, Code> {
        let mut stored = Stored { pruned_at: partition.log_start_offset().0, ..Stored::default() };
        for record in records(partition) {
            let record = record.map_err(|error| code_of(&error))?;
            if stored
                .replay(record.key.as_deref().unwrap_or_default(), record.value.as_deref())
                .is_none()
            {
                tracing::warn!(offset = %record.offset, "a record of __share_group_state cannot be read and is left out");
            }
        }
        Ok(stored)
    }

    fn begin(_: &mut Turn<'_>) {}

    fn end(_: &mut Turn<'_>) {}

    fn alarm(_: &mut Turn<'_>) {}
}

impl Stored {
    pub(super) fn get(&self, key: &Key) -> Option<&Progress> {
        self.entries.get(key).map(|entry| &entry.progress)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&Key, &Progress)> {
        self.entries.iter().map(|(key, entry)| (key, &entry.progress))
    }

    pub(super) fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<()> {
        let (kind, fields) = numbered(key)?;
        let ShareSnapshotKey { group_id, topic_id, partition } = read_key(fields)?;
        let key = Key { group: group_id, topic: topic_id, number: partition };
        match (kind, value) {
            (SNAPSHOT, None) => drop(self.entries.remove(&key)),
            (SNAPSHOT, Some(value)) => {
                let value: ShareSnapshotValue = read_value(value)?;
                let progress = Progress {
                    state_epoch: value.state_epoch,
                    leader_epoch: value.leader_epoch,
                    start: value.start_offset,
                    complete: value.delivery_complete_count,
                    stretches: stretches!(value.state_batches => Stretch),
                };
                self.entries.insert(
                    key,
                    Entry { progress, snapshot_epoch: value.snapshot_epoch, updates: 0 },
                );
            }
            (UPDATE, Some(value)) => {
                let value: ShareUpdateValue = read_value(value)?;
                let entry = self.entries.entry(key).or_default();
                let (start, complete) = (value.start_offset, value.delivery_complete_count);
                entry.progress.add(&Progress {
                    start,
                    complete,
                    stretches: stretches!(value.state_batches => Stretch),
                    ..Progress::default()
                });
                entry.progress.leader_epoch = entry.progress.leader_epoch.max(value.leader_epoch);
                entry.updates += 1;
            }
            _ => return None,
        }
        Some(())
    }

    /// Carries an order out in memory, and returns the record of it.
    pub(super) fn change(
        &mut self,
        key: &Key,
        order: Order,
        given: &Progress,
        now_ms: i64,
    ) -> Result<Change, Code> {
        let entry = match order {
            Order::Delete => {
                self.entries.remove(key);
                return Ok((written(SNAPSHOT, key), None));
            }
            Order::Initialize => self.entries.entry(key.clone()).or_default(),
            _ => self.entries.get_mut(key).ok_or(Code::InvalidRequest)?,
        };
        let known = &mut entry.progress;
        if order != Order::Initialize && given.leader_epoch < known.leader_epoch {
            return Err(Code::FencedLeaderEpoch);
        }
        if order != Order::Read && given.state_epoch < known.state_epoch {
            return Err(Code::FencedStateEpoch);
        }
        match order {
            Order::Initialize => {
                let complete = if given.start < 0 { -1 } else { 0 };
                *known = Progress {
                    state_epoch: given.state_epoch,
                    start: given.start,
                    complete,
                    ..Progress::default()
                };
            }
            Order::Write => known.add(given),
            _ => known.leader_epoch = given.leader_epoch,
        }
        Ok(match order == Order::Write && entry.updates < UPDATES_MAX {
            true => entry.update(key, given),
            false => entry.snapshot(key, now_ms),
        })
    }
}

impl Entry {
    fn snapshot(&mut self, key: &Key, now_ms: i64) -> Change {
        (self.snapshot_epoch, self.updates) = (self.snapshot_epoch.saturating_add(1), 0);
        let value = ShareSnapshotValue {
            snapshot_epoch: self.snapshot_epoch,
            state_epoch: self.progress.state_epoch,
            leader_epoch: self.progress.leader_epoch,
            start_offset: self.progress.start,
            delivery_complete_count: self.progress.complete,
            create_timestamp: now_ms,
            write_timestamp: now_ms,
            state_batches: stretches!(self.progress.stretches => share_snapshot_value::StateBatch),
        };
        (written(SNAPSHOT, key), Some(write_value(&value, 0)))
    }

    fn update(&mut self, key: &Key, given: &Progress) -> Change {
        self.updates += 1;
        let changed = merged(given.stretches.iter(), self.progress.start);
        let value = ShareUpdateValue {
            snapshot_epoch: self.snapshot_epoch,
            leader_epoch: self.progress.leader_epoch,
            start_offset: self.progress.start,
            delivery_complete_count: self.progress.complete,
            state_batches: stretches!(changed => share_update_value::StateBatch),
        };
        (written(UPDATE, key), Some(write_value(&value, 0)))
    }
}

fn written(kind: i16, key: &Key) -> Bytes {
    write_key(
        kind,
        &ShareSnapshotKey {
            group_id: key.group.clone(),
            topic_id: key.topic,
            partition: key.number,
        },
    )
}

impl Turn<'_> {
    /// Carries an order out. `done` runs when its record is committed.
    pub(super) fn obey(
        &mut self,
        key: &Key,
        order: Order,
        given: &Progress,
        done: impl FnOnce(Result<Progress, Code>) + Send + 'static,
    ) {
        let told = |state: &Stored| {
            state
                .entries
                .get(key)
                .filter(|_| order != Order::Write)
                .map(|entry| entry.progress.clone())
                .unwrap_or_default()
        };
        if order != Order::Delete
            && !self.context.topics.by_id(&key.topic).is_some_and(|topic| topic.has(key.number))
        {
            return done(Err(Code::UnknownTopicOrPartition));
        }
        if order == Order::Summary {
            // A group must not learn of a state that may still be undone.
            let told = told(self.state);
            return self.after_all(move |_, stored| done(stored.map(|()| told)));
        }
        let before = self.state.entries.get(key).cloned();
        // A single broker has no other leader to fence. Apache Kafka may have had the directory, and have stored an epoch that the log lacks.
        if order == Order::Read
            && self.context.member.is_none()
            && let Some(entry) = self.state.entries.get_mut(key)
        {
            entry.progress.leader_epoch = given.leader_epoch;
        }
        let change = match self.state.change(key, order, given, self.context.now_ms()) {
            Ok(change) => change,
            Err(code) => return done(Err(code)),
        };
        let told = told(self.state);
        self.store_entry(key.clone(), before, change, move |stored| done(stored.map(|()| told)));
        self.prune();
    }

    /// Stores the change of one entry, which was `before` until now.
    fn store_entry(
        &mut self,
        key: Key,
        before: Option<Entry>,
        change: Change,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let settle = move |turn: &mut Turn<'_>, fate| match (fate, before) {
            (Fate::Committed(_), _) => {}
            (Fate::Undone, Some(before)) => drop(turn.state.entries.insert(key, before)),
            (Fate::Undone, None) => drop(turn.state.entries.remove(&key)),
        };
        self.store(&[change], settle, |_, stored| done(stored));
    }

    /// Writes all snapshots anew if the log is long, and then deletes what is before them. Partitions of deleted topics get a tombstone.
    fn prune(&mut self) {
        let end = self.leader().log().log_end_offset();
        let needed = i64::try_from(4 * self.state.entries.len()).unwrap_or(i64::MAX);
        if end.0 - self.state.pruned_at - PRUNED_RECORDS < needed {
            return;
        }
        self.state.pruned_at = end.0;
        let (context, leader) = (Arc::clone(self.context), self.leader().clone());
        let gone =
            self.state.entries.extract_if(|key, _| context.topics.by_id(&key.topic).is_none());
        let mut changes: Vec<(Change, Key, Entry)> =
            gone.map(|(key, before)| ((written(SNAPSHOT, &key), None), key, before)).collect();
        changes.extend(self.state.entries.iter_mut().map(|(key, entry)| {
            let before = entry.clone();
            (entry.snapshot(key, context.now_ms()), key.clone(), before)
        }));
        let gather = Gather::new(changes.len(), move |stored: Vec<bool>| {
            context.disk.run(move || {
                if !stored.contains(&false)
                    && let Err(error) = leader.log().delete_records_durable(end)
                {
                    tracing::warn!(%error, "old records of __share_group_state stay for now");
                }
            });
        });
        for (place, (change, key, before)) in changes.into_iter().enumerate() {
            let gather = Arc::clone(&gather);
            self.store_entry(key, Some(before), change, move |stored| {
                gather.set(place, stored.is_ok())
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::internal::SHARE_GROUPS;
    use crate::{Options, Server};
    use loglane::SettingsChange;
    use std::sync::mpsc::channel;

    #[test]
    fn a_pruned_log_has_idle_partitions_too_and_old_epochs_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let start = || {
            let mut options = Options::new(dir.path());
            options.listen.set_port(0);
            options.shares.state_partitions = 1;
            Server::start(options).unwrap()
        };
        let server = start();
        let topic = server.broker().make_topic("t").unwrap().id;
        let ask =
            |server: &Server, group: &'static str, order, (state_epoch, leader_epoch), start| {
                let (sender, answer) = channel();
                let given = Progress { state_epoch, leader_epoch, start, ..Progress::default() };
                let key = Key { group: group.into(), topic, number: 0 };
                server
                    .broker()
                    .shares
                    .states
                    .ask(key, order, given, move |told| sender.send(told).unwrap());
                answer.recv().unwrap().map(|told| told.start)
            };
        ask(&server, "idle", Order::Initialize, (1, 0), 7).unwrap();
        ask(&server, "busy", Order::Initialize, (2, 0), 0).unwrap();
        ask(&server, "busy", Order::Read, (0, 3), 0).unwrap();
        for start in 1..=300 {
            ask(&server, "busy", Order::Write, (2, 3), start).unwrap();
        }
        server.stop().unwrap();

        let server = start();
        assert!(
            server.broker().engine.partition(SHARE_GROUPS, 0).unwrap().log_start_offset().0 >= 100
        );
        assert_eq!(ask(&server, "busy", Order::Write, (1, 3), 400), Err(Code::FencedStateEpoch));
        assert_eq!(ask(&server, "busy", Order::Write, (2, 2), 400), Err(Code::FencedLeaderEpoch));
        assert_eq!(
            ["idle", "busy"].map(|group| ask(&server, group, Order::Summary, (0, 0), 0)),
            [Ok(7), Ok(300)]
        );
        assert_eq!(
            ask(&server, "busy", Order::Read, (0, 1), 0),
            Ok(300),
            "a single broker goes on with the epoch of its log"
        );
        ask(&server, "busy", Order::Write, (2, 1), 400).unwrap();

        let log = server.broker().engine.partition(SHARE_GROUPS, 0).unwrap();
        log.configure(&SettingsChange::new().set("max.message.bytes", "61").unwrap()).unwrap();
        for (group, order) in
            [("busy", Order::Write), ("idle", Order::Delete), ("new", Order::Initialize)]
        {
            assert_eq!(ask(&server, group, order, (2, 1), 500), Err(Code::UnknownServerError));
        }
        assert_eq!(
            ["idle", "busy", "new"].map(|group| ask(&server, group, Order::Summary, (0, 0), 0)),
            [Ok(7), Ok(400), Ok(-1)],
            "orders that the log refuses are undone"
        );
    }
}
