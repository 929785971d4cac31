//! The log's side of compaction: chooses when to compact, creates the job, and installs its result. The
//! algorithm is described in [`crate::compaction`].

use std::sync::Arc;

use chronik_wire::types::Offset;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::compaction::{
    self, AbortedRanges, AbortedRecords, CompactionDone, CompactionInput, CompactionJob, CompactionPlan,
    CompactionRules, Prefix, SourceFile,
};
use crate::error::LogError;
use crate::limits::MANIFEST_TERMS_MAX;
use crate::segment::Segment;

impl PartitionLog {
    /// Returns the offset up to which the log should be compacted now, if compaction is due. The offset is at
    /// most `limit`, and it is the end of a closed segment that has a snapshot, so that a replica can start
    /// after it.
    pub fn due_compaction_end(&self, now_ms: i64, rules: &CompactionRules, limit: Offset) -> Option<Offset> {
        let (clean_end, clean_bytes) = self
            .compacted_prefix_info()
            .map_or((Offset::ZERO, 0), |compacted| (compacted.up_to, compacted.size_bytes));
        let clean_end = clean_end.max(self.log_start());
        let closed = self.segments.closed().iter();
        let dirty = closed
            .skip_while(|segment| segment.end_offset <= clean_end)
            .take_while(|segment| segment.end_offset <= limit);
        let has_snapshot_at_end =
            |segment: &Segment| self.snapshots.is_stored_or_pending(segment.last_index());
        compaction::select_compaction_end(now_ms, rules, clean_bytes, dirty, has_snapshot_at_end)
    }

    /// Closes the active segment if its first batch is at least `age_ms` old, so that an idle partition can
    /// be compacted too.
    pub fn roll_older_than(&mut self, now_ms: i64, age_ms: u64) {
        let is_aged = self
            .segments
            .active()
            .is_some_and(|segment| compaction::has_batch_older_than(segment, now_ms, age_ms));
        if is_aged && self.config.can_reach_age(age_ms, now_ms) {
            self.segments.close_active();
        }
    }

    /// Whether the active segment holds records below `offset`.
    pub fn active_segment_has_records_below(&self, offset: Offset) -> bool {
        self.segments.active().is_some_and(|segment| segment.has_batches() && segment.base_offset < offset)
    }

    /// Closes the active segment, so that it can be compacted. The next append begins a new one.
    pub fn roll(&mut self) {
        self.segments.close_active();
    }

    /// Returns a background job that carries out `plan`, or `None` if there is nothing left to compact.
    /// `aborted` lists the aborted transactions that have records below the plan's `up_to`. The log stays
    /// usable while the job runs.
    ///
    /// # Panics
    /// If the plan's `up_to` is beyond the log end offset or below the end of the current compacted prefix.
    /// The caller must also ensure that it is the end of a committed batch.
    pub fn begin_compaction(
        &self,
        plan: CompactionPlan,
        aborted: impl IntoIterator<Item = AbortedRecords>,
    ) -> Result<Option<CompactionJob>, LogError> {
        self.dir.check_writable()?;
        if self.compacted.covers(plan.up_to, plan.tombstones_below) || plan.up_to <= self.log_start() {
            return Ok(None);
        }
        let compacted_to = self.compacted.end_offset();
        assert!(
            plan.up_to >= compacted_to && plan.up_to <= self.log_end(),
            "{} cannot be compacted up to {}: the compacted prefix ends at {compacted_to}, the log at {}",
            self.dir_name(),
            plan.up_to,
            self.log_end()
        );
        let files =
            self.compacted.prefix().into_iter().flat_map(|prefix| list_source_files(prefix, true, |_| true));
        let needed =
            |segment: &Segment| segment.end_offset > compacted_to && segment.base_offset < plan.up_to;
        // A manifest holds a limited number of terms. Dropping the oldest only makes their leader epochs
        // unknown.
        let mut terms = self.terms.term_starts_below_offset(plan.up_to);
        terms.drain(..terms.len().saturating_sub(MANIFEST_TERMS_MAX));
        Ok(Some(CompactionJob::new(CompactionInput {
            disk: Arc::clone(self.dir.disk()),
            dir: self.dir_name().into(),
            generation: self.segments.generation(),
            plan,
            log_start: self.log_start(),
            compacted_to,
            aborted: AbortedRanges::new(aborted),
            sources: files.chain(list_source_files(&self.segments, false, needed)).collect(),
            terms,
            index_interval_bytes: self.config.index_interval_bytes,
        })))
    }

    /// Installs the result of a compaction job as the compacted prefix. Returns false and discards the result
    /// if a snapshot or a newer prefix was installed while the job ran.
    ///
    /// The next [snapshot job](Self::begin_snapshot_job) makes the change durable and removes the replaced
    /// files.
    pub fn finish_compaction(&mut self, done: CompactionDone) -> Result<bool, LogError> {
        self.dir.check_writable()?;
        let CompactionDone { generation, manifest, files } = done;
        let prefix = Prefix { manifest, files };
        if generation != self.segments.generation() || is_outdated(&prefix, self.compacted.prefix()) {
            self.compacted.discard_unused_prefix(&prefix, &self.dir);
            return Ok(false);
        }
        let old = self.compacted.replace_prefix(prefix, &mut self.dir)?;
        self.leftovers.add(old);
        self.drop_segments_below_log_start()?;
        Ok(true)
    }
}

fn list_source_files(
    files: &impl EntryFiles,
    compacted: bool,
    needed: impl Fn(&Segment) -> bool,
) -> impl Iterator<Item = SourceFile> {
    files.segments_from(0).filter(move |(_, segment)| needed(segment)).map(move |(ordinal, segment)| {
        SourceFile {
            name: files.name(ordinal),
            id: files.id(ordinal),
            size_bytes: segment.size_bytes,
            compacted,
        }
    })
}

/// Whether the current prefix equals `new`, or is ahead of it in either `up_to` or `tombstones_below`.
fn is_outdated(new: &Prefix, current: Option<&Prefix>) -> bool {
    let (up_to, tombstones_below) = new.manifest.id();
    current.is_some_and(|current| {
        let current = current.manifest.id();
        current == (up_to, tombstones_below) || up_to < current.0 || tombstones_below < current.1
    })
}
