//! Takes and restores snapshots of an in-memory cluster, so that a test can start from a known state.
//!
//! A snapshot holds the contents of all disks at one instant. All nodes are paused while it is taken. Disks
//! from different instants would be inconsistent: one node could have acted on a vote or an acknowledgement
//! that is missing from another node's disk.
//!
//! A restore works like a restart:
//!
//! 1. All nodes are killed.
//! 2. The contents of each disk are replaced with those in the snapshot.
//! 3. The nodes that were running at the time of the snapshot start together, on their current addresses.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::Subscriptions;
use chronik_wire::types::NodeId;

use super::error::ClusterError;
use super::node_record::{ClusterContext, NodeRecord, RunState};
use super::nodes::Nodes;
use super::options::ClusterOptions;
use super::saved_state::{NodeImage, Snapshot, is_portable_setting};
use super::shards::Shards;

/// The defaults of a cluster that starts from a snapshot. Retention then runs only when a test advances the
/// clock, and only with limits that were set explicitly. `BrokerConfig::ages_from_ms` keeps the age of the
/// snapshot file from counting towards those limits.
const OPENED_SNAPSHOT_DEFAULTS: [(&str, &str); 3] = [
    ("log.retention.check.interval.ms", "31536000000"),
    ("log.retention.hours", "2147483647"),
    ("offsets.retention.minutes", "2147483647"),
];

impl Snapshot {
    /// Takes a snapshot of all nodes.
    ///
    /// # Errors
    /// The cluster has a data directory.
    pub(super) fn take(
        options: &ClusterOptions,
        context: &ClusterContext,
        nodes: &Nodes,
        shards: &Shards,
    ) -> Result<Snapshot, ClusterError> {
        set_all_paused(true, nodes, shards)?;
        let records = nodes.all();
        let images = records.iter().map(|record| {
            let was_running = matches!(*record.lock_run_state(), RunState::Running { .. });
            Ok((
                record.node_id(),
                NodeImage { rack: record.rack.clone(), disk: record.disk.capture_image()?, was_running },
            ))
        });
        let images: Result<BTreeMap<_, _>, ClusterError> = images.collect();
        set_all_paused(false, nodes, shards)?;
        let mut config = options.config.clone();
        config.retain(|name, _| is_portable_setting(name));
        let subscriptions = Subscriptions::default();
        subscriptions.copy_from(&context.subscriptions);
        Ok(Snapshot {
            initial_members: (options.first_node_id, options.nodes),
            next_node_id: nodes.next_id(),
            wall_ms: context.clock.wall_ms(),
            next_producer_id: context.producer_id_base.first_unused(),
            config,
            nodes: images?,
            subscriptions,
        })
    }

    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Adjusts `options` for a cluster that starts from this snapshot: sets the node ids and racks, and adds
    /// the saved configuration. Keys that `options` already sets take precedence.
    pub(super) fn apply_to_options(&self, options: &mut ClusterOptions) {
        (options.first_node_id, options.nodes) = self.initial_members;
        options.racks = Some(self.nodes.values().map(|image| image.rack.clone()).collect());
        let saved = self.config.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in saved.chain(OPENED_SNAPSHOT_DEFAULTS) {
            options.config.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    /// Checks that the snapshot has exactly the nodes in `cluster_nodes`.
    pub(super) fn check_same_nodes(&self, cluster_nodes: &[NodeId]) -> Result<(), ClusterError> {
        let snapshot_nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        if snapshot_nodes == cluster_nodes {
            return Ok(());
        }
        Err(ClusterError::SnapshotNodesMismatch {
            snapshot_nodes: format_node_ids(&snapshot_nodes),
            cluster_nodes: format_node_ids(cluster_nodes),
        })
    }

    /// Restores the disk of a node that is down. Returns whether the node was running when the snapshot was
    /// taken.
    pub(super) fn restore_node_disk(&self, record: &NodeRecord) -> Result<bool, ClusterError> {
        let Some(image) = self.nodes.get(&record.node_id()) else { return Ok(false) };
        record.disk.restore(&image.disk)?;
        record.log_info("put back to an earlier state");
        Ok(image.was_running)
    }
}

/// Pauses all nodes between two messages, or resumes them. Nodes that the test has frozen stay frozen.
fn set_all_paused(paused: bool, nodes: &Nodes, shards: &Shards) -> Result<(), ClusterError> {
    let is_frozen = |record: &&Arc<NodeRecord>| {
        matches!(*record.lock_run_state(), RunState::Running { frozen: true, .. })
    };
    let records = nodes.all();
    let frozen_by_test: Vec<NodeId> =
        records.iter().filter(is_frozen).map(|record| record.node_id()).collect();
    shards.run_on_all(move |shard| {
        let now_ms = shard.clock().now_ms();
        for hosted in shard.hosted_nodes().into_iter().filter(|hosted| !frozen_by_test.contains(&hosted.node))
        {
            if paused {
                hosted.freeze();
            } else {
                hosted.thaw(now_ms);
            }
        }
        shard.port().wake();
    })
}

fn format_node_ids(ids: &[NodeId]) -> String {
    ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}
