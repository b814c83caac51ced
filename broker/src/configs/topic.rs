//! Every setting that a topic has in Kafka 4.4.0 (Kafka: `LogConfig`).

#![forbid(unsafe_code)]

use super::{Defaults, PAUSED_BY, Setting, Source, Stored, Values};
use loglane::{Engine, Uuid};
use std::collections::BTreeMap;

/// What a setting's values are.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Truth,
    Text,
    /// Of 32 bits, from the least to the largest.
    Int(i64, i64),
    /// Of 64 bits.
    Long(i64),
    /// From 0 to 1.
    Share,
    OneOf(&'static [&'static str]),
    /// Some of these, with commas between them.
    ListOf(&'static [&'static str]),
    /// `partition:broker`, with commas between them.
    Replicas,
    /// 1 to 9, or −1.
    GzipLevel,
    /// `host:count`, with commas between them.
    HostCounts,
}

impl Kind {
    /// Kafka's number of the type.
    pub(super) fn id(self) -> i8 {
        match self {
            Kind::Truth => 1,
            Kind::Text | Kind::OneOf(_) | Kind::HostCounts => 2,
            Kind::Int(..) | Kind::GzipLevel => 3,
            Kind::Long(_) => 5,
            Kind::Share => 6,
            Kind::ListOf(_) | Kind::Replicas => 7,
        }
    }
}

/// One setting.
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) default: &'static str,
    /// The broker's setting for topics that have none of their own; empty where there is none, or more than one
    /// (`defaults.rs`).
    pub(super) of_broker: &'static str,
    pub(super) documentation: &'static str,
}

pub(super) const fn key(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    of_broker: &'static str,
    documentation: &'static str,
) -> Key {
    Key { name, kind, default, of_broker, documentation }
}

const INT: i64 = i32::MAX as i64;
const NEVER: &str = "9223372036854775807";
const CODECS: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];

/// All of them, by name.
#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    key("cleanup.policy", Kind::ListOf(&["compact", "delete"]), "delete", "log.cleanup.policy",
        "What the broker does with old records: delete removes them, compact keeps the newest record of each key. With an empty list all records stay."),
    key("compression.gzip.level", Kind::GzipLevel, "-1", "compression.gzip.level",
        "Stored for tools. The broker compresses with its own level."),
    key("compression.lz4.level", Kind::Int(1, 17), "9", "compression.lz4.level",
        "Stored for tools. The broker compresses with its own level."),
    key("compression.type", Kind::OneOf(CODECS), "producer", "compression.type",
        "How the broker compresses records on disk. With producer they stay as they were sent."),
    key("compression.zstd.level", Kind::Int(-131_072, 22), "3", "compression.zstd.level",
        "Stored for tools. The broker compresses with its own level."),
    key("delete.retention.ms", Kind::Long(0), "86400000", "log.cleaner.delete.retention.ms",
        "A compacted topic keeps the records that delete a key for this long."),
    key("errors.deadletterqueue.group.enable", Kind::Truth, "false", "",
        "If true, share groups may write their dead letters to the topic."),
    key("file.delete.delay.ms", Kind::Long(0), "60000", "log.segment.delete.delay.ms",
        "Stored for tools. The broker has one delay for all files."),
    key("flush.messages", Kind::Long(1), NEVER, "log.flush.interval.messages",
        "Stored for tools. Every acknowledged record is on disk."),
    key("flush.ms", Kind::Long(0), NEVER, "", "Stored for tools. Every acknowledged record is on disk."),
    key("follower.replication.throttled.replicas", Kind::Replicas, "", "",
        "Stored for tools. In a cluster of Apache Kafka it names replicas that are copied within a limit."),
    key("index.interval.bytes", Kind::Int(0, INT), "4096", "log.index.interval.bytes",
        "An offset index has an entry for each stretch of records of this size."),
    key("leader.replication.throttled.replicas", Kind::Replicas, "", "",
        "Stored for tools. In a cluster of Apache Kafka it names replicas that are copied within a limit."),
    key("local.retention.bytes", Kind::Long(-2), "-2", "log.local.retention.bytes",
        "Stored for tools. There is no remote storage."),
    key("local.retention.ms", Kind::Long(-2), "-2", "log.local.retention.ms",
        "Stored for tools. There is no remote storage."),
    key("max.compaction.lag.ms", Kind::Long(1), NEVER, "log.cleaner.max.compaction.lag.ms",
        "The latest time after which a record is compacted."),
    key("max.decompressed.message.bytes", Kind::Int(1, INT - 8), "2147483639", "max.decompressed.message.bytes",
        "The broker has no such limit, and refuses any other value."),
    key("max.message.bytes", Kind::Int(0, INT), "1048588", "message.max.bytes",
        "The largest batch of records that the broker accepts."),
    key("message.timestamp.after.max.ms", Kind::Long(0), "3600000", "log.message.timestamp.after.max.ms",
        "A record may be dated this much later than the broker's clock."),
    key("message.timestamp.before.max.ms", Kind::Long(0), NEVER, "log.message.timestamp.before.max.ms",
        "A record may be dated this much earlier than the broker's clock."),
    key("message.timestamp.type", Kind::OneOf(&["CreateTime", "LogAppendTime"]), "CreateTime",
        "log.message.timestamp.type", "Which time a record has: that of its producer (CreateTime) or that of the broker (LogAppendTime)."),
    key("min.cleanable.dirty.ratio", Kind::Share, "0.5", "log.cleaner.min.cleanable.ratio",
        "A log is compacted when this part of it is new since the last time."),
    key("min.compaction.lag.ms", Kind::Long(0), "0", "log.cleaner.min.compaction.lag.ms",
        "The earliest time after which a record is compacted."),
    key("min.insync.replicas", Kind::Int(1, INT), "1", "min.insync.replicas",
        "Stored for tools. In a cluster of Apache Kafka acks=all needs so many replicas in sync."),
    key("preallocate", Kind::Truth, "false", "log.preallocate",
        "Stored for tools. The broker decides itself when it reserves space."),
    key("remote.copy.lag.bytes", Kind::Long(-1), "-1", "log.remote.copy.lag.bytes", "Stored for tools. There is no remote storage."),
    key("remote.copy.lag.ms", Kind::Long(-1), "0", "log.remote.copy.lag.ms", "Stored for tools. There is no remote storage."),
    key("remote.log.copy.disable", Kind::Truth, "false", "", "Stored for tools. There is no remote storage."),
    key("remote.log.delete.on.disable", Kind::Truth, "false", "",
        "Stored for tools. There is no remote storage."),
    key("remote.storage.enable", Kind::Truth, "false", "", "There is no remote storage: it is false."),
    key("retention.bytes", Kind::Long(i64::MIN), "-1", "log.retention.bytes",
        "The broker deletes the oldest segments of a partition as long as this many bytes stay. With -1 it may have any size."),
    key("retention.ms", Kind::Long(-1), "604800000", "", "The broker deletes records after this time. With -1 it keeps them for ever."),
    key("segment.bytes", Kind::Int(1 << 20, INT), "1073741824", "log.segment.bytes",
        "The largest segment file of a partition."),
    key("segment.index.bytes", Kind::Int(4, INT), "10485760", "log.index.size.max.bytes",
        "The largest index file of a segment."),
    key("segment.jitter.ms", Kind::Long(0), "0", "",
        "A segment may roll this much before segment.ms, so that they do not all roll together."),
    key("segment.ms", Kind::Long(1), "604800000", "", "A new segment begins after this time, even if the last one is not full."),
    key("unclean.leader.election.enable", Kind::Truth, "false", "unclean.leader.election.enable",
        "Stored for tools. In a cluster of Apache Kafka the controllers go by it."),
];

pub(super) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// All settings of a topic as they hold.
pub(crate) fn of_topic(
    engine: &Engine,
    defaults: &Defaults,
    topic: &str,
) -> loglane::Result<Vec<Setting>> {
    let stored = held(engine, topic)?;
    let now: BTreeMap<&str, String> = engine.topic_settings(topic)?.into_iter().collect();
    let setting = |key: &Key| key.setting(defaults, stored.get(key.name), key.of_engine(&now));
    let is_paused = now.get(PAUSED_BY).is_some_and(|by| by != "none");
    Ok(with_kept(
        KEYS.iter().map(setting).collect(),
        defaults,
        topic,
        engine.topic_id(topic)?,
        is_paused,
    ))
}

/// What all settings of a topic will be that is made with these.
pub(crate) fn of_new_topic(defaults: &Defaults, stored: &Stored) -> Vec<Setting> {
    KEYS.iter().map(|key| key.setting(defaults, stored.get(key.name), None)).collect()
}

/// All settings of a topic of a cluster, with those that it has of its own.
pub(crate) fn of_clusters_topic(
    defaults: &Defaults,
    topic: &str,
    id: Option<Uuid>,
    own: &Values,
) -> Vec<Setting> {
    let all = KEYS.iter().map(|key| key.setting(defaults, own.get(key.name), None)).collect();
    with_kept(all, defaults, topic, id, !defaults.to_store(own).unserved.is_empty())
}

/// How many replicas of a topic have to be in sync (`min.insync.replicas`), with the settings that it has of its own.
pub(crate) fn min_in_sync(defaults: &Defaults, own: &Values) -> usize {
    const NAME: &str = "min.insync.replicas";
    let default = || find(NAME).map(|key| defaults.value(key));
    let value = own.get(NAME).and_then(|value| find(NAME)?.check(value).ok()).or_else(default);
    value.and_then(|value| value.parse().ok()).unwrap_or(1)
}

/// The settings that the engine has for a topic, stored or not, by Kafka's names.
pub(super) fn holding(engine: &Engine, topic: &str) -> loglane::Result<Stored> {
    let now = engine.topic_settings(topic)?.into_iter();
    Ok(by_kafkas_names(&now.map(|(name, value)| (name.to_owned(), value)).collect()))
}

/// Puts in what holds for a topic in place of defaults that would delete its records.
fn with_kept(
    mut all: Vec<Setting>,
    defaults: &Defaults,
    topic: &str,
    id: Option<Uuid>,
    is_paused: bool,
) -> Vec<Setting> {
    for setting in all.iter_mut().filter(|setting| setting.source != Source::Topic) {
        let kept = find(setting.name).and_then(|key| defaults.kept_value(topic, id, key));
        let none = (is_paused && setting.name.starts_with("retention.")).then(|| "-1".to_owned());
        if let Some(value) = none.or(kept.map(|(value, _)| value)) {
            (setting.value, setting.source, setting.synonyms) =
                (Some(value), Source::Default, Vec::new());
        }
    }
    all
}

/// The settings that are stored for a topic, by Kafka's names.
pub(crate) fn held(engine: &Engine, topic: &str) -> loglane::Result<Stored> {
    Ok(by_kafkas_names(&engine.stored_topic_settings(topic)?))
}

/// Stored settings, some of which have names of the engine.
pub(crate) fn by_kafkas_names(stored: &BTreeMap<String, String>) -> Stored {
    let stored = stored.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
    KEYS.iter().filter_map(|key| Some((key.name, key.of_engine(&stored)?))).collect()
}

impl Key {
    fn setting(
        &self,
        defaults: &Defaults,
        stored: Option<&String>,
        now: Option<String>,
    ) -> Setting {
        let stored_here = stored.map(|value| (Source::Topic, self.name, value.clone()));
        let synonyms: Vec<_> = stored_here.into_iter().chain(defaults.synonyms(self)).collect();
        // The engine tells a list in an order of its own.
        let typed = stored.filter(|_| matches!(self.kind, Kind::ListOf(_))).cloned();
        let value = typed.or(now).or_else(|| stored.cloned());
        Setting {
            name: self.name,
            value: Some(value.unwrap_or_else(|| defaults.value(self))),
            type_id: self.kind.id(),
            source: synonyms.first().map_or(Source::Default, |(source, ..)| *source),
            is_read_only: false,
            documentation: self.documentation,
            synonyms,
        }
    }

    /// Its value among those of the engine, which has other names for most, and `none` where Kafka has a number.
    fn of_engine(&self, values: &BTreeMap<&str, String>) -> Option<String> {
        let value = match self.name {
            "max.message.bytes" => values.get("batch_bytes_max"),
            "segment.index.bytes" => values.get("index_bytes_max"),
            name => values.get(name).or_else(|| values.get(name.replace('.', "_").as_str())),
        }?;
        Some(match (value.as_str(), self.kind) {
            ("none", Kind::ListOf(_)) => String::new(),
            ("none", _) if self.name.starts_with("message.") => NEVER.to_owned(),
            ("none", _) => "-1".to_owned(),
            // As Java writes such numbers.
            (whole, Kind::Share) if !whole.contains('.') => format!("{whole}.0"),
            (value, _) => value.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use loglane::{Config, SettingsChange};

    #[test]
    fn every_setting_of_a_new_topic_has_kafkas_default() {
        let dir = tempfile::tempdir().unwrap();
        let defaults = Defaults::default();
        let options = crate::server::engine_options(Config::new(dir.path()), &defaults).unwrap();
        let engine = Engine::open_with(options).unwrap();
        engine.create_topic_with("t", 1, &SettingsChange::new()).unwrap();
        let settings = of_topic(&engine, &defaults, "t").unwrap();
        assert_eq!(settings, of_new_topic(&defaults, &Stored::new()));
        // The table says what the engine does, not only what Kafka would do.
        let now: BTreeMap<&str, String> = engine.topic_settings("t").unwrap().into_iter().collect();
        for key in KEYS {
            assert_eq!(key.of_engine(&now).as_deref(), Some(key.default), "{}", key.name);
        }
        assert!(KEYS.is_sorted_by(|a, b| a.name < b.name));
    }

    #[test]
    fn a_list_stays_in_the_order_in_which_it_was_set() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        for (topic, policy) in [("a", "compact,delete"), ("b", "delete,compact")] {
            let change = SettingsChange::new().set("cleanup.policy", policy).unwrap();
            engine.create_topic_with(topic, 1, &change).unwrap();
            let settings = of_topic(&engine, &Defaults::default(), topic).unwrap();
            assert_eq!(settings[0].value.as_deref(), Some(policy));
        }
    }

    #[test]
    fn what_the_broker_was_started_with_holds_for_topics_that_say_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let mut defaults = Defaults::default();
        for (name, value) in [
            ("log.retention.hours", "2"),
            ("log.cleanup.policy", "compact"),
            ("message.max.bytes", "5000"),
            ("log.segment.bytes", "1048576"),
            ("log.message.timestamp.before.max.ms", NEVER),
        ] {
            assert_eq!(defaults.set(name, value), Some(Ok(true)), "{name}");
        }
        let options = crate::server::engine_options(Config::new(dir.path()), &defaults).unwrap();
        let engine = Engine::open_with(options).unwrap();
        engine.create_topic_with("t", 1, &SettingsChange::new()).unwrap();
        let settings = of_topic(&engine, &defaults, "t").unwrap();
        assert_eq!(settings, of_new_topic(&defaults, &Stored::new()));
        let value = |name| settings.iter().find(|s| s.name == name).unwrap().value.clone().unwrap();
        assert_eq!(value("retention.ms"), "7200000");
        assert_eq!(value("cleanup.policy"), "compact");
        assert_eq!(
            (value("max.message.bytes"), value("segment.bytes")),
            ("5000".into(), "1048576".into())
        );
    }
}
