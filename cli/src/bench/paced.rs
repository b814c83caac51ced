//! `loglane bench paced`.

#![forbid(unsafe_code)]

use super::limit::Recycled;
use super::work::Work;
use super::{batch_of, median, rounded, sample_value};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::Args;
use hdrhistogram::Histogram;
use loglane::{AppendOptions, Bytes, Completion, CompletionQueue, Engine, Error, Partition};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time of one round of each load, and of the bare writes.
const ROUND: Duration = Duration::from_millis(500);
/// The number of appends that are under way while the bench looks for the peak rate.
const PEAK_IN_FLIGHT: u64 = 256;

/// Append durable records at steady parts of the peak rate, beside bare writes at the same parts of their peak rate
///
/// A latency counts from the time when an append was due, and not from its start. So a pause shows in all appends that
/// should have come meanwhile.
#[derive(Args)]
pub(crate) struct Paced {
    /// Per cent of the peak rate
    #[arg(long, value_delimiter = ',', default_values_t = [10, 50, 90],
        value_parser = clap::value_parser!(u32).range(1..=100))]
    loads: Vec<u32>,
    /// Bytes of a record's value; each append has one
    #[arg(long, default_value_t = 1024, value_parser = crate::arguments::bytes_usize)]
    record_bytes: usize,
    /// The time for each load
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
}

/// A part of the peak rate, and the latencies of appends and bare writes at this rate.
struct Load {
    percent: u32,
    engine: Latencies,
    bare: Latencies,
}

impl Load {
    fn new(percent: u32) -> Load {
        Load { percent, engine: Latencies::new(), bare: Latencies::new() }
    }

    /// The time between two appends.
    fn every(&self, peak: f64) -> Duration {
        Duration::from_secs_f64(100.0 / (peak * f64::from(self.percent)))
    }
}

struct Latencies {
    all_ns: Histogram<u64>,
    /// One value for each round, in us.
    p999_us: Vec<f64>,
}

impl Latencies {
    fn new() -> Latencies {
        let all_ns = Histogram::new_with_bounds(1, 60_000_000_000, 3);
        Latencies {
            all_ns: all_ns.expect("the bounds are constants in range"),
            p999_us: Vec::new(),
        }
    }

    fn add(&mut self, round_ns: &mut Vec<u64>) {
        round_ns.sort_unstable();
        let at = round_ns.len() * 999 / 1000;
        self.p999_us.extend(round_ns.get(at).map(|ns| *ns as f64 / 1e3));
        for ns in round_ns.drain(..) {
            self.all_ns.saturating_record(ns);
        }
    }

    fn us(&self, quantile: f64) -> f64 {
        self.all_ns.value_at_quantile(quantile) as f64 / 1e3
    }
}

impl Paced {
    pub(super) fn run(self, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        let dir = work.new_dir()?;
        let batch: Vec<u8> = batch_of(&sample_value(self.record_bytes), 1)?.into_bytes().into();
        let mut recycled = Recycled::new(&dir.path().join("recycled"), batch.len(), work.room)?;
        let engine = Engine::open(work.config(dir.path().join("data")))?;
        let partition = engine.create_topic("bench", 1)?.remove(0);
        let mut driver = Driver {
            partition,
            batch: batch.into(),
            queue: CompletionQueue::new()?,
            ns: Vec::new(),
        };
        // The first rounds make the files of the journal, and warm up.
        driver.peak()?;
        let peak = median([driver.peak()?, driver.peak()?, driver.peak()?].into_iter());
        driver.partition.flush()?;
        let mut loads: Vec<Load> = self.loads.iter().map(|percent| Load::new(*percent)).collect();
        let mut measured = Duration::ZERO;
        while measured.is_zero() || measured.as_secs_f64() < self.seconds {
            measured += ROUND;
            let bare_peak = recycled.write_loop(1, ROUND)?.records as f64 / ROUND.as_secs_f64();
            for load in &mut loads {
                bare_round(&mut recycled, load.every(bare_peak), &mut driver.ns)?;
                load.bare.add(&mut driver.ns);
                driver.round(load.every(peak))?;
                load.engine.add(&mut driver.ns);
                // The next load must not wait for syncs of this one.
                driver.partition.flush()?;
            }
        }
        drop(driver);
        engine.close()?;
        for Load { percent, engine, bare } in &loads {
            let rate = peak * f64::from(*percent) / 100.0;
            let [p999, bare_p999] =
                [engine, bare].map(|latencies| median(latencies.p999_us.iter().copied()));
            let text = format!(
                "{percent} % of the peak, {rate:.0}/s: p50 {:.0} us, p99 {:.0} us, p99.9 {p999:.0} us; bare writes at {percent} % of \
                 theirs: {:.0}, {:.0} and {bare_p999:.0} us; p99.9 {:.2} times as long",
                engine.us(0.5),
                engine.us(0.99),
                bare.us(0.5),
                bare.us(0.99),
                p999 / bare_p999
            );
            let value = json!({
                "bench": "paced", "load_percent": percent, "appends_per_s": rate.round(), "record_bytes": self.record_bytes,
                "p50_us": engine.us(0.5), "p99_us": engine.us(0.99), "p999_us": p999,
                "bare_p50_us": bare.us(0.5), "bare_p99_us": bare.us(0.99), "bare_p999_us": bare_p999,
                "ratio": rounded(p999 / bare_p999), "rounds": engine.p999_us.len(),
            });
            work.report(out, &text, value)?;
        }
        Ok(Exit::Done)
    }
}

/// Writes one after the other. No write begins before it is due.
fn bare_round(recycled: &mut Recycled, every: Duration, ns: &mut Vec<u64>) -> Result<(), Failure> {
    let start = Instant::now();
    let mut due = Duration::ZERO;
    while due < ROUND {
        std::thread::sleep(due.saturating_sub(start.elapsed()));
        recycled.write_once()?;
        ns.push(nanos(start.elapsed().saturating_sub(due)));
        due += every;
    }
    Ok(())
}

struct Driver {
    partition: Partition,
    batch: Bytes,
    queue: Arc<CompletionQueue>,
    /// The latencies of the round.
    ns: Vec<u64>,
}

impl Driver {
    /// The largest number of appends in a second.
    fn peak(&mut self) -> Result<f64, Failure> {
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

    /// Appends at a steady rate.
    fn round(&mut self, every: Duration) -> Result<(), Failure> {
        let start = Instant::now();
        let due = |number: u64| every.mul_f64(number as f64);
        let (mut next, mut answered, mut done) = (0, 0, Vec::new());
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
                answered += 1;
                self.ns.push(nanos(now.saturating_sub(due(token))));
            }
            if ended && answered == next {
                return Ok(());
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
