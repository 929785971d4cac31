//! Starts reassignments at the controller: to grow the internal topics and, with
//! `chronik.auto.replica.rebalance.enable`, to balance all replicas.
//!
//! The balancer stores nothing. It plans from the current metadata, starts one batch of ordinary reassignments,
//! and plans again when they are complete, so a new controller continues where the old one stopped.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::planner::{Move, Nodes};
use chronik_metadata::{Action, AlterReassignment, AlterReassignments, MetaImage};
use chronik_wire::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use super::batch::{self, Availability};
use crate::limits;
use crate::shard::blocking;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_requests::PeerRequests;

/// The first version that reports the free disk space.
const DESCRIBE_LOG_DIRS_VERSION: i16 = 4;

/// The replica balancer of one node. It acts only while that node is the controller.
pub(crate) struct ReplicaBalancer {
    context: ShardContext,
    controller: Rc<ControllerClient>,
    peers: Rc<PeerRequests>,
    /// Since when each node has been down. It is measured only by the controller, because a node that is cut off
    /// sees all others as down.
    down_since_ms: BTreeMap<NodeId, u64>,
    /// The inputs of the last plan that started nothing, which is not repeated before `replan_ms`.
    idle_inputs: Option<(Offset, Availability)>,
    replan_ms: u64,
}

impl ReplicaBalancer {
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        peers: Rc<PeerRequests>,
    ) -> Self {
        ReplicaBalancer {
            context,
            controller,
            peers,
            down_since_ms: BTreeMap::new(),
            idle_inputs: None,
            replan_ms: 0,
        }
    }

    /// Checks the replicas periodically until the node stops.
    pub(crate) async fn run(mut self) {
        let runtime = Rc::clone(&self.context.runtime);
        loop {
            runtime.sleep_until(runtime.now_ms() + limits::BALANCE_CHECK_INTERVAL_MS).await;
            if self.is_controller() {
                self.check_replicas().await;
            } else {
                self.down_since_ms.clear();
            }
        }
    }

    fn is_controller(&self) -> bool {
        let host = self.context.hosts.own_host().borrow();
        host.replica(PartitionKey::META).is_some_and(|replica| replica.is_leader()) && !host.is_stopping()
    }

    async fn check_replicas(&mut self) {
        let (node, now_ms) = (Arc::clone(&self.context.node), self.context.runtime.now_ms());
        let (image, live) = (node.image(), node.with_cluster_view(|view| view.live_nodes()));
        let racks = image.brokers.values().map(|broker| (broker.id, broker.rack.clone()));
        let (nodes, down): (Nodes, Nodes) = racks.partition(|(id, _)| live.contains(id));
        let since_ms = |id: NodeId| (id, self.down_since_ms.get(&id).copied().unwrap_or(now_ms));
        self.down_since_ms = down.into_keys().map(since_ms).collect();
        // A reassignment would discard the records with which a removal can be cancelled.
        if image.brokers.keys().any(|id| image.is_draining(*id)) {
            return;
        }
        let growth = batch::grow_internal_topics(&image, &node.config, &nodes);
        if !growth.is_empty() {
            return self.start_moves(&image, growth, "adding replicas to internal topics").await;
        }
        let settings = node.config.settings(&image).balancing;
        // A node that has been down for less than the timeout is probably restarting, so wait for it.
        let is_dead = |since_ms: &u64| now_ms - since_ms >= settings.dead_node_timeout_ms;
        if settings.balances_replicas
            && self.down_since_ms.values().all(is_dead)
            && let Some(moves) = self.plan_next_step(&image, nodes).await
        {
            self.start_moves(&image, moves, "rebalancing replicas").await;
        }
    }

    /// Returns the moves to start now, if there are any.
    async fn plan_next_step(&mut self, image: &Arc<MetaImage>, nodes: Nodes) -> Option<Vec<Move>> {
        let ShardContext { node, runtime, .. } = &self.context;
        let keys = image.topics().flat_map(|topic| topic.keyed_partitions()).map(|(key, _)| key);
        let leaderless =
            keys.filter(|key| node.with_cluster_view(|view| view.live_leader(*key).is_none())).collect();
        let availability = Availability { nodes, leaderless };
        let inputs = (image.offset, availability.clone());
        if self.idle_inputs.as_ref() == Some(&inputs) && runtime.now_ms() < self.replan_ms {
            return None;
        }
        let image = Arc::clone(image);
        let mut batch = blocking::run(&**runtime, move || batch::plan_balance(&image, &availability)).await?;
        if !batch.moves.is_empty() {
            batch.limit_to_next_step(&self.describe_disks(&inputs.1.nodes).await?);
        }
        if !batch.moves.is_empty() {
            return Some(batch.moves);
        }
        if let Some(reason) = batch.obstacle {
            tracing::warn!(node = node.config.node.0, "cannot rebalance all replicas: {reason}");
        }
        self.idle_inputs = Some(inputs);
        self.replan_ms = runtime.now_ms() + limits::BALANCE_REPLAN_INTERVAL_MS;
        None
    }

    /// Returns the free space and the replica sizes of every node, or `None` if one does not respond.
    async fn describe_disks(&self, nodes: &Nodes) -> Option<BTreeMap<NodeId, DescribeLogDirsResult>> {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        let mut disks = BTreeMap::new();
        for &node in nodes.keys() {
            let deadline_ms = self.context.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            let mut response =
                self.peers.call_node(node, DESCRIBE_LOG_DIRS_VERSION, &request, deadline_ms).await?;
            disks.insert(node, response.results.pop()?);
        }
        Some(disks)
    }

    /// Starts those moves whose topics have not changed since `planned_from`. The next check retries any failure.
    async fn start_moves(&self, planned_from: &MetaImage, mut moves: Vec<Move>, purpose: &str) {
        let ShardContext { node, runtime, .. } = &self.context;
        let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        if self.controller.pass_metadata_gate(deadline_ms).await.is_err() || !self.is_controller() {
            return;
        }
        let changed = node.image().topics_changed_since(planned_from);
        moves.retain(|planned| {
            planned_from.topic(&planned.partition.topic).is_some_and(|topic| !changed.contains(&topic.id))
        });
        if moves.is_empty() {
            return;
        }
        tracing::info!(node = node.config.node.0, partitions = moves.len(), "{purpose}");
        let partitions = moves.into_iter().map(|Move { partition, target }| AlterReassignment {
            topic: partition.topic,
            partition: partition.index,
            replicas: Some(target),
        });
        let alter =
            AlterReassignments { partitions: partitions.collect(), allow_replication_factor_change: true };
        if let Err(error) = self.controller.call(Action::AlterReassignments(alter), deadline_ms).await {
            tracing::warn!(node = node.config.node.0, %error, "cannot start the planned reassignments");
        }
    }
}
