//! DescribeDelegationToken (key 41), versions 1-3.
//!
//! Returns the tokens, including their HMACs, of which the client is the owner, the requester or a renewer.
//! Other tokens are included if the client has the Describe permission on the token or the DescribeTokens
//! permission on its owner.
//!
//! Version 2 is flexible, and version 3 adds the requester of each token.
//!
//! Tests: tests/delegation_tokens.rs, tests/broker/test_parity.py.

use std::collections::BTreeSet;

use chronik_metadata::DelegationToken;
use chronik_security::{Operation, ResourceType};
use chronik_wire::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};

use super::{Context, HandlerResult};
use crate::api::admin::delegation_tokens::{DelegationTokens, split_principal};

pub(crate) async fn handle(
    context: Context,
    request: DescribeDelegationTokenRequest,
) -> HandlerResult<DescribeDelegationTokenResponse> {
    let token_store = match DelegationTokens::for_request(&context).await {
        Ok(token_store) => token_store,
        Err(error_code) => {
            return Ok(Some(DescribeDelegationTokenResponse { error_code, ..Default::default() }));
        }
    };
    let owners: Option<BTreeSet<String>> = request.owners.map(|owners| {
        owners.iter().map(|owner| format!("{}:{}", owner.principal_type, owner.principal_name)).collect()
    });
    let is_requested = |token: &DelegationToken| {
        owners.as_ref().is_none_or(|owners| token.principals().any(|principal| owners.contains(principal)))
    };
    let is_visible = |id: &str, token: &DelegationToken| {
        token.principals().any(|principal| principal == context.connection.auth.principal())
            || context.permissions.allows(Operation::Describe, ResourceType::DelegationToken, id)
            || context.permissions.allows(Operation::DescribeTokens, ResourceType::User, &token.owner)
    };
    let visible = token_store.find_matching(|id, token| is_requested(token) && is_visible(id, token));
    let tokens = visible.map(|(id, token)| describe_token(id, token, token_store.hmac(id))).collect();
    Ok(Some(DescribeDelegationTokenResponse { tokens, ..Default::default() }))
}

fn describe_token(id: &str, token: &DelegationToken, hmac: Vec<u8>) -> DescribedDelegationToken {
    let (principal_type, principal_name) = split_principal(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = split_principal(&token.requester);
    let renewer = |renewer: &String| {
        let (principal_type, principal_name) = split_principal(renewer);
        DescribedDelegationTokenRenewer { principal_type, principal_name }
    };
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issued_at_ms,
        expiry_timestamp: token.expires_at_ms,
        max_timestamp: token.max_at_ms,
        token_id: id.to_owned(),
        hmac: hmac.into(),
        renewers: token.renewers.iter().map(renewer).collect(),
    }
}
