//! The steps of a node's graceful shutdown. Each step runs on every shard before the next one begins.

use std::rc::Rc;
use std::time::Instant;

use chronik_broker::LocalFuture;
use chronik_replica::Role;
use chronik_wire::types::NodeId;

use super::Shard;
use crate::limits;

/// Transfers the node's leaderships to other nodes. A partition that is not transferred within
/// [`limits::SHUTDOWN_TRANSFER_TIMEOUT`] holds an election after the node has stopped.
pub(crate) fn transfer_leaderships(shard: Rc<Shard>, node: NodeId) -> LocalFuture<()> {
    Box::pin(async move {
        let Some(hosted) = shard.hosted_node(node) else { return };
        if hosted.state.with_cluster_view(|view| view.live_peers()).is_empty() {
            return;
        }
        hosted.broker.announce_shutdown();
        hosted.host.borrow_mut().step_down_all();
        drop(hosted);
        shard
            .wait_for(limits::SHUTDOWN_TRANSFER_TIMEOUT, move |shard| {
                check_leaderships_transferred(shard, node)
            })
            .await;
    })
}

/// Writes missing index files until `deadline`, so that the next start has less of each log to scan.
pub(crate) fn write_index_files(shard: Rc<Shard>, node: NodeId, deadline: Instant) -> LocalFuture<()> {
    Box::pin(async move {
        if let Some(hosted) = shard.hosted_node(node) {
            hosted.host.borrow_mut().write_index_files(|| Instant::now() < deadline);
        }
    })
}

/// Returns `Some` once the node no longer leads any partition on this shard that has followers.
fn check_leaderships_transferred(shard: &Shard, node: NodeId) -> Option<()> {
    let Some(hosted) = shard.hosted_node(node) else { return Some(()) };
    let host = hosted.host.borrow();
    let leads = host
        .partition_keys()
        .any(|key| host.view(key).is_ok_and(|view| view.role == Role::Leader && !view.followers.is_empty()));
    (!leads).then_some(())
}
