//! A group from its records, and back.

#![forbid(unsafe_code)]

use super::super::recorded::Recorded;
use super::member::Profile;
use super::records::{self, GroupValue, TargetEpoch};
use super::{About, Around, Changes, ConsumerGroup, Matches};
use crate::groups::modern::Members;

impl ConsumerGroup {
    /// Takes in a record from the log. `None` if it cannot be read.
    pub(in crate::groups) fn replay(&mut self, about: About, value: Option<&[u8]>) -> Option<()> {
        let Some(value) = value else {
            self.replay_tombstone(about);
            return Some(());
        };
        match about {
            About::Group => self.value = GroupValue::read(value)?,
            About::OldTopics => self.has_old_topics = true,
            About::TargetEpoch => self.target = TargetEpoch::read(value)?,
            About::Profile(id) => {
                self.members.entry(id).or_default().profile = Profile::read(value)?;
            }
            About::Target(id) => {
                self.members.entry(id).or_default().target = records::read_target(value)?;
            }
            About::Current(id) => {
                self.members.entry(id).or_default().current = records::read_current(value)?;
            }
            About::Pattern(pattern) => {
                self.patterns.insert(pattern, Matches::read(value)?);
            }
        }
        Some(())
    }

    fn replay_tombstone(&mut self, about: About) {
        match about {
            About::Group => *self = ConsumerGroup::default(),
            About::OldTopics => self.has_old_topics = false,
            About::TargetEpoch => self.target = TargetEpoch::default(),
            // The last one of three, but compaction may have taken it.
            About::Profile(id) | About::Target(id) | About::Current(id) => {
                self.members.remove(&id);
            }
            About::Pattern(pattern) => drop(self.patterns.remove(&pattern)),
        }
    }

    /// The group was just loaded. Its members have one session to show that they are still there.
    pub(in crate::groups) fn expect_members(&mut self, around: &Around<'_>) {
        self.members.expect(around.now.steady_ms, around.session_timeout_ms);
    }

    /// Tombstones for all of it.
    pub(in crate::groups) fn tombstones(&self) -> Changes {
        let mut changes: Changes =
            self.members.keys().flat_map(Members::<Profile>::tombstones).collect();
        let patterns = self.patterns.keys().cloned();
        changes.extend(patterns.map(|pattern| (About::Pattern(pattern), None)));
        changes.push((About::TargetEpoch, None));
        if self.has_old_topics {
            changes.push((About::OldTopics, None));
        }
        changes.push((About::Group, None));
        changes
    }
}

impl Recorded for ConsumerGroup {
    type About = About;

    fn all(&self) -> Changes {
        let mut all = vec![
            (About::Group, Some(self.value.write())),
            (About::TargetEpoch, Some(self.target.write())),
        ];
        all.extend(self.members.records());
        let patterns = self.patterns.iter();
        all.extend(
            patterns
                .map(|(pattern, matches)| (About::Pattern(pattern.clone()), Some(matches.write()))),
        );
        all
    }

    fn go_on_from(&mut self, before: ConsumerGroup) {
        self.members.go_on_from(&before.members);
    }
}
