//! Runs the scripts in `tests/scripts` and compares the output of their commands with the golden traces.

use std::path::{Path, PathBuf};

use chronik_replica::GateMode;

use crate::script::{RunOptions, Script};

/// The scripts that test the read gate. Their traces must change when the gate is switched off.
const READ_GATE_SCRIPTS: [&str; 7] = [
    "append_and_follower_read",
    "read_at_partitioned_leader",
    "read_before_new_leader_commits",
    "duplicated_read_index_response",
    "context_is_never_reused",
    "thousand_readers_share_two_rounds",
    "hibernate_and_wake",
];

fn script_paths() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    paths
}

fn name_of(path: &Path) -> &str {
    path.file_stem().and_then(|name| name.to_str()).unwrap()
}

fn should_update_scripts() -> bool {
    std::env::var_os("UPDATE_SCRIPTS").is_some()
}

#[test]
fn every_script_matches_its_golden_trace() {
    let mut differences = Vec::new();
    for path in script_paths() {
        let script = Script::read(&path);
        let actual = script.run(RunOptions::default());
        assert_eq!(actual, script.run(RunOptions::default()), "{} is not deterministic", path.display());
        if should_update_scripts() {
            std::fs::write(&path, actual.to_text()).unwrap();
        } else {
            differences.extend(script.first_difference(name_of(&path), &actual));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
fn read_gate_scripts_produce_different_traces_without_the_gate() {
    if should_update_scripts() {
        // The other test is rewriting the script files.
        return;
    }
    let paths = script_paths();
    for name in READ_GATE_SCRIPTS {
        let path =
            paths.iter().find(|path| name_of(path) == name).unwrap_or_else(|| panic!("no script {name}"));
        let run_with = |gate| Script::read(path).run(RunOptions { gate });
        let difference = run_with(GateMode::On).first_difference(name, &run_with(GateMode::Off));
        assert!(difference.is_some(), "{name} has the same trace with the read gate off");
    }
}

/// Checks that each of these mutants changes the trace of at least one script.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    use chronik_replica::testing::assert_mutant_killed;

    for mutant in [
        Mutant::FollowerUngated,
        Mutant::LeaderUngated,
        Mutant::ApplyNotAwaited,
        Mutant::ContextReused,
        Mutant::ResponseMatchesAnyRound,
        Mutant::RoundInFlightJoined,
        Mutant::OwnTermNotAwaited,
        Mutant::AckBeforeQuorum,
        Mutant::AckBeforeSync,
        Mutant::InFlightReportedFailed,
    ] {
        assert_mutant_killed(mutant, every_script_matches_its_golden_trace);
    }
}
