//! A share group: who its members are, and which partitions each of them reads. Several members may read one partition, so a member gets a new
//! assignment at once, and nobody has to give a partition back first. [`crate::shares`] has the records of the partitions.
//!
//! A partition is assigned when its share coordinator has a state for it:
//!
//! ```text
//! subscribed ─▶ initializing ─▶ initialized ─▶ deleting ─▶
//! ```
//!
//! In a new topic the group begins where `share.auto.offset.reset` says. A partition that is added to a known topic is read from offset 0, since
//! producers may find it before the group does.

#![forbid(unsafe_code)]

mod records;

pub(super) use records::About;

use super::{Code, Refusal, own};
use crate::configs::QueueRules;
use crate::topics::{Topic, Topics};
use loglane::{TopicPartition, Uuid};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_group_describe_response as described;
use loglane_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use loglane_protocol::messages::{
    GroupId, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareGroupMemberMetadataValue,
};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Members come back after this time while partitions are being initialized.
const SOON_MS: i32 = 100;
/// An initialization that has not ended is repeated after this time.
const AGAIN_MS: i64 = 20_000;

/// Partitions by the ids of their topics.
pub(crate) type Parts = super::modern::Parts<Uuid>;

/// What a group needs to know of the broker.
pub(super) struct Around<'a> {
    /// On the steady clock.
    pub(super) now_ms: i64,
    pub(super) rules: QueueRules,
    pub(super) members_max: usize,
    pub(super) topics: &'a Topics,
}

#[derive(Default, Debug)]
pub(crate) struct ShareGroup {
    epoch: i32,
    /// It differs when a topic that members read has other partitions, or when more of these have a state.
    hash: i64,
    target_epoch: i32,
    members: BTreeMap<StrBytes, Member>,
    initializing: Parts,
    initialized: Parts,
    deleting: BTreeSet<Uuid>,
    /// The names of all these topics.
    names: BTreeMap<Uuid, StrBytes>,
    /// How many partitions a topic had when the group first subscribed to it. No record has this.
    first_counts: BTreeMap<Uuid, i32>,
    /// When the share coordinators were asked for the initializing partitions.
    asked_ms: Option<i64>,
    /// The version of the broker's topics that the group has looked at.
    seen_version: Option<u64>,
    /// The records that have to be written.
    changed: BTreeSet<About>,
}

#[derive(Default, Debug)]
struct Member {
    profile: ShareGroupMemberMetadataValue,
    epoch: i32,
    previous_epoch: i32,
    /// What it was told last, and what its next heartbeat gets.
    assigned: Parts,
    target: Parts,
    expires_ms: i64,
}

impl ShareGroup {
    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn state(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    pub(super) fn next_due_ms(&self) -> Option<i64> {
        self.members.values().map(|member| member.expires_ms).min()
    }

    /// Waits for the members of a group that was just loaded.
    pub(super) fn expect_members(&mut self, around: &Around<'_>) {
        self.members
            .values_mut()
            .for_each(|member| member.expires_ms = around.now_ms + around.rules.session_timeout_ms);
    }

    /// Removes the members that are late.
    pub(super) fn tick(&mut self, around: &Around<'_>) {
        let late = self.members.iter().filter(|(_, member)| member.expires_ms <= around.now_ms);
        for id in late.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.remove(&id);
        }
    }

    fn remove(&mut self, id: &StrBytes) {
        self.members.remove(id);
        self.changed.extend(About::of_member(id));
        self.next_epoch();
    }

    /// Begins an epoch. The next heartbeat makes its assignment.
    pub(crate) fn next_epoch(&mut self) {
        (self.epoch, self.seen_version) = (self.epoch.max(1) + 1, None);
        self.changed.insert(About::Group);
    }

    /// A member joins, leaves, or tells that it is there. `profile` has its client id and its host.
    pub(super) fn heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        mut profile: ShareGroupMemberMetadataValue,
        around: &Around<'_>,
    ) -> Result<ShareGroupHeartbeatResponse, Refusal> {
        let (id, epoch) = (own(&request.member_id), request.member_epoch);
        self.check(&id, epoch, around)?;
        let response = ShareGroupHeartbeatResponse::default().with_member_id(Some(id.clone()));
        if epoch < 0 {
            self.remove(&id);
            return Ok(response.with_member_epoch(epoch));
        }
        let new = || Member {
            profile: ShareGroupMemberMetadataValue::default().with_rack_id(None),
            ..Member::default()
        };
        let member = self.members.entry(id.clone()).or_insert_with(new);
        let names = request
            .subscribed_topic_names
            .as_ref()
            .map(|names| names.iter().map(|name| own(name)).collect::<BTreeSet<_>>());
        profile.subscribed_topic_names =
            names.map_or_else(|| member.profile.subscribed_topic_names.clone(), Vec::from_iter);
        profile.rack_id =
            request.rack_id.as_ref().map(own).or_else(|| member.profile.rack_id.clone());
        let reads_others = profile.subscribed_topic_names != member.profile.subscribed_topic_names;
        if profile != member.profile {
            member.profile = profile;
            self.changed.insert(About::Member(id.clone()));
        }
        self.follow_topics(reads_others, around.topics);

        let member = self.members.entry(id.clone()).or_default();
        member.expires_ms = around.now_ms + around.rules.session_timeout_ms;
        // A member with its previous epoch has missed an answer.
        let mut is_news = epoch != member.epoch || request.subscribed_topic_names.is_some();
        if member.epoch != self.target_epoch {
            is_news |= member.assigned != member.target;
            (member.previous_epoch, member.epoch) = (epoch, self.target_epoch);
            member.assigned.clone_from(&member.target);
            self.changed.insert(About::Current(id));
        }
        let topics = listed(&member.assigned)
            .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
        let interval_ms = if self.initializing.is_empty() { i32::MAX } else { SOON_MS };
        Ok(response
            .with_member_epoch(member.epoch)
            .with_heartbeat_interval_ms(interval_ms.min(around.rules.heartbeat_interval_ms))
            .with_assignment(is_news.then(|| Assignment { topic_partitions: topics.collect() })))
    }

    fn check(&self, id: &StrBytes, epoch: i32, around: &Around<'_>) -> Result<(), Refusal> {
        let (code, message) = match self.members.get(id) {
            None if epoch != 0 => {
                (Code::UnknownMemberId, format!("the group has no member {}", id.as_str()))
            }
            None if self.members.len() >= around.members_max => (
                Code::GroupMaxSizeReached,
                format!(
                    "the group has {} members already (group.share.max.size)",
                    around.members_max
                ),
            ),
            // The answer with the member's epoch may have been lost.
            Some(member)
                if epoch > 0 && epoch != member.epoch && epoch != member.previous_epoch =>
            {
                (
                    Code::FencedMemberEpoch,
                    format!("the member has epoch {}, and has to join again", member.epoch),
                )
            }
            _ => return Ok(()),
        };
        Err(Refusal { code, message })
    }

    /// Notes new partitions, and assigns anew if the members or their partitions have changed.
    fn follow_topics(&mut self, has_changed: bool, topics: &Topics) {
        let version = topics.version();
        if self.seen_version.replace(version) == Some(version) && !has_changed {
            return;
        }
        let gone: Vec<Uuid> =
            self.names.keys().filter(|id| topics.by_id(id).is_none()).copied().collect();
        gone.iter().for_each(|id| self.forget(id));
        let names: BTreeSet<_> = self
            .members
            .values()
            .flat_map(|member| &member.profile.subscribed_topic_names)
            .collect();
        let read: Vec<Arc<Topic>> =
            names.into_iter().filter_map(|name| topics.by_name(name)).collect();
        let mut hasher = DefaultHasher::new();
        for topic in &read {
            if !self.initialized.contains_key(&topic.id)
                && !self.initializing.contains_key(&topic.id)
            {
                self.first_counts.insert(topic.id, topic.count());
            }
            let is_new = |number: &i32| {
                ![&self.initialized, &self.initializing]
                    .iter()
                    .any(|parts| parts.get(&topic.id).is_some_and(|all| all.contains(number)))
            };
            for number in (0..topic.count()).filter(is_new).collect::<Vec<_>>() {
                self.begin(topic.id, &topic.name, number);
            }
            (topic.id, topic.count(), self.initialized.get(&topic.id)).hash(&mut hasher);
        }
        let hash = hasher.finish().cast_signed();
        if std::mem::replace(&mut self.hash, hash) != hash || has_changed {
            self.next_epoch();
        }
        if self.target_epoch != self.epoch {
            self.assign(&read);
        }
    }

    /// Deals the partitions of each topic to its readers in turn, until each partition has a reader and each reader has a partition.
    fn assign(&mut self, topics: &[Arc<Topic>]) {
        let mut targets: BTreeMap<StrBytes, Parts> = BTreeMap::new();
        let mut dealt = 0;
        for (topic, numbers) in
            topics.iter().filter_map(|topic| Some((topic, self.initialized.get(&topic.id)?)))
        {
            let readers = self
                .members
                .iter()
                .filter(|(_, member)| member.profile.subscribed_topic_names.contains(&topic.name));
            let readers: Vec<&StrBytes> = readers.map(|(id, _)| id).collect();
            let count = readers.len().max(numbers.len());
            for (id, number) in readers
                .iter()
                .cycle()
                .skip(dealt % readers.len().max(1))
                .zip(numbers.iter().cycle())
                .take(count)
            {
                targets
                    .entry((*id).clone())
                    .or_default()
                    .entry(topic.id)
                    .or_default()
                    .insert(*number);
            }
            dealt += count;
        }
        for (id, member) in &mut self.members {
            let target = targets.remove(id).unwrap_or_default();
            if target != member.target {
                member.target = target;
                self.changed.insert(About::Target(id.clone()));
            }
        }
        self.target_epoch = self.epoch;
        self.changed.insert(About::TargetEpoch);
    }

    /// Notes that a partition is to get a state.
    pub(crate) fn begin(&mut self, topic: Uuid, name: &StrBytes, number: i32) {
        self.names.insert(topic, name.clone());
        self.deleting.remove(&topic);
        self.initializing.entry(topic).or_default().insert(number);
        self.asked_ms = None;
        self.changed.insert(About::Partitions);
    }

    /// The partitions for which the caller has to ask share coordinators now, each with its start offset.
    pub(super) fn take_due(&mut self, now_ms: i64) -> Vec<(Uuid, i32, i64)> {
        if self.asked_ms.is_some_and(|asked_ms| now_ms < asked_ms + AGAIN_MS) {
            return Vec::new();
        }
        self.asked_ms = Some(now_ms);
        let all = self.initializing.iter().flat_map(|(topic, numbers)| {
            numbers.iter().map(|number| (*topic, *number, self.start_of(topic, *number)))
        });
        all.collect()
    }

    /// The start offset of a partition without a state. With −1 its leader chooses one by `share.auto.offset.reset`.
    fn start_of(&self, topic: &Uuid, number: i32) -> i64 {
        let is_added = match self.first_counts.get(topic) {
            Some(count) => number >= *count,
            None => self.initialized.contains_key(topic),
        };
        if is_added { 0 } else { -1 }
    }

    /// Notes that a partition has its state.
    pub(crate) fn finish(&mut self, topic: &Uuid, number: i32) {
        let Some(numbers) = self.initializing.get_mut(topic) else { return };
        if numbers.remove(&number) {
            if numbers.is_empty() {
                self.initializing.remove(topic);
            }
            self.initialized.entry(*topic).or_default().insert(number);
            self.seen_version = None;
            self.changed.insert(About::Partitions);
        }
    }

    pub(super) fn initialized(&self) -> &Parts {
        &self.initialized
    }

    /// The partitions that have a state, each with the id of its topic.
    pub(crate) fn named_partitions(&self) -> impl Iterator<Item = (TopicPartition, Uuid)> {
        self.initialized.iter().flat_map(move |(id, numbers)| {
            numbers.iter().filter_map(move |number| {
                let name = TopicPartition::new(self.names.get(id)?, number.unsigned_abs());
                Some((name.ok()?, *id))
            })
        })
    }

    /// Notes that the states of some topics are being deleted, and returns those that have any.
    pub(crate) fn begin_deleting(&mut self, is_meant: impl Fn(&Uuid, &str) -> bool) -> Vec<Uuid> {
        let meant = self.names.iter().filter(|(id, name)| is_meant(id, name));
        let meant: Vec<Uuid> = meant.map(|(id, _)| *id).collect();
        for id in &meant {
            self.initializing.remove(id);
            self.initialized.remove(id);
            self.deleting.insert(*id);
            self.changed.insert(About::Partitions);
        }
        meant
    }

    /// Forgets a topic that is deleted, or whose states are.
    pub(crate) fn forget(&mut self, id: &Uuid) {
        self.initializing.remove(id);
        self.initialized.remove(id);
        self.deleting.remove(id);
        self.names.remove(id);
        self.first_counts.remove(id);
        self.seen_version = None;
        self.changed.insert(About::Partitions);
    }

    pub(super) fn describe(&self, id: &StrBytes, topics: &Topics) -> described::DescribedGroup {
        let members = self.members.iter().map(|(id, Member { profile, epoch, assigned, .. })| {
            let assigned = listed(assigned).filter_map(|(topic_id, partitions)| {
                Some(described::TopicPartitions {
                    topic_id,
                    topic_name: topics.by_id(&topic_id)?.name.clone(),
                    partitions,
                })
            });
            described::Member {
                member_id: id.clone(),
                rack_id: profile.rack_id.clone(),
                member_epoch: *epoch,
                client_id: profile.client_id.clone(),
                client_host: profile.client_host.clone(),
                subscribed_topic_names: profile
                    .subscribed_topic_names
                    .iter()
                    .cloned()
                    .map(Into::into)
                    .collect(),
                assignment: described::Assignment { topic_partitions: assigned.collect() },
            }
        });
        described::DescribedGroup::default()
            .with_group_id(GroupId(id.clone()))
            .with_group_state(self.state().into())
            .with_group_epoch(self.epoch)
            .with_assignment_epoch(self.target_epoch)
            .with_assignor_name("simple".into())
            .with_members(members.collect())
    }
}

/// Partitions as messages list them.
fn listed(parts: &Parts) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    parts.iter().map(|(id, numbers)| (*id, numbers.iter().copied().collect()))
}
