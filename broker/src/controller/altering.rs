//! What AlterConfigs and IncrementalAlterConfigs have in common: the changes that they ask for, and how they are answered (Kafka: `ConfigAdminManager`).

#![forbid(unsafe_code)]

use crate::configs::resource::{LOGGER, check_broker, refuse};
use crate::configs::{Change, Options, Source, loggers};
use crate::error::Refused;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::{
    AlterConfigsRequest, IncrementalAlterConfigsRequest, alter_configs_response,
    incremental_alter_configs_response,
};
use std::collections::{BTreeMap, BTreeSet};

/// Kafka's numbers of what is done to a setting.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// What has become of the changes of one resource.
pub(super) type Altered = Result<(), Refused>;

/// What is to change of one resource, such as a topic.
pub(super) struct ResourceChanges<'a> {
    pub(super) kind: i8,
    pub(super) name: &'a StrBytes,
    /// Name, operation and value of each setting.
    changes: Vec<(&'a StrBytes, i8, Option<&'a StrBytes>)>,
}

/// A request that changes settings.
pub(super) trait Altering: loglane_protocol::Request + Send + 'static {
    /// True if it takes back all settings that it does not name.
    const IS_WHOLE: bool;

    fn wanted(&self) -> Vec<ResourceChanges<'_>>;

    fn only_validates(&self) -> bool;

    /// The same request with some of its resources. `stays` has an entry for each one.
    fn only(&self, stays: impl Iterator<Item = bool>) -> Self;

    /// The response, with a result for each resource.
    fn answered(&self, results: Vec<Altered>) -> Self::Response;

    /// What a response says, by the kinds and the names of its resources.
    fn results(response: Self::Response) -> BTreeMap<(i8, String), Altered>;
}

macro_rules! altering {
    ($request:ty, $response:ident, $is_whole:literal, |$config:ident| $operation:expr) => {
        impl Altering for $request {
            const IS_WHOLE: bool = $is_whole;

            fn wanted(&self) -> Vec<ResourceChanges<'_>> {
                let wanted = self.resources.iter().map(|resource| {
                    let configs = resource.configs.iter();
                    let changes =
                        configs.map(|$config| (&$config.name, $operation, $config.value.as_ref()));
                    let (kind, name) = (resource.resource_type, &resource.resource_name);
                    ResourceChanges { kind, name, changes: changes.collect() }
                });
                wanted.collect()
            }

            fn only_validates(&self) -> bool {
                self.validate_only
            }

            fn only(&self, mut stays: impl Iterator<Item = bool>) -> Self {
                let mut request = self.clone();
                request.resources.retain(|_| stays.next().unwrap_or_default());
                request
            }

            fn answered(&self, results: Vec<Altered>) -> Self::Response {
                let responses = self.resources.iter().zip(results).map(|(resource, result)| {
                    let (code, why) =
                        result.err().map_or((0, None), |(code, why)| (code.code(), why));
                    $response::AlterConfigsResourceResponse::default()
                        .with_resource_type(resource.resource_type)
                        .with_resource_name(resource.resource_name.clone())
                        .with_error_code(code)
                        .with_error_message(why.map(StrBytes::from_string))
                });
                Self::Response::default().with_responses(responses.collect())
            }

            fn results(response: Self::Response) -> BTreeMap<(i8, String), Altered> {
                let results = response.responses.into_iter().map(|one| {
                    let why = one.error_message.map(|why| why.to_string());
                    let refused = Code::try_from_code(one.error_code).map(|code| (code, why));
                    (
                        (one.resource_type, one.resource_name.to_string()),
                        refused.map_or(Ok(()), Err),
                    )
                });
                results.collect()
            }
        }
    };
}

altering!(AlterConfigsRequest, alter_configs_response, true, |config| SET);
altering!(IncrementalAlterConfigsRequest, incremental_alter_configs_response, false, |config| {
    config.config_operation
});

/// Checks the form of each resource, and calls `then` with those that pass, one after the other.
pub(super) fn check_all(
    all: &[ResourceChanges<'_>],
    then: impl Fn(&ResourceChanges<'_>) -> Altered,
) -> Vec<Altered> {
    let mut counts: BTreeMap<(i8, &str), u32> = BTreeMap::new();
    for wanted in all {
        *counts.entry((wanted.kind, wanted.name)).or_default() += 1;
    }
    let results = all.iter().map(|wanted| match counts.get(&(wanted.kind, wanted.name.as_str())) {
        Some(1) => wanted.check_form().and_then(|()| then(wanted)),
        _ => refuse("Each resource must appear at most once.".into()),
    });
    results.collect()
}

impl<'a> ResourceChanges<'a> {
    fn check_form(&self) -> Altered {
        let names: BTreeSet<&str> = self.changes.iter().map(|(name, ..)| name.as_str()).collect();
        if names.len() < self.changes.len() {
            return refuse("Error due to duplicate config keys".into());
        }
        let without = self.changes.iter().filter(|(_, op, value)| *op != DELETE && value.is_none());
        let without: Vec<&str> = without.map(|(name, ..)| name.as_str()).collect();
        match without.is_empty() {
            true => Ok(()),
            false => refuse(format!("Null value not supported for : {}", without.join(", "))),
        }
    }

    pub(super) fn changes(&self) -> Result<Vec<(&'a str, Change<'a>)>, Refused> {
        let changes = self.changes.iter().map(|(name, operation, value)| {
            let value = value.map_or("", |value| value.as_str());
            let change = match *operation {
                SET => Change::Set(value),
                DELETE => Change::Delete,
                APPEND => Change::Append(value),
                SUBTRACT => Change::Subtract(value),
                other => return refuse(format!("Unknown operations type {other}")),
            };
            Ok((name.as_str(), change))
        });
        changes.collect()
    }

    /// Whether settings of brokers are changed for this one or for all.
    pub(super) fn level(&self, broker: i32) -> Result<Source, Refused> {
        if self.name.is_empty() {
            return Ok(Source::ChangedForAll);
        }
        check_broker(broker, self.name).map(|()| Source::Changed)
    }

    /// Changes the levels of this broker's log, or refuses a kind of resource that it does not have. No controller takes part in either.
    pub(super) fn alter_here(
        &self,
        options: &Options,
        is_whole: bool,
        validate_only: bool,
    ) -> Altered {
        match self.kind {
            LOGGER if !is_whole => {
                loggers::alter(options, self.name, &self.changes()?, validate_only)
            }
            other => refuse(format!("Unknown resource type {other}")),
        }
    }
}
