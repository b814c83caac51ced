//! One client connection. Responses leave in the order of the requests, and consecutive Produce requests are pipelined. Kafka's class for
//! this is `KafkaChannel`, which has only one request in flight.

#![forbid(unsafe_code)]

use super::balancer::{Balancer, Loads, Placement};
use super::connection_quotas::ConnectionPermit;
use super::idle::IdleTracker;
use super::input::{Input, ReadLimits, ReadOutcome};
use super::request_memory::{SMALL_BYTES, Share};
use super::response_memory::ResponseReservation;
use super::stream::Stream;
use super::{Client, Handler, Memory, Outbox, Responder, Response, Shared};
use std::collections::VecDeque;
use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A connection has at most this number of requests in flight.
const IN_FLIGHT_MAX: usize = 64;
/// A connection is read this often before the other connections get their turn.
const READS: usize = 16;

pub(super) struct Connection<H: Handler> {
    id: u64,
    stream: Stream,
    client: Arc<Client<H::Sessions>>,
    input: Input,
    /// The readiness that epoll reported last. It reports each change once (edge-triggered).
    is_readable: bool,
    /// The client has sent its last byte.
    is_ending: bool,
    is_writable: bool,
    /// One slot for each request in flight, in order.
    answers: VecDeque<Slot>,
    /// How many requests the client has sent so far.
    requests: u64,
    /// How many pauses are not over yet.
    pauses: u32,
    /// The response that is being sent.
    sending: Option<Response>,
    /// How many bytes of responses were sent so far.
    sent: u64,
    /// The connection is in a queue of connections that wait for memory.
    awaits_memory: bool,
    progress: IdleTracker,
    placement: Placement,
    /// The loop that it moves to. It starts no request until then, since responses go to the loop that has started theirs.
    moves_to: Option<usize>,
    /// The permit must be released only after the socket is closed, so this field is declared after the stream.
    _permit: ConnectionPermit,
}

enum Slot {
    /// An append is in flight. Its bytes count their memory themselves.
    Append,
    /// Another request is in flight. Its memory counts until it is answered. If it may wait long, the count ends with the connection too,
    /// so that a client that has left keeps no other one waiting.
    Request {
        _memory: Option<Share>,
    },
    Answered(Option<Response>),
}

/// How many answers were sent.
enum Sent {
    /// All answers that are ready.
    All,
    /// A part of them: the client does not read more now.
    Part,
    /// The last one of the connection, which ends now.
    Last,
}

/// Why the broker ends a connection that had no error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CloseReason {
    /// Nobody has used the connection for a long time.
    Idle,
    /// The client stopped in the middle of a request or a response, and others wait for its memory.
    Stalled,
}

/// When the event loop has to serve a connection again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Next {
    /// When epoll reports something.
    Event,
    /// In its next turn.
    Turn,
    /// When memory is free.
    Memory,
    /// When clients have read more of their answers.
    ResponseMemory,
    /// Never: the loop with this index serves it from now on.
    Move(usize),
    /// Never.
    Closed,
}

impl<H: Handler> Connection<H> {
    pub(super) fn new(
        stream: Stream,
        client: Arc<Client<H::Sessions>>,
        _permit: ConnectionPermit,
    ) -> Connection<H> {
        Connection {
            id: 0,
            stream,
            client,
            input: Input::default(),
            is_readable: true,
            is_ending: false,
            is_writable: true,
            answers: VecDeque::new(),
            requests: 0,
            pauses: 0,
            sending: None,
            sent: 0,
            awaits_memory: false,
            progress: IdleTracker::default(),
            placement: Placement::default(),
            moves_to: None,
            _permit,
        }
    }

    /// Records what epoll reported.
    pub(super) fn is_ready(&mut self, to_read: bool, to_write: bool, is_ending: bool) {
        self.is_readable |= to_read;
        self.is_ending |= is_ending;
        self.is_writable |= to_write;
        self.progress.note();
    }

    /// Notes whether the connection waits for memory. Returns whether it did before.
    pub(super) fn set_awaits_memory(&mut self, waits: bool) -> bool {
        std::mem::replace(&mut self.awaits_memory, waits)
    }

    /// Checks whether the client makes progress. `is_memory_awaited` says that other clients wait for memory.
    pub(super) fn check_idle(
        &mut self,
        now: Instant,
        idle_max: Duration,
        is_memory_awaited: bool,
    ) -> Option<CloseReason> {
        let is_worked_on = |slot: &Slot| !matches!(slot, Slot::Answered(_));
        let is_paused = self.pauses > 0 && self.input.missing() == 0;
        // A client that waits for the broker is not idle.
        if self.awaits_memory || is_paused || self.answers.iter().any(is_worked_on) {
            self.progress.note();
        }
        if self.progress.quiet_for(now) >= idle_max {
            return Some(CloseReason::Idle);
        }
        if !is_memory_awaited || self.awaits_memory {
            self.progress.forget_pace();
            return None;
        }
        let load = self.sending.as_ref().and_then(|response| response.load.as_ref());
        let held = self.input.held_bytes() + load.map_or(0, ResponseReservation::bytes);
        let sending = self.sending.as_ref().map_or(0, Response::sent);
        let moved = self.input.received() + self.sent + sending;
        self.progress.has_stalled(now, held, moved).then_some(CloseReason::Stalled)
    }

    /// The next requests of the client wait until [`Connection::resume`].
    pub(super) fn pause(&mut self) {
        self.pauses += 1;
    }

    pub(super) fn resume(&mut self) {
        self.pauses = self.pauses.saturating_sub(1);
    }

    /// Takes the answer to one of the requests.
    pub(super) fn answered(&mut self, sequence: u64, response: Option<Response>) {
        let first = self.requests - self.answers.len() as u64;
        let at = usize::try_from(sequence - first).unwrap_or(usize::MAX);
        if let Some(slot) = self.answers.get_mut(at) {
            *slot = Slot::Answered(response);
            self.progress.note();
        }
    }

    /// The client's address.
    pub(super) fn host(&self) -> &str {
        &self.client.host
    }

    pub(super) fn socket(&self) -> &TcpStream {
        self.stream.socket()
    }

    /// A loop takes it over, under an id of its own.
    pub(super) fn attach(&mut self, id: u64) {
        (self.id, self.moves_to, self.awaits_memory) = (id, None, false);
    }

    /// How many requests it has started.
    pub(super) fn requests(&self) -> u64 {
        self.requests
    }

    /// Asks the balancer whether it is to move, after it has started a request.
    pub(super) fn place(&mut self, balancer: &mut Balancer, loads: &Loads) {
        // The timeout of a login reaches only the first loop.
        if self.client.login.user().is_some() {
            self.moves_to = balancer.place(loads, &mut self.placement, &self.client.affinity);
        }
    }

    /// Sends answers, starts requests and reads, until one of them has to wait.
    pub(super) fn turn(
        &mut self,
        shared: &Shared<H>,
        outbox: &Arc<Outbox>,
        scratch: &mut [u8],
    ) -> Next {
        let memory = &shared.memory;
        for _ in 0..READS {
            match self.send() {
                Ok(Sent::All) => {}
                Ok(Sent::Part) => return Next::Event,
                Ok(Sent::Last) => return Next::Closed,
                Err(error) => return self.ended(&error),
            }
            if let Some(to) = self.moves_to.filter(|_| self.answers.is_empty() && self.pauses == 0)
            {
                return Next::Move(to);
            }
            let (login, security) = (&self.client.login, &self.client.endpoint.security);
            if login.user().is_none()
                && self.stream.is_agreed()
                && let Err(error) = login.agreed(security, self.stream.certificate())
            {
                return self.ended(&error);
            }
            if !self.start_requests(&shared.handler, outbox) {
                return Next::ResponseMemory;
            }
            // If a client sends faster than it is answered, its next bytes stay in the socket.
            if !self.input.frames.is_empty() {
                return Next::Event;
            }
            let bytes_max = self.readable_bytes(memory).min(scratch.len());
            if !self.input.has_rest() && (!self.is_readable || bytes_max == 0) {
                return Next::Event;
            }
            // A client that has not logged in gets little memory, since others need it.
            let size_max = match self.client.login.needs_password() {
                false => shared.request_bytes_max,
                true => {
                    let of_logins = self.client.endpoint.security.login_bytes_max;
                    of_logins.min(shared.request_bytes_max)
                }
            };
            let limits = ReadLimits { memory, size_max, is_alone: self.answers.is_empty() };
            let scratch = scratch.get_mut(..bytes_max).unwrap_or_default();
            match self.input.read(&mut self.stream, scratch, limits) {
                Ok(ReadOutcome::More) => {}
                // After the client's last byte the socket is still readable: the next read reports the end.
                Ok(ReadOutcome::Nothing) => self.is_readable = self.is_ending,
                Ok(ReadOutcome::NoMemory) => return Next::Memory,
                Ok(ReadOutcome::End) => return Next::Closed,
                Err(error) => return self.ended(&error),
            }
        }
        Next::Turn
    }

    /// How many bytes may be read now. A request that would have to wait anyway is not read, so that it takes no memory.
    fn readable_bytes(&self, memory: &Memory) -> usize {
        let waits = matches!(self.answers.front(), Some(Slot::Request { .. }));
        if waits || self.pauses > 0 && self.input.missing() == 0 {
            // This notices that the client has closed, without taking memory for another request.
            return if self.is_ending { self.input.before_next() } else { 0 };
        }
        match self.pauses {
            0 if memory.is_scarce() => SMALL_BYTES,
            0 => usize::MAX,
            // The rest of a request that has begun to come is read, since its memory is already taken.
            _ => self.input.missing(),
        }
    }

    /// Sends answers in order.
    fn send(&mut self) -> io::Result<Sent> {
        if self.is_writable && !self.stream.flush()? {
            self.is_writable = false;
            return Ok(Sent::Part);
        }
        loop {
            if let Some(response) = &mut self.sending {
                if !self.is_writable {
                    return Ok(Sent::Part);
                }
                if !response.send(&mut self.stream)? {
                    self.is_writable = false;
                    return Ok(Sent::Part);
                }
                if response.is_last {
                    return Ok(Sent::Last);
                }
                self.sent += response.sent();
                self.sending = None;
            }
            match self.answers.front() {
                Some(Slot::Answered(_)) => {}
                _ => return Ok(Sent::All),
            }
            if let Some(Slot::Answered(Some(mut response))) = self.answers.pop_front() {
                response.seal();
                let may_join = |slot: &mut Slot, to: &Response| matches!(slot, Slot::Answered(Some(next)) if to.may_join(next));
                while let Some(Slot::Answered(Some(next))) =
                    self.answers.pop_front_if(|slot| may_join(slot, &response))
                {
                    response.join(next);
                }
                self.sending = Some(response);
            }
        }
    }

    /// Starts the requests that were read. False if the next one has to wait until clients have read more of their answers.
    fn start_requests(&mut self, handler: &Arc<H>, outbox: &Arc<Outbox>) -> bool {
        while let Some(frame) = self.input.frames.front().filter(|_| self.moves_to.is_none()) {
            let is_append = H::is_append(frame.as_ref());
            let may_join = |slot: &Slot| is_append && !matches!(slot, Slot::Request { .. });
            if self.answers.len() >= IN_FLIGHT_MAX || !self.answers.iter().all(may_join) {
                return true;
            }
            if !is_append && outbox.response_memory.is_full() && H::answers_much(frame.as_ref()) {
                return false;
            }
            let Some(frame) = self.input.frames.pop_front() else { return true };
            let mut answer = Responder::new(outbox, self.id, self.requests);
            self.requests += 1;
            let (slot, request) = match is_append {
                true => (Slot::Append, frame.into_shared()),
                false => {
                    let (request, memory) = frame.into_parts();
                    answer.memory = Some(memory);
                    let _memory = answer.memory.take_if(|_| H::waits_long(&request));
                    (Slot::Request { _memory }, request)
                }
            };
            self.answers.push_back(slot);
            handler.handle(&self.client, request, answer);
        }
        true
    }

    fn ended(&self, error: &io::Error) -> Next {
        match error.kind() {
            io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {}
            _ => {
                tracing::warn!(%error, client = %self.client.host, "closing the connection after an error")
            }
        }
        Next::Closed
    }
}

impl<H: Handler> Drop for Connection<H> {
    fn drop(&mut self) {
        self.client.leave();
    }
}
