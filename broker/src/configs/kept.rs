//! Topics that keep their records although a default says otherwise, and the file `loglane-defaults.json`, which remembers them.
//!
//! A default must not begin to delete records just because another program serves the directory. There are two such cases:
//!
//! - An earlier version of Loglane has served the topic, and did not apply the default to it.
//! - Kafka has made the topic, and a single broker does not have Kafka's metadata. The topic may have had a limit of its own.
//!
//! Such a topic stays as it was until it gets the setting for itself, or until the broker is started with [`Options::applies_defaults`].

#![forbid(unsafe_code)]

use super::check::parts_of;
use super::served::{BEING_CHANGED, PAUSED_BY};
use super::topic::{find, holding};
use super::{Defaults, Options, Source, Stored, Values, held};
use crate::error::Error;
use crate::file::replace;
use crate::store::read_json;
use loglane::{Engine, Uuid, topic_id_text};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;

const FILE: &str = "loglane-defaults.json";
const VERSION: u32 = 1;
/// An earlier version of Loglane has left one of these, if it has made a topic or has taken one over.
const OF_EARLIER_VERSIONS: [&str; 2] = ["loglane-settings", "loglane-kafka.json"];

/// The settings that say which records go.
pub(super) const DELETING: [&str; 3] = [POLICY, "retention.bytes", "retention.ms"];
const POLICY: &str = "cleanup.policy";

/// What the file has.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Remembered {
    /// 0 while there is no file.
    version: u32,
    /// The dynamic settings of a single broker: its own, and those of all brokers.
    pub(crate) of_broker: Values,
    pub(crate) of_all_brokers: Values,
    /// Topics that Loglane did not make, and topics that keep something.
    topics: BTreeMap<String, Kept>,
}

/// What a topic keeps.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Kept {
    id: Option<String>,
    /// The values that hold in place of stricter defaults. `None` is no limit, or no compaction in the background.
    kept: BTreeMap<String, Option<String>>,
}

/// What is known of a directory when a broker starts.
pub(crate) struct Start {
    /// An earlier version of Loglane has used the directory, and this one has not served it yet.
    is_upgrade: bool,
    remembered: Remembered,
    /// The topics whose settings this start has taken from Kafka's metadata.
    pub(crate) taken_over: BTreeSet<String>,
}

impl Remembered {
    pub(crate) fn read(dir: &Path) -> io::Result<Remembered> {
        let remembered: Remembered = read_json(&dir.join(FILE))?;
        if remembered.version > VERSION {
            let why =
                format!("{}: a later version of Loglane has written it", dir.join(FILE).display());
            return Err(io::Error::new(ErrorKind::InvalidData, why));
        }
        Ok(remembered)
    }

    /// False if no broker of this version has served the directory.
    pub(crate) fn exists(&self) -> bool {
        self.version > 0
    }

    /// The caller has the engine of the directory, so nobody else writes the file.
    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        let new = Remembered { version: VERSION, ..self.clone() };
        // A start on a full disk needs no room as long as nothing has changed.
        if Remembered::read(dir)? == new {
            return Ok(());
        }
        let text = serde_json::to_string_pretty(&new)? + "\n";
        // It has no secrets, and whoever may read the records may back it up.
        // Dynamic settings of listeners may be passwords and keys.
        let has_secrets = self.of_broker.keys().any(|name| name.contains(".ssl."));
        replace(&dir.join(FILE), text.as_bytes(), if has_secrets { 0o600 } else { 0o666 })
    }

    /// The dynamic settings, the nearest first.
    pub(crate) fn changed(&self) -> [(Source, &Values); 2] {
        [(Source::Changed, &self.of_broker), (Source::ChangedForAll, &self.of_all_brokers)]
    }
}

impl Start {
    /// Looks at a directory whose settings nothing has changed since the engine was opened.
    pub(crate) fn of(dir: &Path) -> io::Result<Start> {
        let remembered = Remembered::read(dir)?;
        let mut is_upgrade = false;
        if !remembered.exists() {
            for name in OF_EARLIER_VERSIONS {
                is_upgrade |= crate::file::exists(&dir.join(name))?;
            }
        }
        Ok(Start { is_upgrade, remembered, taken_over: BTreeSet::new() })
    }

    pub(crate) fn remembered(&mut self) -> &mut Remembered {
        &mut self.remembered
    }

    /// Decides which topics keep their records, writes that down, and tells the log and `defaults`.
    pub(crate) fn finish(
        mut self,
        options: &Options,
        dir: &Path,
        engine: &Engine,
        defaults: &mut Defaults,
    ) -> Result<(), Error> {
        let names = engine.partition_names();
        let names: BTreeSet<&str> = names.iter().map(|name| name.topic()).collect();
        let mut known = std::mem::take(&mut self.remembered.topics);
        let is_member = options.membership.is_some();
        for topic in names.into_iter().filter(|topic| is_member || !topic.starts_with("__")) {
            let id = engine.topic_id(topic)?.map(topic_id_text);
            let kept = match known.remove(topic).filter(|known| known.id == id) {
                Some(known) => Some(known.kept),
                None if is_member => self.of_member(engine, topic)?,
                None => self.of_single(engine, defaults, topic)?,
            };
            if let Some(mut kept) = kept {
                kept.retain(|_, _| !options.applies_defaults);
                self.remembered.topics.insert(topic.to_owned(), Kept { id, kept });
            }
        }
        // Without the file the next start keeps at least as much, so a full disk need not stop this one.
        match self.remembered.write(dir) {
            Err(error)
                if self.taken_over.is_empty()
                    && matches!(
                        error.kind(),
                        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
                    ) =>
            {
                tracing::warn!(%error, "{FILE} is not written; the next start tries again");
            }
            written => written?,
        }
        let kept = self.remembered.topics.into_iter().filter(|(_, topic)| !topic.kept.is_empty());
        defaults.add_kept(kept, is_member);
        tell(engine, defaults)
    }

    /// An earlier version stored `retention.ms` for each topic of its cluster, and the dynamic defaults.
    fn of_member(
        &self,
        engine: &Engine,
        topic: &str,
    ) -> loglane::Result<Option<BTreeMap<String, Option<String>>>> {
        if !self.is_upgrade || !held(engine, topic)?.contains_key("retention.ms") {
            return Ok(None);
        }
        Ok(Some(unapplied(engine, topic)?).filter(|unapplied| !unapplied.is_empty()))
    }

    fn of_single(
        &self,
        engine: &Engine,
        defaults: &Defaults,
        topic: &str,
    ) -> loglane::Result<Option<BTreeMap<String, Option<String>>>> {
        let (mut kept, own) = (unapplied(engine, topic)?, held(engine, topic)?);
        let is_given = |name| find(name).filter(|key| defaults.is_given(key));
        if self.is_upgrade {
            let now = holding(engine, topic)?;
            for key in
                DELETING.into_iter().filter(|name| !own.contains_key(name)).filter_map(is_given)
            {
                let old = now
                    .get(key.name)
                    .filter(|old| deletes_more(key.name, &defaults.value(key), old));
                if let Some(old) = old {
                    kept.entry(key.name.to_owned()).or_insert_with(|| Some(old.clone()));
                }
            }
        } else if self.taken_over.contains(topic) {
            kept.clear();
        } else if engine.has_created(topic)?
            && (own.contains_key(POLICY) || is_given(POLICY).is_some())
        {
            // The engine spares a topic that was compacted once, unless its policy is known.
            return Ok(None);
        }
        Ok((!kept.is_empty() || !engine.has_created(topic)? || self.taken_over.contains(topic))
            .then_some(kept))
    }
}

/// The defaults that the engine does not apply to a topic by itself.
fn unapplied(engine: &Engine, topic: &str) -> loglane::Result<BTreeMap<String, Option<String>>> {
    let unapplied = engine.unapplied_defaults(topic)?;
    let unapplied =
        DELETING.into_iter().filter(|name| unapplied.contains(name.replace('.', "_").as_str()));
    Ok(unapplied.map(|name| (name.to_owned(), None)).collect())
}

/// Writes to the log which topics keep records that their settings would delete.
fn tell(engine: &Engine, defaults: &Defaults) -> Result<(), Error> {
    let paused = engine.paused_topics().into_iter();
    for (topic, settings) in paused.filter(|(_, by)| by != BEING_CHANGED) {
        tracing::warn!(
            topic,
            settings,
            "these settings cannot be served, so this topic deletes and compacts nothing until they are changed or deleted with \
             kafka-configs.sh ({PAUSED_BY})"
        );
    }
    let mut by_setting: BTreeMap<(&str, String), Vec<&str>> = BTreeMap::new();
    for topic in defaults.topics_that_keep() {
        // It may be in another directory.
        let Ok(own) = held(engine, topic) else { continue };
        let policy =
            own.get(POLICY).cloned().or_else(|| find(POLICY).map(|key| defaults.value(key)));
        let deletes = policy.is_some_and(|policy| policy.contains("delete"));
        for key in DELETING.into_iter().filter(|name| !own.contains_key(name)).filter_map(find) {
            let is_kept = defaults.kept_value(topic, engine.topic_id(topic)?, key).is_some();
            if is_kept && defaults.is_given(key) && (deletes || key.name == POLICY) {
                by_setting.entry((key.name, defaults.value(key))).or_default().push(topic);
            }
        }
    }
    for ((name, value), topics) in by_setting {
        tracing::warn!(
            topics = topics.join(","),
            "the default {name}={value} did not hold for these topics so far, and they keep their records. To apply the defaults to all \
             topics, start once with `loglane serve --apply-defaults`. For one topic, run `kafka-configs.sh --bootstrap-server HOST:PORT \
             --alter --topic TOPIC --add-config {name}={}`",
            if value.contains(',') { format!("[{value}]") } else { value.clone() }
        );
    }
    Ok(())
}

impl Kept {
    /// The value that holds in place of a default, if that would delete more. Its second half is false if the engine needs no setting for it.
    pub(super) fn in_place_of(
        &self,
        id: Option<Uuid>,
        name: &str,
        default: &str,
    ) -> Option<(String, bool)> {
        let kept = self.kept.get(name).filter(|_| self.id == id.map(topic_id_text))?;
        let value = kept.clone().unwrap_or_else(|| match name {
            POLICY => parts_of(default).filter(|part| *part != "compact").collect(),
            _ => "-1".to_owned(),
        });
        deletes_more(name, default, &value).then_some((value, kept.is_some()))
    }

    /// Adds what the same topic keeps in another directory.
    pub(super) fn add(&mut self, other: Kept) {
        self.id = other.id;
        self.kept.extend(other.kept);
    }
}

impl Defaults {
    /// Takes defaults out that must not hold for a topic, or puts in what holds in their place.
    pub(super) fn keep_records(&self, topic: &str, id: Option<Uuid>, inherited: &mut Stored) {
        for key in DELETING.into_iter().filter_map(find) {
            match self.kept_value(topic, id, key) {
                Some((value, true)) => drop(inherited.insert(key.name, value)),
                Some((_, false)) => drop(inherited.remove(key.name)),
                None => {}
            }
        }
    }
}

/// True if one value of a setting of [`DELETING`] deletes records that another one keeps.
pub(super) fn deletes_more(name: &str, one: &str, other: &str) -> bool {
    let limit = |value: &str| value.parse::<u64>().unwrap_or(u64::MAX);
    match name {
        POLICY => parts_of(one).any(|part| !parts_of(other).any(|known| known == part)),
        _ => limit(one) < limit(other),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Membership, bring_in_line};
    use super::*;
    use loglane::{Config, SettingsChange};

    /// Starts a member whose file limits the size, and gives the limit that its topic then has.
    fn limit_after_start(dir: &Path, applies_defaults: bool, of_all: &Values) -> Option<u64> {
        let mut options = Options {
            applies_defaults,
            membership: Some(Membership::default()),
            ..Options::new(dir)
        };
        options.topic_defaults.set("log.retention.bytes", "5").unwrap().unwrap();
        let mut defaults = options.topic_defaults.clone();
        let engine = crate::server::engine_options(Config::new(dir), &defaults).unwrap();
        let engine = Engine::open_with(engine).unwrap();
        Start::of(dir).unwrap().finish(&options, dir, &engine, &mut defaults).unwrap();
        let none = Values::new();
        let defaults =
            defaults.changed([(Source::Changed, &none), (Source::ChangedForAll, of_all)]);
        bring_in_line(&engine, &defaults, "t", &defaults.to_store(&none)).unwrap();
        let limit = engine.partition("t", 0).unwrap().config().retention_bytes;
        let told =
            super::super::of_clusters_topic(&defaults, "t", engine.topic_id("t").unwrap(), &none);
        let told = told.into_iter().find(|setting| setting.name == "retention.bytes").unwrap();
        assert_eq!(told.value.unwrap().parse().ok(), limit, "tools are told what holds");
        limit
    }

    #[test]
    fn a_member_applies_the_limit_of_its_file_unless_an_earlier_version_did_not() {
        for was_served in [false, true] {
            let (dir, none) = (tempfile::tempdir().unwrap(), Values::new());
            let engine = Engine::open(Config::new(dir.path())).unwrap();
            engine.create_topic("t", 1).unwrap();
            engine.close().unwrap();
            std::fs::remove_file(dir.path().join("loglane-settings")).unwrap();
            if was_served {
                let engine = Engine::open(Config::new(dir.path())).unwrap();
                engine.configure_topic("t", &SettingsChange::new().retention_ms(None)).unwrap();
                engine.close().unwrap();
            }
            let expected = (!was_served).then_some(5);
            assert_eq!(limit_after_start(dir.path(), false, &none), expected);
            let dynamic = Values::from([("log.retention.bytes".to_owned(), "7".to_owned())]);
            assert_eq!(limit_after_start(dir.path(), false, &dynamic), Some(7));
            assert_eq!(limit_after_start(dir.path(), false, &none), expected);
            assert_eq!(limit_after_start(dir.path(), true, &none), Some(5));
            assert_eq!(limit_after_start(dir.path(), false, &none), Some(5), "once is enough");
        }
    }
}
