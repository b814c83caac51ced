//! FindCoordinator: this broker looks after all groups and transactions.

#![forbid(unsafe_code)]

use super::Api;
use crate::broker::Broker;
use crate::endpoint::Endpoint;
use crate::net::Responder;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::find_coordinator_response::Coordinator;
use loglane_protocol::messages::{
    ApiKey, BrokerId, FindCoordinatorRequest, FindCoordinatorResponse,
};
use std::sync::Arc;

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

pub(super) const APIS: &[Api] =
    &[Api::new::<FindCoordinatorRequest>(ApiKey::FindCoordinator, |broker, request, answer| {
        let endpoint = Arc::clone(&request.client.endpoint);
        find(broker, request.access(broker), endpoint, request.read()?, answer);
        Ok(())
    })];

fn find(
    broker: &Arc<Broker>,
    access: Access,
    endpoint: Arc<Endpoint>,
    request: FindCoordinatorRequest,
    answer: Responder,
) {
    let found = match request.key_type {
        GROUP => {
            let this = Arc::clone(broker);
            return broker
                .groups
                .prepare(move |made| respond(&this, &access, &endpoint, request, made, answer));
        }
        TRANSACTION => Ok(()),
        // Only other brokers look for the coordinator of a share partition.
        _ => Err(Code::InvalidRequest),
    };
    respond(broker, &access, &endpoint, request, found, answer);
}

fn respond(
    broker: &Broker,
    access: &Access,
    endpoint: &Endpoint,
    request: FindCoordinatorRequest,
    found: Result<(), Code>,
    answer: Responder,
) {
    let of = |key: StrBytes| {
        let may_know = match request.key_type {
            GROUP => access.group(Operation::Describe, &key),
            _ => access.transactional_id(Operation::Describe, &key),
        };
        let (code, id, host, port) = match found.and(may_know) {
            Ok(()) => {
                let (host, port) = endpoint.told();
                (0, broker.options.node_id, host, port)
            }
            Err(code) => (code.code(), -1, StrBytes::default(), -1),
        };
        let coordinator = Coordinator::default().with_key(key).with_error_code(code);
        coordinator.with_node_id(BrokerId(id)).with_host(host).with_port(port)
    };
    let response = FindCoordinatorResponse::default();
    if answer.version() < 4 {
        let found = of(request.key);
        let response = response.with_error_code(found.error_code).with_node_id(found.node_id);
        return answer.send(&response.with_host(found.host).with_port(found.port));
    }
    let coordinators = request.coordinator_keys.into_iter().map(of);
    answer.send(&response.with_coordinators(coordinators.collect()));
}
