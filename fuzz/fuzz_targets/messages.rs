//! Any request of Kafka's protocol and any record of its metadata log: refused or read, and the same again when it is written. Nothing
//! that the bytes claim reserves memory.

#![no_main]

use libfuzzer_sys::fuzz_target;
use loglane_protocol::messages::{ApiKey, MetadataRecord};
use std::sync::LazyLock;

/// Every API there is.
static KEYS: LazyLock<Vec<ApiKey>> =
    LazyLock::new(|| (0..i16::MAX).filter_map(|key| ApiKey::try_from(key).ok()).collect());

fuzz_target!(|input: &[u8]| {
    let [key, version, message @ ..] = input else { return };
    let message = bytes::Bytes::copy_from_slice(message);
    // The highest number stands for the records.
    let Some(key) = KEYS.get(usize::from(*key) % (KEYS.len() + 1)) else {
        let _ = MetadataRecord::decode(message);
        return;
    };
    let versions = key.versions();
    let version = versions.min + i16::from(*version) % (versions.max - versions.min + 1);
    if let Ok(written) = key.rewrite_request(message, version) {
        let again =
            key.rewrite_request(written.clone(), version).expect("a request that was written");
        assert_eq!(again, written);
    }
});
