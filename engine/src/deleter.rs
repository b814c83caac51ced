//! Unlinks the files of deleted segments, after `file_delete_delay_ms` and once no lease holds them. No append or fetch waits for this.
//! Kafka does the same in `LocalLog.deleteSegmentFiles`. A file that its log wants to recycle waits for that as a spare (`log/recycle.rs`).

#![forbid(unsafe_code)]

use crate::checkpointer::Checkpointer;
use crate::io::{Clock, Disk};
use crate::log::{RetiredSegment, Spare};
use crate::memory::{self, EngineMemory};
use crate::schedule::{Job, Schedule};
use crate::sync::{Mutex, MutexGuard};
use crate::unlink::unlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Holds deleted segments until their files can be unlinked.
pub(crate) struct FileDeleter {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    schedule: Arc<Schedule>,
    checkpointer: Arc<Checkpointer>,
    file_delete_delay: Duration,
    /// Deleted segments, each with the time from which its files may be unlinked.
    retired: Mutex<Vec<(Duration, RetiredSegment)>>,
    spares: Mutex<Vec<Arc<Spare>>>,
    /// How many threads are unlinking files that they have taken off these lists.
    unlinking: AtomicUsize,
}

impl FileDeleter {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        schedule: Arc<Schedule>,
        checkpointer: Arc<Checkpointer>,
        file_delete_delay: Duration,
    ) -> FileDeleter {
        let (retired, spares, unlinking) = Default::default();
        FileDeleter {
            disk,
            clock,
            schedule,
            checkpointer,
            file_delete_delay,
            retired,
            spares,
            unlinking,
        }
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
        self.unlink_due(self.clock.monotonic().saturating_add(early), false);
    }

    /// Unlinks what no lease holds, without the delay: whoever asked for the deletion waits for the space. Shards
    /// hand over within that time what they have just deleted.
    pub(crate) fn unlink_soon(&self) {
        if self.schedule.rest(GRACE) {
            self.unlink_due(self.clock.monotonic().saturating_add(self.file_delete_delay), false);
        }
        // The background thread may have taken the files first.
        while self.is_unlinking() && self.schedule.has_thread() && self.schedule.rest(POLL_INTERVAL)
        {
        }
    }

    /// True if deleted files wait for their time, or are being unlinked.
    pub(crate) fn has_retired(&self) -> bool {
        !self.retired().is_empty() || !self.spares.lock().is_empty() || self.is_unlinking()
    }

    fn is_unlinking(&self) -> bool {
        self.unlinking.load(Ordering::SeqCst) > 0
    }

    /// Unlinks all that was deleted: the directory is being closed. Leases keep their descriptors.
    pub(crate) fn unlink_all(&self) {
        let retired = std::mem::take(&mut *self.retired());
        if !retired.is_empty() {
            self.checkpointer.before_unlink();
        }
        let spares = self.take_spares(Duration::MAX);
        for file in retired.into_iter().flat_map(|(_, retired)| retired.files).chain(spares) {
            warn_if_not_removed(&file, self.disk.remove_file(&file));
        }
    }

    /// The files of the spares that no log has taken by this time.
    fn take_spares(&self, now: Duration) -> Vec<PathBuf> {
        let mut spares = self.spares.lock();
        let over = spares.extract_if(.., |spare| spare.until <= now || spare.is_taken());
        over.filter(|spare| spare.take()).map(|spare| spare.path.clone()).collect()
    }

    /// Unlinks the files that are due. Returns the time until the next check, if any are left.
    pub(crate) fn unlink_now(&self) -> Option<Duration> {
        self.unlink_due(self.clock.monotonic(), true);
        self.has_retired().then_some(UNLINK_INTERVAL)
    }

    /// Unlinks files whose time has come and that no lease holds. Unless it `recycles`, their space is wanted, and that of all spares.
    fn unlink_due(&self, now: Duration, recycles: bool) {
        self.unlinking.fetch_add(1, Ordering::SeqCst);
        let due: Vec<_> = self
            .retired()
            .extract_if(.., |(due, retired)| *due <= now && !retired.is_leased())
            .collect();
        if !due.is_empty() {
            self.checkpointer.before_unlink();
        }
        let mut files = self.take_spares(if recycles { now } else { Duration::MAX });
        for (_, mut retired) in due {
            if recycles && let Some(spare) = retired.recycle(self.disk.as_ref(), now) {
                self.spares.lock().push(spare);
            }
            files.append(&mut retired.files);
        }
        for file in files {
            // A host that runs the schedule itself has no thread that could rest.
            let rest = |time| !self.schedule.has_thread() || self.schedule.rest(time);
            let unlinked = unlink(self.disk.as_ref(), self.clock.as_ref(), &file, rest);
            warn_if_not_removed(&file, unlinked);
        }
        self.unlinking.fetch_sub(1, Ordering::SeqCst);
    }
}

/// How often the deleted files are checked while there are any.
const UNLINK_INTERVAL: Duration = Duration::from_millis(500);

/// How often a caller that waits for space looks whether another thread has finished unlinking.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long a deleted file stays at least: a reader that found its segment just before may not have
/// its lease yet.
const GRACE: Duration = Duration::from_millis(500);

/// Logs a deleted file that could not be removed. The next open removes every `.deleted` file.
fn warn_if_not_removed(file: &Path, removed: std::io::Result<()>) {
    if let Err(error) = removed
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(file = %file.display(), %error, "cannot unlink a deleted file; the next open removes it");
    }
}
