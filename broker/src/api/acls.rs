//! DescribeAcls: rules of who may do what (Kafka: `AclApis`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::error::Refused;
use crate::error::refused;
use crate::security::acl_filter::Filter;
use crate::security::acls::Rule;
use crate::security::{Access, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use loglane_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use std::sync::Arc;

pub(super) fn describe(broker: &Arc<Broker>, from: Request<DescribeAclsRequest>) {
    let response = DescribeAclsResponse::default().with_error_message(None);
    from.answer.send(&match find(broker, &from.access, from.body) {
        Ok(resources) => response.with_resources(resources),
        Err(why) => refused!(response, why),
    });
}

fn find(
    broker: &Broker,
    access: &Access,
    request: DescribeAclsRequest,
) -> Result<Vec<DescribeAclsResource>, Refused> {
    access.cluster(Operation::Describe).map_err(|code| (code, None))?;
    let Some(authorizer) = &broker.security.authorizer else {
        let message = "No Authorizer is configured on the broker".to_owned();
        return Err((Code::SecurityDisabled, Some(message)));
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
    filter.check()?;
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
    Ok(resources.collect())
}

fn about(rule: &Rule) -> (i8, &str, i8) {
    (rule.resource_type, &rule.resource_name, rule.pattern_type)
}
