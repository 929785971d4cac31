//! ExpireDelegationToken (key 40), versions 1-2.
//!
//! Behaviour: its owner or a renewer says when a token expires, or removes it. Who has logged in by it stays so until
//! the time that it was told then.
//! Tests: tests/delegation_tokens.rs, tests/broker/test_parity.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

use super::{Context, HandlerResult};
use crate::admin::delegation_tokens::DelegationTokens;

pub(crate) async fn handle(
    context: Context,
    request: ExpireDelegationTokenRequest,
) -> HandlerResult<ExpireDelegationTokenResponse> {
    let expiry = match DelegationTokens::for_request(&context).await {
        Ok(tokens) => tokens.expire(&request.hmac, request.expiry_time_period_ms).await,
        Err(code) => Err(code),
    };
    Ok(Some(ExpireDelegationTokenResponse {
        error_code: expiry.err().unwrap_or(ErrorCode::NONE),
        expiry_timestamp_ms: expiry.unwrap_or(-1),
        throttle_time_ms: 0,
    }))
}
