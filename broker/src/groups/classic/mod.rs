//! A group of the classic protocol: members join, their leader computes the assignment, and each member fetches its own (Kafka's `ClassicGroup`).
//!
//! ```text
//!            join                     all have joined              the leader's SyncGroup
//! Empty ─────────▶ PreparingRebalance ───────────────▶ CompletingRebalance ─────────▶ Stable
//!   ▲                 │      ▲                             │                             │
//!   └── nobody joined ┘      └── somebody joins or leaves ─┴─────────────────────────────┘
//! ```
//!
//! Nothing here knows the disk, a clock or a connection: time is passed in, and requests that wait are tickets, which an [`Outcome`] returns with
//! their answers.

#![forbid(unsafe_code)]

mod join;
mod member;
mod migration;
mod rebalance;
mod requests;

pub(super) use join::{ID_IS_REQUIRED, JoinContext};
pub(super) use member::Member;
pub(crate) use requests::Committer;

use super::records::{StoredGroup, StoredMember};
use crate::clock::{LastUse, Now};
use bytes::{Buf, Bytes};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{
    ConsumerProtocolSubscription, JoinGroupResponse, SyncGroupResponse,
};
use loglane_protocol::{Message, StrBytes};
use rebalance::Rebalance;
use std::collections::{BTreeMap, BTreeSet};

/// The protocol type of consumers.
const CONSUMER: &str = "consumer";

/// A request that waits for its answer.
pub(super) type Ticket = u64;

/// What a group answers to requests, some of which have waited for long.
#[derive(Default, Debug)]
pub(super) struct Outcome {
    /// The group is to be stored, and these answers are sent when it is on disk.
    pub(super) to_store: bool,
    pub(super) joined: Vec<(Ticket, JoinGroupResponse)>,
    pub(super) synced: Vec<(Ticket, SyncGroupResponse)>,
}

/// What a broker allows groups.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// How long the first members of a group wait for more.
    pub(super) initial_delay_ms: i64,
    pub(super) members_max: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum GroupState {
    #[default]
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    Stable,
}

impl GroupState {
    pub(super) fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
        }
    }
}

#[derive(Default, Debug)]
pub(crate) struct ClassicGroup {
    state: GroupState,
    since: Option<LastUse>,
    /// `None` until somebody has joined: such a group only keeps offsets.
    protocol_type: Option<StrBytes>,
    protocol: Option<StrBytes>,
    generation: i32,
    leader: Option<StrBytes>,
    members: BTreeMap<StrBytes, Member>,
    /// Ids that were given to members which have not joined with them yet, and until when they may.
    pending_members: BTreeMap<StrBytes, i64>,
    /// What consumers have subscribed to, if their protocol says it.
    topics: Option<BTreeSet<StrBytes>>,
    /// While members join.
    rebalance: Option<Rebalance>,
    /// Until when all members must have asked for their assignment.
    sync_due_ms: Option<i64>,
}

impl ClassicGroup {
    pub(super) fn new(now: Now) -> ClassicGroup {
        ClassicGroup { since: Some(now.into()), ..ClassicGroup::default() }
    }

    /// A group as it was stored. Its members have one session timeout to send a heartbeat.
    pub(super) fn load(stored: StoredGroup, now: Now) -> ClassicGroup {
        let mut group = ClassicGroup {
            state: if stored.members.is_empty() { GroupState::Empty } else { GroupState::Stable },
            since: stored.since_ms.map(LastUse::stored),
            protocol_type: Some(stored.protocol_type).filter(|name| !name.is_empty()),
            protocol: stored.protocol,
            generation: stored.generation,
            leader: stored.leader,
            ..ClassicGroup::default()
        };
        let protocol = group.protocol.clone().unwrap_or_default();
        for member in stored.members {
            let (id, member) = Member::load(member, &protocol, now);
            group.members.insert(id, member);
        }
        group.topics = group.subscribed_topics();
        group
    }

    pub(super) fn to_stored(&self) -> StoredGroup {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let members = self.members.iter().map(|(id, member)| StoredMember {
            member_id: id.clone(),
            group_instance_id: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata(protocol),
            assignment: member.assignment.clone(),
        });
        StoredGroup {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            since_ms: self.since.map(|since| since.date_ms),
            members: members.collect(),
        }
    }

    pub(super) fn state(&self) -> GroupState {
        self.state
    }

    /// Since when it is in its state, if that is known.
    pub(super) fn since(&self) -> Option<LastUse> {
        self.since
    }

    pub(super) fn protocol_type(&self) -> Option<&StrBytes> {
        self.protocol_type.as_ref()
    }

    pub(super) fn protocol(&self) -> Option<&StrBytes> {
        self.protocol.as_ref()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = (&StrBytes, &Member)> {
        self.members.iter()
    }

    /// True if nobody is in it, or is about to be.
    pub(super) fn is_unused(&self) -> bool {
        self.state == GroupState::Empty
            && self.members.is_empty()
            && self.pending_members.is_empty()
    }

    pub(super) fn is_of_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER)
    }

    /// Whether it knows what its members have subscribed to.
    pub(super) fn knows_topics(&self) -> bool {
        self.topics.is_some()
    }

    /// Whether a member reads the topic, or may.
    pub(super) fn is_subscribed_to(&self, topic: &StrBytes) -> bool {
        match &self.topics {
            Some(topics) => topics.contains(topic),
            None => self.is_of_consumers(),
        }
    }

    fn enter(&mut self, state: GroupState, now: Now) {
        (self.state, self.since) = (state, Some(now.into()));
    }

    /// Who a request says that it comes from must be in the group.
    fn check_member(&self, id: &StrBytes, instance: Option<&StrBytes>) -> Result<(), Code> {
        if let Some(instance) = instance {
            match self.member_of(instance) {
                None => return Err(Code::UnknownMemberId),
                Some(known) if known != id => return Err(Code::FencedInstanceId),
                Some(_) => {}
            }
        }
        match self.members.contains_key(id) {
            true => Ok(()),
            false => Err(Code::UnknownMemberId),
        }
    }

    /// The static member of an instance.
    fn member_of(&self, instance: &StrBytes) -> Option<&StrBytes> {
        let mut members = self.members.iter();
        members.find(|(_, member)| member.instance.as_ref() == Some(instance)).map(|(id, _)| id)
    }

    fn subscribed_topics(&self) -> Option<BTreeSet<StrBytes>> {
        if !self.is_of_consumers() {
            return None;
        }
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            let subscription = member.metadata(self.protocol.as_deref()?);
            topics.extend(topics_of(&subscription)?);
        }
        Some(topics)
    }
}

/// The topics of a consumer's subscription: all its versions begin as the first does.
fn topics_of(subscription: &Bytes) -> Option<Vec<StrBytes>> {
    let mut fields = subscription.clone();
    let _version = fields.try_get_i16().ok()?;
    Some(ConsumerProtocolSubscription::decode(&mut fields, 0).ok()?.topics)
}

#[cfg(test)]
mod tests {
    use super::*;
    use loglane_protocol::messages::join_group_request::JoinGroupRequestProtocol;
    use loglane_protocol::messages::leave_group_request::MemberIdentity;
    use loglane_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
    use loglane_protocol::messages::{HeartbeatRequest, JoinGroupRequest, SyncGroupRequest};

    const LIMITS: Limits = Limits { initial_delay_ms: 3_000, members_max: 3 };

    /// A group with its clock. Tickets are what tests choose.
    struct World {
        group: ClassicGroup,
        now_ms: i64,
    }

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    /// What the date is when the steady clock shows 0.
    const DATE_MS: i64 = 1_767_225_600_000;

    fn at(steady_ms: i64) -> Now {
        Now { steady_ms, date_ms: DATE_MS + steady_ms }
    }

    /// A consumer that knows these protocols; `instance` may be empty.
    fn asks(id: &str, instance: &str, protocols: &[&str]) -> JoinGroupRequest {
        let protocols = protocols.iter().map(|name| {
            let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff");
            let protocol = JoinGroupRequestProtocol::default().with_name(text(name));
            protocol.with_metadata(subscription)
        });
        JoinGroupRequest::default()
            .with_member_id(text(id))
            .with_group_instance_id(Some(text(instance)).filter(|name| !name.is_empty()))
            .with_protocol_type(text(CONSUMER))
            .with_protocols(protocols.collect())
            .with_session_timeout_ms(10_000)
            .with_rebalance_timeout_ms(60_000)
    }

    impl World {
        fn new() -> World {
            World { group: ClassicGroup::new(at(0)), now_ms: 0 }
        }

        fn join(&mut self, request: &JoinGroupRequest, ticket: Ticket) -> Outcome {
            let joining = JoinContext {
                request,
                version: 3,
                client_id: text("c"),
                client_host: text("/h"),
                ticket,
                unique: ticket.to_string(),
            };
            self.group.join(&joining, at(self.now_ms), &LIMITS)
        }

        fn at(&mut self, now_ms: i64) -> Outcome {
            self.now_ms = now_ms;
            self.group.tick(at(now_ms), &LIMITS)
        }

        fn sync(&mut self, id: &str, parts: &[(&str, &'static str)], ticket: Ticket) -> Outcome {
            let parts = parts.iter().map(|(id, part)| {
                let assignment = SyncGroupRequestAssignment::default().with_member_id(text(id));
                assignment.with_assignment(Bytes::from_static(part.as_bytes()))
            });
            let request = SyncGroupRequest::default()
                .with_member_id(text(id))
                .with_generation_id(self.group.generation)
                .with_assignments(parts.collect());
            self.group.sync(&request, ticket, at(self.now_ms))
        }

        fn heartbeat(&mut self, id: &str) -> Result<(), Code> {
            let request = HeartbeatRequest::default()
                .with_member_id(text(id))
                .with_generation_id(self.group.generation);
            self.group.heartbeat(&request, at(self.now_ms))
        }

        /// Two members that have their assignments: c-1 leads.
        fn with_two(instances: [&str; 2]) -> World {
            let mut world = World::new();
            for (ticket, instance) in (1..).zip(instances) {
                assert!(world.join(&asks("", instance, &["range"]), ticket).joined.is_empty());
            }
            assert!(world.at(3_000).joined.is_empty());
            assert_eq!(world.at(6_000).joined.len(), 2);
            let ids: Vec<String> = world.group.members.keys().map(|id| id.to_string()).collect();
            assert!(world.sync(&ids[1], &[], 3).synced.is_empty());
            let synced = world.sync(&ids[0], &[(&ids[0], "a"), (&ids[1], "b")], 4);
            assert!(synced.to_store);
            let parts = synced.synced.iter().map(|(ticket, part)| (*ticket, &part.assignment[..]));
            assert_eq!(parts.collect::<Vec<_>>(), [(4, &b"a"[..]), (3, &b"b"[..])]);
            assert_eq!(world.group.state(), GroupState::Stable);
            world
        }
    }

    #[test]
    fn the_first_members_wait_for_more_and_get_one_generation() {
        let mut world = World::new();
        world.join(&asks("", "", &["range", "sticky"]), 1);
        assert!(world.at(2_999).joined.is_empty());
        world.join(&asks("", "", &["sticky", "range"]), 2);
        // Somebody has come, so there may be more.
        assert!(world.at(3_000).joined.is_empty());
        world.join(&asks("", "", &["sticky"]), 3);
        assert!(world.at(6_000).joined.is_empty());
        let joined = world.at(9_000).joined;
        assert_eq!(joined.iter().map(|(ticket, _)| *ticket).collect::<Vec<_>>(), [1, 2, 3]);
        for (ticket, answer) in &joined {
            assert_eq!((answer.error_code, answer.generation_id), (0, 1));
            // All know it, and most like it best.
            assert_eq!(answer.protocol_name, Some(text("sticky")));
            assert_eq!(answer.leader, text("c-1"));
            assert_eq!(answer.members.len(), if *ticket == 1 { 3 } else { 0 });
        }
        let refused = world.join(&asks("", "", &["sticky"]), 4).joined;
        assert_eq!(refused[0].1.error_code, Code::GroupMaxSizeReached.code());
    }

    #[test]
    fn who_is_silent_for_a_session_is_out_and_the_others_join_again() {
        let mut world = World::with_two(["", ""]);
        world.now_ms = 12_000;
        assert_eq!(world.heartbeat("c-1"), Ok(()));
        assert_eq!(world.group.next_due_ms(), Some(16_000));
        world.at(16_000);
        assert_eq!(world.heartbeat("c-1"), Err(Code::RebalanceInProgress));
        assert_eq!(world.heartbeat("c-2"), Err(Code::UnknownMemberId));
        let joined = world.join(&asks("c-1", "", &["range"]), 5).joined;
        assert_eq!((joined[0].0, joined[0].1.generation_id), (5, 2));
        // It never asks for its part.
        while world.group.state() != GroupState::Empty {
            assert_eq!(world.heartbeat("c-1"), Ok(()));
            world.at(world.now_ms + 5_000);
        }
        assert_eq!((world.group.state(), world.now_ms), (GroupState::Empty, 76_000));
    }

    #[test]
    fn a_static_member_comes_back_to_its_part_and_the_process_before_it_is_fenced() {
        let mut world = World::with_two(["x", "y"]);
        let back = world.join(&asks("", "y", &["range"]), 9);
        assert!(back.to_store);
        let answer = &back.joined[0].1;
        assert_eq!((answer.error_code, answer.generation_id), (0, 1));
        assert_eq!(answer.member_id, text("y-9"));
        assert_eq!(&world.sync("y-9", &[], 10).synced[0].1.assignment[..], b"b");
        assert_eq!(world.heartbeat("x-1"), Ok(()));
        let old = HeartbeatRequest::default()
            .with_member_id(text("y-2"))
            .with_group_instance_id(Some(text("y")))
            .with_generation_id(1);
        assert_eq!(world.group.heartbeat(&old, at(world.now_ms)), Err(Code::FencedInstanceId));
    }

    #[test]
    fn the_last_one_who_leaves_closes_the_generation() {
        let mut world = World::with_two(["", ""]);
        let member = |id| MemberIdentity::default().with_member_id(text(id));
        let (left, outcome) = world.group.leave(&[member("c-1"), member("no")], at(7_000), &LIMITS);
        assert_eq!(left, [Ok(()), Err(Code::UnknownMemberId)]);
        assert!(!outcome.to_store);
        let (left, outcome) = world.group.leave(&[member("c-2")], at(8_000), &LIMITS);
        assert_eq!((left, outcome.to_store), (vec![Ok(())], true));
        let stored = world.group.to_stored();
        assert_eq!((stored.generation, stored.members.len()), (2, 0));
        assert_eq!(stored.since_ms, Some(DATE_MS + 8_000), "the log has dates");
        assert_eq!(world.group.next_due_ms(), None);
    }

    #[test]
    fn a_group_that_is_loaded_expects_its_members() {
        let world = World::with_two(["", ""]);
        let stored = world.group.to_stored();
        let mut world =
            World { group: ClassicGroup::load(stored.clone(), at(50_000)), now_ms: 50_000 };
        assert_eq!(world.group.to_stored(), stored);
        assert!(
            world.group.is_subscribed_to(&text("t")) && !world.group.is_subscribed_to(&text("u"))
        );
        assert_eq!(world.heartbeat("c-2"), Ok(()));
        assert_eq!(world.group.next_due_ms(), Some(60_000));
    }

    #[test]
    fn parts_that_could_not_be_stored_are_nobodys() {
        let mut world = World::with_two(["", ""]);
        world.group.not_stored(at(7_000), &LIMITS);
        assert_eq!(world.heartbeat("c-1"), Err(Code::RebalanceInProgress));
        assert!(world.group.members().all(|(_, member)| member.assignment.is_empty()));
    }
}
