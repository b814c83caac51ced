//! `loglane consume --share-group`: takes records from a queue, prints them, and accepts those that the reader of the output has taken.

#![forbid(unsafe_code)]

use super::Consume;
use super::delivery::reader_is_gone;
use super::format::Printer;
use crate::failure::{Exit, Failure};
use crate::{Global, stop};
use loglane::format::Batches;
use loglane_broker::directory::RunningBroker;
use loglane_broker::worker::{Delivery, Verdict, Worker};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Write};
use std::time::{Duration, Instant};

/// A worker takes one record first, and twice as many each time that its reader is quick, up to this number. So a slow one leaves the work to others.
const PORTION_MAX: i32 = 512;
const QUICK: Duration = Duration::from_millis(20);
/// Locks of records that wait for the reader are renewed this often.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// The program ends when it has not reached its group for this long.
const GROUP_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// For each partition and offset, the position in the output where the record ends.
type Printed = BTreeMap<(i32, i64), u64>;

struct Work<'a> {
    printer: Printer<'a>,
    left: u64,
    follows: bool,
    /// How many records the group had not finished when none was left for this worker.
    lag: i64,
    /// When a broker has last answered a fetch.
    heard: Instant,
}

pub(super) fn run(
    consume: &Consume,
    group: &str,
    global: &Global,
    printer: Printer<'_>,
) -> Result<Exit, Failure> {
    let dir = &global.data_dir()?;
    let find = || RunningBroker::find(dir, group).map(|(broker, _)| broker.address().to_owned());
    let mut address = find().ok_or_else(|| {
        Failure::new(
            format!("a share group needs a broker, and none has {}", dir.display()),
            "start `loglane serve` on this directory first",
        )
    })?;
    stop::listen()?;
    let mut work = Work {
        printer,
        left: consume.max_records.unwrap_or(u64::MAX),
        follows: consume.follow,
        lag: 0,
        heard: Instant::now(),
    };
    loop {
        let worker = Worker::join(
            &address,
            group,
            &consume.topic,
            consume.from_beginning || !consume.follow,
        );
        match worker.and_then(|mut worker| work.run(&mut worker)) {
            Ok(printed) => {
                if work.lag > 0 && !global.quiet {
                    report_lag(work.lag, &consume.topic);
                }
                return Ok(printed.map(|()| Exit::Done)?);
            }
            Err(error)
                if error.kind() == ErrorKind::InvalidInput
                    || work.heard.elapsed() > GROUP_TIMEOUT
                    || stop::requested() =>
            {
                let help = match (find(), error.kind()) {
                    (None, _) => {
                        "the broker has ended; start `loglane serve` on this directory again"
                    }
                    (_, ErrorKind::Other) => {
                        "the broker's log may say why, e.g. that its disk is full"
                    }
                    _ => {
                        "the group must be no consumer group, and the broker's first listener must need neither TLS nor a password"
                    }
                };
                return Err(Failure::new(
                    format!("cannot work in share group {group} at {address}: {error}"),
                    help,
                ));
            }
            Err(_) => std::thread::sleep(RETRY_BACKOFF),
        }
        address = find().unwrap_or(address);
    }
}

/// Says that the queue is not empty, though this worker has found nothing more.
fn report_lag(lag: i64, topic: &str) {
    let (records, are) = if lag == 1 { ("record", "is") } else { ("records", "are") };
    let _ = writeln!(
        io::stderr(),
        "{lag} {records} of {topic} {are} not done: the group waits for other workers, a transaction or dead letters"
    );
}

impl Work<'_> {
    /// The outer error is one of the broker, and the inner one is one of the output.
    fn run(&mut self, worker: &mut Worker) -> io::Result<io::Result<()>> {
        let mut portion = 1;
        while self.left > 0 && !stop::requested() && !reader_is_gone() {
            let Some(deliveries) =
                worker.take(portion.min(i32::try_from(self.left).unwrap_or(i32::MAX)))?
            else {
                if self.heard.elapsed() > GROUP_TIMEOUT {
                    return Err(io::Error::other("the group gives this worker no partition"));
                }
                std::thread::sleep(RETRY_BACKOFF);
                continue;
            };
            self.heard = Instant::now();
            if deliveries.is_empty() && !self.follows {
                self.lag = worker.lag()?;
                break;
            }
            let mut printed = Printed::new();
            let written = deliveries
                .iter()
                .try_for_each(|one| self.print(one, &mut printed))
                .and_then(|()| self.printer.out.flush());
            let is_full = printed.len() >= portion.unsigned_abs() as usize;
            let settled = self.settle(worker, printed, written.is_err());
            match std::mem::replace(&mut self.heard, Instant::now()).elapsed() < QUICK {
                true if is_full => portion = (portion * 2).min(PORTION_MAX),
                true => {}
                false => portion = (portion / 2).max(1),
            }
            if written.is_err() {
                return Ok(written);
            }
            settled?;
        }
        Ok(Ok(()))
    }

    fn print(&mut self, delivery: &Delivery, printed: &mut Printed) -> io::Result<()> {
        for batch in Batches::new(&delivery.batches) {
            let (_, batch) = batch.map_err(|(_, fault)| io::Error::other(fault))?;
            for record in batch.decode().map_err(io::Error::other)?.records() {
                let record = record.map_err(io::Error::other)?;
                if delivery.offsets.contains(&record.offset)
                    && !batch.header().attributes.is_control()
                {
                    self.printer.record(delivery.partition.unsigned_abs(), &record)?;
                    self.left = self.left.saturating_sub(1);
                    printed
                        .insert((delivery.partition, record.offset), self.printer.out.position());
                }
            }
        }
        // Compaction has removed the other ones.
        for offset in &delivery.offsets {
            printed.entry((delivery.partition, *offset)).or_insert(0);
        }
        Ok(())
    }

    /// Waits until the reader has taken the records. If it goes before, the rest is released.
    fn settle(
        &mut self,
        worker: &mut Worker,
        mut printed: Printed,
        has_failed: bool,
    ) -> io::Result<()> {
        let mut told = Instant::now();
        while let Some(last) = printed.values().max() {
            let ends = has_failed || stop::requested() || reader_is_gone();
            let taken = self.printer.out.taken();
            if taken < *last && !ends && told.elapsed() < RENEW_INTERVAL {
                std::thread::sleep(Duration::from_millis(2));
                continue;
            }
            let otherwise = if ends { Verdict::Release } else { Verdict::Renew };
            worker.judge(
                &printed
                    .iter()
                    .map(|(place, end)| {
                        (*place, if *end <= taken { Verdict::Accept } else { otherwise })
                    })
                    .collect(),
            )?;
            printed.retain(|_, end| *end > taken && !ends);
            told = Instant::now();
        }
        Ok(())
    }
}
