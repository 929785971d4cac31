//! Decides whether a log is due for compaction, and up to which offset. The leader evaluates this before it
//! proposes a [`CompactionPlan`](super::CompactionPlan).

use chronik_wire::types::Offset;

use crate::WriteTimes;
use crate::segment::Segment;

/// The topic configuration that controls compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionRules {
    /// Records younger than this are not compacted (`min.compaction.lag.ms`).
    pub min_lag_ms: u64,
    /// An uncompacted record older than this triggers a compaction regardless of the dirty ratio
    /// (`max.compaction.lag.ms`). `None` means no limit.
    pub max_lag_ms: Option<u64>,
    /// The log is compacted when its dirty (not yet compacted) fraction exceeds this value, in millionths
    /// (`min.cleanable.dirty.ratio`).
    pub min_dirty_millionths: u32,
    /// How long tombstones stay readable after their first compaction (`delete.retention.ms`).
    pub delete_retention_ms: u64,
}

impl Default for CompactionRules {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        CompactionRules {
            min_lag_ms: 0,
            max_lag_ms: None,
            min_dirty_millionths: 500_000,
            delete_retention_ms: 24 * 3_600_000,
        }
    }
}

/// Returns the offset up to which the log should be compacted now, or `None` if no compaction is due.
///
/// `dirty` yields the closed segments that are not yet compacted, and `clean_bytes` is the size of the
/// compacted prefix. The result is the end of a segment for which `has_snapshot_at_end` holds, because the
/// Raft log can only start right after a snapshot.
pub(crate) fn select_compaction_end<'a>(
    now_ms: i64,
    rules: &CompactionRules,
    times: &WriteTimes,
    clean_bytes: u64,
    dirty: impl Iterator<Item = &'a Segment>,
    has_snapshot_at_end: impl Fn(&Segment) -> bool,
) -> Option<Offset> {
    let old_enough = |segment: &&Segment| {
        rules.min_lag_ms == 0
            || !segment.has_batches()
            || has_age(times.last_ms(segment), now_ms, rules.min_lag_ms)
    };
    let (mut up_to, mut dirty_bytes, mut cleanable_bytes) = (None, 0, 0);
    let mut oldest_ms = None;
    for segment in dirty.take_while(old_enough) {
        dirty_bytes += segment.size_bytes;
        oldest_ms = oldest_ms.or_else(|| times.first_ms(segment));
        if segment.has_batches() && has_snapshot_at_end(segment) {
            (up_to, cleanable_bytes) = (Some(segment.end_offset), dirty_bytes);
        }
    }
    let overdue = rules.max_lag_ms.is_some_and(|limit_ms| has_age(oldest_ms, now_ms, limit_ms));
    let dirty_millionths =
        1_000_000 * u128::from(cleanable_bytes) / u128::from((clean_bytes + cleanable_bytes).max(1));
    let dirty_enough = dirty_millionths > u128::from(rules.min_dirty_millionths);
    up_to.filter(|_| overdue || dirty_enough)
}

/// Whether `time_ms` is known, and at least `age_ms` before `now_ms`.
pub(crate) fn has_age(time_ms: Option<i64>, now_ms: i64, age_ms: u64) -> bool {
    time_ms.is_some_and(|time_ms| now_ms.saturating_sub(time_ms) >= i64::try_from(age_ms).unwrap_or(i64::MAX))
}
