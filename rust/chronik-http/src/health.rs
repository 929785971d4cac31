//! The liveness check `/healthz`, and the readiness check `/readyz`, which reports whether clients should be
//! sent to the node.

use chronik_broker::NodeState;

use crate::leaders::effective_controller;
use crate::node::{LocalNode, run_on_shard};
use crate::response::{HttpError, Response, Status};

/// Returns the reason why the node is not ready, or `None` if it is ready.
pub(crate) fn not_ready_reason(node: &NodeState) -> Option<String> {
    let id = node.config.node;
    if let Some(error) = node.undecodable.error() {
        Some(format!("node {id} has stopped a replica: {error}"))
    } else if let Some((open, all)) = node.background_tasks.opening_progress() {
        Some(format!("node {id} is starting: {open} of {all} replicas are open"))
    } else if effective_controller(node).is_none() {
        Some(format!(
            "node {id} has no controller: electing one requires a majority of the nodes to be connected"
        ))
    } else if !node.membership.has_caught_up() {
        Some(format!("node {id} is still catching up with the cluster metadata"))
    } else {
        None
    }
}

/// Returns the 503 error for a request that the node cannot serve at the moment.
pub(crate) fn unavailable_error(node: &NodeState) -> HttpError {
    let cause = not_ready_reason(node)
        .unwrap_or_else(|| format!("node {} did not respond in time", node.config.node));
    Status::UNAVAILABLE.with_message(format!("{cause}; retry later"))
}

/// Handles `/readyz`.
pub(crate) fn check_readiness(node: &NodeState) -> Response {
    not_ready_reason(node).map_or_else(
        || Response::plain_text(Status::OK, "ready"),
        |reason| Response::plain_text(Status::UNAVAILABLE, &reason),
    )
}

/// Handles `/healthz`. It fails only if a shard thread does not respond, because a restart may fix that. It
/// does not fail during startup or because other nodes are down.
pub(crate) async fn check_liveness(node: &dyn LocalNode) -> Response {
    let state = node.state();
    let is_starting =
        !state.membership.is_registered() || state.background_tasks.opening_progress().is_some();
    let shards_respond = run_on_shard(node, async |broker| {
        for reply in broker.hosts().query_all_shards(|_| ()) {
            reply.await.ok()?;
        }
        Some(())
    });
    if is_starting || shards_respond.await.flatten().is_some() {
        return Response::plain_text(Status::OK, "alive");
    }
    Response::plain_text(
        Status::UNAVAILABLE,
        &format!("a shard thread of node {} is not responding", state.config.node),
    )
}
