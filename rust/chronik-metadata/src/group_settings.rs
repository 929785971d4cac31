//! Resolves the effective configuration of a group. Each value is the group's override if it has one and the
//! broker's value otherwise, clamped to the broker's minimum and maximum.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use crate::config_catalogue::{self, AutoOffsetReset};
use crate::image::MetaImage;
use crate::item_error::ItemError;

/// The group setting that names the topic of a share group's dead-letter queue.
pub const DEAD_LETTER_TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";

type Overrides = BTreeMap<String, String>;
type StaticConfig = BTreeMap<String, String>;

/// The effective broker configuration of one node, from which group defaults and bounds are read.
#[derive(Debug, Clone, Copy)]
pub struct BrokerValues<'a> {
    /// The metadata, with the dynamic broker configuration.
    pub image: &'a MetaImage,
    /// The node whose configuration is read.
    pub node: NodeId,
    /// The configuration that the node was started with.
    pub static_config: &'a StaticConfig,
}

impl BrokerValues<'_> {
    /// Returns the value of a broker key, or an empty string if it has none.
    pub fn text(&self, name: &str) -> String {
        let resolved = self.image.resolve_broker_config(name, self.node, self.static_config);
        resolved.and_then(|resolved| resolved.value).unwrap_or_default()
    }

    /// Returns the value of a numeric broker key. The catalogue has validated it; a value that is not a
    /// number is returned as 0.
    pub fn number(&self, name: &str) -> i64 {
        self.text(name).trim().parse().unwrap_or(0)
    }
}

/// A numeric group setting as configured on a broker: the default, and the minimum and maximum that apply to
/// both the default and a group's override.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BoundedGroupSetting {
    /// The name of the group key.
    key: &'static str,
    default: i64,
    min: i64,
    max: i64,
}

impl BoundedGroupSetting {
    /// Reads the default, minimum and maximum of a group key from a broker's configuration.
    pub fn resolve(source: &BrokerValues<'_>, key: &'static str) -> BoundedGroupSetting {
        let bounds = config_catalogue::group_bounds(key);
        let number = |name: Option<&'static str>| name.map(|name| source.number(name));
        let default = number(bounds.map(|bounds| bounds.broker)).unwrap_or(0);
        let min = number(bounds.and_then(|bounds| bounds.min)).unwrap_or(i64::MIN);
        let max = number(bounds.and_then(|bounds| bounds.max)).unwrap_or(i64::MAX);
        BoundedGroupSetting { key, default, min, max }
    }

    /// Returns the effective value for a group with these overrides, clamped to the bounds.
    pub fn effective_value(&self, overrides: &Overrides) -> i64 {
        let override_value = overrides.get(self.key).and_then(|value| value.trim().parse().ok());
        override_value.unwrap_or(self.default).min(self.max).max(self.min)
    }

    /// Checks that the group's override, if it has one, is within the bounds.
    fn check_override_in_bounds(&self, overrides: &Overrides) -> Result<(), ItemError> {
        let Some(override_value) = overrides.get(self.key).and_then(|value| value.trim().parse::<i64>().ok())
        else {
            return Ok(());
        };
        let BoundedGroupSetting { key, min, max, .. } = *self;
        let message = match (min, max) {
            _ if (min..=max).contains(&override_value) => return Ok(()),
            (i64::MIN, _) => format!("{key} must be less than or equal to {max}"),
            (_, i64::MAX) => format!("{key} must be greater than or equal to {min}"),
            _ => format!("{key} must be in the range {min} to {max} inclusive."),
        };
        Err(ItemError::new(ErrorCode::INVALID_CONFIG, message))
    }
}

/// The isolation level of a share group (`share.isolation.level`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareIsolationLevel {
    /// All records are delivered.
    ReadUncommitted,
    /// Records of open and aborted transactions are not delivered.
    ReadCommitted,
}

/// The effective configuration of one share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareSettings {
    /// How long a member may go without a heartbeat before it is removed.
    pub session_timeout_ms: i64,
    /// How often members should send heartbeats.
    pub heartbeat_interval_ms: i32,
    /// How long a member holds the lock on a record that it has acquired.
    pub record_lock_duration_ms: i64,
    /// The maximum number of delivery attempts per record.
    pub delivery_count_limit: i16,
    /// The maximum number of records of one partition that can be in flight.
    pub partition_max_record_locks: usize,
    /// Where the group starts in a partition that it has not read before.
    pub auto_offset_reset: AutoOffsetReset,
    pub isolation: ShareIsolationLevel,
    /// Whether members may renew the locks of their records.
    pub renew_acknowledge: bool,
    /// The topic of the group's dead-letter queue, if it has one.
    pub dead_letter_topic: Option<String>,
    /// Whether dead letters have the key and value of the original record.
    pub copies_dead_letters: bool,
}

impl ShareSettings {
    /// Resolves the configuration of `group` on `node`, whose static configuration is `static_config`.
    pub fn resolve(
        image: &MetaImage,
        node: NodeId,
        static_config: &StaticConfig,
        group: &str,
    ) -> ShareSettings {
        let source = BrokerValues { image, node, static_config };
        let overrides = image.group_overrides(group);
        let number = |key| BoundedGroupSetting::resolve(&source, key).effective_value(overrides);
        let override_value = |key: &str| overrides.get(key).map(|value| value.trim());
        let reset = override_value("share.auto.offset.reset").and_then(AutoOffsetReset::from_name);
        let isolation = match override_value("share.isolation.level") {
            Some("read_committed") => ShareIsolationLevel::ReadCommitted,
            _ => ShareIsolationLevel::ReadUncommitted,
        };
        let renew = override_value("share.renew.acknowledge.enable");
        ShareSettings {
            session_timeout_ms: number("share.session.timeout.ms"),
            heartbeat_interval_ms: i32::try_from(number("share.heartbeat.interval.ms")).unwrap_or(i32::MAX),
            record_lock_duration_ms: number("share.record.lock.duration.ms"),
            delivery_count_limit: i16::try_from(number("share.delivery.count.limit")).unwrap_or(i16::MAX),
            partition_max_record_locks: usize::try_from(number("share.partition.max.record.locks"))
                .unwrap_or(0),
            auto_offset_reset: reset.unwrap_or(AutoOffsetReset::Latest),
            isolation,
            dead_letter_topic: override_value(DEAD_LETTER_TOPIC_KEY)
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            copies_dead_letters: override_value("errors.deadletterqueue.copy.record.enable")
                .is_some_and(|copies| copies.eq_ignore_ascii_case("true")),
            renew_acknowledge: renew.is_none_or(|renew| renew.eq_ignore_ascii_case("true")),
        }
    }
}

/// Checks that a group's overrides are within a broker's bounds. If the group overrides a session timeout or
/// a heartbeat interval, also checks that the timeout is greater than the interval.
pub(crate) fn check_overrides(
    overrides: &Overrides,
    image: &MetaImage,
    node: NodeId,
    static_config: &StaticConfig,
) -> Result<(), ItemError> {
    let source = BrokerValues { image, node, static_config };
    for key in config_catalogue::group_keys() {
        if config_catalogue::group_bounds(key.name).is_some() {
            BoundedGroupSetting::resolve(&source, key.name).check_override_in_bounds(overrides)?;
        }
    }
    for (session, heartbeat) in config_catalogue::SESSION_AND_HEARTBEAT_KEYS {
        let is_overridden = [session, heartbeat].iter().any(|key| overrides.contains_key(**key));
        let value = |key| BoundedGroupSetting::resolve(&source, key).effective_value(overrides);
        if is_overridden && value(session) <= value(heartbeat) {
            let message = format!("{session} must be greater than {heartbeat}");
            return Err(ItemError::new(ErrorCode::INVALID_CONFIG, message));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{ConfigChange, ConfigResource, ConfigUpdate};

    fn image_with_group_overrides(overrides: &[(&str, &str)]) -> MetaImage {
        let mut image = MetaImage::default();
        let overrides = overrides.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        image.set_group_overrides("g".to_owned(), overrides.collect());
        image
    }

    fn settings(image: &MetaImage, group: &str) -> ShareSettings {
        ShareSettings::resolve(image, NodeId(1), &StaticConfig::new(), group)
    }

    #[test]
    fn overrides_apply_to_one_group_and_others_get_kafka_defaults() {
        let image = image_with_group_overrides(&[
            ("share.record.lock.duration.ms", "20000"),
            ("share.delivery.count.limit", "3"),
            ("share.auto.offset.reset", "by_duration:PT1S"),
            ("share.isolation.level", "read_committed"),
            ("share.renew.acknowledge.enable", "false"),
        ]);
        let defaults = ShareSettings {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            record_lock_duration_ms: 30_000,
            delivery_count_limit: 5,
            partition_max_record_locks: 2_000,
            auto_offset_reset: AutoOffsetReset::Latest,
            isolation: ShareIsolationLevel::ReadUncommitted,
            renew_acknowledge: true,
            dead_letter_topic: None,
            copies_dead_letters: false,
        };
        assert_eq!(settings(&image, "other"), defaults);
        let overridden = ShareSettings {
            record_lock_duration_ms: 20_000,
            delivery_count_limit: 3,
            auto_offset_reset: AutoOffsetReset::ByDuration { duration_ms: 1_000 },
            isolation: ShareIsolationLevel::ReadCommitted,
            renew_acknowledge: false,
            ..defaults
        };
        assert_eq!(settings(&image, "g"), overridden);
    }

    #[test]
    fn stored_override_outside_broker_bounds_is_clamped() {
        let image = image_with_group_overrides(&[
            ("share.session.timeout.ms", "1"),
            ("share.heartbeat.interval.ms", "900000"),
        ]);
        let settings = settings(&image, "g");
        assert_eq!((settings.session_timeout_ms, settings.heartbeat_interval_ms), (45_000, 15_000));
    }

    #[test]
    fn change_outside_broker_bounds_is_rejected() {
        let check = |name: &str, value: &str, static_config: &[(&str, &str)]| {
            let static_config =
                static_config.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
            let change = ConfigUpdate::Replace(vec![(name.to_owned(), Some(value.to_owned()))]);
            let change = ConfigChange { resource: ConfigResource::Group("g".to_owned()), change };
            image_with_group_overrides(&[])
                .check_group_change(&change, NodeId(1), &static_config)
                .map_err(|error| error.code)
        };
        let rejected = Err(ErrorCode::INVALID_CONFIG);
        assert_eq!(check("share.session.timeout.ms", "50000", &[]), Ok(()));
        assert_eq!(check("share.session.timeout.ms", "44999", &[]), rejected);
        assert_eq!(check("share.session.timeout.ms", "60001", &[]), rejected);
        assert_eq!(check("consumer.heartbeat.interval.ms", "4999", &[]), rejected);
        assert_eq!(check("share.delivery.count.limit", "11", &[]), rejected);
        assert_eq!(check("share.auto.offset.reset", "earliest", &[]), Ok(()));
        assert_eq!(check("share.auto.offset.reset", "none", &[]), rejected);
        assert_eq!(check("retention.ms", "1", &[]), rejected);
        let short = [("group.share.min.session.timeout.ms", "1")];
        assert_eq!(
            check("share.session.timeout.ms", "5000", &short),
            rejected,
            "equals the heartbeat interval"
        );
        assert_eq!(check("share.session.timeout.ms", "5001", &short), Ok(()));
    }
}
