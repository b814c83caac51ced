//! Takes replicas with a fault offline and brings them back, and tells the operator what happens to them (Kafka: `LogDirFailureChannel`).

#![forbid(unsafe_code)]

use super::health::{FetchMode, LogEnd, Recovery};
use super::leader_state::IsrProposal;
use super::replica_metadata::{Leader, ReplicaMetadata};
use super::{Replica, Replicas};
use crate::cluster::Image;
use crate::cluster::dir_assignments::DirAssignments;
use crate::cluster::image::LOST;
use crate::collections::{HashMap, HashSet};
use crate::runtime;
use loglane::{DamagedRange, Uuid};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A topic's id and the number of a partition.
pub(super) type Key = (Uuid, i32);

/// A state that needs the operator is logged again after this time.
const LOG_INTERVAL: Duration = Duration::from_secs(300);
/// The time between two requests to let a replica with a longer log into the ISR.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Why a replica that the metadata has for this broker has no [`Replica`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Unserved {
    /// Its topic has tiered storage.
    Tiered,
    /// Its files do not open as a log.
    Corrupt,
    /// Opening it has failed for another reason, such as a full disk.
    Failed,
}

pub(super) struct FaultMonitor<'a> {
    replicas: &'a Replicas,
    dir_assignments: DirAssignments,
    /// Replicas that have a fault, or whose directory in the metadata has to change.
    watched: BTreeMap<Key, WatchedReplica>,
    /// The directories that are full.
    full: HashSet<Uuid>,
}

/// What was last logged and asked for a replica.
#[derive(Default)]
struct WatchedReplica {
    state: Option<(FaultState, Instant)>,
    asked: Option<Instant>,
}

/// What the operator is told.
#[derive(Clone, PartialEq, Eq)]
enum FaultState {
    Damaged,
    LastCopy,
    Incomplete,
    Waiting(Vec<i32>),
    HandingOver(i32),
}

/// What a round has found out.
#[derive(Default)]
pub(super) struct Round {
    /// Topics with a replica that may lead now.
    pub(super) recovered: Vec<Uuid>,
    /// Replicas that must not go on fetching from their log end.
    pub(super) impaired: Vec<Key>,
    /// A replica may lack committed records, and the metadata does not say so.
    pub(super) has_unknown_loss: bool,
}

impl<'a> FaultMonitor<'a> {
    pub(super) fn new(replicas: &'a Replicas, dir_assignments: DirAssignments) -> FaultMonitor<'a> {
        FaultMonitor {
            replicas,
            dir_assignments,
            watched: BTreeMap::new(),
            full: HashSet::default(),
        }
    }

    /// Has the next round look at a replica.
    pub(super) fn add(&mut self, key: Key) {
        self.watched.entry(key).or_default();
    }

    pub(super) fn round(&mut self, image: &Image, unserved: &HashMap<Key, Unserved>) -> Round {
        self.poll_disks();
        let (replicas, full) = (self.replicas, &self.full);
        let standing = |(topic, number): &Key| {
            let topic = image.topics.by_id(topic)?;
            Some(ReplicaMetadata::of(image, topic, topic.partitions.get(number)?, replicas.me().0))
        };
        let (mut round, mut assignments) = (Round::default(), Vec::new());
        self.watched.retain(|key, told| {
            let (Some(replica), Some(now)) = (replicas.get(&key.0, key.1), standing(key)) else {
                return false;
            };
            let is_full = full.contains(&replica.dir.id);
            let (directory, is_healthy) = told.tend(&replica, is_full, &now, &mut round);
            assignments.extend(directory.map(|directory| (directory, *key)));
            !is_healthy || directory.is_some()
        });
        for (key, why) in unserved {
            let goes_offline = standing(key).is_some_and(|now| {
                let may_go = *why == Unserved::Tiered || now.is_replaceable();
                may_go && now.can_go_offline && !now.is_withdrawn()
            });
            assignments.extend(goes_offline.then_some((LOST, *key)));
        }
        // Going offline is urgent, and requests for an election may repeat for long.
        assignments.sort_by_key(|(directory, key)| {
            (*directory != LOST, standing(key).is_some_and(|now| now.directory == Some(*directory)))
        });
        self.dir_assignments.send(&assignments);
        round
    }

    fn poll_disks(&mut self) {
        for dir in &self.replicas.dirs {
            let path = dir.engine.dir().display();
            if !dir.engine.is_full() {
                if self.full.remove(&dir.id) {
                    tracing::info!(dir = %path, "the disk has room again; its replicas catch up and join the ISR");
                }
            } else if self.full.insert(dir.id) {
                tracing::warn!(dir = %path, "the disk is full; its replicas leave the ISR wherever another broker can lead");
                for replica in self.replicas.all().iter().filter(|one| one.dir.id == dir.id) {
                    self.watched.entry((replica.topic_id, replica.number)).or_default();
                }
            }
        }
    }

    pub(super) fn is_full(&self, dir: &Uuid) -> bool {
        self.full.contains(dir)
    }
}

impl WatchedReplica {
    /// Returns the directory to assign the replica to, if the controller has to be told, and whether the replica is healthy.
    fn tend(
        &mut self,
        replica: &Arc<Replica>,
        is_full: bool,
        now: &ReplicaMetadata,
        round: &mut Round,
    ) -> (Option<Uuid>, bool) {
        let log = &replica.log;
        let damage = log.first_damage();
        let epoch = log.leader_epoch().map_or(-1, |epoch| epoch.0);
        let own = LogEnd { epoch, offset: log.log_end_offset().0 };
        let mut health = replica.health();
        health.update(damage.as_ref().map(|damage| damage.offset), is_full, now);
        let recovery = health.recover(own);
        let (wants_offline, is_healthy) = (health.wants_offline(), health.is_healthy());
        let (is_incomplete, (intact, is_copied)) = (health.is_incomplete(), health.take_intact());
        if health.fetch_mode() != FetchMode::Append {
            round.impaired.push((replica.topic_id, replica.number));
        }
        drop(health);

        round.has_unknown_loss |= is_incomplete && !now.is_offline;
        let is_last_copy = now.peers.is_empty() || now.leader == Leader::Me && !wants_offline;
        let state = match recovery {
            Some(Recovery::Wait(ids)) => {
                Some(FaultState::Waiting(ids.iter().map(|id| id.0).collect()))
            }
            Some(Recovery::HandOver(id)) => {
                if self.asked.is_none_or(|asked| runtime::since(asked) >= RETRY_BACKOFF) {
                    self.asked = Some(runtime::now());
                    let (epoch, partition_epoch) = (now.leader_epoch, now.partition_epoch);
                    let isr = vec![replica.context.me, (id, -1)];
                    replica.propose(IsrProposal { epoch, partition_epoch, isr, is_shrink: false });
                }
                Some(FaultState::HandingOver(id.0))
            }
            Some(Recovery::Lead) => {
                let (partition, end) = (log.name(), own.offset);
                tracing::warn!(%partition, end, "no other replica has a longer log, so this one leads; records behind its end are lost, if there were any");
                round.recovered.push(replica.topic_id);
                self.state.take().and(None)
            }
            None if damage.is_some() && is_last_copy => Some(FaultState::LastCopy),
            None if damage.is_some() => Some(FaultState::Damaged),
            None => is_incomplete.then_some(FaultState::Incomplete),
        };
        self.log(replica, state, damage.as_ref());
        for folder in intact {
            let (partition, path) = (log.name(), folder.display());
            if !is_copied {
                tracing::warn!(%partition, folder = %path, "the log may lack records of the segments in this folder, so they are kept");
            } else if let Err(error) = runtime::files(|files| files.remove_dir_all(&folder)) {
                tracing::warn!(%partition, folder = %path, %error, "cannot delete segments that were copied again");
            }
        }

        // A fetch that was under way may have brought it back into the ISR. An incomplete replica gets there by catching up, too.
        let is_out = now.is_offline && (!now.is_in_isr || damage.is_none() && !is_full);
        let directory = match wants_offline {
            true => (!is_out).then_some(LOST),
            false => {
                let is_misplaced = now.directory.is_some_and(|dir| dir != replica.dir.id);
                let awaits_election = now.can_go_offline && now.awaits_election();
                (is_misplaced || awaits_election).then_some(replica.dir.id)
            }
        };
        (directory, is_healthy)
    }

    fn log(&mut self, replica: &Replica, state: Option<FaultState>, damage: Option<&DamagedRange>) {
        let partition = replica.log.name();
        let Some(state) = state else {
            if self.state.take().is_some() {
                replica.context.counters.healed.add(1);
                tracing::info!(%partition, "the replica is whole again");
            }
            return;
        };
        let is_due =
            |at: &Instant| runtime::since(*at) >= LOG_INTERVAL && state != FaultState::Incomplete;
        if self.state.as_ref().is_some_and(|(told, at)| *told == state && !is_due(at)) {
            return;
        }
        let (from, to) = damage.map_or((-1, -1), |one| (one.offset.0, one.next_offset.0));
        match &state {
            FaultState::Damaged => {
                tracing::warn!(%partition, from, to, "the log is damaged; the replica leaves the ISR, and copies the records again from a leader that has them");
            }
            FaultState::LastCopy => {
                tracing::error!(%partition, from, to, "the log is damaged and is the last copy in the ISR; the records around the damage are served. Readers skip the damage if no other replica can have its records");
            }
            FaultState::Incomplete => {
                tracing::info!(%partition, "the replica may lack committed records, and does not lead before it has caught up");
            }
            FaultState::Waiting(brokers) => {
                tracing::warn!(%partition, ?brokers, "elected with a log that may lack committed records; waiting for these brokers, whose logs may be longer. If one is gone for good, run kafka-cluster.sh unregister --id N");
            }
            FaultState::HandingOver(broker) => {
                tracing::warn!(%partition, broker, "elected with a log that lacks records; handing the partition over to the broker with the longest log");
            }
        }
        self.state = Some((state, runtime::now()));
    }
}
