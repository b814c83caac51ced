//! Replicas with faults, on real logs. The tests play the controller, and a thread plays the leader, broker 1. This is broker 3.

#![forbid(unsafe_code)]

use super::health::Health;
use super::replica_metadata::ReplicaMetadata;
use super::*;
use crate::cluster::connection::{Address, ClientSecurity};
use crate::cluster::dir_assignments::Assign;
use crate::cluster::fetchers::Fetchers;
use crate::cluster::image::{self, LOST, tests as records};
use crate::cluster::replication::Replication;
use crate::cluster::tests::{batch, controller, node, written};
use crate::cluster::{LastRun, MetadataListener, Shutdown};
use crate::sync::Mutex;
use crate::threads::Threads;
use crate::{Options, runtime};
use bytes::Bytes;
use loglane::{Config, Durability, Engine, EngineOptions, HighWatermark, Offset, SettingsChange};
use loglane_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::{
    AlterPartitionRequest, ConfigRecord, FeatureLevelRecord, FetchRequest, FetchResponse,
    MetadataRecord, PartitionChangeRecord, RegisterBrokerRecord,
};
use loglane_protocol::{Message, ResponseError as Code};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;

const LONG: Duration = Duration::from_secs(300);
const TOPIC: u128 = 7;
const HERE: Uuid = Uuid::from_u128(1000);
/// The log has this many batches of one record, in segments of four.
const END: i64 = 12;

fn record(offset: i64) -> Bytes {
    batch(offset, 0, &[&format!("{offset:0900}")])
}

fn open(dir: &Path) -> Arc<Engine> {
    let mut config = Config::new(dir);
    (config.partition.high_watermark, config.shards) = (HighWatermark::SetByHost, 1);
    Arc::new(Engine::open_with(EngineOptions::from(config).cluster_member(true)).unwrap())
}

/// The directory of a broker that has stopped with the whole log.
fn stopped() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path());
    engine.join_cluster(&node().cluster, 3, 41).unwrap();
    let log = engine.create_replica("t", Uuid::from_u128(TOPIC), 0, &SettingsChange::new());
    let log = log.unwrap();
    for offset in 0..END {
        if offset % 4 == 0 {
            log.roll().unwrap();
        }
        log.append_as_follower(record(offset), Durability::Written).unwrap();
    }
    log.set_high_watermark(Offset(END));
    engine.shut_down().unwrap();
    dir
}

/// Flips a bit in the record at offset 5.
fn flip(dir: &Path) {
    let file = dir.join("t-0/00000000000000000004.log");
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[record(0).len() + 500] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

fn strays(dir: &Path) -> Vec<PathBuf> {
    let all = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    all.filter(|path| path.to_string_lossy().ends_with("-stray")).collect()
}

#[track_caller]
fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = runtime::now();
    while !holds() {
        assert!(began.elapsed() < LONG, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn ids(ids: &[i32]) -> Option<Vec<BrokerId>> {
    Some(ids.iter().copied().map(BrokerId).collect())
}

/// A change of the partition: its ISR, and the directory of this broker's replica.
fn change(isr: &[i32], directory: Uuid) -> PartitionChangeRecord {
    PartitionChangeRecord::default()
        .with_topic_id(Uuid::from_u128(TOPIC))
        .with_partition_id(0)
        .with_isr(ids(isr))
        .with_directories(Some(vec![HERE, HERE, directory]))
}

/// A cluster of three live brokers, in which broker 1 leads the partition.
fn cluster((host, port): Address) -> Vec<MetadataRecord> {
    let version = FeatureLevelRecord::default().with_name("metadata.version".into());
    let endpoint = BrokerEndpoint::default().with_name("IN".into()).with_port(port);
    let endpoint = endpoint.with_host(host.into());
    let brokers = [1, 2, 3].map(|id| {
        RegisterBrokerRecord::default()
            .with_broker_id(BrokerId(id))
            .with_broker_epoch(10)
            .with_fenced(false)
            .with_end_points(vec![endpoint.clone()])
            .with_log_dirs(vec![HERE])
            .into()
    });
    let rest = [
        version.with_feature_level(30).into(),
        records::topic("t", TOPIC),
        records::partition(TOPIC, 0, &[1, 2, 3]),
    ];
    brokers.into_iter().chain(rest).collect()
}

struct Broker {
    replicas: Arc<Replicas>,
    previous_epoch: Option<i64>,
    metadata: (Box<dyn MetadataListener>, i64),
    /// The directories that it asks the controller to assign the replica to.
    assigned: Receiver<Uuid>,
    altered: Receiver<AlterPartitionRequest>,
    /// The offsets that it fetches from the leader.
    fetched: Receiver<i64>,
    /// The leader answers with this instead of its records.
    answer: Arc<Mutex<Option<PartitionData>>>,
    running: (Shutdown, Arc<Fetchers>, Option<JoinHandle<()>>),
}

impl Broker {
    /// Starts on a directory. `changes` have happened in the cluster before.
    fn start(dir: &Path, changes: Vec<MetadataRecord>) -> Broker {
        let ((note, fetched), answer) = (channel(), Arc::new(Mutex::new(None)));
        let instead = Arc::clone(&answer);
        let leader = controller(move |(_, version, mut request)| {
            let request = FetchRequest::decode(&mut request, version).unwrap();
            let from = request.topics[0].partitions[0].fetch_offset;
            std::thread::sleep(Duration::from_millis(5));
            let data = instead.lock().clone().unwrap_or_else(|| {
                let data = PartitionData::default().with_high_watermark(END);
                data.with_records(Some(if from < END { record(from) } else { Bytes::new() }))
            });
            let _ = note.send(from);
            let topic = FetchableTopicResponse::default().with_topic_id(Uuid::from_u128(TOPIC));
            let topics = vec![topic.with_partitions(vec![data])];
            written(&FetchResponse::default().with_responses(topics), version)
        });
        let (image, mut loader) = image::new(|_| ());
        let all: Vec<Bytes> =
            cluster(leader).into_iter().chain(changes).map(records::written).collect();
        loader.records(&all, 1, 1).unwrap();
        loader.publish();

        let (dirs, end) = (vec![Dir::new(HERE, &open(dir), Arc::default())], Shutdown::default());
        let last_run = LastRun::recover(&dirs, &node(), &end).unwrap();
        dirs[0].engine.join_cluster(&node().cluster, 3, 42).unwrap();
        let defaults = Options::new("").topic_defaults;
        let threads = Threads::new(|why| unreachable!("a thread ended: {why}"));
        let disk = Arc::new(Pool::new(&threads));
        let replicas = Replicas::new(dirs, &node(), 42, &image, &defaults, LONG, &disk);
        let replication = Replication {
            node: node(),
            broker_epoch: 42,
            image,
            listener: "IN".to_owned(),
            security: ClientSecurity::default(),
            throttle: Throttle::of_follower(3),
            end: end.clone(),
        };
        let fetchers = Fetchers::new(&Arc::new(replication), &threads);
        let ((alter, altered), (assign, assigned)) = (channel(), channel());
        let ask: Ask = Box::new(move |request, then| {
            let _ = alter.send(request);
            then(Err(Code::RequestTimedOut));
        });
        let assign: Assign = Box::new(move |request, _| {
            let _ = assign.send(request.directories[0].id);
        });
        let previous_epoch = last_run.broker_epoch;
        let on = (Arc::clone(&replicas), Arc::clone(&fetchers), end.clone());
        let thread = std::thread::spawn(move || {
            on.0.run(&on.1, (ask, assign), last_run, &on.2, |_| {}).unwrap();
        });
        until("the replicas have their roles", || replicas.has_applied_once());
        let (metadata, running) = ((Box::new(loader) as _, 1), (end, fetchers, Some(thread)));
        Broker { replicas, previous_epoch, metadata, assigned, altered, fetched, answer, running }
    }

    fn learn(&mut self, record: impl Into<MetadataRecord>) {
        let (loader, end) = &mut self.metadata;
        *end += 1;
        loader.records(&[records::written(record.into())], *end, 1).unwrap();
        loader.publish();
    }

    fn replica(&self) -> Arc<Replica> {
        self.replicas.get(&Uuid::from_u128(TOPIC), 0).unwrap()
    }

    #[track_caller]
    fn asks_for(&self, directory: Uuid) {
        while self.assigned.recv_timeout(LONG).unwrap() != directory {}
    }

    #[track_caller]
    fn fetches(&self, offset: i64) {
        while self.fetched.recv_timeout(LONG).unwrap() != offset {}
    }

    /// Waits until a whole round of the replica thread has begun and ended.
    fn settle(&mut self) {
        for _ in 0..2 {
            let version = self.replicas.version();
            self.learn(records::fence(3, 0));
            until("the metadata is applied", || self.replicas.version() > version);
        }
    }

    fn has_whole_log(&self) -> bool {
        let log = &self.replica().log;
        let is_same = |offset| {
            let options = loglane::FetchOptions { max_bytes: 1, ..Default::default() };
            let lease = log.fetch(Offset(offset), &options);
            lease.is_ok_and(|lease| lease.to_vec().unwrap() == record(offset))
        };
        (0..END).all(is_same)
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let (end, fetchers, thread) = &mut self.running;
        end.set();
        let ended = thread.take().map(JoinHandle::join);
        fetchers.end();
        self.replicas.dirs[0].engine.shut_down().unwrap();
        assert!(std::thread::panicking() || matches!(ended, Some(Ok(()))));
    }
}

#[test]
fn a_damaged_follower_goes_offline_is_copied_again_and_returns() {
    let dir = stopped();
    flip(dir.path());
    let mut broker = Broker::start(dir.path(), vec![change(&[1, 2], HERE).into()]);
    assert_eq!(broker.previous_epoch, None);
    broker.asks_for(LOST);
    broker.settle();
    assert!(broker.fetched.try_recv().is_err(), "a fetch would bring it into the ISR");
    assert_eq!(broker.replica().leads_or_follows(-1), Err(Code::NotLeaderOrFollower));

    // The leader is damaged in the same place.
    let mut bad = record(5).to_vec();
    bad[500] ^= 1;
    let answer = PartitionData::default().with_high_watermark(END);
    *broker.answer.lock() = Some(answer.with_records(Some(bad.into())));
    broker.learn(change(&[1, 2], LOST));
    (0..2).for_each(|_| broker.fetches(5));
    assert_eq!((broker.replica().log.log_end_offset().0, strays(dir.path()).len()), (END, 0));

    *broker.answer.lock() = None;
    [4, END].into_iter().for_each(|offset| broker.fetches(offset));
    broker.settle();
    assert!(broker.has_whole_log());
    assert!(broker.assigned.try_iter().all(|dir| dir == LOST), "it is not in the ISR yet");
    assert_eq!(strays(dir.path()).len(), 2);
    broker.learn(change(&[1, 2, 3], LOST));
    broker.asks_for(HERE);
    let kept = strays(dir.path());
    assert!(kept.len() == 1 && kept[0].join("00000000000000000004.log").exists(), "{kept:?}");
}

#[test]
fn a_leader_whose_fetch_finds_damage_hands_the_partition_over() {
    let dir = stopped();
    let elected = change(&[1, 2, 3], HERE).with_leader(BrokerId(3));
    let broker = Broker::start(dir.path(), vec![elected.into()]);
    assert_eq!(broker.previous_epoch, Some(41));
    flip(dir.path());
    broker.replica().log.verify().unwrap();
    assert_eq!(broker.replica().at_damage(Offset(5)).0, AtDamage::Retry);
    broker.asks_for(LOST);
}

#[test]
fn the_last_copy_leads_and_skips_only_records_that_no_replica_has() {
    let dir = stopped();
    flip(dir.path());
    let elected = change(&[3], HERE).with_leader(BrokerId(3));
    let down = [1, 2].map(|id| records::fence(id, 1).into());
    let mut broker = Broker::start(dir.path(), [vec![elected.into()], down.into()].concat());
    broker.settle();
    let replica = broker.replica();
    assert_eq!(replica.leads(-1), Ok(1));
    assert_eq!(replica.at_damage(Offset(5)).0, AtDamage::Refuse);
    broker.learn(records::fence(1, -1));
    broker.settle();
    assert_eq!(replica.at_damage(Offset(5)).0, AtDamage::Retry, "broker 1 may take over");
    replica.note_log_end(BrokerId(1), 1, LogEnd { epoch: 0, offset: 5 });
    assert_eq!(replica.at_damage(Offset(5)).0, AtDamage::Refuse);
    replica.note_log_end(BrokerId(2), 1, LogEnd { epoch: 0, offset: 2 });
    assert_eq!(replica.at_damage(Offset(5)), (AtDamage::Skip, Offset(6)));
    assert!(broker.assigned.try_recv().is_err() && strays(dir.path()).is_empty());
}

#[test]
fn a_replica_that_has_lost_its_log_waits_for_an_eligible_one() {
    let (wiped, relabelled) = (tempfile::tempdir().unwrap(), stopped());
    let other_id = "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAACA";
    std::fs::write(relabelled.path().join("t-0/partition.metadata"), other_id).unwrap();
    let waiting = change(&[], HERE).with_leader(BrokerId(-1)).with_last_known_elr(ids(&[3]));
    for (dir, eligible) in [(wiped, &[2][..]), (relabelled, &[2, 3])] {
        let waiting = waiting.clone().with_eligible_leader_replicas(ids(eligible));
        Broker::start(dir.path(), vec![waiting.into(), records::fence(2, 1).into()]).asks_for(LOST);
    }
}

#[test]
fn an_elected_replica_that_may_lack_records_lets_the_longest_log_lead() {
    let last = change(&[], HERE).with_leader(BrokerId(-1)).with_last_known_elr(ids(&[3]));
    let elected = change(&[3], HERE).with_leader(BrokerId(3)).with_last_known_elr(ids(&[]));
    let (wiped, original, copy) =
        (tempfile::tempdir().unwrap(), stopped(), tempfile::tempdir().unwrap());
    let mut cp = std::process::Command::new("cp");
    assert!(cp.arg("-aT").args([original.path(), copy.path()]).status().unwrap().success());
    // The original is a snapshot from before the last registration, since the controller has not accepted its epoch.
    for dir in [&wiped, &copy, &original] {
        // It stops once before the controller knows of the loss.
        drop(Broker::start(dir.path(), vec![last.clone().into()]));
        let mut broker =
            Broker::start(dir.path(), vec![last.clone().into(), elected.clone().into()]);
        let replica = broker.replica();
        replica.note_log_end(BrokerId(1), 2, LogEnd { epoch: 0, offset: 20 });
        broker.settle();
        assert_eq!(replica.leads(-1), Err(Code::NotLeaderOrFollower));
        assert!(broker.altered.try_recv().is_err(), "broker 2 may have more");
        replica.note_log_end(BrokerId(2), 2, LogEnd { epoch: 1, offset: 15 });
        let asked =
            broker.altered.recv_timeout(LONG).unwrap().topics.remove(0).partitions.remove(0);
        let isr: Vec<i32> = asked.new_isr_with_epochs.iter().map(|one| one.broker_id.0).collect();
        assert_eq!(isr, [3, 2], "a later epoch counts more than a higher offset");
        broker.learn(change(&[3, 2], HERE));
        broker.asks_for(LOST);
        assert_eq!(replica.leads(-1), Err(Code::NotLeaderOrFollower));
    }
}

#[test]
fn an_offline_replica_that_an_elected_one_hands_over_to_comes_online() {
    let dir = stopped();
    let mut broker = Broker::start(dir.path(), vec![change(&[1], LOST).into()]);
    broker.fetches(END);
    // Broker 1 lacks records, so it serves no fetch, and this replica never catches up with it.
    broker.learn(change(&[1, 3], LOST));
    broker.asks_for(HERE);
    broker.learn(change(&[1, 3], HERE));
    broker.settle();
    assert!(!broker.replica().health().wants_offline());
}

#[test]
fn an_elected_replica_leads_when_no_log_is_longer() {
    let dir = stopped();
    let mut broker = Broker::start(
        dir.path(),
        vec![change(&[], LOST).with_leader(BrokerId(-1)).with_last_known_elr(ids(&[3])).into()],
    );
    broker.asks_for(HERE);
    // The assignment itself elects nobody, so it is sent again.
    broker.learn(change(&[], HERE));
    broker.settle();
    broker.assigned.try_iter().for_each(drop);
    broker.asks_for(HERE);
    broker.learn(change(&[3], HERE).with_leader(BrokerId(3)));
    broker.settle();
    let replica = broker.replica();
    for id in [1, 2] {
        assert_eq!(replica.leads(-1), Err(Code::NotLeaderOrFollower));
        replica.note_log_end(BrokerId(id), 2, LogEnd { epoch: 0, offset: END });
    }
    until("it leads", || replica.leads(-1) == Ok(2));
}

#[test]
fn a_log_that_does_not_open_is_set_aside_and_copied_again() {
    let dir = stopped();
    std::fs::write(dir.path().join("t-0/00000000000000000008.log"), [0x7f; 4000]).unwrap();
    let mut broker = Broker::start(dir.path(), vec![change(&[1, 2], HERE).into()]);
    broker.asks_for(LOST);
    assert!(strays(dir.path()).is_empty());
    broker.learn(change(&[1, 2], LOST));
    broker.fetches(END);
    assert!(broker.has_whole_log() && !strays(dir.path()).is_empty());
}

#[test]
fn a_replica_that_was_moved_away_is_not_used_when_it_comes_back() {
    let dir = stopped();
    let moved =
        change(&[1, 2], HERE).with_replicas(ids(&[1, 2])).with_directories(Some(vec![HERE; 2]));
    let mut broker = Broker::start(dir.path(), vec![moved.into()]);
    let kept = strays(dir.path());
    assert!(kept.len() == 1 && kept[0].join("00000000000000000008.log").exists(), "{kept:?}");
    broker.learn(change(&[1, 2], HERE).with_replicas(ids(&[1, 2, 3])));
    assert_eq!(broker.fetched.recv_timeout(LONG), Ok(0));
}

#[test]
fn a_topic_with_tiered_storage_is_neither_led_nor_followed() {
    let dir = stopped();
    let elected = change(&[1, 2, 3], HERE).with_leader(BrokerId(3));
    let mut broker = Broker::start(dir.path(), vec![elected.into()]);
    let replica = broker.replica();
    let tiered = ConfigRecord::default().with_resource_type(2).with_resource_name("t".into());
    broker.learn(tiered.with_name("remote.storage.enable".into()).with_value(Some("true".into())));
    broker.asks_for(LOST);
    assert!(replica.leads(-1).is_err() && broker.replicas.all().is_empty());
    broker.learn(change(&[1, 2], LOST).with_leader(BrokerId(1)));
    broker.settle();
    assert!(broker.fetched.try_recv().is_err());
    assert!(dir.path().join("t-0/00000000000000000000.log").exists());
}

#[test]
fn a_replica_on_a_full_disk_goes_offline_only_while_another_one_can_lead() {
    let standing = |changes: Vec<MetadataRecord>| {
        let image = records::image_of(cluster((String::new(), 0)).into_iter().chain(changes));
        let topic = image.topics.by_name("t").unwrap();
        ReplicaMetadata::of(&image, topic, &topic.partitions[&0], BrokerId(3))
    };
    let elected = |isr| change(isr, HERE).with_leader(BrokerId(3)).into();
    let mut health = Health::new(false);
    for (changes, is_full, goes_offline) in [
        (vec![elected(&[2, 3])], true, true),
        (vec![elected(&[3])], true, false),
        (vec![elected(&[2, 3]), records::fence(2, 1).into()], true, false),
        (vec![change(&[1, 2], LOST).into()], true, true),
        (vec![change(&[1, 2], LOST).into()], false, false),
    ] {
        health.update(None, is_full, &standing(changes));
        let is_paused = health.fetch_mode() == FetchMode::Paused;
        assert_eq!((health.wants_offline(), is_paused), (goes_offline, goes_offline));
    }
}

/// Collects the lines that any thread logs at WARN.
struct Warnings(std::sync::mpsc::Sender<String>);

impl tracing::Subscriber for Warnings {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::WARN
    }

    fn event(&self, event: &tracing::Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            line += &format!(" {field}={value:?}");
        });
        let _ = self.0.send(line);
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}
    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}
    fn enter(&self, _: &tracing::span::Id) {}
    fn exit(&self, _: &tracing::span::Id) {}
}

#[test]
fn a_follower_that_cannot_go_on_says_why() {
    let (tell, warnings) = channel();
    tracing::subscriber::set_global_default(Warnings(tell)).unwrap();
    let dir = stopped();
    let broker = Broker::start(dir.path(), Vec::new());
    let mut old = record(END).to_vec();
    old[16] = 1;
    *broker.answer.lock() = Some(PartitionData::default().with_records(Some(old.into())));
    let mut lines = std::iter::repeat_with(|| warnings.recv_timeout(LONG).unwrap());
    let line = lines.find(|line| line.contains("message format 1")).unwrap();
    assert!(line.contains("partition=t-0") && line.contains("offset=12"), "{line}");
}

#[test]
fn a_directory_that_has_left_its_cluster_does_not_join_it_again() {
    let dir = stopped();
    Engine::open_with(EngineOptions::new(dir.path()).leave_cluster(true)).unwrap().close().unwrap();
    let dirs = [Dir::new(HERE, &open(dir.path()), Arc::default())];
    let refused = LastRun::recover(&dirs, &node(), &Shutdown::default()).err().unwrap().to_string();
    assert!(refused.contains("has left this cluster"), "{refused}");
    let other = Node { cluster: "other".to_owned(), ..Node::clone(&node()) };
    assert_eq!(LastRun::recover(&dirs, &other, &Shutdown::default()).unwrap().broker_epoch, None);
}

#[test]
fn a_note_of_incomplete_replicas_that_cannot_be_looked_at_is_not_taken_for_absent() {
    let dir = stopped();
    let dirs = [Dir::new(HERE, &open(dir.path()), Arc::default())];
    let note = dir.path().join("loglane-incomplete");
    // A look at a link to itself fails with ELOOP, for root too.
    std::os::unix::fs::symlink(&note, &note).unwrap();
    let refused = LastRun::recover(&dirs, &node(), &Shutdown::default()).err().unwrap().to_string();
    assert!(refused.contains("loglane-incomplete") && note.is_symlink(), "{refused}");
}
