//! Groups of the consumer protocol (KIP-848): one request for members, and one for tools (Kafka: `KafkaApis.handleConsumerGroupHeartbeat`).

#![forbid(unsafe_code)]

use super::groups::not_found;
use super::protocols::Protocol;
use super::{Request, operations};
use crate::broker::Broker;
use crate::configs::Assignor;
use crate::error::refused;
use crate::gather::gather;
use crate::groups::{Matches, Refusal, Sender, matching};
use crate::net::Responder;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
};
use std::sync::Arc;

/// From this version on members choose their ids themselves.
const HAS_ID: i16 = 1;

pub(super) fn heartbeat(broker: &Arc<Broker>, from: Request<ConsumerGroupHeartbeatRequest>) {
    let Request { body, access, client_id, client, answer, .. } = from;
    let checked = Protocol::Consumer.check(broker).map_err(Refusal::from);
    let checked =
        checked.and_then(|()| check(&body, answer.version(), &broker.options.group_assignors));
    if let Err(refusal) = checked.and_then(|()| Ok(may_read(&access, &body)?)) {
        return respond(answer, Err(refusal));
    }
    let from = Sender { client_id, client_host: Arc::clone(&client.host), access: access.clone() };
    let pattern = body.subscribed_topic_regex.clone().filter(|pattern| !pattern.is_empty());
    let Some(pattern) = pattern else {
        return beat(broker, body, from, None, answer);
    };
    // To look for it among all topics may take long.
    let this = Arc::clone(broker);
    broker.jobs.run(move || match matching(&pattern, &this.topics, &access, this.now_ms()) {
        Some(matches) => beat(&this, body, from, Some(matches), answer),
        None => {
            let message = format!("{:?} is no regular expression of RE2, or too large", &*pattern);
            respond(answer, Err(Refusal { code: Code::InvalidRegularExpression, message }));
        }
    });
}

fn beat(
    broker: &Arc<Broker>,
    request: ConsumerGroupHeartbeatRequest,
    from: Sender,
    matches: Option<Matches>,
    answer: Responder,
) {
    broker.groups.run(&request.group_id.clone(), move |shard| match shard {
        Ok(shard) => {
            shard.consumer_heartbeat(&request, from, matches, |result| respond(answer, result));
        }
        Err(code) => respond(answer, Err(code.into())),
    });
}

fn respond(answer: Responder, result: Result<ConsumerGroupHeartbeatResponse, Refusal>) {
    answer.send(
        &result.unwrap_or_else(|why| refused!(ConsumerGroupHeartbeatResponse::default(), why)),
    );
}

fn may_read(access: &Access, request: &ConsumerGroupHeartbeatRequest) -> Result<(), Code> {
    access.group(Operation::Read, &request.group_id)?;
    let mut topics = request.subscribed_topic_names.iter().flatten();
    topics.try_for_each(|name| access.topic(Operation::Describe, name))
}

/// Whether a request makes sense, whatever the group.
fn check(
    request: &ConsumerGroupHeartbeatRequest,
    version: i16,
    assignors: &[Assignor],
) -> Result<(), Refusal> {
    let is_blank =
        |text: &Option<StrBytes>| text.as_ref().is_some_and(|text| text.trim().is_empty());
    // Names may be none: the member is in the group, and reads nothing.
    let has_topics =
        request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    let joins = request.member_epoch == 0;
    let wrong = match () {
        () if request.group_id.trim().is_empty() => "the group's id is empty",
        () if is_blank(&request.instance_id) => "the instance id is empty",
        () if is_blank(&request.rack_id) => "the rack id is empty",
        () if request.member_id.trim().is_empty() && (!joins || version >= HAS_ID) => {
            "the member's id is empty"
        }
        () if request.member_epoch < -2 => "there is no such epoch",
        () if request.member_epoch == -2 && request.instance_id.is_none() => {
            "only a static member leaves for a while"
        }
        () if joins && request.rebalance_timeout_ms == -1 => {
            "who joins has to say its timeout for rebalances"
        }
        () if joins && request.topic_partitions.as_ref().is_none_or(|parts| !parts.is_empty()) => {
            "who joins has to say that it has no partitions"
        }
        () if joins && !has_topics => "who joins has to name topics, or a regular expression",
        () => "",
    };
    if !wrong.is_empty() {
        return Err(Refusal { code: Code::InvalidRequest, message: wrong.to_owned() });
    }
    match &request.server_assignor {
        Some(name) if Assignor::find(name).is_none_or(|one| !assignors.contains(&one)) => {
            let known: Vec<_> = assignors.iter().map(|one| one.name()).collect();
            let known = known.join(", ");
            let message = format!("there is no assignor {:?}, only {known}", name.as_str());
            Err(Refusal { code: Code::UnsupportedAssignor, message })
        }
        _ => Ok(()),
    }
}

/// Who may not know of a topic that a group reads learns nothing of the group.
fn knows_topics(access: &Access, group: &DescribedGroup) -> Result<(), Code> {
    let parts = group.members.iter().flat_map(|one| [&one.assignment, &one.target_assignment]);
    let mut topics = parts.flat_map(|part| &part.topic_partitions);
    topics.try_for_each(|topic| access.topic(Operation::Describe, &topic.topic_name))
}

pub(super) fn describe(broker: &Arc<Broker>, from: Request<ConsumerGroupDescribeRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let done = |all| answer.send(&ConsumerGroupDescribeResponse::default().with_groups(all));
    for (id, slot) in gather(request.group_ids, done) {
        let allowed = Protocol::Consumer.check(broker).and(access.group(Operation::Describe, &id));
        let access = access.clone();
        broker.groups.run(&id.clone(), move |shard| {
            let found = allowed.and(shard).map_err(Refusal::from).and_then(|shard| {
                let group = shard.describe_consumers(&id).ok_or_else(|| not_found(&id))?;
                knows_topics(&access, &group)?;
                let is_asked = request.include_authorized_operations;
                Ok(group.with_authorized_operations(operations::of_group(&access, &id, is_asked)))
            });
            let missing = DescribedGroup::default().with_group_id(id);
            slot.set(found.unwrap_or_else(|why| refused!(missing, why)));
        });
    }
}
