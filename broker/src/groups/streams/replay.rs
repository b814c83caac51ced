//! A group from its records, and back.

#![forbid(unsafe_code)]

use super::super::recorded::Recorded;

use super::records::{from_current, from_target, read, write};
use super::{About, Around, Changes, StreamsGroup};
use crate::clock::LastUse;

impl StreamsGroup {
    /// Takes in a record. `None` if it cannot be read.
    pub(in crate::groups) fn replay(&mut self, about: About, value: Option<&[u8]>) -> Option<()> {
        let Some(value) = value else {
            self.replay_tombstone(about);
            return Some(());
        };
        match about {
            About::Group => self.value = read(value)?,
            About::TargetEpoch => {
                self.target = read(value)?;
                let made_ms = self.target.assignment_timestamp;
                self.made = (made_ms != 0).then(|| LastUse::stored(made_ms));
            }
            About::Topology => (self.topology, self.plan) = (Some(read(value)?), None),
            About::Profile(id) => self.members.entry(id).or_default().profile = read(value)?,
            About::Target(id) => {
                let target = from_target(&read(value)?);
                let member = self.members.entry(id).or_default();
                (member.target, member.has_target) = (target, true);
            }
            About::Current(id) => {
                let current = from_current(&read(value)?)?;
                self.members.entry(id).or_default().current = current;
            }
        }
        Some(())
    }

    fn replay_tombstone(&mut self, about: About) {
        let empty = StreamsGroup::default();
        match about {
            About::Group => *self = empty,
            About::TargetEpoch => (self.target, self.made) = (empty.target, None),
            About::Topology => (self.topology, self.plan) = (None, None),
            // The last one of three, but compaction may have taken it.
            About::Profile(id) | About::Target(id) | About::Current(id) => {
                self.members.remove(&id);
            }
        }
    }

    /// The group was just loaded. Its members have one session to show that they are still there.
    pub(in crate::groups) fn expect_members(&mut self, around: &Around<'_>) {
        self.members.expect(around.now.steady_ms, around.rules.session_timeout_ms);
    }

    /// Tombstones for all of it.
    pub(in crate::groups) fn tombstones(&self) -> Changes {
        let ids = || self.members.keys().cloned();
        let abouts = ids().map(About::Current).chain(ids().map(About::Target));
        let abouts = abouts.chain([About::TargetEpoch]).chain(ids().map(About::Profile));
        abouts.chain([About::Group, About::Topology]).map(|about| (about, None)).collect()
    }
}

impl Recorded for StreamsGroup {
    type About = About;

    fn all(&self) -> Changes {
        let mut all = vec![
            (About::Group, Some(write(&self.value))),
            (About::TargetEpoch, Some(write(&self.target))),
        ];
        all.extend(self.topology.iter().map(|topology| (About::Topology, Some(write(topology)))));
        all.extend(self.members.records());
        all
    }

    fn go_on_from(&mut self, before: StreamsGroup) {
        self.members.go_on_from(&before.members);
        // Without its plan the group must not share out tasks when the delay is over.
        if self.topology == before.topology {
            (self.plan, self.delay_due_ms) = (before.plan, before.delay_due_ms);
        }
        self.stopped_by = before.stopped_by.filter(|_| !self.is_empty());
        self.endpoints_epoch = before.endpoints_epoch;
    }
}
