//! `loglane bench tail`.

#![forbid(unsafe_code)]

use super::limit::failed;
use super::work::Work;
use super::{median, rounded, sample_batch, sample_value, spread};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::Args;
use loglane::format::{BatchBuilder, Batches, Codec};
use loglane::{AppendOptions, Bytes, Engine, FetchOptions, Isolation, Offset, Partition};
use rustix::fs::{Advice, fadvise};
use serde_json::json;
use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The number of rounds in a second.
const ROUNDS: u32 = 2;
/// The size of one fetch of the old log.
const LEASE_BYTES: u64 = 1 << 20;

/// Measure how soon a reader at the end of a log sees records that come at a steady rate: first alone, and then beside
/// another reader of old records that are not in the page cache
#[derive(Args)]
pub(crate) struct Tail {
    /// The number of records in a second
    #[arg(long, default_value_t = 2000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: u32,
    /// Bytes of a record's value
    #[arg(long, default_value_t = 1024, value_parser = crate::arguments::bytes_usize)]
    record_bytes: usize,
    /// Bytes of the old log
    #[arg(long, default_value_t = 2 << 30, value_parser = crate::arguments::bytes)]
    old_bytes: u64,
    /// The time of the measurement; half of it is beside the other reader
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
}

/// The result of one round.
struct TailRound {
    p50_us: f64,
    p99_us: f64,
    /// The bytes that the other reader has read in a second.
    old_bytes_per_s: f64,
}

impl Tail {
    /// The old log.
    pub(super) fn bytes_needed(&self) -> u64 {
        self.old_bytes
    }

    pub(super) fn run(self, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        let dir = work.new_dir()?;
        let engine = Engine::open(work.config(dir.path()))?;
        let old = engine.create_topic("old", 1)?.remove(0);
        let batch = Bytes::from(sample_batch(512 << 10, 1024)?.0);
        while old.stat().bytes < self.old_bytes {
            old.append(batch.clone(), AppendOptions::default())?;
        }
        old.flush()?;
        let tail = engine.create_topic("tail", 1)?.remove(0);
        let (mut alone, mut beside) = (Vec::new(), Vec::new());
        let start = Instant::now();
        // The first two rounds do not count.
        for number in 0.. {
            if number > 3 && start.elapsed().as_secs_f64() >= self.seconds {
                break;
            }
            forget(&dir.path().join("old-0"))?;
            let other = (number % 2 == 1).then_some(&old);
            let seen = self.round(&engine, &tail, other)?;
            match other {
                _ if number < 2 => {}
                None => alone.push(seen),
                Some(_) => beside.push(seen),
            }
        }
        engine.close()?;
        let of =
            |rounds: &[TailRound], value: fn(&TailRound) -> f64| median(rounds.iter().map(value));
        let ratios =
            || beside.iter().zip(&alone).map(|(with, without)| with.p99_us / without.p99_us);
        let [least, most] = spread(ratios());
        let value = json!({
            "bench": "tail", "rate": self.rate, "record_bytes": self.record_bytes,
            "p50_us": of(&alone, |seen| seen.p50_us), "p99_us": of(&alone, |seen| seen.p99_us),
            "beside_p50_us": of(&beside, |seen| seen.p50_us), "beside_p99_us": of(&beside, |seen| seen.p99_us),
            "old_bytes_per_s": of(&beside, |seen| seen.old_bytes_per_s).round(),
            "ratio": rounded(median(ratios())), "ratio_min": rounded(least), "ratio_max": rounded(most),
            "rounds": beside.len(),
        });
        let text = format!(
            "tail: p50 {:.0} us, p99 {:.0} us; beside a reader of old data at {:.0} MB/s p50 {:.0} us, p99 {:.0} us; \
             p99 {:.2} times as long ({least:.2} to {most:.2} in {} rounds)",
            of(&alone, |seen| seen.p50_us),
            of(&alone, |seen| seen.p99_us),
            of(&beside, |seen| seen.old_bytes_per_s) / 1e6,
            of(&beside, |seen| seen.p50_us),
            of(&beside, |seen| seen.p99_us),
            median(ratios()),
            beside.len(),
        );
        work.report(out, &text, value)?;
        Ok(Exit::Done)
    }

    fn round(
        &self,
        engine: &Engine,
        tail: &Partition,
        old: Option<&Partition>,
    ) -> Result<TailRound, Failure> {
        let (start, over, from) = (Instant::now(), AtomicBool::new(false), tail.log_end_offset());
        let every = Duration::from_secs(1) / self.rate;
        let count = (self.rate / ROUNDS).max(1);
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| follow(engine, tail, from, count, start));
            let other = old.map(|old| scope.spawn(|| catch_up(old, &over)));
            let mut value = sample_value(self.record_bytes.max(8));
            let mut builder = BatchBuilder::new(Codec::None);
            for number in 0..count {
                let due = every * number;
                std::thread::sleep(due.saturating_sub(start.elapsed()));
                if let Some(stamp) = value.first_chunk_mut() {
                    // The latency counts from the time when the record was due, because a late append is late for its
                    // reader too.
                    *stamp = u64::try_from(due.as_nanos()).unwrap_or(u64::MAX).to_le_bytes();
                }
                let built = builder.append(1_700_000_000_000, None, Some(&value), &[]);
                let batch = built.and_then(|()| builder.finish());
                let wrong = |e: loglane::format::BatchFault| {
                    Failure::usage(e.to_string(), "use smaller records")
                };
                tail.append(batch.map_err(wrong)?, AppendOptions::default())?;
            }
            let mut ns = reader.join().unwrap_or_else(|why| std::panic::resume_unwind(why))?;
            let time = start.elapsed();
            over.store(true, Ordering::Relaxed);
            let bytes = match other {
                Some(other) => other.join().unwrap_or_else(|why| std::panic::resume_unwind(why))?,
                None => 0,
            };
            ns.sort_unstable();
            let us = |at: usize| ns.get(at).map_or(0.0, |ns| *ns as f64 / 1e3);
            Ok(TailRound {
                p50_us: us(ns.len() / 2),
                p99_us: us(ns.len() * 99 / 100),
                old_bytes_per_s: bytes as f64 / time.as_secs_f64(),
            })
        })
    }
}

/// Reads this many records as they come. Returns for each how long after its due time it was seen, in nanoseconds.
fn follow(
    engine: &Engine,
    tail: &Partition,
    mut offset: Offset,
    count: u32,
    start: Instant,
) -> Result<Vec<u64>, Failure> {
    let (mut ns, mut bytes) = (Vec::new(), Vec::new());
    let options = FetchOptions { isolation: Isolation::LogEnd, ..FetchOptions::default() };
    while ns.len() < count as usize {
        let interest = [(tail.clone(), offset)];
        engine.long_poll(&interest, 1, Duration::from_secs(1), Isolation::LogEnd)?.wait()?;
        let lease = tail.fetch(offset, &options)?;
        bytes.resize(usize::try_from(lease.bytes()).unwrap_or_default(), 0);
        lease.copy(0, &mut bytes)?;
        let now = u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        for (_, batch) in Batches::new(&bytes).flatten() {
            let decoded =
                batch.decode().map_err(|e| Failure::new(e.to_string(), "run loglane verify"))?;
            for record in decoded.records().flatten() {
                let stamp = record.value.and_then(<[u8]>::first_chunk).copied();
                ns.extend(stamp.map(|stamp| now.saturating_sub(u64::from_le_bytes(stamp))));
            }
        }
        offset = lease.next_offset();
    }
    Ok(ns)
}

/// Reads a log from its start as fast as possible. Returns the number of bytes.
fn catch_up(old: &Partition, over: &AtomicBool) -> Result<u64, Failure> {
    let options = FetchOptions { max_bytes: LEASE_BYTES, ..FetchOptions::default() };
    let (mut offset, mut read, mut bytes) = (old.log_start_offset(), 0, Vec::new());
    while !over.load(Ordering::Relaxed) {
        let lease = old.fetch(offset, &options)?;
        if lease.is_empty() {
            break;
        }
        bytes.resize(usize::try_from(lease.bytes()).unwrap_or_default(), 0);
        lease.copy(0, &mut bytes)?;
        (offset, read) = (lease.next_offset(), read + lease.bytes());
    }
    Ok(read)
}

/// Removes the files of a folder from the page cache. They are synced before.
fn forget(folder: &Path) -> Result<(), Failure> {
    let entries = std::fs::read_dir(folder).map_err(|e| failed("list", folder, &e))?;
    for path in entries.flatten().map(|entry| entry.path()) {
        let file = File::open(&path).map_err(|e| failed("open", &path, &e))?;
        fadvise(&file, 0, None, Advice::DontNeed)
            .map_err(|e| failed("forget", &path, &e.into()))?;
    }
    Ok(())
}
