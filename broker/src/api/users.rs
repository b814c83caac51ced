//! DescribeUserScramCredentials and AlterUserScramCredentials: who can log in.

#![forbid(unsafe_code)]

use super::Api;
use crate::broker::Broker;
use crate::error::Refused;
use crate::net::Responder;
use crate::security::{Access, Operation};
use crate::security::{Credential, Credentials, ITERATIONS, Mechanism};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use loglane_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use loglane_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use loglane_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ApiKey,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<DescribeUserScramCredentialsRequest>(
        ApiKey::DescribeUserScramCredentials,
        |broker, request, answer| {
            describe(broker, &request.access(broker), request.read()?, answer);
            Ok(())
        },
    ),
    Api::new::<AlterUserScramCredentialsRequest>(
        ApiKey::AlterUserScramCredentials,
        |broker, request, answer| {
            alter(broker, request.access(broker), request.read()?, answer);
            Ok(())
        },
    ),
];

/// The mechanisms that users have credentials for, with Kafka's numbers.
const MECHANISMS: [(i8, Mechanism); 2] = [(1, Mechanism::ScramSha256), (2, Mechanism::ScramSha512)];

fn describe(
    broker: &Arc<Broker>,
    access: &Access,
    request: DescribeUserScramCredentialsRequest,
    answer: Responder,
) {
    if let Err(code) = access.cluster(Operation::Describe) {
        let response = DescribeUserScramCredentialsResponse::default();
        return answer.send(&response.with_error_code(code.code()));
    }
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
        let response = DescribeUserScramCredentialsResponse::default().with_error_message(None);
        let users = match broker.security.users.all() {
            Ok(users) => users,
            Err(error) => {
                let (code, message) = unreadable(&error);
                let response = response.with_error_code(code.code());
                return answer
                    .send(&response.with_error_message(message.map(StrBytes::from_string)));
            }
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
        let message = Some(StrBytes::from_string(message));
        return result.with_error_code(code.code()).with_error_message(message);
    }
    let infos = MECHANISMS.iter().filter_map(|(number, mechanism)| {
        let credential = user?.get(mechanism)?;
        let iterations = i32::try_from(credential.iterations).unwrap_or(i32::MAX);
        Some(CredentialInfo::default().with_mechanism(*number).with_iterations(iterations))
    });
    result.with_error_message(None).with_credential_infos(infos.collect())
}

fn alter(
    broker: &Arc<Broker>,
    access: Access,
    request: AlterUserScramCredentialsRequest,
    answer: Responder,
) {
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
        let deleted = request.deletions.iter().map(|deletion| &deletion.name);
        let names = deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.name));
        let mut results: BTreeMap<StrBytes, Result<(), Refused>> = BTreeMap::new();
        for name in names.cloned() {
            let twice = "A user credential cannot be altered twice in the same request";
            let first = access.cluster(Operation::Alter).map_err(|code| (code, None));
            results
                .entry(name)
                .and_modify(|result| *result = refuse(Code::DuplicateResource, twice))
                .or_insert(first);
        }
        let changed = broker.security.users.change(|users| {
            // Whoever is asked for twice has an error already, so each name that is left comes once.
            for deletion in &request.deletions {
                if let Some(result @ Ok(())) = results.get_mut(&deletion.name) {
                    *result = delete(users, &deletion.name, deletion.mechanism);
                }
            }
            for upsertion in &request.upsertions {
                if let Some(result @ Ok(())) = results.get_mut(&upsertion.name) {
                    *result = set(users, upsertion);
                }
            }
            Ok(())
        });
        let results = results.into_iter().map(|(name, result)| {
            let altered = AlterUserScramCredentialsResult::default().with_user(name);
            match changed.as_ref().map_err(unreadable).and(result) {
                Ok(()) => altered.with_error_message(None),
                Err((code, message)) => altered
                    .with_error_code(code.code())
                    .with_error_message(message.map(StrBytes::from_string)),
            }
        });
        answer.send(&AlterUserScramCredentialsResponse::default().with_results(results.collect()));
    });
}

type AllUsers = BTreeMap<String, Credentials>;

fn delete(users: &mut AllUsers, name: &StrBytes, mechanism: i8) -> Result<(), Refused> {
    let mechanism = check(name, mechanism)?;
    let user = users.get_mut(name.as_str());
    let Some(user) = user.filter(|user| user.contains_key(&mechanism)) else {
        let message = "Attempt to delete a user credential that does not exist";
        return refuse(Code::ResourceNotFound, message);
    };
    user.remove(&mechanism);
    if user.is_empty() {
        users.remove(name.as_str());
    }
    Ok(())
}

fn set(users: &mut AllUsers, wanted: &ScramCredentialUpsertion) -> Result<(), Refused> {
    let mechanism = check(&wanted.name, wanted.mechanism)?;
    if wanted.iterations < *ITERATIONS.start() {
        return refuse(Code::UnacceptableCredential, "Too few iterations");
    }
    if wanted.iterations > *ITERATIONS.end() {
        return refuse(Code::UnacceptableCredential, "Too many iterations");
    }
    let (salt, iterations) = (wanted.salt.to_vec(), wanted.iterations.unsigned_abs());
    let credential = Credential::of_salted(mechanism, &wanted.salted_password, salt, iterations);
    users.entry(wanted.name.to_string()).or_default().insert(mechanism, credential);
    Ok(())
}

fn check(name: &str, mechanism: i8) -> Result<Mechanism, Refused> {
    if name.is_empty() {
        return refuse(Code::UnacceptableCredential, "Username must not be empty");
    }
    match MECHANISMS.iter().find(|(number, _)| *number == mechanism) {
        Some((_, mechanism)) => Ok(*mechanism),
        None => refuse(Code::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"),
    }
}

fn refuse<T>(code: Code, message: &str) -> Result<T, Refused> {
    Err((code, Some(message.to_owned())))
}

fn unreadable(error: &io::Error) -> Refused {
    tracing::error!(%error, "cannot read or write the file of users");
    (Code::KafkaStorageError, Some("The broker cannot read or write its users".to_owned()))
}
