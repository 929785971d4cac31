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

/// A new log start to propose; see [`PartitionLog::retention_candidate`].
pub(super) fn candidate(
    log: &PartitionLog,
    now_ms: i64,
    retention_ms: Option<u64>,
    retention_bytes: Option<u64>,
    up_to: Offset,
) -> Option<Offset> {
    let log_start = log.log_start();
    let retention_ms = retention_ms.filter(|age_ms| log.config.allows_age(*age_ms, now_ms));
    let mut size_bytes: u64 = readable(log).map(|segment| segment.size_bytes).sum();
    let mut candidate = log_start;
    for segment in readable(log) {
        if segment.end_offset > up_to {
            break;
        }
        let expired = retention_ms.is_some_and(|limit| is_older(segment, now_ms, limit));
        let superfluous =
            retention_bytes.is_some_and(|limit| size_bytes >= limit.saturating_add(segment.size_bytes));
        if segment.has_batches() && !expired && !superfluous {
            break;
        }
        size_bytes -= segment.size_bytes;
        candidate = segment.end_offset;
    }
    (candidate > log_start).then_some(candidate)
}

/// What holds the records behind the log start, oldest first: files of the compacted prefix, then segments.
fn readable(log: &PartitionLog) -> impl Iterator<Item = &Segment> {
    let (log_start, compacted_end) = (log.log_start(), log.compacted.end());
    let files = log.compacted.prefix().into_iter().flat_map(|prefix| prefix.known_from(0));
    let files = files.map(|(_, segment)| segment);
    let segments = log.segments.all().iter().filter(move |segment| segment.end_offset > compacted_end);
    files.chain(segments).filter(move |segment| segment.end_offset > log_start)
}

fn is_older(segment: &Segment, now_ms: i64, limit_ms: u64) -> bool {
    let limit_ms = i64::try_from(limit_ms).unwrap_or(i64::MAX);
    segment.max_timestamp != NO_TIMESTAMP && now_ms.saturating_sub(segment.max_timestamp) > limit_ms
}

/// Drops what nobody needs any more; see [`PartitionLog::drop_segments_below_log_start`].
pub(super) fn drop_segments(log: &mut PartitionLog) -> Result<usize, LogError> {
    log.dir.check_writable()?;
    let not_needed_below = log.log_start().max(log.compacted.end());
    if log
        .segments
        .active()
        .is_some_and(|active| active.has_batches() && active.end_offset <= not_needed_below)
    {
        log.segments.close_active();
    }
    let closed = log.segments.closed();
    // A power cut may still take back a prefix that is not synced.
    let compacted_end = if log.compacted.unsynced().is_some() { Offset::ZERO } else { log.compacted.end() };
    let below = closed.partition_point(|segment| segment.end_offset <= log.log_start().max(compacted_end));
    let droppable = (0..below).rev().find(|at| log.snapshots.has(closed[*at].last_index()));
    let Some(at) = droppable else {
        drop_compacted_files(log)?;
        return Ok(0);
    };

    let (count, last_dropped) = (at + 1, closed[at].last_index());
    // A job makes this durable before it removes a file; whatever removal a crash prevents, recovery repeats.
    log.write_state(LogState { first_index: last_dropped.next(), ..log.state.get() })?;
    log.terms.drop_before(last_dropped, log.log_start());
    log.leftovers.add(log.segments.forget_oldest(count));
    log.leftovers.add(log.snapshots.forget_before(last_dropped));
    // Entries of dropped segments must not be answered from memory.
    log.tail.drop_before(last_dropped.next());
    drop_compacted_files(log)?;
    Ok(count)
}

/// The log start is made durable before what lies below it goes.
fn drop_compacted_files(log: &mut PartitionLog) -> Result<(), LogError> {
    let log_start = log.log_start();
    if log.compacted.has_files_below(log_start) {
        log.write_state_durably(log.state.get())?;
        log.compacted.remove_files_below(log_start, &mut log.dir)?;
    }
    Ok(())
}
