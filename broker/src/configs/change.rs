//! What a request changes of a topic's settings: checked as Kafka does, then handed to the engine (Kafka: `ConfigurationControlManager`).

#![forbid(unsafe_code)]

use super::Defaults;
use super::check::parts_of;
use super::served::check_lags;
use super::topic::{Key, Kind, find};
use crate::error::{Refused, described};
use loglane::SettingsChange;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeMap;

/// Longest value that Kafka stores.
const VALUE_BYTES_MAX: usize = 32_767;

/// The settings that are stored for a topic, by Kafka's names.
pub(crate) type Stored = BTreeMap<&'static str, String>;

/// What becomes of one setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change<'a> {
    Set(&'a str),
    Delete,
    /// Adds to a list what it does not have.
    Append(&'a str),
    /// Takes from a list.
    Subtract(&'a str),
}

/// What the engine is to change, and what is stored afterwards.
pub(crate) fn change<'a>(
    defaults: &Defaults,
    stored: &Stored,
    changes: impl IntoIterator<Item = (&'a str, Change<'a>)>,
) -> Result<(SettingsChange, Stored), Refused> {
    let (mut for_engine, mut after) = (SettingsChange::new(), stored.clone());
    for (name, change) in changes {
        let key = match (find(name), change) {
            (Some(key), _) => key,
            // It is gone already.
            (None, Change::Delete) => continue,
            (None, Change::Set(_)) => return refuse(format!("Unknown topic config name: {name}")),
            (None, Change::Append(_)) => return Err(no_list("APPEND", name)),
            (None, Change::Subtract(_)) => return Err(no_list("SUBTRACT", name)),
        };
        let value = match change {
            Change::Delete => {
                after.remove(key.name);
                for_engine = for_engine.unset(key.name).map_err(described)?;
                continue;
            }
            Change::Set(value) => value.to_owned(),
            Change::Append(more) => {
                let mut parts = key.parts("APPEND", defaults, &after)?;
                let new = parts_of(more).filter(|part| !parts.iter().any(|known| known == part));
                let new: Vec<String> = new.map(str::to_owned).collect();
                parts.extend(new);
                parts.join(",")
            }
            Change::Subtract(less) => {
                let mut parts = key.parts("SUBTRACT", defaults, &after)?;
                parts.retain(|part| !parts_of(less).any(|gone| gone == part));
                parts.join(",")
            }
        };
        if value.len() > VALUE_BYTES_MAX {
            return refuse(format!(
                "The configuration value cannot be added because it exceeds the maximum value size of \
                 {VALUE_BYTES_MAX} bytes."
            ));
        }
        let value = key.served(&value).or_else(refuse)?;
        for_engine = for_engine.set(key.name, &key.for_engine(&value)).map_err(described)?;
        after.insert(key.name, value);
    }
    check_lags(defaults, &after).or_else(refuse)?;
    Ok((for_engine, after))
}

impl Key {
    /// The parts of a list as it is now.
    fn parts(
        &self,
        operation: &str,
        defaults: &Defaults,
        stored: &Stored,
    ) -> Result<Vec<String>, Refused> {
        if !matches!(self.kind, Kind::ListOf(_) | Kind::Replicas) {
            return Err(no_list(operation, self.name));
        }
        let now = stored.get(self.name).cloned().unwrap_or_else(|| defaults.value(self));
        Ok(parts_of(&now).map(str::to_owned).collect())
    }
}

fn no_list(operation: &str, name: &str) -> Refused {
    let message = format!("Can't {operation} to key {name} because its type is not LIST.");
    (Code::InvalidConfig, Some(message))
}

fn refuse<T>(message: String) -> Result<T, Refused> {
    Err((Code::InvalidConfig, Some(message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_grows_and_shrinks_from_what_holds() {
        let none = Stored::new();
        let append = [("cleanup.policy", Change::Append("compact"))];
        let (for_engine, after) = change(&Defaults::default(), &none, append).unwrap();
        assert_eq!(after["cleanup.policy"], "delete,compact");
        let same = SettingsChange::new().set("cleanup.policy", "delete,compact").unwrap();
        assert_eq!(for_engine, same);
        let subtract = [("cleanup.policy", Change::Subtract("delete"))];
        assert_eq!(
            change(&Defaults::default(), &after, subtract).unwrap().1["cleanup.policy"],
            "compact"
        );
        let (_, after) =
            change(&Defaults::default(), &after, [("cleanup.policy", Change::Delete)]).unwrap();
        assert!(after.is_empty());
    }

    #[test]
    fn what_does_not_fit_is_refused_with_kafkas_words() {
        let refused = [
            ("nope", Change::Set("1"), "Unknown topic config name: nope"),
            (
                "flush.ms",
                Change::Append("1"),
                "Can't APPEND to key flush.ms because its type is not LIST.",
            ),
            (
                "min.compaction.lag.ms",
                Change::Set("9"),
                "conflict topic config setting min.compaction.lag.ms (9) > max.compaction.lag.ms (8)",
            ),
        ];
        let stored = Stored::from([("max.compaction.lag.ms", "8".to_owned())]);
        for (name, wrong, message) in refused {
            let error = change(&Defaults::default(), &stored, [(name, wrong)]).unwrap_err();
            assert_eq!(error, (Code::InvalidConfig, Some(message.to_owned())));
        }
        assert!(change(&Defaults::default(), &stored, [("nope", Change::Delete)]).is_ok());
        let remote =
            change(&Defaults::default(), &stored, [("remote.storage.enable", Change::Set("true"))]);
        assert!(remote.unwrap_err().1.unwrap().starts_with("Tiered Storage"));
    }
}
