//! The way of a request whose client may not do everything: what is refused is taken out before the handler sees the
//! request, and answered beside what the handler says.

use std::future::Future;

#[cfg(feature = "mutants")]
use chronik_mutants::{Mutant, planted};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;

use super::rights::{Allowed, Rights};
use crate::admin::features;
use crate::connection::CloseReason;
use crate::request::{Context, HandlerResult};

/// A request, and what its client needs for it.
pub(crate) trait Authorized: ErrorResponse {
    /// What the request as a whole needs.
    fn check(&self, _version: i16, _rights: &Rights) -> Allowed {
        Ok(())
    }

    /// Takes out the parts that are refused.
    fn take_refused(&mut self, _version: i16, _rights: &Rights) -> Option<Refused<Self::Response>> {
        None
    }

    /// Adds the answer to what was taken out.
    fn add(_response: &mut Self::Response, _refused: Self::Response) {}

    /// Takes out of an answer what the client may not see.
    fn hide(_response: &mut Self::Response, _rights: &Rights) {}

    /// Whether the client hears anything but a closed connection.
    fn expects_response(&self) -> bool {
        true
    }
}

/// Parts of a request that are refused.
pub(crate) struct Refused<R> {
    /// What is said of them.
    pub(super) response: R,
    /// The error of the first.
    pub(super) code: ErrorCode,
    /// Nothing is left to be done.
    pub(super) is_all: bool,
}

/// Has a request served as far as its client has the right to it.
pub(crate) async fn within_rights<Q, F>(
    context: Context,
    mut request: Q,
    handler: impl FnOnce(Context, Q) -> F,
) -> HandlerResult<Q::Response>
where
    Q: Authorized,
    F: Future<Output = HandlerResult<Q::Response>>,
{
    let (rights, version, expects_response) =
        (context.rights.clone(), context.version, request.expects_response());
    // Kafka rejects a disabled API before it authorizes the request.
    if features::is_disabled(Q::KEY, context.release(), &context.broker.node.config.broker_config) {
        return Ok(Some(request.error_response(version, ErrorCode::UNSUPPORTED_VERSION)));
    }
    let mut refused = None;
    if !rights.are_full() {
        if let Err(code) = request.check(version, &rights) {
            let response = request.error_response(version, code);
            return if expects_response { Ok(Some(response)) } else { Err(unacknowledged_failure(code)) };
        }
        // Not even compiled otherwise: there is a copy of this for every API.
        #[cfg(feature = "mutants")]
        if planted(Mutant::RefusedRequestServed)
            && let Some(refused) = request.clone().take_refused(version, &rights)
            && refused.is_all
        {
            handler(context, request).await?;
            return Ok(Some(refused.response));
        }
        refused = request.take_refused(version, &rights);
        if let Some(refused) = refused.take_if(|refused| refused.is_all) {
            return if expects_response {
                Ok(Some(refused.response))
            } else {
                Err(unacknowledged_failure(refused.code))
            };
        }
    }
    let mut response = handler(context, request).await?;
    if let Some(response) = response.as_mut().filter(|_| !rights.are_full()) {
        Q::hide(response, &rights);
    }
    match (&mut response, refused) {
        (Some(response), Some(refused)) => Q::add(response, refused.response),
        (None, Some(refused)) => return Err(unacknowledged_failure(refused.code)),
        (_, None) => {}
    }
    Ok(response)
}

fn unacknowledged_failure(code: ErrorCode) -> CloseReason {
    CloseReason::UnacknowledgedProduceFailed(code.0)
}

/// Takes the items out of a list that are refused, by their error.
pub(super) fn split<T>(items: &mut Vec<T>, allowed: impl Fn(&T) -> Allowed) -> Vec<(ErrorCode, Vec<T>)> {
    let mut refused: Vec<(ErrorCode, Vec<T>)> = Vec::new();
    for item in std::mem::take(items) {
        match allowed(&item) {
            Ok(()) => items.push(item),
            Err(code) => match refused.iter_mut().find(|(known, _)| *known == code) {
                Some((_, with_it)) => with_it.push(item),
                None => refused.push((code, vec![item])),
            },
        }
    }
    refused
}

/// Takes refused items out of a request; `respond` answers those with one error, `add` puts two answers together.
pub(super) fn screen<T, R>(
    items: &mut Vec<T>,
    allowed: impl Fn(&T) -> Allowed,
    respond: impl Fn(Vec<T>, ErrorCode) -> R,
    add: fn(&mut R, R),
) -> Option<Refused<R>> {
    let mut refused = split(items, allowed).into_iter();
    let (code, first) = refused.next()?;
    let mut response = respond(first, code);
    refused.for_each(|(code, more)| add(&mut response, respond(more, code)));
    Some(Refused { response, code, is_all: items.is_empty() })
}
