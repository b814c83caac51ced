//! The TLS and SASL configuration of one listener. Kafka builds the same in `ChannelBuilders`.

#![forbid(unsafe_code)]

use super::jaas::PlainUsers;
use super::mapping::MappingRules;
use super::options::GSSAPI;
use super::tls_reload::TlsFiles;
use super::{Mechanism, Principal, SecurityOptions};
use crate::{Error, Listener};
use std::collections::BTreeMap;
use std::time::Duration;

/// The delay of the response to a failed authentication, which slows down password guessing, as in Kafka.
const FAILURE_DELAY: Duration = Duration::from_millis(100);
/// Largest request of a client that has not logged in.
const LOGIN_BYTES_MAX: usize = 16 << 10;

/// What holds for the connections of a listener.
#[derive(Debug)]
pub(crate) struct ListenerSecurity {
    /// Whether clients have to log in with a password.
    pub(super) sasl: bool,
    /// What connections are encrypted with, if they are.
    pub(crate) tls: Option<TlsFiles>,
    /// What clients may log in by.
    pub(crate) mechanisms: Vec<Mechanism>,
    pub(crate) failure_delay: Duration,
    /// Largest request of a client that has not logged in.
    pub(crate) login_bytes_max: usize,
    /// Who may log in by PLAIN, if these are not the users of the directory.
    pub(super) plain_users: Option<PlainUsers>,
    mapping: MappingRules,
    sessions: BTreeMap<Option<Mechanism>, Duration>,
}

impl ListenerSecurity {
    /// Of options that hold for this listener.
    ///
    /// # Errors
    /// If certificates or keys cannot be used.
    pub(crate) fn new(listener: &Listener, options: &SecurityOptions) -> Result<Self, Error> {
        let more = &options.by_name;
        let mechanisms = options.offered(listener.tls);
        for other in more.other_mechanisms.iter().filter(|_| listener.sasl) {
            let why =
                format!("sasl.enabled.mechanisms: {other} is not served on {}", listener.listen);
            if mechanisms.is_empty() || other == GSSAPI && more.has_kerberos {
                let instead = "leave clients that need it to a broker of Apache Kafka, or give them passwords with SCRAM";
                return Err(Error::Setting(format!("{why}; {instead}")));
            }
            tracing::warn!("{why}, so nobody gets in by it");
        }
        Ok(ListenerSecurity {
            sasl: listener.sasl,
            tls: listener.tls.then(|| TlsFiles::open(options)).transpose()?,
            mechanisms,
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
    pub(super) fn session(&self, mechanism: Mechanism) -> Duration {
        let own = self.sessions.get(&Some(mechanism)).or_else(|| self.sessions.get(&None));
        own.copied().unwrap_or_default()
    }
}
