//! DescribeDelegationToken (key 41), versions 1-3.
//!
//! Behaviour: the tokens, with their secrets, that the client owns, has asked for or may renew; and those for which it
//! has the right Describe, or DescribeTokens on their owner.
//! Versions: 2 flexible · 3 who asked for each.
//! Tests: tests/delegation_tokens.rs, tests/broker/test_parity.py.

use std::collections::BTreeSet;

use chronik_metadata::DelegationToken;
use chronik_security::{Operation, ResourceType};
use chronik_wire::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};

use super::{Context, HandlerResult};
use crate::admin::delegation_tokens::{DelegationTokens, type_and_name};

pub(crate) async fn handle(
    context: Context,
    request: DescribeDelegationTokenRequest,
) -> HandlerResult<DescribeDelegationTokenResponse> {
    let all = match DelegationTokens::take(&context).await {
        Ok(all) => all,
        Err(error_code) => {
            return Ok(Some(DescribeDelegationTokenResponse { error_code, ..Default::default() }));
        }
    };
    let owners: Option<BTreeSet<String>> = request.owners.map(|owners| {
        owners.iter().map(|one| format!("{}:{}", one.principal_type, one.principal_name)).collect()
    });
    let is_requested = |token: &DelegationToken| {
        owners.as_ref().is_none_or(|owners| token.principals().any(|principal| owners.contains(principal)))
    };
    let is_shown = |id: &str, token: &DelegationToken| {
        token.principals().any(|principal| context.connection.auth.names().any(|name| name == principal))
            || context.permissions.include(Operation::Describe, ResourceType::DelegationToken, id)
            || context.permissions.include(Operation::DescribeTokens, ResourceType::User, &token.owner)
    };
    let shown = all.matching(|id, token| is_requested(token) && is_shown(id, token));
    let tokens = shown.map(|(id, token)| describe(id, token, all.hmac(id))).collect();
    Ok(Some(DescribeDelegationTokenResponse { tokens, ..Default::default() }))
}

fn describe(id: &str, token: &DelegationToken, hmac: Vec<u8>) -> DescribedDelegationToken {
    let (principal_type, principal_name) = type_and_name(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = type_and_name(&token.requester);
    let renewer = |renewer: &String| {
        let (principal_type, principal_name) = type_and_name(renewer);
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
