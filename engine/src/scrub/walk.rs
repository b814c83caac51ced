//! Scrubs one partition, segment by segment.

#![forbid(unsafe_code)]

use super::throttle::Throttle;
use super::{Scope, ScrubReport, Scrubber};
use crate::error::{Error, Result};
use crate::io::{EntryKind, OpenMode, passing};
use crate::partition::Partition;
use crate::registry::Entry;
use crate::segment::{Scanned, Scanner, names};

/// Bytes counted at a time.
const COUNT_BYTES: u64 = 64 << 10;

/// A check of one partition under way.
pub(super) struct Walk<'a, 'p> {
    scrubber: &'a Scrubber,
    pace: &'a mut Throttle<'p>,
    report: &'a mut ScrubReport,
}

impl<'a, 'p> Walk<'a, 'p> {
    pub(super) fn new(
        scrubber: &'a Scrubber,
        pace: &'a mut Throttle<'p>,
        report: &'a mut ScrubReport,
    ) -> Walk<'a, 'p> {
        Walk { scrubber, pace, report }
    }

    /// Checks all segments from `first` on. One that nobody has opened is opened only if its files are not
    /// whole, or if a crash came before them.
    pub(super) fn entry(
        mut self,
        entry: &Entry,
        scope: &Scope<'_>,
        first: i64,
        at: &mut dyn FnMut(i64),
    ) -> Result<()> {
        let is_whole = scope.was_clean || entry.touched().is_some();
        let partition = match entry.touched().filter(|partition| partition.is_awake()) {
            Some(partition) => partition.clone(),
            None => {
                let (segments, batches, bytes) =
                    (self.report.segments, self.report.batches, self.report.bytes);
                if is_whole && self.closed(entry, first, at)? {
                    return Ok(());
                }
                // It begins anew.
                (self.report.segments, self.report.batches, self.report.bytes) =
                    (segments, batches, bytes);
                (scope.open)(entry)?
            }
        };
        self.opened(&partition, first, at)
    }

    /// Walks the files of a partition that is not open; false if anything is not as it should be: then it is
    /// opened, and looked at as those are.
    fn closed(&mut self, entry: &Entry, first: i64, at: &mut dyn FnMut(i64)) -> Result<bool> {
        let disk = self.scrubber.disk.as_ref();
        let Ok(files) = disk.list(&entry.dir) else { return Ok(false) };
        let files = files.iter().filter(|file| file.kind == EntryKind::File);
        let mut bases: Vec<i64> =
            files.filter_map(|file| names::base_offset(&file.name, names::LOG)).collect();
        bases.sort_unstable();
        for base in bases.into_iter().filter(|base| *base >= first) {
            at(base);
            let path = names::path(&entry.dir, base, names::LOG);
            let opened = disk.open(&path, OpenMode::Read);
            let Ok((file, length)) = opened.and_then(|file| Ok((passing(&file), file.len()?)))
            else {
                return Ok(false);
            };
            if !self.scan(Scanner::new(file, base, 0, base, length))? {
                return Ok(false);
            }
            self.report.segments += 1;
        }
        Ok(true)
    }

    /// Walks to the end; false if it is no walk over whole batches.
    fn scan(&mut self, mut scanner: Scanner) -> Result<bool> {
        let mut counted = 0;
        loop {
            match scanner.step() {
                Ok(Scanned::Batch { .. }) => self.report.batches += 1,
                Ok(Scanned::End) => {
                    self.count(scanner.position() - counted)?;
                    return Ok(true);
                }
                Ok(Scanned::Damage { .. } | Scanned::TornTail { .. }) | Err(_) => return Ok(false),
            }
            if scanner.position() - counted >= COUNT_BYTES {
                self.count(scanner.position() - counted)?;
                counted = scanner.position();
            }
        }
    }

    fn opened(&mut self, partition: &Partition, first: i64, at: &mut dyn FnMut(i64)) -> Result<()> {
        let Walk { scrubber, pace, report } = self;
        let (new_before, failed_before) = (report.new_ranges, report.failed.len());
        let mut count = |bytes| {
            scrubber.state().bytes += bytes;
            pace.spend(bytes)
        };
        let checked = check(partition, first, at, &mut count, report);
        let mut state = scrubber.state();
        state.damaged_ranges += report.new_ranges - new_before;
        state.failures += (report.failed.len() - failed_before) as u64;
        checked
    }

    fn count(&mut self, bytes: u64) -> Result<()> {
        self.report.bytes += bytes;
        self.scrubber.state().bytes += bytes;
        self.pace.spend(bytes)
    }
}

/// Checks the segments of an open partition from `first` on, up to what is published.
fn check(
    partition: &Partition,
    first: i64,
    at: &mut dyn FnMut(i64),
    count: &mut dyn FnMut(u64) -> Result<()>,
    report: &mut ScrubReport,
) -> Result<()> {
    let shared = &*partition.log_aside()?;
    let mut next = first;
    loop {
        partition.check_open()?;
        // The list may change meanwhile: retention and compaction go on.
        let segments = shared.segments.load_full();
        let Some(segment) = segments.get(segments.partition_point(|s| s.base_offset() < next))
        else {
            return Ok(());
        };
        next = segment.base_offset() + 1;
        at(segment.base_offset());
        let mut bytes = 0;
        let checked = shared.check_again(segment, &mut |more| {
            bytes += more;
            count(more)
        });
        report.bytes += bytes;
        match checked {
            Ok(None) => {}
            Ok(Some(checked)) => {
                report.segments += 1;
                report.batches += checked.batches;
                report.new_ranges += checked.new_damage;
                let damaged = checked.damaged.into_iter();
                report.damaged.extend(damaged.map(|damage| (shared.name.clone(), damage)));
            }
            Err(error @ Error::Closed { .. }) => return Err(error),
            Err(error) => {
                tracing::error!(partition = %shared.name, %error, "cannot check a segment");
                report.failed.push((shared.name.clone(), error));
            }
        }
    }
}

impl Partition {
    /// Reads all that is published, now and on this thread, and checks it as fetches do, whether or not it was
    /// checked before; what is in the page cache is checked there, and what is not does not stay in it. A damaged range is
    /// noted: a fetch into it is [`Error::Damaged`], and [`Partition::damaged_ranges`] has it. Appends and
    /// fetches go on meanwhile.
    ///
    /// # Errors
    /// [`Error::Closed`]. What cannot be read is in the report.
    pub fn verify(&self) -> Result<ScrubReport> {
        let mut report = ScrubReport { partitions: 1, ..ScrubReport::default() };
        check(self, i64::MIN, &mut |_| {}, &mut |_| Ok(()), &mut report)?;
        Ok(report)
    }
}
