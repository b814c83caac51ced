//! The bare loops with which the engine is compared.

#![forbid(unsafe_code)]

use super::Round;
use crate::failure::Failure;
use loglane::format::crc32c;
use loglane::io::{BackendChoice, Op, OpenMode, open as open_disk};
use rustix::fs::{Mode, OFlags};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// With O_DIRECT addresses, positions and lengths have to be multiples of this.
const ALIGNMENT: usize = 4096;
/// The size of the recycled file. Durable writes of a few seconds go around it many times.
const RECYCLED_BYTES: usize = 64 << 20;

/// The engine writes at most this many bytes to a partition at once.
pub(super) const GATHERED_BYTES: usize = 1 << 20;

/// The number of bytes that are mapped at a time.
const WINDOW_BYTES: u64 = 4 << 20;

/// Calls `write` for the next batches until the number of records or the time is reached. `write` gets the position.
fn count(
    records: u64,
    (batches, bytes): (u64, u64),
    (time, bytes_max): (Duration, u64),
    mut write: impl FnMut(u64) -> Result<(), Failure>,
) -> Result<Round, Failure> {
    let mut round = Round::default();
    let start = Instant::now();
    while start.elapsed() < time && round.bytes < bytes_max {
        write(round.bytes)?;
        round.bytes += bytes;
        round.batches += batches;
        round.records += batches * records;
    }
    Ok(round)
}

fn check(batch: &[u8]) {
    std::hint::black_box(crc32c(batch.get(21..).unwrap_or_default()));
}

/// One CRC and one pwrite for each batch, into a fresh file.
pub(super) fn write_loop(
    path: &Path,
    batch: &[u8],
    records: u64,
    time: Duration,
    bytes_max: u64,
) -> Result<Round, Failure> {
    let file = File::create(path).map_err(|e| failed("create", path, &e))?;
    count(records, (1, batch.len() as u64), (time, bytes_max), |position| {
        check(batch);
        file.write_all_at(batch, position).map_err(|e| failed("write", path, &e))
    })
}

/// One CRC and one copy into a mapped window of the file for each batch. Windows are made on the way, as large as the engine's.
pub(super) fn mapped_loop(
    path: &Path,
    batch: &[u8],
    records: u64,
    time: Duration,
    bytes_max: u64,
) -> Result<Round, Failure> {
    let dir = path.parent().unwrap_or(Path::new("."));
    let disk = open_disk(dir, BackendChoice::Plain).map_err(|e| failed("open", dir, &e))?;
    let file =
        disk.open(path, OpenMode::CreateOrTruncate).map_err(|e| failed("create", path, &e))?;
    let map = |start: u64| file.window(start, WINDOW_BYTES).map_err(|e| failed("map", path, &e));
    let (mut window, mut end) = (map(0)?, WINDOW_BYTES);
    let round = count(records, (1, batch.len() as u64), (time, bytes_max), |position| {
        check(batch);
        let (now, next) =
            batch.split_at(batch.len().min(usize::try_from(end - position).unwrap_or(0)));
        window.write(now, position);
        if !next.is_empty() {
            window = map(end)?;
            window.write(next, end);
            end += WINDOW_BYTES;
        }
        Ok(())
    })?;
    drop(window);
    file.set_len(round.bytes).map_err(|e| failed("cut", path, &e))?;
    Ok(round)
}

/// The same, but for as many batches as a tick of the engine writes at once: one CRC each, a copy, one pwrite.
pub(super) fn gathered_loop(
    path: &Path,
    batch: &[u8],
    records: u64,
    time: Duration,
    bytes_max: u64,
) -> Result<Round, Failure> {
    let file = File::create(path).map_err(|e| failed("create", path, &e))?;
    let batches = (GATHERED_BYTES / batch.len().max(1)).max(1) as u64;
    let mut buffer = Vec::new();
    count(records, (batches, batches * batch.len() as u64), (time, bytes_max), |position| {
        buffer.clear();
        for _ in 0..batches {
            check(batch);
            buffer.extend_from_slice(batch);
        }
        file.write_all_at(&buffer, position).map_err(|e| failed("write", path, &e))
    })
}

/// Reads a file of such batches from end to end, `GATHERED_BYTES` a call.
pub(super) fn read_loop(path: &Path, batch_bytes: u64, records: u64) -> Result<Round, Failure> {
    let file = File::open(path).map_err(|e| failed("open", path, &e))?;
    let (mut round, mut buffer) = (Round::default(), vec![0; GATHERED_BYTES]);
    loop {
        let read = file.read_at(&mut buffer, round.bytes).map_err(|e| failed("read", path, &e))?;
        if read == 0 {
            break;
        }
        std::hint::black_box(&buffer);
        round.bytes += read as u64;
    }
    round.batches = round.bytes / batch_bytes.max(1);
    round.records = round.batches * records;
    Ok(round)
}

/// A file whose blocks are written already, open for O_DIRECT|O_DSYNC writes.
pub(super) struct Recycled {
    file: File,
    path: PathBuf,
    /// The size of the file.
    bytes: usize,
    buffer: Vec<u8>,
    from: usize,
    /// Bytes of one write, whole blocks, and those of them that count.
    length: usize,
    payload: usize,
    position: usize,
}

impl Recycled {
    /// Writes the file once from end to end. It takes at most an eighth of `room`.
    pub(super) fn new(path: &Path, batch_bytes: usize, room: u64) -> Result<Recycled, Failure> {
        let bytes = RECYCLED_BYTES.min(usize::try_from(room / 8).unwrap_or(usize::MAX));
        std::fs::write(path, vec![0; bytes]).map_err(|e| failed("write", path, &e))?;
        let flags = OFlags::RDWR | OFlags::DSYNC | OFlags::CLOEXEC;
        let file = match rustix::fs::open(path, flags | OFlags::DIRECT, Mode::empty()) {
            // The file system has no O_DIRECT, so the engine's journal goes through the page cache too.
            Err(rustix::io::Errno::INVAL) => rustix::fs::open(path, flags, Mode::empty()),
            opened => opened,
        };
        let file = file.map_err(|e| failed("open for durable writes", path, &e.into()))?;
        // Otherwise each direct write would first have to write these zeros, and allocate their blocks.
        rustix::fs::fsync(&file).map_err(|e| failed("sync", path, &e.into()))?;
        let length = batch_bytes.next_multiple_of(ALIGNMENT);
        let buffer = vec![7; length + ALIGNMENT];
        let from = buffer.as_ptr().align_offset(ALIGNMENT);
        let (file, path, payload) = (file.into(), path.to_owned(), batch_bytes);
        Ok(Recycled { file, path, bytes, buffer, from, length, payload, position: 0 })
    }

    /// The same writes, `in_flight` of them at a time, through a lane of the engine's backend. Each has so many batches of so many records.
    pub(super) fn write_loop_many(
        &mut self,
        in_flight: u16,
        batches: u64,
        records: u64,
        time: Duration,
    ) -> Result<Round, Failure> {
        let path = self.path.clone();
        let io = |what: &'static str| {
            let path = path.clone();
            move |e: io::Error| failed(what, &path, &e)
        };
        let dir = self.path.parent().unwrap_or(Path::new("."));
        let disk = open_disk(dir, BackendChoice::Auto).map_err(io("set up I/O for"))?;
        let file = disk.open(&self.path, OpenMode::Direct).map_err(io("open"))?;
        let mut lane = disk.lane().map_err(io("set up a lane for"))?;
        let mut free = lane.buffers(in_flight, self.length);
        for buffer in &mut free {
            buffer.extend_from_slice(&vec![7; self.length]);
        }
        let (mut round, mut done, start) = (Round::default(), Vec::new(), Instant::now());
        loop {
            let over = start.elapsed() >= time;
            while !over && let Some(buffer) = free.pop() {
                if self.position + self.length > self.bytes {
                    self.position = 0;
                }
                let (file, position) = (Arc::clone(&file), self.position as u64);
                self.position += self.length;
                lane.submit(Op::WriteDurable { file, buffer, position }, 0);
            }
            lane.reap(&mut done);
            for one in done.drain(..) {
                one.result.map_err(io("write to"))?;
                free.extend(one.buffer);
                round.bytes += self.payload as u64;
                round.batches += batches;
                round.records += batches * records;
            }
            if over && lane.pending() == 0 {
                return Ok(round);
            }
            if free.is_empty() {
                // The engine does the same, because the kernel worker that completes a write needs a core too.
                std::thread::yield_now();
            }
        }
    }

    /// One write of so many bytes, which are at most those of a batch.
    pub(super) fn write_once(&mut self, bytes: usize) -> Result<(), Failure> {
        let length = bytes.next_multiple_of(ALIGNMENT);
        if self.position + length > self.bytes {
            self.position = 0;
        }
        let bytes = self.buffer.get(self.from..self.from + length).unwrap_or_default();
        let written = self.file.write_all_at(bytes, self.position as u64);
        written.map_err(|e| failed("write to", &self.path, &e))?;
        self.position += length;
        Ok(())
    }

    /// One write at a time, each on disk before the next.
    pub(super) fn write_loop(&mut self, records: u64, time: Duration) -> Result<Round, Failure> {
        let mut round = Round::default();
        let start = Instant::now();
        while start.elapsed() < time {
            self.write_once(self.payload)?;
            round.bytes += self.payload as u64;
            round.batches += 1;
            round.records += records;
        }
        Ok(round)
    }
}

/// sendfile of one file from end to end, again and again, `chunk` bytes a call.
pub(super) fn send_loop(
    file: &File,
    length: u64,
    to: BorrowedFd<'_>,
    chunk: u64,
    time: Duration,
) -> Result<Round, Failure> {
    let mut round = Round::default();
    let (mut position, start) = (0, Instant::now());
    while start.elapsed() < time {
        if position == length {
            position = 0;
        }
        let wanted = usize::try_from(chunk.min(length - position)).unwrap_or(usize::MAX);
        let sent = loglane::io::send_file(to, file.as_fd(), position, wanted)
            .map_err(|e| failed("send", Path::new("the log"), &e))? as u64;
        position += sent;
        round.bytes += sent;
    }
    Ok(round)
}

pub(super) fn failed(op: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot {op} {}: {error}", path.display()), "try another --dir")
}
