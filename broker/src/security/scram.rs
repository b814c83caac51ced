//! The server side of SCRAM (RFC 5802). Kafka's class for this is `ScramSaslServer`.
//!
//! ```text
//! client  n,,n=alice,r=abc                      broker  r=abcXYZ,s=c2FsdA==,i=4096
//! client  c=biws,r=abcXYZ,p=<proof>             broker  v=<signature>
//! ```

#![forbid(unsafe_code)]

use super::credential::{Credential, random};
use super::{Mechanism, Refusal};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};

/// The first message of a client.
pub(super) struct First {
    pub(super) user: String,
    nonce: String,
    /// What comes before the message itself: it says that there is no channel binding.
    header: String,
    bare: String,
}

/// An exchange that waits for the last message of the client.
pub(super) struct Exchange {
    pub(super) user: String,
    pub(super) mechanism: Mechanism,
    credential: Credential,
    header: String,
    nonce: String,
    /// The messages so far, which both sides sign.
    messages: String,
}

impl First {
    pub(super) fn read(token: &[u8]) -> Result<First, Refusal> {
        First::parse(token).ok_or_else(|| Refusal::new("the first message of SCRAM is malformed"))
    }

    fn parse(token: &[u8]) -> Option<First> {
        let text = std::str::from_utf8(token).ok()?;
        // `p` would ask for channel binding, which is not offered.
        let flag = text.strip_prefix("n,").or_else(|| text.strip_prefix("y,"))?;
        let (identity, bare) = flag.split_once(',')?;
        let mut parts = bare.split(',');
        let user = name(parts.next()?.strip_prefix("n=")?)?;
        let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| !nonce.is_empty())?.to_owned();
        // The authorization id has to be the user's own name.
        let is_own = identity.is_empty() || name(identity.strip_prefix("a=")?)? == user;
        let header = text.get(..text.len() - bare.len())?.to_owned();
        (is_own && !user.is_empty()).then(|| First { user, nonce, header, bare: bare.to_owned() })
    }

    /// Challenges the client. Gives the message for it too.
    pub(super) fn challenge(
        self,
        mechanism: Mechanism,
        credential: Credential,
    ) -> Result<(Exchange, Vec<u8>), Refusal> {
        let own = random::<18>().map_err(|error| Refusal::new(&error.to_string()))?;
        let nonce = self.nonce + &BASE64_URL_SAFE_NO_PAD.encode(own);
        let salt = BASE64_STANDARD.encode(&credential.salt);
        let message = format!("r={nonce},s={salt},i={}", credential.iterations);
        let messages = format!("{},{message}", self.bare);
        let (user, header) = (self.user, self.header);
        let exchange = Exchange { user, mechanism, credential, header, nonce, messages };
        Ok((exchange, message.into_bytes()))
    }
}

impl Exchange {
    /// Checks the proof. Gives the message that ends the exchange.
    pub(super) fn end(&self, token: &[u8]) -> Result<Vec<u8>, Refusal> {
        let malformed = || Refusal::new("the last message of SCRAM is malformed");
        let (text, proof) = self.parse(token).ok_or_else(malformed)?;
        let messages = format!("{},{text}", self.messages);
        if !self.credential.is_proved(self.mechanism, messages.as_bytes(), &proof) {
            return Err(Refusal::wrong_password(self.mechanism, &self.user));
        }
        let signature = self.credential.signature(self.mechanism, messages.as_bytes());
        Ok(format!("v={}", BASE64_STANDARD.encode(signature)).into_bytes())
    }

    /// The message without its proof, and the proof.
    fn parse<'a>(&self, token: &'a [u8]) -> Option<(&'a str, Vec<u8>)> {
        let (text, proof) = std::str::from_utf8(token).ok()?.rsplit_once(",p=")?;
        let mut parts = text.split(',');
        let header = BASE64_STANDARD.decode(parts.next()?.strip_prefix("c=")?).ok()?;
        let nonce = parts.next()?.strip_prefix("r=")?;
        let is_ours = header == self.header.as_bytes() && nonce == self.nonce;
        is_ours.then_some((text, BASE64_STANDARD.decode(proof).ok()?))
    }
}

/// Unescapes the commas and equals signs in a user name.
fn name(written: &str) -> Option<String> {
    let mut parts = written.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (sign, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            _ => return None,
        };
        name.push(sign);
        name.push_str(rest);
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exchange_of_rfc_7677_is_the_one_that_is_made() {
        // Section 3: user "user", password "pencil".
        let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let mut salted = [0; 32];
        let iterations = std::num::NonZeroU32::new(4096).unwrap();
        let algorithm = ring::pbkdf2::PBKDF2_HMAC_SHA256;
        ring::pbkdf2::derive(algorithm, iterations, &salt, b"pencil", &mut salted);
        let mechanism = Mechanism::ScramSha256;
        let credential = Credential::of_salted(mechanism, &salted, salt, 4096);
        assert!(credential.is_of(mechanism, "pencil") && !credential.is_of(mechanism, "Pencil"));
        let first = First::read(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
        let (mut exchange, _) = first.challenge(mechanism, credential).unwrap();
        // The nonce is another one each time.
        exchange.nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".into();
        exchange.messages = format!(
            "n=user,r=rOprNGfwEbeRWgbNEkqO,r={},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
            exchange.nonce
        );
        let last = |proof: &str| format!("c=biws,r={},p={proof}", exchange.nonce);
        let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let ended = exchange.end(last(proof).as_bytes()).unwrap();
        assert_eq!(ended, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        for wrong in ["", "dHzb", "AHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", "=", "p=,"] {
            assert!(exchange.end(last(wrong).as_bytes()).is_err(), "{wrong}");
        }
        assert!(exchange.end(format!("c=biws,r=x,p={proof}").as_bytes()).is_err());
        assert!(exchange.end(&[0xff; 40]).is_err());
    }

    #[test]
    fn names_come_back_as_they_were_and_what_is_malformed_is_refused() {
        let user = |token: &str| First::read(token.as_bytes()).ok().map(|first| first.user);
        assert_eq!(user("n,,n=a=2Cb=3Dc,r=x").as_deref(), Some("a,b=c"));
        assert_eq!(user("y,a=größe,n=größe,r=x,ext=1").as_deref(), Some("größe"));
        for wrong in ["", "n,,", "n,,n=a", "n,,n=a,r=", "n,,n=,r=x", "n,,n=a=2,r=x", "p=t,,n=a,r=x"]
        {
            assert_eq!(user(wrong), None, "{wrong}");
        }
        assert_eq!(user("n,a=other,n=a,r=x"), None, "as somebody else");
    }
}
