//! Requests of the members of share groups, and of administrators for them. A group notes in its own log which partitions have a state, before
//! and after it asks their share coordinators. So no crash leaves a state behind that nobody knows of.

#![forbid(unsafe_code)]

use super::Turn;
use crate::groups::share::{Around, Parts, ShareGroup};
use crate::groups::table::{Group, Members};
use crate::groups::{Code, Refusal, own};
use crate::shares::{Key, Order, Progress, States};
use crate::topics::Topic;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareGroupMemberMetadataValue,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What share coordinators have answered for each partition.
type Answers = Vec<(Key, Result<Progress, Code>)>;

/// A group for tasks that go on in a later turn.
#[derive(Clone)]
struct Later {
    id: StrBytes,
    coordinator: Arc<crate::groups::Coordinator>,
    states: Arc<States>,
}

impl Later {
    fn key(&self, topic: Uuid, number: i32) -> Key {
        Key { group: self.id.clone(), topic, number }
    }

    fn change<T: Send + 'static>(
        self,
        task: impl FnOnce(&mut ShareGroup) -> T + Send + 'static,
        done: impl FnOnce(Result<T, Refusal>) + Send + 'static,
    ) {
        self.coordinator.run(move |turn| match turn {
            Ok(turn) => turn.change_share(&self.id, |group, _| Ok(task(group)), done),
            Err(code) => done(Err(code.into())),
        });
    }

    /// Gives partitions a new state, and notes those that have one then. `known` are the answers for partitions that need none.
    fn initialize(
        self,
        starts: Vec<(Key, i64)>,
        state_epoch: i32,
        mut known: Answers,
        done: impl FnOnce(Result<Answers, Refusal>) + Send + 'static,
    ) {
        let all = starts
            .into_iter()
            .map(|(key, start)| (key, Progress { state_epoch, start, ..Progress::default() }));
        Arc::clone(&self.states).ask_all(Order::Initialize, all.collect(), move |answers| {
            known.extend(answers);
            let note = |group: &mut ShareGroup| {
                known
                    .iter()
                    .filter(|(_, told)| told.is_ok())
                    .for_each(|(key, _)| group.finish(&key.topic, key.number));
                known
            };
            self.change(note, done);
        });
    }

    /// Gives a state to the partitions that have none. One that has begun keeps its place, also if the group's own note of it was lost.
    fn initialize_new(self, due: Vec<(Uuid, i32, i64)>, state_epoch: i32) {
        let mut starts: BTreeMap<Key, i64> = due
            .into_iter()
            .map(|(topic, number, start)| (self.key(topic, number), start))
            .collect();
        let all = starts.keys().map(|key| (key.clone(), Progress::default())).collect();
        Arc::clone(&self.states).ask_all(Order::Summary, all, move |mut known| {
            let new = known.extract_if(.., |(_, told)| {
                told.as_ref().is_ok_and(|told| told.start < 0 && told.state_epoch <= 0)
            });
            let new = new.filter_map(|(key, _)| starts.remove_entry(&key)).collect();
            self.initialize(new, state_epoch, known, drop);
        });
    }
}

fn must_be_empty(group: &ShareGroup) -> Result<(), Refusal> {
    group.is_empty().then_some(()).ok_or_else(|| Refusal {
        code: Code::NonEmptyGroup,
        message: "The group is not empty.".to_owned(),
    })
}

impl Turn<'_> {
    fn later(&self, id: &StrBytes, states: &Arc<States>) -> Later {
        Later { id: own(id), coordinator: Arc::clone(self.part), states: Arc::clone(states) }
    }

    /// Tools print these messages, so they are Kafka's.
    fn share(&mut self, id: &StrBytes) -> Result<&mut ShareGroup, Refusal> {
        let missing = |why: &str| Refusal {
            code: Code::GroupIdNotFound,
            message: format!("Group {} {why}.", id.as_str()),
        };
        self.group(id)
            .ok_or_else(|| missing("not found"))?
            .share()
            .ok_or_else(|| missing("is not a share group"))
    }

    pub(crate) fn is_share_group(&mut self, id: &StrBytes) -> bool {
        self.group(id).and_then(Group::share).is_some()
    }

    fn make_share(&mut self, id: &StrBytes) {
        let new = || Group { members: Members::Share(Box::default()), ..Group::default() };
        self.state.table.groups.entry(id.clone()).or_insert_with(new);
    }

    /// Runs a task on a share group. `done` gets its result when its changes are committed.
    fn change_share<T: Send + 'static>(
        &mut self,
        id: &StrBytes,
        task: impl FnOnce(&mut ShareGroup, &Around<'_>) -> Result<T, Refusal>,
        done: impl FnOnce(Result<T, Refusal>) + Send + 'static,
    ) {
        let context = self.context;
        let (rules, members_max) = (
            context.group_settings.queue(&context.options, id),
            context.options.shares.members_max,
        );
        let around =
            Around { now_ms: self.now().steady_ms, rules, members_max, topics: &context.topics };
        match self.share(id).and_then(|group| Ok((task(group, &around)?, group.take_changes()))) {
            Ok((result, changes)) => self.store_changes(id, changes, |stored| {
                done(stored.map(|()| result).map_err(Refusal::from))
            }),
            Err(refusal) => done(Err(refusal)),
        }
    }

    /// Runs a task that nobody waits for. False if the group is no share group.
    pub(super) fn tend_share(
        &mut self,
        id: &StrBytes,
        task: fn(&mut ShareGroup, &Around<'_>),
    ) -> bool {
        let is_one = self.is_share_group(id);
        if is_one {
            let task = |group: &mut ShareGroup, around: &Around<'_>| {
                task(group, around);
                Ok(())
            };
            self.change_share(id, task, drop);
        }
        is_one
    }

    /// A member joins, leaves, or tells that it is there. `profile` has its client id and its host.
    pub(crate) fn share_heartbeat(
        &mut self,
        states: &Arc<States>,
        request: &ShareGroupHeartbeatRequest,
        profile: ShareGroupMemberMetadataValue,
        done: impl FnOnce(Result<ShareGroupHeartbeatResponse, Refusal>) + Send + 'static,
    ) {
        let later = self.later(&request.group_id, states);
        if request.member_epoch == 0 {
            self.make_share(&later.id);
        }
        let beat = |group: &mut ShareGroup, around: &Around<'_>| {
            Ok((
                group.heartbeat(request, profile, around)?,
                group.take_due(around.now_ms),
                group.epoch(),
            ))
        };
        self.change_share(&later.id.clone(), beat, |beaten| {
            done(beaten.map(|(response, due, epoch)| {
                if !due.is_empty() {
                    later.initialize_new(due, epoch);
                }
                response
            }));
        });
    }

    pub(crate) fn describe_share(&mut self, id: &StrBytes) -> Result<DescribedGroup, Refusal> {
        let context = self.context;
        Ok(self.share(id)?.describe(id, &context.topics))
    }

    /// The partitions for which a group has offsets.
    pub(crate) fn share_partitions(&mut self, id: &StrBytes) -> Parts {
        self.share(id).map(|group| group.initialized().clone()).unwrap_or_default()
    }

    /// Has a group without members begin anew at these offsets. A missing group is made.
    pub(crate) fn reset_share(
        &mut self,
        states: &Arc<States>,
        id: &StrBytes,
        starts: &[(Arc<Topic>, i32, i64)],
        done: impl FnOnce(Result<Answers, Refusal>) + Send + 'static,
    ) {
        let later = self.later(id, states);
        self.make_share(&later.id);
        let begin = |group: &mut ShareGroup, around: &Around<'_>| {
            must_be_empty(group)?;
            starts
                .iter()
                .for_each(|(topic, number, _)| group.begin(topic.id, &topic.name, *number));
            // No heartbeat asks for them meanwhile.
            group.take_due(around.now_ms);
            group.next_epoch();
            Ok(group.epoch())
        };
        let starts = starts
            .iter()
            .map(|(topic, number, start)| (later.key(topic.id, *number), *start))
            .collect();
        self.change_share(&later.id.clone(), begin, |begun| match begun {
            Ok(epoch) => later.initialize(starts, epoch, Vec::new(), done),
            Err(refusal) => done(Err(refusal)),
        });
    }

    /// Deletes the offsets of a group without members in some topics. `done` gets a result for each topic that had offsets.
    pub(crate) fn delete_share_offsets(
        &mut self,
        states: &Arc<States>,
        id: &StrBytes,
        is_meant: impl Fn(&Uuid, &str) -> bool,
        done: impl FnOnce(Result<BTreeMap<Uuid, Result<(), Code>>, Refusal>) + Send + 'static,
    ) {
        let (later, topics) = (self.later(id, states), Arc::clone(&self.context.topics));
        let begin = |group: &mut ShareGroup, _: &Around<'_>| {
            must_be_empty(group).map(|()| group.begin_deleting(is_meant))
        };
        self.change_share(&later.id.clone(), begin, move |begun| {
            let ids = match begun {
                Ok(ids) => ids,
                Err(refusal) => return done(Err(refusal)),
            };
            let places = ids
                .iter()
                .filter_map(|id| topics.by_id(id))
                .flat_map(|topic| (0..topic.count()).map(move |number| (topic.id, number)));
            let all =
                places.map(|(id, number)| (later.key(id, number), Progress::default())).collect();
            Arc::clone(&later.states).ask_all(Order::Delete, all, move |answers| {
                let mut results: BTreeMap<_, _> = ids.into_iter().map(|id| (id, Ok(()))).collect();
                results.extend(
                    answers
                        .into_iter()
                        .filter_map(|(key, told)| Some((key.topic, Err(told.err()?)))),
                );
                let note = |group: &mut ShareGroup| {
                    results
                        .iter()
                        .filter(|(_, result)| result.is_ok())
                        .for_each(|(id, _)| group.forget(id));
                    results
                };
                later.change(note, done);
            });
        });
    }

    /// Deletes a share group without members, after its offsets.
    pub(crate) fn delete_share(
        &mut self,
        states: &Arc<States>,
        id: &StrBytes,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let later = self.later(id, states);
        self.delete_share_offsets(
            states,
            id,
            |_, _| true,
            move |deleted| {
                let deleted: Result<(), Code> = deleted
                    .map_err(|refusal| refusal.code)
                    .and_then(|all| all.into_values().collect());
                later.coordinator.run(move |turn| match deleted.and(turn) {
                    Ok(turn) => turn.delete(&later.id, done),
                    Err(code) => done(Err(code)),
                });
            },
        );
    }
}
