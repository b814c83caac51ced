//! The connections of an event loop without sockets, for the simulation. Each has one request under way at a time.

#![forbid(unsafe_code)]

use super::outbox::Mail;
use super::{Client, Handler, Outbox, Responder};
use crate::endpoint::Endpoint;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) struct Connections<H: Handler> {
    handler: Arc<H>,
    outbox: Arc<Outbox>,
    all: BTreeMap<usize, Connection<H>>,
    has_worked: bool,
}

struct Connection<H: Handler> {
    client: Arc<Client<H::Sessions>>,
    is_busy: bool,
}

impl<H: Handler> Connections<H> {
    pub(crate) fn new(handler: &Arc<H>, outbox: &Arc<Outbox>) -> Connections<H> {
        let (handler, outbox) = (Arc::clone(handler), Arc::clone(outbox));
        Connections { handler, outbox, all: BTreeMap::new(), has_worked: false }
    }

    pub(crate) fn accept(&mut self, id: usize, endpoint: &Arc<Endpoint>) {
        let client = Arc::new(Client::new(endpoint.address, Arc::clone(endpoint)));
        self.all.insert(id, Connection { client, is_busy: false });
    }

    /// The connections that can take a request.
    pub(crate) fn idle(&self) -> Vec<usize> {
        self.all.iter().filter(|(_, one)| !one.is_busy).map(|(id, _)| *id).collect()
    }

    pub(crate) fn handle(&mut self, id: usize, request: Bytes) {
        let connection = self.all.get_mut(&id).unwrap();
        (connection.is_busy, self.has_worked) = (true, true);
        let responder = Responder::new(&self.outbox, id as u64, 0);
        self.handler.handle(&connection.client, request, responder);
    }

    pub(crate) fn remove(&mut self, id: usize) {
        self.has_worked |= self.all.remove(&id).is_some();
    }

    /// Does what other threads have posted. Returns the responses, and `None` for each connection that has ended.
    pub(crate) fn deliver(&mut self) -> Vec<(usize, Option<Bytes>)> {
        let (mut mail, mut responses) = (Vec::new(), Vec::new());
        self.outbox.take(&mut mail);
        for mail in mail {
            let (id, response) = match mail {
                Mail::Task(task) => {
                    self.has_worked = true;
                    task();
                    continue;
                }
                Mail::Response { connection, response, .. } => (connection as usize, response),
                Mail::HangUp { connection } => (connection as usize, None),
                _ => continue,
            };
            let response = response.and_then(|response| response.into_bytes().ok());
            match self.all.get_mut(&id) {
                Some(connection) if response.is_some() => connection.is_busy = false,
                Some(_) => self.remove(id),
                None => continue,
            }
            responses.push((id, response));
        }
        responses
    }

    /// True if handlers have run since the last call, which may have left something to do.
    pub(crate) fn has_worked(&mut self) -> bool {
        std::mem::take(&mut self.has_worked)
    }
}

impl<H: Handler> Drop for Connection<H> {
    fn drop(&mut self) {
        self.client.leave();
    }
}

impl<H: Handler> Drop for Connections<H> {
    fn drop(&mut self) {
        self.outbox.close();
    }
}
