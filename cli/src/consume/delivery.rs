//! Tracks which printed records the reader of the output has read. Only these are committed.
//!
//! `consume --group g | head -1` prints into a pipe that holds more than its reader takes. The next run prints the
//! records again that were still in the pipe, or that were never written.

#![forbid(unsafe_code)]

use crate::output::Output;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// After this many records the program forgets those that were taken.
const PRUNE_AT: usize = 1 << 16;
/// At the end the program waits this long for a reader that takes nothing. It may begin to read only when this program
/// ends.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Printed records, in order, that may not be taken yet.
#[derive(Default)]
pub(super) struct DeliveryTracker {
    printed: VecDeque<Printed>,
    prune_at: usize,
}

struct Printed {
    partition: u32,
    offset: i64,
    /// The position in the output where the text of the record ends. It is not known while the record is printed.
    end: u64,
}

impl DeliveryTracker {
    /// To be called before a record is printed.
    pub(super) fn begin(&mut self, partition: u32, offset: i64) {
        self.printed.push_back(Printed { partition, offset, end: u64::MAX });
    }

    /// To be called after the record was printed.
    pub(super) fn end(&mut self, out: &Output) {
        if let Some(last) = self.printed.back_mut() {
            last.end = out.position();
        }
        if self.printed.len() >= self.prune_at.max(PRUNE_AT) {
            self.forget(out.taken());
            self.prune_at = self.printed.len() * 2;
        }
    }

    fn forget(&mut self, taken: u64) {
        while self.printed.front().is_some_and(|record| record.end <= taken) {
            self.printed.pop_front();
        }
    }

    /// Forgets the records of a partition that was truncated and is read again from its new end.
    pub(super) fn forget_partition(&mut self, partition: u32) {
        self.printed.retain(|record| record.partition != partition);
    }

    /// For each partition the first record that the reader has not taken.
    pub(super) fn pending(&mut self, out: &Output) -> BTreeMap<u32, i64> {
        self.forget(out.taken());
        let mut pending = BTreeMap::new();
        for record in &self.printed {
            pending.entry(record.partition).or_insert(record.offset);
        }
        pending
    }

    /// Waits until the reader has taken all records, or is gone. A slow reader still gets the rest from the pipe.
    pub(super) fn settle(&mut self, out: &Output) {
        let (mut before, mut since) = (out.taken(), Instant::now());
        while before < out.position() && !reader_is_gone() {
            if since.elapsed() > DRAIN_TIMEOUT {
                self.printed.clear();
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
            let taken = out.taken();
            if taken > before {
                (before, since) = (taken, Instant::now());
            }
        }
    }
}

/// True if the reader has closed the output. Without this check the program would wait for ever on a topic without new
/// records.
pub(super) fn reader_is_gone() -> bool {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    let stdout = rustix::stdio::stdout();
    let mut fds = [PollFd::new(&stdout, PollFlags::empty())];
    let polled = poll(&mut fds, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }));
    polled.is_ok() && fds.iter().any(|fd| fd.revents().contains(PollFlags::ERR))
}
