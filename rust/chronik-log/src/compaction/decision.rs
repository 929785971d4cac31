//! Whether it is time to compact, and how far: what a leader looks at before it proposes a plan.

use chronik_wire::types::Offset;

use crate::entry::NO_TIMESTAMP;
use crate::segment::Segment;

/// The part of a topic's configuration that compaction goes by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionRules {
    /// Records younger than this are left alone, in milliseconds.
    pub min_lag_ms: u64,
    /// Records older than this are compacted whatever the ratio, in milliseconds; `None`: no such bound.
    pub max_lag_ms: Option<u64>,
    /// The log is compacted when the part that was not makes up more than this share of it, in millionths.
    pub min_dirty_millionths: u32,
    /// How long tombstones stay readable after they were first compacted, in milliseconds.
    pub delete_retention_ms: u64,
}

impl Default for CompactionRules {
    /// Kafka's defaults.
    fn default() -> Self {
        CompactionRules {
            min_lag_ms: 0,
            max_lag_ms: None,
            min_dirty_millionths: 500_000,
            delete_retention_ms: 24 * 3_600_000,
        }
    }
}

/// Up to where the log should be compacted now, if it should: the end of a segment behind which a replica can
/// start. `dirty` are the closed segments that were not compacted yet, and `clean_bytes` is the size of what
/// was.
pub(crate) fn select_compaction_end<'a>(
    now_ms: i64,
    rules: &CompactionRules,
    clean_bytes: u64,
    dirty: impl Iterator<Item = &'a Segment>,
    has_snapshot_at_end: impl Fn(&Segment) -> bool,
) -> Option<Offset> {
    let old_enough = |segment: &&Segment| {
        rules.min_lag_ms == 0 || !is_younger_than(segment.max_timestamp, now_ms, rules.min_lag_ms)
    };
    let (mut up_to, mut dirty_bytes, mut cleanable_bytes) = (None, 0, 0);
    let mut oldest_timestamp = NO_TIMESTAMP;
    for segment in dirty.take_while(old_enough) {
        dirty_bytes += segment.size_bytes;
        if oldest_timestamp == NO_TIMESTAMP {
            oldest_timestamp = segment.first_timestamp();
        }
        if segment.has_batches() && has_snapshot_at_end(segment) {
            (up_to, cleanable_bytes) = (Some(segment.end_offset), dirty_bytes);
        }
    }
    let overdue = rules.max_lag_ms.is_some_and(|limit_ms| {
        oldest_timestamp != NO_TIMESTAMP && !is_younger_than(oldest_timestamp, now_ms, limit_ms)
    });
    let dirty_millionths =
        1_000_000 * u128::from(cleanable_bytes) / u128::from((clean_bytes + cleanable_bytes).max(1));
    let dirty_enough = dirty_millionths > u128::from(rules.min_dirty_millionths);
    up_to.filter(|_| overdue || dirty_enough)
}

/// Whether a segment holds batches, the first of them older than `age_ms`.
pub(crate) fn has_batch_older_than(segment: &Segment, now_ms: i64, age_ms: u64) -> bool {
    let first_timestamp = segment.first_timestamp();
    segment.has_batches()
        && first_timestamp != NO_TIMESTAMP
        && !is_younger_than(first_timestamp, now_ms, age_ms)
}

fn is_younger_than(timestamp_ms: i64, now_ms: i64, age_ms: u64) -> bool {
    now_ms.saturating_sub(timestamp_ms) < i64::try_from(age_ms).unwrap_or(i64::MAX)
}
