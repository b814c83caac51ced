//! The two clocks of the broker: the steady one is for deadlines, the date for what is stored or shown (Kafka: `Time`). `docs/DESIGN.md` says which is for what.
//!
//! A time of one clock is never compared with a time of the other one: while the machine sleeps only the date goes on, and a date that is set
//! does not move the steady clock.

#![forbid(unsafe_code)]

use loglane::io::Clock;

/// One moment, as both clocks show it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Now {
    /// Milliseconds since some moment before the start of the broker. They mean nothing after a restart.
    pub(crate) steady_ms: i64,
    /// Milliseconds since 1970.
    pub(crate) date_ms: i64,
}

impl Now {
    pub(crate) fn of(clock: &dyn Clock) -> Now {
        let steady_ms = i64::try_from(clock.monotonic().as_millis()).unwrap_or(i64::MAX / 4);
        Now { steady_ms, date_ms: clock.now_ms() }
    }
}

/// When something was last used that is deleted after a long time without use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LastUse {
    /// What the log has of it.
    pub(crate) date_ms: i64,
    /// `None` if it was before the start of the broker.
    steady_ms: Option<i64>,
}

impl LastUse {
    /// As the log tells it.
    pub(crate) fn stored(date_ms: i64) -> LastUse {
        LastUse { date_ms, steady_ms: None }
    }

    /// How long ago that was. The date counts only for what an earlier start has stored: since then the date may have been set.
    pub(crate) fn age_ms(self, now: Now) -> i64 {
        match self.steady_ms {
            Some(steady_ms) => now.steady_ms.saturating_sub(steady_ms),
            None => now.date_ms.saturating_sub(self.date_ms),
        }
    }
}

impl From<Now> for LastUse {
    fn from(now: Now) -> LastUse {
        LastUse { date_ms: now.date_ms, steady_ms: Some(now.steady_ms) }
    }
}

#[cfg(test)]
pub(crate) use tests::TestClock;

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicI64, Ordering};
    use std::time::Duration;

    /// Clocks that a test moves.
    #[derive(Debug, Default)]
    pub(crate) struct TestClock {
        steady_ms: AtomicI64,
        date_ms: AtomicI64,
    }

    impl TestClock {
        pub(crate) fn new() -> Arc<TestClock> {
            let clock = TestClock::default();
            clock.date_ms.store(1_767_225_600_000, Ordering::Relaxed);
            Arc::new(clock)
        }

        /// Time passes.
        pub(crate) fn pass(&self, time: Duration) {
            let ms = i64::try_from(time.as_millis()).unwrap();
            self.steady_ms.fetch_add(ms, Ordering::Relaxed);
            self.set_date(ms);
        }

        /// The date is set, or the machine sleeps: the steady clock does not notice.
        pub(crate) fn set_date(&self, by_ms: i64) {
            self.date_ms.fetch_add(by_ms, Ordering::Relaxed);
        }
    }

    impl Clock for TestClock {
        fn now_ms(&self) -> i64 {
            self.date_ms.load(Ordering::Relaxed)
        }

        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.steady_ms.load(Ordering::Relaxed).unsigned_abs())
        }
    }

    #[test]
    fn what_was_used_since_the_start_is_as_old_as_the_steady_clock_says() {
        let clock = TestClock::new();
        let (used, stored) = (LastUse::from(Now::of(&*clock)), LastUse::stored(clock.now_ms()));
        clock.pass(Duration::from_secs(3));
        clock.set_date(60_000);
        let now = Now::of(&*clock);
        assert_eq!((used.age_ms(now), stored.age_ms(now)), (3_000, 63_000));
    }
}
