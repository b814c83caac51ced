//! How a data directory is opened: a [`Config`], and the options that have no field there.

#![forbid(unsafe_code)]

use super::SettingsChange;
use super::keys::{self, KEYS};
use super::{Config, PartitionSettings, in_range};
use crate::error::{Error, Result};
use crate::io::{MappingOptions, Switch};
use std::path::PathBuf;
use std::time::Duration;

/// How a data directory is opened, for [`crate::Engine::open_with`]. It takes a [`Config`] and adds the
/// options that `Config` has no field for. Every option can also be set by name, as hosts in other
/// languages and files of settings do.
///
/// ```
/// use loglane::{Engine, EngineOptions};
/// use std::time::Duration;
///
/// # let dir = tempfile::tempdir()?;
/// let options = EngineOptions::new(dir.path())
///     .lock_wait(Duration::from_secs(5))
///     .set("replay_bytes_max", "1073741824")?
///     .set("retention.ms", "none")?;
/// let engine = Engine::open_with(options)?;
/// # engine.close()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct EngineOptions {
    pub(super) config: Config,
    pub(super) more: MoreOptions,
    /// Settings of partitions, over those of `config.partition`.
    partitions: SettingsChange,
}

/// The options of a directory that [`Config`] has no field for. Programs may name every field of
/// `Config`, so it never gets another one.
#[derive(Clone, Debug)]
pub(crate) struct MoreOptions {
    /// An open waits this long for another process that has the directory.
    pub(crate) lock_wait_ms: u64,
    /// If true, the logs are replicas in a cluster: the program is their broker, or changes no record.
    pub(crate) cluster_member: bool,
    /// If true, the directory of a cluster's broker is opened all the same, and cannot join that cluster again.
    pub(crate) leave_cluster: bool,
    /// If true, a host that polls leaves recovery, retention and similar work to a thread of the engine.
    pub(crate) chores_thread: bool,
    /// If true, retention and compaction in the background leave a topic alone until the host has given its defaults.
    pub(crate) cleanup_waits_for_defaults: bool,
    /// Whether small appends and reads go through mapped files, without a system call. `auto` maps both on ext4 and tmpfs, and only reads on
    /// XFS. `on` maps appends on XFS too. With `off` nothing is mapped, and the engine installs no handler for SIGBUS. The variable
    /// `LOGLANE_MAPPED` overrides `auto`.
    pub(crate) mapped: Switch,
    /// The engine maps no file while all engines of the process together have this many mappings, or a quarter of `vm.max_map_count`. Half of
    /// them are for reads and half for appends. Past the limit it uses system calls, and busy segments take the mappings of idle ones.
    pub(crate) mappings_max: u32,
    /// The same limit for the address space of the mappings. Under `RLIMIT_AS` they take at most an eighth of what the program has left.
    pub(crate) mapped_bytes_max: u64,
    /// Whether durable appends go to their segments by direct I/O, past the journal and the page cache, on ext4 and XFS. `auto` does so under a
    /// heavy load on a partition that nobody has read for ten seconds. `on` does so under any load, also for partitions that are read.
    pub(crate) direct_writes: Switch,
    /// Whether the file of a deleted segment becomes the next segment of its partition, on ext4 and XFS. `auto` does so for partitions that fill
    /// a segment within a minute under a heavy durable load, and `on` under any load. Replicas never recycle, nor does an engine that is short of
    /// space or has a limit on it. It keeps deleted records on the disk for about two more minutes.
    pub(crate) recycle_segments: Switch,
}

impl Default for MoreOptions {
    fn default() -> MoreOptions {
        MoreOptions {
            lock_wait_ms: 0,
            cluster_member: false,
            leave_cluster: false,
            chores_thread: false,
            cleanup_waits_for_defaults: false,
            mapped: MappingOptions::DEFAULT.choice,
            mappings_max: MappingOptions::DEFAULT.count_max,
            mapped_bytes_max: MappingOptions::DEFAULT.bytes_max,
            direct_writes: Switch::Auto,
            recycle_segments: Switch::Auto,
        }
    }
}

impl MoreOptions {
    /// Those for mapped files.
    pub(crate) fn mapping(&self) -> MappingOptions {
        MappingOptions {
            choice: self.mapped,
            count_max: self.mappings_max,
            bytes_max: self.mapped_bytes_max,
        }
    }
}

impl EngineOptions {
    /// Defaults for a directory.
    pub fn new(dir: impl Into<PathBuf>) -> EngineOptions {
        Config::new(dir).into()
    }

    /// How long the open waits while another process has the directory, before it gives
    /// [`Error::Locked`]. At most a day. Default 0: it does not wait.
    #[must_use]
    pub fn lock_wait(mut self, wait: Duration) -> EngineOptions {
        self.more.lock_wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        self
    }

    /// For the broker of a cluster, whose logs are replicas, and for programs that recover its directory and change no record.
    /// Other programs are refused with [`Error::ClusterMember`] once the broker has called [`crate::Engine::join_cluster`].
    ///
    /// The engine is stricter with replicas, because a loss must not spread to other brokers. It reports a log that has lost its
    /// first segments, or its end after a kill. The scrubber also checks the header fields that no CRC covers. Default false.
    #[must_use]
    pub fn cluster_member(mut self, is_one: bool) -> EngineOptions {
        self.more.cluster_member = is_one;
        self
    }

    /// Takes the directory of a cluster's broker out of its cluster, so that any program can write to it. It keeps its records, and
    /// cannot join that cluster again. Other directories are opened as usual. Default false.
    #[must_use]
    pub fn leave_cluster(mut self, leaves: bool) -> EngineOptions {
        self.more.leave_cluster = leaves;
        self
    }

    /// For a host that runs the engine itself ([`Config::host_driven`]) and serves others with the same threads: the
    /// engine starts one thread for its chores, so that [`crate::Engine::poll`] does not recover partitions, apply
    /// retention or write checkpoint files. Calls that wait run the shard that they wait for, and a poll does not
    /// wait for them. An engine with threads of its own has this thread anyway. Default false.
    #[must_use]
    pub fn chores_thread(mut self, has_one: bool) -> EngineOptions {
        self.more.chores_thread = has_one;
        self
    }

    /// For a host that learns the settings of its topics after the open, such as a broker from its controllers: what is
    /// stored may be out of date by then. Retention and compaction in the background leave each topic alone until
    /// [`crate::Engine::set_topic_defaults`] has named it. Default false.
    #[must_use]
    pub fn cleanup_waits_for_defaults(mut self, waits: bool) -> EngineOptions {
        self.more.cleanup_waits_for_defaults = waits;
        self
    }

    /// Sets an option by name. A name is that of a field of [`Config`], of a method here with its unit
    /// (`lock_wait_ms`), or of a setting of partitions, ours or Kafka's; that then holds for all
    /// partitions where nothing else is stored. Limits take `none`. Whether a value is in its range is
    /// checked when the directory is opened.
    ///
    /// # Errors
    /// [`Error::Config`] for an unknown name, or a value that does not parse.
    pub fn set(mut self, name: &str, value: &str) -> Result<EngineOptions> {
        match keys::find(name) {
            Some(key) => (key.set)(&mut self, value)
                .map_err(|reason| Error::Config { key: key.name, reason })?,
            None => self.partitions = self.partitions.set(name, value)?,
        }
        Ok(self)
    }

    /// All options of the directory by name, in the order of their names. Settings of partitions are
    /// not among them.
    #[must_use]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        KEYS.iter().map(|key| (key.name, (key.get)(self))).collect()
    }

    /// What an engine was opened with.
    pub(crate) fn of(config: &Config, more: &MoreOptions) -> EngineOptions {
        EngineOptions { more: more.clone(), ..config.clone().into() }
    }

    /// Checks that every value is in its range.
    pub(crate) fn check(&self) -> Result<()> {
        self.config.check()?;
        in_range("lock_wait_ms", self.more.lock_wait_ms, 0, 86_400_000)?;
        in_range(
            "mappings_max",
            self.more.mappings_max.into(),
            0,
            MappingOptions::COUNT_MAX.into(),
        )?;
        self.of_partitions().check()
    }

    /// Takes it apart: the config, the other options, and the settings of partitions where nothing is stored.
    pub(crate) fn into_parts(self) -> (Config, MoreOptions, PartitionSettings) {
        let partition = self.of_partitions();
        (self.config, self.more, partition)
    }

    fn of_partitions(&self) -> PartitionSettings {
        let mut partition = PartitionSettings::from(self.config.partition.clone());
        self.partitions.apply(&mut partition);
        partition.awaits_defaults = self.more.cleanup_waits_for_defaults;
        partition
    }
}

impl From<Config> for EngineOptions {
    fn from(config: Config) -> EngineOptions {
        let (more, partitions) = (MoreOptions::default(), SettingsChange::new());
        EngineOptions { config, more, partitions }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_is_set_by_name_whether_it_is_the_directorys_or_a_partitions() {
        let options = EngineOptions::new("d");
        let options = options.set("shards", "3").unwrap().set("lock_wait_ms", "20").unwrap();
        let options = options.set("open_partitions_max", "none").unwrap();
        let options = options.set("segment.bytes", "4096").unwrap();
        assert!(options.settings().contains(&("lock_wait_ms", "20".into())));
        let (config, more, partition) = options.into_parts();
        assert_eq!((config.shards, config.open_partitions_max, more.lock_wait_ms), (3, None, 20));
        assert_eq!(partition.segment_bytes, 4096);
    }

    #[test]
    fn what_an_engine_is_opened_with_holds_and_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let options = EngineOptions::new(dir.path()).set("reserve_bytes", "0").unwrap();
        let options = options.set("retention.ms", "86400000").unwrap();
        let engine = crate::Engine::open_with(options).unwrap();
        assert!(engine.settings().contains(&("reserve_bytes", "0".into())));
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        assert_eq!(partition.config().retention_ms, Some(86_400_000));
        assert!(partition.settings().contains(&("retention_ms", "86400000".into())));
        engine.close().unwrap();
    }

    #[test]
    fn an_option_that_is_none_or_out_of_range_names_itself() {
        for (name, value, key) in [
            ("shrads", "1", "setting"),
            ("shards", "many", "shards"),
            ("segment_bytes", "-5", "segment_bytes"),
        ] {
            let error = EngineOptions::new("d").set(name, value).unwrap_err();
            assert!(matches!(error, Error::Config { key: k, .. } if k == key), "{error}");
        }
        for name in ["shards", "lock_wait_ms", "mappings_max", "segment_bytes"] {
            let options = EngineOptions::new("d")
                .set(name, "2147483648")
                .unwrap_or_else(|_| EngineOptions::new("d").set(name, "0").unwrap());
            let error = options.check().unwrap_err();
            assert!(matches!(error, Error::Config { key, .. } if key == name), "{error}");
        }
    }
}
