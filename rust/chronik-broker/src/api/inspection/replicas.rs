//! Collects the current state of a node's replicas and disk.

use chronik_replica::Host;
use chronik_wire::types::{Offset, PartitionKey};

use crate::state::hosts::Hosts;
use crate::state::node_state::NodeState;

/// The local state of one replica, which is not confirmed by the read gate.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaSummary {
    /// The partition that the replica belongs to.
    pub key: PartitionKey,
    /// The size of the log in bytes.
    pub bytes: u64,
    /// The size of the log's snapshots, which `bytes` does not include.
    pub snapshot_bytes: u64,
    /// The bytes that a due compaction has yet to process.
    pub compaction_backlog_bytes: u64,
    /// The number of producer ids that the replica remembers.
    pub producers: usize,
    /// The log start offset.
    pub log_start: Offset,
    /// The offset after the last record, committed or not.
    pub log_end: Offset,
    /// The offset after the last record that the replica knows to be committed.
    pub high_watermark: Offset,
    /// The offset up to which `read_committed` consumers may read.
    pub last_stable_offset: Offset,
    /// The number of transactions that have records in the partition and no marker yet.
    pub open_transactions: usize,
    /// The smallest ISR with which the partition accepts `acks=all` writes.
    pub min_isr: usize,
    /// Whether the replica is the partition's leader.
    pub is_leader: bool,
    /// Whether the replica's Raft group is hibernating and gets no ticks.
    pub is_hibernating: bool,
    /// Whether the replica has stopped after a fault.
    pub is_stopped: bool,
}

impl ReplicaSummary {
    /// Returns the size of the ISR if the replica is the leader. A newly elected leader has not announced one yet.
    pub fn isr_size(&self, node: &NodeState) -> Option<usize> {
        node.with_cluster_view(|view| {
            view.live_leader(self.key).filter(|(leader, _)| self.is_leader && *leader == node.config.node)?;
            Some(view.leadership(self.key)?.isr.len())
        })
    }
}

/// The replicas and the disk usage of a node.
#[derive(Debug, Default)]
pub struct Inventory {
    /// All replicas except that of the metadata partition.
    pub replicas: Vec<ReplicaSummary>,
    /// The total and the free bytes of the volume; `None` for a node without a disk.
    pub volume: Option<(u64, u64)>,
    /// Whether the node avoids leadership because its disk is full.
    pub is_disk_full: bool,
}

/// Collects the inventory from every shard. A shard that has stopped, because the node is shutting down,
/// contributes nothing.
pub(crate) async fn collect_inventory(hosts: &Hosts) -> Inventory {
    let mut replicas = Vec::new();
    for shard_reply in hosts.query_all_shards(replica_statuses) {
        replicas.extend(shard_reply.await.unwrap_or_default());
    }
    let disk = hosts
        .run_on_host(PartitionKey::META, |host| (host.total_and_free_disk_bytes(), host.is_disk_full()))
        .await;
    let (volume, is_disk_full) = disk.unwrap_or_default();
    Inventory { replicas, volume, is_disk_full }
}

fn replica_statuses(host: &mut Host) -> Vec<ReplicaSummary> {
    let replicas =
        host.partition_keys().filter(|key| *key != PartitionKey::META).filter_map(|key| host.replica(key));
    let statuses = replicas.map(|replica| ReplicaSummary {
        key: replica.key(),
        bytes: replica.log().size_bytes(),
        snapshot_bytes: replica.log().snapshot_bytes(),
        compaction_backlog_bytes: replica.compaction_backlog_bytes(),
        producers: replica.producer_count(),
        log_start: replica.log().log_start(),
        log_end: replica.log().log_end(),
        high_watermark: replica.high_watermark(),
        last_stable_offset: replica.last_stable_offset(),
        open_transactions: replica.open_transaction_count(),
        min_isr: replica.min_writable_isr(),
        is_leader: replica.is_leader(),
        is_hibernating: replica.is_hibernating(),
        is_stopped: replica.stop_reason().is_some(),
    });
    statuses.collect()
}
