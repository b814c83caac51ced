//! Every setting of a partition by name: how its value is written, read and put into
//! [`PartitionSettings`]. One row each; files, the program and hosts use the same names.

#![forbid(unsafe_code)]

use super::change::limit_text;
use super::{CleanupPolicy, HighWatermark, PartitionSettings, RetentionClock};
use crate::format::{Codec, TimestampType};
use std::ops::RangeInclusive;
use std::str::FromStr;

/// One setting.
pub(crate) struct Key {
    /// Ours, with its unit.
    pub(crate) name: &'static str,
    /// Kafka's name for a topic's setting; empty if it has none.
    pub(crate) kafka: &'static str,
    pub(crate) get: fn(&PartitionSettings) -> String,
    pub(crate) set: fn(&mut PartitionSettings, &str) -> Result<(), String>,
}

/// A setting of Kafka that is stored for the tools of a host: its name, its default, and how a value is checked.
macro_rules! kept {
    ($name:literal, $default:literal, $checked:expr) => {
        Key {
            name: $name,
            kafka: $name,
            get: |c| c.kept.get($name).cloned().unwrap_or_else(|| $default.into()),
            set: |c, v| $checked(v).map(|value| drop(c.kept.insert($name, value))),
        }
    };
}

/// All of them, by name. A new one needs a field in [`PartitionSettings`] and a row here.
pub(crate) const KEYS: &[Key] = &[
    Key {
        name: "batch_bytes_max",
        kafka: "max.message.bytes",
        get: |c| c.batch_bytes_max.to_string(),
        set: |c, v| put(&mut c.batch_bytes_max, number(v)),
    },
    Key {
        name: "cleanup_paused_by",
        kafka: "",
        get: |c| c.cleanup_paused_by.clone().unwrap_or_else(|| NONE.into()),
        set: |c, v| put(&mut c.cleanup_paused_by, word(v)),
    },
    Key {
        name: "cleanup_policy",
        kafka: "cleanup.policy",
        get: |c| if c.has_no_policy { NONE.into() } else { c.cleanup_policy.to_string() },
        set: set_policy,
    },
    kept!("compression.gzip.level", "-1", |v| whole(v, -1..=9)),
    kept!("compression.lz4.level", "9", |v| whole(v, 1..=17)),
    kept!("compression.zstd.level", "3", |v| whole(v, -131_072..=22)),
    Key {
        name: "compression_type",
        kafka: "compression.type",
        get: |c| compression_name(c.compression_type).into(),
        set: |c, v| put(&mut c.compression_type, compression(v)),
    },
    Key {
        name: "delete_retention_ms",
        kafka: "delete.retention.ms",
        get: |c| c.delete_retention_ms.to_string(),
        set: |c, v| put(&mut c.delete_retention_ms, number(v)),
    },
    kept!("errors.deadletterqueue.group.enable", "false", truth),
    kept!("file.delete.delay.ms", "60000", |v| whole(v, 0..=i64::MAX)),
    kept!("flush.messages", "9223372036854775807", |v| whole(v, 1..=i64::MAX)),
    kept!("flush.ms", "9223372036854775807", |v| whole(v, 0..=i64::MAX)),
    kept!("follower.replication.throttled.replicas", "", replicas),
    Key {
        name: "high_watermark",
        kafka: "",
        get: |c| high_watermark_name(c.high_watermark).into(),
        set: |c, v| put(&mut c.high_watermark, high_watermark(v)),
    },
    Key {
        name: "index_bytes_max",
        kafka: "segment.index.bytes",
        get: |c| c.index_bytes_max.to_string(),
        set: |c, v| put(&mut c.index_bytes_max, number(v)),
    },
    Key {
        name: "index_interval_bytes",
        kafka: "index.interval.bytes",
        get: |c| c.index_interval_bytes.to_string(),
        set: |c, v| put(&mut c.index_interval_bytes, number(v)),
    },
    kept!("leader.replication.throttled.replicas", "", replicas),
    kept!("local.retention.bytes", "-2", |v| whole(v, -2..=i64::MAX)),
    kept!("local.retention.ms", "-2", |v| whole(v, -2..=i64::MAX)),
    kept!("max.decompressed.message.bytes", "2147483639", |v| whole(v, 1..=2_147_483_639)),
    Key {
        name: "max_compaction_lag_ms",
        kafka: "max.compaction.lag.ms",
        get: |c| c.max_compaction_lag_ms.to_string(),
        set: |c, v| put(&mut c.max_compaction_lag_ms, number(v)),
    },
    Key {
        name: "message_timestamp_after_max_ms",
        kafka: "message.timestamp.after.max.ms",
        get: |c| limit_text(c.message_timestamp_after_max_ms),
        set: |c, v| put(&mut c.message_timestamp_after_max_ms, limit(v)),
    },
    Key {
        name: "message_timestamp_before_max_ms",
        kafka: "message.timestamp.before.max.ms",
        get: |c| limit_text(c.message_timestamp_before_max_ms),
        set: |c, v| put(&mut c.message_timestamp_before_max_ms, limit(v)),
    },
    Key {
        name: "message_timestamp_type",
        kafka: "message.timestamp.type",
        get: |c| timestamp_type_name(c.message_timestamp_type).into(),
        set: |c, v| put(&mut c.message_timestamp_type, timestamp_type(v)),
    },
    kept!("min.insync.replicas", "1", |v| whole(v, 1..=i32::MAX.into())),
    Key {
        name: "min_cleanable_dirty_ratio",
        kafka: "min.cleanable.dirty.ratio",
        get: |c| c.min_cleanable_dirty_ratio.to_string(),
        set: |c, v| put(&mut c.min_cleanable_dirty_ratio, number(v)),
    },
    Key {
        name: "min_compaction_lag_ms",
        kafka: "min.compaction.lag.ms",
        get: |c| c.min_compaction_lag_ms.to_string(),
        set: |c, v| put(&mut c.min_compaction_lag_ms, number(v)),
    },
    kept!("preallocate", "false", truth),
    Key {
        name: "producer_id_expiration_ms",
        kafka: "",
        get: |c| c.producer_id_expiration_ms.to_string(),
        set: |c, v| put(&mut c.producer_id_expiration_ms, number(v)),
    },
    kept!("remote.copy.lag.bytes", "-1", |v| whole(v, -1..=i64::MAX)),
    kept!("remote.copy.lag.ms", "0", |v| whole(v, -1..=i64::MAX)),
    kept!("remote.log.copy.disable", "false", truth),
    kept!("remote.log.delete.on.disable", "false", truth),
    kept!("remote.storage.enable", "false", truth),
    Key {
        name: "retention_bytes",
        kafka: "retention.bytes",
        get: |c| limit_text(c.retention_bytes),
        set: |c, v| put(&mut c.retention_bytes, limit(v)),
    },
    Key {
        name: "retention_clock",
        kafka: "",
        get: |c| c.retention_clock.name().into(),
        set: |c, v| put(&mut c.retention_clock, clock(v)),
    },
    Key {
        name: "retention_ms",
        kafka: "retention.ms",
        get: |c| limit_text(c.retention_ms),
        set: |c, v| put(&mut c.retention_ms, limit(v)),
    },
    Key {
        name: "retention_records",
        kafka: "",
        get: |c| limit_text(c.retention_records),
        set: |c, v| put(&mut c.retention_records, limit(v)),
    },
    Key {
        name: "segment_bytes",
        kafka: "segment.bytes",
        get: |c| c.segment_bytes.to_string(),
        set: |c, v| put(&mut c.segment_bytes, number(v)),
    },
    Key {
        name: "segment_jitter_ms",
        kafka: "segment.jitter.ms",
        get: |c| c.segment_jitter_ms.to_string(),
        set: |c, v| put(&mut c.segment_jitter_ms, number(v)),
    },
    Key {
        name: "segment_ms",
        kafka: "segment.ms",
        get: |c| c.segment_ms.to_string(),
        set: |c, v| put(&mut c.segment_ms, number(v)),
    },
    kept!("unclean.leader.election.enable", "false", truth),
];

/// The settings that are fields of [`crate::PartitionConfig`], which never gets another one.
pub(super) const FIELDS: [&str; 16] = [
    "batch_bytes_max",
    "cleanup_policy",
    "delete_retention_ms",
    "high_watermark",
    "index_bytes_max",
    "index_interval_bytes",
    "max_compaction_lag_ms",
    "min_cleanable_dirty_ratio",
    "min_compaction_lag_ms",
    "producer_id_expiration_ms",
    "retention_bytes",
    "retention_clock",
    "retention_ms",
    "retention_records",
    "segment_bytes",
    "segment_ms",
];

/// Finds a setting by our name or Kafka's.
pub(crate) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name || !key.kafka.is_empty() && key.kafka == name)
}

pub(crate) fn put<T>(place: &mut T, value: Result<T, String>) -> Result<(), String> {
    value.map(|value| *place = value)
}

pub(crate) fn number<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text:?} is not a number in its range"))
}

/// A limit, or `none`; −1 as in Kafka.
pub(crate) fn limit<T: FromStr>(text: &str) -> Result<Option<T>, String> {
    match text {
        "none" | "-1" => Ok(None),
        text => text.parse().map(Some).map_err(|_| format!("{text:?} is not a number or \"none\"")),
    }
}

/// The value of a setting that is switched off.
const NONE: &str = "none";
/// The longest word that says why cleanup is paused.
const WORD_BYTES_MAX: usize = 1024;

/// Kafka writes an empty list for a topic that is neither deleted from nor compacted.
fn set_policy(settings: &mut PartitionSettings, text: &str) -> Result<(), String> {
    let is_none = text.is_empty() || text == NONE;
    settings.cleanup_policy = if is_none { CleanupPolicy::Delete } else { text.parse()? };
    settings.has_no_policy = is_none;
    Ok(())
}

fn word(text: &str) -> Result<Option<String>, String> {
    let fits = (1..=WORD_BYTES_MAX).contains(&text.len());
    match fits && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok((text != NONE).then(|| text.to_owned())),
        false => Err(format!("{text:?} is not one word of at most {WORD_BYTES_MAX} ASCII letters")),
    }
}

fn whole(text: &str, range: RangeInclusive<i64>) -> Result<String, String> {
    let value = text.parse().ok().filter(|value| range.contains(value));
    let value = value.ok_or_else(|| {
        format!("{text:?} is not a whole number of {} to {}", range.start(), range.end())
    })?;
    Ok(value.to_string())
}

fn truth(text: &str) -> Result<String, String> {
    match text {
        "true" | "false" => Ok(text.into()),
        _ => Err(format!("{text:?} is neither \"true\" nor \"false\"")),
    }
}

/// Replicas as Kafka writes them, `partition:broker` with commas between; `*` for all.
fn replicas(text: &str) -> Result<String, String> {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_replica = |replica: &str| {
        replica.split_once(':').is_some_and(|(one, other)| is_number(one) && is_number(other))
    };
    match text.is_empty() || text == "*" || text.split(',').all(is_replica) {
        true => Ok(text.into()),
        false => Err(format!("{text:?} is not of the form \"partition:broker,partition:broker\"")),
    }
}

/// What Kafka calls records without compression, where it is asked of a topic.
const UNCOMPRESSED: &str = "uncompressed";

fn compression_name(codec: Option<Codec>) -> &'static str {
    match codec {
        None => "producer",
        Some(Codec::None) => UNCOMPRESSED,
        Some(codec) => codec.name(),
    }
}

fn compression(text: &str) -> Result<Option<Codec>, String> {
    let all = || [None].into_iter().chain(Codec::ALL.map(Some));
    let found = all().find(|codec| compression_name(*codec) == text);
    found.ok_or_else(|| {
        let names: Vec<&str> = all().map(compression_name).collect();
        format!("{text:?} is not one of {}", names.join(", "))
    })
}

fn timestamp_type_name(of: TimestampType) -> &'static str {
    match of {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

fn timestamp_type(text: &str) -> Result<TimestampType, String> {
    let both = [TimestampType::CreateTime, TimestampType::LogAppendTime];
    let found = both.into_iter().find(|of| timestamp_type_name(*of) == text);
    found.ok_or_else(|| format!("{text:?} is neither \"CreateTime\" nor \"LogAppendTime\""))
}

fn high_watermark_name(mode: HighWatermark) -> &'static str {
    match mode {
        HighWatermark::FollowsLogEnd => "follows-log-end",
        HighWatermark::SetByHost => "set-by-host",
    }
}

fn high_watermark(text: &str) -> Result<HighWatermark, String> {
    let both = [HighWatermark::FollowsLogEnd, HighWatermark::SetByHost];
    let found = both.into_iter().find(|mode| high_watermark_name(*mode) == text);
    found.ok_or_else(|| format!("{text:?} is neither \"follows-log-end\" nor \"set-by-host\""))
}

fn clock(text: &str) -> Result<RetentionClock, String> {
    let found = RetentionClock::ALL.into_iter().find(|clock| clock.name() == text);
    found.ok_or_else(|| format!("{text:?} is not one of \"record\", \"earlier\", \"append\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::PartitionConfig;

    #[test]
    fn every_setting_reads_what_it_writes_and_names_are_sorted_and_single() {
        let config = PartitionConfig {
            segment_bytes: 4096,
            segment_ms: 5,
            index_bytes_max: 240,
            index_interval_bytes: 7,
            batch_bytes_max: 100,
            high_watermark: HighWatermark::SetByHost,
            producer_id_expiration_ms: 11,
            cleanup_policy: crate::config::CleanupPolicy::CompactAndDelete,
            min_cleanable_dirty_ratio: 0.25,
            min_compaction_lag_ms: 12,
            max_compaction_lag_ms: 13,
            delete_retention_ms: 14,
            retention_ms: None,
            retention_bytes: Some(8),
            retention_records: Some(9),
            retention_clock: RetentionClock::Record,
        };
        let kept = [
            ("compression.gzip.level", "9"),
            ("compression.lz4.level", "17"),
            ("compression.zstd.level", "-5"),
            ("errors.deadletterqueue.group.enable", "true"),
            ("file.delete.delay.ms", "0"),
            ("flush.messages", "1"),
            ("flush.ms", "18"),
            ("follower.replication.throttled.replicas", "*"),
            ("leader.replication.throttled.replicas", "0:1,1:1"),
            ("local.retention.bytes", "-1"),
            ("local.retention.ms", "19"),
            ("max.decompressed.message.bytes", "22"),
            ("min.insync.replicas", "2"),
            ("preallocate", "true"),
            ("remote.copy.lag.bytes", "20"),
            ("remote.copy.lag.ms", "21"),
            ("remote.log.copy.disable", "true"),
            ("remote.log.delete.on.disable", "true"),
            ("remote.storage.enable", "true"),
            ("unclean.leader.election.enable", "true"),
        ];
        let other = PartitionSettings {
            config,
            awaits_defaults: false,
            cleanup_paused_by: Some("of.tomorrow".into()),
            has_no_policy: false,
            compression_type: Some(Codec::Zstd),
            kept: kept.map(|(name, value)| (name, value.to_owned())).into(),
            message_timestamp_after_max_ms: Some(15),
            message_timestamp_before_max_ms: Some(16),
            message_timestamp_type: TimestampType::LogAppendTime,
            segment_jitter_ms: 17,
        };
        let mut rebuilt = PartitionSettings::default();
        for key in KEYS {
            let (default, changed) = ((key.get)(&rebuilt), (key.get)(&other));
            assert_ne!(default, changed, "{} is not in this test", key.name);
            (key.set)(&mut rebuilt, &changed).unwrap();
            assert_eq!((key.get)(&rebuilt), changed, "{}", key.name);
            assert!((key.set)(&mut rebuilt, "x y").is_err(), "{}", key.name);
        }
        // A setting without a row would be lost by a restart.
        assert_eq!(rebuilt, other);
        assert!(KEYS.is_sorted_by(|a, b| a.name < b.name));
        assert_eq!(find("retention.ms").unwrap().name, "retention_ms");
        assert!(find("").is_none() && find("no.such").is_none());
        assert_eq!(limit::<u64>("-1").unwrap(), None);
    }
}
