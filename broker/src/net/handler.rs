//! The interface between the network layer and the request handlers. Kafka's is `ApiRequestHandler`.

#![forbid(unsafe_code)]

use super::{Client, Responder};
use bytes::Bytes;
use std::sync::Arc;

/// Answers the requests of clients. Sockets know nothing else about the broker.
pub(crate) trait Handler: Send + Sync + 'static {
    /// What the handler remembers of a client from one request to the next.
    type Sessions: Default + Send + Sync + 'static;

    /// Whether a request appends records. A client may have several such requests in flight.
    fn is_append(request: &[u8]) -> bool;

    /// Whether the size of the response grows with the broker's state, as that of Metadata does.
    fn answers_much(request: &[u8]) -> bool;

    /// Whether a request may wait for as long as its client has asked, for records or for other clients.
    fn waits_long(request: &[u8]) -> bool;

    /// Answers a request, at once or later.
    fn handle(
        self: &Arc<Self>,
        client: &Arc<Client<Self::Sessions>>,
        request: Bytes,
        answer: Responder,
    );
}
