//! Settings of topics: the arguments that set them, and the text that shows them.

#![forbid(unsafe_code)]

use crate::arguments::setting;
use crate::failure::Failure;
use clap::Args;
use loglane::{Error, PartitionView, SettingsChange};
use serde_json::{Map, Value, json};

/// Arguments that set a topic's settings.
#[derive(Args)]
pub(crate) struct SettingArgs {
    /// How long records stay, e.g. 7d or a number of ms, or none; Kafka's retention.ms
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    retention_ms: Option<String>,
    /// Delete the oldest segments as long as this many bytes of a partition stay, e.g. 10G, or none; Kafka's
    /// retention.bytes
    #[arg(long, value_name = "BYTES", allow_hyphen_values = true)]
    retention_bytes: Option<String>,
    /// Delete the oldest segments as long as this many records of a partition stay, or none
    #[arg(long, value_name = "N")]
    retention_records: Option<String>,
    /// The time from which the age of a segment counts: record (its largest timestamp, as in Kafka), append (its last
    /// append), or earlier (the earlier of both)
    #[arg(long, value_name = "CLOCK")]
    retention_clock: Option<String>,
    /// Largest segment file, e.g. 256M
    #[arg(long, value_name = "BYTES")]
    segment_bytes: Option<String>,
    /// The age at which a segment ends with the next append, e.g. 1d or a number of ms
    #[arg(long, value_name = "TIME")]
    segment_ms: Option<String>,
    /// Any setting by its name, e.g. index_interval_bytes=4096; Kafka's names work too. Can be given more than once
    #[arg(long, alias = "config", value_name = "NAME=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
}

/// `NAME=VALUE`.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write it NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl SettingArgs {
    /// Adds the arguments to a change of settings.
    pub(crate) fn into(self, mut change: SettingsChange) -> Result<SettingsChange, Failure> {
        let named = [
            ("retention_ms", self.retention_ms),
            ("retention_bytes", self.retention_bytes),
            ("retention_records", self.retention_records),
            ("retention_clock", self.retention_clock),
            ("segment_bytes", self.segment_bytes),
            ("segment_ms", self.segment_ms),
        ];
        let named = named.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        for (name, value) in named.chain(self.set) {
            change = change.set(&name, &setting(&name, &value)).map_err(wrong)?;
        }
        Ok(change)
    }
}

/// Adds settings to a change that are to have their defaults again.
pub(crate) fn unset(names: &[String], change: SettingsChange) -> Result<SettingsChange, Failure> {
    names.iter().try_fold(change, |change, name| change.unset(name).map_err(wrong))
}

fn wrong(error: Error) -> Failure {
    let next = "write times as 7d or in ms, and sizes as 64M or in bytes; \
                loglane topics describe NAME shows all settings";
    Failure::usage(error.to_string(), next)
}

/// The settings of a partition in one line. Those that are not stored are marked as defaults. Settings that the engine
/// only keeps for Kafka's tools are shown if they are set; their names have no underscore. So is a pause of the cleanup.
pub(crate) fn line(partition: &PartitionView) -> String {
    let stored = partition.stored_settings();
    let shown: Vec<String> = partition
        .settings()
        .into_iter()
        .filter(|(name, _)| name.contains('_') || stored.contains_key(*name))
        .filter(|(name, value)| *name != "cleanup_paused_by" || value != "none")
        .map(|(name, value)| match stored.contains_key(name) {
            true => format!("{name}={value}"),
            false => format!("{name}={value} (default)"),
        })
        .collect();
    shown.join(", ")
}

/// All settings of a partition, and the names of those that are stored.
pub(crate) fn object(partition: &PartitionView) -> Value {
    let all: Map<String, Value> =
        partition.settings().into_iter().map(|(n, v)| (n.to_owned(), json!(v))).collect();
    let stored: Vec<String> = partition.stored_settings().into_keys().collect();
    json!({ "values": all, "stored": stored })
}
