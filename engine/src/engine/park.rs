//! Which partitions are parked, and when: those that nobody has used for a while, and more of them while too
//! many are open.
//!
//! A parked partition has no open log and no open file, only some offsets: 860 bytes of memory, or 290 if
//! nobody has touched it since the open. Its handles stay good, and the next call that needs the log opens it
//! again, without a walk.
//!
//! - *In use* is a partition whose `LogShared` somebody holds: a call under way, a long poll, a wait for an
//!   offset, a compaction, a scrub, a branch. A park first hides the log, then counts who still holds it, and
//!   then asks the shard, whose mailbox has all that was sent before. Any of the three ends the park.
//! - A partition also stays open with a lease on it, an append or copy under way, a transaction that is open
//!   or not below the high watermark, damage that was found, a failed log, or a compaction that will be due
//!   without further appends.
//! - Its files are synced first, side by side and not on the shard's time. So its recovery point is its log
//!   end, and a close of the engine has nothing left to do for it.
//! - What files do not tell stays in memory: the host's leader epoch, what a truncation cut away, and the
//!   producers of a log without records. If that takes more than 1 KiB, the partition stays open until an
//!   hour after its last use.
//! - Below the recovery point everything was whole. A tail that is not whole when the log is opened again is
//!   damage: it is reported and never cut.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::error::{Error, Result};
use crate::partition::{Parked, Partition};
use crate::schedule::Job;
use std::cmp::Reverse;
use std::time::Duration;

/// Partitions whose files are synced at once to be parked.
const BATCH: usize = 32;

/// Tries to park a partition before it is left for the next round: its files are synced between two of them.
const TRIES: u32 = 200;

/// The pause between two tries.
const PAUSE: Duration = Duration::from_millis(1);

/// Partitions that are to be parked, with how long nobody has used them.
type Idle = Vec<(Partition, Duration)>;

/// What the background parks, step by step.
#[derive(Default)]
pub(super) struct Parking {
    idle: Idle,
    /// Steps before those that are left wait for the next round.
    tries: usize,
}

impl Engine {
    /// Parks every partition that nobody has used for `idle_for` now, and waits for it: what the engine does by
    /// itself after [`crate::Config::partition_idle_ms`], for hosts that want memory back sooner. Gives how many
    /// were parked. Those in use stay, by a lease or a wait for records too.
    ///
    /// # Errors
    /// [`Error::Closed`]. One that cannot be parked stays open, and that is logged.
    pub fn park_idle(&self, idle_for: Duration) -> Result<usize> {
        self.check_open()?;
        let pause = || {
            std::thread::sleep(PAUSE);
            true
        };
        Ok(self.core.park_all(self.core.idle(idle_for, usize::MAX), pause))
    }

    /// As [`Engine::park_idle`], for callers who run the shards.
    #[cfg(test)]
    pub(crate) fn park_all(&self) -> usize {
        let pause = || {
            self.turn();
            true
        };
        self.core.park_all(self.core.idle(Duration::ZERO, usize::MAX), pause)
    }
}

impl Core {
    /// The partitions that the settings want parked.
    fn due_to_park(&self) -> Idle {
        let idle_for = match self.config.partition_idle_ms {
            0 => Duration::MAX,
            idle_ms => Duration::from_millis(idle_ms),
        };
        self.idle(idle_for, self.config.open_partitions_max.unwrap_or(usize::MAX))
    }

    /// Those that nobody has used for `idle_for`, and of the others as many as are open over `open_max`, if nobody has used them since the
    /// last round. Those that were idle for longest come first.
    fn idle(&self, idle_for: Duration, open_max: usize) -> Idle {
        if idle_for == Duration::MAX && open_max == usize::MAX {
            return Vec::new();
        }
        let now = self.config.clock.monotonic();
        let open = self.registry.awake().into_iter();
        let mut idle: Idle = open
            .map(|partition| {
                let since = partition.idle_for(now);
                (partition, since)
            })
            .collect();
        idle.sort_by_key(|(_, since)| Reverse(*since));
        let excess = idle.len().saturating_sub(open_max);
        let due = |(at, (_, since)): &(usize, (Partition, Duration))| {
            *since >= idle_for || *at < excess && !since.is_zero()
        };
        idle.into_iter().enumerate().filter(due).map(|(_, one)| one).collect()
    }

    /// Parks these, some at a time so that their syncs go side by side. `pause` lets them finish; false ends
    /// it. Gives how many were parked.
    fn park_all(&self, mut idle: Idle, pause: impl Fn() -> bool) -> usize {
        let mut parked = 0;
        while !idle.is_empty() {
            let mut batch: Idle = idle.drain(..idle.len().min(BATCH)).collect();
            for _ in 0..TRIES {
                parked += park_each(&mut batch);
                if batch.is_empty() {
                    break;
                }
                if !pause() {
                    return parked;
                }
            }
        }
        parked
    }

    /// Tries to park some of what the settings want parked. Gives when to go on.
    pub(super) fn park_some(&self) -> Option<Duration> {
        let mut parking = self.parking.lock();
        let batch = parking.idle.len().min(BATCH);
        let mut batch: Idle = parking.idle.drain(..batch).collect();
        park_each(&mut batch);
        parking.idle.append(&mut batch);
        parking.tries = parking.tries.checked_sub(1)?;
        (!parking.idle.is_empty()).then_some(PAUSE)
    }

    /// Finds out what is to be parked.
    pub(super) fn find_idle(&self) {
        let idle = self.due_to_park();
        if !idle.is_empty() {
            let tries = idle.len().div_ceil(BATCH) * TRIES as usize;
            *self.parking.lock() = Parking { idle, tries };
            self.housekeeping.hurry(Job::Park);
        }
    }
}

/// Tries to park each; those whose files are being synced are left. Gives how many were parked.
fn park_each(batch: &mut Idle) -> usize {
    let mut parked = 0;
    batch.retain(|(partition, since)| match partition.park(*since) {
        Ok(Parked::Waits) => true,
        Ok(Parked::Yes) => {
            parked += 1;
            false
        }
        Ok(Parked::No) | Err(Error::Closed { .. }) => false,
        Err(error) => {
            tracing::warn!(partition = %partition.name(), %error, "cannot park the partition; it stays open");
            false
        }
    });
    parked
}
