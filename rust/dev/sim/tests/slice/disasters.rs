//! Runs the scenarios in which a new cluster is made from a surviving disk or from a backup.

use std::ops::Range;

use chronik_sim::{Disaster, run_disaster};

fn assert_scenarios_pass(disaster: Disaster, seeds: Range<u64>) {
    let failure = |seed| run_disaster(disaster, seed).err().map(|error| format!("seed {seed}: {error}"));
    let failures: Vec<String> = seeds.filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn recovery_survives_power_cuts_and_regains_the_replication_factor() {
    assert_scenarios_pass(Disaster::Recover, 1..2);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn backups_under_faults_are_complete_and_keep_exactly_once_copies_exact() {
    assert_scenarios_pass(Disaster::Restore, 1..8);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn more_recoveries_pass() {
    assert_scenarios_pass(Disaster::Recover, 2..20);
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::{Mutant, inject};
    for mutant in [Mutant::BackupUngated, Mutant::BackupIgnoresCommits] {
        let _guard = inject(mutant);
        assert!(
            (1..40).any(|seed| run_disaster(Disaster::Restore, seed).is_err()),
            "{} survives",
            mutant.name()
        );
    }
}
