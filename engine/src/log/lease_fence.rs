//! Protects leases from truncations. A lease gives the bytes that it was taken for, or an error.
//!
//! A truncation cuts a file in place, and later appends put other records at the same positions. So:
//!
//! | who reads | what protects it |
//! |---|---|
//! | a copy | The cut is noted here before the file changes, and a reader checks after it has read. |
//! | sendfile, or a host that has a descriptor | These cannot take back what they have read. They are registered here, and a truncation that meets one leaves the file to it and goes on in a copy. |
//! | a socket that has pages of the file queued | They leave the page cache before the cut (`io/send.rs`). |
//! | a lease of a view, or of a log that is closed | Another process may truncate it. The lease compares the header of a batch after each read ([`LastBatch`]). |
//!
//! Until its segment is cut or its log is closed, a check takes no lock and makes no system call.

#![forbid(unsafe_code)]

use super::{CutPoint, LogShared};
use crate::error::{Error, Result};
use crate::format::HEADER_BYTES;
use crate::io::FileRef;
use crate::memory;
use crate::offset::Offset;
use crate::planted::{Bug, planted};
use crate::segment::{Headers, Segment, SegmentLease};
use crate::sync::Mutex;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Weak};

/// Shared by a log and all its leases, which may outlive it.
#[derive(Default)]
pub(crate) struct LeaseFence {
    /// This process does not write the log, or not any more: its truncations are not noted here.
    has_external_writer: AtomicBool,
    state: Mutex<FenceState>,
}

#[derive(Default)]
struct FenceState {
    cut: Vec<CutSegment>,
    /// How many read a file by its descriptor, by the number of the segment and the end of their range.
    readers: BTreeMap<(u64, u32), usize>,
    /// Of the segments that had leases when the log was closed, by their numbers. `None` if it could not be read.
    at_close: BTreeMap<u64, Option<LastBatch>>,
}

/// A segment that was cut. Another one with the same base offset has its place and its file, and leases keep this one.
struct CutSegment {
    segment: Weak<Segment>,
    number: u64,
    /// No truncation has taken any of the bytes below.
    kept_bytes: u32,
    /// The offset at which these end.
    kept_end: i64,
}

impl std::fmt::Debug for LeaseFence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LeaseFence")
            .field("has_external_writer", &self.has_external_writer)
            .finish_non_exhaustive()
    }
}

impl LeaseFence {
    pub(super) fn has_external_writer(&self) -> bool {
        self.has_external_writer.load(Ordering::SeqCst)
    }

    /// From now on each fetch gives its ranges their [`LastBatch`].
    pub(super) fn set_external_writer(&self) {
        self.has_external_writer.store(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
    }

    /// Fails if a truncation of this process has taken bytes of the segment below `end`, or is about to.
    #[inline]
    pub(super) fn check_cut(&self, lease: &SegmentLease, end: u32) -> Result<()> {
        // The bytes were read before.
        fence(Ordering::Acquire);
        if !lease.is_cut() || planted(Bug::LeaseIgnoresCut) {
            return Ok(());
        }
        let (segment, state) = (lease.segment(), self.state.lock());
        match state.cut.iter().find(|cut| cut.number == segment.number()) {
            Some(cut) if cut.kept_bytes < end => Err(truncated(segment, cut.kept_end)),
            _ => Ok(()),
        }
    }

    /// Fails if the segment was truncated after its log had been closed.
    pub(super) fn check_since_close(&self, segment: &Segment, file: &FileRef) -> Result<()> {
        let known = self.state.lock().at_close.get(&segment.number()).cloned();
        match known {
            Some(Some(last)) => last.check(segment, file),
            Some(None) => {
                Err(Error::Closed { what: format!("the log of {}", segment.path().display()) })
            }
            // It was deleted before, and nobody cuts its file any more.
            None => Ok(()),
        }
    }

    /// Somebody is going to read up to `end` by a descriptor, and checks the range first.
    pub(super) fn add_reader(&self, segment: &Segment, end: u32) {
        *self.state.lock().readers.entry((segment.number(), end)).or_default() += 1;
    }

    pub(super) fn remove_reader(&self, segment: &Segment, end: u32) {
        let (key, mut state) = ((segment.number(), end), self.state.lock());
        match state.readers.get_mut(&key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(state.readers.remove(&key)),
        }
    }

    /// Notes a cut before the file changes. Gives what it takes from this segment and from those that had its file before.
    pub(super) fn begin_cut(&self, segment: &Arc<Segment>, cut: &CutPoint) -> TruncatedRanges {
        let mut state = self.state.lock();
        state.cut.retain(|cut| cut.segment.strong_count() > 0);
        state.cut.push(CutSegment {
            segment: Arc::downgrade(segment),
            number: segment.number(),
            kept_bytes: u32::MAX,
            kept_end: i64::MAX,
        });
        let mut taken = TruncatedRanges { from: cut.position, ends: Vec::new() };
        for one in state.cut.iter_mut().filter(|one| one.of_file(segment).is_some()) {
            let is_forgotten = planted(Bug::SecondCutUnnoticed) && one.number != segment.number();
            if cut.position < one.kept_bytes && !is_forgotten {
                taken.ends.push((one.number, one.kept_bytes));
                (one.kept_bytes, one.kept_end) = (cut.position, cut.offset);
            }
        }
        drop(state);
        segment.begin_cut();
        // A reader that registers after the next check of the readers sees the truncation.
        fence(Ordering::SeqCst);
        taken
    }

    /// True if somebody may still read these bytes by a descriptor.
    pub(super) fn has_readers(&self, taken: &TruncatedRanges) -> bool {
        let state = self.state.lock();
        taken.ends.iter().any(|(number, end)| {
            state.readers.range((*number, taken.from + 1)..=(*number, *end)).next().is_some()
        })
    }

    /// The segments that had the file of this one before truncations, with the bytes that are left of each.
    pub(super) fn before(&self, segment: &Segment) -> Vec<(Arc<Segment>, u32)> {
        let state = self.state.lock();
        state.cut.iter().filter_map(|cut| Some((cut.of_file(segment)?, cut.kept_bytes))).collect()
    }

    /// Leases on segments that were cut, and whose files the log still has.
    fn on_cut_segments(&self) -> usize {
        let state = self.state.lock();
        let segments = state.cut.iter().filter_map(|cut| cut.segment.upgrade());
        segments.filter(|segment| !segment.is_retired()).map(|segment| segment.leases()).sum()
    }

    /// Bytes of memory, with itself.
    pub(super) fn memory_bytes(&self) -> u64 {
        let state = self.state.lock();
        memory::arc::<LeaseFence>()
            + memory::array::<CutSegment>(state.cut.capacity())
            + memory::btree::<(u64, u32), usize>(state.readers.len())
    }
}

impl CutSegment {
    /// The segment, if somebody holds it and `listed` has taken its place.
    fn of_file(&self, listed: &Segment) -> Option<Arc<Segment>> {
        let segment = self.segment.upgrade()?;
        (segment.base_offset() == listed.base_offset() && !segment.is_retired()).then_some(segment)
    }
}

/// The bytes that a cut takes away: from one position on, up to another in each segment, by its number.
pub(super) struct TruncatedRanges {
    from: u32,
    ends: Vec<(u64, u32)>,
}

/// The header of the last batch of a stretch. A truncation that takes any of the stretch takes this batch.
///
/// A batch that comes to the same position later, with the same offset, leader epoch, timestamps and CRC, counts as the same
/// history. Replicas of Kafka and Raft conclude the same from offset and epoch alone.
#[derive(Clone, Debug)]
pub(super) struct LastBatch {
    position: u64,
    base_offset: i64,
    header: [u8; HEADER_BYTES],
}

impl LastBatch {
    /// Fails if the file does not have this header any more.
    pub(super) fn check(&self, segment: &Segment, file: &FileRef) -> Result<()> {
        let mut header = [0; HEADER_BYTES];
        match file.read_exact_at(&mut header, self.position) {
            Ok(()) if header == self.header => Ok(()),
            Err(e) if e.kind() != ErrorKind::UnexpectedEof => {
                Err(Error::io("read", segment.path(), e))
            }
            _ => Err(truncated(segment, self.base_offset)),
        }
    }
}

/// The error of a lease that has lost the records from `offset` on.
#[cold]
fn truncated(segment: &Segment, offset: i64) -> Error {
    let folder = segment.path().parent().and_then(|dir| dir.file_name()).unwrap_or_default();
    let partition = folder.to_string_lossy().into_owned();
    Error::Truncated { partition, offset: Offset(offset), log_end: Offset(offset) }
}

impl LogShared {
    /// Leases that keep its files, also those from before a truncation.
    pub(crate) fn leases(&self) -> usize {
        let segments = self.segments.load();
        let listed = segments.iter().filter(|segment| !segment.is_cut());
        listed.map(|segment| segment.leases()).sum::<usize>() + self.lease_fence.on_cut_segments()
    }

    /// The batch that ends at `end`. Behind damage the last bytes before `end` stand for its header.
    pub(super) fn last_batch(
        &self,
        segment: &Arc<Segment>,
        file: &FileRef,
        end: u32,
    ) -> Result<LastBatch> {
        // A process that truncates the file cannot stop mapped reads here, and a mapped page that is gone raises SIGBUS.
        segment.stop_mmap_reads();
        let entry = self.index(segment)?.entry_for_position(end.saturating_sub(1));
        let mut position = entry.map_or(0, |entry| u64::from(entry.position));
        let (mut headers, mut base_offset) =
            (Headers::new(file, end.into()), segment.base_offset());
        loop {
            match segment.header(&mut headers, position) {
                Ok(header) => {
                    base_offset = header.base_offset;
                    let next = position + header.total_bytes() as u64;
                    if next >= end.into() {
                        break;
                    }
                    position = next;
                }
                Err(Error::Damaged { .. }) => {
                    position = u64::from(end).saturating_sub(HEADER_BYTES as u64);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        let mut header = [0; HEADER_BYTES];
        let read = file.read_exact_at(&mut header, position);
        read.map_err(|e| Error::io("read", segment.path(), e))?;
        Ok(LastBatch { position, base_offset, header })
    }

    /// Gives each lease the batch header by which it detects a truncation. The log is being closed, and its next writer will not know these
    /// leases.
    pub(super) fn leave_leases(&self) {
        self.lease_fence.set_external_writer();
        for listed in self.segments.load().iter() {
            let mut segments = self.lease_fence.before(listed);
            if !listed.is_cut() {
                segments.push((Arc::clone(listed), listed.tail().bytes));
            }
            for (segment, end) in segments.iter().filter(|(one, end)| one.leases() > 0 && *end > 0)
            {
                let file = listed.file(&self.open_files);
                let last = file.and_then(|file| self.last_batch(listed, &file, *end));
                if let Err(error) = &last {
                    segment.stop_mmap_reads();
                    tracing::warn!(partition = %self.name, %error, "cannot read the last batch at the close; the leases of the segment become invalid");
                }
                self.lease_fence.state.lock().at_close.insert(segment.number(), last.ok());
            }
        }
    }
}
