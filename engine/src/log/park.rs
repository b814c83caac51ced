//! Parks an idle log. Its files are left as after a clean close, so that it reopens without a scan, and the state that no file has is
//! returned to the caller.

#![forbid(unsafe_code)]

use super::{Log, LogShared};
use crate::error::Result;
use crate::planted::{Bug, planted};
use crate::producers::{ProducerState, Transactions};

/// Most bytes that are kept of a log's producers while it is closed.
const KEPT_BYTES_MAX: usize = 1024;

/// The state of a parked log that is in no file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ParkedState {
    /// When its active segment became active, Unix ms.
    created_ms: i64,
    /// Its producers, if no record is left: then there is no snapshot of them.
    producers: Box<[ProducerState]>,
}

impl ParkedState {
    /// Bytes of memory beside itself.
    pub(crate) fn memory_bytes(&self) -> u64 {
        size_of_val(&*self.producers) as u64
    }
}

impl LogShared {
    /// True if nothing is known of it that would be lost, and no bytes of it are lent out.
    pub(crate) fn is_unheld(&self) -> bool {
        let segments = self.segments.load();
        self.leases() == 0
            && segments.iter().all(|segment| !segment.has_damage())
            && *self.transactions() == Transactions::default()
    }
}

impl Log {
    /// Writes what a clean close would. True if the disk has all of it and nothing is under way; else the
    /// next sync takes it along.
    pub(crate) fn come_to_rest(&mut self) -> Result<bool> {
        self.check_usable()?;
        let busy = self.copy_in.is_some() || self.swap.is_some() || self.wants_cut();
        if busy || self.shared.owes_deletion() || !self.retired.is_empty() || self.is_syncing() {
            return Ok(false);
        }
        if self.epochs_in_doubt {
            self.store_epochs()?;
        }
        self.leave_end()?;
        self.seal_active_index()?;
        self.snapshot_at_close()?;
        Ok(planted(Bug::ParkedUnsynced) || !self.is_unsynced() && !self.sync.has_files())
    }

    /// Returns the state to keep while the log is parked, or `None` if that is too large. With `forgets` it keeps only the last batch of
    /// each producer, where a restart would keep none.
    pub(crate) fn let_go(&mut self, forgets: bool) -> Result<Option<ParkedState>> {
        self.sweep_producers();
        let offsets = self.shared.offsets.snapshot();
        let is_too_much = |producers: &[ProducerState]| size_of_val(producers) > KEPT_BYTES_MAX;
        let mut producers = match offsets.log_end > offsets.log_start {
            true => Vec::new(),
            false => self.producers.history(),
        };
        if forgets && is_too_much(&producers) {
            producers = self.producer_states();
        }
        if is_too_much(&producers) {
            return Ok(None);
        }
        // Not before: a log that goes on would take its name for durable.
        self.remove_intent()?;
        let created_ms = self.active.created_ms;
        Ok(Some(ParkedState { created_ms, producers: producers.into() }))
    }

    /// Restores the state that was kept while the log was parked.
    pub(crate) fn take_up(&mut self, kept: &ParkedState) {
        self.active.created_ms = kept.created_ms;
        if !kept.producers.is_empty() {
            self.set_producer_states(&kept.producers);
        }
    }
}
