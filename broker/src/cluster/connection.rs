//! A blocking connection to another node: it negotiates API versions, logs in, and sends one request at a time (Kafka's `KafkaChannel` and
//! `NodeApiVersions`).

#![forbid(unsafe_code)]

use super::Shutdown;
use super::stream::Stream;
use crate::runtime::{self, Interrupt};
use crate::security::{OwnLogin, SaslClient, TlsFiles};
use bytes::{Bytes, BytesMut};
use loglane_protocol::messages::{
    ApiKey, ApiVersionsRequest, ApiVersionsResponse, RequestHeader, ResponseHeader,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use loglane_protocol::{Message, Request, StrBytes, VersionRange};
use rustls::ClientConfig;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

/// A host and its port.
pub(crate) type Address = (String, u16);

/// Each step of opening a connection has to be over after this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The memory for a response grows by at most this much before its bytes have come.
const PIECE_BYTES: usize = 1 << 20;
/// What the node calls this broker in its metrics.
const NAME: StrBytes = StrBytes::from_static_str("loglane");

/// How nodes are reached.
#[derive(Clone, Default)]
pub(crate) struct ClientSecurity {
    /// What connections are encrypted with.
    pub(crate) tls: Option<Arc<TlsFiles<ClientConfig>>>,
    /// As whom the broker logs in.
    pub(crate) login: Option<OwnLogin>,
}

/// What a node tells of itself in its answer to ApiVersions.
#[derive(Clone, Default, Debug)]
pub(crate) struct NodeApiVersions {
    /// The versions of its APIs, by their keys.
    pub(crate) apis: BTreeMap<i16, VersionRange>,
    /// The features that are on in the cluster, with their levels.
    pub(crate) features: BTreeMap<String, i16>,
}

pub(crate) struct Connection {
    stream: Stream,
    cancellation: Cancellation,
    next: i32,
    pub(crate) api_versions: NodeApiVersions,
}

/// Whether anybody still wants the answers of a node.
struct Cancellation {
    end: Shutdown,
    is_cancelled: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Cancellation {
    /// Interrupts a wait after this time, or when it is cancelled.
    fn after(&self, time: Duration) -> impl Fn() -> io::Result<()> {
        let until = runtime::now() + time;
        move || {
            let (kind, why) = match () {
                () if self.end.is_set() => (ErrorKind::ConnectionAborted, "this broker stops"),
                () if (self.is_cancelled)() => (ErrorKind::ConnectionAborted, "another node leads"),
                () if runtime::now() >= until => (ErrorKind::TimedOut, "there is no answer"),
                () => return Ok(()),
            };
            Err(io::Error::new(kind, why))
        }
    }
}

impl Connection {
    /// Connects, asks which versions the node has, and logs in if it has to.
    pub(crate) fn open(
        address: &Address,
        security: &ClientSecurity,
        end: &Shutdown,
    ) -> io::Result<Connection> {
        Connection::open_unless(address, security, end, || false)
    }

    /// Does the same as [`Connection::open`]. The opening and all later calls stop waiting for the node as soon as `is_cancelled` is true.
    pub(crate) fn open_unless(
        address: &Address,
        security: &ClientSecurity,
        end: &Shutdown,
        is_cancelled: impl Fn() -> bool + Send + Sync + 'static,
    ) -> io::Result<Connection> {
        let (host, port) = address;
        let named =
            |error: io::Error| io::Error::new(error.kind(), format!("{host}:{port}: {error}"));
        let cancellation = Cancellation { end: end.clone(), is_cancelled: Box::new(is_cancelled) };
        Connection::try_open(address, security, cancellation).map_err(named)
    }

    fn try_open(
        (host, port): &Address,
        security: &ClientSecurity,
        cancellation: Cancellation,
    ) -> io::Result<Connection> {
        let socket = runtime::with(|runtime| {
            runtime.connect(host, *port, &|| Box::new(cancellation.after(CONNECT_TIMEOUT)))
        })?;
        // Every node that a member can work with has this version.
        let first = [(ApiVersionsRequest::KEY, VersionRange { min: 4, max: 4 })];
        let api_versions = NodeApiVersions { apis: first.into(), features: BTreeMap::new() };
        let tls = security.tls.as_ref().map(|files| files.config());
        let stream = Stream::new(socket, host, tls.as_ref(), &cancellation.after(CONNECT_TIMEOUT))?;
        let mut connection = Connection { stream, cancellation, next: 0, api_versions };
        let who = ApiVersionsRequest::default()
            .with_client_software_name(NAME)
            .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
        connection.api_versions = NodeApiVersions::of(connection.call(&who, CONNECT_TIMEOUT)?)?;
        if let Some(login) = &security.login {
            connection.log_in(login)?;
        }
        Ok(connection)
    }

    fn log_in(&mut self, login: &OwnLogin) -> io::Result<()> {
        let refused = |why: &str| {
            let why = format!("the login of {} has failed: {why}", login.user);
            io::Error::new(ErrorKind::PermissionDenied, why)
        };
        let mechanism = StrBytes::from_static_str(login.mechanism.name());
        let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism);
        let offered = self.call(&handshake, CONNECT_TIMEOUT)?;
        if offered.error_code != 0 {
            return Err(refused(&format!("the node takes {:?}", offered.mechanisms)));
        }
        let (mut sasl, message) = SaslClient::begin(login)?;
        let mut next = Some(message);
        while let Some(message) = next {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
            let response = self.call(&request, CONNECT_TIMEOUT)?;
            if response.error_code != 0 {
                return Err(refused(response.error_message.as_deref().unwrap_or_default()));
            }
            next = sasl.answer(&response.auth_bytes).map_err(refused)?;
        }
        Ok(())
    }

    /// Sends a request in the latest version that both know, and waits for the response.
    ///
    /// # Errors
    /// The connection is of no use after one, except after [`ErrorKind::Unsupported`]: then nothing was sent.
    pub(crate) fn call<R: Request>(
        &mut self,
        request: &R,
        timeout: Duration,
    ) -> io::Result<R::Response> {
        let version = self.api_versions.version_of::<R>()?;
        self.next = self.next.wrapping_add(1);
        let mut bytes = BytesMut::zeroed(4);
        put_header::<R>(&mut bytes, version, self.next)?;
        // A forwarded request is sent from its own memory, which `queued.max.request.bytes` counts.
        let shared = request.encode_sharing(&mut bytes, version).map_err(malformed)?;
        let size = shared.iter().fold(bytes.len() - 4, |size, (_, field)| size + field.len());
        if let Some(head) = bytes.first_chunk_mut() {
            *head = u32::try_from(size).map_err(io::Error::other)?.to_be_bytes();
        }
        let (interrupt, length) =
            (self.cancellation.after(timeout.max(CONNECT_TIMEOUT)), bytes.len());
        for (at, field) in shared {
            self.stream.send(&bytes.split_to(at + bytes.len() - length), &interrupt)?;
            self.stream.send(&field, &interrupt)?;
        }
        self.stream.send(&bytes, &interrupt)?;
        let interrupt = self.cancellation.after(timeout);
        let mut size = [0; 4];
        size.copy_from_slice(&receive(&mut self.stream, 4, &interrupt)?);
        let size = usize::try_from(i32::from_be_bytes(size)).map_err(malformed)?;
        let response = receive(&mut self.stream, size, &interrupt)?;
        let (id, response) = read::<R>(response, version)?;
        match id == self.next {
            true => Ok(response),
            false => Err(malformed("it answers another request")),
        }
    }
}

/// Memory is taken for bytes that have come, whatever their number is said to be.
fn receive(stream: &mut Stream, count: usize, interrupt: Interrupt<'_>) -> io::Result<Bytes> {
    let (mut bytes, mut filled) = (BytesMut::new(), 0);
    while filled < count {
        if filled == bytes.len() {
            bytes.resize(count.min(filled + PIECE_BYTES), 0);
        }
        match stream.read(bytes.get_mut(filled..).unwrap_or_default(), interrupt)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            read => filled += read,
        }
        if filled < count {
            interrupt()?;
        }
    }
    Ok(bytes.freeze())
}

impl NodeApiVersions {
    fn of(response: ApiVersionsResponse) -> io::Result<NodeApiVersions> {
        if response.error_code != 0 {
            return Err(malformed(format!("ApiVersions has error {}", response.error_code)));
        }
        let apis = response
            .api_keys
            .iter()
            .map(|api| (api.api_key, VersionRange { min: api.min_version, max: api.max_version }));
        let features = response.finalized_features.iter();
        let features =
            features.map(|feature| (feature.name.to_string(), feature.max_version_level));
        Ok(NodeApiVersions { apis: apis.collect(), features: features.collect() })
    }

    /// The latest version of a request that both know.
    fn version_of<R: Request>(&self) -> io::Result<i16> {
        let theirs = self.apis.get(&R::KEY);
        let version = theirs.map(|theirs| theirs.max.min(R::VERSIONS.max));
        let version = version.filter(|version| {
            R::VERSIONS.contains(*version) && theirs.is_some_and(|theirs| theirs.contains(*version))
        });
        version.ok_or_else(|| {
            let why =
                format!("it does not serve the API {} in a version that is known here", R::KEY);
            io::Error::new(ErrorKind::Unsupported, why)
        })
    }
}

/// Kafka's name of an API, for the log.
pub(super) fn api_name<R: Request>() -> String {
    ApiKey::try_from(R::KEY).map_or_else(|_| format!("API {}", R::KEY), |key| format!("{key:?}"))
}

/// Writes the header of a request.
pub(super) fn put_header<R: Request>(
    bytes: &mut BytesMut,
    version: i16,
    id: i32,
) -> io::Result<()> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(id)
        .with_client_id(Some(NAME));
    header.encode(bytes, R::header_version(version)).map_err(malformed)
}

/// The number of the request that a response is for, and the response.
pub(super) fn read<R: Request>(mut bytes: Bytes, version: i16) -> io::Result<(i32, R::Response)> {
    let header_version = R::Response::header_version(version);
    let header = ResponseHeader::decode(&mut bytes, header_version).map_err(malformed)?;
    Ok((header.correlation_id, R::Response::decode(&mut bytes, version).map_err(malformed)?))
}

fn malformed(why: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}
