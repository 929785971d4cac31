//! The replicas of a node and its disk, as they are at this moment.

use chronik_replica::Host;
use chronik_wire::types::{Offset, PartitionKey};

use crate::hosts::Hosts;

/// One replica, by its own word.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaStatus {
    /// Its partition.
    pub key: PartitionKey,
    /// The size of its log.
    pub bytes: u64,
    /// Its first offset.
    pub log_start: Offset,
    /// The offset after its last record, committed or not.
    pub log_end: Offset,
    /// The offset after the last record that it knows to be committed.
    pub high_watermark: Offset,
    /// Whether it leads.
    pub is_leader: bool,
    /// Whether its group is quiet and gets no ticks.
    pub is_hibernating: bool,
    /// Whether it has stopped after a fault.
    pub is_stopped: bool,
}

/// What a node holds.
#[derive(Debug, Default)]
pub struct Inventory {
    /// The replicas of topics.
    pub replicas: Vec<ReplicaStatus>,
    /// The size of its volume and what is free of it, in bytes; `None` in memory.
    pub volume: Option<(u64, u64)>,
    /// Whether the node avoids leadership because its disk is full.
    pub is_disk_full: bool,
}

/// Asks every shard. One that is gone holds nothing any more: the node is stopping.
pub(crate) async fn inventory(hosts: &Hosts) -> Inventory {
    let mut replicas = Vec::new();
    for shard_reply in hosts.query_each(replica_statuses) {
        replicas.extend(shard_reply.await.unwrap_or_default());
    }
    let disk = hosts.with(PartitionKey::META, |host| (host.volume_bytes(), host.is_disk_full())).await;
    let (volume, is_disk_full) = disk.unwrap_or_default();
    Inventory { replicas, volume, is_disk_full }
}

fn replica_statuses(host: &mut Host) -> Vec<ReplicaStatus> {
    let replicas = host.keys().filter(|key| *key != PartitionKey::META).filter_map(|key| host.replica(key));
    let statuses = replicas.map(|replica| ReplicaStatus {
        key: replica.key(),
        bytes: replica.log().size_bytes(),
        log_start: replica.log().log_start(),
        log_end: replica.log().log_end(),
        high_watermark: replica.high_watermark(),
        is_leader: replica.is_leader(),
        is_hibernating: replica.is_hibernating(),
        is_stopped: replica.stop_reason().is_some(),
    });
    statuses.collect()
}
