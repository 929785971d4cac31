//! The way of a request whose client may not do everything: what is refused is taken out before the handler sees the
//! request, and answered beside what the handler says.

use std::future::Future;

#[cfg(feature = "mutants")]
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;

use super::permissions::{AuthorizationResult, Permissions};
use crate::admin::features;
use crate::connection::CloseReason;
use crate::request::{Context, HandlerResult};

/// A request, and what its client needs for it.
pub(crate) trait AuthorizableRequest: ErrorResponse {
    /// What the request as a whole needs.
    fn authorize(&self, _version: i16, _permissions: &Permissions) -> AuthorizationResult {
        Ok(())
    }

    /// Takes out the parts that are refused.
    fn take_denied(
        &mut self,
        _version: i16,
        _permissions: &Permissions,
    ) -> Option<DeniedItems<Self::Response>> {
        None
    }

    /// Adds the answer to what was taken out.
    fn merge_denied(_response: &mut Self::Response, _denied: Self::Response) {}

    /// Takes out of an answer what the client may not see.
    fn filter_response(_response: &mut Self::Response, _permissions: &Permissions) {}

    /// Whether the client hears anything but a closed connection.
    fn expects_response(&self) -> bool {
        true
    }
}

/// Parts of a request that are refused.
pub(crate) struct DeniedItems<R> {
    /// What is said of them.
    pub(super) response: R,
    /// The error of the first.
    pub(super) code: ErrorCode,
    /// Nothing is left to be done.
    pub(super) is_whole_request: bool,
}

/// Has a request served as far as its client has the right to it.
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
    if features::is_disabled(Q::KEY, context.release(), &context.broker.node.config.broker_config) {
        return Ok(Some(request.error_response(version, ErrorCode::UNSUPPORTED_VERSION)));
    }
    let mut denied = None;
    if !permissions.is_unrestricted() {
        if let Err(code) = request.authorize(version, &permissions) {
            let response = request.error_response(version, code);
            return if expects_response { Ok(Some(response)) } else { Err(unacknowledged_failure(code)) };
        }
        // Not even compiled otherwise: there is a copy of this for every API.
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
                Err(unacknowledged_failure(denied.code))
            };
        }
    }
    let mut response = handler(context, request).await?;
    if let Some(response) = response.as_mut().filter(|_| !permissions.is_unrestricted()) {
        Q::filter_response(response, &permissions);
    }
    match (&mut response, denied) {
        (Some(response), Some(denied)) => Q::merge_denied(response, denied.response),
        (None, Some(denied)) => return Err(unacknowledged_failure(denied.code)),
        (_, None) => {}
    }
    Ok(response)
}

fn unacknowledged_failure(code: ErrorCode) -> CloseReason {
    CloseReason::UnacknowledgedProduceFailed(code.0)
}

/// Takes the items out of a list that are refused, by their error.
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

/// Takes refused items out of a request; `respond` answers those with one error, `add` puts two answers together.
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
