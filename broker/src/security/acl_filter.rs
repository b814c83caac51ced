//! Which ACLs a request asks for (Kafka: `AclBindingFilter`).

#![forbid(unsafe_code)]

use super::acls::{PREFIXED, Rule};
use crate::error::Refused;
use loglane_protocol::{ResponseError as Code, StrBytes};

/// Kafka's numbers of filters: of anything, and of each pattern that matches a name.
pub(crate) const ANY: i8 = 1;
const MATCH: i8 = 2;

/// What rules are asked for.
pub(crate) struct Filter {
    pub(crate) resource_type: i8,
    pub(crate) resource_name: Option<StrBytes>,
    pub(crate) pattern_type: i8,
    pub(crate) principal: Option<StrBytes>,
    pub(crate) host: Option<StrBytes>,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

impl Filter {
    pub(crate) fn matches(&self, rule: &Rule) -> bool {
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
    pub(crate) fn check(&self) -> Result<(), Refused> {
        let numbers = [self.resource_type, self.pattern_type, self.operation, self.permission];
        match numbers.iter().any(|number| *number <= 0) {
            true => {
                let message = "The filter has an unknown type, operation or permission.";
                Err((Code::InvalidRequest, Some(message.to_owned())))
            }
            false => Ok(()),
        }
    }
}
