//! Images of records that Kafka's controllers write.

#![forbid(unsafe_code)]

use super::Policies;
use super::{Image, Published, new};
use crate::cluster::{Fault, MetadataListener};
use bytes::{Bytes, BytesMut};
use loglane::Uuid;
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::{
    AbortTransactionRecord, BeginTransactionRecord, BrokerId, BrokerRegistrationChangeRecord,
    ClearElrRecord, ConfigRecord, EndTransactionRecord, FeatureLevelRecord, MetadataRecord,
    NoOpRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord,
    TopicName, TopicRecord, UnregisterBrokerRecord,
};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

const DIRECTORY: Uuid = Uuid::from_u128(1000);

/// Takes records, and gives images.
struct Log {
    published: Arc<Published>,
    follower: Box<dyn MetadataListener>,
    end: i64,
    /// How many settings there were each time when they were new.
    told: Receiver<usize>,
}

impl Log {
    fn new() -> Log {
        let (tell, told) = channel();
        let tell = move |policies: &Policies| tell.send(policies.settings.len()).unwrap();
        let (published, follower) = new(tell);
        Log { published, follower: Box::new(follower), end: 0, told }
    }

    /// Takes a batch, and publishes what comes of it.
    fn add(&mut self, records: impl IntoIterator<Item = MetadataRecord>) -> Result<(), Fault> {
        let values: Vec<Bytes> = records.into_iter().map(written).collect();
        self.end += i64::try_from(values.len()).unwrap();
        self.follower.records(&values, self.end, 1)?;
        self.follower.publish();
        Ok(())
    }

    fn image(&self) -> Arc<Image> {
        self.published.load()
    }

    fn names(&self) -> Vec<String> {
        self.image().topics.all().map(|topic| topic.name.to_string()).collect()
    }
}

/// In the latest version.
pub(crate) fn written(record: MetadataRecord) -> Bytes {
    for version in (0..5).rev() {
        let mut value = BytesMut::new();
        if record.encode(&mut value, version).is_ok() {
            return value.freeze();
        }
    }
    panic!("no version has it");
}

pub(crate) fn topic(name: &'static str, id: u128) -> MetadataRecord {
    let record = TopicRecord::default().with_name(TopicName(name.into()));
    record.with_topic_id(Uuid::from_u128(id)).into()
}

pub(crate) fn partition(topic: u128, number: i32, replicas: &[i32]) -> MetadataRecord {
    PartitionRecord::default()
        .with_topic_id(Uuid::from_u128(topic))
        .with_partition_id(number)
        .with_replicas(replicas.iter().copied().map(BrokerId).collect())
        .with_isr(replicas.to_vec())
        .with_directories(vec![DIRECTORY; replicas.len()])
        .with_leader(BrokerId(replicas[0]))
        .with_leader_epoch(0)
        .into()
}

pub(crate) fn node(id: i32, listeners: &[&'static str]) -> MetadataRecord {
    let endpoints = listeners.iter().map(|name| {
        let endpoint = BrokerEndpoint::default().with_name((*name).into()).with_port(9092);
        endpoint.with_host(format!("{}{id}", name.to_lowercase()).into())
    });
    RegisterBrokerRecord::default()
        .with_broker_id(BrokerId(id))
        .with_broker_epoch(10)
        .with_end_points(endpoints.collect())
        .with_rack(None)
        .with_log_dirs(vec![DIRECTORY])
        .into()
}

/// 1 fences, −1 lets it work, 0 changes nothing.
pub(crate) fn fence(id: i32, change: i8) -> BrokerRegistrationChangeRecord {
    let record = BrokerRegistrationChangeRecord::default().with_broker_id(BrokerId(id));
    record.with_broker_epoch(10).with_fenced(change)
}

fn change(topic: u128, number: i32) -> PartitionChangeRecord {
    let record = PartitionChangeRecord::default().with_topic_id(Uuid::from_u128(topic));
    record.with_partition_id(number)
}

fn setting(topic: &'static str, value: Option<&'static str>) -> MetadataRecord {
    ConfigRecord::default()
        .with_resource_type(2)
        .with_resource_name(topic.into())
        .with_name("retention.ms".into())
        .with_value(value.map(Into::into))
        .into()
}

/// An image of these records.
pub(crate) fn image_of(records: impl IntoIterator<Item = MetadataRecord>) -> Arc<Image> {
    let mut log = Log::new();
    log.add(records).unwrap();
    log.image()
}

#[test]
fn partitions_keep_what_a_change_leaves_out_and_elections_raise_the_epoch() {
    let mut log = Log::new();
    log.add([topic("orders", 7), partition(7, 0, &[1, 2, 3]), partition(7, 1, &[2])]).unwrap();
    let before = log.image();
    let smaller = change(7, 0).with_isr(Some(vec![BrokerId(2)]));
    let eligible = smaller.with_eligible_leader_replicas(Some(vec![BrokerId(1)]));
    log.add([eligible.with_leader(BrokerId(2)).into()]).unwrap();
    log.add([change(7, 0).with_leader(BrokerId(2)).into()]).unwrap();
    let after = log.image();
    let look = |image: &Image| {
        let partition = &image.topics.by_name("orders").unwrap().partitions[&0];
        let counts = [&partition.replicas, &partition.isr, &partition.eligible].map(Vec::len);
        (partition.leader.0, partition.leader_epoch, counts)
    };
    assert_eq!(look(&before), (1, 0, [3, 3, 0]), "an image does not change");
    assert_eq!(look(&after), (2, 2, [3, 1, 1]));
    log.add([ClearElrRecord::default().into()]).unwrap();
    assert_eq!(look(&log.image()), (2, 2, [3, 1, 0]));
    assert!(log.add([change(7, 2).into()]).unwrap_err().0.contains("orders-2"));
    assert!(log.add([change(8, 0).into()]).is_err());
}

#[test]
fn a_topic_goes_with_its_settings_and_its_name_is_free_again() {
    let mut log = Log::new();
    log.add([topic("a", 1), setting("a", Some("5")), topic("b", 2), setting("b", Some("6"))])
        .unwrap();
    let removed = RemoveTopicRecord::default().with_topic_id(Uuid::from_u128(1));
    log.add([removed.into(), topic("a", 3)]).unwrap();
    assert_eq!(log.names(), ["a", "b"]);
    let image = log.image();
    assert_eq!(image.topics.by_name("a").unwrap().id, Uuid::from_u128(3));
    assert!(image.topics.by_id(&Uuid::from_u128(1)).is_none());
    let settings: Vec<_> = image.policies.settings_of(2).map(|(name, _)| name).collect();
    assert_eq!(settings, ["b"]);
    log.add([setting("b", None)]).unwrap();
    log.add([NoOpRecord::default().into()]).unwrap();
    assert_eq!(log.told.try_iter().collect::<Vec<_>>(), [2, 1, 0], "told when they are new");
}

#[test]
fn brokers_come_and_go() {
    let mut log = Log::new();
    log.add([node(1, &["IN", "OUT"]), node(2, &["IN"])]).unwrap();
    log.add([fence(1, -1).into()]).unwrap();
    let alive = |log: &Log| {
        let image = log.image();
        let alive = image.nodes.iter().filter(|(_, node)| !node.is_fenced);
        alive.map(|(id, _)| id.0).collect::<Vec<_>>()
    };
    assert_eq!(alive(&log), [1]);
    log.add([fence(1, 0).into(), fence(2, -1).into()]).unwrap();
    assert_eq!(alive(&log), [1, 2]);
    let image = log.image();
    let node = &image.nodes[&BrokerId(1)];
    assert_eq!(node.endpoint("OUT"), Some(("out1".into(), 9092)));
    assert_eq!(node.endpoint("NONE"), None);
    log.add([fence(1, 1).into()]).unwrap();
    let gone = UnregisterBrokerRecord::default().with_broker_id(BrokerId(2)).with_broker_epoch(10);
    log.add([gone.clone().into()]).unwrap();
    assert_eq!((alive(&log), log.image().nodes.len()), (vec![], 1));
    assert!(log.add([gone.into()]).is_err(), "there is no such broker any more");
    assert!(
        log.add([fence(1, 1).with_broker_epoch(9).into()]).is_err(),
        "that was an earlier start"
    );
}

#[test]
fn replicas_are_offline_with_their_broker_or_their_directory() {
    let nodes = [node(1, &["IN"]), node(2, &["IN"]), node(3, &["OUT"]), node(4, &["IN"])];
    let at_work = [1, 2, 3].map(|id| fence(id, -1).into());
    let of_topic = [topic("t", 1), partition(1, 0, &[1, 2, 3, 4, 5])];
    let lost = vec![DIRECTORY, Uuid::from_u128(2), DIRECTORY, DIRECTORY, DIRECTORY];
    let lost = change(1, 0).with_directories(Some(lost)).into();
    let image = image_of(nodes.into_iter().chain(at_work).chain(of_topic).chain([lost]));
    let partition = &image.topics.by_name("t").unwrap().partitions[&0];
    let offline = partition.offline(&image.nodes, "IN").into_iter().map(|id| id.0);
    assert_eq!(offline.collect::<Vec<_>>(), [2, 3, 4, 5]);
    assert_eq!(partition.reachable_leader(&image.nodes, "IN"), Some(BrokerId(1)));
    assert_eq!(partition.reachable_leader(&image.nodes, "OUT"), None);
}

#[test]
fn a_transaction_takes_effect_at_once_or_not_at_all() {
    let begin = || MetadataRecord::from(BeginTransactionRecord::default());
    let (end, abort) = (EndTransactionRecord::default(), AbortTransactionRecord::default());
    let mut log = Log::new();
    log.add([topic("a", 1), begin(), topic("b", 2)]).unwrap();
    assert_eq!(log.names(), ["a"], "the transaction is open");
    log.add([topic("c", 3)]).unwrap();
    assert_eq!(log.names(), ["a"]);
    log.add([end.clone().into(), begin(), topic("d", 4)]).unwrap();
    assert_eq!(log.names(), ["a", "b", "c"]);
    log.add([abort.clone().into(), topic("e", 5)]).unwrap();
    assert_eq!(log.names(), ["a", "b", "c", "e"]);
    assert_eq!(log.image().end_offset, 9);
    assert!(log.add([end.into()]).is_err() && log.add([abort.into()]).is_err());
    assert!(log.add([begin(), begin()]).is_err());
}

#[test]
fn a_snapshot_replaces_everything_once_it_is_complete() {
    let level = |name: &'static str, level| {
        let record = FeatureLevelRecord::default().with_name(name.into());
        MetadataRecord::from(record.with_feature_level(level))
    };
    let mut log = Log::new();
    log.add([topic("old", 1), level("group.version", 1), level("x", 1), level("x", 0)]).unwrap();
    assert_eq!(log.image().features.len(), 1, "level 0 is off");
    log.follower.begin_snapshot();
    log.add([topic("half", 2)]).unwrap();
    assert_eq!(log.names(), ["old"]);
    log.follower.give_up_snapshot();
    log.add([topic("new", 3)]).unwrap();
    assert_eq!(log.names(), ["new", "old"]);
    log.follower.begin_snapshot();
    log.follower.kraft_version(1);
    log.add([topic("whole", 4)]).unwrap();
    log.follower.end_snapshot(100, 2).unwrap();
    log.follower.publish();
    assert_eq!((log.names(), log.image().end_offset), (vec!["whole".to_owned()], 100));
    assert_eq!(log.image().features.keys().collect::<Vec<_>>(), ["kraft.version"]);
}

#[test]
fn a_record_that_is_not_known_stops_the_broker() {
    let mut log = Log::new();
    for value in [&[1, 100, 0][..], &[1, 2, 9, 0]] {
        let error = log.follower.records(&[Bytes::from_static(value)], 1, 1).unwrap_err();
        assert!(error.0.contains("does not know"), "{}", error.0);
    }
}

#[test]
fn the_version_of_topics_rises_with_their_sizes_and_not_with_elections() {
    let mut log = Log::new();
    let mut version_after = |record: MetadataRecord| {
        log.add([record]).unwrap();
        log.image().topics.version
    };
    let (made, grown) = (version_after(topic("t", 7)), version_after(partition(7, 0, &[1, 2])));
    assert!(made < grown);
    assert_eq!(version_after(change(7, 0).with_leader(BrokerId(2)).into()), grown);
    // This snapshot has as many records as the log had.
    let before = log.image();
    log.follower.begin_snapshot();
    log.follower.records(&[topic("u", 8), partition(8, 0, &[1])].map(written), 0, 1).unwrap();
    log.follower.end_snapshot(9, 1).unwrap();
    log.follower.publish();
    assert_eq!(before.topics.deleted_in(&log.image().topics), [TopicName("t".into())]);
}
