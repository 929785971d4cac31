//! Runs a clone of a node while first a peer and then the original restart.

use chronik_sim::{FaultKind, OutputMode, Plan, run};

fn plan() -> Plan {
    toml::from_str(include_str!("../../regressions/clone-displaces-its-original.toml")).expect("a plan")
}

/// The saved plan, which runs with the other regressions, has a clone that stops dialing.
#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn clone_that_keeps_dialing_stays_rejected() {
    let mut plan = plan();
    for fault in &mut plan.faults {
        if let FaultKind::CloneNode { ignores_rejections, .. } = &mut fault.kind {
            *ignores_rejections = true;
        }
    }
    let outcome = run(&plan, OutputMode::Quiet);
    assert_eq!(outcome.findings.first().map(|finding| &finding.text), None);
    assert!(outcome.counters["clones_rejected"] > 2);
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    let _injected = chronik_mutants::inject(chronik_mutants::Mutant::LivePeerDisplaced);
    assert!(!run(&plan(), OutputMode::Quiet).findings.is_empty());
}
