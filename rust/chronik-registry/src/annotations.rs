//! Merges the metadata and the rule set of a request with the defaults and overrides of the configuration.

use std::collections::BTreeSet;

use chronik_coordinator::registry::{Metadata, RuleSet};
use serde_json::{Map, Value};

/// Merges metadata. Later layers take precedence. Returns `None` if the result is empty.
pub(crate) fn merge_metadata<const N: usize>(layers: [Option<&Metadata>; N]) -> Option<Metadata> {
    let mut merged = Metadata::default();
    for layer in layers.into_iter().flatten().cloned() {
        merged.tags.extend(layer.tags);
        merged.properties.extend(layer.properties);
        merged.sensitive.extend(layer.sensitive);
    }
    Some(merged).filter(|merged| *merged != Metadata::default())
}

/// Merges rule sets. A rule replaces the rule with the same name in an earlier layer, and runs after the remaining rules
/// of that layer. Returns `None` if the result is empty.
pub(crate) fn merge_rule_sets<const N: usize>(layers: [Option<&RuleSet>; N]) -> Option<RuleSet> {
    let mut merged = Map::new();
    for layer in layers.into_iter().flatten() {
        for (field, value) in serde_json::from_str::<Map<String, Value>>(layer.0.get()).unwrap_or_default() {
            match (merged.get_mut(&field), value) {
                (Some(Value::Array(rules)), Value::Array(later)) => {
                    let names: BTreeSet<_> = later.iter().filter_map(rule_name).collect();
                    rules.retain(|rule| rule_name(rule).is_none_or(|name| !names.contains(name)));
                    rules.extend(later);
                }
                (_, value) => drop(merged.insert(field, value)),
            }
        }
    }
    (!merged.is_empty()).then(|| to_rule_set(merged))
}

/// Converts a client's rule set to its stored form, which has sorted keys and no empty fields.
pub(crate) fn to_rule_set(mut fields: Map<String, Value>) -> RuleSet {
    fields.retain(|_, value| !value.is_null() && value.as_array().is_none_or(|rules| !rules.is_empty()));
    RuleSet(serde_json::value::to_raw_value(&fields).expect("a JSON object can be serialized"))
}

fn rule_name(rule: &Value) -> Option<&str> {
    rule.get("name")?.as_str()
}
