//! `loglane bench append`.

#![forbid(unsafe_code)]

use super::limit::{Recycled, write_loop};
use super::work::{ROOM_USUAL, Work};
use super::{Figures, Round, batch_at, batch_of, print_rates, sample_batch, sample_value, timed};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::{Args, ValueEnum};
use loglane::io::{Clock, SystemClock};
use loglane::{
    AppendOptions, Appender, AppenderOptions, Bytes, Completion, CompletionQueue, CompletionSink,
    Durability, Engine, Error, NewRecord, Partition, SettingsChange, ToAppend,
};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The number of writes that the bare loop has under way if the engine has several. They share as many batches as the engine has.
const LIMIT_IN_FLIGHT: u16 = 4;
/// One of them gathers no more than this.
const LIMIT_WRITE_BYTES_MAX: usize = 1 << 20;
/// If the measurement takes this many seconds or more, the engine also runs without a pause.
const SUSTAINED_S: f64 = 30.0;
/// A run without a pause keeps this many bytes, and deletes older records as retention would.
const SUSTAINED_BYTES_KEPT: u64 = 4 << 30;
/// The time of one round of either side.
const ROUND: Duration = Duration::from_millis(250);
/// With retention, the engine first runs until it recycles segments, but no longer than this.
const WARM_MAX: Duration = Duration::from_secs(60);
/// With retention, batches get a new timestamp this often.
const RENEW: Duration = Duration::from_millis(10);
/// The largest number of bytes in one round. They fit into the page cache before the kernel begins to write them back.
const ROUND_BYTES_MAX: u64 = 512 << 20;

/// Append batches, and compare the rate with that of a bare loop
#[derive(Args)]
pub(crate) struct Append {
    /// Partitions, appended to in turn
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    partitions: u32,
    /// Bytes of a batch
    #[arg(long, default_value_t = 16384, value_parser = crate::arguments::bytes_usize)]
    batch_bytes: usize,
    /// Bytes of a record's value
    #[arg(long, default_value_t = 1024, value_parser = crate::arguments::bytes_usize)]
    record_bytes: usize,
    /// Make each batch from its records, like a host that has single records
    #[arg(long)]
    build: bool,
    /// Pass this many records at a time to an appender, which makes the batches
    #[arg(long, value_name = "RECORDS", conflicts_with_all = ["build", "in_flight"],
        value_parser = clap::value_parser!(u16).range(1..))]
    appender: Option<u16>,
    /// written: in the page cache; durable: on disk
    #[arg(long, value_enum, default_value_t = Class::Written)]
    class: Class,
    /// The time for the engine; the bare loop takes as long again. From 30 s on, the engine first runs that long
    /// without a pause, and the slowest second is printed
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Appends under way at once [default: 512 and 4 for each partition, durable 1]
    #[arg(long)]
    in_flight: Option<usize>,
    /// Appends submitted with one call, all to the same partition
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    together: u16,
    /// Let retention keep this many bytes of each partition, in segments of that size, which the engine may then recycle
    #[arg(long, value_parser = crate::arguments::bytes_usize, conflicts_with_all = ["build", "appender"])]
    retention_bytes: Option<usize>,
    /// Threads that own partitions [default: one for each core]
    #[arg(long)]
    shards: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Class {
    Written,
    Durable,
}

impl Append {
    pub(super) fn run(self, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        // Small rounds are over at once, and most of the time goes into deleting them.
        let time_max =
            Duration::try_from_secs_f64(self.seconds * 4.0).ok().filter(|_| work.room < ROOM_USUAL);
        print_rates(self.measure(work, time_max.unwrap_or(Duration::MAX))?, work, out)
    }

    /// Measures until the engine has had its time, or until all rounds together have taken `time_max`.
    pub(super) fn measure(self, work: &Work, time_max: Duration) -> Result<Value, Failure> {
        let dir = work.new_dir()?;
        let bytes_max = ROUND_BYTES_MAX.min(work.room / 4);
        let (batch, records) = sample_batch(self.batch_bytes, self.record_bytes)?;
        let mut config = work.config(dir.path().join("data"));
        config.shards = self.shards.unwrap_or(config.shards);
        config.inflight_bytes_max = 512 << 20;
        config.file_delete_delay_ms = 0;
        config.partition.batch_bytes_max = u32::MAX >> 1;
        if self.retention_bytes.is_some() {
            // The program's commands run without retention.
            config.retention_check_interval_ms = 1000;
        }
        let engine = Engine::open(config)?;
        let mut figures = Figures::new();
        figures.backend = engine.backend().kind.name();
        let in_flight = self.in_flight_max();
        let gathered = in_flight / usize::from(LIMIT_IN_FLIGHT);
        let gathered = gathered.min(LIMIT_WRITE_BYTES_MAX / batch.len()).max(1);
        let mut recycled = match self.class {
            Class::Durable => Some(Recycled::new(
                &dir.path().join("recycled"),
                gathered * batch.len(),
                work.room,
            )?),
            Class::Written => None,
        };
        let mut driver = Driver::new(&batch, records, self.class, in_flight)?;
        driver.builds = self.build.then(|| sample_value(self.record_bytes));
        driver.together = usize::from(self.together).min(in_flight);
        let partitions = engine.create_topic_with("bench", self.partitions, &self.settings())?;
        if let Some(bytes) = self.retention_bytes {
            driver.renews = Some((sample_value(self.record_bytes), Instant::now()));
            driver.batch = dated_batch(&sample_value(self.record_bytes), records)?;
            // The fifth segment is the first that can be a recycled one.
            let bytes = (5 * bytes as u64).saturating_mul(self.partitions.into());
            driver.round(&partitions, WARM_MAX, bytes)?;
            driver.latencies_ns.clear();
        }
        let value = sample_value(self.record_bytes);
        let record = NewRecord {
            timestamp: 1_700_000_000_000,
            key: None,
            value: Some(&value),
            headers: &[],
        };
        let together = vec![record; self.appender.unwrap_or_default().into()];
        let mut appenders = Vec::new();
        if self.appender.is_some() {
            let options = AppenderOptions { append: driver.options, ..AppenderOptions::default() };
            for partition in &partitions {
                appenders.push(partition.appender(options)?);
            }
        }
        let mut measured = Duration::ZERO;
        // The first round of each side does not count, because it warms up files, memory and branch predictors.
        let mut warm = false;
        if self.seconds >= SUSTAINED_S {
            let time = Duration::try_from_secs_f64(self.seconds).unwrap_or(Duration::MAX);
            driver.sustain(&partitions, time, work.room)?;
            driver.latencies_ns.clear();
        }
        let start = Instant::now();
        while figures.engine.is_empty()
            || measured.as_secs_f64() < self.seconds.min(SUSTAINED_S / 2.0)
                && start.elapsed() < time_max
        {
            let limit = timed(|| match &mut recycled {
                Some(recycled) if in_flight > 1 => {
                    recycled.write_loop_many(LIMIT_IN_FLIGHT, gathered as u64, records, ROUND)
                }
                Some(recycled) => recycled.write_loop(records, ROUND),
                None => {
                    let path = dir.path().join("limit");
                    write_loop(&path, &batch, records, ROUND, bytes_max)
                }
            })?;
            if recycled.is_none() {
                let _ = std::fs::remove_file(dir.path().join("limit"));
            }
            let before = work.device.traffic();
            let round = timed(|| match appenders.as_slice() {
                [] => driver.round(&partitions, ROUND, bytes_max),
                appenders => hand_over(appenders, &together, ROUND, bytes_max),
            })?;
            let traffic = work.device.since(before);
            // This deletes old records as retention would, so that each round has new segments and the disk does not
            // fill.
            if self.retention_bytes.is_none() {
                for partition in &partitions {
                    partition.delete_records(partition.log_end_offset())?;
                }
                wait_for_unlinks(engine.dir());
            }
            if std::mem::replace(&mut warm, true) {
                measured += round.time;
                figures.limit.push(limit);
                figures.engine.push(round);
                figures.traffic.push(traffic);
                driver.take_latencies(&mut figures);
            } else {
                driver.latencies_ns.clear();
            }
        }
        engine.close()?;
        let class = if self.class == Class::Durable { "durable" } else { "written" };
        let mut setup = json!({
            "partitions": self.partitions, "batch_bytes": batch.len(), "class": class,
            "record_bytes": self.record_bytes, "in_flight": self.in_flight_max(),
            "together": driver.together,
        });
        if let (Some(setup), false) = (setup.as_object_mut(), driver.per_second.is_empty()) {
            let mean = driver.per_second.iter().sum::<u64>() / driver.per_second.len() as u64;
            let slowest = driver.per_second.iter().min().copied().unwrap_or(0);
            setup.insert("sustained_bytes_per_s".into(), json!(mean));
            setup.insert("slowest_second_bytes".into(), json!(slowest));
            setup.insert("slowest_second_ratio".into(), json!(slowest as f64 / mean as f64));
            setup.insert("per_second_bytes".into(), json!(driver.per_second));
        }
        Ok(figures.with("append", setup))
    }

    fn settings(&self) -> SettingsChange {
        match self.retention_bytes {
            Some(bytes) => SettingsChange::new()
                .segment_bytes(u32::try_from(bytes).unwrap_or(u32::MAX))
                .retention_bytes(Some(bytes as u64)),
            None => SettingsChange::new(),
        }
    }

    fn in_flight_max(&self) -> usize {
        self.in_flight.unwrap_or(match self.class {
            Class::Written => 512.max(4 * self.partitions as usize),
            Class::Durable => 1,
        })
    }
}

/// Passes the same records to each appender in turn, again and again, and waits for the last answers.
fn hand_over(
    appenders: &[Appender],
    together: &[NewRecord<'_>],
    time: Duration,
    bytes_max: u64,
) -> Result<Round, Failure> {
    let bytes: usize = together.iter().filter_map(|record| record.value).map(<[u8]>::len).sum();
    let mut round = Round::default();
    let (mut turn, start) = (appenders.iter().cycle(), Instant::now());
    while start.elapsed() < time && round.bytes < bytes_max {
        let Some(appender) = turn.next() else { break };
        let mut left = together;
        while !left.is_empty() {
            let taken = appender.append_some(left)?;
            let count = usize::try_from(taken.end - taken.start).unwrap_or(left.len());
            left = left.get(count..).unwrap_or_default();
        }
        round.records += together.len() as u64;
        round.bytes += bytes as u64;
    }
    for appender in appenders {
        appender.flush()?;
    }
    Ok(round)
}

/// A batch with the present time, as a producer makes it. A recycled segment takes only batches that are later than its old ones.
fn dated_batch(value: &[u8], records: u64) -> Result<Bytes, Failure> {
    Ok(batch_at(SystemClock::default().now_ms(), value, records)?.into_bytes())
}

/// Waits until the deleted files of a round are removed, so that the next round does not pay for it.
fn wait_for_unlinks(dir: &std::path::Path) {
    /// The engine removes files much sooner. The bench does not wait longer than this.
    const WAIT_MAX: Duration = Duration::from_secs(20);
    let start = Instant::now();
    let any_deleted = || {
        let partitions = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let mut files = partitions.flat_map(|p| std::fs::read_dir(p.path()).into_iter().flatten());
        files.any(|f| f.is_ok_and(|f| f.path().extension().is_some_and(|e| e == "deleted")))
    };
    while any_deleted() && start.elapsed() < WAIT_MAX {
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Keeps appends under way.
struct Driver {
    batch: Bytes,
    /// The value of each record, if batches are made anew.
    builds: Option<Vec<u8>>,
    /// The same if the batch gets the present time now and then, with when it did last.
    renews: Option<(Vec<u8>, Instant)>,
    records: u64,
    options: AppendOptions,
    in_flight_max: usize,
    together: usize,
    queue: Arc<CompletionQueue>,
    done: Vec<Completion>,
    /// When the append with this token, modulo the limit, was submitted.
    started: Vec<Instant>,
    latencies_ns: Vec<u64>,
    /// The bytes that were appended in each second of a run without a pause.
    per_second: Vec<u64>,
}

impl Driver {
    fn new(
        batch: &[u8],
        records: u64,
        class: Class,
        in_flight_max: usize,
    ) -> Result<Driver, Failure> {
        let durability = match class {
            Class::Written => Durability::Written,
            Class::Durable => Durability::Durable,
        };
        Ok(Driver {
            batch: Bytes::copy_from_slice(batch),
            builds: None,
            renews: None,
            records,
            options: AppendOptions { durability, leader_epoch: None },
            in_flight_max: in_flight_max.max(1),
            together: 1,
            queue: CompletionQueue::new()?,
            done: Vec::new(),
            started: vec![Instant::now(); in_flight_max.max(1)],
            latencies_ns: Vec::new(),
            per_second: Vec::new(),
        })
    }

    fn next_batch(&self) -> Result<ToAppend, Failure> {
        match &self.builds {
            None => Ok(self.batch.clone().into()),
            Some(value) => Ok(batch_of(value, self.records)?.into()),
        }
    }

    /// Appends for this time without a pause, and counts the bytes of each second.
    fn sustain(
        &mut self,
        partitions: &[Partition],
        time: Duration,
        room: u64,
    ) -> Result<(), Failure> {
        let (start, mut kept) = (Instant::now(), 0);
        while start.elapsed() < time {
            let second = Instant::now();
            let round = self.round(partitions, Duration::from_secs(1), u64::MAX)?;
            let ms = u64::try_from(second.elapsed().as_millis()).unwrap_or(u64::MAX);
            self.per_second.push(round.bytes * 1000 / ms.max(1));
            kept += round.bytes;
            if kept > SUSTAINED_BYTES_KEPT.min(room / 4) {
                for partition in partitions {
                    let half = partition.log_end_offset().0 - partition.log_start_offset().0;
                    let before = partition.log_start_offset().0 + half / 2;
                    partition.delete_records(loglane::Offset(before))?;
                }
                kept /= 2;
            }
            self.latencies_ns.clear();
        }
        Ok(())
    }

    /// One append after the other, each answered before the next.
    fn round_of_one(
        &mut self,
        partitions: &[Partition],
        time: Duration,
        bytes_max: u64,
    ) -> Result<Round, Failure> {
        let mut round = Round::default();
        let (mut turn, start) = (partitions.iter().cycle(), Instant::now());
        while start.elapsed() < time && round.bytes < bytes_max {
            let Some(partition) = turn.next() else { break };
            let before = Instant::now();
            partition.append(self.next_batch()?, self.options)?;
            let latency = before.elapsed().as_nanos();
            self.latencies_ns.push(u64::try_from(latency).unwrap_or(u64::MAX));
            round.batches += 1;
            round.records += self.records;
            round.bytes += self.batch.len() as u64;
        }
        Ok(round)
    }

    fn round(
        &mut self,
        partitions: &[Partition],
        time: Duration,
        bytes_max: u64,
    ) -> Result<Round, Failure> {
        if self.in_flight_max == 1 {
            return self.round_of_one(partitions, time, bytes_max);
        }
        let mut round = Round::default();
        let mut free: Vec<usize> = (0..self.in_flight_max).collect();
        let mut turn = partitions.iter().cycle();
        let start = Instant::now();
        let mut ended = false;
        loop {
            ended |= start.elapsed() >= time || round.bytes >= bytes_max;
            while !ended && free.len() >= self.together {
                let Some(partition) = turn.next() else { break };
                let left = free.len() - self.together;
                if !self.submit(partition, free.get(left..).unwrap_or_default())? {
                    break;
                }
                free.truncate(left);
            }
            if ended && free.len() == self.in_flight_max {
                return Ok(round);
            }
            // This look saves a sleep if answers are already there.
            if self.queue.drain(&mut self.done) == 0 {
                self.queue.wait(&mut self.done, Duration::from_secs(1));
            }
            let now = Instant::now();
            if let Some((value, at)) = self.renews.as_mut().filter(|(_, at)| now - *at > RENEW) {
                (self.batch, *at) = (dated_batch(value, self.records)?, now);
            }
            for completion in self.done.drain(..) {
                completion.result?;
                let token = usize::try_from(completion.token).unwrap_or(usize::MAX);
                let started = self.started.get(token).copied().unwrap_or(now);
                let latency = now.saturating_duration_since(started).as_nanos();
                self.latencies_ns.push(u64::try_from(latency).unwrap_or(u64::MAX));
                free.push(token);
                round.batches += 1;
                round.records += self.records;
                round.bytes += self.batch.len() as u64;
            }
        }
    }

    /// Starts an append for each of these tokens. Returns false if the engine has no room for them.
    fn submit(&mut self, partition: &Partition, tokens: &[usize]) -> Result<bool, Failure> {
        for token in tokens {
            if let Some(started) = self.started.get_mut(*token) {
                *started = Instant::now();
            }
        }
        let submitted = if let [token] = tokens {
            partition.submit(self.next_batch()?, self.options, &self.queue, *token as u64)
        } else {
            let queue: Arc<dyn CompletionSink> = Arc::clone(&self.queue) as _;
            let mut appends = partition.appends()?;
            for token in tokens {
                appends.add(self.next_batch()?, self.options, &queue, *token as u64)?;
            }
            appends.submit()
        };
        match submitted {
            Ok(()) => Ok(true),
            Err(Error::Busy { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn take_latencies(&mut self, figures: &mut Figures) {
        for latency in self.latencies_ns.drain(..) {
            figures.latency_ns.saturating_record(latency);
        }
    }
}
