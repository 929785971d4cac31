//! Determines which partitions can make progress, given the nodes that are running and the links that are
//! cut.
//!
//! Calls that wait for the cluster use this to skip a partition without a quorum, instead of waiting for a
//! timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_broker::{LocalCoordinator, NodeState};
use chronik_metadata::MetaImage;
use chronik_wire::types::{NodeId, PartitionKey};

use super::error::ClusterError;
use super::runner::NodeRunner;
use crate::{launch, limits};

/// The state of the nodes and links at one moment.
pub(super) struct Quorums {
    /// The newest metadata image that a live node has applied.
    pub(super) image: Arc<MetaImage>,
    /// The live nodes that have a vote and a disk that is not stalled.
    voters: BTreeMap<NodeId, Arc<NodeState>>,
    severed_links: BTreeSet<(NodeId, NodeId)>,
}

impl Quorums {
    /// Captures the current state of the nodes and links.
    ///
    /// # Errors
    /// [`ClusterError::NoLiveNode`] if every node is down or frozen.
    pub(super) fn capture(runner: &NodeRunner) -> Result<Quorums, ClusterError> {
        let image = runner.nodes.latest_image().ok_or(ClusterError::NoLiveNode)?;
        let voters = runner.nodes.all().into_iter().filter(|record| !record.is_disk_stalled());
        let voters =
            voters.filter_map(|record| record.state_if_live()).filter(|state| state.membership.has_vote());
        let voters = voters.map(|state| (state.config.node, state)).collect();
        let mut severed_links = BTreeSet::new();
        if runner.links.has_faults() {
            severed_links = runner.shards.call(0, "reading the state of the links", |shard| {
                let severed_links: BTreeSet<_> = shard.links().borrow().severed().collect();
                launch::ready_future(severed_links)
            })?;
        }
        Ok(Quorums { image, voters, severed_links })
    }

    /// Returns the replicas of a partition that can exchange messages with `node`, including the replica on
    /// `node` itself. Only live nodes that have a vote count, at both ends.
    pub(super) fn replicas_reachable_from(&self, node: NodeId, key: PartitionKey) -> Vec<NodeId> {
        let is_reachable = |other: &NodeId| {
            [node, *other].iter().all(|end| self.voters.contains_key(end))
                && !self.severed_links.contains(&(node, *other))
                && !self.severed_links.contains(&(*other, node))
        };
        self.replicas(key).iter().copied().filter(is_reachable).collect()
    }

    /// Returns the replicas that reach a majority of the partition's replicas. Empty if the partition has no
    /// quorum.
    pub(super) fn possible_leaders(&self, key: PartitionKey) -> Vec<NodeId> {
        let replicas = self.replicas(key);
        let has_quorum = |node: &NodeId| 2 * self.replicas_reachable_from(*node, key).len() > replicas.len();
        replicas.iter().copied().filter(has_quorum).collect()
    }

    /// Whether some replica reaches a majority of the partition's replicas. False for a deleted partition.
    pub(super) fn has_quorum(&self, key: PartitionKey) -> bool {
        !self.possible_leaders(key).is_empty()
    }

    /// Whether the partition has a quorum and also satisfies `min.insync.replicas`.
    pub(super) fn is_writable(&self, key: PartitionKey) -> bool {
        let Some(topic) = self.image.topic_by_id(key.topic) else { return false };
        self.possible_leaders(key).into_iter().any(|leader| {
            let config = &self.voters[&leader].config;
            let required =
                self.image.effective_topic_config(topic, leader, &config.broker_config).min_insync_replicas;
            self.replicas_reachable_from(leader, key).len() >= required.min(self.replicas(key).len())
        })
    }

    /// Returns the active coordinator of a partition, unless it is on a node that has lost its quorum.
    pub(super) fn coordinator(&self, key: PartitionKey) -> Option<LocalCoordinator> {
        let mut leaders = self.possible_leaders(key).into_iter();
        leaders.find_map(|node| LocalCoordinator::active_on(&self.voters[&node], key))
    }

    fn replicas(&self, key: PartitionKey) -> &[NodeId] {
        self.image.assignment(key).map_or(&[], |assignment| &assignment.replicas)
    }
}

/// Calls `check` with the current quorums until it returns a value. Returns `None` if `deadline` passes
/// first.
///
/// Polling is necessary because the awaited work happens on all shards and on the threads that compact logs.
pub(super) fn poll_until<T>(
    runner: &NodeRunner,
    deadline: Instant,
    mut check: impl FnMut(&Quorums) -> Result<Option<T>, ClusterError>,
) -> Result<Option<T>, ClusterError> {
    let mut pause = limits::POLL_PAUSE_MIN;
    loop {
        let found = check(&Quorums::capture(runner)?)?;
        if found.is_some() || Instant::now() >= deadline {
            return Ok(found);
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(limits::POLL_PAUSE_MAX);
    }
}

/// Runs a call to a coordinator on shard 0 and waits for it. Returns `None` if it has no result by
/// `deadline`.
pub(super) fn await_coordinator_call<T: Send + 'static>(
    runner: &NodeRunner,
    deadline: Instant,
    call: impl Future<Output = Option<T>> + Send + 'static,
) -> Result<Option<T>, ClusterError> {
    let limit: Duration = deadline.saturating_duration_since(Instant::now());
    runner.shards.call_with_timeout(limit, "a call to a coordinator", move |_| {
        Box::pin(async move { tokio::time::timeout(limit, call).await.ok().flatten() })
    })
}
