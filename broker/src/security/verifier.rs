//! Verifies the certificates of clients and of other nodes. It accepts those that a trusted CA has signed, and those that are in the truststore themselves. Kafka
//! leaves this to Java's trust manager.

#![forbid(unsafe_code)]

use super::ClientCertificate;
use super::subject::is_version_1;
use super::tls::roots;
use crate::collections::HashSet;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError as Fault, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};
use std::sync::Arc;

/// The verifier of `rustls`, which takes no certificate that may vouch for others as that of a peer. Self-signed ones often are
/// such. Java takes any that is in the truststore itself, and so does this one.
#[derive(Debug)]
struct Verifier<V: ?Sized> {
    inner: Arc<V>,
    trusted: HashSet<CertificateDer<'static>>,
    /// Whether the certificate of a node has to be for its host.
    checks_names: bool,
}

/// What to do about a certificate of X.509 version 1.
pub(super) fn version_1() -> String {
    "the certificate is of X.509 version 1, which openssl makes without extensions, and which few programs take. Sign it again as \
     version 3: openssl x509 -req -in REQUEST -CA CA.pem -CAkey CA.key -out CERTIFICATE -days 365 -extfile FILE, where FILE has the line \
     basicConstraints=CA:FALSE"
        .to_owned()
}

pub(super) fn of_clients(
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
    Ok(Arc::new(Verifier { inner, trusted: trusted.into_iter().collect(), checks_names: false }))
}

pub(super) fn of_nodes(
    trusted: Vec<CertificateDer<'static>>,
    checks_names: bool,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ServerCertVerifier>, String> {
    let builder = WebPkiServerVerifier::builder_with_provider(roots(&trusted)?, provider);
    let inner = builder.build().map_err(|error| error.to_string())?;
    Ok(Arc::new(Verifier { inner, trusted: trusted.into_iter().collect(), checks_names }))
}

impl<V: ?Sized> Verifier<V> {
    /// Whether the truststore has a certificate that `rustls` refuses. That checks the encoding and the period of validity first.
    fn trusts(&self, certificate: &CertificateDer<'_>, error: &Error) -> bool {
        use Fault::{BadEncoding, Expired, ExpiredContext, NotValidYet, NotValidYetContext};
        let is_final = matches!(
            error,
            Error::InvalidCertificate(
                BadEncoding
                    | Expired
                    | ExpiredContext { .. }
                    | NotValidYet
                    | NotValidYetContext { .. }
            )
        );
        !is_final && self.trusted.contains(certificate)
    }
}

/// Leaves the signatures of a handshake to the verifier of `rustls`.
macro_rules! signatures {
    () => {
        signatures!(verify_tls12_signature, verify_tls13_signature);

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.inner.supported_verify_schemes()
        }
    };
    ($($verify:ident),+) => {$(
        fn $verify(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.inner.$verify(message, certificate, signature)
        }
    )+};
}

impl ClientCertVerifier for Verifier<dyn ClientCertVerifier> {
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
        if is_version_1(end_entity) {
            return Err(Error::General(version_1()));
        }
        match self.inner.verify_client_cert(end_entity, intermediates, now) {
            Err(error) if self.trusts(end_entity, &error) => Ok(ClientCertVerified::assertion()),
            verified => verified,
        }
    }

    signatures!();
}

impl ServerCertVerifier for Verifier<WebPkiServerVerifier> {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.inner.verify_server_cert(end_entity, intermediates, name, ocsp_response, now) {
            // The name is looked at last.
            Err(Error::InvalidCertificate(
                fault @ (Fault::NotValidForName | Fault::NotValidForNameContext { .. }),
            )) => (!self.checks_names).then(ServerCertVerified::assertion).ok_or(fault.into()),
            Err(error) if self.trusts(end_entity, &error) => {
                if self.checks_names {
                    verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    signatures!();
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
        let verifier = of_clients(trusted, ClientCertificate::Required, provider).unwrap();
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let verified = |certificate, time| verifier.verify_client_cert(certificate, &[], at(time));
        let (today, before) = (1_800_000_000, 1_000_000_000);
        assert!(verified(&old, today).unwrap_err().to_string().contains("-extfile"));
        assert!(verified(&own, today).is_ok() && verified(&own, before).is_err());
    }

    #[test]
    fn a_node_shows_a_certificate_that_is_trusted_and_for_its_name() {
        let own = include_bytes!("../../tests/certificates/self-signed.pem");
        let own = CertificateDer::from_pem_slice(own).unwrap();
        let other = include_bytes!("../../tests/certificates/email.pem");
        let other = CertificateDer::from_pem_slice(other).unwrap();
        let provider = Arc::new(super::super::tls::provider());
        let verified = |certificate: &CertificateDer<'_>, name: &'static str, checks_names| {
            let provider = Arc::clone(&provider);
            let verifier = of_nodes(vec![own.clone()], checks_names, provider).unwrap();
            let now = UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000));
            let name = ServerName::try_from(name).unwrap();
            verifier.verify_server_cert(certificate, &[], &name, &[], now).is_ok()
        };
        assert!(verified(&own, "elsewhere.example.com", false));
        assert!(!verified(&own, "elsewhere.example.com", true), "it is for another host");
        assert!(!verified(&other, "localhost", false), "nobody vouches for it");
    }
}
