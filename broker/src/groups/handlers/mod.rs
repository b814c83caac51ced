//! The requests and timers of the groups of one partition of `__consumer_offsets` (Kafka's `GroupCoordinatorShard`).
//!
//! | file | what |
//! |---|---|
//! | `mod.rs` | answers that wait, members that have expired, and what the log gets |
//! | `classic.rs` | requests of members of the classic protocol, and of administrators |
//! | `consumer.rs` | those of the consumer protocol |
//! | `streams.rs` | those of applications of Kafka Streams |
//! | `share.rs` | those of share groups |
//! | `classic_in_consumer.rs` | requests of the classic protocol for groups of the consumer protocol |
//! | `migration.rs` | groups that go over to the other protocol |
//! | `commits.rs` | offsets |

#![forbid(unsafe_code)]

mod classic;
mod classic_in_consumer;
mod commits;
mod consumer;
mod migration;
mod share;
mod streams;
#[cfg(test)]
mod tests;

pub(crate) use commits::{NewOffset, Prepared, Stale};
pub(crate) use consumer::Sender;
pub(super) use migration::{MigratingGroup, MigratingMember};

use super::classic::{ClassicGroup, Limits, Outcome, Ticket};
use super::load::load;
use super::records::group_key;
use super::responses;
use super::share::ShareGroup;
use super::table::{Group, Members, Table};
use crate::collections::HashMap;
use crate::context::Context;
use crate::coordinator::{self, Change, CoordinatorShard, WriteOutcome};
use crate::net::Responder;
use loglane::Partition;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use std::collections::BTreeSet;

/// The groups of a partition, and the answers that wait for them.
#[derive(Default)]
pub(crate) struct GroupCoordinatorShard {
    pub(super) table: Table,
    /// How many changes of a group are not committed yet. Those of the classic protocol do not count.
    pub(super) unsettled: HashMap<StrBytes, usize>,
    waiting: HashMap<Ticket, Responder>,
    next_ticket: Ticket,
    /// Groups by the time when one of their members expires, on the steady clock.
    due: BTreeSet<(i64, StrBytes)>,
    due_of: HashMap<StrBytes, i64>,
}

pub(crate) type ShardContext<'a> = coordinator::ShardContext<'a, GroupCoordinatorShard>;

impl CoordinatorShard for GroupCoordinatorShard {
    type With = ();

    fn load(context: &Context, partition: &Partition) -> Result<GroupCoordinatorShard, Code> {
        let table = load(partition, context.now())?;
        Ok(GroupCoordinatorShard { table, ..GroupCoordinatorShard::default() })
    }

    /// From now on, members have to send heartbeats.
    fn on_loaded(shard: &mut ShardContext<'_>) {
        let groups: Vec<_> = shard.state.table.groups.keys().cloned().collect();
        for id in groups {
            shard.expect_members(&id);
            shard.watch(&id);
        }
    }

    /// Answers all clients that wait, so that they look for the next coordinator.
    fn on_unloaded(shard: &mut ShardContext<'_>) {
        for mut group in std::mem::take(&mut shard.state.table).groups.into_values() {
            shard.interrupt(&mut group.members, Code::NotCoordinator);
        }
    }

    /// Looks at the groups of which a member may have expired.
    fn on_timer(shard: &mut ShardContext<'_>) {
        let (now, limits) = (shard.now(), shard.limits());
        while let Some((due_ms, id)) = shard.state.due.first().cloned() {
            if due_ms > now.steady_ms {
                break;
            }
            shard.state.due.remove(&(due_ms, id.clone()));
            shard.state.due_of.remove(&id);
            if shard.tick_consumers(&id)
                || shard.tick_streams(&id)
                || shard.update_share(&id, ShareGroup::tick)
            {
                continue;
            }
            if let Some(group) = shard.classic(&id) {
                let outcome = group.tick(now, &limits);
                shard.deliver(&id, outcome);
                shard.state.table.drop_unused(&id);
            }
        }
        shard.expect_next();
    }
}

impl ShardContext<'_> {
    pub(super) fn limits(&self) -> Limits {
        let options = &self.context.options;
        let delay_ms = options.group_initial_rebalance_delay.as_millis();
        Limits {
            initial_delay_ms: i64::try_from(delay_ms).unwrap_or(i64::MAX / 4),
            members_max: options.group_members_max,
        }
    }

    pub(super) fn group(&mut self, id: &StrBytes) -> Option<&mut Group> {
        self.state.table.groups.get_mut(id)
    }

    /// The group, if it speaks the classic protocol.
    pub(super) fn classic(&mut self, id: &StrBytes) -> Option<&mut ClassicGroup> {
        self.group(id)?.classic()
    }

    /// Starts the sessions of the members of a group that was just read from its records.
    pub(super) fn expect_members(&mut self, id: &StrBytes) {
        self.expect_consumers(id);
        self.expect_streams(id);
        self.update_share(id, ShareGroup::expect_members);
    }

    /// The record of a group of the classic protocol as it is now. The caller appends it.
    fn classic_to_store(&mut self, id: &StrBytes) -> Option<Change> {
        let group = self.group(id)?;
        let stored = group.classic()?.to_stored();
        group.is_stored = true;
        Some((group_key(id.clone()), Some(stored.write())))
    }

    /// Fails the requests that wait in a group that has ended or has another protocol now.
    pub(super) fn interrupt(&mut self, members: &mut Members, code: Code) {
        if let Members::Classic(group) = members {
            self.send(group.interrupt(code, self.now()));
        }
    }

    /// Keeps an answer until its group gives it back.
    pub(super) fn keep(&mut self, answer: Responder) -> Ticket {
        let ticket = self.state.next_ticket;
        self.state.next_ticket += 1;
        self.state.waiting.insert(ticket, answer);
        ticket
    }

    /// Sends the answers of a group. If the group has changed, it is stored first.
    pub(super) fn deliver(&mut self, id: &StrBytes, outcome: Outcome) {
        self.watch(id);
        if !outcome.to_store {
            return self.send(outcome);
        }
        let Some(change) = self.classic_to_store(id) else { return self.send(outcome) };
        let id = id.clone();
        let settle = move |shard: &mut ShardContext<'_>, outcome| {
            let (now, limits) = (shard.now(), shard.limits());
            if let Some(group) = shard.classic(&id).filter(|_| outcome == WriteOutcome::RolledBack)
            {
                let outcome = group.not_stored(now, &limits);
                // The group is stored after the next rebalance. If it were stored at once, that could fail again and again.
                shard.send(outcome);
                shard.watch(&id);
            }
        };
        self.store_or_postpone(&[change], settle, move |shard, stored| match stored {
            Ok(()) => shard.send(outcome),
            Err(code) => shard.send(responses::failed(outcome, code)),
        });
    }

    pub(super) fn send(&mut self, outcome: Outcome) {
        for (ticket, response) in outcome.joined {
            if let Some(answer) = self.state.waiting.remove(&ticket) {
                responses::join(answer, response);
            }
        }
        for (ticket, response) in outcome.synced {
            if let Some(answer) = self.state.waiting.remove(&ticket) {
                responses::sync(answer, response);
            }
        }
    }

    /// Notes when a member of a group expires, and sets the timer.
    pub(super) fn watch(&mut self, id: &StrBytes) {
        let due_ms = self.group(id).and_then(|group| group.next_due_ms());
        let state = &mut *self.state;
        let known = match due_ms {
            Some(due_ms) => state.due_of.insert(id.clone(), due_ms),
            None => state.due_of.remove(id),
        };
        if known != due_ms {
            if let Some(known) = known {
                state.due.remove(&(known, id.clone()));
            }
            if let Some(due_ms) = due_ms {
                state.due.insert((due_ms, id.clone()));
            }
        }
        self.expect_next();
    }

    /// Sets the timer to the time when the next member expires.
    fn expect_next(&mut self) {
        if let Some(due_ms) = self.state.due.first().map(|(due_ms, _)| *due_ms) {
            self.set_timer(due_ms);
        }
    }
}
