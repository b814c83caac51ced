//! Appends in which the caller's thread writes the batches behind the tail of the active segment. The log reserves the range, and publishes
//! it when it is written. Other appends to the log wait meanwhile.
//!
//! ```text
//! shard   begin    duplicates, sequences, epochs and offsets from the headers; roll if due ─▶ a gate
//! caller  through the gate: whole batches behind the published tail, first to last
//! shard   finish   the gate closes ─▶ index, tail, log end
//!         cancel   the gate closes ─▶ the file is cut back to the published tail
//! ```
//!
//! Only the caller writes to the segment while the gate is open, and the caller writes nothing when it is closed: closing waits
//! for the write under way. A crash at any moment leaves what a crash of an append leaves: whole batches in sequence, and
//! perhaps a torn one.

#![forbid(unsafe_code)]

use super::roll::Span;
use super::write::Written;
use super::{AppendOrigin, Log};
use crate::error::{Error, Result};
use crate::format::{BatchHeader, Correction};
use crate::io::FileRef;
use crate::offset::Offset;
use crate::sync::Mutex;
use bytes::Bytes;
use std::path::PathBuf;
use std::sync::Arc;

/// What is known of a batch that was checked.
pub(crate) struct Incoming {
    /// As it is in the source.
    pub(crate) header: BatchHeader,
    /// What the log must put right in it.
    pub(crate) correction: Option<Correction>,
    /// All of it, if it is a control batch: what a marker says counts when its turn comes.
    pub(crate) control: Option<Bytes>,
}

/// Batches that are to be copied, in their order.
pub(crate) struct CopyRequest {
    pub(crate) batches: Vec<Incoming>,
    /// All together; at most a segment's.
    pub(crate) bytes: u32,
    pub(crate) origin: AppendOrigin,
}

impl CopyRequest {
    /// Splits the request by segments, since a follower's offsets may be too far apart for one.
    pub(crate) fn in_segments(self) -> Vec<CopyRequest> {
        let CopyRequest { batches, bytes, origin } = self;
        let is_far = |first: &BatchHeader, last: &BatchHeader| {
            origin == AppendOrigin::Follower && !Span::of(first, 0).fits(last)
        };
        let ends = batches.first().zip(batches.last());
        if !ends.is_some_and(|(first, last)| is_far(&first.header, &last.header)) {
            return vec![CopyRequest { batches, bytes, origin }];
        }
        let mut parts: Vec<CopyRequest> = Vec::new();
        for incoming in batches {
            let bytes = u32::try_from(incoming.header.total_bytes()).unwrap_or(u32::MAX);
            match parts.last_mut() {
                Some(part)
                    if part
                        .batches
                        .first()
                        .is_some_and(|f| !is_far(&f.header, &incoming.header)) =>
                {
                    part.bytes += bytes;
                    part.batches.push(incoming);
                }
                _ => parts.push(CopyRequest { batches: vec![incoming], bytes, origin }),
            }
        }
        parts
    }
}

/// The log's response to a [`CopyRequest`].
pub(crate) enum CopyAdmission {
    /// It has these batches already.
    Duplicate(Written),
    Room(Reservation),
}

/// Where the batches go.
pub(crate) struct Reservation {
    pub(crate) file: FileRef,
    pub(crate) path: PathBuf,
    /// Header, as it will be, and position of each.
    pub(crate) batches: Arc<[(BatchHeader, u32)]>,
    pub(crate) position: u32,
    pub(crate) written: Written,
    pub(crate) gate: Arc<Gate>,
}

/// Open while the caller may write behind the tail.
#[derive(Default)]
pub(crate) struct Gate {
    closed: Mutex<bool>,
}

impl Gate {
    /// Does a step, unless the gate is closed.
    pub(crate) fn pass<T>(&self, step: impl FnOnce() -> T) -> Option<T> {
        let closed = self.closed.lock();
        if *closed { None } else { Some(step()) }
    }

    /// No step begins from now on, and none is under way.
    fn close(&self) {
        *self.closed.lock() = true;
    }
}

/// A copy under way.
pub(super) struct CopyIn {
    gate: Arc<Gate>,
    file: FileRef,
    position: u32,
    bytes: u32,
    batches: Arc<[(BatchHeader, u32)]>,
    next_offset: i64,
}

impl Log {
    /// True while appends wait for a copy.
    pub(crate) fn is_copying_in(&self) -> bool {
        self.copy_in.is_some()
    }

    /// Validates a request, and reserves its range at the tail.
    ///
    /// # Errors
    /// [`Error::Busy`] while another copy has the tail; those of an append.
    pub(crate) fn begin_copy_in(&mut self, order: &CopyRequest) -> Result<CopyAdmission> {
        self.check_usable()?;
        self.check_cut()?;
        self.check_copy_in()?;
        if !self.shared.space.admits(order.bytes.into()) {
            return Err(self.shared.space.error());
        }
        self.sweep_producers();
        if let Some(found) = self.duplicate_of_order(order)? {
            return Ok(CopyAdmission::Duplicate(found));
        }
        let log_end = self.next_offset();
        let mut batches = self.placed(order, log_end)?;
        let Some((first, last)) = batches.first().zip(batches.last()) else {
            let fault = crate::format::BatchFault::Empty;
            return Err(self.invalid(0, fault));
        };
        let (first_header, next_offset, leader_epoch) =
            (first.0, last.0.next_offset(), last.0.leader_epoch);
        let mut span = Span::of(&first_header, order.bytes as usize);
        batches.iter().for_each(|(header, _)| span.add(header, order.bytes as usize));
        if self.is_roll_due(0, None, &span) {
            self.roll_for(&span)?;
        }
        if !self.reaches(span.last_offset) {
            return Err(self.mismatch(log_end, span.last_offset));
        }
        self.release_end()?;
        let (file, position) = (self.active_file()?, self.active.bytes);
        for (_, at) in &mut batches {
            *at += position;
        }
        let path = self.active.segment.path().to_owned();
        // Where nothing was ever written there are zeros.
        let stat = |e| Error::io("stat", &path, e);
        if file.len().map_err(stat)? != u64::from(position) {
            file.set_len(position.into()).map_err(|e| Error::io("cut", &path, e))?;
        }
        let tried = batches.iter().zip(&order.batches).try_for_each(|((header, at), incoming)| {
            let control = incoming.control.as_deref().unwrap_or_default();
            self.try_producer(header, control, order.origin)?;
            self.assign_epoch_of(header, (at - position) as usize)
        });
        self.decide_producers(tried.is_ok());
        tried?;
        let (gate, batches) = (Arc::<Gate>::default(), Arc::<[_]>::from(batches));
        self.copy_in = Some(CopyIn {
            gate: Arc::clone(&gate),
            file: Arc::clone(&file),
            position,
            bytes: order.bytes,
            batches: Arc::clone(&batches),
            next_offset,
        });
        let written = Written {
            base_offset: first_header.base_offset,
            last_offset: next_offset - 1,
            leader_epoch,
            duplicate: false,
        };
        Ok(CopyAdmission::Room(Reservation { file, path, batches, position, written, gate }))
    }

    /// The batches' headers as they will be, each with its place in the request.
    fn placed(&self, order: &CopyRequest, log_end: i64) -> Result<Vec<(BatchHeader, u32)>> {
        let leader_epoch = match order.origin {
            AppendOrigin::Leader(epoch)
            | AppendOrigin::Transaction(epoch)
            | AppendOrigin::Expecting { leader_epoch: epoch, .. }
            | AppendOrigin::Marker { leader_epoch: epoch, .. } => Some(self.leader_epoch(epoch)?),
            AppendOrigin::Follower => None,
        };
        let (mut next_offset, mut at) = (log_end, 0);
        let mut placed = Vec::with_capacity(order.batches.len());
        for incoming in &order.batches {
            let mut header = incoming.header;
            if let Some(correction) = &incoming.correction {
                header.attributes = correction.attributes;
                header.max_timestamp = correction.max_timestamp;
            }
            match leader_epoch {
                Some(leader_epoch) => {
                    header.base_offset = next_offset;
                    header.leader_epoch = leader_epoch;
                }
                None if header.base_offset < next_offset => {
                    return Err(self.mismatch(next_offset, header.base_offset));
                }
                None => {}
            }
            placed.push((header, at));
            next_offset = header.next_offset();
            at += u32::try_from(header.total_bytes()).unwrap_or(u32::MAX);
        }
        Ok(placed)
    }

    /// The receipt of a client's request whose batches are all remembered.
    fn duplicate_of_order(&self, order: &CopyRequest) -> Result<Option<Written>> {
        let AppendOrigin::Leader(epoch) = order.origin else { return Ok(None) };
        let found = self.duplicates_of(order.batches.iter().map(|incoming| incoming.header));
        if found.is_some() {
            self.leader_epoch(epoch)?;
        }
        Ok(found)
    }

    /// Counts what was written. False if it was cancelled, or the segment's file is another one since: then nothing of it is
    /// there, and it may be tried again.
    pub(crate) fn finish_copy_in(&mut self, gate: &Arc<Gate>) -> Result<bool> {
        let Some(copy) = self.copy_in.take_if(|copy| Arc::ptr_eq(&copy.gate, gate)) else {
            self.check_usable()?;
            return Ok(false);
        };
        copy.gate.close();
        if !self.is_at_tail(&copy) || self.check_usable().is_err() {
            self.take_back(&copy);
            self.check_usable()?;
            return Ok(false);
        }
        self.before_publish();
        self.publish(&copy.batches, copy.bytes as usize, copy.next_offset);
        self.after_publish();
        self.refresh_index_files();
        Ok(true)
    }

    /// Takes a copy back, if it is the one of this gate.
    pub(crate) fn abandon_copy_in(&mut self, gate: &Arc<Gate>) {
        if let Some(copy) = self.copy_in.take_if(|copy| Arc::ptr_eq(&copy.gate, gate)) {
            self.take_back(&copy);
        }
    }

    /// Takes any copy back: something that must not wait changes the log.
    pub(crate) fn cancel_copy_in(&mut self) {
        if let Some(copy) = self.copy_in.take() {
            self.take_back(&copy);
        }
    }

    /// The error of what would move the tail away from a copy.
    pub(super) fn check_copy_in(&self) -> Result<()> {
        match self.copy_in {
            None => Ok(()),
            Some(_) => Err(Error::Busy { partition: self.shared.name.to_string(), queued: 0 }),
        }
    }

    fn is_at_tail(&self, copy: &CopyIn) -> bool {
        let same = self.active.file.as_ref().is_some_and(|file| is_same(file, &copy.file));
        same && self.active.bytes == copy.position
    }

    fn take_back(&mut self, copy: &CopyIn) {
        copy.gate.close();
        self.on_producers_failed();
        if !self.is_at_tail(copy) {
            // A sync failed, and the published bytes have a file of their own since.
            return;
        }
        self.cut_back(&copy.file);
    }

    pub(super) fn mismatch(&self, expected: i64, found: i64) -> Error {
        let partition = self.shared.name.to_string();
        Error::OffsetMismatch { partition, expected: Offset(expected), found: Offset(found) }
    }

    fn invalid(&self, position: usize, fault: crate::format::BatchFault) -> Error {
        Error::InvalidBatch { partition: self.shared.name.to_string(), position, fault }
    }
}

fn is_same(one: &FileRef, other: &FileRef) -> bool {
    std::ptr::addr_eq(Arc::as_ptr(one), Arc::as_ptr(other))
}
