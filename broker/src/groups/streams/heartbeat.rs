//! StreamsGroupHeartbeat: a member joins, or reports its tasks (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::tasks::{CurrentAssignment, Role, Tasks, conflicts, from_lists, to_lists};
use super::topology::{PARTITIONS_MAX, Plan, Status, sources};
use super::{Changes, Code, GroupContext, RecordKey, Refusal, StreamsGroup};
use crate::groups::modern::{JOIN, pairs, unknown, without_epochs};
use bytes::{Bytes, BytesMut};
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::streams_group_heartbeat_request::{
    TaskIds as OwnedTaskIds, Topology as SentTopology,
};
use loglane_protocol::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, Status as WireStatus, TaskIds, TopicPartition,
};
use loglane_protocol::messages::streams_group_member_metadata_value::{
    Endpoint as StoredEndpoint, KeyValue,
};
use loglane_protocol::messages::streams_group_metadata_value::LastAssignmentConfig;
use loglane_protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, StreamsGroupMemberMetadataValue,
    StreamsGroupTopologyValue,
};
use loglane_protocol::{Message, StrBytes};

/// How often members are to say how far their tasks are, and how far behind a task may be that takes over. These are Kafka's defaults. Like
/// Kafka 4.4.0 this broker does nothing with what they say.
const TASK_OFFSETS_MS: i32 = 60_000;
const RECOVERY_LAG: i64 = 10_000;
/// The setting that a target is made with, by Kafka's name.
const STANDBYS: &str = "num.standby.replicas";

/// A heartbeat, and who sends it.
pub(in crate::groups) struct Heartbeat<'a> {
    pub(in crate::groups) request: &'a StreamsGroupHeartbeatRequest,
    pub(in crate::groups) client_id: StrBytes,
    pub(in crate::groups) client_host: StrBytes,
}

/// What comes of a heartbeat.
pub(in crate::groups) struct HeartbeatResult {
    pub(in crate::groups) response: StreamsGroupHeartbeatResponse,
    pub(in crate::groups) changes: Changes,
    /// Topics that the application needs, and the broker has to make.
    pub(in crate::groups) missing: Vec<CreatableTopic>,
}

impl StreamsGroup {
    pub(in crate::groups) fn heartbeat(
        &mut self,
        heartbeat: &Heartbeat<'_>,
        context: &GroupContext<'_>,
    ) -> Result<HeartbeatResult, Refusal> {
        let request = heartbeat.request;
        let (id, owned) = (&request.member_id, owned(request)?);
        let replaced = self.admit(request, owned.as_ref(), context)?;
        let new_topology = self.new_topology(request.topology.as_ref())?;
        let new_plan = self.new_plan(new_topology.as_ref(), context)?;
        let plan = new_plan.as_ref().or(self.plan.as_ref().map(|(_, plan)| plan));
        check_tasks(plan, owned.as_ref())?;

        // From here on nothing is refused, so that the group is what the log has of it.
        let mut changes = Changes::new();
        if self.is_empty() && context.rules.initial_delay_ms > 0 && self.delay_due_ms.is_none() {
            self.delay_due_ms = Some(context.now.steady_ms + context.rules.initial_delay_ms);
        }
        let id = super::super::own(id);
        if let Some(replaced) = replaced {
            self.members.replace(&replaced, &id, &mut changes);
        }
        let before = self.members.get(&id).map(|member| member.current.clone());
        let is_changed = self.update_metadata(&id, heartbeat, &mut changes);
        if let Some(topology) = &new_topology {
            self.put(RecordKey::Topology, topology, &mut changes);
        }
        if let Some(plan) = new_plan {
            self.plan = Some((context.topics_version, plan));
        }
        self.follow(is_changed, context, &mut changes);
        let mut statuses = Vec::new();
        if let Some((known, own)) = self.stale_epoch(&id) {
            let message = format!("the group has topology {known}, and the member {own}");
            statuses.push(status(Status::StaleTopology, message));
        }
        if let Some(why) = self.update_targets(context, &mut changes) {
            statuses.push(status(Status::AssignmentDelayed, why.to_owned()));
        }
        // No member gets tasks during the initial delay.
        let nothing = Tasks::new();
        let target = (self.target.assignment_epoch, self.delay_due_ms.map(|_| &nothing));
        changes.extend(self.members.reconcile(
            &id,
            target,
            owned.as_ref(),
            context.now.steady_ms,
            conflicts,
        ));
        if request.shutdown_application {
            self.stop(&id);
        }
        let response =
            self.response_for(&id, before.as_ref(), owned.as_ref(), request, context, statuses);
        let plan = self.plan.as_ref().map(|(_, plan)| plan);
        let missing = plan.map(|plan| plan.missing.clone()).unwrap_or_default();
        Ok(HeartbeatResult { response: response?, changes, missing })
    }

    /// The topology that a member brings, if the group has none. A member with an older one is let in, and told.
    fn new_topology(
        &self,
        sent: Option<&SentTopology>,
    ) -> Result<Option<StreamsGroupTopologyValue>, Refusal> {
        let Some(sent) = sent else { return Ok(None) };
        let sent = stored(sent).ok_or_else(|| {
            let message = "the topology cannot be stored";
            Refusal::new(Code::StreamsInvalidTopology, message)
        })?;
        match &self.topology {
            None => Ok(Some(sent)),
            Some(known) if known.epoch > sent.epoch || is_same(known, &sent) => Ok(None),
            Some(_) => {
                let message = "the group has another topology, which cannot be changed: delete the \
                               group, or give the application another id";
                Err(Refusal::new(Code::InvalidRequest, message))
            }
        }
    }

    /// What the topics make of the topology, if that or a topic has changed.
    fn new_plan(
        &self,
        new: Option<&StreamsGroupTopologyValue>,
        context: &GroupContext<'_>,
    ) -> Result<Option<Plan>, Refusal> {
        let is_known = self.plan.as_ref().is_some_and(|(seen, _)| *seen == context.topics_version);
        match new.or(self.topology.as_ref()) {
            Some(_) if new.is_none() && is_known => Ok(None),
            Some(topology) => Plan::new(topology, context.topic).map(Some),
            None => {
                let message = "the group has no topology: the member has to join again";
                Err(Refusal::new(Code::FencedMemberEpoch, message))
            }
        }
    }

    /// Takes in the member's metadata. True if tasks have to be assigned anew for that.
    fn update_metadata(
        &mut self,
        id: &StrBytes,
        heartbeat: &Heartbeat<'_>,
        changes: &mut Changes,
    ) -> bool {
        let request = heartbeat.request;
        let known = self.members.get(id).map(|member| &member.metadata);
        let mut metadata = known.cloned().unwrap_or_else(|| {
            StreamsGroupMemberMetadataValue::default()
                .with_instance_id(None)
                .with_rack_id(None)
                .with_topology_epoch(-1)
        });
        if request.instance_id.is_some() {
            metadata.instance_id.clone_from(&request.instance_id);
        }
        if request.rack_id.is_some() {
            metadata.rack_id.clone_from(&request.rack_id);
        }
        if request.rebalance_timeout_ms != -1 {
            metadata.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(topology) = &request.topology {
            metadata.topology_epoch = topology.epoch;
        }
        if let Some(process) = &request.process_id {
            metadata.process_id = process.clone();
        }
        if let Some(endpoint) = &request.user_endpoint {
            let stored = StoredEndpoint::default().with_host(endpoint.host.clone());
            metadata.user_endpoint = Some(stored.with_port(endpoint.port));
        }
        if let Some(tags) = &request.client_tags {
            let tags = tags.iter().map(|tag| {
                KeyValue::default().with_key(tag.key.clone()).with_value(tag.value.clone())
            });
            metadata.client_tags = tags.collect();
            metadata.client_tags.sort_by(|one, other| one.key.cmp(&other.key));
        }
        (metadata.client_id, metadata.client_host) =
            (heartbeat.client_id.clone(), heartbeat.client_host.clone());
        if known == Some(&metadata) {
            return false;
        }
        // A static member may come back from another address.
        let is_same = |known: &StreamsGroupMemberMetadataValue| {
            known.topology_epoch == metadata.topology_epoch
                && known.rack_id == metadata.rack_id
                && known.client_tags == metadata.client_tags
                && known.process_id == metadata.process_id
        };
        let is_static = metadata.instance_id.is_some();
        let has_changed = !known.is_some_and(|known| is_static && is_same(known));
        self.put(RecordKey::Member(id.clone()), &metadata, changes);
        has_changed
    }

    /// Starts a new epoch if a member, a topic or a setting has changed.
    fn follow(&mut self, is_changed: bool, context: &GroupContext<'_>, changes: &mut Changes) {
        let Some((_, plan)) = &self.plan else { return };
        let epoch = self.topology.as_ref().map(|topology| topology.epoch);
        let valid_epoch = epoch.filter(|_| plan.not_ready.is_none()).unwrap_or(-1);
        let standbys = StrBytes::from_string(context.rules.standbys.to_string());
        let setting = LastAssignmentConfig::default()
            .with_key(StrBytes::from_static_str(STANDBYS))
            .with_value(standbys);
        let value = self
            .value
            .clone()
            .with_metadata_hash(plan.hash)
            .with_validated_topology_epoch(valid_epoch)
            .with_last_assignment_configs(Some(vec![setting]));
        if is_changed || value != self.value {
            self.begin_epoch(value, changes);
        }
    }

    /// The epochs of the group's topology and of the member's, if that is an older one.
    fn stale_epoch(&self, id: &StrBytes) -> Option<(i32, i32)> {
        let (known, own) =
            (self.topology.as_ref()?.epoch, self.members.get(id)?.metadata.topology_epoch);
        (own < known).then_some((known, own))
    }

    fn response_for(
        &mut self,
        id: &StrBytes,
        before: Option<&CurrentAssignment>,
        owned: Option<&Tasks>,
        request: &StreamsGroupHeartbeatRequest,
        context: &GroupContext<'_>,
        mut statuses: Vec<WireStatus>,
    ) -> Result<StreamsGroupHeartbeatResponse, Refusal> {
        let Some(member) = self.members.get_mut(id) else { return Err(unknown(id)) };
        member.renew(context.now.steady_ms, context.rules.session_timeout_ms);
        let (current, has_endpoint) = (&member.current, member.metadata.user_endpoint.is_some());
        let mut response = StreamsGroupHeartbeatResponse::default()
            .with_member_id(id.clone())
            .with_member_epoch(current.epoch)
            .with_heartbeat_interval_ms(context.rules.heartbeat_interval_ms)
            .with_task_offset_interval_ms(TASK_OFFSETS_MS)
            .with_acceptable_recovery_lag(RECOVERY_LAG);
        let is_new = request.member_epoch == JOIN
            || before.is_none_or(|before| before.assigned != current.assigned);
        // A member with its previous epoch, or with other tasks than it was given, may have missed an answer.
        let has_missed = before.is_some_and(|before| before.epoch != request.member_epoch)
            || owned.is_some_and(|owned| without_epochs(&current.assigned) != *owned);
        if is_new || has_missed {
            let [active, standby, warmup] = to_lists(&current.assigned, |(_, subtopology), all| {
                TaskIds::default()
                    .with_subtopology_id(subtopology.clone())
                    .with_partitions(all.keys().copied().collect())
            })
            .map(Some);
            response = response
                .with_active_tasks(active)
                .with_standby_tasks(standby)
                .with_warmup_tasks(warmup);
            self.endpoints_epoch += i32::from(has_endpoint && is_new);
        }
        if self.endpoints_epoch != request.endpoint_information_epoch {
            response.partitions_by_user_endpoint = Some(self.endpoints(context));
        }
        response.endpoint_information_epoch = self.endpoints_epoch;
        if let Some((why, message)) =
            self.plan.as_ref().and_then(|(_, plan)| plan.not_ready.as_ref())
        {
            statuses.push(status(*why, message.clone()));
        }
        if let Some(shutdown_by) = &self.shutdown_by {
            let message = format!("member {shutdown_by} has stopped the whole application");
            statuses.push(status(Status::ShutDown, message));
        }
        Ok(response.with_status(Some(statuses)))
    }

    /// Where the state of each partition can be asked for.
    fn endpoints(&self, context: &GroupContext<'_>) -> Vec<EndpointToPartitions> {
        let topology = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        let topics_of = |current: &CurrentAssignment, role: Role| -> Vec<TopicPartition> {
            let subtopologies = topology.clone().flat_map(|subtopology| {
                sources(subtopology).map(move |topic| (subtopology, topic))
            });
            let topics = subtopologies.filter_map(|(subtopology, topic)| {
                let (_, count) = (context.topic)(topic)?;
                let own = current.assigned.get(&(role, subtopology.subtopology_id.clone()))?;
                let partitions: Vec<i32> =
                    own.range(..count).map(|(partition, _)| *partition).collect();
                let found = TopicPartition::default().with_topic(topic.clone().into());
                (!partitions.is_empty()).then(|| found.with_partitions(partitions))
            });
            topics.collect()
        };
        let endpoints = self.members.values().filter_map(|member| {
            let endpoint = member.metadata.user_endpoint.as_ref()?;

            let endpoint =
                Endpoint::default().with_host(endpoint.host.clone()).with_port(endpoint.port);
            let known = EndpointToPartitions::default()
                .with_user_endpoint(endpoint)
                .with_active_partitions(topics_of(&member.current, Role::Active))
                .with_standby_partitions(topics_of(&member.current, Role::Standby));
            Some(known)
        });
        endpoints.collect()
    }
}

fn status(status: Status, detail: String) -> WireStatus {
    let statuses = WireStatus::default().with_status_code(status as i8);
    statuses.with_status_detail(StrBytes::from_string(detail))
}

/// What a member says that it has. It says all of it, or nothing.
fn owned(request: &StreamsGroupHeartbeatRequest) -> Result<Option<Tasks>, Refusal> {
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let [Some(active), Some(standby), Some(warmup)] = lists else { return Ok(None) };
    let lists = [active, standby, warmup].map(Vec::as_slice);
    let count = |list: &[OwnedTaskIds]| {
        list.iter().map(|subtopology| subtopology.partitions.len()).sum::<usize>()
    };
    if lists.into_iter().any(|list| count(list) > PARTITIONS_MAX) {
        let message = format!("no topology has more than {PARTITIONS_MAX} tasks");
        return Err(Refusal::new(Code::InvalidRequest, message));
    }
    Ok(Some(from_lists(lists, |_, subtopology| {
        (subtopology.subtopology_id.clone(), subtopology.partitions.clone())
    })))
}

/// The topology as the log has it: in the same bytes as the request.
fn stored(topology: &SentTopology) -> Option<StreamsGroupTopologyValue> {
    let mut bytes = BytesMut::with_capacity(256);
    topology.encode_in::<StreamsGroupHeartbeatRequest>(&mut bytes, 0).ok()?;
    StreamsGroupTopologyValue::decode(&mut Bytes::from(bytes), 0).ok()
}

/// The order of the subtopologies means nothing.
fn is_same(one: &StreamsGroupTopologyValue, other: &StreamsGroupTopologyValue) -> bool {
    let has = |subtopology| other.subtopologies.contains(subtopology);
    one.epoch == other.epoch
        && one.subtopologies.len() == other.subtopologies.len()
        && one.subtopologies.iter().all(has)
}

/// Nobody can have a task that the topology does not have.
fn check_tasks(plan: Option<&Plan>, owned: Option<&Tasks>) -> Result<(), Refusal> {
    let Some(plan) = plan.filter(|plan| plan.not_ready.is_none()) else { return Ok(()) };
    for ((_, subtopology), partition) in owned.into_iter().flat_map(pairs) {
        if plan
            .subtopologies
            .get(subtopology)
            .is_none_or(|known| !(0..known.tasks).contains(&partition))
        {
            let message = format!("the topology has no task {subtopology}_{partition}");
            return Err(Refusal::new(Code::InvalidRequest, message));
        }
    }
    Ok(())
}
