//! Tests of the `chronik-bench` binary: `produce` works against different brokers, and the read gate
//! benchmark counts ReadIndex rounds.

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdin, Command, Output, Stdio};

fn bench_command() -> Command {
    Command::new(env!("CARGO_BIN_EXE_chronik-bench"))
}

/// A server process that is killed on drop. It would exit early if its standard input were closed.
struct Server {
    process: Child,
    _input: ChildStdin,
    address: String,
}

impl Server {
    fn start(args: &[&str]) -> Server {
        let child = bench_command().args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = child.expect("the program starts");
        let input = process.stdin.take().expect("standard input is piped");
        let mut line = String::new();
        let output = process.stdout.take().expect("standard output is piped");
        BufReader::new(output).read_line(&mut line).expect("the server prints its ready line");
        let address = line.split_whitespace().find_map(|word| word.strip_prefix("address="));
        let address = address.unwrap_or_else(|| panic!("no address in {line:?}")).to_owned();
        Server { process, _input: input, address }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn combined_output(output: &Output) -> String {
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    format!("{out}{err}")
}

#[test]
fn produce_runs_closed_and_open_loops_against_the_null_broker() {
    let server = Server::start(&["null"]);
    for (args, expected) in [
        (
            &["--depth", "4", "--records", "1000", "--value-bytes", "1024", "--requests", "50"][..],
            "closed loop: ",
        ),
        (
            &["--rate", "500", "--requests", "200", "--connections", "2"],
            "open loop: offered 500/s, achieved ",
        ),
    ] {
        let output = bench_command().args(["produce", "--bootstrap", &server.address]).args(args).output();
        let output = output.expect("the program runs");
        assert!(
            output.status.success() && combined_output(&output).contains(expected),
            "{}",
            combined_output(&output)
        );
    }
}

#[test]
fn produce_runs_against_in_process_and_standalone_nodes() {
    ["cluster", "servers"].into_iter().for_each(produce_to_server);
}

fn produce_to_server(kind: &str) {
    let server = Server::start(&["serve", kind]);
    let output = bench_command()
        .args(["produce", "--bootstrap", &server.address, "--replication-factor", "3", "--partitions", "3"])
        .args(["--connections", "6", "--requests", "600"])
        .output()
        .expect("the program runs");
    assert!(
        output.status.success() && combined_output(&output).contains("(600 samples)"),
        "{}",
        combined_output(&output)
    );
}

#[test]
fn the_gate_comparison_counts_gate_rounds() {
    // The measurement fails unless the gated fetches, and only those, caused ReadIndex rounds.
    let output =
        bench_command().args(["gate", "--rounds", "1", "--json"]).output().expect("the program runs");
    let report = combined_output(&output);
    assert!(output.status.success() && !report.contains("FAILED"), "{report}");
    assert_eq!(report.matches("the gate at a follower's tail").count(), 2, "{report}");
}

#[test]
fn produce_fails_when_the_broker_is_unreachable() {
    let output =
        bench_command().args(["produce", "--bootstrap", "127.0.0.1:1"]).output().expect("the program runs");
    assert!(!output.status.success());
    assert!(combined_output(&output).contains("connecting to 127.0.0.1:1"), "{}", combined_output(&output));
}
