//! Requests for share groups (Kafka's `GroupCoordinatorService`). A group records which share partitions have a state, before and after it asks their
//! share coordinators. So no crash leaves a state behind that nobody knows of.

#![forbid(unsafe_code)]

use super::ShardContext;
use crate::groups::share::{Assignment, GroupContext, ShareGroup};
use crate::groups::table::{Group, Members};
use crate::groups::{Code, Refusal, own};
use crate::shares::{Answers, Persister, PersisterApi, SharePartitionKey, ShareState};
use crate::topics::Topic;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::share_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareGroupMemberMetadataValue,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A group, for work that goes on in a later task.
#[derive(Clone)]
struct ShareGroupHandle {
    id: StrBytes,
    coordinator: Arc<crate::groups::Coordinator>,
    persister: Arc<Persister>,
}

impl ShareGroupHandle {
    fn key(&self, topic: Uuid, partition: i32) -> SharePartitionKey {
        SharePartitionKey { group: self.id.clone(), topic, partition }
    }

    fn change<T: Send + 'static>(
        self,
        task: impl FnOnce(&mut ShareGroup) -> T + Send + 'static,
        done: impl FnOnce(Result<T, Refusal>) + Send + 'static,
    ) {
        self.coordinator.run(move |shard| match shard {
            Ok(shard) => shard.change_share(&self.id, |group, _| Ok(task(group)), done),
            Err(code) => done(Err(code.into())),
        });
    }

    /// Gives partitions a new state, and notes those that have one then. `known` are the answers for partitions that need none.
    fn initialize(
        self,
        starts: Vec<(SharePartitionKey, i64)>,
        state_epoch: i32,
        known: Answers,
        done: impl FnOnce(Result<Answers, Refusal>) + Send + 'static,
    ) {
        let all = starts
            .into_iter()
            .map(|(key, start)| (key, ShareState { state_epoch, start, ..ShareState::default() }));
        let persister = Arc::clone(&self.persister);
        persister.ask_all(PersisterApi::Initialize, all.collect(), known, move |known| {
            let note = |group: &mut ShareGroup| {
                let initialized = known.iter().filter(|(_, outcome)| outcome.is_ok());
                initialized.for_each(|(key, _)| group.finish(&key.topic, key.partition));
                known
            };
            self.change(note, done);
        });
    }

    /// Gives a state to the partitions that have none. One that has begun keeps its place, also if the group's own note of it was lost.
    fn initialize_new(self, due: Vec<(Uuid, i32, i64)>, state_epoch: i32) {
        let mut starts: BTreeMap<SharePartitionKey, i64> = due
            .into_iter()
            .map(|(topic, partition, start)| (self.key(topic, partition), start))
            .collect();
        let all = starts.keys().map(|key| (key.clone(), ShareState::default())).collect();
        Arc::clone(&self.persister).ask_all(
            PersisterApi::Summary,
            all,
            vec![],
            move |mut known| {
                let new = known.extract_if(.., |(_, outcome)| {
                    outcome
                        .as_ref()
                        .is_ok_and(|outcome| outcome.start < 0 && outcome.state_epoch <= 0)
                });
                let new = new.filter_map(|(key, _)| starts.remove_entry(&key)).collect();
                self.initialize(new, state_epoch, known, drop);
            },
        );
    }
}

fn must_be_empty(group: &ShareGroup) -> Result<(), Refusal> {
    group
        .is_empty()
        .then_some(())
        .ok_or_else(|| Refusal::new(Code::NonEmptyGroup, "The group is not empty."))
}

impl ShardContext<'_> {
    fn later(&self, id: &StrBytes, persister: &Arc<Persister>) -> ShareGroupHandle {
        ShareGroupHandle {
            id: own(id),
            coordinator: Arc::clone(self.partition),
            persister: Arc::clone(persister),
        }
    }

    /// Tools print these messages, so they are Kafka's.
    fn share(&mut self, id: &StrBytes) -> Result<&mut ShareGroup, Refusal> {
        let missing = |why: &str| {
            Refusal::new(Code::GroupIdNotFound, format!("Group {} {why}.", id.as_str()))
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
        task: impl FnOnce(&mut ShareGroup, &GroupContext<'_>) -> Result<T, Refusal>,
        done: impl FnOnce(Result<T, Refusal>) + Send + 'static,
    ) {
        let context = self.context;
        let (rules, members_max) = (
            context.group_settings.queue(&context.options, id),
            context.options.shares.members_max,
        );
        let context = GroupContext {
            now_ms: self.now().steady_ms,
            rules,
            members_max,
            topics: &context.topics,
        };
        match self.share(id).and_then(|group| Ok((task(group, &context)?, group.take_changes()))) {
            Ok((result, changes)) => self.store_changes(id, changes, |stored| {
                done(stored.map(|()| result).map_err(Refusal::from))
            }),
            Err(refusal) => done(Err(refusal)),
        }
    }

    /// Runs a task that nobody waits for. False if the group is no share group.
    pub(super) fn update_share(
        &mut self,
        id: &StrBytes,
        task: fn(&mut ShareGroup, &GroupContext<'_>),
    ) -> bool {
        let is_one = self.is_share_group(id);
        if is_one {
            let task = |group: &mut ShareGroup, context: &GroupContext<'_>| {
                task(group, context);
                Ok(())
            };
            self.change_share(id, task, drop);
        }
        is_one
    }

    /// A member joins, leaves, or renews its session. `metadata` has its client id and its host.
    pub(crate) fn share_heartbeat(
        &mut self,
        persister: &Arc<Persister>,
        request: &ShareGroupHeartbeatRequest,
        metadata: ShareGroupMemberMetadataValue,
        done: impl FnOnce(Result<ShareGroupHeartbeatResponse, Refusal>) + Send + 'static,
    ) {
        let later = self.later(&request.group_id, persister);
        if request.member_epoch == 0 {
            self.make_share(&later.id);
        }
        let heartbeat = |group: &mut ShareGroup, context: &GroupContext<'_>| {
            Ok((
                group.heartbeat(request, metadata, context)?,
                group.take_due(context.now_ms),
                group.epoch(),
            ))
        };
        self.change_share(&later.id.clone(), heartbeat, |result| {
            done(result.map(|(response, due, epoch)| {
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
    pub(crate) fn share_partitions(&mut self, id: &StrBytes) -> Assignment {
        self.share(id).map(|group| group.initialized().clone()).unwrap_or_default()
    }

    /// Has a group without members begin anew at these offsets. A missing group is made.
    pub(crate) fn reset_share(
        &mut self,
        persister: &Arc<Persister>,
        id: &StrBytes,
        starts: &[(Arc<Topic>, i32, i64)],
        done: impl FnOnce(Result<Answers, Refusal>) + Send + 'static,
    ) {
        let later = self.later(id, persister);
        self.make_share(&later.id);
        let begin = |group: &mut ShareGroup, context: &GroupContext<'_>| {
            must_be_empty(group)?;
            starts
                .iter()
                .for_each(|(topic, partition, _)| group.begin(topic.id, &topic.name, *partition));
            // No heartbeat asks for them meanwhile.
            group.take_due(context.now_ms);
            group.next_epoch();
            Ok(group.epoch())
        };
        let starts = starts
            .iter()
            .map(|(topic, partition, start)| (later.key(topic.id, *partition), *start))
            .collect();
        self.change_share(&later.id.clone(), begin, |begun| match begun {
            Ok(epoch) => later.initialize(starts, epoch, Vec::new(), done),
            Err(refusal) => done(Err(refusal)),
        });
    }

    /// Deletes the offsets of a group without members in some topics. `done` gets a result for each topic that had offsets.
    pub(crate) fn delete_share_offsets(
        &mut self,
        persister: &Arc<Persister>,
        id: &StrBytes,
        is_meant: impl Fn(&Uuid, &str) -> bool,
        done: impl FnOnce(Result<BTreeMap<Uuid, Result<(), Code>>, Refusal>) + Send + 'static,
    ) {
        let (later, topics) = (self.later(id, persister), self.context.topics.clone());
        let begin = |group: &mut ShareGroup, _: &GroupContext<'_>| {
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
                .flat_map(|topic| (0..topic.count()).map(move |partition| (topic.id, partition)));
            let all = places
                .map(|(id, partition)| (later.key(id, partition), ShareState::default()))
                .collect();
            Arc::clone(&later.persister).ask_all(
                PersisterApi::Delete,
                all,
                vec![],
                move |answers| {
                    let mut results: BTreeMap<_, _> =
                        ids.into_iter().map(|id| (id, Ok(()))).collect();
                    results.extend(
                        answers
                            .into_iter()
                            .filter_map(|(key, outcome)| Some((key.topic, Err(outcome.err()?)))),
                    );
                    let note = |group: &mut ShareGroup| {
                        results
                            .iter()
                            .filter(|(_, result)| result.is_ok())
                            .for_each(|(id, _)| group.forget(id));
                        results
                    };
                    later.change(note, done);
                },
            );
        });
    }

    /// Deletes a share group without members, after its offsets.
    pub(crate) fn delete_share(
        &mut self,
        persister: &Arc<Persister>,
        id: &StrBytes,
        done: impl FnOnce(Result<(), Code>) + Send + 'static,
    ) {
        let later = self.later(id, persister);
        self.delete_share_offsets(
            persister,
            id,
            |_, _| true,
            move |deleted| {
                let deleted: Result<(), Code> = deleted
                    .map_err(|refusal| refusal.code)
                    .and_then(|all| all.into_values().collect());
                later.coordinator.run(move |shard| match deleted.and(shard) {
                    Ok(shard) => shard.delete(&later.id, done),
                    Err(code) => done(Err(code)),
                });
            },
        );
    }
}
