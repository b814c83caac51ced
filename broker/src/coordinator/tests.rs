//! A coordinator whose state is the list of its values, on the log of a single broker.

#![forbid(unsafe_code)]

use super::{
    AppendError, CoordinatorPartition, CoordinatorShard, ShardContext, WriteOutcome, records,
};
use crate::context::Context;
use crate::sync::Mutex;
use crate::topics::Topic;
use crate::{Options, Server};
use bytes::Bytes;
use loglane::{Partition, SettingsChange};
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use tempfile::TempDir;

const LONG: Duration = Duration::from_secs(300);
/// The largest batch of the log.
const BATCH_BYTES: usize = 1_000;

struct Values(Vec<Bytes>);

impl CoordinatorShard for Values {
    /// It gets the values when the coordinator ends.
    type With = Sender<Vec<Bytes>>;

    fn load(_: &Context, partition: &Partition) -> Result<Values, Code> {
        Ok(Values(records(partition).map(|record| record.unwrap().value.unwrap()).collect()))
    }

    fn on_loaded(_: &mut ShardContext<'_, Values>) {}

    fn on_unloaded(shard: &mut ShardContext<'_, Values>) {
        shard.partition.with.send(shard.state.0.clone()).unwrap();
    }

    fn on_timer(_: &mut ShardContext<'_, Values>) {}
}

type Answer = Receiver<Result<(), Code>>;

/// Adds values as one change. Its undo fails the test unless all later changes are rolled back before.
fn add(shard: &mut ShardContext<'_, Values>, values: &[&str], may_postpone: bool) -> Answer {
    let values: Vec<Bytes> = values.iter().map(|value| value.to_string().into()).collect();
    let changes: Vec<_> = values.iter().map(|value| (Bytes::new(), Some(value.clone()))).collect();
    shard.state.0.extend(values.clone());
    let settle = move |shard: &mut ShardContext<'_, Values>, outcome| match outcome {
        WriteOutcome::Committed(offset) => {
            assert_eq!(shard.state.0.get(usize::try_from(offset).unwrap()), values.last());
        }
        WriteOutcome::RolledBack => {
            let kept = shard.state.0.len() - values.len();
            assert_eq!(shard.state.0.split_off(kept), values);
        }
    };
    let (sender, answer) = channel();
    let done = move |_: &mut ShardContext<'_, Values>, stored| sender.send(stored).unwrap();
    match may_postpone {
        true => shard.store_or_postpone(&changes, settle, done),
        false => shard.store(&changes, settle, done),
    }
    answer
}

fn after_all(shard: &mut ShardContext<'_, Values>) -> Answer {
    let (sender, answer) = channel();
    shard.after_all(move |_, stored| sender.send(stored).unwrap());
    answer
}

struct World {
    partition: Arc<CoordinatorPartition<Values>>,
    ended: Receiver<Vec<Bytes>>,
    topic: Arc<Topic>,
    server: Server,
    _dir: TempDir,
}

impl World {
    fn new() -> World {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Options::new(dir.path());
        options.listen.set_port(0);
        let server = Server::start(options).unwrap();
        let settings = SettingsChange::new().set("max.message.bytes", &BATCH_BYTES.to_string());
        let topic = server.broker().make_topic("t").unwrap();
        server.broker().engine.configure_topic("t", &settings.unwrap()).unwrap();
        let (sender, ended) = channel();
        let partition = CoordinatorPartition::new(&topic, 0, &server.broker().context, sender);
        World { partition, ended, topic, server, _dir: dir }
    }

    /// Runs a task in one turn, and waits for the answers that it returns.
    fn answers(
        &self,
        task: impl FnOnce(&mut ShardContext<'_, Values>) -> Vec<Answer> + Send + 'static,
    ) -> Vec<Result<(), Code>> {
        let (sender, answers) = channel();
        self.partition.run(move |shard| sender.send(task(shard.unwrap())).unwrap());
        let answers = answers.recv_timeout(LONG).unwrap();
        answers.iter().map(|answer| answer.recv_timeout(LONG).unwrap()).collect()
    }

    /// The values in memory, and those that another coordinator reads from the log.
    fn values(&self) -> [Vec<Bytes>; 2] {
        let other = CoordinatorPartition::<Values>::new(
            &self.topic,
            0,
            &self.server.broker().context,
            channel().0,
        );
        [&self.partition, &other].map(|partition| {
            let (sender, found) = channel();
            partition.run(move |shard| sender.send(shard.unwrap().state.0.clone()).unwrap());
            found.recv_timeout(LONG).unwrap()
        })
    }
}

#[test]
fn changes_reach_the_log_in_their_order_and_learn_their_offsets() {
    let world = World::new();
    let values: Vec<String> = (0..50).map(|number| number.to_string()).collect();
    let all = values.clone();
    let answers = world.answers(move |shard| {
        all.chunks(2).map(|two| add(shard, &[&two[0], &two[1]], false)).collect()
    });
    assert_eq!(answers, [Ok(()); 25]);
    assert_eq!(world.values(), [values.clone(), values]);
}

#[test]
fn a_change_that_is_too_large_is_undone_alone() {
    let world = World::new();
    let answers = world.answers(|shard| {
        let (huge, half) = ("h".repeat(BATCH_BYTES), "h".repeat(BATCH_BYTES / 2));
        vec![
            add(shard, &["a"], false),
            add(shard, &["x", &huge], true),
            add(shard, &[&half, &half], false),
            add(shard, &["b"], false),
        ]
    });
    let refused = Err(Code::UnknownServerError);
    assert_eq!(answers, [Ok(()), refused, refused, Ok(())]);
    assert_eq!(world.values(), [["a", "b"], ["a", "b"]]);
}

#[test]
fn a_refused_append_undoes_the_changes_that_build_on_it() {
    let world = World::new();
    let answers = world.answers(|shard| {
        shard.refuse_appends(Some(AppendError::Failed(Code::NotEnoughReplicas)));
        let first = add(shard, &["x"], true);
        shard.refuse_appends(None);
        vec![first, add(shard, &["y"], false), after_all(shard)]
    });
    assert_eq!(answers, [Err(Code::CoordinatorNotAvailable); 3]);
    assert_eq!(world.answers(|shard| vec![add(shard, &["a"], false)]), [Ok(())]);
    assert_eq!(world.values(), [["a"], ["a"]]);
}

#[test]
fn postponed_changes_are_written_when_the_disk_has_room_without_a_further_request() {
    let world = World::new();
    let answers = world.answers(|shard| {
        shard.refuse_appends(Some(AppendError::DiskIsFull));
        let half = "h".repeat(BATCH_BYTES / 2);
        vec![
            add(shard, &["a"], true),
            add(shard, &[half.as_str(); 9], true),
            add(shard, &["x"], false),
        ]
    });
    assert_eq!(answers, [Ok(()), Ok(()), Err(Code::CoordinatorNotAvailable)]);
    assert_eq!(world.values().map(|values| values.len()), [10, 0]);
    world.partition.resume(|shard| shard.refuse_appends(None));
    let began = std::time::Instant::now();
    while world.values()[1].len() < 10 {
        assert!(began.elapsed() < LONG, "the log does not get them");
        std::thread::sleep(Duration::from_millis(20));
    }
    let [memory, log] = world.values();
    assert_eq!(memory, log);
}

#[test]
fn postponed_changes_take_a_limited_memory() {
    let world = World::new();
    let answers = world.answers(|shard| {
        shard.refuse_appends(Some(AppendError::DiskIsFull));
        let half = "h".repeat(BATCH_BYTES / 2);
        let large = [half.as_str(); 20_000];
        vec![add(shard, &large, true), add(shard, &large, true), add(shard, &["x"], true)]
    });
    let refused = Err(Code::CoordinatorNotAvailable);
    assert_eq!(answers, [Ok(()), refused, refused]);
    assert_eq!(world.values().map(|values| values.len()), [20_000, 0]);
}

#[test]
fn all_that_waits_or_comes_after_a_resignation_gets_not_coordinator() {
    let world = World::new();
    let answers = world.answers(|shard| {
        shard.partition.resign();
        vec![add(shard, &["a"], false), add(shard, &["b"], true), after_all(shard)]
    });
    assert_eq!(answers, [Err(Code::NotCoordinator); 3]);
    let (sender, refused) = channel();
    world.partition.run(move |shard| sender.send(shard.err()).unwrap());
    assert_eq!(refused.recv_timeout(LONG).unwrap(), Some(Code::NotCoordinator));
}

#[test]
fn a_coordinator_that_resigns_while_it_loads_ends_when_that_is_done() {
    let world = World::new();
    assert_eq!(world.answers(|shard| vec![add(shard, &["a"], false)]), [Ok(())]);
    let context = &world.server.broker().context;
    // All threads that read partitions have something to do.
    let (go_on, waits) = channel::<()>();
    let waits = Arc::new(Mutex::new(waits));
    for _ in 0..8 {
        let waits = Arc::clone(&waits);
        context.disk.read(move || assert!(waits.lock().recv().is_err()));
    }
    let partition =
        CoordinatorPartition::<Values>::new(&world.topic, 0, context, world.partition.with.clone());
    let (sender, refused) = channel();
    partition.run(move |shard| sender.send(shard.err()).unwrap());
    assert!(!partition.is_loaded() && refused.try_recv().is_err());
    partition.resign();
    assert_eq!(refused.try_recv(), Ok(Some(Code::NotCoordinator)));
    drop(go_on);
    assert_eq!(world.ended.recv_timeout(LONG).unwrap(), ["a"]);
}
