//! Expected failures: the plans of faults that the simulator has found, and that are not fixed yet.

use chronik_sim::{OutputMode, Plan, run};

/// The number of seeds with which a plan is tried. Any change to the message flow changes which of them fail.
const SEEDS_MAX: u64 = 40;

#[test]
fn known_faults_are_still_found() {
    for (name, plan) in crate::read_plans("known_faults") {
        let rule = plan.expected_rule.clone().unwrap_or_else(|| panic!("{name} lacks expected_rule"));
        let fails = |seed| {
            let findings = run(&Plan { seed, ..plan.clone() }, OutputMode::Quiet).findings;
            findings.iter().any(|finding| finding.rule == rule)
        };
        assert!(
            (plan.seed..plan.seed + SEEDS_MAX).any(fails),
            "{name} no longer violates {rule}; if the fault is fixed, move the plan to the regressions"
        );
    }
}
