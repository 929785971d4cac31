//! Validates configuration values against the type and rule of their key, and builds the error messages.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;

use super::config_rules::ConfigRules;
use super::key::{ConfigKey, ConfigKind, ConfigScope, ValueRule};
use super::{
    AutoOffsetReset, SettingName, broker_key, controller_broker_key, displayable_name, group_key, ignored,
    security, topic_key, unknown_broker_key_error, unknown_group_key_error, unknown_topic_key_error,
};
use crate::item_error::ItemError;
use crate::limits;

/// The result of [`check_broker_config`]: the validated configuration, and one warning per key that is wholly
/// or partly ignored.
pub type ValidatedBrokerConfig = (BTreeMap<String, String>, Vec<String>);

/// Validates the static configuration that a broker is started with. The returned values are trimmed.
///
/// # Errors
/// Returns one message per invalid entry: an unknown key (with the closest known key as a suggestion), a
/// value of the wrong type or out of range, a misplaced secret, or a value that would disable a security
/// check.
pub fn check_broker_config(config: &BTreeMap<String, String>) -> Result<ValidatedBrokerConfig, Vec<String>> {
    let (mut accepted, mut warnings, mut errors) = (BTreeMap::new(), Vec::new(), Vec::new());
    for (name, value) in config {
        match broker_key(SettingName::parse(name).key) {
            None if displayable_name(name) != name => errors.push(format!(
                "invalid setting name that begins with {:?}; expected name=value",
                displayable_name(name)
            )),
            None => errors.push(unknown_broker_key_error(name).message),
            Some(_) if name.ends_with("jwks.endpoint.url") && url_has_credentials(value) => {
                errors.push(format!(
                    "{name}: the URL contains credentials, which DescribeConfigs would reveal; use a URL without \
                     them, and write any other @ as %40"
                ));
            }
            Some(key) if !key.sensitive && security::contains_secret(value) => errors.push(format!(
                "{name}: the value contains PEM text, a JAAS entry or another setting's secret; {}",
                security::remedy_for_secret(key)
            )),
            Some(key) => match check_value(key, value)
                .and_then(|()| security::check_security_value(key, value.trim()))
            {
                Err(reason) if key.sensitive || name.contains("secret") => {
                    errors.push(format!("{name}: {reason}"))
                }
                Err(reason) => errors.push(format!("{name}={value}: {reason}")),
                Ok(()) => {
                    warnings.extend(ignored::warning(name, key, value.trim()));
                    accepted.insert(name.clone(), value.trim().to_owned());
                }
            },
        }
    }
    if errors.is_empty() { Ok((accepted, warnings)) } else { Err(errors) }
}

/// Rejects a topic key that the cluster's level does not allow yet. Nodes of an earlier release reject a command that
/// names such a key as unknown, so every node must reject it, and must do so again when it replays the log.
pub(crate) fn check_topic_key_level(name: &str, level: Level) -> Result<(), ItemError> {
    check_key_level("topic", topic_key(name), level)
}

/// Like [`check_topic_key_level`], for a dynamic change of a broker key.
pub(crate) fn check_broker_key_level(name: &str, level: Level) -> Result<(), ItemError> {
    check_key_level("broker", controller_broker_key(name), level)
}

/// Like [`check_topic_key_level`], for a group key.
pub(crate) fn check_group_key_level(name: &str, level: Level) -> Result<(), ItemError> {
    check_key_level("group", group_key(name), level)
}

fn check_key_level(kind: &str, key: Option<&ConfigKey>, level: Level) -> Result<(), ItemError> {
    let Some(key) = key.filter(|key| key.level > level) else { return Ok(()) };
    let message = format!(
        "The {kind} setting {} needs cluster level {}, but the cluster is at level {level}. Upgrade all nodes, then \
         run `chronik-server level --raise`.",
        key.name, key.level
    );
    Err(ItemError::new(ErrorCode::INVALID_CONFIG, message))
}

/// Whether a remote URL contains credentials. Any `@` counts, because a password with an unescaped `/` looks
/// like the start of the path.
fn url_has_credentials(url: &str) -> bool {
    let is_local = |scheme: &str| ["file", "data"].iter().any(|local| scheme.eq_ignore_ascii_case(local));
    url.trim().split_once(':').is_some_and(|(scheme, rest)| !is_local(scheme) && rest.contains('@'))
}

/// Whether the value of the static broker setting `name` must be hidden. The value of an unknown setting is
/// hidden too, because it may be a secret.
pub fn is_secret(name: &str) -> bool {
    broker_key(SettingName::parse(name).key).is_none_or(|key| key.sensitive)
}

/// Validates one topic configuration override.
///
/// # Errors
/// INVALID_CONFIG if the key is unknown or the value is invalid.
pub fn check_topic_config(name: &str, value: &str) -> Result<(), ItemError> {
    let key = topic_key(name).ok_or_else(|| unknown_topic_key_error(name))?;
    check_value(key, value).map_err(|reason| invalid_value_error(name, value, &reason))
}

/// Validates one group configuration override. The minimum and maximum that the broker configuration imposes
/// are not checked here.
///
/// # Errors
/// INVALID_CONFIG if the key is unknown or the value is invalid.
pub fn check_group_config(name: &str, value: &str) -> Result<(), ItemError> {
    let key = group_key(name).ok_or_else(|| unknown_group_key_error(name))?;
    check_value(key, value).map_err(|reason| invalid_value_error(name, value, &reason))
}

/// Validates one dynamic broker configuration override.
///
/// # Errors
/// INVALID_CONFIG if the key is unknown or read-only under `rules`, if a sensitive key is set cluster-wide,
/// or if the value is invalid.
pub fn check_dynamic_broker_config(
    name: &str,
    value: &str,
    is_per_broker: bool,
    rules: ConfigRules,
) -> Result<(), ItemError> {
    let key = controller_broker_key(name).ok_or_else(|| unknown_broker_key_error(name))?;
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_CONFIG, message));
    if key.scope == ConfigScope::ReadOnly || rules < key.dynamic_since {
        return reject(format!(
            "Cannot update these configs dynamically: [{name}]. Set the config when the broker starts."
        ));
    }
    if key.sensitive && !is_per_broker {
        return reject(format!(
            "Cannot update these configs at default cluster level, broker id must be specified: [{name}]"
        ));
    }
    check_value(key, value).map_err(|reason| {
        let displayed_value = if key.sensitive { "[hidden]" } else { value };
        invalid_value_error(name, displayed_value, &reason)
    })
}

pub(crate) fn invalid_value_error(name: &str, value: &str, reason: &str) -> ItemError {
    let displayed_value: String = value.escape_debug().take(100).collect();
    ItemError::new(
        ErrorCode::INVALID_CONFIG,
        format!("Invalid value {displayed_value} for configuration {name}: {reason}"),
    )
}

/// Validates a value. The error is the reason, with the wording of Kafka's `ConfigDef` where Kafka has the
/// same check.
fn check_value(key: &ConfigKey, value: &str) -> Result<(), String> {
    if value.len() > limits::CONFIG_VALUE_BYTES_MAX {
        return Err(format!("Value must not be longer than {} bytes", limits::CONFIG_VALUE_BYTES_MAX));
    }
    let value = value.trim();
    match key.kind {
        ConfigKind::Boolean => check_boolean(key, value),
        ConfigKind::Short => check_integer(key, value, i16::MIN.into(), i16::MAX.into()),
        ConfigKind::Int => check_integer(key, value, i32::MIN.into(), i32::MAX.into()),
        ConfigKind::Long => check_integer(key, value, i64::MIN, i64::MAX),
        ConfigKind::Double => check_double(key, value),
        ConfigKind::String | ConfigKind::Class | ConfigKind::Password => check_string(key, value),
        ConfigKind::List => check_list(key, value),
    }
}

fn check_boolean(key: &ConfigKey, value: &str) -> Result<(), String> {
    let is_true = if value.eq_ignore_ascii_case("true") {
        true
    } else if value.eq_ignore_ascii_case("false") {
        false
    } else {
        return Err("Expected value to be either true or false".to_owned());
    };
    match key.rule {
        ValueRule::OnlyFalse(reason) if is_true => Err(format!("Value must be false, because {reason}")),
        _ => Ok(()),
    }
}

fn check_integer(key: &ConfigKey, value: &str, type_min: i64, type_max: i64) -> Result<(), String> {
    let number = value.parse::<i64>().ok().filter(|number| (type_min..=type_max).contains(number));
    let number = number.ok_or_else(|| not_a_number_message(key))?;
    let (min, max) = match key.rule {
        ValueRule::AtLeast(min) => (min, type_max),
        ValueRule::MinusOneOrAtLeast(_) if number == -1 => return Ok(()),
        ValueRule::MinusOneOrAtLeast(min) => (min, type_max),
        ValueRule::Between(min, max) => (min, max),
        _ => (type_min, type_max),
    };
    if number < min {
        Err(format!("Value must be at least {min}"))
    } else if number > max {
        Err(format!("Value must be no more than {max}"))
    } else {
        Ok(())
    }
}

fn not_a_number_message(key: &ConfigKey) -> String {
    format!("Not a number of type {}", format!("{:?}", key.kind).to_ascii_uppercase())
}

fn check_double(key: &ConfigKey, value: &str) -> Result<(), String> {
    let number: f64 = value.parse().map_err(|_| not_a_number_message(key))?;
    if key.rule == ValueRule::Fraction && !(0.0..=1.0).contains(&number) {
        let bound = if number > 1.0 { "no more than 1" } else { "at least 0" };
        return Err(format!("Value must be {bound}"));
    }
    Ok(())
}

fn check_string(key: &ConfigKey, value: &str) -> Result<(), String> {
    match key.rule {
        ValueRule::OneOf(allowed) if !allowed.contains(&value) => {
            Err(format!("String must be one of: {}", allowed.join(", ")))
        }
        ValueRule::OffsetReset if AutoOffsetReset::from_name(value).is_none() => {
            Err("String must be earliest, latest or by_duration:PnDTnHnMn.nS".to_owned())
        }
        _ => Ok(()),
    }
}

fn check_list(key: &ConfigKey, value: &str) -> Result<(), String> {
    let ValueRule::ListOf(allowed) = key.rule else { return Ok(()) };
    let parts = value.split(',').map(str::trim).filter(|part| !part.is_empty());
    match parts.into_iter().find(|part| !allowed.contains(part)) {
        Some(_) => Err(format!("String must be one of: {}", allowed.join(", "))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn known_keys_are_accepted_and_keys_without_effect_warn() {
        let settings = config(&[
            ("num.partitions", " 4 "),
            ("num.io.threads", "2"),
            ("listener.name.x.ssl.protocol", "T"),
        ]);
        let (accepted, warnings) = check_broker_config(&settings).expect("all known");
        assert_eq!(accepted.get("num.partitions").map(String::as_str), Some("4"));
        assert_eq!(accepted.len(), 3);
        assert_eq!(warnings.len(), 2);
        assert!(warnings.iter().any(|line| line.starts_with("num.io.threads has no effect")));
    }

    #[test]
    fn each_invalid_setting_yields_one_error_and_typos_get_a_suggestion() {
        let settings = config(&[
            ("num.partition", "4"),
            ("num.partitions", "0"),
            ("unclean.leader.election.enable", "true"),
            ("auto.create.topics.enable", "yes"),
            ("log.cleanup.policy", "delete,shred"),
            ("default.replication.factor", "0"),
        ]);
        let errors = check_broker_config(&settings).expect_err("all wrong");
        assert_eq!(errors.len(), settings.len(), "{errors:#?}");
        assert!(errors.iter().any(|line| line.contains("did you mean \"num.partitions\"")));
    }

    #[test]
    fn topic_values_are_checked_by_type_and_rule() {
        for (name, value) in
            [("retention.ms", "-1"), ("min.cleanable.dirty.ratio", "0.1"), ("segment.bytes", "1048576")]
        {
            assert_eq!(check_topic_config(name, value), Ok(()), "{name}={value}");
        }
        for (name, value) in [
            ("retention.ms", "-2"),
            ("retention.ms", "soon"),
            ("min.cleanable.dirty.ratio", "1.5"),
            ("segment.bytes", "1048575"),
            ("max.message.bytes", "2147483648"),
            ("message.timestamp.type", "createtime"),
            ("chronik.read.consistency", "eventual"),
            ("unclean.leader.election.enable", "true"),
            ("retention", "1"),
        ] {
            let error = check_topic_config(name, value).expect_err(name);
            assert_eq!(error.code, ErrorCode::INVALID_CONFIG, "{name}={value}");
        }
    }

    #[test]
    fn read_only_broker_keys_do_not_change_at_run_time() {
        assert!(check_dynamic_broker_config("log.retention.ms", "1000", false, ConfigRules::CURRENT).is_ok());
        assert!(check_dynamic_broker_config("node.id", "7", true, ConfigRules::CURRENT).is_err());
        assert!(check_dynamic_broker_config("log.retention.ms", "x", false, ConfigRules::CURRENT).is_err());
        let connections = |rules| check_dynamic_broker_config("max.connections", "7", false, rules);
        assert!(connections(ConfigRules::Connections).is_ok());
        assert!(connections(ConfigRules::First).is_err(), "read-only under the original rules");
        assert!(check_dynamic_broker_config("nothing", "x", false, ConfigRules::CURRENT).is_err());
    }

    #[test]
    fn controller_rejects_keys_added_after_first_release_as_unknown() {
        let name = "chronik.delegation.token.max.per.user";
        let error = check_dynamic_broker_config(name, "1", true, ConfigRules::CURRENT).expect_err("unknown");
        assert_eq!(error.message, format!("unknown configuration {name:?}"));
        assert!(check_broker_config(&config(&[(name, "1")])).is_ok());
    }

    #[test]
    fn value_is_accepted_at_length_limit_and_rejected_above_it() {
        let at_limit = "x".repeat(limits::CONFIG_VALUE_BYTES_MAX);
        assert!(check_topic_config("leader.replication.throttled.replicas", &at_limit).is_ok());
        assert!(check_topic_config("leader.replication.throttled.replicas", &(at_limit + "x")).is_err());
    }
}
