//! DescribeAcls: rules of who may do what.

#![forbid(unsafe_code)]

use super::Api;
use crate::broker::Broker;
use crate::error::Refused;
use crate::security::acl_filter::Filter;
use crate::security::acls::Rule;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use loglane_protocol::messages::{ApiKey, DescribeAclsRequest, DescribeAclsResponse};

pub(super) const APIS: &[Api] =
    &[Api::new::<DescribeAclsRequest>(ApiKey::DescribeAcls, |broker, request, answer| {
        let access = request.access(broker);
        answer.send(&describe(broker, &access, request.read()?));
        Ok(())
    })];

fn describe(
    broker: &Broker,
    access: &Access,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    let response = DescribeAclsResponse::default().with_error_message(None);
    let refused = |(code, message): Refused| {
        let response = DescribeAclsResponse::default().with_error_code(code.code());
        response.with_error_message(message.map(StrBytes::from_string))
    };
    if let Err(code) = access.cluster(Operation::Describe) {
        return refused((code, None));
    }
    let Some(authorizer) = &broker.security.authorizer else {
        let message = "No Authorizer is configured on the broker".to_owned();
        return refused((Code::SecurityDisabled, Some(message)));
    };
    let filter = Filter {
        resource_type: request.resource_type_filter,
        resource_name: request.resource_name_filter,
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter,
        host: request.host_filter,
        operation: request.operation,
        permission: request.permission_type,
    };
    if let Err(why) = filter.check() {
        return refused(why);
    }
    let all = authorizer.all();
    let found: Vec<&Rule> = all.iter().filter(|rule| filter.matches(rule)).collect();
    // Rules are in the order of what they are about.
    let resources = found.chunk_by(|a, b| about(a) == about(b)).filter_map(|rules| {
        let first = rules.first()?;
        let rules = rules.iter().map(|rule| {
            AclDescription::default()
                .with_principal(StrBytes::from_string(rule.principal.clone()))
                .with_host(StrBytes::from_string(rule.host.clone()))
                .with_operation(rule.operation)
                .with_permission_type(rule.permission)
        });
        let resource = DescribeAclsResource::default()
            .with_resource_type(first.resource_type)
            .with_resource_name(StrBytes::from_string(first.resource_name.clone()))
            .with_pattern_type(first.pattern_type);
        Some(resource.with_acls(rules.collect()))
    });
    response.with_resources(resources.collect())
}

fn about(rule: &Rule) -> (i8, &str, i8) {
    (rule.resource_type, &rule.resource_name, rule.pattern_type)
}
