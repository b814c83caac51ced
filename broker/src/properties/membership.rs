//! Whether the broker joins an Apache Kafka cluster, and which one (Kafka: `QuorumConfig`). Without `process.roles=broker` it is a cluster of its own, and
//! nothing here means anything.

#![forbid(unsafe_code)]

use super::Given;
use super::listeners::{self, list, protocol};
use super::roles::{self, Role};
use crate::Options;
use crate::configs::{Membership, cordoned};
use crate::security::{Outgoing, of_one_listener};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// By which the broker logs in at controllers, and at other brokers.
const MECHANISM: &str = "sasl.mechanism.controller.protocol";
const MECHANISM_OF_BROKERS: &str = "sasl.mechanism.inter.broker.protocol";

/// The setting that chooses the replicas for consumers, and the one class of it that is served.
const SELECTOR: &str = "replica.selector.class";
const BY_RACK: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The settings that are read here.
const NAMES: &[&str] = &[
    "broker.heartbeat.interval.ms",
    "broker.rack",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "cordoned.log.dirs",
    "default.replication.factor",
    "initial.broker.registration.timeout.ms",
    "offsets.topic.replication.factor",
    "process.roles",
    "replica.lag.time.max.ms",
    MECHANISM,
    MECHANISM_OF_BROKERS,
    "security.inter.broker.protocol",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "ssl.endpoint.identification.algorithm",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

/// Puts them into the options. False if the broker joins no cluster.
pub(super) fn apply(given: &Given, options: &mut Options) -> Result<bool, String> {
    let text = |name| given.get(name).map_or("", String::as_str);
    let more_dirs: Vec<PathBuf> = listeners::dirs(given).skip(1).collect();
    let role = roles::of(given)?;
    options.replaces_controller = role == Role::OwnController;
    if role != Role::Member {
        options.unused_dirs = more_dirs;
        return Ok(false);
    }
    let mut membership = Membership { controllers: controllers(given)?, ..Membership::default() };
    let voters = list(text("controller.quorum.voters"));
    membership.voters =
        voters.filter_map(|voter| voter.split_once('@')?.0.trim().parse().ok()).collect();
    let name = listener_of(given);
    // Kafka needs no entry in the map for controllers that are reached in plain text.
    let protocol = protocol(given, name).unwrap_or_default();
    membership.outgoing = Outgoing::new(given, name, MECHANISM, protocol)?;
    let name = ["inter.broker.listener.name", "security.inter.broker.protocol"].map(text);
    let name = name.into_iter().map(str::trim).find(|name| !name.is_empty());
    let name = name.unwrap_or("PLAINTEXT").to_ascii_uppercase();
    let protocol = listeners::protocol(given, &name)?;
    membership.to_brokers = Outgoing::new(given, &name, MECHANISM_OF_BROKERS, protocol)?;
    membership.broker_listener = name;
    membership.cordoned = cordoned(text("cordoned.log.dirs"), &options.dir, &more_dirs)?;
    membership.more_dirs = more_dirs;
    let rack = text("broker.rack").trim();
    membership.rack = (!rack.is_empty()).then(|| rack.to_owned());
    membership.selects_by_rack = selects_by_rack(given);
    for (name, place) in [
        ("broker.heartbeat.interval.ms", &mut membership.heartbeat_interval),
        ("initial.broker.registration.timeout.ms", &mut membership.registration_timeout),
        ("replica.lag.time.max.ms", &mut membership.lag_max),
    ] {
        let ms = number(given, name, 1..=u32::MAX)?;
        *place = ms.map_or(*place, |ms| Duration::from_millis(ms.into()));
    }
    for (name, place) in [
        ("default.replication.factor", &mut membership.replicas),
        ("offsets.topic.replication.factor", &mut membership.offsets_replicas),
        ("transaction.state.log.replication.factor", &mut membership.transactions_replicas),
        ("transaction.state.log.min.isr", &mut membership.transactions_in_sync),
        ("share.coordinator.state.topic.replication.factor", &mut membership.shares_replicas),
        ("share.coordinator.state.topic.min.isr", &mut membership.shares_in_sync),
    ] {
        *place = number(given, name, 1..=i16::MAX)?.unwrap_or(*place);
    }
    membership.partitions = number(given, "num.partitions", 1..=i32::MAX)?.unwrap_or(-1);
    options.membership = Some(membership);
    Ok(true)
}

/// Whether a setting of a member is read here. Those of the listener of controllers are: they say how the broker reaches them.
pub(super) fn reads(given: &Given, name: &str) -> bool {
    let of_controllers = of_one_listener(name).is_some_and(|(listener, own)| {
        listener.eq_ignore_ascii_case(listener_of(given))
            && (own.starts_with("ssl.") || own.ends_with(".sasl.jaas.config"))
    });
    of_controllers || NAMES.contains(&name) || (name == SELECTOR && selects_by_rack(given))
}

fn selects_by_rack(given: &Given) -> bool {
    given.get(SELECTOR).is_some_and(|class| class.trim() == BY_RACK)
}

/// The listener of controllers. Of several ones the first is asked.
fn listener_of(given: &Given) -> &str {
    let names = given.get("controller.listener.names").map_or("", String::as_str);
    list(names).next().unwrap_or("CONTROLLER")
}

fn controllers(given: &Given) -> Result<Vec<(String, u16)>, String> {
    let names = ["controller.quorum.bootstrap.servers", "controller.quorum.voters"];
    let entries =
        |name| list(given.get(name).map_or("", String::as_str)).map(move |one| (name, one));
    let mut all = names.into_iter().map(|name| entries(name).collect::<Vec<_>>());
    let all = all.find(|all| !all.is_empty()).ok_or(
        "process.roles=broker: controller.quorum.bootstrap.servers has to name controllers of the cluster. Without process.roles the broker \
         is a cluster of its own",
    )?;
    let parsed = all.into_iter().map(|(name, entry)| {
        // A voter has its number before its address.
        let address = entry.split_once('@').map_or(entry, |(_, address)| address);
        let address = address.rsplit_once(':').and_then(|(host, port)| {
            let host = host.trim_matches(['[', ']']);
            (!host.is_empty()).then_some((host.to_owned(), port.parse().ok()?))
        });
        address.ok_or_else(|| format!("{name}: {entry:?} is not of the form localhost:9093"))
    });
    parsed.collect()
}

fn number<T: FromStr + PartialOrd>(
    given: &Given,
    name: &str,
    range: std::ops::RangeInclusive<T>,
) -> Result<Option<T>, String> {
    let Some(value) = given.get(name) else { return Ok(None) };
    let number = value.trim().parse().ok().filter(|number| range.contains(number));
    number.map(Some).ok_or_else(|| format!("Invalid value {value} for configuration {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(given: &[(&str, &str)]) -> Result<Option<Membership>, String> {
        let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let mut options = Options::new("");
        let is_member = apply(&given.collect(), &mut options)?;
        assert_eq!(is_member, options.membership.is_some());
        Ok(options.membership)
    }

    #[test]
    fn only_a_broker_without_a_controller_joins_a_cluster() {
        let servers = ("controller.quorum.bootstrap.servers", "a:1, [::1]:2");
        assert!(applied(&[("process.roles", ""), servers]).unwrap().is_none());
        assert!(applied(&[("process.roles", "broker,controller")]).unwrap().is_none());
        assert!(applied(&[("process.roles", "broker,controller"), servers]).is_err());
        let member = applied(&[
            ("process.roles", "broker"),
            servers,
            ("controller.listener.names", "INNER"),
            ("listener.security.protocol.map", "INNER:PLAINTEXT,OUT:SSL"),
            ("broker.rack", "west"),
            ("broker.heartbeat.interval.ms", "500"),
            ("inter.broker.listener.name", "inner"),
            ("cordoned.log.dirs", "*"),
        ]);
        let member = member.unwrap().unwrap();
        assert_eq!((&*member.broker_listener, &*member.cordoned), ("INNER", &[0][..]));
        assert_eq!(member.controllers, [("a".to_owned(), 1), ("::1".to_owned(), 2)]);
        assert_eq!(
            (member.rack.as_deref(), member.heartbeat_interval.as_millis()),
            (Some("west"), 500)
        );
        let voters = ("controller.quorum.voters", "7@b:3");
        let member = applied(&[("process.roles", "broker"), voters]).unwrap().unwrap();
        assert_eq!(member.controllers, [("b".to_owned(), 3)]);
    }

    #[test]
    fn what_says_how_controllers_are_reached_is_not_told_to_have_no_effect() {
        let given = [("controller.listener.names", "INNER")];
        let given = given.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert!(reads(&given, "listener.name.inner.scram-sha-256.sasl.jaas.config"));
        assert!(reads(&given, "listener.name.inner.ssl.truststore.location"));
        assert!(reads(&given, "ssl.endpoint.identification.algorithm"));
        assert!(!reads(&given, "listener.name.inner.max.connections"));
        assert!(!reads(&given, "listener.name.out.ssl.truststore.location"));
    }

    #[test]
    fn what_keeps_a_broker_from_joining_is_said() {
        let servers = ("controller.quorum.bootstrap.servers", "a:1");
        for (given, says) in [
            (&[][..], "controller.quorum.bootstrap.servers"),
            (&[("controller.quorum.voters", "b")], "localhost:9093"),
            (&[servers, ("broker.heartbeat.interval.ms", "0")], "broker.heartbeat.interval.ms"),
            (&[servers, ("controller.listener.names", "SASL_SSL")], "sasl.mechanism"),
            (&[servers, ("security.inter.broker.protocol", "SASL_SSL")], "inter.broker"),
            (&[servers, ("cordoned.log.dirs", "/other")], "/other"),
        ] {
            let given = [&[("process.roles", "broker")], given].concat();
            let why = applied(&given).unwrap_err();
            assert!(why.contains(says), "{why}");
        }
    }
}
