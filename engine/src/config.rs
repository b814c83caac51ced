//! Settings of a directory and of partitions. Their names end with the unit. If Kafka has a setting, its
//! default is the same.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::io::{BLOCK_BYTES, BackendChoice, Clock, SystemClock};
use crate::journal;
use std::path::PathBuf;
use std::sync::Arc;

pub(crate) mod change;
mod keys;
mod options;
mod partition;
pub(crate) mod partition_keys;

pub use change::SettingsChange;
pub use options::EngineOptions;
pub(crate) use options::MoreOptions;
pub(crate) use partition::PartitionSettings;

/// The smallest `segment_bytes`. Kafka 4.3 allows no less than 1 MiB, but tests here need smaller segments.
const SEGMENT_BYTES_MIN: u32 = 1024;

/// The default of [`Config::compaction_memory_bytes`].
pub(crate) const COMPACTION_MEMORY_BYTES: u64 = 128 << 20;

/// If the limit of open files is derived from that of the process, this many stay for the host.
const HOST_FILES: u64 = 64;

/// Settings of a data directory. Options that are not fields here are set by [`EngineOptions`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory, which is a Kafka log directory. It is created if it is missing.
    pub dir: PathBuf,
    /// The number of threads that own partitions, 1 to 256. Default: one for each core.
    pub shards: usize,
    /// If true, the engine has no threads for its shards, and the host calls [`crate::Engine::poll`]. A call
    /// that waits runs the shard that it waits for. Work that takes too long for a poll, such as compaction,
    /// still gets threads when there is some. Default false.
    ///
    /// The kernel interrupts the threads that have run an engine with io_uring once more after the engine is closed. One of their
    /// system calls may then fail with EINTR, such as a read with a time limit.
    pub host_driven: bool,
    /// How the engine talks to the disk: io_uring, plain calls, or the best one that works (default).
    pub backend: BackendChoice,
    /// The largest number of bytes that are submitted to one shard and not completed. Further ones get
    /// [`Error::Busy`]. 64 KiB to 16 GiB, default 64 MiB.
    pub inflight_bytes_max: u64,
    /// The largest number of requests that wait for one shard: a power of two, 64 to 1 Mi. Default 8192.
    pub mailbox_requests_max: usize,
    /// The largest number of segment files that are open for readers, and also of those that are open for
    /// appends. When half of the latter are open, partitions are synced so that their files can be closed,
    /// and at the limit appends wait for this. Default: half of the process's soft limit of open files for
    /// each, less 64 for the host.
    pub open_files_max: Option<usize>,
    /// The engine syncs segments this often by itself, and writes recovery points and high watermarks to
    /// their checkpoint files. 100 ms to a day, default 5 s (Kafka: 60 s and 5 s).
    pub checkpoint_interval_ms: u64,
    /// The largest number of bytes that a restart after a power cut reads again. A quarter is for journals,
    /// and the rest for bytes in segments that are not synced. If either part is full, appends wait for the
    /// disk. 16 MiB to 1 TiB, default 2 GiB.
    pub replay_bytes_max: u64,
    /// Disk space that the engine reserves, so that retention, truncation, checkpoints and a clean close work
    /// on a full disk. Appends get [`Error::NoSpace`] before this space is used. 0 to 1 TiB, default 64 MiB;
    /// 0 reserves nothing.
    pub reserve_bytes: u64,
    /// The file of a deleted segment is removed after this time, but not before the last lease on it is
    /// released. A close of the engine removes it too. If a limit of size has deleted the segment, its file is
    /// removed after half a second at the latest. A file that is recycled (`recycle_segments`) stays longer.
    /// Kafka's `file.delete.delay.ms`, default 60 s.
    pub file_delete_delay_ms: u64,
    /// The engine looks for records to delete this often. 100 ms to a day, default 5 min (Kafka's
    /// `log.retention.check.interval.ms`), the first time after 30 s. It also looks when space is short and,
    /// for limits of size, when segments of 1 MiB together have rolled. With 0 it looks only when the host
    /// calls [`crate::Engine::apply_retention`].
    pub retention_check_interval_ms: u64,
    /// The largest size of all partitions' `.log` files together. Above it the engine deletes the segments
    /// with the oldest last append, of any partition, unless a high watermark or a pin holds them. It deletes
    /// an active segment only if the limit is kept without it. The size counts compacted topics, Kafka's
    /// internal topics (`__…`) and topics that Loglane did not create, but nothing is deleted from them
    /// unless a limit is stored for the topic. Default `None`: no limit.
    pub retention_total_bytes: Option<u64>,
    /// The memory for the keys of a compaction (`log.cleaner.dedupe.buffer.size`), 1 KiB to 64 GiB. A key
    /// takes 16 bytes in a map that is filled to nine tenths. Keys that do not fit need another pass. With
    /// the default, 128 MiB, the map may grow to an eighth of the free memory. It never takes more than half
    /// of the free memory.
    pub compaction_memory_bytes: u64,
    /// Compaction reads and writes at most this many bytes in a second, all partitions together
    /// (`log.cleaner.io.max.bytes.per.second`). Default 0: no limit.
    pub compaction_bytes_per_s: u64,
    /// The engine looks for partitions to compact this often (`log.cleaner.backoff.ms`). 10 ms to a day,
    /// default 15 s. With 0 only [`crate::Partition::compact`] compacts.
    pub compaction_interval_ms: u64,
    /// The check for bit rot reads this many bytes in a second, one partition after the other. 10 MB/s is 6
    /// TB a week. Default 0: there is no such check, because reading all records costs the host something,
    /// and the host can call [`crate::Engine::scrub_now`] itself.
    pub scrub_bytes_per_s: u64,
    /// A round of the check for bit rot begins this long after the last one began, or at once if the last one
    /// took longer. 1 s to 10 years, default 7 days. A restart continues the round.
    pub scrub_interval_ms: u64,
    /// A partition is parked after this time without a use: its log is closed, which frees its memory and its
    /// files. The next use opens it again, in about 0.2 ms. Appends, fetches, waits for records and leases
    /// are uses. Looks at offsets and the engine's own work are not. The engine looks for such partitions
    /// every `checkpoint_interval_ms`. 1 s to 10 years, default 10 min. With 0 no partition is parked.
    pub partition_idle_ms: u64,
    /// If more partitions than this are open, the engine parks those that were idle for longest before their
    /// time, unless somebody used them since the last look. All partitions in use stay open. 1 or more,
    /// default `None`: no limit.
    pub open_partitions_max: Option<usize>,
    /// The settings of partitions for which none are stored, for them or their topic
    /// ([`crate::Engine::configure_topic`]). Its limits, and compaction in the background, hold only for
    /// topics that Loglane created. Any other topic, such as one of a Kafka directory, keeps all its records
    /// until a limit is stored for it. So do Kafka's internal topics (`__…`) and those that Kafka has
    /// compacted.
    pub partition: PartitionConfig,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl Config {
    /// Defaults for a directory.
    pub fn new(dir: impl Into<PathBuf>) -> Config {
        Config {
            dir: dir.into(),
            shards: std::thread::available_parallelism().map_or(1, usize::from).min(256),
            host_driven: false,
            backend: BackendChoice::Auto,
            inflight_bytes_max: 64 << 20,
            mailbox_requests_max: 8192,
            open_files_max: None,
            checkpoint_interval_ms: 5_000,
            replay_bytes_max: 2 << 30,
            reserve_bytes: 64 << 20,
            file_delete_delay_ms: 60_000,
            retention_check_interval_ms: 300_000,
            retention_total_bytes: None,
            compaction_memory_bytes: COMPACTION_MEMORY_BYTES,
            compaction_bytes_per_s: 0,
            compaction_interval_ms: 15_000,
            scrub_bytes_per_s: 0,
            scrub_interval_ms: 7 * 24 * 3600 * 1000,
            partition_idle_ms: 600_000,
            open_partitions_max: None,
            partition: PartitionConfig::default(),
            clock: Arc::new(SystemClock::default()),
        }
    }

    pub(crate) fn check(&self) -> Result<()> {
        in_range("shards", self.shards as u64, 1, 256)?;
        in_range("inflight_bytes_max", self.inflight_bytes_max, 64 << 10, 16 << 30)?;
        in_range("mailbox_requests_max", self.mailbox_requests_max as u64, 64, 1 << 20)?;
        if !self.mailbox_requests_max.is_power_of_two() {
            return Err(Error::Config {
                key: "mailbox_requests_max",
                reason: format!("{} is not a power of two", self.mailbox_requests_max),
            });
        }
        in_range("checkpoint_interval_ms", self.checkpoint_interval_ms, 100, 86_400_000)?;
        in_range("replay_bytes_max", self.replay_bytes_max, 16 << 20, 1 << 40)?;
        in_range("reserve_bytes", self.reserve_bytes, 0, 1 << 40)?;
        if self.retention_check_interval_ms > 0 {
            let interval = self.retention_check_interval_ms;
            in_range("retention_check_interval_ms", interval, 100, 86_400_000)?;
        }
        in_range("compaction_memory_bytes", self.compaction_memory_bytes, 1 << 10, 64 << 30)?;
        if self.compaction_interval_ms > 0 {
            in_range("compaction_interval_ms", self.compaction_interval_ms, 10, 86_400_000)?;
        }
        in_range("scrub_interval_ms", self.scrub_interval_ms, 1_000, 315_576_000_000)?;
        if self.partition_idle_ms > 0 {
            in_range("partition_idle_ms", self.partition_idle_ms, 1_000, 315_576_000_000)?;
        }
        in_range("open_partitions_max", self.open_partitions_max.unwrap_or(1) as u64, 1, u64::MAX)?;
        self.partition.check()
    }

    /// The size of one file of a shard's journal.
    pub(crate) fn journal_file_bytes(&self) -> u64 {
        let of_shard = self.replay_bytes_max / 4 / self.shards.max(1) as u64;
        let file = of_shard / u64::from(journal::FILES);
        file - file % BLOCK_BYTES as u64
    }

    /// The default is half of the process's limit, because active segments, sockets and files of the host
    /// need the rest.
    pub(crate) fn open_files(&self) -> usize {
        let derived = || {
            let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
            let soft = limit.current.unwrap_or(1 << 20);
            usize::try_from((soft / 2).saturating_sub(HOST_FILES).max(16)).unwrap_or(1024)
        };
        self.open_files_max.unwrap_or_else(derived)
    }

    /// The largest number of bytes in segments that are not synced.
    pub(crate) fn unsynced_bytes_max(&self) -> u64 {
        self.replay_bytes_max - self.replay_bytes_max / 4
    }
}

/// Settings of a partition. Names follow Kafka's topic settings. Settings without a field here are set by
/// name, with [`crate::SettingsChange`] or [`EngineOptions::set`].
#[derive(Clone, PartialEq, Debug)]
pub struct PartitionConfig {
    /// The largest segment file (`segment.bytes`). An append that would exceed it goes to a new segment. 1
    /// KiB to 2^31−1, default 1 GiB.
    pub segment_bytes: u32,
    /// A new segment begins when this time lies between the largest timestamp of the first batch and that of
    /// the next append (`segment.ms`). Default 7 days.
    pub segment_ms: u64,
    /// The largest index file of a segment (`segment.index.bytes`). Default 10 MiB.
    pub index_bytes_max: u32,
    /// The index has an entry for each stretch of this many bytes (`index.interval.bytes`). Default 4096.
    pub index_interval_bytes: u32,
    /// The largest batch that the partition accepts (`max.message.bytes`). Default 1,048,588.
    pub batch_bytes_max: u32,
    /// A producer is forgotten this long after its last append (`producer.id.expiration.ms`), but not while
    /// it has an open transaction. 1 ms or more, default 1 day.
    pub producer_id_expiration_ms: u64,
    /// Whether the engine or the host moves the high watermark.
    pub high_watermark: HighWatermark,
    /// A segment is deleted when it is older than this, by `retention_clock` (`retention.ms`). Default 7
    /// days, which is stored with a topic when it is created. With `None` records stay for ever. At most
    /// 2^63−1.
    pub retention_ms: Option<u64>,
    /// The oldest segment is deleted as long as the others have this many bytes (`retention.bytes`), so the
    /// log never gets smaller than this. Only `.log` files count. Default `None`: no limit.
    pub retention_bytes: Option<u64>,
    /// The oldest segment is deleted as long as the others have this many records, counted by offsets.
    /// Default `None`: no limit.
    pub retention_records: Option<u64>,
    /// The time from which the age of a segment counts.
    pub retention_clock: RetentionClock,
    /// Whether old records are deleted, compacted, or both (`cleanup.policy`). With compaction every record
    /// that a leader appends must have a key. By name it may also be `none`, or empty as in Kafka: then all records
    /// stay, whatever the limits are. Default: [`CleanupPolicy::Delete`].
    pub cleanup_policy: CleanupPolicy,
    /// A log is compacted in the background when this part of it is new since the last time
    /// (`min.cleanable.dirty.ratio`). 0 to 1, default 0.5.
    pub min_cleanable_dirty_ratio: f64,
    /// Segments with a record younger than this are not compacted (`min.compaction.lag.ms`).
    /// Default 0.
    pub min_compaction_lag_ms: u64,
    /// The latest time after which a record is compacted (`max.compaction.lag.ms`), even if only a small part
    /// of the log is new. The active segment rolls after this time too. 1 or more, default 2^63 − 1: never.
    pub max_compaction_lag_ms: u64,
    /// A tombstone, or the marker of a transaction, stays for this long after the first compaction that saw
    /// it (`delete.retention.ms`). Default 24 hours.
    pub delete_retention_ms: u64,
}

/// The time from which the age of a segment counts, for `retention_ms`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum RetentionClock {
    /// The largest timestamp of its records, as in Kafka, or its last append if no record has one. Records
    /// with a date in the future keep their segment until then.
    Record,
    /// The largest timestamp of its records or its last append, whichever is earlier. This is as in Kafka,
    /// but a segment whose records have a date in the future is deleted `retention_ms` after its last append.
    Earlier,
    /// Its last append, whatever timestamps its records have (default). So records with an old date, or with
    /// seconds in place of milliseconds, stay as long as others.
    #[default]
    Append,
}

impl RetentionClock {
    /// All of them.
    pub const ALL: [RetentionClock; 3] =
        [RetentionClock::Record, RetentionClock::Earlier, RetentionClock::Append];

    /// Its name in stored settings and in the program.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            RetentionClock::Record => "record",
            RetentionClock::Earlier => "earlier",
            RetentionClock::Append => "append",
        }
    }
}

/// Whether old records are deleted or compacted: Kafka's `cleanup.policy`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum CleanupPolicy {
    /// Retention deletes old segments.
    #[default]
    Delete,
    /// Compaction keeps the newest record of each key.
    Compact,
    /// Both.
    CompactAndDelete,
}

impl CleanupPolicy {
    /// True if the partition is compacted.
    #[must_use]
    pub fn compacts(self) -> bool {
        self != CleanupPolicy::Delete
    }
}

impl std::fmt::Display for CleanupPolicy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            CleanupPolicy::Delete => "delete",
            CleanupPolicy::Compact => "compact",
            CleanupPolicy::CompactAndDelete => "compact,delete",
        })
    }
}

impl std::str::FromStr for CleanupPolicy {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<CleanupPolicy, String> {
        match text {
            "delete" => Ok(CleanupPolicy::Delete),
            "compact" => Ok(CleanupPolicy::Compact),
            "compact,delete" | "delete,compact" => Ok(CleanupPolicy::CompactAndDelete),
            _ => Err(format!("{text:?} is not one of delete, compact and compact,delete")),
        }
    }
}

/// Who moves a partition's high watermark.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum HighWatermark {
    /// It follows the log end offset. This is for a log without replicas.
    #[default]
    FollowsLogEnd,
    /// The host moves it when replicas have the records.
    SetByHost,
}

impl Default for PartitionConfig {
    fn default() -> PartitionConfig {
        PartitionConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3600 * 1000,
            index_bytes_max: 10 << 20,
            index_interval_bytes: 4096,
            batch_bytes_max: 1_048_588,
            producer_id_expiration_ms: 24 * 3600 * 1000,
            high_watermark: HighWatermark::FollowsLogEnd,
            retention_ms: Some(7 * 24 * 3600 * 1000),
            retention_bytes: None,
            retention_records: None,
            retention_clock: RetentionClock::default(),
            cleanup_policy: CleanupPolicy::Delete,
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX as u64,
            delete_retention_ms: 24 * 3600 * 1000,
        }
    }
}

impl PartitionConfig {
    /// Sets a field by name: ours, or Kafka's. Whether it is in its range is checked when it is used.
    ///
    /// # Errors
    /// [`Error::Config`] for a name that is none or has no field here, or a value that does not parse.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        change::set(self, name, value)
    }

    /// All fields by name, in the order of their names.
    #[must_use]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        change::fields_of(self)
    }

    pub(crate) fn check(&self) -> Result<()> {
        let segment_bytes_max = u64::from(u32::MAX >> 1);
        in_range(
            "segment_bytes",
            self.segment_bytes.into(),
            SEGMENT_BYTES_MIN.into(),
            segment_bytes_max,
        )?;
        in_range("segment_ms", self.segment_ms, 1, i64::MAX as u64)?;
        let expiration = self.producer_id_expiration_ms;
        in_range("producer_id_expiration_ms", expiration, 1, i64::MAX as u64)?;
        // Kafka's floor: room for a handful of entries; the time index keeps one slot for the roll.
        in_range("index_bytes_max", self.index_bytes_max.into(), 24, segment_bytes_max)?;
        in_range("index_interval_bytes", self.index_interval_bytes.into(), 0, segment_bytes_max)?;
        in_range("retention_ms", self.retention_ms.unwrap_or(0), 0, i64::MAX as u64)?;
        in_range("batch_bytes_max", self.batch_bytes_max.into(), 61, segment_bytes_max)?;
        if !(0.0..=1.0).contains(&self.min_cleanable_dirty_ratio) {
            let reason = format!("{} is not within 0 to 1", self.min_cleanable_dirty_ratio);
            return Err(Error::Config { key: "min_cleanable_dirty_ratio", reason });
        }
        in_range("min_compaction_lag_ms", self.min_compaction_lag_ms, 0, i64::MAX as u64)?;
        in_range("max_compaction_lag_ms", self.max_compaction_lag_ms, 1, i64::MAX as u64)?;
        in_range("delete_retention_ms", self.delete_retention_ms, 0, i64::MAX as u64)?;
        if self.min_compaction_lag_ms > self.max_compaction_lag_ms {
            let reason = "is over max_compaction_lag_ms".into();
            return Err(Error::Config { key: "min_compaction_lag_ms", reason });
        }
        Ok(())
    }

    /// Oldest an active segment gets: Kafka's `LogConfig.maxSegmentMs`.
    pub(crate) fn segment_ms_max(&self) -> u64 {
        match self.cleanup_policy.compacts() {
            true => self.segment_ms.min(self.max_compaction_lag_ms),
            false => self.segment_ms,
        }
    }
}

fn in_range(key: &'static str, value: u64, min: u64, max: u64) -> Result<()> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(Error::Config { key, reason: format!("{value} is not within {min} to {max}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_out_of_range_name_their_key() {
        let mut config = Config::new("d");
        assert!(config.check().is_ok());
        config.shards = 0;
        assert!(matches!(config.check(), Err(Error::Config { key: "shards", .. })));
        config.shards = 1;
        config.partition.segment_bytes = 1 << 31;
        assert!(matches!(config.check(), Err(Error::Config { key: "segment_bytes", .. })));
    }
}
