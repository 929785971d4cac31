//! Additional configuration checks that Kafka performs, beyond the type and rule of each key.
//!
//! A broker runs these checks before it proposes a change. They cannot be part of the controller's
//! validation, which must give the same result for an old command every time the log is replayed.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use crate::apply::configs;
use crate::broker_settings::parse_per_ip_override;
use crate::command::{ConfigChange, ConfigResource};
use crate::config_catalogue::{ConfigRules, invalid_value_error, topic_key};
use crate::group_settings::check_overrides;
use crate::image::MetaImage;
use crate::item_error::ItemError;

const GZIP_LEVEL_MAX: i64 = 9;
/// The minimum values for dynamic updates of keys whose static configuration allows lower values.
const DYNAMIC_MINIMUMS: [(&str, i64); 5] = [
    ("log.cleaner.threads", 1),
    ("max.connection.creation.rate", 1),
    ("max.connections", 1),
    ("max.connections.per.ip", 1),
    ("num.replica.fetchers", 1),
];

/// Runs Kafka's additional checks on a topic's overrides, with omitted keys at their default values. The type
/// and rule of each key are left to the controller.
///
/// # Errors
/// INVALID_CONFIG if `cleanup.policy`, the gzip level or a list of throttled replicas is invalid, or the
/// minimum compaction lag exceeds the maximum.
pub fn check_additional_topic_rules(settings: &BTreeMap<&str, &str>) -> Result<(), ItemError> {
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_CONFIG, message));
    let number = |name: &str| {
        let text = settings.get(name).copied().or_else(|| topic_key(name)?.default)?;
        text.trim().parse::<i64>().ok()
    };
    if settings.get("cleanup.policy").is_some_and(|list| list.contains(',') && has_empty_element(list)) {
        return reject(
            "Configuration 'cleanup.policy' values must not be empty. Remove the extra comma.".to_owned(),
        );
    }
    if let Some(level) = number("compression.gzip.level").filter(|level| *level > GZIP_LEVEL_MAX) {
        let reason = format!("Value must be between 1 and {GZIP_LEVEL_MAX} or equal to -1");
        return Err(invalid_value_error("compression.gzip.level", &level.to_string(), &reason));
    }
    for name in ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"] {
        if let Some(list) = settings.get(name).filter(|list| !is_valid_throttled_replica_list(list)) {
            let reason = format!(
                "{name} must be the literal '*' or a list of replicas in the following format: \
                 [partitionId]:[brokerId],[partitionId]:[brokerId],..."
            );
            return Err(invalid_value_error(name, list, &reason));
        }
    }
    match (number("min.compaction.lag.ms"), number("max.compaction.lag.ms")) {
        (Some(min), Some(max)) if min > max => reject(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        )),
        _ => Ok(()),
    }
}

impl MetaImage {
    /// Checks that Kafka would accept a change to a topic's configuration. The additional checks are skipped
    /// if the current configuration already fails them, so that values set before a check existed do not
    /// block later changes.
    ///
    /// # Errors
    /// INVALID_CONFIG if a check fails, or the error that the controller would return for an invalid change.
    pub fn check_topic_change(&self, change: &ConfigChange) -> Result<(), ItemError> {
        let ConfigResource::Topic(name) = &change.resource else { return Ok(()) };
        let Some(topic) = self.topic(name) else { return Ok(()) };
        let after = configs::overrides_after_change(&topic.configs, change, ConfigRules::CURRENT)?;
        let check = |settings: &BTreeMap<String, String>| {
            check_additional_topic_rules(
                &settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            )
        };
        if check(&topic.configs).is_ok() { check(&after) } else { Ok(()) }
    }

    /// Checks that Kafka would accept a dynamic change to a broker's configuration.
    ///
    /// # Errors
    /// INVALID_CONFIG if a check fails, or the error that the controller would return for an invalid change.
    pub fn check_broker_change(&self, change: &ConfigChange) -> Result<(), ItemError> {
        let ConfigResource::Broker(node) = &change.resource else { return Ok(()) };
        let before = self.broker_overrides(*node);
        let after = configs::overrides_after_change(before, change, ConfigRules::CURRENT)?;
        let mut new = after.iter().filter(|(name, value)| before.get(*name) != Some(*value));
        new.try_for_each(|(name, value)| check_dynamic_broker_value(name, value.trim()))
    }

    /// Checks that a group's configuration after a change is within the bounds that `node` is configured
    /// with. The controller cannot check this, because it does not know a node's static configuration.
    /// Changes to other resources are accepted.
    ///
    /// # Errors
    /// INVALID_CONFIG if a value is out of bounds, a session timeout is not greater than its heartbeat
    /// interval or a topic, assignor or tag has an invalid name, or the error that the controller would return for
    /// an invalid change.
    pub fn check_group_change(
        &self,
        change: &ConfigChange,
        node: NodeId,
        static_config: &BTreeMap<String, String>,
    ) -> Result<(), ItemError> {
        let ConfigResource::Group(group) = &change.resource else { return Ok(()) };
        let after =
            configs::overrides_after_change(self.group_overrides(group), change, ConfigRules::CURRENT)?;
        for (name, value) in &after {
            let value = value.trim();
            let problem = match name.as_str() {
                "errors.deadletterqueue.topic.name" if value.starts_with("__") => {
                    "DLQ topic name must not start with '__'".to_owned()
                }
                "streams.assignor.name" if value != "sticky" => {
                    format!("'{value}' is not a registered task assignor; use sticky")
                }
                "streams.rack.aware.assignment.tags"
                    if value.contains(',') && value.split(',').any(|tag| tag.trim().is_empty()) =>
                {
                    "values must not be empty".to_owned()
                }
                _ => continue,
            };
            return Err(ItemError::new(ErrorCode::INVALID_CONFIG, format!("{name}: {problem}")));
        }
        check_overrides(&after, self, node, static_config)
    }
}

fn check_dynamic_broker_value(name: &str, value: &str) -> Result<(), ItemError> {
    let reject = |reason: &str| Err(invalid_value_error(name, value, reason));
    let number = value.parse::<i64>().ok();
    if name == "log.retention.ms" && number == Some(0) {
        return reject("Value must be at least 1, or -1 for unlimited retention");
    }
    let min = DYNAMIC_MINIMUMS.iter().find(|(key, _)| *key == name).map(|(_, min)| *min);
    if let Some(min) = min.filter(|min| number.is_some_and(|number| number < *min)) {
        return reject(&format!("Value must be at least {min} on a running broker"));
    }
    let has_per_ip_overrides = name == "max.connections.per.ip.overrides" && !value.is_empty();
    if has_per_ip_overrides && value.split(',').any(|part| parse_per_ip_override(part).is_none()) {
        return reject("Value must be a list of ADDRESS:CONNECTIONS");
    }
    Ok(())
}

fn has_empty_element(list: &str) -> bool {
    list.split(',').any(|part| part.trim().is_empty())
}

fn is_valid_throttled_replica_list(list: &str) -> bool {
    let is_number = |text: &str| text.trim().parse::<u32>().is_ok();
    let is_replica = |part: &str| {
        part.split_once(':').is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
    };
    let list = list.trim();
    list.is_empty() || list == "*" || list.split(',').all(is_replica)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_kafka_rejects_are_rejected() {
        let check =
            |name: &str, value: &str| check_additional_topic_rules(&BTreeMap::from([(name, value)])).is_ok();
        let throttled = "leader.replication.throttled.replicas";
        for (name, value) in [
            ("cleanup.policy", "compact,delete"),
            ("cleanup.policy", ""),
            ("compression.gzip.level", "9"),
            (throttled, "*"),
            (throttled, "0:1,1:1"),
            (throttled, ""),
            ("min.compaction.lag.ms", "5"),
        ] {
            assert!(check(name, value), "{name}={value}");
        }
        for (name, value) in [
            ("cleanup.policy", "compact,"),
            ("compression.gzip.level", "10"),
            (throttled, "*,0:1"),
            (throttled, "0"),
        ] {
            assert!(!check(name, value), "{name}={value}");
        }
        for (name, good, bad) in [
            ("log.retention.ms", "-1", "0"),
            ("num.replica.fetchers", "1", "0"),
            ("max.connections.per.ip.overrides", "127.0.0.1:5,[::1]:9", "127.0.0.1"),
        ] {
            assert!(check_dynamic_broker_value(name, good).is_ok(), "{name}={good}");
            assert!(check_dynamic_broker_value(name, bad).is_err(), "{name}={bad}");
        }
        let lags = BTreeMap::from([("min.compaction.lag.ms", "9"), ("max.compaction.lag.ms", "5")]);
        assert!(check_additional_topic_rules(&lags).is_err());
    }
}
