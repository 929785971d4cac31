//! Builds the startup warning for a broker setting that chronik ignores, wholly or in part.
//!
//! These are not errors, because a configuration that is written for Apache Kafka must start.

use super::key::{ConfigEffect, ConfigKey};

/// The package of Kafka's built-in assignors.
const ASSIGNOR_PACKAGE: &str = "org.apache.kafka.coordinator.group.";

/// Returns the warning for a valid setting, or `None` if all of it takes effect.
pub(super) fn warning(name: &str, key: &ConfigKey, value: &str) -> Option<String> {
    let unknown = unknown_assignors(key, value);
    if !unknown.is_empty() {
        return Some(format!(
            "{name}: the unknown assignors {unknown:?} are ignored, because chronik cannot load Java classes; \
             use the built-in ones: {}",
            key.default.unwrap_or_default()
        ));
    }
    (key.effect == ConfigEffect::None)
        .then(|| format!("{name} has no effect in chronik; it is accepted and ignored"))
}

/// Returns the entries of a list of assignors that are neither the name nor the class of a built-in assignor.
fn unknown_assignors<'a>(key: &ConfigKey, value: &'a str) -> Vec<&'a str> {
    let built_in: &[(&str, &str)] = match key.name {
        "group.consumer.assignors" => {
            &[("uniform", "assignor.UniformAssignor"), ("range", "assignor.RangeAssignor")]
        }
        "group.share.assignors" => &[("simple", "assignor.SimpleAssignor")],
        "group.streams.assignors" => &[("sticky", "streams.assignor.StickyTaskAssignor")],
        _ => return Vec::new(),
    };
    let is_built_in = |entry: &str| {
        built_in
            .iter()
            .any(|&(name, class)| entry == name || entry.strip_prefix(ASSIGNOR_PACKAGE) == Some(class))
    };
    value.split(',').map(str::trim).filter(|&entry| !entry.is_empty() && !is_built_in(entry)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::check_broker_config;

    fn warnings(name: &str, value: &str) -> String {
        check_broker_config(&[(name.to_owned(), value.to_owned())].into()).expect("accepted").1.concat()
    }

    #[test]
    fn only_unknown_assignors_are_reported() {
        let built_in = "range, org.apache.kafka.coordinator.group.assignor.UniformAssignor";
        assert_eq!(warnings("group.consumer.assignors", built_in), "");
        for (kind, known) in [("consumer", "range"), ("share", "simple"), ("streams", "sticky")] {
            let text = warnings(&format!("group.{kind}.assignors"), &format!("{known},com.example.Mine"));
            assert!(text.contains(r#"unknown assignors ["com.example.Mine"]"#), "{text}");
        }
    }
}
