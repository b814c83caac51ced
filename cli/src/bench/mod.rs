//! `loglane bench`: measures the engine and the bare limit of the machine in the same run.
//!
//! Rounds of both alternate (A B A B) on new files, so that neither has quieter minutes than the other. The result is
//! the median of the rounds' ratios, because absolute figures of a shared machine say little. The work directory is a new
//! one in `--dir`, or in the system's temporary directory. A supervisor removes it at the end.

#![forbid(unsafe_code)]

mod append;
mod bare;
mod beside;
mod compaction;
mod copy_in;
mod device;
mod dormant;
mod fanout;
mod fetch;
mod limit;
mod overview;
mod paced;
mod restart;
mod supervisor;
mod tail;
mod work;

use crate::Global;
use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use clap::{Args, Subcommand};
use device::Traffic;
use hdrhistogram::Histogram;
use loglane::format::{BatchBuilder, BuiltBatch, Codec};
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};
use supervisor::{Notes, Plan};
use work::Work;

#[derive(Args)]
pub(crate) struct Bench {
    #[command(subcommand)]
    measurement: Option<Measurement>,
    /// Without a command: the time for the engine in each of the three measurements [default: 3]
    #[arg(long, value_parser = seconds)]
    seconds: Option<Duration>,
}

fn seconds(text: &str) -> Result<Duration, String> {
    let time = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.ok_or_else(|| "is no number of seconds; write 3 or 0.5".into())
}

#[derive(Subcommand)]
enum Measurement {
    /// Append batches; the limit is a loop of pwrite + CRC, or of O_DIRECT|O_DSYNC writes
    Append(append::Append),
    /// Make one record in each of many partitions durable at once, beside one bare journal write and
    /// beside one fdatasync a file
    DurableFanout(fanout::Fanout),
    /// Kill a writer, and time the restart to the first append and the first fetch
    Restart(restart::Restart),
    /// Used by `restart`, which runs and kills it
    #[command(hide = true)]
    RestartWriter(restart::RestartWriter),
    /// Open a directory of many partitions, and append to some of them
    Dormant(dormant::Dormant),
    /// Compact a partition, and time the appends to another one meanwhile
    Compaction(compaction::Compaction),
    /// Append batches from a file or a socket by one call, beside reading and appending them
    CopyIn(copy_in::CopyIn),
    /// Fetch and send to a TCP socket; the limit is a loop of sendfile
    Fetch(fetch::Fetch),
    /// Measure the latency of durable appends at parts of the peak rate, from the time when each was due
    Paced(paced::Paced),
    /// Measure how soon a reader at the end of a log sees records, beside another one that reads old records from the
    /// disk
    Tail(tail::Tail),
    /// Used by `make bench-peers`: measures the bare limits beside the peers
    #[command(hide = true)]
    Bare(bare::Bare),
}

impl Bench {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let measurement = match self.measurement {
            Some(_) if self.seconds.is_some() => {
                return Err(Failure::usage(
                    "--seconds stands before a command",
                    "write it behind the command",
                ));
            }
            // Whoever starts these two gives them their directory, and removes it.
            Some(Measurement::RestartWriter(command)) => return command.run(),
            Some(Measurement::Bare(command)) => return command.run(),
            measurement => measurement,
        };
        let keep = match &measurement {
            Some(Measurement::Dormant(command)) => command.keep.as_deref(),
            _ => None,
        };
        let kept = keep.filter(|keep| keep.exists());
        let Some(dir) = supervisor::work_dir() else {
            // A directory that is to be kept is made in the work directory, and renamed.
            let beside_keep =
                keep.and_then(Path::parent).map(|dir| if dir == "" { Path::new(".") } else { dir });
            let temporary = std::env::temp_dir();
            let parent = beside_keep.or(global.dir.as_deref()).unwrap_or(&temporary);
            let notes = match measurement {
                None if !global.json => Notes::Stdout,
                _ if global.quiet => Notes::Nowhere,
                _ => Notes::Stderr,
            };
            let bytes = measurement.as_ref().map_or(0, Measurement::bytes_needed);
            return supervisor::supervise(&Plan { parent, kept, bytes, notes }, out);
        };
        let work = Work::new(&dir, kept.unwrap_or(&dir), global.quiet)?;
        match measurement {
            None => overview::run(self.seconds, work, out),
            Some(Measurement::Append(command)) => command.run(&work, out),
            Some(Measurement::DurableFanout(command)) => command.run(&work, out),
            Some(Measurement::Restart(command)) => command.run(&work, out),
            Some(Measurement::Dormant(command)) => command.run(&work, out),
            Some(Measurement::Compaction(command)) => command.run(&work, out),
            Some(Measurement::CopyIn(command)) => command.run(&work, out),
            Some(Measurement::Fetch(command)) => command.run(&work, out),
            Some(Measurement::Paced(command)) => command.run(&work, out),
            Some(Measurement::Tail(command)) => command.run(&work, out),
            Some(Measurement::RestartWriter(_) | Measurement::Bare(_)) => {
                unreachable!("they have run above")
            }
        }
    }
}

impl Measurement {
    /// The least space that its arguments ask for. Without it the measurement does not begin.
    fn bytes_needed(&self) -> u64 {
        match self {
            Measurement::Restart(command) => command.bytes_needed(),
            Measurement::Compaction(command) => command.bytes_needed(),
            Measurement::CopyIn(command) => command.bytes_needed(),
            Measurement::Fetch(command) => command.bytes_needed(),
            Measurement::Tail(command) => command.bytes_needed(),
            _ => 0,
        }
    }
}

/// The work of one round.
#[derive(Clone, Copy, Default)]
struct Round {
    time: Duration,
    cpu: Duration,
    records: u64,
    batches: u64,
    bytes: u64,
}

impl Round {
    fn bytes_per_s(&self) -> f64 {
        self.bytes as f64 / self.time.as_secs_f64()
    }
}

/// Rounds of the engine and of the limit, and the latencies of the engine's operations.
struct Figures {
    engine: Vec<Round>,
    limit: Vec<Round>,
    /// What the device did in each round of the engine, if it tells.
    traffic: Vec<Option<Traffic>>,
    latency_ns: Histogram<u64>,
    backend: &'static str,
}

impl Figures {
    fn new() -> Figures {
        // Up to a minute, to three digits.
        let latency_ns = Histogram::new_with_bounds(1, 60_000_000_000, 3);
        Figures {
            engine: Vec::new(),
            limit: Vec::new(),
            traffic: Vec::new(),
            latency_ns: latency_ns.expect("the bounds are constants in range"),
            backend: "none",
        }
    }

    /// The figures, with those of the engine as medians over its rounds.
    fn json(&self) -> Value {
        let per_s = |value: fn(&Round) -> u64| {
            median(self.engine.iter().map(|r| value(r) as f64 / r.time.as_secs_f64()))
        };
        let cpu = |round: &Round| round.cpu.as_secs_f64() / (round.bytes as f64 / 1e9);
        let ratios = self
            .engine
            .iter()
            .zip(&self.limit)
            .map(|(engine, limit)| engine.bytes_per_s() / limit.bytes_per_s());
        let us = |quantile| self.latency_ns.value_at_quantile(quantile) as f64 / 1e3;
        let [least, most] = spread(ratios.clone());
        let traffic = |bytes: fn(Traffic) -> u64| {
            self.traffic.iter().map(|one| one.map(bytes)).sum::<Option<u64>>()
        };
        json!({
            "bytes": self.engine.iter().map(|round| round.bytes).sum::<u64>(),
            "device_written_bytes": traffic(|one| one.written),
            "device_read_bytes": traffic(|one| one.read),
            "records_per_s": per_s(|r| r.records).round(),
            "bytes_per_s": per_s(|r| r.bytes).round(),
            "batches_per_s": per_s(|r| r.batches).round(),
            "cpu_s_per_gb": rounded(median(self.engine.iter().map(cpu))),
            "p50_us": us(0.5),
            "p99_us": us(0.99),
            "p999_us": us(0.999),
            "backend": self.backend,
            "limit_bytes_per_s": median(self.limit.iter().map(Round::bytes_per_s)).round(),
            "limit_cpu_s_per_gb": rounded(median(self.limit.iter().map(cpu))),
            "ratio": rounded(median(ratios)),
            "ratio_min": rounded(least), "ratio_max": rounded(most),
            "rounds": self.engine.len(),
        })
    }

    /// The figures, and what was measured.
    fn with(&self, what: &str, setup: Value) -> Value {
        let mut figures = self.json();
        if let (Some(figures), Value::Object(setup)) = (figures.as_object_mut(), setup) {
            figures.insert("bench".into(), json!(what));
            figures.extend(setup);
        }
        figures
    }
}

/// Prints the figures of appends or fetches.
fn print_rates(figures: Value, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
    let number = |key: &str| figures.get(key).and_then(Value::as_f64).unwrap_or(0.0);
    let mut text = format!(
        "{}: {:.0} records/s, {:.0} MB/s, {:.2} CPU s/GB, p50 {:.0} us, p99 {:.0} us, \
         p99.9 {:.0} us; bare limit {:.0} MB/s; ratio {:.2} ({:.2} to {:.2} in {} rounds)",
        figures.get("bench").and_then(Value::as_str).unwrap_or_default(),
        number("records_per_s"),
        number("bytes_per_s") / 1e6,
        number("cpu_s_per_gb"),
        number("p50_us"),
        number("p99_us"),
        number("p999_us"),
        number("limit_bytes_per_s") / 1e6,
        number("ratio"),
        number("ratio_min"),
        number("ratio_max"),
        number("rounds"),
    );
    text.extend(traffic_of(&figures).map(|traffic| format!("; at the device {traffic}")));
    work.report(out, &text, figures)?;
    Ok(Exit::Done)
}

/// Says what the device did during the rounds of the engine, beside the bytes of these rounds.
fn traffic_of(figures: &Value) -> Option<String> {
    let bytes = |key: &str| figures.get(key).and_then(Value::as_u64).map(bytes_human);
    Some(match figures.get("bench")?.as_str()? {
        "fetch" => format!("{} read for {}", bytes("device_read_bytes")?, bytes("bytes")?),
        _ => format!("{} written for {}", bytes("device_written_bytes")?, bytes("bytes")?),
    })
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or(0.0);
    // With an even number of values the median is between the two in the middle. With two rounds, either one alone
    // would be the best or the worst.
    f64::midpoint(at(values.len().saturating_sub(1) / 2), at(values.len() / 2))
}

/// The smallest and the largest ratio.
fn spread(values: impl Iterator<Item = f64>) -> [f64; 2] {
    values.fold([f64::INFINITY, 0.0], |[least, most], value| [least.min(value), most.max(value)])
}

fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

/// Runs `work` and notes its time and the CPU time of the whole process.
fn timed(work: impl FnOnce() -> Result<Round, Failure>) -> Result<Round, Failure> {
    let (cpu, start) = (cpu_time(), Instant::now());
    let round = work()?;
    Ok(Round { time: start.elapsed(), cpu: cpu_time().saturating_sub(cpu), ..round })
}

fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// A batch of `batch_bytes` of values, in records of `record_bytes`; framing comes on top.
fn sample_batch(batch_bytes: usize, record_bytes: usize) -> Result<(Vec<u8>, u64), Failure> {
    let records = (batch_bytes / record_bytes.max(1)).max(1) as u64;
    Ok((batch_of(&sample_value(record_bytes), records)?.into_bytes().into(), records))
}

fn sample_value(bytes: usize) -> Vec<u8> {
    (0..=250).cycle().take(bytes).collect()
}

/// A batch with this many records of the same value.
fn batch_of(value: &[u8], records: u64) -> Result<BuiltBatch, Failure> {
    batch_at(1_700_000_000_000, value, records)
}

fn batch_at(timestamp: i64, value: &[u8], records: u64) -> Result<BuiltBatch, Failure> {
    let mut builder = BatchBuilder::new(Codec::None);
    for _ in 0..records {
        builder
            .append(timestamp, None, Some(value), &[])
            .map_err(|e| Failure::usage(e.to_string(), "use smaller batches"))?;
    }
    builder.finish().map_err(|e| Failure::usage(e.to_string(), "use other sizes"))
}
