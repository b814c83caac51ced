//! A branch: a copy of the directory that others may write to, made while this one is written to.
//!
//! Sealed segments never change, so the branch gets further names of the same files; where the file
//! system has no hard links, or the branch is on another one, it gets copies. What does change is
//! copied: the active segment up to the log end, indexes, epochs. Each partition is cut at an offset
//! that was its log end during the call.
//!
//! Both sides may write afterwards. Whoever cuts a segment that has two names makes it its own
//! first (`log/truncate.rs`), and whoever deletes one removes a name only (`unlink.rs`).

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::checkpoint::{self, PartitionOffsets};
use crate::config::{Config, EngineOptions, HighWatermark};
use crate::error::{Error, Result};
use crate::folders;
use crate::io::{Disk, EntryKind, OpenMode};
use crate::log::{Epochs, LogShared};
use crate::membership::Membership;
use crate::segment::{Segment, names};
use crate::session::{self, Session};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Tries for a partition whose segments are deleted or cut while it is branched.
const TRIES: usize = 16;

/// What a branch is made of.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Branched {
    /// Partitions in it.
    pub partitions: usize,
    /// Bytes that it shares with the directory it was made from.
    pub linked_bytes: u64,
    /// Bytes that were copied.
    pub copied_bytes: u64,
}

/// Whether a branch survives a power cut when the call returns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum BranchSync {
    /// Yes: a plain Kafka log directory, closed cleanly and on disk.
    #[default]
    Durable,
    /// Not yet: opened as after a kill, and from then on as safe as any directory.
    Later,
}

pub(crate) fn make(core: &Core, to: &Path, sync: BranchSync) -> Result<Branched> {
    let disk = core.disk().as_ref();
    make_in(disk, &core.config().dir, to, || fill(core, disk, to, sync))
}

/// Has `fill` make a copy of the data directory `dir` in `to`, or leaves nothing there.
pub(crate) fn make_in(
    disk: &dyn Disk,
    dir: &Path,
    to: &Path,
    fill: impl FnOnce() -> Result<Branched>,
) -> Result<Branched> {
    check_is_outside(dir, to)?;
    std::fs::create_dir_all(to).map_err(|e| Error::io("create", to, e))?;
    let there = disk.list(to).map_err(|e| Error::io("list", to, e))?;
    if !there.is_empty() {
        return Err(Error::AlreadyExists {
            what: format!("{}, with something in it,", to.display()),
        });
    }
    let made = fill();
    if made.is_err()
        && let Err(error) = empty(disk, to)
    {
        tracing::error!(dir = %to.display(), %error, "half a branch stays");
    }
    made
}

/// Removes what a call that failed made in `to`. The folder itself stays: it may be a link, or a mount.
fn empty(disk: &dyn Disk, to: &Path) -> io::Result<()> {
    for entry in disk.list(to)? {
        let path = to.join(&entry.name);
        match entry.kind {
            EntryKind::Dir => folders::remove(disk, &path).map(drop)?,
            EntryKind::File | EntryKind::Other => disk.remove_file(&path)?,
        }
    }
    Ok(())
}

/// Within the data directory a copy would be one of its folders: a partition perhaps, and at least one that Kafka does not
/// start with.
fn check_is_outside(dir: &Path, to: &Path) -> Result<()> {
    let home = dir.canonicalize().map_err(|e| Error::io("look at", dir, e))?;
    let absolute = std::path::absolute(to).map_err(|e| Error::io("look at", to, e))?;
    // Links may lead back; of what does not exist yet the folder that does tells.
    let there = absolute.ancestors().find_map(|folder| folder.canonicalize().ok());
    if there.is_some_and(|there| there.starts_with(&home)) {
        let reason =
            format!("{} lies in the data directory; name a folder outside of it", to.display());
        return Err(Error::Config { key: "to", reason });
    }
    Ok(())
}

fn fill(core: &Core, disk: &dyn Disk, to: &Path, sync: BranchSync) -> Result<Branched> {
    let mut target = Target::begin(disk, to)?;
    // How long records stay is the branch's from the beginning; pins are of those who read here.
    core.terms().settings.copy_to(disk, to)?;
    for partition in core.open_all()? {
        let shared = &*partition.log_aside()?;
        target.add(shared, || Ok(shared.cuts.load(Ordering::Acquire)))?;
    }
    target.end(core.config(), sync)
}

/// A copy that is being made.
pub(crate) struct Target<'a> {
    disk: &'a dyn Disk,
    to: &'a Path,
    branched: Branched,
    recovery_points: PartitionOffsets,
    high_watermarks: PartitionOffsets,
    log_starts: PartitionOffsets,
}

impl<'a> Target<'a> {
    pub(crate) fn begin(disk: &'a dyn Disk, to: &'a Path) -> Result<Target<'a>> {
        // Until it is whole, an open of the branch must see that it is not.
        session::write(disk, to, &Session::default())?;
        Ok(Target {
            disk,
            to,
            branched: Branched::default(),
            recovery_points: PartitionOffsets::new(),
            high_watermarks: PartitionOffsets::new(),
            log_starts: PartitionOffsets::new(),
        })
    }

    /// Copies a partition. `cuts` gives another value after each truncation.
    pub(crate) fn add<T: PartialEq>(
        &mut self,
        shared: &LogShared,
        cuts: impl Fn() -> Result<T>,
    ) -> Result<()> {
        let to = &self.to.join(shared.name.to_string());
        let copy = Copy { disk: self.disk, shared, to };
        let offsets = copy.partition(&mut self.branched, cuts)?;
        self.recovery_points.insert(shared.name.clone(), offsets.synced);
        self.high_watermarks.insert(shared.name.clone(), offsets.high_watermark);
        if let Some(log_start) = offsets.log_start {
            self.log_starts.insert(shared.name.clone(), log_start);
        }
        self.branched.partitions += 1;
        Ok(())
    }

    /// What was copied so far.
    pub(crate) fn branched(&self) -> Branched {
        self.branched
    }

    /// Completes it; `config` is what the directory is opened with.
    pub(crate) fn end(self, config: &Config, sync: BranchSync) -> Result<Branched> {
        let Target { disk, to, branched, .. } = self;
        for (name, offsets) in [
            (checkpoint::RECOVERY_POINTS, &self.recovery_points),
            (checkpoint::HIGH_WATERMARKS, &self.high_watermarks),
            (checkpoint::LOG_STARTS, &self.log_starts),
        ] {
            checkpoint::write_offsets(disk, &to.join(name), offsets)?;
        }
        disk.sync_dir(to).map_err(|e| Error::io("sync", to, e))?;
        let session = Session { mount: disk.mount_id(to), ..Session::default() };
        session::write(disk, to, &session)?;
        if sync == BranchSync::Durable {
            // Opened and closed: indexes are completed, and everything is synced that was not.
            let mut config =
                Config { dir: to.to_owned(), retention_check_interval_ms: 0, ..config.clone() };
            // The backup of a broker's directory has its mark, and commits no more than its cluster had.
            let is_member = Membership::read(disk, to)?.is_some_and(|mark| !mark.has_left);
            if is_member {
                config.partition.high_watermark = HighWatermark::SetByHost;
            }
            Engine::open_with(EngineOptions::from(config).cluster_member(is_member))?.close()?;
        }
        Ok(branched)
    }
}

/// Where a branched partition begins and ends.
struct Offsets {
    /// As the checkpoint is to say it.
    log_start: Option<i64>,
    high_watermark: i64,
    synced: i64,
}

/// One partition on its way into a branch.
struct Copy<'a> {
    disk: &'a dyn Disk,
    shared: &'a LogShared,
    to: &'a Path,
}

impl Copy<'_> {
    /// Tries until nothing was deleted or cut meanwhile.
    fn partition<T: PartialEq>(
        &self,
        branched: &mut Branched,
        cuts: impl Fn() -> Result<T>,
    ) -> Result<Offsets> {
        for _ in 0..TRIES {
            let (before, mut bytes) = (cuts()?, *branched);
            match self.files(&mut bytes) {
                Ok(Some(offsets)) if before == cuts()? => {
                    *branched = bytes;
                    return Ok(offsets);
                }
                Ok(_) => {}
                // Deleted, or cut shorter than it was said to be.
                Err(Error::Io { source, .. })
                    if matches!(
                        source.kind(),
                        io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
                    ) => {}
                Err(error) => return Err(error),
            }
            let emptied = self.disk.remove_dir_all(self.to);
            emptied.map_err(|e| Error::io("remove", self.to, e))?;
        }
        Err(Error::Busy { partition: self.shared.name.to_string(), queued: 0 })
    }

    /// `None` if a segment was deleted meanwhile.
    fn files(&self, branched: &mut Branched) -> Result<Option<Offsets>> {
        self.disk.create_dir(self.to).map_err(|e| Error::io("create", self.to, e))?;
        // Before the segments: what was synced then is in them.
        let synced = self.shared.offsets.synced();
        let offsets = self.shared.offsets.snapshot();
        let segments = self.shared.segments.load_full();
        let Some((active, sealed)) = segments.split_last() else { return Ok(None) };
        let tail = active.tail();
        for segment in sealed {
            self.link_or_copy(segment, branched)?;
        }
        self.copy_bytes(active, tail.bytes.into(), branched)?;
        // Older snapshots of producers are of no use unless these are lost.
        let newest = segments.iter().rev().nth(1).map_or(0, |segment| segment.base_offset());
        self.small_files(newest, branched)?;
        let log_start = offsets.log_start.min(tail.end_offset);
        let epochs = self.shared.epochs.load();
        let stated = &self.shared.stated_start;
        let epochs_from = stated.epochs_from(log_start);
        let epochs = Epochs::new(epochs.entries().to_vec(), epochs_from, tail.end_offset);
        checkpoint::write_epochs(self.disk, self.to, epochs.entries())?;
        self.disk.sync_dir(self.to).map_err(|e| Error::io("sync", self.to, e))?;
        let first = segments.first().map_or(0, |segment| segment.base_offset());
        Ok(segments.iter().all(|segment| !segment.is_retired()).then_some(Offsets {
            log_start: Some(log_start).filter(|start| *start > first).or(stated.get()),
            high_watermark: offsets.high_watermark.min(tail.end_offset),
            // The copy of the active segment is not synced, whatever its original is.
            synced: synced.min(active.base_offset()),
        }))
    }

    fn link_or_copy(&self, segment: &Arc<Segment>, branched: &mut Branched) -> Result<()> {
        let bytes = u64::from(segment.tail().bytes);
        let to = names::path(self.to, segment.base_offset(), names::LOG);
        match self.disk.link(segment.path(), &to) {
            Ok(()) => {
                branched.linked_bytes += bytes;
                Ok(())
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                Err(Error::io("link", segment.path(), e))
            }
            // Other file systems, and those without links, or with too many of this file.
            Err(_) => self.copy_bytes(segment, bytes, branched),
        }
    }

    fn copy_bytes(
        &self,
        segment: &Arc<Segment>,
        length: u64,
        branched: &mut Branched,
    ) -> Result<()> {
        let path = names::path(self.to, segment.base_offset(), names::LOG);
        let from = segment.file(&self.shared.open_files)?;
        let to = self.disk.open(&path, OpenMode::CreateNew);
        let to = to.map_err(|e| Error::io("create", &path, e))?;
        to.copy_from(from.as_ref(), length).map_err(|e| Error::io("copy", &path, e))?;
        branched.copied_bytes += length;
        Ok(())
    }

    /// Indexes, snapshots, metadata: whatever of them is newer than the log is cut at the next open.
    fn small_files(&self, snapshots_from: i64, branched: &mut Branched) -> Result<()> {
        let dir = &self.shared.dir;
        let entries = self.disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
        let is_small = |name: &str| {
            name == checkpoint::PARTITION_METADATA
                || [names::INDEX, names::TIME_INDEX, names::TXN_INDEX, names::LOST]
                    .iter()
                    .any(|suffix| names::base_offset(name, suffix).is_some())
                || names::base_offset(name, names::SNAPSHOT).is_some_and(|at| at >= snapshots_from)
        };
        let small = entries.iter().filter(|e| e.kind == EntryKind::File && is_small(&e.name));
        for entry in small {
            let (from, to) = (dir.join(&entry.name), self.to.join(&entry.name));
            let source = match self.disk.open(&from, OpenMode::Read) {
                // A newer one has taken its place, and the log says the same.
                Err(e) if e.kind() == io::ErrorKind::NotFound && is_snapshot(&entry.name) => {
                    continue;
                }
                source => source.map_err(|e| Error::io("open", &from, e))?,
            };
            let target = self.disk.open(&to, OpenMode::CreateNew);
            let target = target.map_err(|e| Error::io("create", &to, e))?;
            let length = source.len().map_err(|e| Error::io("read", &from, e))?;
            target.copy_from(source.as_ref(), length).map_err(|e| Error::io("copy", &to, e))?;
            branched.copied_bytes += length;
        }
        Ok(())
    }
}

fn is_snapshot(name: &str) -> bool {
    names::base_offset(name, names::SNAPSHOT).is_some()
}
