//! Verifies checksums before bytes leave by sendfile. A fetch checks each range once, and again if the scrubber has found corruption since.

#![forbid(unsafe_code)]

use super::audit::Audit;
use super::fetch::too_slow;
use super::{Blocking, LogShared};
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::io::{FileRef, OpenMode, passing};
use crate::planted::{Bug, planted};
use crate::segment::{DamagedRange, Headers, Scanned, Scanner, Segment};
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The result of checking a whole segment again.
#[derive(Debug, Default)]
pub(crate) struct Recheck {
    pub(crate) batches: u64,
    /// Every damaged range, in file order.
    pub(crate) damaged: Vec<DamagedRange>,
    /// How many of them were not known.
    pub(crate) new_damage: u64,
}

/// Most bytes that are checked for a fetch that must not wait for long: the disk gives them in one read.
const QUICK_BYTES: u32 = 64 << 10;

/// The bytes between two reports of progress.
const TOLD_BYTES: u64 = 64 << 10;

/// A stretch of whole batches that a fetch found in a segment.
#[derive(Clone, Copy)]
pub(super) struct BatchRange {
    pub(super) start: u64,
    /// Base offset of its first batch.
    pub(super) base_offset: i64,
    pub(super) end: u64,
    /// The offset after it.
    pub(super) next_offset: i64,
}

impl LogShared {
    /// Checks the part of a range that was not checked since the open, and ends the range before any damage.
    ///
    /// # Errors
    /// [`Error::Damaged`] if its first batch is damaged; [`Error::Io`]; [`Error::Timeout`] without patience for so many bytes.
    pub(super) fn check(
        &self,
        segment: &Arc<Segment>,
        file: &FileRef,
        found: BatchRange,
        blocking: Blocking,
    ) -> Result<BatchRange> {
        let bound = |position: u64| u32::try_from(position).unwrap_or(u32::MAX);
        let Some((from, to)) = segment.unchecked(bound(found.start), bound(found.end)) else {
            return Ok(found);
        };
        if blocking == Blocking::Short && to - from > QUICK_BYTES {
            return Err(too_slow());
        }
        let base = segment.base_offset();
        let mut scanner = Scanner::new(Arc::clone(file), base, from.into(), base, to.into());
        let mut checked = (u64::from(from), None);
        let (position, fault) = loop {
            match scanner.step().map_err(|e| Error::io("read", segment.path(), e))? {
                Scanned::Batch { position, batch } => {
                    let end = position + batch.header().total_bytes() as u64;
                    checked = (end, Some(batch.header().next_offset()));
                }
                Scanned::End => {
                    segment.add_checked(from, to);
                    return Ok(found);
                }
                Scanned::Damage { position, fault, .. } | Scanned::TornTail { position, fault } => {
                    break (position, fault);
                }
            }
        };
        if checked.0 > u64::from(from) {
            segment.add_checked(from, bound(checked.0));
        }
        let offset = match checked.1 {
            Some(next_offset) => next_offset,
            None if position == found.start => found.base_offset,
            None => {
                let mut headers = Headers::new(file, segment.tail().bytes.into());
                self.last_before(segment, &mut headers, found.start, position)?.1
            }
        };
        let damage = segment.find_damage(file, position, offset, fault)?;
        // A segment that a truncation has cut or removed may have been read in the bytes of another.
        if !segment.is_cut() && segment.note_damage(damage.clone()) && !segment.is_retired() {
            self.report_damage(segment, &damage, "damaged bytes");
        }
        if position == found.start {
            return Err(damage.error());
        }
        Ok(BatchRange { end: position, next_offset: offset, ..found })
    }

    /// Reads a segment up to what is published, whether or not it was checked before, and checks every
    /// batch. What is damaged counts as checked no more, and fetches end before it. `None` if the
    /// segment went meanwhile. `told` hears of the bytes that were read, and may end it.
    ///
    /// # Errors
    /// That of `told`; [`Error::Io`].
    pub(crate) fn check_again(
        &self,
        segment: &Arc<Segment>,
        told: &mut dyn FnMut(u64) -> Result<()>,
    ) -> Result<Option<Recheck>> {
        // Its file is not shortened step by step while this lives.
        let _lease = segment.lease();
        let cuts = self.cuts.load(Ordering::Acquire);
        let tail = segment.tail();
        let opened = self.open_files.disk().open(segment.path(), OpenMode::Read);
        // The list changes before names do, but for truncations, which are counted before, and deletions,
        // which raise the log start before.
        if !self.has(segment, cuts) {
            return Ok(None);
        }
        let file = match opened {
            // The check has its own descriptor, so that its read-ahead hints do not affect fetches.
            Ok(file) => passing(&file),
            Err(e) if e.kind() == ErrorKind::NotFound && self.is_deleting(segment) => {
                return Ok(None);
            }
            Err(e) => return Err(Error::io("open", segment.path(), e)),
        };
        let base = segment.base_offset();
        let mut scanner = Scanner::new(Arc::clone(&file), base, 0, base, tail.bytes.into());
        let mut found = Recheck::default();
        let mut audit = self.is_replica.then(|| Audit::new(self, segment));
        let mut said = 0;
        loop {
            let next_offset = scanner.next_offset();
            let damage = match scanner.step() {
                Ok(Scanned::Batch { position, batch }) => {
                    audit.iter_mut().for_each(|audit| audit.batch(position, batch.header()));
                    found.batches += 1;
                    None
                }
                Ok(Scanned::End) => break,
                Ok(
                    Scanned::Damage { position, fault, .. } | Scanned::TornTail { position, fault },
                ) => Some((position, fault)),
                Err(_) if !self.has(segment, cuts) => return Ok(None),
                Err(e) => return Err(Error::io("read", segment.path(), e)),
            };
            if let Some((position, fault)) = damage {
                let damage = segment.find_damage(&file, position, next_offset, fault);
                // What was cut and written anew is another log.
                if !self.has(segment, cuts) {
                    return Ok(None);
                }
                let damage = damage?;
                found.new_damage += u64::from(self.distrust(segment, &damage));
                found.damaged.push(damage);
            }
            if scanner.position() - said >= TOLD_BYTES {
                told(scanner.position() - said)?;
                said = scanner.position();
            }
        }
        if let Some(audit) = audit.filter(|_| found.damaged.is_empty() && self.has(segment, cuts))
            && let Some(damage) = audit.end(self, tail)?
        {
            found.new_damage += u64::from(self.distrust(segment, &damage));
            found.damaged.push(damage);
        }
        told(scanner.position() - said)?;
        Ok(Some(found))
    }

    /// Notes the damage behind an error of a replica's reader, so that the replica is repaired. Walks over headers and compaction
    /// give up at damage without noting it.
    pub(crate) fn note_error(&self, error: &Error) {
        let Error::Damaged { path, position, offset, fault, .. } = error else { return };
        let (cuts, segments) = (self.cuts.load(Ordering::Acquire), self.segments.load());
        // Their names have twenty digits each, so they are in the order of their offsets.
        let segment = segments.get(segments.partition_point(|segment| segment.path() < path));
        let segment = segment.filter(|segment| segment.path() == path);
        let Some(segment) = segment.filter(|one| self.is_replica && !one.has_damage()) else {
            return;
        };
        let Ok(file) = segment.file(&self.open_files) else { return };
        // The error may be of a file that a truncation or a compaction has replaced since.
        let (base, end) = (segment.base_offset(), segment.tail().bytes.into());
        let mut scanner = Scanner::new(Arc::clone(&file), base, *position, offset.0, end);
        let is_damaged = match scanner.step() {
            Ok(Scanned::Batch { batch, .. }) => {
                batch.header().next_offset() > segment.tail().end_offset
            }
            Ok(Scanned::Damage { .. } | Scanned::TornTail { .. }) => true,
            Ok(Scanned::End) | Err(_) => false,
        };
        if is_damaged
            && let Ok(damage) = segment.find_damage(&file, *position, offset.0, fault.clone())
            && self.has(segment, cuts)
            && !segment.is_cut()
        {
            self.distrust(segment, &damage);
        }
    }

    /// Notes damage; true if it was not known. Recovery's own stays as it is.
    fn distrust(&self, segment: &Segment, damage: &DamagedRange) -> bool {
        let covers = |known: &DamagedRange| {
            known.position <= damage.position
                && damage.position + damage.length <= known.position + known.length
        };
        if segment.damaged().iter().any(covers) {
            return false;
        }
        if planted(Bug::ScrubOnlyReports) {
            return true;
        }
        segment.distrust(damage);
        let is_new = segment.note_damage(damage.clone());
        if is_new {
            self.report_damage(segment, damage, "bytes have changed since they were written");
        }
        is_new
    }

    pub(super) fn report_damage(&self, segment: &Segment, damage: &DamagedRange, what: &str) {
        tracing::error!(
            partition = %self.name, segment = %segment.path().display(),
            position = damage.position, offset = damage.offset.0,
            next_offset = damage.next_offset.0, fault = %damage.fault,
            "{what}; records below and above can be read"
        );
        self.space.events.note_of(&self.name, EventKind::DamageFound, damage.error());
    }

    /// True while the segment is one of the log's, and the log was not cut since `cuts` was read.
    fn has(&self, segment: &Arc<Segment>, cuts: u64) -> bool {
        let listed = self.segments.load().place_of(segment).is_some();
        listed && !segment.is_retired() && self.cuts.load(Ordering::Acquire) == cuts
    }

    fn is_deleting(&self, segment: &Segment) -> bool {
        segment.tail().end_offset <= self.offsets.log_start()
    }
}
