//! A stored SCRAM credential (RFC 5802): enough to verify a password, but not to authenticate with. Kafka's classes for this are
//! `ScramCredential` and `ScramFormatter`.

#![forbid(unsafe_code)]

use super::Mechanism;
use super::base64_text;
use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};
use serde::{Deserialize, Serialize};
use std::io;
use std::num::NonZeroU32;
use subtle::ConstantTimeEq;

/// The iteration counts that are accepted, from the minimum of RFC 7677 to Kafka's maximum. New credentials use the maximum, since whoever
/// steals the file pays it for each guess.
pub(crate) const ITERATIONS: std::ops::RangeInclusive<i32> = 4_096..=16_384;

const SALT_BYTES: usize = 16;

/// The salted keys of a password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credential {
    pub(crate) iterations: u32,
    #[serde(with = "base64_text")]
    pub(crate) salt: Vec<u8>,
    #[serde(with = "base64_text")]
    pub(crate) stored_key: Vec<u8>,
    #[serde(with = "base64_text")]
    pub(crate) server_key: Vec<u8>,
}

impl Credential {
    /// Of a new password. This takes milliseconds.
    pub(crate) fn new(mechanism: Mechanism, password: &str) -> io::Result<Credential> {
        let salt = random::<SALT_BYTES>()?.to_vec();
        let iterations = ITERATIONS.end().unsigned_abs();
        let salted = salted(mechanism, password, &salt, iterations);
        Ok(Credential::of_salted(mechanism, &salted, salt, iterations))
    }

    /// Of a password that a tool has hashed.
    pub(crate) fn of_salted(
        mechanism: Mechanism,
        salted: &[u8],
        salt: Vec<u8>,
        iterations: u32,
    ) -> Credential {
        let client_key = sign(mechanism, salted, b"Client Key");
        let stored_key = digest::digest(hash(mechanism), client_key.as_ref()).as_ref().to_vec();
        let server_key = sign(mechanism, salted, b"Server Key").as_ref().to_vec();
        Credential { iterations, salt, stored_key, server_key }
    }

    /// Whether this is the password. This takes milliseconds.
    pub(crate) fn is_of(&self, mechanism: Mechanism, password: &str) -> bool {
        let salted = salted(mechanism, password, &self.salt, self.iterations);
        let client_key = sign(mechanism, &salted, b"Client Key");
        self.is_client_key(mechanism, client_key.as_ref())
    }

    /// Whether a client knows the password, by the proof in its last message.
    pub(crate) fn is_proved(&self, mechanism: Mechanism, messages: &[u8], proof: &[u8]) -> bool {
        let signature = sign(mechanism, &self.stored_key, messages);
        let key: Vec<u8> = signature.as_ref().iter().zip(proof).map(|(a, b)| a ^ b).collect();
        proof.len() == signature.as_ref().len() && self.is_client_key(mechanism, &key)
    }

    /// The server signature, which proves to the client that the broker has the credential.
    pub(crate) fn signature(&self, mechanism: Mechanism, messages: &[u8]) -> Vec<u8> {
        sign(mechanism, &self.server_key, messages).as_ref().to_vec()
    }

    fn is_client_key(&self, mechanism: Mechanism, key: &[u8]) -> bool {
        digest::digest(hash(mechanism), key).as_ref().ct_eq(&self.stored_key).into()
    }
}

/// What a client sends to show that it knows the password, and what it then expects of the other side. This takes milliseconds.
pub(super) fn prove(
    mechanism: Mechanism,
    password: &str,
    salt: Vec<u8>,
    iterations: u32,
    messages: &[u8],
) -> (Vec<u8>, Vec<u8>) {
    let salted = salted(mechanism, password, &salt, iterations);
    let client_key = sign(mechanism, &salted, b"Client Key");
    let credential = Credential::of_salted(mechanism, &salted, salt, iterations);
    let signature = sign(mechanism, &credential.stored_key, messages);
    let proof = signature.as_ref().iter().zip(client_key.as_ref()).map(|(a, b)| a ^ b);
    (proof.collect(), credential.signature(mechanism, messages))
}

/// Bytes that nobody can guess.
pub(super) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| io::Error::other("the system gives no random bytes"))?;
    Ok(bytes)
}

fn salted(mechanism: Mechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let algorithm = match mechanism {
        Mechanism::ScramSha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        _ => pbkdf2::PBKDF2_HMAC_SHA256,
    };
    let mut salted = vec![0; hash(mechanism).output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

fn sign(mechanism: Mechanism, key: &[u8], text: &[u8]) -> hmac::Tag {
    let algorithm = match mechanism {
        Mechanism::ScramSha512 => hmac::HMAC_SHA512,
        _ => hmac::HMAC_SHA256,
    };
    hmac::sign(&hmac::Key::new(algorithm, key), text)
}

fn hash(mechanism: Mechanism) -> &'static digest::Algorithm {
    match mechanism {
        Mechanism::ScramSha512 => &digest::SHA512,
        _ => &digest::SHA256,
    }
}
