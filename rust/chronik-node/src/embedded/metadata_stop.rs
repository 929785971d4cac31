//! Shuts down a node whose metadata replica has stopped, where a server would exit. The node can then be restarted.

use std::sync::Arc;

use chronik_wire::types::NodeId;

use crate::shard::Shard;

/// Starts the task that watches the metadata replica of `node`, and calls `shut_down` on a new thread if it stops.
/// Must run on shard 0.
pub(super) fn watch<R: Send + 'static>(
    shard: &Shard,
    node: NodeId,
    shut_down: impl FnOnce() -> R + Send + 'static,
) {
    let Some(hosted) = shard.hosted_node(node) else { return };
    let state = Arc::clone(&hosted.state);
    hosted.scope.spawn(async move {
        let reason = state.readiness.await_metadata_stop().await;
        tracing::error!(
            "node {node} shuts down because its metadata replica has stopped: {reason}; fix the cause and \
             restart the node"
        );
        // The shutdown blocks on the shards. It fails if the node or the cluster has been stopped in the meantime.
        if let Err(error) = std::thread::Builder::new().spawn(shut_down) {
            tracing::error!(%error, "cannot start a thread to shut down node {node}");
        }
    });
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use chronik_log::{DiskFault, FaultPlan, FileScope};

    use super::super::disk::NodeDisk;
    use super::super::{Cluster, ClusterOptions};
    use crate::limits;

    #[test]
    fn a_node_whose_metadata_replica_stops_shuts_down_and_can_be_restarted() {
        let cluster = Cluster::start(ClusterOptions::default()).unwrap();
        cluster.create_topic("t", None, None, &BTreeMap::new()).unwrap();
        let node = cluster.node_ids()[2];
        cluster.transfer_leader("t", 0, node).unwrap();
        let record = cluster.nodes.get(node).unwrap();
        let NodeDisk::Memory(disk) = &record.disk else { panic!("expected an in-memory disk") };
        let scope = FileScope::everywhere().in_dir("00000000000000000000000000000001-0");
        disk.inject_fault(FaultPlan { fault: DiskFault::Sync, scope, skip: 0, times: 1 });
        cluster.create_topic("later", None, None, &BTreeMap::new()).unwrap();
        let gone = cluster
            .shards
            .wait_for(limits::CONTROL_TIMEOUT, move |shard| shard.hosted_node(node).is_none().then_some(()));
        assert!(gone.unwrap().is_some() && !cluster.node(node).unwrap().running);
        assert_ne!(cluster.leader("t", 0).unwrap(), node);
        cluster.restart(node).unwrap();
        assert!(record.state_if_live().unwrap().image().topic("later").is_some());
    }
}
