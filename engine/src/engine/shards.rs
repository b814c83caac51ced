//! Builds the shards of a data directory, each with its I/O lane and its journal.

#![forbid(unsafe_code)]

use super::Threads;
use crate::callback::EngineId;
use crate::checkpointer::Checkpointer;
use crate::config::Config;
use crate::deleter::FileDeleter;
use crate::error::{Error, Result};
use crate::io::{Disk, HealthProbe, Switch};
use crate::journal::FileMaker;
use crate::kv::Store;
use crate::registry::Registry;
use crate::shard::{self, Outstanding, OutstandingMax, RetiredSink, Setup, ShardHandle};
use crate::space::Space;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// What shards are made from.
pub(super) struct Shards<'a> {
    pub(super) config: &'a Config,
    pub(super) direct_writes: Switch,
    pub(super) disk: &'a Arc<dyn Disk>,
    pub(super) number: u64,
    pub(super) outstanding: &'a Arc<Outstanding>,
    pub(super) old_journals: &'a Arc<AtomicBool>,
    pub(super) state: &'a Arc<Store>,
    pub(super) space: &'a Space,
    pub(super) engine: EngineId,
}

impl Shards<'_> {
    pub(super) fn make(
        &self,
        checkpointer: &Arc<Checkpointer>,
        deleter: &Arc<FileDeleter>,
        registry: &Arc<Registry>,
        threads: Threads,
    ) -> Result<Vec<Arc<ShardHandle>>> {
        let mut handles = Vec::new();
        for number in 0..u32::try_from(self.config.shards).unwrap_or(u32::MAX) {
            let dir = &self.config.dir;
            let lane = match threads {
                Threads::Host => self.disk.shared_lane(),
                Threads::Own | Threads::Caller => self.disk.lane(),
            };
            let lane = lane.map_err(|e| Error::io("set up a lane for", dir, e))?;
            let retired_to = Arc::clone(deleter);
            let retired: RetiredSink = Arc::new(move |segments| retired_to.retire(segments));
            let (points_to, points_of) = (Arc::clone(checkpointer), Arc::clone(registry));
            let handle = shard::build(Setup {
                number,
                lane,
                clock: Arc::clone(&self.config.clock),
                mailbox_requests_max: self.config.mailbox_requests_max,
                inflight_bytes_max: self.config.inflight_bytes_max,
                outstanding_max: OutstandingMax {
                    unsynced_bytes: self.config.unsynced_bytes_max(),
                    files: self.config.open_files(),
                    shards: self.config.shards,
                },
                outstanding: Arc::clone(self.outstanding),
                checkpoint_interval: Duration::from_millis(self.config.checkpoint_interval_ms),
                direct_writes: self.direct_writes,
                files: FileMaker {
                    disk: Arc::clone(self.disk),
                    clock: Arc::clone(&self.config.clock),
                    dir: dir.clone(),
                    session: self.number,
                    file_bytes: self.config.journal_file_bytes(),
                    beside: threads != Threads::Caller,
                },
                health_probe: HealthProbe::new(self.disk.as_ref(), dir, number)
                    .map_err(|e| Error::io("create a file in", dir, e))?,
                old_journals: Arc::clone(self.old_journals),
                state: Arc::clone(self.state),
                events: Arc::clone(&self.space.events),
                dir_fence: Arc::clone(&self.space.dir_fence),
                engine: self.engine,
                retired,
                store_recovery_points: Arc::new(move || points_to.write_checkpoints(&points_of)),
            });
            if threads == Threads::Own {
                shard::spawn(number, &handle)
                    .map_err(|e| Error::io("start a thread for", dir, e))?;
            }
            handles.push(Arc::new(handle));
        }
        Ok(handles)
    }
}
