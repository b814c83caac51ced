//! A task has its turn: it may change the state of a partition, append records about that, and set an alarm.

#![forbid(unsafe_code)]

use super::part::{Part, State};
use super::writes::Writes;
use crate::clock::Now;
use crate::context::Context;
use crate::leader::Leader;
use std::sync::Arc;
use std::time::Duration;

/// An alarm is set for this time ahead at most. An alarm that is no longer needed cannot be taken back, but it is over soon.
const ALARM_MS_MAX: i64 = 10_000;

pub(crate) struct Turn<'a, S: State> {
    pub(crate) context: &'a Arc<Context>,
    pub(crate) part: &'a Arc<Part<S>>,
    pub(crate) state: &'a mut S,
    pub(super) log: &'a mut Log<S>,
}

/// The log of a partition, and what is under way there.
pub(super) struct Log<S: State> {
    pub(super) leader: Leader,
    pub(super) writes: Writes<S>,
    /// When the next alarm is, on the steady clock.
    alarm_ms: Option<i64>,
}

impl<S: State> Log<S> {
    pub(super) fn new(leader: Leader) -> Log<S> {
        Log { leader, writes: Writes::new(), alarm_ms: None }
    }
}

impl<S: State> Turn<'_, S> {
    pub(crate) fn now(&self) -> Now {
        self.context.now()
    }

    pub(crate) fn leader(&self) -> &Leader {
        &self.log.leader
    }

    /// Calls [`State::alarm`] at this time on the steady clock, or sooner: an alarm that is earlier takes its place.
    pub(crate) fn set_alarm(&mut self, due_ms: i64) {
        if self.log.alarm_ms.is_some_and(|alarm_ms| alarm_ms <= due_ms) {
            return;
        }
        let now_ms = self.now().steady_ms;
        let due_ms = due_ms.min(now_ms + ALARM_MS_MAX);
        if self.log.alarm_ms.is_some_and(|alarm_ms| alarm_ms <= due_ms) {
            return;
        }
        self.log.alarm_ms = Some(due_ms);
        let delay = Duration::from_millis(u64::try_from(due_ms - now_ms).unwrap_or_default());
        let part = Arc::clone(self.part);
        self.context.timers.run_in(delay, move || {
            part.resume(move |turn| {
                if turn.log.alarm_ms == Some(due_ms) {
                    turn.log.alarm_ms = None;
                    S::alarm(turn);
                }
            });
        });
    }
}
