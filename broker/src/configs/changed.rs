//! The dynamic settings of a broker: what tools are told of them, and what the log says of those that do not hold (Kafka: `DynamicBrokerConfig`).

#![forbid(unsafe_code)]

use super::{Defaults, Options, Setting, Source, Values, broker, kafka};
use crate::security::{of_one_listener, without_mechanism};
use std::collections::BTreeMap;

pub(crate) const CORDONED: &str = "cordoned.log.dirs";

/// True for a dynamic setting that a single broker applies when it starts, and not while it runs.
pub(crate) fn holds_after_a_start(name: &str) -> bool {
    let is_dynamic = kafka::find(name).is_some_and(|known| known.mode != kafka::Mode::ReadOnly);
    is_dynamic && broker::has(name) && !limits_connections(name)
}

/// True for a dynamic setting that the broker applies while it runs, or that concerns its controllers alone.
pub(crate) fn holds_at_once(options: &Options, name: &str) -> bool {
    let of_listener = of_one_listener(name).map(|(_, own)| own);
    Defaults::has(name)
        || limits_connections(name)
        || of_listener.is_some_and(is_of_store) && listens_as(options, name)
        || name.ends_with(".replication.throttled.rate")
        || name == CORDONED && options.joins_cluster()
}

/// True for a dynamic setting that holds when the broker has started with it.
pub(crate) fn holds(options: &Options, name: &str) -> bool {
    holds_at_once(options, name) || !options.joins_cluster() && holds_after_a_start(name)
}

/// Whether the broker has the listener that a name begins with, or connects to it.
fn listens_as(options: &Options, name: &str) -> bool {
    let Some((listener, _)) = of_one_listener(name) else { return false };
    let unnamed = options.listeners().into_iter().skip(options.listener_names.len());
    let named = options
        .listener_names
        .iter()
        .chain(options.membership.iter().map(|member| &member.outgoing.listener));
    let mut all =
        named.map(String::as_str).chain(unnamed.map(|listener| listener.protocol() as &str));
    all.any(|known| known.eq_ignore_ascii_case(listener))
}

pub(crate) fn limits_connections(name: &str) -> bool {
    let of_both = ["max.connection.creation.rate", "max.connections"];
    match of_one_listener(name) {
        Some((_, own)) => of_both.contains(&own),
        None => {
            of_both.contains(&name)
                || ["max.connections.per.ip", "max.connections.per.ip.overrides"].contains(&name)
        }
    }
}

/// True for a setting of a keystore or a truststore, without the prefix of its listener.
pub(crate) fn is_of_store(name: &str) -> bool {
    ["ssl.keystore.", "ssl.truststore.", "ssl.key."].iter().any(|start| name.starts_with(start))
        && kafka::find(name).is_some()
}

/// Writes to the log which dynamic settings do not hold. Values are left out, since some are secret.
pub(crate) fn tell_of_unserved(options: &Options, changed: [(Source, &Values); 2]) {
    let names = changed.iter().flat_map(|(_, values)| values.keys());
    let names: Vec<&str> = names.map(String::as_str).filter(|name| !holds(options, name)).collect();
    if !names.is_empty() {
        tracing::warn!(
            settings = names.join(","),
            "these dynamic settings have no effect on this broker; it goes by its file"
        );
    }
    for (setting, why) in options.topic_defaults.changed(changed).all_unserved() {
        tracing::warn!(
            setting,
            why,
            "a dynamic default of topics cannot be served; change or delete it with kafka-configs.sh"
        );
    }
}

/// Adds dynamic settings to those of the broker.
pub(crate) fn add_changed(all: &mut Vec<Setting>, source: Source, values: &Values) {
    for (name, value) in values {
        let Some(name) = kafka::find(name).map(|known| known.name) else { continue };
        let value = (!is_secret(name)).then(|| value.clone());
        match all.iter_mut().find(|setting| setting.name == name) {
            Some(setting) => {
                let synonym = value.clone().map(|value| (source, name, value));
                setting.synonyms.splice(0..0, synonym);
                (setting.value, setting.source, setting.is_read_only) = (value, source, false);
            }
            None => all.push(changed_setting(name, source, value)),
        }
    }
}

/// The dynamic settings that begin with `listener.name.`, by their whole names.
pub(crate) fn changed_of_listeners(source: Source, values: &Values) -> BTreeMap<String, Setting> {
    let all = values.iter().filter_map(|(whole, value)| {
        let name = kafka::find(without_mechanism(of_one_listener(whole)?.1))?.name;
        Some((
            whole.clone(),
            changed_setting(name, source, (!is_secret(name)).then(|| value.clone())),
        ))
    });
    all.collect()
}

/// A setting that has no value but the one that somebody has set.
pub(crate) fn changed_setting(
    name: &'static str,
    source: Source,
    value: Option<String>,
) -> Setting {
    Setting {
        name,
        type_id: 0,
        source,
        is_read_only: false,
        documentation: "",
        synonyms: value.clone().map(|value| (source, name, value)).into_iter().collect(),
        value,
    }
}

/// Passwords and keys are told to nobody.
fn is_secret(name: &str) -> bool {
    ["password", "secret", "jaas", "keystore", "truststore"].iter().any(|word| name.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_changed_wins_and_secrets_are_not_told() {
        let mut all = vec![changed_setting("num.partitions", Source::Default, Some("1".into()))];
        let values = [("num.partitions", "3"), ("ssl.key.password", "x"), ("own.plugin", "1")];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
        add_changed(&mut all, Source::ChangedForAll, &values.into());
        let told = all.iter().map(|setting| (setting.name, setting.value.as_deref()));
        assert_eq!(
            told.collect::<Vec<_>>(),
            [("num.partitions", Some("3")), ("ssl.key.password", None)]
        );
        assert_eq!((all[0].source, all[0].synonyms.len()), (Source::ChangedForAll, 2));
        assert_eq!(all[1].synonyms, []);
    }
}
