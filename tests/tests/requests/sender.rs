//! A client that sends random requests of one version, and reads the answers if they come soon.

use crate::client::{Client, text};
use crate::fields::{Fields, TOPICS};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use loglane_protocol::Message as _;
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::{
    ApiKey, CreateTopicsRequest, InitProducerIdRequest, MetadataRequest, RequestHeader, TopicName,
};
use loglane_tests::Random;
use std::collections::VecDeque;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// What the sender calls itself. The broker begins the names of members with it.
const CLIENT: &str = "any";
/// So long a sender waits for an answer. Some come after minutes, and some never.
const PATIENCE: Duration = Duration::from_millis(20);
/// Connections that stay open for late answers.
const LATE: usize = 16;

pub(crate) struct Sender {
    address: SocketAddr,
    key: i16,
    version: i16,
    fields: Fields,
    socket: Option<TcpStream>,
    late: VecDeque<TcpStream>,
}

impl Sender {
    /// Sends the same requests for the same seed.
    pub(crate) fn new(address: SocketAddr, key: i16, version: i16, seed: u64) -> Sender {
        let seed = seed << 32 | (key as u64) << 16 | version as u64 | 1 << 63;
        let mut random = Random(seed);
        // The first numbers of similar seeds are similar.
        for _ in 0..20 {
            let _ = random.below(2);
        }
        let fields = Fields::new(random);
        Sender { address, key, version, fields, socket: None, late: VecDeque::new() }
    }

    /// Sends so many requests. False if the broker takes no connections any more.
    pub(crate) fn send(mut self, count: u64) -> bool {
        for number in 0..count {
            // Others delete topics.
            if number % 100 == 0 && !self.prepare() {
                return false;
            }
            let body = self.body(number);
            if self.socket.is_none() {
                let Ok(socket) = TcpStream::connect(self.address) else {
                    println!("no connection after {} {}: {body:?}", self.key, self.version);
                    return false;
                };
                socket.set_read_timeout(Some(PATIENCE)).unwrap();
                self.socket = Some(socket);
            }
            self.request(number as i32, &body);
        }
        true
    }

    /// Waits for the changes of metadata that are queued. Then it makes the topics that requests name, and a producer.
    fn prepare(&mut self) -> bool {
        let Ok(socket) = TcpStream::connect(self.address) else { return false };
        let mut client = Client::over(socket);
        // The broker carries out a change though its sender has not waited. On a slow disk thousands would queue up, until they fill
        // `queued.max.request.bytes`, and decoded they take several times as much. This request is answered behind them.
        client.call(&CreateTopicsRequest::default(), 7);
        let topics = TOPICS
            .map(|name| MetadataRequestTopic::default().with_name(Some(TopicName(text(name)))));
        let topics = client.call(&MetadataRequest::default().with_topics(Some(topics.into())), 12);
        self.fields.topic_ids = topics.topics.iter().map(|topic| topic.topic_id).collect();
        let producer =
            client.call(&InitProducerIdRequest::default().with_transactional_id(None), 4);
        self.fields.producer_id = producer.producer_id.0;
        true
    }

    fn body(&mut self, number: u64) -> Bytes {
        let key = ApiKey::try_from(self.key).ok();
        let known = key.filter(|key| key.versions().contains(self.version));
        let (Some(key), 1..) = (known, number % 5) else {
            let length = self.fields.random.below(100);
            return (0..length).map(|_| self.fields.random.below(256) as u8).collect();
        };
        self.fields.begin([2, 5, 20, 100][number as usize % 4]);
        let body = key.sample_request(self.version, &mut self.fields).unwrap();
        if number % 5 > 1 {
            return body;
        }
        let mut damaged = body.to_vec();
        self.fields.random.damage(&mut damaged);
        damaged.into()
    }

    fn request(&mut self, correlation_id: i32, body: &[u8]) {
        let Some(mut socket) = self.socket.take() else { return };
        let header = RequestHeader::default()
            .with_request_api_key(self.key)
            .with_request_api_version(self.version)
            .with_correlation_id(correlation_id)
            .with_client_id(Some(text(CLIENT)));
        let key = ApiKey::try_from(self.key).unwrap();
        let mut bytes = BytesMut::new();
        header.encode(&mut bytes, key.request_header_version(self.version)).unwrap();
        bytes.extend_from_slice(body);
        let mut framed = BytesMut::new();
        framed.put_i32(bytes.len() as i32);
        framed.extend_from_slice(&bytes);
        // An error is the end of the connection.
        if socket.write_all(&framed).is_err() {
            return;
        }
        match answer(&mut socket) {
            Ok(answer) => {
                self.check(correlation_id, answer);
                self.socket = Some(socket);
            }
            Err(ErrorKind::WouldBlock) => {
                self.late.push_back(socket);
                if self.late.len() > LATE {
                    self.late.pop_front();
                }
            }
            Err(_) => {}
        }
    }

    /// The answer is one that a client can read.
    fn check(&mut self, correlation_id: i32, mut answer: Bytes) {
        let key = ApiKey::try_from(self.key).unwrap();
        let about = || format!("{key:?} {}, request {correlation_id}", self.version);
        assert_eq!(answer.get_i32(), correlation_id, "{}", about());
        if key != ApiKey::ApiVersions && key.request_header_version(self.version) == 2 {
            assert_eq!(answer.get_u8(), 0, "{}", about());
        }
        if key.versions().contains(self.version) {
            let again = key.rewrite_response(answer.clone(), self.version);
            let again = again.unwrap_or_else(|error| panic!("{}: {error}", about()));
            assert_eq!(again, answer, "{}", about());
        }
        // Most members have an id behind the name of their client.
        let is_id =
            |text: &[u8]| [8, 13, 18, 23].iter().all(|at| text[*at] == b'-') && text.is_ascii();
        if let Some(at) = answer.windows(36).position(is_id) {
            let begin = if answer[..at].ends_with(b"any-") { at - 4 } else { at };
            self.fields.member_id = String::from_utf8_lossy(&answer[begin..at + 36]).into_owned();
        }
    }
}

/// The next answer. The kernel reports a time that is over as `WouldBlock`.
fn answer(socket: &mut TcpStream) -> Result<Bytes, ErrorKind> {
    let mut size = [0; 4];
    socket.read_exact(&mut size).map_err(|error| error.kind())?;
    let mut bytes = vec![0; u32::from_be_bytes(size) as usize];
    socket.read_exact(&mut bytes).map_err(|error| error.kind())?;
    Ok(bytes.into())
}
