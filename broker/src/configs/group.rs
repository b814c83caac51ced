//! Settings of groups: what members of the newer protocols cannot say themselves, such as after which silence they are given up (Kafka: `GroupConfigManager`).

#![forbid(unsafe_code)]

use super::share::{self, COUNT, QueueRules};
use super::topic::{Key, Kind, key};
use super::{Change, Options, Setting, Source, StreamsRules, broker, group_limits};
use crate::error::Refused;
use crate::store::Store;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

const FILE: &str = "loglane-groups.json";
const SOME: Kind = Kind::Int(0, i32::MAX as i64);

const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";
const SESSION: &str = "consumer.session.timeout.ms";
const STREAMS_INTERVAL: &str = "streams.assignment.interval.ms";
const STREAMS_HEARTBEAT: &str = "streams.heartbeat.interval.ms";
const STREAMS_DELAY: &str = "streams.initial.rebalance.delay.ms";
const STREAMS_STANDBYS: &str = "streams.num.standby.replicas";
const STREAMS_SESSION: &str = "streams.session.timeout.ms";

#[rustfmt::skip]
const KEYS: &[Key] = &[
    key(HEARTBEAT, COUNT, "", "group.consumer.heartbeat.interval.ms",
        "Members of the consumer protocol send a heartbeat this often."),
    key(SESSION, COUNT, "", "group.consumer.session.timeout.ms",
        "A member of the consumer protocol is removed after this long without a heartbeat."),
    key(STREAMS_INTERVAL, SOME, "", "group.streams.assignment.interval.ms",
        "A group of Kafka Streams gets a new assignment of tasks at most this often."),
    key(STREAMS_HEARTBEAT, COUNT, "", "group.streams.heartbeat.interval.ms",
        "Members of a group of Kafka Streams send a heartbeat this often."),
    key(STREAMS_DELAY, SOME, "", "group.streams.initial.rebalance.delay.ms",
        "A new group of Kafka Streams waits this long for more members before it assigns tasks."),
    key(STREAMS_STANDBYS, SOME, "", "group.streams.num.standby.replicas",
        "The number of other processes that keep a copy of each task with state."),
    key(STREAMS_SESSION, COUNT, "", "group.streams.session.timeout.ms",
        "A member of a group of Kafka Streams is removed after this long without a heartbeat."),
];

const AT_ONCE: &str =
    "Stored for tools. The broker assigns partitions as soon as something has changed.";
const OWN_THREADS: &str =
    "Stored for tools. The broker chooses the thread that computes an assignment.";
const NO_WARM_UP: &str = "Stored for tools. The broker assigns no warm-up tasks.";

/// Settings of Kafka that tune how assignments are computed.
#[rustfmt::skip]
const FOR_TOOLS: &[Key] = &[
    key("consumer.assignment.interval.ms", SOME, "1000", "", AT_ONCE),
    key("consumer.assignor.offload.enable", Kind::Truth, "true", "", OWN_THREADS),
    key("share.assignment.interval.ms", SOME, "1000", "", AT_ONCE),
    key("share.assignor.offload.enable", Kind::Truth, "true", "", OWN_THREADS),
    key("streams.acceptable.recovery.lag", Kind::Long(0), "10000", "", NO_WARM_UP),
    key("streams.assignor.name", Kind::OneOf(&["sticky"]), "sticky", "", "Stored for tools. The broker has one assignor of tasks."),
    key("streams.assignor.offload.enable", Kind::Truth, "true", "", OWN_THREADS),
    key("streams.num.warmup.replicas", SOME, "2", "", NO_WARM_UP),
    key("streams.rack.aware.assignment.tags", Kind::Text, "", "", "Stored for tools. The broker does not place tasks by tags."),
    key("streams.task.offset.interval.ms", COUNT, "60000", "", NO_WARM_UP),
];

fn keys() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().chain(share::KEYS).chain(FOR_TOOLS)
}

/// What is set, by name.
pub(crate) type Values = BTreeMap<String, String>;

/// Settings of the groups of a data directory.
pub(crate) struct OfGroups(Store<BTreeMap<String, Values>>);

impl OfGroups {
    pub(crate) fn open<'a>(dir: impl Into<Option<&'a Path>>) -> io::Result<OfGroups> {
        Ok(OfGroups(Store::open(dir, FILE)?))
    }

    pub(crate) fn set_from_image(&self, all: BTreeMap<String, Values>) {
        self.0.replace(all);
    }

    /// Those that have any.
    pub(crate) fn all(&self) -> BTreeMap<String, Values> {
        BTreeMap::clone(&self.0.cached())
    }

    pub(crate) fn replace(&self, all: BTreeMap<String, Values>) -> io::Result<()> {
        self.0.change(|known| {
            *known = all;
            Ok(())
        })
    }

    /// How often members of a group are to be heard of, and after which silence they are given up.
    pub(crate) fn times(&self, options: &Options, group: &str) -> [Duration; 2] {
        self.with_own(options, group, |values| times_of(values, options))
    }

    /// What holds for a group of Kafka Streams.
    pub(crate) fn streams(&self, options: &Options, group: &str) -> StreamsRules {
        self.with_own(options, group, |values| streams_of(values, options))
    }

    /// What holds for a share group.
    pub(crate) fn queue(&self, options: &Options, group: &str) -> QueueRules {
        self.with_own(options, group, |values| options.shares.of_group(values))
    }

    /// Calls `then` with the settings that a group has of its own.
    fn with_own<T>(
        &self,
        options: &Options,
        group: &str,
        then: impl FnOnce(Option<&Values>) -> T,
    ) -> T {
        let held = self.0.cached();
        then(held.get(group).map(|values| group_limits::within(options, values)).as_deref())
    }

    /// All settings of a group as they hold.
    pub(crate) fn describe(&self, options: &Options, group: &str) -> Vec<Setting> {
        let held = self.with_own(options, group, |values| values.cloned());
        let setting = |key: &Key| {
            let own = held.as_ref().and_then(|values| values.get(key.name));
            let own = own.map(|value| (Source::Group, key.name, value.clone()));
            let of_broker = broker::own(options, key.of_broker).or(Some((
                Source::Default,
                key.name,
                key.default.to_owned(),
            )));
            let synonyms: Vec<_> = own.into_iter().chain(of_broker).collect();
            Setting {
                name: key.name,
                value: synonyms.first().map(|(_, _, value)| value.clone()),
                type_id: key.kind.id(),
                source: synonyms.first().map_or(Source::Default, |(source, ..)| *source),
                is_read_only: false,
                documentation: key.documentation,
                synonyms,
            }
        };
        keys().map(setting).collect()
    }

    /// Makes all changes of a group or none, or only checks them. With `is_whole` nothing else stays set.
    pub(crate) fn change(
        &self,
        options: &Options,
        group: &str,
        changes: &[(&str, Change<'_>)],
        is_whole: bool,
        validate_only: bool,
    ) -> Result<(), Refused> {
        let change = |all: &mut BTreeMap<String, Values>| {
            let mut values = all.remove(group).filter(|_| !is_whole).unwrap_or_default();
            changes
                .iter()
                .try_for_each(|(name, change)| apply(options, &mut values, name, *change))?;
            let [heartbeat, session] = times_of(Some(&values), options);
            if session <= heartbeat {
                let why = format!("{SESSION} must be greater than {HEARTBEAT}");
                return Err(Failed::refused(why));
            }
            let streams = streams_of(Some(&values), options);
            if streams.session_timeout_ms <= streams.heartbeat_interval_ms.into() {
                let why = format!("{STREAMS_SESSION} must be greater than {STREAMS_HEARTBEAT}");
                return Err(Failed::refused(why));
            }
            let asks_for_standbys = values.contains_key(STREAMS_STANDBYS);
            if asks_for_standbys && streams.standbys > streams.standbys_max {
                let (name, max) = (STREAMS_STANDBYS, streams.standbys_max);
                let why =
                    format!("{name} is at most {max} here (group.streams.max.standby.replicas)");
                return Err(Failed::refused(why));
            }
            options.shares.check(&values).map_err(Failed::refused)?;
            if !values.is_empty() {
                all.insert(group.to_owned(), values);
            }
            Ok(())
        };
        let changed = match validate_only {
            true => change(&mut self.all()),
            false => self.0.change(change),
        };
        changed.map_err(|Failed(refused)| refused)
    }
}

fn apply(
    options: &Options,
    values: &mut Values,
    name: &str,
    change: Change<'_>,
) -> Result<(), Failed> {
    let key = keys().find(|key| key.name == name);
    match (key, change) {
        (Some(key), Change::Set(value)) => {
            group_limits::check(options, name, value).map_err(Failed::refused)?;
            values.insert(name.to_owned(), key.check(value).map_err(Failed::refused)?);
        }
        (_, Change::Delete) => drop(values.remove(name)),
        (Some(_), _) => return Err(Failed::refused(format!("{name} is no list"))),
        (None, _) => return Err(Failed::refused(format!("Unknown group config name: {name}"))),
    }
    Ok(())
}

/// Why nothing was changed.
struct Failed(Refused);

impl Failed {
    fn refused(why: String) -> Failed {
        Failed((Code::InvalidConfig, Some(why)))
    }
}

impl From<io::Error> for Failed {
    fn from(error: io::Error) -> Failed {
        tracing::error!(%error, "cannot store the settings of a group");
        Failed((Code::KafkaStorageError, Some(error.to_string())))
    }
}

/// What is set, or holds for all groups.
fn times_of(values: Option<&Values>, options: &Options) -> [Duration; 2] {
    let time = |name: &str, default: Duration| {
        let set = values.and_then(|values| values.get(name)?.parse().ok());
        set.map_or(default, Duration::from_millis)
    };
    [
        time(HEARTBEAT, options.group_consumer_heartbeat_interval),
        time(SESSION, options.group_consumer_session_timeout),
    ]
}

fn streams_of(values: Option<&Values>, options: &Options) -> StreamsRules {
    let rules = options.streams;
    let Some(values) = values else { return rules };
    fn set<T: FromStr>(values: &Values, name: &str, default: T) -> T {
        values.get(name).and_then(|value| value.parse().ok()).unwrap_or(default)
    }
    StreamsRules {
        session_timeout_ms: set(values, STREAMS_SESSION, rules.session_timeout_ms),
        heartbeat_interval_ms: set(values, STREAMS_HEARTBEAT, rules.heartbeat_interval_ms),
        initial_delay_ms: set(values, STREAMS_DELAY, rules.initial_delay_ms),
        assignment_interval_ms: set(values, STREAMS_INTERVAL, rules.assignment_interval_ms),
        standbys: set(values, STREAMS_STANDBYS, rules.standbys),
        ..rules
    }
}
