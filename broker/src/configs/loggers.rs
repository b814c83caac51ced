//! The levels of the log as a resource that tools describe and change (Kafka: `RuntimeLoggerManager`). A change lasts until the broker stops.

#![forbid(unsafe_code)]

use super::resource::{check_broker, refuse};
use super::{Change, Options, Setting, Source, changed_setting};
use crate::error::Refused;
use loglane_protocol::ResponseError as Code;
use tracing::level_filters::LevelFilter;

/// The name of the logger of everything without a level of its own.
const ROOT: &str = "root";
/// The modules whose levels can be changed. `kafka-configs.sh` takes no colon in a name.
const LOGGERS: [&str; 8] = [
    ROOT,
    "loglane",
    "loglane_broker",
    "loglane_broker.api",
    "loglane_broker.cluster",
    "loglane_broker.groups",
    "loglane_broker.security",
    "loglane_broker.transactions",
];

/// The filter of the program's log. A target is a path of modules, and the empty one stands for all.
pub trait LogLevels: std::fmt::Debug + Send + Sync {
    /// The level that holds for a target.
    fn level(&self, target: &str) -> LevelFilter;

    /// Without a level the target has that of its parent again.
    fn set_level(&self, target: &str, level: Option<LevelFilter>);
}

fn target(logger: &str) -> String {
    if logger == ROOT { String::new() } else { logger.replace('.', "::") }
}

pub(crate) fn describe(options: &Options) -> Vec<Setting> {
    let Some(levels) = &options.log_levels else { return Vec::new() };
    let level = |logger| Some(levels.level(&target(logger)).to_string().to_ascii_uppercase());
    LOGGERS.map(|logger| changed_setting(logger, Source::Logger, level(logger))).into()
}

/// `broker` is the name of the resource.
pub(crate) fn alter(
    options: &Options,
    broker: &str,
    changes: &[(&str, Change<'_>)],
    validate_only: bool,
) -> Result<(), Refused> {
    check_broker(options.node_id, broker)?;
    let Some(levels) = &options.log_levels else {
        return refuse(
            "The program that runs this broker does not let it change the levels of its log."
                .into(),
        );
    };
    let invalid = |why: String| (Code::InvalidConfig, Some(why));
    let checked = changes.iter().map(|(logger, change)| match *change {
        _ if !LOGGERS.contains(logger) => Err(invalid(format!(
            "Logger {logger} does not exist! There are: {}",
            LOGGERS.join(", ")
        ))),
        Change::Set("FATAL") => Ok((logger, Some(LevelFilter::ERROR))),
        Change::Set(level @ ("OFF" | "ERROR" | "WARN" | "INFO" | "DEBUG" | "TRACE")) => {
            Ok((logger, level.parse().ok()))
        }
        Change::Set(level) => Err(invalid(format!(
            "Cannot set the log level of {logger} to {level}: it is no level of Log4j"
        ))),
        Change::Delete if *logger != ROOT => Ok((logger, None)),
        _ => refuse(format!("The level of {logger} can only be set")),
    });
    let checked: Vec<_> = checked.collect::<Result<_, _>>()?;
    for (logger, level) in checked.into_iter().filter(|_| !validate_only) {
        levels.set_level(&target(logger), level);
    }
    Ok(())
}
