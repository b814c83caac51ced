//! One segment: every byte of its log, and its two indexes against it.

#![forbid(unsafe_code)]

use super::listing::SegmentVersion;
use super::verify::{Finding, NEXT_OPEN, PartitionFindings, REBUILD, RESTORE, Severity};
use super::{LogWalk, OffsetIndex, Step, TimeIndex, check_stored_records};
use crate::error::{Error, Result};
use crate::format::{Batch, BatchHeader};
use crate::io::Disk;
use crate::offset::{LeaderEpoch, Offset};
use crate::segment::names;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// An index without a single entry is a fault if its log has more than this: with Kafka's default
/// interval an entry is due after 4 KiB; larger intervals are rare and harmless.
const UNINDEXED_BYTES_MAX: u64 = 16 << 20;

/// How often a walk goes on after its file was cut under it.
const CUTS_MAX: u32 = 100;

/// What is known of a segment before it is read.
#[derive(Clone, Copy)]
pub(super) struct Expected<'a> {
    pub(super) dir: &'a Path,
    pub(super) base: i64,
    /// Base offset of the next segment; `None` for the last one.
    pub(super) next_base: Option<i64>,
    /// It may end in the middle of a write, and its index files before the log does.
    pub(super) may_lag: bool,
    /// Leader epochs that its batches must have; empty if they are not to be compared.
    pub(super) epochs: &'a [(LeaderEpoch, Offset)],
    /// Its index files need not be there, nor agree with the log: a writer is deleting, replacing or cutting it.
    pub(super) is_changing: bool,
}

impl<'a> Expected<'a> {
    pub(super) fn of(
        dir: &'a Path,
        segment_version: &SegmentVersion,
        epochs: &'a [(LeaderEpoch, Offset)],
    ) -> Expected<'a> {
        let (base, next_base) = (segment_version.base, segment_version.next_base());
        let may_lag = !segment_version.is_closed && next_base.is_none();
        Expected {
            dir,
            base,
            next_base,
            may_lag,
            epochs,
            is_changing: segment_version.is_being_removed || segment_version.is_being_cut,
        }
    }
}

/// What was found in one segment.
pub(super) struct SegmentFindings {
    pub(super) found: PartitionFindings,
    /// The offset after its last batch.
    pub(super) end: i64,
    /// Offsets are missing between its batches or within them: compaction has been here, or at the place
    /// that it was copied from.
    pub(super) is_sparse: bool,
}

/// Walks one segment; `None` if `progress` said stop.
///
/// # Errors
/// [`Error::NotFound`] if its log is gone; [`Error::Io`].
pub(super) fn walk(
    disk: &dyn Disk,
    expected: Expected<'_>,
    progress: &mut dyn FnMut(u64) -> bool,
) -> Result<Option<SegmentFindings>> {
    let Expected { dir, base, .. } = expected;
    let mut check = Check { expected, found: PartitionFindings::default(), epoch: -1 };
    // Indexes before the log: a live writer's entries are then for bytes that are there.
    let offsets = check.index(names::INDEX, |path| OffsetIndex::read_on(disk, path))?;
    let times = check.index(names::TIME_INDEX, |path| TimeIndex::read_on(disk, path))?;
    let are_read = [offsets.is_some(), times.is_some()];
    let (mut offsets, mut times) = (offsets.unwrap_or_default(), times.unwrap_or_default());
    let lagging = |walk: LogWalk| if expected.may_lag { walk.up_to_reserve() } else { walk };
    let mut walk = lagging(LogWalk::open_on(disk, names::path(dir, base, names::LOG))?);
    let (mut told, mut next_offset, mut is_sparse) = (0, None, false);
    let (mut last_damage, mut read_twice, mut cuts) = (None, None, 0);
    loop {
        let (here, offset_here) = (walk.position(), walk.next_offset());
        let step = match walk.step() {
            // A writer has cut the file: its reserved space, or records.
            Err(Error::Io { source, .. })
                if source.kind() == ErrorKind::UnexpectedEof && cuts < CUTS_MAX =>
            {
                cuts += 1;
                walk = lagging(walk.again_from(here, offset_here)?);
                continue;
            }
            // The walk has read ahead into reserved space, which a busy writer has filled since. Each pass would meet that somewhere.
            Ok(Some(Step::Damage { .. })) if expected.may_lag && read_twice != Some(here) => {
                read_twice = Some(here);
                walk = lagging(walk.again_from(here, offset_here)?);
                continue;
            }
            step => step?,
        };
        match step {
            None => break,
            Some(Step::Batch { position, batch }) => {
                let header = *batch.header();
                if let Some(number) = std::mem::take(&mut last_damage) {
                    check.close_damage(number, header.base_offset);
                    times.on_damage(header.base_offset);
                } else {
                    is_sparse |= next_offset.is_some_and(|next| next < header.base_offset);
                }
                is_sparse |= header.record_count <= header.last_offset_delta;
                next_offset = Some(header.next_offset());
                offsets.on_batch(position, &header);
                times.on_batch(&header);
                check.batch(position, &batch);
            }
            Some(Step::Damage { position, end, offset, fault }) => {
                offsets.on_damage(position, end);
                last_damage = Some(check.found.findings.len());
                let what = format!("{} bytes are no batch: {fault}", end - position);
                check.log(Severity::Damage, position, (offset, offset), what, RESTORE);
            }
            Some(Step::TornTail { position, offset, fault }) => {
                offsets.on_damage(position, u64::MAX);
                times.on_damage(i64::MAX);
                let (severity, advice) = check.lagging(RESTORE);
                let range = (offset, Offset(expected.next_base.unwrap_or(offset.0)));
                let what = format!("the end of the file is no batch: {fault}");
                check.log(severity, position, range, what, advice);
            }
        }
        let walked = walk.position();
        if !progress(walked - told) {
            return Ok(None);
        }
        told = walked;
    }
    offsets.finish();
    times.finish();
    check.found.segments = 1;
    check.found.bytes = walk.bytes();
    check.found.index_entries = (offsets.entries().len() + times.entries().len()) as u64;
    check.index_faults(&offsets, &times, are_read);
    Ok(Some(SegmentFindings { found: check.found, end: walk.next_offset().0, is_sparse }))
}

struct Check<'a> {
    expected: Expected<'a>,
    found: PartitionFindings,
    /// The highest leader epoch so far.
    epoch: i32,
}

impl Check<'_> {
    fn path(&self, suffix: &str) -> PathBuf {
        names::path(self.expected.dir, self.expected.base, suffix)
    }

    /// A finding in the log.
    fn log(
        &mut self,
        severity: Severity,
        position: u64,
        (from, to): (Offset, Offset),
        what: String,
        advice: &'static str,
    ) {
        let (path, position, offsets) = (self.path(names::LOG), Some(position), Some((from, to)));
        self.found.findings.push(Finding { severity, path, position, offsets, what, advice });
    }

    /// How bad it is that a file ends too early.
    fn lagging(&self, advice: &'static str) -> (Severity, &'static str) {
        match self.expected.may_lag {
            true => (Severity::Note, NEXT_OPEN),
            false => (Severity::Damage, advice),
        }
    }

    /// The end of a damaged stretch is known when the next batch is.
    fn close_damage(&mut self, number: usize, next_offset: i64) {
        if let Some(finding) = self.found.findings.get_mut(number)
            && let Some((_, end)) = &mut finding.offsets
        {
            *end = Offset(next_offset);
        }
    }

    /// Records that hold, offsets below the next segment, and the leader epoch the checkpoint says.
    fn batch(&mut self, position: u64, batch: &Batch<'_>) {
        let header: &BatchHeader = batch.header();
        let mut wrong = Vec::new();
        self.found.batches += 1;
        match check_stored_records(batch) {
            Ok(records) => self.found.records += records as u64,
            Err(fault) => wrong.push(format!("the records are not sound: {fault}")),
        }
        if let Some(next) = self.expected.next_base.filter(|next| header.last_offset() >= *next) {
            let last = header.last_offset();
            wrong.push(format!(
                "offset {last} belongs into the next segment, which starts at {next}"
            ));
        }
        if header.leader_epoch >= 0 && header.leader_epoch < self.epoch {
            let (found, before) = (header.leader_epoch, self.epoch);
            wrong.push(format!("leader epoch {found} comes after {before}"));
        }
        self.epoch = header.leader_epoch.max(self.epoch);
        let epochs = self.expected.epochs;
        let behind = epochs.partition_point(|(_, start)| start.0 <= header.last_offset());
        let known = behind.checked_sub(1).and_then(|last| epochs.get(last));
        if let Some((known, _)) = known
            && header.leader_epoch >= 0
            && known.0 != header.leader_epoch
        {
            let found = header.leader_epoch;
            wrong
                .push(format!("leader epoch is {found}, leader-epoch-checkpoint says {}", known.0));
        }
        let range = (Offset(header.base_offset), Offset(header.next_offset()));
        for what in wrong {
            self.log(Severity::Damage, position, range, what, RESTORE);
        }
    }

    /// A finding in an index.
    fn add(
        &mut self,
        severity: Severity,
        path: &Path,
        position: Option<u64>,
        what: String,
        advice: &'static str,
    ) {
        let (severity, advice) = match self.expected.is_changing {
            true => (Severity::Note, NEXT_OPEN),
            false => (severity, advice),
        };
        let path = path.to_owned();
        let finding = Finding { severity, path, position, offsets: None, what, advice };
        self.found.findings.push(finding);
    }

    /// Reads an index; `None` if it is missing, or cannot be one.
    fn index<T>(&mut self, suffix: &str, read: impl Fn(&Path) -> Result<T>) -> Result<Option<T>> {
        let path = self.path(suffix);
        match read(&path) {
            Err(Error::NotFound { .. }) => {
                let (severity, _) = self.lagging(NEXT_OPEN);
                self.add(severity, &path, None, "the index file is missing".into(), NEXT_OPEN);
                Ok(None)
            }
            Err(Error::Format { reason, .. }) => {
                self.add(Severity::Damage, &path, None, reason, REBUILD);
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    fn index_faults(&mut self, offsets: &OffsetIndex, times: &TimeIndex, are_read: [bool; 2]) {
        let (offset_path, time_path) = (self.path(names::INDEX), self.path(names::TIME_INDEX));
        let (severity, advice) = self.lagging(REBUILD);
        let both = [
            (&offset_path, offsets.faults(), offsets.zero_bytes()),
            (&time_path, times.faults(), times.zero_bytes()),
        ];
        for (path, faults, zero_bytes) in both {
            for fault in faults {
                let entry = fault.entry.map_or(String::new(), |entry| format!("entry {entry} "));
                let what = format!("{entry}{}", fault.reason);
                // A part of an entry at the end of the file is what an interrupted write leaves.
                let (severity, advice) = match fault.entry {
                    None => (severity, advice),
                    Some(_) => (Severity::Damage, REBUILD),
                };
                self.add(severity, path, Some(fault.position), what, advice);
            }
            if zero_bytes > 0 {
                let what = format!("{zero_bytes} zero bytes behind the last entry");
                self.add(severity, path, None, what, advice);
            }
        }
        let [has_offsets, has_times] = are_read;
        let bytes = self.found.bytes;
        if has_offsets
            && offsets.entries().is_empty()
            && self.found.batches > 1
            && bytes > UNINDEXED_BYTES_MAX
        {
            let what = format!("no entry for {bytes} bytes of log");
            self.add(severity, &offset_path, None, what, advice);
        }
        if has_times && times.entries().is_empty() && !offsets.entries().is_empty() {
            let what = "no entry, though the offset index has some".to_owned();
            self.add(severity, &time_path, None, what, advice);
        }
    }
}
