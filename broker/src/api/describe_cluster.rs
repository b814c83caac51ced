//! DescribeCluster: the brokers of the cluster, for tools.

#![forbid(unsafe_code)]

use super::metadata::for_controller;
use super::{Api, operations};
use crate::broker::Broker;
use crate::cluster::image::Node;
use crate::security::Access;
use loglane_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use loglane_protocol::messages::{ApiKey, DescribeClusterRequest, DescribeClusterResponse};
use loglane_protocol::{ResponseError as Code, StrBytes};

pub(super) const APIS: &[Api] =
    &[Api::new::<DescribeClusterRequest>(ApiKey::DescribeCluster, |broker, request, answer| {
        let (access, listener) = (request.access(broker), &request.client.endpoint.name);
        answer.send(&describe(broker, &access, listener, &request.read()?));
        Ok(())
    })];

fn describe(
    broker: &Broker,
    access: &Access,
    listener: &str,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    let (response, image) = (DescribeClusterResponse::default(), &broker.image());
    if let Err(code) = check_endpoint_type(request.endpoint_type) {
        return response.with_error_code(code.code());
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
    response
        .with_cluster_id(StrBytes::from_string(broker.cluster_id.clone()))
        .with_controller_id(for_controller(broker, image, listener))
        .with_brokers(brokers.collect())
        .with_cluster_authorized_operations(operations::of_cluster(
            access,
            request.include_cluster_authorized_operations,
        ))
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
