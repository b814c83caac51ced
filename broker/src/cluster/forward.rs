//! Hands requests of clients on to the active controller, in envelopes that say who the client is.

#![forbid(unsafe_code)]

use super::connection::{encode_request, read};
use super::controllers::{ControllerChannel, Controllers, FromController};
use crate::net::Responder;
use crate::runtime::{self, JoinHandle};
use crate::security::Principal;
use crate::sync::{Receiver, Sender, channel};
use crate::threads::Threads;
use bytes::{BufMut, Bytes, BytesMut};
use loglane_protocol::messages::{DefaultPrincipalData, EnvelopeRequest};
use loglane_protocol::{Message, Request, ResponseError as Code, StrBytes};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A request waits this long for a controller that answers, as with Kafka.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Kafka's type of a principal that is a user.
const USER: StrBytes = StrBytes::from_static_str("User");

/// What becomes of a request: the response with its header, or why there is none.
type Callback = Box<dyn FnOnce(Result<Bytes, Code>) + Send>;

/// Sends a request, and waits for the answer until the given time.
type Job = Box<dyn FnOnce(&mut ControllerChannel, Instant) + Send>;

/// Takes requests for the controller. They go out one after the other, so that a controller sees them in this order.
pub(crate) struct Forwarder {
    /// With the time by which the controller has to answer.
    queue: Sender<(Instant, Job)>,
}

impl Forwarder {
    /// The thread ends with the member's.
    pub(super) fn start(
        name: &str,
        controllers: &Arc<Controllers>,
        threads: &Threads,
    ) -> io::Result<(Forwarder, JoinHandle)> {
        let (queue, requests) = channel();
        let controllers = Arc::clone(controllers);
        let thread = threads.start(name, move || run(&controllers, &requests))?;
        Ok((Forwarder { queue }, thread))
    }

    /// Has the controller answer a client. `refuse` answers if it cannot.
    pub(crate) fn forward(
        &self,
        request: Bytes,
        client: &Principal,
        host: &str,
        answer: Responder,
        refuse: impl FnOnce(Responder, Code) + Send + 'static,
    ) {
        let callback = move |response: Result<Bytes, Code>| match response {
            // It has the number of the client's request in its header.
            Ok(response) => answer.send_bare(&response),
            Err(code) => refuse(answer, code),
        };
        self.send(request, client, host, Box::new(callback));
    }

    /// Sends a request of the broker itself, for a client.
    pub(crate) fn ask<R: Request>(
        &self,
        request: &R,
        version: i16,
        client: &Principal,
        host: &str,
        callback: impl FnOnce(Result<R::Response, Code>) + Send + 'static,
    ) {
        let bytes = match encode_request(request, version, 0) {
            Ok(bytes) => bytes.freeze(),
            Err(error) => {
                tracing::error!(%error, api = R::KEY, version, "cannot encode a request");
                return callback(Err(Code::UnknownServerError));
            }
        };
        let callback = move |response: Result<Bytes, Code>| {
            callback(response.and_then(|response| {
                let response = read::<R>(response, version);
                response.map(|(_, response)| response).map_err(|_| Code::UnknownServerError)
            }));
        };
        self.send(bytes, client, host, Box::new(callback));
    }

    fn send(&self, request: Bytes, client: &Principal, host: &str, callback: Callback) {
        let envelope = EnvelopeRequest::default()
            .with_request_data(request)
            .with_request_principal(Some(principal(client)))
            .with_client_host_address(address(host));
        self.queue(Box::new(move |line, until| {
            let response = match line.call(&envelope, until) {
                Ok(response) if response.error_code == 0 => {
                    response.response_data.ok_or(Code::UnknownServerError)
                }
                Ok(response) => {
                    let code = response.error_code;
                    tracing::error!(code, "the controller refuses what is forwarded to it");
                    Err(Code::UnknownServerError)
                }
                Err(why) => Err(unanswered(&why)),
            };
            callback(response);
        }));
    }

    /// Sends a request in the name of the broker.
    pub(crate) fn ask_as_broker<R: Request<Response: FromController>>(
        &self,
        request: R,
        callback: impl FnOnce(Result<R::Response, Code>) + Send + 'static,
    ) {
        self.queue(Box::new(move |line, until| {
            callback(line.call(&request, until).map_err(|why| unanswered(&why)));
        }));
    }

    fn queue(&self, job: Job) {
        // After the end the request is dropped, and its connection ends.
        let _ = self.queue.send((runtime::now() + REQUEST_TIMEOUT, job));
    }
}

/// Ends when the member does.
fn run(controllers: &Arc<Controllers>, requests: &Receiver<(Instant, Job)>) {
    const LOOK_EVERY: Duration = Duration::from_millis(100);
    let mut line = ControllerChannel::new(controllers);
    while !controllers.end.is_set() {
        if let Ok((until, job)) = requests.recv_timeout(LOOK_EVERY) {
            job(&mut line, until);
        }
    }
}

fn unanswered(why: &io::Error) -> Code {
    tracing::warn!(%why, "no controller has answered a request");
    Code::RequestTimedOut
}

/// A client as Kafka's own classes write it: the version, and the message.
fn principal(client: &Principal) -> Bytes {
    let data = DefaultPrincipalData::default()
        .with_type(USER)
        .with_name(StrBytes::from_string(client.name().to_owned()));
    let mut bytes = BytesMut::new();
    let version = DefaultPrincipalData::VERSIONS.max;
    bytes.put_i16(version);
    // Every name can be written.
    let _ = data.encode(&mut bytes, version);
    bytes.freeze()
}

/// The bytes of an address that is written in Java's way.
fn address(host: &str) -> Bytes {
    let ip = host.split('%').next().and_then(|ip| ip.parse().ok());
    match ip {
        Some(IpAddr::V4(ip)) => Bytes::copy_from_slice(&ip.octets()),
        Some(IpAddr::V6(ip)) => Bytes::copy_from_slice(&ip.octets()),
        None => Bytes::from_static(&[0; 4]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_written_as_kafka_does() {
        assert_eq!(principal(&Principal::new("alice"))[..], *b"\0\0\x05User\x06alice\0\0");
        assert_eq!(address("10.0.0.1")[..], [10, 0, 0, 1]);
        assert_eq!(address("fe80:0:0:0:0:0:0:1%2")[..2], [0xfe, 0x80]);
    }
}
