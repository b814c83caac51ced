//! A host with a plain log of its own, on a disk that crashes at any I/O: what its journal called durable is
//! there afterwards, byte for byte, and nothing is there that the host never wrote in that order.

#![forbid(unsafe_code)]

mod kafka;

use super::core::Core;
use super::{HostedLog, LogPlace, SegmentJournalConfig, TruncationState};
use crate::checkpoint;
use crate::engine::Threads;
use crate::error::Result;
use crate::format::{BatchBuilder, BatchHeader, Batches, Codec};
use crate::io::sim::{CrashKind, Knobs, Rng, SimWorld};
use crate::io::{Disk, OpenMode};
use crate::offset::{FilePosition, Offset};
use crate::planted::{Bug, plant};
use crate::segment::names;
use crate::topic::TopicPartition;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const DIR: &str = "/data";
const SEGMENT_BYTES: usize = 3000;

/// A batch with its place.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Written {
    base: i64,
    position: u32,
    next_offset: i64,
    bytes: Vec<u8>,
}

/// One log as its host knows it.
struct HostLog {
    folder: PathBuf,
    name: TopicPartition,
    batches: Vec<Written>,
    under_way: Option<Written>,
    /// What was there before the last truncation, until that is on disk.
    before_cut: Option<Vec<Written>>,
    end: LogPlace,
    /// What is past it may be gone: the host is at it.
    cutting_to: Option<i64>,
    /// It thought better of it when the log ended here.
    gave_up_at: Option<i64>,
    recovery_point: i64,
    handle: Option<HostedLog>,
}

/// What a life came to.
#[derive(Clone, Copy, Default, Debug)]
struct Seen {
    durable: u64,
    cuts: u64,
    crashes: u64,
    /// Lives that ended with an error of the disk.
    failed: u64,
}

impl HostLog {
    /// An empty log in a new folder.
    fn new(world: &SimWorld, number: u32) -> HostLog {
        let name = TopicPartition::new("t", number).unwrap();
        let folder = Path::new(DIR).join(name.to_string());
        world.make_dir_all(&folder);
        world.put(names::path(&folder, 0, names::LOG), &[]);
        HostLog {
            folder,
            name,
            batches: Vec::new(),
            under_way: None,
            before_cut: None,
            end: LogPlace::default(),
            cutting_to: None,
            gave_up_at: None,
            recovery_point: 0,
            handle: None,
        }
    }

    fn append(&mut self, disk: &dyn Disk, rng: &mut Rng, mark: u8) -> Result<()> {
        let mut batch = BatchBuilder::new(Codec::None);
        for _ in 0..=rng.below(3) {
            let value = vec![mark; usize::try_from(rng.below(400)).unwrap()];
            batch.append(1, None, Some(&value), &[]).unwrap();
        }
        let mut bytes = batch.build().unwrap().to_vec();
        let mut offset = self.end.offset.max(self.end.segment_base).0;
        if self.end.position.0 as usize + bytes.len() > SEGMENT_BYTES {
            // As a follower of a compacted log, whose next batch is not always the next offset.
            offset += i64::try_from(rng.below(8).saturating_sub(4)).unwrap();
            self.end.segment_base = Offset(offset);
            self.end.position = FilePosition(0);
            self.make_segment(disk)?;
            self.tell();
        }
        // No CRC covers the offset, so that a leader may stamp it.
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        let position = self.end.position.0;
        let path = names::path(&self.folder, self.end.segment_base.0, names::LOG);
        let file = disk.open(&path, OpenMode::ReadWrite).map_err(|e| fault(&path, e))?;
        let next_offset = BatchHeader::read(&bytes).unwrap().next_offset();
        let base = self.end.segment_base.0;
        // A write that the process did not live to see the end of may be whole.
        self.under_way = Some(Written { base, position, next_offset, bytes: bytes.clone() });
        file.write_all_at(&bytes, position.into()).map_err(|e| fault(&path, e))?;
        self.end.offset = Offset(next_offset);
        self.end.position = FilePosition(position + u32::try_from(bytes.len()).unwrap());
        self.batches.extend(self.under_way.take());
        self.tell();
        Ok(())
    }

    fn make_segment(&self, disk: &dyn Disk) -> Result<()> {
        let path = names::path(&self.folder, self.end.segment_base.0, names::LOG);
        disk.open(&path, OpenMode::CreateOrTruncate).map(drop).map_err(|e| fault(&path, e))
    }

    fn tell(&self) {
        self.handle.as_ref().unwrap().ends_at(self.end);
    }

    /// As a follower that finds another history at its leader.
    fn truncate(
        &mut self,
        disk: &dyn Disk,
        core: &mut Core,
        keep: usize,
        give_up: bool,
    ) -> Result<()> {
        let (kept, cut) = self.batches.split_at(keep);
        let Some(first) = cut.first().cloned() else { return Ok(()) };
        let offset = kept.last().map_or(0, |batch| batch.next_offset);
        self.cutting_to = Some(offset.min(self.cutting_to.unwrap_or(i64::MAX)));
        self.ask(core, offset)?;
        if give_up {
            self.gave_up_at = Some(self.end.offset.0);
            return Ok(());
        }
        let mut gone: Vec<i64> = cut.iter().map(|b| b.base).filter(|b| *b > first.base).collect();
        gone.dedup();
        // Also an empty one that was rolled.
        if self.end.segment_base.0 > first.base && !gone.contains(&self.end.segment_base.0) {
            gone.push(self.end.segment_base.0);
        }
        self.before_cut = Some(self.batches.clone());
        self.batches.truncate(keep);
        for base in gone {
            // A recovery may have made its indexes.
            for suffix in [names::INDEX, names::TIME_INDEX] {
                let _ = disk.remove_file(&names::path(&self.folder, base, suffix));
            }
            let path = names::path(&self.folder, base, names::LOG);
            disk.remove_file(&path).map_err(|e| fault(&path, e))?;
        }
        let path = names::path(&self.folder, first.base, names::LOG);
        let file = disk.open(&path, OpenMode::ReadWrite).map_err(|e| fault(&path, e))?;
        file.set_len(first.position.into()).map_err(|e| fault(&path, e))?;
        self.end = LogPlace {
            offset: Offset(offset),
            segment_base: Offset(first.base),
            position: FilePosition(first.position),
        };
        self.tell();
        (self.cutting_to, self.gave_up_at) = (None, None);
        if self.recovery_point > offset {
            self.store_recovery_point(disk, offset)?;
        }
        Ok(())
    }

    /// What `before_cut` does, with the journal on this thread.
    fn ask(&self, core: &mut Core, offset: i64) -> Result<()> {
        let handle = self.handle.as_ref().unwrap();
        handle.state.told().cutting = TruncationState::Asked(Offset(offset));
        handle.shared.notify(&handle.state, 0);
        while handle.state.told().cutting != TruncationState::Done {
            core.turn()?;
        }
        Ok(())
    }

    /// As a host's own flush.
    fn flush(&mut self, disk: &dyn Disk) -> Result<()> {
        let mut bases: Vec<i64> = self.batches.iter().map(|b| b.base).collect();
        bases.push(self.end.segment_base.0);
        bases.dedup();
        for base in bases {
            let path = names::path(&self.folder, base, names::LOG);
            let file = disk.open(&path, OpenMode::Read).map_err(|e| fault(&path, e))?;
            file.sync_data().map_err(|e| fault(&path, e))?;
        }
        disk.sync_dir(&self.folder).map_err(|e| fault(&self.folder, e))?;
        self.store_recovery_point(disk, self.end.offset.0)
    }

    fn store_recovery_point(&mut self, disk: &dyn Disk, offset: i64) -> Result<()> {
        let path = Path::new(DIR).join(checkpoint::RECOVERY_POINTS);
        let mut points = checkpoint::read_offsets(disk, &path)?;
        points.insert(self.name.clone(), offset);
        checkpoint::write_offsets(disk, &path, &points)?;
        self.recovery_point = offset;
        Ok(())
    }

    fn durable(&self) -> i64 {
        self.handle.as_ref().map_or(0, |handle| handle.durable().offset.0)
    }

    /// What is in its files now.
    fn found(&self, world: &SimWorld) -> Vec<Written> {
        let disk = world.disk();
        let entries = disk.list(&self.folder).unwrap();
        let mut bases: Vec<i64> =
            entries.iter().filter_map(|e| names::base_offset(&e.name, names::LOG)).collect();
        bases.sort_unstable();
        let mut all = Vec::new();
        for base in bases {
            let bytes = world.peek(names::path(&self.folder, base, names::LOG)).unwrap();
            for batch in Batches::new(&bytes) {
                let (position, batch) = batch.unwrap_or_else(|(position, fault)| {
                    panic!(
                        "{}, base {base}, byte {position}: {fault}; {}",
                        self.name,
                        world.trace()
                    )
                });
                all.push(Written {
                    base,
                    position: u32::try_from(position).unwrap(),
                    next_offset: batch.header().next_offset(),
                    bytes: batch.bytes().to_vec(),
                });
            }
        }
        all
    }

    /// Compares what a restart found, and goes on from there.
    fn check(&mut self, world: &SimWorld, kind: CrashKind, seed: u64, disk_failed: bool) {
        let cutting_to = self.cutting_to.take();
        self.gave_up_at = None;
        let durable = self.durable().min(cutting_to.unwrap_or(i64::MAX));
        let found = self.found(world);
        let whole = self.batches.len();
        self.batches.extend(self.under_way.take());
        let is_start = |of: &[Written]| of.len() >= found.len() && of[..found.len()] == found[..];
        let end = found.last().map_or(0, |batch| batch.next_offset);
        let now = is_start(&self.batches) && end >= durable;
        // Until a truncation is on disk a crash may undo it, with all that came after it.
        let before = self.before_cut.as_deref().is_some_and(|old| is_start(old) && end >= durable);
        assert!(
            now || before,
            "seed {seed}, {kind:?}: durable below {durable}, found {:?}, written {:?}, before {:?}",
            summary(&found),
            summary(&self.batches),
            self.before_cut.as_deref().map(summary),
        );
        let keeps_all = kind == CrashKind::Process && !disk_failed;
        if keeps_all && self.before_cut.is_none() && cutting_to.is_none() {
            assert!(found.len() >= whole, "seed {seed}: the page cache lost nothing");
        }
        let last = found.last().cloned();
        self.batches = found;
        self.before_cut = None;
        let entries = world.disk().list(&self.folder).unwrap();
        let active = entries.iter().filter_map(|e| names::base_offset(&e.name, names::LOG)).max();
        let active = active.unwrap();
        let position = last.filter(|batch| batch.base == active);
        let position = position.map_or(0, |b| b.position + u32::try_from(b.bytes.len()).unwrap());
        self.end = LogPlace {
            offset: Offset(end),
            segment_base: Offset(active),
            position: FilePosition(position),
        };
        self.handle = None;
    }
}

fn summary(batches: &[Written]) -> Vec<(i64, u32, i64, u8)> {
    batches.iter().map(|b| (b.base, b.position, b.next_offset, *b.bytes.last().unwrap())).collect()
}

fn fault(path: &Path, error: std::io::Error) -> crate::Error {
    crate::Error::io("use", path, error)
}

fn config() -> SegmentJournalConfig {
    // Small enough that its files are used again within a life.
    SegmentJournalConfig { journal_bytes: 8 * 32_768, ..SegmentJournalConfig::new(DIR) }
}

fn core(world: &SimWorld) -> Core {
    Core::open(&config(), world.disk(), world.clock(), Threads::Caller).unwrap().0
}

/// Works until the machine or the process dies.
fn work(
    world: &SimWorld,
    core: &mut Core,
    logs: &mut [HostLog],
    rng: &mut Rng,
    seen: &mut Seen,
) -> Result<()> {
    let disk = world.disk();
    // In some lives the first log falls silent, and the journal forgets it.
    let busy = if rng.below(2) == 0 { 100 } else { u32::MAX };
    for step in 0..2000_u32 {
        let first = u64::from(step > busy);
        let at = usize::try_from(first + rng.below(logs.len() as u64 - first)).unwrap();
        let log = &mut logs[at];
        match rng.below(60) {
            0 => {
                let keep = rng.below(log.batches.len() as u64 + 1);
                let give_up = rng.below(5) == 0;
                log.truncate(disk.as_ref(), core, usize::try_from(keep).unwrap(), give_up)?;
                seen.cuts += 1;
            }
            1 => log.flush(disk.as_ref())?,
            2 => {
                // It compacts the log, and all are appended to meanwhile.
                let handle = log.handle.as_ref().unwrap();
                handle.state.told().cutting = TruncationState::Asked(Offset(i64::MAX));
                handle.shared.notify(&handle.state, u64::MAX);
                for turn in 0.. {
                    assert!(turn < 1000, "a compaction waits for ever");
                    for log in logs.iter_mut() {
                        log.append(disk.as_ref(), rng, u8::try_from(step % 251).unwrap())?;
                    }
                    core.turn()?;
                    if logs[at].handle.as_ref().unwrap().state.told().cutting
                        == TruncationState::Done
                    {
                        break;
                    }
                }
            }
            3..=40 => log.append(disk.as_ref(), rng, u8::try_from(step % 251).unwrap())?,
            _ => {
                core.turn()?;
                for log in logs.iter_mut() {
                    if log.gave_up_at.is_some_and(|end| log.durable() > end) {
                        (log.cutting_to, log.gave_up_at) = (None, None);
                    }
                    // The cut is on disk when something behind it is.
                    let cut = log.before_cut.as_ref().map(|_| log.end.offset.0);
                    if cut.is_some()
                        && log.durable() == log.end.offset.0
                        && log.handle.as_ref().unwrap().state.told().cut.is_none()
                    {
                        log.before_cut = None;
                    }
                }
            }
        }
    }
    Ok(())
}

fn live(seed: u64, crashes: u32) -> Seen {
    let world = SimWorld::new(seed);
    world.make_dir_all(DIR);
    let mut rng = Rng::new(seed ^ 0xa5a5);
    let mut seen = Seen::default();
    let mut logs: Vec<HostLog> = (0..2).map(|number| HostLog::new(&world, number)).collect();
    for _ in 0..crashes {
        let mut core = core(&world);
        for log in &mut logs {
            let folder = log.name.to_string();
            log.handle = Some(core.shared().log(&folder, log.end, 0).unwrap());
        }
        let kind = if rng.below(4) == 0 { CrashKind::Process } else { CrashKind::Power };
        // Now and then long enough for every journal file to be used again.
        let room = if rng.below(8) == 0 { 5000 } else { 700 };
        let end = world.ios() + 20 + rng.below(room);
        if seed.is_multiple_of(3) {
            // An I/O fails, and the host dies of that: its own, or what the journal answers. A file system that has
            // stopped for it needs a restart of the machine.
            let aborts = kind == CrashKind::Power && seed.is_multiple_of(2);
            world.set_knobs(Knobs { aborts, ..Knobs::default() });
            world.fail_at(end, libc::EIO);
            world.cut_at(end + 2000, kind);
        } else {
            world.cut_at(end, kind);
        }
        let worked = work(&world, &mut core, &mut logs, &mut rng, &mut seen);
        // What a failed sync was to write, the disk never gets, though the page cache has it.
        let disk_failed = world.died().is_none();
        if disk_failed {
            seen.failed += 1;
            core.end(worked);
        }
        seen.durable += logs.iter().map(|log| log.durable().cast_unsigned()).sum::<u64>();
        seen.crashes += 1;
        drop(core);
        world.crash(kind);
        drop(self::core(&world));
        for log in &mut logs {
            log.check(&world, kind, seed, disk_failed);
            log.recovery_point = log.end.offset.0;
        }
    }
    seen
}

#[test]
fn what_was_durable_of_a_hosts_log_survives_every_crash() {
    // `make sim` asks for more; SEED runs one life again.
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = match number("SEED") {
        Some(seed) => seed..=seed,
        None => 1..=(number("LOGLANE_SIM_CRASHES").unwrap_or(1200) / 3).min(20_000),
    };
    let mut all = Seen::default();
    for seed in seeds.clone() {
        let seen = match std::panic::catch_unwind(|| live(seed, 3)) {
            Ok(seen) => seen,
            Err(why) => {
                println!("SEED={seed} runs it again");
                std::panic::resume_unwind(why)
            }
        };
        all.durable += seen.durable;
        all.cuts += seen.cuts;
        all.crashes += seen.crashes;
        all.failed += seen.failed;
    }
    println!(
        "{} crashes of hosts, {} records durable, 0 lost, {} truncations",
        all.crashes, all.durable, all.cuts
    );
    if seeds.start() == seeds.end() {
        return;
    }
    assert!(all.durable > 10_000 && all.cuts > 500 && all.failed > 100, "{all:?}");
}

#[test]
fn the_simulation_catches_what_it_is_for() {
    for bug in [Bug::FramesOutOfOrder, Bug::HostedCutUnsynced, Bug::HostedUnstated] {
        plant(Some(bug));
        let caught = (1..=400).find(|seed| std::panic::catch_unwind(|| live(*seed, 3)).is_err());
        plant(None);
        let seed = caught.unwrap_or_else(|| panic!("{bug:?} went unseen"));
        println!("{bug:?}: caught by seed {seed}");
    }
}

/// Batches of 600 bytes each, one behind the other.
fn segment(batches: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    for offset in 0..batches {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(1000 + offset, None, Some(&[7; 600]), &[]).unwrap();
        let at = bytes.len();
        bytes.extend_from_slice(&batch.build().unwrap());
        bytes[at..at + 8].copy_from_slice(&offset.to_be_bytes());
    }
    bytes
}

#[test]
fn after_a_hosts_process_died_its_segment_is_not_read_whole_and_old_index_entries_go() {
    let mut log = segment(200);
    let whole = log.len() / 200 * 199;
    // As Kafka leaves it: entries of what was truncated behind those that count, then room.
    let mut stale: Vec<u8> = (1..=10_u32)
        .flat_map(|i| [(i * 8).to_be_bytes(), (i * 5000).to_be_bytes()].concat())
        .collect();
    stale.resize(4096, 0);
    for (torn, walked) in [(false, 0), (true, 1)] {
        let world = SimWorld::new(1);
        let folder = Path::new(DIR).join("t-0");
        world.make_dir_all(&folder);
        let core = core(&world);
        if torn {
            // The process died in its last write.
            log.truncate(log.len() - 1);
        }
        let files = [(names::LOG, &*log), (names::INDEX, &*stale), (names::TIME_INDEX, &[0; 4092])];
        for (suffix, bytes) in files {
            let path = names::path(&folder, 0, suffix);
            let file = world.disk().open(&path, OpenMode::CreateOrTruncate).unwrap();
            file.write_all_at(bytes, 0).unwrap();
        }
        drop(core);
        world.crash(CrashKind::Process);
        let recovered = Core::open(&config(), world.disk(), world.clock(), Threads::Caller);
        let report = &recovered.unwrap().1[&"t-0".parse().unwrap()];
        assert_eq!((report.segments_walked, report.torn_tail.is_some()), (walked, torn));
        let left = world.peek(names::path(&folder, 0, names::LOG)).unwrap();
        assert_eq!(left.len(), if torn { whole } else { log.len() });
        let index = world.peek(names::path(&folder, 0, names::INDEX)).unwrap();
        let (entries, rest) = index.as_chunks::<8>();
        assert!(entries.len() > 20 && rest.is_empty(), "{index:?}");
        for [o0, o1, o2, o3, p0, p1, p2, p3] in entries.iter().copied() {
            let offset = u32::from_be_bytes([o0, o1, o2, o3]) as usize;
            let position = u32::from_be_bytes([p0, p1, p2, p3]) as usize;
            assert_eq!(position, offset * (whole / 199), "the batch that it says");
        }
        let times = world.peek(names::path(&folder, 0, names::TIME_INDEX)).unwrap();
        let last = if torn { 1198_i64 } else { 1199 };
        assert!(times[times.len() - 12..].starts_with(&last.to_be_bytes()), "{times:?}");
    }
}

/// A process dies, the next one deletes its log and makes another of that name, and the power goes. Gives how many
/// batches are found in it.
fn found_in_a_log_made_anew() -> usize {
    let world = SimWorld::new(1);
    let mut rng = Rng::new(1);
    let mut log = HostLog::new(&world, 0);
    for batches in [20, 0] {
        let (disk, mut core) = (world.disk(), core(&world));
        if batches == 0 {
            disk.remove_dir_all(&log.folder).unwrap();
            log = HostLog::new(&world, 0);
        }
        log.handle = Some(core.shared().log("t-0", log.end, 0).unwrap());
        for mark in 0..batches {
            log.append(disk.as_ref(), &mut rng, mark).unwrap();
        }
        log.tell();
        while core.turn().unwrap() || log.durable() < log.end.offset.0 {}
        drop(core);
        world.crash(if batches == 0 { CrashKind::Power } else { CrashKind::Process });
    }
    drop(core(&world));
    log.found(&world).len()
}

#[test]
fn nothing_of_an_older_journal_comes_back_though_its_files_are_used_again() {
    assert_eq!(found_in_a_log_made_anew(), 0);
    plant(Some(Bug::JournalNotBlank));
    let found = found_in_a_log_made_anew();
    plant(None);
    assert_ne!(found, 0, "the test can tell");
}

#[test]
fn a_close_leaves_a_directory_without_a_journal() {
    let world = SimWorld::new(1);
    world.make_dir_all(Path::new(DIR).join("t-0"));
    world.put(names::path(Path::new(DIR).join("t-0").as_path(), 0, names::LOG), &[]);
    let disk: Arc<dyn Disk> = world.disk();
    let mut core = core(&world);
    core.finish().unwrap();
    let mut left: Vec<String> =
        disk.list(Path::new(DIR)).unwrap().into_iter().map(|entry| entry.name).collect();
    left.retain(|name| name.starts_with("loglane"));
    assert_eq!(left, [""; 0]);
    assert!(checkpoint::read_clean_shutdown(disk.as_ref(), Path::new(DIR)).unwrap().is_some());
}

#[test]
fn appends_beside_a_write_wake_nobody_until_they_are_worth_another() {
    let world = SimWorld::new(1);
    world.make_dir_all(DIR);
    let core = core(&world);
    let shared = core.shared();
    let log = shared.log("t-0", LogPlace::default(), 1).unwrap();
    let ends_at = |position| {
        let (offset, position) = (Offset(position), FilePosition(u32::try_from(position).unwrap()));
        log.ends_at(LogPlace { offset, segment_base: Offset(0), position });
    };
    // What the thread does first in a turn.
    let looks = || {
        shared.take_queue();
        log.state.told().queued = false;
    };
    let was_woken = || shared.queue().woken;
    looks();
    assert!(shared.sleeps(0));
    ends_at(10);
    assert!(was_woken(), "nothing else was under way");
    looks();
    ends_at(20);
    assert!(!was_woken(), "it is awake");
    assert!(!shared.sleeps(100), "it must look before it sleeps");
    looks();
    assert!(shared.sleeps(100));
    ends_at(119);
    assert!(!was_woken(), "that goes with what comes next");
    ends_at(120);
    assert!(was_woken());
    looks();
    assert!(shared.sleeps(100));
    ends_at(60);
    assert!(was_woken(), "the host has cut the log");
}
