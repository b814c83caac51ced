//! Groups of Kafka Streams (KIP-1071): one request for members, and one for tools (Kafka: `KafkaApis.handleStreamsGroupHeartbeat`).

#![forbid(unsafe_code)]

use super::groups::not_found;
use super::protocols::Protocol;
use super::{Request, operations};
use crate::broker::Broker;
use crate::controller::Requester;
use crate::error::refused;
use crate::gather::gather;
use crate::groups::Refusal;
use crate::internal::is_internal;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::topics::check_name;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::streams_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};
use std::sync::Arc;

/// The status of an application whose topics are being made.
const MISSING_TOPICS: i8 = 3;
/// The status of a description that there is none of.
const NOT_STORED: i8 = 1;

pub(super) fn heartbeat(broker: &Arc<Broker>, from: Request<StreamsGroupHeartbeatRequest>) {
    let Request { body, access, client_id, client, answer, .. } = from;
    let checked = Protocol::Streams.check(broker).map_err(Refusal::from);
    if let Err(refusal) =
        checked.and_then(|()| may_read(&access, &body)).and_then(|()| check(&body))
    {
        return respond(answer, Err(refusal));
    }
    let (requester, broker) = (super::requester(&client), Arc::clone(broker));
    Arc::clone(&broker).groups.run(&body.group_id.clone(), move |shard| {
        let shard = match shard {
            Ok(shard) => shard,
            Err(code) => return respond(answer, Err(code.into())),
        };
        shard.streams_heartbeat(&body, &client_id, &client.host, move |beaten| match beaten {
            Ok((response, missing)) if !missing.is_empty() => {
                Arc::clone(&broker).admin.run(move || {
                    let response = with_topics(&broker, requester, &access, missing, response);
                    respond(answer, Ok(response));
                });
            }
            beaten => respond(answer, beaten.map(|(response, _)| response)),
        });
    });
}

fn respond(answer: Responder, mut result: Result<StreamsGroupHeartbeatResponse, Refusal>) {
    // Members of version 0 do not report the offsets of their tasks, and Kafka 4.3.1 names no interval for that.
    if let (0, Ok(response)) = (answer.version(), &mut result) {
        response.task_offset_interval_ms = 0;
    }
    answer.send(
        &result.unwrap_or_else(|why| refused!(StreamsGroupHeartbeatResponse::default(), why)),
    );
}

/// Makes the topics of an application. The member is told of those that cannot be made, and asks again with its next heartbeat.
fn with_topics(
    broker: &Broker,
    requester: Option<Requester>,
    access: &Access,
    missing: Vec<CreatableTopic>,
    mut response: StreamsGroupHeartbeatResponse,
) -> StreamsGroupHeartbeatResponse {
    let denied = missing.iter().filter(|topic| access.create_topic(&topic.name).is_err());
    let denied: Vec<_> = denied.map(|topic| topic.name.as_str()).collect();
    let why = if denied.is_empty() {
        let refused = broker.controller.create_topics(missing, requester.as_ref()).into_iter();
        let refused = refused.map(|(topic, (code, why))| {
            let why = why.unwrap_or_else(|| format!("{code:?}"));
            tracing::warn!(topic = %topic.0, why, "cannot make a topic of a streams group");
            format!("{} cannot be made: {why}", topic.0)
        });
        refused.collect()
    } else {
        vec![format!("not authorized to make {}", denied.join(", "))]
    };
    let mut status = response.status.iter_mut().flatten();
    if let Some(status) = status.find(|status| status.status_code == MISSING_TOPICS) {
        let all = std::iter::once(status.status_detail.to_string()).chain(why);
        status.status_detail = StrBytes::from_string(all.collect::<Vec<_>>().join("; "));
    }
    response
}

/// The topics that a topology names.
fn topics_of(request: &StreamsGroupHeartbeatRequest) -> impl Iterator<Item = &str> {
    let parts = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    parts.flat_map(|part| {
        let others = part.source_topics.iter().chain(&part.repartition_sink_topics);
        let own = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        others.map(|name| name.as_str()).chain(own.map(|topic| topic.name.as_str()))
    })
}

fn may_read(access: &Access, request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    let invalid = |message| Refusal { code: Code::StreamsInvalidTopology, message };
    access.group(Operation::Read, &request.group_id)?;
    for name in topics_of(request) {
        if is_internal(name) {
            return Err(invalid(format!(
                "an application cannot use topic {name}, which is Kafka's own"
            )));
        }
        check_name(name).map_err(|(_, why)| invalid(why.unwrap_or_default()))?;
    }
    let mut topics = topics_of(request);
    topics.try_for_each(|name| access.topic(Operation::Describe, name)).map_err(Refusal::from)
}

/// Whether a request makes sense, whatever the group.
fn check(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    let is_blank =
        |text: &Option<StrBytes>| text.as_ref().is_some_and(|text| text.trim().is_empty());
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let said = tasks.iter().filter(|tasks| tasks.is_some()).count();
    let has_some = tasks.iter().any(|tasks| tasks.as_ref().is_some_and(|tasks| !tasks.is_empty()));
    let joins = request.member_epoch == 0;
    let mut parts = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let wrong = match () {
        () if parts.clone().any(|part| !part.source_topic_regex.is_empty()) => {
            "regular expressions for source topics are not served"
        }
        () if request.member_id.trim().is_empty() => "the member's id is empty",
        () if request.group_id.trim().is_empty() => "the group's id is empty",
        () if is_blank(&request.instance_id) => "the instance id is empty",
        () if is_blank(&request.rack_id) => "the rack id is empty",
        () if request.member_epoch < -2 => "there is no such epoch",
        () if request.member_epoch == -2 && request.instance_id.is_none() => {
            "only a static member leaves for a while"
        }
        () if joins && request.rebalance_timeout_ms == -1 => {
            "who joins has to say its timeout for rebalances"
        }
        () if joins && has_some => "who joins has no tasks yet",
        () if joins && request.topology.is_none() => "who joins has to say its topology",
        () if !joins && request.topology.is_some() => "only who joins says its topology",
        () if said != 0 && said != tasks.len() => "who says its tasks has to say all of them",
        () => "",
    };
    if !wrong.is_empty() {
        return Err(Refusal { code: Code::InvalidRequest, message: wrong.to_owned() });
    }
    let counted = parts
        .find_map(|part| part.state_changelog_topics.iter().find(|topic| topic.partitions != 0));
    match counted {
        Some(topic) => {
            let name = &topic.name.0;
            let message = format!("changelog {name} cannot have a number of partitions of its own");
            Err(Refusal { code: Code::StreamsInvalidTopology, message })
        }
        None => Ok(()),
    }
}

/// Who may not know of a topic that a group uses learns nothing of the group.
fn knows_topics(access: &Access, group: &DescribedGroup) -> Result<(), Code> {
    let parts = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let mut topics = parts.flat_map(|part| {
        let own = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        let others = part.source_topics.iter().chain(&part.repartition_sink_topics);
        others.chain(own.map(|topic| &topic.name))
    });
    topics.try_for_each(|name| access.topic(Operation::Describe, name))
}

pub(super) fn describe(broker: &Arc<Broker>, from: Request<StreamsGroupDescribeRequest>) {
    let Request { body: request, access, answer, .. } = from;
    // Kafka has descriptions of topologies by a plugin alone. Version 0 cannot ask for one.
    let description = if request.include_topology_description { NOT_STORED } else { 0 };
    let done = |all| answer.send(&StreamsGroupDescribeResponse::default().with_groups(all));
    for (id, slot) in gather(request.group_ids, done) {
        let allowed = Protocol::Streams.check(broker).and(access.group(Operation::Describe, &id));
        let access = access.clone();
        broker.groups.run(&id.clone(), move |shard| {
            let found = allowed.and(shard).map_err(Refusal::from).and_then(|shard| {
                let group = shard.describe_streams(&id).ok_or_else(|| not_found(&id))?;
                let unseen =
                    |code| Refusal::new(code, "the group uses a topic that you may not see");
                knows_topics(&access, &group).map_err(unseen)?;
                let group = group.with_topology_description_status(description);
                let is_asked = request.include_authorized_operations;
                Ok(group.with_authorized_operations(operations::of_group(&access, &id, is_asked)))
            });
            let missing = DescribedGroup::default().with_group_id(id);
            slot.set(found.unwrap_or_else(|why| refused!(missing, why)));
        });
    }
}
