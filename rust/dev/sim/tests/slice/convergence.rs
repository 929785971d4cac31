//! Runs one schedule of each scenario of convergence mode.

use chronik_sim::{Campaign, Plan};

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn nodes_converge_without_client_traffic() {
    let draw = Plan::draw_convergence;
    let totals =
        Campaign { draw, from: 9, seeds: 8, duration_ms: 12_000, limit: None, threads: 2, failures_max: 1 }
            .run(|| (), |_, _| ());
    assert!(totals.failures.is_empty(), "{:?}", totals.failures);
    for fault in ["node joins", "power failure without syncs", "cut: one way", "wiped disk"] {
        assert!(totals.faults.contains_key(fault), "no schedule had the fault {fault:?}");
    }
}
