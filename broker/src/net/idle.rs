//! Detects idle and stalled connections. An idle one is closed after `connections.max.idle.ms`, as in Kafka's `Selector`. A stalled one,
//! whose client stops within a request or a response, is closed when others wait for its memory.
//!
//! An event loop checks its connections periodically, and only these checks read the clock. In between, a connection only sets a flag.

#![forbid(unsafe_code)]

use std::time::{Duration, Instant};

/// After this time without progress a client has stopped, if others wait for its memory.
const STALLED: Duration = Duration::from_secs(1);
/// Kafka's clients give up a request after this time (`request.timeout.ms`). One that would take longer is of no use to them.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The activity of one connection, as the periodic checks have seen it.
#[derive(Default)]
pub(super) struct IdleTracker {
    /// The connection was active since the last check.
    is_active: bool,
    quiet_since: Option<Instant>,
    /// While others wait for memory: a time, and how many bytes had been received and sent by then.
    pace: Option<(Instant, u64)>,
}

impl IdleTracker {
    /// Records activity.
    pub(super) fn note(&mut self) {
        self.is_active = true;
    }

    /// For how long the connection has been idle.
    pub(super) fn quiet_for(&mut self, now: Instant) -> Duration {
        if std::mem::take(&mut self.is_active) {
            self.quiet_since = None;
        }
        now.saturating_duration_since(*self.quiet_since.get_or_insert(now))
    }

    /// Whether a client that holds memory has stopped, or is so slow that it gives up before it is done. `moved_bytes` counts all
    /// that has come and gone. To be asked only while others wait for memory.
    pub(super) fn has_stalled(
        &mut self,
        now: Instant,
        held_bytes: usize,
        moved_bytes: u64,
    ) -> bool {
        if held_bytes == 0 {
            self.pace = None;
            return false;
        }
        let (since, moved_before) = *self.pace.get_or_insert((now, moved_bytes));
        let time = now.saturating_duration_since(since);
        if time < STALLED {
            return false;
        }
        self.pace = Some((now, moved_bytes));
        let moved = u128::from(moved_bytes - moved_before);
        moved * REQUEST_TIMEOUT.as_millis() < held_bytes as u128 * time.as_millis()
    }

    /// Nobody waits for memory.
    pub(super) fn forget_pace(&mut self) {
        self.pace = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_connection_is_quiet_since_the_check_that_saw_its_last_sign_of_life() {
        let (mut progress, start) = (IdleTracker::default(), Instant::now());
        assert_eq!(progress.quiet_for(start), Duration::ZERO);
        assert_eq!(progress.quiet_for(start + SECOND), SECOND);
        progress.note();
        assert_eq!(progress.quiet_for(start + 2 * SECOND), Duration::ZERO);
        assert_eq!(progress.quiet_for(start + 5 * SECOND), 3 * SECOND);
    }

    #[test]
    fn who_stops_or_trickles_has_stalled_and_who_goes_on_has_not() {
        let start = Instant::now();
        for (bytes_a_second, has_stalled) in [(0, true), (1, true), (100_000, false)] {
            let mut progress = IdleTracker::default();
            let mut check_idle = |quarters: u32| {
                let moved = bytes_a_second * u64::from(quarters) / 4;
                progress.has_stalled(start + SECOND / 4 * quarters, 1 << 20, moved)
            };
            assert!(!(0..4).any(&mut check_idle), "nobody is given up at once");
            assert_eq!(check_idle(4), has_stalled, "{bytes_a_second} bytes a second");
            assert!(!check_idle(5) && check_idle(8) == has_stalled);
        }
        let mut progress = IdleTracker::default();
        assert!(!(0..9).any(|second| progress.has_stalled(start + second * SECOND, 0, 0)));
    }
}
