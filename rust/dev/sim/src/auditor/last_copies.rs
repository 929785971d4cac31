//! Checks that a node never deletes the last copy of committed records, whatever faults and operators have done.
//!
//! When the directory of a replica disappears although its topic exists, another directory must have all records
//! that the replica had applied. An unclean election is no excuse, because the files that it fences are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_broker::stored::{directory_of_partition, partition_of_directory};
use chronik_log::inspect::LogFiles;
use chronik_log::journal::ReplayedDisk;
use chronik_log::{Disk, MemDisk, Offset, ReplicaId};
use chronik_metadata::MetaImage;
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_replica::Replica;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::node::Node;

/// The committed part of one replica's log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppliedLog {
    pub(crate) key: PartitionKey,
    /// The number of unclean elections before its last entry.
    elections: u64,
    index: u64,
    high_watermark: Offset,
}

/// What each replica directory has held.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastCopies {
    logs: BTreeMap<NodeId, BTreeMap<ReplicaId, AppliedLog>>,
    /// The nodes that may have a directory without a replica. Only such a directory can be deleted.
    watched: BTreeSet<NodeId>,
}

impl LastCopies {
    pub(super) fn record(&mut self, node: NodeId, replica: &Replica) {
        let (key, index, high_watermark) = (replica.key(), replica.applied_index(), replica.high_watermark());
        if key != PartitionKey::META && high_watermark > replica.log().log_start() {
            let elections = replica.log().term(index).map_or(0, |term| term.0 / UNCLEAN_ELECTION_TERM_GAP);
            let applied = AppliedLog { key, elections, index: index.0, high_watermark };
            self.logs.entry(node).or_default().insert((key, replica.member_id().generation), applied);
        }
    }

    /// Forgets a node's directories, because a fault has removed some.
    pub(crate) fn forget_node(&mut self, node: NodeId) {
        self.logs.remove(&node);
    }

    pub(super) fn on_replicas_changed(&mut self, node: NodeId) {
        self.watched.insert(node);
    }

    /// Returns the logs that a node has deleted since the last call.
    pub(crate) fn take_deleted(&mut self, node: NodeId, process: &Node, disk: &MemDisk) -> Vec<AppliedLog> {
        if !self.watched.contains(&node) {
            return Vec::new();
        }
        let replicas = process.replicas();
        let is_unused = |(key, generation): &ReplicaId| {
            replicas.get(*key).is_none_or(|replica| replica.member_id().generation != *generation)
        };
        let logs = self.logs.entry(node).or_default();
        let unused = logs.keys().copied().filter(is_unused);
        let (kept, deleted): (Vec<_>, Vec<_>) =
            unused.partition(|(key, generation)| disk.has_dir(&directory_of_partition(*key, *generation)));
        if kept.is_empty() {
            self.watched.remove(&node);
        }
        deleted.iter().filter_map(|replica| logs.remove(replica)).collect()
    }
}

impl AppliedLog {
    /// Returns the violation if the partition exists and none of the disks has these records.
    pub(crate) fn check_copies<'a>(
        &self,
        image: &MetaImage,
        mut disks: impl Iterator<Item = &'a MemDisk>,
    ) -> Option<String> {
        let election = image.assignment(self.key)?.unclean_election;
        let is_inherited = election.is_some_and(|election| election.applied >= self.index);
        let has_copy = |disk: &MemDisk| {
            // The node's own disk may have faults that fail a read.
            let faultless = MemDisk::new();
            faultless.restore_image(&disk.capture_image());
            let Ok(replayed) = ReplayedDisk::open(Arc::new(faultless)) else { return false };
            let disk: Arc<dyn Disk> = Arc::new(replayed);
            let mut dirs = disk.list_dirs().unwrap_or_default();
            dirs.retain(|dir| partition_of_directory(dir).is_some_and(|(key, _)| key == self.key));
            dirs.iter().filter_map(|dir| LogFiles::open(&disk, dir).ok()).any(|log| {
                let elections =
                    log.last_term().map_or(self.elections, |term| term.0 / UNCLEAN_ELECTION_TERM_GAP);
                log.log_end() >= self.high_watermark && (elections == self.elections || is_inherited)
            })
        };
        let (key, end) = (self.key, self.high_watermark);
        (!disks.any(has_copy))
            .then(|| format!("{key:?}: the last copy of the records before offset {end} was deleted"))
    }
}
