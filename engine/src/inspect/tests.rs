//! The check of a partition beside a writer. Both take turns on a simulated disk, so a seed is a run.

#![forbid(unsafe_code)]

use super::partition::{PartitionLocation, check};
use super::{Finding, PartitionFindings, State};
use crate::engine::Threads;
use crate::format::{BatchBuilder, Codec};
use crate::io::sim::{Knobs, Rng, Side, SimWorld, Turns};
use crate::segment::names;
use crate::view::NextOpen;
use crate::{
    AppendOptions, CleanupPolicy, Config, Engine, Error, Offset, Partition, Result,
    TransactionMarker, TransactionOutcome, View, checkpoint,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const DIR: &str = "/data";
const FOLDER: &str = "/data/t-0";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Work {
    Append,
    Abort,
    Roll,
    Retain,
    Truncate,
    /// Truncates, and appends past the old end.
    Rewrite,
    Reset,
    Compact,
    /// Stores checkpoints and unlinks what was deleted.
    Keep,
    Close,
    /// Opens, appends and closes, as a command of the shell does.
    Visit,
    /// Deletes the topic and makes it anew.
    Remake,
}

const WORK: [Work; 12] = {
    use Work::*;
    [Append, Abort, Roll, Retain, Truncate, Rewrite, Reset, Compact, Keep, Close, Visit, Remake]
};

/// What both sides know.
#[derive(Clone)]
struct Machine {
    world: SimWorld,
    is_live: Arc<AtomicBool>,
    compacts: bool,
}

struct Writer {
    machine: Machine,
    rng: Rng,
    open: Option<(Engine, Partition)>,
    producer: i64,
    /// Records that it neither deletes nor truncates.
    spared: Option<(i64, i64)>,
}

impl Writer {
    /// Makes a log of a few segments.
    fn new(seed: u64, compacts: bool) -> Writer {
        let world = SimWorld::new(seed);
        world.make_dir_all(DIR);
        let machine = Machine { world, is_live: Arc::default(), compacts };
        let mut writer =
            Writer { machine, rng: Rng::new(seed), open: None, producer: 0, spared: None };
        for work in [Work::Append, Work::Abort, Work::Roll, Work::Append, Work::Roll, Work::Append]
        {
            writer.work(work).unwrap();
        }
        writer
    }

    fn partition(&mut self) -> Result<Partition> {
        if let Some((_, partition)) = &self.open {
            return Ok(partition.clone());
        }
        let Machine { world, is_live, compacts } = &self.machine;
        let mut config = Config::new(DIR);
        (config.shards, config.reserve_bytes, config.file_delete_delay_ms) = (1, 0, 0);
        (config.replay_bytes_max, config.clock) = (1 << 20, world.clock());
        (config.partition.segment_bytes, config.partition.index_interval_bytes) = (2048, 100);
        config.partition.retention_ms = None;
        if *compacts {
            config.partition.cleanup_policy = CleanupPolicy::Compact;
        }
        is_live.store(true, Ordering::SeqCst);
        let engine = Engine::open_on(config, world.disk(), None, Threads::Caller)?;
        let partition = engine.open_topic("t", 1)?.remove(0);
        self.open = Some((engine, partition.clone()));
        Ok(partition)
    }

    fn append(&mut self, partition: &Partition, mut batch: BatchBuilder) -> Result<()> {
        let (key, value) = ([self.rng.index(4) as u8], vec![7; 20 + self.rng.index(150)]);
        let timestamp = 1_000 + self.rng.below(1_000).cast_signed();
        batch.append(timestamp, Some(&key), Some(&value), &[]).unwrap();
        partition.append(batch.build().unwrap(), AppendOptions::default()).map(drop)
    }

    fn work(&mut self, work: Work) -> Result<()> {
        let partition = self.partition()?;
        let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
        let somewhere = start + self.rng.below(end.abs_diff(start) + 1).cast_signed();
        let (delete_max, truncate_min) = self.spared.unwrap_or((i64::MAX, 0));
        match work {
            Work::Append => {
                (0..4).try_for_each(|_| self.append(&partition, BatchBuilder::new(Codec::None)))
            }
            Work::Abort => {
                self.producer += 1;
                let mut batch = BatchBuilder::new(Codec::None);
                batch.producer(self.producer, 0, 0).transactional(true);
                self.append(&partition, batch)?;
                let marker = TransactionMarker {
                    producer_id: self.producer,
                    producer_epoch: 0,
                    coordinator_epoch: 0,
                    outcome: TransactionOutcome::Abort,
                    transaction_version: 0,
                    timestamp: 1_000,
                };
                partition.append_marker(&marker, AppendOptions::default()).map(drop)
            }
            Work::Roll => partition.roll().map(drop),
            Work::Retain => partition.delete_records(Offset(somewhere.min(delete_max))).map(drop),
            Work::Truncate => partition.truncate(Offset(somewhere.max(truncate_min))).map(drop),
            Work::Rewrite => self.all(&[Work::Truncate, Work::Append, Work::Roll, Work::Append]),
            Work::Reset | Work::Remake if self.spared.is_some() => Ok(()),
            Work::Reset => partition.reset(Offset(somewhere)).map(drop),
            Work::Compact if self.machine.compacts => partition.compact().map(drop),
            Work::Compact => partition.flush().map(drop),
            Work::Keep => {
                self.machine.world.clock().advance(std::time::Duration::from_secs(100));
                self.open.as_ref().unwrap().0.keep().map(drop)
            }
            Work::Close => {
                self.open.take().unwrap().0.close()?;
                self.machine.is_live.store(false, Ordering::SeqCst);
                Ok(())
            }
            Work::Visit => self.all(&[Work::Append, Work::Close]),
            Work::Remake => {
                let (engine, partition) = self.open.as_mut().unwrap();
                engine.delete_topic("t")?;
                *partition = engine.create_topic("t", 1)?.remove(0);
                self.work(Work::Append)
            }
        }
    }

    fn all(&mut self, work: &[Work]) -> Result<()> {
        work.iter().try_for_each(|work| self.work(*work))
    }

    /// Flips a bit in the first batch of the second segment, or of the active one. Returns the file.
    fn damage(&mut self, is_active: bool) -> PathBuf {
        let base = if is_active { 10 } else { 6 };
        let path = names::path(Path::new(FOLDER), base, names::LOG);
        self.work(Work::Close).unwrap();
        assert!(self.machine.world.flip_bit(&path, 8 * 70));
        self.spared = Some((base, base + 4));
        path
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.open.take().into_iter().for_each(|(engine, _)| engine.abandon());
    }
}

impl Machine {
    fn is_live(&self) -> bool {
        self.is_live.load(Ordering::SeqCst)
    }

    /// What a view finds. sim/views.rs tests views beside a writer, so here the writer stands still meanwhile.
    fn next_open(&self) -> Option<NextOpen> {
        let (dir, disk, is_live) = (Path::new(DIR), self.world.disk(), self.is_live());
        let view = View::open_simulated(
            dir,
            Arc::clone(&disk),
            self.world.clock(),
            Box::new(move || is_live),
        )
        .ok()?;
        let seen = view.partition("t", 0).ok()?;
        let points =
            checkpoint::read_offsets(disk.as_ref(), &dir.join(checkpoint::RECOVERY_POINTS)).ok()?;
        Some(NextOpen {
            is_compacted: self.compacts,
            recovers_from: None,
            log_end: seen.log_end_offset(),
            damaged: seen.damaged_ranges(),
            synced: points.get(seen.name()).copied().filter(|_| !is_live),
        })
    }

    /// The caller believes that the directory is closed, which is the stricter state.
    fn verify(&self, next_open: &mut dyn FnMut() -> Option<NextOpen>) -> Result<PartitionFindings> {
        let disk = self.world.disk();
        let place = PartitionLocation {
            disk: disk.as_ref(),
            dir: Path::new(FOLDER),
            data_dir: Path::new(DIR),
            is_live: &|| self.is_live(),
            next_open,
        };
        check(place, State::Clean, &mut |_| true)
    }

    /// Fails unless the check reports the damage in this file, and no other.
    fn expect(&self, damaged: Option<&Path>, run: &str) {
        let mut found = match self.verify(&mut || Turns::at_once(|| self.next_open())) {
            Err(Error::NotFound { .. }) if damaged.is_none() => return,
            found => found.unwrap_or_else(|error| panic!("{run}: {error}")).findings,
        };
        found.retain(Finding::is_damage);
        let places: Vec<_> = found.iter().map(|one| (one.path.as_path(), one.position)).collect();
        let expected = Vec::from_iter(damaged.map(|path| (path, Some(0))));
        assert!(places == expected, "{run}: {found:#?}\n{}", Turns::at_once(|| self.world.trace()));
    }

    /// Runs both sides. `rates` says how often the writer and the reader hand over, in a million I/Os.
    fn by_turns<T>(
        &self,
        seed: u64,
        rates: [u32; 2],
        read: impl FnOnce(&Turns) + Send,
        write: impl FnOnce(&Turns) -> T,
    ) -> T {
        let turns = Arc::new(Turns::new(seed, rates));
        self.world.take_turns(Arc::clone(&turns));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _running = turns.begin(Side::Reader);
                read(&turns);
            });
            let _running = turns.begin(Side::Writer);
            write(&turns)
        })
    }
}

#[test]
fn no_work_of_a_writer_between_any_two_ios_is_taken_for_damage() {
    for work in WORK {
        // The directory is closed at first for the work that a command of the shell does.
        let is_closed = matches!(work, Work::Visit | Work::Retain);
        for ios in 0.. {
            let mut writer = Writer::new(ios, work == Work::Compact);
            writer.all(if is_closed { &[Work::Close] } else { &[] }).unwrap();
            let machine = writer.machine.clone();
            let read = |_: &Turns| machine.expect(None, &format!("{work:?} after {ios} I/Os"));
            let was_in_time = machine.by_turns(0, [0, 1_000_000], read, |turns| {
                (0..=ios).for_each(|_| turns.yield_now());
                !turns.is_over() && writer.work(work).map(|()| true).unwrap()
            });
            if !was_in_time {
                assert!(ios > 30, "{work:?}: the check made only {ios} I/Os");
                break;
            }
        }
    }
}

#[test]
fn a_finding_that_comes_again_does_not_count_while_its_files_change() {
    // Method: in each of five looks a writer comes after the walk, and has a longer log on disk for a moment.
    let mut writer = Writer::new(1, false);
    let (machine, end, mut looks) =
        (writer.machine.clone(), writer.partition().unwrap().log_end_offset(), 0);
    let mut next_open = || {
        looks += 1;
        if looks > 5 {
            return machine.next_open();
        }
        writer.work(Work::Visit).unwrap();
        let longer = machine.next_open();
        writer.partition().unwrap().truncate(end).unwrap();
        writer.work(Work::Close).unwrap();
        longer
    };
    assert_eq!(machine.verify(&mut next_open).unwrap().findings, []);
    assert_eq!(looks, 6);
}

#[test]
fn damage_counts_though_its_files_change_during_every_look() {
    let mut writer = Writer::new(1, false);
    let (damaged, machine) = (writer.damage(true), writer.machine.clone());
    let mut next_open = || {
        writer.work(Work::Close).unwrap();
        machine.next_open()
    };
    let found = machine.verify(&mut next_open).unwrap().findings;
    assert!(found.iter().any(|one| one.is_damage() && one.path == damaged), "{found:?}");
}

/// Checks again and again beside random work.
fn beside_a_busy_writer(seed: u64, mut writer: Writer, damaged: Option<&Path>) {
    // The check sees each step of the writer; both are as fast; the writer is much faster.
    let rates = [[1_000_000, 0], [200_000, 200_000], [20_000, 300_000]][(seed % 3) as usize];
    let machine = writer.machine.clone();
    machine.world.set_knobs(Knobs { short_writes: 200_000, ..Knobs::default() });
    let read = |turns: &Turns| {
        while !turns.is_over() {
            machine.expect(damaged, &format!("seed {seed}"));
            turns.yield_now();
        }
    };
    machine.by_turns(seed, rates, read, |turns| {
        for _ in 0..if rates[1] == 0 { 8 } else { 40 } {
            let work = WORK[writer.rng.index(WORK.len())];
            if !turns.is_over() {
                writer.work(work).unwrap_or_else(|error| panic!("seed {seed}: {work:?}: {error}"));
            }
        }
    });
}

/// With `LOGLANE_SIM_CRASHES` there are more of them, as in the other simulations.
fn seeds(usual: u64) -> std::ops::Range<u64> {
    let crashes = std::env::var("LOGLANE_SIM_CRASHES").ok().and_then(|text| text.parse().ok());
    0..usual * (1 + crashes.unwrap_or(0_u64) / 20_000)
}

#[test]
fn nothing_that_a_busy_writer_does_is_taken_for_damage() {
    for seed in seeds(60) {
        beside_a_busy_writer(seed, Writer::new(seed, seed % 2 == 0), None);
    }
}

#[test]
fn damage_is_reported_by_each_check_beside_a_busy_writer() {
    for seed in seeds(18) {
        let mut writer = Writer::new(seed, false);
        let damaged = writer.damage(seed % 2 == 0);
        beside_a_busy_writer(seed, writer, Some(&damaged));
    }
}

#[test]
fn four_times_the_segments_take_four_times_the_ios_also_with_damage_beside_a_writer() {
    let ios = |segments: usize| {
        let mut writer = Writer::new(1, false);
        let damaged = writer.damage(false);
        (0..segments).for_each(|_| writer.all(&[Work::Append, Work::Roll]).unwrap());
        let before = writer.machine.world.ios();
        writer.machine.expect(Some(&damaged), "many segments");
        writer.machine.world.ios() - before
    };
    let (few, many) = (ios(20), ios(80));
    assert!(many <= 4 * few, "{few} I/Os, and {many}");
}
