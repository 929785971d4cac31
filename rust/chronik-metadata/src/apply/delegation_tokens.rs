//! Applies the commands that create, renew and expire delegation tokens. The broker authorizes a request
//! before it proposes the command.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;

use crate::command::{CreateDelegationToken, DelegationToken};
use crate::controller_state::ControllerState;
use crate::item_error::ItemError;
use crate::limits::{DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX, DELEGATION_TOKENS_MAX};
use crate::reply::ReplyBody;

/// Stores a token and removes the tokens that expired before `forget_before_ms`.
pub(crate) fn create(
    state: &mut ControllerState,
    create: &CreateDelegationToken,
) -> Result<ReplyBody, ItemError> {
    let CreateDelegationToken { id, token, forget_before_ms } = create;
    if token.principals().map(String::len).sum::<usize>() > DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX {
        let message = format!(
            "The principals of the token exceed {DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX} bytes. Use fewer renewers."
        );
        return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    let is_retained = |existing: &DelegationToken| existing.expires_at_ms >= *forget_before_ms;
    if state.image.delegation_tokens.values().filter(|existing| is_retained(existing)).count()
        >= DELEGATION_TOKENS_MAX
    {
        let message = format!(
            "The cluster has reached its limit of {DELEGATION_TOKENS_MAX} delegation tokens. Expire some first."
        );
        return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    let tokens = Arc::make_mut(&mut state.image.delegation_tokens);
    tokens.retain(|_, existing| is_retained(existing));
    tokens.insert(id.clone(), token.clone());
    Ok(ReplyBody::Done)
}

/// Sets a token's expiry time, or removes the token if `at_ms` is `None`. Fails if the token no longer
/// exists, so a late renewal cannot restore it.
pub(crate) fn set_expiry_or_remove(
    state: &mut ControllerState,
    id: &str,
    at_ms: Option<i64>,
) -> Result<ReplyBody, ItemError> {
    let tokens = Arc::make_mut(&mut state.image.delegation_tokens);
    let found = match at_ms {
        Some(at_ms) => tokens.get_mut(id).map(|token| token.expires_at_ms = at_ms),
        None => tokens.remove(id).map(drop),
    };
    let not_found =
        || ItemError::new(ErrorCode::DELEGATION_TOKEN_NOT_FOUND, "Delegation Token is not found on server.");
    found.map(|()| ReplyBody::Done).ok_or_else(not_found)
}
