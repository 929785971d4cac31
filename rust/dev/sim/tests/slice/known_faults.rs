//! Expected failures: the plans of faults that the simulator has found, and that are not fixed yet.

use std::collections::BTreeSet;

use chronik_sim::{KNOWN_FAULTS, OutputMode, Plan, run};

/// The number of seeds with which a plan is tried. Any change to the message flow changes which of them fail.
const SEEDS_MAX: u64 = 200;

#[test]
fn every_known_fault_has_one_plan() {
    let files: BTreeSet<_> = crate::read_plans("known_faults").into_iter().map(|(name, _)| name).collect();
    assert_eq!(files, KNOWN_FAULTS.iter().map(|fault| format!("{}.toml", fault.name)).collect());
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn known_faults_are_still_found() {
    for (file, plan) in crate::read_plans("known_faults") {
        let name = file.trim_end_matches(".toml");
        let find = |seed| run(&Plan { seed, ..plan.clone() }, OutputMode::Quiet).find(name).cloned();
        let Some(finding) = (plan.seed..plan.seed + SEEDS_MAX).find_map(find) else {
            panic!(
                "{file} no longer shows its fault; if that is fixed, remove its entry from src/known_faults.rs and \
                 move the plan to the regressions"
            );
        };
        assert_eq!(Some(finding.rule), plan.expected_rule, "{file}");
    }
}

/// The regression plans of these faults must still reach them.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::{Mutant, inject};

    let plans = crate::read_plans("regressions");
    for (mutant, file, rule) in [
        (
            Mutant::BatchFollowsFailedOne,
            "leader-rejects-the-batch-behind-a-failed-one.toml",
            "out-of-sequence",
        ),
        (Mutant::ForwardedBatchUnlinked, "forwarded-batch-overtakes-a-failed-one.toml", "out-of-sequence"),
        (Mutant::LostCallUnnoticed, "lost-message-stalls-a-pinned-producer.toml", "slow-recovery"),
        (Mutant::UnreceivedRecordsCount, "failed-forwarding-counts-as-a-delivery.toml", "undelivered"),
        (Mutant::EmptyWithoutMemory, "fetch-without-memory-is-empty.toml", "false-empty"),
        (Mutant::FormerLeaderKeepsClients, "former-leader-keeps-its-consumers.toml", "stuck-consumer"),
    ] {
        let (_, plan) = plans.iter().find(|(name, _)| name == file).expect("the plan exists");
        let _injected = inject(mutant);
        let finds = |seed| run(&Plan { seed, ..plan.clone() }, OutputMode::Quiet).find(rule).is_some();
        assert!((plan.seed..plan.seed + SEEDS_MAX).any(finds), "{mutant:?} survived");
    }
}
