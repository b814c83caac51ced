//! Features of the cluster: tools ask for the levels that they know, and hear what this broker has.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests use real time, threads and sockets"
)]
#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected should panic")]

mod client;

use client::{Client, start, text};
use loglane_protocol::messages::update_features_request::FeatureUpdateKey;
use loglane_protocol::messages::{ApiVersionsRequest, UpdateFeaturesRequest};

const INVALID_UPDATE_VERSION: i16 = 95;

#[test]
fn features_are_at_their_highest_levels_and_stay_there() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path());
    let client = &mut Client::new(&server);
    let supported = client.call(&ApiVersionsRequest::default(), 4).supported_features;
    let wanted = |name: &str, level: i16| {
        let update = FeatureUpdateKey::default().with_feature(text(name));
        update.with_max_version_level(level)
    };
    let mut told: Vec<_> = supported.iter().map(|f| (f.name.as_str(), f.max_version)).collect();
    told.sort_unstable();
    assert_eq!(
        told,
        [
            ("group.version", 1),
            ("share.version", 2),
            ("streams.version", 1),
            ("transaction.version", 2)
        ]
    );
    let known: Vec<_> = told.iter().map(|(name, level)| wanted(name, *level)).collect();
    for version in 0..=2 {
        let request = UpdateFeaturesRequest::default().with_feature_updates(known.clone());
        let response = client.call(&request, version);
        assert_eq!(response.error_code, 0, "version {version}");
        // From version 2 on there is one result for all.
        let results = if version < 2 { known.len() } else { 0 };
        assert_eq!(response.results.len(), results, "version {version}");
    }
    for refused in [wanted("nothing.version", 1), wanted("group.version", 0)] {
        let updates = [known.clone(), vec![refused]].concat();
        let request = UpdateFeaturesRequest::default().with_feature_updates(updates);
        assert_eq!(client.call(&request, 2).error_code, INVALID_UPDATE_VERSION);
    }
}
