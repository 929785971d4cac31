//! Snapshots of the replica's state, of which the log keeps those at segment boundaries.

use super::dir::LogDir;
use crate::Index;
use crate::error::LogError;
use crate::limits::PENDING_SNAPSHOTS_MAX;
use crate::snapshot::{self, Snapshot, SnapshotMetadata, SnapshotWriter};

/// Which snapshots are on the disk, and which wait for a job to store them.
#[derive(Debug)]
pub(super) struct Snapshots {
    /// Ascending.
    stored: Vec<SnapshotMetadata>,
    /// In the order in which they were taken.
    pending: Vec<Snapshot>,
}

impl Snapshots {
    pub(super) fn new(stored: Vec<SnapshotMetadata>) -> Snapshots {
        Snapshots { stored, pending: Vec::new() }
    }

    /// Whether that one is on the disk.
    pub(super) fn is_stored(&self, index: Index) -> bool {
        self.stored.binary_search_by_key(&index, |metadata| metadata.index).is_ok()
    }

    /// Whether it is on the disk, or on its way there.
    pub(super) fn is_stored_or_pending(&self, index: Index) -> bool {
        self.is_stored(index) || self.pending.iter().any(|snapshot| snapshot.index == index)
    }

    pub(super) fn newest(&self) -> Option<Index> {
        self.stored.last().map(|metadata| metadata.index)
    }

    pub(super) fn pending(&self) -> &[Snapshot] {
        &self.pending
    }

    /// Where the disk cannot keep up, the newest takes the place of the one before, whose segment then goes with the
    /// next.
    pub(super) fn add_pending(&mut self, snapshot: Snapshot) {
        self.pending.truncate(PENDING_SNAPSHOTS_MAX - 1);
        self.pending.push(snapshot);
    }

    /// Records that a job has stored this snapshot. Returns false if it was on the disk already.
    pub(super) fn mark_stored(&mut self, metadata: SnapshotMetadata) -> bool {
        self.pending.retain(|snapshot| snapshot.index != metadata.index);
        if self.is_stored(metadata.index) {
            return false;
        }
        let at = self.stored.partition_point(|known| known.index < metadata.index);
        self.stored.insert(at, metadata);
        true
    }

    /// Forgets the snapshot at `index` and returns the name of its file.
    pub(super) fn remove(&mut self, index: Index) -> String {
        self.stored.retain(|metadata| metadata.index != index);
        snapshot::file_name(index)
    }

    /// Forgets those before the one at `index`; the names of their files.
    pub(super) fn remove_before(&mut self, index: Index) -> Vec<String> {
        self.pending.retain(|snapshot| snapshot.index > index);
        let count = self.stored.partition_point(|metadata| metadata.index < index);
        self.stored.drain(..count).map(|metadata| snapshot::file_name(metadata.index)).collect()
    }

    /// Removes all but this one, which is on the disk.
    pub(super) fn replace_all(&mut self, kept: SnapshotMetadata, dir: &mut LogDir) -> Result<(), LogError> {
        self.pending.clear();
        let old = std::mem::replace(&mut self.stored, vec![kept]);
        let mut others = old.iter().filter(|metadata| metadata.index != kept.index);
        others.try_for_each(|metadata| dir.remove(&snapshot::file_name(metadata.index)))
    }
}

pub(super) fn load(index: Index, dir: &LogDir) -> Result<Snapshot, LogError> {
    snapshot::load(&**dir.disk(), dir.name(), index)
}

/// Writes a snapshot, durably.
pub(super) fn store(snapshot: &Snapshot, dir: &mut LogDir) -> Result<(), LogError> {
    let stored = snapshot::store(&**dir.disk(), dir.name(), snapshot, SnapshotWriter::Log);
    dir.poison_unless_transient(stored)?;
    dir.mark_synced();
    Ok(())
}
