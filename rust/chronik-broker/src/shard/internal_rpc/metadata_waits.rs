//! Waits for metadata: until the local image is up to date, until it satisfies a condition, or until other nodes
//! have applied a change.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::GateError;
use chronik_replica::{GateDeadline, Host};
use chronik_wire::types::{NodeId, Offset, PartitionIndex, PartitionKey, TopicId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;

use super::controller::ControllerClient;
use crate::limits;
use crate::state::hosts::ShardGone;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::runtime::timeout_at;

impl ControllerClient {
    /// Passes the read gate of the metadata group. Afterwards, the image contains every command that was
    /// acknowledged before this call.
    pub(crate) async fn pass_metadata_gate(&self, deadline_ms: u64) -> Result<(), MetadataGateError> {
        self.pass_metadata_gate_by(GateDeadline::at(deadline_ms)).await
    }

    /// Like [`pass_metadata_gate`](Self::pass_metadata_gate), but can fail earlier on a node that is cut off.
    pub(crate) async fn pass_metadata_gate_by(
        &self,
        deadline: GateDeadline,
    ) -> Result<(), MetadataGateError> {
        if is_injected(Mutant::MetadataUngated) {
            return Ok(());
        }
        let enter = move |host: &mut Host| {
            host.enter_gate_with_ticket(PartitionKey::META, host.status_board().ticket(), deadline)
        };
        let gate = self.hosts.run_on_host(PartitionKey::META, enter).await?;
        gate.await.map_err(|_| MetadataGateError::ShuttingDown)??;
        Ok(())
    }

    /// Waits until every live node has applied the metadata up to `applied`, has reconciled its replicas with
    /// it, and knows a leader for every partition of `topics`. Returns false if any node is not ready by the
    /// deadline. A node that cannot apply metadata, for example because its disk has stalled, is treated as down.
    pub(crate) async fn await_topics_on_live_nodes(
        &self,
        applied: Offset,
        topics: &[TopicId],
        deadline_ms: u64,
    ) -> bool {
        let mut nodes = BTreeSet::from_iter(self.view.with(|view| view.live_nodes()));
        nodes.retain(|node| *node == self.config.node || self.is_following_metadata(*node));
        let is_enough = |missing: &BTreeSet<NodeId>| self.are_all_down(missing);
        is_enough(&self.await_nodes(nodes, (applied, topics), deadline_ms, &is_enough).await)
    }

    /// Whether none of `nodes` can apply metadata now. Such a node catches up when it returns.
    pub(crate) fn are_all_down(&self, nodes: &BTreeSet<NodeId>) -> bool {
        !nodes.iter().any(|node| self.is_following_metadata(*node))
    }

    fn is_following_metadata(&self, node: NodeId) -> bool {
        match node == self.config.node {
            true => self.disk.disabling_stall().is_none(),
            false => self.view.with(|view| view.is_following_metadata(node)),
        }
    }

    /// Waits for `nodes` to confirm the condition of [`await_topics_locally`](Self::await_topics_locally). Returns the nodes
    /// that are missing, as soon as `is_enough` accepts them or the deadline has passed.
    pub(crate) async fn await_nodes(
        &self,
        nodes: BTreeSet<NodeId>,
        (applied, topics): (Offset, &[TopicId]),
        deadline_ms: u64,
        is_enough: &dyn Fn(&BTreeSet<NodeId>) -> bool,
    ) -> BTreeSet<NodeId> {
        let mut view_changes = self.view.subscribe();
        let confirm =
            async |node: NodeId| self.await_node(node, applied, topics, deadline_ms).await.then_some(node);
        let mut confirmations: FuturesUnordered<_> = nodes.iter().copied().map(confirm).collect();
        let mut missing = nodes;
        while !is_enough(&missing) {
            // The view does not report a stall of this node's own disk.
            let check_ms = self.runtime.now_ms() + limits::CALL_RESEND_MS;
            tokio::select! {
                biased;
                confirmed = confirmations.next(), if !confirmations.is_empty() => {
                    missing.retain(|node| Some(*node) != confirmed.flatten());
                }
                () = self.runtime.sleep_until(deadline_ms) => break,
                _ = view_changes.changed() => {}
                () = self.runtime.sleep_until(check_ms) => {}
            }
        }
        missing
    }

    async fn await_node(&self, node: NodeId, applied: Offset, topics: &[TopicId], deadline_ms: u64) -> bool {
        if node == self.config.node {
            return self.await_topics_locally(applied, topics, deadline_ms).await;
        }
        let request = |call_id| NodeMessage::AwaitTopics { call_id, applied, topics: topics.to_vec() };
        let Some(mut call) = self.rpc.start_call(node, request) else { return false };
        loop {
            let until_ms = deadline_ms.min(self.runtime.now_ms() + limits::CALL_RESEND_MS);
            let response = call.response(&*self.runtime, until_ms).await;
            if response.is_some() || until_ms == deadline_ms {
                return response.is_some();
            }
            // The request or its response was lost, or the wait timed out on the other node.
            self.rpc.send(node, request(call.id()));
        }
    }

    /// Waits until this node meets the condition of [`ControllerClient::await_topics_on_live_nodes`].
    pub(crate) async fn await_topics_locally(
        &self,
        applied: Offset,
        topics: &[TopicId],
        deadline_ms: u64,
    ) -> bool {
        let mut images = self.metadata.subscribe();
        let mut view_changes = self.view.subscribe();
        loop {
            images.borrow_and_update();
            view_changes.borrow_and_update();
            if self.are_topics_ready(applied, topics) {
                return true;
            }
            let changed = async {
                tokio::select! {
                    changed = images.changed() => changed.is_ok(),
                    changed = view_changes.changed() => changed.is_ok(),
                }
            };
            match timeout_at(&*self.runtime, deadline_ms, changed).await {
                Some(true) => {}
                Some(false) | None => return false,
            }
        }
    }

    /// Waits until the applied image satisfies `condition`. Returns false if `deadline_ms` passes first.
    pub(crate) async fn await_image(
        &self,
        deadline_ms: u64,
        mut condition: impl FnMut(&chronik_metadata::MetaImage) -> bool,
    ) -> bool {
        let mut images: watch::Receiver<Arc<_>> = self.metadata.subscribe();
        let reached =
            timeout_at(&*self.runtime, deadline_ms, images.wait_for(|image| condition(image))).await;
        matches!(reached, Some(Ok(_)))
    }

    fn are_topics_ready(&self, applied: Offset, topics: &[TopicId]) -> bool {
        let image = self.metadata.image();
        if image.offset < applied || !self.replicas.has_reconciled(applied) {
            return false;
        }
        self.view.with(|view| {
            topics.iter().all(|id| {
                image.topic_by_id(*id).is_none_or(|topic| {
                    (0..topic.partitions.len()).all(|partition| {
                        view.live_leader(PartitionKey::new(*id, PartitionIndex(partition as i32))).is_some()
                    })
                })
            })
        })
    }
}

/// Why the read gate of the metadata group could not be passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MetadataGateError {
    /// The local metadata replica failed the read.
    #[error("the metadata of the cluster cannot be confirmed: {}", .0.kind)]
    Rejected(GateError),
    /// The node is stopping.
    #[error("the node is stopping")]
    ShuttingDown,
}

impl From<GateError> for MetadataGateError {
    fn from(error: GateError) -> Self {
        MetadataGateError::Rejected(error)
    }
}

impl From<ShardGone> for MetadataGateError {
    fn from(_: ShardGone) -> Self {
        MetadataGateError::ShuttingDown
    }
}
