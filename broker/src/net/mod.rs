//! The network layer: one event loop for each core. Each shard of the engine belongs to one of them. Kafka's class for this is `SocketServer`.
//!
//! ```text
//! socket ─▶ Input ─▶ frames ─▶ Handler ─▶ Responder ─▶ Outbox ─▶ Connection ─▶ socket
//!                               │                        ▲
//!                               └─▶ whoever answers ─────┘   later, from any thread
//! ```
//!
//! This module knows neither Kafka's APIs nor the broker's state: only the handler does.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "the simulation has sockets of its own")]

mod acceptor;
mod balancer;
mod client;
mod connection;
mod connection_quotas;
mod errors;
mod event_loop;
mod handler;
mod idle;
mod input;
mod loops;
mod outbox;
mod rate;
mod request_memory;
mod responder;
mod response;
mod response_memory;
mod service;
#[cfg(test)]
pub(crate) mod simulated;
mod stream;
mod traffic;

pub(crate) use client::Client;
pub(crate) use connection_quotas::{ConnectionQuotas, Limits};
pub(crate) use event_loop::{EventLoop, Shared};
pub(crate) use handler::Handler;
pub(crate) use loops::Loops;
pub(crate) use outbox::Outbox;
pub(crate) use request_memory::Memory;
pub(crate) use responder::Responder;
pub(crate) use response::Response;
pub(crate) use response_memory::ResponseMemory;
pub(crate) use service::Service;
pub(crate) use traffic::{Durations, Totals};
