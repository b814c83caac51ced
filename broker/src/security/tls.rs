//! Builds the TLS configuration: the broker's certificate and key, protocol versions and cipher suites. `verifier.rs` verifies the
//! certificates of clients, and `outgoing.rs` those of other nodes. Kafka's class for this is `DefaultSslEngineFactory`.

#![forbid(unsafe_code)]

use super::options::Secret;
use super::subject::{is_version_1, public_key};
use super::verifier::{self, version_1};
use super::{ClientCertificate, SecurityOptions};
use crate::Error;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DEFAULT_VERSIONS, RootCertStore, ServerConfig, SupportedCipherSuite};
use std::borrow::Cow;
use std::path::Path;
use std::sync::Arc;

/// How the files begin that Java writes, and that are no PEM.
const JKS: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const DER: u8 = 0x30;

/// What connections of a listener are encrypted with.
pub(super) fn config(options: &SecurityOptions) -> Result<Arc<ServerConfig>, Error> {
    let more = &options.by_name;
    let provider = provider_with(&more.cipher_suites);
    let own = own(options, &provider)?;
    let versions = if more.versions.is_empty() { DEFAULT_VERSIONS } else { &more.versions };
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_protocol_versions(versions).map_err(|why| {
        let settings = "ssl.enabled.protocols and ssl.cipher.suites";
        Error::Tls(format!("{settings} leave nothing that a client could use: {why}"))
    })?;
    let builder = match options.tls_client_certificate {
        ClientCertificate::None => builder.with_no_client_auth(),
        asked => {
            let trusted = Source::find(
                options.tls_client_ca.as_deref(),
                &more.client_ca,
                "ssl.truststore.certificates",
            );
            let trusted = trusted?.ok_or_else(|| {
                let why = "certificates of clients need one that vouches for them, in a PEM file: --tls-client-ca or \
                           ssl.truststore.location names it";
                Error::Tls(why.into())
            })?;
            let verifier = verifier::of_clients(trusted.certificates(CLIENTS)?, asked, provider);
            builder.with_client_cert_verifier(verifier.map_err(|why| {
                Error::Tls(format!("the certificates in {} cannot be used: {why}", trusted.name))
            })?)
        }
    };
    Ok(Arc::new(builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)))))
}

/// The CA certificates for those of clients and of other nodes.
pub(super) fn roots(trusted: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in trusted {
        roots.add(certificate.clone()).map_err(|error| error.to_string())?;
    }
    Ok(Arc::new(roots))
}

/// What connections to other nodes are encrypted with. Their certificates are checked as those of clients are.
pub(super) fn config_of_client(
    options: &SecurityOptions,
    checks_names: bool,
) -> Result<Arc<ClientConfig>, Error> {
    let more = &options.by_name;
    let provider = provider_with(&more.cipher_suites);
    let setting = "ssl.truststore.certificates";
    let trusted = Source::find(options.tls_client_ca.as_deref(), &more.client_ca, setting)?;
    let trusted = trusted.ok_or_else(|| {
        let why = "certificates of controllers need one that vouches for them, in a PEM file: ssl.truststore.location names it";
        Error::Tls(why.into())
    })?;
    let unusable = |why: &dyn std::fmt::Display| {
        Error::Tls(format!("the certificates in {} cannot be used: {why}", trusted.name))
    };
    let certificates = trusted.certificates(CLIENTS)?;
    let verifier = verifier::of_nodes(certificates, checks_names, Arc::clone(&provider));
    let verifier = verifier.map_err(|why| unusable(&why))?;
    let versions = if more.versions.is_empty() { DEFAULT_VERSIONS } else { &more.versions };
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_protocol_versions(versions).map_err(|why| unusable(&why))?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let has_own = options.tls_certificate.is_some() || more.certificate.0.is_some();
    Ok(Arc::new(match has_own {
        true => {
            let own = own(options, &provider)?;
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
        }
        false => builder.with_no_client_auth(),
    }))
}

#[expect(deprecated, reason = "it has no post-quantum keys, and clients agree on others then")]
pub(super) fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// With these cipher suites, or with all if none is named.
fn provider_with(cipher_suites: &[SupportedCipherSuite]) -> Arc<CryptoProvider> {
    let all = provider();
    let cipher_suites = if cipher_suites.is_empty() { &all.cipher_suites } else { cipher_suites };
    Arc::new(CryptoProvider { cipher_suites: cipher_suites.to_vec(), ..all })
}

/// Those with Java's names, such as `TLS_AES_256_GCM_SHA384`. Others are left out: what remains is no weaker than what was asked for.
pub(super) fn cipher_suites<'a>(
    names: impl Iterator<Item = &'a str>,
) -> Result<Vec<SupportedCipherSuite>, String> {
    let known = provider().cipher_suites;
    let name =
        |suite: &SupportedCipherSuite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
    let asked: Vec<&str> = names.collect();
    let found = known.iter().filter(|suite| asked.contains(&name(suite).as_str())).copied();
    let found: Vec<SupportedCipherSuite> = found.collect();
    if found.is_empty() && !asked.is_empty() {
        let known: Vec<String> = known.iter().map(name).collect();
        return Err(format!("none of these is served; there are {}", known.join(", ")));
    }
    Ok(found)
}

/// The broker's own certificate with its key.
fn own(options: &SecurityOptions, provider: &CryptoProvider) -> Result<CertifiedKey, Error> {
    let more = &options.by_name;
    let setting = "ssl.keystore.certificate.chain";
    let chain = Source::find(options.tls_certificate.as_deref(), &more.certificate, setting)?;
    let chain = chain.ok_or_else(|| {
        let why =
            "TLS needs a certificate in a PEM file: --tls-cert or ssl.keystore.location names it";
        Error::Tls(why.into())
    })?;
    // A file of its own goes before the file of the certificate.
    let of_text = if options.tls_certificate.is_some() { &Secret(None) } else { &more.key };
    let key = Source::find(options.tls_key.as_deref(), of_text, "ssl.keystore.key")?;
    let mut certificates = chain.certificates(OWN)?;
    let key = key.as_ref().unwrap_or(&chain).key()?;
    let unusable = |why: &dyn std::fmt::Display| {
        Error::Tls(format!("{} and its key cannot be used: {why}", chain.name))
    };
    let key = provider.key_provider.load_private_key(key).map_err(|why| unusable(&why))?;
    // Tools that convert files do not always write the broker's own certificate first.
    if let Some(wanted) = key.public_key() {
        let is_own = |known: &CertificateDer<'_>| public_key(known) == Some(wanted.as_ref());
        let Some(at) = certificates.iter().position(is_own) else {
            return Err(unusable(&"the key belongs to another certificate"));
        };
        let own = certificates.remove(at);
        certificates.insert(0, own);
        certificates.dedup();
    }
    if certificates.first().is_some_and(|own| is_version_1(own)) {
        tracing::warn!("{}: {}", chain.name, version_1());
    }
    Ok(CertifiedKey::new(certificates, key))
}

/// Whose certificates a file has: it says how to make one of what Java has.
type Whose = [&'static str; 2];
const OWN: Whose = ["openssl pkcs12 -nodes", "ssl.keystore.location"];
const CLIENTS: Whose = ["openssl pkcs12 -nokeys", "ssl.truststore.location"];

/// PEM with the name of its file, or of the setting that has it.
struct Source<'a> {
    name: Cow<'a, str>,
    bytes: Vec<u8>,
}

impl<'a> Source<'a> {
    fn find(
        file: Option<&'a Path>,
        text: &Secret<Option<String>>,
        setting: &'a str,
    ) -> Result<Option<Source<'a>>, Error> {
        if let Some(file) = file {
            let name = file.to_string_lossy();
            return match std::fs::read(file) {
                Ok(bytes) => Ok(Some(Source { name, bytes })),
                Err(error) => Err(Error::Tls(format!("cannot read {name}: {error}"))),
            };
        }
        let source =
            |text: &String| Source { name: setting.into(), bytes: lines(text).into_bytes() };
        Ok(text.0.as_ref().map(source))
    }

    fn certificates(&self, whose: Whose) -> Result<Vec<CertificateDer<'static>>, Error> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        let all = all.map_err(|error| self.unreadable(&error))?;
        if !all.is_empty() {
            return Ok(all);
        }
        let name = &self.name;
        let [openssl, setting] = whose;
        let convert = format!("{openssl} -in {name} -out {name}.pem");
        Err(Error::Tls(if self.bytes.starts_with(&JKS) {
            format!(
                "{name} is a JKS file, and a PEM file is needed. Make one, and name it in {setting}: \
                 keytool -importkeystore -srckeystore {name} -destkeystore {name}.p12 -deststoretype PKCS12; \
                 {openssl} -in {name}.p12 -out {name}.pem"
            )
        } else if self.bytes.first() == Some(&DER) {
            format!(
                "{name} is a PKCS12 file, and a PEM file is needed. Make one, and name it in {setting}: {convert}"
            )
        } else {
            format!("{name} has no certificate in PEM")
        }))
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, Error> {
        PrivateKeyDer::from_pem_slice(&self.bytes).map_err(|error| match error {
            pem::Error::NoItemsFound => {
                let name = &self.name;
                let why = format!("{name} has no private key that needs no password");
                let is_encrypted = self.bytes.windows(9).any(|part| part == b"ENCRYPTED");
                Error::Tls(match is_encrypted {
                    true => format!(
                        "{why}. Make one, and name it: openssl pkey -in {name} -out {name}.key"
                    ),
                    false => why,
                })
            }
            error => self.unreadable(&error),
        })
    }

    fn unreadable(&self, error: &pem::Error) -> Error {
        Error::Tls(format!("cannot read {}: {error}", self.name))
    }
}

/// PEM in a setting may have spaces where files have ends of lines.
fn lines(text: &str) -> String {
    let parts = text.split("-----").enumerate().map(|(at, part)| match at % 2 {
        // Between the dashes: BEGIN CERTIFICATE
        1 => format!("-----{}-----\n", part.trim()),
        _ => part.split_whitespace().flat_map(|line| [line, "\n"]).collect(),
    });
    parts.collect()
}
