//! Where a server gets its engines, its listeners and its event loops: from Linux, or from a simulation.

#![forbid(unsafe_code)]

use crate::broker::Broker;
use crate::endpoint::{Endpoint, bind};
use crate::error::Error;
use crate::net::{EventLoop, Outbox, Shared};
use crate::recovery;
use crate::runtime::System;
use loglane::{Engine, EngineOptions};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;

/// Runs until the server ends.
pub(crate) type Run = Box<dyn FnOnce() -> io::Result<()> + Send>;

pub(crate) trait Host {
    type Listener;
    /// Whether commands of the program can reach the server through its directory.
    const SERVES_COMMANDS: bool;

    fn open_engine(&self, dir: &Path, options: EngineOptions) -> loglane::Result<Engine>;

    /// Also returns the address with its port.
    fn listen(&self, address: SocketAddr) -> Result<(Self::Listener, SocketAddr), Error>;

    /// Makes an event loop, which serves connections and runs the engine.
    fn event_loop(
        &self,
        number: usize,
        outbox: &Arc<Outbox>,
        shared: &Arc<Shared<Broker>>,
        listeners: Vec<(Self::Listener, Arc<Endpoint>)>,
    ) -> io::Result<Run>;
}

impl Host for System {
    type Listener = TcpListener;
    const SERVES_COMMANDS: bool = true;

    fn open_engine(&self, dir: &Path, options: EngineOptions) -> loglane::Result<Engine> {
        recovery::logging_progress(dir, || Engine::open_with(options))
    }

    fn listen(&self, address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
        let listener = bind(address)?;
        let address = listener.local_addr()?;
        Ok((listener, address))
    }

    fn event_loop(
        &self,
        number: usize,
        outbox: &Arc<Outbox>,
        shared: &Arc<Shared<Broker>>,
        listeners: Vec<(TcpListener, Arc<Endpoint>)>,
    ) -> io::Result<Run> {
        let event_loop = EventLoop::new(number, outbox, shared, listeners)?;
        Ok(Box::new(move || event_loop.run()))
    }
}
