//! Empties a log and starts it at a new offset, as a replica does that gets a snapshot instead of records. In Kafka this is
//! `UnifiedLog.truncateFullyAndStartAt`.
//!
//! A truncation of everything ([`super::truncate`] has the steps): all segments go, and an empty one
//! begins at the offset. A crash leaves the log as it was, or empty and at the offset.

#![forbid(unsafe_code)]

use super::{CutPoint, Epochs, KnownHeaders, Log, SnapshotTrust};
use crate::error::Result;
use std::sync::Arc;

impl Log {
    /// Writes and syncs the intent, and lowers the offsets so that no fetch reads further.
    pub(crate) fn begin_reset(&mut self, to: i64) -> Result<CutPoint> {
        self.check_usable()?;
        self.check_cut()?;
        self.cancel_copy_in();
        self.release_end()?;
        self.settle_swap()?;
        let cut = CutPoint::reset(to);
        self.intend(&cut)?;
        let lowest = self.shared.segments.load().first().map_or(to, |s| s.base_offset().min(to));
        self.lower(lowest);
        Ok(cut)
    }

    /// Removes every segment, and puts an empty one in their place.
    pub(super) fn begin_anew(&mut self, to: i64) -> Result<()> {
        let mut list = self.shared.segments.load().to_vec();
        let lowest = list.first().map_or(to, |s| s.base_offset().min(to));
        self.lower_again(lowest);
        while let Some(newest) = list.pop() {
            self.retire(newest)?;
        }
        // One of them may have had the name of the new one.
        self.sync_dir()?;
        let segment = self.create_next(to, None)?;
        let (_retired, _file) = self.install(segment);
        self.sync.at_most(0);
        self.shared.offsets.reset(to);
        self.journalled.on_synced(to, Some(0));
        let list = vec![Arc::clone(&self.active.segment)];
        self.shared.list_after_cut(list.into());
        self.shared.remote_start.moves_to(to);
        self.epochs = Epochs::new(Vec::new(), to, to);
        self.store_epochs()?;
        self.load_producers(SnapshotTrust::UpToLogEnd, &KnownHeaders::default())
    }
}
