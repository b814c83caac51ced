//! Replays the records of a streams group, and lists all of them (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::super::recorded::Recorded;

use super::records::{from_current, from_target, read, write};
use super::{Changes, GroupContext, RecordKey, StreamsGroup};
use crate::clock::LastUse;

impl StreamsGroup {
    /// Takes in a record. `None` if it cannot be read.
    pub(in crate::groups) fn replay(
        &mut self,
        record: RecordKey,
        value: Option<&[u8]>,
    ) -> Option<()> {
        let Some(value) = value else {
            self.replay_tombstone(record);
            return Some(());
        };
        match record {
            RecordKey::Group => self.value = read(value)?,
            RecordKey::TargetEpoch => {
                self.target = read(value)?;
                let made_ms = self.target.assignment_timestamp;
                self.made = (made_ms != 0).then(|| LastUse::stored(made_ms));
            }
            RecordKey::Topology => (self.topology, self.plan) = (Some(read(value)?), None),
            RecordKey::Member(id) => self.members.entry(id).or_default().metadata = read(value)?,
            RecordKey::Target(id) => {
                let target = from_target(&read(value)?);
                let member = self.members.entry(id).or_default();
                (member.target, member.has_target) = (target, true);
            }
            RecordKey::Current(id) => {
                let current = from_current(&read(value)?)?;
                self.members.entry(id).or_default().current = current;
            }
        }
        Some(())
    }

    fn replay_tombstone(&mut self, record: RecordKey) {
        let empty = StreamsGroup::default();
        match record {
            RecordKey::Group => *self = empty,
            RecordKey::TargetEpoch => (self.target, self.made) = (empty.target, None),
            RecordKey::Topology => (self.topology, self.plan) = (None, None),
            // The last one of three, but compaction may have taken it.
            RecordKey::Member(id) | RecordKey::Target(id) | RecordKey::Current(id) => {
                self.members.remove(&id);
            }
        }
    }

    /// The group was just loaded. Its members have one session timeout to send a heartbeat.
    pub(in crate::groups) fn expect_members(&mut self, context: &GroupContext<'_>) {
        self.members.expect(context.now.steady_ms, context.rules.session_timeout_ms);
    }

    /// Tombstones for all of it.
    pub(in crate::groups) fn tombstones(&self) -> Changes {
        let ids = || self.members.keys().cloned();
        let keys = ids().map(RecordKey::Current).chain(ids().map(RecordKey::Target));
        let keys = keys.chain([RecordKey::TargetEpoch]).chain(ids().map(RecordKey::Member));
        keys.chain([RecordKey::Group, RecordKey::Topology]).map(|record| (record, None)).collect()
    }
}

impl Recorded for StreamsGroup {
    type RecordKey = RecordKey;

    fn all(&self) -> Changes {
        let mut all = vec![
            (RecordKey::Group, Some(write(&self.value))),
            (RecordKey::TargetEpoch, Some(write(&self.target))),
        ];
        all.extend(
            self.topology.iter().map(|topology| (RecordKey::Topology, Some(write(topology)))),
        );
        all.extend(self.members.records());
        all
    }

    fn keep_transient_state(&mut self, before: StreamsGroup) {
        self.members.keep_transient_state(&before.members);
        // Without its plan the group must not assign tasks when the delay is over.
        if self.topology == before.topology {
            (self.plan, self.delay_due_ms) = (before.plan, before.delay_due_ms);
        }
        self.shutdown_by = before.shutdown_by.filter(|_| !self.is_empty());
        self.endpoints_epoch = before.endpoints_epoch;
    }
}
