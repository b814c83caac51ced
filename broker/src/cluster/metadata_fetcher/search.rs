//! Looks for the active controller, when none is known or the known one has failed (Kafka: `RequestManager`). Each controller is asked by a thread of its own,
//! so one that is silent delays nobody.

#![forbid(unsafe_code)]

use super::response::{FetchError, FetchOutcome, REQUEST_TIMEOUT, said};
use crate::cluster::client::Backoff;
use crate::cluster::connection::{Address, Connection};
use crate::cluster::controllers::Controllers;
use crate::cluster::{Fault, Node};
use crate::runtime::{self, Thread};
use crate::sync::{Receiver, channel};
use loglane_protocol::messages::FetchRequest;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// The search ends after this time, so that its caller can log the failure and search again.
const SEARCH_TIME: Duration = Duration::from_secs(10);

pub(super) struct Search {
    node: Arc<Node>,
    controllers: Arc<Controllers>,
    /// A Fetch that only the active controller answers without an error.
    request: FetchRequest,
    is_over: Arc<AtomicBool>,
}

impl Search {
    pub(super) fn new(
        node: &Arc<Node>,
        controllers: &Arc<Controllers>,
        next: FetchRequest,
    ) -> Arc<Search> {
        let (node, controllers) = (Arc::clone(node), Arc::clone(controllers));
        let request = next.with_max_wait_ms(0).with_max_bytes(1);
        Arc::new(Search { node, controllers, request, is_over: Arc::default() })
    }

    /// Returns the address of the active controller. [`Controllers`] knows of a new one as soon as anybody has named it.
    pub(super) fn run(self: Arc<Search>) -> Result<Address, FetchError> {
        let mut addresses = self.controllers.known.clone();
        addresses.extend(self.controllers.leader().map(|leader| leader.address));
        addresses.sort();
        addresses.dedup();
        let ((sender, results), mut threads) = (channel(), Vec::new());
        let started = addresses.into_iter().try_for_each(|address| {
            let (search, sender) = (Arc::clone(&self), sender.clone());
            // Nobody waits for the result after another thread has found the controller.
            let ask = move || drop(search.keep_asking(&address).map(|result| sender.send(result)));
            runtime::spawn("loglane-search", ask).map(|thread| threads.push(thread))
        });
        drop(sender);
        let found = started.map_err(FetchError::from).and_then(|()| self.first_of(&results));
        self.is_over.store(true, Ordering::Relaxed);
        threads.into_iter().for_each(Thread::join);
        found
    }

    /// Waits until a thread has found the controller. A controller of another cluster is a fault only if no other one helps.
    fn first_of(&self, results: &Receiver<Result<Address, Fault>>) -> Result<Address, FetchError> {
        let (mut until, mut fault) = (runtime::now() + SEARCH_TIME, None);
        loop {
            let has_joined = self.controllers.leader().is_some();
            match results.recv_timeout(until.saturating_duration_since(runtime::now())) {
                Ok(Ok(address)) => return Ok(address),
                Ok(Err(foreign)) => {
                    if !has_joined {
                        until = until.min(runtime::now() + REQUEST_TIMEOUT);
                    }
                    fault = Some(foreign);
                }
                Err(RecvTimeoutError::Timeout) if has_joined => break,
                Err(_) => match fault {
                    Some(fault) => return Err(fault.into()),
                    None => break,
                },
            }
        }
        Err(self.controllers.trouble().into())
    }

    /// Asks one controller until it leads, or names a new leader. `None` if the search is over before.
    fn keep_asking(&self, address: &Address) -> Option<Result<Address, Fault>> {
        let is_over = || self.is_over.load(Ordering::Relaxed);
        let (mut connection, mut backoff) = (None, Backoff::new());
        loop {
            match self.ask(address, &mut connection) {
                Ok(FetchOutcome::Log(_)) => return Some(Ok(address.clone())),
                Ok(FetchOutcome::Leader(leader)) => return Some(Ok(leader)),
                Err(FetchError::Fault(fault)) => return Some(Err(fault)),
                Err(FetchError::Retriable(_)) if is_over() => return None,
                Err(FetchError::Retriable(why)) => self.controllers.note(&why),
            }
            if self.controllers.pause_unless(backoff.next(), is_over) || is_over() {
                return None;
            }
        }
    }

    fn ask(
        &self,
        address: &Address,
        kept: &mut Option<Connection>,
    ) -> Result<FetchOutcome, FetchError> {
        let mut connection = kept.take().map_or_else(|| self.open(address), Ok)?;
        let response = connection.call(&self.request, REQUEST_TIMEOUT)?;
        *kept = Some(connection);
        said(&self.node, &self.controllers, response)
    }

    fn open(&self, address: &Address) -> io::Result<Connection> {
        let (Controllers { security, end, .. }, is_over) =
            (&*self.controllers, Arc::clone(&self.is_over));
        Connection::open_unless(address, security, end, move || is_over.load(Ordering::Relaxed))
    }
}
