//! The client of another node: a controller or a broker (Kafka's `NetworkClient`, used as by `NetworkClientUtils`).
//!
//! A client belongs to one thread and has one connection, since a node serves the requests of a connection in order. So heartbeats,
//! AlterPartition and the fetches from each leader have a client each, and no other request holds them up.
//!
//! All clients follow the same rules:
//!
//! - A client connects when it has a request, and anew after an error or when the destination is another node or address.
//! - A node may have closed a connection that was idle. So a request that fails on a used connection, other than by a timeout, is sent once
//!   more on a new one. All requests between nodes can be repeated without harm.
//! - Whoever retries after that waits for a [`Backoff`].

#![forbid(unsafe_code)]

use super::connection::Connection;
use crate::runtime;
use loglane_protocol::Request;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

/// The pause before a retry. It doubles with each failure in a row, since a node may refuse a request for good.
#[derive(Clone, Copy)]
pub(super) struct Backoff(Duration);

impl Backoff {
    pub(super) const MIN: Duration = Duration::from_millis(50);
    const MAX: Duration = Duration::from_secs(1);

    pub(super) fn new() -> Backoff {
        Backoff(Backoff::MIN)
    }

    /// Counts a failure, and returns the pause after it.
    pub(super) fn next(&mut self) -> Duration {
        let pause = self.0;
        self.0 = (pause * 2).min(Backoff::MAX);
        pause
    }
}

/// Where the requests of a client go.
pub(crate) trait Destination: Clone + Send + 'static {
    /// A connection is used as long as this stays the same.
    type Node: PartialEq + Send;

    fn node(&self) -> io::Result<Self::Node>;
    fn connect(&self, node: &Self::Node) -> io::Result<Connection>;
}

pub(crate) struct Client<D: Destination> {
    pub(super) to: D,
    open: Option<(D::Node, Connection)>,
}

impl<D: Destination> Client<D> {
    pub(crate) fn new(to: &D) -> Client<D> {
        Client { to: to.clone(), open: None }
    }

    /// Sends a request, and waits for its response until the deadline.
    pub(super) fn send<R: Request>(
        &mut self,
        request: &R,
        until: Instant,
    ) -> io::Result<R::Response> {
        loop {
            let node = self.to.node()?;
            let used = self.open.take().filter(|(open, _)| *open == node);
            let is_used = used.is_some();
            let mut connection =
                used.map_or_else(|| self.to.connect(&node), |(_, used)| Ok(used))?;
            match connection.call(request, until.saturating_duration_since(runtime::now())) {
                Ok(response) => {
                    self.open = Some((node, connection));
                    return Ok(response);
                }
                Err(error) if is_used && error.kind() != ErrorKind::TimedOut => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Closes the connection, after a response that shows it to be of no use.
    pub(super) fn disconnect(&mut self) {
        self.open = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::controllers::{Controllers, Leader};
    use crate::cluster::tests::{controller, written};
    use crate::cluster::{ClientSecurity, Shutdown};
    use loglane_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

    #[test]
    fn a_request_is_sent_once_more_only_if_it_fails_on_a_used_connection() {
        static REQUESTS: AtomicU32 = AtomicU32::new(0);
        let address = controller(|(_, version, _)| match REQUESTS.fetch_add(1, SeqCst) + 1 {
            2 | 4..=6 => bytes::BytesMut::new(),
            _ => written(&BrokerHeartbeatResponse::default(), version),
        });
        let controllers =
            Controllers::new(Vec::new(), ClientSecurity::default(), &Shutdown::default());
        controllers.learn(Leader { id: 100, epoch: 1, address });
        let mut client = Client::new(&Arc::new(controllers));
        let until = runtime::now() + Duration::from_secs(300);
        for expected in [(true, 1), (true, 3), (false, 5), (false, 6), (true, 7)] {
            let sent = client.send(&BrokerHeartbeatRequest::default(), until);
            assert_eq!((sent.is_ok(), REQUESTS.load(SeqCst)), expected);
        }
    }
}
