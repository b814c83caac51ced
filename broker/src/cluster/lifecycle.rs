//! Heartbeats and controlled shutdown (Kafka: `BrokerLifecycleManager`). A heartbeat keeps the broker's session alive, asks to be fenced,
//! unfenced or shut down, and names the offset of its metadata.
//!
//! ```text
//! CatchUp ── the controllers say that it has ─▶ Serve ── unfenced ─▶ … ─▶ ControlledShutdown ── nothing is led here any more ─▶ the end
//! ```

#![forbid(unsafe_code)]

use super::controllers::ControllerChannel;
use super::metadata_fetcher::Applied;
use super::{Fault, Node, Shutdown};
use crate::runtime;
use crate::sync::{Condvar, Mutex};
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Time between heartbeats while the controllers have not done yet what the broker wants.
const PENDING_INTERVAL: Duration = Duration::from_millis(20);
/// What is wrong with heartbeats is told this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// What the broker wants of the controllers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Target {
    /// To know when it has read enough of the metadata.
    CatchUp,
    /// To be told to clients.
    Serve,
    /// To leave without harm.
    ControlledShutdown,
}

/// Shared by the thread of heartbeats and those that wait for what they bring.
pub(super) struct Lifecycle {
    state: Mutex<LifecycleState>,
    changed: Condvar,
}

struct LifecycleState {
    wish: Target,
    is_fulfilled: bool,
    is_over: bool,
}

impl Lifecycle {
    pub(super) fn new() -> Lifecycle {
        let state = LifecycleState { wish: Target::CatchUp, is_fulfilled: false, is_over: false };
        Lifecycle { state: Mutex::new(state), changed: Condvar::default() }
    }

    /// Waits until the controllers have fulfilled a wish. False if they have not in time, or if there are no heartbeats any more.
    pub(super) fn wait(&self, wish: Target, time: Duration) -> bool {
        let until = runtime::now() + time;
        let mut state = self.state.lock();
        if state.wish != wish {
            (state.wish, state.is_fulfilled) = (wish, false);
            self.changed.notify_all();
        }
        while !state.is_fulfilled && !state.is_over {
            let left = until.saturating_duration_since(runtime::now());
            if left.is_zero() {
                return false;
            }
            state = self.changed.wait_timeout(state, left).0;
        }
        state.is_fulfilled
    }

    /// Nobody waits for heartbeats any more.
    pub(super) fn stop(&self) {
        self.state.lock().is_over = true;
        self.changed.notify_all();
    }

    /// Notes what a heartbeat has brought, and waits until the next one is due. False if there is to be none.
    fn rest(&self, wish: Target, is_fulfilled: bool, interval: Duration) -> bool {
        let mut state = self.state.lock();
        if state.wish == wish && is_fulfilled && !state.is_fulfilled {
            state.is_fulfilled = true;
            self.changed.notify_all();
        }
        let until = runtime::now()
            + if state.is_fulfilled { interval } else { PENDING_INTERVAL.min(interval) };
        while !state.is_over && state.wish == wish {
            let left = until.saturating_duration_since(runtime::now());
            if left.is_zero() {
                break;
            }
            state = self.changed.wait_timeout(state, left).0;
        }
        let has_left = state.wish == Target::ControlledShutdown && state.is_fulfilled;
        !state.is_over && !has_left
    }
}

/// Sends the heartbeats of a registered broker.
pub(super) struct HeartbeatSender {
    pub(super) lifecycle: Arc<Lifecycle>,
    pub(super) line: ControllerChannel,
    pub(super) node: Arc<Node>,
    pub(super) broker_epoch: i64,
    pub(super) applied: Applied,
    /// Each directory, and whether no replicas are to be placed in it.
    pub(super) cordons: Vec<(Uuid, Arc<AtomicBool>)>,
    pub(super) interval: Duration,
    pub(super) end: Shutdown,
}

impl HeartbeatSender {
    /// Runs until the broker has left, or its member ends.
    ///
    /// # Errors
    /// If the controllers have another broker by this id.
    pub(super) fn run(mut self) -> Result<(), Fault> {
        let (mut wish, mut told) = (Target::CatchUp, None::<Instant>);
        let mut fulfilled = false;
        while self.lifecycle.rest(wish, fulfilled, self.interval) && !self.end.is_set() {
            wish = self.lifecycle.state.lock().wish;
            // An answer that comes late is for an offset that is old.
            let answer = self.line.call(&self.request(wish), runtime::now() + self.interval);
            let why = match answer {
                Ok(response) if response.error_code == 0 => {
                    fulfilled = is_fulfilled(wish, &response);
                    continue;
                }
                Ok(response) => {
                    self.check(response.error_code)?;
                    format!("a controller answers with error {}", response.error_code)
                }
                Err(error) => error.to_string(),
            };
            fulfilled = false;
            if told.is_none_or(|told| runtime::since(told) > LOG_INTERVAL) && !self.end.is_set() {
                told = Some(runtime::now());
                tracing::warn!(why, "BrokerHeartbeat failed; retrying");
            }
        }
        Ok(())
    }

    fn request(&self, wish: Target) -> BrokerHeartbeatRequest {
        let cordoned = self.cordons.iter().filter(|(_, is_so)| is_so.load(Ordering::Relaxed));
        BrokerHeartbeatRequest::default()
            .with_broker_id(self.node.id.into())
            .with_broker_epoch(self.broker_epoch)
            .with_current_metadata_offset(self.applied.offset())
            .with_want_fence(wish == Target::CatchUp)
            .with_want_shut_down(wish == Target::ControlledShutdown)
            .with_cordoned_log_dirs(Some(cordoned.map(|(id, _)| *id).collect()))
    }

    fn check(&self, code: i16) -> Result<(), Fault> {
        let id = self.node.id;
        if code == Code::StaleBrokerEpoch.code() {
            let why = "another process has registered with its id, or it was unregistered";
            return Err(Fault(format!(
                "the controllers do not know this broker {id} any more: {why}"
            )));
        }
        if code == Code::BrokerIdNotRegistered.code() {
            return Err(Fault(format!("broker {id} was unregistered from the cluster")));
        }
        Ok(())
    }
}

fn is_fulfilled(wish: Target, response: &BrokerHeartbeatResponse) -> bool {
    match wish {
        Target::CatchUp => response.is_caught_up,
        Target::Serve => !response.is_fenced,
        Target::ControlledShutdown => response.should_shut_down,
    }
}
