//! Metrics for Prometheus and a page for people, on a port of their own. Nothing can be changed there.
//!
//! ```text
//! event loops ─▶ Traffic ─┐
//! engine, groups, disk ───┴▶ Look, once a second ─▶ /metrics, /, /topic
//! ```
//!
//! Its threads never run an event loop, so whoever asks a lot here holds up no client. A page of another site can have a
//! browser ask here under a name of its own (DNS rebinding): only addresses, `localhost` and the broker's own name are answered.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "the simulation has no monitor")]

mod cluster_page;
mod http;
mod lag;
mod page;
mod prometheus;
mod replication;
mod snapshot;
mod topic_page;

pub use prometheus::metrics;

use crate::broker::Broker;
use crate::net::{Loops, Service};
use crate::threads::Threads;
use http::{Request, Response, Status};
use replication::Replication;
use snapshot::{KEEP_EVERY, Watch};
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

/// Clients that are served at the same time; others wait.
const THREADS: usize = 4;
/// How long the event loops may take to say that they run.
const HEALTH_WAIT: Duration = Duration::from_secs(1);
const HANGS: &str = "an event loop does not answer";

/// Serves metrics and the page until it is stopped.
pub(crate) struct Monitor {
    address: SocketAddr,
    _service: Service,
}

impl Monitor {
    pub(crate) fn start(
        listener: TcpListener,
        broker: &Arc<Broker>,
        loops: &Arc<Loops>,
        threads: &Threads,
    ) -> io::Result<Monitor> {
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let watch = Watch::new(broker, loops);
        let accept = move |listener: &TcpListener| {
            // If nobody has come, it is time for a snapshot, so that there are rates when somebody does.
            let (client, _) =
                listener.accept().inspect_err(|_| drop(watch.look_within(KEEP_EVERY)))?;
            if let Err(error) = http::serve(client, |request| answer(&watch, request)) {
                tracing::debug!(%error, "a reader of metrics or of the page has gone");
            }
            Ok(())
        };
        let _service = Service::start(
            (threads, "loglane-monitor", THREADS),
            listener,
            Some(KEEP_EVERY),
            accept,
        )?;
        Ok(Monitor { address, _service })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

fn answer(watch: &Watch, request: &Request) -> Response {
    if !is_meant(watch.broker(), request.host.as_deref()) {
        let text = "ask by IP address, as localhost, or by the name that --advertise gives";
        return Response::plain(Status::Forbidden, text);
    }
    match request.path.as_str() {
        "/" => page::overview(watch, &request.query),
        "/topic" => topic_page::topic(watch.broker(), &request.query),
        "/metrics" => match prometheus::text(&watch.look()) {
            Ok(body) => Response {
                content_type: prometheus::CONTENT_TYPE,
                body,
                ..Response::plain(Status::Ok, "")
            },
            Err(error) => Response::plain(Status::Unavailable, error.to_string()),
        },
        "/healthz" if is_healthy(watch.loops()) => Response::plain(Status::Ok, "ok"),
        "/healthz" => Response::plain(Status::Unavailable, HANGS),
        "/readyz" => match Replication::of(watch.broker()).unready() {
            Some(why) => Response::plain(Status::Unavailable, why),
            None if is_healthy(watch.loops()) => Response::plain(Status::Ok, "ready"),
            None => Response::plain(Status::Unavailable, HANGS),
        },
        _ => Response::plain(Status::NotFound, "there are /, /metrics, /healthz and /readyz"),
    }
}

/// Whether the client means this server, and not a name that somebody else has pointed here.
fn is_meant(broker: &Broker, host: Option<&str>) -> bool {
    host.is_some_and(|host| {
        host.parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || broker.endpoints.iter().any(|endpoint| host.eq_ignore_ascii_case(&endpoint.host))
    })
}

/// Whether every event loop still takes its turns.
fn is_healthy(loops: &Loops) -> bool {
    let (sender, receiver) = channel();
    for outbox in &loops.outboxes {
        let sender = sender.clone();
        outbox.run(move || sender.send(()).unwrap_or_default());
    }
    !loops.is_over() && loops.outboxes.iter().all(|_| receiver.recv_timeout(HEALTH_WAIT).is_ok())
}
