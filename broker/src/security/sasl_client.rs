//! Authenticates the broker to another node with SASL: the client side of SCRAM (`scram.rs` has the server side), or PLAIN. Kafka's classes
//! for this are `SaslClientAuthenticator` and `ScramSaslClient`.

#![forbid(unsafe_code)]

use super::credential::{prove, random};
use super::{Mechanism, OwnLogin};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use std::io;
use subtle::ConstantTimeEq;

/// The largest iteration count that a node may ask for.
const ITERATIONS_MAX: u32 = 1 << 20;
/// There is no channel binding, and the broker logs in as itself. This is `n,,` in base64.
const HEADER: &str = "biws";

/// A login that is under way.
pub(crate) struct SaslClient<'a> {
    login: &'a OwnLogin,
    step: Step,
}

enum Step {
    /// The node has to challenge the broker, which has sent this.
    Challenge {
        nonce: String,
        bare: String,
    },
    /// The node has to show that it knows the password, by this signature.
    Signature(Vec<u8>),
    Over,
}

impl SaslClient<'_> {
    /// Begins a login, with the first message for the node.
    pub(crate) fn begin(login: &OwnLogin) -> io::Result<(SaslClient<'_>, Vec<u8>)> {
        let OwnLogin { mechanism, user, password } = login;
        if *mechanism == Mechanism::Plain {
            let message = format!("\0{user}\0{}", password.0).into_bytes();
            return Ok((SaslClient { login, step: Step::Over }, message));
        }
        let nonce = BASE64_URL_SAFE_NO_PAD.encode(random::<18>()?);
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let bare = format!("n={user},r={nonce}");
        let message = format!("n,,{bare}").into_bytes();
        Ok((SaslClient { login, step: Step::Challenge { nonce, bare } }, message))
    }

    /// The answer to a message of the node. `None` if the login is done.
    ///
    /// # Errors
    /// If the node does not know the password, or does not follow the protocol.
    pub(crate) fn answer(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, &'static str> {
        match std::mem::replace(&mut self.step, Step::Over) {
            Step::Over => Ok(None),
            Step::Signature(expected) => {
                let signature = message.strip_prefix(b"v=");
                let signature = signature.and_then(|text| BASE64_STANDARD.decode(text).ok());
                match signature.is_some_and(|signature| signature.ct_eq(&expected).into()) {
                    true => Ok(None),
                    false => Err("the node does not know the password of this broker"),
                }
            }
            Step::Challenge { nonce, bare } => {
                let answer = self.prove(&nonce, &bare, message);
                answer.map(Some).ok_or("the challenge of SCRAM is malformed")
            }
        }
    }

    fn prove(&mut self, nonce: &str, bare: &str, message: &[u8]) -> Option<Vec<u8>> {
        let message = std::str::from_utf8(message).ok()?;
        let mut parts = message.split(',');
        let whole = parts.next()?.strip_prefix("r=")?;
        // The node's part of the nonce makes each exchange unique.
        whole.strip_prefix(nonce).filter(|added| !added.is_empty())?;
        let salt = BASE64_STANDARD.decode(parts.next()?.strip_prefix("s=")?).ok()?;
        let iterations = parts.next()?.strip_prefix("i=")?.parse().ok()?;
        if !(1..=ITERATIONS_MAX).contains(&iterations) {
            return None;
        }
        let last = format!("c={HEADER},r={whole}");
        let signed = format!("{bare},{message},{last}");
        let OwnLogin { mechanism, password, .. } = self.login;
        let (proof, signature) =
            prove(*mechanism, &password.0, salt, iterations, signed.as_bytes());
        self.step = Step::Signature(signature);
        Some(format!("{last},p={}", BASE64_STANDARD.encode(proof)).into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::super::credential::Credential;
    use super::super::options::Secret;
    use super::super::scram::First;
    use super::*;

    fn login(mechanism: Mechanism) -> OwnLogin {
        OwnLogin { mechanism, user: "a,b=c".into(), password: Secret("secret".into()) }
    }

    /// Whether both sides are content when the node knows this password.
    fn is_done(mechanism: Mechanism, known: &str) -> bool {
        let login = login(mechanism);
        let (mut proof, message) = SaslClient::begin(&login).unwrap();
        let first = First::read(&message).unwrap();
        assert_eq!(first.user, "a,b=c");
        let credential = Credential::new(mechanism, known).unwrap();
        let (exchange, challenge) = first.challenge(mechanism, credential).unwrap();
        let last = proof.answer(&challenge).unwrap().unwrap();
        match exchange.end(&last) {
            Ok(signature) => proof.answer(&signature) == Ok(None),
            Err(_) => {
                // Nor does the broker take a node that only says so.
                assert!(proof.answer(b"v=AAAA").is_err());
                false
            }
        }
    }

    #[test]
    fn both_sides_of_scram_prove_that_they_know_the_password() {
        for mechanism in [Mechanism::ScramSha256, Mechanism::ScramSha512] {
            assert!(is_done(mechanism, "secret") && !is_done(mechanism, "Secret"));
        }
        let login = login(Mechanism::Plain);
        let (mut proof, message) = SaslClient::begin(&login).unwrap();
        assert_eq!((&message[..], proof.answer(b"")), (&b"\0a,b=c\0secret"[..], Ok(None)));
    }

    #[test]
    fn a_challenge_for_somebody_else_is_not_answered() {
        let login = login(Mechanism::ScramSha256);
        for challenge in ["", "r=x,s=c2FsdA==,i=4096", "r=", "\u{fffd}"] {
            let (mut proof, _) = SaslClient::begin(&login).unwrap();
            assert!(proof.answer(challenge.as_bytes()).is_err(), "{challenge}");
        }
    }
}
