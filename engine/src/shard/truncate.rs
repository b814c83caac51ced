//! Truncations and resets on a shard: it runs the steps of `log/truncate.rs`, and records the truncation in its journal.

#![forbid(unsafe_code)]

use super::commit::WaiterKind;
use super::tick::Shard;
use super::{Slot, closed};
use crate::error::{Error, Result};
use crate::journal::{Availability, Sink};
use crate::log::{CutPoint, Log};
use crate::offset::Offset;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The longest wait for the disk between two polls.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Shard {
    /// Truncates a log, and returns its new log end offset.
    pub(super) fn truncate(&mut self, slot: Slot, to: i64) -> Result<i64> {
        self.before_cut(slot)?;
        match self.with_log(slot, |log| log.begin_truncate(to))? {
            Some(cut) => self.carry_out(slot, &cut),
            None => self.with_log(slot, |log| Ok(log.shared.offsets.log_end())),
        }
    }

    /// Begins a log anew.
    pub(super) fn reset(&mut self, slot: Slot, to: i64) -> Result<i64> {
        self.before_cut(slot)?;
        let cut = self.with_log(slot, |log| log.begin_reset(to))?;
        self.carry_out(slot, &cut)
    }

    /// Completes all I/O in flight for a partition, so that waiters get their replies before their records are truncated. It also makes
    /// sure that the journal has room for the truncation.
    fn before_cut(&mut self, slot: Slot) -> Result<()> {
        self.cancel_copy_in(slot);
        self.write_queued(slot);
        self.journal_cuts();
        self.settle(slot);
        while self.has_waiters(slot) {
            self.sync_due.push(slot);
            self.start_syncs();
            self.settle(slot);
        }
        while self.commit.journal.availability() == Availability::Busy {
            self.checkpoint(true);
            self.sync_changes();
            if !self.reap() {
                self.check_syncs_can_start()?;
                self.wait_for_lane()?;
            }
            self.settle(slot);
        }
        Ok(())
    }

    /// Fails if the journal waits in vain: a log that it needs synced is suspended, or cannot write its transaction index, as on a full disk.
    fn check_syncs_can_start(&mut self) -> Result<()> {
        if self.commit.lane.pending() > 0 {
            return Ok(());
        }
        for (slot, up_to) in self.commit.journal.blockers() {
            let owned = self.logs.get_mut(slot).and_then(Option::as_mut);
            if let Some(owned) = owned.filter(|owned| owned.log.shared.offsets.synced() < up_to) {
                owned.log.check_usable()?;
                owned.log.seal_aborted()?;
            }
        }
        Ok(())
    }

    /// True if somebody waits for the disk to have records that are written.
    fn has_waiters(&self, slot: Slot) -> bool {
        let Some(owned) = self.logs.get(slot).and_then(Option::as_ref) else { return false };
        let durable = owned.log.shared.offsets.durable();
        owned.log.check_usable().is_ok()
            && owned.waiters.iter().any(|waiter| match waiter.kind {
                WaiterKind::Append(..) | WaiterKind::Flush(_) | WaiterKind::Change(_) => {
                    waiter.up_to > durable
                }
                WaiterKind::Synced(_) => false,
            })
    }

    /// The intent is on disk: from here on there is no way back.
    fn carry_out(&mut self, slot: Slot, cut: &CutPoint) -> Result<i64> {
        self.record_truncation(slot);
        let done = self.carry_out_steps(slot, cut);
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else { return done };
        if done.is_err() {
            owned.log.fail_cut();
        }
        for waiter in &mut owned.waiters {
            // What it waited for was reached, or is gone.
            waiter.up_to = waiter.up_to.min(cut.offset);
        }
        if !owned.waiters.is_empty() {
            self.sync_due.push(slot);
        }
        done
    }

    fn carry_out_steps(&mut self, slot: Slot, cut: &CutPoint) -> Result<i64> {
        let has_failed = self.commit.journal.has_files()
            && self.commit.journal.availability() == Availability::Off;
        if has_failed || self.old_journals.load(Ordering::Acquire) {
            let session = self.commit.journal.void_session();
            self.with_log(slot, |log| log.void_journals(cut, session))?;
        }
        let is_journalled = self.commit.journal.has_files() && !has_failed;
        if is_journalled {
            self.journal_cut_at(slot, cut)?;
        }
        // The frame with the cut is on its way meanwhile.
        self.with_log(slot, |log| log.carry_out(cut))?;
        if is_journalled {
            self.settle(slot);
            if self.commit.journal.availability() == Availability::Off {
                let owned = self.logs.get(slot).and_then(Option::as_ref).ok_or_else(closed)?;
                return Err(journal_failed(&owned.log));
            }
        }
        if self.with_log(slot, |log| Ok(log.wants_points_stored(cut)))? {
            (self.store_recovery_points)()?;
            self.with_log(slot, |log| {
                log.points_stored();
                Ok(())
            })?;
        }
        self.lower_groups(slot, cut)?;
        self.record_truncation(slot);
        self.with_log(slot, Log::end_cut)
    }

    /// Tells snapshots that the records of a log are no longer those that they refer to.
    fn record_truncation(&self, slot: Slot) {
        if let Some(owned) = self.logs.get(slot).and_then(Option::as_ref) {
            let shared = &owned.log.shared;
            shared.space.rewrites.on_truncation(&shared.name);
        }
    }

    /// Lowers committed offsets that lie beyond the new log end. They are synced before the intent is cleared, and a restart after a crash
    /// does the same.
    fn lower_groups(&self, slot: Slot, cut: &CutPoint) -> Result<()> {
        let owned = self.logs.get(slot).and_then(Option::as_ref).ok_or_else(closed)?;
        owned.log.shared.lower_groups(&self.states.store, cut.offset, true)
    }

    /// Hands the cut to the journal, and the frame with it to the kernel.
    fn journal_cut_at(&mut self, slot: Slot, cut: &CutPoint) -> Result<()> {
        let owned = self.logs.get_mut(slot).and_then(Option::as_mut).ok_or_else(closed)?;
        let mut sink = Sink { commit: &mut self.commit, owner: slot };
        if !owned.log.journal_truncate(cut, &mut sink) {
            return Err(journal_failed(&owned.log));
        }
        self.commit.submit();
        self.commit.hand_over();
        Ok(())
    }

    fn wait_for_lane(&mut self) -> Result<()> {
        self.commit
            .lane
            .wait(Some(POLL_INTERVAL))
            .map_err(|e| Error::io("wait for", "the journal", e))
    }
}

fn journal_failed(log: &Log) -> Error {
    Error::PartitionFailed {
        partition: log.shared.name.to_string(),
        op: "write to the journal",
        durable: Offset(log.shared.offsets.durable()),
    }
}
