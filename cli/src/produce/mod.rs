//! `loglane produce`: stores each line of stdin as a record, with many batches in flight.
//!
//! One thread reads the lines, gathers them into batches and submits these, and the engine's shards write them. A batch
//! is submitted when it is full, when the input pauses, or at the end. The input may end with the file, by a signal or
//! by an error. In each case the program closes the engine in order, so that Kafka can open the directory without
//! recovery, and tells the user which lines are stored.
//!
//! | file | what |
//! |---|---|
//! | `input.rs` | bytes of stdin as text |
//! | `lines.rs` | what a line is made of |
//! | `producer.rs` `stored.rs` | batches, receipts, and the lines that they stand for |

#![forbid(unsafe_code)]

mod input;
mod lines;
mod producer;
mod stored;

use crate::arguments::{bytes_u32, bytes_usize, escaped};
use crate::dir_lock::SharedDir;
use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::progress::Progress;
use crate::{Global, stop, times, topics};
use clap::Args;
use encoding_rs::Encoding;
use input::{Input, input_within};
use loglane::Config;
use loglane::format::Codec;
use loglane::io::{Clock, SystemClock};
use producer::{AckedTotals, IDLE, Producer};
use serde_json::json;
use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

/// A batch that is not full waits this long for more input.
const LINGER: Duration = Duration::from_millis(5);
/// If input keeps coming slowly, the batch waits at most this long.
const LINGER_MAX: Duration = Duration::from_millis(50);
/// A restart after a crash reads at most this much again. It limits the size of the journal.
const REPLAY_BYTES_MAX: u64 = 64 << 20;

#[derive(Args)]
pub(crate) struct Produce {
    /// The topic; it is created if it is missing, as by: loglane topics create
    #[arg(long, value_parser = topics::topic_name)]
    topic: String,
    /// The number of partitions of a new topic
    #[arg(long, default_value_t = 1, value_name = "N")]
    partitions: u32,
    /// Store all records in this partition; default: by key as Kafka's clients, or in turn without a key
    #[arg(long, value_name = "N")]
    partition: Option<u32>,
    /// The text between key and value in a line, e.g. '\t' for a tab; default: lines have no key
    #[arg(long, value_name = "TEXT", value_parser = escaped)]
    key_separator: Option<String>,
    /// A value or key with this text becomes null. A null value with a key is a tombstone, which deletes the key in a
    /// compacted topic
    #[arg(long, value_name = "TEXT")]
    null_marker: Option<String>,
    /// none, gzip, snappy, lz4 or zstd
    #[arg(long, default_value = "none", value_name = "CODEC")]
    compression: Codec,
    /// Wait until each batch is on disk, not only in the page cache
    #[arg(long)]
    durable: bool,
    /// A header for every record; can be given more than once
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
    /// The size of a full batch, e.g. 64K; it is smaller if the topic accepts only smaller ones
    #[arg(long, default_value = "16384", value_name = "BYTES", value_parser = bytes_usize)]
    batch_bytes: usize,
    /// Timestamp of every record; default: now. A date (2024-01-31, 2024-01-31T10:00Z), -2h, or a Unix
    /// time in s or ms
    #[arg(long, value_name = "TIME", value_parser = times::record_time, allow_hyphen_values = true)]
    timestamp: Option<i64>,
    /// The largest segment file. The value is stored with a new topic, and ignored if the topic has this setting
    #[arg(long, value_name = "BYTES", value_parser = bytes_u32)]
    segment_bytes: Option<u32>,
    /// Begin at this line of the input, where an earlier run stopped
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    start_line: u64,
    /// The encoding of the input, if it is neither UTF-8 nor marked as UTF-16, e.g. windows-1252; records are stored as
    /// UTF-8
    #[arg(long, value_name = "NAME", value_parser = input::encoding, conflicts_with = "binary")]
    encoding: Option<&'static Encoding>,
    /// Store lines byte for byte, also a carriage return before the newline and a byte-order mark
    #[arg(long)]
    binary: bool,
}

fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write it NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl Produce {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        // The command may run for months, so it applies the retention of topics meanwhile.
        let dir = global.data_dir()?;
        let mut config = Config::new(dir);
        // The journal files are small, because large ones take longer to make than a short run or a change of turns.
        config.replay_bytes_max = REPLAY_BYTES_MAX;
        if let Some(bytes) = self.segment_bytes {
            config.partition.segment_bytes = bytes;
        }
        if let Some(doubt) = self.timestamp.and_then(|ms| times::doubt("--timestamp", ms)) {
            let _ = writeln!(io::stderr(), "{doubt}");
        }
        stop::listen()?;
        let mut turn = SharedDir::begin(config, global)?;
        if io::stdin().is_terminal() && !global.quiet {
            let _ = writeln!(io::stderr(), "each line is a record; Ctrl-D ends");
        }
        let mut sent = AckedTotals::default();
        sent.lines.add(1, self.start_line - 1);
        let result = self.run_open(&mut turn, global, &mut sent);
        let is_whole = match result.and_then(|is_whole| turn.end().map(|()| is_whole)) {
            Ok(is_whole) => is_whole,
            Err(failure) => return Err(failure.followed_by(&self.where_to_go_on(&sent))),
        };
        self.print_summary(&sent, global, out)?;
        let Some(signal) = stop::signal().filter(|_| !is_whole) else { return Ok(Exit::Done) };
        let (records, next) = (sent.records, self.where_to_go_on(&sent));
        let _ = writeln!(io::stderr(), "interrupted: records={records} are stored\n  {next}");
        Ok(Exit::Interrupted(signal))
    }

    /// Stores the input. Returns true if it was read to the end of a file, even if a signal came then. The end of a
    /// pipe does not count, because the same signal may have ended the writer of the pipe.
    fn run_open(
        &self,
        turn: &mut SharedDir,
        global: &Global,
        sent: &mut AckedTotals,
    ) -> Result<bool, Failure> {
        let mut producer = Producer::new(self, sent)?;
        let progress = Progress::bytes(None, "produced", global.quiet);
        let read = self.read_lines(turn, &mut producer, progress);
        // Lines from before an error are still stored.
        let settled = producer.settle();
        let ended = read?;
        settled.map(|()| ended && input::is_file())
    }

    /// Tells the user how to store the rest of the input without storing a line twice.
    fn where_to_go_on(&self, sent: &AckedTotals) -> String {
        let (next, ahead) = (sent.lines.next(), sent.lines.ahead());
        if next == self.start_line && ahead == 0 {
            return "no line of the input is stored; run the command again".into();
        }
        let twice = match ahead {
            0 => String::new(),
            _ => format!(
                " ({ahead} of the lines behind it are stored too, and would be there twice)"
            ),
        };
        let last = next - 1;
        format!(
            "lines up to {last} are stored; go on with the same input and: --start-line {next}{twice}"
        )
    }

    fn print_summary(
        &self,
        sent: &AckedTotals,
        global: &Global,
        out: &mut Output,
    ) -> io::Result<()> {
        let wanted = out.json || io::stdout().is_terminal();
        if global.quiet || !wanted {
            return Ok(());
        }
        if out.json {
            let partitions: Vec<_> = sent
                .offsets
                .iter()
                .map(|(p, first, last)| {
                    json!({ "partition": p, "base_offset": first, "last_offset": last })
                })
                .collect();
            return out.object(&json!({
                "topic": self.topic, "records": sent.records, "bytes": sent.bytes,
                "batches": sent.batches, "partitions": partitions,
            }));
        }
        let (records, bytes, batches) = (sent.records, sent.bytes, sent.batches);
        writeln!(out, "produced {} records={records} bytes={bytes} batches={batches}", self.topic)?;
        for (partition, first, last) in &sent.offsets {
            writeln!(out, "  partition {partition}: offsets {first} to {last}")?;
        }
        Ok(())
    }
}

/// The progress in the input.
struct InputPosition<'a> {
    form: lines::LineFormat<'a>,
    line: u64,
    /// The number of empty lines, which have no key.
    empty: u64,
}

impl Produce {
    /// Reads stdin until a signal or until its end. Returns true at the end.
    fn read_lines(
        &self,
        turn: &mut SharedDir,
        producer: &mut Producer<'_>,
        mut progress: Progress,
    ) -> Result<bool, Failure> {
        let separator = self.key_separator.as_deref();
        let form = lines::LineFormat::new(separator, self.null_marker.as_deref(), self.binary);
        let mut place = InputPosition { form, line: 0, empty: 0 };
        let mut input = Input::new(self.binary, self.encoding);
        let clock = SystemClock::default();
        let mut text: Vec<u8> = Vec::with_capacity(input::READ_BYTES * 2);
        // The number of bytes at the start of the buffer that have no newline.
        let mut held = 0;
        attach(turn, producer)?;
        while !stop::requested() {
            if turn.is_wanted() {
                producer.detach()?;
                turn.let_go()?;
            }
            let timeout = if producer.waiting_since.is_some() { LINGER } else { IDLE };
            if !input_within(timeout)? {
                if producer.waiting_since.is_some() {
                    producer.submit_all()?;
                }
                producer.collect(Duration::ZERO)?;
                continue;
            }
            let read = input.read(&mut text)?;
            if read == 0 && !text.is_empty() && is_interrupted() {
                break;
            }
            progress.add(read as u64);
            if !input.is_known() {
                continue;
            }
            if !text.is_empty() {
                attach(turn, producer)?;
            }
            let timestamp = self.timestamp.unwrap_or_else(|| clock.now_ms());
            let lines = self.whole_lines(&text, held, timestamp, &mut place, producer)?;
            text.drain(..lines);
            held = text.len();
            if read == 0 {
                self.last_lines(&text, timestamp, &mut place, producer)?;
                return Ok(true);
            }
            if held > producer.line_bytes_max() {
                return Err(producer.endless(place.line + 1, held));
            }
            let now = Instant::now();
            let since = *producer.waiting_since.get_or_insert(now);
            if now.duration_since(since) > LINGER_MAX {
                producer.submit_all()?;
            }
        }
        // The last line may be incomplete, because it has no newline.
        Ok(false)
    }

    /// Takes the whole lines. The first `held` bytes have no newline. Returns the number of bytes of these lines.
    fn whole_lines(
        &self,
        text: &[u8],
        held: usize,
        timestamp: i64,
        place: &mut InputPosition<'_>,
        producer: &mut Producer<'_>,
    ) -> Result<usize, Failure> {
        let mut from = 0;
        for end in memchr::memchr_iter(b'\n', text.get(held..).unwrap_or_default()) {
            let line = text.get(from..held + end).unwrap_or_default();
            self.line(line, timestamp, place, producer)?;
            from = held + end + 1;
        }
        Ok(from)
    }

    /// Takes the bytes behind the last newline.
    fn last_lines(
        &self,
        text: &[u8],
        timestamp: i64,
        place: &mut InputPosition<'_>,
        producer: &mut Producer<'_>,
    ) -> Result<(), Failure> {
        let is_all = place.line == 0 && !self.binary;
        if let Some(mut lines) = lines::of_old_mac(text).filter(|_| is_all) {
            lines.try_for_each(|line| self.line(line, timestamp, place, producer))?;
        } else if !text.is_empty() {
            self.line(text, timestamp, place, producer)?;
        }
        if place.empty > 0 {
            let line = format!("{} empty lines have no key and were left out", place.empty);
            let _ = writeln!(io::stderr(), "{line}");
        }
        Ok(())
    }

    fn line(
        &self,
        line: &[u8],
        timestamp: i64,
        place: &mut InputPosition<'_>,
        producer: &mut Producer<'_>,
    ) -> Result<(), Failure> {
        place.line += 1;
        let line = place.form.trim(line);
        if place.line < self.start_line {
            return Ok(());
        }
        match place.form.parts(line, place.line)? {
            Some(parts) => producer.record(place.line, timestamp, parts),
            None => {
                place.empty += 1;
                producer.skip(place.line);
                Ok(())
            }
        }
    }
}

/// True if a signal came, perhaps together with the end of the input: Ctrl-C also ends the program that writes the
/// input, in the middle of a line.
fn is_interrupted() -> bool {
    std::thread::sleep(Duration::from_millis(10));
    stop::requested()
}

/// If others had their turn, opens the directory again and finds the topic.
fn attach(turn: &mut SharedDir, producer: &mut Producer<'_>) -> Result<(), Failure> {
    if producer.is_attached() {
        return Ok(());
    }
    turn.take()?;
    turn.engine().map_or(Ok(()), |engine| producer.attach(engine))
}
