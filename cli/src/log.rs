//! The engine's and the broker's log lines, on stderr.

#![forbid(unsafe_code)]

use loglane_broker::LogLevels;
use std::collections::HashMap;
use std::io::{IsTerminal, Write, stderr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tracing::callsite::Identifier;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Registry, fmt, registry, reload};

/// One place in the code may write this many lines in this time. On a full disk each request logs an error, and these
/// lines would also fill the disk that has the log.
const LINES: u32 = 10;
const TIME: Duration = Duration::from_secs(10);

/// Writes the lines that RUST_LOG chooses, or else `default`. Commands do not log what they report themselves.
pub(crate) fn start(default: &str) -> Levels {
    let chosen = std::env::var("RUST_LOG").ok().and_then(|chosen| targets(&chosen));
    let filter = chosen.unwrap_or_else(|| default.parse().unwrap_or_default());
    let lines = fmt::layer().with_writer(stderr).with_ansi(stderr().is_terminal());
    let (filter, handle) = reload::Layer::new(filter);
    registry().with(filter).with(RateLimiter::default()).with(lines).init();
    Levels(handle)
}

/// Changes which lines are written, while the program runs.
#[derive(Debug)]
pub(crate) struct Levels(reload::Handle<Targets, Registry>);

impl LogLevels for Levels {
    fn level(&self, target: &str) -> LevelFilter {
        let levels = [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN, Level::ERROR];
        let lowest = self.0.with_current(|filter| {
            levels.into_iter().find(|level| filter.would_enable(target, level))
        });
        lowest.ok().flatten().into()
    }

    fn set_level(&self, target: &str, level: Option<LevelFilter>) {
        // It fails only when there is no log any more.
        let _ = self.0.modify(|filter| {
            let others = filter.iter().filter(|(other, _)| *other != target);
            let others: Targets = others.map(|(other, level)| (other.to_owned(), level)).collect();
            let default = filter.default_level().unwrap_or(LevelFilter::OFF);
            *filter = match level {
                Some(level) if target.is_empty() => others.with_default(level),
                Some(level) => others.with_default(default).with_target(target, level),
                None => others.with_default(default),
            };
        });
    }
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
    fn a_target_gets_a_level_of_its_own_and_that_of_its_parent_again() {
        let (_filter, handle) = reload::Layer::new(targets("warn,a=info").unwrap());
        let levels = Levels(handle);
        let all = || ["", "a", "a::b"].map(|target| levels.level(target).to_string());
        levels.set_level("a::b", Some(LevelFilter::DEBUG));
        assert_eq!(all(), ["warn", "info", "debug"]);
        levels.set_level("", Some(LevelFilter::OFF));
        levels.set_level("a::b", None);
        assert_eq!(all(), ["off", "info", "info"]);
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
