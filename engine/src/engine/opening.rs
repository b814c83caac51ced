//! Opens partitions on first use, and again after they were parked.

#![forbid(unsafe_code)]

use super::Core;
use crate::checkpoint::{self, PartitionOffsets};
use crate::config::PartitionSettings;
use crate::error::Result;
use crate::hosts;
use crate::journal::Replay;
use crate::log::{Log, LogShared};
use crate::offset::Offset;
use crate::partition::{Dormant, Partition, Reopen};
use crate::recovery::{Checkpoints, Mode, Opened, Opening, RecoveryReport, open_partition};
use crate::registry::Entry;
use crate::shard::Message;
use crate::topic::TopicPartition;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

impl Core {
    pub(super) fn open_entry(&self, entry: &Entry) -> Result<Partition> {
        if entry.ready().is_none() {
            self.id.check("to open a partition")?;
        }
        let open = |entry: &Entry| {
            let replay = self.replay.lock().clone();
            let (partition, report) = self.open_dir(entry, self.mode, None, replay.as_deref())?;
            self.report_recovery(entry, &report);
            Ok((partition, report))
        };
        entry.partition(open, |partition| {
            // A change that came while it was being opened found no partition to tell.
            partition.take_settings();
            self.finish_hosts_cut(entry, partition)
        })
    }

    /// A host was truncating this log, and nothing that it appended since was durable.
    fn finish_hosts_cut(&self, entry: &Entry, partition: &Partition) -> Result<()> {
        let stated = self.hosted.as_ref().and_then(|synced| synced.get(&entry.name)).copied();
        let Some(stated) = stated.filter(|stated| hosts::is_being_cut(*stated)) else {
            return Ok(());
        };
        let to = Offset(hosts::synced_of(stated));
        match to < partition.log_start_offset() {
            true => partition.reset(to).map(drop),
            false => partition.truncate(to).map(drop),
        }
    }

    /// Opens the log of a partition and gives it to a shard, in turn.
    pub(super) fn open_dir(
        &self,
        entry: &Entry,
        mode: Mode,
        config: Option<PartitionSettings>,
        replay: Option<&Replay>,
    ) -> Result<(Partition, RecoveryReport)> {
        let (shared, log, report) = self.open_log(entry, mode, config, replay)?;
        let number = self.next_slot.fetch_add(1, Ordering::Relaxed);
        let slot = number / self.shards.len();
        let shard = self.shards.get(number % self.shards.len());
        let shard = Arc::clone(shard.expect("the remainder is below the number of shards"));
        shard.send(Message::Adopt(slot, log));
        let (retention_context, compactor) =
            (Arc::clone(&self.retention_context), Arc::clone(&self.compactor));
        let engine: Weak<Core> = Weak::clone(&self.me);
        Ok((Partition::new(shared, shard, slot, retention_context, compactor, engine), report))
    }

    fn open_log(
        &self,
        entry: &Entry,
        mode: Mode,
        config: Option<PartitionSettings>,
        replay: Option<&Replay>,
    ) -> Result<(Arc<LogShared>, Box<Log>, RecoveryReport)> {
        let id = self.topic_id_on_disk(entry)?;
        let config =
            config.unwrap_or_else(|| self.retention_context.settings.effective(&entry.name, id));
        // What a host left was mended when this engine opened it first.
        let synced = self.hosted.as_ref().filter(|_| mode != Mode::Parked);
        let (mode, checkpoints, hosted) = as_hosted(synced, &entry.name, mode, entry.found());
        let Opened { shared, log, report, cut, .. } = open_partition(Opening {
            name: entry.name.clone(),
            dir: entry.dir.clone(),
            mode,
            config,
            checkpoints,
            replayed: replay.and_then(|replay| replay.logs.get(&(entry.name.clone(), id))),
            hosted,
            ours: self.ours,
            is_replica: self.more.cluster_member,
            is_copied: self.is_copied && mode == Mode::Crashed,
            doubt: self.doubt && mode == Mode::Crashed,
            damaged_to: 0.into(),
            open_files: Arc::clone(&self.open_files),
            space: Arc::clone(&self.space),
            clock: &self.config.clock,
        })?;
        if let Some(cut) = cut {
            self.finish_cut(entry, &shared, &cut)?;
        }
        if mode == Mode::Crashed {
            // A power cut may have taken records that somebody had read.
            shared.lower_groups(&self.state, shared.offsets.log_end(), false)?;
        }
        Ok((shared, Box::new(log), report))
    }
}

/// How a partition is opened whose segments a host may have written, and how far they were synced then.
/// `synced` is what the directory says of all of them.
pub(crate) fn as_hosted(
    synced: Option<&PartitionOffsets>,
    name: &TopicPartition,
    mode: Mode,
    found: Checkpoints,
) -> (Mode, Checkpoints, Option<i64>) {
    let Some(synced) = synced else { return (mode, found, None) };
    let stated = synced.get(name).copied().unwrap_or(0);
    let to = hosts::synced_of(stated);
    if !hosts::is_being_cut(stated) {
        return (mode, found, Some(to));
    }
    // Some of what was to go is gone, and what is left behind a hole is no log; nor is what a power
    // cut has brought back at the end of the segment that was cut.
    let mode = if mode == Mode::Killed { Mode::Crashed } else { mode };
    let recovery_point = found.recovery_point.min((to - 1).max(0));
    (mode, Checkpoints { recovery_point, ..found }, Some(to))
}

impl Reopen for Core {
    fn reopen(
        &self,
        name: &TopicPartition,
        dormant: &Dormant,
    ) -> Result<(Arc<LogShared>, Box<Log>)> {
        let entry = self.registry.get(name)?;
        entry.set_found(dormant.checkpoints());
        let (shared, mut log, report) = self.open_log(&entry, Mode::Parked, None, None)?;
        log.take_up(&dormant.kept);
        shared.leader_epoch.raise(dormant.leader_epoch);
        shared.cut_from.store(dormant.cut_from, Ordering::Release);
        shared.indexes_rebuilt.fetch_add(dormant.indexes_rebuilt(), Ordering::Relaxed);
        self.report_recovery(&entry, &report);
        entry.add_report(report);
        Ok((shared, log))
    }

    fn stored_epochs(&self, name: &TopicPartition) -> Result<Vec<(i32, i64)>> {
        checkpoint::read_epochs(self.disk.as_ref(), &self.registry.get(name)?.dir)
    }
}
