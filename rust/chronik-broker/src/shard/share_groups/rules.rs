//! Resolves the current configuration of a share group.

use chronik_coordinator::share::DeliveryRules;
use chronik_metadata::MetaImage;
use chronik_metadata::config_catalogue::AutoOffsetReset;
use chronik_metadata::group_settings::{ShareIsolationLevel, ShareSettings};

use crate::limits;
use crate::state::config::BrokerConfig;

/// The settings that determine how records are delivered to a share group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShareRules {
    /// The lock duration and the limits on delivery attempts and records in flight.
    pub(crate) delivery: DeliveryRules,
    /// Whether the isolation level is `read_committed`.
    pub(crate) committed_only: bool,
    /// Where the group starts in a partition that it has never read.
    pub(crate) auto_offset_reset: AutoOffsetReset,
    /// Whether members may renew their acquisition locks.
    pub(crate) may_renew: bool,
}

impl ShareRules {
    /// Resolves the settings of `group` from its own and the broker's configuration.
    pub(crate) fn resolve(config: &BrokerConfig, image: &MetaImage, group: &str) -> ShareRules {
        let settings = ShareSettings::resolve(image, config.node, &config.broker_config, group);
        ShareRules {
            delivery: DeliveryRules {
                lock_duration_ms: settings.record_lock_duration_ms,
                delivery_count_max: settings.delivery_count_limit,
                in_flight_records_max: i64::try_from(settings.partition_max_record_locks).unwrap_or(i64::MAX),
                has_dead_letter_queue: settings.dead_letter_topic.is_some(),
            },
            committed_only: settings.isolation == ShareIsolationLevel::ReadCommitted,
            auto_offset_reset: settings.auto_offset_reset,
            may_renew: settings.renew_acknowledge,
        }
    }
}

/// Returns the maximum number of share sessions on this node.
pub(crate) fn sessions_max(config: &BrokerConfig, image: &MetaImage) -> usize {
    let resolved =
        image.resolve_broker_config("group.share.max.share.sessions", config.node, &config.broker_config);
    let configured = resolved.and_then(|resolved| resolved.value?.trim().parse().ok());
    configured.unwrap_or(limits::SHARE_SESSIONS_MAX).min(limits::SHARE_SESSIONS_MAX)
}
