//! A single broker is its own controller (Kafka: `QuorumController`). It has no metadata log: the engine stores topics and their settings, and
//! files of the data directory have dynamic settings, users, ACLs and quotas. `store.rs` has the topics, and each other file has APIs.

#![forbid(unsafe_code)]

mod acls;
mod configs;
mod create_partitions;
mod elections;
mod features;
mod quorum;
mod quotas;
mod store;
mod topics;
mod users;

use super::{Controller, Envelope, Requester};
use crate::Options;
use crate::cluster::{Image, Replicas};
use crate::configs::{Defaults, OfGroups, Remembered, Setting, Values, of_topic};
use crate::endpoint::Endpoint;
use crate::error::{Refused, Unreadable, code_of, described};
use crate::internal;
use crate::jobs::Jobs;
use crate::net::Responder;
use crate::reconfiguration::Reconfiguration;
use crate::security::{Access, Operation, Security};
use crate::sync::Mutex;
use crate::topics::{Topic, Topics};
use features::FEATURES;
use loglane::Engine;
use loglane::io::Clock;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::{self as kafka, ApiKey, TopicName};
use loglane_protocol::{Request, ResponseError as Code, VersionRange};
use std::sync::{Arc, OnceLock};
use store::TopicStore;

/// APIs that change a quorum of controllers or a set of brokers.
const UNSUPPORTED: [ApiKey; 3] =
    [ApiKey::AddRaftVoter, ApiKey::RemoveRaftVoter, ApiKey::UnregisterBroker];

type Listener = Box<dyn Fn(&TopicName) + Send + Sync>;

pub(crate) struct LocalController {
    options: Options,
    reconfiguration: Arc<Reconfiguration>,
    engine: Arc<Engine>,
    topics: Topics,
    store: TopicStore,
    security: Arc<Security>,
    group_settings: Arc<OfGroups>,
    clock: Arc<dyn Clock>,
    jobs: Arc<Jobs>,
    /// Makes and deletes topics.
    admin: Arc<Jobs>,
    /// Held while an internal topic is made, so that a second thread that needs it waits and is not refused.
    creating_internal: Mutex<()>,
    on_deletion: OnceLock<Listener>,
}

impl LocalController {
    /// Publishes the image of a cluster that has this broker and the topics of its directory. `defaults` are those of topics.
    pub(crate) fn open(
        (options, reconfiguration, defaults): (&Options, &Arc<Reconfiguration>, Defaults),
        endpoints: &[Arc<Endpoint>],
        (engine, topics, replicas): (&Arc<Engine>, &Topics, &Arc<Replicas>),
        (security, group_settings): (&Arc<Security>, &Arc<OfGroups>),
        clock: &Arc<dyn Clock>,
        [jobs, admin]: [&Arc<Jobs>; 2],
    ) -> loglane::Result<Arc<LocalController>> {
        let id = options.node_id.into();
        topics.0.change(|image| *image = Image::of_one_broker(id, endpoints, &FEATURES));
        Ok(Arc::new(LocalController {
            options: options.clone(),
            reconfiguration: Arc::clone(reconfiguration),
            engine: Arc::clone(engine),
            topics: topics.clone(),
            store: TopicStore::open(engine, id, &topics.0, replicas, defaults)?,
            security: Arc::clone(security),
            group_settings: Arc::clone(group_settings),
            clock: Arc::clone(clock),
            jobs: Arc::clone(jobs),
            admin: Arc::clone(admin),
            creating_internal: Mutex::default(),
            on_deletion: OnceLock::new(),
        }))
    }

    /// From now on `listener` gets each topic that is deleted, before the client gets its answer.
    pub(crate) fn on_deletion(&self, listener: impl Fn(&TopicName) + Send + Sync + 'static) {
        self.on_deletion.get_or_init(|| Box::new(listener));
    }

    /// Reads a request, and has another thread answer it.
    fn run<R: Request>(
        self: &Arc<Self>,
        jobs: &Jobs,
        request: Envelope,
        answer: Responder,
        respond: impl FnOnce(&LocalController, &Access, R) -> R::Response + Send + 'static,
    ) -> Result<(), Unreadable> {
        let (this, asked) = (Arc::clone(self), request.read()?);
        jobs.run(move || answer.send(&respond(&this, &request.access, asked)));
        Ok(())
    }

    fn topic_deleted(&self, name: &TopicName) {
        self.on_deletion.get().into_iter().for_each(|listener| listener(name));
    }

    fn create_with_defaults(&self, name: &str) -> Result<(), Code> {
        let _creating = internal::is_internal(name).then(|| self.creating_internal.lock());
        let exists = || self.topics.by_name(name).is_some();
        if exists() {
            return Ok(());
        }
        if !internal::is_internal(name)
            && self.store.colliding(name).is_some_and(|other| other != name)
        {
            return Err(Code::InvalidTopicException);
        }
        let count = internal::partitions_of(name, &self.options);
        match internal::settings(name)
            .and_then(|settings| self.store.create(name, count, &settings))
        {
            // Another thread makes or deletes the topic at this moment.
            Err(loglane::Error::AlreadyExists { .. }) => {
                exists().then_some(()).ok_or(Code::LeaderNotAvailable)
            }
            made => made.map(drop).map_err(|error| code_of(&error)),
        }
    }
}

impl Controller for LocalController {
    fn submit(self: Arc<Self>, request: Envelope, answer: Responder) -> Result<(), Unreadable> {
        let (key, version, access) = (request.key, request.version, request.access.clone());
        /// Answers at once, if the client may do this with the cluster.
        macro_rules! at_once {
            ($operation:ident, $response:ident, $allowed:expr) => {
                answer.send(&match access.cluster(Operation::$operation) {
                    Ok(()) => $allowed,
                    Err(code) => kafka::$response::default().with_error_code(code.code()),
                })
            };
        }
        match key {
            ApiKey::AlterClientQuotas => self.run(&self.jobs, request, answer, quotas::alter)?,
            ApiKey::AlterConfigs => {
                self.run(&self.jobs, request, answer, configs::alter::<kafka::AlterConfigsRequest>)?
            }
            ApiKey::IncrementalAlterConfigs => self.run(
                &self.jobs,
                request,
                answer,
                configs::alter::<kafka::IncrementalAlterConfigsRequest>,
            )?,
            ApiKey::AlterUserScramCredentials => {
                self.run(&self.jobs, request, answer, users::alter)?
            }
            ApiKey::CreateAcls => self.run(&self.jobs, request, answer, acls::create)?,
            ApiKey::DeleteAcls => self.run(&self.jobs, request, answer, acls::delete)?,
            ApiKey::CreatePartitions => {
                self.run(&self.admin, request, answer, create_partitions::create)?
            }
            ApiKey::CreateTopics => self.run(&self.admin, request, answer, topics::create)?,
            ApiKey::DeleteTopics => {
                self.run(&self.admin, request, answer, move |this, access, asked| {
                    topics::delete(this, access, asked, version)
                })?
            }
            ApiKey::AlterPartitionReassignments => at_once!(
                Alter,
                AlterPartitionReassignmentsResponse,
                elections::reassign(&self, request.read()?)
            ),
            ApiKey::ElectLeaders => {
                at_once!(Alter, ElectLeadersResponse, elections::elect(&self, request.read()?));
            }
            // Partitions stay where they are, so no reassignment is ever under way.
            ApiKey::ListPartitionReassignments => {
                let refused = access.cluster(Operation::Describe).err();
                let response =
                    kafka::ListPartitionReassignmentsResponse::default().with_error_message(None);
                answer.send(&response.with_error_code(refused.map_or(0, |code| code.code())));
            }
            ApiKey::DescribeQuorum => at_once!(
                Describe,
                DescribeQuorumResponse,
                quorum::describe(&self, request.read()?, version)
            ),
            ApiKey::UpdateFeatures => {
                at_once!(Alter, UpdateFeaturesResponse, features::update(request.read()?, version));
            }
            _ => (request.refuse)(&request, Code::UnsupportedVersion, answer),
        }
        Ok(())
    }

    fn versions(&self, key: ApiKey, own: VersionRange) -> Option<VersionRange> {
        (!UNSUPPORTED.contains(&key)).then_some(own)
    }

    fn supported_features(&self) -> Vec<(&'static str, i16, i16)> {
        FEATURES.map(|(name, level)| (name, 0, level)).into()
    }

    fn create_missing(
        &self,
        names: Vec<TopicName>,
        _: Option<&Requester>,
    ) -> Vec<(TopicName, Code)> {
        let refused =
            |name: TopicName| self.create_with_defaults(&name).err().map(|code| (name, code));
        names.into_iter().filter_map(refused).collect()
    }

    fn create_topics(
        &self,
        topics: Vec<CreatableTopic>,
        _: Option<&Requester>,
    ) -> Vec<(TopicName, Refused)> {
        let refused = |topic: CreatableTopic| match topics::create_one(self, &topic, false) {
            Ok(_) | Err((Code::TopicAlreadyExists, _)) => None,
            Err(why) => Some((topic.name, why)),
        };
        topics.into_iter().filter_map(refused).collect()
    }

    fn topic_settings(&self, topic: &Topic) -> Result<Vec<Setting>, Refused> {
        of_topic(&self.engine, &self.store.defaults(), &topic.name).map_err(described)
    }

    fn broker_settings(&self) -> Result<[Values; 2], Refused> {
        let remembered = Remembered::read(&self.options.dir).map_err(configs::not_stored)?;
        Ok([remembered.of_broker, remembered.of_all_brokers])
    }
}
