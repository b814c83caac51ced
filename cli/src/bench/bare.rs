//! `loglane bench bare`: measures the bare limits of this machine as one of the peers of `make bench-peers`.
//! benches/compare/README.md has the protocol.

#![forbid(unsafe_code)]

use super::limit::{Recycled, gathered_loop, mapped_loop, read_loop, write_loop};
use super::{Round, sample_batch, timed};
use crate::failure::{Exit, Failure};
use clap::Args;
use std::io::{BufRead, Write};
use std::path::PathBuf;
use std::time::Duration;

/// The number of writes that are under way, as in a journal of the engine.
const IN_FLIGHT: u16 = 4;

/// Write as fast as the machine can, for the driver of `make bench-peers`
#[derive(Args)]
pub(crate) struct Bare {
    /// Gather batches, and write up to 1 MiB at once; default: one write for each batch
    #[arg(long)]
    gathered: bool,
    /// Copy each batch into a mapped file instead
    #[arg(long, conflicts_with = "gathered")]
    mapped: bool,
}

/// The work that the driver has asked for.
struct Session {
    path: PathBuf,
    /// The bytes of one append, and the number of records and bytes of values in it.
    batch: Vec<u8>,
    records: u64,
    value_bytes: u64,
    /// For durable appends: the file, and the number of writes that are under way.
    recycled: Option<(Recycled, u16)>,
}

impl Bare {
    pub(crate) fn run(self) -> Result<Exit, Failure> {
        let gone = |e| Failure::new(format!("cannot speak to the driver: {e}"), "try again");
        let mut session = None;
        for line in std::io::stdin().lock().lines() {
            let line = line.map_err(gone)?;
            let answer = self.answer(&line, &mut session)?;
            let mut out = std::io::stdout().lock();
            writeln!(out, "{}", answer.as_deref().unwrap_or("cannot")).map_err(gone)?;
            out.flush().map_err(gone)?;
        }
        Ok(Exit::Done)
    }

    /// Returns no answer if the machine has no such limit.
    fn answer(&self, line: &str, session: &mut Option<Session>) -> Result<Option<String>, Failure> {
        let words: Vec<&str> = line.split_whitespace().collect();
        match (words.as_slice(), session.as_mut()) {
            (["open", dir, class, writers, "1", records, record_bytes], _) => {
                let durable = *class == "durable";
                if durable && (self.gathered || self.mapped) {
                    return Ok(None);
                }
                let sizes = (number(writers)?, number(records)?, number(record_bytes)?);
                *session = Some(Session::open(dir.into(), durable, sizes)?);
                Ok(Some("ok".into()))
            }
            (["append", ms, bytes_max], Some(session)) => {
                let (time, bytes_max) = (Duration::from_millis(number(ms)?), number(bytes_max)?);
                let round = timed(|| session.append(self, time, bytes_max))?;
                // A loop has no calls whose latency could be measured, so the line has 0.
                Ok(Some(session.line(&round) + " 0 0"))
            }
            (["read"], Some(session)) if session.recycled.is_none() => {
                let (batch, records) = (session.batch.len() as u64, session.records);
                let round = timed(|| read_loop(&session.path, batch, records))?;
                Ok(Some(session.line(&round)))
            }
            (["close"], Some(_)) => {
                *session = None;
                Ok(Some("ok".into()))
            }
            _ => Ok(None),
        }
    }
}

impl Session {
    fn open(dir: PathBuf, durable: bool, sizes: (u64, u64, u64)) -> Result<Session, Failure> {
        let (writers, mut records, record_bytes) = sizes;
        std::fs::create_dir_all(&dir).map_err(|e| {
            Failure::new(format!("cannot make {}: {e}", dir.display()), "try another")
        })?;
        let in_flight = if writers > 1 { IN_FLIGHT } else { 1 };
        if durable {
            // The appends of all writers are spread over the writes that are under way.
            records *= writers.div_ceil(in_flight.into());
        }
        let value_bytes = records * record_bytes;
        let bytes = |length: u64| usize::try_from(length).unwrap_or(usize::MAX);
        let (batch, records) = sample_batch(bytes(value_bytes), bytes(record_bytes))?;
        let path = dir.join("bare");
        let recycled = match durable {
            true => Some((Recycled::new(&path, batch.len(), u64::MAX)?, in_flight)),
            false => None,
        };
        Ok(Session { path, batch, records, value_bytes, recycled })
    }

    fn append(&mut self, how: &Bare, time: Duration, bytes_max: u64) -> Result<Round, Failure> {
        match &mut self.recycled {
            Some((recycled, 1)) => recycled.write_loop(self.records, time),
            Some((recycled, in_flight)) => {
                recycled.write_loop_many(*in_flight, 1, self.records, time)
            }
            None if how.mapped => {
                mapped_loop(&self.path, &self.batch, self.records, time, bytes_max)
            }
            None if how.gathered => {
                gathered_loop(&self.path, &self.batch, self.records, time, bytes_max)
            }
            None => write_loop(&self.path, &self.batch, self.records, time, bytes_max),
        }
    }

    /// The result of a round as a line. As for all peers, only bytes of values count.
    fn line(&self, round: &Round) -> String {
        let bytes = round.batches * self.value_bytes;
        let (ns, cpu_ns) = (round.time.as_nanos(), round.cpu.as_nanos());
        format!("ok {} {bytes} {ns} {cpu_ns}", round.records)
    }
}

fn number(word: &str) -> Result<u64, Failure> {
    word.parse().map_err(|e| Failure::usage(format!("{word}: {e}"), "give a number"))
}
