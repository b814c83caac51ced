//! `loglane bench dormant`: measures the cost of partitions that nobody uses, the rate of appends to others beside
//! them, and the time to park a partition and to open it again.

#![forbid(unsafe_code)]

use super::work::Work;
use super::{median, rounded, sample_batch};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::progress::Progress;
use clap::Args;
use loglane::{
    AppendOptions, Bytes, CompletionQueue, Config, Engine, FetchOptions, Offset, Partition,
};
use serde_json::json;
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The number of appends that are under way.
const IN_FLIGHT: usize = 4096;
/// The bench deletes records at this size, before the kernel writes them back. It does not do so earlier, because a
/// deletion syncs each folder.
const KEPT_BYTES: f64 = 2e9;
/// This is more than one side writes in a short round.
const WARM_BYTES: usize = 1 << 30;
/// The number of rounds. In each, appends go first to one partition, and then to all active ones.
const ROUNDS: usize = 7;
/// This file tells that the bench has made a directory, and may change it.
const MARK: &str = "loglane-bench";
/// The record with which each partition is made.
const RECORD: &[u8] = b"a record of before";

#[derive(Args)]
pub(crate) struct Dormant {
    /// Partitions in the directory
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    partitions: u32,
    /// The number of partitions that get appends
    #[arg(long, default_value_t = 1000)]
    active: u32,
    /// Bytes of a batch
    #[arg(long, default_value_t = 16384, value_parser = crate::arguments::bytes_usize)]
    batch_bytes: usize,
    /// The time for each side of a round. With the default all bytes fit into the page cache; from a few seconds on
    /// both sides wait for the disk
    #[arg(long, default_value_t = 0.25)]
    seconds: f64,
    /// The data directory with the partitions. It is created if it is missing, and kept for the next run. A directory that
    /// this command has not made is refused
    #[arg(long, value_name = "DIR")]
    pub(super) keep: Option<PathBuf>,
    /// Only create the directory, which takes longest, and measure nothing
    #[arg(long, requires = "keep")]
    only_make: bool,
}

impl Dormant {
    pub(super) fn run(self, work: &Work, out: &mut Output) -> Result<Exit, Failure> {
        let scratch = work.new_dir()?;
        let dir = self.keep.clone().unwrap_or_else(|| scratch.path().join("data"));
        if !dir.exists() {
            make(&dir, &scratch.path().join("making"), self.partitions, work.quiet)?;
        } else if !is_made_here(&dir) {
            let what = format!(
                "{} was not made by this command, which would append and delete records there",
                dir.display()
            );
            return Err(Failure::usage(what, "give --keep a directory that does not exist yet"));
        }
        let settle = |engine: &Engine| settle(engine, &scratch.path().join("warm"), work.room);
        if self.only_make {
            return Ok(Exit::Done);
        }
        let config = || Config::new(&dir);
        let (before, files_before) = (resident_bytes()?, open_files()?);
        let start = Instant::now();
        let engine = Engine::open(config())?;
        let open_ms = start.elapsed().as_secs_f64() * 1e3;
        let (after, files) = (resident_bytes()?, open_files()?.saturating_sub(files_before));
        let each = after.saturating_sub(before) as f64 / f64::from(self.partitions);

        let active = self.active.min(self.partitions);
        let step = self.partitions / active.max(1);
        let partitions: Result<Vec<Partition>, _> =
            (0..active).map(|i| engine.partition("bench", i * step)).collect();
        let partitions = partitions?;
        let (batch, _) = sample_batch(self.batch_bytes, 1024)?;
        let batch = Bytes::from(batch);
        let (mut one, mut many, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
        let mut kept = 0.0;
        let mut progress = Progress::count(ROUNDS as u64, "rounds", work.quiet);
        for round in 0..=ROUNDS {
            settle(&engine)?;
            let alone = self.rate(partitions.get(..1).unwrap_or_default(), &batch)?;
            settle(&engine)?;
            let together = self.rate(&partitions, &batch)?;
            kept += (alone + together) * self.seconds;
            if kept > KEPT_BYTES.min(work.room as f64 / 2.0) {
                kept = 0.0;
                for partition in &partitions {
                    partition.delete_records(Offset(partition.log_end_offset().0))?;
                }
            }
            // The first round does not count, because it opens files and fills caches.
            if round > 0 {
                one.push(alone);
                many.push(together);
                ratios.push(together / alone);
                progress.add(1);
            }
        }
        progress.finish();
        drop(partitions);
        let parking = Parking::measure(&engine, active, step)?;
        engine.close()?;
        let (one, many) = (median(one.into_iter()), median(many.into_iter()));
        let ratio = median(ratios.into_iter());
        let figures = json!({
            "bench": "dormant", "partitions": self.partitions, "active": active,
            "open_ms": rounded(open_ms), "bytes_each": rounded(each), "open_files": files,
            "one_bytes_per_s": one.round(), "active_bytes_per_s": many.round(),
            "ratio": rounded(ratio), "park_ms": rounded(parking.park_ms),
            "parked_bytes_each": rounded(parking.bytes_each), "parked_open_files": parking.files,
            "reopen_p50_us": rounded(parking.reopen_us.0), "reopen_p99_us": rounded(parking.reopen_us.1),
        });
        let text = format!(
            "dormant: {} partitions open in {open_ms:.0} ms, {each:.0} bytes each, {files} files \
                 open; appends to one {:.0} MB/s, to {active} among them {:.0} MB/s ({ratio:.2}); these \
                 parked in {:.0} ms, {:.0} bytes each then, {} files open; one opened again and fetched \
                 from in {:.0} us (p99 {:.0} us)",
            self.partitions,
            one / 1e6,
            many / 1e6,
            parking.park_ms,
            parking.bytes_each,
            parking.files,
            parking.reopen_us.0,
            parking.reopen_us.1,
        );
        work.report(out, &text, figures)?;
        Ok(Exit::Done)
    }

    /// The number of bytes in a second that are appended to these partitions in turn.
    fn rate(&self, partitions: &[Partition], batch: &Bytes) -> Result<f64, Failure> {
        let queue = CompletionQueue::new()?;
        let (mut done, mut in_flight, mut batches) = (Vec::new(), 0, 0_u64);
        let start = Instant::now();
        let mut next = partitions.iter().cycle();
        let is_on = || start.elapsed().as_secs_f64() < self.seconds;
        while is_on() || in_flight > 0 {
            while is_on()
                && in_flight < IN_FLIGHT
                && let Some(partition) = next.next()
            {
                match partition.submit(batch.clone(), AppendOptions::default(), &queue, 0) {
                    Ok(()) => in_flight += 1,
                    Err(loglane::Error::Busy { .. }) => break,
                    Err(error) => return Err(error.into()),
                }
            }
            in_flight -= queue.wait(&mut done, Duration::from_secs(10));
            for completion in done.drain(..) {
                completion.result?;
                batches += 1;
            }
        }
        Ok(batches as f64 * batch.len() as f64 / start.elapsed().as_secs_f64())
    }
}

/// Gives both sides of a round the same start. First it waits until the engine has synced all files, so that no side
/// has to share the disk with the writes of the other one. Then it fills as much of the page cache as a round needs,
/// because a virtual machine may have given free memory back and gets it again page by page.
fn settle(engine: &Engine, scratch: &Path, room: u64) -> Result<(), Failure> {
    while engine.stat().unsynced_bytes > 0 {
        std::thread::sleep(Duration::from_millis(20));
    }
    let bytes = WARM_BYTES.min(usize::try_from(room / 4).unwrap_or(usize::MAX));
    let piece = vec![1; 1 << 20];
    let written = fs::File::create(scratch)
        .and_then(|mut file| (0..bytes / piece.len()).try_for_each(|_| file.write_all(&piece)));
    written
        .and_then(|()| fs::remove_file(scratch))
        .map_err(|e| super::limit::failed("write", scratch, &e))
}

/// The time to park partitions, and to use them again.
struct Parking {
    park_ms: f64,
    bytes_each: f64,
    files: usize,
    /// The median and the 99th percentile.
    reopen_us: (f64, f64),
}

impl Parking {
    fn measure(engine: &Engine, active: u32, step: u32) -> Result<Parking, Failure> {
        let all = engine.partition_names().len() as f64;
        let start = Instant::now();
        engine.park_idle(Duration::ZERO)?;
        let park_ms = start.elapsed().as_secs_f64() * 1e3;
        let bytes_each = engine.memory()?.registry as f64 / all;
        let files = segment_files(engine.dir())?;
        // These partitions got no appends before, and have only the records with which they were made.
        let mut took = Vec::new();
        for partition_index in (0..active).map(|i| i * step + 1) {
            let Ok(partition) = engine.partition("bench", partition_index) else { continue };
            partition.fetch(Offset(0), &FetchOptions::default())?;
            took.push(partition);
        }
        engine.park_idle(Duration::ZERO)?;
        let mut times = Vec::new();
        for partition in &took {
            let start = Instant::now();
            partition.fetch(Offset(0), &FetchOptions::default())?;
            times.push(start.elapsed().as_secs_f64() * 1e6);
        }
        times.sort_by(f64::total_cmp);
        let p99 = times.get(times.len() * 99 / 100).copied().unwrap_or(0.0);
        let reopen_us = (median(times.into_iter()), p99);
        Ok(Parking { park_ms, bytes_each, files, reopen_us })
    }
}

/// True if [`make`] has made the directory. Version 0.1.0 left no mark, so its directories are told by their topic and its record.
fn is_made_here(dir: &Path) -> bool {
    let has_record = |folder: &PathBuf| {
        let log = fs::File::open(folder.join("00000000000000000000.log"));
        let mut start = Vec::new();
        log.and_then(|log| log.take(256).read_to_end(&mut start)).is_ok()
            && memchr::memmem::find(&start, RECORD).is_some()
    };
    let is_ours = |found: loglane::inspect::Directory| {
        found.partitions.iter().all(|(name, _)| name.topic() == "bench")
            && found.partitions.iter().any(|(_, folder)| has_record(folder))
    };
    // A look at each of 100,000 partitions would warm the caches for the open that is measured.
    dir.join(MARK).is_file() || loglane::inspect::directory(dir).is_ok_and(is_ours)
}

/// Makes the partitions in `made`, and renames it to `dir` when it is whole.
/// The engine makes the first one, in another process whose memory does not count, and the others
/// are copies of its files. If the engine made and synced each of them, 100,000 would take twenty minutes.
fn make(dir: &Path, made: &Path, partitions: u32, quiet: bool) -> Result<(), Failure> {
    let failed = |e: std::io::Error| super::limit::failed("make partitions in", dir, &e);
    let program = std::env::current_exe().map_err(failed)?;
    let run = |arguments: &[&str]| -> Result<(), Failure> {
        let mut child = Command::new(&program)
            .args(arguments)
            .arg("--dir")
            .arg(made)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .map_err(failed)?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(&[RECORD, b"\n"].concat()).map_err(failed)?;
        }
        match child.wait().map_err(failed)?.success() {
            true => Ok(()),
            false => Err(Failure::new("cannot make a partition", "see the message above")),
        }
    };
    run(&["topics", "create", "bench", "--partitions", "1", "--quiet"])?;
    run(&["produce", "--topic", "bench", "--quiet"])?;
    let first = made.join("bench-0");
    let files: Result<Vec<(std::ffi::OsString, Vec<u8>)>, std::io::Error> = fs::read_dir(&first)
        .map_err(failed)?
        .map(|entry| entry.and_then(|entry| Ok((entry.file_name(), fs::read(entry.path())?))))
        .collect();
    let files = files.map_err(failed)?;
    let mut progress = Progress::count(partitions.into(), "partitions", quiet);
    for partition_index in 1..partitions {
        let to = made.join(format!("bench-{partition_index}"));
        fs::create_dir(&to).map_err(failed)?;
        for (name, bytes) in &files {
            fs::write(to.join(name), bytes).map_err(failed)?;
        }
        progress.add(1);
    }
    progress.finish();
    for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
        let mut text = format!("0\n{partitions}\n");
        let mut names: Vec<String> = (0..partitions).map(|n| format!("bench {n} 1\n")).collect();
        names.sort();
        text.extend(names);
        fs::write(made.join(name), text).map_err(failed)?;
    }
    fs::write(made.join(MARK), "").map_err(failed)?;
    // The files are on disk before the measurement begins.
    rustix::fs::syncfs(fs::File::open(made).map_err(failed)?).map_err(|e| failed(e.into()))?;
    fs::rename(made, dir).map_err(failed)
}

/// The memory of this process without that of files.
fn resident_bytes() -> Result<u64, Failure> {
    let path = Path::new("/proc/self/smaps_rollup");
    let text = fs::read_to_string(path).map_err(|e| super::limit::failed("read", path, &e))?;
    let anonymous = text.lines().find_map(|line| line.strip_prefix("Anonymous:"));
    let kib = anonymous.and_then(|rest| rest.trim().strip_suffix("kB")?.trim().parse::<u64>().ok());
    Ok(kib.unwrap_or(0) * 1024)
}

/// The number of files of partitions that this process has open.
fn segment_files(dir: &Path) -> Result<usize, Failure> {
    let path = Path::new("/proc/self/fd");
    let open = fs::read_dir(path).map_err(|e| super::limit::failed("list", path, &e))?;
    let files = open.flatten().filter_map(|fd| fs::read_link(fd.path()).ok());
    Ok(files
        .filter(|file| file.parent().is_some_and(|parent| parent.starts_with(dir) && parent != dir))
        .count())
}

fn open_files() -> Result<usize, Failure> {
    let path = Path::new("/proc/self/fd");
    Ok(fs::read_dir(path).map_err(|e| super::limit::failed("list", path, &e))?.count())
}
