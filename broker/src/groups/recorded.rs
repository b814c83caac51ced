//! Stores the changes of consumer, streams and share groups, and rolls them back if the append fails (Kafka's `SnapshotRegistry`).
//!
//! Such a group keeps a copy of its records. A change is rolled back in this copy, and the group is then read from it as from the log.

#![forbid(unsafe_code)]

use super::Code;
use super::handlers::ShardContext;
use super::records::group_key;
use super::table::{Members, Records, Table};
use crate::coordinator::{Change, WriteOutcome, read_key, write_key, write_value};
use bytes::Bytes;
use loglane_protocol::messages::{ConsumerGroupMemberMetadataKey, GroupMetadataKey};
use loglane_protocol::{Message, StrBytes};

/// What a record of a group is about.
pub(crate) trait GroupRecordKey: Clone + Ord + Send + 'static {
    /// The subject of a record of this kind; `suffix` is what its key has behind the group. `None` if the key lacks it.
    fn new(kind: i16, suffix: Option<StrBytes>) -> Option<Self>;

    /// The kind of the record, and what its key has behind the group.
    fn fields(&self) -> (i16, Option<&StrBytes>);

    /// Reads the fields of a key: the group, and what the record is about. `None` if they are damaged.
    fn read(kind: i16, fields: Bytes) -> Option<(StrBytes, Self)> {
        let suffix = read_key::<ConsumerGroupMemberMetadataKey>(fields.clone());
        let record = Self::new(kind, suffix.map(|key| key.member_id))?;
        Some((read_key::<GroupMetadataKey>(fields)?.group, record))
    }

    /// The key of the record. The keys of all kinds have the fields of one of these two messages.
    fn key(&self, group: impl Into<StrBytes>) -> Bytes {
        let group = group.into();
        match self.fields() {
            (kind, None) => write_key(kind, &GroupMetadataKey { group }),
            (kind, Some(suffix)) => {
                let member_id = suffix.clone();
                write_key(kind, &ConsumerGroupMemberMetadataKey { group_id: group, member_id })
            }
        }
    }
}

/// Writes a value of such a group. All of them are of version 0.
pub(super) fn write(value: &impl Message) -> Bytes {
    write_value(value, 0)
}

/// Records to write, in this order; `None` is a tombstone.
pub(crate) type Changes<S> = Vec<(S, Option<Bytes>)>;

/// Changes as the log has them.
pub(crate) fn to_log<S: GroupRecordKey>(id: &StrBytes, changes: &Changes<S>) -> Vec<Change> {
    changes.iter().map(|(record, value)| (record.key(id.clone()), value.clone())).collect()
}

/// A group that is what its records say.
pub(super) trait Recorded: Sized {
    type RecordKey: GroupRecordKey;

    /// Records that say all of it.
    fn all(&self) -> Changes<Self::RecordKey>;

    /// Takes over what no record says, such as when sessions end, from the group as it was before a rollback.
    fn keep_transient_state(&mut self, before: Self);
}

/// A group has changed its protocol.
pub(super) struct Conversion {
    /// What the log needs for that.
    pub(super) changes: Vec<Change>,
    /// What the group was before.
    members: Members,
    records: Records,
    was_stored: bool,
}

impl ShardContext<'_> {
    /// Gives a group another protocol. The result has the tombstones for the earlier one, and goes to [`ShardContext::store_conversion`].
    pub(super) fn convert(&mut self, id: &StrBytes, to: Members) -> Conversion {
        let group = self.state.table.groups.entry(id.clone()).or_default();
        let has_records = group.is_stored || !group.is_classic();
        let changes = if has_records { group.tombstones(id) } else { Vec::new() };
        let was_stored = std::mem::take(&mut group.is_stored);
        let records = std::mem::take(&mut group.records);
        let mut members = std::mem::replace(&mut group.members, to);
        self.interrupt(&mut members, Code::RebalanceInProgress);
        Conversion { changes, members, records, was_stored }
    }

    /// Stores what has changed in a group. `done` runs when this and all earlier changes of the group are committed, since an answer may tell of
    /// them.
    pub(super) fn store_changes<S: GroupRecordKey>(
        &mut self,
        id: &StrBytes,
        changes: Changes<S>,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        self.store_conversion(id, None, to_log(id, &changes), done);
    }

    /// Does the same as [`ShardContext::store_changes`], for a request that may have changed the protocol of the group first.
    pub(super) fn store_conversion(
        &mut self,
        id: &StrBytes,
        mut conversion: Option<Conversion>,
        mut changes: Vec<Change>,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        self.watch(id);
        if let Some(conversion) = &mut conversion {
            changes.splice(..0, std::mem::take(&mut conversion.changes));
        }
        if changes.is_empty() {
            return match self.state.unsettled.contains_key(id) {
                true => self.after_all_or_postponed(|_, stored| done(stored)),
                false => done(Ok(())),
            };
        }
        let classic_key = group_key(id.clone());
        let recorded = changes.iter().filter(|(key, _)| *key != classic_key).cloned();
        let before = self.group(id).map(|group| group.note(recorded)).unwrap_or_default();
        let id = super::own(id);
        *self.state.unsettled.entry(id.clone()).or_default() += 1;
        let settle = move |shard: &mut ShardContext<'_>, outcome| {
            match shard.state.unsettled.get_mut(&id) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(shard.state.unsettled.remove(&id)),
            }
            if outcome == WriteOutcome::RolledBack {
                match conversion {
                    Some(conversion) => shard.convert_back(&id, conversion),
                    None => shard.undo(&id, before),
                }
                shard.state.table.drop_unused(&id);
                shard.watch(&id);
            }
        };
        self.store_or_postpone(&changes, settle, |_, stored| done(stored));
    }

    fn convert_back(&mut self, id: &StrBytes, conversion: Conversion) {
        let group = self.state.table.groups.entry(id.clone()).or_default();
        (group.records, group.is_stored) = (conversion.records, conversion.was_stored);
        let mut undone = std::mem::replace(&mut group.members, conversion.members);
        self.interrupt(&mut undone, Code::RebalanceInProgress);
    }

    /// Gives the records of a group the values that they had before a change, and makes the group of them.
    fn undo(&mut self, id: &StrBytes, before: Vec<Change>) {
        let now = self.now();
        // An empty group may have been deleted since.
        let Some(group) = self.group(id).filter(|group| !group.is_classic()) else { return };
        group.note(before.into_iter().rev());
        let mut table = Table::default();
        group.records.iter().for_each(|(key, value)| table.replay(0, None, key, Some(value), now));
        let read = table.groups.remove(id).unwrap_or_default().members;
        let undone = std::mem::replace(&mut group.members, read);
        // A member whose removal is rolled back gets a new session. The others keep theirs.
        self.expect_members(id);
        match (self.group(id).map(|group| &mut group.members), undone) {
            (Some(Members::Consumer(group)), Members::Consumer(undone)) => {
                group.keep_transient_state(*undone)
            }
            (Some(Members::Streams(group)), Members::Streams(undone)) => {
                group.keep_transient_state(*undone)
            }
            (Some(Members::Share(group)), Members::Share(undone)) => {
                group.keep_transient_state(*undone)
            }
            _ => {}
        }
    }
}
