//! The settings for segment rolling, indexing, caching and syncing. They can be replaced while the log is
//! open.

use crate::limits::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};

/// Settings of a [`PartitionLog`](crate::PartitionLog). Logs with equal settings can share one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// The log rolls to a new segment when the active one would exceed this size (`segment.bytes`). A larger
    /// entry gets a segment of its own.
    pub segment_bytes: u64,
    /// The log rolls when a batch's timestamp is more than this many milliseconds after that of the segment's
    /// first batch (`segment.ms`). `None` disables time-based rolling.
    pub segment_ms: Option<u64>,
    /// Time-based retention and rolling treat records as if none were older than this wall-clock time. It is
    /// set for a cluster that was opened from a snapshot file, whose records must not age while the file is
    /// stored.
    pub ages_from_ms: Option<i64>,
    /// The wall-clock times between which the records were in a backup. Time-based retention does not count them.
    pub retention_pause: Option<std::ops::Range<i64>>,
    /// Whether time-based retention applies only when a test requests it, and not in the periodic check.
    pub is_retention_on_request: bool,
    /// Minimum distance between two points of a segment's sparse index (`index.interval.bytes`).
    pub index_interval_bytes: u32,
    /// Size limit of the in-memory cache of recent entries. The newest entry is cached even if it exceeds the
    /// limit.
    pub tail_bytes: usize,
    /// Whether a write counts as persisted only after an fsync. It is `false` for the durability modes `os`
    /// and `memory`, in which a write counts as persisted immediately and the log never needs a sync.
    pub fsync: bool,
}

impl LogConfig {
    /// Whether a record can be `age_ms` old at `now_ms`, given [`LogConfig::ages_from_ms`].
    pub fn can_reach_age(&self, age_ms: u64, now_ms: i64) -> bool {
        self.ages_from_ms.is_none_or(|from_ms| from_ms.saturating_add_unsigned(age_ms) <= now_ms)
    }

    /// Returns the time before which a record is older than `age_ms` at `now_ms`.
    pub(crate) fn expired_before_ms(&self, age_ms: u64, now_ms: i64) -> i64 {
        let before_ms = now_ms.saturating_sub_unsigned(age_ms);
        let pause = self.retention_pause.as_ref().filter(|pause| before_ms < pause.end);
        before_ms.saturating_sub_unsigned(pause.map_or(0, |pause| pause.end.abs_diff(pause.start)))
    }

    /// Returns `segment_bytes`, clamped to the supported range.
    pub(crate) fn clamped_segment_bytes(&self) -> u64 {
        self.segment_bytes.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
    }
}

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            segment_bytes: 250 << 20,
            segment_ms: None,
            ages_from_ms: None,
            retention_pause: None,
            is_retention_on_request: false,
            index_interval_bytes: 4096,
            tail_bytes: 4 << 20,
            fsync: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_do_not_age_during_a_pause() {
        let config = LogConfig { retention_pause: Some(1_000..5_000), ..LogConfig::default() };
        let limits = [5_000, 5_099, 5_100, 6_000].map(|now_ms| config.expired_before_ms(100, now_ms));
        assert_eq!(limits, [900, 999, 5_000, 5_900]);
    }
}
