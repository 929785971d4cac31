//! Retention: advances the log start offset and drops the segments below it.
//!
//! The leader proposes a new log start offset, and Raft replicates it. Each replica then drops its segments
//! at its own pace, so the readable range is the same on all replicas even if their files differ.

use chronik_wire::types::Offset;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::WriteTimes;
use crate::entry::NO_TIMESTAMP;
use crate::error::LogError;
use crate::segment::Segment;
use crate::state::LogState;

impl PartitionLog {
    /// Advances the log start offset, at most to the log end offset. A lower value is ignored. Call it when
    /// the Raft entry with the new offset is applied.
    pub fn set_log_start(&mut self, offset: Offset) -> Result<(), LogError> {
        let offset = offset.min(self.log_end());
        if offset <= self.log_start() {
            return Ok(());
        }
        // No sync is needed, because the entry is applied again after a crash.
        self.write_state(LogState { log_start: offset, ..self.state.get() })
    }

    pub fn set_write_times(&mut self, write_times: &WriteTimes) {
        self.write_times.clone_from(write_times);
    }

    /// Whether a segment has records, but neither timestamps nor a write time.
    pub fn needs_write_time(&self) -> bool {
        self.readable_segments()
            .any(|segment| segment.has_batches() && self.write_times.last_ms(segment).is_none())
    }

    /// Returns a new log start offset to propose, or `None` if nothing can be deleted. It is the end of the
    /// longest run of oldest segments that end at or below `up_to` and can be deleted. A segment can be
    /// deleted if it has no batches, if its largest timestamp is older than `retention_ms`, or if the log
    /// still has `retention_bytes` without it.
    ///
    /// The active segment can expire too, so an idle partition eventually becomes empty.
    pub fn log_start_after_retention(
        &self,
        now_ms: i64,
        retention_ms: Option<u64>,
        retention_bytes: Option<u64>,
        up_to: Offset,
    ) -> Option<Offset> {
        let log_start = self.log_start();
        let retention_ms = retention_ms.filter(|age_ms| self.config.can_reach_age(*age_ms, now_ms));
        let mut size_bytes: u64 = self.readable_segments().map(|segment| segment.size_bytes).sum();
        let expired_before_ms =
            retention_ms.map_or(i64::MIN, |age_ms| self.config.expired_before_ms(age_ms, now_ms));
        let mut candidate = log_start;
        for segment in self.readable_segments() {
            if segment.end_offset > up_to {
                break;
            }
            let expired =
                self.write_times.last_ms(segment).is_some_and(|last_ms| last_ms < expired_before_ms);
            let exceeds_size =
                retention_bytes.is_some_and(|limit| size_bytes >= limit.saturating_add(segment.size_bytes));
            if segment.has_batches() && !expired && !exceeds_size {
                // Without timestamps, a segment does not roll by time, so it may never expire as a whole.
                if segment.max_timestamp == NO_TIMESTAMP {
                    candidate = candidate.max(self.write_times.written_before(expired_before_ms));
                }
                break;
            }
            size_bytes -= segment.size_bytes;
            candidate = segment.end_offset;
        }
        (candidate > log_start).then_some(candidate)
    }

    /// Returns the files that hold records at or above the log start offset, oldest first: those of the
    /// compacted prefix, then the segments.
    fn readable_segments(&self) -> impl Iterator<Item = &Segment> {
        let (log_start, compacted_end) = (self.log_start(), self.compacted.end_offset());
        let files = self.compacted.prefix().into_iter().flat_map(|prefix| prefix.segments_from(0));
        let files = files.map(|(_, segment)| segment);
        let segments = self.segments.all().iter().filter(move |segment| segment.end_offset > compacted_end);
        files.chain(segments).filter(move |segment| segment.end_offset > log_start)
    }

    /// Drops the oldest segments that are entirely below the log start offset or covered by the compacted
    /// prefix, up to the last one that has a stored snapshot at its end. Returns the number of dropped
    /// segments, whose files [a job](Self::begin_snapshot_job) removes later. Compacted files below the log
    /// start offset are removed immediately.
    ///
    /// If the active segment is no longer needed either, it is closed, so that
    /// [`next_snapshot_boundary`](Self::next_snapshot_boundary) requests the snapshot that allows dropping
    /// it.
    pub fn drop_segments_below_log_start(&mut self) -> Result<usize, LogError> {
        self.dir.check_writable()?;
        let not_needed_below = self.log_start().max(self.compacted.end_offset());
        if self
            .segments
            .active()
            .is_some_and(|active| active.has_batches() && active.end_offset <= not_needed_below)
        {
            self.segments.close_active();
        }
        let closed = self.segments.closed();
        // Until the directory is synced, a power failure can undo the installation of the compacted prefix.
        // Keep the segments that it replaces until then.
        let compacted_end = if self.compacted.unsynced_prefix().is_some() {
            Offset::ZERO
        } else {
            self.compacted.end_offset()
        };
        let below =
            closed.partition_point(|segment| segment.end_offset <= self.log_start().max(compacted_end));
        let droppable =
            (0..below).rev().find(|ordinal| self.snapshots.is_stored(closed[*ordinal].last_index()));
        let Some(ordinal) = droppable else {
            self.remove_compacted_files_below_start()?;
            return Ok(0);
        };

        let (count, last_dropped) = (ordinal + 1, closed[ordinal].last_index());
        assert!(
            closed[ordinal].end_offset <= not_needed_below,
            "{} would drop records from offset {not_needed_below} on, which are still needed",
            self.dir_name()
        );
        // The job syncs this state before it removes a file. Recovery completes any removal that a crash
        // interrupts.
        self.write_state(LogState { first_index: last_dropped.next(), ..self.state.get() })?;
        self.terms.drop_before(last_dropped, self.log_start());
        self.leftovers.add(self.segments.drop_oldest(count));
        self.leftovers.add(self.snapshots.remove_before(last_dropped));
        // Entries of dropped segments must not be served from the cache.
        self.tail.drop_before(last_dropped.next());
        self.remove_compacted_files_below_start()?;
        self.assert_invariants();
        Ok(count)
    }

    /// Removes the compacted files below the log start offset, after making that offset durable.
    fn remove_compacted_files_below_start(&mut self) -> Result<(), LogError> {
        let log_start = self.log_start();
        if self.compacted.has_files_below(log_start) {
            self.write_state_durably(self.state.get())?;
            self.compacted.remove_files_below(log_start, &mut self.dir)?;
        }
        Ok(())
    }
}
