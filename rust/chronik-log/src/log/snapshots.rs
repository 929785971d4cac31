//! Snapshots of the replica's state, of which the log keeps those at segment boundaries.

use super::dir::LogDir;
use crate::Index;
use crate::error::LogError;
use crate::limits::SNAPSHOTS_WAITING_MAX;
use crate::snapshot::{self, Snapshot, SnapshotMark, Writer};

/// Which snapshots are on the disk, and which wait for a job to store them.
#[derive(Debug)]
pub(super) struct Snapshots {
    /// Ascending.
    marks: Vec<SnapshotMark>,
    /// In the order in which they were taken.
    waiting: Vec<Snapshot>,
}

impl Snapshots {
    pub(super) fn new(marks: Vec<SnapshotMark>) -> Snapshots {
        Snapshots { marks, waiting: Vec::new() }
    }

    /// Whether that one is on the disk.
    pub(super) fn has(&self, index: Index) -> bool {
        self.marks.binary_search_by_key(&index, |mark| mark.index).is_ok()
    }

    /// Whether it is on the disk, or on its way there.
    pub(super) fn is_taken(&self, index: Index) -> bool {
        self.has(index) || self.waiting.iter().any(|snapshot| snapshot.index == index)
    }

    pub(super) fn newest(&self) -> Option<Index> {
        self.marks.last().map(|mark| mark.index)
    }

    pub(super) fn waiting(&self) -> &[Snapshot] {
        &self.waiting
    }

    /// Where the disk cannot keep up, the newest takes the place of the one before, whose segment then goes with the
    /// next.
    pub(super) fn add_waiting(&mut self, snapshot: Snapshot) {
        self.waiting.truncate(SNAPSHOTS_WAITING_MAX - 1);
        self.waiting.push(snapshot);
    }

    /// Records that a job has stored this snapshot. Returns false if it was on the disk already.
    pub(super) fn note_stored(&mut self, mark: SnapshotMark) -> bool {
        self.waiting.retain(|snapshot| snapshot.index != mark.index);
        if self.has(mark.index) {
            return false;
        }
        let at = self.marks.partition_point(|known| known.index < mark.index);
        self.marks.insert(at, mark);
        true
    }

    /// Forgets the snapshot at `index` and returns the name of its file.
    pub(super) fn forget(&mut self, index: Index) -> String {
        self.marks.retain(|mark| mark.index != index);
        snapshot::file_name(index)
    }

    /// Forgets those before the one at `index`; the names of their files.
    pub(super) fn forget_before(&mut self, index: Index) -> Vec<String> {
        self.waiting.retain(|snapshot| snapshot.index > index);
        let count = self.marks.partition_point(|mark| mark.index < index);
        self.marks.drain(..count).map(|mark| snapshot::file_name(mark.index)).collect()
    }

    /// Removes all but this one, which is on the disk.
    pub(super) fn replace_all(&mut self, by: SnapshotMark, dir: &mut LogDir) -> Result<(), LogError> {
        self.waiting.clear();
        let old = std::mem::replace(&mut self.marks, vec![by]);
        let mut others = old.iter().filter(|mark| mark.index != by.index);
        others.try_for_each(|mark| dir.remove(&snapshot::file_name(mark.index)))
    }
}

pub(super) fn load(index: Index, dir: &LogDir) -> Result<Snapshot, LogError> {
    snapshot::load(&**dir.disk(), dir.name(), index)
}

/// Writes a snapshot, durably.
pub(super) fn store(snapshot: &Snapshot, dir: &mut LogDir) -> Result<(), LogError> {
    let stored = snapshot::store(&**dir.disk(), dir.name(), snapshot, Writer::Log);
    dir.poison_unless_transient(stored)?;
    dir.mark_synced();
    Ok(())
}
