//! One round: appends for a time, and what they took.

use crate::logs::{Fault, Log};
use crate::work::Work;
use rustix::time::{ClockId, clock_gettime};
use std::fmt;
use std::sync::Barrier;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A prime, and larger than any log here: neighbours are never read in turn.
const STEP: u64 = 7_368_787;

/// What a round did. Bytes are those of values: framing is everybody's own affair.
pub struct Round {
    pub records: u64,
    pub bytes: u64,
    pub time: Duration,
    pub cpu: Duration,
    pub latencies_ns: Vec<u64>,
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sorted = self.latencies_ns.clone();
        sorted.sort_unstable();
        let at = |share: usize| sorted.get(sorted.len() * share / 1000).copied().unwrap_or(0);
        let (time, cpu) = (self.time.as_nanos(), self.cpu.as_nanos());
        write!(f, "ok {} {} {time} {cpu} {} {}", self.records, self.bytes, at(500), at(990))
    }
}

/// CPU time of all threads of this process, those of the kernel that work for it included.
pub fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Finds records by number for a time, one after the other, all over a log of so many.
pub fn finds<L: Log + ?Sized>(log: &L, time: Duration, records: u64) -> Result<Round, Fault> {
    let (mut latencies_ns, mut bytes, mut number) = (Vec::with_capacity(1 << 16), 0, 0);
    let (cpu, start) = (cpu_time(), Instant::now());
    let (mut before, end) = (start, start + time);
    while before < end {
        // A step without a common factor: all over the log, and no record twice before every other.
        number = (number + STEP) % records;
        let mut found = 0;
        log.find(number, &mut |value| found += value.len() as u64)?;
        if found == 0 {
            return Err(format!("record {number} of {records} is not found").into());
        }
        bytes += found;
        let after = Instant::now();
        latencies_ns.push(u64::try_from((after - before).as_nanos())?);
        before = after;
    }
    let (time, cpu) = (start.elapsed(), cpu_time().saturating_sub(cpu));
    Ok(Round { records: latencies_ns.len() as u64, bytes, time, cpu, latencies_ns })
}

/// A thread for each writer, each call answered before its next.
pub fn threads<L: Log + ?Sized>(
    log: &L,
    work: &Work,
    time: Duration,
    bytes_max: u64,
) -> Result<Round, Fault> {
    let call_bytes = (work.records * work.value.len()) as u64;
    let (ready, bytes) = (Barrier::new(work.writers + 1), AtomicU64::new(0));
    let writer = |writer: usize| -> Result<Vec<u64>, Fault> {
        let mine = work.partitions_of(writer);
        let mut latencies = Vec::with_capacity(1 << 14);
        ready.wait();
        let start = Instant::now();
        let (mut before, end) = (start, start + time);
        for &partition in mine.iter().cycle() {
            if before >= end || bytes.fetch_add(call_bytes, Ordering::Relaxed) >= bytes_max {
                break;
            }
            log.append(writer, partition)?;
            let after = Instant::now();
            latencies.push(u64::try_from((after - before).as_nanos())?);
            before = after;
        }
        Ok(latencies)
    };
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..work.writers)
            .map(|number| {
                scope.spawn({
                    let writer = &writer;
                    move || writer(number)
                })
            })
            .collect();
        ready.wait();
        let (cpu, start) = (cpu_time(), Instant::now());
        let mut latencies_ns = Vec::new();
        for thread in running {
            latencies_ns.extend(thread.join().map_err(|_| "a writer panicked")??);
        }
        let (time, cpu) = (start.elapsed(), cpu_time().saturating_sub(cpu));
        let records = (latencies_ns.len() * work.records) as u64;
        let bytes = latencies_ns.len() as u64 * call_bytes;
        Ok(Round { records, bytes, time, cpu, latencies_ns })
    })
}
