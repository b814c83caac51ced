//! Replays the records of a consumer group, and lists all of them (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::super::recorded::Recorded;
use super::member::MemberMetadata;
use super::records::{self, TargetEpoch};
use super::{Changes, ConsumerGroup, GroupContext, Matches, RecordKey};
use crate::coordinator::read_value;
use crate::groups::modern::Members;
use crate::groups::recorded::write;

impl ConsumerGroup {
    /// Takes in a record from the log. `None` if it cannot be read.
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
            RecordKey::Group => self.value = read_value(value)?,
            RecordKey::OldTopics => self.has_old_topics = true,
            RecordKey::TargetEpoch => self.target = read_value(value)?,
            RecordKey::Member(id) => {
                self.members.entry(id).or_default().metadata = MemberMetadata::read(value)?;
            }
            RecordKey::Target(id) => {
                self.members.entry(id).or_default().target = records::read_target(value)?;
            }
            RecordKey::Current(id) => {
                self.members.entry(id).or_default().current = records::read_current(value)?;
            }
            RecordKey::Pattern(pattern) => {
                self.patterns.insert(pattern, Matches::read(value)?);
            }
        }
        Some(())
    }

    fn replay_tombstone(&mut self, record: RecordKey) {
        match record {
            RecordKey::Group => *self = ConsumerGroup::default(),
            RecordKey::OldTopics => self.has_old_topics = false,
            RecordKey::TargetEpoch => self.target = TargetEpoch::default(),
            // The last one of three, but compaction may have taken it.
            RecordKey::Member(id) | RecordKey::Target(id) | RecordKey::Current(id) => {
                self.members.remove(&id);
            }
            RecordKey::Pattern(pattern) => drop(self.patterns.remove(&pattern)),
        }
    }

    /// The group was just loaded. Its members have one session timeout to send a heartbeat.
    pub(in crate::groups) fn expect_members(&mut self, context: &GroupContext<'_>) {
        self.members.expect(context.now.steady_ms, context.session_timeout_ms);
    }

    /// Tombstones for all of it.
    pub(in crate::groups) fn tombstones(&self) -> Changes {
        let mut changes: Changes =
            self.members.keys().flat_map(Members::<MemberMetadata>::tombstones).collect();
        let patterns = self.patterns.keys().cloned();
        changes.extend(patterns.map(|pattern| (RecordKey::Pattern(pattern), None)));
        changes.push((RecordKey::TargetEpoch, None));
        if self.has_old_topics {
            changes.push((RecordKey::OldTopics, None));
        }
        changes.push((RecordKey::Group, None));
        changes
    }
}

impl Recorded for ConsumerGroup {
    type RecordKey = RecordKey;

    fn all(&self) -> Changes {
        let mut all = vec![
            (RecordKey::Group, Some(write(&self.value))),
            (RecordKey::TargetEpoch, Some(write(&self.target))),
        ];
        all.extend(self.members.records());
        let patterns = self.patterns.iter();
        all.extend(patterns.map(|(pattern, matches)| {
            (RecordKey::Pattern(pattern.clone()), Some(matches.write()))
        }));
        all
    }

    fn keep_transient_state(&mut self, before: ConsumerGroup) {
        self.members.keep_transient_state(&before.members);
    }
}
