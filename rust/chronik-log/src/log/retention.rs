//! Log start and the dropping of old segments.
//!
//! The log proposes a new log start, Raft replicates it, and only then segments below it are dropped, each
//! replica at its own pace: what is readable is the same everywhere.

use chronik_wire::types::Offset;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::entry::NO_TIMESTAMP;
use crate::error::LogError;
use crate::segment::Segment;
use crate::state::LogState;

impl PartitionLog {
    /// Moves the log start, which never goes back. Call it when the replicated entry that says so is applied.
    pub fn set_log_start(&mut self, offset: Offset) -> Result<(), LogError> {
        let offset = offset.min(self.log_end());
        if offset <= self.log_start() {
            return Ok(());
        }
        // Not synced: a replay after a crash applies the entry again.
        self.write_state(LogState { log_start: offset, ..self.state.get() })
    }

    /// A new log start to propose: the end of the newest segment, up to `up_to`, whose batches are all older
    /// than `retention_ms`, or without which the log still holds `retention_bytes`. `None` for "keep all".
    ///
    /// The active segment counts by age, too, so that an idle partition empties in time.
    pub fn retention_candidate(
        &self,
        now_ms: i64,
        retention_ms: Option<u64>,
        retention_bytes: Option<u64>,
        up_to: Offset,
    ) -> Option<Offset> {
        let log_start = self.log_start();
        let retention_ms = retention_ms.filter(|age_ms| self.config.can_reach_age(*age_ms, now_ms));
        let mut size_bytes: u64 = self.readable_segments().map(|segment| segment.size_bytes).sum();
        let mut candidate = log_start;
        for segment in self.readable_segments() {
            if segment.end_offset > up_to {
                break;
            }
            let expired = retention_ms.is_some_and(|limit| is_expired(segment, now_ms, limit));
            let exceeds_size =
                retention_bytes.is_some_and(|limit| size_bytes >= limit.saturating_add(segment.size_bytes));
            if segment.has_batches() && !expired && !exceeds_size {
                break;
            }
            size_bytes -= segment.size_bytes;
            candidate = segment.end_offset;
        }
        (candidate > log_start).then_some(candidate)
    }

    /// What holds the records behind the log start, oldest first: files of the compacted prefix, then segments.
    fn readable_segments(&self) -> impl Iterator<Item = &Segment> {
        let (log_start, compacted_end) = (self.log_start(), self.compacted.end());
        let files = self.compacted.prefix().into_iter().flat_map(|prefix| prefix.segments_from(0));
        let files = files.map(|(_, segment)| segment);
        let segments = self.segments.all().iter().filter(move |segment| segment.end_offset > compacted_end);
        files.chain(segments).filter(move |segment| segment.end_offset > log_start)
    }

    /// Drops the segments whose offsets all lie below the log start or are compacted, as far as the snapshot at their
    /// end is there; returns how many went. [A job](Self::begin_snapshot_job) removes their files. Files of the
    /// compacted prefix below the log start go at once.
    ///
    /// If the active segment is such a one it is closed, so that
    /// [`next_snapshot_boundary`](Self::next_snapshot_boundary) asks for the snapshot that lets it go.
    pub fn drop_segments_below_log_start(&mut self) -> Result<usize, LogError> {
        self.dir.check_writable()?;
        let not_needed_below = self.log_start().max(self.compacted.end());
        if self
            .segments
            .active()
            .is_some_and(|active| active.has_batches() && active.end_offset <= not_needed_below)
        {
            self.segments.close_active();
        }
        let closed = self.segments.closed();
        // A power cut may still take back a prefix that is not synced.
        let compacted_end =
            if self.compacted.unsynced_prefix().is_some() { Offset::ZERO } else { self.compacted.end() };
        let below =
            closed.partition_point(|segment| segment.end_offset <= self.log_start().max(compacted_end));
        let droppable =
            (0..below).rev().find(|ordinal| self.snapshots.is_stored(closed[*ordinal].last_index()));
        let Some(ordinal) = droppable else {
            self.drop_compacted_files()?;
            return Ok(0);
        };

        let (count, last_dropped) = (ordinal + 1, closed[ordinal].last_index());
        // A job makes this durable before it removes a file; whatever removal a crash prevents, recovery repeats.
        self.write_state(LogState { first_index: last_dropped.next(), ..self.state.get() })?;
        self.terms.drop_before(last_dropped, self.log_start());
        self.leftovers.add(self.segments.drop_oldest(count));
        self.leftovers.add(self.snapshots.remove_before(last_dropped));
        // Entries of dropped segments must not be answered from memory.
        self.tail.drop_before(last_dropped.next());
        self.drop_compacted_files()?;
        Ok(count)
    }

    /// The log start is made durable before what lies below it goes.
    fn drop_compacted_files(&mut self) -> Result<(), LogError> {
        let log_start = self.log_start();
        if self.compacted.has_files_below(log_start) {
            self.write_state_durably(self.state.get())?;
            self.compacted.remove_files_below(log_start, &mut self.dir)?;
        }
        Ok(())
    }
}

fn is_expired(segment: &Segment, now_ms: i64, limit_ms: u64) -> bool {
    let limit_ms = i64::try_from(limit_ms).unwrap_or(i64::MAX);
    segment.max_timestamp != NO_TIMESTAMP && now_ms.saturating_sub(segment.max_timestamp) > limit_ms
}
