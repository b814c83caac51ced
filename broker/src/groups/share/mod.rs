//! A share group: its members and their assignments (Kafka's `ShareGroup`). Several members may read one partition, so a member gets a new assignment
//! at once, and nobody has to revoke a partition first. [`crate::shares`] has the records of the partitions.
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

pub(super) use records::RecordKey;

use super::{Code, Refusal, own};
use crate::configs::QueueRules;
use crate::topics::{Topic, Topics};
use loglane::{TopicPartition, Uuid};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_group_describe_response as described;
use loglane_protocol::messages::share_group_heartbeat_response::{
    Assignment as WireAssignment, TopicPartitions,
};
use loglane_protocol::messages::{
    GroupId, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareGroupMemberMetadataValue,
};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Members come back after this time while partitions are being initialized.
const INITIALIZING_HEARTBEAT_MS: i32 = 100;
/// An initialization that has not ended is repeated after this time.
const RETRY_BACKOFF_MS: i64 = 20_000;

/// Partitions by the ids of their topics.
pub(crate) type Assignment = super::modern::Assignment<Uuid>;

/// What a group needs to know of the broker.
pub(super) struct GroupContext<'a> {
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
    initializing: Assignment,
    initialized: Assignment,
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
    changed: BTreeSet<RecordKey>,
}

#[derive(Default, Debug)]
struct Member {
    metadata: ShareGroupMemberMetadataValue,
    epoch: i32,
    previous_epoch: i32,
    /// What it was told last, and what its next heartbeat gets.
    assigned: Assignment,
    target: Assignment,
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
    pub(super) fn expect_members(&mut self, context: &GroupContext<'_>) {
        self.members.values_mut().for_each(|member| {
            member.expires_ms = context.now_ms + context.rules.session_timeout_ms
        });
    }

    /// Removes the members that have expired.
    pub(super) fn tick(&mut self, context: &GroupContext<'_>) {
        let late = self.members.iter().filter(|(_, member)| member.expires_ms <= context.now_ms);
        for id in late.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.remove(&id);
        }
    }

    fn remove(&mut self, id: &StrBytes) {
        self.members.remove(id);
        self.changed.extend(RecordKey::of_member(id));
        self.next_epoch();
    }

    /// Begins an epoch. The next heartbeat makes its assignment.
    pub(crate) fn next_epoch(&mut self) {
        (self.epoch, self.seen_version) = (self.epoch.max(1) + 1, None);
        self.changed.insert(RecordKey::Group);
    }

    /// A member joins, leaves, or renews its session. `metadata` has its client id and its host.
    pub(super) fn heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        mut metadata: ShareGroupMemberMetadataValue,
        context: &GroupContext<'_>,
    ) -> Result<ShareGroupHeartbeatResponse, Refusal> {
        let (id, epoch) = (own(&request.member_id), request.member_epoch);
        self.check(&id, epoch, context)?;
        let response = ShareGroupHeartbeatResponse::default().with_member_id(Some(id.clone()));
        if epoch < 0 {
            self.remove(&id);
            return Ok(response.with_member_epoch(epoch));
        }
        let new = || Member {
            metadata: ShareGroupMemberMetadataValue::default().with_rack_id(None),
            ..Member::default()
        };
        let member = self.members.entry(id.clone()).or_insert_with(new);
        let names = request
            .subscribed_topic_names
            .as_ref()
            .map(|names| names.iter().map(|name| own(name)).collect::<BTreeSet<_>>());
        metadata.subscribed_topic_names =
            names.map_or_else(|| member.metadata.subscribed_topic_names.clone(), Vec::from_iter);
        metadata.rack_id =
            request.rack_id.as_ref().map(own).or_else(|| member.metadata.rack_id.clone());
        let reads_others =
            metadata.subscribed_topic_names != member.metadata.subscribed_topic_names;
        if metadata != member.metadata {
            member.metadata = metadata;
            self.changed.insert(RecordKey::Member(id.clone()));
        }
        self.follow_topics(reads_others, context.topics);

        let member = self.members.entry(id.clone()).or_default();
        member.expires_ms = context.now_ms + context.rules.session_timeout_ms;
        // A member with its previous epoch has missed an answer.
        let mut has_changed = epoch != member.epoch || request.subscribed_topic_names.is_some();
        if member.epoch != self.target_epoch {
            has_changed |= member.assigned != member.target;
            (member.previous_epoch, member.epoch) = (epoch, self.target_epoch);
            member.assigned.clone_from(&member.target);
            self.changed.insert(RecordKey::Current(id));
        }
        let topics = listed(&member.assigned)
            .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
        let interval_ms =
            if self.initializing.is_empty() { i32::MAX } else { INITIALIZING_HEARTBEAT_MS };
        Ok(response
            .with_member_epoch(member.epoch)
            .with_heartbeat_interval_ms(interval_ms.min(context.rules.heartbeat_interval_ms))
            .with_assignment(
                has_changed.then(|| WireAssignment { topic_partitions: topics.collect() }),
            ))
    }

    fn check(&self, id: &StrBytes, epoch: i32, context: &GroupContext<'_>) -> Result<(), Refusal> {
        let (code, message) = match self.members.get(id) {
            None if epoch != 0 => return Err(super::modern::unknown(id)),
            None if self.members.len() >= context.members_max => (
                Code::GroupMaxSizeReached,
                format!(
                    "the group has {} members already (group.share.max.size)",
                    context.members_max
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
            .flat_map(|member| &member.metadata.subscribed_topic_names)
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
            let is_new = |partition: &i32| {
                ![&self.initialized, &self.initializing].iter().any(|assignment| {
                    assignment.get(&topic.id).is_some_and(|all| all.contains(partition))
                })
            };
            for partition in (0..topic.count()).filter(is_new).collect::<Vec<_>>() {
                self.begin(topic.id, &topic.name, partition);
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
        let mut targets: BTreeMap<StrBytes, Assignment> = BTreeMap::new();
        let mut dealt = 0;
        for (topic, partitions) in
            topics.iter().filter_map(|topic| Some((topic, self.initialized.get(&topic.id)?)))
        {
            let readers = self
                .members
                .iter()
                .filter(|(_, member)| member.metadata.subscribed_topic_names.contains(&topic.name));
            let readers: Vec<&StrBytes> = readers.map(|(id, _)| id).collect();
            let count = readers.len().max(partitions.len());
            for (id, partition) in readers
                .iter()
                .cycle()
                .skip(dealt % readers.len().max(1))
                .zip(partitions.iter().cycle())
                .take(count)
            {
                targets
                    .entry((*id).clone())
                    .or_default()
                    .entry(topic.id)
                    .or_default()
                    .insert(*partition);
            }
            dealt += count;
        }
        for (id, member) in &mut self.members {
            let target = targets.remove(id).unwrap_or_default();
            if target != member.target {
                member.target = target;
                self.changed.insert(RecordKey::Target(id.clone()));
            }
        }
        self.target_epoch = self.epoch;
        self.changed.insert(RecordKey::TargetEpoch);
    }

    /// Notes that a partition is to get a state.
    pub(crate) fn begin(&mut self, topic: Uuid, name: &StrBytes, partition: i32) {
        self.names.insert(topic, name.clone());
        self.deleting.remove(&topic);
        self.initializing.entry(topic).or_default().insert(partition);
        self.asked_ms = None;
        self.changed.insert(RecordKey::Partitions);
    }

    /// The partitions for which the caller has to ask share coordinators now, each with its start offset.
    pub(super) fn take_due(&mut self, now_ms: i64) -> Vec<(Uuid, i32, i64)> {
        if self.asked_ms.is_some_and(|asked_ms| now_ms < asked_ms + RETRY_BACKOFF_MS) {
            return Vec::new();
        }
        self.asked_ms = Some(now_ms);
        let all = self.initializing.iter().flat_map(|(topic, partitions)| {
            partitions
                .iter()
                .map(|partition| (*topic, *partition, self.start_of(topic, *partition)))
        });
        all.collect()
    }

    /// The start offset of a partition without a state. With −1 its leader chooses one by `share.auto.offset.reset`.
    fn start_of(&self, topic: &Uuid, partition: i32) -> i64 {
        let is_added = match self.first_counts.get(topic) {
            Some(count) => partition >= *count,
            None => self.initialized.contains_key(topic),
        };
        if is_added { 0 } else { -1 }
    }

    /// Notes that a partition has its state.
    pub(crate) fn finish(&mut self, topic: &Uuid, partition: i32) {
        let Some(partitions) = self.initializing.get_mut(topic) else { return };
        if partitions.remove(&partition) {
            if partitions.is_empty() {
                self.initializing.remove(topic);
            }
            self.initialized.entry(*topic).or_default().insert(partition);
            self.seen_version = None;
            self.changed.insert(RecordKey::Partitions);
        }
    }

    pub(super) fn initialized(&self) -> &Assignment {
        &self.initialized
    }

    /// The partitions that have a state, each with the id of its topic.
    pub(crate) fn named_partitions(&self) -> impl Iterator<Item = (TopicPartition, Uuid)> {
        self.initialized.iter().flat_map(move |(id, partitions)| {
            partitions.iter().filter_map(move |partition| {
                let name = TopicPartition::new(self.names.get(id)?, partition.unsigned_abs());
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
            self.changed.insert(RecordKey::Partitions);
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
        self.changed.insert(RecordKey::Partitions);
    }

    pub(super) fn describe(&self, id: &StrBytes, topics: &Topics) -> described::DescribedGroup {
        let members = self.members.iter().map(|(id, Member { metadata, epoch, assigned, .. })| {
            let assigned = listed(assigned).filter_map(|(topic_id, partitions)| {
                Some(described::TopicPartitions {
                    topic_id,
                    topic_name: topics.by_id(&topic_id)?.name.clone(),
                    partitions,
                })
            });
            described::Member {
                member_id: id.clone(),
                rack_id: metadata.rack_id.clone(),
                member_epoch: *epoch,
                client_id: metadata.client_id.clone(),
                client_host: metadata.client_host.clone(),
                subscribed_topic_names: metadata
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
fn listed(assignment: &Assignment) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    assignment.iter().map(|(id, partitions)| (*id, partitions.iter().copied().collect()))
}
