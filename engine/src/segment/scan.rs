//! Walks the batches of a `.log` file, checking every byte: recovery, verify and dump are this walk.
//!
//! Three things can stop it short of the end, and they are told apart (docs/FORMAT.md, "Recovery"):
//!
//! - a **torn tail**: a bad batch with nothing valid after it — the end of an interrupted write;
//! - **damage**: a bad batch with a valid one after it that continues the log — bytes that were
//!   whole once and are not any more. It is skipped and reported, never cut;
//! - a fault of the disk itself, which is an error.

#![forbid(unsafe_code)]

use crate::format::{Batch, BatchFault, BatchHeader, HEADER_BYTES};
use crate::io::{File, FileRef};
use crate::planted::{Bug, planted};
use std::cell::Cell;
use std::io;

/// Bytes read at a time, few enough to be in the CPU's cache when they are looked at; grows to the size of
/// a larger batch.
const READ_BYTES: usize = 256 << 10;
/// The same for a walk over headers alone: some of small batches, not much of a large one.
const HEADERS_READ_BYTES: usize = 8 << 10;

/// True if the file has only zeros from `from` up to `to`: space that a writer has reserved.
pub(crate) fn is_reserve(file: &dyn File, from: u64, to: u64) -> io::Result<bool> {
    static ZEROS: [u8; 16 << 10] = [0; 16 << 10];
    let (mut bytes, mut at) = (ZEROS, from);
    while at < to {
        let length = ZEROS.len().min(usize::try_from(to - at).unwrap_or(usize::MAX));
        let part = bytes.get_mut(..length).unwrap_or_default();
        file.read_exact_at(part, at)?;
        if ZEROS.get(..length) != Some(part) {
            return Ok(false);
        }
        at += length as u64;
    }
    Ok(true)
}

/// One step of the walk.
pub(crate) enum Scanned<'a> {
    /// A batch that holds, and where it starts.
    Batch {
        /// Its first byte in the file.
        position: u64,
        /// The checked batch.
        batch: Batch<'a>,
    },
    /// Bytes that are no batch, up to the next one that is.
    Damage {
        /// First damaged byte.
        position: u64,
        /// First byte after it that is a batch again.
        end: u64,
        /// What is wrong at `position`.
        fault: BatchFault,
    },
    /// The rest of the file is no batch.
    TornTail {
        /// First byte of the tail.
        position: u64,
        /// What is wrong there.
        fault: BatchFault,
    },
    /// The file ends after a batch, as it should.
    End,
}

/// A walk over one file, from a batch boundary to a length fixed at the start.
pub(crate) struct Scanner {
    file: FileRef,
    /// Base offset of the segment: no batch in it starts lower.
    base_offset: i64,
    /// Offsets at or above this one may come next.
    next_offset: i64,
    position: u64,
    end: u64,
    /// The walk ends where so many zeros follow, or zeros up to the end.
    zeros: u64,
    /// In a recycled segment: batches up to this timestamp are not its own, and from this offset on the first bad batch is the end.
    recycled: Option<(i64, i64)>,
    /// Bytes of the file from `buffer_position` on.
    buffer: Vec<u8>,
    buffer_position: u64,
}

impl Scanner {
    /// Starts at `position`, where `next_offset` is the lowest offset that may come.
    pub(crate) fn new(
        file: FileRef,
        base_offset: i64,
        position: u64,
        next_offset: i64,
        end: u64,
    ) -> Scanner {
        Scanner {
            file,
            base_offset,
            next_offset,
            position,
            end,
            zeros: 0,
            recycled: None,
            buffer: Vec::new(),
            buffer_position: 0,
        }
    }

    /// Takes zeros up to the end of the file for space that its writer has reserved: the walk ends before them.
    pub(crate) fn up_to_reserve(self) -> Scanner {
        Scanner { zeros: u64::MAX, ..self }
    }

    /// Takes zeros in the place of a header for such space, whatever follows: of a file that is written to.
    pub(crate) fn up_to_zeros(self) -> Scanner {
        Scanner { zeros: HEADER_BYTES as u64, ..self }
    }

    /// For a segment that may be recycled (`recycled.rs`). Then only batches later than `timestamp` count, and the walk ends at the first bad
    /// one from the offset `mark` on.
    pub(crate) fn up_to_recycled(self, timestamp: Option<i64>, mark: i64) -> Scanner {
        Scanner { recycled: timestamp.map(|timestamp| (timestamp, mark)), ..self }
    }

    /// Where the walk is: the byte after the last batch it gave.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Lowest offset that may come next: one past the last batch it gave.
    pub(crate) fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// The next batch, or why there is none.
    pub(crate) fn step(&mut self) -> io::Result<Scanned<'_>> {
        if self.position >= self.end {
            return Ok(Scanned::End);
        }
        let position = self.position;
        let fault = match self.check_at(position, self.next_offset)? {
            Ok((total, next_offset)) => {
                self.position += total as u64;
                self.next_offset = next_offset;
                let bytes = self.buffered(position, total);
                // Checked a moment ago on these very bytes; checking again would double the cost.
                let batch = Batch::trusted(bytes).map_err(io::Error::other)?;
                return Ok(Scanned::Batch { position, batch });
            }
            Err(fault) => fault,
        };
        let reserve_end = position.saturating_add(self.zeros).min(self.end);
        let is_end = match self.recycled {
            Some((_, mark)) => self.next_offset >= mark,
            None => self.zeros > 0 && is_reserve(self.file.as_ref(), position, reserve_end)?,
        };
        if is_end {
            self.end = position;
            return Ok(Scanned::End);
        }
        match self.find_survivor(position + 1)? {
            Some(survivor) => {
                self.position = survivor;
                Ok(Scanned::Damage { position, end: survivor, fault })
            }
            None => {
                self.position = self.end;
                Ok(Scanned::TornTail { position, fault })
            }
        }
    }

    /// Checks the batch at `position`: size, CRC, and an offset of at least `offset_min`.
    /// Gives its size and the offset after it.
    fn check_at(
        &mut self,
        position: u64,
        offset_min: i64,
    ) -> io::Result<Result<(usize, i64), BatchFault>> {
        let have = usize::try_from(self.end - position).unwrap_or(usize::MAX);
        if have < HEADER_BYTES {
            return Ok(Err(BatchFault::Truncated { needed: HEADER_BYTES, have }));
        }
        let header = match BatchHeader::read(self.fill(position, HEADER_BYTES)?) {
            Ok(header) => header,
            Err(fault) => return Ok(Err(fault)),
        };
        let total = header.total_bytes();
        if total > have {
            return Ok(Err(BatchFault::Truncated { needed: total, have }));
        }
        let in_segment = header.base_offset >= self.base_offset
            && header.last_offset() - self.base_offset <= i64::from(i32::MAX);
        let is_old = self.recycled.is_some_and(|(timestamp, _)| header.max_timestamp <= timestamp);
        let in_segment = in_segment && (!is_old || planted(Bug::RecycledTimestampsIgnored));
        if header.base_offset < offset_min || header.last_offset_delta < 0 || !in_segment {
            return Ok(Err(BatchFault::BaseOffset {
                expected: offset_min,
                found: header.base_offset,
            }));
        }
        Ok(Batch::check(self.fill(position, total)?).map(|_| (total, header.next_offset())))
    }

    /// The next position from which a batch continues the log, however far.
    fn find_survivor(&mut self, from: u64) -> io::Result<Option<u64>> {
        let mut position = from;
        while position + HEADER_BYTES as u64 <= self.end {
            let window = READ_BYTES.min(usize::try_from(self.end - position).unwrap_or(READ_BYTES));
            let bytes = self.fill(position, window)?;
            let candidate = bytes
                .windows(HEADER_BYTES)
                .position(|w| BatchHeader::read(w).is_ok_and(|h| h.attributes.is_plausible()));
            let Some(at) = candidate else {
                // The last bytes of the window may start a header that the next one completes.
                position += (window - (HEADER_BYTES - 1)) as u64;
                continue;
            };
            let here = position + at as u64;
            if self.check_at(here, self.next_offset)?.is_ok() {
                return Ok(Some(here));
            }
            position = here + 1;
        }
        Ok(None)
    }

    /// The bytes `[position, position + length)`, read ahead as far as a buffer goes.
    fn fill(&mut self, position: u64, length: usize) -> io::Result<&[u8]> {
        let have_from = position.checked_sub(self.buffer_position);
        let held = have_from.is_some_and(|from| from + length as u64 <= self.buffer.len() as u64);
        if !held {
            let rest = usize::try_from(self.end - position).unwrap_or(usize::MAX);
            self.buffer.resize(length.max(READ_BYTES).min(rest), 0);
            self.buffer_position = position;
            self.file.read_exact_at(&mut self.buffer, position)?;
        }
        Ok(self.buffered(position, length))
    }

    fn buffered(&self, position: u64, length: usize) -> &[u8] {
        let from = usize::try_from(position - self.buffer_position).unwrap_or(usize::MAX);
        self.buffer.get(from..from + length).unwrap_or_default()
    }
}

thread_local! {
    /// What the last [`Headers`] of the thread read into: a fetch that had to make and clear memory for them would take
    /// twice the instructions.
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Reads batch headers, some at a time if the batches are small.
pub(crate) struct Headers<'a> {
    file: &'a FileRef,
    buffer: Vec<u8>,
    /// Bytes of the buffer that were read.
    filled: usize,
    /// Of the buffer's first byte.
    position: u64,
    end: u64,
    /// Fails with `WouldBlock` where it would have to wait for the disk.
    only_cached: bool,
}

impl<'a> Headers<'a> {
    /// Of a file up to `end`.
    pub(crate) fn new(file: &'a FileRef, end: u64) -> Headers<'a> {
        let buffer = BUFFER.try_with(Cell::take).unwrap_or_default();
        Headers { file, buffer, filled: 0, position: 0, end, only_cached: false }
    }

    /// Those in memory. The others fail with `WouldBlock`.
    pub(crate) fn only_cached(mut self, only_cached: bool) -> Headers<'a> {
        self.only_cached = only_cached;
        self
    }

    /// The file that they are in.
    pub(super) fn file(&self) -> &'a FileRef {
        self.file
    }

    /// Where they end.
    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    /// The header at `at`; `None` if there is none.
    pub(crate) fn at(&mut self, at: u64) -> io::Result<Option<BatchHeader>> {
        if self.end - at < HEADER_BYTES as u64 {
            return Ok(None);
        }
        self.bytes(at, HEADER_BYTES).map(|bytes| BatchHeader::read(bytes).ok())
    }

    /// The header at `at`, of a batch that ends where the file does at the latest: one that would pass it is reported as
    /// cut short.
    pub(crate) fn whole_at(&mut self, at: u64) -> io::Result<Result<BatchHeader, BatchFault>> {
        let have = usize::try_from(self.end.saturating_sub(at)).unwrap_or(usize::MAX);
        if have < HEADER_BYTES {
            return Ok(Err(BatchFault::Truncated { needed: HEADER_BYTES, have }));
        }
        let header = BatchHeader::read(self.bytes(at, HEADER_BYTES)?);
        Ok(header.and_then(|header| match header.total_bytes() {
            needed if needed > have => Err(BatchFault::Truncated { needed, have }),
            _ => Ok(header),
        }))
    }

    /// Reads from `at` to the header at `last` at once, unless that is far: a walk between them needs no other read.
    pub(crate) fn read_to(&mut self, at: u64, last: u64) {
        let end = (last + HEADER_BYTES as u64).min(self.end);
        if self.file.has_cheap_reads() {
            return;
        }
        if let Ok(length @ 1..=HEADERS_READ_BYTES) = usize::try_from(end.saturating_sub(at)) {
            // If it cannot be read, the walk tells whether what it needs can be.
            let _ = self.read(at, length);
        }
    }

    /// What is there, of which so many bytes must be before the end.
    pub(crate) fn bytes(&mut self, at: u64, length: usize) -> io::Result<&[u8]> {
        let within = at.checked_sub(self.position).and_then(|from| usize::try_from(from).ok());
        let held = within.filter(|from| from + length <= self.filled);
        let from = match held {
            Some(from) => from,
            None => {
                let rest = usize::try_from(self.end - at).unwrap_or(usize::MAX);
                // Behind a large batch there is likely another; who wants one header only reads no more.
                let is_far =
                    at.abs_diff(self.position) > HEADERS_READ_BYTES as u64 || self.filled == 0;
                let ahead =
                    if is_far || self.file.has_cheap_reads() { 0 } else { HEADERS_READ_BYTES };
                let wanted = length.max(ahead).min(rest);
                // A bad sector further on is not what was asked for.
                self.read(at, wanted).or_else(|error| match wanted > length {
                    true => self.read(at, length),
                    false => Err(error),
                })?;
                0
            }
        };
        Ok(self.buffer.get(from..from + length).unwrap_or_default())
    }

    fn read(&mut self, at: u64, length: usize) -> io::Result<()> {
        if self.buffer.len() < length {
            self.buffer = vec![0; length];
        }
        (self.position, self.filled) = (at, 0);
        let buffer = self.buffer.get_mut(..length).unwrap_or_default();
        match self.only_cached {
            true => self.file.read_cached_at(buffer, at)?,
            false => self.file.read_exact_at(buffer, at)?,
        }
        self.filled = length;
        Ok(())
    }
}

impl Drop for Headers<'_> {
    fn drop(&mut self) {
        if self.buffer.len() <= HEADERS_READ_BYTES {
            // A thread that ends has none any more.
            let _ = BUFFER.try_with(|buffer| buffer.set(std::mem::take(&mut self.buffer)));
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::format::{BatchBuilder, Codec, stamp};
    use crate::io::OpenMode;
    use crate::io::sim::SimWorld;
    use libc::EIO;
    use std::path::Path;

    #[test]
    fn what_cannot_be_read_ahead_keeps_nobody_from_the_header_before_it() {
        let world = SimWorld::new(1);
        world.make_dir_all("/d");
        let file = world.disk().open(Path::new("/d/f"), OpenMode::CreateNew).unwrap();
        let mut ends = vec![0];
        for offset in 0..8 {
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(1, None, Some(&[7; 50]), &[]).unwrap();
            let mut batch = builder.build().unwrap();
            stamp(&mut batch, offset, 0);
            file.write_all_at(&batch, ends[ends.len() - 1]).unwrap();
            ends.push(ends[ends.len() - 1] + batch.len() as u64);
        }
        let mut headers = Headers::new(&file, ends[8]);
        world.fail_at(world.ios(), EIO);
        headers.read_to(0, ends[7]);
        for (offset, position) in (0..8).zip(&ends) {
            // The second read goes ahead, and fails.
            if offset == 1 {
                world.fail_at(world.ios(), EIO);
            }
            let header = headers.whole_at(*position).unwrap().unwrap();
            assert_eq!(header.base_offset, offset);
        }
        world.fail_at(world.ios(), EIO);
        let mut headers = Headers::new(&file, ends[8]);
        assert_eq!(headers.whole_at(0).unwrap_err().raw_os_error(), Some(EIO));
    }
}
