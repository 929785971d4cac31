//! One partition's log, which is its Raft log and its Kafka log at once.
//!
//! [`PartitionLog`] puts parts together, each of which owns its state: [`dir`] is the directory on the disk,
//! [`state_store`] what the state file holds, [`segments`] the entries, [`compacted`] what comes before them
//! in a compacted log, [`snapshots`] the replica's saved states, and [`leftovers`] the files that are to go. This file
//! has the methods for the small state and for syncing, and [`read`] has the queries.
//!
//! Each operation that changes several parts has its methods in a file of its own: [`recovery`] and [`sync_recovered`] for
//! opening, [`append`] and [`truncate`] for entries, [`retention`] for old segments, [`install`] for a
//! snapshot that replaces the log, [`compact`], [`segment_jobs`] and [`snapshot_jobs`] for jobs.
//! Must not: look into records, decide what is committed, or know the time.

mod append;
mod compact;
mod compacted;
mod dir;
mod install;
mod kafka_read;
mod leftovers;
mod raft_read;
mod read;
mod recovery;
mod recovery_report;
mod retention;
mod salvage;
mod segment_jobs;
mod segments;
mod snapshot_jobs;
mod snapshots;
mod state_store;
mod sync_recovered;
pub(crate) mod torn_write;
mod truncate;
mod walk;

use std::sync::Arc;

use chronik_wire::types::Offset;

use crate::Index;
use crate::config::LogConfig;
use crate::error::LogError;
use crate::segment::{Segment, SegmentInfo};
use crate::state::{HardState, LogState};
use crate::sync::{SyncBatch, SyncDone};
use crate::tail::TailCache;
use crate::terms::TermTable;

pub use kafka_read::{FoundBatch, ReadResult};
pub use recovery_report::RecoveryReport;
pub use salvage::Salvage;

/// The log of one partition, which is its Raft log and its Kafka log at once.
#[derive(Debug)]
pub struct PartitionLog {
    config: Arc<LogConfig>,
    dir: dir::LogDir,
    state: state_store::StateStore,
    segments: segments::Segments,
    terms: TermTable,
    tail: TailCache,
    compacted: compacted::CompactedState,
    snapshots: snapshots::Snapshots,
    leftovers: leftovers::Leftovers,
    /// Segments that were closed behind this entry get no index file yet.
    settled_through: Index,
    recovery: RecoveryReport,
}

impl PartitionLog {
    /// Removes the log and its directory, durably.
    pub fn destroy(self) -> Result<(), LogError> {
        drop(self.leftovers);
        self.dir.destroy()
    }

    /// The options in force.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the options. Turning `fsync` on syncs what was written without it.
    pub fn set_config(&mut self, config: Arc<LogConfig>) -> Result<(), LogError> {
        let enables_fsync = config.fsync && !self.config.fsync;
        self.config = config;
        self.tail.shrink(self.config.tail_bytes);
        if enables_fsync && self.state.exists() {
            self.segments.sync_all(&mut self.dir)?;
            self.state.mark_dirty();
            self.dir.mark_dirty();
            self.sync_now()?;
        }
        Ok(())
    }

    /// Raft's hard state. After [`open`](Self::open) the commit index lies within the log.
    pub fn hard_state(&self) -> HardState {
        self.state.get().hard
    }

    /// A commit index that is durable, or will be with the next sync. That of the hard state may be larger.
    pub fn commit_marked_for_sync(&self) -> Index {
        self.state.commit_marked_for_sync()
    }

    /// Writes the hard state. With `must_sync` the log is dirty afterwards; a mere advance of the commit
    /// index needs no sync.
    ///
    /// # Panics
    /// If the commit index lies outside the log.
    pub fn set_hard_state(&mut self, hard: HardState, must_sync: bool) -> Result<(), LogError> {
        let last = self.last_index();
        assert!(
            hard.commit <= last,
            "commit {} is past the last index {last} of {}",
            hard.commit,
            self.dir()
        );
        let state = LogState { hard, ..self.state.get() };
        if must_sync {
            self.write_state(state)?;
            if self.config.fsync {
                self.state.mark_dirty();
            }
        } else if hard != self.hard_state() {
            self.state.write_best_effort(state, &mut self.dir, self.config.fsync)?;
        }
        Ok(())
    }

    /// Whether something must be synced before this turn's promises may leave.
    pub fn is_dirty(&self) -> bool {
        self.config.fsync && (self.state.is_dirty() || self.dir.is_dirty() || self.segments.is_dirty())
    }

    /// Hands out everything that must be synced; `None` if nothing must. What is written from now on belongs
    /// to the next batch. Several may be under way.
    pub fn take_sync(&mut self) -> Option<SyncBatch> {
        if !self.is_dirty() {
            return None;
        }
        let mut files = self.segments.take_sync();
        files.extend(self.state.take_sync());
        let done = SyncDone { through: self.last_index(), truncations: self.segments.truncations() };
        let newest = self.segments.all().last();
        let last_segment =
            newest.and_then(|segment| self.state.prepare_last_segment_update(segment.first_index));
        Some(SyncBatch { last_segment, ..self.dir.take_sync(files, done) })
    }

    /// A batch of this log was synced. Later writes record it, so that recovery knows what was promised.
    pub fn on_synced(&mut self, done: SyncDone) {
        if done.truncations == self.segments.truncations() {
            self.state.advance_synced_through(done.through);
        }
    }

    /// A sync failed: every later write is refused. Only opening the log anew clears this.
    pub fn poison(&mut self) {
        self.dir.poison();
    }

    /// Syncs at once. An error poisons the log.
    pub fn sync_now(&mut self) -> Result<(), LogError> {
        if let Some(batch) = self.take_sync() {
            let done = batch.sync().inspect_err(|_| self.dir.poison())?;
            self.on_synced(done);
        }
        Ok(())
    }

    /// First index of the log. An empty log ends before it.
    pub fn first_index(&self) -> Index {
        self.state.get().first_index
    }

    /// Last index of the log; `first_index - 1` if it is empty.
    pub fn last_index(&self) -> Index {
        self.segments.last_index()
    }

    /// First readable offset.
    pub fn log_start(&self) -> Offset {
        self.state.get().log_start
    }

    /// Offset that follows the last entry, committed or not.
    pub fn log_end(&self) -> Offset {
        self.segments.end_offset()
    }

    /// Size of all segments and of the compacted prefix, bytes.
    pub fn size_bytes(&self) -> u64 {
        let compacted = self.compacted().map_or(0, |compacted| compacted.size_bytes);
        compacted + self.segments.all().iter().map(|segment| segment.size_bytes).sum::<u64>()
    }

    /// The segments, oldest first; the compacted prefix is not among them.
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.segments.all().iter().map(Segment::info).collect()
    }

    /// Bytes of recent entries held in memory.
    pub fn tail_bytes(&self) -> usize {
        self.tail.bytes()
    }

    /// Lets go of the recent entries: reads go to the segments until others are appended.
    pub fn clear_tail(&mut self) {
        self.tail.clear();
    }

    /// What opening the log had to repair.
    pub fn recovery(&self) -> RecoveryReport {
        self.recovery
    }

    /// Name of the partition's directory.
    pub fn dir(&self) -> &str {
        self.dir.name()
    }

    /// Writes the small state without syncing it, creating directory and file on the first write.
    fn write_state(&mut self, state: LogState) -> Result<(), LogError> {
        self.state.write(state, &mut self.dir, self.config.fsync)
    }

    /// Writes the small state and waits until it is durable.
    fn write_state_durably(&mut self, state: LogState) -> Result<(), LogError> {
        self.state.write_durably(state, &mut self.dir, self.config.fsync)
    }

    /// Creates directory and state file before anything else is written.
    fn ensure_created(&mut self) -> Result<(), LogError> {
        self.state.ensure_created(&mut self.dir, self.config.fsync)
    }
}

#[cfg(test)]
mod missing_file_tests;
#[cfg(test)]
mod tests;
