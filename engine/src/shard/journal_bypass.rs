//! Decides when the durable appends of a partition bypass the journal, and sync their segment instead.
//!
//! A record in the journal reaches the disk twice. That costs more than a sync when many bytes wait on one partition.

#![forbid(unsafe_code)]

use crate::journal::CATCH_UP_BYTES_MAX;

/// A partition returns to the journal after this many syncs for which fewer bytes have waited.
const SMALL_SYNCS_MAX: u8 = 4;

#[derive(Default)]
pub(super) struct JournalBypass {
    syncs_left: u8,
}

impl JournalBypass {
    pub(super) fn is_on(&self) -> bool {
        self.syncs_left > 0
    }

    /// Notes the sizes of the durable appends that come. The `waiters` before them are taken to be of the same size.
    pub(super) fn on_appends(&mut self, sizes: impl Iterator<Item = u64>, waiters: usize) {
        let (count, bytes) = sizes.fold((0, 0), |(count, sum), bytes| (count + 1, sum + bytes));
        if bytes / count.max(1) * (count + waiters as u64) > u64::from(CATCH_UP_BYTES_MAX) {
            self.syncs_left = SMALL_SYNCS_MAX;
        }
    }

    pub(super) fn on_synced(&mut self) {
        self.syncs_left = self.syncs_left.saturating_sub(1);
    }
}
