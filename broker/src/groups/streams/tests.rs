//! A streams group as its members and its log see it.

#![forbid(unsafe_code)]

use super::super::recorded::Recorded;
use super::heartbeat::{Heartbeat, HeartbeatResult};
use super::tasks::Task;
use super::*;
use bytes::Bytes;
use loglane_protocol::messages::StreamsGroupHeartbeatRequest;
use loglane_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, Endpoint, Subtopology, TaskIds, TopicInfo, Topology,
};
use loglane_protocol::messages::streams_group_heartbeat_response::Status as WireStatus;
use std::collections::BTreeSet;

/// A group with its log, its topics and its clients, all of which do as they are told.
struct World {
    group: StreamsGroup,
    log: BTreeMap<RecordKey, Bytes>,
    topics: BTreeMap<String, (Uuid, i32)>,
    version: u64,
    now_ms: i64,
    rules: StreamsRules,
    topology: Topology,
    clients: BTreeMap<&'static str, Client>,
}

/// What a member thinks: its process is the first letter of its name.
#[derive(Default, Debug)]
struct Client {
    epoch: i32,
    tasks: Roles,
    status: Vec<i8>,
}

#[derive(Clone, PartialEq, Default, Debug)]
struct Roles {
    active: BTreeSet<Task>,
    standby: BTreeSet<Task>,
    warmup: BTreeSet<Task>,
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn topic(name: &str, partitions: i32) -> TopicInfo {
    TopicInfo::default().with_name(text(name).into()).with_partitions(partitions)
}

/// Lines are read, written again by words, and counted.
fn word_count() -> Topology {
    let lines = Subtopology::default()
        .with_subtopology_id(text("0"))
        .with_source_topics(vec![text("lines").into()])
        .with_repartition_sink_topics(vec![text("words").into()]);
    let counts = Subtopology::default()
        .with_subtopology_id(text("1"))
        .with_repartition_source_topics(vec![topic("words", 0)])
        .with_state_changelog_topics(vec![topic("counts", 0)]);
    Topology::default().with_subtopologies(vec![lines, counts])
}

impl World {
    fn new(topology: Topology, topics: &[(&str, i32)]) -> World {
        let rules = StreamsRules {
            initial_delay_ms: 0,
            assignment_interval_ms: 0,
            ..StreamsRules::default()
        };
        let mut world = World {
            group: StreamsGroup::default(),
            log: BTreeMap::new(),
            topics: BTreeMap::new(),
            version: 0,
            now_ms: 0,
            rules,
            topology,
            clients: BTreeMap::new(),
        };
        topics.iter().for_each(|(name, count)| world.topic(name, *count));
        world
    }

    fn topic(&mut self, name: &str, count: i32) {
        let id = Uuid::from_u128(self.topics.len() as u128 + 1);
        self.topics.entry(name.to_owned()).or_insert((id, 0)).1 = count;
        self.version += 1;
    }

    fn run<T>(&mut self, task: impl FnOnce(&mut StreamsGroup, &GroupContext<'_>) -> T) -> T {
        let context = GroupContext {
            now: Now { steady_ms: self.now_ms, date_ms: 1_767_225_600_000 + self.now_ms },
            rules: self.rules,
            topics_version: self.version,
            topic: &|name| self.topics.get(name).copied(),
        };
        task(&mut self.group, &context)
    }

    /// What is in the log is the group.
    fn write(&mut self, changes: Changes) {
        for (record, value) in changes {
            match value {
                Some(value) => drop(self.log.insert(record, value)),
                None => drop(self.log.remove(&record)),
            }
        }
        let mut loaded = StreamsGroup::default();
        for (record, value) in &self.log {
            loaded.replay(record.clone(), Some(value)).unwrap();
        }
        assert_eq!(loaded.all(), self.group.all());
    }

    /// Sends a heartbeat, and makes the topics that are missing.
    fn ask(&mut self, request: &StreamsGroupHeartbeatRequest) -> Result<Client, Code> {
        let heartbeat = Heartbeat { request, client_id: text("c"), client_host: text("/h") };
        let before = (self.group.all(), self.log.len());
        let result = self.run(|group, context| group.heartbeat(&heartbeat, context));
        let HeartbeatResult { response, changes, missing } = result.map_err(|refusal| {
            assert_eq!(
                (self.group.all(), self.log.len()),
                before,
                "what is refused changes nothing"
            );
            refusal.code
        })?;
        self.write(changes);
        missing.iter().for_each(|topic| self.topic(&topic.name, topic.num_partitions));
        let tasks = |subtopologies: Option<
            Vec<loglane_protocol::messages::streams_group_heartbeat_response::TaskIds>,
        >| {
            let subtopologies = subtopologies?;
            let tasks = subtopologies.iter().flat_map(|subtopology| {
                subtopology
                    .partitions
                    .iter()
                    .map(|partition| (subtopology.subtopology_id.clone(), *partition))
            });
            Some(tasks.collect())
        };
        let before = self.clients.remove(request.member_id.as_str()).unwrap_or_default();
        let status = response.status.unwrap_or_default();
        Ok(Client {
            epoch: response.member_epoch,
            tasks: Roles {
                active: tasks(response.active_tasks).unwrap_or(before.tasks.active),
                standby: tasks(response.standby_tasks).unwrap_or(before.tasks.standby),
                warmup: tasks(response.warmup_tasks).unwrap_or(before.tasks.warmup),
            },
            status: status.iter().map(|status: &WireStatus| status.status_code).collect(),
        })
    }

    fn joins(&self, id: &'static str) -> StreamsGroupHeartbeatRequest {
        StreamsGroupHeartbeatRequest::default()
            .with_member_id(text(id))
            .with_rebalance_timeout_ms(20_000)
            .with_process_id(Some(text(&id[..1])))
            .with_topology(Some(self.topology.clone()))
            .with_active_tasks(Some(Vec::new()))
            .with_standby_tasks(Some(Vec::new()))
            .with_warmup_tasks(Some(Vec::new()))
    }

    fn join(&mut self, id: &'static str) -> Result<i32, Code> {
        let client = self.ask(&self.joins(id))?;
        let epoch = client.epoch;
        self.clients.insert(id, client);
        Ok(epoch)
    }

    /// The records of a member that leaves, which are not in the log yet.
    fn leave(&mut self, id: &str, instance: Option<&str>, epoch: i32) -> Result<Changes, Refusal> {
        let request = StreamsGroupHeartbeatRequest::default()
            .with_member_id(text(id))
            .with_instance_id(instance.map(text))
            .with_member_epoch(epoch);
        self.run(|group, _| group.leave(&request))
    }

    /// The client says what it has, as it does after each change.
    fn heartbeat(&mut self, id: &'static str) -> Result<i32, Code> {
        let Client { epoch, tasks, .. } = &self.clients[id];
        let [active, standby, warmup] =
            [&tasks.active, &tasks.standby, &tasks.warmup].map(|tasks| {
                let list = tasks.iter().map(|(subtopology, partition)| {
                    TaskIds::default()
                        .with_subtopology_id(subtopology.clone())
                        .with_partitions(vec![*partition])
                });
                Some(list.collect())
            });
        let request = StreamsGroupHeartbeatRequest::default()
            .with_member_id(text(id))
            .with_member_epoch(*epoch)
            .with_active_tasks(active)
            .with_standby_tasks(standby)
            .with_warmup_tasks(warmup);
        let client = self.ask(&request)?;
        let epoch = client.epoch;
        self.clients.insert(id, client);
        let mut active = BTreeSet::new();
        let mut in_process = BTreeSet::new();
        for (id, client) in &self.clients {
            for task in &client.tasks.active {
                assert!(active.insert(task.clone()), "{id} shares {task:?}");
            }
            for task in client.tasks.active.iter().chain(&client.tasks.standby) {
                assert!(in_process.insert((&id[..1], task.clone())), "{id} has {task:?} twice");
            }
        }
        Ok(epoch)
    }

    /// Heartbeats until nothing changes any more: how many active and standby tasks each one has.
    fn settle(&mut self) -> Vec<(usize, usize)> {
        for _ in 0..8 {
            let ids: Vec<_> = self.clients.keys().copied().collect();
            ids.into_iter().for_each(|id| assert!(self.heartbeat(id).is_ok()));
        }
        let clients = self.clients.values();
        clients.map(|client| (client.tasks.active.len(), client.tasks.standby.len())).collect()
    }

    fn tick(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
        let changes = self.run(StreamsGroup::tick);
        self.write(changes);
    }
}

#[test]
fn an_application_gets_its_topics_and_then_its_tasks() {
    let mut world = World::new(word_count(), &[("lines", 3)]);
    world.rules.initial_delay_ms = 3_000;
    assert_eq!(world.join("a"), Ok(1));
    assert_eq!(world.clients["a"].status, [5, 3], "assignment delayed, internal topics missing");
    assert_eq!(world.topics["words"].1, 3);
    assert_eq!(world.topics["counts"].1, 3);
    world.join("b").unwrap();
    assert_eq!(world.settle(), [(0, 0), (0, 0)]);
    assert_eq!(world.group.next_due_ms(), Some(3_000));
    world.tick(3_000);
    assert_eq!(world.settle(), [(3, 0), (3, 0)]);
    assert_eq!((world.group.state(), &world.clients["a"].status), ("Stable", &vec![]));
}

#[test]
fn tasks_are_given_back_before_another_member_gets_them() {
    let mut world = World::new(word_count(), &[("lines", 4)]);
    world.join("a").unwrap();
    assert_eq!(world.settle(), [(8, 0)]);
    let epoch = world.join("b").unwrap();
    assert!(world.clients["b"].tasks.active.is_empty());
    assert_eq!(world.group.state(), "Reconciling");
    // It is told to give back, and stays in its epoch until it has.
    assert_eq!(world.heartbeat("a"), Ok(epoch - 1));
    assert_eq!(world.settle(), [(4, 0), (4, 0)]);
    world.rules.standbys = 1;
    assert_eq!(world.settle(), [(4, 2), (4, 2)], "a setting changes the assignment");
    world.join("b2").unwrap();
    let shares = world.settle();
    assert_eq!(shares.iter().map(|(active, _)| active).sum::<usize>(), 8);
    assert_eq!(shares.iter().map(|(_, standby)| standby).sum::<usize>(), 4);
    let left = world.leave("a", None, -1).unwrap();
    world.write(left);
    world.clients.remove("a");
    assert_eq!(world.settle(), [(4, 0), (4, 0)]);
    assert_eq!(world.leave("a", None, -1).unwrap_err().code, Code::UnknownMemberId);
}

#[test]
fn who_is_silent_or_keeps_what_it_should_give_back_is_out() {
    let mut world = World::new(word_count(), &[("lines", 4)]);
    world.join("a").unwrap();
    world.settle();
    world.now_ms = 10_000;
    world.join("b").unwrap();
    world.heartbeat("a").unwrap();
    assert_eq!(world.group.next_due_ms(), Some(30_000));
    world.tick(30_000);
    assert_eq!(world.heartbeat("a"), Err(Code::UnknownMemberId));
    world.clients.remove("a");
    assert_eq!(world.settle(), [(8, 0)]);
    world.tick(75_000);
    assert_eq!((world.group.state(), world.group.next_due_ms()), ("Empty", None));
}

#[test]
fn an_answer_that_was_lost_costs_nothing_and_another_epoch_everything() {
    let mut world = World::new(word_count(), &[("lines", 2)]);
    world.join("a").unwrap();
    world.settle();
    let (before, tasks) = (world.clients["a"].epoch, world.clients["a"].tasks.clone());
    // Nothing is taken away from it.
    world.topic("lines", 2);
    world.rules.standbys = 1;
    assert_eq!(world.heartbeat("a"), Ok(before + 1));
    world.clients.insert("a", Client { epoch: before, tasks, status: Vec::new() });
    assert_eq!(world.heartbeat("a"), Ok(before + 1));
    world.clients.get_mut("a").unwrap().epoch = 77;
    assert_eq!(world.heartbeat("a"), Err(Code::FencedMemberEpoch));
    assert_eq!(world.join("a"), Ok(before + 1));
    assert_eq!(world.settle(), [(4, 0)]);
    let check = |world: &World, epoch| world.group.members.check_fetch(&text("a"), epoch);
    assert_eq!(
        (check(&world, before + 1), check(&world, before)),
        (Ok(()), Err(Code::StaleMemberEpoch))
    );
    // There is no such task.
    let tasks = &mut world.clients.get_mut("a").unwrap().tasks.active;
    tasks.insert((text("0"), 9));
    assert_eq!(world.heartbeat("a"), Err(Code::InvalidRequest));
}

#[test]
fn a_static_member_comes_back_to_what_it_had() {
    let mut world = World::new(word_count(), &[("lines", 2)]);
    let joins = |world: &World, id| world.joins(id).with_instance_id(Some(text("x")));
    world.join("b").unwrap();
    let first = world.ask(&joins(&world, "a")).unwrap();
    world.clients.insert("a", first);
    assert_eq!(world.settle(), [(2, 0), (2, 0)]);
    let (epoch, tasks) = (world.clients["a"].epoch, world.clients["a"].tasks.clone());
    assert_eq!(world.ask(&joins(&world, "a2")).err(), Some(Code::UnreleasedInstanceId));
    let changes = world.leave("a", Some("x"), -2).unwrap();
    world.write(changes);
    world.clients.remove("a");
    // Nobody gets its tasks meanwhile.
    assert_eq!(world.settle(), [(2, 0)]);
    let back = world.ask(&joins(&world, "a2")).unwrap();
    assert_eq!((back.epoch, &back.tasks), (epoch, &tasks));
    assert_eq!(world.leave("a", Some("x"), -1).unwrap_err().code, Code::FencedInstanceId);
    let old = joins(&world, "a").with_member_epoch(epoch);
    assert_eq!(world.ask(&old).err(), Some(Code::FencedInstanceId));
    let changes = world.leave("a2", Some("x"), -1).unwrap();
    world.write(changes);
    assert_eq!(world.settle(), [(4, 0)]);
}

#[test]
fn topics_that_are_missing_or_do_not_fit_are_named() {
    let mut world = World::new(word_count(), &[]);
    world.join("a").unwrap();
    assert_eq!((world.settle(), &world.clients["a"].status), (vec![(0, 0)], &vec![1]));
    assert_eq!(world.group.state(), "NotReady");
    world.topic("lines", 2);
    assert_eq!((world.settle(), &world.clients["a"].status), (vec![(4, 0)], &vec![]));
    world.topic("lines", 4);
    assert_eq!((world.settle(), &world.clients["a"].status), (vec![(0, 0)], &vec![2]));
    world.topic("words", 4);
    world.topic("counts", 4);
    assert_eq!((world.settle(), &world.clients["a"].status), (vec![(8, 0)], &vec![]));
}

#[test]
fn a_group_keeps_its_topology() {
    let mut world = World::new(word_count(), &[("lines", 1)]);
    world.topology.epoch = 1;
    world.join("a").unwrap();
    world.topology.subtopologies.reverse();
    assert!(world.join("b").is_ok(), "the order means nothing");
    world.topology.subtopologies[0].source_topics.push(text("lines").into());
    assert_eq!(world.join("c"), Err(Code::InvalidRequest));
    world.topology.epoch = 0;
    world.join("c").unwrap();
    assert_eq!(world.clients["c"].status, [0], "its topology is stale");
    assert!(
        world.group.is_subscribed_to(&text("words"))
            && !world.group.is_subscribed_to(&text("counts"))
    );
    world.rules.members_max = 3;
    assert_eq!((world.join("d"), world.join("a").is_ok()), (Err(Code::GroupMaxSizeReached), true));
}

#[test]
fn members_learn_where_state_can_be_asked_for_and_that_all_have_to_stop() {
    let mut world = World::new(word_count(), &[("lines", 2)]);
    world.join("a").unwrap();
    world.settle();
    let endpoint = Endpoint::default().with_host(text("e")).with_port(9);
    let request = world.joins("a").with_user_endpoint(Some(endpoint));
    let heartbeat = Heartbeat { request: &request, client_id: text("c"), client_host: text("/h") };
    let HeartbeatResult { response, changes, .. } =
        world.run(|group, context| group.heartbeat(&heartbeat, context)).unwrap();
    world.write(changes);
    assert_eq!(response.endpoint_information_epoch, 1);
    let known = &response.partitions_by_user_endpoint.unwrap()[0];
    let topics = known.active_partitions.iter();
    let topics: Vec<_> =
        topics.map(|topic| (topic.topic.as_str(), topic.partitions.clone())).collect();
    assert_eq!(topics, [("lines", vec![0, 1]), ("words", vec![0, 1])]);

    let stops = world.joins("b").with_shutdown_application(true);
    assert_eq!(world.ask(&stops).unwrap().status, [4]);
    world.heartbeat("a").unwrap();
    assert_eq!(world.clients["a"].status, [4]);
}

#[test]
fn a_member_that_has_missed_its_tasks_is_told_of_them_again() {
    let mut world = World::new(word_count(), &[("lines", 2)]);
    let previous = world.join("a").unwrap();
    let epoch = world.heartbeat("a").unwrap();
    let tasks = world.clients["a"].tasks.clone();
    assert_eq!(tasks.active.len(), 4);
    for epoch in [previous, epoch] {
        world.clients.insert("a", Client { epoch, ..Client::default() });
        world.heartbeat("a").unwrap();
        assert_eq!(world.clients["a"].tasks, tasks);
    }
}

#[test]
fn a_topology_with_too_many_partitions_is_refused_before_it_has_tasks() {
    let reads = |id: i32, times| {
        let subtopology = Subtopology::default().with_subtopology_id(text(&id.to_string()));
        subtopology.with_source_topics(vec![text("in").into(); times])
    };
    let changelogs = (0..100).map(|partition| topic(&format!("state-{partition}"), 0));
    for subtopologies in [
        (0..101).map(|id| reads(id, 1)).collect(),
        vec![reads(0, 101)],
        vec![reads(0, 1).with_state_changelog_topics(changelogs.collect())],
        vec![reads(0, 1).with_repartition_source_topics(vec![topic("own", i32::MAX)])],
    ] {
        let mut world =
            World::new(Topology::default().with_subtopologies(subtopologies), &[("in", 1_000)]);
        assert_eq!(world.join("a"), Err(Code::StreamsInvalidTopology));
    }
}

/// Two streams are joined, of which one is written again before.
fn joined(partitions: i32) -> Topology {
    let group = CopartitionGroup::default()
        .with_source_topics(vec![0])
        .with_repartition_source_topics(vec![0]);
    let join = Subtopology::default()
        .with_subtopology_id(text("1"))
        .with_source_topics(vec![text("left").into()])
        .with_repartition_source_topics(vec![topic("again", partitions)])
        .with_copartition_groups(vec![group]);
    let right = Subtopology::default()
        .with_subtopology_id(text("0"))
        .with_source_topics(vec![text("right").into()])
        .with_repartition_sink_topics(vec![text("again").into()]);
    Topology::default().with_subtopologies(vec![right, join])
}

#[test]
fn topics_that_are_joined_have_as_many_partitions_as_the_one_that_is_given() {
    let mut world = World::new(joined(0), &[("left", 2), ("right", 6)]);
    world.join("a").unwrap();
    assert_eq!(world.topics["again"].1, 2);
    assert_eq!(world.settle(), [(8, 0)]);
    let mut world = World::new(joined(6), &[("left", 2), ("right", 6)]);
    world.join("a").unwrap();
    assert_eq!(world.clients["a"].status, [2]);

    let mut missing = joined(0);
    missing.subtopologies[1].copartition_groups[0].source_topics = vec![1];
    let mut lonely = joined(0);
    lonely.subtopologies[0].repartition_sink_topics.clear();
    let mut looped = joined(0);
    looped.subtopologies[1].source_topics.clear();
    looped.subtopologies[1].copartition_groups.clear();
    looped.subtopologies[1].repartition_sink_topics = vec![text("again").into()];
    looped.subtopologies.remove(0);
    for topology in [missing, lonely, looped] {
        let mut world = World::new(topology, &[("left", 2), ("right", 6)]);
        assert_eq!(world.join("a"), Err(Code::StreamsInvalidTopology));
    }
}
