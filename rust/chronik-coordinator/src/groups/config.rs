//! The group coordinator's settings, parsed from the broker configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_metadata::group_settings::{BoundedGroupSetting, BrokerValues};
use chronik_wire::types::NodeId;

/// The limits and defaults for groups, together with the current metadata image.
#[derive(Debug, Clone)]
pub struct GroupsConfig {
    /// The metadata image, which provides topic names, ids and partition counts, and group configurations.
    pub topics: Arc<MetaImage>,
    /// `offset.metadata.max.bytes`: the maximum length of a committed offset's metadata.
    pub offset_metadata_bytes_max: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval_ms: i64,
    /// The state size, in bytes, above which new groups and offsets are rejected.
    pub state_bytes_max: usize,
    /// For a cluster opened from a snapshot file, the wall-clock time at which it was opened. The age of an
    /// offset is measured from this time at the earliest.
    pub ages_from_ms: Option<i64>,
    /// Whether a committed offset records the id of its topic, which requires version 4 of the record.
    pub stores_topic_ids: bool,
    /// Settings for classic groups.
    pub classic: ClassicConfig,
    /// Settings for consumer groups (KIP-848).
    pub consumer: ConsumerConfig,
    /// Settings for share groups (KIP-932).
    pub share: ShareConfig,
    /// Settings for streams groups (KIP-1071).
    pub streams: StreamsConfig,
}

/// Limits and defaults for classic groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicConfig {
    /// `group.min.session.timeout.ms`.
    pub session_timeout_ms_min: i32,
    /// `group.max.session.timeout.ms`.
    pub session_timeout_ms_max: i32,
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members.
    pub initial_rebalance_delay_ms: i64,
    /// `group.max.size`.
    pub members_max: usize,
}

/// Limits and defaults for consumer groups (KIP-848).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerConfig {
    /// `group.consumer.session.timeout.ms`, which a group can override.
    pub session_timeout_ms: BoundedGroupSetting,
    /// `group.consumer.heartbeat.interval.ms`, which a group can override.
    pub heartbeat_interval_ms: BoundedGroupSetting,
    /// `group.consumer.max.size`.
    pub members_max: usize,
    /// The entries of `group.consumer.assignors` that are implemented. The first one is the default.
    pub assignors: Vec<String>,
    /// `group.consumer.migration.policy`.
    pub migration: MigrationPolicy,
}

/// Limits and defaults for share groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareConfig {
    /// `group.share.session.timeout.ms`, which a group can override.
    pub session_timeout_ms: BoundedGroupSetting,
    /// `group.share.heartbeat.interval.ms`, which a group can override.
    pub heartbeat_interval_ms: BoundedGroupSetting,
    /// `group.share.max.size`.
    pub members_max: usize,
    /// `group.share.initialize.retry.interval.ms`: how long to wait for the result of initializing
    /// share-partition state before requesting it again.
    pub initialize_retry_ms: i64,
}

/// Limits and defaults for streams groups. A group can override the timeout, the intervals, the delay and the
/// number of standby replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsConfig {
    /// `group.streams.session.timeout.ms`.
    pub session_timeout_ms: BoundedGroupSetting,
    /// `group.streams.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: BoundedGroupSetting,
    /// `group.streams.initial.rebalance.delay.ms`: how long an empty group waits for more members.
    pub initial_rebalance_delay_ms: BoundedGroupSetting,
    /// `group.streams.assignment.interval.ms`: the minimum time between two computations of the target
    /// assignment.
    pub assignment_interval_ms: BoundedGroupSetting,
    /// `group.streams.num.standby.replicas`.
    pub standby_replicas: BoundedGroupSetting,
    /// `group.streams.task.offset.interval.ms`.
    pub task_offset_interval_ms: BoundedGroupSetting,
    /// `group.streams.acceptable.recovery.lag`.
    pub acceptable_recovery_lag: BoundedGroupSetting,
    /// `group.streams.max.size`.
    pub members_max: usize,
}

/// Which conversions between a classic group and a consumer group (KIP-848) are allowed while the group has
/// members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// No conversion is allowed.
    Disabled,
    /// Only from classic group to consumer group.
    Upgrade,
    /// Only from consumer group to classic group.
    Downgrade,
    /// Both directions.
    Bidirectional,
}

impl MigrationPolicy {
    /// Whether a classic group is converted to a consumer group when a KIP-848 member joins.
    pub fn allows_upgrade(self) -> bool {
        matches!(self, MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional)
    }

    /// Whether a consumer group is converted to a classic group when only classic members are left.
    pub fn allows_downgrade(self) -> bool {
        matches!(self, MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional)
    }

    fn from_name(name: &str) -> Self {
        match name.trim().to_ascii_lowercase().as_str() {
            "disabled" => MigrationPolicy::Disabled,
            "upgrade" => MigrationPolicy::Upgrade,
            "downgrade" => MigrationPolicy::Downgrade,
            // The configuration catalogue accepts only one other value, `bidirectional`.
            _ => MigrationPolicy::Bidirectional,
        }
    }
}

impl GroupsConfig {
    /// Resolves the configuration of `node` from the metadata image and the node's static configuration.
    pub fn from_image(
        image: &Arc<MetaImage>,
        node: NodeId,
        static_config: &BTreeMap<String, String>,
    ) -> GroupsConfig {
        let source = BrokerValues { image, node, static_config };
        let minute_ms = 60_000;
        GroupsConfig {
            topics: image.clone(),
            offset_metadata_bytes_max: usize::try_from(source.number("offset.metadata.max.bytes"))
                .unwrap_or(0),
            offsets_retention_ms: source.number("offsets.retention.minutes").saturating_mul(minute_ms),
            offsets_retention_check_interval_ms: source.number("offsets.retention.check.interval.ms").max(1),
            state_bytes_max: crate::limits::STATE_BYTES_MAX,
            ages_from_ms: None,
            stores_topic_ids: true,
            classic: ClassicConfig {
                session_timeout_ms_min: read_i32(&source, "group.min.session.timeout.ms"),
                session_timeout_ms_max: read_i32(&source, "group.max.session.timeout.ms"),
                initial_rebalance_delay_ms: source.number("group.initial.rebalance.delay.ms").max(0),
                members_max: read_members_max(&source, "group.max.size"),
            },
            consumer: consumer_config(&source),
            share: ShareConfig {
                session_timeout_ms: BoundedGroupSetting::resolve(&source, "share.session.timeout.ms"),
                heartbeat_interval_ms: BoundedGroupSetting::resolve(&source, "share.heartbeat.interval.ms"),
                members_max: usize::try_from(source.number("group.share.max.size")).unwrap_or(0),
                initialize_retry_ms: source.number("group.share.initialize.retry.interval.ms"),
            },
            streams: streams_config(&source),
        }
    }

    /// Returns a group's configuration overrides.
    pub(super) fn group_overrides(&self, group: &str) -> &BTreeMap<String, String> {
        self.topics.group_overrides(group)
    }

    /// Returns the effective value of `setting` for a group.
    pub(super) fn setting_for_group(&self, setting: BoundedGroupSetting, group: &str) -> i64 {
        setting.effective_value(self.group_overrides(group))
    }

    /// Returns the effective session timeout of a consumer group (KIP-848).
    pub fn consumer_session_timeout_ms(&self, group: &str) -> i64 {
        self.consumer.session_timeout_ms.effective_value(self.group_overrides(group))
    }

    /// Returns the effective heartbeat interval of a consumer group (KIP-848).
    pub fn consumer_heartbeat_interval_ms(&self, group: &str) -> i32 {
        let interval_ms = self.consumer.heartbeat_interval_ms.effective_value(self.group_overrides(group));
        i32::try_from(interval_ms).unwrap_or(i32::MAX)
    }

    /// Returns the effective session timeout of a share group.
    pub fn share_session_timeout_ms(&self, group: &str) -> i64 {
        self.share.session_timeout_ms.effective_value(self.group_overrides(group))
    }

    /// Returns the effective heartbeat interval of a share group.
    pub fn share_heartbeat_interval_ms(&self, group: &str) -> i32 {
        let interval_ms = self.share.heartbeat_interval_ms.effective_value(self.group_overrides(group));
        i32::try_from(interval_ms).unwrap_or(i32::MAX)
    }
}

fn read_i32(source: &BrokerValues<'_>, name: &str) -> i32 {
    let bounded = source.number(name).clamp(i64::from(i32::MIN), i64::from(i32::MAX));
    i32::try_from(bounded).unwrap_or(0)
}

fn read_members_max(source: &BrokerValues<'_>, name: &str) -> usize {
    usize::try_from(source.number(name)).unwrap_or(0)
}

fn streams_config(source: &BrokerValues<'_>) -> StreamsConfig {
    StreamsConfig {
        session_timeout_ms: BoundedGroupSetting::resolve(source, "streams.session.timeout.ms"),
        heartbeat_interval_ms: BoundedGroupSetting::resolve(source, "streams.heartbeat.interval.ms"),
        initial_rebalance_delay_ms: BoundedGroupSetting::resolve(
            source,
            "streams.initial.rebalance.delay.ms",
        ),
        assignment_interval_ms: BoundedGroupSetting::resolve(source, "streams.assignment.interval.ms"),
        standby_replicas: BoundedGroupSetting::resolve(source, "streams.num.standby.replicas"),
        task_offset_interval_ms: BoundedGroupSetting::resolve(source, "streams.task.offset.interval.ms"),
        acceptable_recovery_lag: BoundedGroupSetting::resolve(source, "streams.acceptable.recovery.lag"),
        members_max: read_members_max(source, "group.streams.max.size"),
    }
}

fn consumer_config(source: &BrokerValues<'_>) -> ConsumerConfig {
    let mut assignors = Vec::new();
    for name in source.text("group.consumer.assignors").split(',') {
        assignors.extend(short_assignor_name(name.trim()).map(str::to_owned));
    }
    if assignors.is_empty() {
        assignors.push("uniform".to_owned());
    }
    ConsumerConfig {
        session_timeout_ms: BoundedGroupSetting::resolve(source, "consumer.session.timeout.ms"),
        heartbeat_interval_ms: BoundedGroupSetting::resolve(source, "consumer.heartbeat.interval.ms"),
        members_max: read_members_max(source, "group.consumer.max.size"),
        assignors,
        migration: MigrationPolicy::from_name(&source.text("group.consumer.migration.policy")),
    }
}

/// Returns the short name of a built-in assignor. Like Kafka, accepts either the short name or the Java class
/// name.
fn short_assignor_name(name: &str) -> Option<&'static str> {
    match name {
        "uniform" | "org.apache.kafka.coordinator.group.assignor.UniformAssignor" => Some("uniform"),
        "range" | "org.apache.kafka.coordinator.group.assignor.RangeAssignor" => Some("range"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config_with_static_settings(statics: &[(&str, &str)]) -> GroupsConfig {
        let statics = statics.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        GroupsConfig::from_image(&Arc::new(MetaImage::default()), NodeId(1), &statics)
    }

    #[test]
    fn defaults_match_kafka_except_for_max_group_size() {
        let config = config_with_static_settings(&[]);
        assert_eq!(config.offset_metadata_bytes_max, 4_096);
        assert_eq!(config.offsets_retention_ms, 7 * 24 * 3_600_000);
        assert_eq!(config.offsets_retention_check_interval_ms, 600_000);
        let classic = ClassicConfig {
            session_timeout_ms_min: 6_000,
            session_timeout_ms_max: 1_800_000,
            initial_rebalance_delay_ms: 3_000,
            members_max: 10_000,
        };
        assert_eq!(config.classic, classic);
        let consumer = &config.consumer;
        assert_eq!(consumer.members_max, 10_000);
        assert_eq!(consumer.assignors, ["uniform", "range"]);
        assert_eq!(consumer.migration, MigrationPolicy::Bidirectional);
        assert_eq!(config.consumer_session_timeout_ms("g"), 45_000);
        assert_eq!(config.consumer_heartbeat_interval_ms("g"), 5_000);
        assert_eq!(config.share.members_max, 200);
        assert_eq!(config.share_session_timeout_ms("g"), 45_000);
        assert_eq!(config.share_heartbeat_interval_ms("g"), 5_000);
    }

    #[test]
    fn configured_values_apply_and_are_clamped_to_their_bounds() {
        let config = config_with_static_settings(&[
            ("group.max.size", "2"),
            ("group.consumer.heartbeat.interval.ms", "100"),
            ("group.consumer.session.timeout.ms", "100000"),
            ("group.consumer.assignors", "org.apache.kafka.coordinator.group.assignor.RangeAssignor"),
            ("group.consumer.migration.policy", "upgrade"),
        ]);
        assert_eq!(config.classic.members_max, 2);
        assert_eq!(config.consumer_heartbeat_interval_ms("g"), 5_000, "clamped to the minimum");
        assert_eq!(config.consumer_session_timeout_ms("g"), 60_000, "clamped to the maximum");
        assert_eq!(config.consumer.assignors, ["range"]);
        assert!(config.consumer.migration.allows_upgrade() && !config.consumer.migration.allows_downgrade());
    }
}
