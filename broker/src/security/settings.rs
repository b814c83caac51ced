//! Parses the security settings by Kafka's names (`BrokerSecurityConfigs`). A setting that restricts access is applied or refused, never
//! ignored.

#![forbid(unsafe_code)]

use super::jaas::PlainUsers;
use super::mapping::MappingRules;
use super::options::{GSSAPI, OAUTHBEARER, Secret};
use super::{ClientCertificate, Mechanism, SecurityOptions};
use rustls::version::{TLS12, TLS13};
use std::path::PathBuf;
use std::time::Duration;

/// Where a setting of one listener begins, before the listener's name.
const OF_LISTENER: &str = "listener.name.";
/// Kafka's mechanisms that have no password.
const OTHER_MECHANISMS: [&str; 2] = [GSSAPI, OAUTHBEARER];

/// Settings that name a class, or a part of Java, which decides who may do something: the values that change nothing, and what does the
/// same here.
const REFUSED: &[(&str, &[&str], &str)] = &[
    (
        "alter.config.policy.class.name",
        &[],
        "with authorizer.class.name, ACLs say who may change settings",
    ),
    ("client.quota.callback.class", &[], "kafka-configs.sh sets quotas of users and clients"),
    (
        "create.topic.policy.class.name",
        &[],
        "with authorizer.class.name, ACLs say who may make topics",
    ),
    (
        "principal.builder.class",
        &["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"],
        "ssl.principal.mapping.rules makes names of certificates",
    ),
    ("sasl.server.callback.handler.class", &[], "`loglane users add NAME` makes users"),
    ("security.providers", &[], "TLS is that of rustls"),
    (
        "ssl.engine.factory.class",
        &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"],
        "ssl.truststore.location says whom to trust",
    ),
    ("ssl.provider", &["SunJSSE"], "TLS is that of rustls"),
    (
        "ssl.trustmanager.algorithm",
        &["PKIX", "SunX509", "X509", "X.509", "IbmPKIX", "IbmX509"],
        "ssl.truststore.location says whom to trust",
    ),
];

/// The listener and the rest of a name such as `listener.name.internal.ssl.client.auth`.
pub(crate) fn of_one_listener(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(OF_LISTENER)?.split_once('.')
}

/// The mechanism that a name begins with, such as `plain.sasl.jaas.config`, and the rest.
fn of_mechanism(name: &str) -> (Option<Result<Mechanism, ()>>, &str) {
    let Some((first, rest)) = name.split_once('.') else { return (None, name) };
    let first = first.to_ascii_uppercase();
    match Mechanism::find(&first) {
        Ok(mechanism) => (Some(Ok(mechanism)), rest),
        Err(_) if OTHER_MECHANISMS.contains(&first.as_str()) => (Some(Err(())), rest),
        Err(_) => (None, name),
    }
}

/// A name without the mechanism that it may begin with.
pub(crate) fn without_mechanism(name: &str) -> &str {
    of_mechanism(name).1
}

impl SecurityOptions {
    /// Sets what a line of `server.properties` says. `None` if it is about something else, or means nothing here. A setting of one
    /// listener holds for all; [`crate::Properties`] knows the names of listeners, and sets it for that one.
    pub fn set(&mut self, key: &str, value: &str) -> Option<Result<(), String>> {
        let name = of_one_listener(key).map_or(key, |(_, name)| name);
        if super::oauth::reads(name) {
            self.by_name.oauth.0.insert(name.to_owned(), value.trim().to_owned());
            return Some(Ok(()));
        }
        if name == "oauthbearer.connections.max.reauth.ms" {
            let time = milliseconds(value.trim()).map_err(|why| format!("{key}: {why}"));
            return Some(
                time.map(|time| _ = self.by_name.sessions.insert(Some(OAUTHBEARER), time)),
            );
        }
        if name == "gssapi.sasl.jaas.config" {
            self.by_name.has_kerberos = true;
            return Some(Ok(()));
        }
        let (mechanism, name) = of_mechanism(name);
        let mechanism = match mechanism {
            Some(Err(())) => return None,
            Some(Ok(mechanism)) => Some(mechanism),
            None => None,
        };
        let set = self.set_one(mechanism, name, value.trim())?;
        Some(set.map_err(|why| format!("{key}: {why}")))
    }

    fn set_one(
        &mut self,
        mechanism: Option<Mechanism>,
        name: &str,
        value: &str,
    ) -> Option<Result<(), String>> {
        if let Some((_, harmless, instead)) = REFUSED.iter().find(|(known, ..)| *known == name) {
            let is_harmless = value.is_empty() || harmless.contains(&value);
            let why = || {
                format!(
                    "{value} is not served, and the broker would be open to more than it says. Leave it out; {instead}"
                )
            };
            return Some(if is_harmless { Ok(()) } else { Err(why()) });
        }
        let more = &mut self.by_name;
        let path = Some(PathBuf::from(value)).filter(|_| !value.is_empty());
        let text = Secret(Some(value.to_owned()).filter(|_| !value.is_empty()));
        Some(match name {
            "allow.everyone.if.no.acl.found" => match value.to_ascii_lowercase().parse() {
                Ok(allow) => put(&mut self.allow_without_rule, allow),
                Err(_) => Err(format!("it is true or false, not {value:?}")),
            },
            "authorizer.class.name" => match value.rsplit('.').next() {
                Some("" | "StandardAuthorizer") => put(&mut self.authorize, !value.is_empty()),
                _ => Err(format!(
                    "it is empty or org.apache.kafka.metadata.authorizer.StandardAuthorizer, not {value:?}"
                )),
            },
            "connection.failed.authentication.delay.ms" => {
                milliseconds(value).and_then(|delay| put(&mut more.failure_delay, Some(delay)))
            }
            "connections.max.reauth.ms" => milliseconds(value).map(|time| {
                more.sessions.insert(mechanism.map(Mechanism::name), time);
            }),
            "sasl.enabled.mechanisms" => {
                let names = value.to_ascii_uppercase();
                let is_other = |name: &&str| OTHER_MECHANISMS.contains(name);
                let (others, own): (Vec<&str>, Vec<&str>) = list(&names).partition(is_other);
                more.other_mechanisms = others.into_iter().map(str::to_owned).collect();
                let all = own.into_iter().map(Mechanism::find).collect::<Result<_, _>>();
                all.and_then(|all| put(&mut self.mechanisms, all))
            }
            "sasl.jaas.config" => match mechanism {
                Some(Mechanism::Plain) => PlainUsers::parse(value)
                    .and_then(|users| put(&mut more.plain_users, Some(users))),
                // For SCRAM it has the broker's own password. Without a mechanism it is for tools, and Kafka's brokers ignore it too.
                _ => return None,
            },
            "sasl.server.max.receive.size" => match value.parse() {
                Ok(bytes) => put(&mut more.login_bytes_max, Some(bytes)),
                Err(_) => Err(format!("it is a number of bytes, not {value:?}")),
            },
            "ssl.cipher.suites" => super::tls::cipher_suites(list(value))
                .and_then(|all| put(&mut more.cipher_suites, all)),
            "ssl.client.auth" => match value.to_ascii_lowercase().as_str() {
                "none" => put(&mut self.tls_client_certificate, ClientCertificate::None),
                "requested" => put(&mut self.tls_client_certificate, ClientCertificate::Requested),
                "required" => put(&mut self.tls_client_certificate, ClientCertificate::Required),
                _ => Err(format!("it is none, requested or required, not {value:?}")),
            },
            "ssl.enabled.protocols" => {
                // Older versions are not safe. Whoever names them as well gets the safe ones.
                let known = list(value).filter_map(|version| match version {
                    "TLSv1.2" => Some(&TLS12),
                    "TLSv1.3" => Some(&TLS13),
                    _ => None,
                });
                let versions: Vec<_> = known.collect();
                match versions.is_empty() && !value.is_empty() {
                    true => Err(format!("TLSv1.2 and TLSv1.3 are served, not {value}")),
                    false => put(&mut more.versions, versions),
                }
            }
            "ssl.keystore.certificate.chain" => {
                self.tls_certificate = None;
                put(&mut more.certificate, text)
            }
            "ssl.keystore.key" => {
                self.tls_key = None;
                put(&mut more.key, text)
            }
            "ssl.keystore.location" => {
                self.tls_key = None;
                put(&mut self.tls_certificate, path)
            }
            "ssl.principal.mapping.rules" => {
                MappingRules::parse(value).and_then(|rules| put(&mut more.mapping, rules))
            }
            "ssl.truststore.certificates" => {
                self.tls_client_ca = None;
                put(&mut more.client_ca, text)
            }
            "ssl.truststore.location" => put(&mut self.tls_client_ca, path),
            "ssl.key.password" => put(&mut more.key_password, text),
            "ssl.keystore.password" => put(&mut more.keystore_password, text),
            "ssl.truststore.password" => put(&mut more.truststore_password, text),
            // The content of a file shows its format.
            "ssl.keystore.type" | "ssl.truststore.type" => Ok(()),
            "super.users" => {
                let users = value.split(';').map(str::trim).filter(|user| !user.is_empty());
                self.super_users = users.map(str::to_owned).collect();
                match self.super_users.iter().find(|user| !user.contains(':')) {
                    Some(user) => Err(format!("{user:?} has no type: User:{user}")),
                    None => Ok(()),
                }
            }
            _ => return None,
        })
    }
}

fn put<T>(place: &mut T, value: T) -> Result<(), String> {
    *place = value;
    Ok(())
}

fn list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|part| !part.is_empty())
}

/// A negative number means none, as with Kafka.
fn milliseconds(value: &str) -> Result<Duration, String> {
    let number: i64 =
        value.parse().map_err(|_| format!("it is a number of milliseconds, not {value:?}"))?;
    Ok(Duration::from_millis(number.max(0).unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_server_properties_are_understood_or_refused_or_left_to_others() {
        let mut options = SecurityOptions::default();
        let mut set = |key: &str, value: &str| options.set(key, value);
        assert_eq!(set("sasl.enabled.mechanisms", "SCRAM-SHA-512, PLAIN"), Some(Ok(())));
        assert_eq!(set("listener.name.sasl_ssl.ssl.keystore.location", "a.pem"), Some(Ok(())));
        assert!(set("ssl.client.auth", "yes").unwrap().is_err());
        assert!(set("sasl.enabled.mechanisms", "NTLM").unwrap().is_err());
        assert_eq!(set("log.dirs", "data"), None);
        // It is for connections to other brokers.
        assert_eq!(set("listener.name.x.scram-sha-512.sasl.jaas.config", "anything"), None);
        assert_eq!(set("listener.name.x.gssapi.sasl.server.callback.handler.class", "x"), None);
        assert_eq!(options.offered(false), [Mechanism::Plain, Mechanism::ScramSha512]);
        assert_eq!(options.tls_certificate, Some("a.pem".into()));
        let offered = SecurityOptions::default().offered(false);
        assert!(!offered.contains(&Mechanism::Plain), "it would show passwords");
    }

    #[test]
    fn what_would_keep_somebody_out_is_refused_unless_it_changes_nothing() {
        for (name, harmless, _) in REFUSED {
            let mut options = SecurityOptions::default();
            let error = options.set(name, "org.example.Mine").unwrap().unwrap_err();
            assert!(error.starts_with(name), "{error}");
            for value in harmless.iter().chain(&[""]) {
                assert_eq!(options.set(name, value), Some(Ok(())), "{name}={value}");
            }
        }
    }

    #[test]
    fn what_is_set_for_one_listener_goes_before_what_holds_for_all() {
        let mut options = SecurityOptions::default();
        options.set_for(1, "ssl.client.auth", "required").unwrap().unwrap();
        options.set_for(1, "plain.connections.max.reauth.ms", "0").unwrap().unwrap();
        options.set("ssl.client.auth", "requested").unwrap().unwrap();
        let asked = |options: &SecurityOptions| {
            [0, 1].map(|listener| options.of_listener(listener).unwrap().tls_client_certificate)
        };
        assert_eq!(asked(&options), [ClientCertificate::Requested, ClientCertificate::Required]);
        // Arguments of the program go before both.
        options.hold_for_all("ssl.client.auth");
        assert_eq!(asked(&options), [ClientCertificate::Requested; 2]);
    }
}
