//! A controller whose metadata log has the records that a test gives it, and a broker that joins it.
#![allow(dead_code, reason = "each test file uses a part of it")]

pub(crate) mod leader;
mod node;

use bytes::{Bytes, BytesMut};
use loglane::Uuid;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane_broker::{Options, Properties};
use loglane_protocol::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::*;
use loglane_protocol::{Message, ResponseError as Code};
use node::{Asked, written};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

/// The id of the broker.
pub(crate) const BROKER: i32 = 1;
const CONTROLLER: i32 = 100;
const DIRECTORY: Uuid = Uuid::from_u128(1000);
const APIS: &[(ApiKey, i16)] = &[
    (ApiKey::ApiVersions, 4),
    (ApiKey::Fetch, 18),
    (ApiKey::BrokerRegistration, 4),
    (ApiKey::BrokerHeartbeat, 2),
    (ApiKey::AlterPartition, 3),
    (ApiKey::Envelope, 0),
];

/// It lasts as long as the process.
pub(crate) struct Controller {
    port: OnceLock<u16>,
    state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    /// One batch for each record.
    log: Vec<Vec<u8>>,
    /// The port of the broker, when it has registered.
    pub(crate) port: Option<u16>,
    /// The broker stays fenced for this number of further heartbeats.
    pub(crate) fenced_heartbeats: usize,
    /// Whether AlterPartition works. Otherwise only the test changes an ISR.
    pub(crate) accepts_isr: bool,
    /// Whether each forwarded request gets an error. Otherwise only IncrementalAlterConfigs may come.
    pub(crate) refuses_envelopes: bool,
    /// The replica ids of all fetches of the metadata log.
    pub(crate) fetchers: BTreeSet<i32>,
    /// The last heartbeat has named a cordoned directory.
    pub(crate) is_cordoned: bool,
    broker_epoch: i64,
    is_unfenced: bool,
    /// The partition epoch of partition 0 of each topic.
    partition_epochs: BTreeMap<Uuid, i32>,
}

impl Controller {
    pub(crate) fn start() -> Arc<Controller> {
        let controller = Arc::new(Controller { port: OnceLock::new(), state: Mutex::default() });
        let level = FeatureLevelRecord::default().with_name("metadata.version".into());
        controller.state().add(level.with_feature_level(30));
        let this = Arc::clone(&controller);
        let port = node::listen(node::versions(APIS), move |asked| this.respond(asked));
        controller.port.set(port).unwrap();
        controller
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Formats a directory, and returns the options of a broker that joins with it.
    pub(crate) fn options(&self, dir: &Path) -> Options {
        self.options_with(dir, "")
    }

    /// Does the same as [`Controller::options`], with further lines of `server.properties`.
    pub(crate) fn options_with(&self, dir: &Path, more: &str) -> Options {
        let (mut properties, mut options) = (Properties::default(), Options::new(dir));
        properties.read((self.format(dir) + more).as_bytes()).unwrap();
        properties.apply(&mut options).unwrap();
        options
    }

    /// Formats a directory, and returns the `server.properties` of a broker that joins with it.
    pub(crate) fn format(&self, dir: &Path) -> String {
        let id = loglane::topic_id_text(DIRECTORY);
        let meta = format!("version=1\ncluster.id=c\nnode.id={BROKER}\ndirectory.id={id}\n");
        std::fs::write(dir.join("meta.properties"), meta).unwrap();
        format!(
            "process.roles=broker\nnode.id={BROKER}\nlog.dirs={}\nlisteners=PLAINTEXT://127.0.0.1:0\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:{}\n\
             replica.lag.time.max.ms=600000\n",
            dir.display(),
            self.port.wait()
        )
    }

    fn respond(&self, (key, version, mut request): Asked) -> BytesMut {
        fn read<R: Message>(request: &mut Bytes, version: i16) -> R {
            R::decode(request, version).unwrap()
        }
        let request = &mut request;
        match key {
            ApiKey::Fetch => written(&self.fetch(&read(request, version)), version),
            ApiKey::Envelope => written(&self.state().alter(read(request, version)), version),
            ApiKey::AlterPartition => {
                written(&self.state().alter_partition(read(request, version)), version)
            }
            ApiKey::BrokerRegistration => {
                written(&self.state().register(&read(request, version)), version)
            }
            ApiKey::BrokerHeartbeat => {
                written(&self.state().heartbeat(&read(request, version)), version)
            }
            _ => unreachable!("the controller does not offer {key:?}"),
        }
    }

    fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        self.state().fetchers.insert(request.replica_state.replica_id.0);
        let asked = &request.topics[0].partitions[0];
        let leader =
            LeaderIdAndEpoch::default().with_leader_id(CONTROLLER.into()).with_leader_epoch(1);
        let mut partition = PartitionData::default().with_current_leader(leader);
        if asked.current_leader_epoch == 1 {
            std::thread::sleep(Duration::from_millis(10));
            let log = &self.state().log;
            partition.high_watermark = log.len().try_into().unwrap();
            partition.records = Some(log[asked.fetch_offset.try_into().unwrap()..].concat().into());
        } else {
            partition.error_code = Code::FencedLeaderEpoch.code();
        }
        let endpoint =
            NodeEndpoint::default().with_node_id(CONTROLLER.into()).with_host("127.0.0.1".into());
        FetchResponse::default()
            .with_responses(vec![
                FetchableTopicResponse::default().with_partitions(vec![partition]),
            ])
            .with_node_endpoints(vec![endpoint.with_port((*self.port.wait()).into())])
    }
}

impl State {
    pub(crate) fn add(&mut self, record: impl Into<MetadataRecord>) {
        let record = record.into();
        let value = (0..5).rev().find_map(|version| {
            let mut value = BytesMut::new();
            record.encode(&mut value, version).is_ok().then_some(value)
        });
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(1, None, Some(&value.unwrap()), &[]).unwrap();
        let mut batch = batch.build().unwrap();
        stamp(&mut batch, self.log.len().try_into().unwrap(), 1);
        self.log.push(batch);
    }

    /// Adds a topic with one partition. The broker leads it and is alone in the ISR, and broker 2 has the other replica.
    pub(crate) fn add_topic(&mut self, name: &'static str, id: Uuid) {
        self.add(TopicRecord::default().with_name(TopicName(name.into())).with_topic_id(id));
        let partition = PartitionRecord::default()
            .with_topic_id(id)
            .with_partition_id(0)
            .with_replicas(vec![BROKER.into(), 2.into()])
            .with_directories(vec![DIRECTORY; 2])
            .with_isr(vec![BROKER])
            .with_leader(BROKER.into());
        self.add(partition.with_leader_epoch(0).with_partition_epoch(0));
    }

    /// Registers and unfences another broker. Returns its broker epoch.
    pub(crate) fn add_broker(&mut self, id: i32, port: u16) -> i64 {
        let epoch = self.log.len().try_into().unwrap();
        let endpoint =
            BrokerEndpoint::default().with_name("PLAINTEXT".into()).with_host("127.0.0.1".into());
        let record = RegisterBrokerRecord::default()
            .with_broker_id(id.into())
            .with_broker_epoch(epoch)
            .with_end_points(vec![endpoint.with_port(port)])
            .with_log_dirs(vec![DIRECTORY]);
        self.add(record.with_fenced(false));
        epoch
    }

    /// Changes the ISR of partition 0 of a topic. With a leader it is an election, which begins the next leader epoch. Returns the new
    /// partition epoch.
    pub(crate) fn change(&mut self, topic: Uuid, isr: &[i32], leader: Option<i32>) -> i32 {
        let mut change = PartitionChangeRecord::default().with_topic_id(topic).with_partition_id(0);
        change.isr = Some(isr.iter().copied().map(BrokerId).collect());
        change.leader = leader.map_or(change.leader, BrokerId);
        self.add(change);
        let epoch = self.partition_epochs.entry(topic).or_default();
        *epoch += 1;
        *epoch
    }

    /// Accepts each ISR that is proposed for the present partition epoch.
    fn alter_partition(&mut self, request: AlterPartitionRequest) -> AlterPartitionResponse {
        if !self.accepts_isr {
            return AlterPartitionResponse::default()
                .with_error_code(Code::UnknownServerError.code());
        }
        let topics = request.topics.into_iter().map(|topic| {
            let (id, asked) = (topic.topic_id, &topic.partitions[0]);
            let isr = asked.new_isr_with_epochs.iter().map(|broker| broker.broker_id.0);
            let isr: Vec<i32> = isr.collect();
            let mut result = alter_partition_response::PartitionData::default();
            if asked.partition_epoch == *self.partition_epochs.entry(id).or_default() {
                (result.leader_id, result.leader_epoch) = (request.broker_id, asked.leader_epoch);
                result.partition_epoch = self.change(id, &isr, None);
                result.isr = isr.into_iter().map(BrokerId).collect();
            } else {
                result.error_code = Code::InvalidUpdateVersion.code();
            }
            let topic = alter_partition_response::TopicData::default().with_topic_id(id);
            topic.with_partitions(vec![result])
        });
        AlterPartitionResponse::default().with_topics(topics.collect())
    }

    /// Stores forwarded settings without a check, as Kafka's controllers do with those of brokers.
    fn alter(&mut self, envelope: EnvelopeRequest) -> EnvelopeResponse {
        if self.refuses_envelopes {
            return EnvelopeResponse::default().with_error_code(Code::UnknownServerError.code());
        }
        let mut data = envelope.request_data;
        let header = RequestHeader::decode(&mut data, 2).unwrap();
        let mut response = IncrementalAlterConfigsResponse::default();
        for resource in IncrementalAlterConfigsRequest::decode(&mut data, 1).unwrap().resources {
            let (kind, name) = (resource.resource_type, resource.resource_name);
            for config in resource.configs {
                let record = ConfigRecord::default()
                    .with_resource_type(kind)
                    .with_resource_name(name.clone());
                self.add(record.with_name(config.name).with_value(config.value));
            }
            let done = incremental_alter_configs_response::AlterConfigsResourceResponse::default();
            response.responses.push(done.with_resource_type(kind).with_resource_name(name));
        }
        let mut data =
            BytesMut::from(&[&header.correlation_id.to_be_bytes()[..], &[0]].concat()[..]);
        response.encode(&mut data, 1).unwrap();
        EnvelopeResponse::default().with_response_data(Some(data.freeze()))
    }

    fn register(&mut self, request: &BrokerRegistrationRequest) -> BrokerRegistrationResponse {
        let listener = &request.listeners[0];
        self.is_unfenced = false;
        (self.port, self.broker_epoch) = (Some(listener.port), self.log.len().try_into().unwrap());
        let endpoint = BrokerEndpoint::default()
            .with_name(listener.name.clone())
            .with_host(listener.host.clone());
        let record = RegisterBrokerRecord::default()
            .with_broker_id(BROKER.into())
            .with_broker_epoch(self.broker_epoch)
            .with_end_points(vec![endpoint.with_port(listener.port)])
            .with_log_dirs(vec![DIRECTORY]);
        self.add(record.with_fenced(true));
        BrokerRegistrationResponse::default().with_broker_epoch(self.broker_epoch)
    }

    fn heartbeat(&mut self, request: &BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
        self.is_cordoned = request.cordoned_log_dirs.as_ref().is_some_and(|dirs| !dirs.is_empty());
        if !request.want_fence && !self.is_unfenced {
            self.fenced_heartbeats = self.fenced_heartbeats.saturating_sub(1);
            self.is_unfenced = self.fenced_heartbeats == 0;
            if self.is_unfenced {
                let change =
                    BrokerRegistrationChangeRecord::default().with_broker_id(BROKER.into());
                self.add(change.with_broker_epoch(self.broker_epoch).with_fenced(-1));
            }
        }
        BrokerHeartbeatResponse::default()
            .with_is_caught_up(request.current_metadata_offset >= self.broker_epoch)
            .with_is_fenced(!self.is_unfenced)
            .with_should_shut_down(request.want_shut_down)
    }
}
