//! Sends the response to one request, from any thread. In Kafka this is `RequestChannel.sendResponse`.

#![forbid(unsafe_code)]

use super::outbox::Mail;
use super::request_memory::Share;
use super::{Outbox, Response};
use loglane::Lease;
use loglane_protocol::{Message, WithRecords};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The right to send the one response to a request. If it is dropped unused, the connection is closed, since the client would wait for
/// ever.
pub(crate) struct Responder {
    outbox: Arc<Outbox>,
    connection: u64,
    /// The number of the request within its connection.
    sequence: u64,
    api: i16,
    correlation_id: i32,
    version: i16,
    /// When the request came.
    came: Option<Instant>,
    is_open: bool,
    /// Counts the memory of the request until it is answered, also if its client has left.
    pub(super) memory: Option<Share>,
}

impl Responder {
    pub(super) fn new(outbox: &Arc<Outbox>, connection: u64, sequence: u64) -> Responder {
        let outbox = Arc::clone(outbox);
        Responder {
            outbox,
            connection,
            sequence,
            api: -1,
            correlation_id: 0,
            version: 0,
            came: None,
            is_open: true,
            memory: None,
        }
    }

    /// Copies the API key, the correlation id and the version from the request's header.
    pub(crate) fn to(mut self, api: i16, correlation_id: i32, version: i16) -> Responder {
        (self.api, self.correlation_id, self.version) = (api, correlation_id, version);
        self.came = Some(Instant::now());
        self
    }

    /// The version of the request, which the response has too.
    pub(crate) fn version(&self) -> i16 {
        self.version
    }

    /// Throttles the connection: its next requests wait for this time.
    pub(crate) fn pause(&self, time: Duration) {
        if !time.is_zero() {
            self.outbox.post(Mail::Pause { connection: self.connection, time });
        }
    }

    /// The event loop of the connection, for work that is done there later.
    pub(crate) fn outbox(&self) -> &Arc<Outbox> {
        &self.outbox
    }

    /// Sends a message in the version of the request.
    pub(crate) fn send<R: Message + 'static>(self, message: &R) {
        let version = self.version;
        self.send_in(message, version);
    }

    /// Sends a message in a version of its own.
    pub(crate) fn send_in<R: Message + 'static>(self, message: &R, version: i16) {
        if let Some(response) = self.encoded(message, version) {
            self.end(Some(response));
        }
    }

    /// Sends a message, and then ends the connection.
    pub(crate) fn send_last<R: Message + 'static>(self, message: &R) {
        if let Some(mut response) = self.encoded(message, self.version) {
            response.is_last = true;
            self.end(Some(response));
        }
    }

    /// Sends bytes without a header. Clients that log in by version 0 of SaslHandshake expect this.
    pub(crate) fn send_bare(self, message: &[u8]) {
        self.end(Some(Response::bare(message)));
    }

    /// The encoded message. After `None` the answer is dropped, which ends the connection.
    fn encoded<R: Message + 'static>(&self, message: &R, version: i16) -> Option<Response> {
        self.outbox.traffic.errors_of(self.api, message);
        let mut response = Response::new(self.correlation_id, R::header_version(version));
        let encoded = message.encode(response.bytes(), version);
        let encoded = encoded.inspect_err(|error| {
            tracing::error!(%error, api = self.api, version, "cannot encode a response");
        });
        encoded.ok().map(|()| response)
    }

    /// Sends a fetch response. `leases` has the records of each of its partitions.
    pub(crate) fn send_fetched<R: WithRecords>(self, message: &R, leases: Vec<Option<Lease>>) {
        let (api, version) = (self.api, self.version);
        let mut response = Response::new(self.correlation_id, R::header_version(version));
        match response.put_fetched(message, version, leases) {
            Ok(()) => self.end(Some(response)),
            Err(error) => tracing::error!(error, api, version, "cannot encode a response"),
        }
    }

    /// The client expects no response.
    pub(crate) fn without_response(self) {
        self.end(None);
    }

    fn end(mut self, mut response: Option<Response>) {
        (self.is_open, self.memory) = (false, None);
        if let Some(response) = &mut response {
            response.load = self.outbox.response_memory.add(response.memory_bytes());
        }
        let traffic = &self.outbox.traffic;
        traffic.response(response.as_ref().map_or(0, Response::len));
        if let Some(came) = self.came {
            traffic.took(self.api, came.elapsed());
        }
        let (connection, sequence) = (self.connection, self.sequence);
        self.outbox.post(Mail::Response { connection, sequence, response });
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.is_open {
            self.outbox.post(Mail::HangUp { connection: self.connection });
        }
    }
}
