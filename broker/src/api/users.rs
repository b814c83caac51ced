//! DescribeUserScramCredentials: who can log in (Kafka: `ScramImage.describe`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::error::refused;
use crate::security::users::{MECHANISMS, unreadable};
use crate::security::{Credentials, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use loglane_protocol::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) fn describe(broker: &Arc<Broker>, from: Request<DescribeUserScramCredentialsRequest>) {
    if let Err(code) = from.access.cluster(Operation::Describe) {
        let response = DescribeUserScramCredentialsResponse::default();
        return from.answer.send(&response.with_error_code(code.code()));
    }
    super::query(broker, from, |broker, Request { body: request, answer, .. }| {
        let response = DescribeUserScramCredentialsResponse::default().with_error_message(None);
        let users = match broker.security.users.all() {
            Ok(users) => users,
            Err(error) => return answer.send(&refused!(response, unreadable(&error))),
        };
        // How often each is asked for.
        let mut asked: BTreeMap<String, u32> = BTreeMap::new();
        for user in request.users.into_iter().flatten() {
            *asked.entry(user.name.to_string()).or_default() += 1;
        }
        if asked.is_empty() {
            asked = users.keys().map(|name| (name.clone(), 1)).collect();
        }
        let results =
            asked.into_iter().map(|(name, count)| described(users.get(&name), name, count));
        answer.send(&response.with_results(results.collect()));
    });
}

fn described(
    user: Option<&Credentials>,
    name: String,
    count: u32,
) -> DescribeUserScramCredentialsResult {
    let refused = match user {
        _ if count > 1 => Some((
            Code::DuplicateResource,
            format!(
                "Cannot describe SCRAM credentials for the same user twice in a single request: {name}"
            ),
        )),
        None => Some((
            Code::ResourceNotFound,
            format!("Attempt to describe a user credential that does not exist: {name}"),
        )),
        Some(_) => None,
    };
    let result =
        DescribeUserScramCredentialsResult::default().with_user(StrBytes::from_string(name));
    if let Some((code, message)) = refused {
        return refused!(result, (code, Some(message)));
    }
    let infos = MECHANISMS.iter().filter_map(|(number, mechanism)| {
        let credential = user?.get(mechanism)?;
        let iterations = i32::try_from(credential.iterations).unwrap_or(i32::MAX);
        Some(CredentialInfo::default().with_mechanism(*number).with_iterations(iterations))
    });
    result.with_error_message(None).with_credential_infos(infos.collect())
}
