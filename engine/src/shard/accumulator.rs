//! The record accumulator of an appender: callers add single records, and the shard drains them as batches. Kafka's producer has the same
//! in `RecordAccumulator`.
//!
//! ```text
//! caller: lock ─▶ record behind the others ─▶ nobody was called? a message to the shard
//! shard:  the message's turn to be written ─▶ lock, take all that is there ─▶ write ─▶ answer
//! ```
//!
//! Batches grow with the load, without a timer: a lone record is written at once, and the next ones accumulate meanwhile. The caller seals
//! full batches, and the shard seals only the last batch of a drain.
//!
//! The acknowledged records are always a prefix: drains are written in order, and nothing is drained after one has failed.

#![forbid(unsafe_code)]

use super::{AppendInfo, Reply};
use crate::error::{Error, Result};
use crate::format::{BatchFault, HEADER_BYTES, NewRecord, OpenBatch, Stamp};
use crate::planted::{Bug, planted};
use crate::sync::{Condvar, Mutex, MutexGuard};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The records that an appender has added and the shard has not drained yet.
#[derive(Debug, Default)]
pub(crate) struct Accumulator {
    state: Mutex<AccumulatorState>,
    /// Signals that there is room again, or that records were acknowledged.
    changed: Condvar,
    /// Records below this number are answered.
    acknowledged: AtomicU64,
    /// Nothing was taken since a record found no room. Changes under the lock only.
    full: AtomicBool,
}

#[derive(Debug, Default)]
struct AccumulatorState {
    /// Whole batches, and at the end the one that is open.
    bytes: Vec<u8>,
    open: OpenBatch,
    /// The number of the next record, and of the first in `bytes`.
    appended: u64,
    taken: u64,
    /// The buffer of the last drain, which the next one reuses.
    spare: Vec<u8>,
    /// The shard was sent a message, and has not drained the records yet.
    called: bool,
    sleepers: usize,
    receipts: Option<Vec<Receipt>>,
    failed: Option<Failure>,
}

impl AccumulatorState {
    /// The error after which no more records are drained.
    fn failure(&self) -> Option<&Failure> {
        self.failed.as_ref().filter(|_| !planted(Bug::TakePastFailure))
    }

    /// False if there is no room for the record.
    fn add(
        &mut self,
        record: &NewRecord<'_>,
        limits: AccumulatorLimits,
    ) -> std::result::Result<bool, Refused> {
        if limits.needs_keys && record.key.is_none() {
            return Err(BatchFault::KeyMissing { record: 0 }.into());
        }
        let measured = loop {
            let measured = self.open.measure(record)?;
            let batch_bytes = self.bytes.len() - self.open.start() + measured.bytes;
            if self.open.is_empty() || batch_bytes <= limits.batch_bytes {
                break measured;
            }
            // The record becomes the first of the next batch, where its deltas have other lengths.
            let next = OpenBatch::at(self.bytes.len());
            std::mem::replace(&mut self.open, next).seal(&mut self.bytes, &Stamp::default())?;
        };
        let bytes = HEADER_BYTES + measured.bytes;
        if self.open.is_empty() && bytes > limits.batch_bytes_max {
            return Err(Refused::TooLarge(bytes));
        }
        if !self.bytes.is_empty() && self.bytes.len() + bytes > limits.bytes_max {
            return Ok(false);
        }
        self.open.write(&mut self.bytes, &measured, record);
        self.appended += 1;
        Ok(true)
    }
}

#[derive(Debug)]
struct Failure {
    /// The number of the first record that is not in the log.
    from: u64,
    error: Error,
}

/// Where some of an appender's records are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Receipt {
    /// The number of the first of them, as [`crate::Appender::append`] gave it.
    pub first: u64,
    /// The first has `base_offset`, each next one the next offset.
    pub info: AppendInfo,
}

/// The size limits of an accumulator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AccumulatorLimits {
    /// A batch is closed when it would pass this.
    pub(crate) batch_bytes: usize,
    /// A batch of one record is refused over this; at least `batch_bytes`.
    pub(crate) batch_bytes_max: usize,
    /// A caller waits when all batches together would exceed this.
    pub(crate) bytes_max: usize,
    /// The partition is compacted.
    pub(crate) needs_keys: bool,
}

/// The result of adding records.
pub(crate) enum Pushed {
    /// So many of them, from the first on, have these numbers; with whether the shard is to be called.
    In(Range<u64>, bool),
    /// There is no room now.
    Full,
}

impl Accumulator {
    pub(crate) fn new(receipts: bool) -> Arc<Accumulator> {
        let accumulator = Accumulator::default();
        accumulator.lock().receipts = receipts.then(Vec::new);
        Arc::new(accumulator)
    }

    /// Adds records until the accumulator is full or a record is refused. A refusal is reported only if it is that of the first record.
    pub(crate) fn push(
        &self,
        records: &[NewRecord<'_>],
        limits: AccumulatorLimits,
    ) -> std::result::Result<Pushed, Refused> {
        let mut guard = self.lock();
        let state = &mut *guard;
        if let Some(failure) = state.failure() {
            return Err(Refused::Failed(failure.error.repeat()));
        }
        let first = state.appended;
        for record in records {
            match state.add(record, limits) {
                Ok(true) => {}
                _ if state.appended > first => break,
                Ok(false) => {
                    self.full.store(true, Ordering::Relaxed);
                    return Ok(Pushed::Full);
                }
                Err(refused) => return Err(refused),
            }
        }
        let calls = state.appended > first && !std::mem::replace(&mut state.called, true);
        Ok(Pushed::In(first..state.appended, calls))
    }

    /// Records so far.
    pub(crate) fn appended(&self) -> u64 {
        self.lock().appended
    }

    /// Records below this number are as durable as was asked for.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Acquire)
    }

    /// Moves what was answered since the last call to the end of `into`.
    pub(crate) fn take_receipts(&self, into: &mut Vec<Receipt>) {
        if let Some(receipts) = &mut self.lock().receipts {
            into.append(receipts);
        }
    }

    /// True if something was taken since a record found no room, or failed: it is worth another try.
    pub(crate) fn has_room(&self) -> bool {
        !self.full.load(Ordering::Relaxed)
    }

    /// Sleeps until there is room. Others may have filled it by then.
    pub(crate) fn wait_for_room(&self) {
        drop(self.sleep_until(|_| self.has_room()));
    }

    /// Whether all records below a number are answered; `None` if that is still to be seen.
    pub(crate) fn outcome(&self, below: u64) -> Option<Result<()>> {
        self.outcome_in(&self.lock(), below)
    }

    /// Sleeps until all records below a number are answered.
    pub(crate) fn wait_for(&self, below: u64) -> Result<()> {
        let state = self.sleep_until(|state| self.outcome_in(state, below).is_some());
        self.outcome_in(&state, below).unwrap_or(Ok(()))
    }

    fn outcome_in(&self, state: &AccumulatorState, below: u64) -> Option<Result<()>> {
        if below <= self.acknowledged() {
            return Some(Ok(()));
        }
        let failure = state.failed.as_ref().filter(|failure| failure.from < below)?;
        // What came before it may still be on its way to the disk.
        (failure.from <= self.acknowledged()).then(|| Err(failure.error.repeat()))
    }

    fn sleep_until(
        &self,
        done: impl Fn(&AccumulatorState) -> bool,
    ) -> MutexGuard<'_, AccumulatorState> {
        let mut state = self.lock();
        while !done(&state) {
            state.sleepers += 1;
            state = self.changed.wait(state);
            state.sleepers -= 1;
        }
        state
    }

    fn lock(&self) -> MutexGuard<'_, AccumulatorState> {
        self.state.lock()
    }
}

/// Why a record was not taken.
#[derive(Debug)]
pub(crate) enum Refused {
    /// Something is wrong with the record.
    Record(BatchFault),
    /// It has so many bytes as the only one of a batch.
    TooLarge(usize),
    /// An earlier one could not be written.
    Failed(Error),
}

impl From<BatchFault> for Refused {
    fn from(fault: BatchFault) -> Refused {
        Refused::Record(fault)
    }
}

/// The shard's handle on an accumulator. It first obliges the shard to drain the records, and then to acknowledge them.
#[derive(Debug)]
pub(crate) struct DrainHandle {
    accumulator: Option<Arc<Accumulator>>,
    /// Number of the first record that was taken, and behind the last.
    first: u64,
    next: u64,
}

impl Reply {
    /// Has everything taken from `gather` that is there when its turn comes.
    pub(crate) fn accumulator(accumulator: &Arc<Accumulator>) -> Reply {
        Reply::Accumulator(DrainHandle {
            accumulator: Some(Arc::clone(accumulator)),
            first: 0,
            next: 0,
        })
    }
}

impl DrainHandle {
    /// Drains all records as whole batches. It drains nothing after a failure.
    pub(super) fn take(&mut self) -> Bytes {
        let Some(accumulator) = &self.accumulator else { return Bytes::new() };
        let mut state = accumulator.lock();
        state.called = false;
        let spare = std::mem::take(&mut state.spare);
        let mut bytes = std::mem::replace(&mut state.bytes, spare);
        let open = std::mem::replace(&mut state.open, OpenBatch::at(0));
        (self.first, self.next) = (state.taken, state.appended);
        state.taken = state.appended;
        accumulator.full.store(false, Ordering::Relaxed);
        let failed = state.failure().is_some();
        if state.sleepers > 0 {
            accumulator.changed.notify_all();
        }
        drop(state);
        // The last batch may be sealed already, by a record that found no room behind it.
        let sealed = open.is_empty() || open.seal(&mut bytes, &Stamp::default()).is_ok();
        if failed || !sealed {
            return Bytes::new();
        }
        Bytes::from_owner(DrainedBytes { bytes, accumulator: Arc::clone(accumulator) })
    }

    pub(super) fn answer(mut self, result: Result<AppendInfo>) {
        self.tell(result);
    }

    fn tell(&mut self, result: Result<AppendInfo>) {
        let Some(accumulator) = self.accumulator.take() else { return };
        let mut state = accumulator.lock();
        match result {
            Ok(info) => {
                accumulator.acknowledged.store(self.next, Ordering::Release);
                if let Some(receipts) = &mut state.receipts {
                    receipts.push(Receipt { first: self.first, info });
                }
            }
            Err(error) => {
                let from = if self.next == 0 { state.taken } else { self.first };
                // An earlier drain may fail after a later one, since it was still on its way to the disk.
                if state.failed.as_ref().is_none_or(|failure| from < failure.from) {
                    state.failed = Some(Failure { from, error });
                }
                accumulator.full.store(false, Ordering::Relaxed);
            }
        }
        if state.sleepers > 0 {
            accumulator.changed.notify_all();
        }
    }
}

impl Drop for DrainHandle {
    fn drop(&mut self) {
        self.tell(Err(Error::Closed { what: "the engine".into() }));
    }
}

/// The bytes of one drain. The drain after the next one reuses their buffer.
struct DrainedBytes {
    bytes: Vec<u8>,
    accumulator: Arc<Accumulator>,
}

impl AsRef<[u8]> for DrainedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for DrainedBytes {
    fn drop(&mut self) {
        self.bytes.clear();
        let mut state = self.accumulator.lock();
        if state.spare.capacity() < self.bytes.capacity() {
            state.spare = std::mem::take(&mut self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, Instant};

    const LIMITS: AccumulatorLimits = AccumulatorLimits {
        batch_bytes: 200,
        batch_bytes_max: 1_000,
        bytes_max: 1_000,
        needs_keys: false,
    };

    fn fill(accumulator: &Accumulator) {
        let record = NewRecord { timestamp: 1, key: None, value: Some(&[7; 100]), headers: &[] };
        while matches!(accumulator.push(&[record], LIMITS).unwrap(), Pushed::In(..)) {}
    }

    #[test]
    fn who_waits_for_room_tries_again_after_a_take_though_others_have_filled_it() {
        let accumulator = Accumulator::new(false);
        fill(&accumulator);
        assert!(!accumulator.has_room());
        let mut to = DrainHandle { accumulator: Some(Arc::clone(&accumulator)), first: 0, next: 0 };
        assert!(!to.take().is_empty());
        let record = NewRecord { timestamp: 1, key: None, value: Some(&[7; 900]), headers: &[] };
        assert!(matches!(accumulator.push(&[record], LIMITS), Ok(Pushed::In(_, true))));
        let waits = Arc::clone(&accumulator);
        // Who runs the engine itself would sleep over its own work.
        let thread = std::thread::spawn(move || waits.wait_for_room());
        let start = Instant::now();
        while !thread.is_finished() {
            assert!(start.elapsed() < Duration::from_secs(20), "it sleeps until the next take");
            std::thread::sleep(Duration::from_millis(1));
        }
        thread.join().unwrap();
    }
}
