//! Applies the commands that set and delete SCRAM credentials. The broker validates a credential before it
//! proposes the command.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;

use crate::command::{AlterScramCredentials, DelegationToken, ScramCredential, ScramMechanism};
use crate::controller_state::ControllerState;
use crate::image::MetaImage;
use crate::item_error::ItemError;
use crate::limits;
use crate::old_rules;

/// Applies each change independently and returns one result per change.
pub(crate) fn alter(
    state: &mut ControllerState,
    alter: &AlterScramCredentials,
) -> Vec<Result<(), ItemError>> {
    alter
        .changes
        .iter()
        .map(|((user, mechanism), credential)| alter_credential(state, user, *mechanism, credential.as_ref()))
        .collect()
}

fn alter_credential(
    state: &mut ControllerState,
    user: &str,
    mechanism: ScramMechanism,
    credential: Option<&ScramCredential>,
) -> Result<(), ItemError> {
    let existing = &state.image.scram_credentials;
    let key = (user.to_owned(), mechanism);
    match credential {
        Some(_) if !existing.contains_key(&key) && existing.len() >= limits::SCRAM_CREDENTIALS_MAX => {
            let message = format!(
                "The cluster has reached its limit of {} SCRAM credentials. Delete unused credentials first.",
                limits::SCRAM_CREDENTIALS_MAX
            );
            return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        Some(credential) => {
            Arc::make_mut(&mut state.image.scram_credentials).insert(key, credential.clone());
        }
        None if !existing.contains_key(&key) => {
            let message = "Attempt to delete a user credential that does not exist".to_owned();
            return Err(ItemError::new(ErrorCode::RESOURCE_NOT_FOUND, message));
        }
        None => {
            Arc::make_mut(&mut state.image.scram_credentials).remove(&key);
            if !old_rules::keeps_tokens_of_deleted_users(state.image.level) {
                remove_tokens_if_user_is_deleted(&mut state.image, user);
            }
        }
    }
    Ok(())
}

/// A user is deleted with its last credential. It also knows the secret of a token that it has requested for another owner.
fn remove_tokens_if_user_is_deleted(image: &mut MetaImage, user: &str) {
    let of_user = (user.to_owned(), ScramMechanism::MIN)..=(user.to_owned(), ScramMechanism::MAX);
    let principal = format!("User:{user}");
    let is_held = |token: &DelegationToken| token.owner == principal || token.requester == principal;
    if image.scram_credentials.range(of_user).next().is_none()
        && image.delegation_tokens.values().any(is_held)
    {
        Arc::make_mut(&mut image.delegation_tokens).retain(|_, token| !is_held(token));
    }
}
