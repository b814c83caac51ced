//! Settings of share groups: those of the broker, and those that a group may have for itself (Kafka: `ShareGroupConfig`). Names and defaults are Kafka's.

#![forbid(unsafe_code)]

use super::Values;
use super::topic::{Key, Kind, key};
use loglane::Isolation;
use std::str::FromStr;

pub(super) const COUNT: Kind = Kind::Int(1, i32::MAX as i64);
pub(super) const DELIVERIES: Kind = Kind::Int(2, i16::MAX as i64);

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    key("errors.deadletterqueue.copy.record.enable", Kind::Truth, "false", "",
        "If true, a dead letter has the key and the value of its record."),
    key("errors.deadletterqueue.topic.name", Kind::Text, "", "",
        "This topic gets a dead letter for each record that a share group puts aside."),
    key("share.auto.offset.reset", Kind::Text, "latest", "",
        "A share group begins here in a new partition: latest, earliest, or by_duration:PT1H."),
    key("share.delivery.count.limit", DELIVERIES, "", "group.share.delivery.count.limit",
        "A record is archived after this many deliveries."),
    key("share.heartbeat.interval.ms", COUNT, "", "group.share.heartbeat.interval.ms",
        "Members of a share group send a heartbeat this often."),
    key("share.isolation.level", Kind::OneOf(&["read_committed", "read_uncommitted"]), "read_uncommitted", "",
        "With read_committed, workers get no records of open or aborted transactions."),
    key("share.partition.max.record.locks", COUNT, "", "group.share.partition.max.record.locks",
        "Workers get records of a partition up to this far behind the first one that is not done."),
    key("share.record.lock.duration.ms", COUNT, "", "group.share.record.lock.duration.ms",
        "A record is given again if its worker has not acknowledged it after this time."),
    key("share.renew.acknowledge.enable", Kind::Truth, "true", "",
        "If true, a worker may renew its lock on a record."),
    key("share.session.timeout.ms", COUNT, "", "group.share.session.timeout.ms",
        "A member of a share group is removed after this long without a heartbeat."),
];

/// What holds for all share groups.
#[derive(Clone, Debug)]
pub(crate) struct ShareRules {
    /// For groups without settings of their own.
    pub(crate) queue: QueueRules,
    /// The least and the most that a group may ask for.
    pub(crate) deliveries: [i64; 2],
    pub(crate) locks: [i64; 2],
    pub(crate) lock_ms: [i64; 2],
    pub(crate) members_max: usize,
    pub(crate) sessions_max: usize,
    pub(crate) state_partitions: u32,
    pub(crate) dead_letters_prefix: String,
    pub(crate) makes_dead_letters: bool,
}

impl Default for ShareRules {
    fn default() -> ShareRules {
        ShareRules {
            queue: QueueRules::default(),
            deliveries: [2, 10],
            locks: [100, 4_000],
            lock_ms: [15_000, 60_000],
            members_max: 200,
            sessions_max: 2_000,
            state_partitions: 50,
            dead_letters_prefix: "dlq.".to_owned(),
            makes_dead_letters: false,
        }
    }
}

/// What holds for one share group. [`KEYS`] describes the fields.
#[derive(Clone, Debug)]
pub(crate) struct QueueRules {
    pub(crate) start: QueueStart,
    pub(crate) isolation: Isolation,
    pub(crate) deliveries_max: i16,
    pub(crate) locks_max: i64,
    pub(crate) lock_ms: i64,
    pub(crate) renews: bool,
    pub(crate) heartbeat_interval_ms: i32,
    pub(crate) session_timeout_ms: i64,
    pub(crate) dead_letters: Option<String>,
    pub(crate) copies_records: bool,
}

impl Default for QueueRules {
    fn default() -> QueueRules {
        QueueRules {
            start: QueueStart::Latest,
            isolation: Isolation::HighWatermark,
            deliveries_max: 5,
            locks_max: 2_000,
            lock_ms: 30_000,
            renews: true,
            heartbeat_interval_ms: 5_000,
            session_timeout_ms: 45_000,
            dead_letters: None,
            copies_records: false,
        }
    }
}

/// Where a group begins in a partition that it has not read yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum QueueStart {
    Latest,
    Earliest,
    /// At the first record that is no older than this.
    AgeMs(i64),
}

impl FromStr for QueueStart {
    type Err = ();

    fn from_str(text: &str) -> Result<QueueStart, ()> {
        let age = |text: &str| {
            let span: jiff::Span = text
                .strip_prefix("by_duration:")
                .filter(|text| text.starts_with(['P', 'p']))?
                .parse()
                .ok()?;
            let age = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?;
            i64::try_from(age.as_millis()).ok()
        };
        match text {
            "latest" => Ok(QueueStart::Latest),
            "earliest" => Ok(QueueStart::Earliest),
            _ => age(text).map(QueueStart::AgeMs).ok_or(()),
        }
    }
}

impl ShareRules {
    /// The rules of a group with these settings of its own.
    pub(super) fn of_group(&self, values: Option<&Values>) -> QueueRules {
        fn put<T: FromStr>(place: &mut T, value: &str) {
            if let Ok(value) = value.parse() {
                *place = value;
            }
        }
        let mut rules = self.queue.clone();
        for (name, value) in
            values.into_iter().flatten().map(|(name, value)| (name.as_str(), value.trim()))
        {
            match name {
                "errors.deadletterqueue.copy.record.enable" => {
                    rules.copies_records = value.eq_ignore_ascii_case("true")
                }
                "errors.deadletterqueue.topic.name" if !value.is_empty() => {
                    rules.dead_letters = Some(value.to_owned())
                }
                "share.auto.offset.reset" => put(&mut rules.start, value),
                "share.delivery.count.limit" => put(&mut rules.deliveries_max, value),
                "share.heartbeat.interval.ms" => put(&mut rules.heartbeat_interval_ms, value),
                "share.isolation.level" if value == "read_committed" => {
                    rules.isolation = Isolation::ReadCommitted
                }
                "share.partition.max.record.locks" => put(&mut rules.locks_max, value),
                "share.record.lock.duration.ms" => put(&mut rules.lock_ms, value),
                "share.renew.acknowledge.enable" => {
                    rules.renews = value.eq_ignore_ascii_case("true")
                }
                "share.session.timeout.ms" => put(&mut rules.session_timeout_ms, value),
                _ => {}
            }
        }
        rules
    }

    /// Checks the settings of a group against each other, and against the limits of the broker.
    pub(super) fn check(&self, values: &Values) -> Result<(), String> {
        for (name, [min, max]) in [
            ("delivery.count.limit", self.deliveries),
            ("partition.max.record.locks", self.locks),
            ("record.lock.duration.ms", self.lock_ms),
        ] {
            let value = values.get(&format!("share.{name}")).and_then(|value| value.parse().ok());
            if value.is_some_and(|value| !(min..=max).contains(&value)) {
                return Err(format!(
                    "share.{name} is {min} to {max} here (group.share.min.{name}, group.share.max.{name})"
                ));
            }
        }
        if let Some(start) = values
            .get("share.auto.offset.reset")
            .filter(|start| start.parse::<QueueStart>().is_err())
        {
            return Err(format!(
                "share.auto.offset.reset is latest, earliest or a duration such as by_duration:PT1H, not {start}"
            ));
        }
        let rules = self.of_group(Some(values));
        if rules.session_timeout_ms <= rules.heartbeat_interval_ms.into() {
            return Err(
                "share.session.timeout.ms must be greater than share.heartbeat.interval.ms"
                    .to_owned(),
            );
        }
        match rules.dead_letters.is_some_and(|name| name.starts_with("__")) {
            true => Err("errors.deadletterqueue.topic.name must not begin with __".to_owned()),
            false => Ok(()),
        }
    }
}
