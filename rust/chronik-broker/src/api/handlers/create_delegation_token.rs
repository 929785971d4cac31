//! CreateDelegationToken (key 38), versions 1-3.
//!
//! Any node accepts the request from an authenticated client, unless the client itself authenticated with a
//! delegation token. The response is sent once every live node knows the token.
//!
//! Version 2 is flexible. Version 3 can create a token for another owner, which requires the CreateTokens
//! permission on that user (KIP-373).
//!
//! Tests: tests/delegation_tokens.rs, tests/broker/test_parity.py.

use chronik_security::{ResourceType, USER};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};

use super::{Context, HandlerResult};
use crate::api::admin::delegation_tokens::{DelegationTokens, split_principal};
use crate::api::revocation::{check_access, is_revocable};

pub(crate) async fn handle(
    context: Context,
    request: CreateDelegationTokenRequest,
) -> HandlerResult<CreateDelegationTokenResponse> {
    let requester = context.connection.auth.principal();
    let owner = match request.owner_principal_name.as_deref().filter(|name| !name.is_empty()) {
        Some(name) => format!("{}:{name}", request.owner_principal_type.as_deref().unwrap_or_default()),
        None => requester.to_owned(),
    };
    let mut response = create_token(&context, &owner, &request).await.unwrap_or_else(|error_code| {
        CreateDelegationTokenResponse {
            error_code,
            issue_timestamp_ms: -1,
            expiry_timestamp_ms: -1,
            max_timestamp_ms: -1,
            ..Default::default()
        }
    });
    // A user that was deleted before the commit must not learn the secret of a token that has outlived it.
    if is_revocable(&context.broker, &context.connection) {
        check_access(&context.broker, &context.connection, ApiKey::CreateDelegationToken).await?;
    }
    (response.principal_type, response.principal_name) = split_principal(&owner);
    (response.token_requester_principal_type, response.token_requester_principal_name) =
        split_principal(requester);
    Ok(Some(response))
}

async fn create_token(
    context: &Context,
    owner: &str,
    request: &CreateDelegationTokenRequest,
) -> Result<CreateDelegationTokenResponse, ErrorCode> {
    let tokens = DelegationTokens::for_request(context).await?;
    if owner != context.connection.auth.principal() {
        context.permissions.authorize_resource(ResourceType::User, owner)?;
    }
    let renewers = request
        .renewers
        .iter()
        .map(|renewer| format!("{}:{}", renewer.principal_type, renewer.principal_name));
    let renewers: Vec<String> = renewers.collect();
    if !owner.starts_with(USER) || !renewers.iter().all(|renewer| renewer.starts_with(USER)) {
        return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
    }
    let (token_id, token) = tokens.create(owner.to_owned(), renewers, request.max_lifetime_ms).await?;
    Ok(CreateDelegationTokenResponse {
        issue_timestamp_ms: token.issued_at_ms,
        expiry_timestamp_ms: token.expires_at_ms,
        max_timestamp_ms: token.max_at_ms,
        hmac: tokens.hmac(&token_id).into(),
        token_id,
        ..Default::default()
    })
}
