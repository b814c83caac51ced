//! `loglane bench compaction`: measures how fast the engine compacts a partition, also beside another program, and how
//! much this slows down appends to another partition.

#![forbid(unsafe_code)]

use super::beside::{Beside, copy_dir, timed};
use super::restart::parse_bytes;
use super::work::Work;
use super::{median, rounded, sample_batch, spread};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::progress::Progress;
use clap::Args;
use hdrhistogram::Histogram;
use loglane::format::{BatchBuilder, Codec, crc32c};
use loglane::{
    AppendOptions, Bytes, CleanupPolicy, CompactionRun, CompletionQueue, Config, Engine, Error,
    Partition, PartitionConfig,
};
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The number of appends that the writer has under way.
const IN_FLIGHT: usize = 64;
/// The time for which appends are measured without a compaction.
const IDLE: Duration = Duration::from_secs(2);
/// The pause between two measured appends. It makes a steady load below the maximum.
const PAUSE: Duration = Duration::from_micros(500);

/// Compact a partition, and time the appends to another one meanwhile
#[derive(Args)]
pub(crate) struct Compaction {
    /// Bytes that are compacted, e.g. 512M or 1G
    #[arg(long, value_parser = parse_bytes, default_value = "1G")]
    bytes: u64,
    /// Of 100 records this many are the newest of their key
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=100))]
    live_percent: u64,
    /// Bytes of a record's value
    #[arg(long, default_value_t = 1024, value_parser = crate::arguments::bytes_usize)]
    record_bytes: usize,
    /// Bytes of a batch
    #[arg(long, default_value_t = 16384, value_parser = crate::arguments::bytes_usize)]
    batch_bytes: usize,
    /// Compression of the batches: none, gzip, snappy, lz4 or zstd
    #[arg(long, default_value = "none")]
    codec: Codec,
    /// Largest segment file
    #[arg(long, default_value_t = 128 << 20)]
    segment_bytes: u32,
    /// Memory for keys
    #[arg(long, value_parser = parse_bytes, default_value = "128M")]
    memory_bytes: u64,
    /// Most bytes that compaction reads and writes in a second; 0 for no limit
    #[arg(long, value_parser = parse_bytes, default_value = "0")]
    bytes_per_s: u64,
    /// Time durable appends instead of written ones
    #[arg(long)]
    durable: bool,
    /// Measure only the compaction, and no appends
    #[arg(long)]
    no_appends: bool,
    /// A program to compare with: it compacts each directory that is named on a line of its standard
    /// input, and answers with a line of seconds
    #[arg(long, value_name = "COMMAND")]
    beside: Option<String>,
    /// The number of rounds; with `--beside` there is one more at the start, which does not count
    #[arg(long, default_value_t = 5)]
    rounds: u32,
}

/// Appends by themselves, beside a thread that only computes, and beside a compaction.
struct AppendRound {
    idle: Histogram<u64>,
    /// The latency of appends while another thread only computes.
    bare: Histogram<u64>,
    busy: Histogram<u64>,
    run: CompactionRun,
    seconds: f64,
    bytes: u64,
    bytes_after: u64,
}

impl AppendRound {
    fn ratio(&self) -> f64 {
        us(&self.busy, 0.99) / us(&self.idle, 0.99).max(0.001)
    }
}

fn us(latency: &Histogram<u64>, quantile: f64) -> f64 {
    latency.value_at_quantile(quantile) as f64 / 1e3
}

/// Keeps a core busy for this time, with the same `nice` value as the engine's compaction.
fn compute(time: Duration) {
    let computing = std::thread::spawn(move || {
        let _ = rustix::process::setpriority_process(None, 10);
        let bytes = vec![7_u8; 1 << 20];
        let start = Instant::now();
        while start.elapsed() < time {
            std::hint::black_box(crc32c(&bytes));
        }
    });
    let _ = computing.join();
}

impl Compaction {
    /// The log, and one copy for the other program.
    pub(super) fn bytes_needed(&self) -> u64 {
        self.bytes.saturating_mul(if self.beside.is_some() { 2 } else { 1 })
    }

    pub(super) fn run(self, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        let dir = work.new_dir()?;
        if let Some(command) = &self.beside {
            self.compare(command, dir.path(), work, out)?;
        }
        if self.no_appends {
            return Ok(Exit::Done);
        }
        self.appends_beside(&dir.path().join("data"), work, out)
    }

    /// Appends to one partition while another is compacted, and while it is not, in turns.
    fn appends_beside(&self, dir: &Path, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        let engine = self.open(dir)?;
        let partition = engine.create_partition("compacted", 0, self.partition_config())?;
        // With two shards on another thread than the first.
        let other = engine.create_partition("other", 0, PartitionConfig::default())?;
        let mut rounds = Vec::new();
        for _ in 0..self.rounds.max(1) {
            self.fill(&partition, work.quiet)?;
            partition.roll()?;
            // What is timed next does not wait for these bytes.
            partition.flush()?;
            rounds.push(self.round(&partition, &other)?);
        }
        engine.close()?;
        let of = |value: &dyn Fn(&AppendRound) -> f64| median(rounds.iter().map(value));
        let [idle, bare, busy] =
            [of(&|r| us(&r.idle, 0.99)), of(&|r| us(&r.bare, 0.99)), of(&|r| us(&r.busy, 0.99))];
        let (ratio, rate) = (of(&AppendRound::ratio), of(&|r| r.bytes as f64 / r.seconds / 1e6));
        let [least, most] = spread(rounds.iter().map(AppendRound::ratio));
        let last = rounds.last();
        let figures = json!({
            "bench": "compaction", "bytes": last.map(|r| r.bytes),
            "bytes_after": last.map(|r| r.bytes_after), "live_percent": self.live_percent,
            "codec": self.codec.name(), "records": last.map(|r| r.run.records_read),
            "passes": last.map(|r| r.run.passes), "seconds": rounded(of(&|r| r.seconds)),
            "mb_per_s": rounded(rate), "rounds": rounds.len(),
            "append_class": if self.durable { "durable" } else { "written" },
            "append_p99_us_idle": idle, "append_p99_us_beside_bare_thread": bare,
            "append_p99_us_busy": busy, "append_p99_ratio": rounded(ratio),
            "append_p99_ratio_min": rounded(least), "append_p99_ratio_max": rounded(most),
            "append_p50_us_idle": of(&|r| us(&r.idle, 0.5)),
            "append_p50_us_busy": of(&|r| us(&r.busy, 0.5)),
        });
        let text = format!(
            "compaction: {rate:.0} MB/s; appends to another partition p99 {idle:.0} us by themselves, \
                 {bare:.0} us beside a thread that only computes, {busy:.0} us beside the compaction: \
                 {ratio:.2} times ({least:.2} to {most:.2} in {} rounds)",
            rounds.len()
        );
        work.report(out, &text, figures)?;
        Ok(Exit::Done)
    }

    fn round(&self, partition: &Partition, other: &Partition) -> Result<AppendRound, Failure> {
        let bytes = partition.stat().bytes;
        let idle = self.time_appends(other, || {
            std::thread::sleep(IDLE);
            Ok(())
        })?;
        let bare = self.time_appends(other, || {
            compute(IDLE);
            Ok(())
        })?;
        let mut compacted = (CompactionRun::default(), Duration::ZERO);
        let busy = self.time_appends(other, || {
            compacted = timed(|| Ok(partition.compact()?))?;
            Ok(())
        })?;
        let (run, time) = compacted;
        let bytes_after = partition.stat().bytes;
        Ok(AppendRound { idle, bare, busy, run, seconds: time.as_secs_f64(), bytes, bytes_after })
    }

    fn partition_config(&self) -> PartitionConfig {
        PartitionConfig {
            cleanup_policy: CleanupPolicy::Compact,
            segment_bytes: self.segment_bytes,
            ..PartitionConfig::default()
        }
    }

    fn open(&self, dir: &Path) -> Result<Engine, Failure> {
        let mut config = Config::new(dir);
        config.compaction_memory_bytes = self.memory_bytes;
        config.compaction_bytes_per_s = self.bytes_per_s;
        // Only when this program says so.
        config.compaction_interval_ms = 86_400_000;
        config.partition = self.partition_config();
        Ok(Engine::open(config)?)
    }

    /// Rounds of the other program and of this one, on copies of one directory.
    fn compare(
        &self,
        command: &str,
        dir: &Path,
        work: &Work,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let io = |e: std::io::Error| Failure::new(format!("cannot copy: {e}"), "look at the disk");
        let input = dir.join("input");
        let engine = self.open(&input)?;
        let partition = engine.create_partition("compacted", 0, self.partition_config())?;
        self.fill(&partition, work.quiet)?;
        partition.roll()?;
        let bytes = partition.stat().bytes;
        engine.close()?;
        let mut other = Beside::start(command)?;
        let rate = |time: Duration| bytes as f64 / time.as_secs_f64() / 1e6;
        let (mut rates, mut ratios) = ([Vec::new(), Vec::new()], Vec::new());
        let mut sizes = [0, 0];
        for round in 0..=self.rounds {
            let theirs = dir.join("theirs");
            copy_dir(&input, &theirs).map_err(io)?;
            let their_time = other.compact(&theirs)?;
            sizes[0] = log_bytes(&theirs).map_err(io)?;
            std::fs::remove_dir_all(&theirs).map_err(io)?;
            let ours = dir.join("ours");
            copy_dir(&input, &ours).map_err(io)?;
            let engine = self.open(&ours)?;
            let partition = engine.partition("compacted", 0)?;
            let (_, our_time) = timed(|| Ok(partition.compact()?))?;
            sizes[1] = partition.stat().bytes;
            engine.close()?;
            std::fs::remove_dir_all(&ours).map_err(io)?;
            // In the first round the other program may still be warming up.
            if round > 0 {
                rates[0].push(rate(their_time));
                rates[1].push(rate(our_time));
                ratios.push(their_time.as_secs_f64() / our_time.as_secs_f64());
            }
        }
        let [theirs, ours] = rates.map(|rates| median(rates.into_iter()));
        let [least, most] = spread(ratios.iter().copied());
        let ratio = median(ratios.into_iter());
        let figures: Value = json!({
            "bench": "compaction-beside", "bytes": bytes, "bytes_after_theirs": sizes[0],
            "bytes_after": sizes[1], "live_percent": self.live_percent,
            "codec": self.codec.name(), "mb_per_s": rounded(ours),
            "mb_per_s_theirs": rounded(theirs), "ratio": rounded(ratio),
            "ratio_min": rounded(least), "ratio_max": rounded(most), "rounds": self.rounds,
        });
        let text = format!(
            "compaction of {bytes} bytes to {}: {ours:.0} MB/s, the other program {theirs:.0} MB/s (to \
                 {}): ratio {ratio:.2} ({least:.2} to {most:.2} in {} rounds)",
            sizes[1], sizes[0], self.rounds
        );
        work.report(out, &text, figures)?;
        Ok(())
    }

    /// Appends records until there are bytes enough. Keys come back after so many records that as many
    /// as wanted are the newest of theirs at the end.
    fn fill(&self, partition: &Partition, quiet: bool) -> Result<(), Failure> {
        let wrong =
            |e: loglane::format::BatchFault| Failure::usage(e.to_string(), "use other sizes");
        let queue = CompletionQueue::new()?;
        let mut progress = Progress::bytes(Some(self.bytes), "written", quiet);
        let record_bytes = self.record_bytes.max(16);
        let keys = (self.bytes / record_bytes as u64 * self.live_percent / 100).max(1);
        let (mut builder, mut done) = (BatchBuilder::new(self.codec), Vec::new());
        let mut value: Vec<u8> = (0..=250).cycle().take(record_bytes).collect();
        let (mut number, mut bytes, mut in_flight) = (0_u64, 0, 0);
        while bytes < self.bytes {
            while builder.estimated_bytes() < self.batch_bytes {
                // Spread over the log: the newer a batch, the more of it stays.
                let key = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % keys;
                if let Some(start) = value.first_chunk_mut::<8>() {
                    *start = number.to_le_bytes();
                }
                let key = format!("key-{key:016}");
                builder
                    .append(1_700_000_000_000, Some(key.as_bytes()), Some(&value), &[])
                    .map_err(wrong)?;
                number += 1;
            }
            let batch = builder.finish().map_err(wrong)?;
            loop {
                match partition.submit(batch.clone(), AppendOptions::default(), &queue, 0) {
                    Ok(()) => break,
                    Err(Error::Busy { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
                in_flight -= queue.wait(&mut done, Duration::from_secs(1));
            }
            in_flight += 1;
            bytes += batch.as_ref().len() as u64;
            progress.add(batch.as_ref().len() as u64);
            if in_flight >= IN_FLIGHT {
                in_flight -= queue.wait(&mut done, Duration::from_secs(1));
            }
            for completion in done.drain(..) {
                completion.result?;
            }
        }
        while in_flight > 0 {
            in_flight -= queue.wait(&mut done, Duration::from_secs(1));
        }
        for completion in done.drain(..) {
            completion.result?;
        }
        progress.finish();
        Ok(())
    }

    /// Times single appends, one after the other, while `work` runs.
    fn time_appends(
        &self,
        partition: &Partition,
        work: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<Histogram<u64>, Failure> {
        let (batch, _) = sample_batch(4096, 1024)?;
        let (batch, partition) = (Bytes::from(batch), partition.clone());
        let options =
            if self.durable { AppendOptions::durable() } else { AppendOptions::default() };
        // The first durable append makes the journal.
        partition.append(batch.clone(), options)?;
        partition.flush()?;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let writer = std::thread::spawn(move || -> Result<Histogram<u64>, Error> {
            let mut latency = Histogram::new_with_bounds(1, 60_000_000_000, 3)
                .expect("the bounds are constants in range");
            while !stopped.load(Ordering::Relaxed) {
                let start = Instant::now();
                partition.append(batch.clone(), options)?;
                latency.saturating_record(u64::try_from(start.elapsed().as_nanos()).unwrap_or(0));
                std::thread::sleep(PAUSE);
            }
            Ok(latency)
        });
        let worked = work();
        stop.store(true, Ordering::Relaxed);
        let latency =
            writer.join().unwrap_or_else(|_| Err(Error::Closed { what: "the writer".into() }));
        worked?;
        Ok(latency?)
    }
}

/// Bytes of the `.log` files of all partitions in a directory.
fn log_bytes(dir: &Path) -> std::io::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            bytes += log_bytes(&entry.path())?;
        } else if entry.path().extension().is_some_and(|suffix| suffix == "log") {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes)
}
