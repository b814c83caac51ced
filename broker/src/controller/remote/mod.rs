//! A member of a cluster forwards to Kafka's controllers (Kafka: `ForwardingManager`).
//!
//! Requests go out as they came, with the name of the client. The image shows the change when its record has reached this broker.

#![forbid(unsafe_code)]

mod auto_topic_creation;

use super::altering::{Altering, ResourceChanges, check_all};
use super::{Controller, Envelope, Requester};
use crate::Options;
use crate::cluster::{ClusterBroker, FEATURES};
use crate::configs::resource::{BROKER, CLIENT_METRICS, GROUP, LOGGER, TOPIC, check_access};
use crate::configs::{Dynamic, Setting, Values, of_clusters_topic};
use crate::error::{Refused, Unreadable};
use crate::internal::is_internal;
use crate::jobs::Jobs;
use crate::net::Responder;
use crate::reconfiguration::Reconfiguration;
use crate::security::{Access, Operation};
use crate::topics::Topic;
use auto_topic_creation::{InFlight, with_defaults};
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::{
    AlterConfigsRequest, ApiKey, IncrementalAlterConfigsRequest, TopicName,
};
use loglane_protocol::{ResponseError as Code, VersionRange};
use std::sync::Arc;

pub(crate) struct RemoteController {
    member: Arc<ClusterBroker>,
    options: Options,
    reconfiguration: Arc<Reconfiguration>,
    jobs: Arc<Jobs>,
    in_flight: InFlight,
}

impl RemoteController {
    pub(crate) fn new(
        member: &Arc<ClusterBroker>,
        (options, reconfiguration): (&Options, &Arc<Reconfiguration>),
        jobs: &Arc<Jobs>,
    ) -> RemoteController {
        let (member, options, jobs) = (Arc::clone(member), options.clone(), Arc::clone(jobs));
        RemoteController {
            member,
            options,
            reconfiguration: Arc::clone(reconfiguration),
            jobs,
            in_flight: InFlight::default(),
        }
    }

    fn forward(&self, request: Envelope, answer: Responder) {
        let (user, host) = (Arc::clone(&request.from.user), Arc::clone(&request.from.host));
        let whole = request.whole.clone();
        let refuse = move |answer, code| (request.refuse)(&request, code, answer);
        self.member.forwarder.forward(whole, &user, &host, answer, refuse);
    }

    /// Checks what controllers do not check of a change of settings, and forwards the resources that pass (Kafka: `ConfigAdminManager`).
    fn alter<R: Altering>(
        self: Arc<Self>,
        request: Envelope,
        answer: Responder,
    ) -> Result<(), Unreadable> {
        let asked = request.read::<R>()?;
        Arc::clone(&self.jobs).run(move || {
            let wanted = asked.wanted();
            let checked = check_all(&wanted, |wanted| {
                self.check(&request.access, wanted, R::IS_WHOLE, asked.only_validates())
            });
            let goes_on = wanted
                .iter()
                .zip(&checked)
                .map(|(wanted, checked)| checked.is_ok() && wanted.kind != LOGGER);
            let goes_on: Vec<bool> = goes_on.collect();
            drop(wanted);
            if !goes_on.contains(&false) {
                return self.forward(request, answer);
            }
            if !goes_on.contains(&true) {
                return answer.send(&asked.answered(checked));
            }
            let passed = asked.only(goes_on.into_iter());
            let Requester { user, host } = &request.from;
            self.member.forwarder.ask(&passed, request.version, user, host, move |response| {
                let answers = response.map(R::results);
                let of_controller = |wanted: &ResourceChanges<'_>| {
                    if wanted.kind == LOGGER {
                        return Ok(());
                    }
                    let answers = answers.as_ref().map_err(|code| (*code, None))?;
                    let found = answers.get(&(wanted.kind, wanted.name.to_string()));
                    found.cloned().unwrap_or(Err((Code::UnknownServerError, None)))
                };
                let wanted = asked.wanted();
                let results = wanted
                    .iter()
                    .zip(checked)
                    .map(|(wanted, checked)| checked.and_then(|()| of_controller(wanted)));
                answer.send(&asked.answered(results.collect()));
            });
        });
        Ok(())
    }

    fn check(
        &self,
        access: &Access,
        wanted: &ResourceChanges<'_>,
        is_whole: bool,
        validate_only: bool,
    ) -> Result<(), Refused> {
        match wanted.kind {
            TOPIC | GROUP | CLIENT_METRICS => Ok(()),
            BROKER => {
                // The check opens files, which not everybody may have the broker do.
                check_access(access, Operation::AlterConfigs, BROKER, wanted.name)?;
                let (options, image) = (&self.options, self.member.image());
                let (level, changed) =
                    (wanted.level(options.node_id)?, image.policies.of_broker(options.node_id));
                let values =
                    Dynamic { options, changed }.change(level, &wanted.changes()?, is_whole)?;
                self.reconfiguration.check(changed, level, &values)
            }
            _ => {
                check_access(access, Operation::AlterConfigs, wanted.kind, wanted.name)?;
                wanted.alter_here(&self.options, is_whole, validate_only)
            }
        }
    }
}

impl Controller for RemoteController {
    fn submit(self: Arc<Self>, request: Envelope, answer: Responder) -> Result<(), Unreadable> {
        match request.key {
            ApiKey::AlterConfigs => self.alter::<AlterConfigsRequest>(request, answer)?,
            ApiKey::IncrementalAlterConfigs => {
                self.alter::<IncrementalAlterConfigsRequest>(request, answer)?
            }
            _ => self.forward(request, answer),
        }
        Ok(())
    }

    fn versions(&self, key: ApiKey, own: VersionRange) -> Option<VersionRange> {
        let theirs = self.member.controller().apis.get(&(key as i16)).copied().unwrap_or(own);
        let (min, max) = (own.min.max(theirs.min), own.max.min(theirs.max));
        (min <= max).then_some(VersionRange { min, max })
    }

    fn supported_features(&self) -> Vec<(&'static str, i16, i16)> {
        FEATURES.to_vec()
    }

    fn create_missing(
        &self,
        names: Vec<TopicName>,
        by: Option<&Requester>,
    ) -> Vec<(TopicName, Code)> {
        let Some(membership) = &self.options.membership else { return Vec::new() };
        let topics = names.into_iter().map(|name| with_defaults(&self.options, membership, name));
        let (internal, others) = topics.partition(|topic| is_internal(&topic.name));
        // A client that may not create topics needs the internal ones as well.
        self.in_flight.create(&self.member, internal, None);
        self.in_flight.create(&self.member, others, by);
        Vec::new()
    }

    fn create_topics(
        &self,
        topics: Vec<CreatableTopic>,
        by: Option<&Requester>,
    ) -> Vec<(TopicName, Refused)> {
        self.in_flight.create(&self.member, topics, by);
        Vec::new()
    }

    fn topic_settings(&self, topic: &Topic) -> Result<Vec<Setting>, Refused> {
        let policies = &self.member.image().policies;
        let defaults =
            self.options.topic_defaults.changed(policies.of_broker(self.options.node_id));
        Ok(of_clusters_topic(
            &defaults,
            &topic.name,
            Some(topic.id),
            policies.of_topic(&topic.name),
        ))
    }

    fn broker_settings(&self) -> Result<[Values; 2], Refused> {
        Ok(self.member.image().policies.of_broker(self.options.node_id).map(|(_, all)| all.clone()))
    }
}
