//! Writes the offset checkpoints of a data directory: recovery points, high watermarks, log start offsets and cleaner offsets. No append or
//! fetch waits for this. Kafka does the same in `LogManager` and `ReplicaManager`.

#![forbid(unsafe_code)]

use crate::checkpoint::{self, Entries};
use crate::dir_fence::DirFence;
use crate::error::Result;
use crate::io::Disk;
use crate::membership::{FIRST_SEGMENTS, forget_first_segments};
use crate::registry::Registry;
use crate::sync::{Mutex, MutexGuard};
use crate::topic::TopicPartition;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};

/// Writes the checkpoint files of one data directory.
pub(crate) struct Checkpointer {
    dir: PathBuf,
    disk: Arc<dyn Disk>,
    dir_fence: Arc<DirFence>,
    /// Set if the logs are replicas, whose first segments are noted too.
    replicas: OnceLock<Weak<Registry>>,
    /// Partitions that were deleted, and may have lines in the checkpoint files.
    deleted: Mutex<BTreeSet<TopicPartition>>,
    writing: Mutex<()>,
}

impl Checkpointer {
    pub(crate) fn new(dir: PathBuf, disk: Arc<dyn Disk>, dir_fence: Arc<DirFence>) -> Checkpointer {
        let (replicas, deleted, writing) = (OnceLock::new(), Mutex::default(), Mutex::default());
        Checkpointer { dir, disk, dir_fence, replicas, deleted, writing }
    }

    fn deleted(&self) -> MutexGuard<'_, BTreeSet<TopicPartition>> {
        self.deleted.lock()
    }

    /// Notes partitions that were deleted, and may still have lines in the checkpoint files.
    pub(crate) fn on_deleted(&self, names: impl IntoIterator<Item = TopicPartition>) {
        self.deleted().extend(names);
    }

    /// Takes a deleted partition out of the checkpoint files, if it may be in them. After a crash a new one of the same name
    /// would otherwise begin where the old one did, and lose the records below.
    pub(crate) fn forget_deleted(&self, name: &TopicPartition, registry: &Registry) -> Result<()> {
        let may_be_told_of = self.deleted().contains(name);
        if may_be_told_of { self.write_checkpoints(registry) } else { Ok(()) }
    }

    /// The logs of this registry are replicas.
    pub(crate) fn note_first_segments(&self, registry: &Arc<Registry>) {
        let _ = self.replicas.set(Arc::downgrade(registry));
    }

    /// Until the checkpoint has a replica's new first segment, only the deleted files tell that the old one was not lost.
    pub(crate) fn before_unlink(&self) {
        if let Some(registry) = self.replicas.get().and_then(Weak::upgrade)
            && let Err(error) = self.write_checkpoints(&registry)
        {
            tracing::debug!(%error, "cannot write the checkpoint files before unlinking segments");
            // Removing the list needs no space. If that fails too, a crash before the next checkpoint has the replica copied again.
            let _writing = self.writing.lock();
            let _ = self
                .dir_fence
                .verify()
                .and_then(|()| forget_first_segments(self.disk.as_ref(), &self.dir));
        }
    }

    /// Bytes of the largest checkpoint file: to replace one takes as much again for a moment.
    pub(crate) fn checkpoint_bytes(&self) -> u64 {
        let stat = self.disk.stat(&self.dir.join(checkpoint::RECOVERY_POINTS));
        stat.map_or(0, |stat| stat.len)
    }

    /// Replaces the checkpoint files of the data directory.
    pub(crate) fn write_checkpoints(&self, registry: &Registry) -> Result<()> {
        // The writes are serialized, so that an older state cannot overwrite a newer one.
        let _writing = self.writing.lock();
        // Another program's recovery points must not be replaced by ours.
        self.dir_fence.verify()?;
        // The set is copied before the registry is read, since a partition that is deleted from here on may still get its lines.
        let deleted = self.deleted().clone();
        self.write_files(registry)?;
        // The names are removed only now, because a caller that creates one of these partitions again must find the files written.
        self.deleted().retain(|name| !deleted.contains(name));
        Ok(())
    }

    fn write_files(&self, registry: &Registry) -> Result<()> {
        let mut files = [
            checkpoint::RECOVERY_POINTS,
            checkpoint::HIGH_WATERMARKS,
            checkpoint::LOG_STARTS,
            checkpoint::CLEANER_OFFSETS,
            FIRST_SEGMENTS,
        ]
        .map(|name| (name, Entries::default()));
        registry.for_each(|entry| {
            let now = entry.checkpoints();
            let offsets = [
                Some(now.recovery_point),
                Some(now.high_watermark),
                now.log_start,
                now.cleaned,
                now.first_segment.filter(|_| self.replicas.get().is_some()),
            ];
            for ((_, entries), offset) in files.iter_mut().zip(offsets) {
                if let Some(offset) = offset {
                    entries.push_offset(&entry.name, offset);
                }
            }
        });
        for (name, entries) in files {
            let path = self.dir.join(name);
            // Most directories compact nothing, and have no replicas.
            if [checkpoint::CLEANER_OFFSETS, FIRST_SEGMENTS].contains(&name)
                && entries.is_empty()
                && self.disk.stat(&path).is_err()
            {
                continue;
            }
            entries.write_if_changed(self.disk.as_ref(), &path)?;
        }
        Ok(())
    }
}
