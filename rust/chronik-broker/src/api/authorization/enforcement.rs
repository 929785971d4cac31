//! Enforces authorization around a request handler. Denied items are removed before the handler sees the
//! request, and their errors are merged into the handler's response. The parent module lists the steps.

use std::future::Future;

#[cfg(feature = "mutants")]
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;

use crate::api::features;
use crate::api::permissions::{AuthorizationResult, Permissions};
use crate::api::request::{Context, HandlerResult};
use crate::state::connection::CloseReason;

/// How a request type is authorized. The default methods allow everything.
pub(crate) trait AuthorizableRequest: Request + ErrorResponse {
    /// Authorizes the request as a whole.
    fn authorize(&self, _version: i16, _permissions: &Permissions) -> AuthorizationResult {
        Ok(())
    }

    /// Removes the denied items from the request, and returns the error response for them; `None` if nothing
    /// is denied.
    fn take_denied(
        &mut self,
        _version: i16,
        _permissions: &Permissions,
    ) -> Option<DeniedItems<Self::Response>> {
        None
    }

    /// Merges the error response for denied items into another response.
    fn merge_denied(_response: &mut Self::Response, _denied: Self::Response) {}

    /// Removes from a response whatever the client may not see.
    fn filter_response(_response: &mut Self::Response, _permissions: &Permissions) {}

    /// Whether the client expects a response. If not (Produce with `acks=0`), a denial closes the connection.
    fn expects_response(&self) -> bool {
        true
    }
}

/// The result of removing the denied items from a request.
pub(crate) struct DeniedItems<R> {
    /// The error response for the denied items.
    pub(super) response: R,
    /// The error code to report if the request gets no response and the connection is closed instead.
    pub(super) code: ErrorCode,
    /// Whether no items remain, so that the handler is not called.
    pub(super) is_whole_request: bool,
}

/// Authorizes a request, passes the allowed part to `handler`, and returns the combined response. An API that
/// is disabled in the emulated Kafka release gets UNSUPPORTED_VERSION instead.
pub(crate) async fn authorize_and_handle<Q, F>(
    context: Context,
    mut request: Q,
    handler: impl FnOnce(Context, Q) -> F,
) -> HandlerResult<Q::Response>
where
    Q: AuthorizableRequest,
    F: Future<Output = HandlerResult<Q::Response>>,
{
    let (permissions, version, expects_response) =
        (context.permissions.clone(), context.version, request.expects_response());
    // Kafka rejects a disabled API before it authorizes the request.
    if context.connection.is_client()
        && features::is_api_disabled(
            Q::KEY,
            context.kafka_release(),
            &context.broker.node.config.broker_config,
        )
    {
        return Ok(Some(request.error_response(version, ErrorCode::UNSUPPORTED_VERSION)));
    }
    let mut denied = None;
    if !permissions.is_unrestricted() {
        if let Err(code) = request.authorize(version, &permissions) {
            let response = request.error_response(version, code);
            return if expects_response { Ok(Some(response)) } else { Err(acks_zero_close_reason(code)) };
        }
        // This injected bug is compiled only with the `mutants` feature, because this function is
        // instantiated for every API.
        #[cfg(feature = "mutants")]
        if is_injected(Mutant::RejectedRequestServed)
            && let Some(denied) = request.clone().take_denied(version, &permissions)
            && denied.is_whole_request
        {
            handler(context, request).await?;
            return Ok(Some(denied.response));
        }
        denied = request.take_denied(version, &permissions);
        if let Some(denied) = denied.take_if(|denied| denied.is_whole_request) {
            return if expects_response {
                Ok(Some(denied.response))
            } else {
                Err(acks_zero_close_reason(denied.code))
            };
        }
    }
    let mut response = handler(context, request).await?;
    if let Some(response) = response.as_mut().filter(|_| !permissions.is_unrestricted()) {
        Q::filter_response(response, &permissions);
    }
    match (&mut response, denied) {
        (Some(response), Some(denied)) => Q::merge_denied(response, denied.response),
        (None, Some(denied)) => return Err(acks_zero_close_reason(denied.code)),
        (_, None) => {}
    }
    Ok(response)
}

fn acks_zero_close_reason(code: ErrorCode) -> CloseReason {
    CloseReason::UnacknowledgedProduceFailed(code.0)
}

/// Removes the denied items from a list, and returns them grouped by error code.
pub(super) fn extract_denied_by_error<T>(
    items: &mut Vec<T>,
    authorize: impl Fn(&T) -> AuthorizationResult,
) -> Vec<(ErrorCode, Vec<T>)> {
    let mut denied: Vec<(ErrorCode, Vec<T>)> = Vec::new();
    for item in std::mem::take(items) {
        match authorize(&item) {
            Ok(()) => items.push(item),
            Err(code) => match denied.iter_mut().find(|(existing_code, _)| *existing_code == code) {
                Some((_, group)) => group.push(item),
                None => denied.push((code, vec![item])),
            },
        }
    }
    denied
}

/// Removes the denied items from a list, and builds the error response for them. `respond` builds the
/// response for the items that share an error code, and `merge` combines two such responses.
pub(super) fn take_denied_items<T, R>(
    items: &mut Vec<T>,
    authorize: impl Fn(&T) -> AuthorizationResult,
    respond: impl Fn(Vec<T>, ErrorCode) -> R,
    merge: fn(&mut R, R),
) -> Option<DeniedItems<R>> {
    let mut denied = extract_denied_by_error(items, authorize).into_iter();
    let (code, first) = denied.next()?;
    let mut response = respond(first, code);
    denied.for_each(|(code, more)| merge(&mut response, respond(more, code)));
    Some(DeniedItems { response, code, is_whole_request: items.is_empty() })
}
