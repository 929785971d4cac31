//! The log's small state, as the state file holds it: Raft's hard state, log start, first index.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use super::dir::LogDir;
use crate::Index;
use crate::disk::DiskFile;
use crate::error::LogError;
use crate::last_segment::{LastSegment, LastSegmentUpdate};
use crate::state::{LogState, StateFile};

/// The small state and its file, which the first write creates.
#[derive(Debug)]
pub(super) struct StateStore {
    state: LogState,
    file: StateFile,
    last_segment: LastSegment,
    /// The file holds promises that were not handed to a sync.
    dirty: bool,
    /// The commit index of the last promise since the log was opened.
    commit_marked_for_sync: Index,
}

impl StateStore {
    pub(super) fn new(state: LogState, file: StateFile, last_segment: LastSegment) -> StateStore {
        StateStore { state, file, last_segment, dirty: false, commit_marked_for_sync: Index::ZERO }
    }

    pub(super) fn get(&self) -> LogState {
        self.state
    }

    /// Whether there is a file on disk.
    pub(super) fn exists(&self) -> bool {
        self.file.exists()
    }

    /// Whether the file must be synced for what it promises.
    pub(super) fn is_dirty(&self) -> bool {
        self.dirty
    }

    /// The next sync includes the file.
    pub(super) fn mark_dirty(&mut self) {
        self.dirty = true;
        self.commit_marked_for_sync = self.state.hard.commit;
    }

    pub(super) fn commit_marked_for_sync(&self) -> Index {
        self.commit_marked_for_sync
    }

    /// The file, if it must be synced.
    pub(super) fn take_sync(&mut self) -> Option<Arc<dyn DiskFile>> {
        if std::mem::take(&mut self.dirty) { self.file.prepare_sync() } else { None }
    }

    /// The file, for a sync that no promise waits for.
    pub(super) fn prepare_sync(&mut self) -> Option<Arc<dyn DiskFile>> {
        self.file.prepare_sync()
    }

    /// The step by which a sync records that the last segment begins at `index`; `None` if that is recorded.
    pub(super) fn prepare_last_segment_update(&self, index: Index) -> Option<LastSegmentUpdate> {
        let file = self.file.file().filter(|_| !is_injected(Mutant::LastSegmentUnrecorded))?;
        self.last_segment.prepare_update(file, self.state.generation, index)
    }

    /// Stops requiring a segment after the entry at `last`. Returns true if the file was written and must be synced.
    pub(super) fn lower_last_segment(&self, last: Index, dir: &mut LogDir) -> Result<bool, LogError> {
        let Some(file) = self.file.file() else { return Ok(false) };
        dir.poison_unless_transient(self.last_segment.lower(&**file, self.state.generation, last))
    }

    /// The log is synced up to `index`. The next write records it.
    pub(super) fn advance_synced_through(&mut self, index: Index) {
        self.state.synced_through = self.state.synced_through.max(index);
    }

    /// The state file comes first: a segment without one would mean that votes were lost.
    pub(super) fn ensure_created(&mut self, dir: &mut LogDir, fsync: bool) -> Result<(), LogError> {
        if !self.file.exists() {
            let created = dir.disk().create_dir(dir.name());
            dir.poison_on_error(created)?;
            let created = self.file.create(&**dir.disk(), dir.name());
            dir.poison_unless_transient(created)?;
            if fsync {
                dir.mark_dirty();
            }
        }
        Ok(())
    }

    /// Writes a state without syncing it, creating directory and file on the first write.
    pub(super) fn write(&mut self, state: LogState, dir: &mut LogDir, fsync: bool) -> Result<(), LogError> {
        dir.check_writable()?;
        self.ensure_created(dir, fsync)?;
        dir.poison_unless_transient(self.file.write(&state))?;
        self.state = state;
        Ok(())
    }

    /// The same for a state that promises no more than the one before.
    pub(super) fn write_best_effort(
        &mut self,
        state: LogState,
        dir: &mut LogDir,
        fsync: bool,
    ) -> Result<(), LogError> {
        dir.check_writable()?;
        self.ensure_created(dir, fsync)?;
        dir.poison_unless_transient(self.file.write_best_effort(&state))?;
        self.state = state;
        Ok(())
    }

    /// Writes a state and waits until it is durable.
    pub(super) fn write_durably(
        &mut self,
        state: LogState,
        dir: &mut LogDir,
        fsync: bool,
    ) -> Result<(), LogError> {
        self.write(state, dir, fsync)?;
        if let Some(file) = self.file.prepare_sync() {
            dir.poison_on_error(file.sync())?;
        }
        Ok(())
    }
}
