//! Verifies client certificates. It accepts those that a trusted CA has signed, and those that are in the truststore themselves. Kafka
//! leaves this to Java's trust manager.

#![forbid(unsafe_code)]

use super::ClientCertificate;
use super::subject::is_version_1;
use super::tls::roots;
use crate::collections::HashSet;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;

/// The verifier of `rustls`, which takes no certificate that may vouch for others as that of a client. Self-signed ones often are
/// such. Java takes any that is in the truststore itself, and so does this one.
#[derive(Debug)]
pub(super) struct Verifier {
    inner: Arc<dyn ClientCertVerifier>,
    trusted: HashSet<CertificateDer<'static>>,
}

/// What to do about a certificate of X.509 version 1.
pub(super) fn version_1() -> String {
    "the certificate is of X.509 version 1, which openssl makes without extensions, and which few programs take. Sign it again as \
     version 3: openssl x509 -req -in REQUEST -CA CA.pem -CAkey CA.key -out CERTIFICATE -days 365 -extfile FILE, where FILE has the line \
     basicConstraints=CA:FALSE"
        .to_owned()
}

impl Verifier {
    pub(super) fn make(
        trusted: Vec<CertificateDer<'static>>,
        asked: ClientCertificate,
        provider: Arc<CryptoProvider>,
    ) -> Result<Arc<dyn ClientCertVerifier>, String> {
        let builder = WebPkiClientVerifier::builder_with_provider(roots(&trusted)?, provider);
        let builder = match asked {
            ClientCertificate::Requested => builder.allow_unauthenticated(),
            _ => builder,
        };
        let inner = builder.build().map_err(|error| error.to_string())?;
        Ok(Arc::new(Verifier { inner, trusted: trusted.into_iter().collect() }))
    }
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.inner.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        use CertificateError as Fault;
        if is_version_1(end_entity) {
            return Err(Error::General(version_1()));
        }
        match self.inner.verify_client_cert(end_entity, intermediates, now) {
            // The period of validity is checked first.
            Err(Error::InvalidCertificate(
                fault @ (Fault::BadEncoding
                | Fault::Expired
                | Fault::ExpiredContext { .. }
                | Fault::NotValidYet
                | Fault::NotValidYetContext { .. }),
            )) => Err(fault.into()),
            Err(_) if self.trusted.contains(end_entity) => Ok(ClientCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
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
    fn who_shows_a_certificate_of_version_1_is_told_what_to_do() {
        let read = |pem: &[u8]| CertificateDer::from_pem_slice(pem).unwrap();
        let old = read(include_bytes!("../../tests/certificates/version-1.pem"));
        let own = read(include_bytes!("../../tests/certificates/self-signed.pem"));
        #[expect(deprecated, reason = "the broker has the same one")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let trusted = vec![old.clone(), own.clone()];
        let verifier = Verifier::make(trusted, ClientCertificate::Required, provider).unwrap();
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let verified = |certificate, time| verifier.verify_client_cert(certificate, &[], at(time));
        let (today, before) = (1_800_000_000, 1_000_000_000);
        assert!(verified(&old, today).unwrap_err().to_string().contains("-extfile"));
        assert!(verified(&own, today).is_ok() && verified(&own, before).is_err());
    }
}
