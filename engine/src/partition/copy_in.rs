//! Appends from a descriptor: all batches in a part of a file, a socket or a pipe are appended, or none of them is.
//!
//! ```text
//! socket, pipe ─▶ a file of ours ─┐
//! regular file ───────────────────┴▶ every batch checked ─▶ shard: offsets, room at the tail
//!   ─▶ read again, written behind the tail ─▶ shard: counted
//! ```
//!
//! The caller's thread does all of it but the two messages, through a buffer of 1 MiB. Neither a slow source nor a long check
//! keeps a shard. Other appends to the same partition wait from the first message to the second. A stream is therefore taken
//! to a file of ours first, at its own pace.

#![forbid(unsafe_code)]

use super::check::check_for;
use super::{AppendOptions, Partition, leader};
use crate::error::{Error, Result};
use crate::format::{Batch, BatchFault, BatchHeader, HEADER_BYTES, ValidationRules, stamp_head};
use crate::io::{BorrowedFile, Disk, File, FileRef, OpenMode, receive};
use crate::log::{
    AppendOrigin, CopyAdmission, CopyRequest, Gate, Incoming, LogShared, Reservation, Written,
};
use crate::planted::{Bug, planted};
use crate::segment::{is_reserve, names};
use crate::shard::{AppendInfo, Durability};
use bytes::Bytes;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

/// Bytes that are read at a time, and written at a time: whoever must have the tail waits for one such write.
const STEP_BYTES: usize = 1 << 20;

/// Behind the number of a file that a stream is taken to. Every open removes files that end so, Kafka's too.
const RECEIVED: &str = ".received.deleted";

/// Times a copy begins anew because a failed sync gave the segment another file meanwhile.
const TRIES: u32 = 4;

/// Between two looks whether another copy has left the tail, or syncs have caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Looks at syncs that are behind before a copy goes on all the same: a disk that does not sync fails it.
const SYNC_LAG_POLLS_MAX: u32 = 5_000;

/// Where batches come from: a descriptor of the host's, and how many bytes to take.
#[derive(Clone, Copy, Debug)]
pub struct FdSource<'fd> {
    fd: BorrowedFd<'fd>,
    /// `None`: a stream.
    position: Option<u64>,
    length: u64,
}

impl<'fd> FdSource<'fd> {
    /// `length` bytes of a regular file from `position` on; the descriptor's own position stays. The file
    /// must not change meanwhile: if it does, nothing is appended, or what was there when it was copied. Zeros behind the
    /// last batch are left out: a log that is written to reserves space so.
    #[must_use]
    pub fn file(fd: BorrowedFd<'fd>, position: u64, length: u64) -> FdSource<'fd> {
        FdSource { fd, position: Some(position), length }
    }

    /// The next `length` bytes of a socket or pipe, or of a file from its descriptor's position. They are
    /// waited for, also if the descriptor is non-blocking. No byte behind them is taken; after an error
    /// the stream may be anywhere among them.
    #[must_use]
    pub fn stream(fd: BorrowedFd<'fd>, length: u64) -> FdSource<'fd> {
        FdSource { fd, position: None, length }
    }
}

/// The part of a file that has the batches.
#[derive(Clone, Copy)]
struct SourceRange<'a> {
    file: &'a dyn File,
    position: u64,
    /// What there should be.
    wanted: u64,
    /// What there is.
    length: u64,
}

impl SourceRange<'_> {
    /// True if nothing but space that a log has reserved comes from `at` on: the end of a segment that is written to, or was
    /// when its process died.
    fn has_only_reserve(&self, at: u64) -> Result<bool> {
        let (from, to) = (self.position + at, self.position + self.wanted);
        let is_whole = self.length == self.wanted;
        Ok(is_whole && is_reserve(self.file, from, to).map_err(read_error)?)
    }
}

/// A file of ours that a stream was taken to; removed when it is dropped.
struct SpoolFile<'a> {
    disk: &'a dyn Disk,
    path: PathBuf,
    file: FileRef,
}

impl Drop for SpoolFile<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.disk.remove_file(&self.path) {
            // The next open of the partition removes it.
            tracing::debug!(file = %self.path.display(), %error, "cannot remove a spool file");
        }
    }
}

/// Takes a copy back that is not finished, whatever the reason.
struct Unfinished<'a> {
    partition: &'a Partition,
    /// `None` when the log has taken it, or has taken it back itself.
    gate: Option<Arc<Gate>>,
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        let Some(gate) = self.gate.take() else { return };
        let _ = self.partition.on_log(move |log| {
            log.abandon_copy_in(&gate);
            Ok(())
        });
    }
}

impl Partition {
    /// Appends batches as the leader, as [`Partition::append`] does, from a descriptor: all of them or none. Blocks until the
    /// receipt is there; with [`Durability::Durable`] until they are on disk.
    ///
    /// The bytes pass through a buffer of 1 MiB. At most `segment_bytes` can be appended at a time, as in any append. Appends
    /// of others to this partition wait while the batches are written; other partitions do not.
    ///
    /// # Errors
    /// [`Error::InvalidBatch`]: `position` counts the bytes before the first bad batch, all of which are good;
    /// a source that ends early is [`BatchFault::Truncated`], one that changes while it is copied
    /// [`BatchFault::Changed`] or another fault. [`Error::Io`] if the source cannot be read, and those of
    /// [`Partition::append`]. Nothing was appended then, but for [`Error::PartitionFailed`] of a durable
    /// one, which tells up to where the log is on disk. [`Error::Busy`] if the log was truncated meanwhile.
    pub fn append_from(&self, source: FdSource<'_>, options: AppendOptions) -> Result<AppendInfo> {
        self.copy_in(source, leader(options), options.durability)
    }

    /// Appends batches that a leader elsewhere has given offsets and epochs, as
    /// [`Partition::append_as_follower`] does, from a descriptor; see [`Partition::append_from`].
    ///
    /// # Errors
    /// [`Error::OffsetMismatch`], and those of [`Partition::append_from`].
    pub fn append_as_follower_from(
        &self,
        source: FdSource<'_>,
        durability: Durability,
    ) -> Result<AppendInfo> {
        self.copy_in(source, AppendOrigin::Follower, durability)
    }

    fn copy_in(
        &self,
        source: FdSource<'_>,
        origin: AppendOrigin,
        durability: Durability,
    ) -> Result<AppendInfo> {
        let log = self.log()?;
        let segment_bytes = log.config.load().segment_bytes;
        if source.length == 0 {
            return Err(self.invalid(0, BatchFault::Empty));
        }
        if source.length > u64::from(segment_bytes) {
            let bytes = usize::try_from(source.length).unwrap_or(usize::MAX);
            return Err(self.too_large(bytes, segment_bytes as usize));
        }
        let fd = BorrowedFile(source.fd);
        let Some(position) = source.position else {
            let received = self.receive(&log, &source)?;
            let length = received.file.len().map_err(|e| Error::io("stat", &received.path, e))?;
            let file = received.file.as_ref();
            let given = SourceRange { file, position: 0, wanted: source.length, length };
            return self.copy_given(&log, given, origin, durability);
        };
        if !fd.is_regular().map_err(read_error)? {
            let reason = "only a regular file has positions; take it as a stream".into();
            return Err(Error::Config { key: "source", reason });
        }
        let length = fd.len().map_err(read_error)?.saturating_sub(position).min(source.length);
        let given = SourceRange { file: &fd, position, wanted: source.length, length };
        self.copy_given(&log, given, origin, durability)
    }

    /// Takes a stream to a file beside the segments.
    fn receive<'l>(&self, log: &'l LogShared, source: &FdSource<'_>) -> Result<SpoolFile<'l>> {
        static NUMBER: AtomicI64 = AtomicI64::new(0);
        if !log.space.admits(source.length.saturating_mul(2)) {
            return Err(log.space.error());
        }
        let disk = log.open_files.disk().as_ref();
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let path = names::path(&log.dir, number, RECEIVED);
        let file = disk
            .open(&path, OpenMode::CreateOrTruncate)
            .map_err(|e| Error::io("create", &path, e))?;
        let received = SpoolFile { disk, path, file };
        let got = receive(received.file.as_ref(), source.fd, source.length);
        got.map_err(|e| Error::io("receive into", &received.path, e))?;
        Ok(received)
    }

    fn copy_given(
        &self,
        log: &LogShared,
        given: SourceRange<'_>,
        origin: AppendOrigin,
        durability: Durability,
    ) -> Result<AppendInfo> {
        let mut window = Window { given, buffer: Vec::new(), start: 0 };
        let orders = self.survey(&mut window, origin)?.in_segments();
        let (mut at, mut all) = (0, None::<Written>);
        for order in orders {
            let bytes = u64::from(order.bytes);
            let written = self.copy_order(log, &mut window, at, order)?;
            at += bytes;
            let base_offset = all.map_or(written.base_offset, |all| all.base_offset);
            all = Some(Written { base_offset, ..written });
        }
        if durability == Durability::Durable {
            self.flush()?;
        }
        Ok(AppendInfo::new(all.unwrap_or_default(), durability))
    }

    /// Checks each batch as any append is checked, and collects what the log must know before it gives room.
    fn survey(&self, window: &mut Window<'_>, origin: AppendOrigin) -> Result<CopyRequest> {
        let log = self.log()?;
        let config = log.config.load();
        let (asked, batch_bytes_max) = (self.asked_of(&config), config.batch_bytes_max as usize);
        let (mut batches, mut at) = (Vec::new(), 0);
        while at < window.given.wanted {
            let header = BatchHeader::read(window.bytes(at, HEADER_BYTES)?);
            let total = header.as_ref().map_or(0, BatchHeader::total_bytes);
            if total > batch_bytes_max && origin != AppendOrigin::Follower {
                return Err(self.too_large(total, batch_bytes_max));
            }
            let have = window.left(at);
            let checked = match header {
                Ok(_) if total > have => Err(BatchFault::Truncated { needed: total, have }),
                Ok(_) => check_one(window.bytes(at, total)?, origin, &asked),
                Err(fault) => Err(fault),
            };
            match checked {
                Ok(incoming) => {
                    batches.push(incoming);
                    at += total as u64;
                }
                Err(_) if at > 0 && window.given.has_only_reserve(at)? => break,
                Err(fault) => return Err(self.invalid_at(at, fault)),
            }
        }
        let bytes = u32::try_from(at).expect("a segment is under 2 GiB");
        Ok(CopyRequest { batches, bytes, origin })
    }

    /// Copies batches that one segment takes, from `at` of the source on.
    fn copy_order(
        &self,
        log: &LogShared,
        window: &mut Window<'_>,
        at: u64,
        order: CopyRequest,
    ) -> Result<Written> {
        let order = Arc::new(order);
        for _ in 0..TRIES {
            let room = match self.begin(&order)? {
                CopyAdmission::Duplicate(written) => return Ok(written),
                CopyAdmission::Room(room) => room,
            };
            let gate = Some(Arc::clone(&room.gate));
            let mut unfinished = Unfinished { partition: self, gate };
            self.fill(window, at, &order, &room).inspect_err(|error| {
                if matches!(error, Error::NoSpace { .. }) {
                    log.space.ran_out();
                }
            })?;
            unfinished.gate = None;
            let gate = Arc::clone(&room.gate);
            if self.on_log(move |log| log.finish_copy_in(&gate))? {
                return Ok(room.written);
            }
        }
        Err(self.busy())
    }

    /// Has the log give room; waits while it has another copy, or its shard too much unsynced.
    fn begin(&self, order: &Arc<CopyRequest>) -> Result<CopyAdmission> {
        let mut looks = 0;
        loop {
            if self.inner.shard.is_behind() && looks < SYNC_LAG_POLLS_MAX {
                looks += 1;
            } else {
                let order = Arc::clone(order);
                match self
                    .on_log(move |log| Ok((log.is_copying_in(), log.begin_copy_in(&order))))?
                {
                    (true, Err(Error::Busy { .. })) => {}
                    (_, begun) => return begun,
                }
            }
            if !self.inner.shard.drive(POLL_INTERVAL) {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
    }

    /// Writes the batches to the room, with the headers that the log has given them. A crash leaves a beginning of them, and
    /// every one is whole or torn, as after any append.
    fn fill(
        &self,
        window: &mut Window<'_>,
        from: u64,
        order: &CopyRequest,
        room: &Reservation,
    ) -> Result<()> {
        let source_of = |position: u32| from + u64::from(position - room.position);
        let (mut headers, mut incoming) = (&room.batches[..], &order.batches[..]);
        while let Some((_, start)) = headers.first() {
            let start = u64::from(*start);
            let within = |batch: &(BatchHeader, u32)| end_of(batch) - start <= STEP_BYTES as u64;
            let count = headers.partition_point(within).max(1);
            let (step, behind) = headers.split_at(count);
            let end = step.last().map_or(start, end_of);
            let length = usize::try_from(end - start).unwrap_or(usize::MAX);
            let first = step.first().map_or(0, |(_, position)| source_of(*position));
            let bytes = window.take(first, length)?;
            let mut rest = &mut bytes[..];
            for ((header, position), known) in step.iter().zip(incoming) {
                let (batch, others) = rest.split_at_mut(header.total_bytes().min(rest.len()));
                if !is_unchanged(batch, known) {
                    return Err(self.invalid_at(source_of(*position), BatchFault::Changed));
                }
                put_right(batch, header, known);
                rest = others;
            }
            match room.gate.pass(|| room.file.write_all_at(bytes, start)) {
                Some(written) => written.map_err(|e| Error::io("write", &room.path, e))?,
                None => {
                    self.check_open()?;
                    return Err(self.busy());
                }
            }
            headers = behind;
            incoming = incoming.get(count..).unwrap_or_default();
        }
        Ok(())
    }

    fn invalid_at(&self, position: u64, fault: BatchFault) -> Error {
        self.invalid(usize::try_from(position).unwrap_or(usize::MAX), fault)
    }
}

fn end_of((header, position): &(BatchHeader, u32)) -> u64 {
    u64::from(*position) + header.total_bytes() as u64
}

fn read_error(error: io::Error) -> Error {
    Error::io("read", "the source", error)
}

/// Reads parts of a source, and keeps the last one.
struct Window<'a> {
    given: SourceRange<'a>,
    buffer: Vec<u8>,
    /// The buffer begins at this byte of the source.
    start: u64,
}

impl Window<'_> {
    /// Bytes that the source has from `at` on.
    fn left(&self, at: u64) -> usize {
        usize::try_from(self.given.length.saturating_sub(at)).unwrap_or(usize::MAX)
    }

    /// `length` bytes from `at` on; fewer at the end of the source.
    fn bytes(&mut self, at: u64, length: usize) -> Result<&mut [u8]> {
        let length = length.min(self.left(at));
        let is_held =
            at >= self.start && at + length as u64 <= self.start + self.buffer.len() as u64;
        if !is_held {
            self.buffer.resize(length.max(STEP_BYTES).min(self.left(at)), 0);
            self.start = at;
            let position = self.given.position + at;
            let read = self.given.file.read_up_to(&mut self.buffer, position);
            // A file that was cut meanwhile has fewer.
            self.buffer.truncate(read.map_err(read_error)?);
        }
        let from = usize::try_from(at - self.start).unwrap_or(usize::MAX);
        let end = from.saturating_add(length).min(self.buffer.len());
        Ok(self.buffer.get_mut(from..end).unwrap_or_default())
    }

    /// As [`Window::bytes`], for a caller who changes them: the next call reads them again.
    fn take(&mut self, at: u64, length: usize) -> Result<&mut [u8]> {
        self.bytes(at, length)?;
        let from = usize::try_from(at - self.start).unwrap_or(usize::MAX);
        self.start = u64::MAX;
        let end = from.saturating_add(length).min(self.buffer.len());
        Ok(self.buffer.get_mut(from..end).unwrap_or_default())
    }
}

/// Checks a batch as any append does.
fn check_one(
    bytes: &[u8],
    origin: AppendOrigin,
    asked: &ValidationRules,
) -> std::result::Result<Incoming, BatchFault> {
    let batch = match planted(Bug::CopyInUnchecked) {
        true => Batch::trusted(bytes)?,
        false => Batch::check(bytes)?,
    };
    let correction = check_for(&batch, origin, asked)?;
    let is_control = batch.header().attributes.is_control();
    let control = is_control.then(|| Bytes::copy_from_slice(batch.bytes()));
    Ok(Incoming { header: *batch.header(), correction, control })
}

/// True if the batch is the one that was checked. The CRC is in the header, and holds for the rest.
fn is_unchanged(bytes: &[u8], known: &Incoming) -> bool {
    let batch = Batch::check(bytes);
    planted(Bug::CopyInUnchecked) || batch.is_ok_and(|batch| *batch.header() == known.header)
}

/// Gives a batch the header that the log has made for it.
fn put_right(batch: &mut [u8], header: &BatchHeader, known: &Incoming) {
    if let Some(correction) = &known.correction {
        correction.put_into(batch);
    }
    if let Some(head) = batch.first_chunk_mut()
        && !planted(Bug::CopyInUnstamped)
    {
        *head = stamp_head(header);
    }
}

#[cfg(all(test, not(loom)))]
mod tests;
