//! The options of authentication and authorization, which Kafka defines in `BrokerSecurityConfigs`. `settings.rs` sets them by Kafka's
//! names.

#![forbid(unsafe_code)]

use super::jaas::PlainUsers;
use super::mapping::MappingRules;
use crate::Listener;
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

pub(super) const GSSAPI: &str = "GSSAPI";
pub(super) const OAUTHBEARER: &str = "OAUTHBEARER";

/// How a client proves that it knows its password.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Mechanism {
    /// It sends the password: for connections with TLS.
    #[serde(rename = "PLAIN")]
    Plain,
    /// RFC 7677: the password stays with the client.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// The same with a longer hash.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
}

impl Mechanism {
    const ALL: [Mechanism; 3] = [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512];

    /// As clients call it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
        }
    }

    pub(super) fn find(name: &str) -> Result<Mechanism, String> {
        let found = Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name);
        found.ok_or_else(|| {
            format!("{name:?} is no mechanism: PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512 are")
        })
    }
}

/// Whether clients show a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ClientCertificate {
    /// None is asked for.
    #[default]
    None,
    /// One that is shown has to be valid.
    Requested,
    /// A client without one is not served.
    Required,
}

/// Who may connect, and who may do what.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SecurityOptions {
    /// Clients have to log in with a user's password.
    pub sasl: bool,
    /// How they may do so (`sasl.enabled.mechanisms`). Empty: by SCRAM, and with TLS also by PLAIN.
    pub mechanisms: BTreeSet<Mechanism>,
    /// Connections are encrypted.
    pub tls: bool,
    /// The broker's certificate, and those that vouch for it, in PEM, PKCS12 or JKS (`ssl.keystore.location`).
    pub tls_certificate: Option<PathBuf>,
    /// The private key of the certificate in PEM. `None`: it is in the same file.
    pub tls_key: Option<PathBuf>,
    /// Certificates in PEM, PKCS12 or JKS that vouch for those of clients (`ssl.truststore.location`).
    pub tls_client_ca: Option<PathBuf>,
    /// Whether clients show a certificate.
    pub tls_client_certificate: ClientCertificate,
    /// Clients may do what rules allow (`authorizer.class.name`), which Kafka's tools call ACLs.
    pub authorize: bool,
    /// Who may do everything, as `User:admin` (`super.users`).
    pub super_users: BTreeSet<String>,
    /// What no rule is about is allowed (`allow.everyone.if.no.acl.found`).
    pub allow_without_rule: bool,
    /// What only [`SecurityOptions::set`] sets.
    pub(super) by_name: ByName,
    /// Settings of single listeners by name, in the order of [`crate::Options::listeners`]. They go before the others.
    of_listeners: Secret<Vec<BTreeMap<String, String>>>,
}

/// Settings that have no field of their own.
#[derive(Clone, Debug, Default)]
pub(super) struct ByName {
    /// PEM that is in the setting itself. Files go before it.
    pub(super) certificate: Secret<Option<String>>,
    pub(super) key: Secret<Option<String>>,
    pub(super) client_ca: Secret<Option<String>>,
    pub(super) keystore_password: Secret<Option<String>>,
    pub(super) key_password: Secret<Option<String>>,
    pub(super) truststore_password: Secret<Option<String>>,
    /// Versions of TLS (`ssl.enabled.protocols`). Empty: 1.2 and 1.3.
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    /// Empty: all that are safe.
    pub(super) cipher_suites: Vec<SupportedCipherSuite>,
    /// How subjects of certificates become names of users.
    pub(super) mapping: MappingRules,
    /// The entries of `sasl.enabled.mechanisms` that have no password.
    pub(super) other_mechanisms: BTreeSet<String>,
    pub(super) oauth: Secret<super::oauth::Settings>,
    /// There is a JAAS entry for GSSAPI, which is otherwise only Kafka's default.
    pub(super) has_kerberos: bool,
    /// Who may log in by PLAIN. `None`: the users of the directory.
    pub(super) plain_users: Option<PlainUsers>,
    /// After which time clients have to log in again: of a mechanism, or of all. Zero: never.
    pub(super) sessions: BTreeMap<Option<&'static str>, Duration>,
    /// Largest request of a client that has not logged in (`sasl.server.max.receive.size`), if it is smaller than the broker's own limit.
    pub(super) login_bytes_max: Option<usize>,
    /// How long a client that failed to log in waits for its answer. `None`: Kafka's default.
    pub(super) failure_delay: Option<Duration>,
}

/// What has passwords or private keys, which stay out of logs.
#[derive(Clone, Default)]
pub(super) struct Secret<T>(pub(super) T);

impl<T> std::fmt::Debug for Secret<T> {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("…")
    }
}

impl SecurityOptions {
    /// True if clients of a listener have to prove who they are before they are served, whatever is set for single listeners.
    /// [`crate::Options::open_listeners`] looks at that too.
    #[must_use]
    pub fn authenticates(&self, listener: &Listener) -> bool {
        let by_certificate = self.tls_client_certificate == ClientCertificate::Required;
        listener.sasl || (listener.tls && by_certificate)
    }

    /// As [`SecurityOptions::set`], for one listener, by its place in [`crate::Options::listeners`].
    pub(crate) fn set_for(
        &mut self,
        listener: usize,
        name: &str,
        value: &str,
    ) -> Option<Result<(), String>> {
        let set = self.clone().set(name, value)?;
        if self.of_listeners.0.len() <= listener {
            self.of_listeners.0.resize_with(listener + 1, BTreeMap::new);
        }
        if let Some(settings) = self.of_listeners.0.get_mut(listener) {
            settings.insert(name.to_owned(), value.to_owned());
        }
        Some(set)
    }

    /// Forgets what is set for single listeners, if its name begins so: what is set for all holds for them, too.
    pub fn hold_for_all(&mut self, names: &str) {
        for settings in &mut self.of_listeners.0 {
            settings.retain(|name, _| !name.starts_with(names));
        }
    }

    /// What holds for one listener.
    pub(crate) fn of_listener(&self, listener: usize) -> Result<SecurityOptions, String> {
        let mut options = SecurityOptions { of_listeners: Secret::default(), ..self.clone() };
        for (name, value) in self.of_listeners.0.get(listener).into_iter().flatten() {
            options.set(name, value).transpose()?;
        }
        Ok(options)
    }

    /// What clients may log in with.
    pub(super) fn offered(&self, is_encrypted: bool) -> Vec<Mechanism> {
        let all = Mechanism::ALL.into_iter();
        match self.mechanisms.is_empty() && self.by_name.other_mechanisms.is_empty() {
            // An eavesdropper on a plaintext connection would read the password.
            true => all.filter(|m| is_encrypted || *m != Mechanism::Plain).collect(),
            false => self.mechanisms.iter().copied().collect(),
        }
    }
}
