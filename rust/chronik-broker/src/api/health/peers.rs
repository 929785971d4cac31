//! Collects the current state of the other nodes' replicas.
//!
//! The view lists a node as alive and in sync for a peer timeout after its death. A node therefore counts only if
//! it responds to a request that was sent during the check.

use std::collections::BTreeMap;

use chronik_wire::messages::describe_cluster::{DescribeClusterRequest, HealthCheck, OutOfSyncReplica};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use super::replicas::ReplicaHealth;
use crate::api::parts::BrokerParts;
use crate::limits;
use crate::state::node_state::NodeState;

pub(super) struct ReplicaReports {
    queried: Vec<NodeId>,
    /// For each node that has responded, its replicas that are not in sync.
    responses: BTreeMap<NodeId, BTreeMap<PartitionKey, ReplicaHealth>>,
}

impl ReplicaReports {
    /// Queries the live peers concurrently, except for the node that the check is about.
    pub(super) async fn collect(broker: &BrokerParts, except: NodeId) -> ReplicaReports {
        let request = DescribeClusterRequest::for_check(HealthCheck::Replicas);
        let deadline_ms = broker.runtime.now_ms() + limits::HEALTH_QUERY_TIMEOUT_MS;
        let queried: Vec<NodeId> = broker
            .node
            .view
            .with(|view| view.live_peers())
            .into_iter()
            .filter(|peer| *peer != except)
            .collect();
        let sent: Vec<_> = queried
            .iter()
            .map(|&peer| (peer, broker.peers.call_node(peer, HealthCheck::VERSION, &request, deadline_ms)))
            .collect();
        let mut reports = ReplicaReports { queried, responses: BTreeMap::new() };
        for (peer, response) in sent {
            if let Some(response) = response.await.filter(|response| !response.error_code.is_error()) {
                reports.insert(peer, &response.out_of_sync_replicas);
            }
        }
        reports
    }

    pub(super) fn insert(&mut self, node: NodeId, out_of_sync: &[OutOfSyncReplica]) {
        let entry = |replica: &OutOfSyncReplica| {
            let health = if replica.votes { ReplicaHealth::Lagging } else { ReplicaHealth::NotVoting };
            (PartitionKey::new(replica.topic_id, PartitionIndex(replica.partition)), health)
        };
        self.responses.insert(node, out_of_sync.iter().map(entry).collect());
    }

    /// Returns the health of the replica of `key` on `peer`.
    pub(super) fn health(&self, node: &NodeState, key: PartitionKey, peer: NodeId) -> ReplicaHealth {
        let Some(report) = self.responses.get(&peer) else {
            return if self.queried.contains(&peer) {
                ReplicaHealth::Unknown
            } else {
                ReplicaHealth::Unreachable
            };
        };
        match report.get(&key) {
            Some(health) => *health,
            // A report also omits a partition that its node does not know yet, so the ISR must confirm the replica.
            None if node.view.with(|view| view.is_in_isr(key, peer)) => ReplicaHealth::InSync,
            None => ReplicaHealth::Lagging,
        }
    }
}
