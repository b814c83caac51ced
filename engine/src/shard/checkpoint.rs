//! Background syncs of segments (checkpoints). They free the journal's files for reuse, bound what a restart has to read, and keep dirty
//! pages from piling up.
//!
//! A partition is due for a sync in four cases: the journal is half full and has entries of it; the shards have reached half of their limit
//! of unsynced bytes; they have reached half of their limit of open files, which only a sync lets them close; or the checkpoint interval is
//! over. It is not synced sooner, because a sync takes disk time from journal frames, for which callers wait. For the same reason few syncs
//! run at once, and dirty pages are written back before in small pieces (`Shard::start_writeback`).
//!
//! A writeback covers 256 KiB, or twice the last write. Pieces of 512 KiB have the same throughput and a longer p99 (1.6 ms instead of 1.0), pieces
//! of 128 KiB have 5 % less throughput, pieces of 32 KiB cost 40 % more CPU, and a checkpoint that finds more to write delays frames
//! for longer than either.

#![forbid(unsafe_code)]

use super::commit::OwnedLog;
use super::kv::STATE_OWNER;
use super::tick::Shard;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// The unsynced bytes and open files of all shards of an engine. Only syncs reduce them, and the limits hold for the sums.
#[derive(Default)]
pub(crate) struct Outstanding {
    /// Bytes in segments that no sync has covered.
    pub(crate) unsynced_bytes: AtomicU64,
    /// Files open for writing, or because they are not synced.
    pub(crate) files: AtomicUsize,
}

/// The limits of [`Outstanding`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutstandingMax {
    pub(crate) unsynced_bytes: u64,
    pub(crate) files: usize,
    /// Shards that share it.
    pub(crate) shards: usize,
}

/// What one partition contributes to [`Outstanding`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Share {
    unsynced_bytes: u64,
    files: usize,
}

/// A shard's checkpoint state: its limits, and when the next checkpoint is due.
pub(super) struct Checkpoints {
    max: OutstandingMax,
    outstanding: Arc<Outstanding>,
    interval: Duration,
    next_at: Duration,
    /// Something was written since the last check, or time has passed.
    is_check_due: bool,
}

impl Checkpoints {
    pub(super) fn new(
        max: OutstandingMax,
        outstanding: Arc<Outstanding>,
        interval: Duration,
        now: Duration,
    ) -> Checkpoints {
        Checkpoints { max, outstanding, interval, next_at: now + interval, is_check_due: false }
    }

    /// Counts what a partition's log has now, in the place of what was counted before.
    pub(super) fn count(&self, owned: &mut OwnedLog) {
        let (unsynced_bytes, files) = (owned.log.unsynced_bytes(), owned.log.files());
        self.replace(&mut owned.share, Share { unsynced_bytes, files });
    }

    /// A partition goes, with its share.
    pub(super) fn discount(&self, owned: &mut OwnedLog) {
        self.replace(&mut owned.share, Share::default());
    }

    fn replace(&self, share: &mut Share, now: Share) {
        let before = std::mem::replace(share, now);
        if before == now {
            return;
        }
        // Adding first keeps the sums from passing below zero in between.
        let bytes = &self.outstanding.unsynced_bytes;
        bytes.fetch_add(now.unsynced_bytes, Ordering::Relaxed);
        bytes.fetch_sub(before.unsynced_bytes, Ordering::Relaxed);
        self.outstanding.files.fetch_add(now.files, Ordering::Relaxed);
        self.outstanding.files.fetch_sub(before.files, Ordering::Relaxed);
    }

    fn unsynced_bytes(&self) -> u64 {
        self.outstanding.unsynced_bytes.load(Ordering::Relaxed)
    }

    /// True if it is time to close files: half of what may be open is.
    pub(super) fn is_short_of_files(&self) -> bool {
        self.outstanding.files.load(Ordering::Relaxed) > self.max.files / 2
    }

    /// Files that one partition may open in a turn of its shard: others take their part at the same time. Each segment that a
    /// partition begins leaves the one before open until it is synced, with its index files.
    pub(super) fn files_of_turn(&self) -> usize {
        let open = self.outstanding.files.load(Ordering::Relaxed);
        self.max.files.saturating_sub(open) / self.max.shards.max(1)
    }

    pub(super) fn check_interval(&mut self) {
        self.is_check_due = true;
    }

    /// True if half of what may be unsynced is: what is written now is going to be synced soon.
    pub(super) fn are_near(&self) -> bool {
        self.unsynced_bytes() > self.max.unsynced_bytes / 2
    }
}

impl Shard {
    /// True while more is unsynced than a restart may have to read, or than there are files for:
    /// appends wait for the disk. One of a turn never waits for files, if no sync is under way that
    /// will close some.
    pub(super) fn must_wait_for_syncs(&self) -> bool {
        let Checkpoints { max, outstanding, .. } = &self.checkpoints;
        let syncs = self.commit.syncs() > 0;
        let files = outstanding.files.load(Ordering::Relaxed) + self.staged.len();
        syncs && self.checkpoints.unsynced_bytes() > max.unsynced_bytes
            || files >= max.files && (syncs || self.writes > 0 || !self.staged.is_empty())
    }

    /// True if a checkpoint is due whatever the time is.
    pub(super) fn wants_checkpoint(&self) -> bool {
        self.commit.has_files_to_free()
            || self.checkpoints.are_near()
            || self.checkpoints.is_short_of_files()
    }

    /// Starts some of the syncs that are due. Returns true if it started one.
    pub(super) fn checkpoint(&mut self, busy: bool) -> bool {
        if !busy && !self.checkpoints.is_check_due {
            return false;
        }
        self.checkpoints.is_check_due = false;
        // Appends on the fast path need no tick of the shard, so they trigger no check.
        self.check_dir_fence();
        let (logs, state) = (&self.logs, &self.states.store);
        let synced = |slot: usize| {
            if slot == STATE_OWNER {
                return Some(state.synced().cast_signed());
            }
            let owned = logs.get(slot).and_then(Option::as_ref)?;
            Some(owned.log.shared.offsets.synced())
        };
        if let Err(error) = self.commit.free_files(synced, || Ok(())) {
            tracing::error!(%error, "cannot recycle the journal's files");
        }
        self.turn_off_pinned_journal();
        self.states.due |= self.commit.due().remove(&STATE_OWNER);
        let now = self.clock.monotonic();
        let over_half = self.checkpoints.are_near();
        let is_short = self.checkpoints.is_short_of_files() && self.commit.syncs() == 0;
        let idle = self.commit.due().is_empty();
        if now >= self.checkpoints.next_at || (idle && (over_half || is_short)) {
            self.checkpoints.next_at = now + self.checkpoints.interval;
            self.states.due |= self.states.store.wants_checkpoint();
            if self.direct.is_idle() {
                self.direct.shrink();
            }
            for (slot, owned) in self.logs.iter_mut().enumerate() {
                let Some(owned) = owned else { continue };
                owned.log.rest_end(now);
                self.checkpoints.count(owned);
                if owned.log.is_unsynced() {
                    self.commit.due().insert(slot);
                } else if is_short && owned.log.release_file() {
                    self.checkpoints.count(owned);
                }
            }
        }
        self.start_due_syncs()
    }

    /// A failed log is never synced, so the journal has to keep its entries for the next open. When the journal needs their file again, the
    /// other logs go on without it.
    fn turn_off_pinned_journal(&mut self) {
        let failed = self.commit.journal.blockers().find_map(|(slot, up_to)| {
            let log = &self.logs.get(slot)?.as_ref()?.log.shared;
            (log.has_failed.load(Ordering::Acquire) && log.offsets.synced() < up_to).then_some(log)
        });
        if let Some(log) = failed {
            let why =
                format!("it is full, and has to keep records of the failed partition {}", log.name);
            self.commit.journal.turn_off();
            self.on_journal_lost(&std::io::Error::other(why));
        }
    }

    fn start_due_syncs(&mut self) -> bool {
        let mut any = false;
        while let Some(slot) = self.commit.next_due() {
            let owned = self.logs.get(slot).and_then(Option::as_ref);
            let wanted = owned.is_some_and(|owned| {
                !owned.log.is_syncing()
                    && owned.log.is_unsynced()
                    && owned.log.check_usable().is_ok()
            });
            if wanted {
                self.start_sync(slot);
                any = true;
            } else if owned.is_none_or(|owned| !owned.log.is_unsynced()) {
                // Synced on somebody's demand, or gone: the journal may have a free file now.
                self.commit.note_progress();
            }
        }
        any
    }
}
