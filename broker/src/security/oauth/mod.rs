//! SASL/OAUTHBEARER (RFC 7628): a client logs in with a JWT that its issuer has signed. Kafka's classes for this are `OAuthBearerSaslServer` and
//! `BrokerJwtValidator`.
//!
//! | file | what |
//! |---|---|
//! | `jwks.rs` | the public keys of the issuer, and their refresh |
//! | `signatures.rs` | has `ring` check signatures for `jsonwebtoken` |

#![forbid(unsafe_code)]

mod jwks;
mod signatures;

use super::SecurityOptions;
use jsonwebtoken::{AlgorithmFamily, Validation, decode, decode_header, get_current_timestamp};
use jwks::Jwks;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

const HANDLER: &str = "sasl.server.callback.handler.class";
const VALIDATOR: &str = "sasl.oauthbearer.jwt.validator.class";
const JAAS: &str = "sasl.jaas.config";
/// What the names of the other settings begin with, and how they go on.
const PREFIX: &str = "sasl.oauthbearer.";
const NAMES: [&str; 8] = [
    "allow.unverified.audience",
    "clock.skew.seconds",
    "expected.audience",
    "expected.issuer",
    "jwks.endpoint.refresh.ms",
    "jwks.endpoint.url",
    "jwt.validator.class",
    "sub.claim.name",
];
/// A listener's settings may have this before their names.
const MECHANISM: &str = "oauthbearer.";
const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";

/// The settings of the mechanism, by their names.
pub(super) type Settings = BTreeMap<String, String>;

/// Whether a setting is one of [`Settings`].
pub(super) fn reads(name: &str) -> bool {
    let own = name.strip_prefix(MECHANISM);
    own.is_some_and(|own| [HANDLER, JAAS].contains(&own))
        || own.unwrap_or(name).strip_prefix(PREFIX).is_some_and(|rest| NAMES.contains(&rest))
}

/// Checks the tokens of one listener.
#[derive(Debug)]
pub(crate) struct TokenValidator {
    pub(crate) keys: Jwks,
    /// The algorithm is that of each token.
    rules: Validation,
    subject_claim: String,
}

/// A token that has passed.
pub(super) struct Token {
    pub(super) subject: String,
    pub(super) expires_in: Duration,
}

impl TokenValidator {
    /// Fetches the issuer's keys. `None` if the settings name no keys: Kafka then takes unsigned tokens, which this broker never does.
    pub(super) fn new(options: &SecurityOptions) -> Result<Option<TokenValidator>, String> {
        let settings = &options.by_name.oauth.0;
        let get = |name: &str| {
            let value = settings.get(&format!("{MECHANISM}{name}")).or_else(|| settings.get(name));
            value.map(String::as_str).filter(|value| !value.is_empty())
        };
        let own = |name: &str| get(&format!("{PREFIX}{name}"));
        let number = |name: &str, default: u32| {
            let number = own(name).map_or(Ok(default), str::parse);
            number.map(u64::from).map_err(|error| format!("{PREFIX}{name}: {error}"))
        };
        for (name, served) in [
            (
                HANDLER,
                [
                    "OAuthBearerValidatorCallbackHandler",
                    "secured.OAuthBearerValidatorCallbackHandler",
                ],
            ),
            (VALIDATOR, ["DefaultJwtValidator", "BrokerJwtValidator"]),
        ] {
            let is_served = |class: &&str| {
                class.strip_prefix(PACKAGE).is_some_and(|class| served.contains(&class))
            };
            if let Some(class) = get(name).filter(|class| !is_served(class)) {
                return Err(format!(
                    "{name}: {class} is a class of Java, which is not served; {PREFIX}jwks.endpoint.url is"
                ));
            }
        }
        let Some(url) = own("jwks.endpoint.url") else {
            return get(HANDLER)
                .map_or(Ok(None), |_| Err(format!("{HANDLER} needs {PREFIX}jwks.endpoint.url")));
        };
        let mut rules = Validation::new_for_family(AlgorithmFamily::Rsa);
        (rules.leeway, rules.validate_nbf) = (number("clock.skew.seconds", 30)?, true);
        let audiences = own("expected.audience").unwrap_or("").split(',').map(str::trim);
        let audiences: Vec<&str> = audiences.filter(|one| !one.is_empty()).collect();
        if audiences.is_empty() {
            // Otherwise only a token without an audience passes.
            rules.validate_aud =
                !own("allow.unverified.audience").is_some_and(|is| is.eq_ignore_ascii_case("true"));
            tracing::warn!(
                "{PREFIX}expected.audience is not set, so tokens need not be for this broker"
            );
        } else {
            rules.set_audience(&audiences);
            rules.required_spec_claims.insert("aud".into());
        }
        if let Some(issuer) = own("expected.issuer") {
            rules.set_issuer(&[issuer]);
            rules.required_spec_claims.insert("iss".into());
        } else {
            tracing::warn!(
                "{PREFIX}expected.issuer is not set, so any token passes that one of the keys has signed"
            );
        }
        signatures::install();
        let interval = Duration::from_millis(number("jwks.endpoint.refresh.ms", 3_600_000)?);
        let keys = Jwks::open(url, get(JAAS), interval)
            .map_err(|why| format!("{PREFIX}jwks.endpoint.url: {why}"))?;
        Ok(Some(TokenValidator {
            keys,
            rules,
            subject_claim: own("sub.claim.name").unwrap_or("sub").to_owned(),
        }))
    }

    /// Checks the first message of a client. The error is for the log, and has nothing of the token.
    pub(super) fn check(&self, message: &[u8]) -> Result<Token, String> {
        let (identity, token) = bearer(message).ok_or("the message of OAUTHBEARER is malformed")?;
        let header = decode_header(token)
            .map_err(|_| "the token is no JWT with a signature that is served")?;
        let rules = Validation { algorithms: vec![header.alg], ..self.rules.clone() };
        let mut claims = Err("the issuer has no key for the token".to_owned());
        for key in self.keys.find(header.kid.as_deref(), header.alg) {
            let decoded = decode::<Value>(token, &key, &rules);
            claims = claims
                .or_else(|_| decoded.map_err(|error| format!("the token is not valid: {error}")));
        }
        let claims = claims?.claims;
        let time = |name| claims.get(name).and_then(Value::as_f64);
        let expires = time("iat").and(time("exp")).ok_or("the token has no iat")?;
        let subject = claims.get(&self.subject_claim).and_then(Value::as_str).map(str::trim);
        let subject = subject.filter(|subject| !subject.is_empty());
        let subject = subject.ok_or_else(|| format!("the token has no {}", self.subject_claim))?;
        if !identity.is_empty() && identity != subject {
            return Err("the client asks to be another user than that of its token".into());
        }
        let expires = Duration::try_from_secs_f64(expires).unwrap_or_default();
        let expires_in = expires.saturating_sub(Duration::from_secs(get_current_timestamp()));
        Ok(Token { subject: subject.to_owned(), expires_in })
    }
}

/// Whom the client wants to act as, and its token: `n,a=IDENTITY,^Aauth=Bearer TOKEN^A^A`, perhaps with extensions.
fn bearer(message: &[u8]) -> Option<(String, &str)> {
    let mut parts = std::str::from_utf8(message).ok()?.strip_suffix("\x01\x01")?.split('\x01');
    let identity = match parts.next()?.strip_prefix("n,")?.strip_suffix(',')? {
        "" => "",
        named => named.strip_prefix("a=")?,
    };
    let (scheme, token) = parts.find_map(|pair| pair.strip_prefix("auth="))?.split_once(' ')?;
    let identity = identity.replace("=2C", ",").replace("=3D", "=");
    scheme.eq_ignore_ascii_case("bearer").then_some((identity, token.trim_start()))
}
