//! Closing all partitions of a directory with few syncs, however many there are.

#![forbid(unsafe_code)]

use super::Core;
use crate::error::{Error, Result};
use crate::io;
use crate::log::SharedSync;
use crate::partition::Partition;
use crate::recovery::Mode;
use crate::registry::Entry;
use std::path::Path;
use std::sync::Arc;

/// The least number of partitions for which one `syncfs` is used. It also writes the data of other programs, so a few partitions are better
/// synced file by file.
const TOGETHER_MIN: usize = if cfg!(test) { 2 } else { 8 };

/// Files that a partition keeps open until the shared sync has come: its log, two indexes, a snapshot.
const FILES_EACH: usize = 4;

impl Core {
    /// Closes every partition, whatever becomes of the others. Gives the first error.
    pub(super) fn close_partitions(&self) -> Result<()> {
        // One that nobody touched is as it was: whole after a clean close, else to be recovered.
        let wanted = |entry: &Arc<Entry>| self.mode != Mode::Clean || entry.touched().is_some();
        let entries: Vec<Arc<Entry>> = self.registry.all().into_iter().filter(wanted).collect();
        let together = (self.config.open_files() / FILES_EACH).max(1);
        let (mut result, mut names_changed) = (Ok(()), false);
        for entries in entries.chunks(together) {
            let mut partitions = Vec::new();
            for entry in entries {
                match self.open_entry(entry) {
                    Ok(partition) => partitions.push(partition),
                    Err(error) => result = result.and(Err(error)),
                }
            }
            let shared = self.sync_together(&partitions);
            names_changed |= shared.is_some();
            for partition in partitions {
                result = result.and(partition.close(shared));
            }
        }
        if names_changed {
            result = result.and_then(|()| self.sync_names());
        }
        result
    }

    /// Writes what closes leave and syncs all of it at once. `None` if each partition is to be synced by itself.
    fn sync_together(&self, partitions: &[Partition]) -> Option<SharedSync> {
        let awake: Vec<&Partition> = partitions.iter().filter(|p| p.is_awake()).collect();
        if awake.len() < TOGETHER_MIN {
            return None;
        }
        for partition in &awake {
            if let Err(error) = partition.begin_close() {
                // The partition's own close retries, and reports the error.
                tracing::debug!(partition = %partition.name(), %error, "not closed with the others");
            }
        }
        let logs: Vec<_> =
            awake.iter().filter_map(|partition| partition.log_aside().ok()).collect();
        let dirs: Vec<&Path> = logs.iter().map(|log| log.dir.as_path()).collect();
        let synced = self.disk.sync_file_system(&dirs).and_then(|synced| {
            io::check_fs_health(self.disk.as_ref(), &self.config.dir)?;
            Ok(synced)
        });
        match synced {
            Ok(true) => Some(Ok(())),
            Ok(false) => None,
            Err(error) => Some(Err(error.raw_os_error().unwrap_or(libc::EIO))),
        }
    }

    /// Makes the names durable that closes have given since their sync.
    fn sync_names(&self) -> Result<()> {
        let dir = &self.config.dir;
        let synced = self
            .disk
            .sync_file_system(&[])
            .and_then(|_| io::check_fs_health(self.disk.as_ref(), dir));
        synced.map_err(|e| Error::io("sync the file system of", dir, e))
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::{Engine, Threads};
    use crate::format::{BatchBuilder, Codec};
    use crate::io::sim::{CrashKind, SimWorld};
    use crate::{AppendOptions, Config, FetchOptions, Offset};

    const DIR: &str = "/data";

    fn engine(world: &SimWorld) -> Engine {
        let mut config = Config::new(DIR);
        config.shards = 1;
        config.replay_bytes_max = 4 * 8 * 32_768;
        config.reserve_bytes = 0;
        config.clock = world.clock();
        Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap()
    }

    /// Partitions with a record each.
    fn filled(world: &SimWorld, count: u32, options: AppendOptions) -> Engine {
        world.make_dir_all(DIR);
        let engine = engine(world);
        for partition in engine.create_topic("t", count).unwrap() {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(1, None, Some(b"value"), &[]).unwrap();
            partition.append(batch.build().unwrap(), options).unwrap();
        }
        engine
    }

    #[test]
    fn a_close_syncs_as_often_for_many_partitions_as_for_few() {
        let syncs = |count: u32| {
            let world = SimWorld::new(1);
            let engine = filled(&world, count, AppendOptions::default());
            let before = world.stats().syncs;
            engine.close().unwrap();
            world.stats().syncs - before
        };
        let (few, many) = (syncs(4), syncs(60));
        assert!(many <= few && many < 30, "{few} syncs for 4 partitions, {many} for 60");
    }

    #[test]
    fn a_power_cut_at_any_call_of_a_shared_close_loses_nothing() {
        for at in 0.. {
            let world = SimWorld::new(at);
            let running = filled(&world, 3, AppendOptions::durable());
            let ios = world.ios();
            world.cut_at(ios + at, CrashKind::Power);
            let closed = running.close();
            let is_over = world.died().is_none();
            assert_eq!(closed.is_ok(), is_over, "{closed:?}");
            world.crash(CrashKind::Power);
            let again = engine(&world);
            assert!(again.was_clean() || !is_over, "cut at {at}");
            for partition in again.topic("t").unwrap() {
                assert_eq!(partition.log_end_offset(), Offset(1), "cut at {at}");
                let lease = partition.fetch(Offset(0), &FetchOptions::default()).unwrap();
                assert!(lease.verify().is_ok() && !lease.is_empty());
                assert_eq!(partition.leader_epochs().len(), 1, "cut at {at}");
            }
            if is_over {
                break;
            }
        }
    }
}
