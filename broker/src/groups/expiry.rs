//! Expires committed offsets, and then the groups that had them (Kafka's `OffsetMetadataManager`).
//!
//! What is deleted here is the position of a group, so this waits rather too long than not long enough: what was used since the start of the broker
//! is as old as the steady clock says, and dates count only for what is older, and not while the clock is being set.

#![forbid(unsafe_code)]

use super::Groups;
use super::classic::GroupState;
use super::handlers::ShardContext;
use super::offsets::StoredOffset;
use super::table::{Group, Members};
use crate::clock::Now;
use loglane::io::DateWatch;
use loglane_protocol::StrBytes;
use std::sync::Arc;

/// Looks for them after a while, and then again and again.
pub(super) fn schedule(groups: &Arc<Groups>, watch: DateWatch) {
    let (next, context) = (Arc::downgrade(groups), &groups.context);
    context.timers.run_in(context.options.offsets_check_interval, move || {
        let Some(groups) = next.upgrade() else { return };
        expire_offsets(&groups, &watch);
        schedule(&groups, watch);
    });
}

/// Deletes what is too old.
fn expire_offsets(groups: &Groups, watch: &DateWatch) {
    if watch.was_set(&*groups.context.clock) {
        return tracing::info!(
            "the clock was set: offsets of groups expire from the next check on"
        );
    }
    let expire = |shard: Result<&mut ShardContext<'_>, _>| {
        if let Ok(shard) = shard {
            shard.expire();
        }
    };
    groups.run_all(expire, drop);
}

impl ShardContext<'_> {
    fn expire(&mut self) {
        let now = self.now();
        let retention_ms = self.context.options.offsets_retention.as_millis();
        let retention_ms = i64::try_from(retention_ms).unwrap_or(i64::MAX);
        let mut expired = Vec::new();
        // Share groups have their offsets elsewhere, and stay until somebody deletes them.
        let groups = self.state.table.groups.iter();
        for (id, group) in groups.filter(|(_, group)| !matches!(group.members, Members::Share(_))) {
            let is_expired =
                |topic: &_, stored: &_| is_expired(group, topic, stored, now, retention_ms);
            let offsets = group.offsets.expired(is_expired);
            let is_unused = group.is_empty() && offsets.len() == group.offsets.partitions().len();
            if is_unused || !offsets.is_empty() {
                expired.push((id.clone(), offsets, is_unused));
            }
        }
        for (id, offsets, is_unused) in expired {
            if !offsets.is_empty() {
                tracing::info!(group = %id, offsets = offsets.len(), "offsets of a group have expired");
            }
            self.write_tombstones(&id, offsets, is_unused, drop);
        }
    }

    /// Forgets the offsets of a topic that is deleted.
    pub(super) fn forget_topic(&mut self, topic: &StrBytes) {
        let groups = self.state.table.groups.iter();
        // A member learns of the deletion when its replicas are gone. Offsets of a new topic with this name may be here by then.
        let new_id = self.context.topics.by_name(topic).map(|topic| topic.id);
        let with_topic = groups.map(|(id, group)| {
            let mut offsets = group.offsets.partitions_of(topic);
            offsets.retain(|(_, number)| match group.offsets.get(topic, *number, false) {
                super::OffsetLookup::Offset(offset) => Some(offset.topic_id) != new_id,
                _ => true,
            });
            (id, offsets)
        });
        let with_topic = with_topic.filter(|(_, offsets)| !offsets.is_empty());
        let with_topic: Vec<_> = with_topic.map(|(id, offsets)| (id.clone(), offsets)).collect();
        for (id, offsets) in with_topic {
            self.write_tombstones(&id, offsets, false, drop);
        }
    }
}

/// Whether an offset is older than it may get.
fn is_expired(
    group: &Group,
    topic: &StrBytes,
    stored: &StoredOffset,
    now: Now,
    retention_ms: i64,
) -> bool {
    let age_ms = stored.committed.age_ms(now);
    // An old client has said how long it is to be kept.
    let own_ms = stored.offset.expires_ms.map(|at_ms| at_ms - stored.offset.committed_ms);
    let is_old = age_ms >= own_ms.unwrap_or(retention_ms);
    let Members::Classic(group) = &group.members else {
        return is_old && !group.is_subscribed_to(topic);
    };
    match group.protocol_type() {
        // It only keeps offsets, for a client that assigns partitions to itself.
        None => is_old,
        // Until it was empty, its members used them.
        Some(_) if group.state() == GroupState::Empty => {
            let is_long_empty = group.since().is_none_or(|since| since.age_ms(now) >= retention_ms);
            is_old && (own_ms.is_some() || is_long_empty)
        }
        // While there are members, only what they do not read grows old.
        Some(_) => {
            let reads_others = group.state() == GroupState::Stable
                && group.is_of_consumers()
                && group.knows_topics()
                && !group.is_subscribed_to(topic);
            is_old && reads_others
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Committed, OffsetLookup};
    use super::*;
    use crate::clock::TestClock;
    use crate::{Options, Server};
    use loglane::Uuid;
    use loglane_protocol::ResponseError as Code;
    use std::path::Path;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);
    const MINUTES: Duration = Duration::from_secs(11 * 60);
    const DAY_MS: i64 = 24 * 60 * 60 * 1000;

    /// A broker with a clock of its own, on which a client that is in no group commits offsets.
    struct World {
        server: Server,
        watch: DateWatch,
    }

    impl World {
        fn start(dir: &Path, clock: &Arc<TestClock>) -> World {
            let mut options = Options::new(dir);
            options.listen.set_port(0);
            options.offsets_partitions = 1;
            options.clock = Some(Arc::clone(clock) as _);
            let server = Server::start(options).unwrap();
            let watch = DateWatch::new(&*server.broker().clock);
            World { server, watch }
        }

        /// Does something with a group, and gives what comes of it.
        fn run<T: Send + 'static>(
            &self,
            group: &str,
            task: impl FnOnce(&mut ShardContext<'_>, StrBytes) -> T + Send + 'static,
        ) -> T {
            let (sender, done) = channel();
            let id = StrBytes::from_string(group.to_owned());
            self.server.broker().groups.run(group, move |shard| {
                sender.send(task(shard.unwrap(), id)).unwrap();
            });
            done.recv().unwrap()
        }

        fn commit(&self, group: &str, offset: i64) {
            let (sender, done) = channel();
            let committed_ms = self.server.broker().now_ms();
            self.run(group, move |shard, id| {
                let (metadata, topic_id) = (StrBytes::new(), Uuid::nil());
                let (leader_epoch, expires_ms) = (-1, None);
                let offset = Committed {
                    offset,
                    leader_epoch,
                    metadata,
                    committed_ms,
                    expires_ms,
                    topic_id,
                };
                shard.commit(&id, vec![("t".into(), 0, offset)], move |stored| {
                    sender.send(stored).unwrap();
                });
            });
            assert_eq!(done.recv().unwrap(), Ok::<(), Code>(()));
        }

        /// Looks for what has expired, as the timer does, and gives what the group has afterwards.
        fn after_a_look(&self, group: &str) -> Option<i64> {
            expire_offsets(&self.server.broker().groups, &self.watch);
            // Tombstones take effect when they are on disk.
            let (sender, done) = channel();
            self.run(group, move |shard, _| shard.after_all(move |_, _| sender.send(()).unwrap()));
            done.recv().unwrap();
            self.run(group, |shard, id| match shard.offset(&id, &"t".into(), 0, false) {
                OffsetLookup::Offset(committed) => Some(committed.offset),
                OffsetLookup::Unstable | OffsetLookup::Nothing => None,
            })
        }
    }

    #[test]
    fn offsets_expire_after_their_time_and_not_because_the_clock_was_set() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), TestClock::new());
        let world = World::start(dir.path(), &clock);
        world.commit("g", 7);
        // The machine sleeps, or its clock was wrong until now.
        clock.set_date(30 * DAY_MS);
        for _ in 0..3 {
            clock.pass(MINUTES);
            assert_eq!(world.after_a_look("g"), Some(7));
        }
        clock.pass(6 * DAY);
        assert_eq!(world.after_a_look("g"), Some(7));
        clock.pass(DAY);
        assert_eq!(world.after_a_look("g"), None);
        world.server.stop().unwrap();
    }

    #[test]
    fn offsets_of_an_earlier_start_expire_by_their_date_but_not_while_the_clock_is_set() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), TestClock::new());
        let world = World::start(dir.path(), &clock);
        world.commit("g", 7);
        world.server.stop().unwrap();

        let world = World::start(dir.path(), &clock);
        clock.pass(MINUTES);
        assert_eq!(world.after_a_look("g"), Some(7));
        // For a moment the clock is wrong.
        clock.set_date(30 * DAY_MS);
        assert_eq!(world.after_a_look("g"), Some(7));
        clock.set_date(-30 * DAY_MS);
        for _ in 0..2 {
            clock.pass(MINUTES);
            assert_eq!(world.after_a_look("g"), Some(7));
        }
        world.server.stop().unwrap();

        clock.set_date(8 * DAY_MS);
        let world = World::start(dir.path(), &clock);
        assert_eq!(world.after_a_look("g"), None, "the broker was off for a week");
        world.server.stop().unwrap();
    }
}
