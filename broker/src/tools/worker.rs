//! A share consumer, for `loglane consume --share-group` (Kafka's `KafkaShareConsumer`). It speaks Kafka's protocol in plain text, one request at a
//! time.
//!
//! It reads all partitions of its topic, and not only those that are assigned to it. A killed member keeps its assignment until its session is
//! over, and nobody else would read these partitions meanwhile. The locks of the leader still give each record to one worker.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "this client is no part of a broker")]

use crate::cluster::{Address, ClientSecurity, Connection, Shutdown};
use crate::shares::{ACCEPT, RELEASE, RENEW};
use bytes::Bytes;
use loglane::{Uuid, topic_id_text};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use loglane_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use loglane_protocol::messages::metadata_request::MetadataRequestTopic;
use loglane_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use loglane_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use loglane_protocol::messages::{
    DescribeConfigsRequest, DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId,
    IncrementalAlterConfigsRequest, MetadataRequest, ShareAcknowledgeRequest, ShareFetchRequest,
    ShareGroupHeartbeatRequest, TopicName,
};
use loglane_protocol::{Request, StrBytes};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A broker without records answers after this time.
const WAIT_MS: i32 = 500;

/// What becomes of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
pub enum Verdict {
    /// It is done.
    Accept = ACCEPT,
    /// Another worker may have it.
    Release = RELEASE,
    /// This worker needs more time for it.
    Renew = RENEW,
}

/// Records of one partition.
#[derive(Debug)]
pub struct Delivery {
    /// The number of the partition.
    pub partition: i32,
    /// Whole batches, which may have records of other workers too.
    pub batches: Bytes,
    /// The offsets that are locked for this worker.
    pub offsets: BTreeSet<i64>,
}

/// A member of a group that reads one topic. After an error it is of no use. After [`ErrorKind::InvalidInput`] a new one would fail too.
pub struct Worker {
    /// The next heartbeat, and when it is due.
    beat: (ShareGroupHeartbeatRequest, Instant),
    coordinator: Address,
    topic: TopicName,
    /// Nil until the group has assigned a partition.
    topic_id: Uuid,
    /// The partitions that the worker reads, by their leaders.
    leaders: BTreeMap<Address, BTreeSet<i32>>,
    /// The leaders have loaded the states of all these partitions.
    are_loaded: bool,
    /// Each connection has the epoch of its session.
    connections: BTreeMap<Address, (Connection, i32)>,
    /// The broker that has given the last records.
    last: Address,
}

impl Worker {
    /// Joins a group through a broker at `host:port`. With `from_beginning` the group begins at the first record of partitions that it has not read
    /// yet, unless it has a `share.auto.offset.reset` of its own.
    ///
    /// # Errors
    /// If a broker does not answer, or refuses.
    pub fn join(
        address: &str,
        group: &str,
        topic: &str,
        from_beginning: bool,
    ) -> io::Result<Worker> {
        let (host, port) = address.rsplit_once(':').ok_or(ErrorKind::InvalidInput)?;
        let first = (host.to_owned(), port.parse().map_err(io::Error::other)?);
        let (group, topic) = (StrBytes::from(group.to_owned()), TopicName(topic.to_owned().into()));
        let beat = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(group.clone()))
            .with_member_id(topic_id_text(Uuid::new_v4()).into())
            .with_subscribed_topic_names(Some(vec![topic.clone()]));
        let (topic_id, leaders, connections, last) = Default::default();
        let mut worker = Worker {
            beat: (beat, Instant::now()),
            coordinator: first,
            topic,
            topic_id,
            leaders,
            are_loaded: false,
            connections,
            last,
        };
        if from_beginning {
            worker.begin_at_first(&group)?;
        }
        let found =
            worker.ask(&FindCoordinatorRequest::default().with_coordinator_keys(vec![group]))?;
        let found = found.coordinators.first().ok_or(ErrorKind::InvalidData)?;
        checked(found.error_code, None)?;
        worker.coordinator = address_of(&found.host, found.port);
        worker.stay()?;
        Ok(worker)
    }

    fn begin_at_first(&mut self, group: &StrBytes) -> io::Result<()> {
        /// Kafka's numbers for a group, and for a value that is set for it.
        const GROUP: i8 = 32;
        const OF_GROUP: i8 = 8;
        let name = StrBytes::from_static_str("share.auto.offset.reset");
        let asked = DescribeConfigsResource::default()
            .with_resource_type(GROUP)
            .with_resource_name(group.clone())
            .with_configuration_keys(Some(vec![name.clone()]));
        let known = self.ask(&DescribeConfigsRequest::default().with_resources(vec![asked]))?;
        if known
            .results
            .iter()
            .flat_map(|result| &result.configs)
            .any(|one| one.config_source == OF_GROUP)
        {
            return Ok(());
        }
        let setting =
            AlterableConfig::default().with_name(name).with_value(Some("earliest".into()));
        let changed = AlterConfigsResource::default()
            .with_resource_type(GROUP)
            .with_resource_name(group.clone())
            .with_configs(vec![setting]);
        let changed =
            self.ask(&IncrementalAlterConfigsRequest::default().with_resources(vec![changed]))?;
        changed.responses.into_iter().try_for_each(|one| checked(one.error_code, one.error_message))
    }

    fn connection(&mut self, to: &Address) -> io::Result<&mut (Connection, i32)> {
        Ok(match self.connections.entry(to.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert((
                Connection::open(to, &ClientSecurity::default(), &Shutdown::default())?,
                0,
            )),
        })
    }

    fn ask<R: Request>(&mut self, request: &R) -> io::Result<R::Response> {
        self.connection(&self.coordinator.clone())?.0.call(request, REQUEST_TIMEOUT)
    }

    /// Sends the next request of the session with the last broker.
    fn in_session<R: Request>(
        &mut self,
        request: impl FnOnce(i32) -> R,
    ) -> io::Result<R::Response> {
        let (connection, next) = self.connection(&self.last.clone())?;
        let epoch = std::mem::replace(next, next.checked_add(1).unwrap_or(1));
        connection.call(&request(epoch), REQUEST_TIMEOUT)
    }

    /// Sends a heartbeat if one is due, and finds the leaders of new partitions.
    fn stay(&mut self) -> io::Result<()> {
        if Instant::now() < self.beat.1 {
            return Ok(());
        }
        let response = self.ask(&self.beat.0.clone())?;
        checked(response.error_code, response.error_message)?;
        self.beat.0.member_epoch = response.member_epoch;
        self.beat.1 = Instant::now()
            + Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
        if let Some(own) = response.assignment.and_then(|mut all| all.topic_partitions.pop()) {
            self.topic_id = own.topic_id;
        }
        if self.topic_id.is_nil() {
            return Ok(());
        }
        let topic = MetadataRequestTopic::default().with_name(Some(self.topic.clone()));
        let known = self.ask(
            &MetadataRequest::default()
                .with_topics(Some(vec![topic]))
                .with_allow_auto_topic_creation(false),
        )?;
        let mut leaders: BTreeMap<Address, BTreeSet<i32>> = BTreeMap::new();
        for partition in known.topics.iter().flat_map(|topic| &topic.partitions) {
            let leader = known.brokers.iter().find(|broker| broker.node_id == partition.leader_id);
            let leader = leader.ok_or_else(|| io::Error::other("a partition has no leader"))?;
            let address = address_of(&leader.host, leader.port);
            leaders.entry(address).or_default().insert(partition.partition_index);
        }
        self.are_loaded &= leaders == self.leaders;
        self.leaders = leaders;
        Ok(())
    }

    /// Waits until the leaders have loaded the states of the partitions. Until then an empty response says nothing.
    fn load(&mut self) -> io::Result<()> {
        for (leader, partitions) in self.leaders.clone() {
            self.last = leader;
            self.fetch(&partitions, 0)?;
            // A leader answers an acknowledgement without verdicts when it has the state.
            self.acknowledge(
                partitions.iter().map(|partition| (*partition, Vec::new())).collect(),
                false,
            )?;
        }
        self.are_loaded = true;
        Ok(())
    }

    /// Takes up to `count` records from the next broker that has some. `None` while the group has given the worker no partition.
    ///
    /// # Errors
    /// As [`Worker::join`].
    pub fn take(&mut self, count: i32) -> io::Result<Option<Vec<Delivery>>> {
        self.stay()?;
        if !self.are_loaded {
            self.load()?;
        }
        let mut leaders: Vec<_> = self.leaders.clone().into_iter().collect();
        leaders.sort_by_key(|(leader, _)| *leader <= self.last);
        for (leader, partitions) in leaders {
            self.last = leader;
            let deliveries = self.fetch(&partitions, count)?;
            if !deliveries.is_empty() {
                return Ok(Some(deliveries));
            }
        }
        Ok((!self.leaders.is_empty()).then(Vec::new))
    }

    /// Takes up to `count` records of these partitions from the last broker.
    fn fetch(&mut self, indexes: &BTreeSet<i32>, count: i32) -> io::Result<Vec<Delivery>> {
        let partitions =
            indexes.iter().map(|index| FetchPartition::default().with_partition_index(*index));
        let request = ShareFetchRequest {
            group_id: Some(self.beat.0.group_id.clone()),
            member_id: Some(self.beat.0.member_id.clone()),
            max_wait_ms: WAIT_MS,
            min_bytes: 1,
            max_records: count,
            batch_size: count,
            share_acquire_mode: 1,
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions: partitions.collect() }],
            ..ShareFetchRequest::default()
        };
        let response = self.in_session(|epoch| request.with_share_session_epoch(epoch))?;
        checked(response.error_code, response.error_message)?;
        let (mut deliveries, mut result) = (Vec::new(), Ok(()));
        for one in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            result = result.and(checked(one.error_code, one.error_message));
            let locked = one.acquired_records.iter();
            let offsets = locked.flat_map(|locked| locked.first_offset..=locked.last_offset);
            let (partition, batches) = (one.partition_index, one.records.unwrap_or_default());
            deliveries.push(Delivery { partition, batches, offsets: offsets.collect() });
        }
        deliveries.retain(|delivery| !delivery.offsets.is_empty());
        // Records that go back unseen would count as failed deliveries. The error comes again with the next response.
        if deliveries.is_empty() { result.map(|()| deliveries) } else { Ok(deliveries) }
    }

    /// How many records of the topic the group has not finished.
    ///
    /// # Errors
    /// As [`Worker::join`].
    pub fn lag(&mut self) -> io::Result<i64> {
        let group_id = self.beat.0.group_id.clone();
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id, topics: None }];
        let response = self.ask(&DescribeShareGroupOffsetsRequest { groups })?;
        let topics = response.groups.iter().flat_map(|group| &group.topics);
        let own = topics.filter(|topic| topic.topic_id == self.topic_id);
        Ok(own.flat_map(|topic| &topic.partitions).map(|one| one.lag.max(0)).sum())
    }

    /// Tells what has become of records of the last [`Worker::take`], by their partitions and offsets. It is stored when this returns.
    ///
    /// # Errors
    /// As [`Worker::join`].
    pub fn judge(&mut self, verdicts: &BTreeMap<(i32, i64), Verdict>) -> io::Result<()> {
        let mut partitions: BTreeMap<i32, Vec<AcknowledgementBatch>> = BTreeMap::new();
        for (&(partition, offset), verdict) in verdicts {
            let batch = AcknowledgementBatch {
                first_offset: offset,
                last_offset: offset,
                acknowledge_types: vec![*verdict as i8],
            };
            partitions.entry(partition).or_default().push(batch);
        }
        self.acknowledge(partitions, verdicts.values().any(|verdict| *verdict == Verdict::Renew))?;
        self.stay()
    }

    fn acknowledge(
        &mut self,
        partitions: BTreeMap<i32, Vec<AcknowledgementBatch>>,
        renews: bool,
    ) -> io::Result<()> {
        let partitions =
            partitions.into_iter().map(|(partition_index, acknowledgement_batches)| {
                AcknowledgePartition { partition_index, acknowledgement_batches }
            });
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.beat.0.group_id.clone()))
            .with_member_id(Some(self.beat.0.member_id.clone()))
            .with_is_renew_ack(renews)
            .with_topics(vec![AcknowledgeTopic {
                topic_id: self.topic_id,
                partitions: partitions.collect(),
            }]);
        let response = self.in_session(|epoch| request.with_share_session_epoch(epoch))?;
        checked(response.error_code, response.error_message)?;
        response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .try_for_each(|one| checked(one.error_code, one.error_message))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((connection, _)) = self.connections.get_mut(&self.coordinator) {
            // If this fails, the coordinator removes the member when its session is over.
            let _ =
                connection.call(&self.beat.0.clone().with_member_epoch(-1), Duration::from_secs(5));
        }
    }
}

fn address_of(host: &str, port: i32) -> Address {
    (host.to_owned(), u16::try_from(port).unwrap_or_default())
}

fn checked(code: i16, message: Option<StrBytes>) -> io::Result<()> {
    let Some(code) = Code::try_from_code(code) else { return Ok(()) };
    let kind = match code {
        Code::GroupIdNotFound
        | Code::GroupAuthorizationFailed
        | Code::TopicAuthorizationFailed
        | Code::InvalidRequest
        | Code::UnsupportedVersion => ErrorKind::InvalidInput,
        _ => ErrorKind::Other,
    };
    Err(io::Error::new(
        kind,
        message
            .map_or_else(|| format!("the broker answers {code:?}"), |message| message.to_string()),
    ))
}
