//! Tests that the seed fully determines a run.

use chronik_sim::{Mode, OutputMode, Plan, run};

/// Duration of the fault phase, in simulated milliseconds.
const DURATION_MS: u64 = 2_000;

#[test]
fn same_seed_produces_same_trace() {
    assert_deterministic(1);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn same_seed_produces_same_trace_for_20_seeds() {
    assert_deterministic(20);
}

fn assert_deterministic(seeds: u64) {
    let mut traces = std::collections::BTreeSet::new();
    for seed in 0..seeds {
        let plan = Mode::Swarm.generator()(seed, DURATION_MS);
        let (first, second) = (run(&plan, OutputMode::Quiet), run(&plan, OutputMode::Quiet));
        assert_eq!(
            (first.trace_hash, first.trace_events, &first.history),
            (second.trace_hash, second.trace_events, &second.history),
            "seed {seed}"
        );
        traces.insert(first.trace_hash);
    }
    assert_eq!(traces.len() as u64, seeds, "different seeds must produce different traces");
}

#[test]
fn recording_a_timeline_does_not_change_the_trace() {
    let plan = Plan::draw(3, 10_000);
    let (plain, recorded) = (run(&plan, OutputMode::Quiet), run(&plan, OutputMode::Timeline));
    assert_eq!((plain.trace_hash, plain.timeline), (recorded.trace_hash, None));
    let page = recorded.timeline.unwrap();
    for kind in ["request", "leader", "node", "fault"] {
        assert!(page.contains(&format!("\"kind\":\"{kind}\"")), "no {kind}");
    }
}
