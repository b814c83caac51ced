//! Closes a log cleanly, so that Kafka can open it without recovery. Many logs can share one sync of the file system.
//!
//! ```text
//! alone       everything written ─▶ each file synced
//! together    each log: everything written, appends refused ─▶ the file system synced ─▶ each log: what that means
//! ```

#![forbid(unsafe_code)]

use super::Log;
use crate::checkpoint;
use crate::error::Result;
use std::io;

/// What one sync of the whole file system said, after [`Log::begin_close`]: an errno if it failed.
pub(crate) type SharedSync = std::result::Result<(), i32>;

/// How far a close is that shares its sync.
#[derive(Clone, Copy, Default)]
pub(super) struct Closing {
    /// Appends are refused from then on.
    begun: bool,
    /// The leader epoch checkpoint is written to its temporary file, which is still to be renamed.
    epochs_staged: bool,
}

impl Log {
    /// Writes all that a clean close leaves, and syncs nothing. The log takes no appends after.
    pub(crate) fn begin_close(&mut self) -> Result<()> {
        self.cancel_copy_in();
        self.settle_swap()?;
        if self.failed.is_some() || self.left_alone.is_some() {
            return Ok(());
        }
        self.leave_end()?;
        self.seal_active_index()?;
        self.snapshot_at_close()?;
        if self.epochs_in_doubt || self.epochs_behind {
            let (disk, dir) = (self.disk.as_ref(), &self.shared.dir);
            checkpoint::stage_epochs(disk, dir, self.epochs.entries())?;
            self.closing.epochs_staged = true;
        }
        self.closing.begun = true;
        self.failed = Some("close");
        Ok(())
    }

    /// Writes the index files of the active segment and syncs everything, so that the directory can
    /// be opened by Kafka without recovery. The log takes no appends after. What a shared sync has made durable is not synced
    /// again; the caller then makes names durable that changed since.
    pub(crate) fn close(&mut self, shared: Option<SharedSync>) -> Result<()> {
        self.shared.leave_leases();
        self.cancel_copy_in();
        self.settle_swap()?;
        let Closing { begun, epochs_staged } = std::mem::take(&mut self.closing);
        if begun {
            self.failed = None;
        }
        if self.failed.is_none() && self.left_alone.is_none() {
            if let Some(synced) = shared.filter(|_| begun) {
                self.take_shared_sync(synced)?;
                if synced.is_ok() && epochs_staged {
                    checkpoint::take_epochs(self.disk.as_ref(), &self.shared.dir)?;
                    (self.epochs_in_doubt, self.epochs_behind) = (false, false);
                }
            }
            self.leave_end()?;
            self.seal_active_index()?;
            self.snapshot_at_close()?;
            if self.epochs_in_doubt {
                self.store_epochs()?;
            } else if self.epochs_behind
                && let Err(error) = self.store_epochs()
            {
                tracing::debug!(%error, "leader epochs are stored as they were, as after a crash");
            }
            self.sync_now()?;
            self.remove_intent()?;
        }
        let failed = if self.left_alone.is_some() { Ok(()) } else { self.check_usable() };
        self.failed = Some("close");
        self.active.mapped.forget();
        self.active.direct.close();
        self.active.file = None;
        for segment in self.shared.segments.load().iter() {
            segment.close_file();
        }
        failed
    }

    /// Counts everything written so far as synced, or as lost by a failed sync.
    pub(super) fn take_shared_sync(&mut self, synced: SharedSync) -> Result<()> {
        for _ in self.begin_sync()? {
            self.on_synced(synced.map_err(io::Error::from_raw_os_error));
        }
        self.check_usable()
    }
}
