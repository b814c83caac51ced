//! The event loop of one network thread. It serves connections and runs its part of the engine's shards. Kafka's class for the first of these is
//! `Processor`.

#![forbid(unsafe_code)]

use super::acceptor::Acceptor;
use super::balancer::Balancer;
use super::connection::{CloseReason, Connection, Next};
use super::connection_quotas::{ConnectionPermit, ConnectionQuotas};
use super::outbox::Mail;
use super::stream::Stream;
use super::{Client, Handler, Loops, Memory, Outbox};
use crate::collections::HashMap;
use crate::endpoint::Endpoint;
use crate::jobs::Jobs;
use crate::security::TlsFiles;
use loglane::{Engine, EventKind, Poller};
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::net::sockopt;
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The epoll tokens. The ids of connections begin at [`FIRST`].
const ENGINE: u64 = 0;
const OUTBOX: u64 = 1;
const LISTENER: u64 = 2;
const FIRST: u64 = 3;

const EVENTS: usize = 256;
const SCRATCH_BYTES: usize = 64 << 10;
/// The engine works for this time before connections get their turn.
const ENGINE_TIME: Duration = Duration::from_millis(1);
/// The loop works for this number of rounds before it asks epoll again.
const ROUNDS: u32 = 8;
/// A connection that found no memory for its request tries again after this time.
const MEMORY_WAIT: Duration = Duration::from_millis(2);
/// How often a loop checks whether its clients make progress, and how often while a client waits for memory.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_CHECK_INTERVAL_UNDER_PRESSURE: Duration = Duration::from_millis(250);
/// The loop checks this often within the time after which a connection is idle, but not more often than the minimum below.
const CHECKS_PER_IDLE_TIMEOUT: u32 = 8;
const IDLE_CHECK_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// How long a client may take to log in.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// What all event loops of a server have in common.
pub(crate) struct Shared<H> {
    pub(crate) handler: Arc<H>,
    /// The event loops run its shards.
    pub(crate) engine: Arc<Engine>,
    pub(crate) timers: Arc<Jobs>,
    pub(crate) loops: Arc<Loops>,
    /// The memory of all requests.
    pub(crate) memory: Arc<Memory>,
    pub(crate) quotas: Arc<ConnectionQuotas>,
    /// The size of the largest request.
    pub(crate) request_bytes_max: usize,
    /// A connection that nobody has used for so long ends.
    pub(crate) idle_max: Duration,
}

pub(crate) struct EventLoop<H: Handler> {
    /// The index of this loop.
    index: usize,
    shared: Arc<Shared<H>>,
    outbox: Arc<Outbox>,
    /// Only one of the loops has listeners.
    acceptor: Acceptor,
    epoll: OwnedFd,
    shards: Poller,
    /// The epoll has reported the descriptor of the shards since their last poll.
    are_shards_woken: bool,
    balancer: Balancer,
    connections: HashMap<u64, Connection<H>>,
    next: u64,
    /// Connections that have something to do.
    due: BTreeSet<u64>,
    /// Connections that wait for memory of requests, in their order.
    await_memory: VecDeque<u64>,
    /// Connections that wait until clients have read more of their answers.
    await_response_memory: VecDeque<u64>,
    /// This loop has told the others that some of its connections wait.
    awaits_memory: bool,
    next_idle_check: Instant,
    /// The sequence number of the first engine event that this loop has not read.
    next_event: u64,
    scratch: Vec<u8>,
}

impl<H: Handler> EventLoop<H> {
    pub(crate) fn new(
        index: usize,
        outbox: &Arc<Outbox>,
        shared: &Arc<Shared<H>>,
        listeners: Vec<(TcpListener, Arc<Endpoint>)>,
    ) -> io::Result<EventLoop<H>> {
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        epoll::add(&epoll, outbox.fd(), EventData::new_u64(OUTBOX), EventFlags::IN)?;
        let shards = shared.engine.poller(index, shared.loops.outboxes.len());
        let shards = shards.map_err(io::Error::other)?;
        epoll::add(&epoll, shards.fd(), EventData::new_u64(ENGINE), EventFlags::IN)?;
        let acceptor = Acceptor::new(&epoll, LISTENER, listeners, &shared.quotas)?;
        Ok(EventLoop {
            index,
            shared: Arc::clone(shared),
            outbox: Arc::clone(outbox),
            acceptor,
            epoll,
            balancer: Balancer::new(index, !shards.shards().is_empty()),
            shards,
            are_shards_woken: false,
            connections: HashMap::default(),
            next: FIRST,
            due: BTreeSet::new(),
            await_memory: VecDeque::new(),
            await_response_memory: VecDeque::new(),
            awaits_memory: false,
            next_idle_check: Instant::now(),
            next_event: 0,
            scratch: vec![0; SCRATCH_BYTES],
        })
    }

    /// Runs until the server ends.
    ///
    /// # Errors
    /// The error of epoll or of the engine.
    pub(crate) fn run(mut self) -> io::Result<()> {
        let mut events: Vec<Event> = Vec::with_capacity(EVENTS);
        let (mut mail, mut rounds) = (Vec::new(), 0);
        while !self.shared.loops.is_over() {
            self.shards.will_poll();
            self.outbox.take(&mut mail);
            mail.drain(..).for_each(|mail| self.deliver(mail));
            self.give_memory();
            std::mem::take(&mut self.due).into_iter().for_each(|id| self.turn(id));
            let is_woken = std::mem::take(&mut self.are_shards_woken);
            let polled = self.shards.poll(is_woken, ENGINE_TIME).map_err(io::Error::other)?;
            let may_sleep = self.due.is_empty() && self.outbox.may_sleep();
            if !may_sleep && rounds < ROUNDS {
                rounds += 1;
                continue;
            }
            rounds = 0;
            let now = Instant::now();
            let until_check = self.check_idle(now);
            let mut wait = if polled.more || !may_sleep { Duration::ZERO } else { polled.within };
            wait = wait.min(until_check).min(self.balancer.measure(&self.shared.loops.loads, now));
            if self.awaits_memory {
                wait = wait.min(MEMORY_WAIT);
            }
            self.outbox.traffic.connections(self.connections.len());
            let timeout = wait.try_into().map_err(io::Error::other)?;
            events.clear();
            let spare = rustix::buffer::spare_capacity(&mut events);
            match epoll::wait(&self.epoll, spare, Some(&timeout)) {
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            if may_sleep {
                self.outbox.is_awake();
            }
            events.iter().for_each(|event| self.happened(event));
        }
        Ok(())
    }

    /// Lets connections that wait for memory go on in their order, as long as there is memory.
    fn give_memory(&mut self) {
        self.give_to(|this| &mut this.await_memory);
        self.give_to(|this| &mut this.await_response_memory);
        let awaits_memory = !self.await_memory.is_empty() || !self.await_response_memory.is_empty();
        if awaits_memory != self.awaits_memory {
            self.awaits_memory = awaits_memory;
            self.shared.memory.set_waiting(awaits_memory);
            if awaits_memory {
                // The other loops then look for clients that hold memory and have stopped.
                self.shared.loops.outboxes.iter().for_each(|outbox| outbox.wake());
            }
        }
    }

    fn give_to(&mut self, queue: fn(&mut EventLoop<H>) -> &mut VecDeque<u64>) {
        while let Some(id) = queue(self).pop_front() {
            let Some(connection) = self.connections.get_mut(&id) else { continue };
            connection.set_awaits_memory(false);
            self.turn(id);
            if queue(self).back() == Some(&id) {
                // It still has to wait, and stays the first.
                queue(self).rotate_right(1);
                break;
            }
        }
    }

    /// Checks whether clients make progress, if it is time for that. Returns the time until the next check.
    fn check_idle(&mut self, now: Instant) -> Duration {
        let is_memory_awaited = self.shared.memory.is_awaited();
        let idle_max = self.shared.idle_max;
        let every = if is_memory_awaited {
            IDLE_CHECK_INTERVAL_UNDER_PRESSURE
        } else {
            IDLE_CHECK_INTERVAL
        };
        let every = every.min((idle_max / CHECKS_PER_IDLE_TIMEOUT).max(IDLE_CHECK_INTERVAL_MIN));
        self.next_idle_check = self.next_idle_check.min(now + every);
        if now < self.next_idle_check {
            return self.next_idle_check - now;
        }
        self.next_idle_check = now + every;
        let mut expired = Vec::new();
        for (id, connection) in &mut self.connections {
            if let Some(why) = connection.check_idle(now, idle_max, is_memory_awaited) {
                expired.push(*id);
                match why {
                    CloseReason::Idle => {
                        tracing::debug!(client = connection.host(), "closing an idle connection")
                    }
                    CloseReason::Stalled => tracing::warn!(
                        client = connection.host(),
                        "closing a stalled connection: it stopped in the middle of a request or a response, and others need its memory"
                    ),
                }
            }
        }
        expired.into_iter().for_each(|id| self.remove(id));
        if self.index == 0 {
            self.poll_engine_faults();
        }
        every
    }

    /// Ends the server if one of its callbacks has panicked in the engine. The engine goes on after that, but the broker's work is half
    /// done, and clients would wait for it.
    fn poll_engine_faults(&mut self) {
        let read = self.shared.engine.events(self.next_event);
        self.next_event = read.next;
        let mut events = read.events.iter();
        if let Some(event) = events.find(|event| event.kind == EventKind::CallbackPanicked) {
            self.shared.loops.fail(event.text.clone());
        }
    }

    fn happened(&mut self, event: &Event) {
        let (flags, id) = (event.flags, event.data.u64());
        match id {
            ENGINE => self.are_shards_woken = true,
            OUTBOX => self.outbox.drain(),
            LISTENER => self.accept(),
            _ => {
                if let Some(connection) = self.connections.get_mut(&id) {
                    let closing = EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR;
                    let to_read = flags.intersects(EventFlags::IN | closing);
                    let to_write = flags.intersects(EventFlags::OUT | closing);
                    connection.is_ready(to_read, to_write, flags.intersects(closing));
                    self.due.insert(id);
                }
            }
        }
    }

    fn accept(&mut self) {
        if let Some(time) = self.acceptor.accept(&self.epoll, &self.shared.loops.outboxes) {
            let outbox = Arc::clone(&self.outbox);
            self.shared.timers.run_in(time, move || outbox.post(Mail::Accept));
        }
    }

    fn deliver(&mut self, mail: Mail) {
        match mail {
            Mail::Task(task) => task(),
            Mail::Client(socket, endpoint, permit) => {
                if let Err(error) = self.add(socket, endpoint, permit) {
                    tracing::warn!(%error, "cannot serve a client");
                }
            }
            Mail::Moved(connection) => {
                let attached = connection.downcast().map(|connection| self.attach(*connection));
                if let Ok(Err(error)) = attached {
                    tracing::warn!(%error, "cannot serve a client");
                }
            }
            Mail::Accept => self.accept(),
            Mail::Pause { connection: id, time } => {
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection.pause();
                    let outbox = Arc::clone(&self.outbox);
                    let resume = move || outbox.post(Mail::Resume { connection: id });
                    self.shared.timers.run_in(time, resume);
                }
            }
            Mail::Resume { connection: id } => {
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection.resume();
                    self.due.insert(id);
                }
            }
            Mail::HangUp { connection } => self.remove(connection),
            Mail::Response { connection, sequence, response } => {
                if let Some(known) = self.connections.get_mut(&connection) {
                    known.answered(sequence, response);
                    self.due.insert(connection);
                }
            }
        }
    }

    fn add(
        &mut self,
        socket: TcpStream,
        endpoint: Arc<Endpoint>,
        permit: ConnectionPermit,
    ) -> io::Result<()> {
        socket.set_nonblocking(true)?;
        socket.set_nodelay(true)?;
        // With TCP keepalive the system notices clients that have disappeared while they wait for the broker.
        sockopt::set_socket_keepalive(&socket, true)?;
        let client = Arc::new(Client::new(socket.peer_addr()?, endpoint));
        let tls = client.endpoint.security.tls.as_ref().map(TlsFiles::config);
        let stream = Stream::new(socket, tls)?;
        let id = self.attach(Connection::new(stream, Arc::clone(&client), permit))?;
        if client.login.user().is_none() {
            self.expect_login(&client, id);
        }
        Ok(())
    }

    /// Serves a connection from now on. Returns its id in this loop.
    fn attach(&mut self, mut connection: Connection<H>) -> io::Result<u64> {
        let id = self.next;
        self.next += 1;
        // The epoll reports each change once, so the connection remembers what it has not read or sent.
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET;
        epoll::add(&self.epoll, connection.socket(), EventData::new_u64(id), flags)?;
        connection.attach(id);
        self.connections.insert(id, connection);
        self.due.insert(id);
        Ok(id)
    }

    fn hand_over(&mut self, id: u64, to: usize) {
        let Some(connection) = self.connections.remove(&id) else { return };
        // If this fails, the epoll reports an id that this loop does not know, which does no harm.
        let _ = epoll::delete(&self.epoll, connection.socket());
        if let Some(outbox) = self.shared.loops.outboxes.get(to) {
            outbox.post(Mail::Moved(Box::new(connection)));
        }
    }

    /// Ends the connection if its client does not log in soon, since others need the descriptor.
    fn expect_login(&self, client: &Arc<Client<H::Sessions>>, id: u64) {
        let (client, outbox) = (Arc::clone(client), Arc::clone(&self.outbox));
        self.shared.timers.run_in(LOGIN_TIMEOUT, move || {
            if client.login.user().is_none() && !client.is_gone() {
                tracing::warn!(client = %client.host, "closing the connection: authentication timed out after 60 s");
                outbox.post(Mail::HangUp { connection: id });
            }
        });
    }

    fn turn(&mut self, id: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let requests = connection.requests();
        let next = connection.turn(&self.shared, &self.outbox, &mut self.scratch);
        if connection.requests() > requests {
            connection.place(&mut self.balancer, &self.shared.loops.loads);
        }
        match next {
            Next::Event => {}
            Next::Turn => drop(self.due.insert(id)),
            Next::Memory => {
                if !connection.set_awaits_memory(true) {
                    self.await_memory.push_back(id);
                }
            }
            Next::ResponseMemory => {
                if !connection.set_awaits_memory(true) {
                    self.await_response_memory.push_back(id);
                }
            }
            Next::Move(to) => self.hand_over(id, to),
            Next::Closed => self.remove(id),
        }
    }

    fn remove(&mut self, id: u64) {
        self.connections.remove(&id);
    }
}

impl<H: Handler> Drop for EventLoop<H> {
    /// Disconnects clients that other loops have accepted for this one, and clients that wait for its answers.
    fn drop(&mut self) {
        self.outbox.close();
    }
}
