//! Direct writes and recycled segments on a real file system: records reach the disk once, and nobody sees those of a deleted segment.

#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected should panic")]

#[path = "../src/skip.rs"]
mod skip;
mod support;

use loglane::inspect::{LogWalk, Step};
use loglane::{
    AppendOptions, CompletionQueue, Engine, EngineOptions, FetchOptions, Offset, Partition, View,
};
use std::fs::{self, File};
use std::io::{IoSliceMut, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use support::{batch, check_records, eventually, read_dense, small_segments};
use tempfile::TempDir;

const SEGMENT_BYTES: u32 = 64 << 10;

/// A folder on ext4 or XFS. Elsewhere the test is skipped.
fn folder() -> Option<TempDir> {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let kind = rustix::fs::statfs(dir.path()).unwrap().f_type;
    let fits = kind == 0xef53 || kind == 0x5846_5342;
    if !fits {
        skip::skipped("direct writes and recycling need ext4 or XFS");
    }
    fits.then_some(dir)
}

fn files(partition: &Path, suffix: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(partition).unwrap().map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> = paths.filter(|path| path.to_str().unwrap().ends_with(suffix)).collect();
    paths.sort();
    paths
}

/// Tells a file from a later one with the same inode number.
fn identity(path: &Path) -> (u64, Option<SystemTime>) {
    let metadata = fs::metadata(path).unwrap();
    (metadata.ino(), metadata.created().ok())
}

/// A partition with a sealed segment and an active one.
struct Rig {
    partition: Partition,
    engine: Engine,
    dir: TempDir,
    folder: PathBuf,
    first: PathBuf,
}

impl Rig {
    fn new(checkpoint_interval_ms: u64) -> Option<Rig> {
        let dir = folder()?;
        let mut config = small_segments(dir.path());
        config.partition.segment_bytes = SEGMENT_BYTES;
        config.partition.retention_ms = None;
        config.checkpoint_interval_ms = checkpoint_interval_ms;
        let options = EngineOptions::from(config).set("recycle_segments", "on").unwrap();
        let engine = Engine::open_with(options.set("direct_writes", "on").unwrap()).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        let folder = dir.path().join("t-0");
        let first = files(&folder, ".log").remove(0);
        let rig = Rig { partition, engine, dir, folder, first };
        rig.append(50);
        rig.partition.roll().unwrap();
        rig.append(1);
        Some(rig)
    }

    fn append(&self, count: usize) {
        for _ in 0..count {
            let end = self.partition.log_end_offset().0;
            self.partition.append(batch(end, 1, 1000), AppendOptions::durable()).unwrap();
        }
    }

    /// Deletes the first segment, and waits until the deleter has dealt with it.
    fn delete_first(&self) {
        self.partition.delete_records(Offset(50)).unwrap();
        eventually("its indexes are unlinked", || files(&self.folder, "index.deleted").is_empty());
    }

    /// Begins a segment, and returns its file.
    fn roll(&self) -> PathBuf {
        self.partition.roll().unwrap();
        self.append(3);
        files(&self.folder, ".log").pop().unwrap()
    }

    /// Returns the file of a recycled active segment.
    fn recycle(&self) -> PathBuf {
        let before = identity(&self.first);
        self.delete_first();
        let active = self.roll();
        assert_eq!(identity(&active), before, "the deleted segment is the next one");
        active
    }

    /// A copy of the directory as a crash would leave it.
    fn crash(&self) -> TempDir {
        let (copy, mut cp) = (folder().unwrap(), std::process::Command::new("cp"));
        cp.arg("-a").arg(self.dir.path().join(".")).arg(copy.path());
        assert!(cp.status().unwrap().success());
        copy
    }
}

fn offsets_in(segment: &Path) -> Vec<i64> {
    let (mut walk, mut offsets) = (LogWalk::open(segment).unwrap(), Vec::new());
    while let Some(step) = walk.step().unwrap() {
        let Step::Batch { batch, .. } = step else { panic!("{step:?}") };
        offsets.push(batch.header().base_offset);
    }
    offsets
}

fn length_of(records: u64) -> u64 {
    records * batch(0, 1, 1000).len() as u64
}

#[test]
fn nobody_sees_the_old_batches_of_a_recycled_segment_and_a_close_leaves_none() {
    let Some(rig) = Rig::new(3_600_000) else { return };
    let active = rig.recycle();
    assert_eq!(fs::metadata(&active).unwrap().len(), length_of(50));
    assert_eq!(read_dense(&rig.partition, 50, 1 << 20), 54);
    assert_eq!(offsets_in(&active), [51, 52, 53]);

    let mut view = View::open(rig.dir.path()).unwrap();
    for end in [54, 64] {
        view.refresh().unwrap();
        let seen = view.partition("t", 0).unwrap();
        let lease = seen.fetch(Offset(50), &FetchOptions::default()).unwrap();
        assert_eq!(check_records(&lease.to_vec().unwrap(), 50), end);
        assert!(seen.damaged_ranges().is_empty());
        rig.append(10);
    }

    rig.engine.close().unwrap();
    assert_eq!(fs::metadata(&active).unwrap().len(), length_of(23));
    assert_eq!(files(&rig.folder, ".recycled"), [] as [PathBuf; 0]);
}

#[test]
fn recovery_leaves_kafka_nothing_of_the_deleted_segment() {
    let Some(rig) = Rig::new(3_600_000) else { return };
    let active = rig.recycle();
    let copy = rig.crash();

    let engine = Engine::open(small_segments(copy.path())).unwrap();
    assert_eq!(read_dense(&engine.partition("t", 0).unwrap(), 50, 1 << 20), 54);
    engine.close().unwrap();
    let folder = copy.path().join("t-0");
    assert_eq!(fs::metadata(folder.join(active.file_name().unwrap())).unwrap().len(), length_of(3));
    assert_eq!([files(&folder, ".recycled"), files(&folder, ".cut")].concat(), [] as [PathBuf; 0]);
}

/// A batch of one record at this offset, with the timestamp of the deleted segment's first one.
fn early_batch(offset: i64) -> Vec<u8> {
    [&offset.to_be_bytes(), batch(0, 1, 1000).split_at(8).1].concat()
}

#[test]
fn a_marker_that_another_program_has_left_deletes_none_of_its_batches() {
    for (appended, end, kept_aside) in [(1, 54, 1), (2, 56, 0), (60, 114, 0)] {
        let Some(rig) = Rig::new(3_600_000) else { return };
        let active = rig.recycle();
        let copy = rig.crash();
        let folder = copy.path().join("t-0");
        let active = folder.join(active.file_name().unwrap());
        let mut bytes = fs::read(&active).unwrap();
        bytes.truncate(length_of(3).try_into().unwrap());
        bytes.extend((54..54 + appended).flat_map(early_batch));
        fs::write(&active, bytes).unwrap();

        let engine = Engine::open(small_segments(copy.path())).unwrap();
        assert_eq!(engine.partition("t", 0).unwrap().log_end_offset(), Offset(end));
        let aside: Vec<_> =
            files(&folder, ".cut").iter().map(|cut| fs::read(cut).unwrap()).collect();
        assert_eq!(aside, vec![early_batch(54); kept_aside]);
    }
}

#[test]
fn a_marker_of_a_later_version_is_refused_and_nothing_is_truncated() {
    let Some(rig) = Rig::new(3_600_000) else { return };
    let active = rig.recycle();
    let copy = rig.crash();
    let folder = copy.path().join("t-0");
    let marker = files(&folder, ".recycled").remove(0);
    fs::write(&marker, b"LGLRCY02 and what it says").unwrap();

    let opened = Engine::open(small_segments(copy.path()));
    let error = opened.and_then(|engine| engine.partition("t", 0).map(drop)).unwrap_err();
    assert!(error.to_string().contains("has version 02"), "{error}");
    assert_eq!(
        fs::metadata(folder.join(active.file_name().unwrap())).unwrap().len(),
        length_of(50)
    );
    assert!(marker.exists());
}

#[test]
fn an_idle_log_gives_the_old_batches_up() {
    let Some(rig) = Rig::new(1000) else { return };
    let active = rig.recycle();
    eventually("the marker is gone", || files(&rig.folder, ".recycled").is_empty());
    assert_eq!(fs::metadata(&active).unwrap().len(), length_of(3));
}

#[test]
fn a_file_that_somebody_may_still_read_is_not_recycled() {
    type Hold = fn(&Rig) -> Box<dyn FnOnce(&Rig) -> Vec<u8>>;
    let by_descriptor: Hold = |rig| {
        let mut file = File::open(&rig.first).unwrap();
        rig.delete_first();
        Box::new(move |_| {
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes).unwrap();
            bytes
        })
    };
    let by_link: Hold = |rig| {
        fs::hard_link(&rig.first, rig.dir.path().join("backup")).unwrap();
        rig.delete_first();
        Box::new(|rig| fs::read(rig.dir.path().join("backup")).unwrap())
    };
    let by_lease: Hold = |rig| {
        let options = FetchOptions { max_bytes: length_of(50), ..FetchOptions::default() };
        let lease = rig.partition.fetch(Offset(0), &options).unwrap();
        rig.partition.delete_records(Offset(50)).unwrap();
        Box::new(move |_| lease.to_vec().unwrap())
    };
    for hold in [by_descriptor, by_link, by_lease] {
        let Some(rig) = Rig::new(3_600_000) else { return };
        let read = hold(&rig);
        rig.roll();
        assert_eq!(files(&rig.folder, ".recycled"), [] as [PathBuf; 0]);
        assert_eq!(check_records(&read(&rig), 0), 50);
    }
}

#[test]
fn a_partition_that_has_its_shard_to_itself_keeps_its_appends_in_order() {
    let Some(rig) = Rig::new(3_600_000) else { return };
    let (queue, mut done) = (CompletionQueue::new().unwrap(), Vec::new());
    // While the disk is quick, the shard's thread writes them by calls that block.
    for first in (51..851).step_by(4) {
        for offset in first..first + 4 {
            let batch = batch(offset, 1, 100);
            rig.partition.submit(batch, AppendOptions::durable(), &queue, 0).unwrap();
        }
        while done.len() < 4 {
            assert!(queue.wait(&mut done, Duration::from_secs(300)) > 0);
        }
        let offsets = done.drain(..).map(|done| done.result.unwrap().last_offset.0);
        assert!(offsets.eq(first..first + 4));
        assert_eq!(rig.partition.durable_offset(), Offset(first + 4));
    }
    assert_eq!(read_dense(&rig.partition, 0, 1 << 20), 851);
}

#[test]
fn large_batches_bypass_the_page_cache_until_somebody_reads_them() {
    let Some(dir) = folder() else { return };
    let engine = Engine::open_with(EngineOptions::new(dir.path())).unwrap();
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    let file = File::open(files(&dir.path().join("t-0"), ".log").remove(0)).unwrap();
    let is_next_cached = || {
        let (end, position) = (partition.log_end_offset().0, partition.stat().bytes);
        partition.append(batch(end, 600, 1024), AppendOptions::durable()).unwrap();
        let (mut byte, flags) = ([0], rustix::io::ReadWriteFlags::NOWAIT);
        let mut parts = [IoSliceMut::new(&mut byte)];
        rustix::io::preadv2(&file, &mut parts, position + 300_000, flags).is_ok()
    };
    // Until the journal has its files, appends sync their segment.
    eventually("a batch is written directly", || !is_next_cached());
    let end = partition.log_end_offset();
    assert_eq!(read_dense(&partition, 0, 1 << 20), end.0);
    assert!(is_next_cached(), "a reader at the end would wait for the disk");
}
