//! ExpireDelegationToken (key 40), versions 1-2.
//!
//! The owner or a renewer of a token sets its expiry time, or deletes it with a negative period. Connections
//! that have already authenticated with the token stay valid for the session lifetime that they were given.
//!
//! Tests: tests/delegation_tokens.rs, tests/broker/test_parity.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

use super::{Context, HandlerResult};
use crate::api::admin::delegation_tokens::DelegationTokens;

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
