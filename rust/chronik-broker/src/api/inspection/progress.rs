//! Reports the progress of replicas that are being reassigned or are catching up. Only a partition's leader
//! tracks this, so the leader reports it.

use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_replica::Host;
use chronik_wire::messages::describe_log_dirs::WorkProgress;
use chronik_wire::types::NodeId;

use crate::state::background_tasks::BackgroundTaskKind;
use crate::state::hosts::Hosts;
use crate::state::node_state::NodeState;

/// Returns the progress of a node's own background tasks, and of the followers of the partitions that it
/// leads.
pub(crate) async fn collect_task_and_follower_progress(node: &NodeState, hosts: &Hosts) -> Vec<WorkProgress> {
    let (image, live) = (node.image(), Arc::new(node.with_cluster_view(|view| view.live_nodes())));
    let mut all = node.background_tasks.progress(node.config.node, &image);
    for shard_reply in hosts.query_all_shards(move |host| follower_progress(host, &image, &live)) {
        all.extend(shard_reply.await.unwrap_or_default());
    }
    all
}

fn follower_progress(host: &Host, image: &MetaImage, live: &[NodeId]) -> Vec<WorkProgress> {
    let mut found = Vec::new();
    for key in host.partition_keys() {
        let Some(replica) = host.replica(key).filter(|replica| replica.is_leader()) else { continue };
        let Some(topic) = image.topic_by_id(key.topic) else { continue };
        let (Some(assignment), Ok(view)) = (topic.partition(key.partition), host.view(key)) else { continue };
        // Entries deleted by retention are not replicated, so they count toward neither the total nor a
        // follower's progress.
        let dropped = replica.log().first_index().0.saturating_sub(1);
        let total = replica.log().last_index().0.saturating_sub(dropped);
        for node in assignment.replicas.iter().filter(|node| **node != host.config().node) {
            let follower = view.followers.iter().find(|follower| follower.node == *node);
            let done = follower.map_or(0, |follower| follower.matched.0.saturating_sub(dropped));
            let kind = if assignment.adding.contains(node) {
                BackgroundTaskKind::Moving
            } else if done < total && live.contains(node) && !view.in_sync.contains(node) {
                BackgroundTaskKind::CatchingUp
            } else {
                continue;
            };
            found.push(kind.build_progress(*node, (&topic.name, key.partition.0), (done, total)));
        }
    }
    found
}
