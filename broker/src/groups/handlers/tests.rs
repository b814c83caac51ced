//! Groups beside a log that refuses their changes.

#![forbid(unsafe_code)]

use super::{Sender, ShardContext};
use crate::clock::TestClock;
use crate::coordinator::{AppendError, CoordinatorShard};
use crate::groups::load::load;
use crate::groups::recorded::{Recorded, to_log};
use crate::groups::table::{Members, Table};
use crate::groups::{Code, GroupCoordinatorShard};
use crate::internal::OFFSETS;
use crate::security::Access;
use crate::{Options, Server};
use loglane::SettingsChange;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use loglane_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tempfile::TempDir;

const LONG: Duration = Duration::from_secs(300);
const GROUP: StrBytes = StrBytes::from_static_str("g");
/// The largest batch of the log.
const BATCH_BYTES: usize = 2_000;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Consumer,
    Streams,
    Share,
}

const KINDS: [Kind; 3] = [Kind::Consumer, Kind::Streams, Kind::Share];

struct World {
    kind: Kind,
    clock: Arc<TestClock>,
    server: Server,
    _dir: TempDir,
}

impl World {
    fn new(kind: Kind) -> World {
        let (dir, clock) = (tempfile::tempdir().unwrap(), TestClock::new());
        let mut options = Options::new(dir.path());
        options.listen.set_port(0);
        options.offsets_partitions = 1;
        options.clock = Some(Arc::clone(&clock) as _);
        let server = Server::start(options).unwrap();
        server.broker().make_topic(OFFSETS).unwrap();
        let limit = SettingsChange::new().set("max.message.bytes", &BATCH_BYTES.to_string());
        server.broker().engine.configure_topic(OFFSETS, &limit.unwrap()).unwrap();
        World { kind, clock, server, _dir: dir }
    }

    /// Runs a task on the shard of the group, and waits for what it sends.
    fn run<T: Send + 'static>(
        &self,
        task: impl FnOnce(&mut ShardContext<'_>, mpsc::Sender<T>) + Send + 'static,
    ) -> T {
        let (sender, result) = mpsc::channel();
        self.server.broker().groups.run(&GROUP, |shard| task(shard.unwrap(), sender));
        result.recv_timeout(LONG).unwrap()
    }

    fn refuse(&self, why: Option<AppendError>) {
        self.run(move |shard, done| {
            shard.refuse_appends(why);
            done.send(()).unwrap();
        });
    }

    /// Sends a heartbeat of a member whose rack has a name of this length, and returns the member's epoch.
    fn heartbeat(&self, member: &str, epoch: i32, rack_bytes: usize) -> Result<i32, Code> {
        let (kind, states) = (self.kind, Arc::clone(&self.server.broker().shares.persister));
        let (id, rack) = (StrBytes::from(member.to_owned()), Some("r".repeat(rack_bytes).into()));
        let topics = vec![StrBytes::from("t").into()];
        let result = self.run(move |shard, done| match kind {
            Kind::Consumer => {
                let request = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(GROUP.into())
                    .with_member_id(id)
                    .with_member_epoch(epoch)
                    .with_rack_id(rack)
                    .with_subscribed_topic_names(Some(topics));
                let client_host: Arc<str> = "h".into();
                let access = Access::new(None, None, &client_host);
                let from = Sender { client_id: "c".into(), client_host, access };
                shard.consumer_heartbeat(&request, from, None, move |result| {
                    done.send(result.map(|response| response.member_epoch)).unwrap();
                });
            }
            Kind::Streams => {
                let partition = Subtopology::default().with_source_topics(topics);
                let request = StreamsGroupHeartbeatRequest::default()
                    .with_group_id(GROUP.into())
                    .with_member_id(id)
                    .with_member_epoch(epoch)
                    .with_rack_id(rack)
                    .with_topology(Some(Topology::default().with_subtopologies(vec![partition])));
                shard.streams_heartbeat(&request, &"c".into(), "h", move |result| {
                    done.send(result.map(|(response, _)| response.member_epoch)).unwrap();
                });
            }
            Kind::Share => {
                let request = ShareGroupHeartbeatRequest::default()
                    .with_group_id(GROUP.into())
                    .with_member_id(id)
                    .with_member_epoch(epoch)
                    .with_rack_id(rack)
                    .with_subscribed_topic_names(Some(topics));
                shard.share_heartbeat(&states, &request, Default::default(), move |result| {
                    done.send(result.map(|response| response.member_epoch)).unwrap();
                });
            }
        });
        result.map_err(|refusal| refusal.code)
    }

    /// Removes the members that have expired after this time.
    fn pass(&self, seconds: u64) {
        self.clock.pass(Duration::from_secs(seconds));
        self.run(|shard, done| {
            GroupCoordinatorShard::on_timer(shard);
            done.send(()).unwrap();
        });
    }

    /// Waits for the log, and checks that it has the same group as the memory. Returns the state of the group, if there is one.
    fn state(&self) -> Option<&'static str> {
        let all = |table: &Table| {
            table.groups.get(&GROUP).map(|group| match &group.members {
                Members::Consumer(members) => (group.state(), to_log(&GROUP, &members.all())),
                Members::Streams(members) => (group.state(), to_log(&GROUP, &members.all())),
                Members::Share(members) => (group.state(), to_log(&GROUP, &members.all())),
                Members::Classic(_) => (group.state(), Vec::new()),
            })
        };
        let memory = self.run(move |shard, done| {
            shard.after_all(move |shard, stored| {
                done.send(stored.map(|()| all(&shard.state.table))).unwrap();
            });
        });
        let broker = self.server.broker();
        let log = all(&load(&broker.engine.partition(OFFSETS, 0).unwrap(), broker.now()).unwrap());
        assert_eq!(memory.as_ref(), Ok(&log), "{:?}", self.kind);
        log.map(|(state, _)| state)
    }
}

#[test]
fn a_member_that_is_too_large_to_store_is_refused_alone() {
    for world in KINDS.map(World::new) {
        assert_eq!(world.heartbeat("large", 0, BATCH_BYTES), Err(Code::UnknownServerError));
        assert_eq!(world.state(), None, "a refused member makes no group");
        let epoch = world.heartbeat("a", 0, 1).unwrap();
        assert_eq!(world.heartbeat("large", 0, BATCH_BYTES), Err(Code::UnknownServerError));
        assert_eq!(world.heartbeat("a", epoch, BATCH_BYTES), Err(Code::UnknownServerError));
        assert_eq!(world.heartbeat("a", epoch, 1), Ok(epoch));
        assert_eq!(world.heartbeat("large", epoch, 1), Err(Code::UnknownMemberId));
        world.heartbeat("b", 0, 1).unwrap();
        assert!(world.state().is_some());
    }
}

#[test]
fn an_undo_brings_back_a_member_that_has_left_and_prolongs_no_other_session() {
    for world in KINDS.map(World::new) {
        world.heartbeat("silent", 0, 1).unwrap();
        world.pass(30);
        world.heartbeat("a", 0, 1).unwrap();
        world.refuse(Some(AppendError::Failed(Code::NotEnoughReplicas)));
        assert_eq!(world.heartbeat("a", -1, 1), Err(Code::CoordinatorNotAvailable));
        world.refuse(None);
        world.state();
        assert_eq!(world.heartbeat("a", -1, 1), Ok(-1));
        world.pass(16);
        assert_eq!(world.state(), Some("Empty"), "{:?}", world.kind);
    }
}

#[test]
fn a_group_that_is_larger_than_a_batch_outlives_a_full_disk_and_the_end_of_all_sessions() {
    for world in KINDS.map(World::new) {
        let join =
            |partition: i32| world.heartbeat(&format!("member-{partition}"), 0, 200).unwrap();
        (0..30).for_each(|partition| _ = join(partition));
        world.refuse(Some(AppendError::DiskIsFull));
        (30..59).for_each(|partition| _ = join(partition));
        let epoch = join(59);
        assert_eq!(world.heartbeat("member-59", epoch, 200), Ok(epoch));
        world.refuse(None);
        join(60);
        assert_ne!(world.state(), Some("Empty"));
        world.pass(46);
        assert_eq!(world.state(), Some("Empty"), "{:?}", world.kind);
    }
}
