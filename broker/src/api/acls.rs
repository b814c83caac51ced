//! DescribeAcls, CreateAcls and DeleteAcls: rules of who may do what.

#![forbid(unsafe_code)]

use super::Api;
use crate::broker::Broker;
use crate::error::Refused;
use crate::net::Responder;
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
use loglane_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use loglane_protocol::messages::{
    ApiKey, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<DescribeAclsRequest>(ApiKey::DescribeAcls, |broker, request, answer| {
        let access = request.access(broker);
        answer.send(&describe(broker, &access, request.read()?));
        Ok(())
    }),
    Api::new::<CreateAclsRequest>(ApiKey::CreateAcls, |broker, request, answer| {
        create(broker, request.access(broker), request.read()?, answer);
        Ok(())
    }),
    Api::new::<DeleteAclsRequest>(ApiKey::DeleteAcls, |broker, request, answer| {
        delete(broker, request.access(broker), request.read()?, answer);
        Ok(())
    }),
];

/// Kafka's numbers of filters: of anything, and of each pattern that matches a name.
const ANY: i8 = 1;
const MATCH: i8 = 2;

/// What rules are asked for.
struct Filter {
    resource_type: i8,
    resource_name: Option<StrBytes>,
    pattern_type: i8,
    principal: Option<StrBytes>,
    host: Option<StrBytes>,
    operation: i8,
    permission: i8,
}

impl Filter {
    fn matches(&self, rule: &Rule) -> bool {
        let is = |asked: i8, is: i8| asked == ANY || asked == is;
        let is_text = |asked: &Option<StrBytes>, is: &str| {
            asked.as_ref().is_none_or(|asked| asked.as_str() == is)
        };
        is(self.resource_type, rule.resource_type)
            && self.matches_name(rule)
            && is_text(&self.principal, &rule.principal)
            && is_text(&self.host, &rule.host)
            && is(self.operation, rule.operation)
            && is(self.permission, rule.permission)
    }

    fn matches_name(&self, rule: &Rule) -> bool {
        let pattern = rule.resource_name.as_str();
        let name = self.resource_name.as_ref().map(StrBytes::as_str);
        match (self.pattern_type, rule.pattern_type) {
            (MATCH, PREFIXED) => name.is_none_or(|name| name.starts_with(pattern)),
            (MATCH, _) => name.is_none_or(|name| [name, "*"].contains(&pattern)),
            (asked, is) => [ANY, is].contains(&asked) && name.is_none_or(|name| name == pattern),
        }
    }

    /// Every number that a client may not know yet is 0.
    fn check(&self) -> Result<(), Refused> {
        let numbers = [self.resource_type, self.pattern_type, self.operation, self.permission];
        match numbers.iter().any(|number| *number <= 0) {
            true => refuse("The filter has an unknown type, operation or permission."),
            false => Ok(()),
        }
    }
}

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

fn create(broker: &Arc<Broker>, access: Access, request: CreateAclsRequest, answer: Responder) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
        let wanted: Vec<Result<Rule, Refused>> = request.creations.iter().map(wanted).collect();
        let added = change(&broker, &access, |rules| {
            rules.extend(wanted.iter().filter_map(|rule| rule.as_ref().ok()).cloned());
        });
        let results = wanted.into_iter().map(|rule| {
            let result = AclCreationResult::default().with_error_message(None);
            match added.clone().and(rule) {
                Ok(_) => result,
                Err((code, message)) => result
                    .with_error_code(code.code())
                    .with_error_message(message.map(StrBytes::from_string)),
            }
        });
        answer.send(&CreateAclsResponse::default().with_results(results.collect()));
    });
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

fn delete(broker: &Arc<Broker>, access: Access, request: DeleteAclsRequest, answer: Responder) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
        let filters: Vec<Filter> = request.filters.into_iter().map(filter_of).collect();
        let deleted = change(&broker, &access, |rules| {
            let valid = |filter: &&Filter| filter.check().is_ok();
            let found = |filter: &Filter| {
                rules.iter().filter(|rule| filter.matches(rule)).cloned().collect()
            };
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
                Err((code, message)) => result
                    .with_error_code(code.code())
                    .with_error_message(message.map(StrBytes::from_string)),
            }
        });
        answer.send(&DeleteAclsResponse::default().with_filter_results(results.collect()));
    });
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
    broker: &Broker,
    access: &Access,
    change: impl FnOnce(&mut BTreeSet<Rule>) -> R,
) -> Result<R, Refused> {
    access.cluster(Operation::Alter).map_err(|code| (code, None))?;
    let Some(authorizer) = &broker.security.authorizer else {
        return Err((Code::SecurityDisabled, Some("No Authorizer is configured.".to_owned())));
    };
    authorizer.change(change).map_err(|error| {
        tracing::error!(%error, "cannot write the file of rules");
        (Code::KafkaStorageError, Some("The broker cannot write its rules".to_owned()))
    })
}

fn refuse<T>(message: &str) -> Result<T, Refused> {
    Err((Code::InvalidRequest, Some(message.to_owned())))
}
