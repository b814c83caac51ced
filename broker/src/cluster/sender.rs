//! Sends requests to other nodes for threads that must not wait (Kafka's `InterBrokerSendThread`).
//!
//! A [`SendThread`] has a queue and one [`Client`]. Requests of one kind that come while it waits for a response go out together in the next
//! request. Each other broker has up to two such threads, one for each [`Lane`].

#![forbid(unsafe_code)]

use super::Shutdown;
use super::client::{Client, Destination};
use super::connection::{Address, Connection, api_name};
use super::replication::Replication;
use crate::runtime::{self, JoinHandle};
use crate::sync::{Mutex, Receiver, Sender, channel};
use crate::threads::Threads;
use loglane_protocol::Request;
use loglane_protocol::messages::BrokerId;
use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

/// A broker has to respond within this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A request that [`QueuedRequest::send_batch`] returns is sent again after this time.
const RESEND_DELAY: Duration = Duration::from_millis(5);
/// An idle thread checks this often whether the broker stops.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Another broker, at its listener for brokers.
#[derive(Clone)]
pub(crate) struct Broker(pub(super) Arc<Replication>, pub(super) BrokerId);

pub(crate) type BrokerClient = Client<Broker>;

impl Destination for Broker {
    type Node = Address;

    fn node(&self) -> io::Result<Address> {
        let (Broker(on, id), image) = (self, self.0.image.load());
        let endpoint = image.nodes.get(id).and_then(|node| node.endpoint(&on.listener));
        let address =
            endpoint.and_then(|(host, port)| Some((host.to_string(), u16::try_from(port).ok()?)));
        let why = || format!("broker {} has no listener {}", id.0, on.listener);
        address.ok_or_else(|| io::Error::new(ErrorKind::NotFound, why()))
    }

    fn connect(&self, address: &Address) -> io::Result<Connection> {
        Connection::open(address, &self.0.security, &self.0.end)
    }
}

impl BrokerClient {
    pub(crate) fn broker(&self) -> BrokerId {
        self.to.1
    }

    pub(super) fn try_call<R: Request>(&mut self, request: &R) -> io::Result<R::Response> {
        self.send(request, runtime::now() + REQUEST_TIMEOUT)
    }

    /// `None` if the request fails, which is logged. The caller finds the leader or the coordinator anew before it retries.
    pub(crate) fn call<R: Request>(&mut self, request: &R) -> Option<R::Response> {
        let broker = self.broker().0;
        let response = self.try_call(request);
        response.inspect_err(|why| tracing::warn!(broker, %why, "{} failed", api_name::<R>())).ok()
    }
}

/// Requests to coordinators do not queue behind those to leaders, which may wait for the ISR of any user's partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Coordinator,
    Leader,
}

/// A request that is sent together with others of its kind.
pub(crate) trait QueuedRequest: Sized + Send + 'static {
    const LANE: Lane;
    /// A response names its parts by this, so a batch has at most one request of each key.
    type Key: Ord;

    fn key(&self) -> Self::Key;

    /// Sends the requests once, and passes the results on. Returns those that have to be sent again.
    fn send_batch(to: &mut BrokerClient, batch: BTreeMap<Self::Key, Self>) -> Vec<Self>;
}

/// A request that goes out alone.
pub(super) struct Unbatched<F>(pub(super) F);

/// What a thread has to send, each with the time before which it is not sent.
pub(super) type Queue<D> = VecDeque<(Instant, Box<dyn Job<D>>)>;

pub(super) trait Job<D: Destination>: Any + Send {
    /// Sends this request, and those of the queue that go with it.
    fn run(self: Box<Self>, client: &mut Client<D>, queue: &mut Queue<D>);
}

impl<D: Destination, F: FnOnce(&mut Client<D>) + Send + 'static> Job<D> for Unbatched<F> {
    fn run(self: Box<Self>, client: &mut Client<D>, _: &mut Queue<D>) {
        self.0(client);
    }
}

impl<R: QueuedRequest> Job<Broker> for R {
    fn run(self: Box<R>, client: &mut BrokerClient, queue: &mut Queue<Broker>) {
        for again in R::send_batch(client, take_batch(*self, queue, runtime::now())) {
            queue.push_back((runtime::now() + RESEND_DELAY, Box::new(again)));
        }
    }
}

/// Adds to a request those of its kind that are due, at most one of each key.
pub(super) fn take_batch<R: QueuedRequest>(
    first: R,
    queue: &mut Queue<Broker>,
    now: Instant,
) -> BTreeMap<R::Key, R> {
    let mut batch = BTreeMap::from([(first.key(), first)]);
    for (due, job) in std::mem::take(queue) {
        let key = <dyn Any>::downcast_ref(&*job).map(R::key);
        match key.filter(|key| due <= now && !batch.contains_key(key)) {
            Some(key) => batch.extend((job as Box<dyn Any>).downcast().ok().map(|job| (key, *job))),
            None => queue.push_back((due, job)),
        }
    }
    batch
}

/// A thread that sends requests to one destination, in the order in which they came. It ends with the broker, and drops what is left.
pub(super) struct SendThread<D>(Sender<Box<dyn Job<D>>>);

impl<D: Destination> SendThread<D> {
    pub(super) fn start(
        name: &str,
        to: &D,
        end: &Shutdown,
        threads: &Threads,
    ) -> io::Result<(SendThread<D>, JoinHandle)> {
        let ((jobs, sent), client, end) = (channel(), Client::new(to), end.clone());
        Ok((SendThread(jobs), threads.start(name, move || run(client, &sent, &end))?))
    }

    pub(super) fn send(&self, job: impl Job<D>) {
        let _ = self.0.send(Box::new(job));
    }
}

fn run<D: Destination>(mut client: Client<D>, jobs: &Receiver<Box<dyn Job<D>>>, end: &Shutdown) {
    let mut queue = Queue::new();
    while !end.is_set() {
        let now = runtime::now();
        queue.extend(jobs.try_iter().map(|job| (now, job)));
        let first = queue.iter().position(|(due, _)| *due <= now);
        if let Some((_, job)) = first.and_then(|first| queue.remove(first)) {
            job.run(&mut client, &mut queue);
            continue;
        }
        let wait = queue.front().map_or(POLL_INTERVAL, |(due, _)| *due - now);
        match jobs.recv_timeout(wait) {
            Ok(job) => queue.push_back((now, job)),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// The threads that send to brokers. Each starts with its first request.
pub(crate) struct InterBrokerSender {
    on: Arc<Replication>,
    threads: Threads,
    all: Mutex<BTreeMap<(BrokerId, Lane), Started>>,
}

type Started = (SendThread<Broker>, JoinHandle);

impl InterBrokerSender {
    pub(super) fn new(on: &Arc<Replication>, threads: &Threads) -> InterBrokerSender {
        InterBrokerSender { on: Arc::clone(on), threads: threads.clone(), all: Mutex::default() }
    }

    /// Queues a request for a broker, which may be this one. After [`InterBrokerSender::end`] it is dropped.
    pub(crate) fn send<R: QueuedRequest>(&self, broker: BrokerId, request: R) {
        self.queue(broker, R::LANE, request);
    }

    pub(super) fn queue(&self, broker: BrokerId, lane: Lane, job: impl Job<Broker>) {
        let (mut all, end) = (self.all.lock(), &self.on.end);
        if !all.contains_key(&(broker, lane)) && !end.is_set() {
            let role = if lane == Lane::Leader { "lead" } else { "coord" };
            let name = format!("loglane-{role}-{}", broker.0);
            match SendThread::start(
                &name,
                &Broker(Arc::clone(&self.on), broker),
                end,
                &self.threads,
            ) {
                Ok(started) => drop(all.insert((broker, lane), started)),
                Err(error) => self.threads.fail(format!("cannot start the thread {name}: {error}")),
            }
        }
        if let Some((thread, _)) = all.get(&(broker, lane)) {
            thread.send(job);
        }
    }

    /// Waits for the threads, which end with the broker.
    pub(super) fn end(&self) {
        let all = std::mem::take(&mut *self.all.lock());
        for (queue, thread) in all.into_values() {
            drop(queue);
            thread.join();
        }
    }
}
