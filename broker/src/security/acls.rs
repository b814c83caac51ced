//! Access control lists (ACLs) and their evaluation. A Deny wins over every Allow. Kafka's class for this is `StandardAuthorizerData`.

#![forbid(unsafe_code)]

use super::Principal;
use super::host::{host_of_rule, is_host, is_in_range};
use crate::collections::HashMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Kafka's codes of resource types, pattern types and permission types.
pub(crate) const TOPIC: i8 = 2;
pub(crate) const GROUP: i8 = 3;
pub(crate) const CLUSTER: i8 = 4;
pub(crate) const TRANSACTIONAL_ID: i8 = 5;
pub(crate) const LITERAL: i8 = 3;
pub(crate) const PREFIXED: i8 = 4;
pub(crate) const DENY: i8 = 2;
pub(crate) const ALLOW: i8 = 3;

/// The wildcard for principals, hosts and resource names.
const ALL: &str = "*";
const EVERYBODY: &str = "User:*";
/// The code of the operation All.
const EVERYTHING: i8 = 2;

/// An ACL operation, with Kafka's code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
}

impl Operation {
    pub(crate) const ALL: [Operation; 10] = [
        Operation::Read,
        Operation::Write,
        Operation::Create,
        Operation::Delete,
        Operation::Alter,
        Operation::Describe,
        Operation::ClusterAction,
        Operation::DescribeConfigs,
        Operation::AlterConfigs,
        Operation::IdempotentWrite,
    ];
}

/// One ACL binding, with Kafka's codes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Rule {
    pub(crate) resource_type: i8,
    pub(crate) resource_name: String,
    pub(crate) pattern_type: i8,
    /// As `User:alice`.
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

/// All ACLs, indexed by resource.
#[derive(Default)]
pub(crate) struct Rules {
    /// By type of resource and of pattern, then by name.
    by_name: HashMap<(i8, i8), HashMap<String, Vec<Rule>>>,
    /// The lengths that prefixes have: no other has to be looked for.
    prefix_lengths: BTreeSet<usize>,
    /// Whether a host may be a range of addresses.
    has_ranges: bool,
}

/// What the ACLs decide for one operation on one resource.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Decision {
    Allowed,
    Denied,
    /// No ACL matches the resource.
    Unknown,
}

/// The principal and host of a request.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    pub(crate) principal: &'a Principal,
    /// In Java's spelling.
    pub(crate) host: &'a str,
}

impl Rules {
    pub(crate) fn new(rules: &BTreeSet<Rule>) -> Rules {
        let mut all = Rules::default();
        for rule in rules {
            if rule.pattern_type == PREFIXED {
                all.prefix_lengths.insert(rule.resource_name.len());
            }
            let of_type = all.by_name.entry((rule.resource_type, rule.pattern_type)).or_default();
            let rule = rule.with_kafkas_host();
            of_type.entry(rule.resource_name.clone()).or_default().push(rule);
        }
        all
    }

    /// The rules of a cluster, whose hosts may be ranges. In the rules of a directory such a host has always been nobody's.
    pub(super) fn of_cluster(rules: &BTreeSet<Rule>) -> Rules {
        Rules { has_ranges: true, ..Rules::new(rules) }
    }

    pub(crate) fn decide(
        &self,
        requester: Requester<'_>,
        operation: Operation,
        resource_type: i8,
        name: &str,
    ) -> Decision {
        let mut decide = Decision::Unknown;
        for rule in self.about(resource_type, name) {
            match self.applies(rule, requester, operation) {
                true if rule.permission == DENY => return Decision::Denied,
                true => decide = Decision::Allowed,
                // The resource has ACLs, but this one does not match: the operation is denied unless another allows it.
                false if decide == Decision::Unknown => decide = Decision::Denied,
                false => {}
            }
        }
        decide
    }

    /// Whether there may be a resource of a type with which this is allowed.
    pub(crate) fn allows_any(
        &self,
        requester: Requester<'_>,
        operation: Operation,
        resource_type: i8,
    ) -> bool {
        let of_type = |pattern| self.by_name.get(&(resource_type, pattern)).into_iter().flatten();
        let mut patterns = of_type(LITERAL).chain(of_type(PREFIXED));
        patterns.any(|(name, rules)| {
            let allows =
                |rule: &Rule| rule.permission == ALLOW && self.applies(rule, requester, operation);
            rules.iter().any(allows)
                && self.decide(requester, operation, resource_type, name) == Decision::Allowed
        })
    }

    fn applies(&self, rule: &Rule, requester: Requester<'_>, operation: Operation) -> bool {
        let is_from_there = rule.host == ALL
            || is_host(&rule.host, requester.host)
            || (self.has_ranges && is_in_range(&rule.host, requester.host));
        is_from_there && rule.applies(requester, operation)
    }

    /// Rules about a resource: by its name, by the start of its name, or about all.
    fn about(&self, resource_type: i8, name: &str) -> impl Iterator<Item = &Rule> {
        let (literal, prefixed) = (
            self.by_name.get(&(resource_type, LITERAL)),
            self.by_name.get(&(resource_type, PREFIXED)),
        );
        let by_name = literal.and_then(|rules| rules.get(name));
        let of_all = literal.and_then(|rules| rules.get(ALL)).filter(|_| name != ALL);
        let lengths = self.prefix_lengths.range(..=name.len());
        let by_prefix = lengths.filter_map(move |length| prefixed?.get(name.get(..*length)?));
        by_name.into_iter().chain(of_all).chain(by_prefix).flatten()
    }
}

impl Rule {
    /// With its host in Java's spelling, which Kafka compares with that of a client.
    pub(crate) fn with_kafkas_host(&self) -> Rule {
        Rule { host: host_of_rule(&self.host), ..self.clone() }
    }

    /// Whether it is about this operation of the user, wherever the user is.
    fn applies(&self, requester: Requester<'_>, operation: Operation) -> bool {
        let is_of_asker = self.principal == EVERYBODY
            || match self.permission {
                ALLOW => requester.principal.is_allowed_as(&self.principal),
                _ => requester.principal.is_denied_as(&self.principal),
            };
        let is_of_operation = self.operation == EVERYTHING
            || self.operation == operation as i8
            || (self.permission == ALLOW && implied_by(operation).contains(&self.operation));
        is_of_asker && is_of_operation
    }
}

/// The operations that imply this one.
fn implied_by(operation: Operation) -> &'static [i8] {
    use Operation as O;
    match operation {
        O::Describe => &[O::Read as i8, O::Write as i8, O::Delete as i8, O::Alter as i8],
        O::DescribeConfigs => &[O::AlterConfigs as i8],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(name: &str, pattern_type: i8, who: &str, operation: i8, permission: i8) -> Rule {
        Rule {
            resource_type: TOPIC,
            resource_name: name.into(),
            pattern_type,
            principal: format!("User:{who}"),
            host: "*".into(),
            operation,
            permission,
        }
    }

    #[test]
    fn rules_are_weighed_as_kafka_does() {
        use Decision::{Allowed, Denied, Unknown};
        use Operation::{Describe, DescribeConfigs, Read, Write};
        let mut all = BTreeSet::from([
            rule("orders", LITERAL, "alice", Write as i8, ALLOW),
            rule("ord", PREFIXED, "bob", EVERYTHING, ALLOW),
            rule("orders.secret", LITERAL, "*", Read as i8, DENY),
            rule("größe", PREFIXED, "alice", Read as i8, ALLOW),
        ]);
        let decide = |all: &BTreeSet<Rule>, who: &str, operation, name: &str| {
            let requester = Requester { principal: &Principal::new(who), host: "10.0.0.1" };
            Rules::new(all).decide(requester, operation, TOPIC, name)
        };
        for (who, operation, name, expected) in [
            ("alice", Write, "orders", Allowed),
            ("alice", Describe, "orders", Allowed),
            ("alice", DescribeConfigs, "orders", Denied),
            ("alice", Read, "orders", Denied),
            ("alice", Read, "invoices", Unknown),
            ("bob", Read, "orders", Allowed),
            ("bob", Read, "orders.secret", Denied),
            // A rule that denies reading says nothing of looking.
            ("bob", Describe, "orders.secret", Allowed),
            ("bob", Write, "or", Unknown),
            ("alice", Read, "größer", Allowed),
            ("alice", Read, "grö", Unknown),
        ] {
            assert_eq!(decide(&all, who, operation, name), expected, "{who} {operation:?} {name}");
        }
        all.insert(rule("*", LITERAL, "carol", Read as i8, ALLOW));
        assert_eq!(decide(&all, "carol", Read, "anything"), Allowed);
        assert_eq!(decide(&all, "carol", Read, "orders.secret"), Denied);
        let dave = Principal::new("dave");
        let from = |host| Requester { principal: &dave, host };
        let one =
            Rule { host: "10.0.0.1".into(), ..rule("x", LITERAL, "dave", Write as i8, ALLOW) };
        let rules = Rules::new(&[one].into());
        assert_eq!(rules.decide(from("10.0.0.2"), Write, TOPIC, "x"), Denied);
        assert!(rules.allows_any(from("10.0.0.1"), Write, TOPIC));
        assert!(!rules.allows_any(from("10.0.0.2"), Write, TOPIC));
        assert!(!rules.allows_any(from("10.0.0.1"), Read, TOPIC));
        let range =
            Rule { host: "10.0.0.0/8".into(), ..rule("x", LITERAL, "dave", Write as i8, ALLOW) };
        let (range, there) = (BTreeSet::from([range]), from("10.9.9.9"));
        assert_eq!(Rules::new(&range).decide(there, Write, TOPIC, "x"), Denied);
        assert_eq!(Rules::of_cluster(&range).decide(there, Write, TOPIC, "x"), Allowed);
    }
}
