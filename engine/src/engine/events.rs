//! Reports the engine's settings, events and memory.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::config::EngineOptions;
use crate::error::Result;
use crate::events::{EventKind, EventsRead};
use crate::io::{BackendChoice, BackendKind};
use crate::memory::{self, EngineMemory};
use crate::recovery::RecoveryReport;
use crate::registry::Entry;

impl Engine {
    /// The options that it was opened with, by name, in the order of their names. For the settings of a
    /// partition ask [`crate::Partition::settings`].
    #[must_use]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        EngineOptions::of(&self.core.config, &self.core.more).settings()
    }

    /// What has happened since the event with number `from`: 0 for all that is kept, then
    /// [`EventsRead::next`] of the call before. The latest 1,024 events since the open are kept, and it
    /// is told how many went before they were asked for. Waits for nothing.
    #[must_use]
    pub fn events(&self, from: u64) -> EventsRead {
        self.core.space.events.read(from)
    }

    /// How many bytes of memory the engine holds, by what for. Counted now: each shard is asked, after
    /// what is queued for it, and each open partition and segment is looked at. Within 10 % and 256 KiB
    /// of what the allocator says; its own overhead comes on top.
    ///
    /// # Errors
    /// [`crate::Error::Closed`].
    pub fn memory(&self) -> Result<EngineMemory> {
        let core = &self.core;
        let mut memory = EngineMemory {
            registry: core.registry.memory_bytes(),
            state: core.state.memory_bytes(),
            compaction: core.compactor.map_bytes(),
            events: core.space.events.memory_bytes() as u64,
            segments: core.open_files.memory_bytes(),
            other: memory::arc::<Core>() + core.deleter.memory_bytes(),
            ..EngineMemory::default()
        };
        for entry in core.registry.all() {
            if let Some(partition) = entry.touched() {
                partition.count_memory(&mut memory);
            }
        }
        for shard in &core.shards {
            memory.add(&shard.memory()?);
        }
        Ok(memory)
    }
}

impl Core {
    /// Notes what opening a partition had to mend.
    pub(super) fn report_recovery(&self, entry: &Entry, report: &RecoveryReport) {
        let events = &self.space.events;
        if let Some((path, position, fault)) = &report.torn_tail {
            let text = format_args!("{} from byte {position}: {fault}", path.display());
            events.note_of(&entry.name, EventKind::TornTailCut, text);
        }
        for damage in &report.damaged {
            events.note_of(&entry.name, EventKind::DamageFound, damage.error());
        }
        let is_log = |path: &std::path::Path| path.extension().is_some_and(|end| end == "log");
        for (path, why) in report.indexes_rebuilt.iter().filter(|(path, _)| !is_log(path)) {
            let text = format_args!("{}: {why}", path.display());
            events.note_of(&entry.name, EventKind::DamageFound, text);
        }
        if report.replayed_bytes > 0 {
            let text = format_args!("{} bytes from journals", report.replayed_bytes);
            events.note_of(&entry.name, EventKind::Replayed, text);
        }
    }

    /// Notes that the host's wish for io_uring, or the default, could not be followed.
    pub(super) fn log_backend(&self) {
        let backend = self.disk.backend();
        let asked = self.config.backend == BackendChoice::Plain;
        if backend.kind == BackendKind::Plain && !asked {
            self.space.events.note(EventKind::PlainBackend, &backend.reason);
        }
    }
}
