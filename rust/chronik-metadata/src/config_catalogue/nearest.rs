//! Finds the known name that is closest to a misspelt one, for "did you mean" suggestions.

/// The maximum edit distance between a misspelt name and its suggestion. The limit keeps the search cheap: a
/// request can contain thousands of unknown keys, and every replica of the metadata group computes the error
/// for each.
const EDIT_DISTANCE_MAX: usize = 4;

/// Returns the name with the smallest edit distance to `name`, or `None` if no name is close enough for
/// `name` to be a typo of it.
pub fn nearest_among<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let max_distance = (name.len() / 3).clamp(1, EDIT_DISTANCE_MAX);
    names
        .into_iter()
        .filter_map(|known| Some((edit_distance(name.as_bytes(), known.as_bytes(), max_distance)?, known)))
        .min()
        .map(|(_, suggestion)| suggestion)
}

/// Returns the "did you mean" suffix for an error message, or an empty string if there is no suggestion.
pub fn did_you_mean(suggestion: Option<&str>) -> String {
    suggestion.map(|suggestion| format!("; did you mean {suggestion:?}?")).unwrap_or_default()
}

/// Returns the number of insertions, deletions, substitutions and adjacent transpositions that turn `from`
/// into `to`. Returns `None` as soon as the distance is known to exceed `max_distance`.
fn edit_distance(from: &[u8], to: &[u8], max_distance: usize) -> Option<usize> {
    if from.len().abs_diff(to.len()) > max_distance {
        return None;
    }
    let mut before_last: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=to.len()).collect();
    for (row, letter) in from.iter().enumerate() {
        let mut current = vec![row + 1];
        for (column, other) in to.iter().enumerate() {
            let replaced = last[column] + usize::from(letter != other);
            let mut fewest = replaced.min(last[column + 1] + 1).min(current[column] + 1);
            if row > 0 && column > 0 && *letter == to[column - 1] && from[row - 1] == *other {
                fewest = fewest.min(before_last[column - 1] + 1);
            }
            current.push(fewest);
        }
        // A transposition reaches back two rows, so the search can stop only when two consecutive rows exceed
        // the limit.
        if current.iter().chain(&last).all(|edits| *edits > max_distance) {
            return None;
        }
        before_last = std::mem::replace(&mut last, current);
    }
    last.last().copied().filter(|edits| *edits <= max_distance)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_catalogue::{broker_keys, topic_keys};

    fn nearest(name: &str) -> Option<&'static str> {
        nearest_among(name, broker_keys().iter().chain(topic_keys()).map(|key| key.name))
    }

    #[test]
    fn edit_distance_counts_a_transposition_as_one_edit() {
        for (a, b, needed) in
            [("", "abc", 3), ("abc", "", 3), ("kitten", "sitting", 3), ("same", "same", 0), ("abc", "acb", 1)]
        {
            assert_eq!(edit_distance(a.as_bytes(), b.as_bytes(), needed), Some(needed), "{a} {b}");
        }
        assert_eq!(edit_distance(b"kitten", b"sitting", 2), None);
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
