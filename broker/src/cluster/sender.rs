//! Carries requests of one kind to other brokers. Each broker has a thread with one connection. The errands that come while the thread waits
//! for an answer go out together in the next request.

#![forbid(unsafe_code)]

use super::connection::{Address, Connection};
use super::fetchers::Replication;
use crate::collections::HashMap;
use crate::runtime::{self, JoinHandle};
use crate::sync::{Mutex, Receiver, Sender, channel};
use crate::threads::Threads;
use loglane::Uuid;
use loglane_protocol::Request;
use loglane_protocol::messages::BrokerId;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

/// A broker that has not answered after this time is connected anew.
const PATIENCE: Duration = Duration::from_secs(10);
/// An errand that has to be repeated waits this long.
const AGAIN: Duration = Duration::from_millis(5);

/// Something that another broker is asked for.
pub(crate) trait QueuedRequest: Sized + Send + 'static {
    /// The threads have this word in their names.
    const NAME: &str;
    /// A response names its parts by this, so a request has at most one errand of each key.
    type Key: Ord;

    fn key(&self) -> Self::Key;

    /// Asks once, and passes the answers on. Returns the errands that have to be repeated.
    fn send_batch(to: &mut BrokerClient, errands: BTreeMap<Self::Key, Self>) -> Vec<Self>;
}

/// A request about one partition that goes out alone.
pub(super) struct Unbatched(
    pub(super) (Uuid, i32),
    pub(super) Box<dyn FnOnce(&mut BrokerClient) + Send>,
);

impl QueuedRequest for Unbatched {
    const NAME: &str = "ask";
    type Key = (Uuid, i32);

    fn key(&self) -> (Uuid, i32) {
        self.0
    }

    fn send_batch(
        to: &mut BrokerClient,
        errands: BTreeMap<(Uuid, i32), Unbatched>,
    ) -> Vec<Unbatched> {
        errands.into_values().for_each(|Unbatched(_, ask)| ask(to));
        Vec::new()
    }
}

pub(crate) struct InterBrokerSender<E> {
    on: Arc<Replication>,
    threads: Threads,
    all: Mutex<HashMap<BrokerId, Courier<E>>>,
}

struct Courier<E> {
    errands: Sender<E>,
    thread: JoinHandle,
}

impl<E: QueuedRequest> InterBrokerSender<E> {
    pub(super) fn new(on: &Arc<Replication>, threads: &Threads) -> InterBrokerSender<E> {
        InterBrokerSender { on: Arc::clone(on), threads: threads.clone(), all: Mutex::default() }
    }

    /// Makes couriers of another kind that reach brokers in the same way.
    pub(super) fn like<F: QueuedRequest>(&self) -> InterBrokerSender<F> {
        InterBrokerSender::new(&self.on, &self.threads)
    }

    /// Asks a broker, which may be this one. After the end of the member the errand is dropped.
    pub(crate) fn send(&self, broker: BrokerId, errand: E) {
        let mut all = self.all.lock();
        if !all.contains_key(&broker) && !self.on.end.is_set() {
            let (errands, sent) = channel();
            let peer = BrokerClient { on: Arc::clone(&self.on), broker, connection: None };
            let name = format!("loglane-{}-{}", E::NAME, broker.0);
            match self.threads.start(&name, move || run(peer, &sent)) {
                Ok(thread) => drop(all.insert(broker, Courier { errands, thread })),
                Err(error) => self.threads.fail(format!("cannot start the thread {name}: {error}")),
            }
        }
        if let Some(courier) = all.get(&broker) {
            let _ = courier.errands.send(errand);
        }
    }

    /// Waits for the threads, which end with the member.
    pub(crate) fn end(&self) {
        let all = std::mem::take(&mut *self.all.lock());
        for Courier { errands, thread } in all.into_values() {
            drop(errands);
            thread.join();
        }
    }
}

fn run<E: QueuedRequest>(mut peer: BrokerClient, errands: &Receiver<E>) {
    // Each errand has the time before which it is not sent.
    let mut waiting = Vec::<(Instant, E)>::new();
    while !peer.on.end.is_set() {
        let first = match waiting.iter().map(|(due, _)| *due).min() {
            Some(due) => errands.recv_timeout(due.saturating_duration_since(runtime::now())),
            None => errands.recv().map_err(RecvTimeoutError::from),
        };
        if matches!(first, Err(RecvTimeoutError::Disconnected)) {
            return;
        }
        let now = runtime::now();
        waiting.extend(first.into_iter().chain(errands.try_iter()).map(|errand| (now, errand)));
        let due = take_due(&mut waiting, now);
        if !due.is_empty() {
            let again = E::send_batch(&mut peer, due).into_iter();
            waiting.extend(again.map(|errand| (runtime::now() + AGAIN, errand)));
        }
    }
}

/// Takes the errands that are due, at most one of each key.
pub(super) fn take_due<E: QueuedRequest>(
    waiting: &mut Vec<(Instant, E)>,
    now: Instant,
) -> BTreeMap<E::Key, E> {
    let mut taken = BTreeMap::new();
    for (due, errand) in std::mem::take(waiting) {
        let key = errand.key();
        match due <= now && !taken.contains_key(&key) {
            true => drop(taken.insert(key, errand)),
            false => waiting.push((due, errand)),
        }
    }
    taken
}

/// Another broker, with the connection to it.
pub(crate) struct BrokerClient {
    on: Arc<Replication>,
    pub(crate) broker: BrokerId,
    connection: Option<(Address, Connection)>,
}

impl BrokerClient {
    /// Sends a request that may be repeated without harm. `None` if the broker does not answer; the log has the reason.
    pub(crate) fn call<R: Request>(&mut self, request: &R) -> Option<R::Response> {
        // The broker may have closed a connection that was not used for long.
        let response = self.call_once(request).or_else(|error| match error.kind() {
            io::ErrorKind::TimedOut => Err(error),
            _ => self.call_once(request),
        });
        let (broker, api) = (self.broker.0, R::KEY);
        response
            .inspect_err(|why| tracing::warn!(broker, api, %why, "another broker does not answer"))
            .ok()
    }

    fn call_once<R: Request>(&mut self, request: &R) -> io::Result<R::Response> {
        let called = self.on.connected(self.broker, &mut self.connection)?.call(request, PATIENCE);
        called.inspect_err(|_| self.connection = None)
    }
}
