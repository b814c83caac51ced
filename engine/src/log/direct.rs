//! Direct writes: durable appends go from the staging buffer to their segment, past the journal and the page cache.
//!
//! ```text
//! the log is synced ─▶ stage behind the bytes of its last block ─▶ preallocate ─▶ one write, O_DIRECT and RWF_DSYNC ─▶ publish
//! ```
//!
//! A write covers whole blocks. It begins with what the log has in its last block, and ends with zeros. The next one writes that block again,
//! so a log has one write under way, and nothing else touches it meanwhile.
//!
//! Readers need no other way to these records: the kernel drops the cached pages of the range when the write completes
//! (`iomap_dio_complete` in fs/iomap/direct-io.c), and they are published after that.

#![forbid(unsafe_code)]

use super::{Log, Staged, Staging, WriteOutcome};
use crate::format::HEADER_BYTES;
use crate::io::{BLOCK_BYTES, Buffer, FileRef, Op, OpenMode, file_bytes_max};
use crate::memory;
use crate::planted::{Bug, planted};
use std::io;

/// The file is preallocated so far beyond a write. The kernel runs a write that grows its file synchronously.
const AHEAD_BYTES: u64 = if cfg!(test) { BLOCK_BYTES as u64 } else { 8 << 20 };

/// The state of direct writes to the active segment.
#[derive(Default)]
pub(crate) struct DirectEnd {
    open: Option<Box<DirectFile>>,
    /// The file system has refused or failed a direct write, so this segment gets no more.
    is_refused: bool,
}

struct DirectFile {
    file: FileRef,
    /// The file is at least so long.
    allocated: u64,
    /// What the log has in its last block, if it still ends at `end`.
    last_block: Vec<u8>,
    end: u64,
    is_in_flight: bool,
}

impl DirectEnd {
    /// Forgets the file, which is about to be truncated, replaced or closed.
    pub(super) fn close(&mut self) {
        self.open = None;
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.is_in_flight)
    }

    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Bytes of memory beside itself.
    pub(super) fn memory_bytes(&self) -> u64 {
        let of = |open: &DirectFile| {
            size_of::<DirectFile>() as u64 + memory::array::<u8>(open.last_block.capacity())
        };
        self.open.as_deref().map_or(0, of)
    }
}

impl Log {
    /// True if the active segment takes direct writes once the log is synced.
    pub(crate) fn takes_direct_writes(&self) -> bool {
        !self.active.direct.is_refused && !self.wants_cut() && self.check_usable().is_ok()
    }

    /// True if a direct write would leave nothing unsynced before it.
    pub(crate) fn is_ready_for_direct_write(&self) -> bool {
        !self.is_syncing() && (!self.is_unsynced() || planted(Bug::DirectWritePastUnsynced))
    }

    /// Puts the log's part of its last block into an empty staging buffer. If that fails, [`Log::begin_direct_write`] declines.
    pub(crate) fn stage_last_block<R>(&mut self, staging: &mut Staging<R>) {
        match self.load_last_block() {
            Ok(bytes) => {
                staging.bytes.reserve(bytes.len());
                staging.bytes.extend_from_slice(bytes);
            }
            Err(error) => self.refuse_direct_writes(&error),
        }
    }

    fn load_last_block(&mut self) -> io::Result<&[u8]> {
        let cached = self.active_file().map_err(io::Error::other)?;
        let open = match self.active.direct.open.take() {
            Some(open) => open,
            None if cached.writes_in_place() => Box::new(DirectFile {
                file: self.disk.open(self.active.segment.path(), OpenMode::Direct)?,
                allocated: 0,
                last_block: Vec::new(),
                end: 0,
                is_in_flight: false,
            }),
            None => return Err(io::ErrorKind::Unsupported.into()),
        };
        let (open, end) = (self.active.direct.open.insert(open), u64::from(self.active.bytes));
        if open.end != end {
            open.last_block.resize(self.active.bytes as usize % BLOCK_BYTES, 0);
            let from = end - open.last_block.len() as u64;
            cached.read_exact_at(&mut open.last_block, from)?;
            open.end = end;
        }
        Ok(&open.last_block)
    }

    fn refuse_direct_writes(&mut self, error: &io::Error) {
        tracing::debug!(partition = %self.shared.name, %error, "no direct writes to this segment");
        self.active.direct = DirectEnd { open: None, is_refused: true };
    }

    /// Turns what was staged behind the last block into a write, which [`Log::finish_direct_write`] has to follow. `None` if it has to go
    /// through the page cache after all, as after a roll: then [`Log::finish`] does.
    pub(crate) fn begin_direct_write<R>(
        &mut self,
        staged: &Staged,
        staging: &mut Staging<R>,
    ) -> Option<Op> {
        let (bytes, end) = (staged.bytes(), u64::from(self.active.bytes));
        let is_behind_last_block = self.active.direct.open.as_ref()?.end == end;
        if bytes.is_empty() || !is_behind_last_block || !self.is_ready_for_direct_write() {
            return None;
        }
        // Zeros in the place of the next header tell every reader of the file where the log ends.
        staging.bytes.reserve(HEADER_BYTES);
        staging.bytes.extend_from_slice(&[0; HEADER_BYTES]);
        staging.bytes.pad_to_block();
        let position = end - bytes.start as u64;
        self.lookahead = None;
        self.active.mapped.forget();
        self.active.mapped.is_grown();
        if let Err(error) = self.preallocate(position + staging.bytes.len() as u64) {
            self.refuse_direct_writes(&error);
            return None;
        }
        let open = self.active.direct.open.as_mut()?;
        open.is_in_flight = true;
        let buffer = std::mem::take(&mut staging.bytes);
        Some(Op::WriteDurable { file: FileRef::clone(&open.file), buffer, position })
    }

    fn preallocate(&mut self, to: u64) -> io::Result<()> {
        let Some(open) = self.active.direct.open.as_mut().filter(|open| open.allocated < to) else {
            return Ok(());
        };
        let segment_bytes = u64::from(self.shared.config.load().segment_bytes);
        let wanted = (to + AHEAD_BYTES).min(segment_bytes).min(file_bytes_max()).max(to);
        // Recovery takes no longer file.
        if wanted > u64::from(u32::MAX >> 1) {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let length = open.file.len()?;
        if length < to {
            open.file.allocate(wanted)?;
        }
        open.allocated = if length < to { wanted } else { length };
        Ok(())
    }

    /// Publishes the batches of a direct write. The next sync then moves the recovery point without touching the segment.
    ///
    /// A failed write counts as a failed sync, since it may have left the file's metadata off the disk. Its batches go to the page cache, and
    /// the segment is rewritten.
    pub(crate) fn finish_direct_write<R>(
        &mut self,
        (result, buffer): (io::Result<()>, Option<Buffer>),
        mut staged: Staged,
        staging: &mut Staging<R>,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) {
        match buffer {
            Some(buffer) => staging.bytes = buffer,
            // The lane broke, and the kernel may write these bytes at any time.
            None => self.fail("write"),
        }
        if let Some(open) = &mut self.active.direct.open {
            open.is_in_flight = false;
        }
        if let Err(error) = self.check_usable() {
            self.active.direct.close();
            return self.conclude_write(Err(error), staging, &mut staged, outcomes);
        }
        let Err(error) = result else {
            let length = staged.bytes().end;
            self.conclude_write(Ok(()), staging, &mut staged, outcomes);
            self.sync.written_directly(self.shared.offsets.log_end());
            self.active.written_back = self.active.bytes;
            if let Some(open) = &mut self.active.direct.open {
                let last_block =
                    staging.bytes.as_slice().get(length - length % BLOCK_BYTES..length);
                last_block.unwrap_or_default().clone_into(&mut open.last_block);
                open.end = self.active.bytes.into();
            }
            return self.refresh_index_files();
        };
        self.refuse_direct_writes(&error);
        self.finish(staged, staging, outcomes);
        // With EINVAL the disk wants another alignment, and nothing was written.
        let errno = error.raw_os_error().unwrap_or(libc::EIO);
        if errno != libc::EINVAL
            && (self.is_syncing() || self.take_shared_sync(Err(errno)).is_err())
            && self.check_usable().is_ok()
        {
            self.doubt();
            self.fail("sync");
        }
    }
}
