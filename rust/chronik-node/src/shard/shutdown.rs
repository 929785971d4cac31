//! The steps of a node's graceful shutdown. Each step runs on every shard before the next one begins.

use std::rc::Rc;
use std::time::Instant;

use chronik_broker::LocalFuture;
use chronik_replica::{Host, Role};
use chronik_wire::types::{NodeId, PartitionKey};

use super::Shard;
use crate::limits;

/// Transfers the node's leaderships to other nodes. It waits while transfers keep completing, at most for
/// [`limits::SHUTDOWN_TRANSFER_TIMEOUT`]. Any other partition holds an election after the node has stopped.
pub(crate) fn transfer_leaderships(shard: Rc<Shard>, node: NodeId) -> LocalFuture<()> {
    Box::pin(async move {
        let Some(hosted) = shard.hosted_node(node) else { return };
        if hosted.state.with_cluster_view(|view| view.live_peers()).is_empty() {
            return;
        }
        hosted.broker.announce_shutdown();
        let led = transferable_partitions(&hosted.host.borrow());
        hosted.host.borrow_mut().step_down_all();
        drop(hosted);
        let (led, deadline) = (Rc::new(led), Instant::now() + limits::SHUTDOWN_TRANSFER_TIMEOUT);
        let mut fewest = usize::MAX;
        while fewest > 0 && Instant::now() < deadline {
            let led = Rc::clone(&led);
            let has_fewer = move |shard: &Shard| {
                Some(count_untransferred(shard, node, &led)).filter(|count| *count < fewest)
            };
            let Some(count) = shard.wait_for(limits::SHUTDOWN_TRANSFER_PAUSE_MAX, has_fewer).await else {
                break;
            };
            fewest = count;
        }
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

/// Returns the partitions that the host leads and that have a follower to take over.
fn transferable_partitions(host: &Host) -> Vec<PartitionKey> {
    let is_transferable =
        |key| host.view(key).is_ok_and(|view| view.role == Role::Leader && !view.followers.is_empty());
    host.partition_keys().filter(|key| is_transferable(*key)).collect()
}

/// Counts the partitions in `led` that have not announced a new leader. Stepping down is not enough, because the successor
/// may need this node's vote and its first acknowledgement. If there are none, counts those that the node has won since.
fn count_untransferred(shard: &Shard, node: NodeId, led: &[PartitionKey]) -> usize {
    let Some(hosted) = shard.hosted_node(node) else { return 0 };
    let waiting = hosted.state.with_cluster_view(|view| {
        led.iter().filter(|key| view.live_leader(**key).is_none_or(|(leader, _)| leader == node)).count()
    });
    if waiting > 0 { waiting } else { transferable_partitions(&hosted.host.borrow()).len() }
}
