//! Finds the known name that is closest to a misspelt one, for "did you mean" suggestions.

/// The maximum edit distance between a misspelt name and its suggestion. The limit keeps the search cheap: a
/// request can contain thousands of unknown keys, and every replica of the metadata group computes the error
/// for each.
const EDIT_DISTANCE_MAX: usize = 4;

/// Returns the name with the smallest edit distance to `name`, or `None` if no name is close enough for
/// `name` to be a typo of it.
pub fn nearest_among<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    nearest_within(name.len() / 3, name, names)
}

/// Like [`nearest_among`], but only for a name that is so close that it is hardly meant as another name.
pub fn misspelt_among<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    nearest_within(name.len() / 5, name, names)
}

fn nearest_within<'a>(
    max_distance: usize,
    name: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let max_distance = max_distance.clamp(1, EDIT_DISTANCE_MAX);
    names
        .into_iter()
        .filter(|known| known.len().abs_diff(name.len()) <= max_distance)
        .map(|known| (strsim::osa_distance(name, known), known))
        .filter(|(distance, _)| *distance <= max_distance)
        .min()
        .map(|(_, suggestion)| suggestion)
}

/// Returns the "did you mean" suffix for an error message, or an empty string if there is no suggestion.
pub fn did_you_mean(suggestion: Option<&str>) -> String {
    suggestion.map(|suggestion| format!("; did you mean {suggestion:?}?")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_catalogue::{broker_keys, topic_keys};

    fn nearest(name: &str) -> Option<&'static str> {
        nearest_among(name, broker_keys().iter().chain(topic_keys()).map(|key| key.name))
    }

    #[test]
    fn typos_get_a_suggestion_and_unrelated_names_do_not() {
        assert_eq!(nearest("auto.create.topic.enable"), Some("auto.create.topics.enable"));
        assert_eq!(nearest("retention.msec"), Some("retention.ms"));
        let keys = ["node_id", "peers", "data_dir", "replication_factor"];
        assert_eq!(nearest_among("nodeid", keys), Some("node_id"));
        assert_eq!(nearest_among("node_di", keys), Some("node_id"));
        assert_eq!(nearest_among("compression", keys), None);
        assert_eq!(nearest("qqqqqqqqqqqq"), None);
        assert_eq!(nearest(&"x".repeat(10_000)), None);
    }
}
