//! Upgrades the data directory of an earlier release, so that no other code meets a level below [`Level::OLDEST`].
//!
//! The upgrade runs at every start, before any replica opens. It rewrites no log, because every decoder still reads the
//! formats of all levels. It has two steps, and each replaces one file atomically:
//!
//! 1. At level 1, it completes the replica registry, which release 0.1 does not keep.
//! 2. It stores the new level in the disk's identity. From then on, an earlier release rejects the directory.
//!
//! A start that is interrupted before the second step repeats the first one, which only adds replicas. The node records
//! the level in the metadata before it registers (see `cluster::registration`), so it is not ready until then.
//!
//! A running peer at a lower level would adopt the new one, which would end the operator's rollback. A server therefore
//! does not start next to such a peer (`node/server/outdated_peers.rs`).

use std::sync::Arc;

use chronik_log::{
    Disk, LogError, NodeIdentity, ReplicaRegistry, StoredLevels, lacks_last_segment_record, read_levels,
};
use chronik_replica::SyncMode;
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, PartitionKey};

use crate::shard::directory_names::directory_name;
use crate::shard::metadata_repair::unless_corrupt;
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::stored::read_metadata;

/// Raises the directory of `node` to `level`. Does nothing if it is new, or has that level or a higher one.
pub(crate) fn upgrade_directory(
    disk: &Arc<dyn Disk>,
    node: NodeId,
    level: Level,
    sync: SyncMode,
) -> Result<(), LogError> {
    let Some(previous) = read_levels(&**disk)?.map(|stored| stored.active).filter(|active| *active < level)
    else {
        return Ok(());
    };
    // The identity exists, so the id for a new disk is not used.
    let mut identity = NodeIdentity::open(Arc::clone(disk), DirectoryId(0), node)?;
    // A disk that has not learned the members of its cluster has never voted.
    if previous == Level::V1 && !identity.initial_members().is_empty() {
        complete_registry(disk, node, sync)?;
    }
    identity.raise_levels(StoredLevels::at(level))?;
    tracing::info!(node = node.0, "upgraded the data directory from level {previous} to level {level}");
    Ok(())
}

/// Adds the replicas that release 0.1 may have created. A registry that a later release has kept stays as it is, because
/// a replica that was assigned just before a crash would be reported as lost.
fn complete_registry(disk: &Arc<dyn Disk>, node: NodeId, sync: SyncMode) -> Result<(), LogError> {
    let registered = unless_corrupt(ReplicaRegistry::read(&**disk))?;
    if registered.is_some() && !was_last_used_by_release_0_1(&**disk, sync)? {
        return Ok(());
    }
    let mut replicas = registered.unwrap_or_default();
    replicas.insert((PartitionKey::META, 0));
    for (key, _, assignment) in read_metadata(disk)?.partitions_on_node(node) {
        let Some(member) = assignment.member(node) else { continue };
        // Release 0.1 creates a directory only at the first write, so a missing one proves no loss. Assume a loss only
        // where the cluster can replace the replica.
        if assignment.target_members().count() >= REPLICAS_MIN
            || !disk.list(&directory_name(key, member.generation))?.is_empty()
        {
            replicas.insert((key, member.generation));
        }
    }
    ReplicaRegistry::new(Arc::clone(disk), replicas).store()
}

/// Release 0.1 drops the record of a log's last segment. A node that never syncs cannot detect this, because it does not
/// write that record either.
fn was_last_used_by_release_0_1(disk: &dyn Disk, sync: SyncMode) -> Result<bool, LogError> {
    // Opening the metadata log reports any corruption.
    let lacks_record =
        unless_corrupt(lacks_last_segment_record(disk, &directory_name(PartitionKey::META, 0)))?;
    Ok(sync != SyncMode::Never && lacks_record == Some(true))
}
