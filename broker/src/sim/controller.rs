//! The test controller on the wire: two nodes that share one [`super::quorum::Quorum`], of which one is active.

#![forbid(unsafe_code)]

use super::network::{PORT, Received, SERVER};
use super::quorum::Quorum;
use super::scheduler::{Key, wait};
use super::{ms, text, world};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use loglane_protocol::messages::api_versions_response::ApiVersion;
use loglane_protocol::messages::create_topics_response::CreatableTopicResult;
use loglane_protocol::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use loglane_protocol::messages::{
    AlterPartitionResponse, ApiKey, ApiVersionsRequest, ApiVersionsResponse,
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerHeartbeatResponse, BrokerId,
    BrokerRegistrationRequest, BrokerRegistrationResponse, CreateTopicsRequest,
    CreateTopicsResponse, FetchRequest, FetchResponse, RequestHeader, ResponseHeader,
};
use loglane_protocol::{Message, Request, ResponseError as Code};

const APIS: [(ApiKey, i16); 7] = [
    (ApiKey::AlterPartition, 3),
    (ApiKey::ApiVersions, 4),
    (ApiKey::AssignReplicasToDirs, 0),
    (ApiKey::BrokerHeartbeat, 2),
    (ApiKey::BrokerRegistration, 4),
    (ApiKey::CreateTopics, 7),
    (ApiKey::Fetch, 18),
];

/// Answers the requests of one connection.
pub(super) fn serve(node: usize, connection: usize) {
    let world = world();
    loop {
        match world.receive(connection, SERVER) {
            Received::Closed => return,
            Received::Nothing(_) if world.is_over.get() => return,
            Received::Nothing(due) => {
                _ = wait(Key::Connection(connection), due.or(Some(ms(5_000))))
            }
            Received::Message(request) => {
                // A broker gets the answer to a repeat if the first one was lost.
                if world.network.borrow().loss.0 > world.now.get() && world.one_in(4) {
                    respond(node, request.slice(4..));
                }
                let response = respond(node, request.slice(4..));
                world.send(connection, SERVER, response);
            }
        }
    }
}

/// Puts the size before a header and a message.
pub(super) fn frame(header: (&impl Message, i16), message: (&impl Message, i16)) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_u32(0);
    header.0.encode(&mut bytes, header.1).unwrap();
    message.0.encode(&mut bytes, message.1).unwrap();
    let size = bytes.len() as u32 - 4;
    bytes[..4].copy_from_slice(&size.to_be_bytes());
    bytes.freeze()
}

struct Call {
    header: RequestHeader,
    body: Bytes,
}

impl Call {
    fn answer<R: Request>(mut self, handle: impl FnOnce(&R) -> R::Response) -> Bytes {
        let version = self.header.request_api_version;
        let response = handle(&R::decode(&mut self.body, version).unwrap());
        let header = ResponseHeader::default().with_correlation_id(self.header.correlation_id);
        frame((&header, R::Response::header_version(version)), (&response, version))
    }
}

/// Has the active controller make a change.
fn decide<T>(node: usize, change: impl FnOnce(&mut Quorum) -> Result<T, Code>) -> Result<T, i16> {
    let decided = world().quorum(|quorum| match quorum.leader.0 == node {
        true => change(quorum),
        false => Err(Code::NotController),
    });
    decided.map_err(Code::code)
}

fn respond(node: usize, mut body: Bytes) -> Bytes {
    let (key, version) = ((&body[..]).get_i16(), (&body[2..]).get_i16());
    let key = ApiKey::try_from(key).unwrap();
    let header = RequestHeader::decode(&mut body, key.request_header_version(version)).unwrap();
    let call = Call { header, body };
    match key {
        ApiKey::ApiVersions => call.answer(|_: &ApiVersionsRequest| {
            let api =
                |(key, max)| ApiVersion::default().with_api_key(key as i16).with_max_version(max);
            ApiVersionsResponse::default().with_api_keys(APIS.map(api).into())
        }),
        ApiKey::Fetch => call.answer(|request| fetch(node, request)),
        ApiKey::BrokerRegistration => call.answer(|request: &BrokerRegistrationRequest| {
            let response = BrokerRegistrationResponse::default();
            match decide(node, |quorum| quorum.register(request)) {
                Ok(epoch) => response.with_broker_epoch(epoch),
                Err(code) => response.with_error_code(code),
            }
        }),
        ApiKey::BrokerHeartbeat => call.answer(|request| {
            let response = decide(node, |quorum| quorum.heartbeat(request));
            response.unwrap_or_else(|code| BrokerHeartbeatResponse::default().with_error_code(code))
        }),
        ApiKey::AlterPartition => call.answer(|request| {
            let response = decide(node, |quorum| quorum.alter_partition(request));
            response.unwrap_or_else(|code| AlterPartitionResponse::default().with_error_code(code))
        }),
        ApiKey::AssignReplicasToDirs => call.answer(|request: &AssignReplicasToDirsRequest| {
            let code = decide(node, |quorum| quorum.assign_to_dirs(request)).err();
            AssignReplicasToDirsResponse::default().with_error_code(code.unwrap_or(0))
        }),
        ApiKey::CreateTopics => call.answer(|request| create_topics(node, request)),
        _ => panic!("the controller has not offered {key:?}"),
    }
}

fn create_topics(node: usize, request: &CreateTopicsRequest) -> CreateTopicsResponse {
    let topics = request.topics.iter().map(|topic| {
        let settings = topic.configs.iter().map(|one| (&*one.name, one.value.as_deref().unwrap()));
        // The coordinators' topics roll and are compacted within a life.
        let settings: Vec<(&str, &str)> = settings.chain(super::clients::SHORT_SEGMENTS).collect();
        let create =
            |quorum: &mut Quorum| quorum.create_topic(&topic.name, topic.num_partitions, &settings);
        let result = CreatableTopicResult::default().with_name(topic.name.clone());
        result.with_error_code(decide(node, create).err().unwrap_or(0))
    });
    CreateTopicsResponse::default().with_topics(topics.collect())
}

/// A Fetch of the metadata log.
fn fetch(node: usize, request: &FetchRequest) -> FetchResponse {
    let (world, asked) = (world(), &request.topics[0].partitions[0]);
    let deadline = world.now.get() + ms(request.max_wait_ms as u64);
    let broker = request.replica_state.replica_id.0 as usize;
    let mut response = FetchResponse::default();
    let data = loop {
        let (quorum, now) = (world.quorum.borrow(), world.now.get());
        let (leader, leader_epoch) = quorum.leader;
        if leader != node || asked.current_leader_epoch != leader_epoch {
            let leader_id = BrokerId(leader as i32);
            let endpoint =
                NodeEndpoint::default().with_node_id(leader_id).with_host(text("127.0.0.1"));
            response.node_endpoints.push(endpoint.with_port((PORT + leader) as i32));
            let is_fenced = asked.current_leader_epoch < leader_epoch;
            let code = if is_fenced { Code::FencedLeaderEpoch } else { Code::NotLeaderOrFollower };
            let data = PartitionData::default().with_error_code(code.code());
            break data.with_current_leader(LeaderIdAndEpoch { leader_id, leader_epoch });
        }
        let late_until = world.metadata_late_until.borrow()[broker];
        let end = if late_until > now { asked.fetch_offset } else { quorum.end_offset };
        if end > asked.fetch_offset || now >= deadline {
            // A broker that is behind gets some of the changes, or all.
            let count = if world.one_in(3) { 1 + world.index(3) } else { usize::MAX };
            let batches = quorum.log.range(asked.fetch_offset..end).take(count);
            let records: Vec<u8> = batches.flat_map(|(_, batch)| batch.iter().copied()).collect();
            break PartitionData::default()
                .with_high_watermark(end)
                .with_records(Some(records.into()));
        }
        drop(quorum);
        let until = if late_until > now { deadline.min(late_until) } else { deadline };
        wait(Key::Metadata, Some(until - now));
    };
    response.with_responses(vec![FetchableTopicResponse::default().with_partitions(vec![data])])
}
