//! What topics have that have no settings of their own: a dynamic default, or else what the broker was started with, or else
//! Kafka's default (Kafka: `DynamicLogConfig`).

#![forbid(unsafe_code)]

use super::kafka::{self, Mode};
use super::kept::{DELETING, Kept};
use super::topic::{KEYS, Key, Kind};
use super::{Checked, Source, Values};
use loglane::Uuid;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The broker's settings that are defaults of topics, as they were given.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Defaults {
    given: BTreeMap<&'static str, String>,
    /// The dynamic settings. The first level that has a setting holds.
    changed: Vec<Level>,
    /// Topics that keep their records, by their names.
    kept: Arc<BTreeMap<String, Kept>>,
    is_of_member: bool,
    /// There was a dynamic time of retention since the start.
    pub(super) had_retention: bool,
    pub(super) is_paused: bool,
}

/// The dynamic settings of one broker, or of all.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Level {
    source: Source,
    values: BTreeMap<&'static str, String>,
    /// Those that cannot be served, by the names that topics have for them: the broker's name, and the reason.
    unserved: BTreeMap<&'static str, (&'static str, String)>,
}

impl Level {
    fn has(&self, key: &Key) -> bool {
        key.of_broker().iter().any(|(name, _)| self.values.contains_key(name))
    }
}

/// A setting of the broker, and how many of the topic's units one of its own is.
type OfBroker = (&'static str, i64);

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

impl Key {
    /// The setting of topics that a setting of the broker is the default of.
    fn of_default(name: &str) -> Option<(&'static Key, OfBroker)> {
        KEYS.iter().find_map(|key| {
            Some((key, key.of_broker().into_iter().find(|(known, _)| *known == name)?))
        })
    }

    /// The broker's settings behind it. The first that is given holds.
    fn of_broker(&self) -> Vec<OfBroker> {
        match self.name {
            "flush.ms" => {
                vec![("log.flush.interval.ms", 1), ("log.flush.scheduler.interval.ms", 1)]
            }
            "retention.ms" => vec![
                ("log.retention.ms", 1),
                ("log.retention.minutes", MINUTE_MS),
                ("log.retention.hours", HOUR_MS),
            ],
            "segment.jitter.ms" => {
                vec![("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", HOUR_MS)]
            }
            "segment.ms" => vec![("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)],
            _ if self.of_broker.is_empty() => Vec::new(),
            _ => vec![(self.of_broker, 1)],
        }
    }

    /// The value in the topic's units.
    fn of_units(&self, value: &str, unit: i64) -> String {
        match value.parse::<i64>() {
            // −1 is no limit in any unit.
            Ok(number) if unit > 1 => number.saturating_mul(unit).max(-1).to_string(),
            _ => value.to_owned(),
        }
    }

    /// True if it is only stored.
    pub(super) fn is_for_tools(&self) -> bool {
        self.documentation.starts_with("Stored for tools")
    }
}

impl Defaults {
    /// Takes a setting of the broker, checked as the topic's. True if it changes what the broker does. `None` if it is no
    /// default of topics.
    pub(crate) fn set(&mut self, name: &str, value: &str) -> Option<Result<bool, String>> {
        let (key, (name, unit)) = Key::of_default(name)?;
        let kind = match key.kind {
            // Any negative time of retention means that there is no limit.
            Kind::Long(-1) if unit > 1 => Kind::Int(i32::MIN.into(), i32::MAX.into()),
            Kind::Long(-1) if key.name == "retention.ms" => Kind::Long(i64::MIN),
            Kind::Long(min) if unit > 1 => Kind::Int(min, i32::MAX.into()),
            kind => kind,
        };
        let checked = Key { name, kind, ..*key }.served(value);
        // A topic may say so for itself; here it would empty them all.
        if key.name == "retention.ms" && checked.as_deref() == Ok("0") {
            return Some(Err(format!("{name}=0 would delete all records; -1 keeps them for ever")));
        }
        Some(checked.map(|value| {
            self.given.insert(name, value);
            !key.is_for_tools()
        }))
    }

    /// True for the name of a broker's setting that is a default of topics.
    pub(crate) fn has(name: &str) -> bool {
        Key::of_default(name).is_some()
    }

    /// The same with these dynamic settings, in place of those that it had.
    pub(crate) fn changed(&self, changes: [(Source, &Values); 2]) -> Defaults {
        let changed = changes.map(|(source, values)| {
            let (mut given, mut unserved) = (Defaults::default(), BTreeMap::new());
            for (name, value) in values {
                let Some((key, (name, _))) = Key::of_default(name) else { continue };
                let set = match kafka::find(name).is_some_and(|known| known.mode == Mode::ReadOnly)
                {
                    true => Some(Err(format!("Kafka does not read {name} as a dynamic setting"))),
                    false => given.set(name, value),
                };
                if let Some(Err(why)) = set {
                    unserved.insert(key.name, (name, why));
                }
            }
            Level { source, values: given.given, unserved }
        });
        let had_retention = self.had_retention
            || self.changed.iter().any(|level| level.values.contains_key("log.retention.ms"));
        Defaults { changed: changed.into(), had_retention, ..self.clone() }
    }

    /// The same, with which topics delete and compact nothing.
    pub(crate) fn paused(&self) -> Defaults {
        Defaults { is_paused: true, ..self.clone() }
    }

    /// The dynamic setting that would hold for a key and cannot be served, with the reason.
    pub(super) fn unserved(&self, key: &Key) -> Option<(&'static str, &str)> {
        let mut levels = self.changed.iter();
        let nearest =
            levels.find(|level| level.unserved.contains_key(key.name) || level.has(key))?;
        nearest
            .unserved
            .get(key.name)
            .filter(|_| !nearest.has(key))
            .map(|(name, why)| (*name, why.as_str()))
    }

    /// All such settings.
    pub(crate) fn all_unserved(&self) -> impl Iterator<Item = (&'static str, &str)> {
        KEYS.iter().filter_map(|key| self.unserved(key))
    }

    /// True if the file or a dynamic setting has a value for a key.
    pub(super) fn is_given(&self, key: &Key) -> bool {
        self.given_of(key).next().is_some()
    }

    /// Adds topics that keep their records. On a member a dynamic default holds for them all the same, as it did before.
    pub(super) fn add_kept(
        &mut self,
        topics: impl Iterator<Item = (String, Kept)>,
        is_member: bool,
    ) {
        self.is_of_member = is_member;
        for (topic, kept) in topics {
            Arc::make_mut(&mut self.kept).entry(topic).or_default().add(kept);
        }
    }

    pub(super) fn topics_that_keep(&self) -> impl Iterator<Item = &str> {
        self.kept.keys().map(String::as_str)
    }

    /// What holds for a topic in place of a default that would delete its records ([`Kept::in_place_of`]).
    pub(super) fn kept_value(
        &self,
        topic: &str,
        id: Option<Uuid>,
        key: &Key,
    ) -> Option<(String, bool)> {
        let kept = self.kept.get(topic).filter(|_| !(self.is_of_member && self.is_changed(key)))?;
        kept.in_place_of(id, key.name, &self.value(key))
    }

    fn is_changed(&self, key: &Key) -> bool {
        self.changed.iter().any(|level| level.has(key))
    }

    /// What a topic has without a setting of its own.
    pub(super) fn value(&self, key: &Key) -> String {
        let given = self.given_of(key).next();
        given.map_or_else(|| key.default.to_owned(), |(_, unit, value)| key.of_units(value, unit))
    }

    /// Where this value comes from, the nearest first.
    pub(super) fn synonyms(&self, key: &Key) -> Vec<(Source, &'static str, String)> {
        let names = key.of_broker();
        let changed = self.changed.iter().map(|level| (level.source, &level.values));
        let given = changed.chain([(Source::Broker, &self.given)]).flat_map(|(source, values)| {
            let names = names.iter();
            names.filter_map(move |(name, _)| Some((source, *name, values.get(name)?.clone())))
        });
        // Of several names the last has a default.
        let default = names.last().map(|(name, unit)| {
            let default = match key.default.parse::<i64>() {
                Ok(number) if *unit > 1 => (number / unit).to_string(),
                _ => key.default.to_owned(),
            };
            (Source::Default, *name, default)
        });
        // Kafka's tools are told of none if the first name has no value.
        let first = names.first().map(|(name, _)| *name);
        given.chain(default).skip_while(|(_, name, _)| Some(*name) != first).collect()
    }

    /// Name, unit and value of what was given.
    fn given_of(&self, key: &Key) -> impl Iterator<Item = (&'static str, i64, &String)> {
        let names = key.of_broker().into_iter();
        names.filter_map(|(name, unit)| Some((name, unit, self.held(name)?)))
    }

    fn held(&self, name: &str) -> Option<&String> {
        let changed = self.changed.iter().find_map(|level| level.values.get(name));
        changed.or_else(|| self.given.get(name))
    }

    /// What was given, as settings of topics, for the engine.
    pub(crate) fn of_topics(&self) -> impl Iterator<Item = (&'static str, String)> {
        let given = KEYS.iter().filter(|key| self.is_given(key));
        given.map(|key| (key.name, key.for_engine(&self.value(key))))
    }

    /// The settings that the engine has to store for a topic of a cluster: the topic's own, the dynamic defaults, and those defaults that
    /// delete records, since the engine's own do not hold for a topic that Kafka has made.
    pub(crate) fn to_store(&self, own: &Values) -> Checked {
        Checked::of_own(self, own).inherit(self, |key| {
            key.name == "retention.ms"
                || DELETING.contains(&key.name) && self.is_given(key)
                || self.is_changed(key) && !key.is_for_tools()
        })
    }

    /// All of them as settings of the broker: by their first names as they hold, by the others as they were given.
    pub(super) fn of_broker(&self) -> Vec<(&'static str, &'static Key, String, Source)> {
        let mut all = Vec::new();
        for key in KEYS {
            let mut names = key.of_broker().into_iter();
            let Some((first, _)) = names.next() else { continue };
            let source = if self.is_given(key) { Source::Broker } else { Source::Default };
            all.push((first, key, self.value(key), source));
            let others = names.filter_map(|(name, _)| Some((name, self.given.get(name)?)));
            all.extend(others.map(|(name, value)| (name, key, value.clone(), Source::Broker)));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::super::topic::find;
    use super::*;

    #[test]
    fn a_default_of_the_cluster_is_stored_unless_the_topic_has_its_own() {
        let values = |all: &[(&str, &str)]| {
            all.iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect::<Values>()
        };
        let (none, defaults) = (values(&[]), Defaults::default());
        let week = ("retention.ms", "604800000".to_owned());
        assert_eq!(defaults.to_store(&none).inherited, [week].into());
        let of_all = values(&[("log.retention.ms", "-1"), ("log.cleanup.policy", "compact")]);
        let changed = defaults.changed([(Source::Broker, &none), (Source::Broker, &of_all)]);
        let stored = changed.to_store(&values(&[("cleanup.policy", "delete")]));
        assert_eq!(
            [&stored.inherited["retention.ms"], &stored.own["cleanup.policy"]],
            ["-1", "delete"]
        );
    }

    fn defaults(given: &[(&str, &str)]) -> Defaults {
        let mut defaults = Defaults::default();
        for (name, value) in given {
            defaults.set(name, value).unwrap().unwrap();
        }
        defaults
    }

    #[test]
    fn the_finest_unit_that_is_given_holds_as_in_kafka() {
        let retention = find("retention.ms").unwrap();
        for (given, ms) in [
            (&[("log.retention.hours", "2")][..], "7200000"),
            (&[("log.retention.hours", "2"), ("log.retention.minutes", "3")], "180000"),
            (&[("log.retention.minutes", "3"), ("log.retention.ms", "4")], "4"),
            (&[("log.retention.hours", "-1")], "-1"),
            (&[("log.retention.ms", "-7")], "-1"),
            (&[("log.retention.hours", "-7")], "-1"),
            (&[], "604800000"),
        ] {
            assert_eq!(defaults(given).value(retention), ms, "{given:?}");
        }
    }

    #[test]
    fn tools_learn_where_a_value_comes_from() {
        let bytes = find("segment.bytes").unwrap();
        let default = (Source::Default, "log.segment.bytes", "1073741824".to_owned());
        let given = (Source::Broker, "log.segment.bytes", "1048576".to_owned());
        assert_eq!(defaults(&[]).synonyms(bytes), std::slice::from_ref(&default));
        let set = defaults(&[("log.segment.bytes", "1048576")]);
        assert_eq!(set.synonyms(bytes), [given, default]);
        let retention = find("retention.ms").unwrap();
        assert_eq!(defaults(&[("log.retention.hours", "2")]).synonyms(retention), []);
        let set = defaults(&[("log.retention.ms", "5")]);
        let hours = (Source::Default, "log.retention.hours", "168".to_owned());
        let ms = (Source::Broker, "log.retention.ms", "5".to_owned());
        assert_eq!(set.synonyms(retention), [ms, hours]);
    }

    #[test]
    fn what_was_changed_in_the_cluster_wins_over_what_the_broker_was_started_with() {
        let key = find("min.insync.replicas").unwrap();
        let values = |value: &str| Values::from([(key.of_broker.to_owned(), value.to_owned())]);
        let started = defaults(&[(key.of_broker, "1")]);
        let (one, all) = (values("3"), values("2"));
        let both = started.changed([(Source::Changed, &one), (Source::ChangedForAll, &all)]);
        assert_eq!(both.value(key), "3");
        let sources = both.synonyms(key).into_iter().map(|(source, _, value)| (source, value));
        let expected = [
            (Source::Changed, "3"),
            (Source::ChangedForAll, "2"),
            (Source::Broker, "1"),
            (Source::Default, "1"),
        ];
        let expected = expected.map(|(source, value)| (source, value.to_owned()));
        assert_eq!(sources.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_wrong_value_names_the_brokers_setting() {
        let mut defaults = Defaults::default();
        let wrong = defaults.set("log.retention.hours", "a week").unwrap().unwrap_err();
        let expected =
            "Invalid value a week for configuration log.retention.hours: Not a number of type INT";
        assert_eq!(wrong, expected);
        assert!(
            defaults.set("log.retention.hours", "0").unwrap().is_err(),
            "it empties all topics"
        );
        assert_eq!(defaults.set("min.insync.replicas", "2"), Some(Ok(false)), "it is only stored");
        assert_eq!(defaults.set("num.partitions", "2"), None);
    }
}
