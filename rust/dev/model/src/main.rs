//! `make model`: checks the configurations that the arguments name, or all of them, and then their mutants.
//! `--traces` also prints the counterexample of each mutant.

use std::process::ExitCode;
use std::time::Instant;

use chronik_model::{CONFIGURATIONS, Configuration, check, find_counterexample};

fn main() -> ExitCode {
    let mut names: Vec<String> = std::env::args().skip(1).collect();
    let prints_traces = names.extract_if(.., |name| name == "--traces").count() > 0;
    let known: Vec<_> = CONFIGURATIONS.iter().map(|configuration| configuration.name).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!("unknown argument {name:?}; expected --traces or a configuration: {}", known.join(", "));
        return ExitCode::FAILURE;
    }
    let is_selected = |name| names.is_empty() || names.iter().any(|selected| selected == name);
    let selected = CONFIGURATIONS.iter().filter(|configuration| is_selected(configuration.name));
    let failed: Vec<_> = selected.filter(|one| !run(one, prints_traces)).map(|one| one.name).collect();
    if !failed.is_empty() {
        println!("FAILED: {}", failed.join(", "));
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Checks one configuration and its mutants, and returns whether all results are as expected.
fn run(configuration: &'static Configuration, prints_traces: bool) -> bool {
    println!("{configuration}");
    let start = Instant::now();
    let report = check(configuration);
    let mut is_ok = report.failures.is_empty();
    let result = if is_ok { "ok" } else { "FAILED" };
    println!("  {result}: {} states in {:.1} s", report.states, start.elapsed().as_secs_f64());
    report.failures.iter().for_each(|failure| println!("  {failure}"));
    // A counterexample proves nothing about a mutant if the unmodified code has one too.
    let mutants = if is_ok && chronik_mutants::AVAILABLE { configuration.mutants } else { &[] };
    for mutant in mutants {
        let start = Instant::now();
        let trace = find_counterexample(configuration, *mutant);
        let result = if trace.is_some() { "stale read found" } else { "FAILED: no stale read found" };
        println!("  mutant {}: {result} in {:.1} s", mutant.name(), start.elapsed().as_secs_f64());
        is_ok &= trace.is_some();
        trace.iter().filter(|_| prints_traces).for_each(|trace| print!("{trace}"));
    }
    is_ok
}
