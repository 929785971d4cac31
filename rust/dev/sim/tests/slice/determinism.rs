//! One seed decides everything.

use chronik_sim::{OutputMode, Plan, run};

/// Length of the phase with faults, in simulated milliseconds.
const DURATION_MS: u64 = 2_000;

#[test]
fn the_same_seed_twice_leaves_the_same_trace() {
    run_twice(5);
}

#[test]
#[ignore = "long; `make test-all` runs it"]
fn a_hundred_seeds_each_leave_the_same_trace_twice() {
    run_twice(100);
}

fn run_twice(seeds: u64) {
    let mut traces = std::collections::BTreeSet::new();
    for seed in 0..seeds {
        let plan = Plan::draw(seed, DURATION_MS);
        let (one, other) = (run(&plan, OutputMode::Quiet), run(&plan, OutputMode::Quiet));
        assert_eq!(
            (one.trace_hash, one.trace_events, &one.history),
            (other.trace_hash, other.trace_events, &other.history),
            "seed {seed}"
        );
        traces.insert(one.trace_hash);
    }
    assert_eq!(traces.len() as u64, seeds, "every seed does something else");
}

#[test]
fn a_timeline_shows_the_very_run_that_there_is_without_it() {
    let plan = Plan::draw(3, 10_000);
    let (plain, recorded) = (run(&plan, OutputMode::Quiet), run(&plan, OutputMode::AsTimeline));
    assert_eq!((plain.trace_hash, plain.timeline), (recorded.trace_hash, None));
    let page = recorded.timeline.unwrap();
    for kind in ["request", "leader", "node", "fault"] {
        assert!(page.contains(&format!("\"kind\":\"{kind}\"")), "no {kind}");
    }
}
