//! Metrics of the replica directories that a node keeps although no replica uses them.

use chronik_broker::{NodeState, SetAsideReason};

use super::exposition::{Exposition, Metric};

const REPLICAS: Metric = (
    "chronik_set_aside_replicas",
    "Unused replica directories that are kept because they may hold the only copy of records.",
);
const BYTES: Metric = ("chronik_set_aside_bytes", "Size of the set-aside replica directories.");

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    let totals = SetAsideReason::ALL.map(|reason| (reason.name(), node.set_aside.totals(reason)));
    for (reason, (count, bytes)) in totals {
        out.add_with_labels(REPLICAS, &[("reason", reason)], &count);
        out.add_with_labels(BYTES, &[("reason", reason)], &bytes);
    }
}
