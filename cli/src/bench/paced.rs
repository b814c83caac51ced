//! `loglane bench paced`.

#![forbid(unsafe_code)]

use super::limit::{GATHERED_BYTES, Recycled};
use super::work::Work;
use super::{batch_of, cpu_time, median, rounded, sample_value};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::Args;
use hdrhistogram::Histogram;
use loglane::{AppendOptions, Bytes, Completion, CompletionQueue, Engine, Error, Partition};
use serde_json::{Value, json};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time of one round of each load, and of the bare writes.
const ROUND: Duration = Duration::from_millis(500);
/// The number of appends that are under way while the bench looks for the peak rate.
const PEAK_IN_FLIGHT: u64 = 256;

/// Append durable records at steady parts of the peak rate, beside bare writes of the same records
///
/// A latency counts from the time when an append was due, and not from its start. So a pause shows in all appends that
/// should have come meanwhile. Each bare write has all records that are due. Stolen time is the time for which the host of a
/// virtual machine has kept its cores from running.
#[derive(Args)]
pub(crate) struct Paced {
    /// Per cent of the peak rate
    #[arg(long, value_delimiter = ',', default_values_t = [10, 50, 90],
        value_parser = clap::value_parser!(u32).range(1..=100))]
    loads: Vec<u32>,
    /// Records a second, in place of parts of the peak rate
    #[arg(long, value_delimiter = ',', conflicts_with = "loads",
        value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rates: Vec<u32>,
    /// Bytes of a record's value; each append has one
    #[arg(long, default_value_t = 1024, value_parser = crate::arguments::bytes_usize)]
    record_bytes: usize,
    /// The time for each load
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
}

/// A number of records a second, and the latencies of appends and bare writes at this rate.
struct Load {
    rate: f64,
    engine: Latencies,
    bare: Latencies,
}

impl Load {
    fn new(rate: f64) -> Load {
        Load { rate, engine: Latencies::new(), bare: Latencies::new() }
    }

    fn report(&self, peak: f64, record_bytes: usize) -> (String, Value) {
        let Load { rate, engine, bare } = self;
        let percent = (100.0 * rate / peak).round();
        #[allow(clippy::cast_possible_truncation, reason = "it is a small whole number")]
        let percent = percent as u64;
        let ratio = engine.p999_us() / bare.p999_us();
        let text = format!(
            "{percent} % of the peak, {rate:.0}/s: {engine}; bare writes: {bare}; p99.9 {ratio:.2} times as long"
        );
        let value = json!({
            "bench": "paced", "load_percent": percent, "appends_per_s": rate.round(), "record_bytes": record_bytes,
            "p50_us": engine.us(0.5), "p99_us": engine.us(0.99), "p999_us": engine.p999_us(),
            "cores": rounded(engine.cores()), "stolen_ms": engine.stolen_ms,
            "bare_p50_us": bare.us(0.5), "bare_p99_us": bare.us(0.99), "bare_p999_us": bare.p999_us(),
            "bare_cores": rounded(bare.cores()), "bare_stolen_ms": bare.stolen_ms,
            "ratio": rounded(ratio), "rounds": engine.p999_us.len(),
        });
        (text, value)
    }
}

struct Latencies {
    all_ns: Histogram<u64>,
    /// One value for each round, in us.
    p999_us: Vec<f64>,
    /// The sums of all rounds.
    time: Duration,
    cpu: Duration,
    stolen_ms: u64,
}

impl Latencies {
    fn new() -> Latencies {
        let all_ns = Histogram::new_with_bounds(1, 60_000_000_000, 3);
        Latencies {
            all_ns: all_ns.expect("the bounds are constants in range"),
            p999_us: Vec::new(),
            time: Duration::ZERO,
            cpu: Duration::ZERO,
            stolen_ms: 0,
        }
    }

    /// Runs a round, which returns its latencies.
    fn measure(
        &mut self,
        round: impl FnOnce() -> Result<Vec<u64>, Failure>,
    ) -> Result<(), Failure> {
        let (stolen, cpu, start) = (stolen_ms(), cpu_time(), Instant::now());
        let mut round_ns = round()?;
        self.time += start.elapsed();
        self.cpu += cpu_time().saturating_sub(cpu);
        self.stolen_ms += stolen_ms().saturating_sub(stolen);
        round_ns.sort_unstable();
        let at = round_ns.len() * 999 / 1000;
        self.p999_us.extend(round_ns.get(at).map(|ns| *ns as f64 / 1e3));
        round_ns.into_iter().for_each(|ns| self.all_ns.saturating_record(ns));
        Ok(())
    }

    /// That of the median round.
    fn p999_us(&self) -> f64 {
        median(self.p999_us.iter().copied())
    }

    fn cores(&self) -> f64 {
        self.cpu.as_secs_f64() / self.time.as_secs_f64()
    }

    fn us(&self, quantile: f64) -> f64 {
        self.all_ns.value_at_quantile(quantile) as f64 / 1e3
    }
}

impl fmt::Display for Latencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (p50, p99, p999) = (self.us(0.5), self.us(0.99), self.p999_us());
        let (cores, stolen) = (self.cores(), self.stolen_ms);
        write!(
            f,
            "p50 {p50:.0} us, p99 {p99:.0} us, p99.9 {p999:.0} us on {cores:.2} cores, {stolen} ms stolen"
        )
    }
}

/// The stolen time of all cores so far. It is the eighth figure in the first line of /proc/stat, in hundredths of a second (proc_stat(5)).
fn stolen_ms() -> u64 {
    let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    10 * stat.split_whitespace().nth(8).and_then(|ticks| ticks.parse().ok()).unwrap_or(0)
}

impl Paced {
    pub(super) fn run(self, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        let dir = work.new_dir()?;
        let batch: Vec<u8> = batch_of(&sample_value(self.record_bytes), 1)?.into_bytes().into();
        let batch_bytes = batch.len();
        let write_bytes_max = GATHERED_BYTES.max(batch_bytes);
        let mut recycled = Recycled::new(&dir.path().join("recycled"), write_bytes_max, work.room)?;
        let engine = Engine::open(work.config(dir.path().join("data")))?;
        let partition = engine.create_topic("bench", 1)?.remove(0);
        let driver = Driver { partition, batch: batch.into(), queue: CompletionQueue::new()? };
        // The first rounds make the files of the journal, and warm up.
        driver.peak()?;
        let peak = median([driver.peak()?, driver.peak()?, driver.peak()?].into_iter());
        driver.partition.flush()?;
        let of_peak = |percent: &u32| Load::new(peak * f64::from(*percent) / 100.0);
        let mut loads: Vec<Load> = match self.rates.is_empty() {
            true => self.loads.iter().map(of_peak).collect(),
            false => self.rates.iter().map(|rate| Load::new(f64::from(*rate))).collect(),
        };
        let mut measured = Duration::ZERO;
        while measured.is_zero() || measured.as_secs_f64() < self.seconds {
            measured += ROUND;
            for load in &mut loads {
                let every = Duration::from_secs_f64(1.0 / load.rate);
                load.bare.measure(|| bare_round(&mut recycled, batch_bytes, every))?;
                load.engine.measure(|| driver.round(every))?;
                // The next load must not wait for syncs of this one.
                driver.partition.flush()?;
            }
        }
        drop(driver);
        engine.close()?;
        for load in &loads {
            let (text, value) = load.report(peak, self.record_bytes);
            work.report(out, &text, value)?;
        }
        Ok(Exit::Done)
    }
}

/// Commits all batches that are due with one write, and then the next ones. Returns their latencies.
fn bare_round(
    recycled: &mut Recycled,
    batch_bytes: usize,
    every: Duration,
) -> Result<Vec<u64>, Failure> {
    let due = |number: usize| every.mul_f64(number as f64);
    let (mut ns, start) = (Vec::new(), Instant::now());
    while due(ns.len()) < ROUND {
        std::thread::sleep(due(ns.len()).saturating_sub(start.elapsed()));
        let (first, now) = (ns.len(), start.elapsed().min(ROUND));
        let others =
            (first + 1..first + GATHERED_BYTES / batch_bytes).take_while(|next| due(*next) < now);
        let count = 1 + others.count();
        recycled.write_once(count * batch_bytes)?;
        let done = start.elapsed();
        ns.extend((first..first + count).map(|number| nanos(done.saturating_sub(due(number)))));
    }
    Ok(ns)
}

struct Driver {
    partition: Partition,
    batch: Bytes,
    queue: Arc<CompletionQueue>,
}

impl Driver {
    /// The largest number of appends in a second.
    fn peak(&self) -> Result<f64, Failure> {
        let (mut done, mut in_flight, mut count) = (Vec::new(), 0, 0_u32);
        let start = Instant::now();
        while start.elapsed() < ROUND || in_flight > 0 {
            while in_flight < PEAK_IN_FLIGHT && start.elapsed() < ROUND && self.submit(0)? {
                in_flight += 1;
            }
            self.queue.wait(&mut done, Duration::from_secs(1));
            for completion in done.drain(..) {
                completion.result?;
                (in_flight, count) = (in_flight - 1, count + 1);
            }
        }
        Ok(f64::from(count) / start.elapsed().as_secs_f64())
    }

    /// Appends at a steady rate. Returns the latencies.
    fn round(&self, every: Duration) -> Result<Vec<u64>, Failure> {
        let start = Instant::now();
        let due = |number: u64| every.mul_f64(number as f64);
        let (mut next, mut ns, mut done) = (0, Vec::new(), Vec::new());
        loop {
            let now = start.elapsed();
            let ended = due(next) >= ROUND;
            if !ended && due(next) <= now && self.submit(next)? {
                next += 1;
                continue;
            }
            let left = if ended { ROUND } else { due(next).saturating_sub(now) };
            self.queue.wait(&mut done, left);
            let now = start.elapsed();
            for Completion { token, result } in done.drain(..) {
                result?;
                ns.push(nanos(now.saturating_sub(due(token))));
            }
            if ended && ns.len() as u64 == next {
                return Ok(ns);
            }
        }
    }

    /// Starts an append. Returns false if the engine is busy.
    fn submit(&self, token: u64) -> Result<bool, Failure> {
        let options = AppendOptions::durable();
        match self.partition.submit(self.batch.clone(), options, &self.queue, token) {
            Ok(()) => Ok(true),
            Err(Error::Busy { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
