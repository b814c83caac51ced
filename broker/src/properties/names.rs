//! Every setting that a broker of Apache Kafka has, and Loglane's own, by name (Kafka: `AbstractKafkaConfig`).

#![forbid(unsafe_code)]

use crate::configs::kafka;
use crate::security::without_mechanism;
use std::sync::LazyLock;

/// Kafka's authorizer reads these from the same file.
const OF_AUTHORIZER: [&str; 2] = ["allow.everyone.if.no.acl.found", "super.users"];
/// Names begin so that have a listener's or a provider's name in them.
const PREFIXES: [&str; 2] = ["listener.name.", "config.providers."];
/// How many letters are wrong at most in a slip of the pen.
const SLIP_MAX: usize = 2;

/// The names of settings that keep records, or say who gets in, have one of these parts.
#[rustfmt::skip]
const PROTECTING: &[&str] = &[
    "allow.everyone", "authorizer", "auto.create", "cleaner", "cleanup", "config.providers", "connection", "delete", ".id", "isr",
    "insync", "listener", "log.dir", "policy", "principal", "process.roles", "quorum", "quota.callback", "remote.log.storage",
    "replication.factor", "retention", "sasl.", "security", "ssl.", "super.users", "timestamp", "unclean",
];

/// Whether records could be lost, or somebody could get in, if this setting were not applied.
pub(super) fn protects(name: &str) -> bool {
    PROTECTING.iter().any(|part| name.contains(part))
}

pub(super) fn is_known(name: &str) -> bool {
    let name = without_mechanism(name);
    all().any(|known| known == name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn all() -> impl Iterator<Item = &'static str> {
    static OWN: LazyLock<Vec<&'static str>> = LazyLock::new(|| {
        let names = crate::settings().into_iter().map(|(name, ..)| name);
        names.filter(|name| name.starts_with("loglane.")).collect()
    });
    kafka::names().chain(OF_AUTHORIZER).chain(OWN.iter().copied())
}

/// The name that is most like this one, if any is.
pub(super) fn nearest(name: &str) -> Option<&'static str> {
    let likeness = |known: &str| strsim::jaro_winkler(name, known);
    let nearest = all().max_by(|a, b| likeness(a).total_cmp(&likeness(b)));
    nearest.filter(|nearest| likeness(nearest) > 0.8)
}

/// The name that was meant, if this one is none and differs by a slip.
pub(super) fn misspelt(name: &str) -> Option<&'static str> {
    if is_known(name) {
        return None;
    }
    // What is far longer than any name need not be compared letter by letter.
    let is_near = |known: &&str| {
        known.len().abs_diff(name.len()) <= SLIP_MAX
            && strsim::osa_distance(known, name) <= SLIP_MAX
    };
    all().find(is_near)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_finds_the_name_that_was_meant() {
        assert!(is_known("num.io.threads") && is_known("listener.name.internal.ssl.keystore.type"));
        assert!(is_known("loglane.mapped") && is_known("loglane.scrub.bytes.per.second"));
        assert_eq!(misspelt("loglane.maped"), Some("loglane.mapped"));
        assert_eq!(misspelt("num.partition"), Some("num.partitions"));
        assert_eq!(misspelt("num.partitions"), None);
        assert_eq!(nearest("log.retension.hours"), Some("log.retention.hours"));
        assert_eq!(nearest("#!"), None);
    }
}
