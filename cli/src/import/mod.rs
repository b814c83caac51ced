//! `loglane import`: copies batches from a segment file or a pipe into a partition.
//!
//! A regular file is imported in chunks of whole batches. The bytes of a pipe first go to a file without a name in the
//! data directory, a chunk at a time. If a chunk has a bad batch, the batches before it are still imported, and the
//! error says where to go on.

#![forbid(unsafe_code)]

mod compacted;
mod source;

use crate::arguments::bytes;
use crate::dir_lock::SharedDir;
use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use crate::progress::Progress;
use crate::{Global, stop, topics};
use clap::Args;
use loglane::format::BatchFault;
use loglane::{
    AppendInfo, AppendOptions, Config, Durability, Engine, Error, FdSource, Partition,
    TopicPartition,
};
use serde_json::json;
use source::{Chunk, Source, next_chunk, unreadable};
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

/// Appends the batches of a Kafka segment file, or of a stream of batches, as they are.
#[derive(Args)]
pub(crate) struct Import {
    /// The topic, which is created if it is missing, or one partition of it; default: partition 0. The name of a
    /// partition's folder works too
    #[arg(value_name = "TOPIC[:PARTITION]", value_parser = target)]
    target: (String, Option<u32>),
    /// A `.log` file; - for stdin
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Keep the offsets and leader epochs of the batches, as a follower does; the first offset must not be below the
    /// log end offset. Default: the batches get new offsets, without the gaps of a compacted file. Markers of
    /// transactions are only accepted with this option
    #[arg(long)]
    keep_offsets: bool,
    /// Wait until all batches are on disk
    #[arg(long)]
    durable: bool,
    /// Begin at this byte of the file, where an earlier import stopped
    #[arg(long, value_name = "BYTE", default_value_t = 0)]
    start_byte: u64,
    /// Append this many bytes at a time, all or none of them; other appends to the partition wait meanwhile
    #[arg(long, value_name = "BYTES", default_value = "64M", value_parser = chunk_bytes)]
    chunk_bytes: u64,
}

fn chunk_bytes(text: &str) -> Result<u64, String> {
    let bytes = bytes(text)?;
    let fits = (61..=1 << 30).contains(&bytes);
    fits.then_some(bytes).ok_or_else(|| "is not between 61 and 1G".into())
}

fn target(text: &str) -> Result<(String, Option<u32>), String> {
    let Some((topic, partition_index)) = text.split_once(':') else {
        return topics::topic_name(text).map(|topic| (topic, None));
    };
    let partition_index =
        partition_index.parse().map_err(|_| format!("{partition_index:?} is not a partition"))?;
    topics::topic_name(topic).map(|topic| (topic, Some(partition_index)))
}

/// The progress of the import.
#[derive(Default)]
struct Imported {
    bytes: u64,
    batches: u64,
    first: Option<i64>,
    end: i64,
    /// True if some batches had gaps in their offsets.
    compacted: bool,
}

impl Imported {
    fn add(&mut self, info: &AppendInfo, chunk: Chunk) {
        self.first.get_or_insert(info.base_offset.0);
        self.end = self.end.max(info.last_offset.0 + 1);
        self.bytes += chunk.length;
        self.batches += chunk.batches;
    }
}

/// The result of an import of some bytes.
enum ImportOutcome {
    /// All bytes are imported.
    Whole,
    /// From this byte on there is no whole batch.
    Rest(u64),
    /// A signal came before this byte was imported.
    Stopped(u64),
}

/// The partition that the import writes to. Other processes can have the directory in between.
struct Destination<'a> {
    import: &'a Import,
    turn: SharedDir,
    partition: Partition,
}

impl Destination<'_> {
    /// If other processes wait for the directory, lets them have it for a moment.
    fn share(&mut self) -> Result<(), Failure> {
        if !self.turn.is_wanted() {
            return Ok(());
        }
        self.turn.let_go()?;
        self.turn.take()?;
        if let Some(engine) = self.turn.engine() {
            self.partition = self.import.partition(engine)?;
        }
        Ok(())
    }
}

impl Import {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = global.data_dir()?;
        let source = Source::open(&self.file)?;
        stop::listen()?;
        let turn = SharedDir::begin(Config::new(&dir), global)?;
        let mut done = Imported::default();
        let partition = turn.engine().map(|engine| self.partition(engine)).transpose();
        let (partition, turn) = match partition {
            Ok(Some(partition)) => (partition, turn),
            Ok(None) => return turn.end().map(|()| Exit::Done),
            Err(failure) => return turn.end().and(Err(failure)),
        };
        let name = partition.name().clone();
        let mut seat = Destination { import: &self, turn, partition };
        let result = self.all(&mut seat, source, &dir, global, &mut done);
        let Destination { turn, partition, .. } = seat;
        drop(partition);
        let closed = turn.end();
        if !global.quiet || out.json {
            print(&name, &done, out)?;
        }
        if done.compacted && !global.quiet {
            let line = "the file was compacted: its records have new offsets, without gaps";
            let _ = writeln!(io::stderr(), "{line}; --keep-offsets keeps the old ones");
        }
        let stopped = closed.and(result)?;
        let (Some(at), Some(signal)) = (stopped, stop::signal()) else { return Ok(Exit::Done) };
        let (what, next) =
            (format!("all before byte {at} is imported"), "go on with the same file and");
        let _ = writeln!(io::stderr(), "interrupted: {what}\n  {next}: --start-byte {at}");
        Ok(Exit::Interrupted(signal))
    }

    fn partition(&self, engine: &Engine) -> Result<Partition, Failure> {
        let (topic, partition_index) = &self.target;
        let found = engine.partition(topic, partition_index.unwrap_or(0));
        match found {
            Err(Error::NotFound { .. })
                if partition_index.is_none() && engine.topic(topic)?.is_empty() => {}
            found => return Ok(found?),
        }
        if let Some(name) = TopicPartition::from_dir_name(topic)
            && let Ok(partition) = engine.partition(name.topic(), name.partition())
        {
            return Ok(partition);
        }
        let made = engine.create_topic_with(topic, 1, &topics::settings_of_new())?;
        made.into_iter().next().ok_or_else(|| {
            Failure::new(format!("topic {topic} has no partition 0"), "name one: TOPIC:PARTITION")
        })
    }

    /// Imports all bytes. If a signal stops the import, returns the byte at which to go on.
    fn all(
        &self,
        seat: &mut Destination<'_>,
        source: Source,
        dir: &Path,
        global: &Global,
        done: &mut Imported,
    ) -> Result<Option<u64>, Failure> {
        let ended = match source {
            Source::File(file, length) => {
                let left = length.saturating_sub(self.start_byte);
                let mut progress = Progress::bytes(Some(left), "imported", global.quiet);
                let range = self.start_byte..length;
                match self.range(seat, &file, range, self.start_byte, &mut progress, done)? {
                    ImportOutcome::Rest(position) => {
                        Err(self.refused(&seat.partition, &file, position, length, position)?)
                    }
                    ImportOutcome::Stopped(position) => Ok(Some(position)),
                    ImportOutcome::Whole => Ok(None),
                }
            }
            Source::Stream(stream) => self.stream(seat, stream, dir, global, done),
        };
        if self.durable {
            seat.partition.flush()?;
        }
        ended
    }

    /// Imports the whole batches of a range. `origin` is the position of the range in the user's input.
    fn range(
        &self,
        seat: &mut Destination<'_>,
        file: &File,
        range: std::ops::Range<u64>,
        origin: u64,
        progress: &mut Progress,
        done: &mut Imported,
    ) -> Result<ImportOutcome, Failure> {
        let (mut at, mut chunk_bytes) = (range.start, self.chunk_bytes);
        while at < range.end {
            if stop::requested() {
                return Ok(ImportOutcome::Stopped(at - range.start + origin));
            }
            seat.share()?;
            let partition = &seat.partition;
            let chunk = next_chunk(file, at, range.end, chunk_bytes)
                .map_err(|e| unreadable(&self.file, &e))?;
            if chunk.length == 0 {
                return Ok(ImportOutcome::Rest(at));
            }
            match self.append(partition, file, chunk.position, chunk.length) {
                Ok(info) => done.add(&info, chunk),
                Err(Error::TooLarge { bytes, max, .. })
                    if bytes as u64 == chunk.length && chunk.batches > 1 =>
                {
                    // The segments of this partition are smaller than a chunk.
                    chunk_bytes = max as u64;
                    continue;
                }
                Err(Error::InvalidBatch { position, fault, .. }) => {
                    let good = position as u64;
                    if good > 0 {
                        let info = self.append(partition, file, chunk.position, good)?;
                        let batches = next_chunk(file, at, at + good, u64::MAX);
                        let batches = batches.map_or(0, |chunk| chunk.batches);
                        done.add(&info, Chunk { length: good, batches, ..chunk });
                    }
                    let bad = at + good - range.start + origin;
                    if !matches!(fault, BatchFault::Count { .. }) {
                        return Err(self.bad(bad, &fault));
                    }
                    let rewritten = compacted::append(partition, file, at + good);
                    let Some((info, length)) = rewritten.map_err(|e| e.followed_by(&go_on(bad)))?
                    else {
                        return Err(self.bad(bad, &fault));
                    };
                    done.compacted = true;
                    let rewritten = Chunk { position: at + good, length, batches: 1 };
                    info.iter().for_each(|info| done.add(info, rewritten));
                    progress.add(good + length);
                    at += good + length;
                    continue;
                }
                Err(error) => {
                    let at = at - range.start + origin;
                    return Err(Failure::from(error).followed_by(&go_on(at)));
                }
            }
            progress.add(chunk.length);
            at += chunk.length;
        }
        Ok(ImportOutcome::Whole)
    }

    fn stream(
        &self,
        seat: &mut Destination<'_>,
        mut stream: File,
        dir: &Path,
        global: &Global,
        done: &mut Imported,
    ) -> Result<Option<u64>, Failure> {
        let mut progress = Progress::bytes(None, "imported", global.quiet);
        let unreadable = |e: io::Error| unreadable(&self.file, &e);
        let skipped = io::copy(&mut (&mut stream).take(self.start_byte), &mut io::sink());
        skipped.map_err(unreadable)?;
        let window = || {
            let made = tempfile::tempfile_in(dir);
            made.map_err(|e| Failure::new(format!("cannot make a file: {e}"), "free some space"))
        };
        let (mut file, mut have, mut origin) = (window()?, 0, self.start_byte);
        loop {
            // `io::copy` uses splice if the kernel can.
            let wanted = self.chunk_bytes - have;
            let got = io::copy(&mut (&mut stream).take(wanted), &mut file).map_err(unreadable)?;
            have += got;
            let ended = self.range(seat, &file, 0..have, origin, &mut progress, done)?;
            let at = match ended {
                ImportOutcome::Stopped(at) => return Ok(Some(at)),
                ImportOutcome::Whole => have,
                ImportOutcome::Rest(at) => at,
            };
            if got < wanted {
                if at < have {
                    return Err(self.refused(&seat.partition, &file, at, have, origin + at)?);
                }
                return Ok(None);
            }
            if at == 0 {
                // The chunk is full and has no whole batch.
                return Err(self.refused(&seat.partition, &file, 0, have, origin)?);
            }
            let mut rest = window()?;
            file.seek(io::SeekFrom::Start(at)).map_err(unreadable)?;
            io::copy(&mut (&mut file).take(have - at), &mut rest).map_err(unreadable)?;
            (file, have, origin) = (rest, have - at, origin + at);
        }
    }

    /// Asks the engine what is wrong with these bytes, which begin no whole batch.
    fn refused(
        &self,
        partition: &Partition,
        file: &File,
        position: u64,
        end: u64,
        shown: u64,
    ) -> Result<Failure, Failure> {
        let mut length = (end - position).min(self.chunk_bytes);
        let mut refused = self.append(partition, file, position, length);
        if let Err(Error::TooLarge { max, .. }) = refused {
            length = length.min(max as u64);
            refused = self.append(partition, file, position, length);
        }
        match refused {
            Err(Error::InvalidBatch { fault, .. }) => Ok(self.bad(shown, &fault)),
            Err(error) => Ok(error.into()),
            Ok(_) => Err(Failure::new("the file changes while it is read", "run it again")),
        }
    }

    fn bad(&self, position: u64, fault: &BatchFault) -> Failure {
        Failure::new(
            format!("{}: no batch to import at byte {position}: {fault}", self.file.display()),
            format!(
                "all before it was imported; see what is there with: loglane dump; to go on behind it: \
                 --start-byte BYTE (it is at {position})"
            ),
        )
    }

    fn append(
        &self,
        partition: &Partition,
        file: &File,
        position: u64,
        length: u64,
    ) -> loglane::Result<AppendInfo> {
        let source = FdSource::file(file.as_fd(), position, length);
        match self.keep_offsets {
            true => partition.append_as_follower_from(source, Durability::Written),
            false => partition.append_from(source, AppendOptions::default()),
        }
    }
}

/// Tells the user how to import the rest of the file.
fn go_on(at: u64) -> String {
    format!("all before byte {at} was imported; go on with the same file and: --start-byte {at}")
}

fn print(name: &TopicPartition, done: &Imported, out: &mut Output) -> Result<(), Failure> {
    let Imported { bytes, batches, first, end, .. } = done;
    out.item(
        || {
            let offsets = match first {
                Some(first) => format!("offsets {first} to {}", end - 1),
                None => "nothing".into(),
            };
            let human = bytes_human(*bytes);
            format!("imported into {name}: {offsets} batches={batches} bytes={bytes} ({human})")
        },
        || {
            json!({
                "topic": name.topic(), "partition": name.partition(), "bytes": bytes,
                "batches": batches, "base_offset": first,
                "last_offset": first.map(|_| end - 1),
            })
        },
    )?;
    Ok(())
}
