//! The checkpoint files, and the files of deleted segments until they are unlinked. Nothing here is waited for by an append
//! or a fetch.

#![forbid(unsafe_code)]

use crate::checkpoint::{self, Entries};
use crate::dir_fence::DirFence;
use crate::error::Result;
use crate::io::{Clock, Disk};
use crate::log::RetiredSegment;
use crate::membership::FIRST_SEGMENTS;
use crate::memory::{self, EngineMemory};
use crate::registry::Registry;
use crate::schedule::{Job, Schedule};
use crate::sync::{Mutex, MutexGuard};
use crate::topic::TopicPartition;
use crate::unlink::unlink;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

/// Keeps the checkpoint files, and removes deleted ones.
pub(crate) struct Checkpointer {
    dir: PathBuf,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    schedule: Arc<Schedule>,
    dir_fence: Arc<DirFence>,
    file_delete_delay: Duration,
    /// Set if the logs are replicas, whose first segments are noted too.
    replicas: OnceLock<Weak<Registry>>,
    /// Deleted segments, with the time when their files may go.
    retired: Mutex<Vec<(Duration, RetiredSegment)>>,
    /// Partitions that were deleted, and may have lines in the checkpoint files.
    deleted: Mutex<BTreeSet<TopicPartition>>,
    writing: Mutex<()>,
}

impl Checkpointer {
    pub(crate) fn new(
        dir: PathBuf,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        schedule: Arc<Schedule>,
        dir_fence: Arc<DirFence>,
        file_delete_delay: Duration,
    ) -> Checkpointer {
        let (retired, deleted, writing) = (Mutex::default(), Mutex::default(), Mutex::default());
        Checkpointer {
            dir,
            disk,
            clock,
            schedule,
            dir_fence,
            file_delete_delay,
            replicas: OnceLock::new(),
            retired,
            deleted,
            writing,
        }
    }

    fn deleted(&self) -> MutexGuard<'_, BTreeSet<TopicPartition>> {
        self.deleted.lock()
    }

    /// These are not in the registry any more, and the checkpoint files may still tell of them.
    pub(crate) fn on_deleted(&self, names: impl IntoIterator<Item = TopicPartition>) {
        self.deleted().extend(names);
    }

    /// Takes a deleted partition out of the checkpoint files, if it may be in them. After a crash a new one of the same name
    /// would otherwise begin where the old one did, and lose the records below.
    pub(crate) fn forget_deleted(&self, name: &TopicPartition, registry: &Registry) -> Result<()> {
        let may_be_told_of = self.deleted().contains(name);
        if may_be_told_of { self.write_checkpoints(registry) } else { Ok(()) }
    }

    fn retired(&self) -> MutexGuard<'_, Vec<(Duration, RetiredSegment)>> {
        self.retired.lock()
    }

    /// Bytes of memory of the segments that wait for their files to be removed.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let all = self.retired();
        let mut memory = EngineMemory::default();
        for (_, retired) in all.iter() {
            retired.segment.count_memory(&mut memory);
            memory.other += retired.files.iter().map(|file| memory::path(file)).sum::<u64>();
        }
        memory.total() + memory::array::<(Duration, RetiredSegment)>(all.capacity())
    }

    /// Takes over deleted segments.
    pub(crate) fn retire(&self, segments: Vec<RetiredSegment>) {
        let now = self.clock.monotonic();
        for segment in segments {
            let delay = self.file_delete_delay;
            let due = now + if segment.is_urgent { delay.min(GRACE) } else { delay };
            self.retired().push((due, segment));
            self.schedule.add(Job::Unlink, due);
        }
    }

    /// Unlinks what no lease holds before its time comes: space is short.
    pub(crate) fn unlink_early(&self) {
        let early = self.file_delete_delay.saturating_sub(GRACE);
        self.unlink_due(self.clock.monotonic().saturating_add(early));
    }

    /// Unlinks what no lease holds, without the delay: whoever asked for the deletion waits for the space. Shards
    /// hand over within that time what they have just deleted.
    pub(crate) fn unlink_soon(&self) {
        if self.schedule.rest(GRACE) {
            self.unlink_due(self.clock.monotonic().saturating_add(self.file_delete_delay));
        }
    }

    /// True if deleted files wait for their time.
    pub(crate) fn has_retired(&self) -> bool {
        !self.retired().is_empty()
    }

    /// The logs of this registry are replicas.
    pub(crate) fn note_first_segments(&self, registry: &Arc<Registry>) {
        let _ = self.replicas.set(Arc::downgrade(registry));
    }

    /// Until the checkpoint has a replica's new first segment, only the deleted files tell that the old one was not lost.
    fn before_unlink(&self) {
        if let Some(registry) = self.replicas.get().and_then(Weak::upgrade)
            && let Err(error) = self.write_checkpoints(&registry)
        {
            tracing::debug!(%error, "segments are removed before the checkpoint tells of it");
        }
    }

    /// Unlinks all that was deleted: the directory is being closed. Leases keep their descriptors.
    pub(crate) fn unlink_all(&self) {
        let retired = std::mem::take(&mut *self.retired());
        if !retired.is_empty() {
            self.before_unlink();
        }
        for file in retired.into_iter().flat_map(|(_, retired)| retired.files) {
            warn_if_not_removed(&file, self.disk.remove_file(&file));
        }
    }

    /// Unlinks what is due now. Gives when to look again, if anything is left.
    pub(crate) fn unlink_now(&self) -> Option<Duration> {
        self.unlink_due(self.clock.monotonic());
        self.has_retired().then_some(UNLINK_INTERVAL)
    }

    /// Unlinks files whose time has come and that no lease holds.
    fn unlink_due(&self, now: Duration) {
        let due: Vec<_> = self
            .retired()
            .extract_if(.., |(due, retired)| *due <= now && !retired.is_leased())
            .collect();
        if !due.is_empty() {
            self.before_unlink();
        }
        for (_, retired) in due {
            for file in retired.files {
                // A host that runs the schedule itself has no thread that could rest.
                let rest = |time| !self.schedule.has_thread() || self.schedule.rest(time);
                let unlinked = unlink(self.disk.as_ref(), self.clock.as_ref(), &file, rest);
                warn_if_not_removed(&file, unlinked);
            }
        }
    }

    /// Bytes of the largest checkpoint file: to replace one takes as much again for a moment.
    pub(crate) fn checkpoint_bytes(&self) -> u64 {
        let stat = self.disk.stat(&self.dir.join(checkpoint::RECOVERY_POINTS));
        stat.map_or(0, |stat| stat.len)
    }

    /// Replaces the checkpoint files of the data directory.
    pub(crate) fn write_checkpoints(&self, registry: &Registry) -> Result<()> {
        // One at a time: an older state must not come last.
        let _writing = self.writing.lock();
        // Another program's recovery points must not be replaced by ours.
        self.dir_fence.verify()?;
        // Before the look at the registry: what is deleted from here on may still get its lines.
        let deleted = self.deleted().clone();
        self.write_files(registry)?;
        // Not sooner: who makes one of them anew must find the files written.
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

/// How often deleted files are looked at while there are some.
const UNLINK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a deleted file stays at least: a reader that found its segment just before may not have
/// its lease yet.
const GRACE: Duration = Duration::from_millis(500);

/// Tells of a deleted file that could not be removed. The next open removes every `.deleted` file.
fn warn_if_not_removed(file: &Path, removed: std::io::Result<()>) {
    if let Err(error) = removed
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(file = %file.display(), %error, "a deleted file stays for now");
    }
}
