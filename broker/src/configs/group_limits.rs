//! The broker's limits for the settings of single groups, as in Kafka's `GroupConfig`. `share.rs` has those of locks and deliveries.

#![forbid(unsafe_code)]

use super::{Options, Values, broker, kafka};
use std::borrow::Cow;

/// A setting of groups, and the broker's settings for its least and its largest value.
type Limited = (&'static str, Option<&'static str>, Option<&'static str>);

macro_rules! within {
    ($protocol:literal, $what:literal) => {
        (
            concat!($protocol, ".", $what),
            Some(concat!("group.", $protocol, ".min.", $what)),
            Some(concat!("group.", $protocol, ".max.", $what)),
        )
    };
}

const LIMITED: [Limited; 11] = [
    within!("consumer", "assignment.interval.ms"),
    within!("consumer", "heartbeat.interval.ms"),
    within!("consumer", "session.timeout.ms"),
    within!("share", "assignment.interval.ms"),
    within!("share", "heartbeat.interval.ms"),
    within!("share", "session.timeout.ms"),
    within!("streams", "assignment.interval.ms"),
    within!("streams", "heartbeat.interval.ms"),
    within!("streams", "session.timeout.ms"),
    ("streams.num.warmup.replicas", None, Some("group.streams.max.warmup.replicas")),
    ("streams.task.offset.interval.ms", Some("group.streams.min.task.offset.interval.ms"), None),
];

/// The names of the broker's settings.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    LIMITED.into_iter().flat_map(|(_, min, max)| [min, max]).flatten()
}

pub(super) fn documentation(name: &str) -> &'static str {
    match name.contains(".min.") {
        true => "The least value of this kind that a group may set for itself.",
        false => "The largest value of this kind that a group may set for itself.",
    }
}

/// The value of a limit. One that is not stated makes room for what the broker gives to all groups.
pub(super) fn limit(options: &Options, name: &str) -> Option<i64> {
    stated(options, name).or_else(|| {
        let default: i64 = kafka::find(name)?.default?.parse().ok()?;
        let (of_group, min, _) =
            LIMITED.into_iter().find(|(_, min, max)| [*min, *max].contains(&Some(name)))?;
        let of_all = broker::own(options, &format!("group.{of_group}"));
        let of_all = of_all.and_then(|(_, _, value)| value.parse().ok()).unwrap_or(default);
        Some(if min == Some(name) { default.min(of_all) } else { default.max(of_all) })
    })
}

fn stated(options: &Options, name: &str) -> Option<i64> {
    options.stated.get(name)?.parse().ok()
}

/// Checks a new value of a group's setting.
pub(super) fn check(options: &Options, name: &str, value: &str) -> Result<(), String> {
    let limited = LIMITED.into_iter().find(|(known, ..)| *known == name);
    let Some(((_, min, max), value)) = limited.zip(value.trim().parse::<i64>().ok()) else {
        return Ok(());
    };
    match [min, max].map(|name| name.and_then(|name| Some((name, limit(options, name)?)))) {
        [Some((limit, min)), _] if value < min => {
            Err(format!("{name} is at least {min} here ({limit})"))
        }
        [_, Some((limit, max))] if value > max => {
            Err(format!("{name} is at most {max} here ({limit})"))
        }
        _ => Ok(()),
    }
}

/// The stored settings of a group, within the limits that the broker's file states. They may have been stored under other limits.
pub(super) fn within<'a>(options: &Options, values: &'a Values) -> Cow<'a, Values> {
    let mut held = Cow::Borrowed(values);
    for (name, min, max) in LIMITED {
        let Some(value) = values.get(name).and_then(|value| value.trim().parse::<i64>().ok())
        else {
            continue;
        };
        let [min, max] = [min, max].map(|limit| stated(options, limit?));
        let limited = value.max(min.unwrap_or(value)).min(max.unwrap_or(i64::MAX));
        if limited != value {
            held.to_mut().insert(name.to_owned(), limited.to_string());
        }
    }
    held
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_stays_within_the_limits_of_the_broker() {
        const NAME: &str = "share.heartbeat.interval.ms";
        let mut options = Options::new("");
        let takes = |options: &Options| {
            ["99", "100", "5000", "15001"].map(|value| check(options, NAME, value).is_ok())
        };
        assert_eq!(takes(&options), [false, false, true, false]);
        broker::set(&mut options, "group.share.heartbeat.interval.ms", "100").unwrap().unwrap();
        assert_eq!(takes(&options), [false, true, true, false]);
        let stored = Values::from([(NAME.to_owned(), "5000".to_owned())]);
        assert_eq!(within(&options, &stored)[NAME], "5000");
        broker::set(&mut options, "group.share.max.heartbeat.interval.ms", "200").unwrap().unwrap();
        assert_eq!(takes(&options), [false, true, false, false]);
        assert_eq!(within(&options, &stored)[NAME], "200");
    }
}
