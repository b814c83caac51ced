//! Letting go of partitions that nobody uses, without keeping others waiting: what a close would sync on the
//! spot is synced here like everything else, and the partition stays until then.

#![forbid(unsafe_code)]

use super::tick::Shard;
use super::{Slot, closed};
use crate::error::Result;
use crate::log::ParkedState;

/// How far a partition's files are on their way to where a clean close leaves them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ParkProgress {
    /// They are there, on disk.
    Done,
    /// A sync is under way.
    Syncs,
    /// Somebody waits for something of it.
    Busy,
}

impl Shard {
    /// Brings a partition's files to where a clean close leaves them.
    pub(super) fn bring_to_rest(&mut self, slot: Slot) -> Result<ParkProgress> {
        let Some(owned) = self.logs.get_mut(slot).and_then(Option::as_mut) else {
            return Err(closed());
        };
        if !owned.is_idle() {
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
