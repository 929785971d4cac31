//! Tracks the snapshots of a log. The log keeps the newest one, the one before its first entry, and those at
//! segment boundaries.

use super::dir::LogDir;
use crate::Index;
use crate::error::LogError;
use crate::limits::PENDING_SNAPSHOTS_MAX;
use crate::snapshot::{self, PendingSnapshot, Snapshot, SnapshotMetadata, SnapshotWriter};

/// The snapshots that are stored on disk, and those that wait for a job to write them.
#[derive(Debug)]
pub(super) struct Snapshots {
    /// The stored snapshots, by ascending index.
    stored: Vec<SnapshotMetadata>,
    /// The snapshots that are not written yet, in the order in which they were taken.
    pending: Vec<PendingSnapshot>,
}

impl Snapshots {
    pub(super) fn new(stored: Vec<SnapshotMetadata>) -> Snapshots {
        Snapshots { stored, pending: Vec::new() }
    }

    pub(super) fn is_stored(&self, index: Index) -> bool {
        self.stored.binary_search_by_key(&index, |metadata| metadata.index).is_ok()
    }

    pub(super) fn is_stored_or_pending(&self, index: Index) -> bool {
        self.is_stored(index) || self.pending.iter().any(|pending| pending.snapshot.index == index)
    }

    pub(super) fn stored_indexes(&self) -> impl Iterator<Item = Index> {
        self.stored.iter().map(|metadata| metadata.index)
    }

    pub(super) fn stored(&self) -> &[SnapshotMetadata] {
        &self.stored
    }

    pub(super) fn newest_stored(&self) -> Option<Index> {
        self.stored.last().map(|metadata| metadata.index)
    }

    pub(super) fn pending(&self) -> &[PendingSnapshot] {
        &self.pending
    }

    /// Queues a snapshot for writing. If the queue is full, the snapshot replaces the last queued one, whose
    /// segment is then dropped together with a later segment.
    pub(super) fn add_pending(&mut self, snapshot: PendingSnapshot) {
        self.pending.truncate(PENDING_SNAPSHOTS_MAX - 1);
        self.pending.push(snapshot);
    }

    /// Records that a job has stored this snapshot. Returns false if it was already recorded.
    pub(super) fn mark_stored(&mut self, metadata: SnapshotMetadata) -> bool {
        self.pending.retain(|pending| pending.snapshot.index != metadata.index);
        if self.is_stored(metadata.index) {
            return false;
        }
        let at = self.stored.partition_point(|known| known.index < metadata.index);
        self.stored.insert(at, metadata);
        true
    }

    /// Removes the snapshot at `index` from the list, and returns its file name for later deletion.
    pub(super) fn remove(&mut self, index: Index) -> String {
        self.stored.retain(|metadata| metadata.index != index);
        snapshot::file_name(index)
    }

    /// Removes the snapshots before `index` from the list, and returns their file names for later deletion.
    pub(super) fn remove_before(&mut self, index: Index) -> Vec<String> {
        self.pending.retain(|pending| pending.snapshot.index > index);
        let count = self.stored.partition_point(|metadata| metadata.index < index);
        self.stored.drain(..count).map(|metadata| snapshot::file_name(metadata.index)).collect()
    }

    /// Deletes all snapshots except `kept`, which must already be stored.
    pub(super) fn remove_all_except(
        &mut self,
        kept: SnapshotMetadata,
        dir: &mut LogDir,
    ) -> Result<(), LogError> {
        self.pending.clear();
        let old = std::mem::replace(&mut self.stored, vec![kept]);
        let mut others = old.iter().filter(|metadata| metadata.index != kept.index);
        others.try_for_each(|metadata| dir.remove(&snapshot::file_name(metadata.index)))
    }
}

pub(super) fn load(index: Index, dir: &LogDir) -> Result<Snapshot, LogError> {
    snapshot::load(&**dir.disk(), dir.name(), index)
}

/// Writes a snapshot durably on the calling thread.
pub(super) fn store(snapshot: &Snapshot, dir: &mut LogDir) -> Result<(), LogError> {
    let stored = snapshot::store(&**dir.disk(), dir.name(), snapshot, SnapshotWriter::Log);
    dir.poison_unless_transient(stored)?;
    dir.mark_synced();
    Ok(())
}
