//! How the test controller changes one partition: leader, ISR, eligible leader replicas (ELR) and reassignment. The rules are those of Kafka
//! 4.3.1's `PartitionChangeBuilder` and `PartitionReassignmentReplicas`.

#![forbid(unsafe_code)]

use loglane::Uuid;
use loglane_protocol::messages::{BrokerId, PartitionChangeRecord, PartitionRecord};
use std::fmt;

pub(super) const NO_LEADER: BrokerId = BrokerId(-1);
/// `min.insync.replicas` of all topics.
pub(super) const MIN_ISR: usize = 2;

#[derive(Clone, PartialEq, Eq)]
pub(super) struct PartitionState {
    pub(super) topic: String,
    pub(super) topic_id: Uuid,
    pub(super) index: i32,
    /// Each replica with its directory.
    placed: Vec<(BrokerId, Uuid)>,
    adding: Vec<BrokerId>,
    removing: Vec<BrokerId>,
    pub(super) isr: Vec<BrokerId>,
    pub(super) elr: Vec<BrokerId>,
    last_known_leader: Option<BrokerId>,
    pub(super) leader: BrokerId,
    pub(super) leader_epoch: i32,
    pub(super) partition_epoch: i32,
}

/// What is asked for a partition.
pub(super) struct Change {
    pub(super) isr: Vec<BrokerId>,
    replicas: Vec<BrokerId>,
    adding: Vec<BrokerId>,
    removing: Vec<BrokerId>,
    pub(super) directory: Option<(BrokerId, Uuid)>,
    /// This broker must not be in the ELR.
    pub(super) unclean_shutdown: Option<BrokerId>,
    pub(super) is_preferred: bool,
}

fn without(all: &[BrokerId], some: &[BrokerId]) -> Vec<BrokerId> {
    all.iter().copied().filter(|id| !some.contains(id)).collect()
}

impl Change {
    pub(super) fn of(now: &PartitionState) -> Change {
        Change {
            isr: now.isr.clone(),
            replicas: now.replicas(),
            adding: now.adding.clone(),
            removing: now.removing.clone(),
            directory: None,
            unclean_shutdown: None,
            is_preferred: false,
        }
    }

    pub(super) fn remove_from_isr(&mut self, id: BrokerId) {
        self.isr.retain(|member| *member != id);
    }

    pub(super) fn reassign(&mut self, target: &[BrokerId]) {
        (self.adding, self.removing) =
            (without(target, &self.replicas), without(&self.replicas, target));
        self.replicas = [target, &self.removing].concat();
    }

    fn complete_reassignment(&mut self) {
        let (isr, replicas) =
            (without(&self.isr, &self.removing), without(&self.replicas, &self.removing));
        let needed = if self.adding.len() < self.removing.len() { &replicas } else { &self.adding };
        if without(needed, &isr).is_empty() && (self.removing.is_empty() || !isr.is_empty()) {
            (self.isr, self.replicas, self.adding, self.removing) = (isr, replicas, vec![], vec![]);
        }
    }

    pub(super) fn build(
        mut self,
        before: &PartitionState,
        may_lead: impl Fn(BrokerId) -> bool,
        default_directory: impl Fn(BrokerId) -> Uuid,
    ) -> PartitionState {
        self.complete_reassignment();
        let (mut isr, mut elr) = (self.isr, Vec::new());
        if isr.len() < MIN_ISR {
            elr = without(&[&before.elr[..], &without(&before.isr, &before.elr)].concat(), &isr);
            elr.retain(|id| Some(*id) != self.unclean_shutdown);
        }
        let is_valid = |id: &BrokerId| {
            (isr.contains(id) || isr.is_empty() && elr.contains(id)) && may_lead(*id)
        };
        let preferred = self.replicas.first().copied().filter(|_| self.is_preferred);
        let candidates = preferred.into_iter().chain([before.leader]).chain(self.replicas.clone());
        let last_known =
            before.last_known_leader.filter(|id| isr.is_empty() && elr.is_empty() && may_lead(*id));
        let clean = candidates.into_iter().find(is_valid);
        let any = self
            .replicas
            .iter()
            .copied()
            .find(|id| before.topic == super::clients::UNCLEAN && may_lead(*id));
        let leader = clean.or(last_known).or(any).unwrap_or(NO_LEADER);
        if leader != NO_LEADER && !isr.contains(&leader) {
            isr = vec![leader];
            elr.retain(|id| *id != leader && clean.is_some());
        }
        let directory = |id| match self.directory {
            Some((of, directory)) if of == id => directory,
            _ => before.directory(id).unwrap_or_else(|| default_directory(id)),
        };
        let is_election =
            leader != before.leader || !without(&before.replicas(), &self.replicas).is_empty();
        let mut after = PartitionState {
            placed: self.replicas.iter().map(|id| (*id, directory(*id))).collect(),
            adding: self.adding,
            removing: self.removing,
            isr,
            elr,
            last_known_leader: match leader {
                _ if !is_election => before.last_known_leader,
                NO_LEADER => before.last_known_leader.or(Some(before.leader)),
                _ => None,
            },
            leader,
            leader_epoch: before.leader_epoch + i32::from(is_election),
            ..before.clone()
        };
        after.partition_epoch += i32::from(after != *before);
        after
    }
}

impl PartitionState {
    pub(super) fn new(
        topic: &str,
        topic_id: Uuid,
        index: i32,
        placed: Vec<(BrokerId, Uuid)>,
        isr: Vec<BrokerId>,
    ) -> PartitionState {
        PartitionState {
            topic: topic.to_owned(),
            topic_id,
            index,
            placed,
            adding: Vec::new(),
            removing: Vec::new(),
            leader: isr[0],
            isr,
            elr: Vec::new(),
            last_known_leader: None,
            leader_epoch: 0,
            partition_epoch: 0,
        }
    }

    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.index)
    }

    pub(super) fn replicas(&self) -> Vec<BrokerId> {
        self.placed.iter().map(|(id, _)| *id).collect()
    }

    fn directories(&self) -> Vec<Uuid> {
        self.placed.iter().map(|(_, directory)| *directory).collect()
    }

    /// `None` if the broker has no replica.
    pub(super) fn directory(&self, broker: BrokerId) -> Option<Uuid> {
        self.placed.iter().find(|(id, _)| *id == broker).map(|(_, directory)| *directory)
    }

    pub(super) fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    pub(super) fn record(&self) -> PartitionRecord {
        PartitionRecord::default()
            .with_topic_id(self.topic_id)
            .with_partition_id(self.index)
            .with_replicas(self.replicas())
            .with_directories(self.directories())
            .with_isr(self.isr.iter().map(|id| id.0).collect())
            .with_leader(self.leader)
            .with_leader_epoch(self.leader_epoch)
            .with_partition_epoch(self.partition_epoch)
    }

    /// The record with the fields that have changed, if any has.
    pub(super) fn change_from(&self, before: &PartitionState) -> Option<PartitionChangeRecord> {
        fn changed<T: PartialEq>(
            of: [&PartitionState; 2],
            field: fn(&PartitionState) -> T,
        ) -> Option<T> {
            Some(field(of[0])).filter(|now| *now != field(of[1]))
        }
        let both = [self, before];
        let record = PartitionChangeRecord::default()
            .with_topic_id(self.topic_id)
            .with_partition_id(self.index)
            .with_replicas(changed(both, PartitionState::replicas))
            .with_directories(changed(both, PartitionState::directories))
            .with_adding_replicas(changed(both, |one| one.adding.clone()))
            .with_removing_replicas(changed(both, |one| one.removing.clone()))
            .with_isr(changed(both, |one| one.isr.clone()))
            .with_eligible_leader_replicas(changed(both, |one| one.elr.clone()))
            .with_last_known_elr(changed(both, |one| one.last_known_leader.into_iter().collect()));
        let is_election = self.leader_epoch > before.leader_epoch;
        (self != before).then(|| if is_election { record.with_leader(self.leader) } else { record })
    }
}

impl fmt::Display for PartitionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
        let offline = self.placed.iter().filter(|(_, dir)| *dir == crate::cluster::image::LOST);
        write!(
            f,
            "{} has leader {} in epoch {}, replicas {:?}, ISR {:?}, ELR {:?}, offline {:?}",
            self.name(),
            self.leader.0,
            self.leader_epoch,
            ids(&self.replicas()),
            ids(&self.isr),
            ids(&self.elr),
            offline.map(|(id, _)| id.0).collect::<Vec<_>>(),
        )
    }
}
