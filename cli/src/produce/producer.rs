//! Accumulates records into batches, keeps many batches in flight, and tracks which lines are stored.

#![forbid(unsafe_code)]

use super::Produce;
use super::lines::Parts;
use super::stored::{Ranges, Stored, push};
use crate::failure::Failure;
use crate::partitioner::Partitioner;
use crate::topics;
use loglane::format::{BatchBuilder, BatchFault, Codec};
use loglane::{AppendOptions, Completion, CompletionQueue, Engine, Error, Partition};
use std::collections::HashMap;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// While nothing else happens, the program looks for a signal this often.
pub(super) const IDLE: Duration = Duration::from_millis(100);
/// The longest line with a codec. Only the codec can tell how small the line gets.
const COMPRESSED_LINE_BYTES_MAX: usize = 256 << 20;
/// The lengths, deltas and counts of one record take at most this many bytes.
const RECORD_OVERHEAD: usize = 36;

/// The records that were acknowledged.
#[derive(Default)]
pub(super) struct AckedTotals {
    pub(super) records: u64,
    /// The size of the stored batches.
    pub(super) bytes: u64,
    pub(super) batches: u64,
    /// Partition, first and last offset.
    pub(super) offsets: Vec<(u32, i64, i64)>,
    pub(super) lines: Stored,
}

/// A partition and the batch that is being gathered for it.
struct Target {
    partition: Option<Partition>,
    batch: BatchBuilder,
    lines: Ranges,
    /// The largest batch that the partition accepts.
    batch_bytes_max: usize,
    /// The name of the setting that limits it.
    limited_by: &'static str,
}

/// A batch that was submitted and has no answer yet.
struct InFlightBatch {
    partition: u32,
    bytes: u64,
    lines: Ranges,
}

pub(super) struct Producer<'a> {
    args: &'a Produce,
    targets: Vec<Target>,
    partitioner: Partitioner,
    headers: Vec<(&'a str, Option<&'a [u8]>)>,
    headers_bytes: usize,
    options: AppendOptions,
    queue: Arc<CompletionQueue>,
    done: Vec<Completion>,
    in_flight: HashMap<u64, InFlightBatch>,
    submitted: u64,
    /// False while the directory is given up to other processes.
    is_attached: bool,
    /// True after a failed append. Then no batch is submitted any more, so that the stored lines end there.
    failed: bool,
    sent: &'a mut AckedTotals,
    /// The time at which the oldest record came that is not submitted yet.
    pub(super) waiting_since: Option<Instant>,
}

impl<'a> Producer<'a> {
    pub(super) fn new(
        args: &'a Produce,
        sent: &'a mut AckedTotals,
    ) -> Result<Producer<'a>, Failure> {
        let header = |(name, value): &'a (String, String)| (name.as_str(), Some(value.as_bytes()));
        let durable = AppendOptions::durable();
        Ok(Producer {
            args,
            targets: Vec::new(),
            partitioner: Partitioner::new(1, args.partition),
            headers: args.headers.iter().map(header).collect(),
            headers_bytes: args.headers.iter().map(|(n, v)| n.len() + v.len() + 10).sum(),
            options: if args.durable { durable } else { AppendOptions::default() },
            queue: CompletionQueue::new()?,
            done: Vec::new(),
            in_flight: HashMap::new(),
            submitted: 0,
            is_attached: false,
            failed: false,
            sent,
            waiting_since: None,
        })
    }

    /// Finds the topic's partitions in an engine that was just opened. Creates the topic if there is none.
    pub(super) fn attach(&mut self, engine: &Engine) -> Result<(), Failure> {
        let args = self.args;
        let mut partitions = engine.topic(&args.topic)?;
        if partitions.is_empty() {
            if !self.targets.is_empty() {
                let line = "was deleted by another process, and is made again";
                let _ = writeln!(io::stderr(), "topic {} {line}", args.topic);
            }
            let change = topics::settings_of_new();
            let settings = args.segment_bytes.map_or(change.clone(), |b| change.segment_bytes(b));
            partitions = engine.create_topic_with(&args.topic, args.partitions, &settings)?;
        }
        // A Kafka directory may have only some partitions of a topic. The highest number still tells how keys are
        // distributed.
        let last = partitions.last().map_or(0, |p| p.name().partition());
        if args.partition.is_some_and(|wanted| wanted > last) {
            let wanted = args.partition.unwrap_or_default();
            let what = format!("topic {} has no partition {wanted}", args.topic);
            return Err(Failure::new(what, format!("its partitions are 0 to {last}")));
        }
        self.targets = (0..=last).map(|_| Target::empty(args.compression)).collect();
        for partition in partitions {
            if let Some(target) = self.targets.get_mut(partition.name().partition() as usize) {
                target.attach(partition);
            }
        }
        self.partitioner = Partitioner::new(last + 1, args.partition);
        self.is_attached = true;
        Ok(())
    }

    pub(super) fn is_attached(&self) -> bool {
        self.is_attached
    }

    /// Submits all records and waits for the answers, because the engine is about to be closed.
    pub(super) fn detach(&mut self) -> Result<(), Failure> {
        self.settle()?;
        self.targets.iter_mut().for_each(|target| target.partition = None);
        self.is_attached = false;
        Ok(())
    }

    /// The length of the longest line that any partition accepts.
    pub(super) fn line_bytes_max(&self) -> usize {
        let most = self.targets.iter().map(|target| target.batch_bytes_max).max().unwrap_or(0);
        if self.args.compression == Codec::None { most } else { COMPRESSED_LINE_BYTES_MAX }
    }

    /// Counts a line that becomes no record.
    pub(super) fn skip(&mut self, line: u64) {
        self.sent.lines.add(line, line);
    }

    /// Adds the record of a line to the batch of its partition. If the batch would get too large, it is submitted
    /// first.
    pub(super) fn record(
        &mut self,
        line: u64,
        timestamp: i64,
        (key, value): Parts<'_>,
    ) -> Result<(), Failure> {
        let length = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
        let bytes = RECORD_OVERHEAD + length(key) + length(value) + self.headers_bytes;
        let mut partition_index = self.partitioner.partition(key);
        let full = self.targets.get(partition_index as usize).is_some_and(|target| {
            !target.batch.is_empty()
                && target.batch.estimated_bytes() + bytes > target.full_at(self.args)
        });
        if full {
            self.submit(partition_index)?;
            partition_index = self.partitioner.partition(key);
        }
        let Some(target) = self.targets.get_mut(partition_index as usize) else {
            unreachable!("the partitioner stays below the count")
        };
        let added = target.batch.append(timestamp, key, value, &self.headers);
        added.map_err(|fault| Failure::new(fault.to_string(), "split the record"))?;
        push(&mut target.lines, line);
        if target.batch.estimated_bytes() >= target.full_at(self.args) {
            self.submit(partition_index)?;
        }
        Ok(())
    }

    /// Submits the batch of a partition. If the engine is busy, this waits.
    fn submit(&mut self, partition_index: u32) -> Result<(), Failure> {
        let Some(target) = self.targets.get_mut(partition_index as usize) else { return Ok(()) };
        if target.batch.is_empty() || self.failed {
            return Ok(());
        }
        let lines = std::mem::take(&mut target.lines);
        let built = target.batch.finish();
        let batch = built.map_err(|fault| Failure::new(fault.to_string(), "split the record"))?;
        self.partitioner.batch_done(partition_index);
        let Some(partition) = target.partition.clone() else {
            self.failed = true;
            let what = format!("partition {}-{partition_index}", self.args.topic);
            return Err(Error::NotFound { what }.into());
        };
        let token = self.submitted;
        loop {
            match partition.submit(batch.clone(), self.options, &self.queue, token) {
                Ok(()) => break,
                Err(Error::Busy { .. }) => self.collect(Duration::from_millis(1))?,
                Err(error) => {
                    self.failed = true;
                    return Err(self.refused(error, partition_index, &lines));
                }
            }
        }
        self.submitted += 1;
        let bytes = batch.as_ref().len() as u64;
        self.in_flight.insert(token, InFlightBatch { partition: partition_index, bytes, lines });
        // Answers are taken now and then, so that they do not take much memory.
        if self.submitted.is_multiple_of(64) {
            self.collect(Duration::ZERO)?;
        }
        Ok(())
    }

    /// Names the line that was refused, and says what to do. Other errors stay as they are.
    fn refused(&self, error: Error, partition_index: u32, lines: &Ranges) -> Failure {
        let line = lines.first().map_or(0, |(line, _)| *line);
        let topic = &self.args.topic;
        match &error {
            Error::TooLarge { bytes, max, .. } => {
                let target = self.targets.get(partition_index as usize);
                self.too_long(line, *bytes, *max, target.map_or("", |target| target.limited_by))
            }
            Error::InvalidBatch { fault: BatchFault::KeyMissing { .. }, .. } => {
                let what = format!("topic {topic} is compacted: it takes no records without a key");
                Failure::new(what, "say what parts key and value in a line, with --key-separator")
            }
            _ => error.into(),
        }
    }

    /// The failure for a line that no batch can hold.
    pub(super) fn too_long(
        &self,
        line: u64,
        bytes: usize,
        max: usize,
        limited_by: &str,
    ) -> Failure {
        let topic = &self.args.topic;
        let what = format!(
            "line {line} is too long: it takes {bytes} bytes, and topic {topic} takes {max}"
        );
        let wanted = (bytes + 1024).next_power_of_two();
        let next =
            format!("split the line, or: loglane topics alter {topic} --set {limited_by}={wanted}");
        Failure::new(what, next)
    }

    /// As [`Producer::too_long`], for a line whose end was not even read.
    pub(super) fn endless(&self, line: u64, bytes: usize) -> Failure {
        let largest = self.targets.iter().max_by_key(|target| target.batch_bytes_max);
        let limited_by = largest.map_or("max.message.bytes", |target| target.limited_by);
        self.too_long(line, bytes, self.line_bytes_max(), limited_by)
    }

    pub(super) fn submit_all(&mut self) -> Result<(), Failure> {
        self.waiting_since = None;
        for partition_index in 0..self.targets.len() {
            self.submit(u32::try_from(partition_index).unwrap_or(u32::MAX))?;
        }
        Ok(())
    }

    /// Takes the answers that are there. Waits up to `timeout` for the first one.
    pub(super) fn collect(&mut self, timeout: Duration) -> Result<(), Failure> {
        if timeout.is_zero() {
            self.queue.drain(&mut self.done);
        } else {
            self.queue.wait(&mut self.done, timeout);
        }
        let mut failure = None;
        for Completion { token, result } in std::mem::take(&mut self.done) {
            let Some(batch) = self.in_flight.remove(&token) else { continue };
            let info = match result {
                Ok(info) => info,
                Err(error) => {
                    self.failed = true;
                    failure = failure.or(Some(error));
                    continue;
                }
            };
            let (first, last) = (info.base_offset.0, info.last_offset.0);
            self.sent.records += (last - first + 1).unsigned_abs();
            self.sent.bytes += batch.bytes;
            self.sent.batches += 1;
            batch.lines.iter().for_each(|(first, last)| self.sent.lines.add(*first, *last));
            match self.sent.offsets.iter_mut().find(|(p, _, _)| *p == batch.partition) {
                Some(range) => range.2 = range.2.max(last),
                None => self.sent.offsets.push((batch.partition, first, last)),
            }
        }
        failure.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Submits the rest, and waits for all answers.
    pub(super) fn settle(&mut self) -> Result<(), Failure> {
        let mut result = self.submit_all();
        while !self.in_flight.is_empty() {
            result = result.and(self.collect(IDLE));
        }
        self.sent.offsets.sort_unstable();
        result
    }
}

impl Target {
    fn empty(codec: Codec) -> Target {
        Target {
            partition: None,
            batch: BatchBuilder::new(codec),
            lines: Vec::new(),
            batch_bytes_max: 0,
            limited_by: "max.message.bytes",
        }
    }

    fn attach(&mut self, partition: Partition) {
        let config = partition.config();
        let (batch, segment) = (config.batch_bytes_max as usize, config.segment_bytes as usize);
        self.batch_bytes_max = batch.min(segment);
        if segment < batch {
            self.limited_by = "segment.bytes";
        }
        self.partition = Some(partition);
    }

    /// The size at which a batch is submitted. It leaves some room, because a codec makes records a little larger that
    /// it cannot compress.
    fn full_at(&self, args: &Produce) -> usize {
        let reserve =
            if args.compression == Codec::None { 0 } else { 64 + self.batch_bytes_max / 32 };
        args.batch_bytes.min(self.batch_bytes_max - reserve.min(self.batch_bytes_max))
    }
}
