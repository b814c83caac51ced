//! Replicas with real logs. The controller and the followers are played by the tests.

#![forbid(unsafe_code)]

use super::alter_partition::ReplicaContext;
use super::leader_state::Assignment;
use super::purgatory::Callback;
use super::*;
use crate::cluster::Dir;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane::{
    AppendOptions, Config, Durability, HighWatermark, LeaderEpoch, Offset, SettingsChange,
};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use loglane_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, TopicName};
use std::sync::mpsc::{Receiver, Sender, channel};

const ME: BrokerId = BrokerId(1);
const OTHER: BrokerId = BrokerId(2);

type Asked = (AlterPartitionRequest, Box<dyn FnOnce(Result<AlterPartitionResponse, Code>) + Send>);

struct Cluster {
    replica: Arc<Replica>,
    asked: Receiver<Asked>,
    _dir: tempfile::TempDir,
}

fn cluster() -> Cluster {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::new(dir.path());
    config.partition.high_watermark = HighWatermark::SetByHost;
    let engine = Engine::open(config).unwrap();
    let log = engine.create_topic("t", 1).unwrap().remove(0);
    let (tell, asked): (Sender<Asked>, _) = channel();
    let controller = OnceLock::new();
    let ask: Ask = Box::new(move |request, answer| tell.send((request, answer)).unwrap());
    assert!(controller.set(ask).is_ok());
    let context = ReplicaContext {
        counters: Default::default(),
        me: (ME, 10),
        image: Arc::default(),
        controller,
        next: Default::default(),
        with_deadlines: Default::default(),
    };
    let (name, id) = (TopicName("t".to_owned().into()), log.topic_id().unwrap());
    let home = Dir::new(id, &Arc::new(engine), Arc::default());
    let replica = Arc::new(Replica::new(name, id, 0, log, home, &Arc::new(context)));
    Cluster { replica, asked, _dir: dir }
}

fn assignment(epoch: i32, partition_epoch: i32, isr: &[BrokerId]) -> Assignment {
    let (replicas, isr) = (vec![ME, OTHER], isr.to_vec());
    Assignment {
        epoch,
        partition_epoch,
        replicas,
        isr,
        min_isr: 2,
        lag_max: Duration::from_secs(3600),
    }
}

impl Cluster {
    /// Appends a record as a client has it done, and gives what the client will be told.
    fn produce(&self) -> Receiver<Result<(), Code>> {
        let (tell, told) = channel();
        let replica = &self.replica;
        let epoch = replica.may_append(true).unwrap();
        let options = AppendOptions { durability: Durability::Durable, leader_epoch: Some(epoch) };
        let info = replica.log.append_records(["r"], options).unwrap();
        let then: Callback = Box::new(move |result| tell.send(result).unwrap());
        let until = runtime::now() + Duration::from_secs(3600);
        replica.when_committed(epoch, info.last_offset.0 + 1, Some(until), then);
        told
    }
}

#[test]
fn a_record_is_acknowledged_when_the_follower_reads_on_behind_it() {
    let cluster = cluster();
    let replica = &cluster.replica;
    assert_eq!(replica.leads(-1), Err(Code::NotLeaderOrFollower));
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    assert_eq!(replica.log.leader_epoch(), Some(LeaderEpoch(3)), "it is noted without a record");
    let told = cluster.produce();
    replica.fetched(OTHER, 20, 0, 0).unwrap();
    assert!(told.try_recv().is_err() && replica.log.high_watermark() == Offset(0));
    replica.fetched(OTHER, 20, 0, 1).unwrap();
    assert_eq!((told.try_recv(), replica.log.high_watermark()), (Ok(Ok(())), Offset(1)));
    assert_eq!(replica.diverges(1, 3), Ok(None));
    assert_eq!(replica.diverges(5, 3), Ok(Some((3, 1))));
    assert_eq!(replica.diverges(5, 4), Err(Code::OffsetOutOfRange));
}

#[test]
fn a_deletion_is_answered_when_the_follower_has_deleted_too() {
    let cluster = cluster();
    let replica = &cluster.replica;
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    let _produced = [cluster.produce(), cluster.produce(), cluster.produce()];
    let (tell, told) = channel();
    let hour = Duration::from_secs(3600);
    for (start, time) in [(1, hour), (2, hour), (3, 3 * hour)] {
        let tell = tell.clone();
        replica.when_deleted(
            start,
            runtime::now() + time,
            Box::new(move |result| tell.send((start, result)).unwrap()),
        );
    }
    replica.fetched(OTHER, 20, 0, 3).unwrap();
    assert!(told.try_recv().is_err());
    replica.fetched(OTHER, 20, 1, 3).unwrap();
    assert_eq!(told.try_iter().collect::<Vec<_>>(), [(1, Ok(()))]);
    replica.tick(runtime::now() + 2 * hour);
    assert_eq!(told.try_iter().collect::<Vec<_>>(), [(2, Err(Code::RequestTimedOut))]);
    assert!(replica.follow(4));
    assert_eq!(told.try_recv(), Ok((3, Err(Code::NotLeaderOrFollower))));
}

#[test]
fn a_new_leader_counts_what_it_has_copied() {
    let cluster = cluster();
    let replica = &cluster.replica;
    assert!(replica.follow(2));
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(1, None, Some(b"copied"), &[]).unwrap();
    let mut batch = builder.build().unwrap();
    stamp(&mut batch, 0, 2);
    replica.log.append_as_follower(batch, Durability::Written).unwrap();
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    assert_eq!(replica.log.durable_offset(), Offset(1), "it is on disk");
    replica.fetched(OTHER, 20, 0, 1).unwrap();
    assert_eq!(replica.log.high_watermark(), Offset(1), "without a new record");
}

#[test]
fn who_does_not_lead_any_more_acknowledges_nothing() {
    let cluster = cluster();
    let replica = &cluster.replica;
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    let (told, epoch) = (cluster.produce(), replica.may_append(true).unwrap());
    assert!(replica.while_following(4, |_| ()).is_none());
    assert!(replica.follow(4));
    assert_eq!(told.try_recv(), Ok(Err(Code::NotLeaderOrFollower)));
    let late = AppendOptions { durability: Durability::Durable, leader_epoch: Some(epoch) };
    let refused = replica.log.append_records(["late"], late);
    assert!(matches!(refused, Err(loglane::Error::EpochFenced { .. })), "{refused:?}");
    assert_eq!(replica.leads(3), Err(Code::FencedLeaderEpoch));
    assert_eq!(replica.leads(5), Err(Code::UnknownLeaderEpoch));
    assert_eq!(
        (replica.leads(4), replica.leads_or_follows(4)),
        (Err(Code::NotLeaderOrFollower), Ok(4))
    );
    assert!(replica.while_following(3, |_| ()).is_none());
    let end = replica.while_following(4, loglane::Partition::log_end_offset);
    assert_eq!(end, Some(Offset(1)));
    // Metadata that comes late changes nothing.
    replica.lead(assignment(3, 2, &[ME])).unwrap();
    assert!(!replica.follow(4) && replica.while_following(4, |_| ()).is_some());
}

#[test]
fn the_controller_decides_who_is_in_sync() {
    let cluster = cluster();
    let replica = &cluster.replica;
    replica.lead(assignment(3, 7, &[ME, OTHER])).unwrap();
    replica.fetched(OTHER, 20, 0, 0).unwrap();
    replica.lead(assignment(3, 8, &[ME])).unwrap();
    assert_eq!(replica.may_append(true), Err(Code::NotEnoughReplicas));
    assert!(replica.may_append(false).is_ok());
    // The cluster's metadata does not know the other broker, so it may not join.
    replica.fetched(OTHER, 20, 0, 0).unwrap();
    assert!(cluster.asked.try_recv().is_err());
    assert!(!replica.is_in_isr(OTHER));
    // The metadata is older than what the controller has decided since: a follower leaves, and the answer counts before the metadata.
    replica.lead(assignment(3, 9, &[ME, OTHER, BrokerId(3)])).unwrap();
    let (request, answer) = cluster.asked.try_recv().expect("the third is no replica");
    let asked = &request.topics[0].partitions[0];
    assert_eq!((asked.leader_epoch, asked.partition_epoch), (3, 9));
    let isr: Vec<_> =
        asked.new_isr_with_epochs.iter().map(|b| (b.broker_id, b.broker_epoch)).collect();
    assert_eq!(isr, [(ME, 10), (OTHER, 20)]);
    let done = PartitionData::default().with_partition_epoch(10).with_isr(vec![ME, OTHER]);
    let topic = TopicData::default().with_topic_id(replica.topic_id).with_partitions(vec![done]);
    answer(Ok(AlterPartitionResponse::default().with_topics(vec![topic])));
    replica.lead(assignment(3, 9, &[ME])).unwrap();
    assert!(replica.is_in_isr(OTHER));
}

#[test]
fn a_batch_that_waits_for_a_coordinator_is_refused_when_another_broker_leads() {
    let cluster = cluster();
    cluster.replica.lead(assignment(4, 7, &[ME, OTHER])).unwrap();
    let (producer_id, producer_epoch, leader_epoch) = (7, 0, 4);
    let entrant =
        TxnProducer { producer_id, producer_epoch, leader_epoch, sequence: 0, counts_on: false };
    let (tell, told) = channel();
    let number = cluster
        .replica
        .guards
        .enter(&entrant, Box::new(move |entered| tell.send(entered).unwrap()));
    assert!(told.try_recv().is_err());
    assert!(cluster.replica.follow(5));
    assert_eq!(told.try_recv(), Ok(Err(Code::NotLeaderOrFollower)));
    // The answer comes too late.
    cluster.replica.guards.entered(&entrant, number.unwrap(), Ok(()));
    assert!(told.try_recv().is_err());
}

#[test]
fn deadlines_pass_without_the_thread_that_gives_roles() {
    let cluster = cluster();
    let replica = &cluster.replica;
    let threads = crate::threads::Threads::new(|why| unreachable!("{why}"));
    let (disk, timers) = (Arc::new(Pool::new(&threads)), Jobs::new(&threads, "timers").unwrap());
    let empty = Replicas::empty(Vec::new(), (ME, 10), &Arc::default(), &disk);
    let replicas = Arc::new(Replicas { context: Arc::clone(&replica.context), ..empty });
    insert(&mut replicas.all.write(), Arc::clone(replica));
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    let (tell, told) = channel();
    let then = move |result| tell.send(result).unwrap();
    replica.when_committed(LeaderEpoch(3), 1, Some(runtime::now()), then);
    assert!(told.try_recv().is_err());
    let timers = Arc::new(timers);
    replicas.keep_deadlines(&timers);
    assert_eq!(told.recv_timeout(Duration::from_secs(60)), Ok(Err(Code::RequestTimedOut)));
}

#[test]
fn a_parked_log_is_opened_for_a_request_and_keeps_an_epoch_without_records() {
    let cluster = cluster();
    let replica = &cluster.replica;
    let disk = Arc::new(Pool::new(&crate::threads::Threads::new(|why| unreachable!("{why}"))));
    let replicas = Arc::new(Replicas::empty(Vec::new(), (ME, 10), &Arc::default(), &disk));
    insert(&mut replicas.all.write(), Arc::clone(replica));
    let (name, id) = (replica.topic.clone(), replica.topic_id);
    let partitions = crate::cluster::image::Partition::all_on(ME, 2);
    let topic = Arc::new(Topic { name, id, key: id, partitions });
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    let _told = cluster.produce();
    replica.lead(assignment(5, 2, &[ME, OTHER])).unwrap();
    while !replica.log.is_parked() {
        replica.dir.engine.park_idle(Duration::ZERO).unwrap();
    }
    let is_open = |number| replicas.of(&topic).if_open(number).map(|open| open.is_some());
    let elsewhere = Err(Code::NotLeaderOrFollower);
    assert_eq!([0, 1, 2].map(is_open), [Ok(false), elsewhere, Err(Code::UnknownTopicOrPartition)]);
    let (tell, told) = channel();
    replicas.with_open(&topic, 0, move |opened| tell.send(opened.is_ok()).unwrap());
    assert_eq!((told.recv(), is_open(0)), (Ok(true), Ok(true)));
    // This follower has led in epoch 4, and has appended nothing.
    assert_eq!(replica.diverges(1, 4), Ok(Some((3, 1))));
}

#[test]
fn a_follower_with_records_in_a_gap_of_compaction_diverges_unless_it_names_no_epoch() {
    let cluster = cluster();
    let replica = &cluster.replica;
    replica
        .log
        .configure(&SettingsChange::new().set("cleanup_policy", "compact").unwrap())
        .unwrap();
    assert!(replica.follow(2));
    for (offset, epoch) in [(0, 1), (5, 2)] {
        let batch = crate::cluster::tests::numbered(offset, epoch, 1);
        replica.log.append_as_follower(batch, Durability::Written).unwrap();
    }
    replica.lead(assignment(3, 1, &[ME])).unwrap();
    assert_eq!(replica.diverges(3, 1), Ok(None), "epoch 1 seems to end at 5");
    assert!(replica.may_diverge_in_gap(OTHER, 1) && !replica.may_diverge_in_gap(OTHER, -1));
    assert_eq!(replica.diverges_in_gap(3, 1).unwrap(), Some((1, 1)));
    assert_eq!(replica.diverges_in_gap(1, 1).unwrap(), None);
}

#[test]
fn a_leader_is_ticked_only_while_something_may_time_out() {
    let cluster = cluster();
    let replica = &cluster.replica;
    let is_listed_after_tick = || {
        replica.context.with_deadlines.lock().clear();
        replica.tick(runtime::now());
        !replica.context.with_deadlines.lock().is_empty()
    };
    replica.lead(assignment(3, 1, &[ME, OTHER])).unwrap();
    assert!(is_listed_after_tick(), "the follower has not fetched");
    replica.fetched(OTHER, 20, 0, 0).unwrap();
    assert!(!is_listed_after_tick());
    let until = runtime::now() + Duration::from_secs(3600);
    replica.when_deleted(1, until, Box::new(|_| ()));
    assert!(!replica.context.with_deadlines.lock().is_empty() && is_listed_after_tick());
}
