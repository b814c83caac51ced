//! A small client that speaks Kafka's protocol in any version.
#![allow(dead_code, unreachable_pub, reason = "each test file uses a part of it")]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a client that meets the unexpected should panic"
)]

use bytes::{Buf, BufMut, Bytes, BytesMut};
use loglane::format::{BatchBuilder, Codec};
use loglane_broker::{Options, Server};
use loglane_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use loglane_protocol::messages::{
    ApiKey, DeleteTopicsRequest, MetadataRequest, ProduceRequest, ProduceResponse, RequestHeader,
    ResponseHeader, TopicName,
};
use loglane_protocol::{Message, Request, StrBytes};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// How long a test waits for what must come, on a machine that is busy.
const LONG: Duration = Duration::from_secs(300);

/// Waits for what must come soon.
pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + LONG;
    while !is_so() {
        assert!(Instant::now() < deadline, "not after {LONG:?}: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub(crate) struct Client<S = TcpStream> {
    pub(crate) socket: S,
    /// What it calls itself.
    pub(crate) id: &'static str,
    next: i32,
}

/// A broker on a free port, for a directory that may have been served before.
pub(crate) fn start(dir: &std::path::Path) -> Server {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    Server::start(options).unwrap()
}

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// One batch with these values.
pub(crate) fn batch(values: &[&str]) -> Bytes {
    let mut batch = BatchBuilder::new(Codec::None);
    for value in values {
        batch.append(1_700_000_000_000, None, Some(value.as_bytes()), &[]).unwrap();
    }
    Bytes::copy_from_slice(batch.build().unwrap().as_ref())
}

/// A request that appends a batch to partition 0 of a topic.
pub(crate) fn produce(topic: &str, records: Bytes) -> ProduceRequest {
    let data = PartitionProduceData::default().with_records(Some(records));
    let topic = TopicProduceData::default()
        .with_name(TopicName(text(topic)))
        .with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic])
}

/// What became of that: error code and offset.
pub(crate) fn produced(response: &ProduceResponse) -> (i16, i64) {
    let partition = &response.responses[0].partition_responses[0];
    (partition.error_code, partition.base_offset)
}

impl Client {
    pub(crate) fn new(server: &Server) -> Client {
        Client::connect(server.address())
    }

    pub(crate) fn connect(address: SocketAddr) -> Client {
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(LONG)).unwrap();
        Client::over(socket)
    }
}

impl<S: Read + Write> Client<S> {
    pub(crate) fn over(socket: S) -> Client<S> {
        Client { socket, id: "test", next: 0 }
    }

    /// Has the broker make a topic, with its defaults.
    pub(crate) fn make_topic(&mut self, name: &str) {
        let topic = loglane_protocol::messages::metadata_request::MetadataRequestTopic::default();
        let topic = topic.with_name(Some(TopicName(text(name))));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        assert_eq!(self.call(&request, 12).topics[0].error_code, 0);
    }

    /// Deletes topics, which are there.
    pub(crate) fn delete_topics(&mut self, names: &[&str]) {
        let names = names.iter().map(|name| TopicName(text(name))).collect();
        let request =
            DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(30_000);
        let responses = self.call(&request, 5).responses;
        assert!(responses.iter().all(|topic| topic.error_code == 0), "{responses:?}");
    }

    /// Sends a request and waits for its response.
    pub(crate) fn call<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        self.send(request, version);
        self.receive::<R>(version)
    }

    pub(crate) fn send<R: Request>(&mut self, request: &R, version: i16) {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.next)
            .with_client_id(Some(text(self.id)));
        self.next += 1;
        let mut bytes = BytesMut::new();
        bytes.put_i32(0);
        let key = ApiKey::try_from(R::KEY).unwrap();
        header.encode(&mut bytes, key.request_header_version(version)).unwrap();
        request.encode(&mut bytes, version).unwrap();
        let size = i32::try_from(bytes.len() - 4).unwrap();
        bytes[..4].copy_from_slice(&size.to_be_bytes());
        self.socket.write_all(&bytes).unwrap();
    }

    /// The next response, whose bytes must end with it.
    pub(crate) fn receive<R: Request>(&mut self, version: i16) -> R::Response {
        let mut bytes = self.receive_bytes();
        ResponseHeader::decode(&mut bytes, R::Response::header_version(version)).unwrap();
        let response = R::Response::decode(&mut bytes, version).unwrap();
        assert!(!bytes.has_remaining(), "version {version}: {} bytes too many", bytes.len());
        response
    }

    /// Waits until the broker ends the connection. False if it sends something, or lets the client wait.
    pub(crate) fn is_ended(&mut self) -> bool {
        match self.socket.read(&mut [0]) {
            Ok(read) => read == 0,
            // The kernel interrupts a thread that has closed an engine.
            Err(error) if error.kind() == ErrorKind::Interrupted => self.is_ended(),
            Err(error) => matches!(
                error.kind(),
                // TLS ends with an alert, or misses one.
                ErrorKind::ConnectionReset | ErrorKind::InvalidData | ErrorKind::UnexpectedEof
            ),
        }
    }

    pub(crate) fn receive_bytes(&mut self) -> Bytes {
        let mut size = [0; 4];
        self.socket.read_exact(&mut size).unwrap();
        let mut bytes = vec![0; usize::try_from(i32::from_be_bytes(size)).unwrap()];
        self.socket.read_exact(&mut bytes).unwrap();
        bytes.into()
    }
}
