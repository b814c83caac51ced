//! Checks a change of the settings of brokers, as Kafka's `ConfigAdminManager` and `DynamicBrokerConfig` do.
//!
//! Controllers store whatever a broker hands them, and then read it themselves. So a wrong value has to be refused at the broker.

#![forbid(unsafe_code)]

use super::check::parts_of;
use super::kafka::{self, Definition, Mode};
use super::{Change, Options, Source, Values};
use crate::error::Refused;
use crate::security::of_one_listener;
use loglane_protocol::ResponseError as Code;
use std::path::Path;

/// Settings that the whole cluster may have for a listener.
const OF_ALL_LISTENERS: [&str; 3] =
    ["max.connection.creation.rate", "max.connections", "num.network.threads"];

/// Numbers of threads. Kafka's brokers refuse a change to more than the double or less than the half, and with it all other changes.
const THREADS: [&str; 10] = [
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
];

/// The one reporter of metrics that every broker of Kafka can load.
const JMX: &str = "org.apache.kafka.common.metrics.JmxReporter";

/// The settings of a broker: what was changed for it, what was changed for all, and its file.
#[derive(Clone, Copy)]
pub(crate) struct Dynamic<'a> {
    pub(crate) options: &'a Options,
    /// The first that has a setting holds.
    pub(crate) changed: [(Source, &'a Values); 2],
}

impl Dynamic<'_> {
    /// What one of the two levels has after a change. With `is_whole` nothing else stays set there.
    pub(crate) fn change(
        self,
        level: Source,
        changes: &[(&str, Change<'_>)],
        is_whole: bool,
    ) -> Result<Values, Refused> {
        let before = self.changed.iter().find(|(source, _)| *source == level && !is_whole);
        let mut values = before.map(|(_, values)| Values::clone(values)).unwrap_or_default();
        for (name, change) in changes {
            let Some(value) = changed_value(name, values.get(*name), *change)? else {
                values.remove(*name);
                continue;
            };
            check_one(name, &value, level).map_err(invalid)?;
            values.insert((*name).to_owned(), value);
        }
        let changed =
            self.changed.map(|(source, old)| (source, if source == level { &values } else { old }));
        // What is wrong already must not keep anybody from mending it piece by piece.
        let after = Dynamic { changed, ..self };
        let wrong = after.conflicts().into_iter().find(|why| !self.conflicts().contains(why));
        wrong.or_else(|| after.leap_of_threads(self)).map_or(Ok(()), |why| Err(invalid(why)))?;
        Ok(values)
    }

    /// The value that holds. Kafka passes over one that it cannot read.
    fn value(self, name: &str) -> Option<String> {
        let definition = kafka::find(name)?;
        let all = self.changed.iter().map(|(_, values)| *values).chain([&self.options.stated]);
        let mut valid = all.filter_map(|values| definition.check(values.get(name)?).ok());
        valid.next().or_else(|| definition.default.map(str::to_owned))
    }

    fn number(self, name: &str) -> Option<i64> {
        self.value(name)?.parse().ok()
    }

    /// Which settings do not fit together.
    fn conflicts(self) -> Vec<String> {
        let mut found = Vec::new();
        for (name, min) in [("log.roll.ms", 1), ("log.roll.jitter.ms", 0)] {
            if self.number(name).is_some_and(|value| value < min) {
                found.push(format!("{name} has to be at least {min}"));
            }
        }
        let units = [("ms", 1), ("minutes", 60_000), ("hours", 3_600_000)].into_iter();
        let mut retention_ms = units
            .filter_map(|(unit, ms)| Some(self.number(&format!("log.retention.{unit}"))? * ms));
        let retention_ms = retention_ms.next();
        if retention_ms == Some(0) {
            found
                .push("log.retention.ms=0 would delete all records; -1 keeps them for ever".into());
        }
        for (unit, limit) in [("ms", retention_ms), ("bytes", self.number("log.retention.bytes"))] {
            let local = self.number(&format!("log.local.retention.{unit}"));
            if local
                .zip(limit)
                .is_some_and(|(local, limit)| limit >= 0 && (local == -1 || local > limit))
            {
                found.push(format!(
                    "log.local.retention.{unit} must not be more than log.retention.{unit}"
                ));
            }
        }
        let lags = ["log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"];
        if self.number(lags[0]) > self.number(lags[1]) {
            found.push(format!("{} must not be more than {}", lags[0], lags[1]));
        }
        let buffer =
            self.number("log.cleaner.dedupe.buffer.size").zip(self.number("log.cleaner.threads"));
        if buffer.is_some_and(|(bytes, threads)| bytes.checked_div(threads) <= Some(1 << 20)) {
            found.push("log.cleaner.threads has to be at least 1, with more than 1 MiB of log.cleaner.dedupe.buffer.size for each".into());
        }
        let overrides = self.value("max.connections.per.ip.overrides").unwrap_or_default();
        let has_overrides =
            !overrides.is_empty() || !self.options.connections_of_hosts_max.is_empty();
        if self.number("max.connections.per.ip") == Some(0) && !has_overrides {
            found.push("max.connections.per.ip=0 keeps everybody out without max.connections.per.ip.overrides".into());
        }
        for protocol in ["consumer", "share", "streams"] {
            let [min, name, max] = ["min.", "", "max."]
                .map(|end| format!("group.{protocol}.{end}assignment.interval.ms"));
            if !(self.number(&min)..=self.number(&max)).contains(&self.number(&name)) {
                found.push(format!("{name} has to be within {min} and {max}"));
            }
        }
        found.extend(self.unknown_cordon());
        found
    }

    fn unknown_cordon(self) -> Option<String> {
        let named = self.value("cordoned.log.dirs").filter(|named| named != "*")?;
        let more = self.options.membership.iter().flat_map(|member| &member.more_dirs);
        let dirs: Vec<_> = more.chain([&self.options.dir]).collect();
        let unknown = parts_of(&named).find(|one| dirs.iter().all(|dir| *dir != Path::new(one)))?;
        Some(format!("cordoned.log.dirs: log.dirs has no {unknown}"))
    }

    fn leap_of_threads(self, before: Dynamic<'_>) -> Option<String> {
        THREADS.into_iter().find_map(|name| {
            let (old, new) = (before.number(name)?, self.number(name)?);
            let (min, max) = (old / 2, old.max(1) * 2);
            let is_leap = !(min..=max).contains(&new);
            is_leap
                .then(|| format!("{name} is {old} now, and one change can make it {min} to {max}"))
        })
    }
}

/// The value after a change; `None` if it is deleted.
fn changed_value(
    name: &str,
    old: Option<&String>,
    change: Change<'_>,
) -> Result<Option<String>, Refused> {
    let (parts, appends) = match change {
        Change::Set(value) => return Ok(Some(value.to_owned())),
        Change::Delete => return Ok(None),
        Change::Append(parts) => (parts, true),
        Change::Subtract(parts) => (parts, false),
    };
    let list = kafka::find(name).filter(|definition| definition.is_list());
    let list = list.ok_or_else(|| (Code::InvalidConfig, Some(format!("{name} is no list"))))?;
    let old = old.map(String::as_str).or(list.default).unwrap_or_default();
    let kept = parts_of(old).filter(|old| parts_of(parts).all(|part| part != *old));
    let added = parts.split(',').filter(|_| appends && !parts.is_empty());
    Ok(Some(kept.chain(added).collect::<Vec<_>>().join(",")))
}

/// A name that Kafka does not have may be that of a plug-in, so it passes.
fn check_one(name: &str, value: &str, level: Source) -> Result<(), String> {
    let of_listener = of_one_listener(name).map(|(_, own)| own);
    let definition = kafka::find(of_listener.unwrap_or(name));
    let mode = definition.filter(|_| of_listener.is_none()).map(|definition| definition.mode);
    if mode == Some(Mode::ReadOnly) {
        return Err(format!("Cannot update these configs dynamically: [{name}]"));
    }
    if super::is_of_store(name) {
        return Err(format!(
            "{name} can be changed for one listener only: listener.name.LISTENER.{name}"
        ));
    }
    definition.map(|definition| Definition::check(definition, value)).transpose()?;
    let is_per_broker = mode == Some(Mode::PerBroker)
        || of_listener.is_some_and(|own| !OF_ALL_LISTENERS.contains(&own));
    if is_per_broker && level == Source::ChangedForAll {
        return Err(format!("{name} can be changed for one broker only: name its id"));
    }
    match parts_of(value).find(|class| name == "metric.reporters" && *class != JMX) {
        Some(class) => Err(format!(
            "{name}: this broker cannot load {class}; send the change to a broker of Apache Kafka"
        )),
        None => Ok(()),
    }
}

fn invalid(why: String) -> Refused {
    (Code::InvalidRequest, Some(why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Source::{Changed, ChangedForAll};

    fn changed(
        level: Source,
        before: &[(&str, &str)],
        name: &str,
        change: Change<'_>,
    ) -> Result<Values, Refused> {
        let before = before.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let (options, none, before) = (Options::new("data"), Values::new(), before.collect());
        let dynamic =
            Dynamic { options: &options, changed: [(Changed, &none), (ChangedForAll, &before)] };
        dynamic.change(level, &[(name, change)], false)
    }

    #[test]
    fn what_a_broker_of_kafka_refuses_does_not_reach_the_controller() {
        for (name, value) in [
            ("cordoned.log.dirs", "*"),
            ("group.share.assignment.interval.ms", "15001"),
            ("listener.name.out.max.connections", "many"),
            ("listener.name.out.ssl.keystore.location", "a.pem"),
            ("log.cleaner.min.compaction.lag.ms", "-1"),
            ("log.cleaner.threads", "0"),
            ("log.local.retention.ms", "-1"),
            ("log.retention.hours", "1"),
            ("log.retention.ms", "0"),
            ("log.retention.ms", "365d"),
            ("log.roll.ms", "0"),
            ("max.connections.per.ip", "0"),
            ("metric.reporters", "org.example.Reporter"),
            ("min.insync.replicas", "two"),
            ("num.io.threads", "17"),
            ("ssl.keystore.location", "a.pem"),
        ] {
            let (code, why) = changed(ChangedForAll, &[], name, Change::Set(value)).unwrap_err();
            assert_eq!(code, Code::InvalidRequest, "{name}");
            assert!(why.unwrap().contains(name.trim_start_matches("listener.name.out.")), "{name}");
        }
        assert!(changed(Changed, &[], "cordoned.log.dirs", Change::Set("/other")).is_err());
        let appended = changed(Changed, &[], "log.retention.ms", Change::Append("1"));
        assert_eq!(appended.unwrap_err().0, Code::InvalidConfig);
    }

    #[test]
    fn what_kafka_takes_passes_and_what_is_wrong_already_can_be_mended() {
        let wrong =
            [("log.retention.ms", "365d"), ("log.roll.ms", "0"), ("log.retention.hours", "1")];
        for (level, name, change) in [
            (Changed, "cordoned.log.dirs", Change::Set("data")),
            (Changed, "leader.replication.throttled.rate", Change::Set("1000")),
            (Changed, "listener.name.out.ssl.keystore.location", Change::Set("a.pem")),
            (ChangedForAll, "log.cleanup.policy", Change::Set("")),
            (ChangedForAll, "log.retention.hours", Change::Delete),
            (ChangedForAll, "log.retention.ms", Change::Set("-1")),
            (ChangedForAll, "num.io.threads", Change::Set("16")),
            (ChangedForAll, "of.a.plugin", Change::Set("x")),
        ] {
            assert!(changed(level, &wrong, name, change).is_ok(), "{name}");
        }
        let policy = |change| changed(Changed, &[], "log.cleanup.policy", change).unwrap();
        assert_eq!(policy(Change::Append("compact"))["log.cleanup.policy"], "delete,compact");
        assert_eq!(policy(Change::Subtract("delete"))["log.cleanup.policy"], "");
    }
}
