//! AlterUserScramCredentials of a single broker (Kafka: `ScramControlManager`).

#![forbid(unsafe_code)]

use super::LocalController;
use crate::error::Refused;
use crate::error::refused;
use crate::security::users::{MECHANISMS, unreadable};
use crate::security::{Access, Credential, Credentials, ITERATIONS, Mechanism, Operation};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use loglane_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use loglane_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use std::collections::BTreeMap;

pub(super) fn alter(
    controller: &LocalController,
    access: &Access,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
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
    let changed = controller.security.users.change(|users| {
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
            Err(why) => refused!(altered, why),
        }
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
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
