//! A group of the consumer protocol (KIP-848): the coordinator assigns the partitions, and each member reconciles by heartbeats, without a pause for
//! the others (Kafka's `ConsumerGroup`).
//!
//! ```text
//! a member joins, leaves or reads other topics; a topic changes
//!     └─▶ epoch of the group + 1 ─▶ a target for each member ─▶ each revokes, then gets what is free
//!                                    assign                      reconcile
//! ```
//!
//! Nothing here knows the disk, a clock or a connection. Each call returns the records that the log needs to follow it.

#![forbid(unsafe_code)]

mod assign;
mod classic_members;
mod describe;
mod member;
mod membership;
mod migration;

mod patterns;

mod records;
mod replay;
mod topics;

pub(crate) use patterns::matching;
pub(crate) use records::Matches;
pub(super) use records::RecordKey;

use super::Code;
use super::modern::{MemberState, Members, Protocol as _, unknown, without_epochs};
use crate::clock::Now;
use crate::configs::Assignor;
use crate::groups::recorded::write;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_heartbeat_response::{
    Assignment as WireAssignment, TopicPartitions,
};
use loglane_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicName,
};
use member::{Assignment, CurrentAssignment, Member, MemberMetadata};
use records::{GroupValue, TargetEpoch};
use std::collections::BTreeMap;

/// Records to write.
pub(super) type Changes = super::recorded::Changes<RecordKey>;

/// Why a request fails: a code for the client, and a sentence for who reads its log.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) code: Code,
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Refusal {
        Refusal { code, message: message.into() }
    }
}

/// Without a message, clients show their own text for the code.
impl From<Refusal> for crate::error::Refused {
    fn from(Refusal { code, message }: Refusal) -> Self {
        (code, Some(message).filter(|message| !message.is_empty()))
    }
}

impl From<Code> for Refusal {
    fn from(code: Code) -> Refusal {
        let message = match code {
            Code::GroupAuthorizationFailed | Code::TopicAuthorizationFailed => "not authorized",
            _ => "",
        };
        Refusal { code, message: message.to_owned() }
    }
}

/// What a group needs to know of the broker.
pub(super) struct GroupContext<'a> {
    pub(super) now: Now,
    pub(super) session_timeout_ms: i64,
    pub(super) heartbeat_interval_ms: i32,
    pub(super) members_max: usize,
    /// Assignors, that of members who ask for none first.
    pub(super) assignors: &'a [Assignor],
    /// Changes with each topic that is made, grown or deleted.
    pub(super) topics_version: u64,
    /// The id of a topic, and how many partitions it has.
    pub(super) topic: &'a dyn Fn(&str) -> Option<(Uuid, i32)>,
    /// The name of a topic.
    pub(super) name: &'a dyn Fn(&Uuid) -> Option<TopicName>,
}

/// A heartbeat, and who sends it.
pub(super) struct Heartbeat<'a> {
    pub(super) request: &'a ConsumerGroupHeartbeatRequest,
    pub(super) client_id: StrBytes,
    pub(super) client_host: StrBytes,
    /// For a member that has no id yet.
    pub(super) new_id: StrBytes,
    /// The topics of its regular expression, if it names one.
    pub(super) matches: Option<Matches>,
}

#[derive(Default, Debug)]
pub(crate) struct ConsumerGroup {
    value: GroupValue,
    target: TargetEpoch,
    pub(super) members: Members<MemberMetadata>,
    /// The regular expressions of its members.
    patterns: BTreeMap<StrBytes, Matches>,
    /// The version of topics for which it was last looked whether they have changed.
    seen_version: Option<u64>,
    /// The same for its regular expressions.
    matched_version: Option<u64>,
    /// The log has a record of Kafka 4.0, which knew topics otherwise.
    has_old_topics: bool,
}

impl ConsumerGroup {
    /// A member joins, or renews its session and reports what it owns.
    pub(super) fn heartbeat(
        &mut self,
        heartbeat: &Heartbeat<'_>,
        context: &GroupContext<'_>,
    ) -> Result<(ConsumerGroupHeartbeatResponse, Changes), Refusal> {
        let request = heartbeat.request;
        let owned = request.topic_partitions.as_ref().map(|topics| {
            let topics = topics.iter();
            let assignment = topics.map(|topic| (topic.topic_id, topic.partitions.iter().copied()));
            assignment.map(|(id, partitions)| (id, partitions.collect())).collect::<Assignment>()
        });
        let mut changes = Changes::new();
        let id = self.admit(heartbeat, owned.as_ref(), context, &mut changes)?;
        let before = self.members.get(&id).map(|member| member.current.clone());
        let subscribes = self.update_metadata(&id, heartbeat, &mut changes);
        self.reconcile(&id, subscribes, owned.as_ref(), context, &mut changes);

        let Some(member) = self.members.get_mut(&id) else { return Err(unknown(&id)) };
        member.renew(context.now.steady_ms, context.session_timeout_ms);
        if member.current.state != MemberState::Unrevoked {
            member.rebalance_deadline_ms = None;
        }
        let current = &member.current;
        let is_full_request = request.rebalance_timeout_ms != -1
            && owned.is_some()
            && (request.subscribed_topic_names.is_some()
                || request.subscribed_topic_regex.is_some());
        // A member with its previous epoch has missed an answer.
        let is_new = before.is_none_or(|before| {
            before.epoch != request.member_epoch
                || without_epochs(&before.assigned) != without_epochs(&current.assigned)
        });
        let sends_assignment = request.member_epoch == 0 || is_full_request || is_new;
        let response = ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(id))
            .with_member_epoch(current.epoch)
            .with_heartbeat_interval_ms(context.heartbeat_interval_ms)
            .with_assignment(sends_assignment.then(|| assignment(current)));
        Ok((response, changes))
    }

    /// Brings the group up to date, and then the member as far as it can get.
    fn reconcile(
        &mut self,
        id: &StrBytes,
        subscribes: bool,
        owned: Option<&Assignment>,
        context: &GroupContext<'_>,
        changes: &mut Changes,
    ) {
        self.follow_topics(subscribes, context, changes);
        self.update_targets(context, changes);
        let owns = |_: &Member, other: &Member, topic: &Uuid, partition| {
            other.current.since(topic, partition).is_some()
        };
        changes.extend(self.members.reconcile(
            id,
            (self.target.assignment_epoch, None),
            owned,
            context.now.steady_ms,
            owns,
        ));
    }

    /// Gives each member its target, if the group has changed since the last time.
    fn update_targets(&mut self, context: &GroupContext<'_>, changes: &mut Changes) {
        if self.target.assignment_epoch >= self.value.epoch {
            return;
        }
        let (subscribers, counts) = self.subscribers(context);
        let targets = self.assignor(context.assignors).assign(&subscribers, &counts);
        drop(subscribers);
        for ((id, member), target) in self.members.iter_mut().zip(targets) {
            if member.target != target {
                changes.push((
                    RecordKey::Target(id.clone()),
                    Some(MemberMetadata::write_target(&target)),
                ));
                member.target = target;
            }
        }
        self.target = TargetEpoch {
            assignment_epoch: self.value.epoch,
            assignment_timestamp: context.now.date_ms,
        };
        changes.push((RecordKey::TargetEpoch, Some(write(&self.target))));
    }

    /// The assignor that most members ask for, of those that there are.
    fn assignor(&self, known: &[Assignor]) -> Assignor {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for name in self.members.values().filter_map(|member| member.metadata.assignor.as_ref()) {
            *votes.entry(name).or_default() += 1;
        }
        let votes =
            votes.into_iter().filter_map(|(name, votes)| Some((Assignor::find(name)?, votes)));
        let most = votes.filter(|(one, _)| known.contains(one)).max_by_key(|(_, votes)| *votes);
        let asked_for = most.map(|(assignor, _)| assignor);
        asked_for.or_else(|| known.first().copied()).unwrap_or(Assignor::Uniform)
    }
}

fn assignment(current: &CurrentAssignment) -> WireAssignment {
    let topics = current.assigned.iter().map(|(topic, partitions)| {
        let assignment = TopicPartitions::default().with_topic_id(*topic);
        assignment.with_partitions(partitions.keys().copied().collect())
    });
    WireAssignment::default().with_topic_partitions(topics.collect())
}

#[cfg(test)]
mod tests {
    use super::super::recorded::Recorded;
    use super::*;
    use bytes::Bytes;
    use loglane_protocol::messages::consumer_group_heartbeat_request::TopicPartitions as Owned;
    use std::collections::BTreeSet;

    /// A group with its log, its topics and its clients, all of which do as they are told.
    #[derive(Default)]
    struct World {
        group: ConsumerGroup,
        log: BTreeMap<RecordKey, Bytes>,
        topics: BTreeMap<String, (Uuid, i32)>,
        version: u64,
        now_ms: i64,
        /// What each client thinks: its epoch and its partitions.
        clients: BTreeMap<&'static str, (i32, Assignment)>,
    }

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    /// The first heartbeat of a member; `instance` may be empty.
    fn joins(id: &str, instance: &str, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
        let topics = topics.iter().map(|topic| TopicName(text(topic)));
        ConsumerGroupHeartbeatRequest::default()
            .with_member_id(text(id))
            .with_instance_id(Some(text(instance)).filter(|instance| !instance.is_empty()))
            .with_rebalance_timeout_ms(20_000)
            .with_subscribed_topic_names(Some(topics.collect()))
            .with_topic_partitions(Some(Vec::new()))
    }

    impl World {
        fn new(topics: &[(&str, i32)]) -> World {
            let mut world = World::default();
            topics.iter().for_each(|(name, count)| world.topic(name, *count));
            world
        }

        fn topic(&mut self, name: &str, count: i32) {
            let id = Uuid::from_u128(self.topics.len() as u128 + 1);
            self.topics.entry(name.to_owned()).or_insert((id, 0)).1 = count;
            self.version += 1;
        }

        fn run<T>(&mut self, task: impl FnOnce(&mut ConsumerGroup, &GroupContext<'_>) -> T) -> T {
            let context = GroupContext {
                now: Now { steady_ms: self.now_ms, date_ms: 1_767_225_600_000 + self.now_ms },
                session_timeout_ms: 45_000,
                heartbeat_interval_ms: 5_000,
                members_max: 3,
                assignors: &Assignor::ALL,
                topics_version: self.version,
                topic: &|name| self.topics.get(name).copied(),
                name: &|id| {
                    let mut topics = self.topics.iter();
                    let found = topics.find(|(_, (known, _))| known == id);
                    found.map(|(name, _)| TopicName(text(name)))
                },
            };
            task(&mut self.group, &context)
        }

        fn write(&mut self, changes: Changes) {
            for (record, value) in changes {
                match value {
                    Some(value) => drop(self.log.insert(record, value)),
                    None => drop(self.log.remove(&record)),
                }
            }
            let mut loaded = ConsumerGroup::default();
            for (record, value) in &self.log {
                loaded.replay(record.clone(), Some(value)).unwrap();
            }
            assert_eq!(loaded.all(), self.group.all(), "the log has all of the group");
        }

        fn ask(&mut self, request: &ConsumerGroupHeartbeatRequest) -> Result<i32, Code> {
            let (client_id, client_host, new_id) = (text("c"), text("/h"), text("new"));
            let heartbeat = Heartbeat { request, client_id, client_host, new_id, matches: None };
            let result = self.run(|group, context| group.heartbeat(&heartbeat, context));
            let (response, changes) = result.map_err(|refusal| refusal.code)?;
            self.write(changes);
            let client = self.clients.iter_mut().find(|(id, _)| **id == request.member_id.as_str());
            if let Some((_, client)) = client {
                client.0 = response.member_epoch;
                if let Some(assignment) = response.assignment {
                    let topics = assignment.topic_partitions.into_iter();
                    client.1 = topics
                        .map(|topic| (topic.topic_id, topic.partitions.into_iter().collect()))
                        .collect();
                }
            }
            Ok(response.member_epoch)
        }

        fn join(&mut self, id: &'static str, topics: &[&str]) -> Result<i32, Code> {
            self.clients.insert(id, (0, Assignment::new()));
            self.ask(&joins(id, "", topics))
        }

        /// The client says what it has, as it does after each change.
        fn heartbeat(&mut self, id: &'static str) -> Result<i32, Code> {
            let (epoch, assignment) = self.clients[id].clone();
            let assignment = assignment.into_iter().map(|(topic, partitions)| {
                let owned = Owned::default().with_topic_id(topic);
                owned.with_partitions(partitions.into_iter().collect())
            });
            let request = ConsumerGroupHeartbeatRequest::default()
                .with_member_id(text(id))
                .with_member_epoch(epoch)
                .with_rebalance_timeout_ms(-1)
                .with_topic_partitions(Some(assignment.collect()));
            let result = self.ask(&request);
            let mut owned = BTreeSet::new();
            for (id, (_, assignment)) in &self.clients {
                for (topic, partitions) in assignment {
                    for partition in partitions {
                        assert!(owned.insert((*topic, *partition)), "{id} shares {partition}");
                    }
                }
            }
            result
        }

        /// Heartbeats until nothing changes any more.
        fn settle(&mut self) -> Vec<usize> {
            for _ in 0..10 {
                let ids: Vec<_> = self.clients.keys().copied().collect();
                ids.into_iter().for_each(|id| assert!(self.heartbeat(id).is_ok()));
            }
            assert_eq!(self.group.state(), "Stable");
            let clients = self.clients.values();
            clients.map(|(_, assignment)| assignment.values().map(BTreeSet::len).sum()).collect()
        }
    }

    #[test]
    fn partitions_are_given_back_before_another_member_gets_them() {
        let mut world = World::new(&[("t", 6)]);
        assert_eq!(world.join("a", &["t"]), Ok(2));
        assert_eq!(world.clients["a"].1.values().map(BTreeSet::len).sum::<usize>(), 6);
        assert_eq!(world.join("b", &["t"]), Ok(3));
        assert!(world.clients["b"].1.is_empty());
        assert_eq!(world.group.state(), "Reconciling");
        // It is told to give back, and stays in its epoch until it has.
        assert_eq!(world.heartbeat("a"), Ok(2));
        assert_eq!(world.heartbeat("b"), Ok(3));
        assert!(world.clients["b"].1.is_empty());
        assert_eq!(world.heartbeat("a"), Ok(3));
        assert_eq!(world.settle(), [3, 3]);
        assert_eq!(world.join("c", &["t"]), Ok(4));
        assert_eq!(world.settle(), [2, 2, 2]);
        assert_eq!(world.join("d", &["t"]), Err(Code::GroupMaxSizeReached));
    }

    #[test]
    fn who_is_silent_or_keeps_what_it_should_give_back_is_out() {
        let mut world = World::new(&[("t", 4)]);
        world.join("a", &["t"]).unwrap();
        world.now_ms = 10_000;
        world.join("b", &["t"]).unwrap();
        world.heartbeat("a").unwrap();
        assert_eq!(world.group.members.next_due_ms(), Some(30_000));
        world.now_ms = 30_000;
        let changes = world.run(ConsumerGroup::tick);
        world.write(changes);
        assert_eq!(world.heartbeat("a"), Err(Code::UnknownMemberId));
        world.clients.remove("a");
        assert_eq!(world.settle(), [4]);
        world.now_ms = 75_000;
        let changes = world.run(ConsumerGroup::tick);
        world.write(changes);
        assert_eq!((world.group.state(), world.group.members.next_due_ms()), ("Empty", None));
    }

    #[test]
    fn an_answer_that_was_lost_costs_nothing_and_another_epoch_everything() {
        let mut world = World::new(&[("t", 4)]);
        world.join("a", &["t"]).unwrap();
        world.join("b", &["t"]).unwrap();
        world.heartbeat("a").unwrap();
        let before = world.clients["a"].clone();
        assert_eq!(world.heartbeat("a"), Ok(3));
        world.clients.insert("a", before);
        assert_eq!(world.heartbeat("a"), Ok(3));
        world.clients.get_mut("a").unwrap().0 = 7;
        assert_eq!(world.heartbeat("a"), Err(Code::FencedMemberEpoch));
        assert_eq!(world.join("a", &["t"]), Ok(3));
        assert_eq!(world.settle(), [2, 2]);
        assert_eq!(world.group.members.check_fetch(&text("a"), 3), Ok(()));
        let stale = world.group.members.check_fetch(&text("a"), 2);
        assert_eq!(stale, Err(Code::StaleMemberEpoch));
    }

    #[test]
    fn a_member_that_has_missed_its_partitions_is_told_of_them_again() {
        let mut world = World::new(&[]);
        world.join("a", &["t"]).unwrap();
        world.topic("t", 4);
        let before = world.clients["a"].clone();
        world.heartbeat("a").unwrap();
        world.clients.insert("a", before);
        assert_eq!(world.settle(), [4]);
    }

    #[test]
    fn topics_that_are_made_or_grown_are_shared_out() {
        let mut world = World::new(&[("t", 2)]);
        world.join("a", &["t", "u"]).unwrap();
        world.join("b", &["u"]).unwrap();
        assert_eq!(world.settle(), [2, 0]);
        world.topic("u", 4);
        assert_eq!(world.settle(), [3, 3]);
        world.topic("u", 6);
        assert_eq!(world.settle(), [4, 4]);
        world.topics.remove("u");
        world.version += 1;
        assert_eq!(world.settle(), [2, 0]);
    }

    #[test]
    fn a_static_member_comes_back_to_what_it_had() {
        let mut world = World::new(&[("t", 4)]);
        world.clients.insert("a", (0, Assignment::new()));
        world.ask(&joins("a", "x", &["t"])).unwrap();
        world.join("b", &["t"]).unwrap();
        world.settle();
        assert_eq!(world.ask(&joins("c", "x", &["t"])), Err(Code::UnreleasedInstanceId));
        let left =
            world.run(|group, context| group.leave(&text("a"), Some(&text("x")), -2, context));
        world.write(left.unwrap());
        let (_, assignment) = world.clients.remove("a").unwrap();
        world.clients.insert("c", (0, Assignment::new()));
        let epoch = world.ask(&joins("c", "x", &["t"]));
        assert_eq!((epoch, &world.clients["c"].1), (Ok(3), &assignment));
        let old = joins("a", "x", &["t"]).with_member_epoch(3);
        assert_eq!(world.ask(&old), Err(Code::FencedInstanceId));
    }
}
