//! The engine's calls for the settings of topics and for retention.

#![forbid(unsafe_code)]

use super::retention_round::{Round, Scope};
use super::{Core, Engine};
use crate::config::SettingsChange;
use crate::config::change::all_of;
use crate::error::{Error, Result};
use crate::partition::Partition;
use crate::recovery::Mode;
use crate::registry::Entry;
use crate::schedule::Job;
use crate::topic::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// Most partitions that a topic is made with: a wrong number must not fill the disk with folders.
const PARTITIONS_MAX: u32 = 100_000;

impl Engine {
    /// As [`Engine::create_topic`], with settings of the topic's own, which are stored and hold after a
    /// restart too.
    ///
    /// # Errors
    /// As [`Engine::create_topic`]; [`Error::Config`] for a value out of its range.
    pub fn create_topic_with(
        &self,
        topic: &str,
        count: u32,
        settings: &SettingsChange,
    ) -> Result<Vec<Partition>> {
        self.create_topic_while(topic, count, settings, || true)
    }

    /// The partitions of a topic that has these settings, whether it was there before or is created by this call, with
    /// `count` partitions. Other settings of a topic that is there stay as they are.
    ///
    /// ```
    /// # use loglane::{AppendOptions, Config, Engine, SettingsChange};
    /// # let dir = tempfile::tempdir()?;
    /// # let engine = Engine::open(Config::new(dir.path()))?;
    /// // Records stay until the program deletes them. By default they go after seven days.
    /// let for_ever = SettingsChange::new().retention_ms(None);
    /// let orders = engine.open_topic_with("orders", 1, &for_ever)?.remove(0);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`Engine::create_topic_with`] and [`Engine::topic`].
    pub fn open_topic_with(
        &self,
        topic: &str,
        count: u32,
        settings: &SettingsChange,
    ) -> Result<Vec<Partition>> {
        match self.create_topic_with(topic, count, settings) {
            Err(Error::AlreadyExists { .. }) => {
                let stored = self.stored_topic_settings(topic)?;
                if settings.changes(&stored) {
                    self.configure_topic(topic, settings)?;
                }
                self.topic(topic)
            }
            created => created,
        }
    }

    /// As [`Engine::create_topic_with`]; `goes_on` is asked before each partition. When it says no, those that
    /// were made are removed.
    ///
    /// # Errors
    /// As [`Engine::create_topic_with`]; [`Error::Timeout`] if `goes_on` said no.
    pub fn create_topic_while(
        &self,
        topic: &str,
        count: u32,
        settings: &SettingsChange,
        goes_on: impl Fn() -> bool,
    ) -> Result<Vec<Partition>> {
        check_count(count)?;
        let core = &self.core;
        core.id.check("to create a topic")?;
        let mut change = core.topic_changes.begin(topic);
        if core.registry.any_of_topic(topic).is_some() {
            return Err(Error::AlreadyExists { what: format!("topic {topic}") });
        }
        core.create_partitions(&mut change, 0..count, None, Some(settings), |name| {
            if !goes_on() {
                return Err(Error::Timeout { what: "the creation of the topic" });
            }
            // Making many takes a while, and a host that closes the engine does not wait for all.
            self.check_open()?;
            core.retention_context.settings.of_new(name, settings)
        })
    }

    /// Gives a topic more partitions, so many altogether, with the settings of the topic. If it fails, or a crash comes
    /// between, the topic has as many as before. Gives the new ones.
    ///
    /// # Errors
    /// [`Error::NotFound`]; [`Error::Config`] if the topic has so many already; as [`Engine::create_partition`].
    pub fn grow_topic(&self, topic: &str, count: u32) -> Result<Vec<Partition>> {
        check_count(count)?;
        let core = &self.core;
        core.id.check("to create a partition")?;
        let mut change = core.topic_changes.begin(topic);
        let there = core.registry.of_topic(topic);
        let Some(last) = there.last() else {
            return Err(Error::NotFound { what: format!("topic {topic}") });
        };
        let first = last.name.partition().saturating_add(1);
        if first >= count {
            let reason =
                format!("topic {topic} has {first} already, and {count} would not be more");
            return Err(Error::Config { key: "partitions", reason });
        }
        let (id, none) = (core.topic_id_on_disk(last)?, SettingsChange::new());
        core.create_partitions(&mut change, first..count, None, None, |name| {
            self.check_open()?;
            core.retention_context.settings.of_new_beside(name, id, &none)
        })
    }

    /// Changes settings of a topic and of its open partitions, as [`Partition::configure`] does of one;
    /// what a partition has of its own stays. On disk when it returns.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Config`] for a value out of its range, [`Error::NoSpace`],
    /// [`Error::Io`], [`Error::Closed`]; then nothing has changed.
    pub fn configure_topic(&self, topic: &str, change: &SettingsChange) -> Result<()> {
        let core = &self.core;
        self.check_open()?;
        let entries = core.registry.of_topic(topic);
        let Some(first) = entries.first() else {
            return Err(Error::NotFound { what: format!("topic {topic}") });
        };
        let id = core.topic_id_on_disk(first)?;
        core.retention_context.settings.change(topic, id, None, change)?;
        for partition in entries.iter().filter_map(|entry| entry.touched()) {
            partition.take_settings();
        }
        Ok(())
    }

    /// Gives topics defaults of their own, in place of those that an earlier call gave them. They hold until the engine is
    /// closed, wherever no setting is stored. Unlike the engine's defaults they also hold for topics that Loglane did not
    /// create. A name that no topic has is passed over.
    ///
    /// With [`crate::EngineOptions::cleanup_waits_for_defaults`] retention and compaction of a topic begin with this call.
    ///
    /// # Errors
    /// [`Error::Config`] for a value out of its range, [`Error::Closed`]; then nothing has changed.
    ///
    /// [`Error::NoSpace`] or [`Error::Io`] while a raised `retention_ms` of a topic that Loglane created cannot be stored, so that
    /// the next program would delete by the old one. The defaults hold all the same. Each round of retention tries to store it
    /// again, and so does the close, which fails if it cannot.
    pub fn set_topic_defaults(&self, defaults: &[(&str, SettingsChange)]) -> Result<()> {
        let core = &self.core;
        self.check_open()?;
        let mut all = Vec::new();
        for (topic, defaults) in defaults {
            if let Some(any) = core.registry.any_of_topic(topic) {
                all.push((*topic, core.topic_id(&any)?, defaults));
            }
        }
        core.retention_context.settings.take_hosts(&all)?;
        for entry in all.iter().flat_map(|(topic, ..)| core.registry.of_topic(topic)) {
            if let Some(partition) = entry.touched() {
                partition.take_settings();
            }
        }
        core.retention_context.settings.store_raised_retention()
    }

    /// True if Loglane created the topic, and false if another program did, such as Kafka.
    ///
    /// # Errors
    /// As [`Engine::topic_settings`].
    pub fn has_created(&self, topic: &str) -> Result<bool> {
        let (name, id) = self.any_partition(topic)?;
        Ok(self.core.retention_context.settings.is_ours(&name, id))
    }

    /// The names of the engine's defaults that would delete records, and that some partition of this topic does not take over
    /// ([`crate::Config::partition`]). `cleanup_policy` is among them if it does not make the background compact the topic.
    ///
    /// # Errors
    /// As [`Engine::topic_settings`].
    pub fn unapplied_defaults(&self, topic: &str) -> Result<BTreeSet<&'static str>> {
        let (core, id) = (&self.core, self.topic_id(topic)?);
        let entries = core.registry.of_topic(topic);
        Ok(entries
            .iter()
            .flat_map(|entry| core.retention_context.settings.unapplied(&entry.name, id))
            .collect())
    }

    /// The topics that have the setting `cleanup_paused_by`, with its value.
    #[must_use]
    pub fn paused_topics(&self) -> BTreeMap<String, String> {
        self.core.retention_context.settings.paused()
    }

    /// What holds for the partitions of a topic that have no settings of their own, by name, in the order of their names.
    /// It opens none of them.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Io`].
    pub fn topic_settings(&self, topic: &str) -> Result<Vec<(&'static str, String)>> {
        let (name, id) = self.any_partition(topic)?;
        Ok(all_of(&self.core.retention_context.settings.effective(&name, id)))
    }

    /// The settings that are stored for a topic, by name.
    ///
    /// # Errors
    /// As [`Engine::topic_settings`].
    pub fn stored_topic_settings(&self, topic: &str) -> Result<BTreeMap<String, String>> {
        let (name, id) = self.any_partition(topic)?;
        Ok(self.core.retention_context.settings.stored(&name, id))
    }

    /// A name that no partition has whose settings differ from the topic's, and the topic's id.
    fn any_partition(&self, topic: &str) -> Result<(TopicPartition, Option<Uuid>)> {
        Ok((TopicPartition::new(topic, PARTITIONS_MAX)?, self.topic_id(topic)?))
    }

    /// One round of retention now: deletes what may go, in every partition. It runs by itself every
    /// `retention_check_interval_ms` and when space is short; this is for hosts that want it sooner. The space is
    /// free when it returns, but for what leases hold; in an engine that its host drives
    /// ([`crate::Config::host_driven`]) after `file_delete_delay_ms`.
    pub fn apply_retention(&self) -> Round {
        if let Err(error) = self.core.id.check("a round of retention") {
            let refuse = |name| (name, error.repeat());
            let failed = self.partition_names().into_iter().map(refuse).collect();
            return Round { failed, ..Round::default() };
        }
        let round = self.core.retain();
        let deleter = &self.core.deleter;
        if self.core.housekeeping.has_thread()
            && (round.deleted.total().segments > 0 || deleter.has_retired())
        {
            deleter.unlink_soon();
        }
        round
    }
}

impl Core {
    /// Applies the limits of size to the partitions that have rolled.
    pub(super) fn keep_sizes(&self) {
        for name in self.space.take_oversized() {
            let Ok(entry) = self.registry.get(&name) else { continue };
            let Some(partition) = entry.touched() else { continue };
            if let Err(error) = self.retention_runner.keep_size(partition) {
                tracing::warn!(partition = %name, %error, "retention failed; retrying in the next round");
            }
        }
        if self.config.retention_total_bytes.is_some() {
            // All partitions have to be looked at for it.
            self.housekeeping.add(Job::Retain, self.retention_runner.may_begin());
        }
    }

    /// One round of retention.
    pub(super) fn retain(&self) -> Round {
        let open = |entry: &Entry| self.open_entry(entry);
        let scope = Scope {
            retention_context: &self.retention_context,
            disk: self.disk.as_ref(),
            registry: &self.registry,
            total_bytes: self.config.retention_total_bytes,
            // After a crash they are all opened by `Job::Recover`.
            open: (self.mode == Mode::Clean).then_some(&open),
        };
        let round = self.retention_runner.round(&scope, || self.housekeeping.is_stopping());
        if self.space.is_low() {
            self.deleter.unlink_early();
        }
        if let Err(error) = self.retention_context.settings.store_raised_retention() {
            tracing::warn!(%error, "a raised retention_ms is still not stored; another program would delete by the old one");
        }
        round
    }
}

fn check_count(count: u32) -> Result<()> {
    if (1..=PARTITIONS_MAX).contains(&count) {
        return Ok(());
    }
    let reason = format!("a topic has 1 to {PARTITIONS_MAX}, not {count}");
    Err(Error::Config { key: "partitions", reason })
}

/// The name of a partition that may be made.
pub(super) fn new_name(topic: &str, partition: u32) -> Result<TopicPartition> {
    let name = TopicPartition::new(topic, partition)?;
    if name.is_cluster_metadata() {
        let reason = "this topic is the controller's";
        return Err(Error::TopicName { name: topic.into(), reason });
    }
    Ok(name)
}
