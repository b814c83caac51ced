//! Registers the broker with the controllers at each start (Kafka: `BrokerLifecycleManager`).

#![forbid(unsafe_code)]

use super::Node;
use super::connection::NodeApiVersions;
use super::controllers::{ControllerChannel, Controllers, FromController};
use super::running::CHECK_CONTROLLERS;
use crate::configs::Membership;
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::runtime;
use loglane_protocol::messages::broker_registration_request::{Feature, Listener};
use loglane_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerRegistrationRequest,
};
use loglane_protocol::{Request, ResponseError as Code, StrBytes};
use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What this broker can work with: a feature of Kafka, and its lowest and highest level.
pub(crate) const FEATURES: &[(&str, i16, i16)] = &[
    ("eligible.leader.replicas.version", 0, 1),
    ("group.version", 0, 1),
    ("kraft.version", 0, 1),
    // From 3.3-IV3, as with Kafka 4, to 4.4-IV2, the last one of the definitions that the crate of messages is made from.
    ("metadata.version", 7, 33),
    ("share.version", 0, 2),
    ("streams.version", 0, 1),
    ("transaction.version", 0, 2),
];

/// Heartbeats have this version when the controllers know which directories take no replicas.
const CORDONS: i16 = 2;
const LATER: &str = "use controllers of Apache Kafka 4.3 or later";
/// A refused registration is tried again after this time, if it may be accepted then.
const RETRY: Duration = Duration::from_millis(250);

impl FromController for ApiVersionsResponse {
    fn code(&self) -> i16 {
        self.error_code
    }
}

/// Registers, and gives the epoch of the broker. While the controllers wait for heartbeats of the last start, this waits too.
pub(super) fn register(
    line: &mut ControllerChannel,
    controllers: &Controllers,
    node: &Node,
    membership: &Membership,
    request: &BrokerRegistrationRequest,
) -> Result<i64, Error> {
    let until = runtime::now() + membership.registration_timeout;
    let mut told = false;
    loop {
        // A registration replaces the one before it, which costs the broker its place in the ELR. So an old controller gets none.
        check_versions(line, until)?;
        let response = line.call(request, until).map_err(unanswered)?;
        let api_versions = controllers.api_versions();
        let code = response.error_code;
        if code == 0 {
            let (id, epoch) = (node.id, response.broker_epoch);
            let previous_epoch = request.previous_broker_epoch;
            tracing::info!(
                id,
                epoch,
                previous_epoch,
                cluster = node.cluster,
                "registered with the controllers"
            );
            return Ok(epoch);
        }
        if let Some(refusal) = refusal(code, node, &api_versions, controllers) {
            return Err(refusal);
        }
        let is_duplicate = code == Code::DuplicateBrokerRegistration.code();
        if runtime::now() + RETRY >= until || controllers.end.pause(RETRY) {
            return Err(match is_duplicate {
                true => {
                    let why = format!("another broker {} is in the cluster", node.id);
                    Error::cluster(why, "choose another node.id, or stop the other broker")
                }
                false => Error::cluster(
                    format!("the controllers answer with error {code}"),
                    CHECK_CONTROLLERS,
                ),
            });
        }
        if is_duplicate && !told {
            told = true;
            tracing::info!(
                id = node.id,
                "a broker with this id is still registered. The controllers forget it after broker.session.timeout.ms without a heartbeat"
            );
        }
    }
}

/// Whether a registration would pass, as far as the controllers tell without one.
pub(super) fn check(
    line: &mut ControllerChannel,
    controllers: &Controllers,
    until: Instant,
) -> Result<(), Error> {
    check_versions(line, until)?;
    let api_versions = controllers.api_versions();
    match api_versions
        .features
        .iter()
        .all(|(name, level)| *level == 0 || levels_of(name).contains(level))
    {
        true => Ok(()),
        false => Err(unsupported(
            &api_versions,
            controllers.leader().map(|leader| leader.address).as_ref(),
        )),
    }
}

fn check_versions(line: &mut ControllerChannel, until: Instant) -> Result<(), Error> {
    let versions = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("loglane"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
    let apis = line.call(&versions, until).map_err(unanswered)?.api_keys;
    let heartbeats = apis.iter().find(|api| api.api_key == BrokerHeartbeatRequest::KEY);
    match heartbeats.is_some_and(|versions| versions.max_version >= CORDONS) {
        true => Ok(()),
        false => Err(Error::cluster(
            "the controllers do not know which directories take no partitions",
            LATER,
        )),
    }
}

/// The levels of a feature that this broker has.
fn levels_of(feature: &str) -> RangeInclusive<i16> {
    FEATURES.iter().find(|(known, ..)| *known == feature).map_or(0..=0, |(_, min, max)| *min..=*max)
}

fn unanswered(why: io::Error) -> Error {
    let help = match why.kind() {
        ErrorKind::Unsupported => return Error::cluster(why.to_string(), LATER),
        ErrorKind::PermissionDenied => {
            "look at sasl.mechanism.controller.protocol, and at sasl.jaas.config of the controllers' listener"
        }
        ErrorKind::InvalidData => {
            "look at controller.listener.names, and at the certificates in ssl.truststore.location"
        }
        _ => "start the controllers, or name them in controller.quorum.bootstrap.servers",
    };
    Error::cluster(format!("no controller has registered this broker: {why}"), help)
}

/// A registration without what the directories say.
pub(super) fn request(
    node: &Node,
    membership: &Membership,
    endpoints: &[Arc<Endpoint>],
) -> BrokerRegistrationRequest {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let listeners = endpoints.iter().map(|endpoint| {
        let protocol = match (endpoint.listener.sasl, endpoint.listener.tls) {
            (false, false) => 0,
            (false, true) => 1,
            (true, false) => 2,
            (true, true) => 3,
        };
        Listener::default()
            .with_name(text(&endpoint.name))
            .with_host(text(&endpoint.host))
            .with_port(endpoint.port)
            .with_security_protocol(protocol)
    });
    let features = FEATURES.iter().map(|(name, min, max)| {
        Feature::default()
            .with_name(StrBytes::from_static_str(name))
            .with_min_supported_version(*min)
            .with_max_supported_version(*max)
    });
    BrokerRegistrationRequest::default()
        .with_broker_id(node.id.into())
        .with_cluster_id(text(&node.cluster))
        .with_incarnation_id(runtime::random_id())
        .with_listeners(listeners.collect())
        .with_features(features.collect())
        .with_rack(membership.rack.as_deref().map(text))
}

/// Why a registration cannot succeed, whenever it is tried.
fn refusal(
    code: i16,
    node: &Node,
    api_versions: &NodeApiVersions,
    controllers: &Controllers,
) -> Option<Error> {
    let refusal = if code == Code::UnsupportedVersion.code() {
        unsupported(api_versions, controllers.leader().map(|leader| leader.address).as_ref())
    } else if code == Code::InconsistentClusterId.code() {
        let why = format!("the controllers are not those of the cluster {}", node.cluster);
        Error::cluster(
            why,
            "look at cluster.id in meta.properties, and at controller.quorum.bootstrap.servers",
        )
    } else if code == Code::InvalidRegistration.code() {
        let help = "if this directory is a copy of another broker's, give it a directory.id of its own in meta.properties";
        Error::cluster("the controllers refuse the registration", help)
    } else if code == Code::ClusterAuthorizationFailed.code() {
        let help = "allow ClusterAction on the cluster to its user";
        Error::cluster("the controllers do not let this broker in", help)
    } else {
        return None;
    };
    Some(refusal)
}

/// Names the features that the cluster has and this broker has not, and the command that switches them off.
fn unsupported(api_versions: &NodeApiVersions, controller: Option<&(String, u16)>) -> Error {
    let (mut levels, mut off) = (Vec::new(), String::new());
    for (name, level) in api_versions.features.iter().filter(|(_, level)| **level != 0) {
        let (min, max) = levels_of(name).into_inner();
        if !(min..=max).contains(level) {
            levels.push(format!("{name}={level}"));
            off.push_str(&format!(" --feature {name}={max}"));
        }
    }
    if levels.is_empty() {
        return Error::cluster(
            "the cluster has features that this broker does not have",
            CHECK_CONTROLLERS,
        );
    }
    let address =
        controller.map_or("HOST:PORT".to_owned(), |(host, port)| format!("{host}:{port}"));
    Error::cluster(
        format!("the cluster uses {}, which this broker does not have", levels.join(" and ")),
        format!(
            "switch that off if nobody needs it: kafka-features.sh --bootstrap-controller {address} downgrade{off}"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_command_that_helps() {
        let features = [
            ("share.version", 3),
            ("group.version", 1),
            ("metadata.version", 30),
            ("tomorrow.version", 1),
        ];
        let features = features.map(|(name, level)| (name.to_owned(), level)).into();
        let api_versions = NodeApiVersions { features, ..NodeApiVersions::default() };
        let Error::Cluster { why, help } =
            unsupported(&api_versions, Some(&("c".to_owned(), 9093)))
        else {
            panic!("another error");
        };
        assert!(why.contains("share.version=3 and tomorrow.version=1,"), "{why}");
        let command = "kafka-features.sh --bootstrap-controller c:9093 downgrade --feature share.version=2 --feature tomorrow.version=0";
        assert!(help.ends_with(command), "{help}");
    }

    #[test]
    fn features_are_in_order() {
        assert!(FEATURES.is_sorted());
    }
}
