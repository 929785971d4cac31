//! Runs a sample of the schedules of liveness mode.

use chronik_sim::{Campaign, Plan, Totals};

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
    let findings: Vec<_> = totals.failures.iter().map(|(seed, outcome)| (seed, &outcome.findings)).collect();
    assert!(findings.is_empty(), "{findings:?}");
    for fault in ["stalled disk", "all disks slow", "cut: pair"] {
        assert!(totals.faults.contains_key(fault), "no schedule had the fault {fault:?}");
    }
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
