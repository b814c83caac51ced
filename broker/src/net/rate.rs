//! Limits the connection creation rate: so many connections a second, on average over ten seconds. Kafka does this in `ConnectionQuotas`.

#![forbid(unsafe_code)]

use std::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);
/// The burst, in seconds of the rate.
const AHEAD: u32 = 10;

/// A token bucket that is kept as a time: each connection uses up an interval.
pub(super) struct Rate {
    /// The interval that one connection uses up.
    each: Duration,
    ahead: Duration,
    used_until: Instant,
}

impl Rate {
    pub(super) fn new(in_a_second: u32, now: Instant) -> Rate {
        // With a rate of 0 Kafka lets one in each second.
        let (each, ahead) = match in_a_second {
            0 => (SECOND, SECOND),
            count => (SECOND / count, SECOND * AHEAD),
        };
        Rate { each, ahead, used_until: now }
    }

    /// How long the next client has to wait.
    pub(super) fn wait(&self, now: Instant) -> Duration {
        (self.used_until.max(now) + self.each).saturating_duration_since(now + self.ahead)
    }

    /// A client has connected.
    pub(super) fn count(&mut self, now: Instant) {
        self.used_until = self.used_until.max(now) + self.each;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_of_ten_seconds_may_come_at_once_and_others_wait_for_their_time() {
        let start = Instant::now();
        for (in_a_second, at_once) in [(0, 1), (1, 10), (20, 200)] {
            let mut rate = Rate::new(in_a_second, start);
            let mut now = start;
            for _ in 0..at_once {
                assert_eq!(rate.wait(now), Duration::ZERO);
                rate.count(now);
            }
            for _ in 0..3 {
                let wait = rate.wait(now);
                assert_eq!(wait, SECOND / in_a_second.max(1));
                now += wait;
                assert_eq!(rate.wait(now), Duration::ZERO);
                rate.count(now);
            }
            now += SECOND * 100;
            (0..at_once).for_each(|_| rate.count(now));
            assert!(rate.wait(now) > Duration::ZERO, "what is not used is not kept");
        }
    }
}
