//! Whether a node lives, and whether clients should be sent to it.

use chronik_broker::NodeState;

use crate::leaders::controller;
use crate::node::{LocalNode, on_shard};
use crate::response::{Refusal, Response, Status};

/// Why the node is not ready; `None` if it is.
pub(crate) fn not_ready(node: &NodeState) -> Option<String> {
    let id = node.config.node;
    if let Some((open, all)) = node.long_work.opening() {
        Some(format!("node {id} starts, {open} of {all} replicas are open"))
    } else if controller(node).is_none() {
        Some(format!(
            "node {id} knows no controller, for which a majority of the nodes must reach each other"
        ))
    } else if !node.has_caught_up() {
        Some(format!("node {id} has not caught up with the metadata since its start"))
    } else {
        None
    }
}

/// For a request that the node cannot serve at present.
pub(crate) fn unavailable(node: &NodeState) -> Refusal {
    let cause =
        not_ready(node).unwrap_or_else(|| format!("node {} does not answer in time", node.config.node));
    Status::UNAVAILABLE.because(format!("{cause}; try again"))
}

/// `/readyz`.
pub(crate) fn ready(node: &NodeState) -> Response {
    not_ready(node)
        .map_or_else(|| Response::line(Status::OK, "ready"), |why| Response::line(Status::UNAVAILABLE, &why))
}

/// `/healthz`: fails only where a restart may help, so neither during a start nor for want of other nodes.
pub(crate) async fn alive(node: &dyn LocalNode) -> Response {
    let state = node.state();
    let is_starting = !state.is_registered() || state.long_work.opening().is_some();
    let shards_answer = on_shard(node, async |broker| {
        for answer in broker.hosts().ask_each(|_| ()) {
            answer.await.ok()?;
        }
        Some(())
    });
    if is_starting || shards_answer.await.flatten().is_some() {
        return Response::line(Status::OK, "alive");
    }
    Response::line(Status::UNAVAILABLE, &format!("a thread of node {} does not answer", state.config.node))
}
