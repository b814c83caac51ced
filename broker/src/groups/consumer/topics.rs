//! The topics that a group reads: by name, or by a regular expression.

#![forbid(unsafe_code)]

use super::assign::Reader;
use super::member::{Member, Profile};
use super::{About, Around, Changes, ConsumerGroup};
use loglane::Uuid;
use loglane_protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

impl ConsumerGroup {
    /// Starts a new epoch if a member reads other topics than before, or if one of the topics has changed.
    pub(super) fn follow_topics(
        &mut self,
        has_changed: bool,
        around: &Around<'_>,
        changes: &mut Changes,
    ) {
        // Members never have epoch 0, with which they would join.
        let has_changed = has_changed || self.value.epoch == 0;
        if !has_changed && self.seen_version == Some(around.topics_version) {
            return;
        }
        self.seen_version = Some(around.topics_version);
        let hash = self.topics_hash(around);
        if has_changed || hash != self.value.topics_hash {
            // In Kafka a new group has epoch 1, and leaves it when a member reads something.
            let reads = |member: &Member| self.names_of(&member.profile).next().is_some();
            let is_skipped = self.value.epoch == 0 && self.members.values().any(reads);
            self.value.epoch += 1 + i32::from(is_skipped);
            self.value.topics_hash = hash;
            changes.push((About::Group, Some(self.value.write())));
            if std::mem::take(&mut self.has_old_topics) {
                changes.push((About::OldTopics, None));
            }
        }
    }

    /// Differs if a topic was made, grown or deleted that a member reads. Kafka has another hash: when it takes a group
    /// over, it starts an epoch in which everybody keeps what it has.
    fn topics_hash(&self, around: &Around<'_>) -> i64 {
        let profiles = self.members.values().map(|member| &member.profile);
        let names: BTreeSet<_> = profiles.flat_map(|profile| self.names_of(profile)).collect();
        let mut hasher = DefaultHasher::new();
        for (name, topic) in names.into_iter().map(|name| (name, (around.topic)(name))) {
            (name.as_str(), topic).hash(&mut hasher);
        }
        hasher.finish().cast_signed()
    }

    fn names_of<'a>(&'a self, profile: &'a Profile) -> impl Iterator<Item = &'a StrBytes> {
        let matches = profile.pattern.as_ref().and_then(|pattern| self.patterns.get(pattern));
        profile.topics.iter().chain(matches.into_iter().flat_map(|matches| &matches.topics))
    }

    /// Whether a member reads the topic.
    pub(in crate::groups) fn is_subscribed_to(&self, topic: &StrBytes) -> bool {
        self.members.values().any(|member| self.names_of(&member.profile).any(|name| name == topic))
    }

    /// The members as those see them who share out, and how many partitions each of their topics has.
    pub(super) fn readers(&self, around: &Around<'_>) -> (Vec<Reader<'_>>, BTreeMap<Uuid, i32>) {
        let mut counts = BTreeMap::new();
        let mut readers: Vec<Reader<'_>> = Vec::with_capacity(self.members.len());
        let mut last: Option<&Profile> = None;
        for (id, member) in self.members.iter() {
            let profile = &member.profile;
            let is_same = |last: &Profile| {
                (&last.topics, &last.pattern) == (&profile.topics, &profile.pattern)
            };
            // Most groups have members that all read the same.
            let known = readers.last().filter(|_| last.is_some_and(is_same));
            let topics = known.map(|reader| Arc::clone(&reader.topics)).unwrap_or_else(|| {
                let found = self.names_of(profile).filter_map(|name| (around.topic)(name));
                let found: Vec<_> = found.collect();
                counts.extend(found.iter().copied());
                Arc::new(found.into_iter().map(|(topic, _)| topic).collect())
            });
            last = Some(profile);
            let instance = profile.instance.as_ref();
            readers.push(Reader { id, instance, topics, target: &member.target });
        }
        (readers, counts)
    }
}
