//! Appends to a log: validates what depends on the log's state, assigns offsets, and writes the batches of a tick at once.
//!
//! The batches of one request lie in one segment, so that a failed write can be cut back to what was
//! published. Only a follower's batches that are more than 2^31 offsets apart are written one segment after
//! the other.
//!
//! The shard stages all durable appends of a turn, hands their frame to the disk, and then writes their
//! segments.
//!
//! A retry of a batch that is staged and not written yet shares its fate. A retry of a written batch is
//! answered at once, or when that batch is durable.

#![forbid(unsafe_code)]

use super::Log;
use super::roll::Span;
use crate::error::{Error, Result};
use crate::format::{BatchFault, BatchHeader, stamp};
use crate::io::{Buffer, FileRef};
use crate::journal::Ahead;
use crate::memory;
use crate::offset::{LeaderEpoch, Offset};
use crate::segment::Tail;
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;

/// Bytes gathered for one write. Past this a larger write gains nothing (docs/PERFORMANCE.md), and
/// the buffer still fits a core's second-level cache with what the kernel copies it to.
const STAGING_BYTES: usize = 1 << 20;

/// Who assigns the offsets of an append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AppendOrigin {
    /// This log: base offsets follow the log end, batches are stamped with the epoch (`None`: the
    /// latest the partition knows).
    Leader(Option<i32>),
    /// The same, for a client that has an epoch of its own for each transaction: a producer that the partition does not know begins with
    /// sequence 0. Any other would be a batch that has overtaken the first one.
    Transaction(Option<i32>),
    /// This log, if it still ends at `log_end`.
    Expecting { leader_epoch: Option<i32>, log_end: i64 },
    /// A transaction coordinator, by this log's leader: the batch is a marker.
    Marker { leader_epoch: Option<i32>, transaction_version: i16 },
    /// A leader elsewhere: offsets and epochs are in the batches, and must continue the log.
    Follower,
}

/// One append on its way through a shard: whole batches, checked by the caller's thread.
pub(crate) struct AppendRequest<R> {
    pub(crate) bytes: Bytes,
    pub(crate) origin: AppendOrigin,
    /// Where the answer goes; the log only carries it.
    pub(crate) reply: R,
}

/// The outcome of one request.
pub(crate) struct WriteOutcome<R> {
    pub(crate) reply: R,
    pub(crate) result: Result<Written>,
}

/// Offsets and epoch that an append got.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Written {
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) leader_epoch: i32,
    /// The offsets are those of batches that were there already.
    pub(crate) duplicate: bool,
}

/// A shard's buffer for what its logs are about to write: each has a stretch of it.
pub(crate) struct Staging<R> {
    /// Aligned, so that a direct write needs no second copy.
    pub(super) bytes: Buffer,
    /// More than this is written in several parts.
    bytes_max: usize,
    /// Header and position in the segment of each batch in `bytes`.
    batches: Vec<(BatchHeader, u32)>,
    /// The replies. Each is taken out as soon as its result is known.
    replies: Vec<Option<(R, Written)>>,
    /// Requests' batches whose bytes are copied, as many as `bytes` has room for: whoever stages frees them.
    pub(crate) spent: Vec<Bytes>,
    spent_bytes: usize,
}

impl<R> Default for Staging<R> {
    fn default() -> Staging<R> {
        Staging::new(STAGING_BYTES)
    }
}

impl<R> Staging<R> {
    pub(crate) fn new(bytes_max: usize) -> Staging<R> {
        Staging {
            bytes: Buffer::default(),
            bytes_max,
            batches: Vec::new(),
            replies: Vec::new(),
            spent: Vec::new(),
            spent_bytes: 0,
        }
    }

    /// Bytes of memory beside itself.
    pub(crate) fn memory_bytes(&self) -> u64 {
        memory::array::<u8>(self.bytes.capacity())
            + memory::array::<(BatchHeader, u32)>(self.batches.capacity())
            + memory::array::<Option<(R, Written)>>(self.replies.capacity())
            + memory::array::<Bytes>(self.spent.capacity())
    }

    /// True if more should be written before more is staged.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes.len() >= self.bytes_max
    }

    /// Forgets all of it; everything staged has been finished.
    pub(crate) fn clear(&mut self) {
        debug_assert!(self.replies.iter().all(Option::is_none), "somebody was not answered");
        self.cut(&StagingPosition::default());
        self.spent_bytes = 0;
    }

    fn spend(&mut self, batch: Bytes) {
        // Borrowed buffers are not kept, since a host that lent its memory waits for its return.
        if batch.is_unique() && self.spent_bytes + batch.len() <= STAGING_BYTES {
            self.spent_bytes += batch.len();
            self.spent.push(batch);
        }
    }

    fn end(&self) -> StagingPosition {
        StagingPosition {
            bytes: self.bytes.len(),
            batches: self.batches.len(),
            replies: self.replies.len(),
        }
    }

    fn cut(&mut self, to: &StagingPosition) {
        self.bytes.truncate(to.bytes);
        self.batches.truncate(to.batches);
        self.replies.truncate(to.replies);
    }
}

/// A place in the staging buffer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct StagingPosition {
    bytes: usize,
    batches: usize,
    replies: usize,
}

/// What one log has in the staging buffer: its part of it, and the offsets it will have.
#[must_use = "it must be finished"]
pub(crate) struct Staged {
    from: StagingPosition,
    to: StagingPosition,
    next_offset: i64,
    /// The journal has it.
    handed_over: bool,
}

impl Staged {
    pub(crate) fn bytes(&self) -> Range<usize> {
        self.from.bytes..self.to.bytes
    }
}

impl Log {
    /// Stages all requests in order, and hands them to the journal (`ahead`) as far as that has room
    /// ([`Log::is_journalled`] tells). A request that is refused leaves no trace, and the next one
    /// takes its offsets. What fills the buffer or a segment is written at once.
    ///
    /// It takes no further request when it has opened `files_max` files or more.
    ///
    /// The caller must [`Log::finish`] what it gets before anything else touches the log.
    pub(crate) fn stage<R>(
        &mut self,
        requests: impl Iterator<Item = AppendRequest<R>>,
        files_max: usize,
        staging: &mut Staging<R>,
        mut ahead: Option<&mut dyn Ahead>,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) -> Staged {
        if let Some(ahead) = ahead.as_deref_mut() {
            self.journal_gap(ahead);
        }
        self.sweep_producers();
        let (from, next_offset) = (staging.end(), self.next_offset());
        let mut staged = Staged { from, to: from, next_offset, handed_over: false };
        let files_before = self.sync.files();
        for request in requests {
            match self.duplicate_of(&request) {
                Ok(None) => {}
                // The batch it repeats is still to be written: they share its fate.
                Ok(Some(found)) if found.last_offset >= self.shared.offsets.log_end() => {
                    staging.replies.push(Some((request.reply, found)));
                    staged.to = staging.end();
                    continue;
                }
                found => {
                    let result = found.map(|found| found.unwrap_or_default());
                    outcomes.push(WriteOutcome { reply: request.reply, result });
                    continue;
                }
            }
            let placed =
                self.place_in_segments(&request, staging, &mut staged, &mut ahead, outcomes);
            match placed {
                Ok(written) => {
                    staging.replies.push(Some((request.reply, written)));
                    staged.to = staging.end();
                    staging.spend(request.bytes);
                    let opened = self.sync.files().saturating_sub(files_before);
                    if opened > 0 && opened >= files_max {
                        break;
                    }
                }
                Err(error) => {
                    outcomes.push(WriteOutcome { reply: request.reply, result: Err(error) });
                }
            }
        }
        self.hand_over_staged(staging, &mut staged, ahead);
        staged
    }

    /// Writes what was staged: one write; then index, tail, log end, in this order.
    pub(crate) fn finish<R>(
        &mut self,
        mut staged: Staged,
        staging: &mut Staging<R>,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) {
        self.write_staged(staging, &mut staged, outcomes);
        self.refresh_index_files();
        self.look_ahead();
    }

    /// The lowest offset that may come next. After a write that failed the active segment may begin above the log end.
    pub(super) fn next_offset(&self) -> i64 {
        self.shared.offsets.log_end().max(self.active.segment.base_offset())
    }

    /// Makes room for a request, and places it. A follower's batches whose offsets are too far apart for one segment
    /// come in several stretches, each in a segment of its own.
    fn place_in_segments<R>(
        &mut self,
        request: &AppendRequest<R>,
        staging: &mut Staging<R>,
        staged: &mut Staged,
        ahead: &mut Option<&mut dyn Ahead>,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) -> Result<Written> {
        let (mut from, mut first) = (0, None);
        loop {
            let rest = request.bytes.get(from..).unwrap_or_default();
            let span = self.span(rest, request.origin, staged)?;
            let before = staged.next_offset;
            self.make_room(&span, staging, staged, reborrow(ahead), outcomes)?;
            if first.is_some() && staged.next_offset < before {
                // The write of what came before failed.
                return Err(self.mismatch(staged.next_offset, span.first_offset));
            }
            let bytes = rest.get(..span.bytes).unwrap_or_default();
            let written = self.place(bytes, request.origin, staging, staged)?;
            staged.next_offset = written.last_offset + 1;
            staged.to = staging.end();
            let base_offset = *first.get_or_insert(written.base_offset);
            from += span.bytes;
            if from >= request.bytes.len() {
                return Ok(Written { base_offset, ..written });
            }
        }
    }

    /// What the roll has to know of the first batches in `bytes`: of as many as fit a segment by their offsets.
    fn span(&self, bytes: &[u8], origin: AppendOrigin, staged: &Staged) -> Result<Span> {
        let (mut position, mut span) = (0, None::<Span>);
        while let Some(rest) = bytes.get(position..).filter(|rest| !rest.is_empty()) {
            let header = BatchHeader::read(rest).map_err(|fault| Error::InvalidBatch {
                partition: self.shared.name.to_string(),
                position,
                fault,
            })?;
            position += header.total_bytes();
            let next_offset = span.map_or(staged.next_offset, |span| span.last_offset + 1);
            let base_offset = match origin {
                AppendOrigin::Follower => header.base_offset.max(next_offset),
                AppendOrigin::Leader(_)
                | AppendOrigin::Transaction(_)
                | AppendOrigin::Expecting { .. }
                | AppendOrigin::Marker { .. } => next_offset,
            };
            let header = BatchHeader { base_offset, ..header };
            match &mut span {
                None => span = Some(Span::of(&header, position)),
                Some(span) if !span.fits(&header) => break,
                Some(span) => span.add(&header, position),
            }
        }
        span.ok_or_else(|| Error::InvalidBatch {
            partition: self.shared.name.to_string(),
            position: 0,
            fault: BatchFault::Empty,
        })
    }

    /// Writes what is staged if more would overfill the buffer or needs a new segment.
    fn make_room<R>(
        &mut self,
        span: &Span,
        staging: &mut Staging<R>,
        staged: &mut Staged,
        ahead: Option<&mut dyn Ahead>,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) -> Result<()> {
        self.check_usable()?;
        self.check_cut()?;
        if !self.shared.space.admits(span.bytes as u64) {
            return Err(self.shared.space.error());
        }
        let length = staged.bytes().len();
        let full = length > 0 && length + span.bytes > staging.bytes_max;
        let first = staging.batches.get(staged.from.batches);
        let first = first.map(|(header, _)| header.max_timestamp);
        let roll_due = self.is_roll_due(length as u64, first, span);
        if full || roll_due {
            self.hand_over_staged(staging, staged, ahead);
            self.write_staged(staging, staged, outcomes);
            staging.cut(&staged.from);
            staged.to = staged.from;
            staged.handed_over = false;
            self.check_usable()?;
            self.check_cut()?;
        }
        // What was staged may have failed and left its offsets to us, and the segment empty.
        if roll_due && (self.active.bytes > 0 || !self.reaches(span.last_offset)) {
            self.roll_for(span)?;
        }
        Ok(())
    }

    /// Copies batches behind what is staged, with their offsets and epoch.
    fn place<R>(
        &mut self,
        bytes: &[u8],
        origin: AppendOrigin,
        staging: &mut Staging<R>,
        staged: &Staged,
    ) -> Result<Written> {
        let placed = self.place_batches(bytes, origin, staging, staged);
        self.decide_producers(placed.is_ok());
        if placed.is_err() {
            staging.cut(&staged.to);
        }
        placed
    }

    fn place_batches<R>(
        &mut self,
        bytes: &[u8],
        origin: AppendOrigin,
        staging: &mut Staging<R>,
        staged: &Staged,
    ) -> Result<Written> {
        let mut next_offset = staged.next_offset;
        let leader_epoch = match origin {
            AppendOrigin::Leader(epoch)
            | AppendOrigin::Transaction(epoch)
            | AppendOrigin::Expecting { leader_epoch: epoch, .. }
            | AppendOrigin::Marker { leader_epoch: epoch, .. } => Some(self.leader_epoch(epoch)?),
            AppendOrigin::Follower => None,
        };
        if let AppendOrigin::Expecting { log_end: expected, .. } = origin {
            self.check_log_end(expected, staged)?;
        }
        let mut first = None;
        let mut epoch = 0;
        let start = staging.bytes.len();
        staging.bytes.reserve(bytes.len());
        staging.bytes.extend_from_slice(bytes);
        let mut rest = staging.bytes.as_mut_slice().get_mut(start..).unwrap_or_default();
        let before = u32::try_from(staged.bytes().len()).unwrap_or(u32::MAX);
        let mut position = self.active.bytes + before;
        while !rest.is_empty() {
            let at = bytes.len() - rest.len();
            let mut header = BatchHeader::read(rest).map_err(|fault| Error::InvalidBatch {
                partition: self.shared.name.to_string(),
                position: at,
                fault,
            })?;
            let (batch, tail) = rest.split_at_mut(header.total_bytes().min(rest.len()));
            match leader_epoch {
                Some(leader_epoch) => {
                    stamp(batch, next_offset, leader_epoch);
                    header.base_offset = next_offset;
                    header.leader_epoch = leader_epoch;
                }
                None if header.base_offset < next_offset => {
                    return Err(self.mismatch(next_offset, header.base_offset));
                }
                None => {}
            }
            if !self.reaches(header.last_offset()) {
                return Err(self.mismatch(next_offset, header.base_offset));
            }
            self.try_producer(&header, batch, origin)?;
            self.admit_timestamp(header.max_timestamp)?;
            self.assign_epoch_of(&header, at)?;
            first.get_or_insert(header.base_offset);
            epoch = header.leader_epoch;
            next_offset = header.next_offset();
            staging.batches.push((header, position));
            position += u32::try_from(header.total_bytes()).unwrap_or(u32::MAX);
            rest = tail;
        }
        Ok(Written {
            base_offset: first.unwrap_or(next_offset),
            last_offset: next_offset - 1,
            leader_epoch: epoch,
            duplicate: false,
        })
    }

    /// Fails unless the log ends at `expected`, with what is staged.
    fn check_log_end(&self, expected: i64, staged: &Staged) -> Result<()> {
        let log_end = match staged.bytes().is_empty() {
            true => self.shared.offsets.log_end(),
            false => staged.next_offset,
        };
        if log_end == expected {
            return Ok(());
        }
        let partition = self.shared.name.to_string();
        Err(Error::LogEndMoved { partition, expected: Offset(expected), log_end: Offset(log_end) })
    }

    /// The epoch to stamp, if it is not older than one that was seen.
    pub(super) fn leader_epoch(&self, given: Option<i32>) -> Result<i32> {
        let current = self.epochs.latest().unwrap_or(0).max(self.shared.leader_epoch.get());
        match given {
            Some(given) if given < current => Err(Error::EpochFenced {
                partition: self.shared.name.to_string(),
                given: LeaderEpoch(given),
                current: LeaderEpoch(current),
            }),
            Some(given) => Ok(given),
            None => Ok(current),
        }
    }

    /// Notes the epoch of a batch. One of a follower may have none: it counts as the first, 0, as long as that takes no
    /// later epoch from the log's history.
    pub(super) fn assign_epoch_of(&mut self, header: &BatchHeader, position: usize) -> Result<()> {
        let latest = self.epochs.latest().unwrap_or(0);
        if header.leader_epoch < 0 && latest > 0 {
            let fault = BatchFault::LeaderEpoch { found: header.leader_epoch, latest };
            let partition = self.shared.name.to_string();
            return Err(Error::InvalidBatch { partition, position, fault });
        }
        self.assign_epoch(header.leader_epoch.max(0), header.base_offset)?;
        if self.epochs_due { self.store_epochs() } else { Ok(()) }
    }

    /// Notes a new epoch before its first batch is written, as Kafka does: an entry past the log end is cut at the next open, but a missing
    /// one could not be made up. The first epoch of a log can be read from its first batch, so a thousand new logs do not wait for two
    /// thousand syncs. No checksum covers it there, so a replica writes it with `assign_epoch_of`, just before that batch.
    pub(super) fn assign_epoch(&mut self, epoch: i32, start: i64) -> Result<()> {
        if self.epochs.latest() == Some(epoch) {
            return if self.epochs_due { self.store_epochs() } else { Ok(()) };
        }
        let before = self.epochs.clone();
        let is_first = before.entries().is_empty()
            && !self.epochs_in_doubt
            && start == self.shared.offsets.snapshot().log_start
            && self.shared.segments.load().iter().all(|segment| segment.tail().bytes == 0);
        let is_new = self.epochs.assign(epoch, start);
        if is_new && is_first {
            (self.epochs_in_doubt, self.epochs_due) = (true, self.shared.is_replica);
            self.shared.epochs.store(Arc::new(self.epochs.clone()));
        } else if is_new && let Err(error) = self.store_epochs() {
            self.epochs = before;
            return Err(error);
        }
        self.shared.leader_epoch.raise(epoch);
        Ok(())
    }

    /// Hands what is staged to the journal, whose write is then under way while the page cache
    /// takes the bytes.
    fn hand_over_staged<R>(
        &mut self,
        staging: &Staging<R>,
        staged: &mut Staged,
        ahead: Option<&mut dyn Ahead>,
    ) {
        let bytes = staging.bytes.as_slice().get(staged.bytes()).unwrap_or_default();
        let (position, log_end) = (self.active.bytes, self.shared.offsets.log_end());
        staged.handed_over = !bytes.is_empty()
            && self.is_journalled()
            && ahead.is_some_and(|ahead| {
                self.hand_over(ahead, position, log_end, staged.next_offset, bytes)
            });
    }

    fn write_staged<R>(
        &mut self,
        staging: &mut Staging<R>,
        staged: &mut Staged,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) {
        let bytes = staging.bytes.as_slice().get(staged.bytes()).unwrap_or_default();
        if bytes.is_empty() {
            return;
        }
        let result = self.write_bytes(bytes, staged.handed_over);
        self.conclude_write(result, staging, staged, outcomes);
    }

    /// Publishes what was staged, or takes it back if its write has failed.
    pub(super) fn conclude_write<R>(
        &mut self,
        result: Result<()>,
        staging: &mut Staging<R>,
        staged: &mut Staged,
        outcomes: &mut Vec<WriteOutcome<R>>,
    ) {
        let (position, log_end) = (self.active.bytes, self.shared.offsets.log_end());
        if result.is_ok() {
            let batches = staging.batches.get(staged.from.batches..staged.to.batches);
            self.before_publish();
            self.publish(batches.unwrap_or_default(), staged.bytes().len(), staged.next_offset);
            self.after_publish();
        } else {
            self.on_producers_failed();
            if staged.handed_over {
                self.undo_hand_over(position, log_end);
            }
            staged.next_offset = self.next_offset();
        }
        let replies = staging.replies.get_mut(staged.from.replies..staged.to.replies);
        for (reply, written) in replies.unwrap_or_default().iter_mut().filter_map(Option::take) {
            let result = match &result {
                Ok(()) => Ok(written),
                Err(error) => Err(error.repeat()),
            };
            outcomes.push(WriteOutcome { reply, result });
        }
    }

    /// Writes at the end of the active segment. On failure the file ends where it did before.
    ///
    /// Journalled appends request no mapped window. They wait for the disk much longer than for a system call, and each sync would write
    /// the window's zeros.
    fn write_bytes(&mut self, bytes: &[u8], is_journalled: bool) -> Result<()> {
        // A copy stores its bytes in any order. If one copy took several batches, a kill or a reader in another process could find a whole
        // batch behind zeros, which is damage and no torn tail.
        if self.active.mapped.write(each_batch(bytes), self.active.bytes, bytes.len()) {
            return Ok(());
        }
        let file = self.active_file()?;
        let position = u64::from(self.active.bytes);
        let cleared =
            if self.is_recycled() { self.clear_ahead(&file, bytes.len()) } else { Ok(()) };
        let Err(error) = cleared.and_then(|()| file.write_all_at(bytes, position)) else {
            let may_map = !is_journalled && !self.is_recycled();
            if let Some(windows) = self.shared.open_files.windows().filter(|_| may_map) {
                let end = self.active.bytes + u32::try_from(bytes.len()).unwrap_or(u32::MAX);
                let segment_bytes = self.shared.config.load().segment_bytes;
                self.active.mapped.written(windows, &file, end, bytes.len(), segment_bytes);
            }
            return Ok(());
        };
        self.cut_back(&file);
        let error = Error::io("write", self.active.segment.path(), error);
        if matches!(error, Error::NoSpace { .. }) {
            self.shared.space.ran_out();
        }
        Err(error)
    }

    /// Truncates the file to what is published. Bytes behind that would be taken for a torn tail at the next open, or worse, for batches:
    /// whole ones that nobody was promised.
    pub(super) fn cut_back(&mut self, file: &FileRef) {
        self.active.cut_back = true;
        self.active.mapped.forget();
        self.active.direct.close();
        if let Err(cut) = file.set_len(self.active.bytes.into()) {
            self.on_not_cut(&cut);
        }
    }

    pub(super) fn publish(
        &mut self,
        batches: &[(BatchHeader, u32)],
        bytes: usize,
        next_offset: i64,
    ) {
        let high_watermark = self.shared.config.load().high_watermark;
        let follows = high_watermark == crate::config::HighWatermark::FollowsLogEnd;
        self.publish_to(batches, bytes, next_offset, follows);
    }

    /// As [`Log::publish`], if it is known whether the high watermark follows the log end.
    #[inline]
    pub(super) fn publish_to(
        &mut self,
        batches: &[(BatchHeader, u32)],
        bytes: usize,
        next_offset: i64,
        follows: bool,
    ) {
        self.shared.space.barrier.pass();
        for (header, position) in batches {
            self.active.index.on_batch(header, *position);
        }
        if let Some((first, _)) = batches.first() {
            self.active.first_timestamp.get_or_insert(first.max_timestamp);
        }
        self.active.bytes += u32::try_from(bytes).expect("a segment is under 2 GiB");
        self.sync.written(bytes as u64);
        let segment = &self.active.segment;
        segment.set_max_timestamp(self.active.index.max_timestamp());
        segment.publish_tail(Tail { end_offset: next_offset, bytes: self.active.bytes });
        self.shared.offsets.advance_written(next_offset);
        if follows {
            self.shared.offsets.advance_high_watermark(next_offset);
        }
        self.shared.count_appended(bytes);
        self.shared.notify_readers();
    }
}

/// Lends the journal for one call.
fn reborrow<'a>(ahead: &'a mut Option<&mut dyn Ahead>) -> Option<&'a mut dyn Ahead> {
    match ahead {
        Some(ahead) => Some(&mut **ahead),
        None => None,
    }
}

/// The bytes of each of the batches that were staged.
fn each_batch(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = BatchHeader::read(bytes).map_or(bytes.len(), |header| header.total_bytes());
        bytes.split_off(..length.min(bytes.len())).filter(|batch| !batch.is_empty())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{BatchBuilder, Codec};

    #[test]
    fn staged_bytes_are_split_at_their_batches() {
        let batches = [1, 300, 20].map(|bytes| {
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(0, None, Some(&vec![7; bytes]), &[]).unwrap();
            builder.build().unwrap()
        });
        assert_eq!(each_batch(&batches.concat()).collect::<Vec<_>>(), batches);
    }
}
