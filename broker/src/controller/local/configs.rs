//! AlterConfigs and IncrementalAlterConfigs of a single broker (Kafka: `ConfigurationControlManager`).

#![forbid(unsafe_code)]

use super::LocalController;
use crate::configs::resource::{BROKER, CLIENT_METRICS, GROUP, TOPIC, check_access, refuse};
use crate::configs::{self, Change, Defaults, Dynamic, Remembered, Source};
use crate::controller::altering::{Altered, Altering, ResourceChanges, check_all};
use crate::error::{Refused, described};
use crate::security::{Access, Operation};
use crate::topics::check_name;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeSet;

/// Makes all changes, one resource after the other.
pub(super) fn alter<R: Altering>(
    controller: &LocalController,
    access: &Access,
    asked: R,
) -> R::Response {
    asked.answered(check_all(&asked.wanted(), |wanted| {
        check_access(access, Operation::AlterConfigs, wanted.kind, wanted.name)?;
        alter_one(controller, wanted, R::IS_WHOLE, asked.only_validates())
    }))
}

fn alter_one(
    controller: &LocalController,
    wanted: &ResourceChanges<'_>,
    is_whole: bool,
    validate_only: bool,
) -> Altered {
    match wanted.kind {
        TOPIC if wanted.name.is_empty() => {
            refuse("Default topic resources are not allowed.".into())
        }
        TOPIC => alter_topic(controller, wanted, is_whole, validate_only),
        BROKER => alter_broker(controller, wanted, is_whole, validate_only),
        GROUP if wanted.name.is_empty() => {
            refuse("Default group resources are not allowed.".into())
        }
        GROUP => {
            let (options, group, changes) = (&controller.options, wanted.name, wanted.changes()?);
            controller.group_settings.change(options, group, &changes, is_whole, validate_only)
        }
        CLIENT_METRICS => refuse("This broker does not collect the metrics of clients.".into()),
        _ => wanted.alter_here(&controller.options, is_whole, validate_only),
    }
}

fn alter_topic(
    controller: &LocalController,
    wanted: &ResourceChanges<'_>,
    is_whole: bool,
    validate_only: bool,
) -> Altered {
    let (engine, topic) = (&controller.engine, wanted.name.as_str());
    check_name(topic)?;
    if controller.topics.by_name(topic).is_none() {
        let message = format!("The topic '{topic}' does not exist.");
        return Err((Code::UnknownTopicOrPartition, Some(message)));
    }
    let stored = configs::held(engine, topic).map_err(described)?;
    let mut changes = wanted.changes()?;
    let names: BTreeSet<&str> = changes.iter().map(|(name, _)| *name).collect();
    if is_whole {
        let others = stored.keys().filter(|name| !names.contains(*name));
        changes.extend(others.map(|name| (*name, Change::Delete)));
    }
    let (change, _) = configs::change(&controller.store.defaults(), &stored, changes)?;
    if validate_only {
        return Ok(());
    }
    let change = configs::resume(engine, topic, change, |name| names.contains(name));
    change.and_then(|change| controller.store.configure(topic, &change)).map_err(described)
}

/// A setting that holds only from a start on comes from Kafka, and can only be deleted.
fn alter_broker(
    controller: &LocalController,
    wanted: &ResourceChanges<'_>,
    is_whole: bool,
    validate_only: bool,
) -> Altered {
    let (options, level, changes) =
        (&controller.options, wanted.level(controller.options.node_id)?, wanted.changes()?);
    let mut remembered = Remembered::read(&options.dir).map_err(not_stored)?;
    let values =
        Dynamic { options, changed: remembered.changed() }.change(level, &changes, is_whole)?;
    for (name, _) in &changes {
        let set = values.get(*name).and_then(|value| Defaults::default().set(name, value));
        set.transpose().or_else(refuse)?;
    }
    controller.reconfiguration.check(remembered.changed(), level, &values)?;
    if validate_only {
        return Ok(());
    }
    match level {
        Source::Changed => remembered.of_broker = values,
        _ => remembered.of_all_brokers = values,
    }
    remembered.write(&options.dir).map_err(not_stored)?;
    controller.reconfiguration.apply(remembered.changed());
    controller.store.change_defaults(remembered.changed()).map_err(described)
}

pub(super) fn not_stored(error: std::io::Error) -> Refused {
    tracing::error!(%error, "cannot read or store the dynamic settings of the broker");
    (Code::KafkaStorageError, Some(error.to_string()))
}
