//! The state of the test controller, by Kafka's rules for fencing, the ISR and eligible leader replicas (Kafka 4.3.1: `ClusterControlManager`,
//! `BrokerHeartbeatManager`, `ReplicationControlManager`). Each change is a batch of the metadata log, and is committed at once.

#![forbid(unsafe_code)]

use super::election::{Change, MIN_ISR, NO_LEADER, PartitionState};
use super::network::CONTROLLERS;
use super::scheduler::{Key, notify};
use super::{text, world};
use crate::configs::resource;
use bytes::{Bytes, BytesMut};
use loglane::Uuid;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::register_broker_record::BrokerEndpoint;
use loglane_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest,
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId, BrokerRegistrationChangeRecord,
    BrokerRegistrationRequest, ConfigRecord, FeatureLevelRecord, MetadataRecord,
    RegisterBrokerRecord, TopicRecord, alter_partition_request, alter_partition_response,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// `broker.session.timeout.ms`.
pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
const FEATURES: [(&str, i16); 5] = [
    ("metadata.version", 30),
    ("eligible.leader.replicas.version", 1),
    ("group.version", 1),
    ("share.version", 1),
    ("transaction.version", 2),
];

/// The directory of a replica whose broker has not registered (`DirectoryId.UNASSIGNED`).
const UNASSIGNED: Uuid = Uuid::from_u128(1);

pub(super) struct Quorum {
    /// The active controller, and its epoch.
    pub(super) leader: (usize, i32),
    /// The batches of the metadata log, by their first offsets.
    pub(super) log: BTreeMap<i64, Bytes>,
    pub(super) end_offset: i64,
    unwritten: Vec<MetadataRecord>,
    brokers: BTreeMap<BrokerId, Registration>,
    pub(super) partitions: Vec<PartitionState>,
}

struct Registration {
    epoch: i64,
    incarnation: Uuid,
    directory: Uuid,
    is_fenced: bool,
    /// The offset that all active brokers have to reach before its controlled shutdown ends.
    shutdown_offset: Option<i64>,
    metadata_offset: i64,
    session_end: Option<Duration>,
}

impl Registration {
    fn is_active(&self) -> bool {
        !self.is_fenced && self.shutdown_offset.is_none()
    }

    fn has(&self, directory: Uuid) -> bool {
        directory == self.directory || directory == UNASSIGNED
    }
}

impl Quorum {
    pub(super) fn new() -> Quorum {
        let (log, unwritten, brokers, partitions) = Default::default();
        let leader = (CONTROLLERS[0], 1);
        let mut quorum = Quorum { leader, log, end_offset: 0, unwritten, brokers, partitions };
        for (name, feature_level) in FEATURES {
            quorum.add(FeatureLevelRecord { name: text(name), feature_level });
        }
        quorum.set(resource::BROKER, "", "min.insync.replicas", &MIN_ISR.to_string());
        quorum.set(resource::GROUP, super::shares::GROUP, "share.auto.offset.reset", "earliest");
        quorum
    }

    fn add(&mut self, record: impl Into<MetadataRecord>) {
        self.unwritten.push(record.into());
    }

    fn set(&mut self, resource_type: i8, resource: &str, name: &str, value: &str) {
        let (resource_name, name, value) = (text(resource), text(name), Some(text(value)));
        self.add(ConfigRecord { resource_type, resource_name, name, value });
    }

    /// Writes what has changed to the log.
    pub(super) fn commit(&mut self) {
        if self.unwritten.is_empty() {
            return;
        }
        let (mut batch, first) = (BatchBuilder::new(Codec::None), self.end_offset);
        for record in self.unwritten.drain(..) {
            let version = match record {
                MetadataRecord::RegisterBroker(_) => 3,
                MetadataRecord::Partition(_) | MetadataRecord::PartitionChange(_) => 2,
                MetadataRecord::BrokerRegistrationChange(_) => 1,
                _ => 0,
            };
            let mut value = BytesMut::new();
            record.encode(&mut value, version).unwrap();
            batch.append(1, None, Some(&value), &[]).unwrap();
            self.end_offset += 1;
        }
        let mut batch = batch.build().unwrap();
        stamp(&mut batch, first, self.leader.1);
        self.log.insert(first, batch.into());
        notify(Key::Metadata);
    }

    /// The other controller becomes the active one. It gives each broker a new session.
    pub(super) fn fail_over(&mut self) {
        let other = CONTROLLERS.into_iter().find(|node| *node != self.leader.0).unwrap();
        self.leader = (other, self.leader.1 + 1);
        let unfenced = self.brokers.values_mut().filter(|broker| !broker.is_fenced);
        unfenced.for_each(|broker| broker.session_end = Some(world().now.get() + SESSION_TIMEOUT));
        notify(Key::Metadata);
    }

    pub(super) fn partition(&self, topic: &str, index: i32) -> Option<&PartitionState> {
        self.partitions.iter().find(|one| one.topic == topic && one.index == index)
    }

    pub(super) fn is_active(&self, broker: BrokerId) -> bool {
        self.brokers.get(&broker).is_some_and(Registration::is_active)
    }

    pub(super) fn create_topic(
        &mut self,
        name: &str,
        count: i32,
        settings: &[(&str, &str)],
    ) -> Result<(), Code> {
        if self.partition(name, 0).is_some() {
            return Err(Code::TopicAlreadyExists);
        }
        let mut replicas: Vec<BrokerId> = self.brokers.keys().copied().collect();
        let active = replicas.iter().filter(|id| self.is_active(**id)).count();
        if replicas.len() < 3 || active < MIN_ISR {
            // Kafka would make the topic with one active broker. Its ISR would begin below the minimum without an ELR.
            return Err(Code::InvalidReplicationFactor);
        }
        let topic_id = world().random_id();
        self.add(TopicRecord { name: text(name).into(), topic_id });
        settings.iter().for_each(|(key, value)| self.set(resource::TOPIC, name, key, value));
        for index in 0..count {
            replicas.rotate_left(world().index(3));
            let isr = replicas.iter().copied().filter(|id| self.is_active(*id)).collect();
            let placed = replicas.iter().map(|id| (*id, self.brokers[id].directory)).collect();
            let partition = PartitionState::new(name, topic_id, index, placed, isr);
            self.add(partition.record());
            self.partitions.push(partition);
        }
        Ok(())
    }

    /// Changes a partition. No broker of `excluded` is elected.
    fn change(&mut self, place: usize, excluded: BrokerId, edit: impl FnOnce(&mut Change)) {
        let before = self.partitions[place].clone();
        let mut change = Change::of(&before);
        edit(&mut change);
        // The directories are those from before the change, as with Kafka's `LeaderAcceptor`.
        let may_lead = |id: BrokerId| {
            let has_directory =
                || before.directory(id).is_none_or(|dir| self.brokers[&id].has(dir));
            id != excluded && self.is_active(id) && has_directory()
        };
        let after = change.build(&before, may_lead, |id| self.brokers[&id].directory);
        if let Some(record) = after.change_from(&before) {
            tracing::info!("controller: {after}");
            self.add(record);
            self.partitions[place] = after;
        }
    }

    fn change_all(
        &mut self,
        excluded: BrokerId,
        applies: impl Fn(&PartitionState) -> bool,
        edit: impl Fn(&mut Change),
    ) {
        for place in 0..self.partitions.len() {
            if applies(&self.partitions[place]) {
                self.change(place, excluded, &edit);
            }
        }
    }

    fn remove_from_isrs(&mut self, id: BrokerId) {
        self.change_all(id, |one| one.isr.contains(&id), |change| change.remove_from_isr(id));
    }

    fn change_registration(&mut self, id: BrokerId, fenced: i8, in_controlled_shutdown: i8) {
        let record = BrokerRegistrationChangeRecord::default()
            .with_broker_id(id)
            .with_broker_epoch(self.brokers[&id].epoch)
            .with_fenced(fenced)
            .with_in_controlled_shutdown(in_controlled_shutdown);
        tracing::info!(broker = id.0, fenced, in_controlled_shutdown, "controller");
        self.add(record);
    }

    fn fence(&mut self, id: BrokerId) {
        self.remove_from_isrs(id);
        self.change_registration(id, 1, 0);
        let broker = self.brokers.get_mut(&id).unwrap();
        (broker.is_fenced, broker.session_end) = (true, None);
    }

    /// Fences the brokers whose sessions have expired.
    pub(super) fn expire_sessions(&mut self) {
        for id in self.brokers.keys().copied().collect::<Vec<_>>() {
            let broker = &self.brokers[&id];
            if !broker.is_fenced && broker.session_end.is_none_or(|end| end <= world().now.get()) {
                self.fence(id);
            }
        }
    }

    fn check_epoch(&self, id: BrokerId, epoch: i64) -> Result<(), Code> {
        let broker = self.brokers.get(&id).ok_or(Code::StaleBrokerEpoch)?;
        if broker.epoch == epoch { Ok(()) } else { Err(Code::StaleBrokerEpoch) }
    }

    /// Returns the broker's epoch.
    pub(super) fn register(&mut self, request: &BrokerRegistrationRequest) -> Result<i64, Code> {
        let (id, now) = (request.broker_id, world().now.get());
        match self.brokers.get(&id) {
            Some(known) if known.incarnation == request.incarnation_id => return Ok(known.epoch),
            Some(known) if known.session_end.is_some_and(|end| end > now) => {
                return Err(Code::DuplicateBrokerRegistration);
            }
            Some(known) if known.epoch == request.previous_broker_epoch => {
                self.remove_from_isrs(id)
            }
            // After an unclean shutdown the broker may have lost records.
            _ => self.change_all(
                id,
                |one| one.isr.contains(&id) || one.elr.contains(&id),
                |change| {
                    change.remove_from_isr(id);
                    change.unclean_shutdown = Some(id);
                },
            ),
        }
        let epoch = self.end_offset + self.unwritten.len() as i64;
        let endpoints = request.listeners.iter().map(|listener| BrokerEndpoint {
            name: listener.name.clone(),
            host: listener.host.clone(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        });
        let record = RegisterBrokerRecord::default()
            .with_broker_id(id)
            .with_broker_epoch(epoch)
            .with_incarnation_id(request.incarnation_id)
            .with_end_points(endpoints.collect())
            .with_rack(None)
            .with_log_dirs(request.log_dirs.clone());
        self.add(record);
        let registration = Registration {
            epoch,
            incarnation: request.incarnation_id,
            directory: request.log_dirs[0],
            is_fenced: true,
            shutdown_offset: None,
            metadata_offset: -1,
            session_end: None,
        };
        self.brokers.insert(id, registration);
        Ok(epoch)
    }

    pub(super) fn heartbeat(
        &mut self,
        request: &BrokerHeartbeatRequest,
    ) -> Result<BrokerHeartbeatResponse, Code> {
        let id = request.broker_id;
        self.check_epoch(id, request.broker_epoch)?;
        let is_caught_up = request.current_metadata_offset >= request.broker_epoch;
        let leads = self.partitions.iter().any(|partition| partition.leader == id);
        let active = self.brokers.values().filter(|broker| broker.is_active());
        let lowest_offset = active.map(|broker| broker.metadata_offset).min().unwrap_or(i64::MAX);
        let Registration { is_fenced, shutdown_offset, .. } = self.brokers[&id];
        let mut should_shut_down = false;
        match shutdown_offset {
            _ if is_fenced && request.want_shut_down => should_shut_down = true,
            _ if is_fenced && is_caught_up && !request.want_fence => {
                self.change_registration(id, -1, 0);
                self.brokers.get_mut(&id).unwrap().is_fenced = false;
                self.change_all(NO_LEADER, |one| one.leader == NO_LEADER, |_| {});
            }
            _ if is_fenced => {}
            Some(offset) => should_shut_down = !leads && offset <= lowest_offset,
            None if request.want_shut_down && leads && !request.want_fence => {
                self.change_registration(id, 0, 1);
                self.remove_from_isrs(id);
                let offset = self.end_offset + self.unwritten.len() as i64 - 1;
                self.brokers.get_mut(&id).unwrap().shutdown_offset = Some(offset);
            }
            None if request.want_shut_down => should_shut_down = true,
            None if request.want_fence => self.fence(id),
            None => {}
        }
        if should_shut_down && !is_fenced {
            self.fence(id);
        }
        let broker = self.brokers.get_mut(&id).unwrap();
        broker.metadata_offset = request.current_metadata_offset;
        broker.session_end = (!broker.is_fenced).then(|| world().now.get() + SESSION_TIMEOUT);
        let is_fenced = broker.is_fenced;
        Ok(BrokerHeartbeatResponse {
            is_caught_up,
            is_fenced,
            should_shut_down,
            ..Default::default()
        })
    }

    fn place_of(&self, topic_id: Uuid, index: i32) -> Option<usize> {
        self.partitions.iter().position(|one| (one.topic_id, one.index) == (topic_id, index))
    }

    pub(super) fn alter_partition(
        &mut self,
        request: &AlterPartitionRequest,
    ) -> Result<AlterPartitionResponse, Code> {
        self.check_epoch(request.broker_id, request.broker_epoch)?;
        let mut response = AlterPartitionResponse::default();
        for topic in &request.topics {
            let partitions = topic.partitions.iter().map(|asked| {
                let data = alter_partition_response::PartitionData::default();
                let data = data.with_partition_index(asked.partition_index);
                match self.alter_isr(request.broker_id, topic.topic_id, asked) {
                    Ok(now) => data
                        .with_leader_id(now.leader)
                        .with_leader_epoch(now.leader_epoch)
                        .with_partition_epoch(now.partition_epoch)
                        .with_isr(now.isr.clone()),
                    Err(code) => data.with_error_code(code.code()),
                }
            });
            let (topic_id, partitions) = (topic.topic_id, partitions.collect());
            response.topics.push(alter_partition_response::TopicData { topic_id, partitions });
        }
        Ok(response)
    }

    fn alter_isr(
        &mut self,
        leader: BrokerId,
        topic_id: Uuid,
        asked: &alter_partition_request::PartitionData,
    ) -> Result<&PartitionState, Code> {
        let place = self.place_of(topic_id, asked.partition_index).ok_or(Code::UnknownTopicId)?;
        let (now, members) = (&self.partitions[place], &asked.new_isr_with_epochs);
        let isr: Vec<BrokerId> = members.iter().map(|member| member.broker_id).collect();
        let is_eligible = |member: &alter_partition_request::BrokerState| {
            let is_current = self.check_epoch(member.broker_id, member.broker_epoch).is_ok();
            self.is_active(member.broker_id) && (member.broker_epoch == -1 || is_current)
        };
        assert!(
            asked.leader_epoch <= now.leader_epoch && asked.partition_epoch <= now.partition_epoch
        );
        if asked.leader_epoch < now.leader_epoch {
            return Err(Code::FencedLeaderEpoch);
        } else if leader != now.leader {
            return Err(Code::InvalidRequest);
        } else if asked.partition_epoch < now.partition_epoch {
            return Err(Code::InvalidUpdateVersion);
        } else if !isr.contains(&leader) || isr.iter().any(|id| now.directory(*id).is_none()) {
            return Err(Code::InvalidRequest);
        } else if !members.iter().all(is_eligible) {
            return Err(Code::IneligibleReplica);
        }
        self.change(place, NO_LEADER, |change| change.isr = isr);
        let now = &self.partitions[place];
        if now.leader == leader { Ok(now) } else { Err(Code::NewLeaderElected) }
    }

    pub(super) fn assign_to_dirs(
        &mut self,
        request: &AssignReplicasToDirsRequest,
    ) -> Result<(), Code> {
        let id = request.broker_id;
        self.check_epoch(id, request.broker_epoch)?;
        for directory in &request.directories {
            for topic in &directory.topics {
                for asked in &topic.partitions {
                    let place = self.place_of(topic.topic_id, asked.partition_index);
                    let has = |place: &usize| self.partitions[*place].directory(id).is_some();
                    let Some(place) = place.filter(has) else { continue };
                    self.change(place, NO_LEADER, |change| {
                        change.directory = Some((id, directory.id))
                    });
                    if !self.brokers[&id].has(directory.id) {
                        self.change(place, id, |change| change.remove_from_isr(id));
                    }
                }
            }
        }
        Ok(())
    }

    /// AlterPartitionReassignments, unless one is under way.
    pub(super) fn reassign(&mut self, place: usize, target: &[BrokerId]) {
        if !self.partitions[place].is_reassigning() {
            self.change(place, NO_LEADER, |change| change.reassign(target));
        }
    }

    /// ElectLeaders for the preferred replica.
    pub(super) fn elect_preferred(&mut self, place: usize) {
        self.change(place, NO_LEADER, |change| change.is_preferred = true);
    }
}
