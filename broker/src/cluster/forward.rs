//! Forwards requests of clients to the active controller, in envelopes that name the client (Kafka's `ForwardingManager`).

#![forbid(unsafe_code)]

use super::connection::{api_name, put_header, read};
use super::controllers::{ControllerChannel, Controllers, FromController};
use super::sender::{SendThread, Unbatched};
use crate::net::Responder;
use crate::runtime::{self, JoinHandle};
use crate::security::Principal;
use crate::threads::Threads;
use bytes::{BufMut, Bytes, BytesMut};
use loglane_protocol::messages::{DefaultPrincipalData, EnvelopeRequest};
use loglane_protocol::{Message, Request, ResponseError as Code, StrBytes};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// A request waits this long for a controller that answers, as with Kafka.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Kafka's type of a principal that is a user.
const USER: StrBytes = StrBytes::from_static_str("User");

/// What becomes of a request: the response with its header, or why there is none.
type Callback = Box<dyn FnOnce(Result<Bytes, Code>) + Send>;

/// Takes requests for the controller. They go out one after the other, so that a controller sees them in this order.
pub(crate) struct Forwarder(SendThread<Arc<Controllers>>);

impl Forwarder {
    /// The thread ends with the member's.
    pub(super) fn start(
        name: &str,
        controllers: &Arc<Controllers>,
        threads: &Threads,
    ) -> io::Result<(Forwarder, JoinHandle)> {
        let (queue, thread) = SendThread::start(name, controllers, &controllers.end, threads)?;
        Ok((Forwarder(queue), thread))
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
        let mut bytes = BytesMut::new();
        let encoded = put_header::<R>(&mut bytes, version, 0)
            .and_then(|()| request.encode(&mut bytes, version).map_err(io::Error::other));
        if let Err(error) = encoded {
            tracing::error!(%error, api = R::KEY, version, "cannot encode a request");
            return callback(Err(Code::UnknownServerError));
        }
        let callback = move |response: Result<Bytes, Code>| {
            callback(response.and_then(|response| {
                let response = read::<R>(response, version);
                response.map(|(_, response)| response).map_err(|_| Code::UnknownServerError)
            }));
        };
        self.send(bytes.freeze(), client, host, Box::new(callback));
    }

    fn send(&self, request: Bytes, client: &Principal, host: &str, callback: Callback) {
        let envelope = EnvelopeRequest::default()
            .with_request_data(request)
            .with_request_principal(Some(principal(client)))
            .with_client_host_address(address(host));
        self.ask_as_broker(envelope, |response| {
            callback(response.and_then(|response| match response.error_code {
                0 => response.response_data.ok_or(Code::UnknownServerError),
                code => {
                    tracing::error!(code, "the controller refuses a forwarded request");
                    Err(Code::UnknownServerError)
                }
            }));
        });
    }

    /// Sends a request in the name of the broker. After the end of the broker it is dropped.
    pub(crate) fn ask_as_broker<R: Request<Response: FromController>>(
        &self,
        request: R,
        callback: impl FnOnce(Result<R::Response, Code>) + Send + 'static,
    ) {
        let until = runtime::now() + REQUEST_TIMEOUT;
        self.0.send(Unbatched(move |channel: &mut ControllerChannel| {
            callback(channel.call(&request, until).map_err(|why| {
                tracing::warn!(%why, "{} to the active controller failed", api_name::<R>());
                Code::RequestTimedOut
            }));
        }));
    }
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
