//! The topics that a consumer group subscribes to, by name or by regular expression (Kafka's `ModernGroup`).

#![forbid(unsafe_code)]

use super::assign::Subscriber;
use super::member::{Member, MemberMetadata};
use super::{Changes, ConsumerGroup, GroupContext, RecordKey};
use crate::groups::recorded::write;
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
        context: &GroupContext<'_>,
        changes: &mut Changes,
    ) {
        // Members never have epoch 0, with which they would join.
        let has_changed = has_changed || self.value.epoch == 0;
        if !has_changed && self.seen_version == Some(context.topics_version) {
            return;
        }
        self.seen_version = Some(context.topics_version);
        let hash = self.topics_hash(context);
        if has_changed || hash != self.value.metadata_hash {
            // In Kafka a new group has epoch 1, and leaves it when a member reads something.
            let reads = |member: &Member| self.names_of(&member.metadata).next().is_some();
            let is_skipped = self.value.epoch == 0 && self.members.values().any(reads);
            self.value.epoch += 1 + i32::from(is_skipped);
            self.value.metadata_hash = hash;
            changes.push((RecordKey::Group, Some(write(&self.value))));
            if std::mem::take(&mut self.has_old_topics) {
                changes.push((RecordKey::OldTopics, None));
            }
        }
    }

    /// Differs if a topic was made, grown or deleted that a member reads. Kafka has another hash: when it takes a group
    /// over, it starts an epoch in which everybody keeps what it has.
    fn topics_hash(&self, context: &GroupContext<'_>) -> i64 {
        let profiles = self.members.values().map(|member| &member.metadata);
        let names: BTreeSet<_> = profiles.flat_map(|metadata| self.names_of(metadata)).collect();
        let mut hasher = DefaultHasher::new();
        for (name, topic) in names.into_iter().map(|name| (name, (context.topic)(name))) {
            (name.as_str(), topic).hash(&mut hasher);
        }
        hasher.finish().cast_signed()
    }

    fn names_of<'a>(&'a self, metadata: &'a MemberMetadata) -> impl Iterator<Item = &'a StrBytes> {
        let matches = metadata.pattern.as_ref().and_then(|pattern| self.patterns.get(pattern));
        metadata.topics.iter().chain(matches.into_iter().flat_map(|matches| &matches.topics))
    }

    /// Whether a member reads the topic.
    pub(in crate::groups) fn is_subscribed_to(&self, topic: &StrBytes) -> bool {
        self.members
            .values()
            .any(|member| self.names_of(&member.metadata).any(|name| name == topic))
    }

    /// The members as the assignors see them, and how many partitions each of their topics has.
    pub(super) fn subscribers(
        &self,
        context: &GroupContext<'_>,
    ) -> (Vec<Subscriber<'_>>, BTreeMap<Uuid, i32>) {
        let mut counts = BTreeMap::new();
        let mut subscribers: Vec<Subscriber<'_>> = Vec::with_capacity(self.members.len());
        let mut last: Option<&MemberMetadata> = None;
        for (id, member) in self.members.iter() {
            let metadata = &member.metadata;
            let is_same = |last: &MemberMetadata| {
                (&last.topics, &last.pattern) == (&metadata.topics, &metadata.pattern)
            };
            // Most groups have members that all read the same.
            let known = subscribers.last().filter(|_| last.is_some_and(is_same));
            let topics =
                known.map(|subscriber| Arc::clone(&subscriber.topics)).unwrap_or_else(|| {
                    let found = self.names_of(metadata).filter_map(|name| (context.topic)(name));
                    let found: Vec<_> = found.collect();
                    counts.extend(found.iter().copied());
                    Arc::new(found.into_iter().map(|(topic, _)| topic).collect())
                });
            last = Some(metadata);
            let instance = metadata.instance.as_ref();
            subscribers.push(Subscriber { id, instance, topics, target: &member.target });
        }
        (subscribers, counts)
    }
}
