//! All files of one partition, while its writer may be at work.
//!
//! A pass checks the files as one [`Listing`] has them, and [`confirm`] decides which of its findings count. What is left then is a state
//! that the files really had. It is damage unless a writer leaves it between two of its steps: such a state is what a kill would leave, and
//! it is a note. After a crash of the machine the next open mends more, from journals for example. What it would find tells which findings
//! are damage ([`NextOpen`]).

#![forbid(unsafe_code)]

use super::confirm::{CheckPass, Coverage, Subject, confirm};
use super::listing::{Listing, SegmentVersion, WriterState};
use super::segment::{self, Expected, SegmentFindings};
use super::verify::{Finding, NEXT_OPEN, PartitionFindings, RESTORE, Severity, State};
use super::{base_offset_of, epochs_on, read_whole};
use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::Disk;
use crate::offset::{LeaderEpoch, Offset};
use crate::presence::present;
use crate::producers::{decode_aborted, decode_snapshot};
use crate::segment::{DamagedRange, names};
use crate::session::SessionFiles;
use crate::view::NextOpen;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const RESTORE_TEXT: &str = "restore it, or remove it: batches have the epochs too";
const RESTORE_ID: &str = "restore the file: Kafka gives a topic without an id away as stray";
const REMOVE: &str = "remove the file while the log is closed: it is made from the log";

/// Where a partition is, and what can be asked about it.
pub(super) struct PartitionLocation<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) dir: &'a Path,
    pub(super) data_dir: &'a Path,
    /// Whether somebody has the data directory open for writing.
    pub(super) is_live: &'a dyn Fn() -> bool,
    /// What the next open would find; `None` for a folder on its own.
    pub(super) next_open: &'a mut dyn FnMut() -> Option<NextOpen>,
}

/// Checks a partition, and begins again if its topic is deleted and made anew meanwhile.
pub(super) fn check(
    mut place: PartitionLocation<'_>,
    state: State,
    progress: &mut dyn FnMut(u64) -> bool,
) -> Result<PartitionFindings> {
    let (disk, dir) = (place.disk, place.dir);
    let gone = || Error::NotFound { what: format!("partition directory {}", dir.display()) };
    let folder = || present(disk, dir)?.ok_or_else(gone);
    loop {
        let before = folder()?;
        let mut check = Check {
            place: &mut place,
            state,
            progress,
            first: None,
            whole: BTreeMap::new(),
            found: PartitionFindings::default(),
        };
        let confirmed = confirm(&mut check);
        if folder()? == before {
            let (confirmed, mut found) = (confirmed?, check.found);
            found.findings.retain(|found| !found.is_damage() || confirmed.contains(found));
            return Ok(found);
        }
    }
}

/// The check of one partition.
struct Check<'c, 'p> {
    place: &'c mut PartitionLocation<'p>,
    state: State,
    progress: &'c mut dyn FnMut(u64) -> bool,
    /// The session and the last segment at the first moment. Later segments are not checked, since a writer can be faster than the check.
    first: Option<(WriterState, i64)>,
    /// Segments without damage. A later pass reads them again only if their version has changed.
    whole: BTreeMap<i64, (SegmentVersion, SegmentFindings)>,
    /// What the last pass has found.
    found: PartitionFindings,
}

/// What the segments of a pass say together.
#[derive(Default)]
struct Shape {
    /// Offsets that no segment has, with the base of the segment before them.
    gaps: Vec<(i64, i64, i64)>,
    /// Something shows that the log was compacted, here or where it was copied from.
    is_sparse: bool,
    /// The base of the last segment and the end of the log, if the pass came so far.
    end: Option<(i64, i64)>,
}

impl Subject for Check<'_, '_> {
    type Listing = Listing;
    type Suspect = Finding;

    fn listing(&mut self) -> Result<Listing> {
        let PartitionLocation { disk, dir, data_dir, is_live, .. } = *self.place;
        let session =
            WriterState { is_live: is_live(), files: SessionFiles::read(disk, data_dir)? };
        // Once a writer has come the directory counts as in use, so that further ones change no version of a sealed segment.
        let is_first = self.first.is_none_or(|(first, _)| first == session);
        let listing = Listing::read(disk, dir, session, is_first && session.is_closed(self.state))?;
        self.first.get_or_insert((session, listing.bases().next_back().unwrap_or(i64::MAX)));
        Ok(listing)
    }

    fn check(&mut self, listing: &Listing) -> Result<CheckPass<Finding>> {
        self.found = PartitionFindings::default();
        let epochs = self.small_files(listing)?;
        // A writer stores the epochs later than the batches.
        let epochs = if listing.is_closed { epochs } else { Vec::new() };
        let (shape, reach) = self.segments(listing, &epochs)?;
        if reach != Coverage::Stopped {
            self.conclude(shape);
        }
        let suspects = self.found.findings.iter().filter(|found| found.is_damage());
        Ok(CheckPass { suspects: suspects.cloned().collect(), reach })
    }

    /// A finding rests on the segment of its file, and on the one where its offsets begin: for a gap that is the one before.
    fn is_steady(finding: &Finding, before: &Listing, after: &Listing) -> bool {
        let offsets = [base_offset_of(&finding.path), finding.offsets.map(|(from, _)| from.0)];
        offsets
            .into_iter()
            .flatten()
            .all(|at| before.segment_version_at(at) == after.segment_version_at(at))
    }
}

impl Check<'_, '_> {
    /// Checks all files that are no segment. Returns the leader epochs.
    fn small_files(&mut self, listing: &Listing) -> Result<Vec<(LeaderEpoch, Offset)>> {
        let PartitionLocation { disk, dir, .. } = *self.place;
        let epochs = self.parsed(RESTORE_TEXT, epochs_on(disk, dir))?.unwrap_or_default();
        self.parsed(RESTORE_ID, checkpoint::read_topic_id(disk, dir))?;
        let last = listing.bases().next_back().unwrap_or(0);
        let is_of_producers =
            |name: &&String| name.ends_with(names::SNAPSHOT) || name.ends_with(names::TXN_INDEX);
        for name in listing.names.iter().filter(is_of_producers) {
            let path = dir.join(name);
            let Some(bytes) = self.parsed(REMOVE, read_whole(disk, &path))? else { continue };
            let offset = base_offset_of(&path).unwrap_or(0);
            let (decoded, is_short) = match name.ends_with(names::SNAPSHOT) {
                true => (decode_snapshot(&bytes).map(drop), super::snapshot::is_short(&bytes)),
                false => (
                    decode_aborted(&bytes, offset).map(drop),
                    super::snapshot::ends_in_an_entry(&bytes),
                ),
            };
            let Err(what) = decoded else { continue };
            // A writer creates these files under their names, and fills those of the active segment as it goes.
            let may_lag = !listing.is_closed && (bytes.is_empty() || is_short && offset >= last);
            let (severity, advice) =
                if may_lag { (Severity::Note, NEXT_OPEN) } else { (Severity::Damage, REMOVE) };
            let (position, offsets) = (None, None);
            self.found.findings.push(Finding { severity, path, position, offsets, what, advice });
        }
        Ok(epochs)
    }

    /// A file that does not parse is a finding; one that was deleted since it was listed is none.
    fn parsed<T>(&mut self, advice: &'static str, read: Result<T>) -> Result<Option<T>> {
        match read {
            Err(Error::Format { path, reason }) => {
                self.add(path, None, reason, advice);
                Ok(None)
            }
            Err(Error::NotFound { .. }) => Ok(None),
            read => read.map(Some),
        }
    }

    fn add(
        &mut self,
        path: PathBuf,
        offsets: Option<(i64, i64)>,
        what: String,
        advice: &'static str,
    ) {
        let offsets = offsets.map(|(from, to)| (Offset(from), Offset(to)));
        let (severity, position) = (Severity::Damage, None);
        self.found.findings.push(Finding { severity, path, position, offsets, what, advice });
    }

    /// Walks the segments that are not known to be whole.
    fn segments(
        &mut self,
        listing: &Listing,
        epochs: &[(LeaderEpoch, Offset)],
    ) -> Result<(Shape, Coverage)> {
        let PartitionLocation { disk, dir, .. } = *self.place;
        let end = listing.bases().next().is_none().then_some((0, 0));
        let mut shape = Shape { end, is_sparse: listing.has_swap, ..Shape::default() };
        let mut reach = Coverage::Everything;
        let newest = self.first.map_or(i64::MAX, |(_, newest)| newest);
        for base in listing.bases().take_while(|base| *base <= newest) {
            let Some(segment_version) = listing.segment_version_at(base) else {
                reach = Coverage::Partly;
                continue;
            };
            let walked =
                match self.whole.remove(&base).filter(|(known, _)| *known == segment_version) {
                    Some((_, walked)) => walked,
                    None => match segment::walk(
                        disk,
                        Expected::of(dir, &segment_version, epochs),
                        self.progress,
                    ) {
                        Ok(Some(walked)) => walked,
                        Ok(None) => return Ok((shape, Coverage::Stopped)),
                        Err(Error::NotFound { .. }) => {
                            reach = Coverage::Partly;
                            continue;
                        }
                        Err(error) => return Err(error),
                    },
                };
            match segment_version.next_base() {
                Some(next) => {
                    shape.gaps.extend((walked.end < next).then_some((base, walked.end, next)))
                }
                None => shape.end = Some((base, walked.end)),
            }
            shape.is_sparse |= walked.is_sparse;
            self.take(&walked.found);
            if !walked.found.findings.iter().any(Finding::is_damage) {
                self.whole.insert(base, (segment_version, walked));
            }
        }
        Ok((shape, reach))
    }

    fn take(&mut self, found: &PartitionFindings) {
        let sum = &mut self.found;
        sum.segments += found.segments;
        sum.batches += found.batches;
        sum.records += found.records;
        sum.bytes += found.bytes;
        sum.index_entries += found.index_entries;
        sum.findings.extend_from_slice(&found.findings);
    }

    /// Judges what was found by what the next open would find.
    fn conclude(&mut self, Shape { gaps, is_sparse, end }: Shape) {
        let (dir, next) = (self.place.dir, (self.place.next_open)());
        let is_compacted = is_sparse || next.as_ref().is_some_and(|next| next.is_compacted);
        for (base, from, to) in gaps {
            let path = names::path(dir, to, names::LOG);
            // A segment ends where its offsets would not fit 31 bits.
            if is_compacted || to - base > i64::from(i32::MAX) {
                let (severity, offsets) = (Severity::Note, Some((Offset(from), Offset(to))));
                let what = "offsets before this segment are in none".to_owned();
                let advice = "nothing: the log was compacted, or its offsets are far apart";
                let position = None;
                let finding = Finding { severity, path, position, offsets, what, advice };
                self.found.findings.push(finding);
            } else {
                let what = "a segment before this one is missing".to_owned();
                self.add(path, Some((from, to)), what, RESTORE);
            }
        }
        let Some(next) = next else { return };
        self.found.findings.iter_mut().filter(|found| next.mends(found)).for_each(|found| {
            (found.severity, found.advice) = (Severity::Note, NEXT_OPEN);
        });
        if let Some(synced) = next.synced
            && let Some((last, end)) = end.filter(|(_, end)| *end < synced)
        {
            let what = format!(
                "the log ends at {end}, and recovery-point-offset-checkpoint says that it was on \
                 disk up to {synced}"
            );
            let path = names::path(dir, last, names::LOG);
            self.add(path, Some((end, synced)), what, RESTORE);
        }
        for damage in next.damaged {
            let (from, to) = (damage.offset, damage.next_offset);
            let told = |found: &Finding| {
                found.severity == Severity::Damage
                    && found.offsets.is_some_and(|(a, b)| a < to && from < b || a == from)
            };
            if !self.found.findings.iter().any(told) {
                let what = match damage.length {
                    0 => "records that were on disk are missing".to_owned(),
                    _ => damage.fault.to_string(),
                };
                self.add(damage.path, Some((from.0, to.0)), what, RESTORE);
            }
        }
    }
}

impl NextOpen {
    /// True if the next open has what looks damaged whole, from journals or from the log.
    fn mends(&self, found: &Finding) -> bool {
        let (Some(from), Some(base)) = (self.recovers_from, base_offset_of(&found.path)) else {
            return false;
        };
        if found.severity != Severity::Damage || base < from {
            return false;
        }
        let Some((start, end)) = found.offsets else {
            // Indexes and snapshots are made from the log.
            return true;
        };
        let is_lost = |d: &DamagedRange| d.offset < end.max(start.plus(1)) && start < d.next_offset;
        start < self.log_end && !self.damaged.iter().any(is_lost)
    }
}
