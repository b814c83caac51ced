//! The TLS and SASL configuration of one listener. Kafka builds the same in `ChannelBuilders`.

#![forbid(unsafe_code)]

use super::jaas::PlainUsers;
use super::mapping::MappingRules;
use super::oauth::TokenValidator;
use super::options::{GSSAPI, OAUTHBEARER};
use super::tls_reload::TlsFiles;
use super::{Mechanism, Principal, SecurityOptions};
use crate::{Error, Listener};
use rustls::ServerConfig;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The delay of the response to a failed authentication, which slows down password guessing, as in Kafka.
const FAILURE_DELAY: Duration = Duration::from_millis(100);
/// Largest request of a client that has not logged in.
const LOGIN_BYTES_MAX: usize = 16 << 10;

/// A mechanism that a listener offers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Sasl {
    Password(Mechanism),
    OAuthBearer,
}

impl Sasl {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Sasl::Password(mechanism) => mechanism.name(),
            Sasl::OAuthBearer => OAUTHBEARER,
        }
    }
}

/// Refuses a listener whose clients need a mechanism that is not served. One that is only named, as Kafka's default is, lets nobody in.
fn check_unserved(options: &SecurityOptions, offered: &[Sasl]) -> Result<(), String> {
    let more = &options.by_name;
    let is_default = options.mechanisms.is_empty() && more.other_mechanisms.is_empty();
    let has_gssapi = more.other_mechanisms.contains(GSSAPI);
    if has_gssapi && offered.is_empty() || more.has_kerberos && (has_gssapi || is_default) {
        return Err("sasl.enabled.mechanisms: GSSAPI is not served. Leave clients of Kerberos to a broker of Apache Kafka".into());
    }
    if has_gssapi {
        tracing::warn!("sasl.enabled.mechanisms: GSSAPI is not served, so nobody gets in by it");
    }
    if more.other_mechanisms.contains(OAUTHBEARER) && !offered.contains(&Sasl::OAuthBearer) {
        let why = "sasl.enabled.mechanisms: OAUTHBEARER needs sasl.oauthbearer.jwks.endpoint.url, since unsigned tokens are not served";
        if offered.is_empty() {
            return Err(why.into());
        }
        tracing::warn!("{why}");
    }
    Ok(())
}

/// What holds for the connections of a listener.
#[derive(Debug)]
pub(crate) struct ListenerSecurity {
    /// Whether clients have to log in with a password.
    pub(super) sasl: bool,
    /// What connections are encrypted with, if they are.
    pub(crate) tls: Option<TlsFiles<ServerConfig>>,
    /// What clients may log in by.
    pub(crate) mechanisms: Vec<Sasl>,
    /// Checks the tokens of OAUTHBEARER, if that is among them.
    pub(crate) tokens: Option<Arc<TokenValidator>>,
    pub(crate) failure_delay: Duration,
    /// Largest request of a client that has not logged in.
    pub(crate) login_bytes_max: usize,
    /// Who may log in by PLAIN, if these are not the users of the directory.
    pub(super) plain_users: Option<PlainUsers>,
    mapping: MappingRules,
    sessions: BTreeMap<Option<&'static str>, Duration>,
}

impl ListenerSecurity {
    /// Of options that hold for this listener.
    ///
    /// # Errors
    /// If certificates or keys cannot be used.
    pub(crate) fn new(listener: &Listener, options: &SecurityOptions) -> Result<Self, Error> {
        let more = &options.by_name;
        let has_tokens = listener.sasl && more.other_mechanisms.contains(OAUTHBEARER);
        let tokens = has_tokens.then(|| TokenValidator::new(options)).transpose();
        let tokens = tokens.map_err(Error::Setting)?.flatten().map(Arc::new);
        let passwords = options.offered(listener.tls).into_iter().map(Sasl::Password);
        let mechanisms: Vec<Sasl> =
            passwords.chain(tokens.as_ref().map(|_| Sasl::OAuthBearer)).collect();
        if listener.sasl {
            check_unserved(options, &mechanisms).map_err(Error::Setting)?;
        }
        Ok(ListenerSecurity {
            sasl: listener.sasl,
            tls: listener.tls.then(|| TlsFiles::open(options, super::tls::config)).transpose()?,
            mechanisms,
            tokens,
            failure_delay: more.failure_delay.unwrap_or(FAILURE_DELAY),
            login_bytes_max: more.login_bytes_max.unwrap_or(LOGIN_BYTES_MAX).min(LOGIN_BYTES_MAX),
            plain_users: more.plain_users.clone(),
            mapping: more.mapping.clone(),
            sessions: more.sessions.clone(),
        })
    }

    /// Who a client is by its certificate, if it has shown one.
    pub(super) fn user_of(&self, certificate: Option<&[u8]>) -> Result<Principal, String> {
        match certificate {
            Some(certificate) => Principal::of_certificate(certificate, &self.mapping),
            None => Ok(Principal::anonymous()),
        }
    }

    /// After which time a client has to log in again. Zero: never.
    pub(super) fn session(&self, mechanism: Sasl) -> Duration {
        let own = self.sessions.get(&Some(mechanism.name())).or_else(|| self.sessions.get(&None));
        own.copied().unwrap_or_default()
    }
}
