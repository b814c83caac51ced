//! The parts of a broker that all others need. The coordinators of groups and of transactions know nothing else of the broker.

#![forbid(unsafe_code)]

use crate::Options;
use crate::clock::Now;
use crate::cluster::{Image, Member, Replica, Replicas};
use crate::configs::OfGroups;
use crate::jobs::Jobs;
use crate::leader::Leader;
use crate::pool::Pool;
use crate::security::{Access, Operation};
use crate::topics::{LocalTopics, Topic, TopicKey, Topics};
use loglane::Engine;
use loglane::io::Clock;
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;

pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) engine: Arc<Engine>,
    pub(crate) topics: Topics,
    /// The partitions that this broker has.
    pub(crate) replicas: Arc<Replicas>,
    /// Changes the topics of a single broker.
    pub(crate) local: Option<LocalTopics>,
    /// The Apache Kafka cluster that the broker belongs to; `None` if it is a cluster of its own.
    pub(crate) member: Option<Arc<Member>>,
    /// The settings of single groups.
    pub(crate) group_settings: Arc<OfGroups>,
    /// Tells the time. Tests have clocks of their own.
    pub(crate) clock: Arc<dyn Clock>,
    /// Runs work that would take an event loop too long.
    pub(crate) jobs: Jobs,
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

    /// The topics of a single broker, for a change.
    pub(crate) fn local(&self) -> loglane::Result<&LocalTopics> {
        self.local
            .as_ref()
            .ok_or(loglane::Error::NotFound { what: "a local controller".to_owned() })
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
