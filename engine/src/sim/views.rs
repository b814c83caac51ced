//! A second process that reads the directory: beside a writer at every I/O of its life, and after its crash.
//!
//! Writer and reader take turns on one disk (`io/sim/turns.rs`). What a view shows is held against what the
//! writer's own readers saw before and after it:
//!
//! - a record that they saw both times is there (nothing is missing in silence);
//! - every record was handed in, and has the offset that its writer was told (nothing is made up).
//!
//! After a crash a view must show exactly what an engine then finds.

#![forbid(unsafe_code)]

use super::{number, recycle};
use crate::config::{CleanupPolicy, Config, PartitionConfig};
use crate::engine::{Engine, Threads};
use crate::format::{Batch, BatchBuilder, Batches, Codec};
use crate::io::sim::{CrashKind, Rng, Side, SimWorld, Turns};
use crate::log::LogShared;
use crate::planted::{Bug, plant};
use crate::segment::{Scanned, Scanner};
use crate::sync::Mutex;
use crate::{AppendOptions, Error, FetchOptions, Offset, Partition, SettingsChange, View};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const DIR: &str = "/data";
/// Keys of a compacted log.
const KEYS: u64 = 5;

/// Numbers of batches by base offset.
type Found = BTreeMap<i64, u64>;

/// What the writer's own readers see.
#[derive(Clone, Default)]
enum Shown {
    /// No topic.
    #[default]
    Nothing,
    /// The log of an engine that is open.
    Open(Arc<LogShared>),
    /// The directory is closed, or about to be opened again.
    Closed(Found),
}

/// What the writer lets the reader know.
#[derive(Default)]
struct Told {
    shown: Shown,
    /// Rises when the topic is deleted.
    topics: u32,
    /// Where the log is being cut: a view may show it cut as soon as that is on disk.
    cutting_to: Option<i64>,
    /// Offsets of batches; `None` before the answer.
    given: BTreeMap<u64, Option<i64>>,
}

struct Writer {
    world: SimWorld,
    rng: Rng,
    engine: Option<Engine>,
    partition: Option<Partition>,
    told: Arc<Mutex<Told>>,
    next_number: u64,
    compacts: bool,
    direct: bool,
    recycles: bool,
}

impl Writer {
    fn new(seed: u64, world: &SimWorld) -> Writer {
        Writer {
            world: world.clone(),
            rng: Rng::new(seed ^ 0x71e5),
            engine: None,
            partition: None,
            told: Arc::default(),
            next_number: 1,
            compacts: seed.is_multiple_of(3),
            direct: seed % 5 > 2,
            recycles: matches!(seed % 12, 2 | 7 | 10),
        }
    }

    fn config(&self) -> Config {
        let mut config = Config::new(DIR);
        config.shards = 1;
        config.replay_bytes_max = 4 * 8 * 32_768;
        config.reserve_bytes = 0;
        config.checkpoint_interval_ms = 100;
        config.file_delete_delay_ms = 0;
        config.open_files_max = Some(if self.recycles { 32 } else { 4 });
        config.partition = PartitionConfig {
            segment_bytes: if self.recycles { recycle::SEGMENT_BYTES } else { 1024 },
            index_interval_bytes: 200,
            retention_ms: None,
            delete_retention_ms: 1 << 40,
            cleanup_policy: match self.compacts {
                true => CleanupPolicy::Compact,
                false => CleanupPolicy::Delete,
            },
            ..PartitionConfig::default()
        };
        config.clock = self.world.clock();
        config
    }

    fn open(&mut self) -> crate::Result<()> {
        let options = recycle::with_switches(self.config().into(), self.direct, self.recycles);
        let engine = Engine::open_on(options, self.world.disk(), None, Threads::Caller)?;
        let partition = match engine.partition("t", 0) {
            Err(Error::NotFound { .. }) => self.create(&engine)?,
            partition => partition?,
        };
        self.told.lock().shown = Shown::Open(partition.log_aside()?);
        (self.engine, self.partition) = (Some(engine), Some(partition));
        if self.recycles && self.next_number == 1 { self.make_spares() } else { Ok(()) }
    }

    /// Fills and deletes two segments, so that the life begins in a recycled one.
    fn make_spares(&mut self) -> crate::Result<()> {
        (0..30).try_for_each(|_| self.append())?;
        self.partition.as_ref().unwrap().delete_records(Offset(22))?;
        let engine = self.engine.as_ref().unwrap();
        // A sync that is under way has the files open.
        (0..8).for_each(|_| engine.turn());
        engine.keep()?;
        (0..4).try_for_each(|_| self.append())?;
        assert!(self.world.peek("/data/t-0/00000000000000000033.recycled").is_some());
        Ok(())
    }

    fn create(&self, engine: &Engine) -> crate::Result<Partition> {
        let policy = if self.compacts { "compact" } else { "delete" };
        let settings = SettingsChange::new().set("cleanup.policy", policy)?;
        Ok(engine.create_topic_with("t", 1, &settings)?.remove(0))
    }

    fn close(&mut self) -> crate::Result<()> {
        let shown = self.told.lock().shown.clone();
        self.told.lock().shown = Shown::Closed(Turns::at_once(|| shown.read()));
        self.partition = None;
        self.engine.take().map_or(Ok(()), Engine::close)
    }

    /// Leaves the engine as a process that dies does.
    fn abandon(&mut self) {
        self.partition = None;
        self.engine.take().into_iter().for_each(Engine::abandon);
    }

    fn append(&mut self) -> crate::Result<()> {
        let number = self.next_number;
        self.next_number += 1;
        let mut batch = BatchBuilder::new(Codec::None);
        let mut value = number.to_le_bytes().to_vec();
        value.resize(8 + self.rng.index(200), 0x2a);
        let key = [u8::try_from(number % KEYS).unwrap()];
        let key = self.compacts.then_some(&key[..]);
        for _ in 0..if self.compacts { 1 } else { 1 + self.rng.below(3) } {
            batch.append(1_000, key, Some(&value), &[]).unwrap();
        }
        self.told.lock().given.insert(number, None);
        let options =
            if self.rng.coin() { AppendOptions::durable() } else { AppendOptions::default() };
        let partition = self.partition.as_ref().unwrap();
        let batch = match self.recycles {
            true => recycle::uniform_batch(number, number.cast_signed()),
            false => batch.build().unwrap(),
        };
        let info = partition.append(batch, options)?;
        self.told.lock().given.insert(number, Some(info.base_offset.0));
        Ok(())
    }

    fn operation(&mut self) -> crate::Result<()> {
        let partition = self.partition.clone().unwrap();
        let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
        let somewhere = start + self.rng.below((end - start + 1).unsigned_abs()).cast_signed();
        match self.rng.below(32) {
            0..=18 => self.append()?,
            19 => drop(partition.roll()?),
            20..=21 => drop(partition.delete_records(Offset(somewhere))?),
            22..=23 => {
                self.told.lock().cutting_to = Some(somewhere);
                partition.truncate(Offset(somewhere))?;
                self.told.lock().cutting_to = None;
            }
            24 => {
                self.told.lock().cutting_to = Some(0);
                partition.reset(Offset(somewhere + self.rng.below(40).cast_signed()))?;
                self.told.lock().cutting_to = None;
            }
            25..=26 if self.compacts => drop(partition.compact()?),
            25..=26 => drop(partition.flush()?),
            27..=28 => drop(self.engine.as_ref().unwrap().keep()?),
            29 => self.world.clock().advance(Duration::from_millis(120)),
            30 => {
                drop(partition);
                self.close()?;
                self.open()?;
            }
            _ => {
                let mut told = self.told.lock();
                (told.shown, told.topics) = (Shown::Nothing, told.topics + 1);
                drop(told);
                let engine = self.engine.as_ref().unwrap();
                engine.delete_topic("t")?;
                let partition = self.create(engine)?;
                self.told.lock().shown = Shown::Open(partition.log_aside()?);
                self.partition = Some(partition);
            }
        }
        Ok(())
    }
}

fn number_in(batch: &Batch<'_>) -> Option<u64> {
    let decoded = batch.decode().ok()?;
    let value = decoded.records().next()?.ok()?.value?;
    Some(u64::from_le_bytes(value.get(..8)?.try_into().ok()?))
}

impl Shown {
    /// The published part of each segment. The writer stands still meanwhile.
    fn read(&self) -> Found {
        let log = match self {
            Shown::Nothing => return Found::new(),
            Shown::Closed(found) => return found.clone(),
            Shown::Open(log) => log,
        };
        let offsets = log.offsets.snapshot();
        let readable = offsets.log_start..offsets.high_watermark;
        let mut found = Found::new();
        for segment in log.segments.load().iter() {
            let (base, tail) = (segment.base_offset(), segment.tail());
            if tail.end_offset <= readable.start || base >= readable.end {
                continue;
            }
            // One that is being removed promises nothing.
            let Ok(file) = segment.file(&log.open_files) else { continue };
            let mut scanner = Scanner::new(file, base, 0, base, tail.bytes.into());
            while let Ok(Scanned::Batch { batch, .. }) = scanner.step() {
                let at = batch.header().base_offset;
                let next = batch.header().next_offset();
                if next > readable.start && next <= readable.end {
                    found.extend(number_in(&batch).map(|number| (at, number)));
                }
            }
        }
        found
    }
}

/// Looks at the directory as another process does.
fn view(world: &SimWorld, is_live: bool) -> crate::Result<View> {
    let is_live = Box::new(move || is_live);
    View::open_simulated(Path::new(DIR), world.disk(), world.clock(), is_live)
}

/// Everything that a view shows; where the log starts and ends.
fn read_view(view: &View) -> crate::Result<(Found, i64, i64)> {
    let partition = view.partition("t", 0)?;
    // There is none without a fault.
    if let Some(damage) = partition.damaged_ranges().first() {
        return Err(damage.error());
    }
    let mut found = Found::new();
    let (mut at, mut unread) = (partition.log_start_offset().0, 0);
    let bounds = (at, partition.log_end_offset().0);
    while at < partition.log_end_offset().0 {
        let lease = match partition.fetch(Offset(at), &FetchOptions::default()) {
            // Deleted while it was read.
            Err(Error::OffsetOutOfRange { log_start, .. }) if log_start.0 > at => {
                at = log_start.0;
                continue;
            }
            // Truncated.
            Err(Error::OffsetOutOfRange { .. }) => break,
            lease => lease?,
        };
        let bytes = match lease.to_vec() {
            Ok(bytes) => bytes,
            // Truncated after the fetch; the next one must find that out.
            Err(_) if unread < 3 => {
                unread += 1;
                continue;
            }
            Err(error) => return Err(error),
        };
        for batch in Batches::new(&bytes) {
            // Bytes under a lease may be truncated, here as in the engine.
            let Ok((_, batch)) = batch else { break };
            found.extend(number_in(&batch).map(|number| (batch.header().base_offset, number)));
        }
        if lease.is_empty() && partition.log_end_offset().0 <= at {
            // Truncated since.
            break;
        }
        assert!(lease.next_offset().0 > at, "no progress at {at}");
        at = lease.next_offset().0;
    }
    Ok((found, bounds.0, bounds.1))
}

/// The reader's side of a run.
struct Reader {
    world: SimWorld,
    told: Arc<Mutex<Told>>,
    views: u64,
    compacts: bool,
}

impl Reader {
    /// What the writer's readers see now and go on to see, and of which topic.
    fn shown(&self) -> (Found, u32) {
        Turns::at_once(|| {
            let (shown, topics, cutting_to) = {
                let told = self.told.lock();
                (told.shown.clone(), told.topics, told.cutting_to)
            };
            let mut found = shown.read();
            if let Some(end) = cutting_to {
                found.split_off(&end);
                // The offset may be inside of the last one.
                found.pop_last();
            }
            (found, topics)
        })
    }

    fn check(&mut self, kept: &mut Option<(View, Found, u32)>) -> Result<(), String> {
        let (before, topic) = self.shown();
        let was_empty = before.is_empty();
        let is_of_deleted_topic = kept.as_ref().is_some_and(|(.., of)| *of != topic);
        let refreshed = match kept.take() {
            // One that is not refreshed shows what was there when it was.
            Some((view, then, of)) if self.views.is_multiple_of(3) => Ok((view, then, of)),
            Some((mut view, ..)) if !self.views.is_multiple_of(7) => {
                view.refresh().map(|()| (view, before, topic))
            }
            _ => view(&self.world, true).map(|view| (view, before, topic)),
        };
        self.views += 1;
        let outcome = refreshed.and_then(|(view, before, topic)| {
            let found = read_view(&view)?;
            Ok((view, before, topic, found))
        });
        let (after, topic_after) = self.shown();
        let (view, before, topic, (found, ..)) = match outcome {
            Ok(seen) => seen,
            _ if self.world.died().is_some() => return Ok(()),
            // The topic is being deleted, or made.
            Err(Error::NotFound { .. })
                if topic != topic_after || is_of_deleted_topic || was_empty || after.is_empty() =>
            {
                return Ok(());
            }
            Err(error) => return Err(format!("{error}")),
        };
        let told = self.told.lock();
        for (base, number) in &found {
            match told.given.get(number) {
                Some(Some(given)) if given != base => {
                    return Err(format!("batch {number} is at {base} and was given {given}"));
                }
                None => return Err(format!("batch {number} was never handed in")),
                _ => {}
            }
        }
        drop(told);
        // A compacted segment counts as soon as a restart would finish its swap.
        let is_superseded = |base: i64, number: u64| {
            let mut later = found.range(base + 1..);
            self.compacts && later.any(|(_, other)| other % KEYS == number % KEYS)
        };
        let kept_by_all = before.iter().filter(|(base, number)| after.get(base) == Some(number));
        for (base, number) in kept_by_all {
            let is_there = found.get(base) == Some(number) || is_superseded(*base, *number);
            if topic == topic_after && !is_there {
                return Err(format!(
                    "batch {number} at {base} is missing: before {before:?}, seen {found:?}, after {after:?}"
                ));
            }
        }
        *kept = Some((view, before, topic));
        Ok(())
    }
}

/// One life of a writer with a reader beside it; gives how many views were checked.
fn beside_a_writer(seed: u64, bug: Option<Bug>) -> Result<u64, String> {
    let world = SimWorld::new(seed);
    world.make_dir_all(DIR);
    let mut writer = Writer::new(seed, &world);
    writer.open().unwrap();
    // Some readers come at every I/O and are done before the next; others take as long as the writer.
    let rates = if seed.is_multiple_of(2) { [1_000_000, 0] } else { [300_000, 150_000] };
    let turns = Arc::new(Turns::new(seed, rates));
    world.take_turns(Arc::clone(&turns));
    let mut reader = Reader {
        world: world.clone(),
        told: Arc::clone(&writer.told),
        views: 0,
        compacts: writer.compacts,
    };
    let outcome: Result<u64, String> = std::thread::scope(|scope| {
        let reading = scope.spawn(|| -> Result<u64, String> {
            plant(bug);
            let _running = turns.begin(Side::Reader);
            let mut kept = None;
            while !turns.is_over() && reader.world.died().is_none() {
                reader.check(&mut kept)?;
                turns.yield_now();
            }
            Ok(reader.views)
        });
        let running = turns.begin(Side::Writer);
        for _ in 0..40 {
            if turns.is_over() {
                break;
            }
            writer.operation().map_err(|e| format!("the writer: {e}"))?;
        }
        drop(running);
        reading.join().map_err(|panic| {
            let what = panic.downcast_ref::<String>().cloned();
            what.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned()))
                .unwrap_or_default()
        })?
    });
    writer.abandon();
    outcome.map_err(|what| format!("{what}\n{}", world.trace()))
}

/// One life that ends at some I/O; then a view must show what the next engine finds. True if journals had
/// something that segments lacked.
fn after_a_crash(seed: u64) -> Result<bool, String> {
    let world = SimWorld::new(seed);
    world.make_dir_all(DIR);
    let mut writer = Writer::new(seed, &world);
    writer.open().unwrap();
    let kind = if seed.is_multiple_of(4) { CrashKind::Process } else { CrashKind::Power };
    let at = world.ios() + writer.rng.below(400);
    world.cut_at(at, kind);
    for _ in 0..60 {
        if catch_unwind(AssertUnwindSafe(|| writer.operation())).is_err() || world.died().is_some()
        {
            break;
        }
    }
    writer.abandon();
    world.crash(kind);
    // None if the topic was being made.
    let seen = view(&world, false).and_then(|view| read_view(&view));
    let names = |world: &SimWorld| {
        let mut names = world.disk().list(&Path::new(DIR).join("t-0")).unwrap_or_default();
        names.sort_by(|a, b| a.name.cmp(&b.name));
        names
    };
    let before = names(&world);
    let _ = view(&world, false);
    assert_eq!(before, names(&world), "a view changes nothing");
    let engine = Engine::open_on(writer.config(), world.disk(), None, Threads::Caller)
        .map_err(|e| format!("open: {e}"))?;
    let found = match engine.partition("t", 0) {
        Ok(partition) => {
            let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
            Some((Shown::Open(partition.log_aside().unwrap()).read(), start, end))
        }
        Err(Error::NotFound { .. }) => None,
        Err(error) => return Err(format!("partition: {error}")),
    };
    let replayed = engine.recovery_reports().values().any(|report| report.replayed_bytes > 0);
    engine.abandon();
    match seen {
        Err(Error::NotFound { .. }) if found.is_none() => {}
        Ok(seen) if Some(&seen) == found.as_ref() => {}
        seen => {
            let trace = world.trace();
            return Err(format!("a view sees {seen:?}, an engine finds {found:?}\n{trace}"));
        }
    }
    Ok(replayed)
}

/// As many seeds as the other simulations have crashes, in proportion.
pub(super) fn seeds(usual: u64) -> std::ops::Range<u64> {
    match number("SEED") {
        Some(seed) => seed..seed + 1,
        None => {
            1..1 + usual * number("LOGLANE_SIM_CRASHES").map_or(1, |crashes| 1 + crashes / 20_000)
        }
    }
}

#[test]
fn a_view_beside_a_writer_shows_what_the_writers_own_readers_see() {
    let mut views = 0;
    for seed in seeds(200) {
        views += beside_a_writer(seed, None).unwrap_or_else(|what| panic!("SEED={seed}: {what}"));
    }
    println!("{views} views");
}

#[test]
fn a_refreshed_view_shows_what_a_new_one_does_wherever_a_truncation_stands() {
    for deletes in [false, true] {
        for at in 0.. {
            let world = SimWorld::new(1);
            world.make_dir_all(DIR);
            let mut writer = Writer::new(1, &world);
            writer.open().unwrap();
            writer.append().unwrap();
            let mut old = view(&world, true).unwrap();
            (0..8).for_each(|_| writer.append().unwrap());
            let partition = writer.partition.clone().unwrap();
            let last = partition.log_end_offset().0 - 1;
            if deletes {
                partition.delete_records(Offset(last - 5)).unwrap();
                writer.engine.as_ref().unwrap().checkpoint().unwrap();
            }
            // The truncation stops at this I/O.
            let stop = world.ios() + at;
            world.fail_at(stop, libc::EIO);
            let _ = partition.truncate(Offset(last));
            let is_done = world.ios() <= stop;
            world.clear_faults();
            // The read notices the truncation, and takes a snapshot that ends where the old one did.
            read_view(&old).unwrap();
            old.refresh().unwrap();
            let new = read_view(&view(&world, true).unwrap()).unwrap();
            assert_eq!(read_view(&old).unwrap(), new, "I/O {at}, deletes: {deletes}");
            writer.abandon();
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn a_view_after_a_crash_shows_what_the_next_engine_finds() {
    let seeds = seeds(400);
    let all = seeds.clone().count();
    let replayed = seeds
        .filter(|seed| after_a_crash(*seed).unwrap_or_else(|what| panic!("SEED={seed}: {what}")));
    println!("{} of {all} lives had records in journals only", replayed.count());
}

#[test]
fn a_view_that_sees_neither_a_compacted_segment_nor_what_it_replaces_is_caught() {
    // Of the seeds that compact, those that look at every I/O.
    let caught =
        (6..600).step_by(6).find(|seed| beside_a_writer(*seed, Some(Bug::SwapPassedOver)).is_err());
    let seed = caught.expect("it was not caught");
    beside_a_writer(seed, None).unwrap_or_else(|what| panic!("it is not to blame: {what}"));
}

#[test]
fn a_view_that_overlooks_journals_is_caught() {
    plant(Some(Bug::JournalsOverlooked));
    let caught = (1..2_000).find(|seed| after_a_crash(*seed).is_err());
    plant(None);
    let seed = caught.expect("it was not caught");
    after_a_crash(seed).unwrap_or_else(|what| panic!("it is not to blame: {what}"));
}

#[test]
fn a_topic_made_anew_loses_no_record_by_what_was_said_of_the_old_one() {
    // Method: appended durably to the new one, a crash before the next checkpoint, and all of it is there.
    let survives = |bug| {
        let world = SimWorld::new(1);
        world.make_dir_all(DIR);
        plant(bug);
        let mut writer = Writer::new(1, &world);
        writer.open().unwrap();
        (0..20).for_each(|_| writer.append().unwrap());
        let old = writer.partition.clone().unwrap();
        old.delete_records(old.log_end_offset()).unwrap();
        writer.engine.as_ref().unwrap().checkpoint().unwrap();
        writer.engine.as_ref().unwrap().delete_topic("t").unwrap();
        let new = writer.create(writer.engine.as_ref().unwrap()).unwrap();
        writer.partition = Some(new.clone());
        writer.append().unwrap();
        let end = new.flush().unwrap();
        drop((old, new));
        writer.abandon();
        world.crash(CrashKind::Power);
        writer.open().unwrap();
        let partition = writer.partition.clone().unwrap();
        let kept = (partition.log_start_offset(), partition.log_end_offset()) == (Offset(0), end);
        writer.abandon();
        plant(None);
        kept
    };
    assert!(survives(None));
    assert!(!survives(Some(Bug::DeletedRemembered)), "the test would not notice");
}
