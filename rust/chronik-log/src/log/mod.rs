//! [`PartitionLog`], the Raft log and Kafka log of one partition.
//!
//! It is composed of parts that each own their state: [`dir`] (the directory), [`state_store`] (the state
//! file), [`segments`] (the entries), [`compacted`] (the compacted prefix that precedes them), [`snapshots`]
//! (the replica's saved states) and [`leftovers`] (files that await removal). This file has the methods for
//! the hard state and for syncing, and [`read`] has the queries.
//!
//! Each operation that changes several parts has its own file: [`recovery`] and [`sync_recovered`] for
//! opening, [`append`] and [`truncate`] for entries, [`retention`] for old segments, [`install`] for a
//! snapshot from the leader, and [`compact`], [`segment_jobs`] and [`snapshot_jobs`] for background jobs.
//!
//! The log does not parse records, decide what is committed, or read a clock.

mod append;
mod compact;
mod compacted;
mod dir;
mod install;
mod invariants;
mod kafka_read;
mod leftovers;
mod pin;
mod raft_read;
mod read;
mod read_plan;
mod recovery;
mod recovery_report;
mod repair;
mod retention;
mod salvage;
mod scrub;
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

use crate::config::LogConfig;
use crate::error::LogError;
use crate::segment::{Segment, SegmentInfo};
use crate::state::{HardState, LogState};
use crate::sync::{SyncBatch, SyncDone};
use crate::tail::TailCache;
use crate::terms::TermTable;
use crate::{Index, WriteTimes};

pub use kafka_read::{FoundBatch, ReadResult};
pub use pin::PinnedLog;
pub use read_plan::ReadPlan;
pub use recovery_report::RecoveryReport;
pub use repair::EntryAddress;
pub use salvage::{SALVAGED_GENERATION_MIN, Salvage};

/// The log of one partition, which serves as both its Raft log and its Kafka log.
#[derive(Debug)]
pub struct PartitionLog {
    config: Arc<LogConfig>,
    dir: dir::LogDir,
    state: state_store::StateStore,
    segments: segments::Segments,
    terms: TermTable,
    /// A copy of the replicated marks.
    write_times: WriteTimes,
    tail: TailCache,
    compacted: compacted::CompactedState,
    snapshots: snapshots::Snapshots,
    leftovers: leftovers::Leftovers,
    /// The last entry that was written long enough ago to be indexed; see
    /// [`set_settled_through`](Self::set_settled_through).
    settled_through: Index,
    postponed_sync: Option<Box<SyncBatch>>,
    recovery: RecoveryReport,
}

impl PartitionLog {
    /// Durably removes the log and its directory.
    pub fn destroy(self) -> Result<(), LogError> {
        drop(self.leftovers);
        self.dir.destroy()
    }

    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the settings. Turning `fsync` on syncs everything that was written without it.
    pub fn set_config(&mut self, config: Arc<LogConfig>) -> Result<(), LogError> {
        let enables_fsync = config.fsync && !self.config.fsync;
        self.config = config;
        self.tail.shrink(self.config.tail_bytes);
        if enables_fsync && self.state.exists() {
            self.segments.sync_all(&mut self.dir)?;
            self.state.mark_for_sync();
            self.dir.mark_for_sync();
            self.sync_now()?;
        }
        Ok(())
    }

    /// Returns Raft's hard state. After [`open`](Self::open), its commit index is within the log.
    pub fn hard_state(&self) -> HardState {
        self.state.get().hard
    }

    /// Returns the last commit index that was marked for syncing since the log was opened. It is durable, or
    /// will be after the next sync. The hard state's commit index may be higher.
    pub fn commit_marked_for_sync(&self) -> Index {
        self.state.commit_marked_for_sync()
    }

    /// Writes the hard state. With `must_sync`, the next sync includes it. Otherwise the write is best
    /// effort, which is sufficient if only the commit index has advanced.
    ///
    /// # Panics
    /// If the commit index is beyond the last index.
    pub fn set_hard_state(&mut self, hard: HardState, must_sync: bool) -> Result<(), LogError> {
        let last = self.last_index();
        assert!(
            hard.commit <= last,
            "commit {} is past the last index {last} of {}",
            hard.commit,
            self.dir_name()
        );
        let state = LogState { hard, ..self.state.get() };
        if must_sync {
            self.write_state(state)?;
            if self.config.fsync {
                self.state.mark_for_sync();
            }
        } else if hard != self.hard_state() {
            self.state.write_best_effort(state, &mut self.dir, self.config.fsync)?;
        }
        Ok(())
    }

    /// Writes a hard state with a new term or vote. The next sync stores those two, but need not store the commit index.
    pub fn set_vote(&mut self, hard: HardState) -> Result<(), LogError> {
        let before = self.state.get();
        // A replay of the journal can only update a stored state. The first state is synced with the first entry.
        if !self.config.fsync || before.hard == HardState::default() || before.synced_through == Index::ZERO {
            return self.set_hard_state(hard, true);
        }
        assert!(hard.commit <= self.last_index(), "{hard:?} is past the last index of {}", self.dir_name());
        self.write_state(LogState { hard, ..before })?;
        self.state.mark_vote_for_sync();
        Ok(())
    }

    /// Whether the log must be synced before the replica sends this turn's votes and acknowledgements. Writes
    /// without fsync never need that.
    pub fn needs_sync(&self) -> bool {
        let has_writes = self.state.needs_sync() || self.dir.needs_sync() || self.segments.needs_sync();
        (self.config.fsync && has_writes) || self.has_postponed_sync()
    }

    /// Makes the next batch include one that was [postponed](crate::SyncOutcome::Postponed). No later batch may be in
    /// flight.
    pub fn postpone_sync(&mut self, batch: Box<SyncBatch>) {
        self.postponed_sync = Some(batch);
    }

    pub fn has_postponed_sync(&self) -> bool {
        self.postponed_sync.is_some()
    }

    /// Returns everything that must be synced, or `None` if the log needs no sync. Later writes belong to the
    /// next batch. Several batches may be in flight.
    pub fn take_sync_batch(&mut self) -> Option<SyncBatch> {
        if !self.needs_sync() {
            return None;
        }
        let commits = [
            self.state.queue_in_journal(&self.dir),
            self.segments.queue_in_journal(self.state.get().synced_through, &self.dir),
        ];
        let mut files = self.segments.take_files_to_sync();
        files.extend(self.state.take_file_to_sync());
        let done = SyncDone { through: self.last_index(), truncations: self.segments.truncation_count() };
        let newest = self.segments.all().last();
        let last_segment =
            newest.and_then(|segment| self.state.prepare_last_segment_update(segment.first_index));
        let commits = commits.into_iter().flatten().collect();
        let mut batch = SyncBatch { commits, last_segment, ..self.dir.take_sync_batch(files, done) };
        if let Some(postponed) = self.postponed_sync.take() {
            batch.include(*postponed);
        }
        Some(batch)
    }

    /// Records a completed sync, unless the log was truncated after the batch was taken. Later writes store
    /// the synced index on disk, where recovery relies on it.
    pub fn on_synced(&mut self, done: SyncDone) {
        if done.truncations == self.segments.truncation_count() {
            self.state.advance_synced_through(done.through);
            self.assert_invariants();
        }
    }

    /// Makes the log reject all writes until it is reopened. Call it when a sync has failed.
    pub fn poison(&mut self) {
        self.dir.poison();
    }

    /// Syncs on the calling thread. An error poisons the log.
    pub fn sync_now(&mut self) -> Result<(), LogError> {
        if let Some(batch) = self.take_sync_batch() {
            let done = batch.sync().inspect_err(|_| self.dir.poison())?;
            self.on_synced(done);
        }
        Ok(())
    }

    /// Returns the index of the first entry, or of the next entry if the log is empty.
    pub fn first_index(&self) -> Index {
        self.state.get().first_index
    }

    /// Returns the index of the last entry, or `first_index - 1` if the log is empty.
    pub fn last_index(&self) -> Index {
        self.segments.last_index()
    }

    /// Returns the log start offset, the first offset that can be read.
    pub fn log_start(&self) -> Offset {
        self.state.get().log_start
    }

    /// Returns the log end offset, which follows the last entry whether or not that is committed.
    pub fn log_end(&self) -> Offset {
        self.segments.end_offset()
    }

    /// Returns the total size of the segments and the compacted prefix.
    pub fn size_bytes(&self) -> u64 {
        let compacted = self.compacted_prefix_info().map_or(0, |compacted| compacted.size_bytes);
        compacted + self.segments.all().iter().map(|segment| segment.size_bytes).sum::<u64>()
    }

    /// Returns the segments, oldest first. The files of the compacted prefix are not included.
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.segments.all().iter().map(Segment::info).collect()
    }

    /// Returns the size of the in-memory cache of recent entries.
    pub fn tail_cache_bytes(&self) -> usize {
        self.tail.bytes()
    }

    /// Returns the memory of recent entries. Those that are not written yet count even if the cache has dropped them.
    pub fn tail_memory_bytes(&self) -> usize {
        let active = self.segments.active().and_then(|segment| segment.file.as_ref());
        self.tail.bytes().max(active.map_or(0, |file| file.unwritten_bytes()))
    }

    /// Frees the memory of recent entries, which are then read from the segments.
    pub fn clear_tail_cache(&mut self) {
        let _ = self.dir.flush();
        self.segments.forget_journal_bytes();
        self.tail.clear();
    }

    /// Lets the cache of recent entries grow to keep those after `index`.
    pub fn set_applied(&mut self, index: Index) {
        self.tail.set_applied(index);
    }

    /// Removes the entries before `needed_from` from the cache, except those that were appended or fetched since
    /// the previous call.
    pub fn release_unused_tail(&mut self, needed_from: Index) {
        self.tail.release_unused(needed_from);
    }

    /// Returns what recovery found and repaired when the log was opened.
    pub fn recovery_report(&self) -> RecoveryReport {
        self.recovery
    }

    /// Returns the name of the partition's directory.
    pub fn dir_name(&self) -> &str {
        self.dir.name()
    }

    /// Writes the state file without syncing it. The first write creates the directory and the file.
    fn write_state(&mut self, state: LogState) -> Result<(), LogError> {
        self.state.write(state, &mut self.dir, self.config.fsync)
    }

    /// Writes the state file and blocks until it is durable.
    fn write_state_durably(&mut self, state: LogState) -> Result<(), LogError> {
        self.state.write_durably(state, &mut self.dir, self.config.fsync)
    }

    /// Creates the directory and the state file if necessary. It must be called before any other file is
    /// written.
    fn ensure_created(&mut self) -> Result<(), LogError> {
        self.state.ensure_created(&mut self.dir, self.config.fsync)
    }
}

#[cfg(test)]
mod missing_file_tests;
#[cfg(test)]
mod scrub_tests;
#[cfg(test)]
mod tests;
