//! What is stored of settings, and what holds for a partition.
//!
//! A topic that was deleted and made again has another id: settings of the old one say nothing. A
//! setting that this version does not know is kept.
//!
//! The engine's own limits hold for topics that Loglane created. Of any other topic a directory does not tell
//! how long its records are to stay: Kafka keeps that elsewhere. There nothing is deleted, and nothing
//! compacted without being asked, until a setting of the topic says so, or a default that the host gives for this topic.

#![forbid(unsafe_code)]

use super::append_file::{self, AppendFile};
use super::lines::{Created, TopicSettings, Topics, compose, compose_change, parse};
use super::text;
use crate::config::change::{SettingsChange, Values, apply};
use crate::config::partition_keys as keys;
use crate::config::{CleanupPolicy, PartitionConfig, PartitionSettings};
use crate::error::Result;
use crate::io::Disk;
use crate::sync::{Mutex, RwLock};
use crate::topic::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use uuid::Uuid;

/// The file, beside Kafka's checkpoints.
pub(crate) const SETTINGS_FILE: &str = "loglane-settings";

const POLICY: &str = "cleanup_policy";

/// The settings of a data directory.
pub(crate) struct Store {
    defaults: PartitionSettings,
    /// Partitions that Kafka's log cleaner has worked on.
    compacted: BTreeSet<TopicPartition>,
    topics: RwLock<Topics>,
    /// The defaults that the host has given for single topics, with their ids. They are not stored. Who needs both
    /// locks takes that of `topics` first.
    of_host: RwLock<BTreeMap<String, (Option<Uuid>, Values)>>,
    /// Held while a change is written.
    file: Mutex<AppendFile>,
    /// A `created_retention_ms` was raised, and the file may still have the old one. Changed only with the lock of `file`.
    has_unstored_raise: AtomicBool,
    /// The log has a line about topics that the engine's limits are not meant for.
    told: AtomicBool,
}

impl Store {
    /// Reads what is stored. `defaults` hold where nothing is.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        defaults: PartitionSettings,
        compacted: BTreeSet<TopicPartition>,
    ) -> Result<Store> {
        let path = dir.join(SETTINGS_FILE);
        let (blocks, file) = append_file::open(disk, path.clone())?;
        let topics = parse(&blocks).map_err(|reason| text::bad(&path, reason))?;
        let (topics, told) = (RwLock::new(topics), AtomicBool::default());
        let (file, of_host) = (Mutex::new(file), RwLock::default());
        let has_unstored_raise = AtomicBool::default();
        Ok(Store { defaults, compacted, topics, of_host, file, has_unstored_raise, told })
    }

    /// What holds for a partition.
    pub(crate) fn effective(&self, name: &TopicPartition, id: Option<Uuid>) -> PartitionSettings {
        let topics = self.topics.read();
        let stored = topics.get(name.topic()).filter(|stored| stored.id == id);
        let created = stored.and_then(|stored| stored.created);
        if created.is_none() && !self.is_kept_whole(name) && !self.defaults.awaits_defaults {
            self.tell_of_other(name);
        }
        let mut config = self.behind(name, created);
        self.apply_hosts(name.topic(), id, &mut config);
        if let Some(stored) = stored {
            apply(&stored.values, &mut config);
            if let Some(own) = stored.partitions.get(&name.partition()) {
                apply(own, &mut config);
            }
        }
        config
    }

    /// What a new partition of a new topic is made with.
    pub(crate) fn of_new(
        &self,
        name: &TopicPartition,
        asked: &SettingsChange,
    ) -> Result<PartitionSettings> {
        let mut config = self.behind(name, Some(self.created_now()));
        asked.apply(&mut config);
        config.check()?;
        Ok(config)
    }

    /// What a new partition is made with, whose topic may be there.
    pub(crate) fn of_new_beside(
        &self,
        name: &TopicPartition,
        id: Option<Uuid>,
        asked: &SettingsChange,
    ) -> Result<PartitionSettings> {
        let mut config = self.effective(name, id);
        asked.apply(&mut config);
        config.check()?;
        Ok(config)
    }

    /// What a new partition is made with whose settings a host gives as a config.
    pub(crate) fn of_config(
        &self,
        name: &TopicPartition,
        config: PartitionConfig,
    ) -> PartitionSettings {
        PartitionSettings { config, ..self.behind(name, Some(self.created_now())) }
    }

    /// What is stored for a partition, its topic's settings included.
    pub(crate) fn stored(&self, name: &TopicPartition, id: Option<Uuid>) -> Values {
        let topics = self.topics.read();
        let Some(stored) = topics.get(name.topic()).filter(|stored| stored.id == id) else {
            return Values::new();
        };
        let mut values = stored.values.clone();
        values.extend(stored.partitions.get(&name.partition()).cloned().unwrap_or_default());
        values
    }

    /// The id of the topic whose settings are stored under this name.
    pub(crate) fn topic_id(&self, topic: &str) -> Option<Uuid> {
        self.topics.read().get(topic)?.id
    }

    /// True if the limit of the whole directory may delete from this partition: Loglane created the topic, or
    /// a limit is stored for it. Of what is compacted the oldest record may be the newest of its key.
    pub(crate) fn gives_room(&self, name: &TopicPartition, id: Option<Uuid>) -> bool {
        let config = self.effective(name, id);
        let is_limited = config.retention_ms.is_some()
            || config.retention_bytes.is_some()
            || config.retention_records.is_some();
        !self.is_kept_whole(name)
            && config.is_cleaned()
            && config.cleanup_policy != CleanupPolicy::Compact
            && (is_limited || self.is_ours(name, id))
    }

    /// True if a partition whose settings say that it is compacted may be without being asked: the engine's
    /// own setting is not meant for logs of others.
    pub(crate) fn compacts_by_itself(&self, name: &TopicPartition, id: Option<Uuid>) -> bool {
        self.has_policy_meant_for_it(name, id) && self.effective(name, id).is_cleaned()
    }

    fn has_policy_meant_for_it(&self, name: &TopicPartition, id: Option<Uuid>) -> bool {
        self.compacted.contains(name) || self.is_ours(name, id) || self.is_stated(name, id, POLICY)
    }

    /// True if a setting is stored for a partition, or the host has given it for the topic.
    fn is_stated(&self, name: &TopicPartition, id: Option<Uuid>, setting: &str) -> bool {
        let is_given = |(of, values): &(_, Values)| *of == id && values.contains_key(setting);
        self.stored(name, id).contains_key(setting)
            || self.of_host.read().get(name.topic()).is_some_and(is_given)
    }

    /// The engine's defaults that would delete records, and that this partition does not take over.
    pub(crate) fn unapplied(&self, name: &TopicPartition, id: Option<Uuid>) -> Vec<&'static str> {
        let has_limits = self.is_ours(name, id) && !self.is_kept_whole(name);
        let limits = ["retention_bytes", "retention_ms", "retention_records"].into_iter();
        let limits = limits.filter(|limit| !has_limits && !self.is_stated(name, id, limit));
        (!self.has_policy_meant_for_it(name, id))
            .then_some(POLICY)
            .into_iter()
            .chain(limits)
            .collect()
    }

    /// The topics that have `cleanup_paused_by`, stored or from the host, with its value.
    pub(crate) fn paused(&self) -> BTreeMap<String, String> {
        let (topics, of_host) = (self.topics.read(), self.of_host.read());
        let given = of_host.iter().map(|(name, (_, values))| (name, values));
        let all = given.chain(topics.iter().map(|(name, stored)| (name, &stored.values)));
        let mut paused: BTreeMap<String, String> = all
            .filter_map(|(name, values)| {
                Some((name.clone(), values.get("cleanup_paused_by")?.clone()))
            })
            .collect();
        paused.retain(|_, by| by != "none");
        paused
    }

    /// Puts the defaults into a config that the host has given for a topic.
    fn apply_hosts(&self, topic: &str, id: Option<Uuid>, config: &mut PartitionSettings) {
        if let Some((_, values)) = self.of_host.read().get(topic).filter(|(of, _)| *of == id) {
            apply(values, config);
            config.awaits_defaults = false;
        }
    }

    /// Takes the host's defaults for these topics, in place of those that it gave before. They hold even if their `retention_ms`
    /// cannot be stored, which [`Store::store_raised_retention`] then reports.
    ///
    /// # Errors
    /// `Config` if a value is out of its range; then nothing has changed.
    pub(crate) fn take_hosts(&self, all: &[(&str, Option<Uuid>, &SettingsChange)]) -> Result<()> {
        for (_, _, defaults) in all {
            let mut config = self.defaults.clone();
            defaults.apply(&mut config);
            config.check()?;
        }
        let mut file = self.file.lock();
        let (mut topics, mut changed) = (self.topics.write(), Vec::new());
        for (topic, id, defaults) in all {
            let mut values = Values::new();
            defaults.apply_to(&mut values);
            // Another program that opens the directory must not delete what this host keeps.
            let limit = values.get("retention_ms").and_then(|limit| keys::limit(limit).ok());
            let stored = topics.get_mut(*topic).filter(|stored| stored.id == *id);
            if let Some((created, limit)) = stored.and_then(|s| s.created.as_mut()).zip(limit)
                && self.set_retention(created, limit)
            {
                changed.push(*topic);
            }
            self.of_host.write().insert((*topic).to_owned(), (*id, values));
        }
        drop(topics);
        let lines = || compose(&self.topics.read());
        let written = match changed.as_slice() {
            [] => Ok(()),
            [topic] => {
                let change = compose_change(topic, self.topics.read().get(*topic));
                file.add(&change, lines)
            }
            _ => file.write_whole(&lines()),
        };
        if let Err(error) = written {
            tracing::warn!(%error, "cannot store the retention settings");
        }
        Ok(())
    }

    /// Changes the limit in memory. True if it was another one.
    fn set_retention(&self, created: &mut Created, limit: Option<u64>) -> bool {
        let before = std::mem::replace(&mut created.retention_ms, limit);
        if before.is_some_and(|before| limit.is_none_or(|limit| limit > before)) {
            self.has_unstored_raise.store(true, Ordering::Relaxed);
        }
        before != limit
    }

    /// Writes the file again if it may have a shorter `created_retention_ms` than the one that holds. The next program that opens
    /// the directory would delete records by it.
    ///
    /// # Errors
    /// `NoSpace`, `Io`.
    pub(crate) fn store_raised_retention(&self) -> Result<()> {
        if !self.has_unstored_raise.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut file = self.file.lock();
        if file.is_unsure() {
            file.write_whole(&compose(&self.topics.read()))?;
        }
        self.has_unstored_raise.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// True if Loglane created the topic.
    pub(crate) fn is_ours(&self, name: &TopicPartition, id: Option<Uuid>) -> bool {
        let topics = self.topics.read();
        let stored = topics.get(name.topic()).filter(|stored| stored.id == id);
        stored.is_some_and(|stored| stored.created.is_some())
    }

    /// True for a topic of Kafka's own, and for one that Kafka compacts: their records do not age, and
    /// what is not said otherwise must not delete them.
    fn is_kept_whole(&self, name: &TopicPartition) -> bool {
        name.topic().starts_with("__") || self.compacted.contains(name)
    }

    /// What is stored of a topic that is created now.
    fn created_now(&self) -> Created {
        Created { retention_ms: self.defaults.retention_ms }
    }

    /// Whoever asked for limits must not wonder why a topic keeps growing.
    fn tell_of_other(&self, name: &TopicPartition) {
        let (ours, default) = (&self.defaults, PartitionConfig::default().retention_ms);
        let are_asked_for = ours.retention_ms.is_some() && ours.retention_ms != default
            || ours.retention_bytes.is_some()
            || ours.retention_records.is_some();
        if are_asked_for && !self.told.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                topic = name.topic(),
                "the engine's retention holds for topics that it created; this one and others like it keep all \
                 records until a limit is set for the topic (configure_topic, loglane topics alter)"
            );
        }
    }

    /// What holds where no setting says otherwise.
    fn behind(&self, name: &TopicPartition, created: Option<Created>) -> PartitionSettings {
        let mut config = self.defaults.clone();
        match created.filter(|_| !self.is_kept_whole(name)) {
            Some(created) => config.retention_ms = created.retention_ms,
            None => {
                (config.retention_ms, config.retention_bytes) = (None, None);
                config.retention_records = None;
            }
        }
        config
    }

    /// Takes over how long the engine's settings keep records, for the topics that Loglane created. A program
    /// that leaves the default does not shorten what another one asked for.
    pub(crate) fn take_defaults(&self) {
        let default = PartitionConfig::default().retention_ms;
        let wanted = self.defaults.retention_ms;
        let mut file = self.file.lock();
        let mut topics = self.topics.write();
        let mut has_changed = false;
        for created in topics.values_mut().filter_map(|stored| stored.created.as_mut()) {
            let retention_ms = match wanted == default {
                true => created.retention_ms.zip(default).map(|(before, new)| before.max(new)),
                false => wanted,
            };
            has_changed |= self.set_retention(created, retention_ms);
        }
        if !has_changed {
            return;
        }
        let lines = compose(&topics);
        drop(topics);
        if let Err(error) = file.write_whole(&lines) {
            // It holds in this session all the same. `store_raised_retention` tries again.
            tracing::warn!(%error, "cannot store the retention settings");
        }
    }

    /// Changes a topic's settings, or those of one partition alone. On disk when it returns.
    ///
    /// # Errors
    /// `Config` if a value is out of its range, `NoSpace`, `Io`; then nothing has changed.
    pub(crate) fn change(
        &self,
        topic: &str,
        id: Option<Uuid>,
        partition: Option<u32>,
        change: &SettingsChange,
    ) -> Result<()> {
        self.replace(topic, |stored| {
            if stored.id != id {
                *stored = TopicSettings { id, ..TopicSettings::default() };
            }
            match partition {
                None => change.apply_to(&mut stored.values),
                Some(partition_index) => {
                    change.apply_to(stored.partitions.entry(partition_index).or_default())
                }
            }
            let mut config = self.defaults.clone();
            self.apply_hosts(topic, id, &mut config);
            apply(&stored.values, &mut config);
            config.check()?;
            for own in stored.partitions.values() {
                let mut config = config.clone();
                apply(own, &mut config);
                config.check()?;
            }
            stored.partitions.retain(|_, own| !own.is_empty());
            Ok(())
        })
    }

    /// Stores what a new partition was made with, as far as it is not so anyway. The first of a topic
    /// brings the topic's settings, `asked` or what differs; a later one keeps a difference for itself.
    pub(crate) fn created(
        &self,
        name: &TopicPartition,
        id: Uuid,
        is_first: bool,
        config: &PartitionSettings,
        asked: Option<&SettingsChange>,
    ) -> Result<()> {
        self.replace(name.topic(), |stored| {
            if is_first {
                let created = Some(self.created_now());
                let mut values = difference(&self.behind(name, created), config);
                if let Some(asked) = asked {
                    values.clear();
                    asked.apply_to(&mut values);
                }
                *stored =
                    TopicSettings { id: Some(id), created, values, ..TopicSettings::default() };
                return Ok(());
            }
            if stored.id != Some(id) {
                *stored = TopicSettings { id: Some(id), ..TopicSettings::default() };
            }
            let mut of_topic = self.behind(name, stored.created);
            self.apply_hosts(name.topic(), Some(id), &mut of_topic);
            apply(&stored.values, &mut of_topic);
            let own = difference(&of_topic, config);
            stored.partitions.remove(&name.partition());
            if !own.is_empty() {
                stored.partitions.insert(name.partition(), own);
            }
            Ok(())
        })
    }

    /// Runs `read` while no setting can change. Gives the content of a settings file too, which is empty if nothing is stored.
    pub(crate) fn snapshot_with<T>(&self, read: impl FnOnce() -> T) -> (String, T) {
        let topics = self.topics.read();
        let found = read();
        let lines = compose(&topics);
        (if lines.is_empty() { String::new() } else { text::compose(&lines) }, found)
    }

    /// Forgets a topic that was deleted.
    pub(crate) fn forget(&self, topic: &str) -> Result<()> {
        self.of_host.write().remove(topic);
        self.replace(topic, |stored| {
            *stored = TopicSettings::default();
            Ok(())
        })
    }

    /// Leaves the file in the form that every version reads, if changes were appended to it.
    pub(crate) fn close(&self) -> Result<()> {
        let mut file = self.file.lock();
        if !file.has_grown() {
            return Ok(());
        }
        file.write_whole(&compose(&self.topics.read()))
    }

    /// Changes what is stored of one topic, on disk and then in memory. A change that changes nothing writes nothing.
    fn replace(
        &self,
        topic: &str,
        change: impl FnOnce(&mut TopicSettings) -> Result<()>,
    ) -> Result<()> {
        let mut file = self.file.lock();
        let topics = self.topics.read();
        let before = topics.get(topic).cloned();
        let mut after = before.clone().unwrap_or_default();
        change(&mut after)?;
        let after = Some(after).filter(|after| !after.says_nothing());
        if after == before && !file.is_unsure() {
            return Ok(());
        }
        // Readers go on meanwhile, and nobody else writes: only who has the file does.
        let all = || {
            let mut topics = topics.clone();
            put(&mut topics, topic, after.clone());
            compose(&topics)
        };
        file.add(&compose_change(topic, after.as_ref()), all)?;
        drop(topics);
        put(&mut self.topics.write(), topic, after);
        Ok(())
    }
}

fn put(topics: &mut Topics, name: &str, stored: Option<TopicSettings>) {
    match stored {
        Some(stored) => drop(topics.insert(name.to_owned(), stored)),
        None => drop(topics.remove(name)),
    }
}

/// The settings that turn one config into another.
fn difference(from: &PartitionSettings, to: &PartitionSettings) -> Values {
    let both = keys::KEYS.iter().map(|key| (key.name, (key.get)(from), (key.get)(to)));
    both.filter(|(_, from, to)| from != to).map(|(name, _, to)| (name.to_owned(), to)).collect()
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::checkpoint::topic_id_text;
    use crate::error::Error;
    use crate::io::BackendChoice;

    fn settings_of(segment_bytes: u32) -> PartitionSettings {
        PartitionConfig { segment_bytes, ..PartitionConfig::default() }.into()
    }

    fn store(dir: &Path) -> Store {
        let disk = crate::io::open(dir, BackendChoice::Plain).unwrap();
        Store::open(disk, dir, PartitionSettings::default(), BTreeSet::new()).unwrap()
    }

    fn partition(name: &str) -> TopicPartition {
        name.parse().unwrap()
    }

    const ID: Option<Uuid> = Some(Uuid::from_u128(7));

    /// What holds for a topic that Loglane did not create.
    fn of_others() -> PartitionSettings {
        PartitionConfig { retention_ms: None, ..PartitionConfig::default() }.into()
    }

    /// A store whose engine asks for this, in a directory where others may have been.
    fn store_with(dir: &Path, retention_ms: Option<u64>) -> Store {
        let disk = crate::io::open(dir, BackendChoice::Plain).unwrap();
        let defaults = PartitionConfig { retention_ms, ..PartitionConfig::default() }.into();
        let store = Store::open(disk, dir, defaults, BTreeSet::new()).unwrap();
        store.take_defaults();
        store
    }

    #[test]
    fn the_nearest_setting_wins_and_all_come_back_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let change = SettingsChange::new().retention_ms(Some(5)).segment_bytes(4096);
        store(dir.path()).change("t", ID, None, &change).unwrap();
        let own = SettingsChange::new().retention_ms(None);
        store(dir.path()).change("t", ID, Some(1), &own).unwrap();
        let store = store(dir.path());
        let (first, second) =
            (store.effective(&partition("t-0"), ID), store.effective(&partition("t-1"), ID));
        assert_eq!((first.retention_ms, first.segment_bytes), (Some(5), 4096));
        assert_eq!((second.retention_ms, second.segment_bytes), (None, 4096));
        assert_eq!(store.effective(&partition("u-0"), ID), of_others());
        let other = Some(Uuid::from_u128(8));
        assert_eq!(store.effective(&partition("t-0"), other), of_others());
        let back = SettingsChange::new().unset("retention_ms").unwrap();
        store.change("t", ID, Some(1), &back).unwrap();
        assert_eq!(store.effective(&partition("t-1"), ID).retention_ms, Some(5));
        store.forget("t").unwrap();
        assert!(!dir.path().join(SETTINGS_FILE).exists(), "nothing stored, no file");
    }

    #[test]
    fn a_value_out_of_its_range_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let bad = SettingsChange::new().retention_ms(Some(1)).segment_bytes(1);
        let error = store.change("t", ID, None, &bad).unwrap_err();
        assert!(matches!(error, Error::Config { key: "segment_bytes", .. }), "{error}");
        assert_eq!(store.effective(&partition("t-0"), ID), of_others());
        assert!(!dir.path().join(SETTINGS_FILE).exists());
    }

    #[test]
    fn a_partition_made_like_its_topic_stores_nothing_of_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let id = Uuid::from_u128(7);
        let config = settings_of(2048);
        store.created(&partition("t-0"), id, true, &config, None).unwrap();
        store.created(&partition("t-1"), id, false, &config, None).unwrap();
        let other = settings_of(4096);
        store.created(&partition("t-2"), id, false, &other, None).unwrap();
        let lines =
            text::parse(&std::fs::read_to_string(dir.path().join(SETTINGS_FILE)).unwrap()).unwrap();
        let id = topic_id_text(id);
        let expected = [
            &format!("topic t {id}"),
            "set created_retention_ms 604800000",
            "set segment_bytes 2048",
            "partition 2",
            "set segment_bytes 4096",
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn records_of_others_stay_until_a_limit_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let disk = crate::io::open(dir.path(), BackendChoice::Plain).unwrap();
        let compacted = BTreeSet::from([partition("c-3")]);
        let limits = PartitionConfig {
            retention_bytes: Some(5),
            retention_records: Some(6),
            cleanup_policy: CleanupPolicy::Compact,
            ..PartitionConfig::default()
        };
        let limits = PartitionSettings::from(limits);
        let store = Store::open(disk, dir.path(), limits.clone(), compacted).unwrap();
        for name in ["__consumer_offsets-7", "c-3", "t-0"] {
            let (id, nothing) = (Uuid::from_u128(7), SettingsChange::new());
            store.created(&partition(name), id, true, &limits, Some(&nothing)).unwrap();
        }
        for (name, goes) in
            [("__consumer_offsets-7", false), ("c-3", false), ("_schemas-0", false), ("t-0", true)]
        {
            let config = store.effective(&partition(name), ID);
            let all = (config.retention_ms, config.retention_bytes, config.retention_records);
            let expected =
                if goes { (Some(604_800_000), Some(5), Some(6)) } else { (None, None, None) };
            assert_eq!(all, expected, "{name}");
        }
        assert!(!store.compacts_by_itself(&partition("_schemas-0"), ID));
        assert!(store.compacts_by_itself(&partition("t-0"), ID));
        let change = SettingsChange::new().retention_ms(Some(1)).set("cleanup.policy", "compact");
        for name in ["c", "_schemas"] {
            store.change(name, ID, None, change.as_ref().unwrap()).unwrap();
        }
        assert_eq!(store.effective(&partition("c-3"), ID).retention_ms, Some(1));
        assert!(store.compacts_by_itself(&partition("_schemas-0"), ID));
    }

    #[test]
    fn the_directorys_limit_spares_others_and_what_is_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let (id, config) = (Uuid::from_u128(7), PartitionSettings::default());
        store.created(&partition("t-0"), id, true, &config, None).unwrap();
        assert!(store.gives_room(&partition("t-0"), ID));
        assert!(!store.gives_room(&partition("other-0"), ID));
        let compact = SettingsChange::new().set("cleanup.policy", "compact").unwrap();
        store.change("t", ID, None, &compact).unwrap();
        assert!(!store.gives_room(&partition("t-0"), ID), "the only record of a key may be old");
        store.change("other", ID, None, &SettingsChange::new().retention_ms(Some(5))).unwrap();
        assert!(store.gives_room(&partition("other-0"), ID));
    }

    #[test]
    fn what_a_program_asks_for_holds_and_a_default_shortens_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (week, month) = (Some(604_800_000), Some(2_592_000_000));
        let (t, id) = (partition("t-0"), Uuid::from_u128(7));
        let first = store_with(dir.path(), month);
        first.created(&t, id, true, &first.defaults, None).unwrap();
        for (asked, holds) in [
            (week, month),
            (Some(5), Some(5)),
            (week, week),
            (None, None),
            (week, None),
            (month, month),
        ] {
            let store = store_with(dir.path(), asked);
            assert_eq!(store.effective(&t, ID).retention_ms, holds, "{asked:?}");
            // Whoever only looks is told the same.
            let disk = crate::io::open(dir.path(), BackendChoice::Plain).unwrap();
            let defaults = PartitionSettings::default();
            let view = Store::open(disk, dir.path(), defaults, BTreeSet::new()).unwrap();
            assert_eq!(view.effective(&t, ID).retention_ms, holds, "{asked:?}");
            assert!(view.stored(&t, ID).is_empty(), "it is no setting of the topic");
        }
        let own = SettingsChange::new().retention_ms(Some(9));
        store_with(dir.path(), month).change("t", ID, None, &own).unwrap();
        let store = store_with(dir.path(), Some(5));
        assert_eq!(store.effective(&t, ID).retention_ms, Some(9));
        store.change("t", ID, None, &SettingsChange::new().unset("retention_ms").unwrap()).unwrap();
        assert_eq!(store.effective(&t, ID).retention_ms, Some(5));
    }
}
