//! Which part in a cluster the settings give this node, and whether the broker can play it (Kafka: `ProcessRole`).
//!
//! Loglane has no controller. It is a member of a cluster with `process.roles=broker`, and a cluster of its own without roles, or in place
//! of a node that is its own only controller. In place of any other node it would be a second cluster with the id of the first one.

#![forbid(unsafe_code)]

use super::Given;
use super::listeners::list;
use std::collections::BTreeSet;
use std::net::IpAddr;

const VOTERS: &str = "controller.quorum.voters";
const SERVERS: &str = "controller.quorum.bootstrap.servers";

/// What the broker is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    /// No roles are given.
    Single,
    /// A single broker in place of a node of Kafka that is a broker and its own only controller.
    OwnController,
    Member,
}

pub(super) fn of(given: &Given) -> Result<Role, String> {
    let roles: BTreeSet<&str> = list(text(given, "process.roles")).collect();
    match roles.into_iter().collect::<Vec<_>>().as_slice() {
        [] => Ok(Role::Single),
        ["broker"] => Ok(Role::Member),
        ["broker", "controller"] => match other_controller(given) {
            None => Ok(Role::OwnController),
            Some((setting, other)) => Err(format!(
                "process.roles=broker,controller: {setting} names another controller, {other}, and Loglane cannot be a voter of a quorum. \
                 `loglane kafka split` lets Apache Kafka go on as the controller of this node, and Loglane as its broker"
            )),
        },
        ["controller"] => Err("process.roles=controller: Loglane is a broker, and cannot be a controller. Leave this node to Apache Kafka, \
                               and start Loglane on a node with process.roles=broker"
            .to_owned()),
        _ => Err(format!(
            "Invalid value {} for configuration process.roles: write broker, or broker,controller, in small letters and without quotes",
            text(given, "process.roles")
        )),
    }
}

/// A setting that names another controller than this node, and its entry.
fn other_controller(given: &Given) -> Option<(&'static str, &str)> {
    let id = given.get("node.id").or_else(|| given.get("broker.id")).and_then(|id| number(id));
    let voters: Vec<&str> = list(text(given, VOTERS)).collect();
    let id_of = |voter: &str| number(voter.split_once('@')?.0);
    if let Some(first) = voters.first() {
        let id = id.or_else(|| id_of(first));
        let other = voters.iter().find(|voter| id.is_none() || id_of(voter) != id);
        return other.map(|other| (VOTERS, *other));
    }
    // These have no ids. The directory says more (`metadata/from_kafka.rs`).
    let own = own_addresses(given);
    let servers: Vec<&str> = list(text(given, SERVERS)).collect();
    let first = servers.first().and_then(|first| address(first));
    let is_own = |server: &str| {
        let Some((host, port)) = address(server) else { return false };
        let is_first = first
            .is_some_and(|(first, _)| first == host || is_loopback(first) && is_loopback(host));
        let has_port =
            own.iter().any(|(_, own)| *own == port) || own.is_empty() && first == address(server);
        let mut named =
            own.iter().map(|(own, _)| *own).filter(|own| can_be_compared(own, host)).peekable();
        is_first && has_port && (named.peek().is_none() || named.any(|own| is_same_host(own, host)))
    };
    servers.iter().find(|server| !is_own(server)).map(|other| (SERVERS, *other))
}

/// Hosts and ports of this node's listeners for controllers.
fn own_addresses(given: &Given) -> Vec<(&str, u16)> {
    let is_of_controllers = |name: &str| {
        list(text(given, "controller.listener.names")).any(|own| own.eq_ignore_ascii_case(name))
    };
    let entries =
        ["listeners", "advertised.listeners"].into_iter().flat_map(|name| list(text(given, name)));
    let entries = entries
        .filter_map(|entry| entry.split_once("://"))
        .filter(|(name, _)| is_of_controllers(name));
    entries.filter_map(|(_, entry)| address(entry)).collect()
}

/// True if both are names or both are addresses, and each stands for one machine.
fn can_be_compared(one: &str, other: &str) -> bool {
    let ip = |host: &str| host.parse::<IpAddr>().ok();
    let is_any = |host: &str| {
        host.is_empty() || is_loopback(host) || ip(host).is_some_and(|ip| ip.is_unspecified())
    };
    !is_any(one) && !is_any(other) && ip(one).is_some() == ip(other).is_some()
}

/// A name may be written with its domain or without it.
fn is_same_host(one: &str, other: &str) -> bool {
    let (one, other) = (one.to_ascii_lowercase() + ".", other.to_ascii_lowercase() + ".");
    one.starts_with(&other) || other.starts_with(&one)
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn address(entry: &str) -> Option<(&str, u16)> {
    let (host, port) = entry.rsplit_once(':')?;
    let host = host.rsplit_once("://").map_or(host, |(_, host)| host);
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}

fn number(text: &str) -> Option<i32> {
    text.trim().parse().ok()
}

fn text<'a>(given: &'a Given, name: &str) -> &'a str {
    given.get(name).map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(lines: &str) -> Result<Role, String> {
        let file = format!(
            "node.id=2\nprocess.roles=broker,controller\ncontroller.listener.names=C\nlisteners=PLAINTEXT://:9092,C://:9093\n{lines}"
        );
        of(&super::super::parse(file.as_bytes()).unwrap().into_iter().collect())
    }

    #[test]
    fn a_node_that_is_its_own_only_voter_is_a_single_broker() {
        for lines in [
            "",
            "controller.quorum.voters=2@anywhere:1",
            "controller.quorum.bootstrap.servers=kafka:9093",
            "controller.quorum.bootstrap.servers=localhost:9093,127.0.0.1:9093",
            "controller.quorum.bootstrap.servers=two.example.com:9093\nadvertised.listeners=C://two:9093",
            "process.roles=controller, broker",
        ] {
            assert_eq!(role(lines), Ok(Role::OwnController), "{lines}");
        }
        assert_eq!(role("process.roles= broker "), Ok(Role::Member));
        assert_eq!(role("process.roles="), Ok(Role::Single));
    }

    #[test]
    fn a_node_of_a_quorum_a_controller_and_a_role_that_is_none_are_refused() {
        for lines in [
            "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093",
            "controller.quorum.voters=1@a:9093",
            "controller.quorum.voters=\"2@a:9093\"",
            "controller.quorum.bootstrap.servers=a:9093,b:9093",
            "controller.quorum.bootstrap.servers=localhost:9093,localhost:9095",
            "controller.quorum.bootstrap.servers=one:9093\nadvertised.listeners=C://two:9093",
            "process.roles=controller",
            "process.roles=\"broker\"",
            "process.roles=Broker",
        ] {
            assert!(role(lines).unwrap_err().contains("process.roles"), "{lines}");
        }
    }
}
