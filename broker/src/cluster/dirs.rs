//! The log directories of a member (Kafka: `LogManager`). Each has an engine of its own, so its journal is on the same disk as its logs.

#![forbid(unsafe_code)]

use super::{Fault, Node};
use crate::error::Error;
use loglane::{Engine, EventKind, TopicPartition, Uuid};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub(crate) struct Dir {
    /// The `directory.id` of its `meta.properties`.
    pub(crate) id: Uuid,
    pub(crate) engine: Arc<Engine>,
    cordon: Arc<AtomicBool>,
    /// The first event of the engine that [`Dir::poll_damage`] has not seen.
    next_event: AtomicU64,
}

impl Dir {
    pub(super) fn new(id: Uuid, engine: &Arc<Engine>, cordon: Arc<AtomicBool>) -> Arc<Dir> {
        Arc::new(Dir { id, engine: Arc::clone(engine), cordon, next_event: AtomicU64::new(0) })
    }

    /// It gets no new replicas while another directory can take them.
    pub(crate) fn is_cordoned(&self) -> bool {
        self.cordon.load(Ordering::Relaxed)
    }

    /// Reads the ids of the directories, which all have to belong to this node. `engines` has them in the order of `log.dirs`.
    pub(super) fn read_all(
        node: &Node,
        engines: &[Arc<Engine>],
        cordons: &[Arc<AtomicBool>],
    ) -> Result<Vec<Arc<Dir>>, Error> {
        let mut dirs: Vec<Arc<Dir>> = Vec::new();
        for (engine, cordon) in engines.iter().zip(cordons) {
            let (read, path) = (Node::read(engine.dir(), node.id)?, engine.dir().display());
            let help = "take it out of log.dirs, or format it anew with kafka-storage.sh";
            if read.cluster != node.cluster {
                return Err(Error::cluster(
                    format!("{path} belongs to the cluster {}", read.cluster),
                    help,
                ));
            }
            if dirs.iter().any(|other| other.id == read.directory) {
                return Err(Error::cluster(
                    format!("{path} has the directory.id of another directory"),
                    help,
                ));
            }
            dirs.push(Dir::new(read.directory, engine, Arc::clone(cordon)));
        }
        Ok(dirs)
    }

    /// The partitions in which damage may have been found since the last call.
    ///
    /// # Errors
    /// If the directory cannot serve its replicas any more.
    pub(super) fn poll_damage(&self) -> Result<Vec<TopicPartition>, Fault> {
        use EventKind::{CallbackPanicked, DamageFound, PartitionFailed, PartitionSuspended};
        let read = self.engine.events(self.next_event.load(Ordering::Relaxed));
        self.next_event.store(read.next, Ordering::Relaxed);
        let failed = read.events.iter().find(|event| {
            matches!(event.kind, CallbackPanicked | PartitionFailed | PartitionSuspended)
        });
        if let Some(event) = failed {
            let (dir, why) = (self.engine.dir().display(), &event.text);
            return Err(Fault(format!(
                "{dir} has failed, so other brokers have to take over: {why}"
            )));
        }
        if read.dropped > 0 {
            return Ok(self.engine.partition_names());
        }
        let damaged = read.events.iter().filter(|event| event.kind == DamageFound);
        Ok(damaged.filter_map(|event| event.partition.clone()).collect())
    }
}
