//! Parks idle partitions without blocking the shard. What a close would sync at once is synced in the background here, and the partition
//! stays open until then.

#![forbid(unsafe_code)]

use super::tick::Shard;
use super::{Slot, closed};
use crate::error::Result;
use crate::log::ParkedState;

/// How far a partition is from the state of a clean close.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ParkProgress {
    /// Its files are as after a clean close, and synced.
    Done,
    /// A sync is under way.
    Syncs,
    /// It has queued requests or waiters.
    Busy,
}

impl Shard {
    /// Writes and syncs what a clean close of the partition would.
    pub(super) fn bring_to_rest(&mut self, slot: Slot) -> Result<ParkProgress> {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else {
            return Err(closed());
        };
        if !owned.is_idle() || owned.log.is_tail_taken() {
            return Ok(ParkProgress::Busy);
        }
        if owned.changed_below > self.states.durable() {
            // The next durable append is to wait for them, and would not know of them.
            self.states.due = true;
            return Ok(ParkProgress::Syncs);
        }
        let rests = owned.log.come_to_rest();
        let is_syncing = owned.log.is_syncing();
        self.checkpoints.count(owned);
        if !rests? {
            if !is_syncing {
                self.start_sync(slot);
            }
            return Ok(ParkProgress::Syncs);
        }
        Ok(ParkProgress::Done)
    }

    /// Lets go of a partition that nobody can reach any more. `None` if it is in use after all: by what was
    /// sent before.
    pub(super) fn park(&mut self, slot: Slot, forgets: bool) -> Result<Option<ParkedState>> {
        if self.bring_to_rest(slot)? != ParkProgress::Done {
            return Ok(None);
        }
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else {
            return Err(closed());
        };
        let kept = owned.log.let_go(forgets)?;
        if kept.is_some() {
            self.take_owned(slot);
        }
        Ok(kept)
    }
}
