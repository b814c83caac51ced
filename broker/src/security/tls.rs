//! Builds the TLS configuration: the broker's certificate and key, protocol versions and cipher suites. `verifier.rs` verifies the
//! certificates of clients, and `outgoing.rs` those of other nodes. Kafka's class for this is `DefaultSslEngineFactory`.

#![forbid(unsafe_code)]

use super::keystore::Store;
use super::options::Secret;
use super::subject::{is_version_1, public_key};
use super::verifier::{self, version_1};
use super::{ClientCertificate, SecurityOptions};
use crate::Error;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DEFAULT_VERSIONS, RootCertStore, ServerConfig, SupportedCipherSuite};
use std::sync::Arc;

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
            let (trusted, name) = trusted(options, "clients")?;
            let verifier = verifier::of_clients(trusted, asked, provider);
            builder.with_client_cert_verifier(verifier.map_err(|why| {
                Error::Tls(format!("the certificates in {name} cannot be used: {why}"))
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
    let (certificates, name) = trusted(options, "other nodes")?;
    let unusable = |why: &dyn std::fmt::Display| {
        Error::Tls(format!("the certificates in {name} cannot be used: {why}"))
    };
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
    let inline = ("ssl.keystore.certificate.chain", &more.certificate);
    let chain = Store::find(options.tls_certificate.as_deref(), inline, &more.keystore_password)?;
    let chain = chain.ok_or_else(|| {
        Error::Tls("TLS needs a certificate: --tls-cert or ssl.keystore.location names it".into())
    })?;
    // A file of its own goes before the file of the certificate.
    let of_text = if options.tls_certificate.is_some() { &Secret(None) } else { &more.key };
    let key =
        Store::find(options.tls_key.as_deref(), ("ssl.keystore.key", of_text), &more.key_password)?;
    let (mut certificates, key) = chain.identity(key.as_ref(), more.key_password.0.as_deref())?;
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

/// The certificates that the options trust, and the name of their store. `whose` says which peers they are for.
pub(super) fn trusted(
    options: &SecurityOptions,
    whose: &str,
) -> Result<(Vec<CertificateDer<'static>>, String), Error> {
    let more = &options.by_name;
    let inline = ("ssl.truststore.certificates", &more.client_ca);
    let store = Store::find(options.tls_client_ca.as_deref(), inline, &more.truststore_password)?;
    let store = store.ok_or_else(|| {
        Error::Tls(format!(
            "certificates of {whose} need one that vouches for them: --tls-client-ca or ssl.truststore.location names it"
        ))
    })?;
    Ok((store.trusted()?, store.name.into_owned()))
}
