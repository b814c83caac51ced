//! Whether a value is one that Kafka takes for a topic's setting, and what it says if not (Kafka: `LogConfig.validate`). Scripts look for these
//! words, so they are Kafka's.

#![forbid(unsafe_code)]

use super::topic::{Key, Kind};
use std::fmt::Display;

impl Key {
    /// As [`Key::check`], and it also refuses a value of Kafka that this broker cannot serve.
    pub(super) fn served(&self, value: &str) -> Result<String, String> {
        let value = self.check(value)?;
        match self.name {
            "remote.storage.enable" if value == "true" => Err(
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.".into(),
            ),
            "max.decompressed.message.bytes" if value != self.default => {
                Err(format!("{}={value} is not served: this broker has no such limit. Leave it out", self.name))
            }
            _ => Ok(value),
        }
    }

    /// A checked value as the engine takes it. Below the engine's smallest sizes Kafka accepts no batch either, or rolls a segment for
    /// each entry of its index.
    pub(super) fn for_engine(&self, value: &str) -> String {
        let min = match self.name {
            "max.message.bytes" => 61,
            "segment.index.bytes" => 24,
            _ => return value.to_owned(),
        };
        value.parse::<i64>().map_or_else(|_| value.to_owned(), |bytes| bytes.max(min).to_string())
    }

    /// The value as it is stored, or why it cannot be.
    pub(super) fn check(&self, value: &str) -> Result<String, String> {
        let trimmed = value.trim();
        let wrong = |value: &dyn Display, why: &str| {
            Err(format!("Invalid value {value} for configuration {}: {why}", self.name))
        };
        let one_of = |allowed: &[&str], value: &str| match allowed.contains(&value) {
            true => Ok(value.to_owned()),
            false => wrong(&value, &format!("String must be one of: {}", allowed.join(", "))),
        };
        match self.kind {
            Kind::Truth if trimmed.eq_ignore_ascii_case("true") => Ok("true".into()),
            Kind::Truth if trimmed.eq_ignore_ascii_case("false") => Ok("false".into()),
            Kind::Truth => wrong(&value, "Expected value to be either true or false"),
            Kind::Int(min, max) => match trimmed.parse::<i32>() {
                Err(_) => wrong(&value, "Not a number of type INT"),
                Ok(number) => self.in_range(number.into(), min, max),
            },
            Kind::GzipLevel => match trimmed.parse::<i32>() {
                Err(_) => wrong(&value, "Not a number of type INT"),
                Ok(level @ (-1 | 1..=9)) => Ok(level.to_string()),
                Ok(level) => wrong(&level, "Value must be between 1 and 9 or equal to -1"),
            },
            Kind::Long(min) => match trimmed.parse::<i64>() {
                Err(_) => wrong(&value, "Not a number of type LONG"),
                // Any negative number means that there is no limit.
                Ok(number) if min == i64::MIN => Ok(number.max(-1).to_string()),
                Ok(number) => self.in_range(number, min, i64::MAX),
            },
            Kind::Share => match fraction(value) {
                Some(share) if (0.0..=1.0).contains(&share) => Ok(format!("{share:?}")),
                Some(share) if share < 0.0 => {
                    wrong(&format!("{share:?}"), "Value must be at least 0")
                }
                Some(share) => wrong(&format!("{share:?}"), "Value must be no more than 1"),
                None => wrong(&value, "Not a number of type DOUBLE"),
            },
            Kind::Text => Ok(trimmed.to_owned()),
            Kind::OneOf(allowed) => one_of(allowed, trimmed),
            Kind::ListOf(allowed) => {
                let mut parts: Vec<String> = Vec::new();
                for part in parts_of(trimmed) {
                    let part = one_of(allowed, part)?;
                    if !parts.contains(&part) {
                        parts.push(part);
                    }
                }
                // Without a policy a topic keeps all its records.
                match parts.is_empty() && !self.name.ends_with("cleanup.policy") {
                    true => {
                        wrong(&value, &format!("at least one is needed of {}", allowed.join(", ")))
                    }
                    false => Ok(parts.join(",")),
                }
            }
            Kind::HostCounts => match parts_of(trimmed).all(|part| host_count(part).is_some()) {
                true => Ok(trimmed.to_owned()),
                false => wrong(&value, "it is not of the form localhost:100,192.0.2.1:200"),
            },
            Kind::Replicas => {
                let parts: Vec<&str> = parts_of(trimmed).collect();
                match parts == ["*"] || parts.iter().all(|part| is_replica(part)) {
                    true => Ok(parts.join(",")),
                    false => wrong(
                        &format!("[{}]", parts.join(", ")),
                        &format!(
                            "{} must be the literal '*' or a list of replicas in the following format: \
                             [partitionId]:[brokerId],[partitionId]:[brokerId],...",
                            self.name
                        ),
                    ),
                }
            }
        }
    }

    fn in_range(&self, number: i64, min: i64, max: i64) -> Result<String, String> {
        let why = match number {
            _ if number < min => format!("Value must be at least {min}"),
            _ if number > max => format!("Value must be no more than {max}"),
            _ => return Ok(number.to_string()),
        };
        Err(format!("Invalid value {number} for configuration {}: {why}", self.name))
    }
}

/// A number as Java reads it, which may end with the letter of its type.
pub(super) fn fraction(value: &str) -> Option<f64> {
    let value = value.trim();
    let number: f64 = value.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(value).parse().ok()?;
    number.is_finite().then_some(number)
}

/// A host and its number, such as `localhost:100`. An address of IPv6 has colons of its own.
pub(super) fn host_count(part: &str) -> Option<(&str, usize)> {
    let (host, count) = part.rsplit_once(':')?;
    let count = count.trim().parse::<i32>().ok()?;
    // With less than 0 nobody comes in either.
    (!host.trim().is_empty()).then(|| (host.trim(), usize::try_from(count).unwrap_or_default()))
}

/// What stands between the commas of a list.
pub(super) fn parts_of(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn is_replica(part: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    part.split_once(':')
        .is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
}

#[cfg(test)]
mod tests {
    use super::super::topic::{KEYS, find};

    #[test]
    fn values_are_taken_and_refused_as_by_kafka() {
        // What Kafka 4.3.1 answered.
        let taken = [
            ("cleanup.policy", " compact , delete ", "compact,delete"),
            ("cleanup.policy", "compact,compact", "compact"),
            ("cleanup.policy", "", ""),
            ("leader.replication.throttled.replicas", "0:1, 1:1", "0:1,1:1"),
            ("leader.replication.throttled.replicas", "*", "*"),
            ("min.cleanable.dirty.ratio", "1", "1.0"),
            ("preallocate", "TRUE", "true"),
            ("retention.ms", " 77 ", "77"),
        ];
        for (name, value, stored) in taken {
            assert_eq!(find(name).unwrap().check(value).as_deref(), Ok(stored), "{name}");
        }
        let refused = [
            ("cleanup.policy", "compact,foo", "foo", "String must be one of: compact, delete"),
            ("compression.gzip.level", "0", "0", "Value must be between 1 and 9 or equal to -1"),
            ("index.interval.bytes", "", "", "Not a number of type INT"),
            ("max.compaction.lag.ms", "0", "0", "Value must be at least 1"),
            ("min.cleanable.dirty.ratio", "2", "2.0", "Value must be no more than 1"),
            ("preallocate", "1", "1", "Expected value to be either true or false"),
            ("retention.ms", "x", "x", "Not a number of type LONG"),
            ("retention.ms", "-2", "-2", "Value must be at least -1"),
            ("segment.bytes", "5", "5", "Value must be at least 1048576"),
            ("segment.bytes", "99999999999", "99999999999", "Not a number of type INT"),
        ];
        for (name, value, shown, why) in refused {
            let expected = format!("Invalid value {shown} for configuration {name}: {why}");
            assert_eq!(find(name).unwrap().check(value), Err(expected));
        }
    }

    #[test]
    fn every_default_is_taken_as_it_is() {
        for key in KEYS {
            assert_eq!(key.check(key.default).as_deref(), Ok(key.default), "{}", key.name);
        }
    }
}
