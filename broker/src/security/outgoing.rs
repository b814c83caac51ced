//! The TLS configuration and SASL credentials of the broker's connections to other nodes. In Kafka this is
//! `ChannelBuilders.clientChannelBuilder`.

#![forbid(unsafe_code)]

use super::jaas::login;
use super::options::Secret;
use super::{Mechanism, SecurityOptions, TlsFiles, of_one_listener, tls};
use crate::Error;
use rustls::ClientConfig;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What the settings say of connections to one listener of other nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outgoing {
    pub(crate) listener: String,
    tls: bool,
    /// Certificates and keys, and which versions of TLS there are.
    options: SecurityOptions,
    /// Hostname verification: the certificate of a node has to name the host that the broker connects to.
    checks_names: bool,
    pub(crate) login: Option<OwnLogin>,
}

/// The broker's own name and password.
#[derive(Clone, Debug)]
pub(crate) struct OwnLogin {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: String,
    pub(super) password: Secret<String>,
}

impl Outgoing {
    /// Of all settings. `protocol` says whether the nodes want a password, and whether they encrypt.
    pub(crate) fn new(
        given: &BTreeMap<String, String>,
        listener: &str,
        mechanism: &str,
        (sasl, tls): (bool, bool),
    ) -> Result<Outgoing, String> {
        let own = given.iter().filter_map(|(name, value)| {
            let (of, name) = of_one_listener(name)?;
            of.eq_ignore_ascii_case(listener).then_some((name, value))
        });
        // What is set for the listener goes before what is set for all.
        let all = given.iter().map(|(name, value)| (name.as_str(), value)).chain(own);
        let all: BTreeMap<&str, &String> = all.collect();
        let names = all.get("ssl.endpoint.identification.algorithm");
        let checks_names = names.is_none_or(|algorithm| !algorithm.trim().is_empty());
        let mut outgoing =
            Outgoing { listener: listener.to_owned(), tls, checks_names, ..Outgoing::default() };
        for (name, value) in all.iter().filter(|(name, _)| name.starts_with("ssl.")) {
            outgoing.options.set(name, value).transpose()?;
        }
        if sasl {
            let mechanism = Mechanism::find(all.get(mechanism).map_or("", |name| name.trim()))
                .map_err(|why| format!("{mechanism}: {why}"))?;
            let name = format!("{}.sasl.jaas.config", mechanism.name().to_ascii_lowercase());
            let text = all.get(name.as_str()).map_or("", |text| text.as_str());
            let (user, password) = login(text).map_err(|why| {
                format!("listener.name.{}.{name}: {why}", listener.to_lowercase())
            })?;
            let password = Secret(password);
            outgoing.login = Some(OwnLogin { mechanism, user, password });
        }
        Ok(outgoing)
    }

    /// What connections are encrypted with, if they are.
    ///
    /// # Errors
    /// If certificates or keys cannot be used.
    pub(crate) fn tls(&self) -> Result<Option<Arc<TlsFiles<ClientConfig>>>, Error> {
        let build: fn(&SecurityOptions) -> _ = match self.checks_names {
            true => |options| tls::config_of_client(options, true),
            false => |options| tls::config_of_client(options, false),
        };
        self.tls.then(|| TlsFiles::open(&self.options, build).map(Arc::new)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_a_listener_say_as_whom_the_broker_comes() {
        let mechanism = "sasl.mechanism.controller.protocol";
        let jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"b\" password=\"secret\";";
        let mut given: BTreeMap<String, String> = [
            (mechanism, "SCRAM-SHA-512"),
            ("listener.name.controller.scram-sha-512.sasl.jaas.config", jaas),
            ("ssl.truststore.location", "all.pem"),
            ("listener.name.controller.ssl.truststore.location", "own.pem"),
            ("ssl.endpoint.identification.algorithm", ""),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
        let outgoing = Outgoing::new(&given, "CONTROLLER", mechanism, (true, true)).unwrap();
        assert_eq!(outgoing.options.tls_client_ca, Some("own.pem".into()));
        assert!(!outgoing.checks_names && !format!("{outgoing:?}").contains("secret"));
        assert_eq!(outgoing.login.map(|login| login.user), Some("b".to_owned()));
        given.insert(mechanism.to_owned(), "GSSAPI".to_owned());
        let why = Outgoing::new(&given, "CONTROLLER", mechanism, (true, false)).unwrap_err();
        assert!(why.contains("GSSAPI"), "{why}");
    }
}
