//! DescribeCluster: the brokers of the cluster, for tools (Kafka: `AuthHelper.computeDescribeClusterResponse`).

#![forbid(unsafe_code)]

use super::Request;
use super::metadata::for_controller;
use super::operations;
use crate::broker::Broker;
use crate::cluster::image::Node;
use loglane_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use loglane_protocol::messages::{DescribeClusterRequest, DescribeClusterResponse};
use loglane_protocol::{ResponseError as Code, StrBytes};
use std::sync::Arc;

pub(super) fn handle(broker: &Arc<Broker>, from: Request<DescribeClusterRequest>) {
    let Request { body: request, access, client, answer, .. } = from;
    let listener = &client.endpoint.name;
    let (response, image) = (DescribeClusterResponse::default(), &broker.image());
    if let Err(code) = check_endpoint_type(request.endpoint_type) {
        return answer.send(&response.with_error_code(code.code()));
    }
    let asked = |node: &Node| request.include_fenced_brokers || !node.is_fenced;
    let brokers = image.nodes.iter().filter(|(_, node)| asked(node)).filter_map(|(id, node)| {
        let (host, port) = node.endpoint(listener)?;
        let broker = DescribeClusterBroker::default()
            .with_broker_id(*id)
            .with_host(host)
            .with_port(port)
            .with_rack(node.rack.clone())
            .with_is_fenced(node.is_fenced);
        Some(broker)
    });
    let operations = operations::of_cluster(&access, request.include_cluster_authorized_operations);
    let response = response
        .with_cluster_id(StrBytes::from_string(broker.cluster_id.clone()))
        .with_controller_id(for_controller(broker, image, listener))
        .with_brokers(brokers.collect());
    answer.send(&response.with_cluster_authorized_operations(operations));
}

/// Whether a client asks for brokers.
fn check_endpoint_type(kind: i8) -> Result<(), Code> {
    match kind {
        1 => Ok(()),
        // These are controllers.
        2 => Err(Code::MismatchedEndpointType),
        _ => Err(Code::UnsupportedEndpointType),
    }
}
