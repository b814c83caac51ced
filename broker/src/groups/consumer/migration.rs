//! A group that comes from the classic protocol, or goes back there.

#![forbid(unsafe_code)]

use super::super::turn::{Moving, MovingMember};
use super::classic_members::{read, write_assignment};
use super::member::{ClassicMember, Current, Held, Member, Parts, Profile};
use super::records::{GroupValue, TargetEpoch};
use super::{Around, ConsumerGroup};
use crate::groups::modern::State;
use loglane_protocol::messages::ConsumerProtocolAssignment;

impl ConsumerGroup {
    /// True if nobody in it speaks the consumer protocol.
    pub(in crate::groups) fn is_classic(&self) -> bool {
        self.members.values().all(|member| member.profile.classic.is_some())
    }

    /// Everybody keeps what it has until it joins again. `None` if somebody does not speak as consumers do.
    pub(in crate::groups) fn from_moving(
        moving: Moving,
        around: &Around<'_>,
    ) -> Option<ConsumerGroup> {
        let epoch = moving.generation;
        let mut group = ConsumerGroup {
            value: GroupValue { epoch, topics_hash: 0 },
            target: TargetEpoch { epoch, made_ms: 0 },
            ..ConsumerGroup::default()
        };
        for (id, moving) in moving.members {
            group.members.insert(id, member(moving, epoch, around)?);
        }
        Some(group)
    }

    pub(in crate::groups) fn moving(&self, around: &Around<'_>) -> Moving {
        let members = self.members.iter().filter_map(|(id, member)| {
            let profile = &member.profile;
            let classic = profile.classic.as_ref()?;
            let moving = MovingMember {
                instance: profile.instance.clone(),
                client_id: profile.client_id.clone(),
                client_host: profile.client_host.clone(),
                rebalance_timeout_ms: profile.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                protocols: classic.protocols.clone(),
                assignment: write_assignment(&member.target, classic, around),
            };
            Some((id.clone(), moving))
        });
        // The one that most of them know: who names it is told to join again, and keeps its partitions until then.
        let epochs = self.members.values().map(|member| member.current.epoch);
        Moving { generation: epochs.max().unwrap_or_default().max(0), members: members.collect() }
    }
}

fn member(moving: MovingMember, epoch: i32, around: &Around<'_>) -> Option<Member> {
    let classic = ClassicMember {
        session_timeout_ms: moving.session_timeout_ms,
        protocols: moving.protocols,
    };
    let subscription = classic.subscription()?;
    let mut target = Parts::new();
    // It is empty until the first rebalance is complete.
    if !moving.assignment.is_empty() {
        let assignment: ConsumerProtocolAssignment = read(&moving.assignment)?;
        // An assignor of the application has written this, and the consumer protocol has no place for it.
        if assignment.user_data.is_some_and(|data| !data.is_empty()) {
            return None;
        }
        for topic in assignment.assigned_partitions {
            if let Some((id, _)) = (around.topic)(&topic.topic) {
                target.entry(id).or_default().extend(topic.partitions);
            }
        }
    }
    let assigned = target.iter().map(|(topic, partitions)| {
        (*topic, partitions.iter().map(|partition| (*partition, epoch)).collect())
    });
    let current = Current {
        epoch,
        previous_epoch: epoch,
        state: State::Stable,
        assigned: assigned.collect(),
        revoking: Held::new(),
    };
    let own = super::super::own;
    let session_due_ms = around.now.steady_ms + i64::from(classic.session_timeout_ms);
    let profile = Profile {
        instance: moving.instance,
        rack: subscription.rack_id.as_ref().map(own),
        client_id: moving.client_id,
        client_host: moving.client_host,
        topics: subscription.topics.iter().map(own).collect(),
        rebalance_timeout_ms: moving.rebalance_timeout_ms,
        classic: Some(classic),
        ..Profile::default()
    };
    Some(Member { profile, current, target, session_due_ms, ..Member::default() })
}
