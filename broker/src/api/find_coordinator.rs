//! FindCoordinator: the broker that leads the partition where Kafka keeps a group or a transactional id (Kafka: `KafkaApis.handleFindCoordinatorRequest`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::cluster::Image;
use crate::coordinator::coordinator_of;
use crate::internal::{OFFSETS, SHARE_GROUPS, TRANSACTIONS};
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::find_coordinator_response::Coordinator;
use loglane_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use std::sync::Arc;

/// Kafka's numbers of what has a coordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// Only brokers ask for it.
const SHARE_GROUP: i8 = 2;
/// Earlier versions do not know share groups.
const KNOWS_SHARE_GROUPS: i16 = 6;

/// Has the coordinators' topic created if it is missing, and then answers.
pub(super) fn handle(broker: &Arc<Broker>, from: Request<FindCoordinatorRequest>) {
    let topic = match from.body.key_type {
        GROUP => Ok(OFFSETS),
        TRANSACTION => Ok(TRANSACTIONS),
        SHARE_GROUP if from.answer.version() >= KNOWS_SHARE_GROUPS => Ok(SHARE_GROUPS),
        _ => Err(Code::InvalidRequest),
    };
    let Some(missing) = topic.ok().filter(|topic| broker.topics.by_name(topic).is_none()) else {
        return respond(broker, from, topic);
    };
    let on = Arc::clone(broker);
    broker.jobs.run(move || {
        // Until the topic is there, clients hear that no coordinator is available, and ask again.
        let _ = on.make_topic(missing);
        respond(&on, from, topic);
    });
}

fn respond(broker: &Broker, from: Request<FindCoordinatorRequest>, topic: Result<&str, Code>) {
    let (image, Request { body: asked, access, client, answer, .. }) = (broker.image(), from);
    let of = |key: StrBytes| {
        let found = topic.and_then(|topic| {
            may_know(&access, asked.key_type, &key)?;
            find(&image, topic, &key, &client.endpoint.name)
        });
        let (code, id, host, port) = match found {
            Ok((id, host, port)) => (0, id, host, port),
            Err(code) => (code.code(), BrokerId(-1), StrBytes::default(), -1),
        };
        let coordinator = Coordinator::default().with_key(key).with_error_code(code);
        coordinator.with_node_id(id).with_host(host).with_port(port)
    };
    let response = FindCoordinatorResponse::default();
    if answer.version() < 4 {
        let found = of(asked.key);
        let response = response.with_error_code(found.error_code).with_node_id(found.node_id);
        answer.send(&response.with_host(found.host).with_port(found.port));
    } else {
        let coordinators = asked.coordinator_keys.into_iter().map(of);
        answer.send(&response.with_coordinators(coordinators.collect()));
    }
}

fn may_know(access: &Access, kind: i8, key: &str) -> Result<(), Code> {
    match kind {
        GROUP => access.group(Operation::Describe, key),
        TRANSACTION => access.transactional_id(Operation::Describe, key),
        _ => access.cluster(Operation::ClusterAction),
    }
}

/// The coordinator of a key, and where clients reach it.
fn find(
    image: &Image,
    topic: &str,
    key: &str,
    listener: &str,
) -> Result<(BrokerId, StrBytes, i32), Code> {
    let found = coordinator_of(image, topic, key).and_then(|leader| {
        let (host, port) = image.nodes.get(&leader)?.endpoint(listener)?;
        Some((leader, host, port))
    });
    found.ok_or(Code::CoordinatorNotAvailable)
}
