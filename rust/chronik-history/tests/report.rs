//! Tests the checker's report and the `check` command: the limit on stored anomalies, the text and the exit
//! status.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use chronik_history::limits::ANOMALIES_KEPT_PER_RULE;
use chronik_history::{
    Call, Event, History, ListArgs, ListResult, Operation, Rule, SendArgs, SendResult, Status, check,
};

fn successful_event(at_ns: u64, operation: Operation) -> Event {
    let mut event = Event::new_pending(at_ns, "client", "t/0", operation);
    (event.returned_ns, event.status) = (Some(at_ns + 1), Status::Ok);
    event
}

/// Returns a history with one acknowledged record, followed by `read_count` ListOffsets requests that report
/// an end offset of 0.
fn stale_read_history(read_count: usize) -> History {
    let mut history = History::default();
    let args = SendArgs { values: vec!["a".into()], ..SendArgs::default() };
    history.push(successful_event(
        1,
        Operation::Send(Call { args, result: Some(SendResult { offset: Some(0) }) }),
    ));
    for read in 0..read_count {
        let args = ListArgs { timestamp: -1, ..ListArgs::default() };
        let list = Operation::List(Call { args, result: Some(ListResult { offset: 0 }) });
        history.push(successful_event(10 + 10 * read as u64, list));
    }
    history
}

#[test]
fn test_anomalies_are_kept_up_to_the_limit_and_counted_beyond() {
    let at_limit = check(&stale_read_history(ANOMALIES_KEPT_PER_RULE));
    assert_eq!(at_limit.anomalies.len(), ANOMALIES_KEPT_PER_RULE);
    assert!(!at_limit.to_string().contains("are shown"));
    let beyond = check(&stale_read_history(ANOMALIES_KEPT_PER_RULE + 1));
    assert_eq!(beyond.anomalies.len(), ANOMALIES_KEPT_PER_RULE);
    assert_eq!(beyond.violations_of(Rule::StaleRead), ANOMALIES_KEPT_PER_RULE as u64 + 1);
    assert!(beyond.to_string().contains("the first 20 are shown"), "{beyond}");
}

#[test]
fn test_report_shows_rule_events_and_expected_behaviour() {
    let text = check(&stale_read_history(1)).to_string();
    for part in [
        "1 anomaly in 2 events",
        "stale-read, 1 time:",
        "The HW was reported as 0, but 1 was confirmed before the request.",
        "#0 0.000000 s to 0.000000 s, client: send [\"a\"] on t/0 -> offset 0",
        "#1 0.000000 s to 0.000000 s, client: latest offset on t/0 -> offset 0",
        "Expected: HW 1 or more, or a retriable error.",
        "no final phase",
    ] {
        assert!(text.contains(part), "{part:?} is missing in {text}");
    }
}

#[test]
fn test_every_rule_is_found_by_its_name() {
    for rule in Rule::ALL {
        assert_eq!(Rule::from_name(rule.name()), Some(rule));
        assert!(!rule.description().is_empty());
    }
    assert_eq!(Rule::from_name("rumour"), None);
}

fn run_check_command(arguments: &[&Path]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chronik-history"));
    command.arg("check").args(arguments).output().expect("the program was built with this test")
}

#[test]
fn test_check_command_exits_with_the_highest_status_of_its_files() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus");
    let good = corpus.join("good/redirect-hint.jsonl");
    let bad = corpus.join("bad/false-empty-follower.jsonl");
    let missing = PathBuf::from("no-such-history.jsonl");
    let clean = run_check_command(&[&good]);
    assert_eq!(clean.status.code(), Some(0), "{clean:?}");
    assert!(String::from_utf8_lossy(&clean.stdout).contains("no anomaly in"));
    let violating = run_check_command(&[&bad, &good]);
    assert_eq!(violating.status.code(), Some(1), "{violating:?}");
    assert!(String::from_utf8_lossy(&violating.stdout).contains("false-empty, 1 time"));
    let unreadable = run_check_command(&[&missing, &bad]);
    assert_eq!(unreadable.status.code(), Some(2), "{unreadable:?}");
    assert!(String::from_utf8_lossy(&unreadable.stderr).contains("no-such-history.jsonl"));
}
