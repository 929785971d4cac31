//! A compaction's way through the log: what its job starts from, and where its result goes.

use std::sync::Arc;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::compaction::{
    Aborted, AbortedRecords, CompactionDone, CompactionJob, CompactionPlan, JobInput, Prefix, Source,
};
use crate::error::LogError;
use crate::limits::MANIFEST_TERMS_MAX;
use crate::segment::Segment;

/// The job that carries out `plan`; see [`PartitionLog::begin_compaction`].
pub(super) fn begin(
    log: &PartitionLog,
    plan: CompactionPlan,
    aborted: impl IntoIterator<Item = AbortedRecords>,
) -> Result<Option<CompactionJob>, LogError> {
    log.dir.check_writable()?;
    if log.compacted.covers(plan.up_to, plan.tombstones_below) || plan.up_to <= log.log_start() {
        return Ok(None);
    }
    let compacted_to = log.compacted.end();
    assert!(
        plan.up_to >= compacted_to && plan.up_to <= log.log_end(),
        "{} cannot be compacted up to {}: it is up to {compacted_to} and ends at {}",
        log.dir(),
        plan.up_to,
        log.log_end()
    );
    let files = log.compacted.prefix().into_iter().flat_map(|prefix| sources(prefix, true, |_| true));
    let needed = |segment: &Segment| segment.end_offset > compacted_to && segment.base_offset < plan.up_to;
    // A manifest holds a bounded number of terms. Without the oldest, only their leader epochs become unknown.
    let mut terms = log.terms.begun_below(plan.up_to);
    terms.drain(..terms.len().saturating_sub(MANIFEST_TERMS_MAX));
    Ok(Some(CompactionJob::new(JobInput {
        disk: Arc::clone(log.dir.disk()),
        dir: log.dir().into(),
        generation: log.segments.generation(),
        plan,
        log_start: log.log_start(),
        compacted_to,
        aborted: Aborted::new(aborted),
        sources: files.chain(sources(&log.segments, false, needed)).collect(),
        terms,
        interval: log.config.index_interval_bytes,
    })))
}

fn sources(
    files: &impl EntryFiles,
    compacted: bool,
    needed: impl Fn(&Segment) -> bool,
) -> impl Iterator<Item = Source> {
    files.known_from(0).filter(move |(_, known)| needed(known)).map(move |(at, known)| Source {
        name: files.name(at),
        id: files.id(at),
        size_bytes: known.size_bytes,
        compacted,
    })
}

/// Puts the result of a job in its place; see [`PartitionLog::finish_compaction`].
pub(super) fn finish(log: &mut PartitionLog, done: CompactionDone) -> Result<bool, LogError> {
    log.dir.check_writable()?;
    let CompactionDone { generation, manifest, files } = done;
    let prefix = Prefix { manifest, files };
    if generation != log.segments.generation() || is_outdated(&prefix, log.compacted.prefix()) {
        log.compacted.throw_away(&prefix, &log.dir);
        return Ok(false);
    }
    let old = log.compacted.replace(prefix, &mut log.dir)?;
    log.leftovers.add(old);
    log.drop_segments_below_log_start()?;
    Ok(true)
}

/// Whether the present prefix is the new one, or is compacted farther in any way.
fn is_outdated(new: &Prefix, present: Option<&Prefix>) -> bool {
    let (up_to, tombstones_below) = new.manifest.id();
    present.is_some_and(|present| {
        let present = present.manifest.id();
        present == (up_to, tombstones_below) || up_to < present.0 || tombstones_below < present.1
    })
}
