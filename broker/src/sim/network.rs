//! Connections between simulated nodes. As with TCP, bytes come in order, late or never: a partition holds them back, and a reset drops them.

#![forbid(unsafe_code)]

use super::process::Process;
use super::scheduler::{Key, notify, sleep, wait};
use super::{World, controller, ms, world};
use crate::runtime::{Interrupt, SOCKET_TIMEOUT, Socket};
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::rc::Rc;
use std::time::Duration;

/// All clients share this node. The brokers and then the controllers follow it.
pub(super) const CLIENTS: usize = 0;
pub(super) const BROKERS: [usize; 3] = [1, 2, 3];
pub(super) const CONTROLLERS: [usize; 2] = [4, 5];
pub(super) const NODES: usize = 6;
/// A node listens at this port plus its number.
pub(super) const PORT: usize = 9000;

/// The two ends of a connection.
pub(super) const CLIENT: usize = 0;
pub(super) const SERVER: usize = 1;

#[derive(Default)]
pub(super) struct Network {
    connections: Vec<Connection>,
    /// What is sent from one node to another arrives after this time at the earliest.
    blocked_until: [[Duration; NODES]; NODES],
    /// Until this time, one of so many responses is lost with its connection.
    pub(super) loss: (Duration, u64),
    pub(super) listeners: [Option<Rc<Process>>; NODES],
    /// A node without power refuses no connection.
    pub(super) is_dark: [bool; NODES],
}

struct Connection {
    ends: [Rc<Process>; 2],
    /// What is on its way to each end, with the time of its arrival. An empty message ends the connection.
    queues: [VecDeque<(Duration, Bytes)>; 2],
    is_closed: [bool; 2],
}

/// What an end of a connection has got.
pub(super) enum Received {
    Message(Bytes),
    Closed,
    /// Nothing yet, and when something comes if that is known.
    Nothing(Option<Duration>),
}

impl World {
    /// Holds back what one node sends to another. The other direction works.
    pub(super) fn block(&self, from: usize, to: usize, time: Duration) {
        let until = &mut self.network.borrow_mut().blocked_until[from][to];
        *until = (*until).max(self.now.get() + time);
    }

    fn is_blocked(&self, one: usize, other: usize) -> bool {
        let until = self.network.borrow().blocked_until;
        until[one][other].max(until[other][one]) > self.now.get()
    }

    /// Sends a whole request or response, with its size.
    pub(super) fn send(&self, connection: usize, from: usize, message: Bytes) {
        let (until, rate) = self.network.borrow().loss;
        if from == SERVER && self.now.get() < until && self.one_in(rate) {
            return self.close(connection, SERVER);
        }
        self.transmit(connection, from, message);
    }

    fn transmit(&self, id: usize, from: usize, message: Bytes) {
        let latency = Duration::from_micros(100 + self.below(self.plan.latency_micros));
        let mut network = self.network.borrow_mut();
        let Network { connections, blocked_until, .. } = &mut *network;
        let Connection { ends, queues, is_closed } = &mut connections[id];
        let (sender, receiver) = (&ends[from], Rc::clone(&ends[1 - from]));
        if is_closed[from] || !message.is_empty() && sender.is_dead() {
            return;
        }
        let sent = self.now.get().max(blocked_until[sender.node][receiver.node]);
        let after = queues[1 - from].back().map_or(Duration::ZERO, |(arrival, _)| *arrival);
        self.record(&(self.now.get(), sender.node, receiver.node, &message));
        queues[1 - from].push_back((after.max(sent + latency), message));
        drop(network);
        notify(Key::Connection(id));
        if from == CLIENT {
            notify(Key::Loop(receiver.id));
        }
    }

    /// Closes an end. The other one gets what was sent before. A dead process tells nobody.
    pub(super) fn close(&self, connection: usize, end: usize) {
        if !self.network.borrow().connections[connection].ends[end].is_dead() {
            self.reset(connection, end);
        }
    }

    fn reset(&self, connection: usize, end: usize) {
        self.transmit(connection, end, Bytes::new());
        self.network.borrow_mut().connections[connection].is_closed[end] = true;
    }

    /// The kernel of a node ends the connections of its dead processes.
    pub(super) fn reset_connections(&self, node: usize) {
        let count = self.network.borrow().connections.len();
        for (id, end) in (0..count).flat_map(|id| [(id, CLIENT), (id, SERVER)]) {
            let process = Rc::clone(&self.network.borrow().connections[id].ends[end]);
            if process.node == node && process.is_dead() {
                self.reset(id, end);
            }
        }
    }

    /// The time until the server gets its next message, if one is on its way.
    pub(super) fn next_arrival(&self, connection: usize) -> Option<Duration> {
        let network = self.network.borrow();
        let (arrival, _) = network.connections[connection].queues[SERVER].front()?;
        Some(arrival.saturating_sub(self.now.get()))
    }

    pub(super) fn receive(&self, connection: usize, end: usize) -> Received {
        let mut network = self.network.borrow_mut();
        let connection = &mut network.connections[connection];
        match connection.queues[end].front() {
            _ if connection.ends[end].is_dead() => Received::Closed,
            None => Received::Nothing(None),
            Some((arrival, _)) if *arrival > self.now.get() => {
                Received::Nothing(Some(*arrival - self.now.get()))
            }
            Some((_, message)) if message.is_empty() => Received::Closed,
            Some(_) => Received::Message(connection.queues[end].pop_front().unwrap().1),
        }
    }
}

/// The client's end of a connection.
pub(super) struct SimSocket {
    id: usize,
    unread: Bytes,
}

impl SimSocket {
    pub(super) fn connect(node: usize, interrupt: Interrupt<'_>) -> io::Result<SimSocket> {
        let (world, client) = (world(), world().process());
        sleep(ms(1));
        while world.is_blocked(client.node, node) || world.network.borrow().is_dark[node] {
            interrupt()?;
            sleep(SOCKET_TIMEOUT);
        }
        let server = world.network.borrow().listeners[node].clone();
        let Some(server) = server.filter(|server| !server.is_dead() && !client.is_dead()) else {
            return Err(ErrorKind::ConnectionRefused.into());
        };
        let (ends, id) = ([client, Rc::clone(&server)], world.network.borrow().connections.len());
        let connection = Connection { ends, queues: Default::default(), is_closed: [false; 2] };
        world.network.borrow_mut().connections.push(connection);
        if CONTROLLERS.contains(&node) {
            world.spawn(&server, "controller", move || controller::serve(node, id));
        } else {
            server.backlog.borrow_mut().push(id);
        }
        Ok(SimSocket { id, unread: Bytes::new() })
    }

    /// Waits for the next response.
    pub(super) fn next(&mut self, timeout: Duration) -> io::Result<Bytes> {
        let world = world();
        let deadline = world.now.get() + timeout;
        loop {
            let left = deadline.saturating_sub(world.now.get());
            match world.receive(self.id, CLIENT) {
                Received::Message(message) => return Ok(message),
                Received::Closed => return Err(ErrorKind::ConnectionReset.into()),
                Received::Nothing(_) if left.is_zero() => return Err(ErrorKind::WouldBlock.into()),
                Received::Nothing(due) => {
                    wait(Key::Connection(self.id), Some(due.map_or(left, |due| due.min(left))))
                }
            };
        }
    }

    /// Drops the requests that the server has not read yet.
    pub(super) fn abort(self) {
        world().network.borrow_mut().connections[self.id].queues[SERVER].clear();
    }
}

impl Socket for SimSocket {}

impl Read for SimSocket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            self.unread = self.next(SOCKET_TIMEOUT)?;
        }
        let count = into.len().min(self.unread.len());
        self.unread.copy_to_slice(&mut into[..count]);
        Ok(count)
    }
}

impl Write for SimSocket {
    fn write(&mut self, request: &[u8]) -> io::Result<usize> {
        assert_eq!((&request[..4]).get_u32() as usize, request.len() - 4, "one write is a request");
        world().send(self.id, CLIENT, Bytes::copy_from_slice(request));
        Ok(request.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        world().close(self.id, CLIENT);
    }
}
