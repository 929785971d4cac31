//! The catalogue of all configuration keys: those of Kafka 4.x and chronik's own.
//!
//! It is the single source for which keys exist, what DescribeConfigs returns, which values are valid, which
//! broker key provides the default of a topic or group key, and which keys have no effect in chronik.

mod allowed_values;
mod broker_keys;
mod check;
mod config_rules;
mod group_keys;
mod ignored;
mod key;
mod listener_prefix;
mod nearest;
mod offset_reset;
#[cfg(test)]
mod page;
mod security;
pub mod server_keys;
mod topic_keys;
mod unknown;

use std::sync::OnceLock;

pub(crate) use broker_keys::ANONYMOUS_BYPASS;
pub use check::{
    ValidatedBrokerConfig, check_broker_config, check_dynamic_broker_config, check_group_config,
    check_topic_config, is_secret,
};
pub(crate) use check::{
    check_broker_key_level, check_group_key_level, check_topic_key_level, invalid_value_error,
};
pub use config_rules::ConfigRules;
pub(crate) use group_keys::{SESSION_AND_HEARTBEAT_KEYS, bounds as group_bounds};
pub use key::{
    ConfigEffect, ConfigKey, ConfigKind, ConfigOwner, ConfigScope, ConflictRule, ServerNames, ValueRule,
};
pub use listener_prefix::SettingName;
pub use nearest::{did_you_mean, misspelt_among, nearest_among};
pub use offset_reset::AutoOffsetReset;
pub use security::{displayable_name, is_security_critical};
pub(crate) use topic_keys::{Synonym, UnitConversion, spellings, synonyms};
pub(crate) use unknown::{unknown_broker_key_error, unknown_group_key_error, unknown_topic_key_error};

/// Returns all broker keys, sorted by name.
pub fn broker_keys() -> &'static [ConfigKey] {
    static SORTED: OnceLock<Vec<ConfigKey>> = OnceLock::new();
    SORTED.get_or_init(|| {
        let mut keys: Vec<ConfigKey> = broker_keys::BROKER_KEYS.concat();
        keys.sort_by_key(|key| key.name);
        keys
    })
}

/// Returns the broker keys that the controller may use when it applies a command: those of release 0.1, and
/// those that require a cluster level. A command that names any other key, even to delete it, must fail on
/// every node, and again whenever the log is replayed.
fn controller_broker_keys() -> &'static [ConfigKey] {
    static KNOWN: OnceLock<Vec<ConfigKey>> = OnceLock::new();
    KNOWN.get_or_init(|| broker_keys().iter().filter(|key| key.is_known_to_controller).copied().collect())
}

/// Looks up a broker key among [`controller_broker_keys`].
pub(crate) fn controller_broker_key(name: &str) -> Option<&'static ConfigKey> {
    find(controller_broker_keys(), name)
}

/// Returns all topic keys, sorted by name.
pub fn topic_keys() -> &'static [ConfigKey] {
    topic_keys::TOPIC_KEYS
}

/// Returns all group keys, sorted by name.
pub fn group_keys() -> &'static [ConfigKey] {
    group_keys::GROUP_KEYS
}

/// Looks up a broker key by name.
pub fn broker_key(name: &str) -> Option<&'static ConfigKey> {
    find(broker_keys(), name)
}

/// Looks up a topic key by name.
pub fn topic_key(name: &str) -> Option<&'static ConfigKey> {
    find(topic_keys(), name)
}

/// Looks up a group key by name.
pub fn group_key(name: &str) -> Option<&'static ConfigKey> {
    find(group_keys(), name)
}

/// Returns those of `names` that are topic keys without an effect in chronik.
pub fn topic_keys_without_effect<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    names.filter(|name| topic_key(name).is_some_and(|key| key.effect == ConfigEffect::None)).collect()
}

/// Returns the broker keys that provide the default of a topic key, in order of precedence.
pub fn broker_synonyms(topic_key: &str) -> impl Iterator<Item = &'static str> {
    synonyms(topic_key).iter().map(|synonym| synonym.name)
}

fn find(keys: &'static [ConfigKey], name: &str) -> Option<&'static ConfigKey> {
    keys.get(keys.binary_search_by(|key| key.name.cmp(name)).ok()?)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn names_are_unique_and_sorted() {
        assert!(topic_keys().is_sorted_by(|a, b| a.name < b.name));
        assert!(group_keys().is_sorted_by(|a, b| a.name < b.name));
        for pair in broker_keys().windows(2) {
            assert!(pair[0].name < pair[1].name, "{} is defined twice", pair[0].name);
        }
    }

    /// Returns the concatenated source code of the workspace, without comment lines, tests, development
    /// crates, and the code that only validates keys.
    fn read_production_source() -> String {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let (mut folders, mut text) = (vec![crates], String::new());
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).expect("a readable source directory") {
                let path = entry.expect("an entry").path();
                let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
                let skipped = ["config_catalogue", "tests", "dev"];
                if path.is_dir() && !skipped.contains(&name) {
                    folders.push(path);
                } else if name.ends_with(".rs") && name != "tests.rs" && name != "pre_proposal.rs" {
                    let source = std::fs::read_to_string(&path).expect("text");
                    let code = source.split("#[cfg(test)]").next().unwrap_or_default();
                    text.extend(code.lines().filter(|line| !line.trim_start().starts_with("//")));
                }
            }
        }
        text
    }

    /// Broker keys that are the default or a bound of a topic or group key are skipped. The tests next to
    /// those tables check that such a key has the same effect as its counterpart.
    #[test]
    fn key_is_marked_implemented_if_and_only_if_code_reads_it() {
        let all_code = read_production_source();
        let quoted: std::collections::HashSet<&str> = all_code.split('"').collect();
        let is_default_or_bound = |name: &str| {
            topic_keys().iter().any(|key| broker_synonyms(key.name).any(|synonym| synonym == name))
                || group_keys().iter().filter_map(|key| group_bounds(key.name)).any(|bounds| {
                    bounds.broker == name || bounds.min == Some(name) || bounds.max == Some(name)
                })
        };
        let standalone_keys = broker_keys().iter().filter(|key| !is_default_or_bound(key.name));
        for key in standalone_keys.chain(topic_keys()).chain(group_keys()) {
            let is_read = quoted.contains(key.name);
            assert_eq!(key.effect == ConfigEffect::Implemented, is_read, "{}", key.name);
        }
    }

    #[test]
    fn every_default_satisfies_its_own_rule() {
        for key in topic_keys() {
            if let Some(default) = key.default {
                assert_eq!(check_topic_config(key.name, default), Ok(()));
            }
        }
        for key in group_keys() {
            assert_eq!(check_group_config(key.name, key.default.expect("has one")), Ok(()));
        }
        let defaults = broker_keys()
            .iter()
            .filter_map(|key| Some((key.name.to_owned(), key.default?.to_owned())))
            .collect();
        check_broker_config(&defaults).expect("defaults are valid");
    }

    #[test]
    fn keys_used_by_client_test_suites_exist() {
        for name in
            ["advertised.listeners", "broker.rack", "node.id", "log.dirs", "group.min.session.timeout.ms"]
        {
            assert!(broker_key(name).is_some(), "{name}");
        }
        let retention = topic_key("retention.bytes").expect("a key");
        assert_eq!((retention.kind, retention.default), (ConfigKind::Long, Some("-1")));
        assert_eq!(topic_key("max.message.bytes").and_then(|key| key.default), Some("1048588"));
    }
}
