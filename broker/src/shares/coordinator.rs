//! The share coordinator of one partition of `__share_group_state` (Kafka's `ShareCoordinatorShard`).
//!
//! | kind | key | value |
//! |---|---|---|
//! | 0 | group, topic id, partition | a snapshot of the state, or a tombstone |
//! | 1 | the same | an update, which is added to the snapshot |
//!
//! Updates have no key of their own, so the topic is not compacted. From time to time the coordinator writes all snapshots anew, and deletes the
//! records before them.

#![forbid(unsafe_code)]

use super::state::{
    PersisterApi, SharePartitionKey, ShareState, StateBatch, merged, state_batches,
};
use crate::collections::HashMap;
use crate::context::Context;
use crate::coordinator::{
    self, Change, CoordinatorShard, WriteOutcome, numbered, read_key, read_value, records,
    write_key, write_value,
};
use crate::error::code_of;
use crate::gather::gather;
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

pub(super) type ShardContext<'a> = coordinator::ShardContext<'a, ShareCoordinatorShard>;

#[derive(Default)]
pub(super) struct ShareCoordinatorShard {
    entries: HashMap<SharePartitionKey, Entry>,
    /// The end of the log when it was last pruned.
    pruned_at: i64,
}

#[derive(Clone, Default)]
struct Entry {
    state: ShareState,
    snapshot_epoch: i32,
    /// The number of updates since the snapshot.
    updates: u32,
}

impl CoordinatorShard for ShareCoordinatorShard {
    type With = ();

    fn load(_: &Context, partition: &Partition) -> Result<Self, Code> {
        let mut stored = Self { pruned_at: partition.log_start_offset().0, ..Self::default() };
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

    fn on_loaded(_: &mut ShardContext<'_>) {}

    fn on_unloaded(_: &mut ShardContext<'_>) {}

    fn on_timer(_: &mut ShardContext<'_>) {}
}

impl ShareCoordinatorShard {
    pub(super) fn get(&self, key: &SharePartitionKey) -> Option<&ShareState> {
        self.entries.get(key).map(|entry| &entry.state)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&SharePartitionKey, &ShareState)> {
        self.entries.iter().map(|(key, entry)| (key, &entry.state))
    }

    pub(super) fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<()> {
        let (kind, fields) = numbered(key)?;
        let ShareSnapshotKey { group_id, topic_id, partition } = read_key(fields)?;
        let key = SharePartitionKey { group: group_id, topic: topic_id, partition };
        match (kind, value) {
            (SNAPSHOT, None) => drop(self.entries.remove(&key)),
            (SNAPSHOT, Some(value)) => {
                let value: ShareSnapshotValue = read_value(value)?;
                let state = ShareState {
                    state_epoch: value.state_epoch,
                    leader_epoch: value.leader_epoch,
                    start: value.start_offset,
                    complete: value.delivery_complete_count,
                    state_batches: state_batches!(value.state_batches => StateBatch),
                };
                self.entries
                    .insert(key, Entry { state, snapshot_epoch: value.snapshot_epoch, updates: 0 });
            }
            (UPDATE, Some(value)) => {
                let value: ShareUpdateValue = read_value(value)?;
                let entry = self.entries.entry(key).or_default();
                let (start, complete) = (value.start_offset, value.delivery_complete_count);
                entry.state.add(&ShareState {
                    start,
                    complete,
                    state_batches: state_batches!(value.state_batches => StateBatch),
                    ..ShareState::default()
                });
                entry.state.leader_epoch = entry.state.leader_epoch.max(value.leader_epoch);
                entry.updates += 1;
            }
            _ => return None,
        }
        Some(())
    }

    /// Executes a request in memory, and returns the record of it.
    pub(super) fn change(
        &mut self,
        key: &SharePartitionKey,
        api: PersisterApi,
        given: &ShareState,
        now_ms: i64,
    ) -> Result<Change, Code> {
        let entry = match api {
            PersisterApi::Delete => {
                self.entries.remove(key);
                return Ok((written(SNAPSHOT, key), None));
            }
            PersisterApi::Initialize => self.entries.entry(key.clone()).or_default(),
            _ => self.entries.get_mut(key).ok_or(Code::InvalidRequest)?,
        };
        let known = &mut entry.state;
        if api != PersisterApi::Initialize && given.leader_epoch < known.leader_epoch {
            return Err(Code::FencedLeaderEpoch);
        }
        if api != PersisterApi::Read && given.state_epoch < known.state_epoch {
            return Err(Code::FencedStateEpoch);
        }
        let is_repeated = entry.snapshot_epoch > 0 && given.state_epoch == known.state_epoch;
        match api {
            // A reset names its offset. This request was sent again, and must not undo what consumers have done since.
            PersisterApi::Initialize if is_repeated && given.start < 0 => {}
            PersisterApi::Initialize => {
                let complete = if given.start < 0 { -1 } else { 0 };
                *known = ShareState {
                    state_epoch: given.state_epoch,
                    start: given.start,
                    complete,
                    ..ShareState::default()
                };
            }
            PersisterApi::Write => known.add(given),
            _ => known.leader_epoch = given.leader_epoch,
        }
        Ok(match api == PersisterApi::Write && entry.updates < UPDATES_MAX {
            true => entry.update(key, given),
            false => entry.snapshot(key, now_ms),
        })
    }
}

impl Entry {
    fn snapshot(&mut self, key: &SharePartitionKey, now_ms: i64) -> Change {
        (self.snapshot_epoch, self.updates) = (self.snapshot_epoch.saturating_add(1), 0);
        let value = ShareSnapshotValue {
            snapshot_epoch: self.snapshot_epoch,
            state_epoch: self.state.state_epoch,
            leader_epoch: self.state.leader_epoch,
            start_offset: self.state.start,
            delivery_complete_count: self.state.complete,
            create_timestamp: now_ms,
            write_timestamp: now_ms,
            state_batches: state_batches!(self.state.state_batches => share_snapshot_value::StateBatch),
        };
        (written(SNAPSHOT, key), Some(write_value(&value, 0)))
    }

    fn update(&mut self, key: &SharePartitionKey, given: &ShareState) -> Change {
        self.updates += 1;
        let changed = merged(given.state_batches.iter(), self.state.start);
        let value = ShareUpdateValue {
            snapshot_epoch: self.snapshot_epoch,
            leader_epoch: self.state.leader_epoch,
            start_offset: self.state.start,
            delivery_complete_count: self.state.complete,
            state_batches: state_batches!(changed => share_update_value::StateBatch),
        };
        (written(UPDATE, key), Some(write_value(&value, 0)))
    }
}

fn written(kind: i16, key: &SharePartitionKey) -> Bytes {
    write_key(
        kind,
        &ShareSnapshotKey {
            group_id: key.group.clone(),
            topic_id: key.topic,
            partition: key.partition,
        },
    )
}

impl ShardContext<'_> {
    /// Executes a request. `done` runs when its record is committed.
    pub(super) fn execute(
        &mut self,
        key: &SharePartitionKey,
        api: PersisterApi,
        given: &ShareState,
        done: impl FnOnce(Result<ShareState, Code>) + Send + 'static,
    ) {
        let outcome = |state: &ShareCoordinatorShard| {
            state
                .entries
                .get(key)
                .filter(|_| api != PersisterApi::Write)
                .map(|entry| entry.state.clone())
                .unwrap_or_default()
        };
        if api != PersisterApi::Delete
            && !self.context.topics.by_id(&key.topic).is_some_and(|topic| topic.has(key.partition))
        {
            return done(Err(Code::UnknownTopicOrPartition));
        }
        let is_absent = api == PersisterApi::Delete && !self.state.entries.contains_key(key);
        if api == PersisterApi::Summary || is_absent {
            // A group must not learn of a state, or of a deletion, that may still be rolled back.
            let outcome = outcome(self.state);
            return self.after_all(move |_, stored| done(stored.map(|()| outcome)));
        }
        let before = self.state.entries.get(key).cloned();
        // A single broker has no other leader to fence. Apache Kafka may have had the directory, and have stored an epoch that the log lacks.
        if api == PersisterApi::Read
            && self.context.member.is_none()
            && let Some(entry) = self.state.entries.get_mut(key)
        {
            entry.state.leader_epoch = given.leader_epoch;
        }
        let change = match self.state.change(key, api, given, self.context.now_ms()) {
            Ok(change) => change,
            Err(code) => return done(Err(code)),
        };
        let outcome = outcome(self.state);
        self.store_entry(key.clone(), before, change, move |stored| done(stored.map(|()| outcome)));
        self.prune();
    }

    /// Stores the change of one entry, which was `before` until now.
    fn store_entry(
        &mut self,
        key: SharePartitionKey,
        before: Option<Entry>,
        change: Change,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let settle = move |shard: &mut ShardContext<'_>, outcome| match (outcome, before) {
            (WriteOutcome::Committed(_), _) => {}
            (WriteOutcome::RolledBack, Some(before)) => {
                drop(shard.state.entries.insert(key, before))
            }
            (WriteOutcome::RolledBack, None) => drop(shard.state.entries.remove(&key)),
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
        let mut changes: Vec<(Change, SharePartitionKey, Entry)> =
            gone.map(|(key, before)| ((written(SNAPSHOT, &key), None), key, before)).collect();
        changes.extend(self.state.entries.iter_mut().map(|(key, entry)| {
            let before = entry.clone();
            (entry.snapshot(key, context.now_ms()), key.clone(), before)
        }));
        let prune = move |stored: Vec<bool>| {
            context.disk.run(move || {
                if !stored.contains(&false)
                    && let Err(error) = leader.log().delete_records_durable(end)
                {
                    tracing::warn!(%error, "cannot prune __share_group_state; the next pruning deletes its old records");
                }
            });
        };
        for ((change, key, before), slot) in gather(changes, prune) {
            self.store_entry(key, Some(before), change, move |stored| slot.set(stored.is_ok()));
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
    fn an_initialization_that_is_repeated_keeps_the_progress_of_the_group() {
        let key =
            SharePartitionKey { group: "g".into(), topic: loglane::Uuid::max(), partition: 0 };
        let mut shard = ShareCoordinatorShard::default();
        let mut start_after = |api, state_epoch, start| {
            shard
                .change(&key, api, &ShareState { state_epoch, start, ..ShareState::default() }, 0)
                .unwrap();
            shard.entries[&key].state.start
        };
        assert_eq!(start_after(PersisterApi::Initialize, 3, -1), -1);
        assert_eq!(start_after(PersisterApi::Write, 3, 7), 7);
        assert_eq!(start_after(PersisterApi::Initialize, 3, -1), 7);
        assert_eq!(start_after(PersisterApi::Initialize, 3, 2), 2, "a reset");
        assert_eq!(start_after(PersisterApi::Initialize, 4, -1), -1, "a new group of this name");
    }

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
            |server: &Server, group: &'static str, api, (state_epoch, leader_epoch), start| {
                let (sender, answer) = channel();
                let given =
                    ShareState { state_epoch, leader_epoch, start, ..ShareState::default() };
                let key = SharePartitionKey { group: group.into(), topic, partition: 0 };
                server
                    .broker()
                    .shares
                    .persister
                    .ask(key, api, given, move |outcome| sender.send(outcome).unwrap());
                answer.recv().unwrap().map(|outcome| outcome.start)
            };
        ask(&server, "unknown", PersisterApi::Delete, (0, 0), 0).unwrap();
        let end = server.broker().engine.partition(SHARE_GROUPS, 0).unwrap().log_end_offset();
        assert_eq!(end.0, 0, "a share-partition without state needs no tombstone");
        ask(&server, "idle", PersisterApi::Initialize, (1, 0), 7).unwrap();
        ask(&server, "busy", PersisterApi::Initialize, (2, 0), 0).unwrap();
        ask(&server, "busy", PersisterApi::Read, (0, 3), 0).unwrap();
        for start in 1..=300 {
            ask(&server, "busy", PersisterApi::Write, (2, 3), start).unwrap();
        }
        server.stop().unwrap();

        let server = start();
        assert!(
            server.broker().engine.partition(SHARE_GROUPS, 0).unwrap().log_start_offset().0 >= 100
        );
        assert_eq!(
            ask(&server, "busy", PersisterApi::Write, (1, 3), 400),
            Err(Code::FencedStateEpoch)
        );
        assert_eq!(
            ask(&server, "busy", PersisterApi::Write, (2, 2), 400),
            Err(Code::FencedLeaderEpoch)
        );
        assert_eq!(
            ["idle", "busy"].map(|group| ask(&server, group, PersisterApi::Summary, (0, 0), 0)),
            [Ok(7), Ok(300)]
        );
        assert_eq!(
            ask(&server, "busy", PersisterApi::Read, (0, 1), 0),
            Ok(300),
            "a single broker goes on with the epoch of its log"
        );
        ask(&server, "busy", PersisterApi::Write, (2, 1), 400).unwrap();

        let log = server.broker().engine.partition(SHARE_GROUPS, 0).unwrap();
        log.configure(&SettingsChange::new().set("max.message.bytes", "61").unwrap()).unwrap();
        for (group, api) in [
            ("busy", PersisterApi::Write),
            ("idle", PersisterApi::Delete),
            ("new", PersisterApi::Initialize),
        ] {
            assert_eq!(ask(&server, group, api, (2, 1), 500), Err(Code::UnknownServerError));
        }
        assert_eq!(
            ["idle", "busy", "new"].map(|group| ask(
                &server,
                group,
                PersisterApi::Summary,
                (0, 0),
                0
            )),
            [Ok(7), Ok(400), Ok(-1)],
            "orders that the log refuses are undone"
        );
    }
}
