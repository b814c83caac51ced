//! The arguments of `loglane serve` that secure its listener.

#![forbid(unsafe_code)]

use clap::Args;
use loglane_broker::{ClientCertificate, SecurityOptions};
use std::path::PathBuf;

#[derive(Args)]
pub(crate) struct SecurityArgs {
    /// Clients log in with the password of a user: see `loglane users`
    #[arg(long)]
    sasl: bool,
    /// Encrypt connections with this certificate: a PEM file, followed by the certificates that signed it
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// The private key of the certificate, if it is in another file
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Clients need a certificate that is signed by one in this file
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_client_ca: Option<PathBuf>,
    /// Clients may do only what ACLs allow; `kafka-acls.sh` creates these rules
    #[arg(long)]
    authorize: bool,
    /// A user who may do everything, and so can create the first rules. Can be given more than once
    #[arg(long, value_name = "NAME", requires = "authorize")]
    super_user: Vec<String>,
}

impl SecurityArgs {
    pub(crate) fn sasl(&self) -> bool {
        self.sasl
    }

    pub(crate) fn tls(&self) -> bool {
        self.tls_cert.is_some()
    }

    /// Puts the arguments into the options. An argument overrides a setting of the file.
    pub(crate) fn set(&self, options: &mut SecurityOptions) {
        options.sasl |= self.sasl;
        if self.tls_cert.is_some() {
            options.tls = true;
            options.hold_for_all("ssl.keystore.");
            (options.tls_certificate, options.tls_key) =
                (self.tls_cert.clone(), self.tls_key.clone());
        }
        options.authorize |= self.authorize;
        options.super_users.extend(self.super_user.iter().flat_map(|typed| users(typed)));
        if self.tls_client_ca.is_some() {
            options.hold_for_all("ssl.truststore.");
            options.hold_for_all("ssl.client.auth");
            options.tls_client_ca.clone_from(&self.tls_client_ca);
            options.tls_client_certificate = ClientCertificate::Required;
        }
    }
}

/// Users with their type, which Kafka's `super.users` asks for and this program does not: `admin` and `User:admin;User:bob`.
fn users(typed: &str) -> Vec<String> {
    const TYPE: &str = "User:";
    let name = |text: &str| {
        let is_typed = text.get(..TYPE.len()).is_some_and(|start| start.eq_ignore_ascii_case(TYPE));
        text.get(TYPE.len()..).filter(|_| is_typed).map(|name| format!("{TYPE}{name}"))
    };
    let all: Option<Vec<String>> = typed.split(';').map(|user| name(user.trim())).collect();
    all.unwrap_or_else(|| vec![format!("{TYPE}{typed}")])
}

#[cfg(test)]
mod tests {
    use super::users;

    #[test]
    fn super_users_are_taken_with_and_without_their_type() {
        assert_eq!(users("admin"), ["User:admin"]);
        assert_eq!(users("User:admin"), ["User:admin"]);
        assert_eq!(users("User:CN=a,O=b; user:c"), ["User:CN=a,O=b", "User:c"]);
        assert_eq!(users("a;b"), ["User:a;b"]);
    }
}
