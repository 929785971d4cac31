//! Runs the checker on the histories in `corpus/`. Every bad history must violate exactly the rules in its
//! `# expected:` line, no good history may have an anomaly, and every rule needs a bad history that violates
//! only that rule.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use chronik_history::{History, Rule, check};

/// The minimum numbers of histories in `corpus/bad` and `corpus/good`.
const BAD_HISTORIES_MIN: usize = 40;
const GOOD_HISTORIES_MIN: usize = 10;

fn corpus_files(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(folder);
    let mut files: Vec<PathBuf> = std::fs::read_dir(&folder)
        .unwrap_or_else(|error| panic!("{}: {error}", folder.display()))
        .map(|entry| entry.expect("a folder of this repository").path())
        .collect();
    files.sort();
    files
}

fn read_history(file: &Path) -> (String, History) {
    let text = std::fs::read_to_string(file).expect("a file of this repository");
    let history =
        History::read(text.as_bytes()).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    (text, history)
}

/// Returns the rules that the `# expected:` line of a bad history lists.
fn expected_rules(file: &Path, text: &str) -> BTreeSet<Rule> {
    let line = text.lines().find_map(|line| line.strip_prefix("# expected: "));
    let names = line.unwrap_or_else(|| panic!("{}: no `# expected:` line", file.display()));
    names
        .split(',')
        .map(|name| {
            Rule::from_name(name.trim()).unwrap_or_else(|| panic!("{}: no rule {name:?}", file.display()))
        })
        .collect()
}

#[test]
fn test_every_bad_history_violates_exactly_its_expected_rules() {
    let mut failures = Vec::new();
    for file in corpus_files("bad") {
        let (text, history) = read_history(&file);
        let report = check(&history);
        let found: BTreeSet<Rule> = report.counts.iter().map(|(rule, _)| *rule).collect();
        let expected = expected_rules(&file, &text);
        if found != expected {
            failures.push(format!("{}: expected {expected:?}, found {found:?}\n{report}", file.display()));
        }
        for anomaly in &report.anomalies {
            assert!(!anomaly.events.is_empty(), "{}: {anomaly:?} names no event", file.display());
            assert!(anomaly.explanation.contains("Expected: "), "{}: {anomaly:?}", file.display());
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn test_good_histories_have_no_anomalies() {
    let mut failures = Vec::new();
    for file in corpus_files("good") {
        let report = check(&read_history(&file).1);
        if !report.is_clean() {
            failures.push(format!("{}: {report}", file.display()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn test_every_rule_has_a_history_that_violates_only_that_rule() {
    let files = corpus_files("bad");
    let covered: BTreeSet<Rule> = files
        .iter()
        .map(|file| expected_rules(file, &read_history(file).0))
        .filter(|rules| rules.len() == 1)
        .flatten()
        .collect();
    let missing: Vec<Rule> = Rule::ALL.into_iter().filter(|rule| !covered.contains(rule)).collect();
    assert!(missing.is_empty(), "no history in corpus/bad violates only {missing:?}");
    assert!(files.len() >= BAD_HISTORIES_MIN, "{} bad histories", files.len());
    assert!(self::corpus_files("good").len() >= GOOD_HISTORIES_MIN);
}

/// The checker orders events by their times, not by their position in the file.
#[test]
fn test_line_order_does_not_change_anomaly_counts() {
    for file in corpus_files("bad").into_iter().chain(corpus_files("good")) {
        let (_, history) = read_history(&file);
        let mut reversed = history.clone();
        reversed.events.reverse();
        assert_eq!(check(&history).counts, check(&reversed).counts, "{}", file.display());
    }
}

#[test]
fn test_histories_round_trip_through_json() {
    for file in corpus_files("bad").into_iter().chain(corpus_files("good")) {
        let (_, history) = read_history(&file);
        let mut written = Vec::new();
        history.write(&mut written).unwrap();
        assert_eq!(History::read(&written[..]).unwrap(), history, "{}", file.display());
    }
}
