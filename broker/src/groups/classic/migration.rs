//! The classic side of an upgrade to the consumer protocol, and of a downgrade (Kafka's `ClassicGroup`).

#![forbid(unsafe_code)]

use super::super::handlers::{MigratingGroup, MigratingMember};
use super::rebalance::fail_waiting;
use super::{CONSUMER, ClassicGroup, Code, GroupState, Limits, Member, Now, Outcome, StrBytes};

impl ClassicGroup {
    pub(in crate::groups) fn migrating(&self) -> MigratingGroup {
        let members = self.members.iter().map(|(id, member)| {
            let migrating = MigratingMember {
                instance: member.instance.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout_ms,
                protocols: member.protocols.clone(),
                assignment: member.assignment.clone(),
            };
            (id.clone(), migrating)
        });
        MigratingGroup { generation: self.generation, members: members.collect() }
    }

    /// Fails the requests that wait. Their members have a session to join again.
    pub(in crate::groups) fn interrupt(&mut self, code: Code, now: Now) -> Outcome {
        let mut outcome = Outcome::default();
        let members = self.members.iter_mut();
        for (id, member) in members.filter(|(_, one)| one.joining.or(one.syncing).is_some()) {
            fail_waiting(member, id.clone(), code, &mut outcome);
            member.renew(now);
        }
        outcome
    }

    pub(in crate::groups) fn from_migrating(migrating: MigratingGroup, now: Now) -> ClassicGroup {
        let members = migrating.members.into_iter().map(|(id, migrating)| {
            let mut member = Member {
                instance: migrating.instance,
                client_id: migrating.client_id,
                client_host: migrating.client_host,
                rebalance_timeout_ms: migrating.rebalance_timeout_ms,
                session_timeout_ms: migrating.session_timeout_ms,
                protocols: migrating.protocols,
                assignment: migrating.assignment,
                has_synced: true,
                ..Member::default()
            };
            member.renew(now);
            (id, member)
        });
        let mut group = ClassicGroup {
            state: GroupState::Stable,
            since: Some(now.into()),
            protocol_type: Some(StrBytes::from_static_str(CONSUMER)),
            generation: migrating.generation,
            members: members.collect(),
            ..ClassicGroup::default()
        };
        group.protocol = group.choose_protocol();
        group.topics = group.subscribed_topics();
        group
    }

    /// Has all members join again.
    pub(in crate::groups) fn begin_anew(&mut self, now: Now, limits: &Limits) -> Outcome {
        let mut outcome = Outcome::default();
        self.prepare_rebalance(now, limits, &mut outcome);
        outcome
    }
}
