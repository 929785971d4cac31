//! Tests of the output of the `chronik-bench` binary, which `make bench` parses.

use std::process::{Command, Output};

const PROGRAM: &str = env!("CARGO_BIN_EXE_chronik-bench");

fn run(args: &[&str]) -> Output {
    Command::new(PROGRAM).args(args).output().expect("the program runs")
}

#[test]
fn a_scenario_prints_a_name_a_number_and_a_unit() {
    let output = run(&["consumer-group"]);
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    let fields: Vec<&str> = text.split('\t').collect();
    let ["Rebalance of 50 members, KIP-848", seconds, "s\n"] = fields[..] else { panic!("{text}") };
    assert!(seconds.parse::<f64>().unwrap() > 0.0, "{text}");
}

#[test]
fn a_failed_scenario_prints_its_cause_and_no_figure() {
    // No directory can be created under a file.
    let output = run(&["fsync", "--data-dir", PROGRAM]);
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains(&format!("creating {PROGRAM}")), "{output:?}");
}

#[test]
fn standalone_nodes_form_a_cluster_and_exit_when_their_input_closes() {
    let output = run(&["serve", "servers"]);
    assert!(output.status.success() && output.stdout.starts_with(b"ready address="), "{output:?}");
}
