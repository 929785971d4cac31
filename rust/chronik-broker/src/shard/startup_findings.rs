//! Finds the corrupt data of a data directory for `startup_plan`, without changing it.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::{
    Disk, LogError, PartitionLog, ReplicaId, ReplicaRegistry, directory_bytes, is_marked_diverged,
    read_identity,
};
use chronik_metadata::MetaImage;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::shard::directory_names::{directory_name, parse_directory_name};
use crate::shard::metadata_repair::{LostMetadata, Source, unless_corrupt};
use crate::shard::startup_plan::{CorruptReplica, Findings, Journal, Metadata};
use crate::shard::stored::read_metadata;

/// A replica that the node has created.
pub(crate) struct StoredReplica {
    pub(crate) key: PartitionKey,
    pub(crate) dir: String,
    pub(crate) topic: String,
}

/// The findings, and the details that their steps need.
#[derive(Default)]
pub(crate) struct Inspection {
    pub(crate) findings: Findings,
    pub(crate) lost_metadata: Option<LostMetadata>,
    /// The metadata that the node will have after a repair.
    pub(crate) image: Arc<MetaImage>,
    /// In the order of [`Findings::corrupt_replicas`].
    pub(crate) corrupt: Vec<StoredReplica>,
    /// The other replicas, with their end offsets.
    pub(crate) intact: Vec<(StoredReplica, Offset)>,
}

/// Returns the state of a journal that was found corrupt.
/// `has_peers` is false for a command, which cannot copy records.
pub(crate) fn corrupt_journal(disk: &Arc<dyn Disk>, has_peers: bool) -> Journal {
    Journal::Corrupt { is_replicated: has_peers && is_replicated_elsewhere(disk).unwrap_or(false) }
}

/// Whether the metadata and every partition on the disk have a replica on another node.
/// Every acknowledged record is then on another disk too.
fn is_replicated_elsewhere(disk: &Arc<dyn Disk>) -> Result<bool, LogError> {
    let image = read_metadata(disk)?;
    let has_other_replica = |(key, _): &ReplicaId| match image.assignment(*key) {
        Some(assignment) => assignment.original_replicas().len().min(assignment.target_members().count()) > 1,
        None => *key == PartitionKey::META && image.brokers.len() > 1,
    };
    Ok(replicas_with_directory(&**disk)?.iter().all(has_other_replica))
}

pub(crate) fn replicas_with_directory(disk: &dyn Disk) -> Result<BTreeSet<ReplicaId>, LogError> {
    Ok(disk.list_dirs()?.iter().filter_map(|dir| parse_directory_name(dir)).collect())
}

impl Inspection {
    /// Verifies the metadata log. `fsync` is whether the node syncs.
    pub(crate) fn of_metadata(
        disk: &Arc<dyn Disk>,
        node: NodeId,
        fsync: bool,
    ) -> Result<Inspection, LogError> {
        let Some(lost) = LostMetadata::find(disk, node, fsync)? else { return Ok(Inspection::default()) };
        let metadata = Metadata::Lost {
            source: lost.source,
            can_fetch_entries: lost.can_fetch_entries()?,
            has_readable_entries: lost.salvage.kept_offsets().end > Offset::ZERO,
            may_control_access: lost.readable.may_control_access(),
        };
        let image = match lost.source {
            Source::Peers => Arc::new(lost.readable.with_labelled_topics(lost.labels.clone(), node)),
            Source::Labels => Arc::new(lost.rebuilt_image(node)),
            Source::None => Arc::clone(&lost.readable),
        };
        let findings =
            Findings { metadata, nodes: count_nodes(&**disk, &lost.readable)?, ..Findings::default() };
        Ok(Inspection { findings, lost_metadata: Some(lost), image, ..Inspection::default() })
    }

    /// Verifies every byte of the other logs too. `on_progress` receives the verified bytes and the total.
    pub(crate) fn add_replicas(
        &mut self,
        disk: &Arc<dyn Disk>,
        node: NodeId,
        fsync: bool,
        on_progress: &mut dyn FnMut(u64, u64),
    ) -> Result<(), LogError> {
        if self.lost_metadata.is_none() {
            self.image = unless_corrupt(read_metadata(disk))?.unwrap_or_default();
        }
        let registry = unless_corrupt(ReplicaRegistry::read(&**disk))?;
        let mut replicas = Vec::new();
        for (key, topic, assignment) in self.image.partitions_on_node(node) {
            let Some(member) = assignment.member(node) else { continue };
            let dir = directory_name(key, member.generation);
            let was_created =
                registry.as_ref().is_none_or(|registry| registry.contains(&(key, member.generation)));
            // A diverged log is intact, and its partition has a majority without it.
            if was_created && !is_marked_diverged(&**disk, &dir)? {
                let bytes = directory_bytes(&**disk, &dir).unwrap_or(0);
                replicas.push((bytes, StoredReplica { key, dir, topic: topic.name.to_string() }, assignment));
            }
        }
        let (mut done, total) = (0, replicas.iter().map(|(bytes, ..)| bytes).sum());
        for (bytes, replica, assignment) in replicas {
            on_progress(done, total);
            done += bytes;
            if let Some(end) = verified_end(&**disk, &replica.dir, fsync)? {
                self.intact.push((replica, end));
                continue;
            }
            let (replicas, target_replicas) =
                (assignment.replicas.len(), assignment.target_members().count());
            self.findings.corrupt_replicas.push(CorruptReplica { replicas, target_replicas });
            self.corrupt.push(replica);
        }
        Ok(())
    }
}

/// Counts the nodes of the cluster, according to the identity and to `image`.
pub(crate) fn count_nodes(disk: &dyn Disk, image: &MetaImage) -> Result<usize, LogError> {
    let mut nodes: BTreeSet<NodeId> = image.brokers.keys().copied().collect();
    nodes.extend(
        unless_corrupt(read_identity(disk))?.flatten().iter().flat_map(|(_, members)| members.keys()),
    );
    Ok(nodes.iter().filter(|node| !image.is_removed_from_cluster(**node)).count())
}

/// Returns the end offset of a log, or `None` if the log is missing or corrupt.
pub(crate) fn verified_end(disk: &dyn Disk, dir: &str, fsync: bool) -> Result<Option<Offset>, LogError> {
    unless_corrupt(
        PartitionLog::open_frozen(disk, dir, fsync).and_then(|log| log.verify_all().map(|()| log.log_end())),
    )
}
