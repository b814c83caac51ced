//! The parts of a broker that all others need. The coordinators of groups and of transactions know nothing else of the broker.

#![forbid(unsafe_code)]

use crate::Options;
use crate::clock::Now;
use crate::cluster::{ClusterBroker, Image, Replica, Replicas};
use crate::configs::OfGroups;
use crate::controller::Controller;
use crate::jobs::Jobs;
use crate::leader::Leader;
use crate::pool::Pool;
use crate::security::{Access, Operation};
use crate::topics::{Topic, TopicKey, Topics};
use loglane::Engine;
use loglane::io::Clock;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{ListOffsetsRequest, TopicName};
use std::sync::Arc;

pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) engine: Arc<Engine>,
    pub(crate) topics: Topics,
    /// The partitions that this broker has.
    pub(crate) replicas: Arc<Replicas>,
    /// Changes the metadata.
    pub(crate) controller: Arc<dyn Controller>,
    /// The connections to the other nodes of its Apache Kafka cluster; `None` if it is a cluster of its own.
    pub(crate) member: Option<Arc<ClusterBroker>>,
    /// The settings of single groups.
    pub(crate) group_settings: Arc<OfGroups>,
    /// Tells the time. Tests have clocks of their own.
    pub(crate) clock: Arc<dyn Clock>,
    /// Runs work that would take an event loop too long.
    pub(crate) jobs: Arc<Jobs>,
    /// Runs work that may wait for the disk for a long time, such as the opening of partitions.
    pub(crate) disk: Arc<Pool>,
    /// Runs quick work after a delay.
    pub(crate) timers: Arc<Jobs>,
}

impl Context {
    /// Calls `then` with a partition, if this broker leads it. A partition that is not open is opened first, on another thread.
    pub(crate) fn with_leader(
        &self,
        topic: &Arc<Topic>,
        number: i32,
        then: impl FnOnce(Result<Leader, Code>) + Send + 'static,
    ) {
        self.replicas.with_open(topic, number, |replica| then(replica.and_then(Leader::of)));
    }

    /// The replica of a partition, if a client may do `operation` with its topic. An event loop calls this only for a log that is open.
    pub(crate) fn replica_for(
        &self,
        access: &Access,
        operation: Operation,
        topic: &str,
        number: i32,
    ) -> Result<Arc<Replica>, Code> {
        let topic = self.topics.find_allowed(access, operation, TopicKey::Name(topic))?;
        self.replicas.find(&topic, number)
    }

    /// Whether the controllers have elected this broker for a partition. `None` if it leads all partitions without elections.
    pub(crate) fn elected(&self, topic: &Topic, number: i32) -> Option<Result<Leader, Code>> {
        (!self.replicas.are_sole()).then(|| self.replicas.find(topic, number).and_then(Leader::of))
    }

    /// The latest metadata. Whoever answers a request loads it once, so that the answer is of one moment.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.topics.0.load()
    }

    /// Finds the high watermark of a partition, which another broker may lead.
    pub(crate) fn high_watermark(
        &self,
        topic: &Arc<Topic>,
        number: i32,
        then: impl FnOnce(Option<i64>) + Send + 'static,
    ) {
        const LATEST: i64 = -1;
        let Some(member) = &self.member else {
            return self.with_leader(topic, number, |leader| {
                then(leader.ok().map(|leader| leader.log().high_watermark().0));
            });
        };
        let asked =
            ListOffsetsPartition::default().with_partition_index(number).with_timestamp(LATEST);
        let asked =
            ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![asked]);
        let request =
            ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![asked]);
        member.ask_leader(&topic.id, number, request, |response| {
            then(response.and_then(|all| {
                Some(
                    all.topics
                        .first()?
                        .partitions
                        .first()
                        .filter(|one| one.error_code == 0)?
                        .offset,
                )
            }));
        });
    }

    /// Returns a topic, and has it created with the broker's defaults if it is missing. While controllers elsewhere create it, this is an error
    /// after which clients ask again. An event loop must not call this, since it may wait for the disk.
    pub(crate) fn make_topic(&self, name: &str) -> Result<Arc<Topic>, Code> {
        if let Some(topic) = self.topics.by_name(name) {
            return Ok(topic);
        }
        let mut refused =
            self.controller.create_missing(vec![TopicName(name.to_owned().into())], None);
        self.topics
            .by_name(name)
            .ok_or(refused.pop().map_or(Code::LeaderNotAvailable, |(_, code)| code))
    }

    /// A number that rises whenever a topic changes, or the leader of a partition.
    pub(crate) fn version(&self) -> u64 {
        self.topics.version() + self.replicas.version()
    }

    pub(crate) fn now(&self) -> Now {
        Now::of(&*self.clock)
    }

    /// The date, in milliseconds since 1970.
    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }
}
