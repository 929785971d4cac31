//! Runs a sample of schedules: random ones that must pass, the saved regressions, and ones without the read
//! gate that must fail.

use chronik_history::{Rule, check};
use chronik_sim::{Campaign, CutShape, Fault, FaultKind, Outcome, OutputMode, Plan, Target, Totals, run};

/// Duration of the fault phase, in simulated milliseconds.
const DURATION_MS: u64 = 8_000;

fn describe_findings(outcome: &Outcome) -> String {
    let findings =
        outcome.findings.iter().take(3).map(|finding| format!("{}: {}", finding.rule, finding.text));
    format!("seed {}: {}", outcome.plan.seed, findings.collect::<Vec<_>>().join("\n"))
}

fn assert_schedules_pass(seeds: u64) -> Totals {
    let campaign = Campaign {
        draw: Plan::draw,
        from: 1,
        seeds,
        duration_ms: DURATION_MS,
        limit: None,
        threads: 2,
        failures_max: usize::MAX,
    };
    let totals = campaign.run(|| (), |_, _| ());
    assert!(totals.failures.is_empty(), "{:?}", totals.failures);
    assert_eq!(totals.schedules, seeds);
    assert!(totals.acknowledged > seeds * 50, "too few acknowledged batches: {}", totals.acknowledged);
    totals
}

#[test]
fn one_schedule_passes() {
    assert_schedules_pass(1);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn short_campaign_passes_and_covers_rare_paths() {
    let totals = assert_schedules_pass(24);
    assert!(totals.faults.len() > 8, "too few kinds of faults took effect: {:?}", totals.faults);
    for path in [
        "elections_won",
        "read_gate_retries",
        "barriers_parked",
        "log_truncations",
        "reads_at_deposed_leader",
        "writes_refused",
        "writes_of_users_read",
    ] {
        assert!(totals.counters.get(path).copied().unwrap_or(0) > 0, "{path} was never taken");
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn partitions_that_lose_their_majority_are_rebuilt() {
    let plans = (1..).map(|seed| Plan::draw(seed, DURATION_MS));
    let mut rebuilt = 0;
    let plans = plans.filter_map(|mut plan| plan.add_lost_majorities().then_some(plan));
    // Most short schedules end before an election, and any change to the message flow changes which ones do not.
    for (number, plan) in (1..=30).zip(plans) {
        let outcome = run(&plan, OutputMode::Quiet);
        assert!(outcome.findings.is_empty(), "{}", describe_findings(&outcome));
        rebuilt += outcome.counters["groups_rebuilt"];
        if number >= 5 && rebuilt > 0 {
            return;
        }
    }
    panic!("no unclean election was held");
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn clusters_balance_themselves_and_repairs_overtake_throttled_moves() {
    let plans = (1..).map(|seed| Plan::draw_without_read_conditions(seed, DURATION_MS));
    let mut paths = std::collections::BTreeSet::new();
    for plan in plans.filter_map(|mut plan| plan.add_balancing().then_some(plan)).take(5) {
        let outcome = run(&plan, OutputMode::Quiet);
        assert!(outcome.findings.is_empty(), "{}", describe_findings(&outcome));
        paths.extend(outcome.counters.into_keys());
    }
    assert!(paths.contains("moves_throttled") && paths.contains("repairs_overtook_moves"));
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn regression_schedules_pass() {
    let plans = crate::read_plans("regressions");
    assert!(!plans.is_empty(), "no regression plans found");
    std::thread::scope(|threads| {
        for (name, plan) in &plans {
            threads.spawn(move || {
                let outcome = run(plan, OutputMode::Quiet);
                assert!(outcome.findings.is_empty(), "{name}: {}", describe_findings(&outcome));
            });
        }
    });
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn checker_finds_stale_reads_when_read_gate_is_disabled() {
    let rules: Vec<String> = (1..=12)
        .filter_map(|seed| {
            let mut plan = Plan::draw_without_read_conditions(seed, DURATION_MS);
            plan.cluster.gate_off = true;
            plan.workload.registry_clients = 0;
            run(&plan, OutputMode::Quiet).findings.first().map(|finding| finding.rule.clone())
        })
        .collect();
    assert!(rules.len() >= 8, "too few schedules found a stale read: {rules:?}");
    // OFFSET_OUT_OF_RANGE for an offset that another replica has is a stale read too.
    let stale_read_rules = ["stale-read", "false-empty", "end-went-back", "wrong-code"];
    assert!(rules.iter().all(|rule| stale_read_rules.contains(&&**rule)), "unexpected rules: {rules:?}");
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn omitted_partitions_are_stale_reads_when_read_gate_is_disabled() {
    let mut plans = (1..100).map(|seed| Plan::draw_without_read_conditions(seed, DURATION_MS));
    let mut plan = plans.find(|plan| plan.cluster.nodes == 3).expect("a plan with three nodes");
    let isolate = FaultKind::Cut { shape: CutShape::Isolate(Target::Node(3)) };
    plan.faults = vec![Fault { at_ms: 1_000, for_ms: DURATION_MS, kind: isolate }];
    (plan.cluster.idle_partitions, plan.workload.wide_readers) = (3, 3);
    plan.cluster.gate_off = true;
    let mut outcome = run(&plan, OutputMode::Quiet);
    assert!(outcome.counters.contains_key("session_partitions_omitted"));
    // The isolated node has no change to report for these partitions.
    outcome.history.events.retain(|event| event.key.starts_with("idle"));
    let report = check(&outcome.history);
    for rule in [Rule::StaleRead, Rule::FalseEmpty] {
        assert!(report.counts.iter().any(|(found, _)| *found == rule), "no {rule:?}: {report}");
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn registry_clients_miss_acknowledged_schemas_only_when_read_gate_is_disabled() {
    let mut plans = (1..100).map(|seed| Plan::draw_without_read_conditions(seed, DURATION_MS / 2));
    let mut plan = plans
        .find(|plan| plan.cluster.nodes == 3 && !plan.cluster.previous_release)
        .expect("a plan with three nodes");
    plan.faults.clear();
    // Followers learn of a commit long after the client does.
    plan.network.latency_us = 3_000;
    (plan.workload.registry_clients, plan.workload.pause_ms, plan.workload.rest_ms) = (3, 20, 0);
    let outcome = run(&plan, OutputMode::Quiet);
    assert!(outcome.findings.is_empty(), "{}", describe_findings(&outcome));
    for path in ["schemas_registered", "schemas_conflicted", "schemas_deleted"] {
        assert!(outcome.counters.contains_key(path), "{path} was never taken");
    }
    plan.cluster.gate_off = true;
    let findings = run(&plan, OutputMode::Quiet).findings;
    assert!(findings.iter().any(|finding| finding.text.contains("lacks an acknowledged schema")));
}
