//! Backups and branches: beside a writer at any I/O of its life, after its crash, and with a fault at any I/O of their own.
//!
//! The writer does one thing at a time, and notes what the directory holds after each. A backup must equal one of these states,
//! and one that lies between its call and its return.

#![forbid(unsafe_code)]

use super::views::seeds;
use crate::backup::{self, Kind, SnapshotResponse};
use crate::config::Config;
use crate::engine::{Engine, Threads};
use crate::format::{BatchBuilder, Batches, Codec};
use crate::io::sim::{CrashKind, Rng, Side, SimWorld, Turns};
use crate::planted::{Bug, plant};
use crate::producers::EndMarker;
use crate::sync::Mutex;
use crate::view::Source;
use crate::{
    AppendOptions, BranchSync, Branched, Durability, Error, FetchOptions, LeaderEpoch, Offset,
    Partition, SettingsChange, TransactionMarker, TransactionOutcome,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const DIR: &str = "/data";
const COMPACTED: &str = "c";
/// The last one is deleted and made again.
const TOPICS: [&str; 3] = ["a", COMPACTED, "x"];
const GROUP: &str = "g";
const KEYS: u64 = 4;

/// What a partition holds, apart from what compaction may change.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Log {
    topic_id: Option<uuid::Uuid>,
    /// Log start, last stable offset and log end.
    offsets: [i64; 3],
    /// Key and number of committed records, by offset; of a compacted log the latest of each key.
    committed: BTreeMap<i64, (u8, u64)>,
    /// The record of each open transaction, by producer.
    open: BTreeMap<i64, (i64, (u8, u64))>,
    /// Offsets that lie within no transaction, unless the log is compacted. Records are deleted up to one of them: if a marker
    /// is truncated whose records are deleted, only a restart takes its transaction for open again.
    between_transactions: Vec<i64>,
    /// Producers of aborted transactions, as the indexes say.
    aborted: Vec<i64>,
    epochs: Vec<(LeaderEpoch, Offset)>,
    values: BTreeMap<Bytes, Bytes>,
    settings: BTreeMap<String, String>,
    cursor: Option<Offset>,
}

/// What a directory holds, by topic.
type Contents = BTreeMap<String, Log>;

fn read_log(engine: &Engine, partition: &Partition) -> crate::Result<Log> {
    let (start, end) = (partition.log_start_offset(), partition.log_end_offset());
    let mut log = Log {
        topic_id: partition.topic_id(),
        offsets: [start.0, partition.last_stable_offset().0, end.0],
        epochs: partition.leader_epochs(),
        values: partition.values()?,
        settings: partition.stored_settings(),
        cursor: engine.cursor(GROUP, partition.name())?.map(|cursor| cursor.offset),
        ..Log::default()
    };
    // An open drops an epoch that has no record.
    log.epochs.retain(|(_, from)| *from < end && start < end);
    let options = FetchOptions { max_bytes: u64::MAX, ..FetchOptions::default() };
    let (mut bytes, mut at) = (Vec::new(), start);
    while at < end {
        let lease = partition.fetch(at, &options)?;
        assert!(lease.next_offset() > at, "no progress at {at} of {}", partition.name());
        bytes.extend(lease.to_vec()?);
        at = lease.next_offset();
    }
    for batch in Batches::new(&bytes) {
        let (_, batch) = batch.unwrap();
        let (header, decoded) = (*batch.header(), batch.decode().unwrap());
        let Some(record) = decoded.records().next().map(Result::unwrap) else { continue };
        if log.open.is_empty() && partition.name().topic() != COMPACTED {
            log.between_transactions.push(record.offset);
        }
        if header.attributes.is_control() {
            let outcome = EndMarker::read(batch.bytes()).unwrap().outcome;
            let ended = log.open.remove(&header.producer_id);
            log.committed.extend(ended.filter(|_| outcome == TransactionOutcome::Commit));
            continue;
        }
        let number = u64::from_le_bytes(*record.value.unwrap().first_chunk().unwrap());
        let found = (record.offset, (record.key.unwrap()[0], number));
        match header.attributes.is_transactional() {
            true => drop(log.open.insert(header.producer_id, found)),
            false => log.committed.extend([found]),
        }
    }
    if partition.name().topic() == COMPACTED {
        let latest: BTreeMap<u8, i64> =
            log.committed.iter().map(|(at, (key, _))| (*key, *at)).collect();
        log.committed.retain(|at, (key, _)| latest[key] == *at);
    } else {
        log.between_transactions.extend(log.open.is_empty().then_some(end.0));
        let aborted = partition.aborted_transactions(start, end)?;
        log.aborted = aborted.iter().map(|transaction| transaction.producer_id).collect();
    }
    Ok(log)
}

fn open(world: &SimWorld, dir: &str) -> crate::Result<Engine> {
    let mut config = Config::new(dir);
    (config.shards, config.reserve_bytes, config.file_delete_delay_ms) = (1, 0, 0);
    config.replay_bytes_max = 4 * 8 * 32_768;
    config.partition.segment_bytes = 1024;
    config.partition.index_interval_bytes = 200;
    (config.partition.retention_ms, config.partition.delete_retention_ms) = (None, 1 << 40);
    config.clock = world.clock();
    Engine::open_on(config, world.disk(), None, Threads::Caller)
}

/// Opens a directory and reads all of it.
fn read_dir(world: &SimWorld, dir: &str) -> crate::Result<Contents> {
    let engine = open(world, dir)?;
    let read = |partition: &Partition| {
        assert_eq!(partition.damaged_ranges(), [], "{dir}");
        Ok((partition.name().topic().to_owned(), read_log(&engine, partition)?))
    };
    let contents = engine.partitions()?.iter().map(read).collect();
    engine.close().and(contents)
}

/// What the writer shares with who makes backups.
#[derive(Default)]
struct Shared {
    /// `None` while the directory is opened or closed.
    engine: Option<Arc<Engine>>,
    /// A writer that closes the directory leaves requests unanswered until its files say everything.
    is_closing: bool,
    /// The directory after each step.
    states: Vec<Contents>,
}

struct Writer {
    world: SimWorld,
    rng: Rng,
    shared: Arc<Mutex<Shared>>,
    contents: Contents,
    number: u64,
    /// Of 16 steps so many truncate.
    truncations: u64,
}

impl Writer {
    fn new(seed: u64) -> Writer {
        let world = SimWorld::new(seed);
        world.make_dir_all(DIR);
        let engine = Some(Arc::new(open(&world, DIR).unwrap()));
        let shared = Arc::new(Mutex::new(Shared { engine, ..Shared::default() }));
        let (rng, contents) = (Rng::new(seed ^ 0xbac), Contents::new());
        let mut writer = Writer { world, rng, shared, contents, number: 0, truncations: seed % 3 };
        for topic in TOPICS {
            writer.step_in(topic).unwrap();
        }
        writer
    }

    fn engine(&self) -> Arc<Engine> {
        self.shared.lock().engine.clone().unwrap()
    }

    fn abandon(&self) {
        let engine = self.shared.lock().engine.take();
        engine.and_then(Arc::into_inner).into_iter().for_each(Engine::abandon);
    }

    fn step(&mut self) -> crate::Result<()> {
        if self.rng.below(60) == 0 {
            // Partitions stay closed until they are used.
            let engine = self.shared.lock().engine.take();
            self.shared.lock().is_closing = true;
            engine.unwrap().shut_down()?;
            self.shared.lock().is_closing = false;
            let engine = open(&self.world, DIR)?;
            self.shared.lock().engine = Some(Arc::new(engine));
            return Ok(());
        }
        let topic =
            ["a", "a", "a", COMPACTED, COMPACTED, COMPACTED, COMPACTED, "x"][self.rng.index(8)];
        self.step_in(topic)
    }

    fn step_in(&mut self, topic: &str) -> crate::Result<()> {
        let engine = self.engine();
        self.number += 1;
        match self.contents.get(topic).cloned() {
            None => {
                let policy = if topic == COMPACTED { "compact" } else { "delete" };
                let settings = SettingsChange::new().set("cleanup.policy", policy)?;
                engine.create_topic_with(topic, 1, &settings)?;
            }
            Some(_) if topic == "x" && self.rng.below(3) == 0 => engine.delete_topic(topic)?,
            Some(log) => self.change(&engine, &engine.partition(topic, 0)?, &log)?,
        }
        Turns::at_once(|| {
            match engine.topic(topic)?.first() {
                Some(log) => self.contents.insert(topic.to_owned(), read_log(&engine, log)?),
                None => self.contents.remove(topic),
            };
            self.shared.lock().states.push(self.contents.clone());
            Ok::<(), Error>(())
        })?;
        if self.rng.below(12) == 0 {
            engine.keep()?;
            for partition in engine.topic(topic)? {
                partition.park(Duration::ZERO)?;
            }
        }
        Ok(())
    }

    fn change(&mut self, engine: &Engine, partition: &Partition, log: &Log) -> crate::Result<()> {
        let [start, _, end] = log.offsets;
        let somewhere =
            Offset(start + self.rng.below((end - start + 1).unsigned_abs()).cast_signed());
        let is_compacted = partition.name().topic() == COMPACTED;
        let number = self.number.to_string();
        if self.rng.below(16) < self.truncations {
            // Compaction leaves gaps, where a log would end below the offset.
            let to = if is_compacted { Offset((end - 1).max(start)) } else { somewhere };
            return partition.truncate(to).map(drop);
        }
        match (self.rng.below(20), log.open.keys().next()) {
            (0..=3, Some(producer)) => self.end_transaction(partition, *producer),
            (4..=5, _) => self.append(partition, true),
            (6..=9, _) if is_compacted => {
                partition.roll().and_then(|_| partition.compact()).map(drop)
            }
            (6..=7, _) => {
                let before =
                    log.between_transactions[self.rng.index(log.between_transactions.len())];
                partition.delete_records(Offset(before)).map(drop)
            }
            (8, _) => partition.roll().map(drop),
            (10, _) => partition.put_value("vote", number, Durability::Durable),
            (11, _) => engine.commit_cursor(GROUP, partition.name(), Offset(end), ""),
            (12, _) => {
                partition.configure(&SettingsChange::new().set("segment.jitter.ms", &number)?)
            }
            (13, _) => {
                partition.set_leader_epoch(LeaderEpoch(self.number as i32));
                self.append(partition, false)
            }
            _ => self.append(partition, false),
        }
    }

    /// Each transaction has a producer of its own, and one record.
    fn append(&mut self, partition: &Partition, is_transactional: bool) -> crate::Result<()> {
        let mut batch = BatchBuilder::new(Codec::None);
        if is_transactional {
            batch.producer(self.number.cast_signed(), 0, 0).transactional(true);
        }
        let mut value = self.number.to_le_bytes().to_vec();
        value.resize(8 + self.rng.index(300), 0x2a);
        let key = [self.rng.below(KEYS) as u8];
        batch.append(1_000 + self.number.cast_signed(), Some(&key), Some(&value), &[]).unwrap();
        let options =
            if self.rng.coin() { AppendOptions::durable() } else { AppendOptions::default() };
        partition.append(batch.build().unwrap(), options).map(drop)
    }

    fn end_transaction(&mut self, partition: &Partition, producer_id: i64) -> crate::Result<()> {
        let outcome = [TransactionOutcome::Commit, TransactionOutcome::Abort][self.rng.index(2)];
        let marker = TransactionMarker {
            producer_id,
            producer_epoch: 0,
            coordinator_epoch: 0,
            outcome,
            transaction_version: 1,
            timestamp: 1_000,
        };
        partition.append_marker(&marker, AppendOptions::default()).map(drop)
    }
}

/// Makes a copy in a new folder. The writer, if there is one, is asked at whatever I/O it stands.
fn copy(
    world: &SimWorld,
    writer: Option<(&Mutex<Shared>, &Turns)>,
    to: &str,
    kind: Kind,
) -> crate::Result<Branched> {
    let snapshots = |_| loop {
        let Some((shared, turns)) = writer else { return Ok(SnapshotResponse::NoResponder) };
        let engine = shared.lock().engine.clone();
        match engine {
            None if !shared.lock().is_closing => return Ok(SnapshotResponse::NoResponder),
            Some(engine) if engine.can_snapshot() => {
                return Turns::at_once(|| engine.snapshot()).map(SnapshotResponse::Snapshot);
            }
            _ => turns.yield_now(),
        }
    };
    let is_live = writer.is_some();
    let source =
        Source::new(DIR.into(), world.disk(), world.clock(), 4, Box::new(move || is_live))?;
    backup::copy(&source, &snapshots, (world.disk(), Path::new(to)), kind, &mut |_| (), &|| Ok(()))
}

/// What a copy of this kind has of a directory.
fn expected(mut contents: Contents, kind: Kind) -> Contents {
    if kind != Kind::Backup {
        contents.values_mut().for_each(|log| log.cursor = None);
    }
    contents
}

/// Says in which of the states each partition was as it was found.
fn explain(found: &Contents, states: &[Contents]) -> String {
    let of_topic = |topic: &str| {
        let log = found.get(topic);
        let same: Vec<_> = (0..states.len()).filter(|at| states[*at].get(topic) == log).collect();
        let last = states.last().and_then(|state| state.get(topic)).filter(|_| same.is_empty());
        format!("\n{topic} is as in {same:?}: {log:?}; else last {last:?}")
    };
    TOPICS.map(of_topic).concat()
}

/// One life of a writer, with one copy after the other beside it. Gives how many were made, and how many were refused as busy.
fn beside_a_writer(seed: u64, bug: Option<Bug>) -> Result<(usize, usize), String> {
    let mut writer = Writer::new(seed);
    let (world, shared) = (writer.world.clone(), Arc::clone(&writer.shared));
    // The writer is as quick as the backup, or takes many steps within one round.
    let rates = [[100_000, 20_000], [50_000, 50_000], [20_000, 100_000], [30_000, 10_000]];
    let turns = Arc::new(Turns::new(seed, rates[(seed % 4) as usize]));
    world.take_turns(Arc::clone(&turns));
    let make_copies = || {
        plant(bug);
        let _running = turns.begin(Side::Reader);
        let mut made = Vec::new();
        while !turns.is_over() {
            let kinds =
                [Kind::Backup, Kind::Branch(BranchSync::Later), Kind::Branch(BranchSync::Durable)];
            let (to, kind) = (format!("/copy{}", made.len()), kinds[made.len() % 4 % 3]);
            Turns::at_once(|| world.make_dir_all(&to));
            let first = shared.lock().states.len() - 1;
            let result = copy(&world, Some((&shared, &turns)), &to, kind);
            // The step that is under way may be in it.
            made.push((to, kind, first..shared.lock().states.len() + 1, result));
            turns.yield_now();
        }
        made
    };
    let (made, written) = std::thread::scope(|scope| {
        let copying = scope.spawn(make_copies);
        let running = turns.begin(Side::Writer);
        let written = (0..100).try_for_each(|_| writer.step());
        drop(running);
        (copying.join().unwrap(), written)
    });
    writer.abandon();
    written.map_err(|error| format!("the writer: {error}"))?;
    let states = std::mem::take(&mut shared.lock().states);
    let (after_power_cut, mut busy) = (world.crashed_copy(CrashKind::Power, seed), 0);
    for (to, kind, steps, result) in &made {
        match result {
            Ok(_) => {}
            Err(Error::Busy { .. }) if world.disk().list(Path::new(to)).unwrap().is_empty() => {
                busy += 1;
                continue;
            }
            Err(error) => return Err(format!("{to}: {error}")),
        }
        let is_durable = *kind != Kind::Branch(BranchSync::Later);
        let found = read_dir(if is_durable { &after_power_cut } else { &world }, to);
        let found = found.map_err(|error| format!("{to}: {error}"))?;
        let possible = states.iter().take(steps.end).skip(steps.start);
        let possible: Vec<_> = possible.map(|state| expected(state.clone(), *kind)).collect();
        if !possible.contains(&found) {
            return Err(format!(
                "{to}, {kind:?}, is no state of its time: {}",
                explain(&found, &possible)
            ));
        }
    }
    Ok((made.len() - busy, busy))
}

#[test]
fn a_backup_beside_a_writer_is_one_instant_of_the_whole_directory() {
    let (mut made, mut busy) = (0, 0);
    for seed in seeds(40) {
        let life = beside_a_writer(seed, None).unwrap_or_else(|what| panic!("SEED={seed}: {what}"));
        (made, busy) = (made + life.0, busy + life.1);
    }
    println!(
        "{made} backups and branches beside a writer, each of one instant; {busy} refused as busy"
    );
    assert!(busy * 10 < made, "{busy} were refused, {made} made");
}

/// A directory whose writer has died at some I/O.
fn crashed(seed: u64, kind: CrashKind) -> SimWorld {
    let mut writer = Writer::new(seed);
    for _ in 0..20 {
        writer.step().unwrap();
    }
    writer.world.cut_at(writer.world.ios() + writer.rng.below(300), kind);
    let _ = (0..40).try_for_each(|_| writer.step());
    writer.abandon();
    writer.world.crash(kind);
    writer.world.make_dir_all("/copy");
    writer.world
}

#[test]
fn a_backup_after_a_crash_has_what_an_open_finds() {
    for seed in seeds(100) {
        let world =
            crashed(seed, if seed % 4 == 0 { CrashKind::Process } else { CrashKind::Power });
        copy(&world, None, "/copy", Kind::Backup).unwrap_or_else(|e| panic!("SEED={seed}: {e}"));
        let (found, original) =
            (read_dir(&world, "/copy").unwrap(), read_dir(&world, DIR).unwrap());
        assert_eq!(found, original, "SEED={seed}");
    }
}

/// Ends a backup at each of its I/Os, by a power cut, a kill or an error. What is left is empty, refused, or whole.
fn interrupted(seed: u64) -> Result<u64, String> {
    let start = crashed(seed, CrashKind::Power);
    let whole = read_dir(&start.crashed_copy(CrashKind::Power, seed), DIR).unwrap();
    let counted = start.crashed_copy(CrashKind::Power, seed);
    copy(&counted, None, "/copy", Kind::Backup).unwrap();
    let ios = start.ios()..counted.ios();
    for at in ios.clone() {
        let world = start.crashed_copy(CrashKind::Power, seed ^ at);
        let way = (at + seed) % 4;
        let kind = if way == 0 { CrashKind::Process } else { CrashKind::Power };
        match way {
            1 => world.fail_at(at, [libc::EIO, libc::ENOSPC][(at / 4 % 2) as usize]),
            _ => world.cut_at(at, kind),
        }
        let made = copy(&world, None, "/copy", Kind::Backup);
        world.crash(kind);
        let is_empty = world.disk().list(Path::new("/copy")).unwrap().is_empty();
        match read_dir(&world, "/copy") {
            Ok(found) if found == whole => {}
            Ok(_) if is_empty && made.is_err() => {}
            Err(Error::Format { reason, .. })
                if reason.contains("interrupted") && made.is_err() => {}
            found => {
                return Err(format!(
                    "I/O {at}, way {way}: {made:?} has left {found:?} of {whole:?}"
                ));
            }
        }
    }
    Ok(ios.end - ios.start)
}

#[test]
fn a_backup_that_ends_at_any_io_is_whole_or_does_not_open() {
    let ends =
        seeds(1).map(|seed| interrupted(seed).unwrap_or_else(|e| panic!("SEED={seed}: {e}")));
    println!("{} backups, each ended at another I/O", ends.sum::<u64>());
}

#[test]
fn each_planted_bug_of_backups_is_caught() {
    for bug in [Bug::BackupOfManyMoments, Bug::BackupMissesTruncation, Bug::BackupMissesCompaction]
    {
        let lives = (1..2_000).find(|seed| beside_a_writer(*seed, Some(bug)).is_err());
        println!("{bug:?}: caught after {lives:?} lives");
        beside_a_writer(lives.expect("it was not caught"), None).unwrap();
    }
    plant(Some(Bug::BackupMarkUnsynced));
    let caught = (1..10).find(|seed| interrupted(*seed).is_err());
    plant(None);
    println!("{:?}: caught after {caught:?} lives", Bug::BackupMarkUnsynced);
    assert!(caught.is_some(), "it was not caught");
}
