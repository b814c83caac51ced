//! Accepts connections within the connection quotas, and assigns them to the event loops round-robin. Kafka's class for this is `Acceptor`.

#![forbid(unsafe_code)]

use super::Outbox;
use super::connection_quotas::{Admission, ConnectionQuotas};
use super::outbox::Mail;
use crate::endpoint::Endpoint;
use rustix::event::epoll::{self, EventData, EventFlags};
use std::io::{self, ErrorKind};
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The backoff after `accept` failed for lack of descriptors or memory.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

pub(super) struct Acceptor {
    /// The epoll token of the listening sockets.
    event: u64,
    listeners: Vec<ListenerSocket>,
    quotas: Arc<ConnectionQuotas>,
    accepted: usize,
    /// The time at which the clients that have to wait are accepted.
    next: Option<Instant>,
}

struct ListenerSocket {
    socket: TcpListener,
    endpoint: Arc<Endpoint>,
    /// The epoll reports new clients. It is off while clients have to wait, since the epoll would report them all the time.
    is_watched: bool,
}

/// How far the clients of a listener were accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Accepted {
    /// No further client waits.
    All,
    /// The connection limit is reached. The loop gets [`Mail::Accept`] when a connection closes.
    Full,
    /// The other clients have to wait for this time.
    Later(Duration),
}

impl Acceptor {
    /// Adds the listeners to an epoll.
    pub(super) fn new(
        epoll: &OwnedFd,
        event: u64,
        listeners: Vec<(TcpListener, Arc<Endpoint>)>,
        quotas: &Arc<ConnectionQuotas>,
    ) -> io::Result<Acceptor> {
        let listeners = listeners.into_iter().map(|(socket, endpoint)| {
            socket.set_nonblocking(true)?;
            epoll::add(epoll, &socket, EventData::new_u64(event), EventFlags::IN)?;
            Ok(ListenerSocket { socket, endpoint, is_watched: true })
        });
        let listeners = listeners.collect::<io::Result<_>>()?;
        Ok(Acceptor { event, listeners, quotas: Arc::clone(quotas), accepted: 0, next: None })
    }

    /// Accepts the clients that wait. Returns a time after which more of them can be accepted, if that is not at once.
    pub(super) fn accept(&mut self, epoll: &OwnedFd, loops: &[Arc<Outbox>]) -> Option<Duration> {
        let mut later = None;
        for index in 0..self.listeners.len() {
            let accepted = self.accept_from(index, loops);
            if let Accepted::Later(time) = accepted {
                later = Some(later.map_or(time, |other: Duration| other.min(time)));
            }
            let Some(listener) = self.listeners.get_mut(index) else { continue };
            let watch = accepted == Accepted::All;
            if watch != listener.is_watched {
                let flags = if watch { EventFlags::IN } else { EventFlags::empty() };
                let event = EventData::new_u64(self.event);
                if let Err(error) = epoll::modify(epoll, &listener.socket, event, flags) {
                    tracing::error!(%error, "cannot add a listening socket to epoll");
                }
                listener.is_watched = watch;
            }
        }
        let now = Instant::now();
        // Only one retry is scheduled at a time, however often this function is called meanwhile.
        if self.next.is_some_and(|next| next > now) {
            return None;
        }
        self.next = later.map(|time| now + time);
        later
    }

    fn accept_from(&mut self, index: usize, loops: &[Arc<Outbox>]) -> Accepted {
        let Some(ListenerSocket { socket, endpoint, .. }) = self.listeners.get(index) else {
            return Accepted::All;
        };
        loop {
            let now = Instant::now();
            match self.quotas.admission(index, now) {
                Admission::Free => {}
                Admission::Closed => return Accepted::Full,
                Admission::Full(max) => {
                    tracing::warn!(max, listener = %endpoint.address, "the connection limit is reached: new connections wait until others close");
                    return Accepted::Full;
                }
                Admission::Later(time) => return Accepted::Later(time),
            }
            let (socket, address) = match socket.accept() {
                Ok(accepted) => accepted,
                Err(error) => match error.kind() {
                    ErrorKind::WouldBlock => return Accepted::All,
                    // The client has already closed its connection.
                    ErrorKind::ConnectionAborted | ErrorKind::Interrupted => continue,
                    _ => {
                        tracing::warn!(%error, "cannot accept a client");
                        return Accepted::Later(RETRY_BACKOFF);
                    }
                },
            };
            match self.quotas.take(index, address.ip(), now) {
                Ok(permit) => {
                    let outbox = loops.get(self.accepted % loops.len());
                    self.accepted += 1;
                    if let Some(outbox) = outbox {
                        outbox.post(Mail::Client(socket, Arc::clone(endpoint), permit));
                    }
                }
                Err(max) => {
                    let address = address.ip();
                    tracing::info!(%address, max, "connection rejected: the address has reached max.connections.per.ip");
                }
            }
        }
    }
}
