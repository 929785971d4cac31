//! A small part of `make model`, which keeps the model in step with the gate.

use chronik_model::{CONFIGURATIONS, check};

#[test]
fn no_read_is_stale_across_an_election() {
    let report = check(&CONFIGURATIONS[0]);
    assert!(report.failures.is_empty(), "{}", report.failures.join("\n"));
}
