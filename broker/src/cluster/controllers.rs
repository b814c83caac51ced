//! Which controller is the active one, and how requests reach it (Kafka's `NodeToControllerChannelManager`).
//!
//! ```text
//! log/ ── learns who leads ─▶ Controllers ◀── asks who leads ── ControllerChannel: registration, heartbeats, forwarding
//! ```
//!
//! A controller may fall silent without closing its connections. So a channel stops waiting for it as soon as another one is known to lead.

#![forbid(unsafe_code)]

use super::Shutdown;
use super::client::{Backoff, Client, Destination};
use super::connection::{Address, ClientSecurity, Connection, NodeApiVersions, api_name};
use crate::planted::{Bug, planted};
use crate::runtime;
use crate::sync::Mutex;
use loglane_protocol::Request;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{
    AlterPartitionResponse, AssignReplicasToDirsResponse, BrokerHeartbeatResponse,
    BrokerRegistrationResponse, CreateTopicsResponse, EnvelopeResponse,
};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A thread that pauses checks this often whether the reason for that is gone.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The controller that leads the others, as the metadata log has told.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Leader {
    pub(crate) id: i32,
    pub(crate) epoch: i32,
    pub(crate) address: Address,
}

/// What the threads of a member know of the controllers.
pub(crate) struct Controllers {
    /// Any of them tells who leads.
    pub(crate) known: Vec<Address>,
    pub(crate) security: ClientSecurity,
    pub(crate) end: Shutdown,
    leader: Mutex<Option<Leader>>,
    api_versions: Mutex<Arc<NodeApiVersions>>,
    /// Why the metadata log could not be read last.
    trouble: Mutex<Option<(ErrorKind, String)>>,
}

impl Controllers {
    pub(crate) fn new(
        known: Vec<Address>,
        security: ClientSecurity,
        end: &Shutdown,
    ) -> Controllers {
        let (leader, api_versions, trouble) =
            (Mutex::new(None), Mutex::default(), Mutex::new(None));
        Controllers { known, security, end: end.clone(), leader, api_versions, trouble }
    }

    pub(crate) fn leader(&self) -> Option<Leader> {
        self.leader.lock().clone()
    }

    /// Takes a leader over. False if this one or a later one is known.
    pub(crate) fn learn(&self, leader: Leader) -> bool {
        let mut known = self.leader.lock();
        let is_new = known.as_ref().is_none_or(|known| known.epoch <= leader.epoch)
            && known.as_ref() != Some(&leader);
        if is_new {
            let Leader { id, epoch, address: (host, port) } = &leader;
            tracing::info!(id, epoch, "the active controller is {host}:{port}");
            *known = Some(leader);
        }
        is_new
    }

    /// Waits for this time, or until `is_over` is true. Returns true if the member ends.
    pub(super) fn pause_unless(&self, time: Duration, is_over: impl Fn() -> bool) -> bool {
        let until = runtime::now() + time;
        while !is_over() && runtime::now() < until {
            if self.end.pause(POLL_INTERVAL) {
                return true;
            }
        }
        self.end.is_set()
    }

    /// Notes why the metadata log was not read.
    pub(crate) fn note(&self, trouble: &io::Error) {
        *self.trouble.lock() = Some((trouble.kind(), trouble.to_string()));
    }

    /// Why nobody knows who leads.
    pub(super) fn trouble(&self) -> io::Error {
        match self.trouble.lock().clone() {
            Some((kind, why)) => io::Error::new(kind, why),
            None => io::Error::new(ErrorKind::NotFound, "none has answered"),
        }
    }

    /// What the active controller has told of itself.
    pub(crate) fn api_versions(&self) -> Arc<NodeApiVersions> {
        Arc::clone(&self.api_versions.lock())
    }
}

/// A response that says whether a controller is the active one.
pub(crate) trait FromController {
    fn code(&self) -> i16;
}

macro_rules! from_controller {
    ($($response:ty),*) => {$(
        impl FromController for $response {
            fn code(&self) -> i16 {
                self.error_code
            }
        }
    )*};
}

from_controller!(
    AssignReplicasToDirsResponse,
    AlterPartitionResponse,
    BrokerHeartbeatResponse,
    BrokerRegistrationResponse,
    EnvelopeResponse
);

impl FromController for CreateTopicsResponse {
    /// A controller that is not the active one says so for each topic.
    fn code(&self) -> i16 {
        self.topics.first().map_or(0, |topic| topic.error_code)
    }
}

impl Destination for Arc<Controllers> {
    type Node = Leader;

    fn node(&self) -> io::Result<Leader> {
        self.leader().ok_or_else(|| self.trouble())
    }

    fn connect(&self, leader: &Leader) -> io::Result<Connection> {
        let (controllers, address) = (Arc::clone(self), leader.address.clone());
        // A controller that is elected again is there, and answers.
        let is_replaced = move || {
            controllers.leader().is_some_and(|now| now.address != address)
                && !planted(Bug::SilentControllerAwaited)
        };
        let connection =
            Connection::open_unless(&leader.address, &self.security, &self.end, is_replaced)?;
        *self.api_versions.lock() = Arc::new(connection.api_versions.clone());
        Ok(connection)
    }
}

/// The client of the active controller, for one thread.
pub(crate) type ControllerChannel = Client<Arc<Controllers>>;

impl ControllerChannel {
    /// Sends a request until the active controller has answered it. If the connection is lost, a controller may get it twice, as from
    /// Kafka's brokers.
    ///
    /// # Errors
    /// What was wrong last, when the time is over or the broker stops. [`ErrorKind::Unsupported`] comes at once.
    pub(crate) fn call<R: Request<Response: FromController>>(
        &mut self,
        request: &R,
        until: Instant,
    ) -> io::Result<R::Response> {
        let mut backoff = Backoff::new();
        loop {
            let leader = self.to.leader();
            let why = match self.send(request, until) {
                Ok(response) if response.code() != Code::NotController.code() => {
                    return Ok(response);
                }
                Ok(_) => io::Error::other("the controller is not the active one any more"),
                Err(error) if error.kind() == ErrorKind::Unsupported => return Err(error),
                Err(error) => error,
            };
            self.disconnect();
            let has_moved = || self.to.leader() != leader;
            if has_moved() {
                backoff = Backoff::new();
            }
            let pause = backoff.next();
            if runtime::now() + pause >= until || self.to.pause_unless(pause, has_moved) {
                return Err(why);
            }
            tracing::debug!(%why, "{} failed; retrying", api_name::<R>());
        }
    }
}
