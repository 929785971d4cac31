//! Builds the errors for unknown topic, group and broker configuration keys.
//!
//! Topics, groups and brokers often have different names for the same setting. If a key belongs to another
//! type of resource, the error suggests its counterpart. Otherwise it suggests the closest key of the right
//! resource type.

use chronik_wire::error_code::ErrorCode;

use super::{
    ConfigKey, broker_synonyms, controller_broker_key, controller_broker_keys, did_you_mean, group_bounds,
    group_key, group_keys, nearest_among, topic_key, topic_keys,
};
use crate::item_error::ItemError;

/// The maximum number of characters of an unknown name that a message includes.
const DISPLAYED_CHARS_MAX: usize = 100;

/// Returns the error for a name that is not a topic setting.
pub(crate) fn unknown_topic_key_error(name: &str) -> ItemError {
    let counterpart = topic_keys().iter().find(|key| broker_synonyms(key.name).any(|other| other == name));
    let hint = build_hint(name, "topic", topic_keys(), counterpart.map(|key| key.name));
    invalid_config_error(format!("Unknown topic config name: {}{hint}", escape_and_truncate(name)))
}

/// Returns the error for a name that is not a group setting.
pub(crate) fn unknown_group_key_error(name: &str) -> ItemError {
    let counterpart =
        group_keys().iter().find(|key| group_bounds(key.name).is_some_and(|bounds| bounds.broker == name));
    let hint = build_hint(name, "group", group_keys(), counterpart.map(|key| key.name));
    invalid_config_error(format!("Unknown group config name: {}{hint}", escape_and_truncate(name)))
}

/// Returns the error for a name that is not a broker setting. Kafka accepts any name here, so there is no
/// Kafka wording to match.
pub(crate) fn unknown_broker_key_error(name: &str) -> ItemError {
    let counterpart = broker_synonyms(name).next().or_else(|| Some(group_bounds(name)?.broker));
    let hint = build_hint(name, "broker", controller_broker_keys(), counterpart);
    invalid_config_error(format!("unknown configuration \"{}\"{hint}", escape_and_truncate(name)))
}

/// Returns the hint to append to the error for a name that is not among `keys`, the settings of `resource`.
fn build_hint(name: &str, resource: &str, keys: &[ConfigKey], counterpart: Option<&str>) -> String {
    let owners =
        [("topic", topic_key(name)), ("group", group_key(name)), ("broker", controller_broker_key(name))];
    match (owners.into_iter().find(|(_, key)| key.is_some()), counterpart) {
        (Some((owner, _)), Some(other)) => {
            format!("; this is a {owner} setting, and the {resource} setting is {other:?}")
        }
        (Some((owner, _)), None) => format!("; this is a {owner} setting, so set it on a {owner}"),
        (None, _) => did_you_mean(nearest_among(name, keys.iter().map(|key| key.name))),
    }
}

fn escape_and_truncate(name: &str) -> String {
    name.escape_debug().take(DISPLAYED_CHARS_MAX).collect()
}

fn invalid_config_error(message: String) -> ItemError {
    ItemError::new(ErrorCode::INVALID_CONFIG, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_another_resource_type_suggests_its_counterpart() {
        for (error, ending) in [
            (unknown_broker_key_error("cleanup.policy"), "the broker setting is \"log.cleanup.policy\""),
            (unknown_broker_key_error("share.session.timeout.ms"), "is \"group.share.session.timeout.ms\""),
            (
                unknown_broker_key_error("share.isolation.level"),
                "this is a group setting, so set it on a group",
            ),
            (unknown_topic_key_error("log.retention.hours"), "the topic setting is \"retention.ms\""),
            (unknown_group_key_error("group.share.session.timeout.ms"), "is \"share.session.timeout.ms\""),
        ] {
            assert!(error.message.ends_with(ending), "{error}");
        }
    }

    #[test]
    fn only_names_of_the_same_kind_of_resource_are_suggested() {
        assert!(
            unknown_topic_key_error("retention.msec").message.ends_with("did you mean \"retention.ms\"?")
        );
        assert_eq!(
            unknown_topic_key_error("num.partition").message,
            "Unknown topic config name: num.partition"
        );
    }
}
