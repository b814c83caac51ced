//! ApiVersions: the first that most clients ask (Kafka: `DefaultApiVersionManager`).

#![forbid(unsafe_code)]

use super::Client;
use super::{Request, Unreadable};
use crate::broker::Broker;
use crate::net::Responder;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use loglane_protocol::messages::{ApiKey, ApiVersionsResponse};
use std::sync::Arc;

/// The request is not read, since nothing in it changes the response.
pub(super) fn handle(broker: &Arc<Broker>, request: Request) -> Result<(), Unreadable> {
    let response = all(broker, request.answer.version());
    request.answer.send(&response);
    Ok(())
}

/// The versions of APIs; the features that the broker can have, with the lowest and the highest level of each; and those that the cluster has,
/// behind a number that grows when they change.
fn all(broker: &Broker, version: i16) -> ApiVersionsResponse {
    let apis = super::APIS.iter().filter(|api| api.is_told);
    let mut apis: Vec<_> = apis
        .filter_map(|api| match api.is_of_controller {
            true => Some((api.key, broker.controller.versions(api.key, api.versions)?)),
            false => Some((api.key, api.versions)),
        })
        .collect();
    apis.sort_unstable_by_key(|(key, _)| *key as i16);
    let versions = apis.into_iter().map(|(key, versions)| {
        // Older librdkafka compresses records only for brokers that list Produce from 0 on. Kafka lists these versions as well, and
        // refuses them.
        let min = if key == ApiKey::Produce { 0 } else { versions.min };
        ApiVersion::default()
            .with_api_key(key as i16)
            .with_min_version(min)
            .with_max_version(versions.max)
    });
    let response = ApiVersionsResponse::default().with_api_keys(versions.collect());
    if version < 3 {
        return response;
    }
    let (image, supported) = (broker.image(), broker.controller.supported_features());
    let mut finalized: Vec<_> = image.features.iter().collect();
    finalized.sort_by_key(|(name, _)| supported.iter().position(|(known, ..)| known == name));
    let finalized = finalized.into_iter().map(|(name, &level)| {
        FinalizedFeatureKey::default()
            .with_name(StrBytes::from_string(name.clone()))
            .with_max_version_level(level)
            .with_min_version_level(level)
    });
    // Older clients cannot read a feature whose lowest level is 0, so Kafka leaves it out for them.
    let supported = supported.iter().filter(|(_, min, _)| version >= 4 || *min > 0);
    let supported = supported.map(|(name, min, max)| {
        let feature = SupportedFeatureKey::default().with_name(StrBytes::from_static_str(name));
        feature.with_min_version(*min).with_max_version(*max)
    });
    response
        .with_supported_features(supported.collect())
        .with_finalized_features_epoch(image.end_offset - 1)
        .with_finalized_features(finalized.collect())
}

/// Answers a request for an API or a version that is not served. Without a version that both know there is no response that
/// the client could read: its connection ends, as with Kafka.
pub(super) fn refuse(broker: &Broker, key: i16, version: i16, client: &Client, answer: Responder) {
    if key == ApiKey::ApiVersions as i16 {
        // The client learns from this what to ask for, whatever its version.
        let response = all(broker, 0).with_error_code(Code::UnsupportedVersion.code());
        return answer.send_in(&response, 0);
    }
    tracing::warn!(client = %client.host, key, version, "a request for an API, or a version of it, that is not served");
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// What brokers of Apache Kafka 4.3.1 and 4.4.0 list, one API a line: its name and number, and the versions of both. They are in the
    /// definitions of messages in `kafka-clients`, without those that are not stable. Both list Produce from 0 on.
    const KAFKA: &str = include_str!("versions.txt");

    /// Where not all three list the same: this broker, Kafka 4.3.1 and Kafka 4.4.0.
    #[rustfmt::skip]
    const DIFFERENCES: &[&str] = &[
        "ApiVersions: 0-4, 0-4, 0-5", // a client may name the broker that it expects
        "TxnOffsetCommit: 0-5, 0-5, 0-6", // topics by their ids
        "DeleteGroups: 0-3, 0-2, 0-3", // as the later one
        "UnregisterBroker: none, 0-0, 0-0", // there is one broker
        "GetTelemetrySubscriptions: none, 0-0, 0-0", // Kafka lists it only with a plugin that takes metrics of clients
        "PushTelemetry: none, 0-0, 0-0", // the same
        "AddRaftVoter: none, 0-1, 0-1", // there is no quorum of controllers
        "RemoveRaftVoter: none, 0-0, 0-0",
        "StreamsGroupHeartbeat: 0-1, 0-0, 0-1", // as the later one
        "StreamsGroupDescribe: 0-1, 0-0, 0-1", // the same
        "StreamsGroupTopologyDescriptionUpdate: none, none, 0-0", // descriptions of topologies
        "UnregisterController: none, none, 0-0", // there is no quorum of controllers
    ];

    #[test]
    fn the_versions_that_clients_are_told_are_kafkas_but_for_these() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = crate::Options::new(dir.path());
        options.listen.set_port(0);
        let told = all(crate::Server::start(options).unwrap().broker(), 4).api_keys;
        let mut told: BTreeMap<i16, String> = told
            .iter()
            .map(|api| (api.api_key, format!("{}-{}", api.min_version, api.max_version)))
            .collect();
        let mut differences = Vec::new();
        for line in KAFKA.lines() {
            let [name, key, old, new] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line}");
            };
            let own = told.remove(&key.parse().unwrap()).unwrap_or_else(|| "none".to_owned());
            if own != old || own != new {
                differences.push(format!("{name}: {own}, {old}, {new}"));
            }
        }
        assert!(told.is_empty(), "no broker of Kafka lists these: {told:?}");
        assert_eq!(differences, DIFFERENCES);
    }
}
