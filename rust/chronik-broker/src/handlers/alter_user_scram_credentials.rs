//! AlterUserScramCredentials (key 51), version 0.
//!
//! Behaviour: any node takes it; the controller sets and removes credentials, each user on its own. Answers when every
//! live node knows them. What comes is a salted password; what is kept recognises it and does not allow a login.
//! Tests: tests/authentication.rs, tests/broker/test_security.py.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::{Action, AlterScramCredentials, ItemError, ReplyBody, ScramCredential};
use chronik_security::{ITERATIONS, Mechanism, credential_of_salted};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
    ScramCredentialUpsertion,
};

use super::{Context, HandlerResult};
use crate::admin::change_everywhere;
use crate::errors;
use crate::internal_rpc::controller::ControllerError;

/// A user's credential for one mechanism, by Kafka's number, and what is to become of it.
type Change = ((String, u8), Option<ScramCredential>);

pub(crate) async fn handle(
    context: Context,
    request: AlterUserScramCredentialsRequest,
) -> HandlerResult<AlterUserScramCredentialsResponse> {
    let (changes, mut errors) = read(request);
    if !changes.is_empty() {
        let users: Vec<String> = changes.iter().map(|((user, _), _)| user.clone()).collect();
        let outcomes = alter(&context, changes).await;
        let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); users.len()]);
        for (user, outcome) in users.into_iter().zip(outcomes) {
            let known = errors.entry(user).or_default();
            *known = known.take().or(outcome.err());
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

/// The changes that make sense, and an entry for each user that has one that does not.
fn read(request: AlterUserScramCredentialsRequest) -> (Vec<Change>, BTreeMap<String, Option<ItemError>>) {
    let (mut changes, mut errors) = (Vec::new(), BTreeMap::new());
    let removed = request.deletions.into_iter().map(|one| (one.name, one.mechanism, None));
    let set = request.upsertions.into_iter().map(|one| (one.name.clone(), one.mechanism, Some(one)));
    let mut seen = BTreeSet::new();
    for (user, mechanism, upsertion) in removed.chain(set) {
        let is_new = seen.insert(user.clone());
        match checked(&user, mechanism, upsertion) {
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

fn checked(user: &str, number: i8, upsertion: Option<ScramCredentialUpsertion>) -> Result<Change, ItemError> {
    let unacceptable = |message| item_error(ErrorCode::UNACCEPTABLE_CREDENTIAL, message);
    if user.is_empty() {
        return Err(unacceptable("Username must not be empty"));
    }
    let mechanism = Mechanism::from_scram_number(number);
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
            Some(credential_of_salted(mechanism, &new.salted_password, &new.salt, iterations))
        }
    };
    Ok(((user.to_owned(), number.unsigned_abs()), credential))
}

async fn alter(context: &Context, changes: Vec<Change>) -> Result<Vec<Result<(), ItemError>>, ItemError> {
    let action = Action::AlterScramCredentials(AlterScramCredentials { changes });
    match change_everywhere(context, action).await?.body {
        ReplyBody::ScramCredentialsAltered(outcomes) => Ok(outcomes),
        other => Err(errors::to_item_error(&ControllerError::from_reply(&other))),
    }
}
