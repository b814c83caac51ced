//! Groups of the consumer protocol (KIP-848): one request for members, and one for tools.

#![forbid(unsafe_code)]

use super::protocols::Protocol;
use super::{Api, Request, Unreadable, operations};
use crate::broker::Broker;
use crate::configs::Assignor;
use crate::gather::gather;
use crate::groups::{Matches, Refusal, Sender, matching};
use crate::net::Responder;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{
    ApiKey, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<ConsumerGroupHeartbeatRequest>(ApiKey::ConsumerGroupHeartbeat, heartbeat),
    Api::new::<ConsumerGroupDescribeRequest>(ApiKey::ConsumerGroupDescribe, describe),
];

/// From this version on members choose their ids themselves.
const HAS_ID: i16 = 1;

fn heartbeat(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let body: ConsumerGroupHeartbeatRequest = request.read()?;
    if !Protocol::Consumer.is_on(broker) {
        respond(answer, Err(Code::UnsupportedVersion.into()));
        return Ok(());
    }
    if let Err(refusal) = check(&body, request.version, &broker.options.group_assignors) {
        respond(answer, Err(refusal));
        return Ok(());
    }
    let access = request.access(broker);
    if let Err(code) = may_read(&access, &body) {
        respond(answer, Err(code.into()));
        return Ok(());
    }
    let client_id = request.client_id.unwrap_or_default();
    let client_host = Arc::clone(&request.client.host);
    let from = Sender { client_id, client_host, access: access.clone() };
    let pattern = body.subscribed_topic_regex.clone().filter(|pattern| !pattern.is_empty());
    let Some(pattern) = pattern else {
        beat(broker, body, from, None, answer);
        return Ok(());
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
    Ok(())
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
    answer.send(&result.unwrap_or_else(|refusal| {
        ConsumerGroupHeartbeatResponse::default()
            .with_error_code(refusal.code.code())
            .with_error_message(refusal.into_message())
    }));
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
fn knows_topics(
    access: &Access,
    group: Option<DescribedGroup>,
) -> Result<Option<DescribedGroup>, Code> {
    for member in group.iter().flat_map(|group| &group.members) {
        let parts = [&member.assignment, &member.target_assignment].into_iter();
        for topic in parts.flat_map(|part| &part.topic_partitions) {
            access.topic(Operation::Describe, &topic.topic_name)?;
        }
    }
    Ok(group)
}

fn describe(broker: &Arc<Broker>, request: Request, answer: Responder) -> Result<(), Unreadable> {
    let access = request.access(broker);
    let request: ConsumerGroupDescribeRequest = request.read_asking()?;
    let done = |all| answer.send(&ConsumerGroupDescribeResponse::default().with_groups(all));
    let is_asked = request.include_authorized_operations;
    let is_on = Protocol::Consumer.is_on(broker).then_some(()).ok_or(Code::UnsupportedVersion);
    for (id, slot) in gather(request.group_ids, done) {
        let access = access.clone();
        broker.groups.run(&id.clone(), move |shard| {
            let may_know = is_on.and(access.group(Operation::Describe, &id));
            let found = may_know.and(shard).map(|shard| shard.describe_consumers(&id));
            let found = found.and_then(|group| knows_topics(&access, group));
            let missing = DescribedGroup::default().with_group_id(id.clone());
            slot.set(match found {
                Ok(Some(group)) => {
                    let operations = operations::of_group(&access, &id, is_asked);
                    group.with_authorized_operations(operations)
                }
                Ok(None) => {
                    let message = format!("Group {} not found.", id.as_str());
                    missing
                        .with_error_code(Code::GroupIdNotFound.code())
                        .with_error_message(Some(StrBytes::from_string(message)))
                }
                Err(code) => missing.with_error_code(code.code()),
            });
        });
    }
    Ok(())
}
