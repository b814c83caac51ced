//! A broker that Kafka's clients talk to, on [`loglane`]'s public calls alone. A record is acknowledged, and
//! shown to consumers, when it is on disk.
//!
//! ```no_run
//! let server = loglane_broker::Server::start(loglane_broker::Options::new("data"))?;
//! println!("listening on {}", server.address());
//! server.stop()?;
//! # Ok::<(), loglane_broker::Error>(())
//! ```
//!
//! | module | what it does |
//! |---|---|
//! | `net` | sockets, requests in order, responses with records by sendfile |
//! | `api` | one file for each group of Kafka's APIs |
//! | `broker` | what requests share: topics, coordinators, who may do what |
//! | `cluster` | the metadata image, the replicas, and the broker as a member of an Apache Kafka cluster |
//! | `groups`, `transactions` | coordinators of consumer groups with their offsets, and of transactions |
//! | `coordinator` | what both have in common: a log that keeps what they know |
//! | `context` | what coordinators need: the engine, topics, options, clocks, threads |
//! | `topics` | topics by name and id, from the metadata image |
//! | `controller` | changes the metadata: in files of a single broker, or by Kafka's controllers |
//! | `runtime` | time, threads, sockets and small files, real or simulated |
//! | `host` | where a server gets its engines, listeners and event loops, real or simulated |
//! | `sim`, `planted` | the deterministic simulation of a cluster, and the bugs that it has to catch |
//! | `clock` | the steady clock and the date, and which is for what |
//! | `security` | logins, users, what each may do |
//! | `configs` | Kafka's settings as its tools name and show them, and the options of a broker |
//! | `reconfiguration` | applies dynamic settings while the broker runs |
//! | `metadata` | what Apache Kafka knows of a cluster, for the way there and back |
//! | `check` | whether a start would succeed, and what would differ from Kafka |
//! | `monitor` | metrics for Prometheus, and a page for people |
//! | `tools` | what the commands of the program need: the groups of a directory, and a share consumer |
//! | `properties` | Kafka's `server.properties` |
//!
//! Modules know each other one way: `api` and `monitor` know `broker`, which knows the coordinators, and these know `context` and `net`.
//! Nothing below knows what is above it; `tests/tests/tidy.rs` keeps it so.

#![forbid(unsafe_code)]
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        clippy::cast_possible_truncation,
        reason = "tests may use real time and threads; the build without them checks the rest"
    )
)]

mod api;
mod broker;
mod certificates;
mod check;
mod clock;
mod cluster;
mod collections;
mod configs;
mod context;
mod controller;
mod coordinator;
mod endpoint;
mod error;
mod file;
mod gather;
mod groups;
mod host;
mod identity;
mod internal;
mod jobs;
mod leader;
mod listener;
pub mod metadata;
mod monitor;
mod net;
mod planted;
mod pool;
mod properties;
mod reconfiguration;
mod recovery;
mod runtime;
mod security;
mod server;
mod shares;
#[cfg(test)]
mod sim;
mod store;
mod sync;
mod threads;
mod tools;
mod topics;
mod transactions;

pub use check::check;
pub use configs::loggers::LogLevels;
pub use configs::{Options, settings};
pub use error::Error;

pub use listener::Listener;
pub use monitor::metrics;
pub use properties::{CombinedNode, Environment, Properties, Told};
pub use security::{ClientCertificate, Mechanism, SecurityOptions, Users};
pub use server::Server;
#[doc(hidden)]
pub use tools::{directory, worker};
