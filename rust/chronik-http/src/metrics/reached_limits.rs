//! The metric for the capacity limits that a node has reached.

use chronik_broker::NodeState;

use super::exposition::{Exposition, Metric};

const REACHED: Metric =
    ("chronik_limit_reached_total", "Times that work was rejected, dropped or delayed at a limit.");

pub(super) fn write(out: &mut Exposition, state: &NodeState) {
    for (limit, count) in state.config.reached_limits.counts() {
        out.add_with_labels(REACHED, &[("limit", limit)], &count);
    }
}
