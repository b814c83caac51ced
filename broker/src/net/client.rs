//! What request handlers know about a connection: its address, listener, login and sessions. Kafka has this in `RequestContext`.

#![forbid(unsafe_code)]

use super::balancer::Affinity;
use crate::endpoint::Endpoint;
use crate::security::{Login, host_of};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The client that sends the requests of a connection.
pub(crate) struct Client<S> {
    /// The client's address, in Java's spelling.
    pub(crate) host: Arc<str>,
    /// The listener to which it connected.
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) login: Login,
    /// What the handler remembers of this client from one request to the next.
    pub(crate) sessions: S,
    /// Handlers note here which shards the client uses.
    pub(crate) affinity: Affinity,
    is_gone: AtomicBool,
}

impl<S: Default> Client<S> {
    pub(super) fn new(address: SocketAddr, endpoint: Arc<Endpoint>) -> Client<S> {
        let (host, login) = (host_of(address).into(), Login::new(&endpoint.security));
        let (sessions, affinity, is_gone) = Default::default();
        Client { host, endpoint, login, sessions, affinity, is_gone }
    }
}

impl<S> Client<S> {
    /// The connection has ended.
    pub(super) fn leave(&self) {
        self.is_gone.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.is_gone.load(Ordering::Relaxed)
    }
}
