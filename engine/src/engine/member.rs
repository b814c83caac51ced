//! The calls for a broker of an Apache Kafka cluster: what it may report to the controllers about its log directory.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::error::{Error, Result};
use crate::membership::{Membership, unless_full};
use std::sync::atomic::Ordering;

impl Engine {
    /// Whose replicas the directory holds. `None` if no broker has called [`Engine::join_cluster`] on it, or if it was not opened
    /// with [`crate::EngineOptions::cluster_member`].
    #[must_use]
    pub fn membership(&self) -> Option<Membership> {
        self.core.membership.lock().clone()
    }

    /// Marks the directory as that of a broker which has just registered with this epoch. From now on only programs that set
    /// [`crate::EngineOptions::cluster_member`] open it for writing, and [`Engine::previous_broker_epoch`] knows the epoch after a
    /// crash too. The broker must acknowledge only records that are durable.
    ///
    /// # Errors
    /// [`Error::Config`] without that option, or for an id that is not one word; [`Error::Io`].
    pub fn join_cluster(&self, cluster_id: &str, node_id: i32, broker_epoch: i64) -> Result<()> {
        let core = &self.core;
        if !core.more.cluster_member {
            let reason = "only a directory that was opened with it joins a cluster".to_owned();
            return Err(Error::Config { key: "cluster_member", reason });
        }
        if cluster_id.is_empty() || cluster_id.contains(char::is_control) {
            let reason = format!("{cluster_id:?} is not the id of a cluster");
            return Err(Error::Config { key: "cluster_id", reason });
        }
        self.check_open()?;
        let mut known = core.membership.lock();
        let mark = Membership::new(cluster_id, node_id, broker_epoch);
        unless_full(mark.write(core.disk.as_ref(), &core.config.dir))?;
        *known = Some(mark);
        self.set_broker_epoch(broker_epoch);
        Ok(())
    }

    /// The epoch of the broker's last registration, if it has lost no record since, with or without a crash. The broker names it in
    /// its next registration, and stays an eligible leader of its partitions (KIP-966). All partitions are opened for this.
    ///
    /// It is `None` if a log is damaged, too short, missing or unreadable, if the directory is a copy, and if another program has
    /// crashed on it. Then it stays `None` until the broker joins again.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Closed`].
    pub fn previous_broker_epoch(&self) -> Result<Option<i64>> {
        self.check_open()?;
        let core = &self.core;
        let entries = core.registry.all();
        let unreadable = entries.iter().filter(|entry| core.open_entry(entry).is_err()).count();
        if unreadable > 0 || core.knows_damage() {
            self.set_broker_epoch(-1);
            if let Some(mark) = core.membership.lock().as_mut() {
                mark.store_epoch(core.disk.as_ref(), &core.config.dir, -1)?;
            }
        }
        // Recovery has removed the files that told why logs begin later than the checkpoint says.
        unless_full(self.checkpoint())?;
        Ok(Some(core.broker_epoch.load(Ordering::Relaxed)).filter(|epoch| *epoch >= 0))
    }

    /// True while appends are refused for lack of space. It looks at the disk, so it notices by itself when there is room again.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.core.space.is_full()
    }
}

impl Core {
    /// True if a partition that was opened has lost records. A replica may have been repaired since its recovery.
    pub(super) fn knows_damage(&self) -> bool {
        self.registry.all().iter().any(|entry| match self.more.cluster_member {
            true => entry.touched().is_some_and(|log| !log.damaged_ranges().is_empty()),
            false => entry.report().is_some_and(|report| !report.damaged.is_empty()),
        })
    }
}
