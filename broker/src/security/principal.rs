//! The principal of a client, for ACLs, super users and quotas. Kafka's class for this is `KafkaPrincipal`.

#![forbid(unsafe_code)]

use super::mapping::MappingRules;
use super::subject::{former_subject, subject};

/// Kafka's type of a principal that is a user, which all are here.
const USER: &str = "User:";
/// Kafka's name for a client that did not say who it is.
const ANONYMOUS: &str = "ANONYMOUS";

/// A user by name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Principal {
    /// As `User:alice`.
    text: String,
    former: Option<Former>,
}

/// Another name that earlier versions gave the user of a certificate. What was stored with it must not stop holding without a word.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Former {
    text: String,
    /// False if the user has another name on purpose: then this one is only good for being kept out.
    allows: bool,
}

impl Principal {
    pub(crate) fn new(name: &str) -> Principal {
        Principal { text: format!("{USER}{name}"), former: None }
    }

    pub(crate) fn anonymous() -> Principal {
        Principal::new(ANONYMOUS)
    }

    /// The name that rules make of the subject of a certificate.
    ///
    /// # Errors
    /// If there is none: what is said of that user must not be passed by.
    pub(super) fn of_certificate(
        certificate: &[u8],
        rules: &MappingRules,
    ) -> Result<Principal, String> {
        let subject =
            subject(certificate).ok_or("the subject of its certificate cannot be read")?;
        let name = rules.apply(&subject).ok_or_else(|| {
            format!("no rule of ssl.principal.mapping.rules fits its certificate, which is for {subject}")
        })?;
        let allows = name == subject;
        let text = format!("{USER}{name}");
        let former = former_subject(certificate).map(|former| format!("{USER}{former}"));
        let former = former.filter(|former| *former != text);
        Ok(Principal { former: former.map(|text| Former { text, allows }), text })
    }

    /// The name without its type.
    pub(crate) fn name(&self) -> &str {
        self.text.strip_prefix(USER).unwrap_or_default()
    }

    /// With its type, as rules have it.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Whether what is allowed to `who`, such as `User:alice`, is allowed to this user.
    pub(super) fn is_allowed_as(&self, who: &str) -> bool {
        self.text == who || self.former.as_ref().is_some_and(|name| name.allows && name.text == who)
    }

    /// Whether what is denied to `who` is denied to this user.
    pub(super) fn is_denied_as(&self, who: &str) -> bool {
        self.text == who || self.former.as_ref().is_some_and(|name| name.text == who)
    }

    /// Whether a quota for a name, without a type, is for this user.
    pub(super) fn is_limited_as(&self, name: &str) -> bool {
        let is = |text: &str| text.strip_prefix(USER) == Some(name);
        is(&self.text) || self.former.as_ref().is_some_and(|former| is(&former.text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    #[test]
    fn what_was_stored_for_a_certificate_with_an_earlier_spelling_still_holds() {
        let pem = include_bytes!("../../tests/certificates/email.pem");
        let certificate = CertificateDer::from_pem_slice(pem).unwrap();
        let named = |rules| Principal::of_certificate(&certificate, &MappingRules::parse(rules)?);
        let alice = named("DEFAULT").unwrap();
        let java =
            "1.2.840.113549.1.9.1=#1611616c696365406578616d706c652e636f6d,CN=alice,O=Example";
        assert_eq!(alice.name(), java);
        let former = "EMAIL=alice@example.com,CN=alice,O=Example";
        for name in [java, former, "CN=alice,O=Example"] {
            let (who, is) = (format!("User:{name}"), !name.starts_with("CN"));
            let holds = (alice.is_allowed_as(&who), alice.is_denied_as(&who));
            assert_eq!((holds, alice.is_limited_as(name)), ((is, is), is), "{name}");
        }
        // Who has a short name now is still kept out by the long one, and let in by the short one alone.
        let alice = named("RULE:^.*CN=(.*?),.*$/$1/").unwrap();
        let former = format!("User:{former}");
        assert!(alice.is_allowed_as("User:alice") && !alice.is_allowed_as(&former));
        assert!(alice.is_denied_as("User:alice") && alice.is_denied_as(&former));
        assert!(named("RULE:^CN=.*$/x/").unwrap_err().contains(java));
    }
}
