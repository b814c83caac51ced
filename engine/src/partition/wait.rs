//! Waits until a partition has reached an offset.

#![forbid(unsafe_code)]

use super::Partition;
use crate::error::{Error, Result};
use crate::log::{LogShared, Measure, Watcher};
use crate::offset::Offset;
use crate::shard::{Mark, Pending, Promise, pending};
use crate::sync::{Mutex, MutexGuard};
use arc_swap::ArcSwapOption;
use std::sync::Arc;

/// An offset of a partition that [`crate::Engine::wait_for`] waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Watched {
    /// The log end offset: records below are in the page cache.
    LogEnd,
    /// The durable offset: records below are on disk.
    Durable,
    /// The high watermark.
    HighWatermark,
    /// The last stable offset.
    LastStable,
}

/// What a wait for an offset found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reached {
    /// Where the offset is.
    pub offset: Offset,
    /// The time was over before it came so far.
    pub timed_out: bool,
}

/// Who is told.
enum WaitKind {
    /// Of [`crate::Engine::wait_for`].
    Timed(Promise<Reached>),
    /// Of [`Partition::watch`].
    Untimed(Promise<Offset>),
}

impl WaitKind {
    fn is_wanted(&self) -> bool {
        match self {
            WaitKind::Timed(promise) => promise.is_wanted(),
            WaitKind::Untimed(promise) => promise.is_wanted(),
        }
    }

    fn answer(self, answer: Result<Reached>) {
        match self {
            WaitKind::Timed(promise) => promise.answer(answer),
            WaitKind::Untimed(promise) => promise.answer(answer.map(|reached| reached.offset)),
        }
    }
}

/// One armed wait.
pub(crate) struct Wait {
    /// Let go of when it is over.
    log: ArcSwapOption<LogShared>,
    measure: Measure,
    target: i64,
    kind: Mutex<Option<WaitKind>>,
}

impl Partition {
    /// Tells when the log end or the durable offset has reached `offset`, whoever brings that about;
    /// it does not cause a flush. The answer is the offset as it is then. A [`Pending`] that is dropped leaves nothing
    /// behind.
    ///
    /// # Errors
    /// [`Error::Closed`]; through the [`Pending`], also [`Error::PartitionFailed`].
    pub fn watch(&self, mark: Mark, offset: Offset) -> Result<Pending<Offset>> {
        let watched = match mark {
            Mark::Written => Watched::LogEnd,
            Mark::Durable => Watched::Durable,
        };
        let (promise, answer) = pending(self.inner.shard.engine);
        self.begin_wait(watched, offset, WaitKind::Untimed(promise))?;
        Ok(answer)
    }

    /// As [`Partition::watch`], for any offset. Its time is kept by who asks.
    pub(crate) fn wait_for(
        &self,
        watched: Watched,
        target: Offset,
    ) -> Result<(Arc<Wait>, Pending<Reached>)> {
        let (promise, answer) = pending(self.inner.shard.engine);
        Ok((self.begin_wait(watched, target, WaitKind::Timed(promise))?, answer))
    }

    fn begin_wait(&self, watched: Watched, target: Offset, kind: WaitKind) -> Result<Arc<Wait>> {
        let log = self.log()?;
        let measure = match watched {
            Watched::LogEnd => Measure::LogEnd,
            Watched::Durable => Measure::Durable,
            Watched::HighWatermark => Measure::HighWatermark,
            Watched::LastStable => Measure::LastStable,
        };
        let (log, kind) = (ArcSwapOption::from(Some(log)), Mutex::new(Some(kind)));
        let wait = Arc::new(Wait { log, measure, target: target.0, kind });
        Arc::clone(&wait).try_complete();
        Ok(wait)
    }
}

impl Wait {
    /// Answers if it is reached, else waits on.
    fn try_complete(self: Arc<Self>) {
        while let Some(log) = self.log.load_full() {
            let now = log.measure(self.measure);
            if now >= self.target {
                return self.answer(Ok(Reached { offset: Offset(now), timed_out: false }));
            }
            let watcher = Arc::clone(&self) as Arc<dyn Watcher>;
            if log.wait(&watcher, 0, (self.measure, self.target)) {
                return;
            }
        }
    }

    /// Answers with what there is: its time is over. Nothing happens the second time.
    pub(crate) fn time_is_over(&self) {
        if let Some(log) = self.log.load_full() {
            let now = log.measure(self.measure);
            drop(log);
            self.answer(Ok(Reached { offset: Offset(now), timed_out: now < self.target }));
        }
    }

    /// True when nobody waits for it any more. Then it lets go of the log, which may be parked.
    pub(crate) fn is_over(&self) -> bool {
        let is_wanted = self.kind().as_ref().is_some_and(WaitKind::is_wanted);
        if !is_wanted {
            self.log.store(None);
        }
        !is_wanted
    }

    pub(crate) fn answer(&self, answer: Result<Reached>) {
        self.log.store(None);
        // Not under the lock: whoever is told may ask whether it is over.
        let kind = self.kind().take();
        if let Some(kind) = kind {
            kind.answer(answer);
        }
    }

    fn kind(&self) -> MutexGuard<'_, Option<WaitKind>> {
        self.kind.lock()
    }
}

impl Watcher for Wait {
    fn on_reached(self: Arc<Self>, _token: u64) {
        self.try_complete();
    }

    fn on_failed(&self, error: &Error) -> bool {
        // A sync that could not start says nothing about what others wait for.
        let for_good = matches!(error, Error::PartitionFailed { .. } | Error::Closed { .. });
        if for_good || self.measure == Measure::Durable {
            self.answer(Err(error.repeat()));
        }
        !self.is_over()
    }

    fn on_ended(&self, error: &Error) {
        self.answer(Err(error.repeat()));
    }

    fn is_over(&self, _token: u64) -> bool {
        Wait::is_over(self)
    }
}
