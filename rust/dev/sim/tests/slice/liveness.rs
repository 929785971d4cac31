//! Runs a sample of the schedules of liveness mode.

use chronik_sim::{Campaign, FaultKind, OutputMode, Plan, Totals, run};

/// Runs schedules of liveness mode until one fails. Each thread keeps the result of `init_thread` as a guard.
fn run_schedules<G>(seeds: u64, duration_ms: u64, init_thread: impl Fn() -> G + Sync) -> Totals {
    let draw = Plan::draw_liveness;
    Campaign { draw, from: 1, seeds, duration_ms, limit: None, threads: 2, failures_max: 1 }
        .run(init_thread, |_, _| ())
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn cluster_makes_progress_during_permanent_faults() {
    let totals = run_schedules(8, 25_000, || ());
    assert!(totals.failures.is_empty(), "{:?}", totals.failures);
    for fault in ["stalled disk", "all disks slow", "cut: pair"] {
        assert!(totals.faults.contains_key(fault), "no schedule had the fault {fault:?}");
    }
}

#[test]
fn a_crash_delays_writes_briefly_only_with_the_timers_of_a_test_cluster() {
    let mut plan = Plan::draw_failover(1, 0);
    plan.workload =
        chronik_sim::WorkloadPlan { progress: plan.workload.progress.take(), ..Default::default() };
    let FaultKind::Crash { told, .. } = &mut plan.faults[0].kind else { panic!("expected a crash") };
    *told = false;
    assert_eq!(run(&plan, OutputMode::Quiet).findings, []);
    plan.cluster.tick_ms *= 5;
    let findings = run(&plan, OutputMode::Quiet).findings;
    assert!(findings.iter().any(|finding| finding.text.contains("took over 500 ms")), "{findings:?}");
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::{Mutant, inject};

    for mutant in [
        Mutant::StalledDiskKeepsLeadership,
        Mutant::HeartbeatsWaitForSync,
        Mutant::ElectionTimeoutFixed,
        Mutant::CutLinkHidesPeer,
    ] {
        // The faults must outlast the bound of an operation on the slowest disks, which is 32 s.
        assert!(!run_schedules(100, 50_000, || inject(mutant)).failures.is_empty(), "{mutant:?} survived");
    }
}
