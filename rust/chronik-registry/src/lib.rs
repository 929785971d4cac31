//! The Schema Registry's REST API, compatible with Confluent's, independent of any HTTP server.
//!
//! [`handle`] takes a request through these steps:
//!
//! 1. `route` parses the path, the parameters and the body.
//! 2. `session` reads the registry through the broker's read gate, on the node's first shard.
//! 3. A handler in `handlers` authorizes the client and builds the response from that state. A handler that changes the
//!    registry sends a command to its coordinator.
//!
//! Everything except the read gate and the command runs on the caller's thread, so parsing and comparing schemas never
//! delays a shard. This crate uses no clock, socket or executor, so the simulator can call it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod annotations;
mod bodies;
mod draft;
mod handlers;
pub mod limits;
mod request;
mod response;
mod route;
mod session;

use chronik_broker::ForwardedClient;

pub use request::Request;
pub use response::Response;
pub use session::Node;

/// Serves one request, authorized with the ACLs of `client`. Responds with a 5xx error if the node cannot confirm its
/// state, or a change, within `timeout_ms` of waiting. The future can be dropped at any time.
///
/// The timeout runs on the node's shard. If that shard may be paused, the caller needs a timeout of its own.
pub async fn handle(
    node: &dyn Node,
    client: &ForwardedClient,
    request: &Request<'_>,
    timeout_ms: u64,
) -> Response {
    respond(node, Some(client), request, timeout_ms).await
}

/// Like [`handle`], for a request of the process that runs the node. ACLs do not apply to it.
pub async fn handle_in_process(node: &dyn Node, request: &Request<'_>, timeout_ms: u64) -> Response {
    respond(node, None, request, timeout_ms).await
}

async fn respond(
    node: &dyn Node,
    client: Option<&ForwardedClient>,
    request: &Request<'_>,
    timeout_ms: u64,
) -> Response {
    let result = match route::Call::parse(request) {
        Ok(call) => handlers::dispatch(node, client, call, timeout_ms).await,
        Err(error) => Err(error),
    };
    Response { content_type: request.response_media_type(), ..result.unwrap_or_else(Response::from) }
}

/// Whether a request reads one stored schema or setting. Any other request may parse schemas or scan the registry, and so
/// should not share a thread with these.
pub fn is_lookup(request: &Request<'_>) -> bool {
    request.body.is_empty() && route::Call::parse(request).is_ok_and(|call| call.is_lookup())
}

/// Returns the error response for a request that [`handle`] rejects without reading the registry.
pub fn reject_malformed(request: &Request<'_>) -> Option<Response> {
    route::Call::parse(request).err().map(Response::from)
}
