//! Has `ring`, which the broker has for TLS, check the signatures of tokens for `jsonwebtoken`.

#![forbid(unsafe_code)]

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::signature::{
    self as ring_of, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(PublicKey(*algorithm, key.clone()))),
    key_utils: KeyUtils::new_unimplemented(),
};

/// A program that has a provider of its own keeps it.
pub(super) fn install() {
    if CryptoProvider::try_get_default().is_none() {
        // It fails only if another thread was faster.
        let _ = PROVIDER.install_default();
    }
}

struct PublicKey(Algorithm, DecodingKey);

impl JwtVerifier for PublicKey {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl Verifier<Vec<u8>> for PublicKey {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), Error> {
        let verified = match self.1.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                let parameters = match self.0 {
                    Algorithm::RS256 => &ring_of::RSA_PKCS1_2048_8192_SHA256,
                    Algorithm::RS384 => &ring_of::RSA_PKCS1_2048_8192_SHA384,
                    Algorithm::RS512 => &ring_of::RSA_PKCS1_2048_8192_SHA512,
                    Algorithm::PS256 => &ring_of::RSA_PSS_2048_8192_SHA256,
                    Algorithm::PS384 => &ring_of::RSA_PSS_2048_8192_SHA384,
                    Algorithm::PS512 => &ring_of::RSA_PSS_2048_8192_SHA512,
                    _ => return Err(Error::new()),
                };
                // Issuers in Java may leave the sign byte before the modulus.
                let (n, e) = (n.strip_prefix(&[0]).unwrap_or(n), e.as_slice());
                RsaPublicKeyComponents { n, e }.verify(parameters, message, signature)
            }
            DecodingKeyKind::SecretOrDer(point) => {
                let algorithm: &'static dyn VerificationAlgorithm = match self.0 {
                    Algorithm::ES256 => &ring_of::ECDSA_P256_SHA256_FIXED,
                    Algorithm::ES384 => &ring_of::ECDSA_P384_SHA384_FIXED,
                    Algorithm::EdDSA => &ring_of::ED25519,
                    _ => return Err(Error::new()),
                };
                UnparsedPublicKey::new(algorithm, point).verify(message, signature)
            }
        };
        verified.map_err(|_| Error::new())
    }
}
