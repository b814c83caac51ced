//! Every setting that a broker of Apache Kafka has, with its type, its default and its range (Kafka: `AbstractKafkaConfig`).
//!
//! `make kafka-names` writes `kafka.tsv` from Kafka's own classes. `broker/tests/every_setting.rs` says what this broker does with each.

#![forbid(unsafe_code)]

use super::topic::{Key, Kind};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// One line for each setting: what has it, its name, its type, its mode, its default and its range.
const TABLE: &str = include_str!("kafka.tsv");

/// A setting of brokers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    type_name: &'static str,
    pub(super) mode: Mode,
    pub(super) default: Option<&'static str>,
    /// As Kafka prints it: `[1,...]`, `[1,...,17]` or `[compact, delete]`.
    range: &'static str,
}

/// How a setting may be changed while brokers run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    ReadOnly,
    PerBroker,
    ClusterWide,
}

static OF_BROKERS: LazyLock<BTreeMap<&'static str, Definition>> = LazyLock::new(|| {
    let lines = TABLE.lines().filter_map(|line| line.strip_prefix("broker\t"));
    lines.map(Definition::parse).map(|definition| (definition.name, definition)).collect()
});

/// The setting of brokers with this name.
pub(crate) fn find(name: &str) -> Option<&'static Definition> {
    OF_BROKERS.get(name)
}

/// The names of all settings of brokers, in order.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    OF_BROKERS.keys().copied()
}

impl Definition {
    fn parse(line: &'static str) -> Definition {
        let mut cells = line.split('\t');
        let [name, type_name, mode, default, range] = [(); 5].map(|()| cells.next().unwrap_or(""));
        let mode = match mode {
            "per-broker" => Mode::PerBroker,
            "cluster-wide" => Mode::ClusterWide,
            _ => Mode::ReadOnly,
        };
        Definition { name, type_name, mode, default: (default != "null").then_some(default), range }
    }

    pub(super) fn is_list(&self) -> bool {
        self.type_name == "list"
    }

    /// True for a number or a truth value. Neither is ever secret.
    pub(crate) fn is_plain(&self) -> bool {
        ["boolean", "double", "int", "long", "short"].contains(&self.type_name)
    }

    /// The value as Kafka reads it, or why Kafka refuses it.
    pub(crate) fn check(&self, value: &str) -> Result<String, String> {
        let bound = |at: usize| self.bounds().get(at).and_then(|bound| bound.parse::<i64>().ok());
        let whole = |max: i64| Kind::Int(bound(0).unwrap_or(-max - 1), bound(2).unwrap_or(max));
        let kind = match self.type_name {
            "boolean" => Kind::Truth,
            "int" if self.name == "compression.gzip.level" => Kind::GzipLevel,
            "int" => whole(i32::MAX.into()),
            "short" => whole(i16::MAX.into()),
            "long" => Kind::Long(bound(0).unwrap_or(i64::MIN)),
            "double" => return self.check_fraction(value),
            "list" => return self.check_list(value),
            _ if self.name == "max.connections.per.ip.overrides" => Kind::HostCounts,
            _ => return self.check_word(value.trim()),
        };
        Key { name: self.name, kind, default: "", of_broker: "", documentation: "" }.check(value)
    }

    /// What stands between the commas of its range.
    fn bounds(&self) -> Vec<&'static str> {
        let inside = self.range.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        inside.map_or_else(Vec::new, |inside| inside.split(',').map(str::trim).collect())
    }

    fn check_fraction(&self, value: &str) -> Result<String, String> {
        let number = super::check::fraction(value);
        let number = number.ok_or_else(|| self.wrong(value, "Not a number of type DOUBLE"))?;
        let bound = |at: usize| self.bounds().get(at).and_then(|bound| bound.parse::<f64>().ok());
        match (bound(0), bound(2)) {
            (Some(min), _) if number < min => {
                Err(self.wrong(value, &format!("Value must be at least {min}")))
            }
            (_, Some(max)) if number > max => {
                Err(self.wrong(value, &format!("Value must be no more than {max}")))
            }
            _ => Ok(value.trim().to_owned()),
        }
    }

    fn check_list(&self, value: &str) -> Result<String, String> {
        let parts = value.split(',').map(str::trim).filter(|_| !value.trim().is_empty());
        let parts = parts.map(|part| match part {
            "" => Err(self.wrong(value, "an entry of the list is empty")),
            part => self.check_word(part),
        });
        Ok(parts.collect::<Result<Vec<_>, _>>()?.join(","))
    }

    fn check_word(&self, word: &str) -> Result<String, String> {
        let allowed = self.bounds();
        match allowed.is_empty() || allowed.contains(&word) {
            true => Ok(word.to_owned()),
            false => {
                Err(self.wrong(word, &format!("String must be one of: {}", allowed.join(", "))))
            }
        }
    }

    fn wrong(&self, value: &str, why: &str) -> String {
        format!("Invalid value {value} for configuration {}: {why}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_of_kafka_is_taken() {
        assert!(names().count() > 300);
        for definition in OF_BROKERS.values() {
            let checked = definition.default.map(|default| definition.check(default));
            assert!(checked.is_none_or(|checked| checked.is_ok()), "{}", definition.name);
        }
    }

    #[test]
    fn a_value_outside_of_its_type_or_its_range_is_refused() {
        for (name, value) in [
            ("compression.lz4.level", "18"),
            ("compression.type", "ZSTD"),
            ("log.cleaner.min.cleanable.ratio", "1.5"),
            ("log.cleanup.policy", "compact,"),
            ("log.preallocate", "yes"),
            ("log.retention.ms", "365d"),
            ("min.insync.replicas", "0"),
            ("offsets.topic.replication.factor", "40000"),
        ] {
            assert!(find(name).unwrap().check(value).unwrap_err().contains(name), "{name}");
        }
    }
}
