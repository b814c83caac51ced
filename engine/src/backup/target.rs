//! The directory that a backup or a branch makes.
//!
//! Its first name is the mark that it is incomplete, and that name is the last to go. So a copy that was interrupted at any
//! point is empty, or is refused by whoever opens it.

#![forbid(unsafe_code)]

use super::log::{Copier, LogCopy};
use super::{BranchSync, Branched, Kind};
use crate::checkpoint::{self, PartitionOffsets};
use crate::config::{Config, EngineOptions, HighWatermark};
use crate::engine::{Engine, LOCK_FILE, Threads};
use crate::error::{Error, Result};
use crate::folders::BACKUP_INCOMPLETE;
use crate::hosts;
use crate::io::{Disk, EntryKind, HEALTH_PROBE_PREFIX, OpenMode};
use crate::journal;
use crate::kv::{STATE_FILE, image};
use crate::membership::{FIRST_SEGMENTS, Membership};
use crate::planted::{Bug, planted};
use crate::segment::names;
use crate::session::{self, SESSION_FILE, Session};
use crate::settings::SETTINGS_FILE;
use crate::snapshot::{DirSnapshot, SNAPSHOT_FILE};
use crate::space::RESERVE_FILE;
use crate::topic::{CLUSTER_METADATA_TOPIC, TopicPartition};
use crate::topic_changes::TOPICS_FILE;
use crate::view::{Source, is_passing};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Files of the data directory that say how it is used just now, or that the copy gets from the snapshot.
const NOT_COPIED: [&str; 16] = [
    LOCK_FILE,
    checkpoint::CLEAN_SHUTDOWN,
    checkpoint::RECOVERY_POINTS,
    checkpoint::HIGH_WATERMARKS,
    checkpoint::LOG_STARTS,
    checkpoint::CLEANER_OFFSETS,
    checkpoint::BROKER_EPOCH,
    FIRST_SEGMENTS,
    hosts::SYNCED,
    SESSION_FILE,
    SETTINGS_FILE,
    SNAPSHOT_FILE,
    STATE_FILE,
    RESERVE_FILE,
    TOPICS_FILE,
    "loglane-locks",
];

/// From so many partitions on, one sync of the file system is quicker than one of each file.
const SYNC_TOGETHER_MIN: usize = 8;

/// A copy that is being made.
pub(super) struct Target<'a> {
    source: &'a Source,
    disk: Arc<dyn Disk>,
    to: &'a Path,
    kind: Kind,
    logs: BTreeMap<TopicPartition, LogCopy>,
    /// Files that the engine does not write, as the last round found them.
    other_files: Vec<PathBuf>,
    /// Bytes of the segments in `logs`, and the most that these ever were.
    bytes: u64,
    bytes_told: u64,
}

impl<'a> Target<'a> {
    /// Marks the folder, which is empty. Of two that begin in one folder, one fails.
    pub(super) fn begin(
        source: &'a Source,
        disk: Arc<dyn Disk>,
        to: &'a Path,
        kind: Kind,
    ) -> Result<Target<'a>> {
        let mark = to.join(BACKUP_INCOMPLETE);
        disk.create_dir(&mark).map_err(|e| Error::io("create", &mark, e))?;
        let (logs, other_files) = (BTreeMap::new(), Vec::new());
        let target = Target { source, disk, to, kind, logs, other_files, bytes: 0, bytes_told: 0 };
        if !planted(Bug::BackupMarkUnsynced)
            && let Err(error) = target.sync_dir(to)
        {
            let _ = target.disk.remove_dir(&mark);
            return Err(error);
        }
        Ok(target)
    }

    pub(super) fn log(&self, name: &TopicPartition) -> Option<&LogCopy> {
        self.logs.get(name)
    }

    /// Brings the copy to the bounds of a snapshot, as far as the original still has these records.
    pub(super) fn copy_round(
        &mut self,
        snapshot: &DirSnapshot,
        progress: &mut dyn FnMut(u64),
    ) -> Result<()> {
        if self.kind == Kind::Backup {
            self.copy_other_files()?;
        }
        let gone = self.logs.keys().filter(|name| !snapshot.logs.contains_key(name));
        for name in gone.cloned().collect::<Vec<_>>() {
            self.discard(&name)?;
        }
        let mut due: Vec<_> = snapshot.logs.iter().collect();
        due.retain(|(name, bounds)| match (self.logs.get(name), bounds) {
            (Some(copy), Some(bounds)) => !copy.covers(bounds),
            (copy, _) => copy.is_none(),
        });
        // Of partitions that an earlier round has not copied, a deletion would take the most.
        due.sort_by_key(|(name, _)| (self.logs.contains_key(name), rank(name)));
        for (name, bounds) in due {
            let (to, before) = (self.folder(name), self.take(name));
            let (source, disk) = (self.source, self.disk.as_ref());
            if let Some(copy) =
                (Copier { source, name, bounds: *bounds, disk, to: &to }).run(before)?
            {
                let (linked, copied) = copy.bytes();
                self.bytes += linked + copied;
                self.logs.insert(name.clone(), copy);
            }
            progress(self.bytes.saturating_sub(self.bytes_told));
            self.bytes_told = self.bytes_told.max(self.bytes);
        }
        Ok(())
    }

    /// Removes a partition from the copy.
    pub(super) fn discard(&mut self, name: &TopicPartition) -> Result<()> {
        self.take(name);
        remove_folder(self.disk.as_ref(), &self.folder(name))
    }

    pub(super) fn discard_all(&mut self) -> Result<()> {
        let names: Vec<_> = self.logs.keys().cloned().collect();
        names.iter().try_for_each(|name| self.discard(name))
    }

    fn take(&mut self, name: &TopicPartition) -> Option<LogCopy> {
        let copy = self.logs.remove(name)?;
        let (linked, copied) = copy.bytes();
        self.bytes -= linked + copied;
        Some(copy)
    }

    fn folder(&self, name: &TopicPartition) -> PathBuf {
        self.to.join(name.to_string())
    }

    /// Copies the files of the host, pins, and the metadata log of a Kafka that had the directory.
    fn copy_other_files(&mut self) -> Result<()> {
        let (from_disk, disk) = (self.source.disk.as_ref(), self.disk.as_ref());
        for path in self.other_files.drain(..) {
            disk.remove_file(&path).map_err(|e| Error::io("remove", path, e))?;
        }
        let metadata = format!("{CLUSTER_METADATA_TOPIC}-0");
        let folders = [
            (self.source.dir.clone(), self.to.to_owned()),
            (self.source.dir.join(&metadata), self.to.join(&metadata)),
        ];
        for (from, to) in folders {
            let entries = match from_disk.list(&from) {
                Err(e) if e.kind() == ErrorKind::NotFound && to != self.to => continue,
                listed => listed.map_err(|e| Error::io("list", &from, e))?,
            };
            if disk.stat(&to).is_err() {
                disk.create_dir(&to).map_err(|e| Error::io("create", &to, e))?;
            }
            for entry in entries.iter().filter(|e| e.kind == EntryKind::File && is_copied(&e.name))
            {
                let path = to.join(&entry.name);
                match copy_file(from_disk, &from.join(&entry.name), disk, &path) {
                    Err(Error::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                    copied => self.other_files.push(copied.map(|()| path)?),
                }
            }
        }
        Ok(())
    }

    /// Writes what the snapshot says beside the records, and makes the copy as durable as its kind asks for.
    pub(super) fn finish(&mut self, snapshot: &DirSnapshot) -> Result<()> {
        let is_durable = self.kind != Kind::Branch(BranchSync::Later);
        let disk = Arc::clone(&self.disk);
        let checkpoints = self.finish_logs(snapshot, is_durable)?;
        let state = match self.kind {
            Kind::Backup => snapshot.state.clone(),
            Kind::Branch(_) => image::without_groups(&snapshot.state),
        };
        if !state.is_empty() {
            write_file(disk.as_ref(), &self.to.join(STATE_FILE), &state)?;
        }
        self.sync_files(is_durable)?;
        for (name, offsets) in checkpoints {
            if name != checkpoint::CLEANER_OFFSETS || !offsets.is_empty() {
                checkpoint::write_offsets(disk.as_ref(), &self.to.join(name), &offsets)?;
            }
        }
        self.write_settings(snapshot)?;
        let session = Session { mount: disk.mount_id(self.to), ..Session::default() };
        session::write(disk.as_ref(), self.to, &session)?;
        if is_durable {
            self.recover_and_close(snapshot)?;
            // The engine that has closed it has stored its own default of retention.
            self.write_settings(snapshot)?;
        }
        Ok(())
    }

    fn write_settings(&self, snapshot: &DirSnapshot) -> Result<()> {
        if snapshot.settings.is_empty() {
            return Ok(());
        }
        checkpoint::replace(self.disk.as_ref(), &self.to.join(SETTINGS_FILE), &snapshot.settings)
    }

    /// Cuts each log to its start in the snapshot. Gives the checkpoint files.
    fn finish_logs(
        &mut self,
        snapshot: &DirSnapshot,
        is_durable: bool,
    ) -> Result<[(&'static str, PartitionOffsets); 4]> {
        let mut files = [
            checkpoint::RECOVERY_POINTS,
            checkpoint::HIGH_WATERMARKS,
            checkpoint::LOG_STARTS,
            checkpoint::CLEANER_OFFSETS,
        ]
        .map(|name| (name, PartitionOffsets::new()));
        for (name, copy) in &mut self.logs {
            let (bounds, end) = (snapshot.logs.get(name).copied().flatten(), copy.log_end);
            if let Some(bounds) = bounds.filter(|bounds| end < bounds.log_end) {
                let lost = format!("offsets {end} to {}", bounds.log_end);
                tracing::warn!(partition = %name, "the files of the log lack {lost}, and so does the backup");
            }
            copy.finish(self.disk.as_ref(), &self.to.join(name.to_string()), bounds)?;
            let (first, last) = copy.bases();
            let offsets = [
                Some(if is_durable { end } else { copy.synced.min(last) }),
                Some(copy.high_watermark.min(end)),
                Some(copy.log_start).filter(|start| *start > first).or(copy.remote_start),
                copy.cleaned.map(|cleaned| cleaned.min(last)),
            ];
            for ((_, file), offset) in files.iter_mut().zip(offsets) {
                file.extend(offset.map(|offset| (name.clone(), offset)));
            }
        }
        Ok(files)
    }

    /// Syncs all files; or, unless `is_durable`, those that an open does not sync and cannot rebuild.
    fn sync_files(&self, is_durable: bool) -> Result<()> {
        let disk = self.disk.as_ref();
        if is_durable && self.logs.len() >= SYNC_TOGETHER_MIN {
            let synced = disk.sync_file_system(&[self.to]);
            if synced.map_err(|e| Error::io("sync the file system of", self.to, e))? {
                return Ok(());
            }
        }
        let mut folders = vec![(self.to.to_owned(), None)];
        while let Some((folder, unsynced_from)) = folders.pop() {
            for entry in disk.list(&folder).map_err(|e| Error::io("list", &folder, e))? {
                let path = folder.join(&entry.name);
                if entry.kind == EntryKind::Dir {
                    let log = entry.name.parse().ok().and_then(|name| self.logs.get(&name));
                    let log = log.filter(|_| !is_durable);
                    folders.push((path, log.map(|log| log.synced.min(log.bases().1))));
                } else if !unsynced_from.is_some_and(|from| is_synced_later(&entry.name, from)) {
                    let synced = disk.open(&path, OpenMode::Read).and_then(|file| file.sync_data());
                    synced.map_err(|e| Error::io("sync", &path, e))?;
                }
            }
            self.sync_dir(&folder)?;
        }
        Ok(())
    }

    /// Opens the copy as after a kill, and closes it: its indexes and producer snapshots are complete then.
    fn recover_and_close(&self, snapshot: &DirSnapshot) -> Result<()> {
        let mut config = Config::new(self.to);
        (config.shards, config.reserve_bytes, config.retention_check_interval_ms) = (1, 0, 0);
        config.clock = Arc::clone(&self.source.clock);
        // Whatever the host of the original does, the copy commits no more than that had.
        config.partition.high_watermark = HighWatermark::SetByHost;
        let mark = Membership::read(self.disk.as_ref(), self.to)?;
        let options = EngineOptions::from(config).cluster_member(mark.is_some_and(|m| !m.has_left));
        let engine =
            Engine::open_incomplete(options, Arc::clone(&self.disk), None, Threads::Caller)?;
        for (name, copy) in &self.logs {
            let is_recovered = copy.was_crashed || copy.is_being_truncated;
            if is_recovered && matches!(snapshot.logs.get(name), Some(None)) {
                let partition = engine.partition(name.topic(), name.partition())?;
                engine.lower_groups(&partition, copy.is_being_truncated)?;
            }
        }
        // The broker goes on after the backup, so a broker that starts on it has lost records.
        engine.set_broker_epoch(-1);
        engine.close()
    }

    /// Takes the mark away: from here on the copy opens.
    pub(super) fn commit(&self) -> Result<Branched> {
        let mark = self.to.join(BACKUP_INCOMPLETE);
        self.disk.remove_dir(&mark).map_err(|e| Error::io("remove", &mark, e))?;
        self.sync_dir(self.to)?;
        let mut made = Branched { partitions: self.logs.len(), ..Branched::default() };
        for (linked, copied) in self.logs.values().map(LogCopy::bytes) {
            made.linked_bytes += linked;
            made.copied_bytes += copied;
        }
        Ok(made)
    }

    /// Removes all that was made. The folder itself stays: it may be a link, or a mount.
    pub(super) fn abandon(&self) -> Result<()> {
        let (disk, mark) = (self.disk.as_ref(), self.to.join(BACKUP_INCOMPLETE));
        if disk.stat(&mark).is_err() {
            // Its removal could not be synced, and may or may not be on disk.
            match disk.create_dir(&mark) {
                Err(e) if e.kind() == ErrorKind::AlreadyExists => {}
                made => made.map_err(|e| Error::io("create", &mark, e))?,
            }
            self.sync_dir(self.to)?;
        }
        let entries = disk.list(self.to).map_err(|e| Error::io("list", self.to, e))?;
        for entry in entries.iter().filter(|entry| entry.name != BACKUP_INCOMPLETE) {
            let path = self.to.join(&entry.name);
            match entry.kind {
                EntryKind::Dir => remove_folder(disk, &path)?,
                _ => disk.remove_file(&path).map_err(|e| Error::io("remove", path, e))?,
            }
        }
        self.sync_dir(self.to)?;
        remove_folder(disk, &mark)
    }

    fn sync_dir(&self, dir: &Path) -> Result<()> {
        self.disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
    }
}

/// True for a file of the data directory that a backup takes as it is.
fn is_copied(name: &str) -> bool {
    !NOT_COPIED.contains(&name)
        && !journal::is_journal_name(name)
        && !name.starts_with(HEALTH_PROBE_PREFIX)
        && !name.ends_with(".tmp")
}

/// True for an index, and for a segment from the recovery point on.
fn is_synced_later(name: &str, recovery_point: i64) -> bool {
    name.ends_with(names::INDEX)
        || name.ends_with(names::TIME_INDEX)
        || names::base_offset(name, names::LOG).is_some_and(|base| base >= recovery_point)
}

/// The order for a writer that gives no snapshots: transactions first, since they say what has to happen to the other
/// partitions; then the offsets of groups, so that none is beyond the records.
fn rank(name: &TopicPartition) -> u8 {
    match name.topic() {
        "__transaction_state" => 0,
        "__consumer_offsets" => 1,
        _ => 2,
    }
}

/// Makes a file, and does not sync it.
pub(super) fn write_file(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<()> {
    let file = disk.open(path, OpenMode::CreateNew).map_err(|e| Error::io("create", path, e))?;
    file.write_all_at(bytes, 0).map_err(|e| Error::io("write", path, e))
}

/// Copies a file, and does not sync it. One that becomes shorter meanwhile leaves nothing.
pub(super) fn copy_file(
    from_disk: &dyn Disk,
    from: &Path,
    disk: &dyn Disk,
    to: &Path,
) -> Result<()> {
    let original = from_disk.open(from, OpenMode::Read).map_err(|e| Error::io("open", from, e))?;
    let length = original.len().map_err(|e| Error::io("stat", from, e))?;
    let copy = disk.open(to, OpenMode::CreateNew).map_err(|e| Error::io("create", to, e))?;
    let copied = copy.copy_from(original.as_ref(), length).map_err(|e| Error::io("copy to", to, e));
    if copied.as_ref().is_err_and(is_passing) {
        disk.remove_file(to).map_err(|e| Error::io("remove", to, e))?;
    }
    copied
}

/// Removes a folder of the copy with its files, if it is there.
pub(super) fn remove_folder(disk: &dyn Disk, folder: &Path) -> Result<()> {
    let entries = match disk.list(folder) {
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(|e| Error::io("list", folder, e))?,
    };
    let emptied = entries.iter().try_for_each(|entry| disk.remove_file(&folder.join(&entry.name)));
    emptied.and_then(|()| disk.remove_dir(folder)).map_err(|e| Error::io("remove", folder, e))
}
