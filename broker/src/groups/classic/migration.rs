//! A group that comes from the consumer protocol, or goes there.

#![forbid(unsafe_code)]

use super::super::turn::{Moving, MovingMember};
use super::rebalance::fail_waiting;
use super::{CONSUMER, Classic, Code, Limits, Member, Now, Outcome, State, StrBytes};

impl Classic {
    pub(in crate::groups) fn moving(&self) -> Moving {
        let members = self.members.iter().map(|(id, member)| {
            let moving = MovingMember {
                instance: member.instance.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout_ms,
                protocols: member.protocols.clone(),
                assignment: member.assignment.clone(),
            };
            (id.clone(), moving)
        });
        Moving { generation: self.generation, members: members.collect() }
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

    pub(in crate::groups) fn from_moving(moving: Moving, now: Now) -> Classic {
        let members = moving.members.into_iter().map(|(id, moving)| {
            let mut member = Member {
                instance: moving.instance,
                client_id: moving.client_id,
                client_host: moving.client_host,
                rebalance_timeout_ms: moving.rebalance_timeout_ms,
                session_timeout_ms: moving.session_timeout_ms,
                protocols: moving.protocols,
                assignment: moving.assignment,
                has_synced: true,
                ..Member::default()
            };
            member.renew(now);
            (id, member)
        });
        let mut group = Classic {
            state: State::Stable,
            since: Some(now.into()),
            protocol_type: Some(StrBytes::from_static_str(CONSUMER)),
            generation: moving.generation,
            members: members.collect(),
            ..Classic::default()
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
