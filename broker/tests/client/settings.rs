//! Changes settings and asks for them, as kafka-configs.sh does.
#![allow(dead_code, reason = "each test file uses a part of it")]

use crate::client::{Client, text};
use loglane_protocol::messages::describe_configs_request::DescribeConfigsResource;
use loglane_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use loglane_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use loglane_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;
pub(crate) const GROUP: i8 = 32;

impl Client {
    /// Sets settings, or deletes those without a value. Returns the error code.
    pub(crate) fn alter(&mut self, kind: i8, name: &str, settings: &[(&str, Option<&str>)]) -> i16 {
        let configs = settings.iter().map(|(name, value)| {
            let config =
                AlterableConfig::default().with_name(text(name)).with_value(value.map(text));
            config.with_config_operation(value.is_none().into())
        });
        let resource = AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(configs.collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        self.call(&request, 1).responses.remove(0).error_code
    }

    /// What the broker tells of one setting.
    pub(crate) fn setting(
        &mut self,
        kind: i8,
        name: &str,
        setting: &str,
    ) -> DescribeConfigsResourceResult {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(Some(vec![text(setting)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let mut told =
            self.call(&request.with_include_documentation(true), 4).results.remove(0).configs;
        told.pop().unwrap_or_else(|| panic!("tools are not told of {setting}"))
    }
}
