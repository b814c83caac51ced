//! Handles a full disk. Appends are refused before it is really full, so that retention and compaction always have room to work.
//!
//! While all is well a file of `reserve_bytes` holds that space. When little else is left, appends
//! are refused ([`Error::NoSpace`]) and the file is emptied: deletions, truncations, checkpoints and
//! a clean close have its space. When there is enough again the file is filled and appends go on.
//!
//! The reserve is at most a part of what is free. So an engine that opens on a full disk has a small one or none, and takes
//! more when there is room.
//!
//! Not every file system can hold space for a file (ext3, NFS before 4.2, CephFS, many FUSE ones). There the reserve is
//! only counted: appends are refused as soon as no more than that is free.

#![forbid(unsafe_code)]

use crate::dir_fence::DirFence;
use crate::error::{Error, Result};
use crate::events::{EventKind, Events};
use crate::io::{Clock, Disk, FileRef, OpenMode};
use crate::snapshot::{Rewrites, WriteBarrier};
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The file that holds the reserve.
pub(crate) const RESERVE_FILE: &str = "loglane-reserve";

/// The bytes that are appended between two checks of the free space.
const CHECK_BYTES: u64 = 4 << 20;
/// How often a full disk is checked again.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Retention looks at partitions over a limit of size once they have sealed this much. Less can wait for its next round, and a
/// program that has just stored a few records can still pin them.
const RECHECK_BYTES_MIN: u64 = if cfg!(test) { 1 } else { 1 << 20 };
/// Space is short when so many times what stops appends is left.
const EARLY: u64 = 4;
/// A reserve is at most this part of what is free when it is taken.
const SHARE: u64 = 8;
/// An engine that opened without any room takes appends when the reserve can have so much.
const FIRST_RESERVE_BYTES: u64 = 64 << 10;

/// The free space of a data directory.
pub(crate) struct Space {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    dir: PathBuf,
    /// What the reserve should have; 0 if none is to be held.
    wanted_bytes: u64,
    /// What it has, or will have when there is space again.
    reserve_bytes: AtomicU64,
    full: AtomicBool,
    /// No file holds the reserve; it is taken off what is free.
    is_counted: AtomicBool,
    /// Little is left: whoever can make room should.
    low: AtomicBool,
    /// Called when that begins.
    on_low: OnceLock<Box<dyn Fn() + Send + Sync>>,
    since_check: AtomicU64,
    state: Mutex<SpaceState>,
    /// Partitions that have rolled, and are over a limit of their size.
    oversized: Mutex<BTreeSet<TopicPartition>>,
    /// Bytes that they have sealed since somebody was told.
    oversized_bytes: AtomicU64,
    /// Called when there is one.
    on_oversized: OnceLock<Box<dyn Fn() + Send + Sync>>,
    /// The directory has a limit: whoever rolls may be over it.
    is_limited: AtomicBool,
    /// What happens to the directory and its partitions: here, since all of them know its space.
    pub(crate) events: Arc<Events>,
    /// Whether the directory is still the engine's.
    pub(crate) dir_fence: Arc<DirFence>,
    /// Keeps the offsets of all logs from moving while a snapshot reads them.
    pub(crate) barrier: WriteBarrier,
    /// What has changed records since the first snapshot.
    pub(crate) rewrites: Rewrites,
}

struct SpaceState {
    reserve: Option<FileRef>,
    next_check: Duration,
}

impl Space {
    /// Takes the reserve, at most a part of what is free. A disk without room for one is full.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        dir: &Path,
        reserve_bytes: u64,
    ) -> Result<Space> {
        // A crash may have left one: its space counts as free.
        remove(disk.as_ref(), dir)?;
        let free =
            disk.free_bytes(dir).map_err(|e| Error::io("ask for the free space of", dir, e))?;
        let space = Space { wanted_bytes: reserve_bytes, ..Space::unwatched(disk, clock, dir) };
        let part = space.part_of(free);
        space.reserve_bytes.store(part, Ordering::Relaxed);
        if reserve_bytes > 0 && (part == 0 || !space.take_reserve()) {
            space.full.store(true, Ordering::Relaxed);
            space.low.store(true, Ordering::Relaxed);
        }
        Ok(space)
    }

    /// For readers: holds nothing back.
    pub(crate) fn unwatched(disk: Arc<dyn Disk>, clock: Arc<dyn Clock>, dir: &Path) -> Space {
        let events = Arc::new(Events::new(Arc::clone(&clock)));
        let dir_fence = Arc::new(DirFence::new(&disk, &clock, &events, dir));
        Space {
            disk,
            clock,
            events,
            dir_fence,
            barrier: WriteBarrier::default(),
            rewrites: Rewrites::default(),
            dir: dir.to_owned(),
            wanted_bytes: 0,
            reserve_bytes: AtomicU64::new(0),
            full: AtomicBool::new(false),
            is_counted: AtomicBool::new(false),
            low: AtomicBool::new(false),
            on_low: OnceLock::new(),
            since_check: AtomicU64::new(0),
            state: Mutex::new(SpaceState { reserve: None, next_check: Duration::ZERO }),
            oversized: Mutex::default(),
            oversized_bytes: AtomicU64::new(0),
            on_oversized: OnceLock::new(),
            is_limited: AtomicBool::new(false),
        }
    }

    /// What the reserve may have of so many free bytes.
    fn part_of(&self, free: u64) -> u64 {
        self.wanted_bytes.min(free / SHARE)
    }

    fn reserve_bytes(&self) -> u64 {
        self.reserve_bytes.load(Ordering::Relaxed)
    }

    /// Appends are refused when less is free beside the reserve.
    fn low_bytes(&self) -> u64 {
        (self.reserve_bytes() / 4).min(2 * CHECK_BYTES)
    }

    /// True if `bytes` more may be appended.
    pub(crate) fn admits(&self, bytes: u64) -> bool {
        if self.dir_fence.is_lost() {
            return false;
        }
        if self.wanted_bytes == 0 {
            return true;
        }
        let full = self.full.load(Ordering::Relaxed);
        let since = self.since_check.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if full || since >= CHECK_BYTES.min(self.low_bytes()) {
            self.check_free_space(bytes);
        }
        !self.full.load(Ordering::Relaxed)
    }

    /// True if there is room for a copy of `bytes` beside what must stay. Asking changes nothing.
    pub(crate) fn has_room(&self, bytes: u64) -> bool {
        let free = self.free_bytes();
        let fits = free.is_ok_and(|free| free >= self.low_bytes().saturating_add(bytes));
        fits && !self.full.load(Ordering::Relaxed)
    }

    /// A write met the end of the disk.
    pub(crate) fn ran_out(&self) {
        if self.wanted_bytes > 0 {
            self.give_up_reserve();
        }
        self.set_low(true);
    }

    /// Has `hook` called when space becomes short, on the thread that notices.
    pub(crate) fn on_low(&self, hook: impl Fn() + Send + Sync + 'static) {
        let _ = self.on_low.set(Box::new(hook));
    }

    /// A partition is over a limit of its size, and has sealed a segment of so many bytes.
    pub(crate) fn is_oversized(&self, partition: &TopicPartition, sealed_bytes: u64) {
        let Some(hook) = self.on_oversized.get() else { return };
        self.oversized.lock().insert(partition.clone());
        let waiting = self.oversized_bytes.fetch_add(sealed_bytes, Ordering::Relaxed);
        if waiting + sealed_bytes >= RECHECK_BYTES_MIN {
            self.oversized_bytes.store(0, Ordering::Relaxed);
            hook();
        }
    }

    /// Has `hook` called when a partition is over a limit of its size, or rolls in a directory that has a limit (`is_limited`).
    pub(crate) fn on_oversized(&self, is_limited: bool, hook: impl Fn() + Send + Sync + 'static) {
        self.is_limited.store(is_limited, Ordering::Relaxed);
        let _ = self.on_oversized.set(Box::new(hook));
    }

    /// True if all partitions together have a limit.
    pub(crate) fn is_limited(&self) -> bool {
        self.is_limited.load(Ordering::Relaxed)
    }

    /// Takes the partitions that are over a limit of their size.
    pub(crate) fn take_oversized(&self) -> BTreeSet<TopicPartition> {
        std::mem::take(&mut *self.oversized.lock())
    }

    /// True while space is short. It checks the disk, so it notices when another program has freed space.
    pub(crate) fn is_low(&self) -> bool {
        if self.wanted_bytes > 0 {
            self.check_free_space(0);
        } else if self.disk.free_bytes(&self.dir).is_ok_and(|free| free > CHECK_BYTES) {
            self.set_low(false);
        }
        self.low.load(Ordering::Relaxed)
    }

    /// True while appends are refused. It checks the disk, as [`Space::is_low`] does.
    pub(crate) fn is_full(&self) -> bool {
        self.is_low() && self.full.load(Ordering::Relaxed)
    }

    fn set_low(&self, low: bool) {
        let before = self.low.swap(low, Ordering::Relaxed);
        if low
            && !before
            && let Some(hook) = self.on_low.get()
        {
            hook();
        }
    }

    /// Compares the free space with what must stay.
    fn check_free_space(&self, bytes: u64) {
        let full = self.full.load(Ordering::Relaxed);
        let mut state = self.state.lock();
        let now = self.clock.monotonic();
        if full && now < state.next_check {
            return;
        }
        state.next_check = now + POLL_INTERVAL;
        drop(state);
        self.since_check.store(0, Ordering::Relaxed);
        let Ok(free) = self.free_bytes() else { return };
        let held = if full { 0 } else { self.reserve_bytes() };
        let part = self.part_of(free + held);
        let grows = part >= FIRST_RESERVE_BYTES.max(2 * self.reserve_bytes())
            || part == self.wanted_bytes && part > self.reserve_bytes();
        if grows {
            self.reserve_bytes.store(part, Ordering::Relaxed);
        }
        if !full && free < self.low_bytes() + bytes {
            self.give_up_reserve();
        } else if !full && grows {
            if !self.take_reserve() {
                // Somebody else was faster.
                self.give_up_reserve();
            }
        } else if full
            && self.reserve_bytes() > 0
            && free > self.reserve_bytes() + 2 * self.low_bytes() + bytes
        {
            // The file may still not fit, if somebody else was faster.
            let taken = self.take_reserve();
            self.full.store(!taken, Ordering::Relaxed);
            if taken {
                tracing::info!(dir = %self.dir.display(), free, "the disk has free space again: appends resume");
                let text = format!("{free} bytes are free: appends go on");
                self.events.note(EventKind::DiskResumed, text);
            }
        }
        let full = self.full.load(Ordering::Relaxed);
        self.set_low(full || free < EARLY * self.low_bytes() + bytes);
    }

    /// Bytes that are free beside the reserve.
    fn free_bytes(&self) -> io::Result<u64> {
        let free = self.disk.free_bytes(&self.dir)?;
        let is_held = self.is_counted.load(Ordering::Relaxed) && !self.full.load(Ordering::Relaxed);
        Ok(if is_held { free.saturating_sub(self.reserve_bytes()) } else { free })
    }

    fn give_up_reserve(&self) {
        if !self.full.swap(true, Ordering::Relaxed) {
            tracing::warn!(dir = %self.dir.display(), "the disk is full: appends are refused");
            self.events.note(EventKind::DiskFull, "appends are refused until there is space");
        }
        let reserve = self.state.lock().reserve.take();
        if let Some(file) = reserve
            && let Err(error) = file.set_len(0)
        {
            tracing::error!(%error, "cannot release the reserved disk space");
        }
    }

    fn take_reserve(&self) -> bool {
        let path = self.dir.join(RESERVE_FILE);
        let taken = self
            .disk
            .open(&path, OpenMode::CreateOrTruncate)
            .and_then(|file| file.allocate(self.reserve_bytes()).map(|()| file));
        match taken {
            Ok(file) => {
                self.is_counted.store(false, Ordering::Relaxed);
                let mut state = self.state.lock();
                state.reserve = Some(file);
                true
            }
            Err(error) => {
                let _ = self.disk.remove_file(&path);
                if is_out_of_space(&error) {
                    tracing::debug!(%error, "no room for the reserve");
                    return false;
                }
                if !self.is_counted.swap(true, Ordering::Relaxed) {
                    tracing::debug!(%error, "no file can hold the reserve: free space is counted");
                }
                let free = self.disk.free_bytes(&self.dir);
                free.is_ok_and(|free| free > self.reserve_bytes() + self.low_bytes())
            }
        }
    }

    /// Lets go of the reserve: the directory is being closed.
    pub(crate) fn close(&self) -> Result<()> {
        self.state.lock().reserve = None;
        remove(self.disk.as_ref(), &self.dir)
    }

    /// The error of a refused append.
    pub(crate) fn error(&self) -> Error {
        self.dir_fence.check().err().unwrap_or_else(|| Error::NoSpace { path: self.dir.clone() })
    }
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn remove(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(RESERVE_FILE);
    match disk.remove_file(&path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(Error::io("remove", path, e)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Engine, Threads};
    use crate::format::{BatchBuilder, Codec};
    use crate::io::sim::{Knobs, SimWorld};
    use crate::{AppendOptions, Config, Offset};

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_reserve_that_no_file_can_hold_is_counted() {
        for no_allocation in [false, true] {
            let world = SimWorld::new(1);
            world.set_knobs(Knobs { no_allocation, ..Knobs::default() });
            world.make_dir_all("/data");
            world.set_capacity(32 * MIB);
            let (disk, dir) = (world.disk(), Path::new("/data"));
            let clock: Arc<dyn Clock> = world.clock();
            let space = Space::open(Arc::clone(&disk), clock, dir, 4 * MIB).unwrap();
            assert!(space.admits(MIB), "no allocation: {no_allocation}");
            let file = disk.open(&dir.join("x"), OpenMode::CreateNew).unwrap();
            let mut written = 0;
            while space.admits(MIB) {
                file.write_all_at(&vec![1; MIB as usize], written).unwrap();
                written += MIB;
            }
            let free = disk.free_bytes(dir).unwrap();
            assert!((4 * MIB..7 * MIB).contains(&free), "{free} bytes are left to make room in");
            disk.remove_file(&dir.join("x")).unwrap();
            world.clock().advance(2 * POLL_INTERVAL);
            assert!(space.admits(MIB), "there is space again");
            space.close().unwrap();
        }
    }

    #[test]
    fn a_reserve_that_was_small_at_the_open_grows_when_there_is_room() {
        for no_allocation in [false, true] {
            let world = SimWorld::new(1);
            world.set_knobs(Knobs { no_allocation, ..Knobs::default() });
            world.make_dir_all("/data");
            world.set_capacity(64 * MIB);
            let (disk, dir) = (world.disk(), Path::new("/data"));
            let fill = |name: &str, bytes: u64| {
                let file = disk.open(&dir.join(name), OpenMode::CreateNew).unwrap();
                file.write_all_at(&vec![1; usize::try_from(bytes).unwrap()], 0).unwrap();
            };
            fill("most", 32 * MIB);
            fill("rest", disk.free_bytes(dir).unwrap());
            let clock: Arc<dyn Clock> = world.clock();
            let space = Space::open(Arc::clone(&disk), clock, dir, 4 * MIB).unwrap();
            assert!(!space.admits(1), "the disk is full");
            assert!(space.is_low());
            disk.remove_file(&dir.join("most")).unwrap();
            world.clock().advance(2 * POLL_INTERVAL);
            assert!(space.admits(MIB), "there is space again");
            let mut written = 0;
            while space.admits(MIB) {
                fill(&format!("more {written}"), MIB);
                written += 1;
            }
            // The reserve is given up when the disk is full.
            let free = disk.free_bytes(dir).unwrap();
            assert!((4 * MIB..7 * MIB).contains(&free), "{free} bytes are left to make room in");
            space.close().unwrap();
        }
    }

    #[test]
    fn a_disk_that_can_reserve_no_space_takes_appends_and_keeps_them() {
        let world = SimWorld::new(1);
        world.set_knobs(Knobs { no_allocation: true, ..Knobs::default() });
        world.make_dir_all("/data");
        world.set_capacity(256 * MIB);
        let open = || {
            let mut config = Config::new("/data");
            (config.shards, config.clock) = (1, world.clock());
            assert!(config.reserve_bytes > 0, "the default asks for a reserve");
            Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap()
        };
        let engine = open();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        for options in [AppendOptions::default(), AppendOptions::durable()] {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(1, None, Some(b"record"), &[]).unwrap();
            partition.append(batch.build().unwrap(), options).unwrap();
        }
        drop(partition);
        engine.close().unwrap();
        let engine = open();
        assert_eq!(engine.partition("t", 0).unwrap().log_end_offset(), Offset(2));
        engine.close().unwrap();
    }
}
