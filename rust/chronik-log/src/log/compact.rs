//! The log's side of compaction: chooses when to compact, creates the job, and installs its result. The
//! algorithm is described in [`crate::compaction`].

use std::ops::Range;
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::compaction::{
    self, AbortedRecords, CompactionDone, CompactionInput, CompactionJob, CompactionPlan,
    CompactionResources, CompactionRules, Destination, MapSize, Pass, SourceFile,
};
use crate::error::LogError;
use crate::limits::{COMPACTED_FILES_MAX, COMPACTION_MAP_BYTES_MAX, MANIFEST_TERMS_MAX};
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
        compaction::select_compaction_end(
            now_ms,
            rules,
            &self.write_times,
            clean_bytes,
            dirty,
            has_snapshot_at_end,
        )
    }

    /// Closes the active segment if its first batch is at least `age_ms` old, so that an idle partition can
    /// be compacted too.
    pub fn roll_older_than(&mut self, now_ms: i64, age_ms: u64) {
        let is_aged = self
            .segments
            .active()
            .is_some_and(|segment| compaction::has_age(self.write_times.first_ms(segment), now_ms, age_ms));
        if is_aged && self.config.can_reach_age(age_ms, now_ms) {
            self.segments.close_active();
        }
    }

    /// Whether the active segment holds records below `offset`.
    pub fn active_segment_has_records_below(&self, offset: Offset) -> bool {
        self.segments.active().is_some_and(|segment| segment.has_batches() && segment.base_offset < offset)
    }

    /// Returns the memory of the active segment's index, most of which is freed once the segment is closed.
    pub fn active_index_bytes(&self) -> usize {
        self.segments.active().and_then(|segment| segment.index.all_points()).map_or(0, size_of_val)
    }

    /// Closes the active segment, so that it can be compacted. The next append begins a new one.
    pub fn roll(&mut self) {
        self.segments.close_active();
    }

    /// Returns the size of the segments below `up_to` that are not compacted yet.
    pub fn dirty_bytes_below(&self, up_to: Offset) -> u64 {
        let from = self.compacted.end_offset().max(self.log_start());
        let dirty = self
            .segments
            .all()
            .iter()
            .filter(|segment| segment.base_offset.max(from) < segment.end_offset.min(up_to));
        dirty.map(|segment| segment.size_bytes).sum()
    }

    /// Returns the next background job for `plan`, or `None` if there is nothing left to compact.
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
        resources: CompactionResources,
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
        let prefix = self.compacted.prefix();
        let current = prefix.map(|prefix| prefix.manifest.clone());
        // A part adds its files to the current ones, and may need one more for its empty last batch.
        let part_files_max =
            COMPACTED_FILES_MAX.saturating_sub(prefix.map_or(0, |prefix| prefix.files.len()) + 1);
        // No offset is this large, so the name differs from those of whole passes.
        let part_id = resources
            .unique_id
            .filter(|_| part_files_max > 0)
            .map(|id| Offset((id % (1 << 62) + (1 << 62)) as i64));
        let unfinished = self
            .compacted
            .unfinished_pass()
            .filter(|pass| part_id.is_some() && self.log_start() < pass.up_to && pass.up_to <= plan.up_to);
        // After a restart, the replica may replay a plan that is older than its last pass.
        let tombstones_below =
            prefix.map_or(Offset::ZERO, |prefix| prefix.manifest.tombstones_below).max(plan.tombstones_below);
        let pass = unfinished.unwrap_or(Pass { up_to: plan.up_to, tombstones_below, ..Pass::default() });

        let mut sources: Vec<_> = prefix
            .into_iter()
            .flat_map(|prefix| list_source_files(prefix, pass.retained_to..pass.up_to))
            .collect();
        let first_dirty = sources.len();
        sources.extend(list_source_files(&self.segments, compacted_to..pass.up_to));
        let mut to = Destination {
            disk: Arc::clone(self.dir.disk()),
            dir: self.dir_name().into(),
            file_bytes: plan.file_bytes,
            files_max: COMPACTED_FILES_MAX,
            index_interval_bytes: self.config.index_interval_bytes,
            reserve_bytes: resources.reserve_bytes,
        };
        let source_bytes = sources.iter().map(|source| source.size_bytes).sum();
        let part_id = part_id.filter(|_| unfinished.is_some() || !to.has_space(0, source_bytes));
        if part_id.is_some() {
            to.files_max = part_files_max;
        }
        let dirty_records = usize::try_from(pass.up_to.0 - compacted_to.0).unwrap_or(usize::MAX);
        // A manifest holds a limited number of terms. Dropping the oldest only makes their leader epochs
        // unknown.
        let mut terms = self.terms.term_starts_below_offset(plan.up_to);
        terms.drain(..terms.len().saturating_sub(MANIFEST_TERMS_MAX));
        Ok(Some(CompactionJob::new(CompactionInput {
            to: Arc::new(to),
            generation: self.segments.generation(),
            pass,
            part_id,
            map_size: MapSize::for_records(dirty_records, resources.map_bytes.min(COMPACTION_MAP_BYTES_MAX)),
            log_start: self.log_start(),
            current,
            aborted: aborted.into_iter().collect(),
            sources,
            first_dirty,
            terms,
        })))
    }

    /// Installs the result of a compaction job as the compacted prefix. Returns false and discards the result
    /// if a snapshot was installed or the prefix changed while the job ran.
    ///
    /// The next [snapshot job](Self::begin_snapshot_job) makes the change durable and removes the replaced
    /// files.
    pub fn finish_compaction(&mut self, done: CompactionDone) -> Result<bool, LogError> {
        self.dir.check_writable()?;
        if done.generation != self.segments.generation() || !self.compacted.can_install(&done) {
            self.compacted.discard_unused_result(&done, &self.dir);
            return Ok(false);
        }
        let old = self.compacted.install_result(done, &mut self.dir)?;
        self.leftovers.add(old);
        self.drop_segments_below_log_start()?;
        Ok(true)
    }
}

/// Lists the files that have batches within `offsets`.
fn list_source_files(files: &impl EntryFiles, offsets: Range<Offset>) -> impl Iterator<Item = SourceFile> {
    let Range { start, end } = offsets;
    let needed =
        files.segments_from(0).filter(move |(_, file)| file.end_offset > start && file.base_offset < end);
    needed.map(move |(ordinal, file)| SourceFile {
        name: files.name(ordinal),
        id: files.id(ordinal),
        size_bytes: file.size_bytes,
        from: start,
    })
}
