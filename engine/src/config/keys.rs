//! Every option of a data directory by name: how its value is written, read and put into
//! [`EngineOptions`]. One row each. Hosts in other languages set options by these names.

#![forbid(unsafe_code)]

use super::options::EngineOptions;
use super::partition_keys::{limit, number, put};
use crate::io::{BackendChoice, Switch};
use std::fmt::Display;

/// One option.
pub(crate) struct Key {
    /// Its name, with its unit.
    pub(crate) name: &'static str,
    pub(crate) get: fn(&EngineOptions) -> String,
    pub(crate) set: fn(&mut EngineOptions, &str) -> Result<(), String>,
}

/// A row for an option that is a number.
macro_rules! plain {
    ($name:literal, $($field:ident).+) => {
        Key {
            name: $name,
            get: |o| o.$($field).+.to_string(),
            set: |o, v| put(&mut o.$($field).+, number(v)),
        }
    };
}

/// A row for a number that may be `none`.
macro_rules! limited {
    ($name:literal, $($field:ident).+) => {
        Key {
            name: $name,
            get: |o| limit_text(o.$($field).+),
            set: |o, v| put(&mut o.$($field).+, limit(v)),
        }
    };
}

/// All of them, by name. A new option needs a field in `MoreOptions` and a row here; settings of
/// partitions are in `config/partition_keys.rs`.
pub(crate) const KEYS: &[Key] = &[
    Key {
        name: "backend",
        get: |o| name_of(&BACKENDS, o.config.backend),
        set: |o, v| put(&mut o.config.backend, one_of(&BACKENDS, v)),
    },
    plain!("checkpoint_interval_ms", config.checkpoint_interval_ms),
    Key {
        name: "chores_thread",
        get: |o| o.more.chores_thread.to_string(),
        set: |o, v| put(&mut o.more.chores_thread, flag(v)),
    },
    Key {
        name: "cleanup_waits_for_defaults",
        get: |o| o.more.cleanup_waits_for_defaults.to_string(),
        set: |o, v| put(&mut o.more.cleanup_waits_for_defaults, flag(v)),
    },
    Key {
        name: "cluster_member",
        get: |o| o.more.cluster_member.to_string(),
        set: |o, v| put(&mut o.more.cluster_member, flag(v)),
    },
    plain!("compaction_bytes_per_s", config.compaction_bytes_per_s),
    plain!("compaction_interval_ms", config.compaction_interval_ms),
    plain!("compaction_memory_bytes", config.compaction_memory_bytes),
    Key {
        name: "direct_writes",
        get: |o| name_of(&SWITCHES, o.more.direct_writes),
        set: |o, v| put(&mut o.more.direct_writes, one_of(&SWITCHES, v)),
    },
    plain!("file_delete_delay_ms", config.file_delete_delay_ms),
    Key {
        name: "host_driven",
        get: |o| o.config.host_driven.to_string(),
        set: |o, v| put(&mut o.config.host_driven, flag(v)),
    },
    plain!("inflight_bytes_max", config.inflight_bytes_max),
    Key {
        name: "leave_cluster",
        get: |o| o.more.leave_cluster.to_string(),
        set: |o, v| put(&mut o.more.leave_cluster, flag(v)),
    },
    plain!("lock_wait_ms", more.lock_wait_ms),
    plain!("mailbox_requests_max", config.mailbox_requests_max),
    Key {
        name: "mapped",
        get: |o| name_of(&SWITCHES, o.more.mapped),
        set: |o, v| put(&mut o.more.mapped, one_of(&SWITCHES, v)),
    },
    plain!("mapped_bytes_max", more.mapped_bytes_max),
    plain!("mappings_max", more.mappings_max),
    limited!("open_files_max", config.open_files_max),
    limited!("open_partitions_max", config.open_partitions_max),
    plain!("partition_idle_ms", config.partition_idle_ms),
    Key {
        name: "recycle_segments",
        get: |o| name_of(&SWITCHES, o.more.recycle_segments),
        set: |o, v| put(&mut o.more.recycle_segments, one_of(&SWITCHES, v)),
    },
    plain!("replay_bytes_max", config.replay_bytes_max),
    plain!("reserve_bytes", config.reserve_bytes),
    plain!("retention_check_interval_ms", config.retention_check_interval_ms),
    limited!("retention_total_bytes", config.retention_total_bytes),
    plain!("scrub_bytes_per_s", config.scrub_bytes_per_s),
    plain!("scrub_interval_ms", config.scrub_interval_ms),
    plain!("shards", config.shards),
];

/// Finds an option by its name.
pub(crate) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

fn limit_text(limit: Option<impl Display>) -> String {
    limit.map_or("none".into(), |limit| limit.to_string())
}

fn flag(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("{text:?} is neither \"true\" nor \"false\""))
}

const BACKENDS: [(&str, BackendChoice); 3] = [
    ("auto", BackendChoice::Auto),
    ("io_uring", BackendChoice::IoUring),
    ("plain", BackendChoice::Plain),
];

const SWITCHES: [(&str, Switch); 3] =
    [("auto", Switch::Auto), ("on", Switch::On), ("off", Switch::Off)];

fn name_of<T: Copy + PartialEq>(choices: &[(&str, T)], choice: T) -> String {
    choices.iter().find(|(_, known)| *known == choice).map_or("auto", |(name, _)| name).into()
}

fn one_of<T: Copy>(choices: &[(&str, T)], text: &str) -> Result<T, String> {
    let found = choices.iter().find(|(name, _)| *name == text).map(|(_, choice)| *choice);
    found.ok_or_else(|| {
        let names: Vec<String> = choices.iter().map(|(name, _)| format!("{name:?}")).collect();
        format!("{text:?} is not one of {}", names.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::partition_keys as of_partitions;

    #[test]
    fn every_option_reads_what_it_writes_and_has_a_name_of_its_own() {
        let mut options = EngineOptions::new("d");
        for key in KEYS {
            let before = (key.get)(&options);
            let other = match before.as_str() {
                "auto" if key.name == "backend" => "plain",
                "auto" => "off",
                "false" => "true",
                "7" => "8",
                _ => "7",
            };
            (key.set)(&mut options, other).unwrap();
            assert_eq!((key.get)(&options), other, "{}", key.name);
            assert!((key.set)(&mut options, "x y").is_err(), "{}", key.name);
            assert!(of_partitions::find(key.name).is_none(), "{} is a partition's too", key.name);
        }
        assert!(KEYS.is_sorted_by(|a, b| a.name < b.name));
    }
}
