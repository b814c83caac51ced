//! The TLS configuration and SASL credentials of the broker's connections to other nodes. In Kafka this is
//! `ChannelBuilders.clientChannelBuilder`.

#![forbid(unsafe_code)]

use super::jaas::login;
use super::options::Secret;
use super::{Mechanism, SecurityOptions, of_one_listener, tls};
use crate::Error;
use crate::collections::HashSet;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError as Fault, ClientConfig, DigitallySignedStruct, SignatureScheme};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What the settings say of connections to one listener of other nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outgoing {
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
        let mut outgoing = Outgoing { tls, checks_names, ..Outgoing::default() };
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
    pub(crate) fn tls(&self) -> Result<Option<Arc<ClientConfig>>, Error> {
        self.tls.then(|| tls::config_of_client(&self.options, self.checks_names)).transpose()
    }
}

/// Accepts certificates that a trusted CA has signed and, as Java does, those that are in the truststore themselves.
#[derive(Debug)]
pub(super) struct Verifier {
    inner: Arc<WebPkiServerVerifier>,
    trusted: HashSet<CertificateDer<'static>>,
    checks_names: bool,
}

impl Verifier {
    pub(super) fn make(
        trusted: Vec<CertificateDer<'static>>,
        checks_names: bool,
        provider: Arc<CryptoProvider>,
    ) -> Result<Arc<Verifier>, String> {
        let roots = tls::roots(&trusted)?;
        let builder = WebPkiServerVerifier::builder_with_provider(roots, provider);
        let inner = builder.build().map_err(|error| error.to_string())?;
        let trusted = trusted.into_iter().collect();
        Ok(Arc::new(Verifier { inner, trusted, checks_names }))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.inner.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        match verified {
            // The name is looked at last.
            Err(rustls::Error::InvalidCertificate(
                Fault::NotValidForName | Fault::NotValidForNameContext { .. },
            )) if !self.checks_names => Ok(ServerCertVerified::assertion()),
            Err(rustls::Error::InvalidCertificate(
                fault @ (Fault::BadEncoding
                | Fault::Expired
                | Fault::ExpiredContext { .. }
                | Fault::NotValidYet
                | Fault::NotValidYetContext { .. }
                | Fault::NotValidForName
                | Fault::NotValidForNameContext { .. }),
            )) => Err(fault.into()),
            Err(_) if self.trusted.contains(end_entity) => {
                if self.checks_names {
                    verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::pem::PemObject;
    use std::time::Duration;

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

    #[test]
    fn a_node_shows_a_certificate_that_is_trusted_and_for_its_name() {
        let own = include_bytes!("../../tests/certificates/self-signed.pem");
        let own = CertificateDer::from_pem_slice(own).unwrap();
        let other = include_bytes!("../../tests/certificates/email.pem");
        let other = CertificateDer::from_pem_slice(other).unwrap();
        let provider = Arc::new(tls::provider());
        let verified = |certificate: &CertificateDer<'_>, name: &'static str, checks_names| {
            let provider = Arc::clone(&provider);
            let verifier = Verifier::make(vec![own.clone()], checks_names, provider).unwrap();
            let now = UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000));
            let name = ServerName::try_from(name).unwrap();
            verifier.verify_server_cert(certificate, &[], &name, &[], now).is_ok()
        };
        assert!(verified(&own, "elsewhere.example.com", false));
        assert!(!verified(&own, "elsewhere.example.com", true), "it is for another host");
        assert!(!verified(&other, "localhost", false), "nobody vouches for it");
    }
}
