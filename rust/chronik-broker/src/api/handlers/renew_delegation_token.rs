//! RenewDelegationToken (key 39), versions 1-2.
//!
//! The owner or a renewer of an unexpired token extends it by another period, but never beyond its maximum
//! lifetime.
//!
//! Tests: tests/delegation_tokens.rs, tests/broker/test_parity.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

use super::{Context, HandlerResult};
use crate::api::admin::delegation_tokens::DelegationTokens;

pub(crate) async fn handle(
    context: Context,
    request: RenewDelegationTokenRequest,
) -> HandlerResult<RenewDelegationTokenResponse> {
    let expiry = match DelegationTokens::for_request(&context).await {
        Ok(tokens) => tokens.renew(&request.hmac, request.renew_period_ms).await,
        Err(code) => Err(code),
    };
    Ok(Some(RenewDelegationTokenResponse {
        error_code: expiry.err().unwrap_or(ErrorCode::NONE),
        expiry_timestamp_ms: expiry.unwrap_or(-1),
        throttle_time_ms: 0,
    }))
}
