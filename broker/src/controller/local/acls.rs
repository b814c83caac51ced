//! CreateAcls and DeleteAcls of a single broker (Kafka: `AclControlManager`).

#![forbid(unsafe_code)]

use super::LocalController;
use crate::error::Refused;
use crate::error::refused;
use crate::security::acl_filter::{ANY, Filter};
use crate::security::acls::{ALLOW, CLUSTER, DENY, LITERAL, PREFIXED, Rule};
use crate::security::{Access, CLUSTER_NAME, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::create_acls_request::AclCreation;
use loglane_protocol::messages::create_acls_response::AclCreationResult;
use loglane_protocol::messages::delete_acls_request::DeleteAclsFilter;
use loglane_protocol::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use loglane_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
};
use std::collections::BTreeSet;

pub(super) fn create(
    controller: &LocalController,
    access: &Access,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let wanted: Vec<Result<Rule, Refused>> = request.creations.iter().map(wanted).collect();
    let added = change(controller, access, |rules| {
        rules.extend(wanted.iter().filter_map(|rule| rule.as_ref().ok()).cloned());
    });
    let results = wanted.into_iter().map(|rule| {
        let result = AclCreationResult::default().with_error_message(None);
        match added.clone().and(rule) {
            Ok(_) => result,
            Err(why) => refused!(result, why),
        }
    });
    CreateAclsResponse::default().with_results(results.collect())
}

fn wanted(asked: &AclCreation) -> Result<Rule, Refused> {
    let name = asked.resource_name.as_str();
    match asked.resource_type {
        ..=ANY => return refuse("Invalid resourceType"),
        CLUSTER if name != CLUSTER_NAME => {
            return refuse("The only valid name for the CLUSTER resource is kafka-cluster");
        }
        _ if name.is_empty() => return refuse("Invalid empty resource name"),
        _ => {}
    }
    if ![LITERAL, PREFIXED].contains(&asked.resource_pattern_type) {
        return refuse("Invalid patternType");
    }
    if asked.operation <= ANY {
        return refuse("Invalid operation");
    }
    if ![DENY, ALLOW].contains(&asked.permission_type) {
        return refuse("Invalid permissionType");
    }
    if !asked.principal.contains(':') {
        return refuse("The principal must have a type and a name, such as User:alice");
    }
    Ok(Rule {
        resource_type: asked.resource_type,
        resource_name: name.to_owned(),
        pattern_type: asked.resource_pattern_type,
        principal: asked.principal.to_string(),
        host: asked.host.to_string(),
        operation: asked.operation,
        permission: asked.permission_type,
    })
}

pub(super) fn delete(
    controller: &LocalController,
    access: &Access,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let filters: Vec<Filter> = request.filters.into_iter().map(filter_of).collect();
    let deleted = change(controller, access, |rules| {
        let valid = |filter: &&Filter| filter.check().is_ok();
        let found =
            |filter: &Filter| rules.iter().filter(|rule| filter.matches(rule)).cloned().collect();
        let all: Vec<Vec<Rule>> = filters
            .iter()
            .map(|filter| if valid(&filter) { found(filter) } else { Vec::new() })
            .collect();
        rules.retain(|rule| !all.iter().flatten().any(|deleted| deleted == rule));
        all
    });
    let results = filters.iter().enumerate().map(|(at, filter)| {
        let result = DeleteAclsFilterResult::default().with_error_message(None);
        match deleted.as_ref().map_err(Clone::clone).and_then(|all| {
            filter.check()?;
            Ok(all.get(at).into_iter().flatten().map(shown).collect())
        }) {
            Ok(matching) => result.with_matching_acls(matching),
            Err(why) => refused!(result, why),
        }
    });
    DeleteAclsResponse::default().with_filter_results(results.collect())
}

fn filter_of(asked: DeleteAclsFilter) -> Filter {
    Filter {
        resource_type: asked.resource_type_filter,
        resource_name: asked.resource_name_filter,
        pattern_type: asked.pattern_type_filter,
        principal: asked.principal_filter,
        host: asked.host_filter,
        operation: asked.operation,
        permission: asked.permission_type,
    }
}

fn shown(rule: &Rule) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(rule.resource_type)
        .with_resource_name(StrBytes::from_string(rule.resource_name.clone()))
        .with_pattern_type(rule.pattern_type)
        .with_principal(StrBytes::from_string(rule.principal.clone()))
        .with_host(StrBytes::from_string(rule.host.clone()))
        .with_operation(rule.operation)
        .with_permission_type(rule.permission)
}

fn change<R>(
    controller: &LocalController,
    access: &Access,
    change: impl FnOnce(&mut BTreeSet<Rule>) -> R,
) -> Result<R, Refused> {
    access.cluster(Operation::Alter).map_err(|code| (code, None))?;
    let Some(authorizer) = &controller.security.authorizer else {
        return Err((Code::SecurityDisabled, Some("No Authorizer is configured.".to_owned())));
    };
    authorizer.change(change).map_err(|error| {
        tracing::error!(%error, "cannot write the file of ACLs");
        (Code::KafkaStorageError, Some("The broker cannot write its rules".to_owned()))
    })
}

fn refuse<T>(message: &str) -> Result<T, Refused> {
    Err((Code::InvalidRequest, Some(message.to_owned())))
}
