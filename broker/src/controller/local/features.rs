//! UpdateFeatures: tools ask to raise or lower the features of a cluster (Kafka: `FeatureControlManager`). A single broker has its own always at the highest level.

#![forbid(unsafe_code)]

use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::update_features_request::FeatureUpdateKey;
use loglane_protocol::messages::update_features_response::UpdatableFeatureResult;
use loglane_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};

/// What this broker does as new clusters of Kafka 4 do, by Kafka's names, and the level of each.
pub(super) const FEATURES: [(&str, i16); 4] = [
    // Transactions of which each has an epoch of its own (KIP-890).
    ("transaction.version", 2),
    // Groups of the consumer protocol (KIP-848). Clients do not use it without this.
    ("group.version", 1),
    // Groups of Kafka Streams (KIP-1071).
    ("streams.version", 1),
    // Share groups (KIP-932), with dead letters (KIP-1191).
    ("share.version", 2),
];

/// Asking for the levels that there are succeeds. One other feature or level among them fails the whole request, as with Kafka.
pub(super) fn update(request: UpdateFeaturesRequest, version: i16) -> UpdateFeaturesResponse {
    let response = UpdateFeaturesResponse::default().with_error_message(None);
    if let Some(reason) = request.feature_updates.iter().find_map(refusal) {
        return response
            .with_error_code(Code::InvalidUpdateVersion.code())
            .with_error_message(Some(StrBytes::from_string(reason)));
    }
    // Newer versions have one result for all.
    if version > 1 {
        return response;
    }
    let results = request.feature_updates.into_iter().map(|update| {
        UpdatableFeatureResult::default().with_feature(update.feature).with_error_message(None)
    });
    response.with_results(results.collect())
}

fn refusal(update: &FeatureUpdateKey) -> Option<String> {
    let (name, asked) = (&update.feature, update.max_version_level);
    match FEATURES.iter().find(|(feature, _)| *feature == name.as_str()) {
        Some((_, level)) if *level == asked => None,
        Some((_, level)) => Some(format!("{name} is always at level {level} here, not at {asked}")),
        None => Some(format!("this broker has no feature {name}")),
    }
}
