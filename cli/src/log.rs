//! The engine's and the broker's log lines, on stderr.

#![forbid(unsafe_code)]

use std::collections::HashMap;
use std::io::{IsTerminal, Write, stderr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{fmt, registry};

/// One place in the code may write this many lines in this time. On a full disk each request logs an error, and these
/// lines would also fill the disk that has the log.
const LINES: u32 = 10;
const TIME: Duration = Duration::from_secs(10);

/// Writes the lines that RUST_LOG chooses, or else `default`. Commands do not log what they report themselves.
pub(crate) fn start(default: &str) {
    let chosen = std::env::var("RUST_LOG").ok().and_then(|chosen| targets(&chosen));
    let filter = chosen.unwrap_or_else(|| default.parse().unwrap_or_default());
    let lines = fmt::layer().with_writer(stderr).with_ansi(stderr().is_terminal());
    registry().with(filter).with(RateLimiter::default()).with(lines).init();
}

/// The lines that RUST_LOG chooses, or `None` if it chooses nothing or cannot be read. `Targets` takes an empty part, as behind a last
/// comma, for errors only.
fn targets(chosen: &str) -> Option<Targets> {
    let parts: Vec<&str> = chosen.split(',').filter(|part| !part.trim().is_empty()).collect();
    if parts.is_empty() { None } else { parts.join(",").parse().ok() }
}

/// Leaves out lines that come too often, and writes how many it has left out.
#[derive(Default)]
struct RateLimiter {
    /// The counts of lines, by their place in the code.
    places: Mutex<HashMap<Identifier, LineCount>>,
}

struct LineCount {
    since: Instant,
    lines: u32,
}

impl RateLimiter {
    /// Says whether a line may be written now, and how many lines were left out before it.
    fn take(&self, place: Identifier, now: Instant) -> (bool, u32) {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        let written = places.entry(place).or_insert(LineCount { since: now, lines: 0 });
        let mut left_out = 0;
        if now.duration_since(written.since) >= TIME {
            left_out = written.lines.saturating_sub(LINES);
            *written = LineCount { since: now, lines: 0 };
        }
        written.lines = written.lines.saturating_add(1);
        (written.lines <= LINES, left_out)
    }
}

impl<S: Subscriber> Layer<S> for RateLimiter {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        // At the levels debug and trace no line is left out.
        if *event.metadata().level() > Level::INFO {
            return true;
        }
        let (may, left_out) = self.take(event.metadata().callsite(), Instant::now());
        if left_out > 0 {
            // If stderr is closed, nobody can read the line.
            let _ = writeln!(stderr(), "{left_out} lines like the next one were left out");
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_without_a_part_between_them_choose_nothing() {
        let whole = targets("info,loglane=debug").unwrap();
        assert_eq!(targets(",info,,loglane=debug, ,"), Some(whole));
        assert_eq!((targets(""), targets(", ,")), (None, None));
    }

    #[test]
    fn of_many_lines_some_are_written_and_the_others_counted() {
        let sparing = RateLimiter::default();
        let place =
            tracing::callsite!(name: "test", kind: tracing::metadata::Kind::EVENT, fields: message);
        let place = tracing::callsite::Callsite::metadata(place).callsite();
        let start = Instant::now();
        let written = (0..25).filter(|_| sparing.take(place.clone(), start).0).count();
        assert_eq!(written, 10);
        assert_eq!(sparing.take(place.clone(), start + TIME), (true, 15));
        assert_eq!(sparing.take(place, start + TIME), (true, 0));
    }
}
