//! What the page of a timeline is given: anomalies at their spot, and a bounded part of a history.

use std::process::Command;

use chronik_history::limits::TIMELINE_OPERATIONS_MAX;
use chronik_history::timeline::render_page;
use chronik_history::{History, model};
use serde_json::{Value, json};

const STALE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/corpus/bad/stale-read-deposed-leader.jsonl");

fn stale() -> History {
    History::read(&std::fs::read(STALE).expect("a file of the corpus")[..]).expect("a history")
}

fn events(page: &str, kind: &str) -> Vec<Value> {
    let (_, data) = page.split_once("x-ndjson\">").expect("the events begin");
    let (data, _) = data.split_once('<').expect("the events end");
    let lines = data.lines().filter(|line| !line.is_empty());
    let events = lines.map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    events.filter(|event| event["kind"] == kind).collect()
}

#[test]
fn an_anomaly_stands_where_its_proof_is_complete() {
    let found = &events(&render_page("", &[(&stale(), 500_000)]), "anomaly")[0];
    assert_eq!(found["rule"], "stale-read");
    assert_eq!(found["at_us"], 7_500);
    assert_eq!([&found["proof"][0]["number"], &found["proof"][1]["number"]], [3, 4]);
}

#[test]
fn a_history_fills_the_lanes_only_where_events_hold_no_request() {
    let counts = |given| {
        let page = render_page(given, &[(&stale(), 0)]);
        ["request", "fault", "leader", "anomaly"].map(|kind| events(&page, kind).len())
    };
    assert_eq!(counts(""), [1, 1, 4, 2]);
    assert_eq!(counts("{\"kind\":\"leader\"}\n{\"kind\":\"fault\"}"), [1, 1, 1, 2]);
    assert_eq!(counts(r#"{"kind": "request"}"#), [1, 0, 0, 2]);
}

#[test]
fn a_history_that_ended_before_the_timeline_is_not_shown() {
    assert!(events(&render_page("", &[(&stale(), 9_000_000)]), "anomaly").is_empty());
}

#[test]
fn a_long_history_is_thinned_out_and_keeps_its_errors() {
    let history = model::generate(&model::Options { events: 32_000, ..model::Options::default() });
    let page = render_page("", &[(&history, 0)]);
    let requests = events(&page, "request");
    assert_eq!(requests.len(), TIMELINE_OPERATIONS_MAX);
    assert_ne!(events(&page, "history")[0]["operations_left_out"], 0);
    let errors: Vec<&str> = requests.iter().filter_map(|request| request["error"].as_str()).collect();
    assert_eq!(errors.len(), history.events.iter().filter(|event| event.error != 0).count());
    assert!(errors.contains(&"NOT_LEADER_OR_FOLLOWER"));
}

#[test]
fn no_text_ends_the_events_or_is_taken_for_a_placeholder() {
    let mark = json!({"kind": "mark", "text": "</script><!-- script -->\\<"});
    assert_eq!(events(&render_page(&mark.to_string(), &[]), "mark"), [mark]);
}

#[test]
fn the_command_writes_the_page_or_says_why_not() {
    let draw = |output: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_chronik-history"));
        command.args(["timeline", STALE, "--output", output]).output().expect("the program runs")
    };
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/timeline.html");
    assert!(draw(file).status.success());
    assert_eq!(events(&std::fs::read_to_string(file).expect("a page"), "anomaly")[0]["at_us"], 7_000);
    let failed = draw(env!("CARGO_TARGET_TMPDIR"));
    assert_eq!(failed.status.code(), Some(2));
    assert!(failed.stderr.starts_with(b"cannot write"));
}

#[test]
fn a_wrong_error_code_stands_where_it_came() {
    let lines = include_bytes!("../corpus/bad/wrong-code-not-leader-but-stored.jsonl");
    let history = History::read(&lines[..]).expect("a history");
    assert_eq!(events(&render_page("", &[(&history, 0)]), "anomaly")[0]["at_us"], 2_000);
}
