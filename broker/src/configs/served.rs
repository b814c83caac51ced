//! Gives the engine the settings of a topic, as a whole (Kafka: `TopicConfigHandler`).
//!
//! If one of them cannot be served, nobody knows which records the topic is to keep. Its cleanup is then paused: it deletes and compacts nothing,
//! the log says why, and a metric names the setting. The other settings hold.

#![forbid(unsafe_code)]

use super::kept::{DELETING, deletes_more};
use super::topic::{KEYS, Key, find, holding};
use super::{Defaults, Stored, Values, held};
use loglane::{Engine, SettingsChange};
use std::collections::BTreeMap;

/// The engine's setting that pauses the cleanup of a topic. Its value is the list of settings that are not served.
pub(crate) const PAUSED_BY: &str = "cleanup_paused_by";
/// Its value for the moment in which settings are stored.
pub(super) const BEING_CHANGED: &str = "settings-being-changed";
/// The list has room for this many names of this length.
const NAMES_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 100;
/// Kafka's tests make segments with this setting that are smaller than `segment.bytes` allows.
const SMALL_SEGMENTS: &str = "internal.segment.bytes";
/// The smallest segment of the engine.
const SEGMENT_BYTES_MIN: i32 = 1024;

/// The settings of a topic, after their check.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Checked {
    pub(super) own: Stored,
    /// The defaults that hold where it has nothing of its own.
    pub(super) inherited: Stored,
    /// Why settings cannot be served, by their names.
    pub(super) unserved: BTreeMap<String, String>,
}

impl Checked {
    /// The settings that a topic has of its own in Kafka's metadata.
    pub(crate) fn of_own(defaults: &Defaults, own: &Values) -> Checked {
        let mut checked = Checked::default();
        for (name, value) in own.iter().filter(|(name, _)| *name != SMALL_SEGMENTS) {
            let key =
                find(name).ok_or_else(|| "this version of Loglane does not know it".to_owned());
            match key.and_then(|key| Ok((key.name, key.served(value)?))) {
                Ok((name, value)) => drop(checked.own.insert(name, value)),
                Err(why) => drop(checked.unserved.insert(name.clone(), why)),
            }
        }
        if let Some(bytes) =
            own.get(SMALL_SEGMENTS).and_then(|bytes| bytes.trim().parse::<i32>().ok())
        {
            checked.own.insert("segment.bytes", bytes.max(SEGMENT_BYTES_MIN).to_string());
        }
        if LAGS.iter().any(|name| checked.own.contains_key(name))
            && let Err(why) = check_lags(defaults, &checked.own)
        {
            checked.own.extend(neutral_lags());
            checked.unserved.insert(LAGS[0].to_owned(), why);
        }
        checked
    }

    /// Adds defaults for what the topic does not have of its own.
    pub(super) fn inherit(
        mut self,
        defaults: &Defaults,
        is_wanted: impl Fn(&Key) -> bool,
    ) -> Checked {
        for key in KEYS {
            if is_wanted(key) {
                self.inherited.insert(key.name, defaults.value(key));
            }
            let unserved = defaults.unserved(key);
            if let Some((name, why)) =
                unserved.filter(|_| !self.own.contains_key(key.name) && !key.is_for_tools())
            {
                self.unserved.insert(name.to_owned(), why.to_owned());
            }
        }
        if LAGS.iter().all(|name| !self.own.contains_key(name))
            && let Err(why) = check_lags(defaults, &Stored::new())
        {
            self.inherited.extend(neutral_lags());
            self.unserved.insert(LAGS[0].to_owned(), why);
        }
        self
    }

    /// The names of the settings that are not served, as one word. `None` if all are.
    pub(crate) fn paused_by(&self) -> Option<String> {
        let word = |name: &String| -> String {
            let plain =
                name.chars().map(|c| if c.is_ascii_graphic() && c != ',' { c } else { '?' });
            plain.take(NAME_CHARS_MAX).collect()
        };
        let names: Vec<String> = self.unserved.keys().take(NAMES_MAX).map(word).collect();
        // To the engine, "none" and an empty word are no reasons.
        let names = Some(names.join(",")).filter(|names| !["", "none"].contains(&names.as_str()));
        (!self.unserved.is_empty()).then(|| names.unwrap_or_else(|| "?".to_owned()))
    }

    /// Writes to the log which settings are not served.
    pub(super) fn tell(&self, topic: &str) {
        for (setting, why) in &self.unserved {
            tracing::warn!(
                topic,
                setting,
                why,
                "a setting cannot be served, so this topic deletes and compacts nothing until it is changed"
            );
        }
    }

    /// Stores these values for a topic, and takes all its other settings of Kafka back.
    pub(crate) fn store(&self, engine: &Engine, topic: &str) -> loglane::Result<()> {
        let mut change = SettingsChange::new();
        for key in KEYS {
            change = match self.value(key.name) {
                Some(value) => change.set(key.name, &key.for_engine(value))?,
                None => change.unset(key.name)?,
            };
        }
        let paused_by = self.paused_by();
        change = match &paused_by {
            Some(names) => change.set(PAUSED_BY, names)?,
            None => change.unset(PAUSED_BY)?,
        };
        let before = engine.stored_topic_settings(topic)?.remove(PAUSED_BY);
        engine.configure_topic(topic, &change)?;
        match paused_by {
            _ if before == paused_by => {}
            Some(_) => self.tell(topic),
            None => {
                tracing::info!(topic, "all settings are served, so retention and compaction go on")
            }
        }
        Ok(())
    }

    fn value(&self, name: &str) -> Option<&String> {
        self.own.get(name).or_else(|| self.inherited.get(name))
    }

    /// True if what holds for a topic now deletes only what these settings would delete as well.
    fn keeps_no_more_than(&self, defaults: &Defaults, now: &Stored) -> bool {
        let names = DELETING.into_iter().chain(["delete.retention.ms", LAGS[0]]);
        let keeps_more = |key: &Key| {
            let new = self.value(key.name).cloned().unwrap_or_else(|| defaults.value(key));
            now.get(key.name).is_some_and(|old| deletes_more(key.name, old, &new))
        };
        self.unserved.is_empty() && !names.filter_map(find).any(keeps_more)
    }
}

/// Gives a replica's topic the settings that it has in the metadata of its cluster. Its retention and compaction begin with the first call.
///
/// # Errors
/// If the engine does not store them. Until it does, the topic deletes nothing that they would keep.
pub(crate) fn bring_in_line(
    engine: &Engine,
    defaults: &Defaults,
    topic: &str,
    wanted: &Checked,
) -> loglane::Result<()> {
    let mut wanted = wanted.clone();
    defaults.keep_records(topic, engine.topic_id(topic)?, &mut wanted.inherited);
    let stored = wanted.store(engine, topic);
    // A full disk may store nothing, and retention is what makes room on it.
    let goes_on = stored.is_ok() || wanted.keeps_no_more_than(defaults, &holding(engine, topic)?);
    let paused_by = if goes_on { "none" } else { "settings-not-stored" };
    set_defaults(engine, &[(topic, SettingsChange::new().set(PAUSED_BY, paused_by)?)])?;
    stored
}

/// A broker has to start on a full disk too, to delete records there. The defaults hold then, the engine stores a raised retention as soon
/// as it can, and the broker's next start deletes nothing before it has given them again.
fn set_defaults(engine: &Engine, defaults: &[(&str, SettingsChange)]) -> loglane::Result<()> {
    match engine.set_topic_defaults(defaults) {
        Err(error @ loglane::Error::NoSpace { .. }) => {
            tracing::warn!(%error, "a raised retention is not stored yet; until it is, another program would delete by the old one");
            Ok(())
        }
        set => set,
    }
}

/// Gives topics of a single broker their defaults, which are not stored. Their retention and compaction begin with the first call.
///
/// # Errors
/// If the engine does not take them.
pub(crate) fn give_defaults<'a>(
    engine: &Engine,
    defaults: &Defaults,
    topics: impl IntoIterator<Item = &'a str>,
) -> loglane::Result<()> {
    let mut all = Vec::new();
    for topic in topics {
        let own = match held(engine, topic) {
            // It was deleted meanwhile.
            Err(loglane::Error::NotFound { .. }) => continue,
            own => own?,
        };
        // Records of internal topics do not age.
        let is_meant = |key: &Key| !(topic.starts_with("__") && DELETING.contains(&key.name));
        // The engine remembers the time of retention of a topic that it has made, so it is told when Kafka's default holds again.
        let is_reset = defaults.had_retention && engine.has_created(topic)?;
        let is_wanted =
            |key: &Key| defaults.is_given(key) || is_reset && key.name == "retention.ms";
        let mut checked = Checked { own, ..Checked::default() }
            .inherit(defaults, |key| is_wanted(key) && is_meant(key));
        defaults.keep_records(topic, engine.topic_id(topic)?, &mut checked.inherited);
        let paused_by = match defaults.is_paused {
            true => Some(BEING_CHANGED.to_owned()),
            false => checked.paused_by().inspect(|_| checked.tell(topic)),
        };
        let mut change =
            SettingsChange::new().set(PAUSED_BY, paused_by.as_deref().unwrap_or("none"))?;
        for (key, value) in
            KEYS.iter().filter_map(|key| Some((key, checked.inherited.get(key.name)?)))
        {
            change = change.set(key.name, &key.for_engine(value))?;
        }
        all.push((topic, change));
    }
    set_defaults(engine, &all)
}

/// Lets the engine store any lags for these topics, which it would check against those of the file and not against dynamic ones. Their
/// cleanup goes on waiting for [`give_defaults`].
///
/// # Errors
/// If the engine is closed.
pub(crate) fn expect_settings<'a>(
    engine: &Engine,
    topics: impl Iterator<Item = &'a str>,
) -> loglane::Result<()> {
    let paused = SettingsChange::new().set(PAUSED_BY, BEING_CHANGED)?;
    let change =
        neutral_lags().try_fold(paused, |change, (name, value)| change.set(name, &value))?;
    set_defaults(engine, &topics.map(|topic| (topic, change.clone())).collect::<Vec<_>>())
}

/// Adds to a change of a single broker's topic that the settings with these names no longer pause its cleanup.
pub(crate) fn resume(
    engine: &Engine,
    topic: &str,
    change: SettingsChange,
    is_changed: impl Fn(&str) -> bool,
) -> loglane::Result<SettingsChange> {
    let Some(names) = engine.stored_topic_settings(topic)?.remove(PAUSED_BY) else {
        return Ok(change);
    };
    let left: Vec<&str> = names.split(',').filter(|name| !is_changed(name)).collect();
    if left.is_empty() { change.unset(PAUSED_BY) } else { change.set(PAUSED_BY, &left.join(",")) }
}

const LAGS: [&str; 2] = ["min.compaction.lag.ms", "max.compaction.lag.ms"];

/// Records cannot stay longer than compaction waits at most.
pub(super) fn check_lags(defaults: &Defaults, own: &Stored) -> Result<(), String> {
    let [min, max] = LAGS.map(|name| {
        let value = own.get(name).cloned();
        value.or_else(|| find(name).map(|key| defaults.value(key)))?.parse::<i64>().ok()
    });
    match min.zip(max) {
        Some((min, max)) if min > max => Err(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        )),
        _ => Ok(()),
    }
}

/// Kafka's defaults of both lags, which fit together.
fn neutral_lags() -> impl Iterator<Item = (&'static str, String)> {
    LAGS.into_iter().filter_map(find).map(|key| (key.name, key.default.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::super::Source;
    use super::*;
    use loglane::{AppendOptions, Config};

    fn values(all: &[(&str, &str)]) -> Values {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// The engine of a member whose file has these defaults, with a topic of three segments that another program has made.
    fn member(dir: &std::path::Path, file: &[(&str, &str)]) -> (Engine, Defaults) {
        let engine = Engine::open(Config::new(dir)).unwrap();
        let small = SettingsChange::new().segment_bytes(1024);
        let log = engine.create_topic_with("t", 1, &small).unwrap().remove(0);
        for _ in 0..3 {
            log.append_records([&[7; 700][..]], AppendOptions::durable()).unwrap();
        }
        engine.close().unwrap();
        std::fs::remove_file(dir.join("loglane-settings")).unwrap();
        let mut defaults = Defaults::default();
        for (name, value) in file {
            defaults.set(name, value).unwrap().unwrap();
        }
        let options = crate::server::engine_options(Config::new(dir), &defaults).unwrap();
        (Engine::open_with(options).unwrap(), defaults)
    }

    fn apply(engine: &Engine, file: &Defaults, of_all: &[(&str, &str)], own: &[(&str, &str)]) {
        let (none, of_all) = (Values::new(), values(of_all));
        let defaults = file.changed([(Source::Changed, &none), (Source::ChangedForAll, &of_all)]);
        bring_in_line(engine, &defaults, "t", &defaults.to_store(&values(own))).unwrap();
    }

    fn loses_records(engine: &Engine) -> bool {
        assert!(engine.apply_retention().failed.is_empty());
        engine.partition("t", 0).unwrap().log_start_offset().0 > 0
    }

    const LIMIT: &[(&str, &str)] = &[("log.retention.bytes", "1")];

    #[test]
    fn nothing_is_deleted_by_stored_settings_before_the_metadata_is_applied() {
        let dir = tempfile::tempdir().unwrap();
        let (engine, defaults) = member(dir.path(), &[]);
        engine.configure_topic("t", &SettingsChange::new().retention_bytes(Some(1))).unwrap();
        assert!(!loses_records(&engine));
        apply(&engine, &defaults, &[], &[("retention.bytes", "1")]);
        assert!(loses_records(&engine));
    }

    #[test]
    fn the_topic_goes_before_the_cluster_and_the_cluster_before_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let (engine, defaults) = member(dir.path(), LIMIT);
        apply(&engine, &defaults, LIMIT, &[("retention.bytes", "-1")]);
        assert!(!loses_records(&engine));
        apply(&engine, &defaults, &[("log.retention.bytes", "-1")], &[]);
        assert!(!loses_records(&engine));
        apply(&engine, &defaults, &[], &[]);
        assert!(loses_records(&engine), "the file holds for a topic of Kafka");
    }

    #[test]
    fn a_topic_without_a_policy_keeps_its_records() {
        let dir = tempfile::tempdir().unwrap();
        let (engine, defaults) = member(dir.path(), LIMIT);
        apply(&engine, &defaults, &[], &[("cleanup.policy", "")]);
        assert!(!loses_records(&engine) && engine.paused_topics().is_empty());
        apply(&engine, &defaults, &[("log.cleanup.policy", " ")], &[]);
        assert!(!loses_records(&engine) && engine.paused_topics().is_empty());
    }

    #[test]
    fn a_setting_that_cannot_be_served_pauses_the_cleanup_until_it_is_mended() {
        let dir = tempfile::tempdir().unwrap();
        let (engine, defaults) = member(dir.path(), LIMIT);
        let lags = [
            ("log.cleaner.min.compaction.lag.ms", "9"),
            ("log.cleaner.max.compaction.lag.ms", "8"),
        ];
        for (of_all, own, name) in [
            (&[("log.retention.ms", "365d")][..], &[][..], "log.retention.ms"),
            (&[("log.retention.hours", "-1")], &[], "log.retention.hours"),
            (&lags, &[], "min.compaction.lag.ms"),
            (&lags[..1], &[("max.compaction.lag.ms", "8")], "min.compaction.lag.ms"),
            (&[], &[("of tomorrow", "1")], "of?tomorrow"),
            (&[], &[("remote.storage.enable", "true")], "remote.storage.enable"),
        ] {
            apply(&engine, &defaults, of_all, own);
            assert!(!loses_records(&engine), "{name}");
            assert_eq!(engine.paused_topics()["t"], name);
        }
        apply(&engine, &defaults, &[("log.retention.ms", "365d")], &[("retention.ms", "-1")]);
        assert!(loses_records(&engine) && engine.paused_topics().is_empty());
    }

    #[test]
    fn settings_are_checked_as_a_whole_and_every_value_of_kafka_is_taken() {
        let dir = tempfile::tempdir().unwrap();
        let (engine, defaults) = member(dir.path(), &[]);
        for [min, max] in [["1", "2"], ["30", "40"], ["3", "4"]] {
            apply(&engine, &defaults, &[], &[(LAGS[0], min), (LAGS[1], max)]);
            let stored = held(&engine, "t").unwrap();
            assert_eq!([&stored[LAGS[0]], &stored[LAGS[1]]], [min, max]);
        }
        let odd = [
            ("internal.segment.bytes", "100"),
            ("max.message.bytes", "0"),
            ("min.cleanable.dirty.ratio", "1e-1d"),
            ("retention.bytes", "-7"),
            ("segment.index.bytes", " +4 "),
        ];
        apply(&engine, &defaults, &[], &odd);
        assert!(engine.paused_topics().is_empty());
        assert_eq!(engine.partition("t", 0).unwrap().config().segment_bytes, 1024);
    }
}
