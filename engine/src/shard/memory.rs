//! Counts the memory that a shard holds.

#![forbid(unsafe_code)]

use super::commit::{OwnedLog, Waiter};
use super::kv::ChangeRequest;
use super::tick::Shard;
use super::{AppendReply, Slot};
use crate::journal;
use crate::log::{AppendRequest, Staged};
use crate::memory::{self, EngineMemory};

impl Shard {
    /// Counts the bytes. This takes about 0.1 µs for each log, so it hardly delays appends.
    pub(super) fn memory(&self) -> EngineMemory {
        let mut memory = EngineMemory {
            mailboxes: self.receiver.memory_bytes(),
            staging: self.staging.memory_bytes()
                + self.direct.memory_bytes()
                + self.spent.memory_bytes()
                + memory::array::<(Slot, Staged)>(self.staged.capacity()),
            journals: self.commit.journal.memory_bytes()
                + memory::array::<(Slot, journal::Mark)>(self.reaped.marks.capacity()),
            other: size_of::<Shard>() as u64
                + memory::array::<Slot>(
                    self.dirty.capacity() + self.sync_due.capacity() + self.cut_due.capacity(),
                ),
            partitions: memory::array::<Option<OwnedLog>>(self.logs.capacity()),
            ..EngineMemory::default()
        };
        for owned in self.logs.iter().flatten() {
            owned.log.count_memory(&mut memory);
            memory.waiters += memory::array::<AppendRequest<AppendReply>>(owned.queue.capacity())
                + memory::array::<Waiter>(owned.waiters.capacity())
                + memory::array::<ChangeRequest>(owned.changes.capacity())
                + memory::array::<(u64, ChangeRequest)>(owned.changed.capacity());
        }
        memory
    }
}
