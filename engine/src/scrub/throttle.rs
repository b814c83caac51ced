//! Limits the rate of the scrubber, and stops it on request.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::io::Clock;
use std::time::Duration;

/// Bytes between two rests: as much as one read takes.
const PIECE_BYTES: u64 = 1 << 20;

/// How long the scrubber backs off while much is unsynced, and how often in a row. So it still makes slow progress at the limit of unsynced
/// bytes.
const STAND_BACK: Duration = Duration::from_millis(100);
const STAND_BACKS_MAX: u32 = 20;

/// Keeps a rate.
pub(crate) struct Throttle<'a> {
    clock: &'a dyn Clock,
    bytes_per_s: u64,
    is_busy: &'a dyn Fn() -> bool,
    /// Waits that long; false if it is time to stop.
    rest: &'a dyn Fn(Duration) -> bool,
    /// Read since `since`, the end of the last rest.
    bytes: u64,
    since: Duration,
    stops: bool,
}

impl<'a> Throttle<'a> {
    pub(super) fn new(
        clock: &'a dyn Clock,
        bytes_per_s: u64,
        is_busy: &'a dyn Fn() -> bool,
        rest: &'a dyn Fn(Duration) -> bool,
    ) -> Throttle<'a> {
        let (bytes, since) = (0, clock.monotonic());
        Throttle { clock, bytes_per_s, is_busy, rest, bytes, since, stops: false }
    }

    /// True if it was time to stop.
    pub(super) fn stops(&self) -> bool {
        self.stops
    }

    /// Counts bytes that were read, and rests when it is time to.
    ///
    /// # Errors
    /// [`Error::Closed`] when it is time to stop.
    pub(super) fn spend(&mut self, bytes: u64) -> Result<()> {
        self.bytes += bytes;
        if self.bytes < PIECE_BYTES {
            return Ok(());
        }
        let took = self.clock.monotonic().saturating_sub(self.since);
        let mut stood_back = 0;
        let rest = rest(self.bytes, self.bytes_per_s, took);
        self.stops = !(self.rest)(rest.unwrap_or_default());
        while !self.stops && rest.is_some() && stood_back < STAND_BACKS_MAX && (self.is_busy)() {
            self.stops = !(self.rest)(STAND_BACK);
            stood_back += 1;
        }
        (self.bytes, self.since) = (0, self.clock.monotonic());
        match self.stops {
            false => Ok(()),
            true => Err(Error::Closed { what: "the engine".into() }),
        }
    }
}

/// How long to rest after `bytes` that took so long; `None` without a rate.
fn rest(bytes: u64, bytes_per_s: u64, took: Duration) -> Option<Duration> {
    let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(bytes_per_s.max(1));
    let due = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
    (bytes_per_s > 0).then(|| due.saturating_sub(took).max(took))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rest_keeps_the_rate_and_leaves_the_disk_half_of_the_time() {
        let ms = Duration::from_millis;
        assert_eq!(rest(1 << 20, 0, ms(5)), None);
        assert_eq!(rest(1_000_000, 10_000_000, ms(10)), Some(ms(90)));
        assert_eq!(rest(1_000_000, 10_000_000, ms(80)), Some(ms(80)), "a slow disk rests as long");
        assert_eq!(rest(1_000_000, 10_000_000, ms(500)), Some(ms(500)));
        assert_eq!(rest(u64::MAX, 1, ms(0)), Some(Duration::from_nanos(u64::MAX)));
    }
}
