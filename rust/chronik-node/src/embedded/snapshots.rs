//! The whole state of a cluster in memory, taken and put back: what a test leaves behind need not reach the next one.
//!
//! A snapshot is what all disks hold at one instant. All nodes stand still while it is taken: states of different
//! instants would not be a cluster, since one node may have acted on what another had not promised yet. To put it back
//! is a start: every node goes down, its disk is exchanged, and those that ran when the snapshot was taken start on it
//! together, on their old addresses.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::types::NodeId;

use super::error::ClusterError;
use super::node_record::{ClusterContext, NodeRecord, RunState};
use super::nodes::Nodes;
use super::options::ClusterOptions;
use super::saved_state::{NodeImage, Snapshot, is_portable};
use super::shards::Shards;

/// In an opened cluster, retention runs only when a test advances the clock, and only with limits that were set
/// explicitly. `BrokerConfig::ages_from_ms` keeps the age of the file out of those limits.
const OPENED_SNAPSHOT_DEFAULTS: [(&str, &str); 3] = [
    ("log.retention.check.interval.ms", "31536000000"),
    ("log.retention.hours", "2147483647"),
    ("offsets.retention.minutes", "2147483647"),
];

impl Snapshot {
    /// Takes the state of all nodes.
    ///
    /// # Errors
    /// The cluster keeps its data in files.
    pub(super) fn take(
        options: &ClusterOptions,
        context: &ClusterContext,
        nodes: &Nodes,
        shards: &Shards,
    ) -> Result<Snapshot, ClusterError> {
        set_all_paused(true, nodes, shards)?;
        let records = nodes.all();
        let images = records.iter().map(|record| {
            let was_running = matches!(*record.run_state(), RunState::Running { .. });
            Ok((
                record.node(),
                NodeImage { rack: record.rack.clone(), disk: record.disk.image()?, was_running },
            ))
        });
        let images: Result<BTreeMap<_, _>, ClusterError> = images.collect();
        set_all_paused(false, nodes, shards)?;
        let mut config = options.config.clone();
        config.retain(|name, _| is_portable(name));
        Ok(Snapshot {
            initial_members: (options.first_node_id, options.nodes),
            next_node_id: nodes.next_id(),
            wall_ms: context.clock.wall_ms(),
            next_producer_id: context.producer_id_base.first_unused(),
            config,
            nodes: images?,
        })
    }

    /// How many nodes it has.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Makes options those of a cluster that goes on from here. Their own configuration wins.
    pub(super) fn apply_to_options(&self, options: &mut ClusterOptions) {
        (options.first_node_id, options.nodes) = self.initial_members;
        options.racks = Some(self.nodes.values().map(|image| image.rack.clone()).collect());
        let saved = self.config.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in saved.chain(OPENED_SNAPSHOT_DEFAULTS) {
            options.config.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    /// # Errors
    /// It is of other nodes than these.
    pub(super) fn check_nodes(&self, cluster_nodes: &[NodeId]) -> Result<(), ClusterError> {
        let snapshot_nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        if snapshot_nodes == cluster_nodes {
            return Ok(());
        }
        Err(ClusterError::SnapshotNodesMismatch {
            snapshot_nodes: format_node_ids(&snapshot_nodes),
            cluster_nodes: format_node_ids(cluster_nodes),
        })
    }

    /// Puts a node that is down back to it. Whether it ran then.
    pub(super) fn restore_node(&self, record: &NodeRecord) -> Result<bool, ClusterError> {
        let Some(image) = self.nodes.get(&record.node()) else { return Ok(false) };
        record.disk.restore(&image.disk)?;
        record.log_info("put back to an earlier state");
        Ok(image.was_running)
    }
}

/// Lets every node stand still between two messages, or go on. Nodes that are frozen on request stay so.
fn set_all_paused(paused: bool, nodes: &Nodes, shards: &Shards) -> Result<(), ClusterError> {
    let is_frozen =
        |record: &&Arc<NodeRecord>| matches!(*record.run_state(), RunState::Running { frozen: true, .. });
    let records = nodes.all();
    let frozen_by_test: Vec<NodeId> = records.iter().filter(is_frozen).map(|record| record.node()).collect();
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
