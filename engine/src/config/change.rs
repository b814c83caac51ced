//! A change of settings, as hosts write it down; and settings by name.

#![forbid(unsafe_code)]

use super::partition_keys as keys;
use super::{PartitionConfig, PartitionSettings, RetentionClock};
use crate::error::{Error, Result};
use std::collections::BTreeMap;

/// Settings as text, by our name.
pub(crate) type Values = BTreeMap<String, String>;

/// Settings to set, and settings to take back, of a topic or a partition. Names and values are those of
/// [`crate::PartitionConfig`]; Kafka's names of topic settings are understood as well.
///
/// ```
/// # use loglane::SettingsChange;
/// let change = SettingsChange::new().retention_ms(Some(60_000)).set("segment.bytes", "1048576")?;
/// # Ok::<(), loglane::Error>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SettingsChange {
    /// `None` takes a setting back.
    changes: BTreeMap<&'static str, Option<String>>,
}

impl SettingsChange {
    /// Changes nothing.
    #[must_use]
    pub fn new() -> SettingsChange {
        SettingsChange::default()
    }

    /// Sets a setting by name: ours (`retention_ms`) or Kafka's (`retention.ms`). Limits take `none`
    /// (or Kafka's −1) for no limit.
    ///
    /// # Errors
    /// [`Error::Config`] for a name that is none, or a value that does not parse.
    pub fn set(mut self, name: &str, value: &str) -> Result<SettingsChange> {
        let key = keys::find(name).ok_or_else(|| unknown(name))?;
        let mut probe = PartitionSettings::default();
        (key.set)(&mut probe, value).map_err(|reason| Error::Config { key: key.name, reason })?;
        // A list stays in the order in which it was given, as in Kafka.
        let is_list = value.contains(',');
        let value = if is_list { value.to_owned() } else { (key.get)(&probe) };
        self.changes.insert(key.name, Some(value));
        Ok(self)
    }

    /// Takes a setting back: what is behind it holds again, the topic's or the engine's default.
    ///
    /// # Errors
    /// [`Error::Config`] for a name that is none.
    pub fn unset(mut self, name: &str) -> Result<SettingsChange> {
        let key = keys::find(name).ok_or_else(|| unknown(name))?;
        self.changes.insert(key.name, None);
        Ok(self)
    }

    /// [`crate::PartitionConfig::retention_ms`].
    #[must_use]
    pub fn retention_ms(self, limit: Option<u64>) -> SettingsChange {
        self.put("retention_ms", limit_text(limit))
    }

    /// [`crate::PartitionConfig::retention_bytes`].
    #[must_use]
    pub fn retention_bytes(self, limit: Option<u64>) -> SettingsChange {
        self.put("retention_bytes", limit_text(limit))
    }

    /// [`crate::PartitionConfig::retention_records`].
    #[must_use]
    pub fn retention_records(self, limit: Option<u64>) -> SettingsChange {
        self.put("retention_records", limit_text(limit))
    }

    /// [`crate::PartitionConfig::retention_clock`].
    #[must_use]
    pub fn retention_clock(self, clock: RetentionClock) -> SettingsChange {
        self.put("retention_clock", clock.name().into())
    }

    /// [`crate::PartitionConfig::segment_bytes`].
    #[must_use]
    pub fn segment_bytes(self, bytes: u32) -> SettingsChange {
        self.put("segment_bytes", bytes.to_string())
    }

    /// [`crate::PartitionConfig::segment_ms`].
    #[must_use]
    pub fn segment_ms(self, ms: u64) -> SettingsChange {
        self.put("segment_ms", ms.to_string())
    }

    /// True if it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// True if these settings would not be the same after it.
    pub(crate) fn changes(&self, settings: &Values) -> bool {
        self.changes.iter().any(|(name, value)| settings.get(*name) != value.as_ref())
    }

    fn put(mut self, name: &'static str, value: String) -> SettingsChange {
        self.changes.insert(name, Some(value));
        self
    }

    /// Sets in `settings` what the change sets; what it takes back stays as it is there.
    pub(crate) fn apply(&self, settings: &mut PartitionSettings) {
        let mut values = Values::new();
        self.apply_to(&mut values);
        apply(&values, settings);
    }

    pub(crate) fn apply_to(&self, values: &mut Values) {
        for (name, value) in &self.changes {
            match value {
                Some(value) => values.insert((*name).to_owned(), value.clone()),
                None => values.remove(*name),
            };
        }
    }
}

pub(crate) fn limit_text(limit: Option<u64>) -> String {
    limit.map_or("none".into(), |limit| limit.to_string())
}

fn unknown(name: &str) -> Error {
    let shown: String = name.chars().take(80).collect();
    Error::Config { key: "setting", reason: format!("there is none of the name {shown:?}") }
}

/// Sets one field of a config by name.
pub(crate) fn set(config: &mut PartitionConfig, name: &str, value: &str) -> Result<()> {
    let key = keys::find(name).ok_or_else(|| unknown(name))?;
    if !keys::FIELDS.contains(&key.name) {
        let reason = "PartitionConfig has no field for it: use SettingsChange or EngineOptions";
        return Err(Error::Config { key: key.name, reason: reason.into() });
    }
    let mut settings = PartitionSettings::from(config.clone());
    (key.set)(&mut settings, value).map_err(|reason| Error::Config { key: key.name, reason })?;
    if settings.has_no_policy {
        let reason = "PartitionConfig has no value for none: use SettingsChange or EngineOptions";
        return Err(Error::Config { key: key.name, reason: reason.into() });
    }
    *config = settings.config;
    Ok(())
}

/// Names and values of a config's fields, in the order of their names.
pub(crate) fn fields_of(config: &PartitionConfig) -> Vec<(&'static str, String)> {
    let mut all = all_of(&PartitionSettings::from(config.clone()));
    all.retain(|(name, _)| keys::FIELDS.contains(name));
    all
}

/// Names and values of a partition's settings as they hold, in the order of their names.
pub(crate) fn all_of(settings: &PartitionSettings) -> Vec<(&'static str, String)> {
    keys::KEYS.iter().map(|key| (key.name, (key.get)(settings))).collect()
}

/// Puts stored values into a config; what this version does not know is passed over.
pub(crate) fn apply(values: &Values, config: &mut PartitionSettings) {
    for (name, value) in values {
        if let Some(key) = keys::find(name)
            && let Err(reason) = (key.set)(config, value)
        {
            // Checked when it was stored and when it was read.
            tracing::error!(setting = key.name, reason, "ignoring an invalid stored setting");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_takes_both_names_and_refuses_what_does_not_parse() {
        let change = SettingsChange::new().set("retention.ms", "-1").unwrap();
        assert_eq!(change, SettingsChange::new().retention_ms(None));
        let change = change.retention_ms(Some(5)).unset("segment_bytes").unwrap();
        let mut values = Values::from([("segment_bytes".into(), "9".into())]);
        change.apply_to(&mut values);
        assert_eq!(values, Values::from([("retention_ms".into(), "5".into())]));
        for (name, value) in [("retention_ms", "a day"), ("retentoin_ms", "1"), ("", "")] {
            let error = SettingsChange::new().set(name, value).unwrap_err();
            assert!(matches!(error, Error::Config { .. }), "{error}");
        }
    }
}
