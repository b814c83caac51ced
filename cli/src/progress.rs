//! A progress bar on stderr, shown only on a terminal and only when the work takes a while.

#![forbid(unsafe_code)]

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// Shorter work gets no bar.
const SHOW_AFTER: Duration = Duration::from_secs(2);

/// A bar that counts bytes or other things.
pub(crate) struct Progress {
    bar: ProgressBar,
    started: Instant,
    shown: bool,
}

impl Progress {
    /// A bar up to `total` bytes, or a count of bytes if the total is not known.
    pub(crate) fn bytes(total: Option<u64>, what: &'static str, quiet: bool) -> Progress {
        let template = match total {
            Some(_) => "{msg} [{bar:30}] {bytes}/{total_bytes} {bytes_per_sec} {eta}",
            None => "{spinner} {msg} {bytes} {bytes_per_sec}",
        };
        Progress::new(total, what, template, quiet)
    }

    /// A bar up to a number of things.
    pub(crate) fn count(total: u64, what: &'static str, quiet: bool) -> Progress {
        Progress::new(Some(total), what, "{msg} [{bar:30}] {pos}/{len} {eta}", quiet)
    }

    fn new(total: Option<u64>, what: &'static str, template: &str, quiet: bool) -> Progress {
        let bar = total.map_or_else(ProgressBar::no_length, ProgressBar::new);
        bar.set_draw_target(ProgressDrawTarget::hidden());
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.set_message(what);
        let shown = quiet || !std::io::stderr().is_terminal();
        Progress { bar, started: Instant::now(), shown }
    }

    pub(crate) fn add(&mut self, done: u64) {
        self.bar.inc(done);
        if !self.shown && self.started.elapsed() > SHOW_AFTER {
            self.shown = true;
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }

    pub(crate) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.finish();
    }
}
