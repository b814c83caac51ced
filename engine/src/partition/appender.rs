//! Records in, batches out.

#![forbid(unsafe_code)]

use super::{AppendOptions, Partition, leader};
use crate::error::{Error, Result};
use crate::format::{BatchFault, NewRecord};
use crate::log::{AppendRequest, LogShared};
use crate::shard::{
    Accumulator, AccumulatorLimits, AppendReply, Message, Pushed, Receipt, Refused, Reply,
    spin_until,
};
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

/// How an [`Appender`] gathers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AppenderOptions {
    /// What its records are appended with.
    pub append: AppendOptions,
    /// A batch is closed when it would pass this: what a consumer decodes at once. At most the partition's
    /// `batch_bytes_max`; a longer record gets a batch of its own. Default 64 KiB.
    pub batch_bytes: usize,
    /// [`Appender::append`] waits while more than this was handed over and not taken; twice as much is in memory
    /// at most. Default 512 KiB.
    pub gathered_bytes_max: usize,
    /// Keep where the records are for [`Appender::receipts`], which must then be called now and then.
    pub receipts: bool,
}

impl Default for AppenderOptions {
    fn default() -> AppenderOptions {
        AppenderOptions {
            append: AppendOptions::default(),
            batch_bytes: 64 << 10,
            gathered_bytes_max: 512 << 10,
            receipts: false,
        }
    }
}

/// Takes records one by one and appends them in batches, which grow with the load: a lone record goes off at once,
/// and while it is written the next ones gather. Any number of threads may use it.
///
/// What it acknowledges is a prefix of what it was given: after a batch that could not be written nothing more is
/// taken, and every call says why. To go on from there, look at [`Appender::acknowledged`] and make a new one.
/// Dropped, it leaves what it was given to the shard, which writes it; [`Appender::flush`] says whether it did.
///
/// Batches are not compressed: for that, and for idempotent producers, make them with
/// [`crate::format::BatchBuilder`] and [`Partition::submit`] them.
///
/// ```
/// # use loglane::{AppendOptions, AppenderOptions, Config, Engine, Offset};
/// # let dir = tempfile::tempdir()?;
/// # let engine = Engine::open(Config::new(dir.path()))?;
/// # let partition = engine.create_topic("clicks", 1)?.remove(0);
/// let durable = AppenderOptions { append: AppendOptions::durable(), ..Default::default() };
/// let appender = partition.appender(durable)?;
/// for click in 0..10_000_u32 {
///     appender.append(1_700_000_000_000, None, Some(&click.to_le_bytes()), &[])?;
/// }
/// appender.flush()?; // all of them are on disk
/// assert_eq!(partition.log_end_offset(), Offset(10_000));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Appender {
    partition: Partition,
    options: AppenderOptions,
    accumulator: Arc<Accumulator>,
}

impl Partition {
    /// Appends records one by one; see [`Appender`].
    ///
    /// # Errors
    /// [`crate::Error::Closed`], and what opening a parked partition meets.
    pub fn appender(&self, options: AppenderOptions) -> Result<Appender> {
        self.log()?;
        Ok(Appender {
            partition: self.clone(),
            options,
            accumulator: Accumulator::new(options.receipts),
        })
    }
}

impl Appender {
    /// Hands a record over. `timestamp` is Unix ms; `None` for key or value is null. Returns its number: 0 for the
    /// first. It waits only while too much is gathered, never for the disk alone.
    ///
    /// # Errors
    /// [`crate::Error::TooLarge`] and [`crate::Error::InvalidBatch`] (a compacted partition asks for keys) for this
    /// record only; after a failed write its error, always.
    pub fn append(
        &self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) -> Result<u64> {
        Ok(self.append_some(&[NewRecord { timestamp, key, value, headers }])?.start)
    }

    /// Hands several records over at once, from the first on, as many as there is room for: at least one. Returns their
    /// numbers. Of small records twice as many go in as one by one.
    ///
    /// # Errors
    /// As [`Appender::append`], for the first record. One behind it that is refused ends the call before it: then the
    /// next call says why.
    pub fn append_some(&self, records: &[NewRecord<'_>]) -> Result<Range<u64>> {
        let log = self.partition.log()?;
        let limits = self.limits(&log);
        let dated = self.dated(records);
        let records = self.in_time(&log, &dated)?;
        loop {
            match self.accumulator.push(records, limits) {
                Ok(Pushed::In(numbers, calls)) => {
                    if calls {
                        self.call();
                    }
                    return Ok(numbers);
                }
                Ok(Pushed::Full) => {
                    self.partition.check_may_wait()?;
                    self.wait_for_room();
                }
                Err(Refused::Failed(error)) => return Err(error),
                Err(Refused::TooLarge(bytes)) => {
                    return Err(self.partition.too_large(bytes, limits.batch_bytes_max));
                }
                Err(Refused::Record(fault)) => return Err(self.partition.invalid(0, fault)),
            }
        }
    }

    /// The same records, none without its time.
    fn dated<'r, 'd>(&self, records: &'r [NewRecord<'d>]) -> Cow<'r, [NewRecord<'d>]> {
        if records.iter().all(|record| record.timestamp != NewRecord::NOW) {
            return Cow::Borrowed(records);
        }
        let now_ms = self.partition.retention_context().clock.now_ms();
        records.iter().map(|record| record.dated(|| now_ms)).collect()
    }

    /// How many records were handed over.
    #[must_use]
    pub fn appended(&self) -> u64 {
        self.accumulator.appended()
    }

    /// Records below this number are in the log, as durable as was asked for.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.accumulator.acknowledged()
    }

    /// Waits until the record with this number is acknowledged, and so all before it.
    ///
    /// # Errors
    /// What the first failed write met, if it was not after this record; [`crate::Error::Config`] for a number that no
    /// record has yet.
    pub fn wait(&self, number: u64) -> Result<()> {
        if number >= self.accumulator.appended() {
            let reason = format!("no record has the number {number} yet");
            return Err(Error::Config { key: "number", reason });
        }
        self.wait_below(number + 1)
    }

    /// Waits until all that was handed over is acknowledged; returns how many records that are.
    ///
    /// # Errors
    /// What the first failed write met.
    pub fn flush(&self) -> Result<u64> {
        let below = self.accumulator.appended();
        self.wait_below(below)?;
        Ok(below)
    }

    fn wait_below(&self, below: u64) -> Result<()> {
        if let Some(outcome) = self.accumulator.outcome(below) {
            return outcome;
        }
        self.partition.check_may_wait()?;
        self.partition.inner.shard.drive_until(|| self.accumulator.outcome(below).is_some());
        spin_until(|| self.accumulator.acknowledged() >= below);
        self.accumulator.wait_for(below)
    }

    /// Moves to the end of `into` where records are that were acknowledged since the last call, in order. Nothing
    /// without [`AppenderOptions::receipts`].
    pub fn receipts(&self, into: &mut Vec<Receipt>) {
        self.accumulator.take_receipts(into);
    }

    /// The records before the first whose timestamp the topic does not take now: one at least.
    fn in_time<'r, 'd>(
        &self,
        log: &LogShared,
        records: &'r [NewRecord<'d>],
    ) -> Result<&'r [NewRecord<'d>]> {
        let Some((earliest, latest)) = self.partition.asked_of(&log.config.load()).times else {
            return Ok(records);
        };
        let is_late =
            |r: &NewRecord<'_>| r.timestamp != -1 && !(earliest..=latest).contains(&r.timestamp);
        match records.iter().position(is_late) {
            None => Ok(records),
            Some(0) => {
                let timestamp = records.first().map_or(-1, |record| record.timestamp);
                let fault = BatchFault::Timestamp { record: 0, timestamp, earliest, latest };
                Err(self.partition.invalid(0, fault))
            }
            Some(count) => Ok(records.get(..count).unwrap_or_default()),
        }
    }

    /// What the partition's settings of now allow.
    fn limits(&self, log: &LogShared) -> AccumulatorLimits {
        let config = log.config.load();
        let segment = config.segment_bytes as usize;
        let max = (config.batch_bytes_max as usize).min(segment);
        AccumulatorLimits {
            batch_bytes: self.options.batch_bytes.min(max),
            batch_bytes_max: max,
            bytes_max: self.options.gathered_bytes_max.min(segment),
            needs_keys: config.cleanup_policy.compacts(),
        }
    }

    /// Tells the shard that there is something to take.
    fn call(&self) {
        let AppendOptions { durability, .. } = self.options.append;
        // What it takes is not known yet, and bounded by the gather itself.
        let reply =
            AppendReply { reply: Reply::accumulator(&self.accumulator), durability, bytes: 0 };
        let request =
            AppendRequest { bytes: Default::default(), origin: leader(self.options.append), reply };
        let Partition { inner } = &self.partition;
        inner.shard.send_anywhere(Message::Append(inner.slot, request));
    }

    fn wait_for_room(&self) {
        self.partition.inner.shard.drive_until(|| self.accumulator.has_room());
        spin_until(|| self.accumulator.has_room());
        self.accumulator.wait_for_room();
    }
}
