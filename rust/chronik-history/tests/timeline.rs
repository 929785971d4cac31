//! Tests the events that are embedded in a timeline page: the position of anomalies and the sampling of long
//! histories.

use std::process::Command;

use chronik_history::limits::TIMELINE_OPERATIONS_MAX;
use chronik_history::timeline::render_page;
use chronik_history::{History, model};
use serde_json::{Value, json};

const STALE_READ_FILE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/corpus/bad/stale-read-deposed-leader.jsonl");

fn stale_read_history() -> History {
    History::read(&std::fs::read(STALE_READ_FILE).expect("a file of the corpus")[..]).expect("a history")
}

fn events_of_kind(page: &str, kind: &str) -> Vec<Value> {
    let (_, data) = page.split_once("x-ndjson\">").expect("the page has an events element");
    let (data, _) = data.split_once('<').expect("the events element is closed");
    let lines = data.lines().filter(|line| !line.is_empty());
    let events = lines.map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    events.filter(|event| event["kind"] == kind).collect()
}

#[test]
fn anomaly_is_positioned_at_its_last_cited_event() {
    let found = &events_of_kind(&render_page("", &[(&stale_read_history(), 500_000)]), "anomaly")[0];
    assert_eq!(found["rule"], "stale-read");
    assert_eq!(found["at_us"], 7_500);
    assert_eq!([&found["proof"][0]["number"], &found["proof"][1]["number"]], [3, 4]);
}

#[test]
fn history_operations_are_shown_only_if_events_have_no_requests() {
    let counts = |given| {
        let page = render_page(given, &[(&stale_read_history(), 0)]);
        ["request", "fault", "leader", "anomaly"].map(|kind| events_of_kind(&page, kind).len())
    };
    assert_eq!(counts(""), [1, 1, 4, 2]);
    assert_eq!(counts("{\"kind\":\"leader\"}\n{\"kind\":\"fault\"}"), [1, 1, 1, 2]);
    assert_eq!(counts(r#"{"kind": "request"}"#), [1, 0, 0, 2]);
}

#[test]
fn a_history_that_ended_before_the_timeline_is_not_shown() {
    assert!(events_of_kind(&render_page("", &[(&stale_read_history(), 9_000_000)]), "anomaly").is_empty());
}

#[test]
fn long_history_is_sampled_and_keeps_its_errors() {
    let history = model::generate(&model::Options { events: 32_000, ..model::Options::default() });
    let page = render_page("", &[(&history, 0)]);
    let requests = events_of_kind(&page, "request");
    assert_eq!(requests.len(), TIMELINE_OPERATIONS_MAX);
    assert_ne!(events_of_kind(&page, "history")[0]["operations_left_out"], 0);
    let errors: Vec<&str> = requests.iter().filter_map(|request| request["error"].as_str()).collect();
    assert_eq!(errors.len(), history.events.iter().filter(|event| event.error != 0).count());
    assert!(errors.contains(&"NOT_LEADER_OR_FOLLOWER"));
}

#[test]
fn event_text_cannot_close_the_script_element_or_act_as_a_placeholder() {
    let mark = json!({"kind": "mark", "text": "</script><!-- script -->\\<"});
    assert_eq!(events_of_kind(&render_page(&mark.to_string(), &[]), "mark"), [mark]);
}

#[test]
fn timeline_command_writes_the_page_or_reports_the_error() {
    let draw = |output: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_chronik-history"));
        command.args(["timeline", STALE_READ_FILE, "--output", output]).output().expect("the program runs")
    };
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/timeline.html");
    assert!(draw(file).status.success());
    assert_eq!(events_of_kind(&std::fs::read_to_string(file).expect("a page"), "anomaly")[0]["at_us"], 7_000);
    let failed = draw(env!("CARGO_TARGET_TMPDIR"));
    assert_eq!(failed.status.code(), Some(2));
    assert!(failed.stderr.starts_with(b"cannot write"));
}

#[test]
fn wrong_code_anomaly_is_positioned_at_the_error_response() {
    let lines = include_bytes!("../corpus/bad/wrong-code-not-leader-but-stored.jsonl");
    let history = History::read(&lines[..]).expect("a history");
    assert_eq!(events_of_kind(&render_page("", &[(&history, 0)]), "anomaly")[0]["at_us"], 2_000);
}
