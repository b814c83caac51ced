//! The public keys of an issuer of tokens (RFC 7517), from HTTP or a file. Kafka's class for this is `RefreshingHttpsJwks`.
//!
//! A login never waits for the issuer. A token with an unknown key id is refused, and has the keys fetched again soon.

#![forbid(unsafe_code)]

use crate::runtime;
use crate::security::{SecurityOptions, jaas, tls};
use crate::sync::Mutex;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use std::sync::Arc;
use std::time::{Duration, Instant};
use ureq::Agent;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The least time between two fetches for unknown keys, or after one that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const BYTES_MAX: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Jwks {
    url: String,
    agent: Agent,
    interval: Duration,
    state: Mutex<Fetched>,
}

#[derive(Debug)]
struct Fetched {
    keys: Keys,
    /// When the last fetch ended. `None` while one is under way.
    at: Option<Instant>,
    is_stale: bool,
}

/// Each key with its id.
type Keys = Vec<(Option<String>, DecodingKey)>;

impl Jwks {
    /// The options of the login module may name a truststore for the issuer.
    pub(super) fn open(
        url: &str,
        module: Option<&str>,
        interval: Duration,
    ) -> Result<Jwks, String> {
        let mut options = SecurityOptions::default();
        let of_module = module.map(|text| jaas::options(text, &[jaas::OAUTH])).transpose()?;
        for (name, value) in
            of_module.iter().flatten().filter(|(name, _)| name.starts_with("ssl.truststore."))
        {
            options.set(name, value).transpose()?;
        }
        let mut config =
            TlsConfig::builder().unversioned_rustls_crypto_provider(Arc::new(tls::provider()));
        if options.tls_client_ca.is_some() || options.by_name.client_ca.0.is_some() {
            let (trusted, _) =
                tls::trusted(&options, "the issuer").map_err(|error| error.to_string())?;
            let trusted: Vec<_> =
                trusted.iter().map(|one| Certificate::from_der(one).to_owned()).collect();
            config = config.root_certs(RootCerts::new_with_certs(&trusted));
        }
        let agent = Agent::config_builder().tls_config(config.build()).proxy(None);
        let agent = agent.https_only(url.starts_with("https:")).timeout_global(Some(TIMEOUT));
        let agent = agent.build().new_agent();
        let state =
            Fetched { keys: fetch(&agent, url)?, at: Some(runtime::now()), is_stale: false };
        Ok(Jwks { url: url.to_owned(), agent, interval, state: Mutex::new(state) })
    }

    /// The keys that may have signed a token.
    pub(super) fn find(&self, id: Option<&str>, algorithm: Algorithm) -> Vec<DecodingKey> {
        let mut state = self.state.lock();
        let found = state.keys.iter().filter(|(own, key)| {
            (id.is_none() || own.as_deref() == id) && key.family().algorithms().contains(&algorithm)
        });
        let found: Vec<DecodingKey> = found.map(|(_, key)| key.clone()).collect();
        state.is_stale |= found.is_empty();
        found
    }

    /// True if the caller has to call [`Jwks::refresh`] now.
    pub(crate) fn begin_refresh(&self) -> bool {
        let mut state = self.state.lock();
        let interval = if state.is_stale { RETRY_INTERVAL } else { self.interval };
        state.at.take_if(|at| runtime::since(*at) >= interval).is_some()
    }

    /// Waits for the issuer. The old keys hold while it does not answer.
    pub(crate) fn refresh(&self) {
        let fetched = fetch(&self.agent, &self.url);
        let mut state = self.state.lock();
        (state.at, state.is_stale) = (Some(runtime::now()), fetched.is_err());
        match fetched {
            Ok(keys) => state.keys = keys,
            Err(why) => {
                tracing::warn!(why, "cannot refresh the JWKS; retrying, and the old keys hold")
            }
        }
    }
}

fn fetch(agent: &Agent, url: &str) -> Result<Keys, String> {
    #[derive(Deserialize)]
    struct KeySet {
        keys: Vec<serde_json::Value>,
    }
    let bytes = match url.strip_prefix("file:") {
        Some(path) => std::fs::read(path).map_err(|error| error.to_string()),
        None => {
            let response = agent.get(url).call();
            let body = response.and_then(|mut response| {
                response.body_mut().with_config().limit(BYTES_MAX).read_to_vec()
            });
            body.map_err(|error| error.to_string())
        }
    };
    let bytes = bytes.map_err(|why| format!("cannot fetch the keys: {why}"))?;
    let set: KeySet = serde_json::from_slice(&bytes)
        .map_err(|error| format!("the answer is no JWKS: {error}"))?;
    // Issuers also publish keys for encryption. Everybody could sign with a symmetric key that is published.
    let keys = set.keys.into_iter().filter_map(|key| {
        let key: Jwk = serde_json::from_value(key).ok()?;
        let signs =
            key.common.public_key_use.as_ref().is_none_or(|used| *used == PublicKeyUse::Signature);
        let public = DecodingKey::from_jwk(&key)
            .ok()
            .filter(|key| signs && key.family() != AlgorithmFamily::Hmac)?;
        Some((key.common.key_id, public))
    });
    Ok(keys.collect())
}
