//! AlterUserScramCredentials (key 51), version 0.
//!
//! Any node accepts the request and passes it to the controller, which sets and deletes credentials
//! independently for each user. The response is sent once every node enforces the change. The request
//! contains salted passwords. Only keys derived from them are stored, which can verify a password but cannot
//! be used to authenticate.
//!
//! Tests: tests/authentication.rs, tests/broker/test_security.py.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::{Action, AlterScramCredentials, ItemError, ReplyBody, ScramCredential};
use chronik_security::{ITERATIONS, Mechanism, credential_from_salted_password};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
    ScramCredentialUpsertion,
};

use super::{Context, HandlerResult};
use crate::api::admin::change_access;
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;

/// A user name and Kafka's code for a SCRAM mechanism, with the new credential or `None` to delete it.
type CredentialChange = ((String, u8), Option<ScramCredential>);

pub(crate) async fn handle(
    context: Context,
    request: AlterUserScramCredentialsRequest,
) -> HandlerResult<AlterUserScramCredentialsResponse> {
    let (changes, mut errors) = validate_request(request);
    if !changes.is_empty() {
        let users: Vec<String> = changes.iter().map(|((user, _), _)| user.clone()).collect();
        let outcomes = alter_credentials(&context, changes).await;
        let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); users.len()]);
        for (user, outcome) in users.into_iter().zip(outcomes) {
            let user_error = errors.entry(user).or_default();
            *user_error = user_error.take().or(outcome.err());
        }
    }
    let result = |(user, error): (String, Option<ItemError>)| AlterUserScramCredentialsResult {
        user,
        error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
        error_message: error.map(|error| error.message),
    };
    let results = errors.into_iter().map(result).collect();
    Ok(Some(AlterUserScramCredentialsResponse { throttle_time_ms: 0, results }))
}

/// Returns the valid changes, and an error for each user with an invalid or duplicate change. All changes of
/// such a user are dropped.
fn validate_request(
    request: AlterUserScramCredentialsRequest,
) -> (Vec<CredentialChange>, BTreeMap<String, Option<ItemError>>) {
    let (mut changes, mut errors) = (Vec::new(), BTreeMap::new());
    let removed = request.deletions.into_iter().map(|entry| (entry.name, entry.mechanism, None));
    let set = request.upsertions.into_iter().map(|entry| (entry.name.clone(), entry.mechanism, Some(entry)));
    let mut seen = BTreeSet::new();
    for (user, mechanism, upsertion) in removed.chain(set) {
        let is_new = seen.insert(user.clone());
        match validate_change(&user, mechanism, upsertion) {
            Ok(change) if is_new => changes.push(change),
            Ok(_) => {
                let message = "A user credential cannot be altered twice in the same request";
                errors.insert(user, Some(item_error(ErrorCode::DUPLICATE_RESOURCE, message)));
            }
            Err(error) => drop(errors.insert(user, Some(error))),
        }
    }
    changes.retain(|((user, _), _)| !errors.contains_key(user));
    (changes, errors)
}

fn item_error(code: ErrorCode, message: &str) -> ItemError {
    ItemError { code, message: message.to_owned() }
}

fn validate_change(
    user: &str,
    mechanism_code: i8,
    upsertion: Option<ScramCredentialUpsertion>,
) -> Result<CredentialChange, ItemError> {
    let unacceptable = |message| item_error(ErrorCode::UNACCEPTABLE_CREDENTIAL, message);
    if user.is_empty() {
        return Err(unacceptable("Username must not be empty"));
    }
    let mechanism = Mechanism::from_scram_number(mechanism_code);
    let mechanism = mechanism
        .ok_or_else(|| item_error(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism"))?;
    let credential = match upsertion {
        None => None,
        Some(new) => {
            let iterations = u32::try_from(new.iterations).unwrap_or(0);
            if iterations < *ITERATIONS.start() {
                return Err(unacceptable("Too few iterations"));
            }
            if iterations > *ITERATIONS.end() {
                return Err(unacceptable("Too many iterations"));
            }
            if new.salted_password.is_empty() {
                return Err(unacceptable("Salted password must not be empty"));
            }
            Some(credential_from_salted_password(mechanism, &new.salted_password, &new.salt, iterations))
        }
    };
    Ok(((user.to_owned(), mechanism_code.unsigned_abs()), credential))
}

async fn alter_credentials(
    context: &Context,
    changes: Vec<CredentialChange>,
) -> Result<Vec<Result<(), ItemError>>, ItemError> {
    let action = Action::AlterScramCredentials(AlterScramCredentials { changes });
    match change_access(context, action).await?.body {
        ReplyBody::ScramCredentialsAltered(outcomes) => Ok(outcomes),
        other => Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&other))),
    }
}
