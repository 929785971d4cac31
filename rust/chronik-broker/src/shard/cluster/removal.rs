//! Removes a node from the cluster permanently: its replicas are reassigned, it leaves the metadata quorum,
//! and it is unregistered.
//!
//! Any other node can drive a removal. All state is in the metadata, so an interrupted removal can be
//! continued or cancelled through another node. After [`Removal::start`] the replicas move in the background,
//! but the node is unregistered only when a caller runs [`Removal::finish`]. The removed node learns of its
//! removal when its peers no longer accept it.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::removal::{
    DiskUsage, PartitionList, RemovalCheck, RemovalPlan, format_nodes_with_verb,
};
use chronik_metadata::{Action, MetaImage};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use super::disk_usage;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::{ControllerClient, ControllerError};
use crate::shard::internal_rpc::peer_calls::Callee;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::local_replicas::LocalReplicas;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;

/// Why a node could not be removed, or why its removal could not be cancelled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// The request was sent to the node that is to be removed.
    #[error("node {0} cannot remove itself; ask another one")]
    SelfRemoval(NodeId),
    /// The request was rejected, or the controller was not reached.
    #[error(transparent)]
    Controller(#[from] ControllerError),
    /// The removal is still in progress at the deadline.
    #[error("the removal has not finished: {0}")]
    Unfinished(RemovalProgress),
    /// Only offline partitions are left on the node. The text names them and the remedy.
    #[error("all other replicas have moved, but {0}. Then repeat the removal")]
    Blocked(String),
    /// Another caller cancelled the removal.
    #[error("the removal of node {0} was cancelled")]
    Cancelled(NodeId),
}

/// The remaining work of a removal, and what is blocking it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemovalProgress {
    /// Partitions that still have a replica on the node.
    remaining: PartitionList,
    /// Remaining partitions that have no leader.
    leaderless: PartitionList,
    /// Remaining partitions that were assigned to the node after the removal began, which is possible at
    /// cluster level 1.
    reassigned: PartitionList,
    /// Nodes that are down but are needed for the remaining steps.
    down: BTreeSet<NodeId>,
}

impl fmt::Display for RemovalProgress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.remaining.is_empty() {
            formatter.write_str("all replicas have moved; waiting for the metadata quorum to change")?;
        } else {
            write!(formatter, "waiting for {} to move", self.remaining)?;
        }
        if !self.down.is_empty() {
            write!(formatter, "; {} down", format_nodes_with_verb(&self.down))?;
        }
        if !self.leaderless.is_empty() {
            write!(
                formatter,
                "; there is no leader for {}, which may need `chronik-server repair`",
                self.leaderless
            )?;
        }
        if !self.reassigned.is_empty() {
            write!(
                formatter,
                "; start the removal again to move {}, assigned to the node since",
                self.reassigned
            )?;
        }
        Ok(())
    }
}

/// Removes other nodes from the cluster.
pub(crate) struct Removal {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    replicas: Arc<LocalReplicas>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    peers: Rc<PeerRequests>,
}

impl Removal {
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        peers: Rc<PeerRequests>,
    ) -> Removal {
        let ShardContext { node, hosts, runtime } = context;
        Removal {
            config: Arc::clone(&node.config),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            replicas: Arc::clone(&node.replicas),
            hosts,
            runtime,
            controller,
            peers,
        }
    }

    /// Starts the removal of a node if that is safe, and returns warnings about the consequences.
    pub(crate) async fn start(&self, node: NodeId, deadline_ms: u64) -> Result<Vec<String>, RemovalError> {
        if node == self.config.node {
            return Err(RemovalError::SelfRemoval(node));
        }
        // The first check also waits for the heartbeats of nodes that have just started.
        let mut plan = self.check_removal(node, &DiskUsage::default(), deadline_ms).await?;
        let image = self.metadata.image();
        if image.partitions_on_node(node).any(|(.., assignment)| !assignment.removing.contains(&node)) {
            let until_ms = deadline_ms.min(self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
            let disks =
                disk_usage::collect(&self.peers, self.config.node, &plan.drain.live, &image, until_ms).await;
            plan = self.check_removal(node, &disks, deadline_ms).await?;
        }
        let RemovalPlan { drain, warnings } = plan;
        let offset = self.send_command(Action::DrainBroker(drain), deadline_ms).await?;
        for warning in &warnings {
            tracing::warn!(node = self.config.node.0, "{warning}");
        }
        self.controller.await_image(deadline_ms, |image| image.offset >= offset).await;
        Ok(warnings)
    }

    /// Waits until a node whose removal has started is no longer a member of any Raft group, and then
    /// unregisters it.
    pub(crate) async fn finish(&self, node: NodeId, deadline_ms: u64) -> Result<(), RemovalError> {
        if node == self.config.node {
            return Err(RemovalError::SelfRemoval(node));
        }
        // The removal may have been started through another node.
        self.catch_up_with_metadata(deadline_ms).await?;
        let is_unused = self.await_replica_moves(node, deadline_ms).await?
            && self.await_metadata_group_target(node, self.metadata.image().offset, deadline_ms).await?;
        let image = self.metadata.image();
        if !image.brokers.contains_key(&node) {
            return Ok(());
        }
        if !image.is_draining(node) {
            return Err(RemovalError::Cancelled(node));
        }
        if !is_unused {
            return Err(RemovalError::Unfinished(self.progress(&image, node)));
        }
        match self.send_command(Action::UnregisterBroker { id: node }, deadline_ms).await {
            Ok(offset) => {
                self.controller.await_image(deadline_ms, |image| image.offset >= offset).await;
                Ok(())
            }
            // Another caller has finished the removal in the meantime.
            Err(ControllerError::Rejected(error)) if error.code == ErrorCode::BROKER_ID_NOT_REGISTERED => {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until `node` has no replicas or its removal is cancelled. Returns false if the deadline passes first.
    async fn await_replica_moves(&self, node: NodeId, deadline_ms: u64) -> Result<bool, RemovalError> {
        let is_drained_or_cancelled =
            |image: &MetaImage| !image.is_draining(node) || image.partitions_on_node(node).next().is_none();
        loop {
            // The partitions must be offline before and after the wait, so that an election does not end the removal.
            let was_blocked = self.describe_blockage(node).is_some();
            let until_ms = deadline_ms.min(self.runtime.now_ms() + self.config.peer_timeout_ms);
            if self.controller.await_image(until_ms, is_drained_or_cancelled).await {
                return Ok(true);
            }
            if let Some(reason) = self.describe_blockage(node).filter(|_| was_blocked) {
                return Err(RemovalError::Blocked(reason));
            }
            if until_ms == deadline_ms {
                return Ok(false);
            }
        }
    }

    /// Describes the partitions that are left on `node`, if all of them are offline.
    fn describe_blockage(&self, node: NodeId) -> Option<String> {
        self.with_check(node, &DiskUsage::default(), |check| {
            let mut left = check.image.partitions_on_node(node);
            left.all(|(key, _, assignment)| check.is_offline(key, assignment))
                .then(|| check.describe_offline_partitions(node))?
        })
    }

    /// Calls `inspect` with this node's current knowledge of the cluster.
    fn with_check<T>(
        &self,
        node: NodeId,
        disks: &DiskUsage,
        inspect: impl FnOnce(RemovalCheck<'_>) -> T,
    ) -> T {
        let image = &self.metadata.image();
        let (live, led) = &self.view.with(|view| {
            let keys = image.partitions_on_node(node).map(|(key, ..)| key);
            (view.live_nodes(), keys.filter(|key| view.live_leader(*key).is_some()).collect())
        });
        inspect(RemovalCheck { image, live, initial_members: &self.config.voters, led, disks })
    }

    /// Cancels a removal. The node's replicas move back to it in the background.
    pub(crate) async fn cancel(&self, node: NodeId, deadline_ms: u64) -> Result<(), RemovalError> {
        let offset = self.send_command(Action::CancelRemoval { id: node }, deadline_ms).await?;
        self.controller.await_image(deadline_ms, |image| image.offset >= offset).await;
        Ok(())
    }

    /// Checks that every Raft group keeps a live majority without `node`, and that its replicas fit on `disks`.
    pub(crate) async fn check_removal(
        &self,
        node: NodeId,
        disks: &DiskUsage,
        deadline_ms: u64,
    ) -> Result<RemovalPlan, ControllerError> {
        self.catch_up_with_metadata(deadline_ms).await?;
        // A node that has just started counts as down until its first heartbeat arrives, so retry a failed
        // check for up to one peer timeout.
        let retry_until_ms = deadline_ms.min(self.runtime.now_ms() + self.config.peer_timeout_ms);
        loop {
            let (result, has_down_brokers) = self.with_check(node, disks, |check| {
                (check.check(node), check.image.brokers.keys().any(|broker| !check.live.contains(broker)))
            });
            match result {
                Ok(plan) => return Ok(plan),
                Err(_) if has_down_brokers && self.runtime.now_ms() < retry_until_ms => {
                    self.sleep_until_next_poll(retry_until_ms).await
                }
                Err(error) => return Err(ControllerError::Rejected(error)),
            }
        }
    }

    fn progress(&self, image: &MetaImage, node: NodeId) -> RemovalProgress {
        let live = self.view.with(|view| view.live_nodes());
        let mut progress = RemovalProgress::default();
        for (key, topic, assignment) in image.partitions_on_node(node) {
            progress.remaining.push(&topic.name, key);
            progress.down.extend(assignment.target_members().map(|member| member.node));
            if self.view.with(|view| view.live_leader(key)).is_none() {
                progress.leaderless.push(&topic.name, key);
            }
            if !assignment.removing.contains(&node) {
                progress.reassigned.push(&topic.name, key);
            }
        }
        if progress.remaining.is_empty() {
            progress.down.extend(image.brokers.keys());
        }
        progress.down.retain(|other| *other != node && !live.contains(other));
        progress
    }

    /// Waits until the image contains every command that was acknowledged before this call.
    async fn catch_up_with_metadata(&self, deadline_ms: u64) -> Result<(), ControllerError> {
        let started_ms = self.runtime.now_ms();
        while self.controller.pass_metadata_gate(deadline_ms).await.is_err() {
            if self.runtime.now_ms() >= deadline_ms {
                return Err(ControllerError::TimedOut { waited_ms: self.runtime.now_ms() - started_ms });
            }
            self.sleep_until_next_poll(deadline_ms).await;
        }
        Ok(())
    }

    async fn sleep_until_next_poll(&self, deadline_ms: u64) {
        let pause_ms = self.runtime.now_ms() + limits::QUORUM_POLL_MS;
        self.runtime.sleep_until(pause_ms.min(deadline_ms)).await;
    }

    /// Sends a command to the controller and returns the metadata offset at which it was applied. A rejection
    /// is returned as an error.
    async fn send_command(&self, action: Action, deadline_ms: u64) -> Result<Offset, ControllerError> {
        let reply = self.controller.call(action, deadline_ms).await?;
        match reply.body.rejection() {
            Some(_) => Err(ControllerError::from_unexpected_reply(&reply.body)),
            None => Ok(reply.offset),
        }
    }

    /// Waits until the metadata group has exactly the members that the metadata at offset `applied` assigns
    /// to it, and a majority knows that this membership is committed. Returns false if the deadline passes or
    /// the removal of `node` ends first.
    async fn await_metadata_group_target(
        &self,
        node: NodeId,
        applied: Offset,
        deadline_ms: u64,
    ) -> Result<bool, ControllerError> {
        while self.runtime.now_ms() < deadline_ms && self.metadata.image().is_draining(node) {
            let has_reached_target = match self.controller.controller_node().await {
                Some(leader) if leader == self.config.node => self.has_metadata_group_reached_target(applied),
                Some(leader) => {
                    let resend_ms = deadline_ms.min(self.runtime.now_ms() + limits::CALL_RESEND_MS);
                    let request = move |call_id, _| NodeMessage::QuorumStatusRequest { call_id, applied };
                    match self.controller.calls.call(Callee::Node(leader), resend_ms, request).await {
                        Some(CallResponse::Unsent) => {
                            return Err(ControllerError::Overloaded(limits::PENDING_CALLS_MAX));
                        }
                        response => response == Some(CallResponse::Done),
                    }
                }
                None => false,
            };
            if has_reached_target {
                return Ok(true);
            }
            self.sleep_until_next_poll(deadline_ms).await;
        }
        Ok(false)
    }

    /// Whether this node leads the metadata group, has reconciled the metadata up to `applied`, and the group
    /// has reached its target members.
    pub(crate) fn has_metadata_group_reached_target(&self, applied: Offset) -> bool {
        let host = self.hosts.own_host().borrow();
        self.replicas.has_reconciled(applied)
            && host.replica(PartitionKey::META).is_some_and(|replica| replica.has_reached_target())
    }
}
