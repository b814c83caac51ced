//! The settings of one partition, as the engine uses them.
//!
//! Programs may name every field of [`PartitionConfig`], so that struct never gets another one. A new
//! setting of topics is a field of [`PartitionSettings`], and a row in `config/partition_keys.rs`.

#![forbid(unsafe_code)]

use super::{CleanupPolicy, PartitionConfig};
use crate::error::Result;
use crate::format::{Codec, TimestampType, ValidationRules};
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

/// Every setting of a partition. It reads like a [`PartitionConfig`].
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct PartitionSettings {
    /// The settings that have a field there.
    pub(crate) config: PartitionConfig,
    /// The host has not given the defaults of the topic yet ([`crate::EngineOptions::cleanup_waits_for_defaults`]).
    pub(crate) awaits_defaults: bool,
    /// While this is set, retention deletes nothing and the background compacts nothing. It is one word that says why, such
    /// as the name of a setting that the host cannot serve. Default `none`.
    pub(crate) cleanup_paused_by: Option<String>,
    /// `cleanup_policy` is `none`, which [`CleanupPolicy`] has no variant for. The field of `config` is `Delete` then.
    pub(crate) has_no_policy: bool,
    /// How a leader compresses the records that it appends (`compression.type`): `uncompressed`, `gzip`,
    /// `snappy`, `lz4`, `zstd`, or `producer` (default), which leaves them as they are. Records from a file
    /// or a socket stay as they are too, and so does an uncompressed batch of more than 16 MiB.
    pub(crate) compression_type: Option<Codec>,
    /// The engine does not use these settings of Kafka. It stores them for the tools of its host.
    pub(crate) kept: BTreeMap<&'static str, String>,
    /// A leader accepts records that are dated this much later than its clock
    /// (`message.timestamp.after.max.ms`). Default `None`: any date; in Kafka an hour.
    pub(crate) message_timestamp_after_max_ms: Option<u64>,
    /// A leader accepts records that are dated this much earlier than its clock
    /// (`message.timestamp.before.max.ms`). Default `None`: any date.
    pub(crate) message_timestamp_before_max_ms: Option<u64>,
    /// Which time a record has (`message.timestamp.type`): its own with `CreateTime` (default), or that of
    /// the leader's clock with `LogAppendTime`.
    pub(crate) message_timestamp_type: TimestampType,
    /// A segment may roll this much before `segment_ms`, so that many partitions do not roll together
    /// (`segment.jitter.ms`). Default 0.
    pub(crate) segment_jitter_ms: u64,
}

impl PartitionSettings {
    /// False if the engine must neither delete nor compact by itself, whatever the limits are.
    pub(crate) fn is_cleaned(&self) -> bool {
        !self.has_no_policy && !self.awaits_defaults && self.cleanup_paused_by.is_none()
    }

    /// The settings as a config. Limits that do not hold are not among them.
    pub(crate) fn to_config(&self) -> PartitionConfig {
        let config = self.config.clone();
        if self.is_cleaned() {
            return config;
        }
        PartitionConfig {
            retention_ms: None,
            retention_bytes: None,
            retention_records: None,
            ..config
        }
    }

    /// Earliest and latest timestamp that a record may have now; `None` if any will do.
    pub(crate) fn timestamps(&self, now_ms: impl FnOnce() -> i64) -> Option<(i64, i64)> {
        let (before, after) =
            (self.message_timestamp_before_max_ms, self.message_timestamp_after_max_ms);
        if (before, after) == (None, None) {
            return None;
        }
        let now_ms = now_ms();
        let earliest = before.map_or(i64::MIN, |before| now_ms.saturating_sub_unsigned(before));
        let latest = after.map_or(i64::MAX, |after| now_ms.saturating_add_unsigned(after));
        Some((earliest, latest))
    }

    /// What the topic asks of records now.
    pub(crate) fn asked(&self, now_ms: impl FnOnce() -> i64) -> ValidationRules {
        let (keys, codec) = (self.cleanup_policy.compacts(), self.compression_type);
        let (times, append_time) = match self.message_timestamp_type {
            TimestampType::CreateTime => (self.timestamps(now_ms), None),
            TimestampType::LogAppendTime => (None, Some(now_ms())),
        };
        ValidationRules { keys, times, append_time, codec }
    }

    /// True if a log of this size is at a limit, or over it.
    pub(crate) fn is_oversized(&self, bytes: u64, records: u64) -> bool {
        let is_at = |limit: Option<u64>, size: u64| limit.is_some_and(|limit| size >= limit);
        self.is_cleaned()
            && self.cleanup_policy != CleanupPolicy::Compact
            && (is_at(self.retention_bytes, bytes) || is_at(self.retention_records, records))
    }

    /// Checks that every value is in its range.
    pub(crate) fn check(&self) -> Result<()> {
        self.config.check()
    }
}

impl From<PartitionConfig> for PartitionSettings {
    fn from(config: PartitionConfig) -> PartitionSettings {
        PartitionSettings { config, ..PartitionSettings::default() }
    }
}

impl Deref for PartitionSettings {
    type Target = PartitionConfig;

    fn deref(&self) -> &PartitionConfig {
        &self.config
    }
}

impl DerefMut for PartitionSettings {
    fn deref_mut(&mut self) -> &mut PartitionConfig {
        &mut self.config
    }
}
