//! A lease: byte ranges of segment files that hold whole batches, kept from deletion until dropped.
//!
//! The host sends them by sendfile or splice, or copies them; the bytes are Kafka's wire format as
//! they are. While a lease lives its files are not unlinked, whatever retention does. What a
//! truncation does to it is in `lease_fence.rs`.

#![forbid(unsafe_code)]

use super::contents::Contents;
use super::lease_fence::{LastBatch, LeaseFence};
use crate::error::{Error, Result};
use crate::format::Batches;
use crate::io::{self, FileRef};
use crate::offset::{FilePosition, Offset};
use crate::producers::AbortedTransaction;
use crate::segment::SegmentLease;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// What [`Lease::read_ahead`] reads at a time.
const PIECE_BYTES: usize = 64 << 10;
const PAGE_BYTES: u64 = 4096;

/// One stretch of one segment file.
#[derive(Debug)]
pub struct LeaseRange {
    pub(crate) segment: SegmentLease,
    pub(crate) file: FileRef,
    pub(crate) position: u32,
    pub(crate) length: u32,
    pub(super) log: Arc<LeaseFence>,
    /// If this process did not write the log when the range was taken.
    pub(super) last_batch: Option<Arc<LastBatch>>,
    /// The host has its descriptor, and counts as a reader until the range is dropped.
    pub(super) is_lent: AtomicBool,
}

impl Clone for LeaseRange {
    fn clone(&self) -> LeaseRange {
        LeaseRange {
            segment: self.segment.clone(),
            file: Arc::clone(&self.file),
            position: self.position,
            length: self.length,
            log: Arc::clone(&self.log),
            last_batch: self.last_batch.clone(),
            is_lent: AtomicBool::new(false),
        }
    }
}

impl Drop for LeaseRange {
    fn drop(&mut self) {
        if *self.is_lent.get_mut() {
            self.log.remove_reader(self.segment.segment(), self.end());
        }
    }
}

impl LeaseRange {
    /// The file's descriptor, valid while the lease lives. `None` if a view has the bytes in memory, after a
    /// crash that left them in journals only, or if a truncation has cut the range: [`Lease::copy`] then gives the bytes or the
    /// error.
    ///
    /// A later truncation does not change what this descriptor reads in the range: the log goes on in a copy of the segment. That
    /// takes as long as to write the segment, so drop the lease when it is sent. There is no copy if the disk has no room for it,
    /// if the lease is of a view, or if its engine was closed: [`LeaseRange::check`] after a read covers these cases.
    #[must_use]
    pub fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.lend().ok()?;
        self.file.fd()
    }

    /// Has truncations leave its bytes alone from now on.
    pub(crate) fn lend(&self) -> Result<()> {
        if !self.is_lent.load(Ordering::Acquire) {
            self.log.add_reader(self.segment.segment(), self.end());
            if self.is_lent.swap(true, Ordering::AcqRel) {
                // Another thread was first.
                self.log.remove_reader(self.segment.segment(), self.end());
            }
        }
        self.check()
    }

    /// Checks that no truncation has cut the range. If none has, all that was read from it before this call is right. The calls
    /// of [`Lease`] check by themselves; this one is for hosts that read by [`LeaseRange::fd`].
    ///
    /// # Errors
    /// [`Error::Truncated`], [`Error::Io`] or [`Error::Closed`], as [`Lease`] describes them.
    #[inline]
    pub fn check(&self) -> Result<()> {
        let segment = self.segment.segment();
        self.log.check_cut(&self.segment, self.end())?;
        match &self.last_batch {
            Some(last) => last.check(segment, &self.file),
            None if self.log.has_external_writer() => {
                self.log.check_since_close(segment, &self.file)
            }
            None => Ok(()),
        }
    }

    /// The position behind its last byte.
    pub(super) fn end(&self) -> u32 {
        self.position + self.length
    }

    /// Fills `buf` from a position in the file. The check comes last: a truncation may begin at any moment.
    fn read_at(&self, buf: &mut [u8], position: u64) -> Result<()> {
        let read = self.file.read_exact_at(buf, position);
        self.check()?;
        read.map_err(|e| self.error("read", e))
    }

    /// Copies a small range of a mapped segment, to memory that need not be cleared first. The caller checks the range afterwards.
    fn copy_mapped(&self) -> Option<Vec<u8>> {
        let (length, mut bytes) = (self.length as usize, Vec::new());
        let is_mapped = length <= PIECE_BYTES && self.file.has_cheap_reads();
        let mut copy = |mapped: &[u8]| bytes = mapped.to_vec();
        (is_mapped && self.file.look(self.position.into(), length, &mut copy)).then_some(bytes)
    }

    /// The segment file, for messages; it may have been renamed since.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.segment.segment().path()
    }

    /// Stands for the file: ranges with the same number are of the same one, those of any other file of this process
    /// have another, also when descriptors are used again.
    #[must_use]
    pub fn file_number(&self) -> u64 {
        self.segment.segment().number()
    }

    /// `length` of its bytes, from byte `from` on.
    pub(crate) fn read(&self, from: u32, length: u32) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length as usize];
        self.read_at(&mut bytes, (self.position + from).into())?;
        Ok(bytes)
    }

    /// First byte.
    #[must_use]
    pub fn position(&self) -> FilePosition {
        FilePosition(self.position)
    }

    /// Bytes.
    #[must_use]
    pub fn length(&self) -> u32 {
        self.length
    }
}

/// What a fetch gives: ranges, and the offsets of the partition when it was made.
///
/// A lease gives the bytes that it was taken for, or an error. Retention, compaction, a reset and the deletion of its topic
/// leave them readable. If [`crate::Partition::truncate`] cuts one of its ranges, every call that reads this range gives
/// [`Error::Truncated`], also if it began before: fetch again. Ranges below the cut stay readable.
///
/// The lease of a view, and one whose engine was closed, cannot know what the writer does. After each read it compares the
/// header of one batch with the one that it saw: the last batch of the range, or after a close the last one of the segment. If
/// that batch is gone, the error has its offset, and the log may have been cut further down. A truncation goes unnoticed
/// only if a batch with the same offset, leader epoch, timestamps and CRC has come to the same position. If the close could not read
/// this header, the lease gives [`Error::Closed`].
#[derive(Clone, Debug)]
pub struct Lease {
    pub(crate) ranges: Vec<LeaseRange>,
    /// The offset asked for: the first batch may begin below it.
    pub(crate) from: i64,
    pub(crate) next_offset: i64,
    pub(crate) log_start: i64,
    pub(crate) high_watermark: i64,
    pub(crate) last_stable: i64,
    pub(crate) log_end: i64,
    pub(crate) aborted: Vec<AbortedTransaction>,
    /// Its bytes, if somebody has asked for them. Clones that are made later share them.
    pub(super) contents: OnceLock<Arc<Contents>>,
}

impl Lease {
    /// The ranges, in offset order. Empty when there is nothing to read yet.
    #[must_use]
    pub fn ranges(&self) -> &[LeaseRange] {
        &self.ranges
    }

    /// Bytes in all ranges.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.ranges.iter().map(|r| u64::from(r.length)).sum()
    }

    /// True when there is nothing to read yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The offset to fetch from next.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        Offset(self.next_offset)
    }

    /// First offset of the partition.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        Offset(self.log_start)
    }

    /// High watermark of the partition.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark)
    }

    /// Last stable offset of the partition.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        Offset(self.last_stable)
    }

    /// For a fetch that reads committed transactions only: the aborted ones with records under the
    /// lease, in the order of their markers. A consumer leaves out the records of `producer_id` from
    /// `first_offset` to its next marker.
    #[must_use]
    pub fn aborted_transactions(&self) -> &[AbortedTransaction] {
        &self.aborted
    }

    /// Log end offset of the partition.
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        Offset(self.log_end)
    }

    /// True when a segment under the lease was deleted meanwhile; its bytes can still be read.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        self.ranges.iter().any(|r| r.segment.is_retired())
    }

    /// Sends bytes of the lease, from byte `from` on, by sendfile(2). Returns how many went out:
    /// all of them on a blocking socket, perhaps fewer on a non-blocking one; 0 when it would block.
    ///
    /// A peer that has closed raises SIGPIPE in a process that does not ignore it (Rust programs do;
    /// C hosts set `SIG_IGN` themselves).
    ///
    /// The socket holds pages of the file until the peer has them. A truncation leaves these pages as they are on file systems
    /// with direct I/O, such as ext4 and XFS. On others, such as tmpfs, the peer may get other bytes for what lies behind the
    /// cut: use [`Lease::copy`] there if the log can be truncated. A truncation that meets a send which is blocked in the bytes that it
    /// cuts goes on in a copy of the segment, as for [`LeaseRange::fd`]. The lease of a view or of a closed engine is sent
    /// through a buffer, which is checked before it goes out.
    ///
    /// # Errors
    /// [`Error::Truncated`]; [`Error::Io`] with what the system said. Nothing is known then of how much the peer got: close the
    /// connection.
    pub fn send(&self, to: impl AsFd, from: u64) -> Result<u64> {
        self.send_part(to, from, u64::MAX)
    }

    /// As [`Lease::send`], at most `length_max` bytes. Small parts cost least with the length of [`Lease::part_length`].
    ///
    /// # Errors
    /// As [`Lease::send`].
    pub fn send_part(&self, to: impl AsFd, from: u64, length_max: u64) -> Result<u64> {
        self.each_part(from, length_max, |range, position, length| {
            range.send(to.as_fd(), position, length)
        })
    }

    /// The best length for a part that begins at byte `from` of the lease and has at most `length_max` bytes. The part ends where a page of the
    /// file ends, so the next one begins with a page. The kernel sends 16 pages in one step, and 64 KiB from the middle of a page take two steps.
    #[must_use]
    pub fn part_length(&self, mut from: u64, length_max: u64) -> u64 {
        for range in &self.ranges {
            if let Some(behind) = from.checked_sub(range.length.into()) {
                from = behind;
            } else if length_max >= PAGE_BYTES && length_max < u64::from(range.length) - from {
                return length_max - (u64::from(range.position) + from + length_max) % PAGE_BYTES;
            } else {
                break;
            }
        }
        length_max
    }

    /// Copies bytes of the lease, from byte `from` on, into `buf`. Returns how many.
    ///
    /// # Errors
    /// [`Error::Truncated`]; [`Error::Io`] if the file cannot be read. What `buf` has then means nothing.
    pub fn copy(&self, from: u64, buf: &mut [u8]) -> Result<usize> {
        let mut done = 0;
        let wanted = buf.len() as u64;
        self.each_part(from, wanted, |range, position, length| {
            let part = buf.get_mut(done..done + length).unwrap_or_default();
            done += part.len();
            range.read_at(part, position).map(|()| part.len())
        })?;
        Ok(done)
    }

    /// Has the bytes of the lease read into memory as far as they are not there, so that who sends them does not wait for the disk.
    ///
    /// # Errors
    /// As [`Lease::copy`].
    pub fn read_ahead(&self) -> Result<()> {
        let mut piece = Vec::new();
        for range in &self.ranges {
            for from in (0..range.length).step_by(PIECE_BYTES) {
                let (at, length) =
                    (range.position + from, PIECE_BYTES.min((range.length - from) as usize));
                let last = u64::from(at) + length as u64 - 1;
                // The end of a piece is the last that the disk brings, and the first that the memory lets go.
                if range.file.read_cached_at(&mut [0], at.into()).is_ok()
                    && range.file.read_cached_at(&mut [0], last).is_ok()
                {
                    continue;
                }
                piece.resize(length, 0);
                range.read_at(&mut piece, at.into())?;
            }
        }
        Ok(())
    }

    /// All bytes of the lease.
    ///
    /// # Errors
    /// As [`Lease::copy`].
    pub fn to_vec(&self) -> Result<Vec<u8>> {
        if let [range] = self.ranges.as_slice()
            && let Some(bytes) = range.copy_mapped()
        {
            return range.check().map(|()| bytes);
        }
        let mut bytes = vec![0; usize::try_from(self.bytes()).unwrap_or_default()];
        self.copy(0, &mut bytes)?;
        Ok(bytes)
    }

    /// All bytes of the lease in one piece of memory, which is the lease's own and lives as long as it does: for hosts
    /// that parse batches themselves. They are read with the first call. This is quicker than [`Lease::to_vec`], because
    /// leases use the memory of those that were dropped; at most 8 MiB of it are kept for that. A later truncation does not
    /// change them.
    ///
    /// # Errors
    /// As [`Lease::copy`]; the next call tries again.
    pub fn contents(&self) -> Result<&[u8]> {
        if let Some(contents) = self.contents.get() {
            return Ok(contents.bytes());
        }
        // Two threads may both read; what one of them has read is kept.
        let read = Arc::new(Contents::read(self)?);
        Ok(self.contents.get_or_init(|| read).bytes())
    }

    /// Checks every batch under the lease: sizes and CRCs.
    ///
    /// # Errors
    /// [`Error::Damaged`] with file, position and offset of the first one that does not hold; those of [`Lease::copy`].
    pub fn verify(&self) -> Result<()> {
        let mut offset = None;
        for range in &self.ranges {
            let at = u64::from(range.position);
            let bytes = range.read(0, range.length)?;
            for batch in Batches::new(&bytes) {
                match batch {
                    Ok((_, batch)) => offset = Some(batch.header().next_offset()),
                    Err((position, fault)) => {
                        return Err(Error::Damaged {
                            path: range.path().to_owned(),
                            position: at + position as u64,
                            offset: Offset(offset.unwrap_or(range.segment.segment().base_offset())),
                            next_offset: Offset(self.next_offset),
                            fault,
                        });
                    }
                }
            }
        }
        Ok(())
    }

    /// Runs `part` over the ranges from byte `from`, until it does less than it was asked for.
    fn each_part(
        &self,
        mut from: u64,
        length_max: u64,
        mut part: impl FnMut(&LeaseRange, u64, usize) -> Result<usize>,
    ) -> Result<u64> {
        let mut done = 0;
        for range in &self.ranges {
            let length = u64::from(range.length);
            if from >= length {
                from -= length;
                continue;
            }
            let wanted = (length - from).min(length_max - done);
            if wanted == 0 {
                break;
            }
            let want = usize::try_from(wanted).unwrap_or(usize::MAX);
            let sent = part(range, u64::from(range.position) + from, want)?;
            done += sent as u64;
            if (sent as u64) < wanted {
                break;
            }
            from = 0;
        }
        Ok(done)
    }
}

impl LeaseRange {
    /// Sends bytes of the file; none if it would block. Those that a view has in memory only have no descriptor, and are
    /// copied. So are those that another process may cut: it would not wait for the send.
    fn send(&self, to: BorrowedFd<'_>, position: u64, length: usize) -> Result<usize> {
        let sent = match self.file.fd().filter(|_| !self.log.has_external_writer()) {
            Some(fd) => {
                let segment = self.segment.segment();
                self.log.add_reader(segment, self.end());
                let sent = self.check().map(|()| io::send_file(to, fd, position, length));
                self.log.remove_reader(segment, self.end());
                // Without room for a copy a truncation has cut the file all the same.
                self.check()?;
                sent?
            }
            None => io::copy_file(to, position, length, |buf, at| self.read_at(buf, at))?,
        };
        match sent {
            Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => Ok(0),
            sent => sent.map_err(|e| self.error("send", e)),
        }
    }

    fn error(&self, op: &'static str, error: std::io::Error) -> Error {
        Error::io(op, self.path(), error)
    }
}
