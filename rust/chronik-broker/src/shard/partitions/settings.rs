//! Converts a topic's configuration into the settings of its replicas and their logs.

use chronik_log::LogConfig;
use chronik_metadata::{BrokerSettings, TopicConfig};
use chronik_replica::{CompactionRules, TopicSettings};

pub(super) fn topic_settings(config: &TopicConfig, broker: &BrokerSettings) -> TopicSettings {
    // The retention limits apply only if `cleanup.policy` includes `delete`. A negative limit means
    // unlimited.
    let retention_limit = |limit: Option<i64>| {
        limit.filter(|_| config.cleanup.delete).and_then(|limit| u64::try_from(limit).ok())
    };
    TopicSettings {
        min_insync_replicas: config.min_insync_replicas,
        vacancies: 0,
        replica_lag_max_ms: broker.replica_lag_time_max_ms,
        retention_ms: retention_limit(config.retention_ms),
        retention_bytes: retention_limit(config.retention_bytes),
        compaction: (config.cleanup.compact && broker.compacts).then(|| CompactionRules {
            min_lag_ms: config.min_compaction_lag_ms,
            max_lag_ms: max_compaction_lag_ms(config),
            min_dirty_millionths: config.min_cleanable_dirty_millionths,
            delete_retention_ms: config.delete_retention_ms,
        }),
        producer_expiry_ms: broker.producer_expiry_ms,
    }
}

/// Returns `max.compaction.lag.ms`, or `None` for `i64::MAX`, which means unlimited in Kafka.
fn max_compaction_lag_ms(config: &TopicConfig) -> Option<u64> {
    Some(config.max_compaction_lag_ms).filter(|lag_ms| *lag_ms < i64::MAX as u64)
}

pub(super) fn log_config(config: &TopicConfig, ages_from_ms: Option<i64>) -> LogConfig {
    // Only closed segments are compacted, so a segment must roll within `max.compaction.lag.ms`.
    let lag_ms = max_compaction_lag_ms(config).filter(|_| config.cleanup.compact);
    let segment_ms = u64::try_from(config.segment_ms).ok();
    LogConfig {
        segment_bytes: config.segment_bytes as u64,
        segment_ms: segment_ms.into_iter().chain(lag_ms).min(),
        ages_from_ms,
        index_interval_bytes: u32::try_from(config.index_interval_bytes).unwrap_or(u32::MAX),
        ..LogConfig::default()
    }
}
