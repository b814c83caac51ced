//! A controller whose metadata log has the records that a test gives it, and a broker that joins it.

use bytes::{Buf, Bytes, BytesMut};
use loglane::Uuid;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane_broker::{Options, Properties};
use loglane_protocol::Message;
use loglane_protocol::messages::api_versions_response::ApiVersion;
use loglane_protocol::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::*;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The id of the broker.
pub(crate) const BROKER: i32 = 1;
const CONTROLLER: i32 = 100;
const DIRECTORY: Uuid = Uuid::from_u128(1000);

/// It lasts as long as the process.
pub(crate) struct Controller {
    port: u16,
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
    broker_epoch: i64,
    is_unfenced: bool,
}

impl Controller {
    pub(crate) fn start() -> Arc<Controller> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let controller = Arc::new(Controller { port, state: Mutex::default() });
        let level = FeatureLevelRecord::default().with_name("metadata.version".into());
        controller.state().add(level.with_feature_level(30));
        let this = Arc::clone(&controller);
        std::thread::spawn(move || {
            for socket in listener.incoming() {
                let this = Arc::clone(&this);
                std::thread::spawn(move || this.serve(&mut socket.unwrap()));
            }
        });
        controller
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Formats a directory, and returns the options of a broker that joins with it.
    pub(crate) fn options(&self, dir: &Path) -> Options {
        let id = loglane::topic_id_text(DIRECTORY);
        let meta = format!("version=1\ncluster.id=c\nnode.id={BROKER}\ndirectory.id={id}\n");
        std::fs::write(dir.join("meta.properties"), meta).unwrap();
        let file = format!(
            "process.roles=broker\nnode.id={BROKER}\nlog.dirs={}\nlisteners=PLAINTEXT://127.0.0.1:0\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:{}\n\
             replica.lag.time.max.ms=600000",
            dir.display(),
            self.port
        );
        let (mut properties, mut options) = (Properties::default(), Options::new(dir));
        properties.read(file.as_bytes()).unwrap();
        properties.apply(&mut options).unwrap();
        options
    }

    fn serve(&self, socket: &mut TcpStream) -> Option<()> {
        loop {
            let mut size = [0; 4];
            socket.read_exact(&mut size).ok()?;
            let mut request = vec![0; u32::from_be_bytes(size) as usize];
            socket.read_exact(&mut request).ok()?;
            let mut request = Bytes::from(request);
            let key = ApiKey::try_from((&request[..]).get_i16()).unwrap();
            let version = (&request[2..]).get_i16();
            let header = RequestHeader::decode(&mut request, key.request_header_version(version));
            let mut response = BytesMut::from(&header.unwrap().correlation_id.to_be_bytes()[..]);
            if key != ApiKey::ApiVersions {
                // The header has no tagged fields.
                response.extend_from_slice(&[0]);
            }
            let (from, to) = (&mut request, &mut response);
            let encoded = match key {
                ApiKey::ApiVersions => versions().encode(to, version),
                ApiKey::Fetch => {
                    self.fetch(&Message::decode(from, version).unwrap()).encode(to, version)
                }
                ApiKey::Envelope => {
                    self.state().alter(Message::decode(from, version).unwrap()).encode(to, version)
                }
                ApiKey::BrokerRegistration => self
                    .state()
                    .register(&Message::decode(from, version).unwrap())
                    .encode(to, version),
                _ => self
                    .state()
                    .heartbeat(&Message::decode(from, version).unwrap())
                    .encode(to, version),
            };
            encoded.unwrap();
            let size = u32::try_from(response.len()).unwrap().to_be_bytes();
            socket.write_all(&[&size[..], &response].concat()).ok()?;
        }
    }

    fn fetch(&self, request: &FetchRequest) -> FetchResponse {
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
            partition.error_code = loglane_protocol::ResponseError::FencedLeaderEpoch.code();
        }
        let endpoint =
            NodeEndpoint::default().with_node_id(CONTROLLER.into()).with_host("127.0.0.1".into());
        FetchResponse::default()
            .with_responses(vec![
                FetchableTopicResponse::default().with_partitions(vec![partition]),
            ])
            .with_node_endpoints(vec![endpoint.with_port(self.port.into())])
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

    /// Stores forwarded settings without a check, as Kafka's controllers do with those of brokers.
    fn alter(&mut self, envelope: EnvelopeRequest) -> EnvelopeResponse {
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

fn versions() -> ApiVersionsResponse {
    let apis = [
        (ApiKey::ApiVersions, 4),
        (ApiKey::Fetch, 18),
        (ApiKey::BrokerRegistration, 4),
        (ApiKey::BrokerHeartbeat, 2),
        (ApiKey::Envelope, 0),
    ];
    let api = |(key, max)| ApiVersion::default().with_api_key(key as i16).with_max_version(max);
    ApiVersionsResponse::default().with_api_keys(apis.map(api).into())
}
