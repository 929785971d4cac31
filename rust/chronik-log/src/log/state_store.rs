//! Keeps the contents of a log's state file in memory, writes them, and tracks whether they must be synced.
//! The file format is in `state.rs`.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use super::dir::LogDir;
use crate::Index;
use crate::disk::{DiskFile, PendingCommit};
use crate::error::LogError;
use crate::last_segment::{LastSegment, LastSegmentUpdate};
use crate::state::{LogState, StateFile};

/// The current [`LogState`] and the state file, which the first write creates.
#[derive(Debug)]
pub(super) struct StateStore {
    state: LogState,
    file: StateFile,
    last_segment: LastSegment,
    /// Whether the next sync must include the file.
    needs_sync: bool,
    /// Whether the next sync must store the term and the vote, either in the file or in the disk's journal.
    has_new_vote: bool,
    /// The commit index at the last [`mark_for_sync`](Self::mark_for_sync) since the log was opened.
    commit_marked_for_sync: Index,
}

impl StateStore {
    pub(super) fn new(state: LogState, file: StateFile, last_segment: LastSegment) -> StateStore {
        StateStore {
            state,
            file,
            last_segment,
            needs_sync: false,
            has_new_vote: false,
            commit_marked_for_sync: Index::ZERO,
        }
    }

    pub(super) fn get(&self) -> LogState {
        self.state
    }

    /// Returns the sequence number of the last write.
    pub(super) fn sequence(&self) -> u64 {
        self.file.sequence()
    }

    /// Whether the state file exists.
    pub(super) fn exists(&self) -> bool {
        self.file.exists()
    }

    /// Whether the next sync must store any of the state.
    pub(super) fn needs_sync(&self) -> bool {
        self.needs_sync || self.has_new_vote
    }

    /// Includes the term and the vote in the next sync.
    pub(super) fn mark_vote_for_sync(&mut self) {
        self.has_new_vote = true;
    }

    /// Queues a new vote in the journal. If that is not possible, the file needs a sync.
    pub(super) fn queue_in_journal(&mut self, dir: &LogDir) -> Option<PendingCommit> {
        if !std::mem::take(&mut self.has_new_vote) || self.needs_sync {
            return None;
        }
        let (file, hard) = (self.file.prepare_sync()?, self.state.hard);
        let commit = dir
            .disk()
            .journal()
            .and_then(|journal| journal.queue_vote(dir.name(), &file, hard.term, hard.vote));
        self.needs_sync = commit.is_none();
        commit
    }

    /// Includes the file in the next sync.
    pub(super) fn mark_for_sync(&mut self) {
        self.needs_sync = true;
        self.commit_marked_for_sync = self.state.hard.commit;
    }

    pub(super) fn commit_marked_for_sync(&self) -> Index {
        self.commit_marked_for_sync
    }

    /// Returns the file if it needs a sync, and clears `needs_sync`.
    pub(super) fn take_file_to_sync(&mut self) -> Option<Arc<dyn DiskFile>> {
        if std::mem::take(&mut self.needs_sync) { self.file.prepare_sync() } else { None }
    }

    /// Returns the file for a sync outside the Raft write path. `needs_sync` is unchanged.
    pub(super) fn prepare_sync(&mut self) -> Option<Arc<dyn DiskFile>> {
        self.file.prepare_sync()
    }

    /// Returns the update that records the last segment as beginning at `index`, or `None` if that is already
    /// recorded.
    pub(super) fn prepare_last_segment_update(&self, index: Index) -> Option<LastSegmentUpdate> {
        let file = self.file.file().filter(|_| !is_injected(Mutant::LastSegmentUnrecorded))?;
        self.last_segment.prepare_update(file, self.state.generation, index)
    }

    /// Lowers the last-segment record to `last` before a truncation. Returns true if the file was written and
    /// must be synced.
    pub(super) fn lower_last_segment(&self, last: Index, dir: &mut LogDir) -> Result<bool, LogError> {
        let Some(file) = self.file.file() else { return Ok(false) };
        dir.poison_unless_transient(self.last_segment.lower_for_truncation(
            &**file,
            self.state.generation,
            last,
        ))
    }

    /// Records in memory that the log is synced through `index`. The next write stores it.
    pub(super) fn advance_synced_through(&mut self, index: Index) {
        self.state.synced_through = self.state.synced_through.max(index);
    }

    /// Creates the directory and the state file if necessary. This must precede all other files, because
    /// recovery treats data without a state file as corruption: a vote may have been lost.
    pub(super) fn ensure_created(&mut self, dir: &mut LogDir, fsync: bool) -> Result<(), LogError> {
        if !self.file.exists() {
            let created = dir.disk().create_dir(dir.name());
            dir.poison_unless_disk_full(created)?;
            let created = self.file.create(&**dir.disk(), dir.name());
            dir.poison_unless_transient(created)?;
            if fsync {
                dir.mark_for_sync();
            }
        }
        Ok(())
    }

    /// Writes `state` without syncing it. The first write creates the directory and the file.
    pub(super) fn write(&mut self, state: LogState, dir: &mut LogDir, fsync: bool) -> Result<(), LogError> {
        dir.check_writable()?;
        self.ensure_created(dir, fsync)?;
        dir.poison_unless_transient(self.file.write(&state))?;
        self.state = state;
        Ok(())
    }

    /// Like [`write`](Self::write), for a change that is safe to lose, such as an advance of the commit
    /// index.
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

    /// Durably overwrites the last-segment record and both slots with the values in memory.
    pub(super) fn rewrite(&mut self, dir: &mut LogDir, fsync: bool) -> Result<(), LogError> {
        let Some(file) = self.file.file() else { return Ok(()) };
        dir.poison_unless_transient(self.last_segment.rewrite(&**file))?;
        // Consecutive durable writes alternate between the slots.
        self.write_durably(self.state, dir, fsync)?;
        self.write_durably(self.state, dir, fsync)
    }

    /// Writes `state` and blocks until it is durable.
    pub(super) fn write_durably(
        &mut self,
        state: LogState,
        dir: &mut LogDir,
        fsync: bool,
    ) -> Result<(), LogError> {
        self.write(state, dir, fsync)?;
        if let Some(file) = self.file.prepare_sync() {
            dir.poison_unless_disk_full(file.sync())?;
        }
        Ok(())
    }
}
